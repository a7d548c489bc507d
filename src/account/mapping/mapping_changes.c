/* SPDX-License-Identifier: Apache-2.0 */
/* Adds and removes mappings. An address is either a user, or an alias or a group. A forward belongs to a user. */
#include "account/mapping/mappings-private.h"

#include "account/account_state.h"
#include "account/address.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/epoch.h"
#include "account/listing.h"
#include "account/mapping/alias_target.h"
#include "account/mapping/groups.h"
#include "account/mapping/holders.h"
#include "account/mapping/james_mappings.h"
#include "account/mapping/planned.h"
#include "account/mapping/references.h"
#include "account/user_name.h"
#include "base/hash.h"
#include "base/local.h"
#include "base/text/spelling.h"

/* ---- Adding ---- */

static int has_forward(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                       bool *out_has_forward, struct ph_error *err)
{
    struct ph_bytes rest;
    struct ph_mapping mapping = {.source = source};
    *out_has_forward = false;
    int result = ph_accounts_read_mappings(accounts, source, arena, &rest, err);
    while (result == PH_OK && ph_mapping_next(accounts, &rest, arena, &mapping)) {
        *out_has_forward = *out_has_forward || mapping.type == PH_MAPPING_FORWARD;
    }
    return result;
}

static bool is_planned(const struct ph_planned_names *planned, struct ph_bytes name)
{
    return planned != NULL && planned->has(planned->ctx, name);
}

