/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the changes that are not recovered in the terms of the commands that make them. */
#include "account/holds.h"
#include "account/record_rows.h"
#include "admin/account/rule_types.h"
#include "admin/recovery/person.h"
#include "admin/recovery/recovery-private.h"
#include "base/local.h"
#include "store/account/user.h"

struct describing {
    struct ph_recovery_run *run;
    struct ph_buf live_users;
};

static const char *text_of(const struct ph_recovery_run *run, struct ph_bytes bytes)
{
    return ph_arena_strdup(run->arena, bytes);
}

static void report(void *ctx, const char *kind, const char *name, const char *text)
{
    ph_recovery_report(((const struct describing *)ctx)->run, &(struct ph_recovery_change){kind, name, text});
}

static const char *verb_of(const struct ph_flat_row *old, const struct ph_flat_row *live)
{
    const char *verb = live == NULL ? "added" : "changed";
    return old == NULL ? "removed" : verb;
}

static int read_live_table(void *ctx, const char *table, struct ph_buf *out, struct ph_error *err)
{
    (void)err; /* it is the run's */
    struct describing *d = ctx;
    const int result =
        ph_recovery_ask(d->run, json_pack("{s:s, s:s}", "step", "table", "table", table), NULL, out, NULL);
    if (strcmp(table, "user") == 0) {
        ph_buf_bytes(&d->live_users, ph_buf_view(out));
    }
    return result;
}

/* ---- Users ---- */

/* Returns the live address of a user who has an account here, because the old one may be another person's. Else the old store's. */
static struct ph_bytes live_address(void *ctx, struct ph_id id)
{
    struct ph_recovery_run *run = ((const struct describing *)ctx)->run;
    struct ph_recovery_account account;
    const bool is_here = ph_store_user_check(run->old.db, id, NULL) == PH_OK &&
                         ph_recovery_locate(run, id, &account) == PH_OK && account.user != NULL;
    return is_here ? ph_bytes_str(account.user) : ph_arena_bytes(run->arena, ph_id_address(run->states, id));
}

/* A row starts with the id, and then has the password and its algorithm. */
static bool has_same_password(const struct describing *d, const struct ph_flat_row *old, struct ph_id user)
{
    for (struct ph_bytes rest = ph_buf_view(&d->live_users); rest.len > 0;) {
        struct ph_flat_row row = {0};
        if (ph_flat_row_decode(ph_flat_row_take(&rest), "ttt", &row, NULL) == PH_OK &&
            ph_bytes_eq(row.at[0].bytes, user.text)) {
            return ph_bytes_eq(row.at[1].bytes, old->at[1].bytes) &&
                   ph_bytes_eq(row.at[2].bytes, old->at[2].bytes);
        }
    }
    return false;
}

static bool is_in_directory(const struct ph_flat_row *row)
{
    return ph_bytes_eq(row->at[1].bytes, PH_BYTES("ldap")) || ph_bytes_eq(row->at[2].bytes, PH_BYTES("ldap"));
}

static int describe_user(struct describing *d, const struct ph_flat_row *old, const struct ph_flat_row *live)
{
    struct ph_recovery_run *run = d->run;
    const struct ph_id id = ph_id_stored((old != NULL ? old : live)->at[0].bytes);
    struct ph_recovery_account account;
    /* Additions and renames in the directory apply here too. */
    if (old != NULL && (!ph_id_is_current(run->states, id) ||
                        (is_in_directory(old) && (live == NULL || is_in_directory(live))))) {
        return PH_OK;
    }
    PH_TRY(ph_recovery_locate(run, id, &account));
    if (account.is_removed || json_object_get(run->added, text_of(run, id.text)) != NULL) {
        return PH_OK;
    }
    if (old == NULL) {
        report(d, "user", account.user != NULL ? account.user : account.old_name, "removed");
    } else if (account.user == NULL) {
        report(d, "user", account.old_name,
               account.is_new ? "added" : "added; the address belongs to another account here");
    } else if (!has_same_password(d, old, account.id)) {
        report(d, "password of", account.user, "changed");
    }
    return PH_OK;
}

