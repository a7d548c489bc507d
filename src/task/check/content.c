/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Content: each row of blobs against its record in a segment, and how many messages refer to it.
 *
 * There is no index from content to messages, so the counts are compared in two steps, in linear time and bounded memory.
 *
 * Screening reads blobs once and the messages once, a page at a time. Content ids are hashed into buckets. A stored count adds the
 * id's hash to its bucket that many times, and each reference subtracts it. A bucket that ends at zero holds only correct counts.
 *
 * Content in any other bucket is suspect: a count is wrong, or messages were added, copied or deleted between two pages. Suspects are
 * recounted, CHUNK_MAX at a time, by one statement that returns the references and the stored counts from a single snapshot. The
 * difference found there stays valid, because later transactions change both sides alike.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "base/pace.h"
#include "blob/format/record.h"
#include "blob/segment/damage.h"
#include "blob/segment/rows.h"
#include "db/statement_ids.h"
#include "task/check/check-private.h"

enum { CHUNK_MAX = 1 << 18, BUCKETS_MAX = 1 << 21 };

/* Suspect content. */
struct item {
    uint8_t id[PH_UUID_BYTES]; /* sortable */
    int64_t references;
    int64_t found;
    bool has_row;   /* in the snapshot */
    bool is_listed; /* a mailbox's row names it; only where that was asked */
};

struct chunk {
    struct ph_check *check;
    size_t bucket_count;
    uint64_t *balances;   /* by bucket */
    bool *has_unreadable; /* by bucket */
    bool is_incomplete;   /* a page of messages could not be read */
    bool is_in_queue;     /* the messages being screened are those of the outbound queue */
    struct item *items;   /* by id */
    size_t count;
    struct ph_pace pace; /* of bytes read */
};

/* ---- Screening ---- */

enum { BLOB_ID, BLOB_REFS };
enum { MESSAGE_ID, MESSAGE_HEADER, MESSAGE_BODY, SNAPSHOT_REFS };

static const struct ph_check_pass blobs = {.page = PH_STMT_CHECK_BLOB_PAGE, .key_count = 1, .columns = "ui"};
static const struct ph_check_pass messages[] = {
    {.page = PH_STMT_CHECK_REFERENCE_PAGE, .key_count = 1, .columns = "uuu"},
    {.page = PH_STMT_CHECK_OWN_REFERENCE_PAGE, .key_count = 1, .columns = "uuu"},
    {.page = PH_STMT_CHECK_QUEUE_PAGE, .key_count = 1, .columns = "uuu"},
};
static const struct ph_uuid lowest_id;

/* Calls EACH for every row of PASS. Rows before a damaged page are still visited; REASON then describes the damage. */
static int visit(struct chunk *chunk, const struct ph_check_pass *pass,
                 int (*each)(struct chunk *chunk, const struct ph_check_row *row), struct ph_error *reason)
{
    struct ph_check_row *rows = ph_alloc(PH_CHECK_PAGE_ROWS * sizeof *rows);
    struct ph_value key = ph_uuid_value(&lowest_id);
    int result = PH_OK;
    int read = PH_OK;
    size_t count = PH_CHECK_PAGE_ROWS;
    while (result == PH_OK && read == PH_OK && count == PH_CHECK_PAGE_ROWS) {
        /* No arena: these passes have no text columns. */
        read = ph_check_page(chunk->check, pass, &key, PH_CHECK_PAGE_ROWS, NULL, rows, &count, reason);
        for (size_t i = 0; i < count && result == PH_OK; i++) {
            key = rows[i].cells[0];
            result = each(chunk, &rows[i]);
        }
        result = result == PH_OK ? ph_check_went_on(chunk->check) : result;
    }
    free(rows);
    return result == PH_OK && read != PH_OK && read != PH_ECORRUPT
               ? ph_check_read_failed(chunk->check, reason)
               : result;
}

static uint64_t hash_of(const struct ph_uuid *id)
{
    return ph_check(ph_bytes_of(id->b, sizeof id->b));
}

