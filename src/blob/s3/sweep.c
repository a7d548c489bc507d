/* SPDX-License-Identifier: Apache-2.0 */
/*
 * All objects that have the name of a blob, for who looks for those that nothing refers to. Only what lies right at the prefix, and only
 * where the prefix is known to be ours.
 */
#include "blob/s3/store-private.h"
#include "blob/sharing.h"

enum { MARK = 'o' }; /* begins a position; the key is behind it */

struct walk {
    ph_blob_each *each;
    void *ctx;
};

static int each_object(const char *key, uint64_t since_us, void *ctx, struct ph_error *err)
{
    const struct walk *walk = ctx;
    struct ph_blob_id id;
    uint8_t position[1 + PH_UUID_TEXT_LEN] = {MARK};
    if (ph_blob_id_parse(ph_bytes_str(key), &id) != PH_OK || !id.has_uuid || id.text_len > 0) {
        return PH_OK;
    }
    memcpy(position + 1, key, PH_UUID_TEXT_LEN);
    const struct ph_blob_seen seen = {
        .id = id.uuid, .since_us = since_us, .position = ph_bytes_of(position, sizeof position)};
    return walk->each(&seen, walk->ctx, err);
}

int ph_s3_walk(struct ph_blob_store *base, struct ph_bytes after, ph_blob_each *each, void *ctx,
               struct ph_error *err)
{
    struct ph_s3_store *store = (struct ph_s3_store *)base;
    int result = PH_OK;
    if (!ph_sharing_is_position(after)) {
        struct walk walk = {each, ctx};
        char key[PH_UUID_TEXT_LEN + 1] = "";
        if (after.len == 1 + PH_UUID_TEXT_LEN && after.ptr[0] == MARK) {
            memcpy(key, after.ptr + 1, PH_UUID_TEXT_LEN);
        }
        result = ph_s3_claim(store, err);
        result = result == PH_OK ? ph_s3_list(store->client, key, each_object, &walk, err) : result;
        after = ph_bytes_of(NULL, 0);
    }
    return result == PH_OK ? ph_sharing_walk_releases(store->db, after, each, ctx, err) : result;
}

int ph_s3_discard(struct ph_blob_store *base, const struct ph_uuid *id, struct ph_error *err)
{
    struct ph_s3_store *store = (struct ph_s3_store *)base;
    const struct ph_blob_id blob = ph_blob_id_of(id);
    char key[PH_BLOB_ID_TEXT_MAX + 1];
    int result = ph_s3_delete(store->client, ph_s3_key(&blob, key), err);
    return result == PH_OK ? ph_sharing_discard(store->db, id, err) : result;
}
