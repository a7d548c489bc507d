/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/list_floor.h"

#include <endian.h>

#include "db/statement_ids.h"

/* listed, each of eight octets, big-endian: made_ms, floor, oldest_first, oldest_last, then the keys. */
enum { HEAD = 4 };

static const uint64_t DAY_MS = 86400ULL * 1000;

/* ---- Reading ---- */

struct ph_db_read ph_store_list_floor_read(const struct ph_uuid *mailbox, bool is_everywhere,
                                           struct ph_value params[1])
{
    params[0] = ph_uuid_value(mailbox);
    return (struct ph_db_read){is_everywhere ? PH_STMT_LIST_FLOOR_GET_EVERYWHERE : PH_STMT_LIST_FLOOR_GET, 1,
                               params};
}

int ph_store_list_floor_take(struct ph_rows *rows, uint64_t now_us, struct ph_arena *arena,
                             struct ph_list_floor *out_floor, struct ph_error *err)
{
    struct ph_bytes listed = {NULL, 0};
    int result = ph_rows_next(rows, err);
    *out_floor = (struct ph_list_floor){0};
    if (result != 1 || !ph_row_bytes(rows, 0, &listed) || listed.len < HEAD * sizeof(uint64_t) ||
        listed.len % sizeof(uint64_t) != 0) {
        return result < 0 ? result : PH_OK;
    }
    size_t count = listed.len / sizeof(uint64_t);
    uint64_t *numbers = ph_arena_copy(arena, listed.ptr, listed.len);
    for (size_t i = 0; i < count; i++) {
        numbers[i] = be64toh(numbers[i]);
    }
    if (numbers[0] + (PH_ALLOTMENT_DAYS - 1) * DAY_MS > now_us / 1000) {
        *out_floor = (struct ph_list_floor){numbers[0], numbers[1],     numbers[2],
                                            numbers[3], numbers + HEAD, count - HEAD};
    }
    return PH_OK;
}

bool ph_list_floor_hides(const struct ph_list_floor *floor, uint64_t key)
{
    if (key >= floor->floor || (key >= floor->oldest_first && key <= floor->oldest_last)) {
        return false;
    }
    size_t low = 0;
    size_t high = floor->kept_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (floor->kept[middle] < key) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low == floor->kept_count || floor->kept[low] != key;
}

static struct ph_db_read read_range(const struct ph_uuid *mailbox, uint64_t first, uint64_t last,
                                    bool is_everywhere, struct ph_arena *arena)
{
    struct ph_value *params = ph_arena_alloc(arena, 3 * sizeof *params);
    return ph_store_allotment_list(mailbox, first, last, is_everywhere, params);
}

size_t ph_store_list_reads(const struct ph_uuid *mailbox, const struct ph_list_floor *floor, uint64_t first,
                           uint64_t last, bool is_everywhere, struct ph_arena *arena,
                           struct ph_db_read out_reads[PH_LIST_FLOOR_READS])
{
    size_t count = 0;
    size_t behind = 0;
    uint64_t oldest = first > floor->oldest_first ? first : floor->oldest_first;
    while (behind < floor->kept_count && floor->kept[behind] < first) {
        behind++;
    }
    if (floor->oldest_last != 0 && oldest <= floor->oldest_last) {
        out_reads[count++] = read_range(mailbox, oldest, floor->oldest_last, is_everywhere, arena);
    }
    if (behind < floor->kept_count) {
        out_reads[count++] = ph_store_allotment_list_of(mailbox, floor->kept + behind,
                                                        floor->kept_count - behind, is_everywhere, arena);
    }
    out_reads[count++] =
        read_range(mailbox, first > floor->floor ? first : floor->floor, last, is_everywhere, arena);
    return count;
}

struct ph_db_read ph_store_list_oldest_read(const struct ph_uuid *mailbox, const struct ph_list_floor *floor,
                                            struct ph_value params[3])
{
    params[0] = ph_uuid_value(mailbox);
    params[1] = ph_i64((int64_t)floor->oldest_first);
    params[2] = ph_i64((int64_t)floor->oldest_last);
    return (struct ph_db_read){PH_STMT_LIST_FLOOR_CHECK_OLDEST, 3, params};
}

/* ---- Raising ---- */

void ph_store_list_floor_raise(struct ph_plan *plan, const struct ph_uuid *mailbox,
                               const struct ph_list_floor *floor)
{
    uint64_t *numbers = ph_arena_alloc(plan->arena, (HEAD + floor->kept_count) * sizeof *numbers);
    numbers[0] = htobe64(floor->made_ms);
    numbers[1] = htobe64(floor->floor);
    numbers[2] = htobe64(floor->oldest_first);
    numbers[3] = htobe64(floor->oldest_last);
    for (size_t i = 0; i < floor->kept_count; i++) {
        numbers[HEAD + i] = htobe64(floor->kept[i]);
    }
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_LIST_FLOOR_RAISE, ph_uuid_value(mailbox),
                ph_blob(ph_bytes_of((const uint8_t *)numbers, (HEAD + floor->kept_count) * sizeof *numbers)),
                ph_i64((int64_t)ph_allotment_key_us(floor->floor)));
}
