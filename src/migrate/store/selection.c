/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the accounts that a selection means, from the source's domains, users and account states, and filters lists.
 *
 * Rows are keyed by name, and a name can pass to another person while a long pass copies mail. The names are therefore resolved
 * after the list of mailboxes was read, and again after the list of users, in both cases before the list is used.
 *
 * Each request names the keys that it needs, so that the cost does not depend on the size of the site.
 */
#include "account/address.h"
#include "account/domain_tenure.h"
#include "account/identity.h"
#include "account/record_rows.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "delivery/policy/rules.h"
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
    struct listing members; /* the users of the chosen domains */
    struct listing users;
    bool has_all_users;               /* otherwise USERS has at most the one that was looked up last */
    struct ph_account_states *states; /* the source's */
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

static int find_user(struct resolving *r, struct ph_bytes name, bool *out_is_found)
{
    int result = PH_OK;
    if (!r->has_all_users) {
        struct ph_buf keys = PH_BUF(SIZE_MAX);
        ph_flat_row_put(&keys, ph_text(name));
        free_listing(&r->users);
        r->users = (struct listing){.list = PH_BUF(SIZE_MAX)};
        result = read_listing(r->m, "user", &keys, &r->users);
        r->has_all_users = r->users.rows.list.count > 1; /* the source ignores keys */
        ph_buf_fini(&keys);
    }
    *out_is_found = result == PH_OK && is_listed(&r->users, name);
    return result;
}

static int read_states(struct resolving *r)
{
    struct listing annotations = {.list = PH_BUF(SIZE_MAX)};
    struct ph_buf keys = PH_BUF(SIZE_MAX);
    ph_selection_put_state_keys(r->s, &keys);
    const int result = read_listing(r->m, "annotation", &keys, &annotations);
    ph_buf_fini(&keys);
    for (size_t i = 0; result == PH_OK && i < annotations.rows.list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(&annotations.rows, i);
        if (ph_uuid_eq(&row.at[0].uuid, &r->s->states_id)) {
            ph_account_states_add_row(r->states, row.at[1].bytes, row.at[2].bytes);
        }
    }
    free_listing(&annotations);
    return result;
}

/* ---- The chosen names ---- */

static int read_chosen(struct resolving *r, const char *table, enum ph_table_key kind, struct listing *out)
{
    PH_LOCAL_BUF(keys, SIZE_MAX);
    ph_selection_put_keys(r->s, kind, &keys);
    return read_listing(r->m, table, &keys, out);
}

static int choose_domains(struct resolving *r, const struct ph_migration_selection *chosen)
{
    struct ph_bytes *domains = ph_arena_zalloc(&r->s->arena, chosen->domain_count * sizeof *domains);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < chosen->domain_count; i++) {
        result = ph_domain_canonical(ph_bytes_str(chosen->domains[i]), &r->s->arena, &domains[i], r->m->err);
        ph_selection_add(r->s, PH_SELECTED_DOMAIN, domains[i]);
        ph_selection_add(r->s, PH_SELECTED_HOME, domains[i]);
    }
    result = result == PH_OK ? read_chosen(r, "domains", PH_KEY_DOMAIN, &r->domains) : result;
    for (size_t i = 0; result == PH_OK && i < chosen->domain_count; i++) {
        if (!is_listed(&r->domains, domains[i])) {
            result = ph_fail(r->m->err, PH_ENOTFOUND, "no such domain: %s",
                             ph_arena_strdup(&r->s->arena, domains[i]));
        }
    }
    return result == PH_OK ? read_chosen(r, "user", PH_KEY_USER, &r->members) : result;
}

/* A copy of only the old name of a renamed domain would have none of its users, and could replace one that has them. */
static int check_not_renamed(struct resolving *r, const char *text)
{
    struct ph_arena *arena = &r->s->arena;
    struct ph_bytes domain = {0};
    struct ph_bytes to = {0};
    PH_TRY(ph_domain_canonical(ph_bytes_str(text), arena, &domain, r->m->err));
    if (!ph_account_state_get(r->states, PH_DOMAIN_MOVING_TO, ph_address_join(PH_BYTES(""), domain, arena),
                              arena, &to)) {
        const struct ph_domain_rename *last = ph_domain_last_rename(r->states, domain, arena);
        const bool has_left = last != NULL && ph_bytes_eq(last->from, domain);
        to = has_left ? ph_domain_follow(r->states, last->to, last->at_us, arena) : PH_BYTES("");
    }
    return to.len == 0 || ph_selection_has(r->s, PH_SELECTED_DOMAIN, to)
               ? PH_OK
               : ph_fail(
                     r->m->err, PH_ECONFLICT,
                     "%.60s was renamed to %.60s: choose the new domain, or both, and back up into another directory",
                     ph_arena_strdup(arena, domain), ph_arena_strdup(arena, to));
}

