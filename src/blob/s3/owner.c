/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whose the objects at a prefix are. A bucket does not say so, and who takes another's for his own removes it, as content that no message
 * of his refers to. So an object beside them has the identity of the keyspace (db/cassandra/keyspace.h). It is written by the first
 * store that finds none, and read whenever a store opens and before content is looked through.
 *
 * Where content lies already and no such object, it may be that of a version which wrote none, of a keyspace that was restored, or another's:
 * what tells them apart is whether it has content of a message of ours. With James the prefix is James's, too, and the
 * content of its mail queues may be all there is; nothing is looked through there, so it is taken without a proof.
 */
#include <stdio.h>

#include "blob/s3/store-private.h"
#include "db/statement_ids.h"

enum { OWNER_MAX = 128, MESSAGES_MAX = 16 };

static const char marker[] = "posthouse-owner"; /* no blob's name */

static int read_marker(struct ph_s3_store *store, char out_owner[OWNER_MAX + 1], struct ph_error *err)
{
    struct ph_buf octets = PH_BUF(OWNER_MAX);
    struct ph_s3_get get = {.key = marker, .max = OWNER_MAX, .out = &octets};
    int result = ph_s3_get_all(store->client, &get, 1, err);
    struct ph_bytes line = ph_buf_view(&octets);
    line = ph_bytes_first(line, ph_bytes_find(line, '\n'));
    snprintf(out_owner, OWNER_MAX + 1, "%.*s", (int)line.len, line.len == 0 ? "" : (const char *)line.ptr);
    ph_buf_fini(&octets);
    return result;
}

static int write_marker(struct ph_s3_store *store, const char *owner, struct ph_error *err)
{
    char text[OWNER_MAX + 2];
    snprintf(text, sizeof text, "%s\n", owner);
    return ph_s3_put_text(store->client, marker, text, err);
}

static int read_identity(struct ph_s3_store *store, char out_owner[OWNER_MAX + 1], struct ph_error *err)
{
    struct ph_rows *rows;
    struct ph_bytes value;
    int result = ph_db_query(store->db, &rows, err, PH_STMT_SETTING_GET, ph_text_str("identity"));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_bytes(rows, 0, &value) && value.len > 0 && value.len <= OWNER_MAX) {
        snprintf(out_owner, OWNER_MAX + 1, "%.*s", (int)value.len, (const char *)value.ptr);
        result = PH_OK;
    } else if (result >= 0) {
        result = ph_fail(err, PH_EINVALID,
                         "the keyspace has no identity yet to mark its objects in S3: run `posthouse "
                         "schema upgrade` once");
    }
    ph_rows_end(&rows);
    return result;
}

/* ---- Content without an owner ---- */

static int stop_at_content(const char *key, uint64_t since_us, void *ctx, struct ph_error *err)
{
    struct ph_blob_id id;
    bool *is_there = ctx;
    (void)since_us;
    *is_there = ph_blob_id_parse(ph_bytes_str(key), &id) == PH_OK && id.has_uuid;
    return *is_there ? ph_fail(err, PH_EDENIED, "content %s", key) : PH_OK;
}

static int look_for(struct ph_s3_store *store, const struct ph_blob_id *id, bool *out_is_there,
                    struct ph_error *err)
{
    char key[PH_BLOB_ID_TEXT_MAX + 1];
    struct ph_buf first = PH_BUF(1);
    struct ph_s3_get get = {.key = ph_s3_key(id, key), .max = 1, .out = &first};
    int result = ph_s3_get_all(store->client, &get, 1, err);
    ph_buf_fini(&first);
    *out_is_there = result == PH_OK;
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* Whether the header of one of the first messages is there. */
static int find_ours(struct ph_s3_store *store, bool *out_is_found, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(store->db, &rows, err, PH_STMT_IMAP_UID_CONTENT_WALK, ph_i64(INT64_MIN));
    *out_is_found = false;
    if (result != PH_OK) {
        return result;
    }
    for (unsigned i = 0; i < MESSAGES_MAX && !*out_is_found && result == PH_OK; i++) {
        struct ph_blob_id header;
        result = ph_rows_next(rows, err);
        if (result != 1) {
            break;
        }
        result = ph_row_blob_id(rows, 2, &header) ? look_for(store, &header, out_is_found, err) : PH_OK;
    }
    ph_rows_end(&rows);
    return result;
}

/* PH_OK: there is no content, or it is ours. */
static int check_content(struct ph_s3_store *store, const char *identity, struct ph_error *err)
{
    bool is_there = false;
    bool is_ours = false;
    struct ph_error trouble = {0};
    int result = ph_s3_list(store->client, "", stop_at_content, &is_there, &trouble);
    if (result != PH_OK && !is_there) {
        *err = trouble;
        /* A key that may not list cannot look through anything either. */
        return result == PH_EDENIED ? PH_OK : result;
    }
    result = is_there ? find_ours(store, &is_ours, err) : PH_OK;
    if (result == PH_OK && is_there && !is_ours) {
        result = ph_fail(err, PH_EDENIED,
                         "%.80s: s3.prefix \"%.40s\" has content unknown to keyspace %.66s: "
                         "docs/cluster/s3.md, \"S3 prefix ownership\"",
                         ph_s3_place(store->client), ph_s3_prefix(store->client), identity);
    }
    return result;
}

/* Writes the marker where nothing speaks against it, and reads it again: another may have done the same, and the last one counts. */
static int mark(struct ph_s3_store *store, const char *identity, char out_owner[OWNER_MAX + 1],
                struct ph_error *err)
{
    int result = ph_s3_ask_bucket(store->client, err);
    if (result == PH_OK && !store->layout->has_foreign_objects) {
        result = check_content(store, identity, err);
    }
    result = result == PH_OK ? write_marker(store, identity, err) : result;
    return result == PH_OK ? read_marker(store, out_owner, err) : result;
}

int ph_s3_claim(struct ph_s3_store *store, struct ph_error *err)
{
    char owner[OWNER_MAX + 1];
    char identity[OWNER_MAX + 1];
    struct ph_error trouble = {0};
    int found = read_marker(store, owner, &trouble);
    if (found != PH_OK && found != PH_ENOTFOUND) {
        return ph_fail(err, found, "%.96s: %s", ph_s3_place(store->client), trouble.text);
    }
    int result = read_identity(store, identity, err);
    if (result == PH_OK && found == PH_ENOTFOUND) {
        result = mark(store, identity, owner, err);
    }
    if (result == PH_OK && strcmp(owner, identity) != 0) {
        result = ph_fail(err, PH_EDENIED,
                         "%.80s: s3.prefix \"%.40s\" belongs to another keyspace, %.66s: docs/cluster/s3.md, "
                         "\"S3 prefix ownership\"",
                         ph_s3_place(store->client), ph_s3_prefix(store->client), owner);
    }
    if (result == PH_OK) {
        atomic_store(&store->is_claimed, true);
    }
    return result;
}
