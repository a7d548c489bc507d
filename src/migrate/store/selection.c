/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the accounts that a selection means, from the source's domains, users and account states, and filters lists.
 *
 * One reading of the states decides about all lists, and gives the copy its table of addresses.
 *
 * Each request names the keys that it needs, so that the cost does not depend on the size of the site.
 */
#include "account/address.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/record_rows.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "mailbox/hidden.h"
#include "migrate/store/selection-private.h"
#include "store/task_progress.h"

/* A table of the source. */
struct listing {
    struct ph_buf list;
    struct ph_flat_rows rows;
};

struct resolving {
    struct ph_migration *m;
    struct ph_selection *s;
    struct listing domains;
    struct listing users;
    bool has_all_users; /* otherwise USERS has at most the one that was looked up last */
};

/* ---- Reading the source ---- */

static int read_listing(struct ph_migration *m, const char *name, const struct ph_buf *keys,
                        struct listing *out)
{
    const struct ph_table *table = ph_store_tables;
    while (strcmp(table->name, name) != 0) {
        table++;
    }
    const int64_t now_ms = (int64_t)(ph_real_us(m->target->clock) / 1000);
    PH_TRY(ph_migration_ask_list(m, PH_REQUEST_TABLE, now_ms, ph_bytes_str(name), keys, &out->list));
    return ph_flat_rows_index(&out->rows, ph_buf_view(&out->list), table->types, table->key_count, m->err);
}

static void free_listing(struct listing *listing)
{
    ph_flat_rows_fini(&listing->rows);
    ph_buf_wipe(&listing->list);
}

static bool is_listed(const struct listing *listing, struct ph_bytes name)
{
    for (size_t i = 0; i < listing->rows.list.count; i++) {
        if (ph_bytes_eq(ph_flat_rows_at(&listing->rows, i).at[0].bytes, name)) {
            return true;
        }
    }
    return false;
}

static int find_user(struct resolving *r, struct ph_id user, bool *out_is_found)
{
    int result = PH_OK;
    if (!r->has_all_users) {
        struct ph_buf keys = PH_BUF(SIZE_MAX);
        ph_flat_row_put(&keys, ph_text(user.text));
        free_listing(&r->users);
        r->users = (struct listing){.list = PH_BUF(SIZE_MAX)};
        result = read_listing(r->m, "user", &keys, &r->users);
        r->has_all_users = r->users.rows.list.count > 1; /* the source ignores keys */
        ph_buf_fini(&keys);
    }
    *out_is_found = result == PH_OK && is_listed(&r->users, user.text);
    return result;
}

static int read_states(struct resolving *r)
{
    struct listing annotations = {.list = PH_BUF(SIZE_MAX)};
    struct ph_buf keys = PH_BUF(SIZE_MAX);
    ph_selection_put_state_keys(r->s, &keys);
    const int result = read_listing(r->m, "annotation", &keys, &annotations);
    ph_buf_fini(&keys);
    if (result == PH_OK) {
        ph_account_states_free(&r->s->states);
        r->s->states = ph_account_states_new(NULL, r->m->target->clock);
        ph_annotations_add_states(&annotations.rows, r->s->states);
    }
    free_listing(&annotations);
    return result;
}

/* ---- The chosen names ---- */

static int choose_domains(struct resolving *r, const struct ph_migration_selection *chosen)
{
    struct ph_bytes *domains = ph_arena_zalloc(&r->s->arena, chosen->domain_count * sizeof *domains);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < chosen->domain_count; i++) {
        result = ph_domain_canonical(ph_bytes_str(chosen->domains[i]), &r->s->arena, &domains[i], r->m->err);
        ph_selection_add(r->s, PH_SELECTED_DOMAIN, domains[i]);
        ph_selection_add(r->s, PH_SELECTED_HOME, domains[i]);
    }
    PH_LOCAL_BUF(keys, SIZE_MAX);
    ph_selection_put_keys(r->s, PH_KEY_DOMAIN, &keys);
    result = result == PH_OK ? read_listing(r->m, "domains", &keys, &r->domains) : result;
    for (size_t i = 0; result == PH_OK && i < chosen->domain_count; i++) {
        if (!is_listed(&r->domains, domains[i])) {
            result = ph_fail(r->m->err, PH_ENOTFOUND, "no such domain: %s",
                             ph_arena_strdup(&r->s->arena, domains[i]));
        }
    }
    return result;
}

