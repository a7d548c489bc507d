/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/view_snapshot.h"

#include <endian.h>

#include "base/local.h"
#include "db/statement_ids.h"
#include "store/mailbox/index_entries.h"

enum { FORMAT = 1, PARTS_AT_ONCE = 16, PART_BYTES_MAX = 1 << 20 };

/* The header, which is compressed like a part to get its checksum. Numbers are little-endian. */
struct header {
    uint64_t format;
    uint64_t is_deferred;
    uint64_t messages;
    uint64_t modseq;
    uint64_t scanned_ms;
    uint64_t passed_ms;
    struct ph_uuid id;
};

static uint64_t count_parts(const struct ph_snapshot *snapshot)
{
    return (snapshot->messages + PH_SNAPSHOT_PART_MESSAGES - 1) / PH_SNAPSHOT_PART_MESSAGES;
}

/* ---- Reading ---- */

/* *OUT_DATA is empty if the row is missing or damaged. */
static int take_data(struct ph_rows *rows, struct ph_arena *arena, struct ph_bytes *out_data,
                     struct ph_error *err)
{
    struct ph_bytes stored;
    int result = ph_rows_next(rows, err);
    *out_data = result == 1 && ph_row_bytes(rows, 0, &stored) ? ph_index_entries_decompress(stored, arena)
                                                              : (struct ph_bytes){NULL, 0};
    return result < 0 ? result : PH_OK;
}

int ph_store_snapshot_get(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_snapshot *out_snapshot,
                          struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_VIEW_SNAPSHOT_GET, ph_uuid_value(mailbox), ph_i64(0));
    if (result != PH_OK) {
        return result;
    }
    struct ph_arena arena;
    struct ph_bytes data;
    struct header header = {0};
    ph_arena_init(&arena, 0);
    result = take_data(rows, &arena, &data, err);
    if (data.len == sizeof header) {
        memcpy(&header, data.ptr, sizeof header);
    }
    ph_arena_fini(&arena);
    ph_rows_end(&rows);
    *out_snapshot = (struct ph_snapshot){.id = header.id,
                                         .messages = le64toh(header.messages),
                                         .modseq = le64toh(header.modseq),
                                         .scanned_ms = le64toh(header.scanned_ms),
                                         .passed_ms = le64toh(header.passed_ms),
                                         .is_deferred = header.is_deferred != 0};
    return result == PH_OK && le64toh(header.format) != FORMAT
               ? ph_fail(err, PH_ENOTFOUND, "viewsnapshot: the mailbox has no snapshot")
               : result;
}

struct reading {
    const struct ph_snapshot *snapshot;
    void (*each)(const struct ph_message_viewed *message, uint32_t uid, void *ctx);
    void *ctx;
    struct ph_arena arena;
};

static bool read_part(const struct reading *reading, struct ph_bytes data)
{
    if (!ph_bytes_starts(data, ph_bytes_of(reading->snapshot->id.b, PH_UUID_BYTES))) {
        return false;
    }
    data = ph_bytes_from(data, PH_UUID_BYTES);
    while (data.len > sizeof(uint64_t)) {
        struct ph_message_viewed message;
        uint64_t key;
        memcpy(&key, data.ptr, sizeof key);
        data = ph_bytes_from(data, sizeof key);
        if (!ph_index_entry_next(&data, &message)) {
            return false;
        }
        const uint32_t uid = (uint32_t)message.uid;
        message.uid = le64toh(key);
        reading->each(&message, uid, reading->ctx);
    }
    return data.len == 0;
}

static int take_part(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    struct reading *reading = ctx;
    struct ph_bytes data;
    ph_arena_reset(&reading->arena);
    PH_TRY(take_data(rows, &reading->arena, &data, err));
    return !read_part(reading, data)
               ? ph_fail(err, PH_ECORRUPT, "viewsnapshot: a part is missing, damaged or replaced")
               : PH_OK;
}

int ph_store_snapshot_each(struct ph_db *db, const struct ph_uuid *mailbox,
                           const struct ph_snapshot *snapshot,
                           void (*each)(const struct ph_message_viewed *message, uint32_t uid, void *ctx),
                           void *ctx, struct ph_error *err)
{
    struct reading reading = {.snapshot = snapshot, .each = each, .ctx = ctx};
    const uint64_t last = count_parts(snapshot);
    int result = PH_OK;
    ph_arena_init(&reading.arena, 0);
    for (uint64_t part = 1; result == PH_OK && part <= last;) {
        struct ph_value params[PARTS_AT_ONCE][2];
        struct ph_db_read reads[PARTS_AT_ONCE];
        size_t count = 0;
        for (; count < PARTS_AT_ONCE && part <= last; count++, part++) {
            params[count][0] = ph_uuid_value(mailbox);
            params[count][1] = ph_i64((int64_t)part);
            reads[count] = (struct ph_db_read){PH_STMT_VIEW_SNAPSHOT_GET, 2, params[count]};
        }
        result = ph_db_query_each(db, reads, count, NULL, take_part, &reading, err);
    }
    ph_arena_fini(&reading.arena);
    return result;
}

/* ---- Writing ---- */

/* The header is written last. */
static bool put_part(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t part, struct ph_bytes data)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes stored = ph_index_entries_compress(data, &arena);
    const bool fits = stored.len > 0 && stored.len <= PART_BYTES_MAX;
    if (fits) {
        ph_plan_add(plan, part == 0 ? PH_STAGE_END : PH_STAGE_PROJECTION, PH_STMT_VIEW_SNAPSHOT_PUT,
                    ph_uuid_value(mailbox), ph_i64((int64_t)part), ph_blob(stored));
    }
    return fits;
}

bool ph_store_snapshot_put(struct ph_plan *plan, const struct ph_uuid *mailbox,
                           const struct ph_snapshot *snapshot,
                           void (*next)(struct ph_message_viewed *out_message, uint32_t *out_uid, void *ctx),
                           void *ctx)
{
    const struct header header = {htole64(FORMAT),
                                  htole64(snapshot->is_deferred ? 1 : 0),
                                  htole64(snapshot->messages),
                                  htole64(snapshot->modseq),
                                  htole64(snapshot->scanned_ms),
                                  htole64(snapshot->passed_ms),
                                  snapshot->id};
    PH_LOCAL_BUF(data, PH_INDEX_ENTRIES_BYTES_MAX);
    bool fits = put_part(plan, mailbox, 0, ph_bytes_of(&header, sizeof header));
    for (uint64_t part = 1, done = 0; fits && done < snapshot->messages; part++) {
        ph_buf_clear(&data);
        ph_buf_append(&data, snapshot->id.b, PH_UUID_BYTES);
        for (; done < snapshot->messages && done < part * PH_SNAPSHOT_PART_MESSAGES; done++) {
            struct ph_message_viewed message;
            uint32_t uid = 0;
            next(&message, &uid, ctx);
            const uint64_t key = htole64(message.uid);
            message.uid = uid;
            ph_buf_append(&data, &key, sizeof key);
            ph_index_entry_put(&data, &message);
        }
        fits = !data.has_overflowed && put_part(plan, mailbox, part, ph_buf_view(&data));
    }
    return fits;
}

void ph_store_snapshot_remove(struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_VIEW_SNAPSHOT_DELETE, ph_uuid_value(mailbox));
}
