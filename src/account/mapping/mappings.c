/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mappings: one name for several users, several names for one. They are stored as James stores them, type in front of
 * the target; a source "@domain" is the local part "*". Mappings of types that are James's alone are not listed;
 * james_mappings.c applies them to mail.
 *
 * An address is a user, or an alias or group, never both: a mapping that nobody asks for would be a trap. A forward
 * belongs to a user.
 *
 * The mappings of one source are cached as one text, a NUL behind each.
 */
#include "account/accounts-private.h"

#include <assert.h>

#include "account/account_state.h"
#include "account/address.h"
#include "account/listing.h"
#include "account/mapping/alias_target.h"
#include "account/mapping/groups.h"
#include "account/mapping/james_mappings.h"
#include "account/mapping/planned.h"
#include "account/user_name.h"
#include "base/hash.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "db/statement_ids.h"
#include "store/account/account_index.h"
#include "store/account/mapping.h"

static const struct {
    enum ph_mapping_type type;
    const char *prefix;
} types[] = {
    {PH_MAPPING_ALIAS, "alias:"},
    {PH_MAPPING_GROUP, "group:"},
    {PH_MAPPING_FORWARD, "forward:"},
};
enum { TYPE_COUNT = sizeof types / sizeof types[0] };
static const char DOMAIN_PREFIX[] = "domainAlias:"; /* of an alias to "@domain", stored without the "@" */

static const char DISCARD[] = "discard:"; /* a type of its own */

static bool discards(const struct ph_mapping *mapping)
{
    return ph_bytes_eq(mapping->target, PH_BYTES(PH_MAPPING_DISCARD));
}

static bool is_domain(struct ph_bytes name)
{
    return name.len > 0 && name.ptr[0] == '@';
}

/* Returns "@domain". */
static struct ph_bytes domain_part(struct ph_bytes address)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(address, &local, &domain) ? ph_bytes_from(address, local.len) : PH_BYTES("");
}

bool ph_mapping_follows_domain(const struct ph_mapping *mapping)
{
    return mapping->type == PH_MAPPING_GROUP && is_domain(mapping->target) &&
           ph_bytes_eq(mapping->target, domain_part(mapping->source));
}

/* False for a type that is not ours. *OUT_MAPPING has its source already. */
static bool parse_mapping(struct ph_bytes text, struct ph_arena *arena, struct ph_mapping *out_mapping)
{
    if (ph_bytes_eq(text, PH_BYTES(PH_MAPPING_STORED_USERS))) {
        out_mapping->type = PH_MAPPING_GROUP;
        out_mapping->target = domain_part(out_mapping->source);
        return true;
    }
    if (ph_bytes_eq(text, ph_bytes_str(DISCARD))) {
        out_mapping->type = PH_MAPPING_ALIAS;
        out_mapping->target = PH_BYTES(PH_MAPPING_DISCARD);
        return true;
    }
    if (ph_bytes_starts(text, ph_bytes_str(DOMAIN_PREFIX))) {
        struct ph_bytes domain = ph_bytes_from(text, sizeof DOMAIN_PREFIX - 1);
        out_mapping->type = PH_MAPPING_ALIAS;
        out_mapping->target =
            ph_bytes_str(ph_arena_printf(arena, "@%.*s", (int)domain.len, (const char *)domain.ptr));
        return true;
    }
    for (size_t i = 0; i < TYPE_COUNT; i++) {
        struct ph_bytes prefix = ph_bytes_str(types[i].prefix);
        if (ph_bytes_starts(text, prefix)) {
            out_mapping->type = types[i].type;
            out_mapping->target = ph_bytes_from(text, prefix.len);
            return true;
        }
    }
    return false;
}

