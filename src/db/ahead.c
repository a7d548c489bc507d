/* SPDX-License-Identifier: Apache-2.0 */
#include "db/ahead.h"

#include "base/array.h"
#include "db/db-private.h"

struct sent {
    struct ph_db_read read; /* its parameters belong to ROWS */
    struct ph_rows *rows;   /* NULL: taken */
};

static _Thread_local PH_ARRAY(struct sent) sent;
/* Results are mostly taken in order, so a search begins at the first one that is left. */
static _Thread_local size_t first_left;

bool ph_db_ahead_has_any(void)
{
    return first_left < sent.count;
}

void ph_db_ahead_add(struct ph_db *db, struct ph_db_read read)
{
    struct ph_rows *rows = db->engine->send == NULL ? NULL : db->engine->send(db, &read);
    if (rows == NULL) {
        return;
    }
    if (!ph_db_ahead_has_any()) {
        ph_db_count_round(db, read.stmt);
    }
    ph_array_push(&sent, (struct sent){read, rows});
}

void ph_db_ahead_drop(void)
{
    for (size_t i = first_left; i < sent.count; i++) {
        ph_rows_end(&sent.items[i].rows);
    }
    ph_array_fini(&sent);
    sent.count = first_left = 0;
}

static bool is_same_value(const struct ph_value *a, const struct ph_value *b)
{
    if (a->type != b->type || a->type == PH_VALUE_NULL) {
        return a->type == b->type;
    }
    if (a->type == PH_VALUE_TEXT || a->type == PH_VALUE_BLOB) {
        return ph_bytes_eq(a->bytes, b->bytes);
    }
    return a->type == PH_VALUE_UUID ? ph_uuid_eq(&a->uuid, &b->uuid) : a->i64 == b->i64;
}

static bool is_same_read(const struct ph_db_read *a, const struct ph_db_read *b)
{
    bool is_same = a->stmt == b->stmt && a->param_count == b->param_count;
    for (unsigned i = 0; is_same && i < a->param_count; i++) {
        is_same = is_same_value(&a->params[i], &b->params[i]);
    }
    return is_same;
}

struct ph_rows *ph_db_ahead_take(const struct ph_db *db, const struct ph_db_read *read)
{
    for (size_t i = first_left; i < sent.count; i++) {
        struct ph_rows *rows = sent.items[i].rows;
        if (rows != NULL && rows->db == db && is_same_read(&sent.items[i].read, read)) {
            sent.items[i].rows = NULL;
            while (first_left < sent.count && sent.items[first_left].rows == NULL) {
                first_left++;
            }
            return rows;
        }
    }
    return NULL;
}
