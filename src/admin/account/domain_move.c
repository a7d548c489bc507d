/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every rule holds for both names while the users and addresses move, so neither the rename nor an interruption opens a gap.
 * A user, a group or an alias keeps its id, so nothing changes that refers to one.
 * The old domain keeps the rules that it owns as a whole, because it still receives mail and can get users again.
 */
#include "admin/account/domain_move.h"

#include "account/address.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/holds.h"
#include "account/listing.h"
#include "account/mapping/holders.h"
#include "admin/account/account_data.h"
#include "base/array.h"
#include "base/local.h"
#include "mailbox/owner.h"
#include "mailbox/user/quota.h"

static struct ph_bytes term_of(struct ph_bytes domain, struct ph_arena *arena)
{
    return ph_address_join(PH_BYTES(""), domain, arena);
}

/* Returns ADDRESS, which may be "@domain", with DOMAIN in place of its own. */
static struct ph_bytes in_domain(struct ph_bytes address, struct ph_bytes domain, struct ph_arena *arena)
{
    return ph_address_join(ph_bytes_first(address, address.len - ph_domain_of(address).len - 1), domain,
                           arena);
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

/* Replaces the old domain in *TERM. A HOLDER that is still there at the end had no user and no mapping, and was not renamed: it may
 * have only a route. An address of the directory stays. */
static int translate(const struct ph_domain_move *move, bool is_last, struct ph_bytes *term)
{
    const struct ph_rule_job *job = &move->job;
    struct ph_accounts *accounts = job->admin->accounts;
    if (ph_bytes_eq(*term, term_of(move->from, job->arena))) {
        *term = term_of(move->to, job->arena);
        return PH_OK;
    }
    const struct ph_bytes address =
        is_last && ph_term_is_holder(*term) ? ph_term_name(accounts, *term, job->arena) : PH_BYTES("");
    struct ph_bytes members = {0};
    if (!ph_bytes_eq(ph_domain_of(address), move->from)) {
        return PH_OK;
    }
    PH_TRY(ph_directory_targets(accounts, address, job->arena, &members, job->err));
    if (members.len > 0) {
        return PH_OK;
    }
    const struct ph_bytes moved = in_domain(address, move->to, job->arena);
    *term = ph_term_holder(ph_user_id(accounts, moved), job->arena);
    return ph_address_attach_to_user(accounts, moved, job->err);
}

/* Reports whether PART of STATE can name something of a local domain. The table of addresses does not move. */
static bool is_local(const struct ph_record_kind *kind, const struct ph_rule *state, enum ph_rule_part part)
{
    if (kind->is_rule) {
        const struct ph_rule_field *field = &ph_rule_type_of((enum ph_account_state)kind->id)->fields[part];
        return (field->forms & PH_FORM_FOREIGN) == 0 && (part != PH_RULE_VALUE || field->member != NULL);
    }
    return part == (kind->owner == PH_OWNER_RULE_KEY ? PH_RULE_KEY : PH_RULE_SUBJECT) &&
           (kind->owner != PH_OWNER_NAME || ph_bytes_starts(state->subject, PH_BYTES("@")));
}

/* An address that is not renamed keeps its route. */
static bool stays(const struct ph_domain_move *move, const struct ph_record_kind *kind,
                  const struct ph_rule *state)
{
    const enum ph_account_state id = (enum ph_account_state)kind->id;
    return ph_bytes_eq(ph_rule_owner(id, state), term_of(move->from, move->job.arena)) || id == PH_RULE_ROUTE;
}

static int move_state(const struct ph_domain_move *move, const struct ph_record_kind *kind,
                      struct ph_rule old, bool is_last)
{
    struct ph_rule moved = old;
    struct ph_bytes *const terms[PH_RULE_PARTS] = {&moved.subject, &moved.key, &moved.value};
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        PH_TRY(is_local(kind, &old, part) ? translate(move, is_last, terms[part]) : PH_OK);
    }
    const bool has_new_name = !ph_bytes_eq(moved.subject, old.subject) || !ph_bytes_eq(moved.key, old.key);
    if (!has_new_name && ph_bytes_eq(moved.value, old.value)) {
        return PH_OK;
    }
    PH_TRY(store(&move->job, kind, &moved));
    if (!has_new_name || !is_last) {
        return PH_OK;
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
    PH_TRY(ph_store_quota_limits_get(job->admin->db, PH_NO_ID, move->from, limits, job->err));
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
    for (struct ph_legal_hold *hold = ph_holds_of(job->admin->accounts, PH_NO_ID, job->arena); hold != NULL;
         hold = hold->next) {
        if (ph_bytes_eq(hold->origin, move->from)) {
            hold->origin = move->to;
            PH_TRY(ph_hold_add(job->admin->accounts, hold, job->err));
        }
    }
    return PH_OK;
}

/* ---- Mappings ---- */

struct mappings {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_mapping) list;
};

