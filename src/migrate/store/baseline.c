/* SPDX-License-Identifier: Apache-2.0 */
/* The row "baseline" has the identity of the source and the number of chunks. It is written after the rows "baseline N", which have the keys. */
#include "migrate/store/baseline.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include <openssl/crypto.h>

#include "base/local.h"
#include "mailbox/maildrop/listing.h"
#include "migrate/store/migration-private.h"
#include "migrate/store/queued.h"
#include "store/task_progress.h"

enum { KEY_BYTES = sizeof(XXH64_canonical_t), CHUNK_BYTES = 256 * 1024 };

#define HEAD_NAME "baseline"
#define RESTORE_HEAD_NAME "restore baseline"

struct head {
    const char *name;
    uint8_t source[PH_DIGEST_BYTES];
    uint64_t chunks;
};

/* ---- Keys ---- */

static XXH64_canonical_t key_of(enum ph_baseline_kind kind, struct ph_bytes name)
{
    XXH64_canonical_t key;
    XXH64_canonicalFromHash(&key, XXH3_64bits_withSeed(name.ptr, name.len, kind));
    return key;
}

static int compare_keys(const void *one, const void *other)
{
    return memcmp(one, other, KEY_BYTES);
}

void ph_baseline_put(struct ph_buf *keys, enum ph_baseline_kind kind, struct ph_bytes name)
{
    const XXH64_canonical_t key = key_of(kind, name);
    ph_buf_append(keys, &key, KEY_BYTES);
}

void ph_baseline_sort(struct ph_buf *keys)
{
    if (keys->len > 0) {
        qsort(keys->ptr, keys->len / KEY_BYTES, KEY_BYTES, compare_keys);
    }
}

bool ph_baseline_has(const struct ph_buf *keys, enum ph_baseline_kind kind, struct ph_bytes name)
{
    const XXH64_canonical_t key = key_of(kind, name);
    return keys->len > 0 && bsearch(&key, keys->ptr, keys->len / KEY_BYTES, KEY_BYTES, compare_keys) != NULL;
}

/* ---- Rows ---- */

static struct ph_bytes chunk_name(const struct head *head, uint64_t number, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%s %" PRIu64, head->name, number));
}

/* Writes KEYS as the next chunks of HEAD, or HEAD itself if KEYS is NULL. */
static int write_rows(struct ph_db *db, struct head *head, const struct ph_bytes *keys, struct ph_error *err)
{
    const int64_t now_ms = (int64_t)(ph_real_us(&ph_clock_system) / 1000);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && keys != NULL && at < keys->len; at += CHUNK_BYTES) {
        const struct ph_task_progress row = {ph_bytes_first(ph_bytes_from(*keys, at), CHUNK_BYTES),
                                             PH_BYTES("")};
        ph_arena_reset(&arena);
        ph_plan_init(&plan, &arena);
        ph_store_task_progress_put(&plan, chunk_name(head, head->chunks++, &arena), &row, now_ms);
        result = ph_db_apply(db, &plan, err);
    }
    if (keys == NULL) {
        const struct ph_task_progress row = {ph_bytes_of(head->source, sizeof head->source),
                                             ph_bytes_str(ph_arena_printf(&arena, "%" PRIu64, head->chunks))};
        ph_plan_init(&plan, &arena);
        ph_store_task_progress_put(&plan, ph_bytes_str(head->name), &row, now_ms);
        result = ph_db_apply(db, &plan, err);
    }
    return result;
}

/* Fills HEAD, which has its name. PH_ENOTFOUND: there is no such baseline. */
static int read_head(struct ph_db *db, struct head *head, struct ph_error *err)
{
    struct ph_checkpoint checkpoint;
    PH_TRY(ph_checkpoint_get(db, NULL, &checkpoint, err));
    struct ph_task_progress row = {0};
    PH_LOCAL_ARENA(arena);
    if (checkpoint.state == PH_MIGRATION_COPYING && strcmp(head->name, HEAD_NAME) == 0) {
        return ph_fail(err, PH_EINVALID, "this store is still a copy: promote it first");
    }
    PH_TRY(ph_store_task_progress_get(db, ph_bytes_str(head->name), &arena, &row, err));
    if (row.position.len == sizeof head->source && ph_bytes_to_u64(row.state, &head->chunks)) {
        memcpy(head->source, row.position.ptr, row.position.len);
    } else {
        return ph_fail(err, PH_ECORRUPT, "the record of the promotion is damaged");
    }
    return PH_OK;
}

static int fail_without_head(struct ph_error *err)
{
    return ph_fail(err, PH_EINVALID,
                   "this store has no former primary to recover from: it is not a copy that was promoted "
                   "with changes missing");
}

