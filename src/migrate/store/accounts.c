/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies everything about the accounts but their mail: the tables, the owners and names of mailboxes, and the ACLs. All of it is read
 * before any of it is written, and a SQLite target writes it in one commit. This precedes the mail, so a revocation does not wait for it.
 *
 * The lists come from separate requests. Their rows hold ids, so a rename or a removal between two requests gives no row to another person.
 */
#include "account/record_rows.h"
#include "base/local.h"
#include "db/trusted_date.h"
#include "migrate/store/pass.h"
#include "migrate/store/selection.h"

struct lists {
    struct ph_migration *m;
    struct ph_accounts_request *request;
    bool reads_all;
    struct ph_buf tables[PH_STORE_TABLES_MAX];
    bool has_table[PH_STORE_TABLES_MAX];
    struct ph_share_lists shares;
};

static size_t index_of(const char *name)
{
    return (size_t)(ph_store_table_find(ph_bytes_str(name)) - ph_store_tables);
}

/* ---- Reading ---- */

static bool is_due(const struct lists *l, size_t index)
{
    const struct ph_pass *pass = l->m->pass;
    return !ph_table_is_audit(&ph_store_tables[index]) &&
           (l->reads_all || pass->tables[index].type != PH_VALUE_NULL);
}

static int read_table(struct lists *l, size_t index, int64_t now_ms)
{
    ph_buf_wipe(&l->tables[index]);
    l->tables[index] = PH_BUF(SIZE_MAX);
    l->has_table[index] = true;
    return ph_selection_read_table(l->m, &ph_store_tables[index], now_ms, &l->tables[index]);
}

/* With USERS_LAST, the users and domains follow the rest even if they are not due: whatever the rest names is then among them. */
static int read_lists(struct lists *l, int64_t now_ms, bool users_last)
{
    const size_t users = index_of("user");
    const size_t domains = index_of("domains");
    l->request->reads_names |= l->reads_all;
    PH_TRY(ph_selection_resolve(l->m));
    PH_TRY(l->request->reads_names ? ph_names_read(l->m) : PH_OK);
    PH_TRY(ph_share_lists_read(l->m, l->request->deltas, l->reads_all, &l->shares));
    for (size_t i = 0; i < l->shares.list.count; i++) {
        PH_TRY(ph_selection_note_acl(l->m, l->shares.list.items[i].entries));
    }
    for (size_t i = 0; i < ph_store_table_count; i++) {
        const bool is_later = users_last && (i == users || i == domains);
        PH_TRY(is_due(l, i) && !is_later ? read_table(l, i, now_ms) : PH_OK);
    }
    PH_TRY(users_last ? read_table(l, users, now_ms) : PH_OK);
    return users_last ? read_table(l, domains, now_ms) : PH_OK;
}

/* ---- Writing ---- */

static int write_table(struct lists *l, size_t index, int64_t now_ms, bool only_adds)
{
    struct ph_table table = ph_store_tables[index];
    table.only_adds |= only_adds;
    return l->has_table[index] ? ph_table_sync(l->m, &table, NULL, now_ms, ph_buf_view(&l->tables[index]))
                               : PH_OK;
}

static int write_rows(struct lists *l, int64_t now_ms)
{
    PH_TRY(ph_share_lists_write(l->m, &l->shares));
    for (size_t i = 0; i < ph_store_table_count; i++) {
        PH_TRY(write_table(l, i, now_ms, false));
    }
    return PH_OK;
}

/* Adds the new addresses of renamed ids. Whatever else of a rename an interrupted pass lacks, the release can derive from them (settle.h). */
static int write_new_addresses(struct lists *l, int64_t now_ms)
{
    const size_t index = index_of("annotation");
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_NO_ID);
    struct ph_table table = ph_store_tables[index];
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows rows = {0};
    PH_LOCAL_BUF(list, SIZE_MAX);
    PH_TRY(
        ph_flat_rows_index(&rows, ph_buf_view(&l->tables[index]), table.types, table.key_count, l->m->err));
    PH_LOCAL(ph_account_states_free)
    struct ph_account_states *states = ph_account_states_new(NULL, l->m->target->clock);
    ph_annotations_add_states(&rows, states);
    for (size_t i = 0; i < rows.list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(&rows, i);
        enum ph_account_state state;
        struct ph_bytes address;
        if (ph_uuid_eq(&row.at[0].uuid, &id) &&
            ph_account_state_row_parse(row.at[1].bytes, &state, &address) && state == PH_ACCOUNT_ADDRESS &&
            ph_account_state_get(states, PH_ACCOUNT_NAME, ph_id_of(states, address).text, NULL, NULL)) {
            ph_buf_bytes(&list, rows.list.items[i]);
        }
    }
    table.only_adds = true;
    return list.len > 0 ? ph_table_sync(l->m, &table, NULL, now_ms, ph_buf_view(&list)) : PH_OK;
}