/* Verifies the record of a blob and credits its stored count. An unreadable record is read twice, because the compactor may have
 * just moved it. */
static int screen_blob(struct chunk *chunk, const struct ph_check_row *row)
{
    const struct ph_check_options *options = chunk->check->options;
    const struct ph_uuid *id = &row->cells[BLOB_ID].uuid;
    struct ph_error reason = {0};
    int result = PH_ECORRUPT;
    for (unsigned look = 0; look < 2 && result == PH_ECORRUPT; look++) {
        struct ph_segment_look seen;
        result = ph_segment_store_verify(options->blobs, id, options->is_full, &seen, &reason);
        chunk->check->counts->octets += seen.octets;
        ph_pace_sleep(&chunk->pace, seen.octets);
    }
    chunk->check->counts->contents++;
    uint64_t hash = hash_of(id);
    chunk->balances[hash % chunk->bucket_count] += hash * (uint64_t)ph_check_number(row, BLOB_REFS);
    chunk->has_unreadable[hash % chunk->bucket_count] |= result == PH_ECORRUPT;
    return result == PH_OK || result == PH_ENOTFOUND || result == PH_ECORRUPT
               ? ph_check_went_on(chunk->check)
               : ph_fail(chunk->check->err, result, "%s", reason.text);
}

/* The mailbox that holds MESSAGE; false where none does. */
static bool find_mailbox(struct ph_check *check, const struct ph_uuid *message, struct ph_uuid *out_mailbox)
{
    struct ph_rows *rows = NULL;
    bool is_found = ph_db_query(check->options->db, &rows, NULL, PH_STMT_CHECK_MESSAGE_MAILBOXES,
                                ph_uuid_value(message)) == PH_OK &&
                    ph_rows_next(rows, NULL) == 1 && ph_row_uuid(rows, 0, out_mailbox);
    ph_rows_end(&rows);
    return is_found;
}

static int report_unreadable(struct ph_check *check, const struct ph_uuid *message,
                             const struct ph_uuid *content, bool is_queued)
{
    struct ph_error reason = {0};
    struct ph_segment_look seen;
    struct ph_uuid mailbox;
    int result =
        ph_segment_store_verify(check->options->blobs, content, check->options->is_full, &seen, &reason);
    if (result != PH_ECORRUPT || (!is_queued && !find_mailbox(check, message, &mailbox))) {
        return PH_OK; /* deleted since */
    }
    const struct ph_check_finding finding = {
        .kind = seen.is_away ? PH_CHECK_CONTENT_AWAY : PH_CHECK_CONTENT_DAMAGED,
        .mailbox = is_queued ? NULL : &mailbox,
        .message = message,
        .content = content,
        .text = reason.text,
    };
    return ph_check_report(check, &finding);
}

static int screen_message(struct chunk *chunk, const struct ph_check_row *row)
{
    const struct ph_uuid *contents[] = {ph_check_uuid(row, MESSAGE_HEADER), ph_check_uuid(row, MESSAGE_BODY)};
    bool is_one = contents[0] != NULL && contents[1] != NULL && ph_uuid_eq(contents[0], contents[1]);
    int result = PH_OK;
    for (unsigned i = 0; i < (is_one ? 1U : 2U) && result == PH_OK; i++) {
        if (contents[i] == NULL) {
            continue;
        }
        uint64_t hash = hash_of(contents[i]);
        chunk->balances[hash % chunk->bucket_count] -= hash;
        if (chunk->has_unreadable[hash % chunk->bucket_count]) {
            result = report_unreadable(chunk->check, &row->cells[MESSAGE_ID].uuid, contents[i],
                                       chunk->is_in_queue);
        }
    }
    return result;
}