static bool is_of(const struct head *head, struct ph_bytes source)
{
    char identity[2 * sizeof head->source + 1];
    for (size_t i = 0; i < sizeof head->source; i++) {
        (void)snprintf(identity + 2 * i, 3, "%02x", head->source[i]);
    }
    return ph_bytes_eq(source, ph_bytes_str(identity));
}

void ph_baseline_drop(struct ph_plan *plan)
{
    ph_store_task_progress_remove(plan, PH_BYTES(HEAD_NAME));
    ph_store_task_progress_remove(plan, PH_BYTES(RESTORE_HEAD_NAME));
}

static int read_keys(struct ph_db *db, const struct head *head, ph_migration_write *write, void *ctx,
                     struct ph_error *err)
{
    enum { PIECE_BYTES = 65536 };
    PH_LOCAL_ARENA(arena);
    int result = PH_OK;
    for (uint64_t i = 0; result == PH_OK && i < head->chunks; i++) {
        struct ph_task_progress row = {0};
        ph_arena_reset(&arena);
        result = ph_store_task_progress_get(db, chunk_name(head, i, &arena), &arena, &row, err);
        if (result == PH_ENOTFOUND || row.position.len % KEY_BYTES != 0) {
            return ph_fail(err, PH_ECORRUPT, "the record of the promotion is damaged");
        }
        for (size_t at = 0; result == PH_OK && at < row.position.len; at += PIECE_BYTES) {
            result = write(ctx, ph_bytes_first(ph_bytes_from(row.position, at), PIECE_BYTES), err);
        }
    }
    return result;
}

bool ph_baseline_is_of_restore(struct ph_db *db, struct ph_bytes source)
{
    struct head head = {RESTORE_HEAD_NAME};
    return read_head(db, &head, &(struct ph_error){0}) == PH_OK && is_of(&head, source);
}

bool ph_baseline_is_of_release(struct ph_db *db, const uint8_t *source)
{
    struct head head = {HEAD_NAME};
    return read_head(db, &head, &(struct ph_error){0}) == PH_OK &&
           memcmp(head.source, source, sizeof head.source) == 0;
}

int ph_baseline_copy(struct ph_db *from, struct ph_db *to, struct ph_error *err)
{
    struct head head = {HEAD_NAME};
    PH_LOCAL_BUF(keys, SIZE_MAX);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    PH_TRY(read_head(from, &head, err));
    PH_TRY(read_keys(from, &head, ph_migration_write_buf, &keys, err));
    ph_plan_init(&plan, &arena);
    ph_baseline_drop(&plan);
    PH_TRY(ph_db_apply(to, &plan, err));
    const struct ph_bytes all = ph_buf_view(&keys);
    head.chunks = 0;
    PH_TRY(write_rows(to, &head, &all, err));
    return write_rows(to, &head, NULL, err);
}

int ph_baseline_read_last(struct ph_db *db, ph_migration_write *write, void *ctx, struct ph_error *err)
{
    struct head head = {RESTORE_HEAD_NAME};
    int result = read_head(db, &head, err);
    if (result == PH_ENOTFOUND) {
        head.name = HEAD_NAME;
        result = read_head(db, &head, err);
    }
    if (result != PH_OK) {
        return result == PH_ENOTFOUND || result == PH_EINVALID ? PH_OK : result;
    }
    return read_keys(db, &head, write, ctx, err);
}

int ph_baseline_read(struct ph_db *db, struct ph_bytes source, ph_migration_write *write, void *ctx,
                     struct ph_error *err)
{
    struct head head = {ph_baseline_is_of_restore(db, source) ? RESTORE_HEAD_NAME : HEAD_NAME};
    const int result = read_head(db, &head, err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? fail_without_head(err) : result;
    }
    return is_of(&head, source)
               ? read_keys(db, &head, write, ctx, err)
               : ph_fail(err, PH_EINVALID, "the directory is not that of this store's former primary");
}

int ph_baseline_add(struct ph_db *db, struct ph_bytes keys, struct ph_error *err)
{
    struct head heads[] = {{HEAD_NAME}, {RESTORE_HEAD_NAME}};
    bool has_head = false;
    int result =
        keys.len % KEY_BYTES == 0 ? PH_OK : ph_fail(err, PH_EINVALID, "expected keys of %d bytes", KEY_BYTES);
    for (size_t i = 0; result == PH_OK && i < sizeof heads / sizeof heads[0]; i++) {
        result = read_head(db, &heads[i], err);
        if (result == PH_ENOTFOUND) {
            result = PH_OK;
            continue;
        }
        has_head = true;
        result = result == PH_OK ? write_rows(db, &heads[i], &keys, err) : result;
        result = result == PH_OK ? write_rows(db, &heads[i], NULL, err) : result;
    }
    return result == PH_OK && !has_head ? fail_without_head(err) : result;
}

