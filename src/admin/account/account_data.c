/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/account_kind-private.h"

#include "account/holds.h"
#include "account/mapping/james_mappings.h"
#include "account/records.h"
#include "account/unclaimed.h"
#include "account/withdrawn.h"
#include "admin/account/account_authors.h"
#include "admin/account/interrupted.h"
#include "admin/account/last_state.h"
#include "admin/account/rule_types.h"
#include "auth/access.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"
#include "base/thread.h"
#include "mailbox/owner.h"
#include "store/account/created.h"
#include "store/account/mapping.h"
#include "store/account/user.h"

int ph_kind_put(struct ph_kind_run *run, json_t *value)
{
    json_decref(run->value);
    run->value = value;
    return PH_OK;
}

struct ph_bytes ph_kind_text(const json_t *value)
{
    return json_is_string(value) ? ph_bytes_of(json_string_value(value), json_string_length(value))
                                 : PH_BYTES("");
}

/* ---- The generic steps, for a state or a partition that an account owns ---- */

static bool get_state(const struct ph_kind_run *run, struct ph_bytes *out_value)
{
    return ph_account_state_get(ph_accounts_states(run->admin->accounts),
                                (enum ph_account_state)run->member.kind->id, run->user.text, run->arena,
                                out_value);
}

static int set_state(const struct ph_kind_run *run, struct ph_bytes value)
{
    return ph_account_state_set(ph_accounts_states(run->admin->accounts),
                                (enum ph_account_state)run->member.kind->id, run->user.text, value, run->err);
}

static int list_flag(struct ph_kind_run *run)
{
    struct ph_bytes value;
    return ph_kind_put(run, json_boolean(get_state(run, &value)));
}

static int remove_state(struct ph_kind_run *run)
{
    struct ph_bytes value;
    return get_state(run, &value) ? set_state(run, PH_BYTES("")) : PH_OK;
}

static int restore_flag(struct ph_kind_run *run, const json_t *value)
{
    return json_is_true(value) ? set_state(run, PH_BYTES("1")) : PH_OK;
}

static int remove_partition(struct ph_kind_run *run)
{
    ph_records_remove(&run->plan, (enum ph_record_id)run->member.kind->id, run->user);
    return PH_OK;
}

/* ---- Visiting the members ---- */

bool ph_account_next_member(size_t *at, struct ph_account_member *out_member)
{
    while (*at < ph_record_kind_count * PH_RULE_PARTS) {
        const struct ph_record_kind *kind = &ph_record_kinds[*at / PH_RULE_PARTS];
        const unsigned part = (unsigned)(*at % PH_RULE_PARTS);
        (*at)++;
        if (kind->is_rule) {
            const struct ph_rule_field *field =
                &ph_rule_type_of((enum ph_account_state)kind->id)->fields[part];
            *out_member = (struct ph_account_member){kind, part, field->member,
                                                     PH_ACCOUNT_SHOW | PH_ACCOUNT_REMOVE | field->events,
                                                     field->restore};
        } else {
            *out_member = (struct ph_account_member){kind, 0, part == 0 ? kind->name : NULL, kind->events,
                                                     kind->restore};
        }
        if (out_member->name != NULL && out_member->events != 0) {
            return true;
        }
    }
    return false;
}

static int lack_step(struct ph_kind_run *run)
{
    return ph_fail(run->err, PH_EBUG, "the kind %s has no step for this command", run->member.name);
}

static int lack_restore(struct ph_kind_run *run, const json_t *value)
{
    (void)value;
    return lack_step(run);
}

static struct ph_kind_steps steps_of(const struct ph_record_kind *kind)
{
    static const struct ph_kind_steps *const lists[] = {ph_login_steps, ph_mail_steps};
    static const struct ph_kind_steps of_state = {0, list_flag, remove_state, restore_flag};
    static const struct ph_kind_steps of_partition = {0, NULL, remove_partition, lack_restore};
    static const struct ph_kind_steps of_tables = {0, NULL, lack_step, lack_restore};
    struct ph_kind_steps own = {0};
    if (kind->is_rule) {
        return ph_rule_steps;
    }
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (const struct ph_kind_steps *steps = lists[i]; steps->id != 0; steps++) {
            own = steps->id == kind->id ? *steps : own;
        }
    }
    const struct ph_kind_steps *generic = ph_record_is_state(kind) ? &of_state : &of_partition;
    generic = kind->tables != NULL ? &of_tables : generic;
    own.list = own.list != NULL ? own.list : generic->list;
    own.remove = own.remove != NULL ? own.remove : generic->remove;
    own.restore = own.restore != NULL ? own.restore : generic->restore;
    return own;
}

