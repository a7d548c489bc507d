/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mappings: one name for several users, several names for one. They are stored as James stores them, type in front of
 * the target; a source "@domain" is the local part "*". Mappings of types that are James's alone are not listed;
 * james_mappings.c applies them to mail.
 *
 * An address is a user, or an alias or group, never both: a mapping that nobody asks for would be a trap. A forward
 * belongs to a user.
 *
 * A source is stored as its id, and a target as a reference (account/ids.h). Readers skip a row if either is not current.
 * The mappings of one source are cached as stored: one text, a NUL behind each.
 */
#include "account/mapping/mappings-private.h"

#include <assert.h>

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
#include "db/statement_ids.h"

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

struct ph_id ph_mapping_row_source(const struct ph_mapping_row *row, struct ph_arena *arena)
{
    const bool is_wildcard = ph_bytes_eq(row->user, PH_BYTES("*"));
    return ph_id_stored(ph_address_join(is_wildcard ? PH_BYTES("") : row->user, row->domain, arena));
}

static struct ph_mapping_row row_of(struct ph_id source, struct ph_bytes text)
{
    struct ph_mapping_row row = {.mapping = text};
    (void)ph_address_split(source.text, &row.user, &row.domain);
    row.user = row.user.len == 0 ? PH_BYTES("*") : row.user;
    return row;
}

bool ph_mapping_set_source(struct ph_accounts *accounts, struct ph_id source, struct ph_mapping *mapping)
{
    mapping->source_id = source;
    mapping->source = ph_user_name(accounts, source);
    return ph_user_is_current(accounts, source);
}

static bool has_capital(struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] >= 'A' && text.ptr[i] <= 'Z') {
            return true;
        }
    }
    return false;
}

/* After a rename, ADDRESS may be too long, or no subaddress of BASE, or another's address. */
static bool is_subaddress_of(struct ph_accounts *accounts, struct ph_bytes address, struct ph_bytes base,
                             struct ph_arena *arena)
{
    struct ph_bytes rows = {0};
    return ph_address_canonical(address, arena, &address, NULL) == PH_OK &&
           ph_bytes_eq(ph_address_base(address, accounts->options.subaddress_separator, arena), base) &&
           ph_accounts_check_user(accounts, ph_user_id(accounts, address), NULL) == PH_ENOTFOUND &&
           ph_accounts_read_mappings(accounts, address, arena, &rows, NULL) == PH_OK && rows.len == 0;
}

/* James stores a target as it was typed, and a copy of its keyspace keeps that. */
static void follow_reference(struct ph_accounts *accounts, struct ph_bytes stored, struct ph_arena *arena,
                             struct ph_mapping *mapping)
{
    struct ph_bytes reference = stored;
    if (has_capital(stored) && ph_address_canonical(stored, arena, &reference, NULL) != PH_OK) {
        reference = stored;
    }
    if (accounts->is_shared_with_james) {
        mapping->target = stored;
        mapping->target_id = ph_id_stored(reference);
        return;
    }
    mapping->target = ph_reference_follow(accounts->states, reference, arena);
    mapping->target_id = ph_reference_id(reference, arena);
    if (mapping->target.len > 0 && mapping->target_id.text.len < reference.len &&
        ph_id_is_renamed(accounts->states, mapping->target_id)) {
        const struct ph_bytes base = ph_user_name(accounts, mapping->target_id);
        mapping->target = is_subaddress_of(accounts, mapping->target, base, arena) ? mapping->target : base;
    }
}

bool ph_mapping_parse(struct ph_accounts *accounts, struct ph_bytes text, struct ph_arena *arena,
                      struct ph_mapping *mapping)
{
    mapping->target_id = PH_NO_ID;
    if (ph_bytes_eq(text, PH_BYTES(PH_MAPPING_STORED_USERS))) {
        mapping->type = PH_MAPPING_GROUP;
        mapping->target = domain_part(mapping->source);
        return true;
    }
    if (ph_bytes_eq(text, ph_bytes_str(DISCARD))) {
        mapping->type = PH_MAPPING_ALIAS;
        mapping->target = PH_BYTES(PH_MAPPING_DISCARD);
        return true;
    }
    if (ph_bytes_starts(text, ph_bytes_str(DOMAIN_PREFIX))) {
        mapping->type = PH_MAPPING_ALIAS;
        mapping->target = ph_address_join(PH_BYTES(""), ph_bytes_from(text, sizeof DOMAIN_PREFIX - 1), arena);
        return true;
    }
    for (size_t i = 0; i < TYPE_COUNT; i++) {
        struct ph_bytes prefix = ph_bytes_str(types[i].prefix);
        if (ph_bytes_starts(text, prefix)) {
            mapping->type = types[i].type;
            follow_reference(accounts, ph_bytes_from(text, prefix.len), arena, mapping);
            return true;
        }
    }
    return false;
}

