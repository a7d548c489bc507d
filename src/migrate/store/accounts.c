/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies everything that is stored under a user's name: the tables, the owners and names of mailboxes, and the ACLs. All of it is read
 * before any of it is written, and a SQLite target writes it in one commit. This precedes the mail, so a revocation does not wait for it.
 *
 * The lists come from separate requests, and the source may rename or remove a user between two of them. Each such command changes the
 * states that record who holds a name (account/identity.h), and these never return to an earlier value. They are read after the lists.
 * If they are as before, every name means the same person in all lists, and also in the tables that were not read. Otherwise all lists
 * are read again. This works with a source of any engine and release.
 */
#include "account/identity.h"
#include "account/record_rows.h"
#include "base/local.h"
#include "db/trusted_date.h"
#include "migrate/store/pass.h"
#include "migrate/store/selection.h"

/* The later attempts tolerate removals, so that a long series of them cannot stop a copy. What such a list still has of a removed
 * user is deleted by the next pass, or when the name gets a new user. */
enum { STRICT_ATTEMPTS = 4, ATTEMPTS_MAX = 8 };

/* Who holds which name, at one moment. */
struct holders {
    struct ph_account_states *states;
    struct ph_buf all;
    struct ph_buf without_removals;
};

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

/* ---- Holders of names ---- */

static void holders_fini(struct holders *h)
{
    ph_account_states_free(&h->states);
    ph_buf_fini(&h->all);
    ph_buf_fini(&h->without_removals);
}

static void note_state(struct holders *h, struct ph_bytes record, const struct ph_value *row)
{
    enum ph_account_state state;
    struct ph_bytes name;
    if (!ph_account_state_row_parse(row[1].bytes, &state, &name)) {
        return;
    }
    const bool is_rename = state == PH_ACCOUNT_MOVING_TO || state == PH_ACCOUNT_MOVING_FROM ||
                           state == PH_ACCOUNT_RENAMED || state == PH_ACCOUNT_NAME;
    if (is_rename || state == PH_ACCOUNT_HOLDERS || state == PH_ACCOUNT_REMOVING ||
        state == PH_ACCOUNT_REMOVED || state == PH_ACCOUNT_ID_SALT) {
        ph_account_states_add_row(h->states, row[1].bytes, row[2].bytes);
        ph_buf_bytes(&h->all, record);
    }
    if (is_rename || (state == PH_ACCOUNT_HOLDERS && !ph_identity_is_vacant(h->states, name))) {
        ph_buf_bytes(&h->without_removals, record);
    }
}

/* LIST has rows of the table annotation. Call holders_fini after an error too. */
static int holders_parse(struct ph_migration *m, struct ph_bytes list, struct holders *out)
{
    const struct ph_table *table = &ph_store_tables[index_of("annotation")];
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_BYTES(""));
    struct ph_flat_rows rows;
    *out =
        (struct holders){ph_account_states_new(NULL, m->target->clock), PH_BUF(SIZE_MAX), PH_BUF(SIZE_MAX)};
    const int result = ph_flat_rows_index(&rows, list, table->types, table->key_count, m->err);
    for (size_t i = 0; result == PH_OK && i < rows.list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(&rows, i);
        struct ph_buf record = PH_BUF(SIZE_MAX);
        if (ph_uuid_eq(&row.at[0].uuid, &id)) {
            ph_flat_row_put(&record, ph_text(row.at[1].bytes), ph_text(row.at[2].bytes));
            note_state(out, ph_buf_view(&record), row.at);
        }
        ph_buf_fini(&record);
    }
    ph_flat_rows_fini(&rows);
    return result;
}

static int holders_read(struct ph_migration *m, bool is_of_source, struct holders *out)
{
    const struct ph_table *table = &ph_store_tables[index_of("annotation")];
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_BYTES(""));
    const struct ph_flat_row key = {{ph_uuid_value(&id), ph_text_str(""), ph_text_str("\xF4\x8F\xBF\xBF")},
                                    3};
    PH_LOCAL_BUF(keys, SIZE_MAX);
    PH_LOCAL(ph_buf_wipe) struct ph_buf list = PH_BUF(SIZE_MAX);
    ph_flat_row_put_values(&keys, key.at, key.count);
    PH_TRY(is_of_source
               ? ph_migration_ask_list(m, PH_REQUEST_TABLE, 0, ph_bytes_str(table->name), &keys, &list)
               : ph_table_read(table, &(struct ph_table_reading){m->target, 0, NULL, &list, m->err, &key}));
    return holders_parse(m, ph_buf_view(&list), out);
}

