/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/pop3_floor.h"

#include "db/statement_ids.h"

/* kept: oldest_from, oldest_to, then the ids. */
enum { BOUNDS = 2 };

bool ph_pop3_is_late(const struct ph_message_row *row)
{
    return row->save_date_ms - (int64_t)(ph_uuid_unix_us(&row->message_id) / 1000) > PH_POP3_LATE_MS / 2;
}

struct ph_pop3_floor ph_pop3_floor_at(const struct ph_uuid *floor)
{
    return (struct ph_pop3_floor){.floor = *floor, .oldest_from = *floor, .oldest_to = *floor};
}

/* ---- Reading ---- */

struct ph_db_read ph_store_pop3_floor_read(const struct ph_uuid *mailbox_id, struct ph_value params[1])
{
    params[0] = ph_uuid_value(mailbox_id);
    return (struct ph_db_read){PH_STMT_POP3_FLOOR_GET, 1, params};
}

/* A list that cannot be understood takes the floor away: then all is read. */
static void take_kept(struct ph_bytes kept, struct ph_arena *arena, struct ph_pop3_floor *floor)
{
    size_t count = kept.len / sizeof floor->kept[0];
    if (count >= BOUNDS && kept.len % sizeof floor->kept[0] == 0) {
        struct ph_uuid *ids = ph_arena_copy(arena, kept.ptr, kept.len);
        floor->oldest_from = ids[0];
        floor->oldest_to = ids[1];
        floor->kept = ids + BOUNDS;
        floor->kept_count = count - BOUNDS;
    } else if (kept.len > 0) {
        const struct ph_uuid lowest = ph_uuid_first_of_us(0);
        floor->floor = floor->oldest_from = floor->oldest_to = lowest;
    }
}

int ph_store_pop3_floor_take(struct ph_rows *rows, struct ph_arena *arena, struct ph_pop3_floor *out_floor,
                             struct ph_error *err)
{
    struct ph_uuid floor = ph_uuid_first_of_us(0);
    struct ph_bytes kept;
    int result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_uuid(rows, 0, &floor);
    }
    *out_floor = ph_pop3_floor_at(&floor);
    if (result == 1) {
        (void)ph_row_bool(rows, 1, &out_floor->has_late);
        if (ph_row_bytes(rows, 2, &kept)) {
            take_kept(kept, arena, out_floor);
        }
    }
    return result < 0 ? result : PH_OK;
}

int ph_store_pop3_floor_get(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_arena *arena,
                            struct ph_pop3_floor *out_floor, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_POP3_FLOOR_GET, ph_uuid_value(mailbox_id));
    if (result == PH_OK) {
        result = ph_store_pop3_floor_take(rows, arena, out_floor, err);
        ph_rows_end(&rows);
    }
    return result;
}

static bool has_oldest(const struct ph_pop3_floor *floor)
{
    return !ph_uuid_eq(&floor->oldest_from, &floor->oldest_to);
}

bool ph_pop3_floor_is_all(const struct ph_pop3_floor *floor)
{
    return floor->kept_count == 0 && !has_oldest(floor);
}

bool ph_pop3_floor_hides(const struct ph_pop3_floor *floor, const struct ph_uuid *message_id)
{
    if (ph_uuid_compare(message_id, &floor->floor) > 0 ||
        (ph_uuid_compare(message_id, &floor->oldest_from) > 0 &&
         ph_uuid_compare(message_id, &floor->oldest_to) <= 0)) {
        return false;
    }
    for (size_t i = 0; i < floor->kept_count; i++) {
        if (ph_uuid_eq(message_id, &floor->kept[i])) {
            return false;
        }
    }
    return true;
}

static struct ph_db_read read_range(ph_stmt_id stmt, const struct ph_uuid *mailbox_id,
                                    const struct ph_uuid *from, const struct ph_uuid *to,
                                    struct ph_arena *arena)
{
    struct ph_value *params = ph_arena_alloc(arena, 3 * sizeof *params);
    params[0] = ph_uuid_value(mailbox_id);
    params[1] = ph_uuid_value(from);
    if (to != NULL) {
        params[2] = ph_uuid_value(to);
    }
    return (struct ph_db_read){stmt, to == NULL ? 2 : 3, params};
}

static struct ph_db_read read_kept(ph_stmt_id stmt, const struct ph_uuid *mailbox_id,
                                   const struct ph_pop3_floor *floor, struct ph_arena *arena)
{
    struct ph_value *params = ph_arena_alloc(arena, 2 * sizeof *params);
    params[0] = ph_uuid_value(mailbox_id);
    params[1] = ph_list(floor->kept, sizeof floor->kept[0], floor->kept_count, arena);
    return (struct ph_db_read){stmt, 2, params};
}

size_t ph_store_pop3_list_reads(const struct ph_uuid *mailbox_id, const struct ph_pop3_floor *floor,
                                struct ph_arena *arena, struct ph_db_read out_reads[PH_POP3_FLOOR_READS])
{
    size_t count = 0;
    if (has_oldest(floor)) {
        out_reads[count++] = read_range(PH_STMT_POP3_METADATA_LIST_BETWEEN, mailbox_id, &floor->oldest_from,
                                        &floor->oldest_to, arena);
    }
    if (floor->kept_count > 0) {
        out_reads[count++] = read_kept(PH_STMT_POP3_METADATA_LIST_OF, mailbox_id, floor, arena);
    }
    out_reads[count++] = read_range(PH_STMT_POP3_METADATA_LIST_ABOVE, mailbox_id, &floor->floor, NULL, arena);
    return count;
}