/* ---- Recording ---- */

static int put_messages(const struct ph_migration_store *store, const struct ph_uuid *mailbox,
                        struct ph_buf *keys, uint64_t *newest_us, struct ph_error *err)
{
    const uint64_t now_us = ph_real_us(store->clock);
    PH_LOCAL_HEAP struct ph_pop3_entry *entries = NULL;
    PH_LOCAL(ph_pop3_uidls_free) struct ph_pop3_uidls uidls = {0};
    size_t count = 0;
    PH_TRY(ph_listing_read(store->mailboxes, mailbox, SIZE_MAX, &entries, &count, &uidls, NULL, err));
    for (size_t i = 0; i < count; i++) {
        const struct ph_uuid *id = &entries[i].message_id;
        const uint64_t time_us = ph_uuid_is_time(id) ? ph_uuid_unix_us(id) : 0;
        *newest_us = time_us > *newest_us && time_us <= now_us ? time_us : *newest_us;
        ph_baseline_put(keys, PH_BASELINE_MESSAGE, ph_baseline_name(id));
    }
    return PH_OK;
}

/* A restored queue is a copy too: the replaced store may have sent its messages. */
static int put_queue(const struct ph_migration_store *store, bool is_restored, struct ph_buf *keys,
                     struct ph_error *err)
{
    const struct ph_uuid id = ph_queue_checkpoint_id();
    struct ph_checkpoint checkpoint;
    struct ph_queued_ids ids = {0};
    int result = ph_checkpoint_get(store->db, &id, &checkpoint, err);
    result = result == PH_OK ? ph_queued_ids(store->queue, false, &ids, err) : result;
    for (size_t i = 0; i < ids.list.count; i++) {
        ph_baseline_put(keys,
                        is_restored || checkpoint.state == PH_MIGRATION_COPYING ? PH_BASELINE_QUEUED_COPY
                                                                                : PH_BASELINE_QUEUED,
                        ph_baseline_name(&ids.list.items[i]));
    }
    ph_array_fini(&ids.list);
    return result;
}

static int record(const struct ph_migration_store *store, struct head head,
                  const struct ph_flat_rows *mailboxes, uint64_t *out_newest_us, struct ph_error *err)
{
    struct ph_buf keys = PH_BUF(SIZE_MAX);
    const size_t count = mailboxes->list.count;
    *out_newest_us = 0;
    int result = put_queue(store, strcmp(head.name, RESTORE_HEAD_NAME) == 0, &keys, err);
    result = result == PH_OK ? ph_baseline_put_rows(store, &keys, err) : result;
    for (size_t i = 0; result == PH_OK && i <= count; i++) {
        if (i < count) {
            const struct ph_flat_row mailbox = ph_flat_rows_at(mailboxes, i);
            result = put_messages(store, &mailbox.at[0].uuid, &keys, out_newest_us, err);
        }
        if (result == PH_OK && (i == count || keys.len >= CHUNK_BYTES)) {
            const struct ph_bytes full = ph_buf_view(&keys);
            result = write_rows(store->db, &head, &full, err);
            ph_buf_clear(&keys);
        }
    }
    ph_buf_fini(&keys);
    return result == PH_OK ? write_rows(store->db, &head, NULL, err) : result;
}

int ph_baseline_record(const struct ph_migration_store *store, const uint8_t *source,
                       const struct ph_flat_rows *mailboxes, uint64_t *out_newest_us, struct ph_error *err)
{
    struct head head = {HEAD_NAME};
    memcpy(head.source, source, sizeof head.source);
    return record(store, head, mailboxes, out_newest_us, err);
}

int ph_baseline_record_restore(const struct ph_migration_store *store, const char *source,
                               struct ph_error *err)
{
    struct head head = {RESTORE_HEAD_NAME};
    PH_LOCAL_BUF(list, SIZE_MAX);
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows mailboxes = {0};
    uint64_t newest_us = 0;
    size_t len = 0;
    if (OPENSSL_hexstr2buf_ex(head.source, sizeof head.source, &len, source, '\0') != 1) {
        return ph_fail(err, PH_EINVALID, "the identity of the replaced store is malformed");
    }
    PH_TRY(ph_mailboxes_read(store, false, &list, err));
    PH_TRY(ph_flat_rows_index(&mailboxes, ph_buf_view(&list), PH_MAILBOX_TYPES, 1, err));
    return record(store, head, &mailboxes, &newest_us, err);
}
