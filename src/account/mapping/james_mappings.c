/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A depth-first search that visits each address once. Reaching an address that is still being expanded is a loop.
 */
#include "account/mapping/james_mappings.h"

#include "account/accounts-private.h"
#include "account/address.h"
#include "account/directory/directory.h"
#include "account/ids.h"
#include "account/mapping/james_regex.h"
#include "account/user_name.h"
#include "base/local.h"
#include "base/map.h"

/* James's depth limit is in its configuration (10 by default), which is not stored in the keyspace. Only regular expressions can
 * produce addresses without end. */
enum { DEPTH_MAX = 50, REGEX_RESULTS_MAX = 10000 };

struct visit {
    struct ph_map_node node;
    struct ph_bytes address;
    bool is_open; /* its targets are being expanded */
    bool is_listed;
};

struct walk {
    struct ph_accounts *accounts;
    struct ph_arena *arena;
    struct ph_error *err;
    char separator;
    bool refuses_all_loops;
    bool is_shared; /* a group, or an address with several targets, is on every way from here */
    struct ph_map visits;
    struct ph_james_target **last;
    unsigned depth;
    unsigned regex_results;
    struct ph_bytes wildcard; /* the "@domain" that was read last */
    struct ph_bytes wildcard_rows;
    struct ph_bytes added_source; /* an "@domain" that is read as if it also had added_row */
    struct ph_bytes added_row;
};

/* The direct targets of one address. */
struct step {
    struct ph_james_target *targets;
    bool is_mapped;
    bool keeps_copy;
};

enum ph_james_mapping_kind ph_james_mapping_parse(struct ph_bytes stored, struct ph_bytes *out_value)
{
    static const struct {
        const char *prefix;
        enum ph_james_mapping_kind kind;
    } kinds[] = {
        {"alias:", PH_JAMES_MAPPING_ALIAS},        {"group:", PH_JAMES_MAPPING_GROUP},
        {"forward:", PH_JAMES_MAPPING_FORWARD},    {"domain:", PH_JAMES_MAPPING_DOMAIN},
        {"domainAlias:", PH_JAMES_MAPPING_DOMAIN}, {"regex:", PH_JAMES_MAPPING_REGEX},
        {"error:", PH_JAMES_MAPPING_ERROR},
    };
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        const struct ph_bytes prefix = ph_bytes_str(kinds[i].prefix);
        if (ph_bytes_starts(stored, prefix)) {
            *out_value = ph_bytes_from(stored, prefix.len);
            return kinds[i].kind;
        }
    }
    *out_value = stored;
    return PH_JAMES_MAPPING_ADDRESS;
}

bool ph_accounts_is_shared_with_james(const struct ph_accounts *accounts)
{
    return accounts->is_shared_with_james;
}

static enum ph_james_mapping_kind next_row(struct ph_bytes *rows, struct ph_bytes *out_value)
{
    const struct ph_bytes row = ph_bytes_first(*rows, ph_bytes_find(*rows, 0));
    *rows = ph_bytes_from(*rows, row.len + 1);
    return ph_james_mapping_parse(row, out_value);
}

bool ph_james_is_catch_all(struct ph_bytes rows)
{
    struct ph_bytes value;
    bool is_catch_all = rows.len > 0;
    while (is_catch_all && rows.len > 0) {
        is_catch_all = next_row(&rows, &value) == PH_JAMES_MAPPING_ALIAS;
    }
    return is_catch_all;
}

static struct ph_bytes join(struct ph_arena *arena, struct ph_bytes local, struct ph_bytes domain)
{
    return ph_bytes_str(ph_arena_printf(arena, "%.*s@%.*s", (int)local.len, (const char *)local.ptr,
                                        (int)domain.len, (const char *)domain.ptr));
}

/* ---- One step ---- */