static bool has_same_holders(const struct holders *one, const struct holders *other, bool ignores_removals)
{
    return ph_bytes_eq(ph_buf_view(ignores_removals ? &one->without_removals : &one->all),
                       ph_buf_view(ignores_removals ? &other->without_removals : &other->all));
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
    PH_TRY(l->request->reads_names ? ph_names_read(l->m) : PH_OK);
    PH_TRY(ph_share_lists_read(l->m, l->request->deltas, l->reads_all, &l->shares));
    for (size_t i = 0; i < ph_store_table_count; i++) {
        const bool is_later = users_last && (i == users || i == domains);
        PH_TRY(is_due(l, i) && !is_later ? read_table(l, i, now_ms) : PH_OK);
    }
    PH_TRY(users_last ? read_table(l, users, now_ms) : PH_OK);
    return users_last ? read_table(l, domains, now_ms) : PH_OK;
}

/* STORED are the holders in the target. */
static int read_consistently(struct lists *l, int64_t now_ms, const struct holders *stored)
{
    struct holders earlier = {0};
    int result = l->reads_all ? holders_read(l->m, true, &earlier) : PH_OK;
    bool is_consistent = false;
    for (unsigned i = 0; result == PH_OK && !is_consistent && i < ATTEMPTS_MAX; i++) {
        struct holders now = {0};
        result = read_lists(l, now_ms, true);
        result = result == PH_OK ? holders_read(l->m, true, &now) : result;
        is_consistent =
            has_same_holders(&now, earlier.states != NULL ? &earlier : stored, i >= STRICT_ATTEMPTS);
        l->reads_all |= !is_consistent;
        holders_fini(&earlier);
        earlier = now;
    }
    holders_fini(&earlier);
    return result == PH_OK && !is_consistent
               ? ph_fail(l->m->err, PH_EBUSY,
                         "the source's users are being renamed faster than they can be read: try again when "
                         "that has ended")
               : result;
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

/* Cassandra has no transactions. A mailbox gets its new owner only when that user exists, and settle.c recognizes the states between. */
static int write_in_steps(struct lists *l, int64_t now_ms, const struct ph_succession *succession)
{
    if (l->request->reads_names) {
        PH_TRY(write_table(l, index_of("domains"), now_ms, true));
        PH_TRY(write_table(l, index_of("user"), now_ms, true));
        PH_TRY(ph_names_write(l->m, succession));
    }
    return write_rows(l, now_ms);
}

static int write_in_one_commit(struct lists *l, int64_t now_ms, const struct ph_succession *succession)
{
    struct ph_migration *m = l->m;
    const uint64_t rows = m->counts->rows;
    struct ph_arena arena;
    struct ph_plan commit;
    ph_arena_init(&arena, 0);
    ph_plan_init(&commit, &arena);
    m->commit = &commit;
    int result = l->request->reads_names ? ph_names_write(m, succession) : PH_OK;
    result = result == PH_OK ? write_rows(l, now_ms) : result;
    m->commit = NULL;
    if (result == PH_OK && (commit.count > 0 || l->reads_all)) {
        m->pass->position.has_whole_accounts |= l->reads_all;
        m->pass->position.is_unfinished |= m->pass->surplus.count > 0;
        ph_position_put(m, &commit);
        result = ph_migration_flush(m, &commit);
    }
    ph_arena_fini(&arena);
    /* Verify what was written. */
    return result == PH_OK && m->counts->rows != rows ? write_rows(l, now_ms) : result;
}

static int write_lists(struct lists *l, int64_t now_ms, const struct holders *stored)
{
    struct ph_migration *m = l->m;
    const size_t annotations = index_of("annotation");
    PH_LOCAL(holders_fini) struct holders copied = {0};
    int result =
        l->has_table[annotations] ? holders_parse(m, ph_buf_view(&l->tables[annotations]), &copied) : PH_OK;
    const struct ph_succession succession = {stored->states,
                                             copied.states != NULL ? copied.states : stored->states};
    l->request->has_new_holders = copied.states != NULL && !has_same_holders(stored, &copied, false);
    result = result == PH_OK && l->request->reads_names ? ph_names_evict(m) : result;
    if (result == PH_OK) {
        result = ph_db_traits(m->target->db)->is_all_or_nothing ? write_in_one_commit(l, now_ms, &succession)
                                                                : write_in_steps(l, now_ms, &succession);
    }
    if (l->request->reads_names) {
        ph_replica_forget_names(m->replica);
    }
    return result;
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
    struct holders stored = {0};
    if (!has_work(&l)) {
        return PH_OK;
    }
    int result = holders_read(m, false, &stored);
    if (result == PH_OK) {
        /* A final pass has a stopped source, and a selection notices the renames of its users itself. */
        result = m->is_final || ph_selection_is_partial(&m->options->selection)
                     ? read_lists(&l, now_ms, false)
                     : read_consistently(&l, now_ms, &stored);
    }
    for (size_t i = 0; i < ph_store_table_count; i++) {
        m->pass->tables[i] = l.has_table[i] ? ph_null() : m->pass->tables[i];
    }
    result = result == PH_OK ? write_lists(&l, now_ms, &stored) : result;
    for (size_t i = 0; i < ph_store_table_count; i++) {
        ph_buf_wipe(&l.tables[i]);
    }
    ph_array_fini(&l.shares.list);
    holders_fini(&stored);
    return result;
}
