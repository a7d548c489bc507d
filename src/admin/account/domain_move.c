/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every rule holds for both names while the users and addresses move, so neither the rename nor an interruption opens a gap.
 * The old domain keeps the rules that it owns as a whole, because it still receives mail and can get users again.
 */
#include "admin/account/domain_move.h"

#include "account/address.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/holds.h"
#include "account/user_move.h"
#include "admin/account/account_data.h"
#include "base/local.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/user/move.h"
#include "mailbox/user/quota.h"

static struct ph_bytes term_of(struct ph_bytes domain, struct ph_arena *arena)
{
    return ph_address_join(PH_BYTES(""), domain, arena);
}

/* ---- The record of an unfinished rename ---- */

struct ph_bytes ph_domain_moving_to(struct ph_accounts *accounts, struct ph_bytes from,
                                    struct ph_arena *arena)
{
    struct ph_bytes to = PH_BYTES("");
    (void)ph_account_state_get(ph_accounts_states(accounts), PH_DOMAIN_MOVING_TO, term_of(from, arena), arena,
                               &to);
    return to;
}

struct search {
    struct ph_arena arena;
    struct ph_bytes domain;
    struct ph_bytes from;
    struct ph_bytes to;
};

static void match_rename(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct search *search = ctx;
    if (ph_bytes_eq(ph_domain_of(name), search->domain) || ph_bytes_eq(value, search->domain)) {
        search->from = ph_arena_bytes(&search->arena, name);
        search->to = ph_arena_bytes(&search->arena, value);
    }
}

static bool find_rename(struct ph_accounts *accounts, struct ph_bytes domain, struct search *search)
{
    *search = (struct search){.domain = domain};
    ph_arena_init(&search->arena, 0);
    ph_account_state_each(ph_accounts_states(accounts), PH_DOMAIN_MOVING_TO, PH_BYTES(""), match_rename,
                          search);
    return search->from.len > 0;
}

int ph_domain_check_not_moving(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    struct search search;
    int result = PH_OK;
    if (find_rename(accounts, domain, &search)) {
        result = ph_fail(
            err, PH_EBUSY,
            "the domain is being renamed; if that was interrupted, run `posthouse domain rename %s %s`",
            ph_arena_strdup(&search.arena, ph_domain_of(search.from)),
            ph_arena_strdup(&search.arena, search.to));
    }
    ph_arena_fini(&search.arena);
    return result;
}

int ph_domain_move_forget(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    struct search search;
    const int result = find_rename(accounts, domain, &search)
                           ? ph_account_state_set(ph_accounts_states(accounts), PH_DOMAIN_MOVING_TO,
                                                  search.from, PH_BYTES(""), err)
                           : PH_OK;
    ph_arena_fini(&search.arena);
    return result;
}

int ph_domain_move_begin(const struct ph_domain_move *move)
{
    return ph_account_state_set(ph_accounts_states(move->job.admin->accounts), PH_DOMAIN_MOVING_TO,
                                term_of(move->from, move->job.arena), move->to, move->job.err);
}

/* ---- States and rules ---- */

/* A rule is read and stored as such, so that it keeps its author. Any other state is a rule whose key is the rest of its name. */
struct states {
    struct ph_arena *arena;
    struct ph_rule *first;
};

static void collect(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct states *states = ctx;
    const size_t tab = ph_bytes_find(name, '\t');
    name = ph_arena_bytes(states->arena, name);
    const struct ph_rule state = {ph_bytes_first(name, tab), ph_bytes_from(name, tab + 1),
                                  ph_arena_bytes(states->arena, value), states->first};
    states->first = ph_arena_copy(states->arena, &state, sizeof state);
}

static const struct ph_rule *list_states(const struct ph_rule_job *job, const struct ph_record_kind *kind)
{
    const enum ph_account_state id = (enum ph_account_state)kind->id;
    struct states states = {job->arena, NULL};
    if (kind->is_rule) {
        return ph_rules_of(job->admin->accounts, id, PH_BYTES(""), job->arena);
    }
    ph_account_state_each(ph_accounts_states(job->admin->accounts), id, PH_BYTES(""), collect, &states);
    return states.first;
}

static int store(const struct ph_rule_job *job, const struct ph_record_kind *kind,
                 const struct ph_rule *state)
{
    const enum ph_account_state id = (enum ph_account_state)kind->id;
    if (kind->is_rule) {
        return ph_rule_set(job->admin->accounts, id, state, job->err);
    }
    const char *name =
        ph_arena_printf(job->arena, "%s%s%s", ph_arena_strdup(job->arena, state->subject),
                        state->key.len > 0 ? "\t" : "", ph_arena_strdup(job->arena, state->key));
    return ph_account_state_set(ph_accounts_states(job->admin->accounts), id, ph_bytes_str(name),
                                state->value, job->err);
}