/* The rename of a group or an alias is part of that of its domain. */
static int describe_rename(struct describing *d, struct ph_id id)
{
    struct ph_recovery_run *run = d->run;
    struct ph_recovery_account account;
    struct ph_user_row row = {0};
    const int result = ph_store_user_get(run->old.db, id, run->arena, &row, run->err);
    if (result != PH_OK || ph_person_entry(&row).len > 0) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    PH_TRY(ph_recovery_locate(run, id, &account));
    if (account.user != NULL && strcmp(account.user, account.old_name) != 0) {
        report(d, "user", account.user, ph_arena_printf(run->arena, "renamed to %s", account.old_name));
    }
    return PH_OK;
}

/* ---- Mappings, states and rules ---- */

/* Returns the address of a reference in the old store, or the last one. */
static const char *address_of(const struct ph_recovery_run *run, struct ph_bytes reference)
{
    const struct ph_bytes address = ph_reference_follow(run->states, reference, run->arena);
    return text_of(run, address.len > 0 ? address
                                        : ph_id_address(run->states, ph_reference_id(reference, run->arena)));
}

/* A row has the two parts of the source's id, and the target after its type and a colon. */
static void describe_mapping(struct describing *d, const struct ph_flat_row *row, const char *verb)
{
    const struct ph_recovery_run *run = d->run;
    const struct ph_bytes mapping = row->at[2].bytes;
    const size_t colon = ph_bytes_find(mapping, ':');
    const bool has_type = colon < mapping.len;
    const char *source =
        ph_arena_printf(run->arena, "%s@%s", text_of(run, row->at[0].bytes), text_of(run, row->at[1].bytes));
    report(d, has_type ? text_of(run, ph_bytes_first(mapping, colon)) : "alias",
           ph_arena_printf(run->arena, "%s to %s", address_of(run, ph_bytes_str(source)),
                           address_of(run, has_type ? ph_bytes_from(mapping, colon + 1) : mapping)),
           verb);
}

static void describe_rule(struct describing *d, enum ph_account_state kind, struct ph_bytes name,
                          const char *verb)
{
    const struct ph_recovery_run *run = d->run;
    const struct ph_rule_job job = {run->recovery->old, run->arena, run->err};
    const struct ph_rule_type *type = ph_rule_type_of(kind);
    const size_t tab = ph_bytes_find(name, '\t');
    struct ph_rule rule = {ph_bytes_first(name, tab), ph_bytes_from(name, tab + 1)};
    rule.value = ph_rule_get(job.admin->accounts, kind, rule.subject, rule.key, run->arena);
    const char *fields = "";
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        const struct ph_bytes term = ph_rule_term(&rule, part);
        if (type->fields[part].name != NULL && term.len > 0) {
            fields = ph_arena_printf(run->arena, "%s%s%s %s", fields, part == 0 ? "" : ", ",
                                     type->fields[part].name, text_of(run, ph_rule_name_of(&job, term)));
        }
    }
    report(d, ph_arena_printf(run->arena, "%s rule", type->command),
           ph_arena_printf(run->arena, "(%s)", fields), verb);
}

static void describe_hold(struct describing *d, struct ph_bytes name, const char *verb)
{
    const struct ph_recovery_run *run = d->run;
    const struct ph_bytes subject = ph_bytes_first(name, ph_bytes_find(name, '\t'));
    report(d, "legal hold on", text_of(run, ph_hold_name(run->states, subject)),
           strcmp(verb, "added") == 0 ? "ADDED; repeat `hold add` now" : verb);
}