/* Applies one mapping to ADDRESS. Returns PH_OK with an empty target if the mapping does not apply. */
static int apply_row(struct walk *walk, enum ph_james_mapping_kind kind, struct ph_bytes value,
                     struct ph_bytes address, struct step *step, struct ph_bytes *out_target)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    (void)ph_address_split(address, &local, &domain);
    *out_target = (struct ph_bytes){0};
    if (kind == PH_JAMES_MAPPING_ERROR) {
        return ph_fail(walk->err, PH_ENOTFOUND, "%.*s has an error mapping: %.*s", (int)address.len,
                       (const char *)address.ptr, (int)value.len, (const char *)value.ptr);
    }
    if (kind == PH_JAMES_MAPPING_REGEX) {
        struct ph_error reason = {0};
        const int result = ph_james_regex_apply(value, address, walk->arena, &value, &reason);
        if (result == PH_ENOTFOUND || result == PH_EINVALID) {
            return PH_OK;
        }
        if (result != PH_OK) {
            return ph_fail(walk->err, result,
                           "cannot apply a regex mapping to %.100s: %s; see posthouse doctor",
                           ph_arena_strdup(walk->arena, address), reason.text);
        }
        walk->regex_results++;
    }
    if (kind == PH_JAMES_MAPPING_DOMAIN) {
        value = join(walk->arena, local, value);
    } else if (ph_bytes_find(value, '@') == value.len) {
        value = join(walk->arena, value, domain);
    }
    step->is_mapped = true;
    if (ph_address_canonical_in_envelope(value, walk->arena, out_target, NULL) != PH_OK) {
        *out_target = (struct ph_bytes){0}; /* James skips a target that is not an address */
    }
    return PH_OK;
}

static int apply_rows(struct walk *walk, struct ph_bytes rows, struct ph_bytes address, struct step *out_step)
{
    struct ph_james_target **last = &out_step->targets;
    while (rows.len > 0) {
        struct ph_bytes value;
        struct ph_bytes target;
        const enum ph_james_mapping_kind kind = next_row(&rows, &value);
        PH_TRY(apply_row(walk, kind, value, address, out_step, &target));
        walk->is_shared = walk->is_shared || kind == PH_JAMES_MAPPING_GROUP ||
                          (target.len > 0 && (out_step->targets != NULL || out_step->keeps_copy));
        if (ph_bytes_eq(target, address)) {
            if (kind != PH_JAMES_MAPPING_FORWARD) {
                *out_step = (struct step){0};
                return PH_OK;
            }
            out_step->keeps_copy = true;
        } else if (target.len > 0) {
            *last = ph_arena_alloc(walk->arena, sizeof **last);
            **last = (struct ph_james_target){.address = target,
                                              .has_given_local_part = kind == PH_JAMES_MAPPING_DOMAIN ||
                                                                      kind == PH_JAMES_MAPPING_REGEX};
            (*last)->may_close_loop = kind == PH_JAMES_MAPPING_ALIAS || kind == PH_JAMES_MAPPING_GROUP ||
                                      kind == PH_JAMES_MAPPING_FORWARD;
            last = &(*last)->next;
        }
    }
    return PH_OK;
}

static int read_wildcard(struct walk *walk, struct ph_bytes source, struct ph_bytes *out_rows)
{
    if (!ph_bytes_eq(walk->wildcard, source)) {
        struct ph_bytes rows;
        PH_TRY(ph_accounts_read_mappings(walk->accounts, source, walk->arena, &rows, walk->err));
        if (ph_bytes_eq(source, walk->added_source)) {
            uint8_t *text = ph_arena_zalloc(walk->arena, walk->added_row.len + 1 + rows.len);
            memcpy(text, walk->added_row.ptr, walk->added_row.len);
            if (rows.len > 0) {
                memcpy(text + walk->added_row.len + 1, rows.ptr, rows.len);
            }
            rows = ph_bytes_of(text, walk->added_row.len + 1 + rows.len);
        }
        walk->wildcard = source;
        walk->wildcard_rows = rows;
    }
    *out_rows = walk->wildcard_rows;
    return PH_OK;
}

/* Returns ADDRESS without "+tag", or an empty text if it has no tag. */
static struct ph_bytes without_tag(const struct walk *walk, struct ph_bytes address)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    (void)ph_address_split(address, &local, &domain);
    (void)ph_local_part_unquote(local, walk->arena, &local);
    const size_t at = ph_bytes_find(local, (uint8_t)walk->separator);
    if (walk->separator == '\0' || at == 0 || at == local.len) {
        return (struct ph_bytes){0};
    }
    return join(walk->arena, ph_local_part_quote(ph_bytes_first(local, at), walk->arena), domain);
}

static bool can_be_stored(struct ph_bytes address)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(address, &local, &domain) && local.len <= PH_ADDRESS_LOCAL_MAX;
}