/* Replaces the old domain in *TERM. The key of an account never changes, and a group of the directory keeps its address. */
static int translate(const struct ph_domain_move *move, struct ph_bytes *term)
{
    const struct ph_rule_job *job = &move->job;
    if (ph_bytes_starts(*term, PH_BYTES("u:")) || !ph_bytes_eq(ph_domain_of(*term), move->from)) {
        return PH_OK;
    }
    const struct ph_bytes address = ph_term_name(job->admin->accounts, *term, job->arena);
    struct ph_bytes members = {0};
    if (address.ptr[0] != '@') {
        PH_TRY(ph_directory_targets(job->admin->accounts, address, job->arena, &members, job->err));
    }
    if (members.len == 0) {
        *term = ph_address_join(ph_bytes_first(*term, term->len - move->from.len - 1), move->to, job->arena);
    }
    return PH_OK;
}

/* Reports whether PART of STATE can name something of a local domain. A state of a user's name moves with the user. */
static bool is_local(const struct ph_record_kind *kind, const struct ph_rule *state, enum ph_rule_part part)
{
    if (kind->is_rule) {
        const struct ph_rule_field *field = &ph_rule_type_of((enum ph_account_state)kind->id)->fields[part];
        return (field->forms & PH_FORM_FOREIGN) == 0 && (part != PH_RULE_VALUE || field->member != NULL);
    }
    return part == (kind->owner == PH_OWNER_RULE_KEY ? PH_RULE_KEY : PH_RULE_SUBJECT) &&
           (kind->owner != PH_OWNER_NAME || ph_bytes_starts(state->subject, PH_BYTES("@")));
}

/* As after `user rename`, an old address keeps its route. */
static bool stays(const struct ph_domain_move *move, const struct ph_record_kind *kind,
                  const struct ph_rule *state)
{
    const enum ph_account_state id = (enum ph_account_state)kind->id;
    return ph_bytes_eq(ph_rule_owner(id, state), term_of(move->from, move->job.arena)) ||
           (kind->is_rule &&
            (ph_rule_type_of(id)->fields[PH_RULE_SUBJECT].events & PH_ACCOUNT_RENAME_FIRST) != 0);
}

/* A value, such as a journal's address, changes only in the last pass, when the new address exists. */
static int move_state(const struct ph_domain_move *move, const struct ph_record_kind *kind,
                      struct ph_rule old, bool is_last)
{
    struct ph_rule moved = old;
    struct ph_bytes *const terms[PH_RULE_PARTS] = {&moved.subject, &moved.key, &moved.value};
    for (unsigned part = 0; part < (is_last ? PH_RULE_PARTS : PH_RULE_VALUE); part++) {
        PH_TRY(is_local(kind, &old, part) ? translate(move, terms[part]) : PH_OK);
    }
    const bool has_new_name = !ph_bytes_eq(moved.subject, old.subject) || !ph_bytes_eq(moved.key, old.key);
    if (!has_new_name && ph_bytes_eq(moved.value, old.value)) {
        return PH_OK;
    }
    PH_TRY(store(&move->job, kind, &moved));
    if (!has_new_name) {
        return PH_OK;
    }
    if (!is_last) {
        /* A user who has moved can still post to a group that has not. */
        const bool has_both = !ph_bytes_eq(moved.subject, old.subject) && !ph_bytes_eq(moved.key, old.key);
        moved.subject = old.subject;
        return has_both ? store(&move->job, kind, &moved) : PH_OK;
    }
    const struct ph_bytes value = stays(move, kind, &old) ? moved.value : PH_BYTES("");
    const bool is_changed = !ph_bytes_eq(value, old.value);
    old.value = value;
    return is_changed ? store(&move->job, kind, &old) : PH_OK;
}

static bool moves_with_domain(const struct ph_record_kind *kind)
{
    const bool has_terms =
        kind->owner == PH_OWNER_NAME || kind->owner == PH_OWNER_SUBJECT || kind->owner == PH_OWNER_RULE_KEY;
    return ph_record_is_state(kind) && has_terms && (kind->effects & PH_STAYS_WITH_DOMAIN) == 0;
}