static int screen(struct chunk *chunk)
{
    struct ph_error reason = {0};
    const struct ph_check_options *options = chunk->check->options;
    const uint64_t unlisted = options->is_full ? ph_check_unlisted(options) : 0;
    int result = visit(chunk, &blobs, screen_blob, &reason);
    if (result == PH_OK && reason.code == PH_OK) {
        ph_segment_damage_confirm(options->blobs, unlisted);
    }
    if (result == PH_OK && reason.code != PH_OK) {
        result = ph_check_read_failed(chunk->check, &reason);
    }
    /* Damage in these tables was reported when the messages themselves were checked. */
    struct ph_error damage = {0};
    for (size_t i = 0; i < sizeof messages / sizeof messages[0] && result == PH_OK; i++) {
        chunk->is_in_queue = messages[i].page == PH_STMT_CHECK_QUEUE_PAGE;
        result = visit(chunk, &messages[i], screen_message, &damage);
    }
    chunk->is_incomplete = damage.code != PH_OK;
    return result;
}

/* ---- Recounting the suspects ---- */

static int compare(const void *key, const void *item)
{
    return memcmp(key, ((const struct item *)item)->id, PH_UUID_BYTES);
}

static struct item *find(const struct chunk *chunk, const struct ph_rows *rows, unsigned column)
{
    struct ph_uuid id;
    uint8_t key[PH_UUID_BYTES];
    if (!ph_row_uuid(rows, column, &id)) {
        return NULL;
    }
    ph_uuid_to_sortable(&id, key);
    return bsearch(key, chunk->items, chunk->count, sizeof *chunk->items, compare);
}

static void count_row(const struct chunk *chunk, const struct ph_rows *rows)
{
    struct item *header = find(chunk, rows, MESSAGE_HEADER);
    struct item *body = find(chunk, rows, MESSAGE_BODY);
    if (header != NULL && ph_row_i64(rows, SNAPSHOT_REFS, &header->references)) {
        header->has_row = true;
    } else if (header != NULL) {
        header->found++;
    }
    if (body != NULL && body != header) {
        body->found++;
    }
}

static int recount(struct chunk *chunk)
{
    struct ph_check *check = chunk->check;
    struct ph_rows *rows = NULL;
    struct ph_uuid first;
    struct ph_uuid last;
    ph_uuid_from_sortable(chunk->items[0].id, &first);
    ph_uuid_from_sortable(chunk->items[chunk->count - 1].id, &last);
    int result = ph_db_query(check->options->db, &rows, check->err, PH_STMT_CHECK_REFERENCE_SNAPSHOT,
                             ph_uuid_value(&lowest_id), ph_uuid_value(&first), ph_uuid_value(&last));
    for (uint64_t read = 1; result == PH_OK && (result = ph_rows_next(rows, check->err)) == 1; read++) {
        count_row(chunk, rows);
        result = read % PH_CHECK_PAGE_ROWS == 0 ? ph_check_report_progress(check) : PH_OK;
    }
    ph_rows_end(&rows);
    return result;
}

/* Only the truth was counted: a list may still say of a message what that has lost. */
static int mark_listed(struct chunk *chunk)
{
    struct ph_check *check = chunk->check;
    struct ph_rows *rows = NULL;
    int result =
        ph_db_query_values(check->options->db, PH_STMT_CHECK_CONTENT_LISTED, NULL, 0, &rows, check->err);
    while (result == PH_OK && (result = ph_rows_next(rows, check->err)) == 1) {
        for (unsigned column = 0; column < 2; column++) {
            struct item *item = find(chunk, rows, column);
            if (item != NULL) {
                item->is_listed = true;
            }
        }
        result = ph_check_went_on(check);
    }
    ph_rows_end(&rows);
    return result;
}

/* Only a copy of a message adds a reference, so content without a message never gains one. */
static int remove_unused(struct ph_check *check, const struct ph_uuid *id, bool *out_is_removed)
{
    int result = ph_check_went_on(check);
    if (result == PH_OK) {
        result = ph_segment_apply_one(check->options->db, check->err, PH_STMT_BLOB_DELETE, ph_uuid_value(id));
    }
    *out_is_removed = result == PH_OK;
    return result;
}