struct ph_bytes ph_mapping_text(enum ph_mapping_type type, struct ph_bytes reference, struct ph_arena *arena)
{
    return ph_bytes_str(
        ph_arena_printf(arena, "%s%s", types[type].prefix, ph_arena_strdup(arena, reference)));
}

/* Finds the text to store for the canonical MAPPING, and fills in the id of its target. */
static int format_mapping(struct ph_accounts *accounts, struct ph_mapping *mapping, struct ph_arena *arena,
                          struct ph_bytes *out_text, struct ph_error *err)
{
    struct ph_bytes reference = mapping->target_id.text;
    if (discards(mapping) || ph_mapping_follows_domain(mapping)) {
        *out_text = ph_bytes_str(discards(mapping) ? DISCARD : PH_MAPPING_STORED_USERS);
        return PH_OK;
    }
    if (is_domain(mapping->target)) {
        *out_text = ph_bytes_str(ph_arena_printf(arena, "%s%.*s", DOMAIN_PREFIX, (int)mapping->target.len - 1,
                                                 (const char *)mapping->target.ptr + 1));
        return PH_OK;
    }
    if (!ph_id_is_set(mapping->target_id)) {
        PH_TRY(ph_reference_find(accounts, mapping->target, arena, &reference, err));
        mapping->target_id = ph_reference_id(reference, arena);
    } else if (ph_user_is_current(accounts, mapping->target_id)) {
        reference =
            ph_reference_of(accounts, mapping->target, ph_user_name(accounts, mapping->target_id), arena);
    }
    *out_text = ph_mapping_text(mapping->type, reference, arena);
    return PH_OK;
}

/* ---- Reading ---- */

static bool is_forward_text(struct ph_bytes text)
{
    return ph_bytes_starts(text, ph_bytes_str(types[PH_MAPPING_FORWARD].prefix));
}

/* James adds and follows forwards without asking for an approval, so beside it only the removal by a lockdown ends them. */
static bool awaits_review(struct ph_accounts *accounts, struct ph_bytes source, struct ph_bytes text)
{
    return is_forward_text(text) && !accounts->is_shared_with_james &&
           !ph_epoch_allows(accounts->states, ph_user_id(accounts, source), PH_RECORD_FORWARDS, text);
}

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
    const struct ph_id id = ph_user_id(accounts, source);
    if (ph_accounts_is_reserved(source) ||
        ph_name_cache_get(accounts->names, PH_NAME_MAPPINGS, id.text, arena, &is_there, out_text)) {
        return PH_OK;
    }
    const struct ph_mapping_row row = row_of(id, PH_BYTES(""));
    uint64_t mark = ph_name_cache_mark(accounts->names);
    struct ph_buf text = PH_BUF(MAPPINGS_BYTES_MAX);
    int result = ph_store_mapping_get(accounts->db, row.user, row.domain, collect, &text, err);
    if (result == PH_OK && text.has_overflowed) {
        result = ph_fail(err, PH_ELIMIT, "the mappings of %.*s exceed %d bytes", (int)source.len,
                         (const char *)source.ptr, MAPPINGS_BYTES_MAX);
    }
    if (result == PH_OK) {
        *out_text = ph_arena_bytes(arena, ph_buf_view(&text));
        ph_name_cache_put(accounts->names, mark, PH_NAME_MAPPINGS, id.text, out_text->len > 0, *out_text);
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
    struct ph_id ids[2 * PH_ACCOUNTS_PREFETCH_MAX];
};