static struct ph_bytes format_mapping(const struct ph_mapping *mapping, struct ph_arena *arena)
{
    if (discards(mapping)) {
        return ph_bytes_str(DISCARD);
    }
    if (ph_mapping_follows_domain(mapping)) {
        return PH_BYTES(PH_MAPPING_STORED_USERS);
    }
    if (is_domain(mapping->target)) {
        return ph_bytes_str(ph_arena_printf(arena, "%s%.*s", DOMAIN_PREFIX, (int)mapping->target.len - 1,
                                            (const char *)mapping->target.ptr + 1));
    }
    for (size_t i = 0; i < TYPE_COUNT; i++) {
        if (types[i].type == mapping->type) {
            return ph_bytes_str(ph_arena_printf(arena, "%s%.*s", types[i].prefix, (int)mapping->target.len,
                                                (const char *)mapping->target.ptr));
        }
    }
    return (struct ph_bytes){0};
}

/* ---- Reading ---- */

static int collect(struct ph_bytes mapping, void *ctx)
{
    struct ph_buf *text = ctx;
    ph_buf_bytes(text, mapping);
    ph_buf_byte(text, '\0');
    return 0;
}

/* Far more than PH_MAPPING_TARGETS_MAX addresses need: James stores groups of any size. */
enum { MAPPINGS_BYTES_MAX = 64 * 1024 * 1024 };

int ph_accounts_read_mappings(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                              struct ph_bytes *out_text, struct ph_error *err)
{
    bool is_there = false;
    *out_text = (struct ph_bytes){0};
    if (ph_account_check_not_moving(accounts->states, source, NULL) !=
        PH_OK) { /* only some forwards may have moved */
        return ph_fail(err, PH_EUNAVAILABLE,
                       "user %.*s is being renamed; if that was interrupted, repeat `posthouse user rename`",
                       (int)source.len, (const char *)source.ptr);
    }
    if (ph_accounts_is_reserved(source) ||
        ph_name_cache_get(accounts->names, PH_NAME_MAPPINGS, source, arena, &is_there, out_text)) {
        return PH_OK;
    }
    struct ph_bytes local;
    struct ph_bytes domain;
    (void)ph_address_split(source, &local, &domain);
    uint64_t mark = ph_name_cache_mark(accounts->names);
    struct ph_buf text = PH_BUF(MAPPINGS_BYTES_MAX);
    int result = ph_store_mapping_get(accounts->db, local.len == 0 ? PH_BYTES("*") : local, domain, collect,
                                      &text, err);
    if (result == PH_OK && text.has_overflowed) {
        result = ph_fail(err, PH_ELIMIT, "the mappings of %.*s exceed %d bytes", (int)source.len,
                         (const char *)source.ptr, MAPPINGS_BYTES_MAX);
    }
    if (result == PH_OK) {
        *out_text = ph_arena_bytes(arena, ph_buf_view(&text));
        ph_name_cache_put(accounts->names, mark, PH_NAME_MAPPINGS, source, out_text->len > 0, *out_text);
    }
    ph_buf_fini(&text);
    return result;
}

struct prefetch {
    struct ph_name_cache *names;
    uint64_t mark;
    unsigned count;
    struct ph_db_read reads[2 * PH_ACCOUNTS_PREFETCH_MAX];
    struct ph_value params[2 * PH_ACCOUNTS_PREFETCH_MAX][2];
    struct ph_bytes addresses[2 * PH_ACCOUNTS_PREFETCH_MAX];
};

static int cache_prefetched(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct prefetch *prefetch = ctx;
    const struct ph_bytes address = prefetch->addresses[index];
    if (prefetch->reads[index].stmt == PH_STMT_USER_CHECK) {
        const int found = ph_rows_next(rows, err);
        if (found < 0) {
            return found;
        }
        ph_name_cache_put(prefetch->names, prefetch->mark, PH_NAME_USER, address, found == 1,
                          (struct ph_bytes){0});
        return PH_OK;
    }
    struct ph_buf text = PH_BUF(PH_NAME_VALUE_MAX);
    int result = ph_store_mapping_take(rows, collect, &text, err);
    if (result == PH_OK && !text.has_overflowed) {
        ph_name_cache_put(prefetch->names, prefetch->mark, PH_NAME_MAPPINGS, address, text.len > 0,
                          ph_buf_view(&text));
    }
    ph_buf_fini(&text);
    return result;
}