static int check_source(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                        const struct ph_planned_names *planned, struct ph_error *err)
{
    struct ph_bytes source = mapping->source;
    struct ph_bytes local;
    struct ph_bytes domain;
    (void)ph_address_split(source, &local, &domain);
    if (ph_accounts_is_reserved(source)) {
        return ph_fail(err, PH_EINVALID, "write a catch-all address as @domain");
    }
    if (local.len == 0 && mapping->type != PH_MAPPING_ALIAS) {
        return ph_fail(err, PH_EINVALID, "a catch-all address must be an alias");
    }
    int result = is_planned(planned, domain) ? PH_OK : ph_accounts_check_domain(accounts, domain, err);
    if (result != PH_OK || local.len == 0) {
        return result;
    }
    result = is_planned(planned, source)
                 ? PH_OK
                 : ph_accounts_check_user(accounts, ph_user_id(accounts, source), err);
    if (mapping->type == PH_MAPPING_FORWARD) {
        return result;
    }
    if (result == PH_OK) {
        return ph_fail(err, PH_ECONFLICT, "%.*s is a user: use a forward instead", (int)source.len,
                       (const char *)source.ptr);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int check_following(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                           struct ph_error *err)
{
    if (!ph_bytes_eq(mapping->target, ph_mapping_domain_part(mapping->source))) {
        return ph_fail(err, PH_EINVALID,
                       "a group can follow only its own domain: add a group of the other domain as a member");
    }
    if (accounts->directory != NULL || accounts->is_shared_with_james) {
        return ph_fail(
            err, PH_EINVALID,
            "a group cannot follow a domain with an LDAP directory, or in a keyspace shared with James");
    }
    return PH_OK;
}

static int check_target(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                        const struct ph_planned_names *planned, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    if (ph_mapping_discards(mapping)) {
        return mapping->type == PH_MAPPING_ALIAS && !accounts->is_shared_with_james
                   ? PH_OK
                   : ph_fail(err, PH_EINVALID,
                             "only an alias can discard its mail, and not in a keyspace shared with James");
    }
    if (mapping->type == PH_MAPPING_GROUP && ph_mapping_is_domain(mapping->target)) {
        return check_following(accounts, mapping, err);
    }
    (void)ph_address_split(mapping->target, &local, &domain);
    if (ph_mapping_is_domain(mapping->target) && !ph_mapping_is_domain(mapping->source)) {
        return ph_fail(err, PH_EINVALID,
                       "only a domain can be mapped to a domain; for all its users, use --type group");
    }
    int result = is_planned(planned, domain) ? PH_OK : ph_accounts_check_domain(accounts, domain, err);
    if (result == PH_ENOTFOUND) {
        const bool is_address = !ph_mapping_is_domain(mapping->target);
        return is_address && accounts->options.can_send
                   ? PH_OK
                   : ph_fail(err, PH_EDENIED, "%.*s is not a local address or domain%s",
                             (int)mapping->target.len, (const char *)mapping->target.ptr,
                             is_address ? "; to forward to outside addresses, set outbound.mode" : "");
    }
    if (result == PH_OK && ph_bytes_eq(mapping->source, mapping->target)) {
        bool keeps_a_copy =
            mapping->type == PH_MAPPING_FORWARD && planned != NULL && planned->has_other_target;
        if (mapping->type == PH_MAPPING_FORWARD && !keeps_a_copy) {
            result = has_forward(accounts, mapping->source, arena, &keeps_a_copy, err);
        }
        if (result == PH_OK && !keeps_a_copy) {
            result = ph_fail(
                err, PH_EINVALID, "%.*s cannot be mapped only to itself%s", (int)mapping->source.len,
                (const char *)mapping->source.ptr,
                mapping->type == PH_MAPPING_FORWARD ? ": to keep a copy, add the other target first" : "");
        }
    }
    return result;
}

int ph_mapping_check_count(struct ph_bytes source, size_t count, struct ph_error *err)
{
    return count < PH_MAPPING_TARGETS_MAX
               ? PH_OK
               : ph_fail(err, PH_ELIMIT,
                         "%.*s has reached the limit of %d members: remove one, or use nested groups",
                         (int)source.len, (const char *)source.ptr, PH_MAPPING_TARGETS_MAX);
}

/* What is stored for the source of a new mapping. */
struct census {
    bool has_duplicate;
    bool is_hollow; /* it has rows, but none that leads anywhere */
};

/* Refuses a new target of a source that is full. Concurrent additions may pass the limit, which delivery tolerates.
 * Counting reads every target. To keep a series of additions linear, a count also covers the next ones to the same source: an eighth of
 * its size, as far as they fit. The allowance has the source's hash in its upper half, and that number in its lower half. */
static int check_capacity(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                          struct ph_arena *arena, struct census *census, struct ph_error *err)
{
    const uint64_t tag = (uint64_t)ph_hash_bytes(mapping->source) << 32;
    uint_fast64_t allowance = atomic_load(&accounts->mapping_allowance);
    if (allowance > tag && allowance - tag < PH_MAPPING_TARGETS_MAX &&

        atomic_compare_exchange_strong(&accounts->mapping_allowance, &allowance, allowance - 1)) {
        return PH_OK;
    }
    struct ph_bytes rest;
    struct ph_mapping stored = {.source = mapping->source};
    unsigned count = 0;
    PH_TRY(ph_accounts_read_mappings(accounts, mapping->source, arena, &rest, err));
    census->is_hollow = rest.len > 0;
    while (ph_mapping_next(accounts, &rest, arena, &stored)) {
        census->is_hollow = false;
        if (stored.type == mapping->type && ph_bytes_eq(stored.target, mapping->target)) {
            census->has_duplicate = true;
            return PH_OK;
        }
        count++;
    }
    PH_TRY(ph_mapping_check_count(mapping->source, count, err));
    const unsigned room = PH_MAPPING_TARGETS_MAX - count - 1;
    atomic_store(&accounts->mapping_allowance, tag + (count / 8 < room ? count / 8 : room));
    return PH_OK;
}

static int canonical_mapping(const struct ph_mapping *mapping, struct ph_arena *arena, struct ph_mapping *out,
                             struct ph_error *err)
{
    *out = (struct ph_mapping){.type = mapping->type};
    int result = ph_mapping_canonical_name(mapping->source, arena, &out->source, err);
    out->target = mapping->target;
    if (result != PH_OK || ph_mapping_discards(mapping)) {
        return result;
    }
    /* A valid address may start with "|" or "/" too. */
    result = ph_mapping_canonical_name(mapping->target, arena, &out->target, err);
    const char *reason = result == PH_EINVALID ? ph_alias_target_unsupported(mapping->target) : NULL;
    return reason == NULL ? result : ph_fail(err, result, "%s", reason);
}

/* An id that is set takes the place of its address. Its target keeps a subaddress. In a keyspace shared with James, a user without a
 * domain has the mappings of their address. */
static struct ph_mapping with_addresses(struct ph_accounts *accounts, const struct ph_mapping *given,
                                        struct ph_arena *arena)
{
    struct ph_mapping mapping = *given;
    const bool is_shared = accounts->is_shared_with_james;
    if (ph_id_is_set(given->source_id) && (!is_shared || given->source.len == 0)) {
        mapping.source = ph_user_address(accounts, given->source_id, arena);
    }
    if (ph_id_is_set(given->target_id) && (!is_shared || given->target.len == 0)) {
        const struct ph_bytes address = ph_user_address(accounts, given->target_id, arena);
        const struct ph_bytes base =
            ph_address_base(given->target, accounts->options.subaddress_separator, arena);
        mapping.target = ph_bytes_eq(base, address) ? given->target : address;
    }
    mapping.source_id = is_shared ? PH_NO_ID : mapping.source_id;
    mapping.target_id = is_shared ? PH_NO_ID : mapping.target_id;
    return mapping;
}

/* Gives CANONICAL the ids of GIVEN, and its source one in any case. */
static void take_ids(struct ph_accounts *accounts, const struct ph_mapping *given,
                     struct ph_mapping *canonical)
{
    canonical->source_id =
        ph_id_is_set(given->source_id) ? given->source_id : ph_user_id(accounts, canonical->source);
    canonical->target_id = given->target_id;
}

/* PH_ECONFLICT or PH_ENOTFOUND: that is done already. */
static int apply(struct ph_accounts *accounts, struct ph_id source, struct ph_bytes text, bool is_present,
                 struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    const struct ph_mapping_row row = ph_mapping_row_of(source, text);
    if (!is_present && ph_mapping_is_forward_text(text)) {
        PH_TRY(ph_epoch_withdraw(accounts->states, source, PH_RECORD_FORWARDS, text, err));
    }
    ph_plan_init(&plan, &arena);
    (is_present ? ph_store_mapping_add : ph_store_mapping_remove)(&plan, &row);
    ph_account_announce_with(accounts->states, &plan, PH_ACCOUNT_MAPPINGS_CHANGED, source.text);
    const int result = ph_db_apply(accounts->db, &plan, err);
    ph_name_cache_drop(accounts->names, PH_NAME_MAPPINGS, source.text);
    return result;
}

int ph_mapping_set_row(struct ph_accounts *accounts, struct ph_id source, struct ph_bytes text,
                       bool is_present, struct ph_error *err)
{
    const int result = apply(accounts, source, text, is_present, err);
    return result == (is_present ? PH_ECONFLICT : PH_ENOTFOUND) ? PH_OK : result;
}

int ph_mapping_replicate(struct ph_accounts *accounts, struct ph_id source, struct ph_error *err)
{
    const struct ph_mapping_row row = ph_mapping_row_of(source, PH_BYTES(""));
    struct ph_value params[2];
    const struct ph_db_read read = ph_store_mapping_read(row.user, row.domain, params);
    return ph_db_may_lag(accounts->db) ? ph_db_replicate(accounts->db, &read, 1, err) : PH_OK;
}

static bool is_catch_all(const struct ph_mapping *mapping)
{
    return ph_mapping_is_domain(mapping->source) && !ph_mapping_is_domain(mapping->target);
}

/* Makes sure that a new mapping has the same effect in James. */
static int prepare_for_james(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                             struct ph_bytes text, struct ph_arena *arena, struct ph_error *err)
{
    const int result = ph_james_check_loop(accounts, mapping, text, arena, err);
    return result == PH_OK && is_catch_all(mapping)
               ? ph_james_exempt_users(accounts, ph_bytes_from(mapping->source, 1), true, err)
               : result;
}

/* Removes the exemptions of users once the domain SOURCE has no catch-all left. */
static int remove_exemptions(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                             struct ph_error *err)
{
    struct ph_bytes rest;
    struct ph_mapping mapping = {.source = source};
    const int result = ph_accounts_read_mappings(accounts, source, arena, &rest, err);
    while (result == PH_OK && ph_mapping_next(accounts, &rest, arena, &mapping)) {
        if (is_catch_all(&mapping)) {
            return PH_OK;
        }
    }
    return result == PH_OK ? ph_james_exempt_users(accounts, ph_bytes_from(source, 1), false, err) : result;
}

int ph_mapping_respell(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_arena *arena,
                       struct ph_mapping *out_stored, struct ph_error *err)
{
    int result = canonical_mapping(mapping, arena, out_stored, err);
    result = result == PH_OK ? ph_address_respell(accounts, &out_stored->source, arena, err) : result;
    return result == PH_OK ? ph_address_respell(accounts, &out_stored->target, arena, err) : result;
}

static int check_new(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_arena *arena,
                     struct ph_mapping *out_canonical, struct census *census, struct ph_error *err)
{
    int result = ph_mapping_respell(accounts, mapping, arena, out_canonical, err);
    if (result == PH_OK) {
        result = check_source(accounts, out_canonical, NULL, err);
    }
    if (result == PH_OK) {
        result = check_target(accounts, out_canonical, NULL, arena, err);
    }
    if (result == PH_OK) {
        result = check_capacity(accounts, out_canonical, arena, census, err);
    }
    return result;
}

int ph_mapping_check(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_mapping given = with_addresses(accounts, mapping, &arena);
    struct ph_mapping canonical;
    return check_new(accounts, &given, &arena, &canonical, &(struct census){0}, err);
}

int ph_mapping_canonical(const struct ph_mapping *mapping, struct ph_arena *arena,
                         struct ph_mapping *out_canonical, struct ph_error *err)
{
    return canonical_mapping(mapping, arena, out_canonical, err);
}

int ph_mapping_check_planned(struct ph_accounts *accounts, const struct ph_mapping *canonical,
                             const struct ph_planned_names *planned, struct ph_arena *arena,
                             struct ph_error *err)
{
    const int result = check_source(accounts, canonical, planned, err);
    return result == PH_OK ? check_target(accounts, canonical, planned, arena, err) : result;
}

/* Settles which entry of the directory has ADDRESS, because a mapping follows the account. */
static void settle(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena)
{
    const struct ph_bytes base = ph_address_base(address, accounts->options.subaddress_separator, arena);
    struct ph_id user;
    if (accounts->directory != NULL && ph_user_find(accounts, address, arena, &user, NULL) == PH_ENOTFOUND &&
        !ph_bytes_eq(base, address)) {
        (void)!ph_user_find(accounts, base, arena, &user, NULL);
    }
}

/* An alias or a group can lose its last target unnoticed, if that ends in another datacenter or with its user. */
static int retire_if_vacant(struct ph_accounts *accounts, struct ph_id source, struct ph_error *err)
{
    bool is_vacant = false;
    PH_TRY(ph_mapping_is_vacant(accounts, source, &is_vacant, err));
    return is_vacant ? ph_mappings_retire(accounts, source, err) : PH_OK;
}

static int refuse_duplicate(struct ph_error *err)
{
    return ph_fail(err, PH_ECONFLICT, "the mapping already exists");
}

int ph_mapping_add(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_mapping given = with_addresses(accounts, mapping, &arena);
    struct ph_mapping canonical;
    struct census census = {0};
    struct ph_bytes text = {0};
    settle(accounts, given.target, &arena);
    if (given.type == PH_MAPPING_FORWARD ||
        !ph_bytes_eq(ph_address_base(given.source, accounts->options.subaddress_separator, &arena),
                     given.source)) {
        settle(accounts, given.source, &arena);
    }
    const uint64_t mark = ph_account_states_mark(accounts->states);
    PH_TRY(check_new(accounts, &given, &arena, &canonical, &census, err));
    if (census.has_duplicate) {
        return refuse_duplicate(err);
    }
    if (census.is_hollow && !ph_id_is_set(given.source_id)) {
        PH_TRY(retire_if_vacant(accounts, ph_user_id(accounts, canonical.source), err));
    }
    take_ids(accounts, &given, &canonical);
    if (given.type == PH_MAPPING_FORWARD &&
        ph_account_state_is_newer(accounts->states, PH_ACCOUNT_ADDRESS, canonical.source, mark)) {
        return ph_fail(err, PH_EBUSY, "%.*s changed hands during the command: try again",
                       (int)canonical.source.len, (const char *)canonical.source.ptr);
    }
    PH_TRY(ph_mapping_format(accounts, &canonical, &arena, &text, err));
    PH_TRY(accounts->is_shared_with_james ? prepare_for_james(accounts, &canonical, text, &arena, err)
                                          : ph_mapping_attach(accounts, &canonical, err));
    const bool was_held = ph_mapping_awaits_review(accounts, canonical.source, text);
    if (was_held && !mapping->is_copy) {
        PH_TRY(ph_epoch_approve(accounts->states, canonical.source_id, PH_RECORD_FORWARDS, text, err));
    }
    const int result = apply(accounts, canonical.source_id, text, true, err);
    return result != PH_ECONFLICT ? result : was_held ? PH_OK : refuse_duplicate(err);
}

int ph_mapping_store(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_mapping given = with_addresses(accounts, mapping, &arena);
    struct ph_mapping canonical;
    struct ph_bytes text = {0};
    PH_TRY(canonical_mapping(&given, &arena, &canonical, err));
    take_ids(accounts, &given, &canonical);
    PH_TRY(ph_mapping_format(accounts, &canonical, &arena, &text, err));
    return ph_mapping_set_row(accounts, canonical.source_id, text, true, err);
}

/* ---- Removing ---- */

/* Reads the rows of a source from the store, no further than necessary, so that a series of removals stays linear. */
struct survey {
    struct ph_accounts *accounts;
    struct ph_arena *arena;
    struct ph_mapping wanted; /* canonical; its target may be empty */
    bool needs_text;
    struct ph_bytes text; /* the stored form of WANTED, once it is found */
    bool has_other;
};

/* A stored target may be spelled as it was typed, as in a store that came from James. */
static bool is_same(const struct survey *survey, const struct ph_mapping *stored)
{
    const struct ph_mapping *wanted = &survey->wanted;
    struct ph_bytes target;
    if (stored->type != wanted->type || wanted->target.len == 0 ||
        (ph_id_is_set(wanted->target_id) && !ph_id_eq(wanted->target_id, stored->target_id))) {
        return false;
    }
    if (ph_mapping_canonical_name(stored->target, survey->arena, &target, NULL) != PH_OK) {
        return ph_bytes_eq(stored->target, wanted->target);
    }
    const struct ph_spellings spellings = ph_address_spellings(wanted->target, survey->arena);
    for (unsigned i = 0; i < spellings.count; i++) {
        if (ph_bytes_eq(spellings.list[i], target)) {
            return true;
        }
    }
    return false;
}

static int survey_row(struct ph_bytes text, void *ctx)
{
    struct survey *survey = ctx;
    struct ph_mapping stored = survey->wanted;
    const bool is_ours = ph_mapping_parse(survey->accounts, text, survey->arena, &stored);
    if (is_ours && survey->text.len == 0 && is_same(survey, &stored)) {
        survey->text = ph_arena_bytes(survey->arena, text);
    } else if (!is_ours || stored.target.len > 0 ||
               !ph_id_has_ended(survey->accounts->states, stored.target_id)) {
        survey->has_other = true;
    }
    return survey->has_other && (survey->text.len > 0 || !survey->needs_text) ? 1 : 0;
}

static int run_survey(struct survey *survey, struct ph_error *err)
{
    const struct ph_mapping_row row = ph_mapping_row_of(survey->wanted.source_id, PH_BYTES(""));
    const int result =
        ph_store_mapping_get(survey->accounts->db, row.user, row.domain, survey_row, survey, err);
    return result > 0 ? PH_OK : result;
}

/* Another datacenter may just have added a target. While it does not respond, what this one has must do. */
static int survey_before_ending(struct survey *survey, struct ph_error *err)
{
    PH_TRY(run_survey(survey, err));
    if (survey->has_other || survey->wanted.type == PH_MAPPING_FORWARD ||
        !ph_db_may_lag(survey->accounts->db) ||
        ph_mapping_replicate(survey->accounts, survey->wanted.source_id, &(struct ph_error){0}) != PH_OK) {
        return PH_OK;
    }
    survey->text = PH_BYTES("");
    return run_survey(survey, err);
}

/* Reports whether the id of SOURCE must outlast its stored mappings. */
static int has_other_holder(struct ph_accounts *accounts, const struct ph_mapping *source,
                            struct ph_arena *arena, bool *out_is_held, struct ph_error *err)
{
    struct ph_bytes members = {0};
    struct ph_id user;
    *out_is_held = true;
    if (ph_mapping_is_domain(source->source) || !ph_user_is_current(accounts, source->source_id)) {
        return PH_OK;
    }
    const int result = ph_user_of_address(accounts, source->source, &user, err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    PH_TRY(ph_directory_targets(accounts, source->source, arena, &members, err));
    *out_is_held = members.len > 0;
    return PH_OK;
}

int ph_mapping_is_vacant(struct ph_accounts *accounts, struct ph_id source, bool *out_is_vacant,
                         struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct survey survey = {accounts, &arena};
    bool is_held = true;
    (void)ph_mapping_set_source(accounts, source, &survey.wanted);
    PH_TRY(survey_before_ending(&survey, err));
    PH_TRY(survey.has_other ? PH_OK : has_other_holder(accounts, &survey.wanted, &arena, &is_held, err));
    *out_is_vacant = !is_held;
    return PH_OK;
}

static int remove_one_of_several(struct survey *survey, struct ph_error *err)
{
    struct ph_mapping mapping = survey->wanted;
    struct ph_bytes usual = {0};
    if (survey->text.len == 0) {
        PH_TRY(ph_mapping_format(survey->accounts, &mapping, survey->arena, &usual, err));
        const int result = apply(survey->accounts, mapping.source_id, usual, false, err);
        if (result != PH_ENOTFOUND) {
            return result;
        }
        survey->needs_text = true;
        PH_TRY(run_survey(survey, err));
    }
    return survey->text.len == 0 ? PH_ENOTFOUND
                                 : apply(survey->accounts, mapping.source_id, survey->text, false, err);
}

/* The id ends before its last row goes, so that an interruption leaves no rights to the next group of that name. If two removals run
 * concurrently, each may see the other's row, so they recheck afterwards. */
static int remove_mapping(struct survey *survey, struct ph_error *err)
{
    struct ph_accounts *accounts = survey->accounts;
    const struct ph_id source = survey->wanted.source_id;
    bool is_held = survey->wanted.type == PH_MAPPING_FORWARD;
    PH_TRY(survey_before_ending(survey, err));
    if (survey->has_other) {
        PH_TRY(remove_one_of_several(survey, err));
        return is_held ? PH_OK : retire_if_vacant(accounts, source, err);
    }
    if (survey->text.len == 0) {
        return PH_ENOTFOUND;
    }
    PH_TRY(is_held ? PH_OK : has_other_holder(accounts, &survey->wanted, survey->arena, &is_held, err));
    PH_TRY(is_held ? PH_OK : ph_mappings_retire(accounts, source, err));
    return ph_mapping_set_row(accounts, source, survey->text, false, err);
}

int ph_mapping_remove(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_mapping given = with_addresses(accounts, mapping, &arena);
    struct survey survey = {accounts, &arena};
    PH_TRY(canonical_mapping(&given, &arena, &survey.wanted, err));
    take_ids(accounts, &given, &survey.wanted);
    const int result =
        ph_accounts_is_reserved(survey.wanted.source) ? PH_ENOTFOUND : remove_mapping(&survey, err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? ph_fail(err, result, "no such mapping") : result;
    }
    return accounts->is_shared_with_james && is_catch_all(&survey.wanted)
               ? remove_exemptions(accounts, survey.wanted.source, &arena, err)
               : PH_OK;
}