struct ph_db_read ph_store_pop3_late_read(const struct ph_uuid *mailbox_id, struct ph_value params[1])
{
    params[0] = ph_uuid_value(mailbox_id);
    return (struct ph_db_read){PH_STMT_POP3_LATE_LIST, 1, params};
}

/* ---- Raising ---- */

/* What is left up to the next floor. */
struct left {
    struct ph_db_read reads[PH_POP3_FLOOR_READS];
    struct ph_uuid ids[PH_POP3_LEFT_MAX]; /* the last ones, in order; of too many, more than are kept */
    size_t count;
    bool has_oldest;
    struct ph_uuid oldest; /* the first of the oldest range */
};

static int take_left(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct left *left = ctx;
    struct ph_uuid id;
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        if (!ph_row_uuid(rows, 0, &id)) {
            return ph_fail(err, PH_ECORRUPT, "pop3metadata: a row has no messageId");
        }
        if (left->reads[index].stmt == PH_STMT_POP3_FLOOR_CHECK_OLDEST) {
            left->has_oldest = true;
            left->oldest = id;
            return PH_OK;
        }
        if (left->count == 2 * (size_t)PH_POP3_KEPT_MAX) {
            left->count = PH_POP3_KEPT_MAX;
            memcpy(left->ids, left->ids + left->count, left->count * sizeof id);
        }
        left->ids[left->count++] = id;
    }
    return result;
}

/* Behind it is all that is not before ID. */
static struct ph_uuid just_before(const struct ph_uuid *id)
{
    return ph_uuid_first_of_us(ph_uuid_unix_us(id) - 1);
}

static void settle(const struct ph_pop3_floor *floor, struct left *left, struct ph_pop3_floor *next)
{
    const size_t over = left->count > PH_POP3_KEPT_MAX ? left->count - PH_POP3_KEPT_MAX : 0;
    next->kept = left->ids + over;
    next->kept_count = left->count - over;
    if (left->has_oldest || over > 0) {
        next->oldest_from = left->has_oldest ? just_before(&left->oldest) : floor->oldest_to;
        next->oldest_to = over > 0 ? next->kept[-1] : floor->oldest_to;
    } else {
        next->oldest_from = next->kept_count > 0 ? just_before(next->kept) : next->floor;
        next->oldest_to = next->oldest_from;
    }
}

int ph_store_pop3_floor_next(struct ph_db *db, const struct ph_uuid *mailbox_id,
                             const struct ph_pop3_floor *floor, uint64_t to_us, struct ph_arena *arena,
                             struct ph_pop3_floor *out_next, struct ph_error *err)
{
    struct left *left = ph_arena_zalloc(arena, sizeof *left);
    size_t count = 0;
    *out_next = (struct ph_pop3_floor){.floor = ph_uuid_first_of_us(to_us), .has_late = floor->has_late};
    if (has_oldest(floor)) {
        left->reads[count++] = read_range(PH_STMT_POP3_FLOOR_CHECK_OLDEST, mailbox_id, &floor->oldest_from,
                                          &floor->oldest_to, arena);
    }
    if (floor->kept_count > 0) {
        left->reads[count++] = read_kept(PH_STMT_POP3_FLOOR_CHECK_KEPT, mailbox_id, floor, arena);
    }
    left->reads[count++] =
        read_range(PH_STMT_POP3_FLOOR_CHECK, mailbox_id, &floor->floor, &out_next->floor, arena);
    int result = ph_db_query_each(db, left->reads, count, NULL, take_left, left, err);
    if (result == PH_OK) {
        settle(floor, left, out_next);
    }
    return result;
}

void ph_store_pop3_floor_raise(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                               const struct ph_pop3_floor *floor)
{
    struct ph_uuid *kept = ph_arena_alloc(plan->arena, (BOUNDS + floor->kept_count) * sizeof *kept);
    kept[0] = floor->oldest_from;
    kept[1] = floor->oldest_to;
    if (floor->kept_count > 0) {
        memcpy(kept + BOUNDS, floor->kept, floor->kept_count * sizeof *kept);
    }
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_POP3_FLOOR_RAISE, ph_uuid_value(mailbox_id),
                ph_uuid_value(&floor->floor), ph_i64((int64_t)ph_uuid_unix_us(&floor->floor)),
                ph_blob(ph_bytes_of((const uint8_t *)kept, (BOUNDS + floor->kept_count) * sizeof *kept)));
}

/* ---- Rows that came late ---- */

void ph_store_pop3_late_add(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                            const struct ph_uuid *message_id, uint64_t size, struct ph_bytes uidl)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_POP3_LATE_INSERT, ph_uuid_value(mailbox_id),
                ph_uuid_value(message_id), ph_i64((int64_t)size), uidl.len == 0 ? ph_null() : ph_text(uidl));
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_POP3_LATE_MARK, ph_uuid_value(mailbox_id));
}

void ph_store_pop3_late_remove(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                               const struct ph_uuid *message_id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_POP3_LATE_DELETE, ph_uuid_value(mailbox_id),
                ph_uuid_value(message_id));
}

void ph_store_pop3_late_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox_id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_POP3_LATE_DELETE_MAILBOX,
                ph_uuid_value(mailbox_id));
}