static int check_user(const struct walk *walk, struct ph_bytes address)
{
    struct ph_id user;
    return can_be_stored(address) ? ph_user_of_address(walk->accounts, address, &user, walk->err)
                                  : PH_ENOTFOUND;
}

static int read_own(struct walk *walk, struct ph_bytes address, struct ph_bytes *out_rows)
{
    *out_rows = (struct ph_bytes){0};
    if (!can_be_stored(address)) {
        return PH_OK;
    }
    PH_TRY(ph_accounts_read_mappings(walk->accounts, address, walk->arena, out_rows, walk->err));
    struct ph_bytes names = {0};
    PH_TRY(out_rows->len == 0
               ? ph_directory_group(walk->accounts, address, walk->arena, out_rows, &names, walk->err)
               : PH_OK);
    walk->is_shared = walk->is_shared || names.len > 0;
    return PH_OK;
}

/* Returns PH_OK if ADDRESS is a user, or is a user or has mappings once its tag is removed. */
static int check_known(struct walk *walk, struct ph_bytes address)
{
    const struct ph_bytes base = without_tag(walk, address);
    const int result = check_user(walk, address);
    if (result != PH_ENOTFOUND || base.len == 0) {
        return result;
    }
    struct ph_bytes rows;
    PH_TRY(read_own(walk, base, &rows));
    return rows.len == 0 ? check_user(walk, base) : PH_OK;
}