/* Returns the key of the account that had NAME in the first pass that chose it. */
static int recall_key(struct resolving *r, struct ph_bytes name, struct ph_bytes *out_key)
{
    struct ph_arena *arena = &r->s->arena;
    const char *text = ph_arena_strdup(arena, name);
    const struct ph_bytes row_name = ph_bytes_str(ph_arena_printf(arena, "select %s", text));
    struct ph_task_progress row = {0};
    struct ph_error cause = {0};
    int result = ph_store_task_progress_get(r->m->target->db, row_name, arena, &row, &cause);
    *out_key = row.position;
    if (result != PH_ENOTFOUND) {
        return result == PH_OK ? PH_OK : ph_fail(r->m->err, result, "%s", cause.text);
    }
    bool is_found = false;
    result = find_user(r, name, &is_found);
    if (!is_found) {
        return result == PH_OK ? ph_fail(r->m->err, PH_ENOTFOUND, "no such user: %s", text) : result;
    }
    struct ph_plan plan;
    *out_key = ph_identity_key(r->states, name, arena);
    ph_plan_init(&plan, arena);
    ph_store_task_progress_put(&plan, row_name, &(struct ph_task_progress){*out_key, PH_BYTES("selected")},
                               (int64_t)(ph_real_us(r->m->target->clock) / 1000));
    return ph_db_apply(r->m->target->db, &plan, r->m->err);
}

/* In a keyspace shared with James, a user's name may have no domain. */
static int choose_user(struct resolving *r, const char *text, size_t index)
{
    struct ph_selection *s = r->s;
    struct ph_error *err = r->m->err;
    struct ph_bytes chosen = {0};
    struct ph_bytes key = {0};
    struct ph_bytes name = {0};
    PH_TRY(strchr(text, '@') == NULL ? ph_local_part_canonical(ph_bytes_str(text), &s->arena, &chosen, err)
                                     : ph_address_canonical(ph_bytes_str(text), &s->arena, &chosen, err));
    PH_TRY(recall_key(r, chosen, &key));
    bool is_found = false;
    if (ph_identity_find(r->states, key, &s->arena, &name)) {
        PH_TRY(find_user(r, name, &is_found));
    }
    if (!is_found) {
        return ph_fail(err, PH_ENOTFOUND,
                       "the account that was chosen as %.100s has been removed: restore it, or back up into "
                       "another directory",
                       ph_arena_strdup(&s->arena, chosen));
    }
    if (index == s->users.count) {
        ph_array_push(&s->users, name);
    }
    if (!ph_bytes_eq(s->users.items[index], name)) {
        return ph_fail(err, PH_EBUSY, "%.100s was renamed while it was copied: run the command again",
                       ph_arena_strdup(&s->arena, s->users.items[index]));
    }
    ph_selection_add(s, PH_SELECTED_USER, name);
    ph_selection_add(s, PH_SELECTED_HOME, ph_bytes_from(ph_term_domain(name), 1));
    return ph_account_check_not_moving(r->states, name, err);
}

/* ---- Their accounts ---- */

static struct ph_bytes account_of(struct ph_bytes owner)
{
    return ph_bytes_first(owner, owner.len - (ph_hidden_is(owner) ? strlen(PH_HIDDEN_VAULT) : 0));
}

static bool add_account(struct resolving *r, struct ph_bytes name)
{
    const bool is_selected = ph_selection_has_name(r->s, name);
    if (is_selected) {
        ph_selection_add_account(r->s, name, ph_identity_key(r->states, name, &r->s->arena));
    }
    return is_selected;
}