/* The other states without a label are bookkeeping of addresses, removals and ACLs. */
static int describe_state(struct describing *d, const struct ph_record_kind *kind, struct ph_bytes name,
                          const char *verb)
{
    const enum ph_account_state state = (enum ph_account_state)kind->id;
    struct ph_recovery_run *run = d->run;
    struct ph_recovery_account account;
    if (state == PH_DOMAIN_SUSPENDED) {
        report(d, "domain", text_of(run, ph_bytes_from(name, 1)),
               strcmp(verb, "added") == 0 ? "SUSPENDED; repeat `domain suspend` now" : "resumed");
        return PH_OK;
    }
    if (state == PH_DOMAIN_CUSTOMER) {
        const size_t tab = ph_bytes_find(name, '\t');
        report(d, "domain", text_of(run, ph_bytes_from(ph_bytes_first(name, tab), 1)),
               ph_arena_printf(run->arena, "%s the customer %s",
                               strcmp(verb, "added") == 0 ? "joined" : "left",
                               text_of(run, ph_bytes_from(name, tab + 2))));
        return PH_OK;
    }
    const struct ph_id id = ph_id_stored(ph_bytes_first(name, ph_bytes_find(name, '\t')));
    if (state == PH_ACCOUNT_NAME) {
        return describe_rename(d, id);
    }
    const bool is_access = state == PH_ACCOUNT_SUSPENDED || state == PH_ACCOUNT_CLOSED;
    if (!is_access && kind->label == NULL) {
        return PH_OK;
    }
    int result = ph_store_user_check(run->old.db, id, run->err);
    result = result == PH_OK ? ph_recovery_locate(run, id, &account) : result;
    /* A missing account is listed itself. */
    if (result != PH_OK || account.is_removed || (!is_access && account.user == NULL)) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    const char *user = account.user != NULL ? account.user : account.old_name;
    const bool is_set = ph_account_state_get(run->states, state, name, NULL, NULL);
    const bool has_left = ph_account_state_get(run->states, PH_ACCOUNT_CLOSED, name, NULL, NULL);
    if (!is_access) {
        report(d, kind->label, user, verb);
    } else if (!is_set) {
        report(d, "user", user, "resumed");
    } else if (account.user == NULL) {
        report(d, "user", user, "SUSPENDED; it has no account here yet");
    } else if (strcmp(verb, "added") == 0) {
        report(d, "user", user,
               has_left ? "LEFT; repeat `user leave` now"
                        : "SUSPENDED or LOCKED DOWN; repeat `user suspend` or `user lockdown` now");
    }
    return PH_OK;
}

static int describe(void *ctx, const char *table, const struct ph_flat_row *old,
                    const struct ph_flat_row *live)
{
    struct describing *d = ctx;
    const struct ph_flat_row *row = old != NULL ? old : live;
    enum ph_account_state state = PH_ACCOUNT_ADDRESS;
    struct ph_bytes name = {0};
    if (strcmp(table, "user") == 0) {
        return describe_user(d, old, live);
    }
    if (strcmp(table, "rrt") == 0) {
        describe_mapping(d, row, verb_of(old, live));
        return PH_OK;
    }
    const struct ph_record_kind *kind =
        ph_account_state_row_parse(row->at[1].bytes, &state, &name) ? ph_record_kind((int)state) : NULL;
    if (kind == NULL) {
        report(d, "unknown setting", text_of(d->run, row->at[1].bytes), verb_of(old, live));
    } else if (state == PH_RULE_HOLD) {
        describe_hold(d, name, verb_of(old, live));
    } else if (kind->is_rule) {
        describe_rule(d, state, name, verb_of(old, live));
    } else {
        return describe_state(d, kind, name, verb_of(old, live));
    }
    return PH_OK;
}

int ph_recovery_changes(struct ph_recovery_run *run)
{
    struct describing d = {run, PH_BUF(SIZE_MAX)};
    const struct ph_baseline_comparison comparison = {
        &run->baseline, &run->old, read_live_table, report, describe, live_address, &d};
    const int result = ph_baseline_compare(&comparison, run->err);
    ph_buf_wipe(&d.live_users);
    return result;
}