/* Makes the next member that takes part in RUN the current one. */
static bool select_next(struct ph_kind_run *run, size_t *at, struct ph_kind_steps *out_steps)
{
    while (ph_account_next_member(at, &run->member)) {
        if ((run->member.events & run->event) != 0) {
            *out_steps = steps_of(run->member.kind);
            ph_plan_init(&run->plan, run->arena);
            return true;
        }
    }
    return false;
}

static struct ph_kind_run run_of(const struct ph_account_job *job, enum ph_account_event event)
{
    return (struct ph_kind_run){.admin = job->admin,
                                .event = event,
                                .access = {.is_administrator = true, .by = job->by},
                                .user = job->user,
                                .is_everywhere = job->is_everywhere,
                                .arena = job->arena,
                                .err = job->err};
}

static int apply_plan(struct ph_kind_run *run, int result)
{
    return result == PH_OK && run->plan.count > 0 ? ph_db_apply(run->admin->db, &run->plan, run->err)
                                                  : result;
}

/* Runs STEP for the current member. Mailboxes ask the other datacenters themselves, where they must. */
static int run_step(struct ph_kind_run *run, ph_kind_step *step)
{
    const bool was_everywhere = ph_db_set_everywhere(
        ph_db_reads_everywhere() || (run->is_everywhere && run->member.kind->id != PH_RECORD_MAILBOXES));
    const int result = apply_plan(run, step(run));
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}

static int list_members(struct ph_kind_run *run, json_t *out)
{
    struct ph_kind_steps steps;
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && out != NULL && select_next(run, &at, &steps);) {
        if (steps.list == NULL) {
            continue;
        }
        run->value = json_array();
        result = run_step(run, steps.list);
        if (run->event == PH_ACCOUNT_SHOW || json_array_size(run->value) > 0) {
            json_object_set(out, run->member.name, run->value);
        }
        json_decref(run->value);
    }
    return result;
}

int ph_account_show(const struct ph_account_job *job, json_t *out)
{
    struct ph_kind_run run = run_of(job, PH_ACCOUNT_SHOW);
    const int result = list_members(&run, out);
    ph_account_show_authors(job, out);
    return result;
}

int ph_account_show_kind(const struct ph_account_job *job, int kind, json_t **out_value)
{
    struct ph_kind_run run = run_of(job, PH_ACCOUNT_SHOW);
    run.member.kind = ph_record_kind(kind);
    run.value = json_array();
    const int result = steps_of(run.member.kind).list(&run);
    *out_value = run.value;
    return result;
}

int ph_account_restore_settings(const struct ph_account_job *job, const json_t *shown, json_t *out_skipped)
{
    struct ph_kind_run run = run_of(job, PH_ACCOUNT_SHOW);
    struct ph_kind_steps steps;
    run.value = out_skipped;
    for (size_t at = 0; select_next(&run, &at, &steps);) {
        const json_t *value = json_object_get(shown, run.member.name);
        if (run.member.restore == PH_RESTORE_SETTING && !run.member.kind->is_rule && value != NULL &&
            !json_is_null(value)) {
            PH_TRY(apply_plan(&run, steps.restore(&run, value)));
        }
    }
    return ph_account_restore_authors(job, shown);
}

int ph_account_clear(const struct ph_account_job *job, enum ph_account_event event, json_t *out)
{
    struct ph_kind_run run = run_of(job, event);
    struct ph_kind_steps steps;
    PH_LOCAL(ph_withdrawn_end_cause)
    const struct ph_withdrawal_cause outer = ph_withdrawn_begin_cause(
        (struct ph_withdrawal_cause){event == PH_ACCOUNT_REMOVE ? job->user : PH_NO_ID});
    /* The lists leave out what the new epoch has ended, so they come first. A failure of theirs does not prevent it. */
    const int listed = list_members(&run, out);
    if (event == PH_ACCOUNT_LOCKDOWN && !job->is_dry_run) {
        PH_TRY(ph_valid_after_set_now(job->admin->accounts, job->user, job->err));
    }
    PH_TRY(listed);
    for (size_t at = 0; !job->is_dry_run && select_next(&run, &at, &steps);) {
        PH_TRY(run_step(&run, steps.remove));
    }
    return PH_OK;
}

int ph_account_clear_kind(const struct ph_account_job *job, int kind)
{
    struct ph_kind_run run = run_of(job, PH_ACCOUNT_LOCKDOWN);
    run.member.kind = ph_record_kind(kind);
    ph_plan_init(&run.plan, run.arena);
    return run_step(&run, steps_of(run.member.kind).remove);
}

