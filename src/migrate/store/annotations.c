/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table annotation, which also holds account attributes, Sieve scripts, vacation settings and push subscriptions. A keyspace
 * shared with James keeps scripts and vacation settings in James's tables; they are read as the annotations that replace them.
 */
#include <stdlib.h>

#include "account/record_rows.h"
#include "account/records.h"
#include "base/local.h"
#include "db/james_tables.h"
#include "db/statement_ids.h"
#include "mailbox/user/vacation.h"
#include "migrate/store/migration-private.h"
#include "store/account/user.h"
#include "store/mailbox/path.h"

enum { MARK_SECONDS_MAX = 2 * 366 * 86400, MARK_MARGIN_SECONDS = 86400 };

struct annotations {
    const struct ph_table_reading *reading;
    PH_ARRAY(struct ph_uuid) ignored; /* ids whose stored rows are left out */
    struct ph_buf last_owner;
};

/* Reports whether ROW is a mark (store/mailbox/annotation.h). */
static bool find_expiry(const struct ph_value *row, int64_t *out_ms)
{
    uint64_t expires_ms = 0;
    const bool is_mark = ph_bytes_starts(row[1].bytes, PH_BYTES("#")) && row[2].bytes.len > 0 &&
                         ph_bytes_to_u64(row[2].bytes, &expires_ms) && expires_ms <= INT64_MAX;
    *out_ms = (int64_t)expires_ms;
    return is_mark;
}

/* ---- James's tables ---- */

static void put_text(struct ph_buf *out, const struct ph_uuid *id, const char *key, struct ph_bytes value)
{
    if (value.ptr != NULL) {
        ph_flat_row_put(out, ph_uuid_value(id), ph_text_str(key), ph_text(value), ph_null());
    }
}

static struct ph_bytes text_of_time(int64_t ms, struct ph_arena *arena)
{
    return ms == 0 ? (struct ph_bytes){0} : ph_bytes_str(ph_arena_printf(arena, "%lld", (long long)ms));
}

/* The layout is that of mailbox/user/vacation.c. */
static int convert_vacation(struct annotations *a, struct ph_id user, struct ph_arena *arena)
{
    const struct ph_access access = {.user = user, .is_administrator = true};
    const struct ph_uuid own = ph_record_rows_id(PH_RECORD_VACATION, user);
    const struct ph_uuid all = ph_record_rows_id(PH_RECORD_VACATION_INDEX, PH_NO_ID);
    struct ph_buf *out = a->reading->out;
    struct ph_vacation vacation = {0};
    const int result =
        ph_vacation_get(a->reading->store->mailboxes, &access, user, arena, &vacation, a->reading->err);
    ph_array_push(&a->ignored, own);
    put_text(out, &own, "/from", text_of_time(vacation.from_ms, arena));
    put_text(out, &own, "/to", text_of_time(vacation.to_ms, arena));
    put_text(out, &own, "/subject", vacation.subject);
    put_text(out, &own, "/text", vacation.text);
    put_text(out, &own, "/html", vacation.html);
    if (vacation.is_enabled || vacation.is_held) {
        put_text(out, &own, "/enabled", PH_BYTES("1"));
        put_text(out, &all, ph_arena_printf(arena, "/%.*s", (int)user.text.len, (const char *)user.text.ptr),
                 ph_bytes_str(ph_arena_printf(arena, "%lld %lld", (long long)vacation.from_ms,
                                              (long long)vacation.to_ms)));
    }
    return result;
}

static int convert_scripts(struct annotations *a, struct ph_id user, struct ph_arena *arena)
{
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    const int result = ph_replica_plan_scripts(a->reading->store->mailboxes, user, &plan, a->reading->err);
    ph_array_push(&a->ignored, ph_record_rows_id(PH_RECORD_SCRIPTS, user));
    ph_array_push(&a->ignored, ph_record_rows_id(PH_RECORD_SCRIPT_IDS, user));
    for (const struct ph_plan_entry *entry = plan.first; entry != NULL; entry = entry->next) {
        ph_flat_row_put_values(a->reading->out, entry->params, entry->param_count);
    }
    return result;
}

static int convert_user(struct annotations *a, struct ph_id user)
{
    const struct ph_db *db = a->reading->store->db;
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_db_has_james_tables(db, PH_JAMES_VACATION) ? convert_vacation(a, user, &arena) : PH_OK);
    return ph_db_has_james_tables(db, PH_JAMES_SIEVE) ? convert_scripts(a, user, &arena) : PH_OK;
}

