/* SPDX-License-Identifier: Apache-2.0 */
#include "blob/s3/store.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "blob/format/pack.h"
#include "blob/s3/store-private.h"
#include "blob/sharing.h"
#include "db/encryption.h"

const char *ph_s3_key(const struct ph_blob_id *id, char space[PH_BLOB_ID_TEXT_MAX + 1])
{
    if (id->has_uuid) {
        ph_uuid_format(&id->uuid, space);
    } else {
        ph_blob_id_format(id, space);
    }
    return space;
}

int ph_s3_passing(int result, struct ph_error *err)
{
    if (result != PH_EDENIED) {
        return result;
    }
    err->code = PH_EUNAVAILABLE;
    return PH_EUNAVAILABLE;
}

/* ---- Putting ---- */

/* Header, table and frames are one behind the other. */
static int read_record(void *ctx, uint64_t offset, uint8_t *out, size_t len, struct ph_error *err)
{
    struct ph_packed *packed = ctx;
    const struct ph_bytes parts[] = {ph_bytes_of(packed->header, sizeof packed->header),
                                     ph_buf_view(&packed->table)};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0] && len > 0; i++) {
        if (offset < parts[i].len) {
            struct ph_bytes part = ph_bytes_first(ph_bytes_from(parts[i], (size_t)offset), len);
            memcpy(out, part.ptr, part.len);
            out += part.len;
            len -= part.len;
            offset = 0;
        } else {
            offset -= parts[i].len;
        }
    }
    return len == 0 ? PH_OK : ph_spool_read(&packed->frames, offset, out, len, err);
}

static int put_record(struct ph_s3_store *store, struct ph_blob_item *item, const char *key,
                      struct ph_error *err)
{
    struct ph_packed packed;
    ph_packed_init(&packed, store->spool_directory);
    packed.pool = store->base.spool_pool;
    struct ph_workspace *workspace = ph_codec_take(store->codec, NULL, 0);
    workspace->has_frame = false;
    int result = ph_packed_fill(&packed, store->codec, workspace, item, err);
    if (result == PH_OK) {
        result = ph_packed_name(&packed, store->codec, workspace, &item->id.uuid, err);
    }
    ph_codec_give(store->codec, workspace);
    if (result == PH_OK) {
        const struct ph_s3_source source = {
            .read = read_record,
            .ctx = &packed,
            .length = PH_RECORD_HEADER_BYTES + packed.table.len + packed.frames.size,
        };
        result = ph_s3_put(store->client, key, &source, err);
    }
    ph_packed_fini(&packed);
    return result;
}

static const struct ph_s3_layout records = {
    .shares = true, .joins_small_messages = true, .put = put_record, .begin = ph_s3_begin_record};

static int put_item(struct ph_s3_store *store, struct ph_blob_item *item, struct ph_error *err)
{
    struct ph_uuid id = ph_uuid_gen_next(store->options.ids);
    char key[PH_BLOB_ID_TEXT_MAX + 1];
    item->id = ph_blob_new_id(&store->base, &id, (uint16_t)item->references);
    ph_s3_key(&item->id, key);
    return store->layout->put(store, item, key, err);
}

static bool can_join(const struct ph_s3_store *store, const struct ph_blob_item *items, unsigned count)
{
    return store->layout->joins_small_messages && ph_blob_is_small_message(items, count, PH_FRAME_BYTES);
}

/* Puts header and body as one object, whose id then names both. */
static int put_joined(struct ph_s3_store *store, struct ph_blob_item items[2], struct ph_leftover *leftover,
                      struct ph_error *err)
{
    uint8_t *space = ph_alloc(PH_FRAME_BYTES);
    size_t len = 0;
    int result = ph_blob_join(items, space, &len, err);
    if (result == PH_OK) {
        struct ph_blob_item whole = {
            .kind = PH_BLOB_MESSAGE, .content = {.prefix = ph_bytes_of(space, len)}, .references = 1};
        result = put_item(store, &whole, err);
        leftover->blobs[leftover->count++] = whole.id;
        items[0].id = whole.id;
        items[1].id = whole.id;
    }
    free(space);
    return result;
}

static int put_each(struct ph_s3_store *store, struct ph_blob_item *items, unsigned count,
                    struct ph_leftover *leftover, struct ph_error *err)
{
    int result = PH_OK;
    for (unsigned i = 0; i < count && result == PH_OK; i++) {
        if (items[i].references > UINT16_MAX) {
            return ph_fail(err, PH_ELIMIT, "too many messages (%u) share the same content",
                           items[i].references);
        }
        result = put_item(store, &items[i], err);
        leftover->blobs[leftover->count++] = items[i].id;
    }
    return result;
}

static int put(struct ph_blob_store *base, struct ph_plan *plan, struct ph_blob_item *items, unsigned count,
               struct ph_error *err)
{
    struct ph_s3_store *store = (struct ph_s3_store *)base;
    struct ph_leftover leftover = {.is_discarded = true};
    /* Not yet where the service did not answer when the server started. */
    int result = atomic_load(&store->is_claimed) ? PH_OK : ph_s3_claim(store, err);
    if (result != PH_OK) {
        err->code = PH_EUNAVAILABLE; /* the operator puts it right, and the same works again */
        return PH_EUNAVAILABLE;
    }
    result = can_join(store, items, count) ? put_joined(store, items, &leftover, err)
                                           : put_each(store, items, count, &leftover, err);
    if (result == PH_OK) {
        ph_leftovers_unless(store->leftovers, plan, &leftover);
    } else if (result != PH_EDENIED) {
        /* What timed out may be there yet. */
        ph_leftovers_now(store->leftovers, &leftover);
    }
    if (result == PH_ENOTFOUND) {
        err->code = PH_EUNAVAILABLE;
        return PH_EUNAVAILABLE;
    }
    return ph_s3_passing(result, err);
}

