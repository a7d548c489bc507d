/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the mailboxes of a Cassandra source that may have changed, from the accounts' change logs.
 *
 * The source keeps no state. Accounts are hashed into buckets, and the position holds a digest of each bucket: of the positions of
 * its accounts' logs, and of their ACLs, which are not logged. All mailboxes of a bucket whose digest differs are reported. Tables
 * have no log either, so the position holds their digests too.
 *
 * Hidden mailboxes are not logged. A vault grows only when its account expunges, so it goes with that account, and a purge waits for
 * the account's next change or the next full comparison. Uploads are few, and are listed.
 */
#include <stdlib.h>

#include <openssl/sha.h>

#include "base/hash.h"
#include "db/derived.h"
#include "mailbox/changes/log.h"
#include "mailbox/hidden.h"
#include "migrate/store/changes.h"

enum { BUCKETS_MIN = 64, BUCKETS_MAX = 8192, AUDIT_MARGIN_MS = 600000 };

/* The time in milliseconds, and arrays of digests. The list of mailboxes follows the tables. */
#define POSITION_TYPES "ibb"
enum { POSITION_TIME, POSITION_TABLES, POSITION_BUCKETS };

struct marking {
    struct ph_change_search *search;
    int64_t now_ms;
    struct ph_buf list;
    struct ph_buf scratch;
    struct ph_flat_rows mailboxes;
    uint64_t tables[PH_STORE_TABLES_MAX + 1];
    PH_ARRAY(uint64_t) buckets;
};

/* Returns the digest of SCRATCH, and empties it. */
static uint64_t take_digest(struct ph_buf *scratch)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    uint64_t number = 0;
    SHA256(scratch->ptr, scratch->len, digest);
    memcpy(&number, digest, sizeof number);
    ph_buf_clear(scratch);
    return number;
}

static size_t bucket_of(const struct marking *k, struct ph_id owner)
{
    return ph_hash_bytes(ph_hidden_account(owner).text) % k->buckets.count;
}

static int read_log(struct marking *k, struct ph_id account, uint64_t *out_digest)
{
    struct ph_change_position position = {0};
    const int result =
        ph_change_log_position(k->search->store->mailboxes, account, &position, k->search->err);
    ph_change_position_encode(&position, &k->scratch);
    *out_digest = take_digest(&k->scratch);
    return result;
}

/* Leaves in the scratch buffer what the log does not cover. */
static int read_unlogged(struct marking *k, const struct ph_mailbox_row *row)
{
    const struct ph_change_search *s = k->search;
    const struct ph_bytes suffix = ph_bytes_from(row->user.text, ph_hidden_account(row->user).text.len);
    if (ph_bytes_eq(suffix, PH_BYTES(PH_HIDDEN_UPLOADS))) {
        return ph_snapshot_read(s->store, row, PH_SNAPSHOT_LIVE, PH_BYTES(""), &k->scratch, s->err);
    }
    return ph_table_read(&ph_mailbox_tables[0],
                         &(struct ph_table_reading){s->store, 0, &row->id, &k->scratch, s->err});
}

/* The list has the mailboxes of one owner together, so each log is read once. */
static int mark_mailboxes(struct marking *k)
{
    struct ph_bytes rest = ph_buf_view(&k->list);
    struct ph_id owner = {0};
    uint64_t log = 0;
    int result = PH_OK;
    while (result == PH_OK && rest.len > 0) {
        struct ph_flat_row record;
        result = ph_flat_row_decode(ph_flat_row_take(&rest), PH_MAILBOX_TYPES, &record, k->search->err);
        const struct ph_mailbox_row row = ph_mailbox_of_record(&record);
        if (result == PH_OK && !ph_id_eq(row.user, owner)) {
            owner = row.user;
            result = read_log(k, ph_hidden_account(owner), &log);
        }
        result = result == PH_OK ? read_unlogged(k, &row) : result;
        ph_flat_row_put(&k->scratch, record.at[0], record.at[3], ph_i64((int64_t)log));
        k->buckets.items[bucket_of(k, row.user)] += take_digest(&k->scratch);
    }
    return result;
}