static void mappings_fini(struct mappings *mappings)
{
    ph_array_fini(&mappings->list);
}

static int keep_mapping(const struct ph_mapping *mapping, void *ctx)
{
    struct mappings *mappings = ctx;
    const struct ph_mapping copy = {ph_arena_bytes(mappings->arena, mapping->source),
                                    ph_arena_bytes(mappings->arena, mapping->target), mapping->type,
                                    ph_id_copy(mappings->arena, mapping->source_id)};
    if (mapping->type != PH_MAPPING_FORWARD) {
        ph_array_push(&mappings->list, copy);
    }
    return PH_OK;
}

/* Reads the aliases and groups that match SEARCH. */
static int read_mappings(const struct ph_domain_move *move, struct ph_mapping_search search,
                         struct mappings *mappings)
{
    mappings->arena = move->job.arena;
    return ph_mapping_search(move->job.admin->accounts, &search, keep_mapping, mappings, move->job.err);
}

/* Reports whether MAPPING is an alias to the same name in DOMAIN. */
static bool leads_to(const struct ph_domain_move *move, const struct ph_mapping *mapping,
                     struct ph_bytes domain)
{
    return mapping->type == PH_MAPPING_ALIAS &&
           ph_bytes_eq(mapping->target, in_domain(mapping->source, domain, move->job.arena));
}

int ph_domain_move_check(const struct ph_domain_move *move, size_t *out_count)
{
    const struct ph_rule_job *job = &move->job;
    PH_LOCAL(mappings_fini) struct mappings old = {0};
    PH_LOCAL(mappings_fini) struct mappings present = {0};
    json_auto_t *moving = json_object();
    PH_TRY(read_mappings(move, (struct ph_mapping_search){.from_domain = move->from}, &old));
    PH_TRY(read_mappings(move, (struct ph_mapping_search){.from_domain = move->to}, &present));
    *out_count = 0;
    for (size_t i = 0; i < old.list.count; i++) {
        if (!leads_to(move, &old.list.items[i], move->to)) {
            json_object_set_new_nocheck(moving, ph_arena_strdup(job->arena, old.list.items[i].source),
                                        json_true());
            ++*out_count;
        }
    }
    for (size_t i = 0; i < present.list.count; i++) {
        const struct ph_mapping *mapping = &present.list.items[i];
        const struct ph_bytes address = in_domain(mapping->source, move->from, job->arena);
        if (leads_to(move, mapping, move->from)) {
            continue;
        }
        const int result =
            json_object_getn(moving, (const char *)address.ptr, address.len) != NULL
                ? PH_OK
                : ph_user_check(job->admin->accounts, ph_user_id(job->admin->accounts, address), job->err);
        if (result != PH_ENOTFOUND) {
            PH_TRY(result);
            return ph_fail(job->err, PH_ECONFLICT,
                           "%.150s is a group or an alias of another address: remove that first",
                           ph_arena_strdup(job->arena, mapping->source));
        }
    }
    return PH_OK;
}

