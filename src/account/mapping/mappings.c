/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mappings: one name for several users, several names for one. They are stored as James stores them, type in front of
 * the target; a source "@domain" is the local part "*". Mappings of types that are James's alone are not listed;
 * james_mappings.c applies them to mail.
 *
 * A source is stored as its id, and a target as a reference (account/ids.h). Readers skip a row if either is not current.
 * The mappings of one source are cached as stored: one text, a NUL behind each.
 */
#include "account/mapping/mappings-private.h"

#include <assert.h>

#include "account/account_state.h"
#include "account/address.h"
#include "account/domain_settings.h"
#include "account/epoch.h"
#include "account/listing.h"
#include "account/mapping/groups.h"
#include "account/mapping/holders.h"
#include "account/mapping/james_mappings.h"
#include "account/mapping/references.h"
#include "account/user_name.h"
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

bool ph_mapping_discards(const struct ph_mapping *mapping)
{
    return ph_bytes_eq(mapping->target, PH_BYTES(PH_MAPPING_DISCARD));
}

bool ph_mapping_is_domain(struct ph_bytes name)
{
    return name.len > 0 && name.ptr[0] == '@';
}

struct ph_bytes ph_mapping_domain_part(struct ph_bytes address)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(address, &local, &domain) ? ph_bytes_from(address, local.len) : PH_BYTES("");
}

bool ph_mapping_follows_domain(const struct ph_mapping *mapping)
{
    return mapping->type == PH_MAPPING_GROUP && ph_mapping_is_domain(mapping->target) &&
           ph_bytes_eq(mapping->target, ph_mapping_domain_part(mapping->source));
}

struct ph_id ph_mapping_row_source(const struct ph_mapping_row *row, struct ph_arena *arena)
{
    const bool is_wildcard = ph_bytes_eq(row->user, PH_BYTES("*"));
    return ph_id_stored(ph_address_join(is_wildcard ? PH_BYTES("") : row->user, row->domain, arena));
}

struct ph_mapping_row ph_mapping_row_of(struct ph_id source, struct ph_bytes text)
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
        mapping->target = ph_mapping_domain_part(mapping->source);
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

int ph_mapping_format(struct ph_accounts *accounts, struct ph_mapping *mapping, struct ph_arena *arena,
                      struct ph_bytes *out_text, struct ph_error *err)
{
    struct ph_bytes reference = mapping->target_id.text;
    if (ph_mapping_discards(mapping) || ph_mapping_follows_domain(mapping)) {
        *out_text = ph_bytes_str(ph_mapping_discards(mapping) ? DISCARD : PH_MAPPING_STORED_USERS);
        return PH_OK;
    }
    if (ph_mapping_is_domain(mapping->target)) {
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

bool ph_mapping_is_forward_text(struct ph_bytes text)
{
    return ph_bytes_starts(text, ph_bytes_str(types[PH_MAPPING_FORWARD].prefix));
}

/* James adds and follows forwards without asking for an approval, so in a shared keyspace only the removal by a lockdown ends them. */
bool ph_mapping_awaits_review(struct ph_accounts *accounts, struct ph_bytes source, struct ph_bytes text)
{
    return ph_mapping_is_forward_text(text) && !accounts->is_shared_with_james &&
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
    const struct ph_mapping_row row = ph_mapping_row_of(id, PH_BYTES(""));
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

bool ph_mapping_next(struct ph_accounts *accounts, struct ph_bytes *rest, struct ph_arena *arena,
                     struct ph_mapping *out_mapping)
{
    while (rest->len > 0) {
        struct ph_bytes one = ph_bytes_first(*rest, ph_bytes_find(*rest, 0));
        *rest = ph_bytes_from(*rest, one.len + 1);
        if (ph_mapping_parse(accounts, one, arena, out_mapping) && out_mapping->target.len > 0 &&
            !ph_mapping_awaits_review(accounts, out_mapping->source, one)) {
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
    while (result == PH_OK && !*out_has_alias && ph_mapping_next(accounts, &rest, &arena, &mapping)) {
        *out_has_alias = mapping.type != PH_MAPPING_FORWARD;
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_mapping_canonical_name(struct ph_bytes source, struct ph_arena *arena, struct ph_bytes *out_source,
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
    int result = ph_mapping_canonical_name(source, arena, &mapping.source, err);
    if (result == PH_OK) {
        mapping.source_id = ph_user_id(accounts, mapping.source);
        result = ph_accounts_read_mappings(accounts, mapping.source, arena, &rest, err);
    }
    while (result == PH_OK && ph_mapping_next(accounts, &rest, arena, &mapping)) {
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
        if (ph_mapping_awaits_review(accounts, mapping.source, one) &&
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
    if (ph_mapping_is_domain(search->to)) {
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
        ph_mapping_awaits_review(listing->accounts, mapping.source, row->mapping)) {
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
    if (!is_by_source && !ph_mapping_is_domain(search->to)) {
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