/* The id ends before the row goes, so that no interruption leaves it to the next holder. In a keyspace shared with James, that holder
 * gets the same id, so nothing can outlive the account there. */
static int remove_account(const struct ph_account_job *job, json_t *out, bool is_repeat)
{
    struct ph_accounts *accounts = job->admin->accounts;
    const bool is_reused = ph_accounts_is_shared_with_james(accounts);
    struct ph_account_job everywhere = *job;
    everywhere.is_everywhere = !job->is_dry_run;
    PH_TRY(job->is_dry_run || is_repeat ? PH_OK : ph_last_state_note(job));
    PH_TRY(ph_account_clear(&everywhere, PH_ACCOUNT_REMOVE, out));
    if (job->is_dry_run) {
        return PH_OK;
    }
    PH_TRY(is_reused ? ph_account_clear_kind(&everywhere, PH_RECORD_OIDC_SUBJECT) : PH_OK);
    PH_LOCAL(ph_withdrawn_end_cause)
    const struct ph_withdrawal_cause outer =
        ph_withdrawn_begin_cause((struct ph_withdrawal_cause){job->user});
    const struct ph_granted user = {PH_RECORD_USER, ph_user_name(accounts, job->user)};
    PH_TRY(ph_user_is_current(accounts, job->user) ? ph_withdrawn_note(accounts, &user, job->err) : PH_OK);
    PH_TRY(ph_id_retire(accounts, job->user, job->err));
    const int result = ph_user_remove(accounts, job->user, job->err);
    ph_auth_forget(job->admin->auth, job->user);
    PH_TRY(result == PH_ENOTFOUND && is_repeat ? PH_OK : result);
    PH_TRY(ph_access_end_sessions(job->admin->auth, job->user, PH_SESSIONS_ALL, job->err));
    PH_TRY(is_reused ? ph_account_clear_kind(job, PH_ACCOUNT_VALID_AFTER) : PH_OK);
    PH_TRY(is_reused ? ph_account_clear_kind(job, PH_ACCOUNT_EPOCH) : PH_OK);
    PH_TRY(ph_account_clear(job, PH_ACCOUNT_PURGE, NULL));
    ph_mailboxes_forget_user(job->admin->mailboxes, job->user);
    return PH_OK;
}

/* In a cluster, the state REMOVING turns new mail away, and lets a server complete the removal. */
int ph_account_remove(const struct ph_account_job *job, json_t *out)
{
    struct ph_account_states *states = ph_accounts_states(job->admin->accounts);
    if (job->is_dry_run || !ph_mailboxes_caps(job->admin->mailboxes)->has_catalog) {
        return remove_account(job, out, false);
    }
    const bool is_repeat = ph_account_state_get(states, PH_ACCOUNT_REMOVING, job->user.text, NULL, NULL);
    PH_TRY(is_repeat ? PH_OK : ph_store_user_check(job->admin->db, job->user, job->err));
    PH_TRY(ph_account_state_set(states, PH_ACCOUNT_REMOVING, job->user.text, PH_BYTES("1"), job->err));
    int result = remove_account(job, out, is_repeat);
    /* A hold that was placed during the removal makes a step fail, and ends it. */
    struct ph_error hold = {0};
    if (result != PH_OK &&
        ph_holds_check_free_everywhere(job->admin->accounts, job->user, &hold) == PH_EDENIED) {
        result = ph_fail(job->err, PH_EDENIED, "the removal was abandoned partway: %.200s", hold.text);
    }
    if (result == PH_OK || result == PH_EDENIED) {
        const int cleared = ph_account_state_set(states, PH_ACCOUNT_REMOVING, job->user.text, PH_BYTES(""),
                                                 result == PH_OK ? job->err : NULL);
        return result == PH_OK ? cleared : result;
    }
    const struct ph_error cause = *job->err;
    return ph_fail(job->err, result,
                   "the removal is incomplete; a server will complete it, or repeat the command: %.160s",
                   cause.text);
}

int ph_account_learn_changes(const struct ph_admin *admin, struct ph_error *err)
{
    return ph_mailboxes_caps(admin->mailboxes)->sees_all_changes
               ? PH_OK
               : ph_account_states_poll(ph_accounts_states(admin->accounts), err);
}