static int remove_mapping(const struct ph_domain_move *move, const struct ph_mapping *mapping)
{
    const int result = ph_mapping_remove(move->job.admin->accounts, mapping, move->job.err);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* A catch-all or a domain alias has no id. The new domain gets it, and the old domain becomes an alias of the new one. */
static int move_catch_all(const struct ph_domain_move *move, const struct ph_mapping *mapping)
{
    struct ph_accounts *accounts = move->job.admin->accounts;
    const struct ph_bytes to = term_of(move->to, move->job.arena);
    const struct ph_bytes target = ph_bytes_eq(mapping->target, mapping->source) ? to : mapping->target;
    PH_TRY(
        ph_bytes_eq(target, to)
            ? PH_OK
            : ph_mapping_store(accounts, &(struct ph_mapping){to, target, PH_MAPPING_ALIAS}, move->job.err));
    PH_TRY(ph_mapping_store(accounts, &(struct ph_mapping){mapping->source, to, PH_MAPPING_ALIAS},
                            move->job.err));
    return remove_mapping(move, mapping);
}

/* The catch-all comes last, and its targets are read again, because they may be among the renamed. */
static int move_addresses(const struct ph_domain_move *move)
{
    const struct ph_rule_job *job = &move->job;
    struct ph_accounts *accounts = job->admin->accounts;
    PH_LOCAL(mappings_fini) struct mappings old = {0};
    PH_TRY(read_mappings(move, (struct ph_mapping_search){.from_domain = move->from}, &old));
    for (size_t i = 0; i < old.list.count; i++) {
        const struct ph_mapping *mapping = &old.list.items[i];
        if (mapping->source.ptr[0] != '@' && !leads_to(move, mapping, move->to)) {
            const struct ph_bytes to = in_domain(mapping->source, move->to, job->arena);
            PH_TRY(ph_mappings_rename(accounts, mapping->source_id, to, true, job->err));
        }
    }
    if (old.list.count > 0) {
        ph_account_await_servers(job->admin, ph_real_us(job->admin->clock));
    }
    for (size_t i = 0; i < old.list.count; i++) {
        const struct ph_bytes source = old.list.items[i].source;
        PH_TRY(source.ptr[0] == '@' ? PH_OK
                                    : ph_mappings_forget_replaced(
                                          accounts, in_domain(source, move->to, job->arena), job->err));
    }
    old.list.count = 0;
    PH_TRY(ph_mapping_list(accounts, term_of(move->from, job->arena), keep_mapping, &old, job->err));
    for (size_t i = 0; i < old.list.count; i++) {
        PH_TRY(leads_to(move, &old.list.items[i], move->to) ? PH_OK
                                                            : move_catch_all(move, &old.list.items[i]));
    }
    return PH_OK;
}

/* The aliases of the old domain become aliases of the new one. */
static int redirect_domain_aliases(const struct ph_domain_move *move)
{
    const struct ph_rule_job *job = &move->job;
    const struct ph_bytes from = term_of(move->from, job->arena);
    const struct ph_bytes to = term_of(move->to, job->arena);

    PH_LOCAL(mappings_fini) struct mappings inbound = {0};
    PH_TRY(read_mappings(move, (struct ph_mapping_search){.to = from}, &inbound));
    for (size_t i = 0; i < inbound.list.count; i++) {
        const struct ph_mapping *mapping = &inbound.list.items[i];
        if (mapping->type != PH_MAPPING_ALIAS || !ph_bytes_eq(mapping->target, from)) {
            continue;
        }
        PH_TRY(ph_bytes_eq(mapping->source, to)
                   ? PH_OK
                   : ph_mapping_store(job->admin->accounts,
                                      &(struct ph_mapping){mapping->source, to, PH_MAPPING_ALIAS}, job->err));
        PH_TRY(remove_mapping(move, mapping));
    }
    return PH_OK;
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
    PH_TRY(move_addresses(move));
    PH_TRY(redirect_domain_aliases(move));
    ph_mailboxes_forget_all(job->admin->mailboxes);
    PH_TRY(await_servers(move, move_hold_origins(move)));
    PH_TRY(move_states(move, true));
    PH_TRY(note_rename(move, original));
    return ph_domain_move_forget(job->admin->accounts, move->from, job->err);
}