/* Adds the read of one kind for ADDRESS, unless its result is cached. */
static void add_prefetch(struct prefetch *prefetch, enum ph_name_kind kind, struct ph_bytes address,
                         struct ph_arena *arena)
{
    bool is_there;
    struct ph_bytes cached;
    struct ph_bytes local;
    struct ph_bytes domain;
    if (!ph_address_split(address, &local, &domain) || local.len == 0 || ph_accounts_is_reserved(address) ||
        ph_name_cache_get(prefetch->names, kind, address, arena, &is_there, &cached)) {
        return;
    }
    const unsigned at = prefetch->count++;
    prefetch->addresses[at] = address;
    prefetch->reads[at] = kind == PH_NAME_USER ? ph_store_user_check_read(address, prefetch->params[at])
                                               : ph_store_mapping_read(local, domain, prefetch->params[at]);
}

void ph_accounts_prefetch(struct ph_accounts *accounts, const struct ph_bytes *addresses, unsigned count)
{
    assert(count <= PH_ACCOUNTS_PREFETCH_MAX);
    if (count < 2 || ph_db_traits(accounts->db)->is_local) {
        return;
    }
    struct ph_arena arena;
    struct ph_error ignored = {0};
    ph_arena_init(&arena, 0);
    struct prefetch *prefetch = ph_arena_zalloc(&arena, sizeof *prefetch);
    prefetch->names = accounts->names;
    prefetch->mark = ph_name_cache_mark(accounts->names);
    for (unsigned i = 0; i < count; i++) {
        add_prefetch(prefetch, PH_NAME_USER, addresses[i], &arena);
        add_prefetch(prefetch, PH_NAME_MAPPINGS, addresses[i], &arena);
    }
    if (prefetch->count > 0) {
        (void)!ph_db_query_each(accounts->db, prefetch->reads, prefetch->count, NULL, cache_prefetched,
                                prefetch, &ignored);
    }
    ph_arena_fini(&arena);
}

static bool next_mapping(struct ph_bytes *rest, struct ph_arena *arena, struct ph_mapping *out_mapping)
{
    while (rest->len > 0) {
        struct ph_bytes one = ph_bytes_first(*rest, ph_bytes_find(*rest, 0));
        *rest = ph_bytes_from(*rest, one.len + 1);
        if (parse_mapping(one, arena, out_mapping)) {
            return true;
        }
    }
    return false;
}

int ph_accounts_has_alias(struct ph_accounts *accounts, struct ph_bytes source, bool *out_has_alias,
                          struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_bytes rest;
    struct ph_mapping mapping = {.source = source};
    ph_arena_init(&arena, 0);
    *out_has_alias = false;
    int result = ph_accounts_read_mappings(accounts, source, &arena, &rest, err);
    while (result == PH_OK && next_mapping(&rest, &arena, &mapping)) {
        *out_has_alias = *out_has_alias || mapping.type != PH_MAPPING_FORWARD;
    }
    ph_arena_fini(&arena);
    return result;
}

/* An address, or "@domain". */
static int canonical_source(struct ph_bytes source, struct ph_arena *arena, struct ph_bytes *out_source,
                            struct ph_error *err)
{
    if (source.len > 0 && source.ptr[0] == '@') {
        struct ph_bytes domain;
        int result = ph_domain_canonical(ph_bytes_from(source, 1), arena, &domain, err);
        if (result == PH_OK) {
            *out_source =
                ph_bytes_str(ph_arena_printf(arena, "@%.*s", (int)domain.len, (const char *)domain.ptr));
        }
        return result;
    }
    return ph_address_canonical(source, arena, out_source, err);
}