/* A copy of only the old name of a renamed domain would have none of its users, and could replace one that has them. */
static int check_not_renamed(struct resolving *r, const char *text)
{
    struct ph_arena *arena = &r->s->arena;
    struct ph_bytes domain = {0};
    struct ph_bytes to = {0};
    PH_TRY(ph_domain_canonical(ph_bytes_str(text), arena, &domain, r->m->err));
    if (!ph_account_state_get(r->s->states, PH_DOMAIN_MOVING_TO, ph_address_join(PH_BYTES(""), domain, arena),
                              arena, &to)) {
        const struct ph_domain_rename *last = ph_domain_last_rename(r->s->states, domain, arena);
        const bool has_left = last != NULL && ph_bytes_eq(last->from, domain);
        to = has_left ? ph_domain_follow(r->s->states, last->to, last->at_us, arena) : PH_BYTES("");
    }
    return to.len == 0 || ph_selection_has(r->s, PH_SELECTED_DOMAIN, to)
               ? PH_OK
               : ph_fail(
                     r->m->err, PH_ECONFLICT,
                     "%.60s was renamed to %.60s: choose the new domain, or both, and back up into another directory",
                     ph_arena_strdup(arena, domain), ph_arena_strdup(arena, to));
}

/* Returns the account that had NAME in the first pass that chose it. */
static int recall_user(struct resolving *r, struct ph_bytes name, struct ph_id *out_user)
{
    struct ph_arena *arena = &r->s->arena;
    const char *text = ph_arena_strdup(arena, name);
    const struct ph_bytes row_name = ph_bytes_str(ph_arena_printf(arena, "select %s", text));
    struct ph_task_progress row = {0};
    struct ph_error cause = {0};
    int result = ph_store_task_progress_get(r->m->target->db, row_name, arena, &row, &cause);
    *out_user = ph_id_stored(row.position);
    if (result != PH_ENOTFOUND) {
        return result == PH_OK ? PH_OK : ph_fail(r->m->err, result, "%s", cause.text);
    }
    bool is_found = false;
    *out_user = ph_id_of(r->s->states, name);
    result = find_user(r, *out_user, &is_found);
    if (!is_found) {
        return result == PH_OK ? ph_fail(r->m->err, PH_ENOTFOUND, "no such user: %s", text) : result;
    }
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    ph_store_task_progress_put(&plan, row_name,
                               &(struct ph_task_progress){out_user->text, PH_BYTES("selected")},
                               (int64_t)(ph_real_us(r->m->target->clock) / 1000));
    return ph_db_apply(r->m->target->db, &plan, r->m->err);
}

/* In a keyspace shared with James, a user's name may have no domain. */
static int choose_user(struct resolving *r, const char *text)
{
    struct ph_selection *s = r->s;
    struct ph_error *err = r->m->err;
    struct ph_bytes chosen = {0};
    struct ph_id user = {0};
    PH_TRY(strchr(text, '@') == NULL ? ph_local_part_canonical(ph_bytes_str(text), &s->arena, &chosen, err)
                                     : ph_address_canonical(ph_bytes_str(text), &s->arena, &chosen, err));
    PH_TRY(recall_user(r, chosen, &user));
    bool is_found = false;
    if (ph_id_is_current(s->states, user)) {
        PH_TRY(find_user(r, user, &is_found));
    }
    if (!is_found) {
        return ph_fail(err, PH_ENOTFOUND,
                       "the account that was chosen as %.100s has been removed: restore it, or back up into "
                       "another directory",
                       ph_arena_strdup(&s->arena, chosen));
    }
    ph_selection_add(s, PH_SELECTED_USER, user.text);
    ph_selection_add(s, PH_SELECTED_HOME, ph_domain_of(ph_id_address(s->states, user)));
    ph_selection_add_account(s, user);
    return PH_OK;
}

/* ---- Their accounts ---- */

static bool add_account(struct ph_selection *s, struct ph_id user)
{
    const bool is_selected = ph_selection_has_id(s, user);
    if (is_selected) {
        ph_selection_add_account(s, user);
    }
    return is_selected;
}

static int resolve(struct resolving *r, const struct ph_migration_selection *chosen)
{
    PH_TRY(read_states(r));
    PH_TRY(chosen->domain_count > 0 ? choose_domains(r, chosen) : PH_OK);
    for (size_t i = 0; i < chosen->domain_count; i++) {
        PH_TRY(check_not_renamed(r, chosen->domains[i]));
    }
    for (size_t i = 0; i < chosen->user_count; i++) {
        PH_TRY(choose_user(r, chosen->users[i]));
    }
    return PH_OK;
}