/* Reads the mappings that apply to ADDRESS, whose "@domain" is WILDCARD. */
static int read_rows(struct walk *walk, struct ph_bytes address, struct ph_bytes wildcard,
                     struct ph_bytes *out_rows)
{
    PH_TRY(read_own(walk, address, out_rows));
    if (out_rows->len > 0) {
        return PH_OK;
    }
    PH_TRY(read_wildcard(walk, wildcard, out_rows));
    if (!ph_james_is_catch_all(*out_rows)) {
        return PH_OK;
    }
    const int result = check_known(walk, address);
    if (result == PH_OK) {
        *out_rows = (struct ph_bytes){0};
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* ---- The search ---- */

static bool has_address(const void *item, const void *key)
{
    return ph_bytes_eq(((const struct visit *)item)->address, *(const struct ph_bytes *)key);
}

static struct visit *find_visit(const struct walk *walk, struct ph_bytes address)
{
    return ph_map_find(&walk->visits, ph_hash_bytes(address), has_address, &address);
}

static struct visit *open_visit(struct walk *walk, struct ph_bytes address)
{
    struct visit *visit = ph_arena_alloc(walk->arena, sizeof *visit);
    *visit = (struct visit){.address = address, .is_open = true};
    ph_map_add(&walk->visits, &visit->node, ph_hash_bytes(address));
    return visit;
}

static void list_target(struct walk *walk, struct visit *visit, bool is_outside, bool has_given_local_part)
{
    if (!visit->is_listed) {
        struct ph_james_target *target = ph_arena_alloc(walk->arena, sizeof *target);
        *target = (struct ph_james_target){.address = visit->address,
                                           .is_outside = is_outside,
                                           .has_given_local_part = has_given_local_part};
        *walk->last = target;
        walk->last = &target->next;
        visit->is_listed = true;
    }
}

/* Lists a final address if it is a user. Otherwise adds its untagged form, if any, to the targets of STEP. */
static int finish_local(struct walk *walk, struct visit *visit, struct step *step)
{
    int result = check_user(walk, visit->address);
    const struct ph_bytes base = without_tag(walk, visit->address);
    if (result == PH_ENOTFOUND && base.len > 0) {
        visit = find_visit(walk, base);
        if (visit != NULL && visit->is_open) { /* a forward from "name" to "name+tag" keeps a copy */
            result = check_user(walk, base);
        } else {
            struct ph_james_target *target = ph_arena_alloc(walk->arena, sizeof *target);
            *target = (struct ph_james_target){.next = step->targets, .address = base};
            step->targets = target;
        }
    }
    if (result == PH_OK) {
        list_target(walk, visit, false, false);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* Prefetches the next targets, from FIRST on. Returns their number. */
static unsigned prefetch(const struct walk *walk, const struct ph_james_target *first)
{
    struct ph_bytes addresses[PH_ACCOUNTS_PREFETCH_MAX];
    unsigned count = 0;
    for (; first != NULL && count < PH_ACCOUNTS_PREFETCH_MAX; first = first->next) {
        addresses[count++] = first->address;
    }
    ph_accounts_prefetch(walk->accounts, addresses, count);
    return count;
}

static bool is_closed(const struct walk *walk, struct ph_bytes address)
{
    struct ph_account_states *states = walk->accounts->states;
    struct ph_id user;
    if (!ph_account_state_is_used(states, PH_ACCOUNT_CLOSED) || !can_be_stored(address)) {
        return false;
    }
    if (ph_user_of_address(walk->accounts, address, &user, NULL) != PH_OK) {
        user = ph_user_id(walk->accounts, address); /* its directory entry may be gone */
    }
    return ph_account_state_get(states, PH_ACCOUNT_CLOSED, user.text, NULL, NULL);
}

/* Lists the visited address if it is final, and finds its direct targets. */
static int take_step(struct walk *walk, struct visit *visit, bool has_given_local_part, struct step *out_step)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    struct ph_bytes rows;
    (void)ph_address_split(visit->address, &local, &domain);
    const int result = ph_domain_check(walk->accounts, domain, walk->err);
    if (result == PH_ENOTFOUND) {
        list_target(walk, visit, true, has_given_local_part);
        return PH_OK;
    }
    PH_TRY(result);
    if (walk->is_shared && is_closed(walk, visit->address)) {
        list_target(walk, visit, false, false);
        return PH_OK;
    }
    PH_TRY(read_rows(walk, visit->address, ph_bytes_from(visit->address, local.len), &rows));
    PH_TRY(apply_rows(walk, rows, visit->address, out_step));
    return !out_step->is_mapped || out_step->keeps_copy ? finish_local(walk, visit, out_step) : PH_OK;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static int expand(struct walk *walk, struct ph_bytes address, bool has_given_local_part)
{
    struct visit *visit = find_visit(walk, address);
    if (visit != NULL && !visit->is_open) {
        return PH_OK;
    }
    if (visit != NULL || walk->depth == DEPTH_MAX || walk->regex_results > REGEX_RESULTS_MAX) {
        return ph_fail(walk->err, PH_ELIMIT, "the mappings form a loop through %.100s",
                       ph_arena_strdup(walk->arena, address));
    }
    struct step step = {0};
    unsigned prefetched = 0;
    visit = open_visit(walk, address);
    int result = take_step(walk, visit, has_given_local_part, &step);
    walk->depth++;
    for (const struct ph_james_target *target = step.targets; target != NULL && result == PH_OK;
         target = target->next) {
        prefetched = (prefetched > 0 ? prefetched : prefetch(walk, target)) - 1;
        if (walk->refuses_all_loops || !target->may_close_loop || find_visit(walk, target->address) == NULL) {
            result = expand(walk, target->address, target->has_given_local_part);
        }
    }
    walk->depth--;
    visit->is_open = false;
    return result;
}

int ph_james_rewrite(struct ph_accounts *accounts, char separator, struct ph_bytes address, bool is_shared,
                     struct ph_arena *arena, struct ph_james_target **out_targets, struct ph_error *err)
{
    struct walk walk = {.accounts = accounts,
                        .arena = arena,
                        .err = err,
                        .separator = separator,
                        .is_shared = is_shared,
                        .last = out_targets};
    walk.visits.arena = arena;
    *out_targets = NULL;
    return expand(&walk, address, false);
}

int ph_james_check_loop(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                        struct ph_bytes stored, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_james_target *targets = NULL;
    struct walk walk = {
        .accounts = accounts, .arena = arena, .err = err, .refuses_all_loops = true, .last = &targets};
    struct ph_bytes start = mapping->target;
    walk.visits.arena = arena;
    if (ph_bytes_eq(mapping->source, mapping->target)) {
        return PH_OK;
    }
    if (mapping->source.ptr[0] == '@') {
        walk.added_source = mapping->source;
        walk.added_row = stored;
        start = join(arena, PH_BYTES("any-address"), ph_bytes_from(mapping->source, 1));
    } else {
        (void)open_visit(&walk, mapping->source);
    }
    const int result = expand(&walk, start, false);
    if (result == PH_ELIMIT) {
        return ph_fail(err, PH_EINVALID, "the mapping would form a loop, and James refuses mail for a loop");
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}