static int move_states(const struct ph_domain_move *move, bool is_last)
{
    PH_TRY(ph_account_learn_changes(move->job.admin, move->job.err));
    for (size_t i = 0; i < ph_record_kind_count; i++) {
        const struct ph_record_kind *kind = &ph_record_kinds[i];
        for (const struct ph_rule *state = moves_with_domain(kind) ? list_states(&move->job, kind) : NULL;
             state != NULL; state = state->next) {
            PH_TRY(move_state(move, kind, *state, is_last));
        }
    }
    return PH_OK;
}

/* ---- What is stored elsewhere ---- */

static int copy_quota(const struct ph_domain_move *move)
{
    const struct ph_rule_job *job = &move->job;
    const struct ph_access access = {.is_administrator = true};
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT] = {0};
    const struct ph_quota_limits *own = &limits[PH_QUOTA_DOMAIN];
    PH_TRY(ph_store_quota_limits_get(job->admin->db, term_of(move->from, job->arena), limits, job->err));
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        if (own->is_set[type]) {
            PH_TRY(ph_quota_set(job->admin->mailboxes, &access, PH_QUOTA_DOMAIN, move->to, type,
                                &own->max[type], job->err));
        }
    }
    return PH_OK;
}

/* An account that left the held domain earlier is released with the domain's hold, which it finds by the domain's name. */
static int move_hold_origins(const struct ph_domain_move *move)
{
    const struct ph_rule_job *job = &move->job;
    for (struct ph_legal_hold *hold = ph_holds_of(job->admin->accounts, PH_BYTES(""), job->arena);
         hold != NULL; hold = hold->next) {
        if (ph_bytes_eq(hold->origin, move->from)) {
            hold->origin = move->to;
            PH_TRY(ph_hold_add(job->admin->accounts, hold, job->err));
        }
    }
    return PH_OK;
}

static struct ph_bytes identifier_of(struct ph_bytes group, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, PH_ACL_GROUP "%s", ph_arena_strdup(arena, group)));
}

/* Every server must know the new group before an entry names it, or its negative rights would lapse. */
static int move_group_rights(const struct ph_domain_move *move, bool moves_entries)
{
    const struct ph_rule_job *job = &move->job;
    struct ph_mailboxes *mailboxes = job->admin->mailboxes;
    int result = PH_OK;
    for (const struct ph_membership *item = ph_granted_groups(mailboxes, job->arena);
         result == PH_OK && item != NULL; item = item->next) {
        struct ph_bytes group = item->group;
        result = translate(move, &group);
        if (result != PH_OK || ph_bytes_eq(group, item->group)) {
            continue;
        }
        if (moves_entries) {
            result = ph_shares_move_user(mailboxes, identifier_of(item->group, job->arena),
                                         identifier_of(group, job->arena), job->err);
        }
        result = result == PH_OK ? ph_granted_group_add(mailboxes, group, job->err) : result;
    }
    ph_mailboxes_forget_all(mailboxes);
    return result;
}

/* ---- The steps ---- */

static int await_servers(const struct ph_domain_move *move, int result)
{
    if (result == PH_OK) {
        ph_account_await_servers(move->job.admin, ph_real_us(move->job.admin->clock));
    }
    return result;
}

int ph_domain_move_prepare(const struct ph_domain_move *move)
{
    const int result = move_states(move, false);
    return await_servers(move, result == PH_OK ? copy_quota(move) : result);
}

static int note_rename(const struct ph_domain_move *move, const struct ph_domain_rename *original)
{
    const struct ph_admin *admin = move->job.admin;
    const struct ph_domain_rename rename = {move->from, move->to, ph_real_us(admin->clock),
                                            ph_domain_tenure_start_us(admin->accounts, move->from), NULL};
    return ph_domain_note_rename(ph_accounts_states(admin->accounts), original != NULL ? original : &rename,
                                 move->job.err);
}

int ph_domain_move_finish(const struct ph_domain_move *move, const struct ph_domain_rename *original)
{
    const struct ph_rule_job *job = &move->job;
    int result = ph_domain_copy_mappings(job->admin->accounts, move->from, move->to, job->err);
    result = await_servers(move, result == PH_OK ? move_group_rights(move, false) : result);
    result = result == PH_OK ? move_group_rights(move, true) : result;
    result = result == PH_OK ? ph_domain_switch_mappings(job->admin->accounts, move->from, move->to, job->err)
                             : result;
    PH_TRY(await_servers(move, result == PH_OK ? move_hold_origins(move) : result));
    PH_TRY(move_states(move, true));
    PH_TRY(note_rename(move, original));
    return ph_domain_move_forget(job->admin->accounts, move->from, job->err);
}