/* A user from LDAP has mailboxes, but no row. The names of one user come together. */
static int convert_owner(const struct ph_mailbox_row *row, int64_t token, void *ctx, struct ph_error *err)
{
    struct annotations *a = ctx;
    (void)token;
    if (!ph_id_is_set(row->user) || ph_bytes_eq(row->user.text, ph_buf_view(&a->last_owner))) {
        return PH_OK;
    }
    ph_buf_clear(&a->last_owner);
    ph_buf_bytes(&a->last_owner, row->user.text);
    const int result = ph_store_user_check(a->reading->store->db, row->user, err);
    return result == PH_ENOTFOUND ? convert_user(a, row->user) : result;
}

static int convert_users(struct annotations *a)
{
    struct ph_db *db = a->reading->store->db;
    struct ph_store_names page = {.count = PH_STORE_PAGE_ROWS};
    PH_LOCAL_BUF(after, SIZE_MAX);
    PH_LOCAL_ARENA(arena);
    if (!ph_db_has_james_tables(db, PH_JAMES_VACATION | PH_JAMES_SIEVE)) {
        return PH_OK;
    }
    if (ph_db_has_james_tables(db, PH_JAMES_VACATION)) {
        ph_array_push(&a->ignored, ph_record_rows_id(PH_RECORD_VACATION_INDEX, PH_NO_ID));
    }
    while (page.count == PH_STORE_PAGE_ROWS) {
        ph_arena_reset(&arena);
        PH_TRY(ph_store_user_page(db, PH_BYTES(""), ph_bytes_str(ph_buf_cstr(&after)), &arena, &page,
                                  a->reading->err));
        for (size_t i = 0; i < page.count; i++) {
            PH_TRY(convert_user(a, ph_id_stored(page.list[i])));
            ph_buf_clear(&after);
            ph_buf_bytes(&after, page.list[i]);
        }
    }
    return ph_store_mailbox_walk_names(db, convert_owner, a, a->reading->err);
}

/* ---- The table ---- */

static bool keep_row(const void *ctx, struct ph_value *row, struct ph_arena *arena)
{
    (void)arena;
    const struct annotations *a = ctx;
    int64_t expires_ms = 0;
    return (row[2].type != PH_VALUE_NULL || row[3].type != PH_VALUE_NULL) &&
           !ph_bytes_starts(row[1].bytes, PH_BYTES(PH_RECORD_CATALOG_MARK)) &&
           (!find_expiry(row, &expires_ms) || expires_ms > a->reading->since_ms) &&
           bsearch(&row[0].uuid, a->ignored.items, a->ignored.count, sizeof(struct ph_uuid),
                   ph_compare_ids) == NULL;
}

int ph_annotations_read(const struct ph_table *table, const struct ph_table_reading *reading)
{
    struct annotations a = {.reading = reading, .last_owner = PH_BUF(SIZE_MAX)};
    /* The feed through which the nodes of one keyspace learn of changed account states. */
    ph_array_push(&a.ignored, ph_record_rows_id(PH_RECORD_CHANGES, PH_NO_ID));
    for (unsigned shard = 0; shard < ph_record_kind(PH_RECORD_FEED)->partition.shards; shard++) {
        ph_array_push(&a.ignored, ph_record_shard_id(PH_RECORD_FEED, shard));
    }
    int result = convert_users(&a);
    qsort(a.ignored.items, a.ignored.count, sizeof(struct ph_uuid), ph_compare_ids);
    result = result == PH_OK ? ph_table_scan(table, reading, keep_row, &a) : result;
    ph_array_fini(&a.ignored);
    ph_buf_fini(&a.last_owner);
    return result;
}

int ph_annotations_put(struct ph_migration *m, const struct ph_uuid *mailbox, const struct ph_value *row,
                       struct ph_plan *plan)
{
    (void)mailbox;
    int64_t expires_ms = 0;
    if (ph_db_traits(m->target->db)->is_local || !find_expiry(row, &expires_ms)) {
        ph_plan_add_values(plan, PH_STAGE_TRUTH, PH_STMT_ANNOTATION_PUT, 0, row, 4);
        return PH_OK;
    }
    /* Readers go by the value. The margin keeps the row until it has been verified. */
    const int64_t left_s = expires_ms / 1000 - (int64_t)(ph_real_us(m->target->clock) / 1000000);
    const int64_t ttl_s = left_s < 0 ? 0 : left_s > MARK_SECONDS_MAX ? MARK_SECONDS_MAX : left_s;
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_ANNOTATION_PUT_EXPIRING, row[0], row[1], row[2],
                ph_i64(ttl_s + MARK_MARGIN_SECONDS));
    return PH_OK;
}

void ph_annotations_add_states(const struct ph_flat_rows *rows, struct ph_account_states *states)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    for (size_t i = 0; i < rows->list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(rows, i);
        if (ph_uuid_eq(&row.at[0].uuid, &id)) {
            ph_account_states_add_row(states, row.at[1].bytes, row.at[2].bytes);
        }
    }
}