static int cache_prefetched(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct prefetch *prefetch = ctx;
    const struct ph_id id = prefetch->ids[index];
    if (prefetch->reads[index].stmt == PH_STMT_USER_CHECK) {
        const int found = ph_rows_next(rows, err);
        if (found < 0) {
            return found;
        }
        ph_name_cache_put(prefetch->names, prefetch->mark, PH_NAME_USER, id.text, found == 1,
                          (struct ph_bytes){0});
        return PH_OK;
    }
    struct ph_buf text = PH_BUF(PH_NAME_VALUE_MAX);
    int result = ph_store_mapping_take(rows, collect, &text, err);
    if (result == PH_OK && !text.has_overflowed) {
        ph_name_cache_put(prefetch->names, prefetch->mark, PH_NAME_MAPPINGS, id.text, text.len > 0,
                          ph_buf_view(&text));
    }
    ph_buf_fini(&text);
    return result;
}

/* Adds the read of one kind for ID, unless its result is cached. */
static void add_prefetch(struct prefetch *prefetch, enum ph_name_kind kind, struct ph_id id,
                         struct ph_arena *arena)
{
    bool is_there;
    struct ph_bytes cached;
    struct ph_bytes local;
    struct ph_bytes domain;
    if (!ph_address_split(id.text, &local, &domain) || local.len == 0 || ph_accounts_is_reserved(id.text) ||
        ph_name_cache_get(prefetch->names, kind, id.text, arena, &is_there, &cached)) {
        return;
    }
    const unsigned at = prefetch->count++;
    prefetch->ids[at] = id;
    prefetch->reads[at] = kind == PH_NAME_USER ? ph_store_user_check_read(id, prefetch->params[at])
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
        const struct ph_id id = ph_user_id(accounts, addresses[i]);
        add_prefetch(prefetch, PH_NAME_USER, id, &arena);
        add_prefetch(prefetch, PH_NAME_MAPPINGS, id, &arena);
    }
    if (prefetch->count > 0) {
        (void)!ph_db_query_each(accounts->db, prefetch->reads, prefetch->count, NULL, cache_prefetched,
                                prefetch, &ignored);
    }
    ph_arena_fini(&arena);
}

