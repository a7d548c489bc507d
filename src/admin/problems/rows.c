/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/problems/rows.h"

#include <stdlib.h>

#include "account/records.h"
#include "base/hash.h"
#include "base/json.h"
#include "base/local.h"
#include "base/problems.h"

#define PREFIX "/server/"
#define ACCEPTED_PREFIX "/accepted/"
#define LEDGER_PREFIX "/mailed/"

enum { ROW_BYTES_MAX = 128 * 1024, KEPT_SECONDS = 86400, SLACK_SECONDS = 30 };

const char *ph_problem_row_key(const struct ph_admin *admin, const char *hostname, struct ph_arena *arena)
{
    return ph_db_traits(admin->db)->is_local
               ? PREFIX "local"
               : ph_arena_printf(arena, PREFIX "%s %08x", hostname,
                                 (unsigned)ph_hash_bytes(ph_bytes_str(admin->data_dir)));
}

static int take_row(const struct ph_record_entry *entry, void *rows)
{
    json_t *row = json_loadb((const char *)entry->value.ptr, entry->value.len, 0, NULL);
    if (row != NULL) {
        json_object_setn_new(rows, (const char *)entry->key.ptr, entry->key.len, row);
    }
    return PH_OK;
}

int ph_problem_rows_read(struct ph_db *db, json_t *rows, struct ph_error *err)
{
    return ph_records_list(db, PH_RECORD_PROBLEMS, PH_NO_ID, PH_BYTES(PREFIX), take_row, rows, err);
}

/* Writes VALUE, which expires after SECONDS unless that is 0. A NULL VALUE removes the row. */
static int write_row(struct ph_db *db, const char *key, const json_t *value, unsigned seconds,
                     struct ph_error *err)
{
    char *text = value == NULL ? NULL : json_dumps(value, JSON_COMPACT);
    if (value != NULL && text == NULL) {
        return ph_fail(err, PH_EBUG, "cannot encode the problems as JSON");
    }
    const struct ph_record_entry entry = {ph_bytes_str(key), ph_bytes_str(text == NULL ? "" : text)};
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    if (seconds > 0) {
        ph_record_put_expiring(db, &plan, PH_RECORD_PROBLEMS, PH_NO_ID, &entry, seconds);
    } else {
        ph_record_set(&plan, PH_RECORD_PROBLEMS, PH_NO_ID, entry.key, entry.value);
    }
    const int result = ph_db_apply(db, &plan, err);
    ph_arena_fini(&arena);
    free(text);
    return result;
}

int ph_problem_row_write(struct ph_db *db, const char *key, const json_t *row, struct ph_error *err)
{
    const json_t *problems = json_object_get(row, "problems");
    json_auto_t *stored = json_deep_copy(row);
    json_t *kept = json_object_get(stored, "problems");
    size_t bytes = 0;
    json_array_clear(kept);
    for (size_t i = 0; i < json_array_size(problems) && bytes < ROW_BYTES_MAX; i++) {
        bytes += json_dumpb(json_array_get(problems, i), NULL, 0, JSON_COMPACT);
        json_array_append(kept, json_array_get(problems, i));
    }
    return write_row(db, key, stored, KEPT_SECONDS, err);
}

bool ph_problem_row_is_fresh(const json_t *row, int64_t now_s)
{
    return now_s - ph_json_number(row, "time") <= (3 * ph_json_number(row, "interval")) + SLACK_SECONDS;
}

/* The site's and a customer's ledger are separate even for one address, because the first has the problems of all customers. */
const char *ph_problem_ledger_key(const char *address, bool is_customer, struct ph_arena *arena)
{
    return ph_arena_printf(arena, LEDGER_PREFIX "%s/%s", is_customer ? "customer" : "site", address);
}

int ph_problem_ledgers_read(struct ph_db *db, json_t *ledgers, struct ph_error *err)
{
    return ph_records_list(db, PH_RECORD_PROBLEMS, PH_NO_ID, PH_BYTES(LEDGER_PREFIX), take_row, ledgers, err);
}

int ph_problem_ledger_write(struct ph_db *db, const char *key, const json_t *ledger, struct ph_error *err)
{
    return write_row(db, key, ledger, 0, err);
}

struct accepted {
    const struct ph_log *log;
    struct ph_buf *ids;
    struct ph_bytes id; /* these two are of the current row */
    uint64_t until_us;
};

static bool is_accepted_event(const struct ph_problem *problem, void *ctx)
{
    const struct accepted *accepted = ctx;
    PH_LOCAL_ARENA(arena);
    return problem->last_us <= accepted->until_us &&
           ph_bytes_eq(ph_bytes_str(ph_problem_public_id(problem, &arena)), accepted->id);
}

static int take_accepted(const struct ph_record_entry *entry, void *ctx)
{
    struct accepted *accepted = ctx;
    json_auto_t *value = json_loadb((const char *)entry->value.ptr, entry->value.len, 0, NULL);
    accepted->id = ph_bytes_from(entry->key, strlen(ACCEPTED_PREFIX));
    accepted->until_us = (uint64_t)ph_json_number(value, "until_us");
    if (accepted->until_us > 0) {
        ph_problems_sweep(accepted->log, UINT64_MAX, is_accepted_event, accepted);
    } else {
        ph_buf_printf(accepted->ids, "\n%.*s\n%lld", (int)accepted->id.len, (const char *)accepted->id.ptr,
                      (long long)ph_json_number(value, "at_us"));
    }
    return PH_OK;
}

int ph_problem_accepted_load(const struct ph_admin *admin, struct ph_error *err)
{
    PH_LOCAL_BUF(ids, SIZE_MAX / 2);
    PH_TRY(ph_records_list(admin->db, PH_RECORD_PROBLEMS, PH_NO_ID, PH_BYTES(ACCEPTED_PREFIX), take_accepted,
                           &(struct accepted){admin->log, &ids}, err));
    ph_problems_set_accepted(admin->log, ph_buf_cstr(&ids));
    return PH_OK;
}

int ph_problem_accepted_write(const struct ph_admin *admin, const char *id, bool is_accepted,
                              struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *key = ph_arena_printf(&arena, ACCEPTED_PREFIX "%s", id);
    json_auto_t *value =
        is_accepted ? json_pack("{s:I}", "at_us", (json_int_t)ph_real_us(admin->clock)) : NULL;
    struct ph_bytes stored = {0};
    PH_TRY(is_accepted ? PH_OK
                       : ph_record_get(admin->db, PH_RECORD_PROBLEMS, PH_NO_ID, ph_bytes_str(key), &arena,
                                       &stored, err));
    if (!is_accepted && stored.len == 0) {
        return ph_fail(err, PH_ENOTFOUND,
                       "no accepted problem has this id: `posthouse attention` lists the open ones");
    }
    unsigned seconds = 0;
    if (is_accepted && ph_problem_name_is_event(ph_bytes_first(ph_bytes_str(id), strcspn(id, "/")))) {
        json_object_set(value, "until_us", json_object_get(value, "at_us"));
        seconds = KEPT_SECONDS;
    }
    PH_TRY(write_row(admin->db, key, value, seconds, err));
    return ph_problem_accepted_load(admin, err);
}