static int mark(struct marking *k)
{
    const struct ph_change_search *s = k->search;
    int result = ph_mailboxes_read(s->store, true, &k->list, s->err);
    if (result == PH_OK) {
        result = ph_flat_rows_index(&k->mailboxes, ph_buf_view(&k->list), PH_MAILBOX_TYPES, 1, s->err);
    }
    size_t count = BUCKETS_MIN;
    while (count < BUCKETS_MAX && count < k->mailboxes.list.count) {
        count *= 2;
    }
    while (k->buckets.count < count) {
        ph_array_push(&k->buckets, 0);
    }
    result = result == PH_OK ? mark_mailboxes(k) : result;
    for (size_t i = 0; result == PH_OK && i < ph_store_table_count; i++) {
        if (!ph_table_is_audit(&ph_store_tables[i])) {
            result = ph_table_read(&ph_store_tables[i], &(struct ph_table_reading){s->store, k->now_ms, NULL,
                                                                                   &k->scratch, s->err});
            k->tables[i] = take_digest(&k->scratch);
        }
    }
    ph_buf_bytes(&k->scratch, ph_buf_view(&k->list));
    k->tables[ph_store_table_count] = take_digest(&k->scratch);
    return result;
}

static bool differs(const struct ph_value *earlier, const uint64_t *digests, size_t index)
{
    return memcmp(earlier->bytes.ptr + index * sizeof *digests, &digests[index], sizeof *digests) != 0;
}

static void report(struct marking *k, const struct ph_value *since)
{
    struct ph_change_search *s = k->search;
    s->flags |= PH_CHANGES_ARE_KNOWN | PH_CHANGES_HAVE_QUEUE;
    s->flags |= differs(&since[POSITION_TABLES], k->tables, ph_store_table_count) ? PH_CHANGES_HAVE_NAMES : 0;
    for (size_t i = 0; i < ph_store_table_count; i++) {
        if (ph_table_is_audit(&ph_store_tables[i])) {
            const int64_t ms = since[POSITION_TIME].i64;
            s->tables[i] = ph_i64(ms > AUDIT_MARGIN_MS ? ms - AUDIT_MARGIN_MS : 0);
        } else if (differs(&since[POSITION_TABLES], k->tables, i)) {
            s->tables[i] = ph_i64(0);
        }
    }
    ph_places_sort(&s->places, true);
    for (size_t i = 0; i < k->mailboxes.list.count; i++) {
        const struct ph_flat_row record = ph_flat_rows_at(&k->mailboxes, i);
        const bool is_retry = s->places.list.count > 0 &&
                              bsearch(&record.at[0].uuid, s->places.list.items, s->places.list.count,
                                      sizeof(struct ph_place), ph_compare_ids) != NULL;
        if (is_retry || differs(&since[POSITION_BUCKETS], k->buckets.items,
                                bucket_of(k, ph_id_stored(record.at[1].bytes)))) {
            ph_flat_row_put(&s->mailboxes, record.at[0], ph_null(), ph_null(), ph_i64(1));
        }
    }
}

int ph_changes_from_logs(struct ph_change_search *search)
{
    const struct ph_migration_store *store = search->store;
    if (search->is_partial) {
        return PH_OK; /* a position takes reads for every account of the site, so the target compares its own instead */
    }
    if (search->wants_position && ph_change_log_is_written(store->mailboxes)) {
        ph_db_want_derived(store->db);
    }
    if (!search->wants_position || !ph_change_log_is_trusted(store->mailboxes)) {
        return PH_OK;
    }
    struct marking k = {.search = search,
                        .now_ms = (int64_t)(ph_real_us(store->clock) / 1000),
                        .list = PH_BUF(SIZE_MAX),
                        .scratch = PH_BUF(SIZE_MAX)};
    struct ph_flat_row since;
    const int result = mark(&k);
    const struct ph_bytes tables = ph_bytes_of(k.tables, (ph_store_table_count + 1) * sizeof(uint64_t));
    const struct ph_bytes buckets = ph_bytes_of(k.buckets.items, k.buckets.count * sizeof(uint64_t));
    /* The time is rounded, so that the position of an idle source seldom changes. */
    ph_flat_row_put(&search->position, ph_i64(k.now_ms - k.now_ms % 60000), ph_blob(tables),
                    ph_blob(buckets));
    if (result == PH_OK && search->wants_changes &&
        ph_flat_row_decode(search->since, POSITION_TYPES, &since, NULL) == PH_OK &&
        since.at[POSITION_TABLES].bytes.len == tables.len &&
        since.at[POSITION_BUCKETS].bytes.len == buckets.len) {
        report(&k, since.at);
    }
    ph_array_fini(&k.buckets);
    ph_flat_rows_fini(&k.mailboxes);
    ph_buf_fini(&k.list);
    ph_buf_wipe(&k.scratch);
    return result;
}