static void add_accounts(struct resolving *r, const struct ph_flat_rows *mailboxes)
{
    for (size_t i = 0; i < r->s->users.count; i++) {
        (void)add_account(r, r->s->users.items[i]);
    }
    for (size_t i = 0; i < r->members.rows.list.count; i++) {
        (void)add_account(r, ph_flat_rows_at(&r->members.rows, i).at[0].bytes);
    }
    for (size_t i = 0; i < mailboxes->list.count; i++) {
        const struct ph_flat_row record = ph_flat_rows_at(mailboxes, i);
        const struct ph_mailbox_row row = ph_mailbox_of_record(&record);
        if (add_account(r, account_of(row.user))) {
            ph_selection_add(r->s, PH_SELECTED_MAILBOX, ph_bytes_of(row.id.b, sizeof row.id.b));
        }
    }
}

struct names {
    struct ph_arena arena;
    PH_ARRAY(struct ph_bytes) list;
};

static void add_name(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    (void)value;
    struct names *names = ctx;
    ph_array_push(&names->list, ph_arena_bytes(&names->arena, name));
}

static void add_former_names(struct resolving *r)
{
    struct names names = {0};
    ph_arena_init(&names.arena, 0);
    ph_account_state_each(r->states, PH_ACCOUNT_HOLDERS, PH_BYTES(""), add_name, &names);
    for (size_t i = 0; i < names.list.count; i++) {
        struct ph_former_holders former;
        ph_identity_former(r->states, names.list.items[i], &names.arena, &former);
        for (unsigned k = 0; k < former.count; k++) {
            if (ph_selection_has(r->s, PH_SELECTED_KEY, former.keys[k])) {
                ph_selection_add(r->s, PH_SELECTED_FORMER_NAME, names.list.items[i]);
            }
        }
    }
    ph_array_fini(&names.list);
    ph_arena_fini(&names.arena);
}

static int resolve(struct ph_migration *m, const struct ph_flat_rows *mailboxes)
{
    const struct ph_migration_selection *chosen = &m->options->selection;
    m->selection = m->selection == NULL ? ph_selection_new() : m->selection;
    struct resolving r = {.m = m,
                          .s = m->selection,
                          .domains.list = PH_BUF(SIZE_MAX),
                          .users.list = PH_BUF(SIZE_MAX),
                          .members.list = PH_BUF(SIZE_MAX),
                          .states = ph_account_states_new(NULL, m->target->clock)};
    int result = chosen->domain_count > 0 ? choose_domains(&r, chosen) : PH_OK;
    result = result == PH_OK ? read_states(&r) : result;
    for (size_t i = 0; result == PH_OK && i < chosen->domain_count; i++) {
        result = check_not_renamed(&r, chosen->domains[i]);
    }
    for (size_t i = 0; result == PH_OK && i < chosen->user_count; i++) {
        result = choose_user(&r, chosen->users[i], i);
    }
    if (result == PH_OK) {
        add_accounts(&r, mailboxes);
        add_former_names(&r);
    }
    ph_account_states_free(&r.states);
    free_listing(&r.domains);
    free_listing(&r.members);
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
    const struct ph_migration_selection *chosen = &m->options->selection;
    const bool needs_names = m->selection == NULL && ph_selection_is_partial(chosen);
    int result = needs_names ? resolve(m, &(struct ph_flat_rows){0}) : PH_OK;
    result = result == PH_OK ? ask(m, PH_REQUEST_MAILBOXES, 0, "", PH_KEY_USER, list) : result;
    if (result != PH_OK || !ph_selection_is_partial(chosen)) {
        return result;
    }
    struct ph_flat_rows rows;
    result = ph_flat_rows_index(&rows, ph_buf_view(list), PH_MAILBOX_TYPES, 1, m->err);
    result = result == PH_OK ? resolve(m, &rows) : result;
    if (result == PH_OK) {
        filter(m->selection, ph_selection_has_mailbox, &rows, list);
    }
    ph_flat_rows_fini(&rows);
    return result;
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
    if (table->scan == PH_STMT_MIGRATE_USERS) {
        PH_TRY(resolve(m, &(struct ph_flat_rows){0}));
    }
    filter(m->selection, rule, &rows, list);
    return PH_OK;
}

bool ph_selection_has_owner(const struct ph_migration *m, struct ph_bytes owner)
{
    return m->selection == NULL || ph_selection_has_name(m->selection, account_of(owner));
}

void ph_selection_end(struct ph_migration *m)
{
    ph_selection_free(&m->selection);
}