static int list_one(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                    int (*each)(const struct ph_mapping *mapping, void *ctx), void *ctx, struct ph_error *err)
{
    struct ph_bytes rest;
    struct ph_mapping mapping;
    int result = canonical_source(source, arena, &mapping.source, err);
    if (result == PH_OK) {
        result = ph_accounts_read_mappings(accounts, mapping.source, arena, &rest, err);
    }
    while (result == PH_OK && next_mapping(&rest, arena, &mapping)) {
        result = each(&mapping, ctx);
    }
    return result;
}

struct listing {
    int (*each)(const struct ph_mapping *mapping, void *ctx);
    void *ctx;
};

static int list_row(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    const struct listing *listing = ctx;
    struct ph_mapping mapping;
    const bool is_wildcard = ph_bytes_eq(row->user, PH_BYTES("*"));
    mapping.source = ph_bytes_str(ph_arena_printf(arena, "%.*s@%.*s", is_wildcard ? 0 : (int)row->user.len,
                                                  (const char *)row->user.ptr, (int)row->domain.len,
                                                  (const char *)row->domain.ptr));
    return parse_mapping(row->mapping, arena, &mapping) ? listing->each(&mapping, listing->ctx) : PH_OK;
}

int ph_mapping_search(struct ph_accounts *accounts, const struct ph_mapping_search *search,
                      int (*each)(const struct ph_mapping *mapping, void *ctx), void *ctx,
                      struct ph_error *err)
{
    return ph_store_mapping_search(accounts->db, search, list_row, &(struct listing){each, ctx}, err);
}

void ph_mapping_uncache(struct ph_accounts *accounts, struct ph_bytes source)
{
    ph_name_cache_drop(accounts->names, PH_NAME_MAPPINGS, source);
}