/* Cassandra has no transactions. A mailbox is added only when its owner exists. */
static int write_in_steps(struct lists *l, int64_t now_ms)
{
    PH_TRY(write_new_addresses(l, now_ms));
    if (l->request->reads_names) {
        PH_TRY(write_table(l, index_of("domains"), now_ms, true));
        PH_TRY(write_table(l, index_of("user"), now_ms, true));
        PH_TRY(ph_names_write(l->m));
    }
    return write_rows(l, now_ms);
}

static int write_in_one_commit(struct lists *l, int64_t now_ms)
{
    struct ph_migration *m = l->m;
    const uint64_t rows = m->counts->rows;
    struct ph_arena arena;
    struct ph_plan commit;
    ph_arena_init(&arena, 0);
    ph_plan_init(&commit, &arena);
    m->commit = &commit;
    int result = l->request->reads_names ? ph_names_write(m) : PH_OK;
    result = result == PH_OK ? write_rows(l, now_ms) : result;
    m->commit = NULL;
    if (result == PH_OK && (commit.count > 0 || l->reads_all)) {
        m->pass->position.is_unfinished |= m->pass->surplus.count > 0;
        ph_position_put(m, &commit);
        result = ph_migration_flush(m, &commit);
    }
    ph_arena_fini(&arena);
    /* Verify what was written. */
    return result == PH_OK && m->counts->rows != rows ? write_rows(l, now_ms) : result;
}

static int write_lists(struct lists *l, int64_t now_ms)
{
    struct ph_migration *m = l->m;
    const uint64_t rows = m->counts->rows;
    PH_TRY(l->request->reads_names ? ph_names_evict(m) : PH_OK);
    const int result = ph_db_traits(m->target->db)->is_all_or_nothing ? write_in_one_commit(l, now_ms)
                                                                      : write_in_steps(l, now_ms);
    if (l->request->reads_names) {
        ph_replica_forget_names(m->replica);
    }
    /* The states in memory say whose the new rows are. */
    const bool has_new_states = l->has_table[index_of("annotation")] && m->counts->rows != rows;
    return result == PH_OK && has_new_states && m->states != NULL ? ph_account_states_load(m->states, m->err)
                                                                  : result;
}

static bool has_work(const struct lists *l)
{
    bool has_any = l->reads_all || l->request->reads_names;
    for (size_t i = 0; i < ph_store_table_count; i++) {
        has_any |= is_due(l, i);
    }
    for (size_t i = 0; !has_any && i < l->request->deltas->list.count; i++) {
        has_any = ph_flat_rows_at(l->request->deltas, i).at[PH_DELTA_NEEDS_LISTING].i64 != 0;
    }
    return has_any;
}

int ph_accounts_sync(struct ph_migration *m, struct ph_accounts_request *request)
{
    struct lists l = {.m = m, .request = request, .reads_all = request->deltas == NULL};
    const int64_t now_ms = ph_trusted_ms(m->target->db, m->target->clock);
    if (!has_work(&l)) {
        return PH_OK;
    }
    /* Which rows a selection means depends on the mailboxes, the ACLs and the other tables. */
    const bool is_partial = ph_selection_is_partial(&m->options->selection);
    l.reads_all |= is_partial;
    int result = read_lists(&l, now_ms, !m->is_final && !is_partial);
    for (size_t i = 0; i < ph_store_table_count; i++) {
        m->pass->tables[i] = l.has_table[i] ? ph_null() : m->pass->tables[i];
    }
    result = result == PH_OK ? write_lists(&l, now_ms) : result;
    for (size_t i = 0; i < ph_store_table_count; i++) {
        ph_buf_wipe(&l.tables[i]);
    }
    ph_array_fini(&l.shares.list);
    return result;
}
