/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/listing.h"

#include <endian.h>
#include <stdlib.h>

#include "base/mem.h"
#include "db/statement_ids.h"

struct listing {
    const struct ph_uuid *const *mailbox_ids;
    int (*each)(const struct ph_message_row *row, void *ctx, struct ph_error *err);
    void *ctx;
    unsigned wants;
};

/* An empty blob is there; its view has a pointer all the same. */
static void take_blob(const struct ph_rows *rows, unsigned column, struct ph_bytes *out)
{
    struct ph_bytes octets;
    if (ph_row_bytes(rows, column, &octets)) {
        *out = ph_bytes_of(octets.ptr == NULL ? (const uint8_t *)"" : octets.ptr, octets.len);
    }
}

static int take(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct listing *listing = ctx;
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_message_row row = {.mailbox_id = *listing->mailbox_ids[index], .has_uid = true};
        int64_t uid;
        if (!ph_row_i64(rows, 0, &uid) || !ph_row_uuid(rows, 1, &row.message_id)) {
            return ph_fail(err, PH_ECORRUPT, "messageIdTable: a row has no uid or messageId");
        }
        row.uid = (uint64_t)uid;
        ph_message_row_fill(&row, rows, 2);
        row.has_save_date = ph_row_i64(rows, 7, &row.save_date_ms);
        if ((listing->wants & PH_LISTING_ENVELOPE) != 0) {
            take_blob(rows, 8, &row.envelope);
        }
        if ((listing->wants & PH_LISTING_STRUCTURE) != 0) {
            take_blob(rows, 9, &row.bodystructure);
        }
        if ((listing->wants & PH_LISTING_PREVIEW) != 0) {
            take_blob(rows, 10, &row.preview);
        }
        result = listing->each(&row, listing->ctx, err);
        if (result != PH_OK) {
            return result;
        }
    }
    return result;
}

static ph_stmt_id stmt_for(unsigned wants, bool is_named)
{
    static const ph_stmt_id stmts[][2] = {
        [0] = {PH_STMT_MESSAGE_ID_ROWS, PH_STMT_MESSAGE_ID_NAMED},
        [PH_LISTING_ENVELOPE] = {PH_STMT_MESSAGE_ID_ROWS_ENVELOPE, PH_STMT_MESSAGE_ID_NAMED_ENVELOPE},
        [PH_LISTING_STRUCTURE] = {PH_STMT_MESSAGE_ID_ROWS_STRUCTURE, PH_STMT_MESSAGE_ID_NAMED_STRUCTURE},
        [PH_LISTING_ENVELOPE |
            PH_LISTING_STRUCTURE] = {PH_STMT_MESSAGE_ID_ROWS_SUMMARY, PH_STMT_MESSAGE_ID_NAMED_SUMMARY},
        [PH_LISTING_PREVIEW] = {PH_STMT_MESSAGE_ID_ROWS_PREVIEW, PH_STMT_MESSAGE_ID_NAMED_PREVIEW},
    };
    return stmts[wants > PH_LISTING_PREVIEW ? PH_LISTING_PREVIEW : wants][is_named ? 1 : 0];
}

/* How many of RUNS, from the first on, are of one mailbox and of one UID each. */
static size_t count_single(const struct ph_uuid *const *mailbox_ids, const struct ph_listing_run *runs,
                           size_t count)
{
    size_t single = 0;
    while (single < count && runs[single].first == runs[single].last &&
           ph_uuid_eq(mailbox_ids[single], mailbox_ids[0])) {
        single++;
    }
    return single;
}

static struct ph_value name_all(const struct ph_listing_run *runs, size_t count, struct ph_arena *arena)
{
    uint64_t *uids = ph_arena_alloc(arena, count * sizeof *uids);
    for (size_t i = 0; i < count; i++) {
        uids[i] = htobe64(runs[i].first);
    }
    return ph_list(uids, sizeof uids[0], count, arena);
}

int ph_store_message_listings(struct ph_db *db, const struct ph_uuid *const *mailbox_ids,
                              const struct ph_listing_run *runs, size_t count, unsigned wants,
                              int (*each)(const struct ph_message_row *row, void *ctx, struct ph_error *err),
                              void *ctx, struct ph_error *err)
{
    const bool has_names = ph_db_traits(db)->is_deferred;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_value(*params)[3] = ph_arena_alloc(&arena, (count + 1) * sizeof *params);
    struct ph_db_read *reads = ph_arena_alloc(&arena, (count + 1) * sizeof *reads);
    const struct ph_uuid **read_ids = ph_arena_alloc(&arena, (count + 1) * sizeof *read_ids);
    struct listing listing = {read_ids, each, ctx, wants};
    size_t read_count = 0;
    for (size_t i = 0; i < count;) {
        size_t single = has_names ? count_single(mailbox_ids + i, runs + i, count - i) : 0;
        struct ph_value *own = params[read_count];
        read_ids[read_count] = mailbox_ids[i];
        own[0] = ph_uuid_value(mailbox_ids[i]);
        if (single > 0) {
            own[1] = name_all(runs + i, single, &arena);
            reads[read_count++] = (struct ph_db_read){stmt_for(wants, true), 2, own};
            i += single;
        } else {
            own[1] = ph_i64((int64_t)runs[i].first);
            own[2] = ph_i64((int64_t)runs[i].last);
            reads[read_count++] = (struct ph_db_read){stmt_for(wants, false), 3, own};
            i++;
        }
    }
    int result = ph_db_query_each(db, reads, read_count, NULL, take, &listing, err);
    ph_arena_fini(&arena);
    return result;
}

int ph_store_message_listing(struct ph_db *db, const struct ph_uuid *mailbox_id,
                             const struct ph_listing_run *runs, size_t count, unsigned wants,
                             int (*each)(const struct ph_message_row *row, void *ctx, struct ph_error *err),
                             void *ctx, struct ph_error *err)
{
    const struct ph_uuid **mailbox_ids = ph_alloc((count + 1) * sizeof *mailbox_ids);
    for (size_t i = 0; i < count; i++) {
        mailbox_ids[i] = mailbox_id;
    }
    int result = ph_store_message_listings(db, mailbox_ids, runs, count, wants, each, ctx, err);
    free(mailbox_ids);
    return result;
}