/* ---- Removing ---- */

static void remove_blobs(struct ph_blob_store *base, struct ph_plan *plan, const struct ph_uuid *message,
                         const struct ph_blob_id *header, const struct ph_blob_id *body)
{
    struct ph_s3_store *store = (struct ph_s3_store *)base;
    struct ph_leftover leftover = {.message = *message};
    if (ph_blob_is_removable(base, header)) {
        leftover.blobs[leftover.count++] = *header;
    }
    if (ph_blob_is_removable(base, body) && (header == NULL || !ph_blob_id_eq(header, body))) {
        leftover.blobs[leftover.count++] = *body;
    }
    if (leftover.count > 0) {
        ph_leftovers_after(store->leftovers, plan, &leftover);
    }
}

static int clear(void *ctx, const struct ph_leftover *leftover, struct ph_error *err)
{
    struct ph_s3_store *store = ctx;
    int result = PH_OK;
    for (unsigned i = 0; i < leftover->count && result == PH_OK; i++) {
        const struct ph_blob_id *id = &leftover->blobs[i];
        char key[PH_BLOB_ID_TEXT_MAX + 1];
        bool is_free = leftover->is_discarded;
        if (!is_free) {
            result = ph_sharing_give_up(store->db, id, &leftover->message, &is_free, err);
        }
        if (result == PH_OK && is_free) {
            result = ph_s3_delete(store->client, ph_s3_key(id, key), err);
        }
        if (result == PH_OK && is_free && !leftover->is_discarded) {
            result = ph_sharing_forget(store->db, id, err);
        }
    }
    return result;
}

/* ---- Life ---- */

/* Reads the object that says whose the prefix is. A bucket can allow that and still refuse writes. */
static int check(struct ph_blob_store *base, struct ph_error *err)
{
    struct ph_s3_store *store = (struct ph_s3_store *)base;
    int result = ph_s3_claim(store, err);
    return result == PH_OK ? ph_s3_check_puts(store->client, err) : result;
}

static const struct ph_blob_functions functions = {
    .put = put,
    .open = ph_s3_open_blob,
    .open_all = ph_s3_open_all,
    .read = ph_s3_read_blob,
    .remove = remove_blobs,
    .walk = ph_s3_walk,
    .discard = ph_s3_discard,
    .check = check,
};

/* What the operator has to put right stops the start; what may pass by itself does not. */
static int ask(struct ph_s3_store *store, struct ph_error *err)
{
    struct ph_error trouble = {0};
    int result = ph_s3_claim(store, &trouble);
    if (result == PH_EDENIED || result == PH_EINVALID) {
        return ph_fail(err, result, "%s", trouble.text);
    }
    if (result != PH_OK) {
        struct ph_log_line line;
        ph_log_begin(&line, store->options.log, PH_LOG_WARNING, "content-store-unreachable");
        ph_log_error(&line, &trouble);
        ph_log_end(&line);
    }
    return PH_OK;
}

int ph_s3_store_open(const struct ph_s3_store_options *options, struct ph_db *db,
                     struct ph_blob_store **out_store, struct ph_error *err)
{
    struct ph_s3_store *store = ph_zalloc(sizeof *store);
    *out_store = &store->base;
    store->layout = options->is_shared ? &ph_s3_layout_james : &records;
    store->base = (struct ph_blob_store){.functions = &functions, .shares = store->layout->shares};
    store->options = *options;
    store->spool_directory = ph_strdup(options->spool_directory);
    store->db = db;
    const struct ph_codec_options codec = {
        .compress_headers = options->compress_headers,
        .compress_bodies = options->compress_bodies,
        .avoids_base64_frames = options->is_shared,
        .cipher = ph_db_cipher(db),
    };
    const struct ph_leftovers_options leftovers = {.clear = clear, .ctx = store, .log = options->log};
    int result = PH_OK;
    if (mkdir(store->spool_directory, 0700) != 0 && errno != EEXIST) {
        result = ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "cannot create %s",
                               store->spool_directory);
    }
    if (result == PH_OK) {
        result = ph_s3_client_new(&options->service, options->log, &store->client, err);
    }
    if (result == PH_OK) {
        result = ph_codec_new(&codec, &store->codec, err);
    }
    if (result == PH_OK) {
        store->leftovers = ph_leftovers_new(&leftovers);
    }
    if (result == PH_OK) {
        result = ask(store, err);
    }
    if (result != PH_OK) {
        ph_s3_store_close(out_store);
    }
    return result;
}

void ph_s3_store_close(struct ph_blob_store **store)
{
    struct ph_s3_store *s = (struct ph_s3_store *)*store;
    if (s != NULL) {
        ph_leftovers_free(&s->leftovers);
        ph_codec_free(&s->codec);
        ph_s3_client_free(&s->client);
        free(s->spool_directory);
        free(s);
        *store = NULL;
    }
}
