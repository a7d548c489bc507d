/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Cassandra refuses a read that meets 100,000 tombstones, or times out on it. A range of keys that fails is therefore read in parts,
 * one for each next character. If the first part fails too, although it holds almost nothing, the store is down.
 */
#include "account/state_rows.h"

#include "account/record_rows.h"
#include "db/statement_ids.h"

enum { FIRST_CUT = 0x01, SECOND_CUT = ' ', LAST_CUT = 0x7f, PREFIX_BYTES_MAX = 300 };

struct range {
    struct ph_bytes from;
    struct ph_bytes before;
    bool can_split; /* every key in it starts with FROM */
};

int ph_state_rows_add(const struct ph_annotation *row, void *ctx)
{
    struct ph_state_rows *rows = ctx;
    ph_array_push(&rows->list, (struct ph_annotation){ph_arena_bytes(&rows->arena, row->key),
                                                      ph_arena_bytes(&rows->arena, row->value)});
    return 0;
}

void ph_state_rows_fini(struct ph_state_rows *rows)
{
    ph_array_fini(&rows->list);
    ph_arena_fini(&rows->arena);
}

/* Adds no row if it fails. */
static int read_range(struct ph_db *db, struct range range, struct ph_state_rows *rows, struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    const size_t count = rows->list.count;
    struct ph_rows *found;
    int result = ph_db_query(db, &found, err, PH_STMT_ACCOUNT_STATES, ph_uuid_value(&id), ph_text(range.from),
                             ph_text(range.before));
    if (result == PH_OK) {
        result = ph_store_annotation_take(found, PH_BYTES(""), ph_state_rows_add, rows, err);
        ph_rows_end(&found);
    }
    rows->list.count = result == PH_OK ? rows->list.count : count;
    return result;
}

static struct ph_bytes extend(struct ph_bytes prefix, int last, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%s%c", ph_arena_strdup(arena, prefix), last));
}

static int read_in_parts(struct ph_db *db, struct ph_state_rows *rows, struct ph_error *err)
{
    PH_ARRAY(struct range) left = {0}; /* the next one last */
    ph_array_push(&left, (struct range){PH_BYTES(""), PH_BYTES("\xc2\x80"), true});
    int result = PH_OK;
    while (result == PH_OK && left.count > 0) {
        const struct range range = left.items[--left.count];
        result = read_range(db, range, rows, err);
        if (result != PH_EUNAVAILABLE || !range.can_split || range.from.len >= PREFIX_BYTES_MAX) {
            continue;
        }
        struct ph_bytes before = range.before;
        for (int last = LAST_CUT; last >= FIRST_CUT; last = last == SECOND_CUT ? '\t'
                                                            : last == '\t'     ? FIRST_CUT
                                                                               : last - 1) {
            const struct ph_bytes from = extend(range.from, last, &rows->arena);
            ph_array_push(&left, (struct range){from, before, last != LAST_CUT && last != FIRST_CUT});
            before = from;
        }
        ph_array_push(&left, (struct range){range.from, before, false});
        result = PH_OK;
    }
    ph_array_fini(&left);
    return result;
}

int ph_state_rows_read(struct ph_db *db, struct ph_state_rows *rows, struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    return ph_db_traits(db)->is_local
               ? ph_store_annotation_list(db, &id, PH_BYTES(""), ph_state_rows_add, rows, err)
               : read_in_parts(db, rows, err);
}