static bool next_mapping(struct ph_accounts *accounts, struct ph_bytes *rest, struct ph_arena *arena,
                         struct ph_mapping *out_mapping)
{
    while (rest->len > 0) {
        struct ph_bytes one = ph_bytes_first(*rest, ph_bytes_find(*rest, 0));
        *rest = ph_bytes_from(*rest, one.len + 1);
        if (ph_mapping_parse(accounts, one, arena, out_mapping) && out_mapping->target.len > 0 &&
            !awaits_review(accounts, out_mapping->source, one)) {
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
    while (result == PH_OK && !*out_has_alias && next_mapping(accounts, &rest, &arena, &mapping)) {
        *out_has_alias = mapping.type != PH_MAPPING_FORWARD;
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
        mapping.source_id = ph_user_id(accounts, mapping.source);
        result = ph_accounts_read_mappings(accounts, mapping.source, arena, &rest, err);
    }
    while (result == PH_OK && next_mapping(accounts, &rest, arena, &mapping)) {
        result = each(&mapping, ctx);
    }
    return result;
}

int ph_forwards_list_held(struct ph_accounts *accounts, struct ph_id user,
                          int (*each)(const struct ph_mapping *forward, struct ph_bytes item, void *ctx),
                          void *ctx, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_mapping mapping = {0};
    struct ph_bytes rest = {0};
    if (ph_epoch_of(accounts->states, user) == 0 || accounts->is_shared_with_james ||
        !ph_mapping_set_source(accounts, user, &mapping)) {
        return PH_OK;
    }
    PH_TRY(ph_accounts_read_mappings(accounts, mapping.source, &arena, &rest, err));
    while (rest.len > 0) {
        const struct ph_bytes one = ph_bytes_first(rest, ph_bytes_find(rest, 0));
        rest = ph_bytes_from(rest, one.len + 1);
        if (awaits_review(accounts, mapping.source, one) &&
            ph_mapping_parse(accounts, one, &arena, &mapping) && mapping.target.len > 0) {
            PH_TRY(each(&mapping, one, ctx));
        }
    }
    return PH_OK;
}

struct listing {
    struct ph_accounts *accounts;
    int (*each)(const struct ph_mapping *mapping, void *ctx);
    void *ctx;
    const struct ph_mapping_search *search; /* NULL: all rows */
    struct ph_id renamed; /* in a search by domain, the renamed id whose rows are being read */
};

/* The index has the rows of a renamed id under its first domain, so each is read by itself. */
static bool is_in_domain(const struct listing *listing, struct ph_bytes address, struct ph_id id,
                         struct ph_bytes domain)
{
    return ph_id_is_set(listing->renamed) ? ph_id_eq(id, listing->renamed)
                                          : ph_bytes_eq(ph_domain_of(address), domain) &&
                                                !ph_id_is_renamed(listing->accounts->states, id);
}

static bool is_wanted(const struct listing *listing, const struct ph_mapping *mapping, struct ph_arena *arena)
{
    const struct ph_mapping_search *search = listing->search;
    if (search->from_domain.len > 0) {
        return is_in_domain(listing, mapping->source, mapping->source_id, search->from_domain);
    }
    if (is_domain(search->to)) {
        const struct ph_id id = mapping->target_id;
        return is_in_domain(listing, ph_id_is_set(id) ? ph_user_name(listing->accounts, id) : mapping->target,
                            id, ph_bytes_from(search->to, 1));
    }
    return listing->accounts->is_shared_with_james || ph_bytes_eq(mapping->target, search->to) ||
           ph_bytes_eq(ph_address_base(mapping->target, search->subaddress_separator, arena), search->to);
}

static bool has_prefix(const struct ph_mapping_search *search, struct ph_bytes source)
{
    return search->from_prefix.len == 0 || ph_bytes_starts(source, search->from_prefix);
}

static int list_row(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    const struct listing *listing = ctx;
    struct ph_mapping mapping;
    if (!ph_mapping_set_source(listing->accounts, ph_mapping_row_source(row, arena), &mapping) ||
        !ph_mapping_parse(listing->accounts, row->mapping, arena, &mapping) || mapping.target.len == 0 ||
        awaits_review(listing->accounts, mapping.source, row->mapping)) {
        return PH_OK;
    }
    return listing->search == NULL ||
                   (has_prefix(listing->search, mapping.source) && is_wanted(listing, &mapping, arena))
               ? listing->each(&mapping, listing->ctx)
               : PH_OK;
}

int ph_mapping_search(struct ph_accounts *accounts, const struct ph_mapping_search *search,
                      int (*each)(const struct ph_mapping *mapping, void *ctx), void *ctx,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct listing listing = {accounts, each, ctx, search};
    struct ph_mapping_search stored = *search;
    const bool is_by_source = search->from_domain.len > 0;
    if (!is_by_source && !is_domain(search->to)) {
        stored.to = ph_user_id(accounts, search->to).text;
        return ph_store_mapping_search(accounts->db, &stored, list_row, &listing, err);
    }
    PH_TRY(ph_store_mapping_search(accounts->db, search, list_row, &listing, err));
    size_t count = 0;
    const struct ph_renamed *renamed = ph_ids_renamed(
        accounts->states, is_by_source ? search->from_domain : ph_bytes_from(search->to, 1), &arena, &count);
    stored.subaddress_separator = accounts->options.subaddress_separator;
    for (size_t i = 0; i < count; i++) {
        listing.renamed = renamed[i].id;
        stored.to = renamed[i].id.text;
        if (!is_by_source) {
            PH_TRY(ph_store_mapping_search(accounts->db, &stored, list_row, &listing, err));
        } else if (has_prefix(search, renamed[i].address)) {
            PH_TRY(ph_store_mapping_each(accounts->db, renamed[i].id.text, list_row, &listing, err));
        }
    }
    return PH_OK;
}

void ph_mapping_uncache(struct ph_accounts *accounts, struct ph_bytes source)
{
    const struct ph_id id = ph_user_id(accounts, source);
    ph_name_cache_drop(accounts->names, PH_NAME_MAPPINGS, source);
    if (!ph_bytes_eq(id.text, source)) {
        ph_name_cache_drop(accounts->names, PH_NAME_MAPPINGS, id.text);
    }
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
        if (!ph_address_split(ph_user_id(accounts, after).text, &row.user, &row.domain)) {
            return ph_fail(err, PH_EINVALID, "after: expected an address from the previous page");
        }
        row.user = row.user.len == 0 ? PH_BYTES("*") : row.user;
        row.mapping = PH_BYTES("\xf4\x8f\xbf\xbf"); /* U+10FFFF sorts after every mapping of this source */
    }
    return ph_store_mapping_scan(accounts->db, row, list_row, &(struct listing){accounts, each, ctx}, err);
}

/* ---- Changing ---- */

static int has_forward(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                       bool *out_has_forward, struct ph_error *err)
{
    struct ph_bytes rest;
    struct ph_mapping mapping = {.source = source};
    *out_has_forward = false;
    int result = ph_accounts_read_mappings(accounts, source, arena, &rest, err);
    while (result == PH_OK && next_mapping(accounts, &rest, arena, &mapping)) {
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
    while (next_mapping(accounts, &rest, arena, &stored)) {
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
    const struct ph_mapping_row row = row_of(source, text);
    if (!is_present && is_forward_text(text)) {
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
    const struct ph_mapping_row row = row_of(source, PH_BYTES(""));
    struct ph_value params[2];
    const struct ph_db_read read = ph_store_mapping_read(row.user, row.domain, params);
    return ph_db_may_lag(accounts->db) ? ph_db_replicate(accounts->db, &read, 1, err) : PH_OK;
}

static bool is_catch_all(const struct ph_mapping *mapping)
{
    return is_domain(mapping->source) && !is_domain(mapping->target);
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
static int end_exemptions(struct ph_accounts *accounts, struct ph_bytes source, struct ph_arena *arena,
                          struct ph_error *err)
{
    struct ph_bytes rest;
    struct ph_mapping mapping = {.source = source};
    const int result = ph_accounts_read_mappings(accounts, source, arena, &rest, err);
    while (result == PH_OK && next_mapping(accounts, &rest, arena, &mapping)) {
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
static int end_if_vacant(struct ph_accounts *accounts, struct ph_id source, struct ph_error *err)
{
    bool is_vacant = false;
    PH_TRY(ph_mapping_is_vacant(accounts, source, &is_vacant, err));
    return is_vacant ? ph_mappings_end(accounts, source, err) : PH_OK;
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
    PH_TRY(check_new(accounts, &given, &arena, &canonical, &census, err));
    if (census.has_duplicate) {
        return refuse_duplicate(err);
    }
    if (census.is_hollow && !ph_id_is_set(given.source_id)) {
        PH_TRY(end_if_vacant(accounts, ph_user_id(accounts, canonical.source), err));
    }
    take_ids(accounts, &given, &canonical);
    PH_TRY(format_mapping(accounts, &canonical, &arena, &text, err));
    PH_TRY(accounts->is_shared_with_james ? prepare_for_james(accounts, &canonical, text, &arena, err)
                                          : ph_mapping_attach(accounts, &canonical, err));
    const bool was_held = awaits_review(accounts, canonical.source, text);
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
    PH_TRY(format_mapping(accounts, &canonical, &arena, &text, err));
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
    if (canonical_source(stored->target, survey->arena, &target, NULL) != PH_OK) {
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
    const struct ph_mapping_row row = row_of(survey->wanted.source_id, PH_BYTES(""));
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
    if (is_domain(source->source) || !ph_user_is_current(accounts, source->source_id)) {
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
        PH_TRY(format_mapping(survey->accounts, &mapping, survey->arena, &usual, err));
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

/* The id ends before its last row goes, so that an interruption leaves no rights to the next group of that name. Of two removals
 * at once, each may see the other's row, so they look again afterwards. */
static int remove_mapping(struct survey *survey, struct ph_error *err)
{
    struct ph_accounts *accounts = survey->accounts;
    const struct ph_id source = survey->wanted.source_id;
    bool is_held = survey->wanted.type == PH_MAPPING_FORWARD;
    PH_TRY(survey_before_ending(survey, err));
    if (survey->has_other) {
        PH_TRY(remove_one_of_several(survey, err));
        return is_held ? PH_OK : end_if_vacant(accounts, source, err);
    }
    if (survey->text.len == 0) {
        return PH_ENOTFOUND;
    }
    PH_TRY(is_held ? PH_OK : has_other_holder(accounts, &survey->wanted, survey->arena, &is_held, err));
    PH_TRY(is_held ? PH_OK : ph_mappings_end(accounts, source, err));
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
               ? end_exemptions(accounts, survey.wanted.source, &arena, err)
               : PH_OK;
}