int ph_selection_resolve(struct ph_migration *m)
{
    if (!ph_selection_is_partial(&m->options->selection)) {
        return PH_OK;
    }
    m->selection = m->selection == NULL ? ph_selection_new() : m->selection;
    struct resolving r = {
        .m = m, .s = m->selection, .domains.list = PH_BUF(SIZE_MAX), .users.list = PH_BUF(SIZE_MAX)};
    const int result = resolve(&r, &m->options->selection);
    free_listing(&r.domains);
    free_listing(&r.users);
    return result;
}

/* ---- Filtering ---- */

/* ROWS is an index of LIST, and is of no use afterwards. */
static void filter(const struct ph_selection *s, ph_selection_rule *rule, const struct ph_flat_rows *rows,
                   struct ph_buf *list)
{
    struct ph_buf kept = PH_BUF(SIZE_MAX);
    for (size_t i = 0; i < rows->list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(rows, i);
        if (rule(s, row.at)) {
            ph_buf_bytes(&kept, rows->list.items[i]);
        }
    }
    ph_buf_wipe(list);
    *list = kept;
}

static int ask(struct ph_migration *m, enum ph_request_kind kind, int64_t number, const char *name,
               enum ph_table_key key, struct ph_buf *list)
{
    PH_LOCAL_BUF(keys, SIZE_MAX);
    if (m->selection != NULL) {
        ph_selection_put_keys(m->selection, key, &keys);
    }
    return ph_migration_ask_list(m, kind, number, ph_bytes_str(name), &keys, list);
}

int ph_selection_read_mailboxes(struct ph_migration *m, struct ph_buf *list)
{
    PH_TRY(ask(m, PH_REQUEST_MAILBOXES, 0, "", PH_KEY_USER, list));
    if (m->selection == NULL) {
        return PH_OK;
    }
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows rows = {0};
    PH_TRY(ph_flat_rows_index(&rows, ph_buf_view(list), PH_MAILBOX_TYPES, 1, m->err));
    for (size_t i = 0; i < rows.list.count; i++) {
        const struct ph_flat_row record = ph_flat_rows_at(&rows, i);
        const struct ph_mailbox_row row = ph_mailbox_of_record(&record);
        if (add_account(m->selection, ph_hidden_account(row.user))) {
            ph_selection_add(m->selection, PH_SELECTED_MAILBOX, ph_bytes_of(row.id.b, sizeof row.id.b));
        }
    }
    filter(m->selection, ph_selection_has_mailbox, &rows, list);
    return PH_OK;
}

int ph_selection_read_table(struct ph_migration *m, const struct ph_table *table, int64_t since_ms,
                            struct ph_buf *list)
{
    if (!ph_selection_is_partial(&m->options->selection)) {
        return ask(m, PH_REQUEST_TABLE, since_ms, table->name, PH_KEY_NONE, list);
    }
    assert(m->selection != NULL);
    ph_selection_rule *rule = ph_selection_rule_of(m->selection, table->name);
    if (rule == NULL) {
        return PH_OK;
    }
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows rows = {0};
    PH_TRY(ask(m, PH_REQUEST_TABLE, since_ms, table->name, table->key, list));
    PH_TRY(ph_flat_rows_index(&rows, ph_buf_view(list), table->types, table->key_count, m->err));
    for (size_t i = 0; i < rows.list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(&rows, i);
        if (table->scan == PH_STMT_MIGRATE_USERS) {
            (void)add_account(m->selection, ph_id_stored(row.at[0].bytes));
        } else if (rule(m->selection, row.at)) {
            ph_selection_note_row(m->selection, table, row.at);
        }
    }
    filter(m->selection, rule, &rows, list);
    if (table->scan == PH_STMT_MIGRATE_ANNOTATIONS) {
        ph_selection_put_addresses(m->selection, list);
    }
    return PH_OK;
}

bool ph_selection_has_owner(const struct ph_migration *m, struct ph_id owner)
{
    return m->selection == NULL || ph_selection_has_id(m->selection, ph_hidden_account(owner));
}

void ph_selection_end(struct ph_migration *m)
{
    ph_selection_free(&m->selection);
}