static int mend_item(struct ph_check *check, const struct item *item)
{
    struct ph_uuid id;
    ph_uuid_from_sortable(item->id, &id);
    int result = PH_OK;
    char text[96];
    snprintf(text, sizeof text, "%lld messages refer to it, but the count is %lld", (long long)item->found,
             (long long)item->references);
    struct ph_check_finding finding = {
        .kind = item->found == 0 ? PH_CHECK_CONTENT_UNUSED : PH_CHECK_CONTENT_COUNT,
        .content = &id,
        .text = text,
    };
    if (check->options->is_repairing && item->found != 0) {
        result = ph_segment_apply_one(check->options->db, check->err, PH_STMT_CHECK_BLOB_ADD_REFS,
                                      ph_uuid_value(&id), ph_i64(item->found - item->references));
        finding.is_repaired = result == PH_OK;
    } else if (item->found == 0 && !item->is_listed && ph_check_removes(check)) {
        result = remove_unused(check, &id, &finding.is_repaired);
    }
    return result == PH_OK ? ph_check_report(check, &finding) : result;
}

static bool has_unused(const struct chunk *chunk)
{
    size_t i = 0;
    while (i < chunk->count && (chunk->items[i].found != 0 || !chunk->items[i].has_row)) {
        i++;
    }
    return i < chunk->count;
}

/* Recounts the suspects collected so far, reports the wrong counts, and empties the chunk. */
static int check_chunk(struct chunk *chunk)
{
    ph_check_lock_counts(chunk->check);
    int result = recount(chunk);
    if (result == PH_ECORRUPT) {
        chunk->count = 0; /* screening reported the damage, and a partial count proves nothing */
        result = PH_OK;
    }
    if (result == PH_OK && ph_check_removes(chunk->check) && has_unused(chunk)) {
        result = mark_listed(chunk);
    }
    for (size_t i = 0; i < chunk->count && result == PH_OK; i++) {
        const struct item *item = &chunk->items[i];
        if (item->has_row && item->found != item->references) {
            result = mend_item(chunk->check, item);
        }
    }
    ph_check_unlock_counts(chunk->check);
    chunk->count = 0;
    return result;
}

static int collect_suspect(struct chunk *chunk, const struct ph_check_row *row)
{
    const struct ph_uuid *id = &row->cells[BLOB_ID].uuid;
    if (chunk->balances[hash_of(id) % chunk->bucket_count] == 0) {
        return PH_OK;
    }
    struct item *item = &chunk->items[chunk->count++];
    *item = (struct item){0};
    ph_uuid_to_sortable(id, item->id);
    return chunk->count == CHUNK_MAX ? check_chunk(chunk) : PH_OK;
}

static int check_suspects(struct chunk *chunk)
{
    size_t bucket = 0;
    while (bucket < chunk->bucket_count && chunk->balances[bucket] == 0) {
        bucket++;
    }
    if (bucket == chunk->bucket_count || chunk->is_incomplete) {
        return PH_OK;
    }
    struct ph_error reported = {0};
    chunk->items = ph_alloc(CHUNK_MAX * sizeof *chunk->items);
    int result = visit(chunk, &blobs, collect_suspect, &reported);
    if (result == PH_OK && chunk->count > 0) {
        result = check_chunk(chunk);
    }
    free(chunk->items);
    return result;
}

int ph_check_content(struct ph_check *check)
{
    uint64_t rows = check->counts->rows_all + PH_CHECK_PAGE_ROWS;
    struct chunk chunk = {.check = check, .bucket_count = rows < BUCKETS_MAX ? (size_t)rows : BUCKETS_MAX};
    chunk.pace =
        (struct ph_pace){.per_second = check->options->bytes_per_second, .pause_min_us = PH_PACE_SLICE_US};
    chunk.balances = ph_zalloc(chunk.bucket_count * sizeof *chunk.balances);
    chunk.has_unreadable = ph_zalloc(chunk.bucket_count * sizeof *chunk.has_unreadable);
    struct ph_error ignored = {0};
    /* Where it fails, what was seen last stands. */
    (void)!ph_segment_store_look_for_away(check->options->blobs, &ignored);
    int result = screen(&chunk);
    if (result == PH_OK) {
        result = check_suspects(&chunk);
    }
    free(chunk.has_unreadable);
    free(chunk.balances);
    return result;
}