int ph_mapping_list(struct ph_accounts *accounts, struct ph_bytes source_or_empty,
                    int (*each)(const struct ph_mapping *mapping, void *ctx), void *ctx, struct ph_error *err)
{
    if (source_or_empty.len == 0) {
        return ph_mapping_list_after(accounts, PH_BYTES(""), each, ctx, err);
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const int result = list_one(accounts, source_or_empty, &arena, each, ctx, err);
    ph_arena_fini(&arena);
    return result;
}

int ph_mapping_list_after(struct ph_accounts *accounts, struct ph_bytes after,
                          int (*each)(const struct ph_mapping *mapping, void *ctx), void *ctx,
                          struct ph_error *err)
{
    struct ph_mapping_row row = {0};
    if (after.len > 0) {
        if (!ph_address_split(after, &row.user, &row.domain)) {
            return ph_fail(err, PH_EINVALID, "after: expected an address from the previous page");
        }
        row.user = row.user.len == 0 ? PH_BYTES("*") : row.user;
        row.mapping = PH_BYTES("\xf4\x8f\xbf\xbf"); /* U+10FFFF sorts after every mapping of this source */
    }
    return ph_store_mapping_scan(accounts->db, row, list_row, &(struct listing){each, ctx}, err);
}

/* ---- Changing ---- */

static int has_forward(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                       bool *out_has_forward, struct ph_error *err)
{
    struct ph_bytes rest;
    struct ph_mapping mapping = {.source = source};
    *out_has_forward = false;
    int result = ph_accounts_read_mappings(accounts, source, arena, &rest, err);
    while (result == PH_OK && next_mapping(&rest, arena, &mapping)) {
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
    result = is_planned(planned, source) ? PH_OK : ph_accounts_check_user(accounts, source, err);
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
    if (!ph_bytes_eq(mapping->target, domain_part(mapping->source))) {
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
    if (discards(mapping)) {
        return mapping->type == PH_MAPPING_ALIAS && !accounts->is_shared_with_james
                   ? PH_OK
                   : ph_fail(err, PH_EINVALID,
                             "only an alias can discard its mail, and not in a keyspace shared with James");
    }
    if (mapping->type == PH_MAPPING_GROUP && is_domain(mapping->target)) {
        return check_following(accounts, mapping, err);
    }
    (void)ph_address_split(mapping->target, &local, &domain);
    if (is_domain(mapping->target) && !is_domain(mapping->source)) {
        return ph_fail(err, PH_EINVALID,
                       "only a domain can be mapped to a domain; for all its users, use --type group");
    }
    int result = is_planned(planned, domain) ? PH_OK : ph_accounts_check_domain(accounts, domain, err);
    if (result == PH_ENOTFOUND) {
        const bool is_address = !is_domain(mapping->target);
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

/* Refuses a new target of a source that is full. Concurrent additions may pass the limit, which delivery tolerates.
 * Counting reads every target. To keep a series of additions linear, a count also covers the next ones to the same source: an eighth of
 * its size, as far as they fit. The allowance has the source's hash in its upper half, and that number in its lower half. */
static int check_capacity(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                          struct ph_arena *arena, struct ph_error *err)
{
    const uint64_t tag = (uint64_t)ph_hash_bytes(mapping->source) << 32;
    uint_fast64_t allowance = atomic_load(&accounts->mapping_allowance);
    if (allowance > tag && allowance - tag < PH_MAPPING_TARGETS_MAX &&
        ph_account_check_not_moving(accounts->states, mapping->source, NULL) == PH_OK &&
        atomic_compare_exchange_strong(&accounts->mapping_allowance, &allowance, allowance - 1)) {
        return PH_OK;
    }
    struct ph_bytes rest;
    struct ph_mapping stored = {.source = mapping->source};
    unsigned count = 0;
    PH_TRY(ph_accounts_read_mappings(accounts, mapping->source, arena, &rest, err));
    while (next_mapping(&rest, arena, &stored)) {
        if (stored.type == mapping->type && ph_bytes_eq(stored.target, mapping->target)) {
            return PH_OK; /* the store reports the duplicate */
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
    out->type = mapping->type;
    int result = canonical_source(mapping->source, arena, &out->source, err);
    out->target = mapping->target;
    if (result != PH_OK || discards(mapping)) {
        return result;
    }
    /* A valid address may start with "|" or "/" too. */
    result = canonical_source(mapping->target, arena, &out->target, err);
    const char *reason = result == PH_EINVALID ? ph_alias_target_unsupported(mapping->target) : NULL;
    return reason == NULL ? result : ph_fail(err, result, "%s", reason);
}

static int apply(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_arena *arena,
                 void (*change)(struct ph_plan *plan, const struct ph_mapping_row *row), struct ph_error *err)
{
    struct ph_plan plan;
    struct ph_mapping_row row = {.mapping = format_mapping(mapping, arena)};
    (void)ph_address_split(mapping->source, &row.user, &row.domain);
    if (row.user.len == 0) {
        row.user = PH_BYTES("*");
    }
    ph_plan_init(&plan, arena);
    change(&plan, &row);
    ph_account_announce_with(accounts->states, &plan, PH_ACCOUNT_MAPPINGS_CHANGED, mapping->source);
    int result = ph_db_apply(accounts->db, &plan, err);
    ph_name_cache_drop(accounts->names, PH_NAME_MAPPINGS, mapping->source);
    return result;
}

static bool is_catch_all(const struct ph_mapping *mapping)
{
    return is_domain(mapping->source) && !is_domain(mapping->target);
}

/* Makes sure that a new mapping has the same effect in James. */
static int prepare_for_james(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                             struct ph_arena *arena, struct ph_error *err)
{
    const int result = ph_james_check_loop(accounts, mapping, format_mapping(mapping, arena), arena, err);
    return result == PH_OK && is_catch_all(mapping)
               ? ph_james_exempt_users(accounts, ph_bytes_from(mapping->source, 1), true, err)
               : result;
}

/* Removes the exemptions of users once the domain SOURCE has no catch-all left. */
static int end_exemptions(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                          struct ph_error *err)
{
    struct ph_bytes rest;
    struct ph_mapping mapping = {.source = source};
    const int result = ph_accounts_read_mappings(accounts, source, arena, &rest, err);
    while (result == PH_OK && next_mapping(&rest, arena, &mapping)) {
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
                     struct ph_mapping *out_canonical, struct ph_error *err)
{
    int result = ph_mapping_respell(accounts, mapping, arena, out_canonical, err);
    if (result == PH_OK) {
        result = check_source(accounts, out_canonical, NULL, err);
    }
    if (result == PH_OK) {
        result = check_target(accounts, out_canonical, NULL, arena, err);
    }
    if (result == PH_OK) {
        result = check_capacity(accounts, out_canonical, arena, err);
    }
    return result;
}

int ph_mapping_check(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_mapping canonical;
    ph_arena_init(&arena, 0);
    const int result = check_new(accounts, mapping, &arena, &canonical, err);
    ph_arena_fini(&arena);
    return result;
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

int ph_mapping_add(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_mapping canonical;
    ph_arena_init(&arena, 0);
    if (accounts->directory != NULL) { /* settles who has these addresses: a mapping follows its account */
        (void)!ph_user_check(accounts, mapping->target, NULL);
        (void)!(mapping->type == PH_MAPPING_FORWARD &&
                ph_user_check(accounts, mapping->source, NULL) == PH_OK);
    }
    int result = check_new(accounts, mapping, &arena, &canonical, err);
    if (result == PH_OK && accounts->is_shared_with_james) {
        result = prepare_for_james(accounts, &canonical, &arena, err);
    }
    if (result == PH_OK) {
        result = apply(accounts, &canonical, &arena, ph_store_mapping_add, err);
        if (result == PH_ECONFLICT) {
            ph_fail(err, result, "the mapping already exists");
        }
    }
    ph_arena_fini(&arena);
    return result;
}

/* James stores a target as it was typed. Finds the spelling under which the canonical MAPPING is stored. */
static int find_spelling(struct ph_accounts *accounts, struct ph_mapping *mapping, struct ph_arena *arena,
                         struct ph_error *err)
{
    struct ph_bytes rest;
    struct ph_mapping stored = {.source = mapping->source};
    ph_name_cache_drop(accounts->names, PH_NAME_MAPPINGS, mapping->source);
    const int result = ph_accounts_read_mappings(accounts, mapping->source, arena, &rest, err);
    while (result == PH_OK && next_mapping(&rest, arena, &stored)) {
        struct ph_bytes target;
        if (stored.type == mapping->type && canonical_source(stored.target, arena, &target, NULL) == PH_OK &&
            ph_bytes_eq(target, mapping->target)) {
            mapping->target = stored.target;
            break;
        }
    }
    return result;
}

int ph_mapping_remove(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_mapping canonical;
    ph_arena_init(&arena, 0);
    int result = canonical_mapping(mapping, &arena, &canonical, err);
    if (result == PH_OK && accounts->is_shared_with_james) {
        result = find_spelling(accounts, &canonical, &arena, err);
    }
    if (result == PH_OK) {
        result = ph_accounts_is_reserved(canonical.source)
                     ? PH_ENOTFOUND
                     : apply(accounts, &canonical, &arena, ph_store_mapping_remove, err);
        /* A stored target may be spelled as it was typed, as in a store that came from James. */
        const struct ph_spellings targets = ph_address_spellings(canonical.target, &arena);
        for (unsigned i = 1;
             result == PH_ENOTFOUND && i < targets.count && !ph_accounts_is_reserved(canonical.source); i++) {
            canonical.target = targets.list[i];
            result = apply(accounts, &canonical, &arena, ph_store_mapping_remove, err);
        }
        if (result == PH_ENOTFOUND) {
            ph_fail(err, result, "no such mapping");
        }
    }
    if (result == PH_OK && accounts->is_shared_with_james && is_catch_all(&canonical)) {
        result = end_exemptions(accounts, canonical.source, &arena, err);
    }
    ph_arena_fini(&arena);
    return result;
}