void ph_account_await_servers(const struct ph_admin *admin, uint64_t since_us)
{
    enum { WAIT_US = (PH_ACCOUNT_FRESH_MS + 500) * 1000 };
    const uint64_t now_us = ph_real_us(admin->clock);
    const uint64_t passed_us = now_us > since_us ? now_us - since_us : 0;
    if (passed_us < WAIT_US && !ph_mailboxes_caps(admin->mailboxes)->sees_all_changes) {
        ph_pool_blocking_begin();
        ph_sleep_us(WAIT_US - passed_us);
        ph_pool_blocking_end();
    }
}

bool ph_account_has_ended(const struct ph_admin *admin, struct ph_id id)
{
    struct ph_account_states *states = ph_accounts_states(admin->accounts);
    return ph_id_has_ended(states, id) &&
           !ph_account_state_get(states, PH_ACCOUNT_REMOVING, id.text, NULL, NULL);
}

/* A row remains after an interrupted removal, or after a late change of the password. In a cluster, the first has the state REMOVING,
 * and the second has no time of creation. Any other row is that of an account whose address was overwritten during a link failure. */
int ph_account_purge(const struct ph_account_job *job)
{
    struct ph_db *db = job->admin->db;
    int64_t created_us = 0;
    const int found = ph_db_traits(db)->is_local
                          ? ph_store_user_check(db, job->user, job->err)
                          : ph_store_user_created(db, job->user, &created_us, job->err);
    if (found == PH_OK && created_us != 0) {
        return ph_interrupted_set_aside(job, ph_user_name(job->admin->accounts, job->user), job->user);
    }
    PH_TRY(found == PH_ENOTFOUND ? PH_OK : found);
    if (found == PH_OK || !ph_db_traits(db)->is_local) { /* a server that lags can still add a setting */
        PH_TRY(ph_account_clear(job, PH_ACCOUNT_REMOVE, NULL));
    }
    PH_TRY(found == PH_OK ? ph_user_remove(job->admin->accounts, job->user, job->err) : PH_OK);
    return ph_account_clear(job, PH_ACCOUNT_PURGE, NULL);
}

static int stop_at_mapping(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    (void)row;
    (void)arena;
    (void)ctx;
    return 1;
}

/* A restore gives an address an older id, and then adds the user. Ends that id if ROW shows it, and nothing holds it. */
static int retire_unfinished_restore(const struct ph_account_job *job, struct ph_address_row row)
{
    struct ph_accounts *accounts = job->admin->accounts;
    if (ph_id_made_us(row.id) >= ph_id_made_us(row.previous) ||
        ph_account_state_has_subject(ph_accounts_states(accounts), PH_RULE_ROUTE,
                                     ph_term_holder(row.id, job->arena), PH_BYTES(""))) {
        return PH_OK;
    }
    const bool was_everywhere = ph_db_set_everywhere(true);
    int result = ph_store_user_check(job->admin->db, row.id, job->err);
    if (result == PH_ENOTFOUND) {
        result = ph_store_mapping_each(job->admin->db, row.id.text, stop_at_mapping, NULL, job->err);
        result = result == PH_OK ? ph_id_retire(accounts, row.id, job->err) : result;
    }
    (void)ph_db_set_everywhere(was_everywhere);
    return result == 1 ? PH_OK : result;
}

/* A server that has not learned of the new id would still resolve the address to the previous one. */
int ph_account_prepare_name(const struct ph_account_job *job, struct ph_bytes address)
{
    struct ph_accounts *accounts = job->admin->accounts;
    struct ph_account_states *states = ph_accounts_states(accounts);
    /* Another server may have removed the user less than a poll ago. */
    PH_TRY(ph_account_learn_changes(job->admin, job->err));
    struct ph_address_row row = ph_address_row(states, address);
    if (job->is_dry_run || !ph_id_is_set(row.previous) || ph_accounts_is_shared_with_james(accounts)) {
        return PH_OK;
    }
    const int found = ph_store_user_check(job->admin->db, row.id, job->err);
    if (found != PH_ENOTFOUND) {
        return found;
    }
    PH_TRY(retire_unfinished_restore(job, row));
    /* Two servers can end one alias at the same time. */
    do {
        row = ph_address_row(states, address);
        ph_account_await_servers(job->admin, row.since_us);
        PH_TRY(ph_account_learn_changes(job->admin, job->err));
    } while (!ph_id_eq(row.id, ph_id_of(states, address)));
    if (ph_account_has_ended(job->admin, row.previous)) {
        struct ph_error ignored = {0}; /* what stays leads nowhere, and `check` finds it */
        (void)!ph_account_purge(
            &(struct ph_account_job){job->admin, job->by, row.previous, job->arena, &ignored});
    }
    return PH_OK;
}
