/* SPDX-License-Identifier: Apache-2.0 */
#include "account/mapping/references.h"

#include <jansson.h>

#include "account/address.h"
#include "account/directory/directory.h"
#include "account/listing.h"
#include "account/mapping/mappings-private.h"
#include "account/user_name.h"
#include "account/withdrawn.h"
#include "base/local.h"
#include "db/statement_ids.h"

struct search {
    struct ph_accounts *accounts;
    struct ph_bytes address;
    char separator;
    struct ph_arena *arena;
    struct ph_arena scratch;
    struct ph_reference **last;
    struct ph_error *err;
    json_t *targets; /* the set of addresses that take_mapping looks for */
};

/* Returns nothing for an id that has ended, whose address may be another's. */
static struct ph_bytes address_of(struct ph_accounts *accounts, struct ph_id id, struct ph_arena *arena)
{
    return ph_user_is_current(accounts, id) ? ph_user_address(accounts, id, arena) : PH_BYTES("");
}

static void keep(struct search *search, const struct ph_mapping *mapping)
{
    struct ph_reference *reference = ph_arena_zalloc(search->arena, sizeof *reference);
    reference->mapping = (struct ph_mapping){ph_arena_bytes(search->arena, mapping->source),
                                             ph_arena_bytes(search->arena, mapping->target), mapping->type,
                                             ph_id_copy(search->arena, mapping->source_id),
                                             ph_id_copy(search->arena, mapping->target_id)};
    *search->last = reference;
    search->last = &reference->next;
}

static void add_name(json_t *set, struct ph_bytes name)
{
    json_object_setn_new_nocheck(set, (const char *)name.ptr, name.len, json_true());
}

static bool has_name(const json_t *set, struct ph_bytes name)
{
    return json_object_getn(set, (const char *)name.ptr, name.len) != NULL;
}

/* An address is a subaddress, or follows a domain alias, only if it is no user and no alias itself. */
static int find_use(struct search *search, struct ph_bytes address, bool *out_is_used)
{
    const int result =
        ph_accounts_check_user(search->accounts, ph_user_id(search->accounts, address), search->err);
    *out_is_used = true;
    return result == PH_ENOTFOUND ? ph_accounts_has_alias(search->accounts, address, out_is_used, search->err)
                                  : result;
}

static int take_mapping(const struct ph_mapping *mapping, void *ctx)
{
    struct search *search = ctx;
    struct ph_bytes target;
    struct ph_bytes local;
    struct ph_bytes domain;
    bool is_used = false;
    ph_arena_reset(&search->scratch);
    /* James stores a target as it was typed. */
    if (ph_bytes_eq(mapping->source, search->address) ||
        ph_address_canonical(mapping->target, &search->scratch, &target, NULL) != PH_OK) {
        return PH_OK;
    }
    if (!has_name(search->targets, target)) {
        (void)ph_address_split(target, &local, &domain);
        local = ph_bytes_first(local, ph_bytes_find(local, (uint8_t)search->separator));
        if (!has_name(search->targets, ph_address_join(local, domain, &search->scratch))) {
            return PH_OK;
        }
        PH_TRY(find_use(search, target, &is_used));
    }
    if (!is_used) {
        keep(search, mapping);
    }
    return PH_OK;
}

/* In a keyspace shared with James a search reads all mappings, so the first one serves all targets. */
static int search_targets(struct search *search)
{
    const bool has_index = !search->accounts->is_shared_with_james;
    int result = PH_OK;
    ph_arena_init(&search->scratch, 0);
    for (void *at = json_object_iter(search->targets); result == PH_OK && at != NULL;
         at = has_index ? json_object_iter_next(search->targets, at) : NULL) {
        const struct ph_mapping_search wanted = {.to = ph_bytes_str(json_object_iter_key(at)),
                                                 .subaddress_separator = search->separator};
        result = ph_mapping_search(search->accounts, &wanted, take_mapping, search, search->err);
    }
    ph_arena_fini(&search->scratch);
    return result;
}

/* Returns a search whose TARGETS start with the address of USER. */
static struct search search_for(struct ph_accounts *accounts, struct ph_id user, char separator,
                                struct ph_arena *arena, json_t *targets, struct ph_reference **out_first,
                                struct ph_error *err)
{
    const struct ph_bytes address = address_of(accounts, user, arena);
    *out_first = NULL;
    if (address.len > 0) {
        add_name(targets, address);
    }
    return (struct search){accounts,          address,    separator,         arena,
                           .last = out_first, .err = err, .targets = targets};
}

int ph_references_find(struct ph_accounts *accounts, struct ph_id user, char subaddress_separator,
                       struct ph_arena *arena, struct ph_reference **out_first, struct ph_error *err)
{
    json_auto_t *targets = json_object();
    struct search search = search_for(accounts, user, subaddress_separator, arena, targets, out_first, err);
    return search_targets(&search);
}

static int take_sources(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct search *search = ctx;
    struct ph_mapping mapping = {.target = search->address,
                                 .type = (enum ph_mapping_type)index,
                                 .target_id = ph_user_id(search->accounts, search->address)};
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes text = {0};
        if (!ph_row_bytes(rows, 0, &text)) {
            continue;
        }
        const struct ph_id source = ph_id_stored(ph_bytes_from(text, ph_accounts_is_reserved(text) ? 1 : 0));
        if (ph_mapping_set_source(search->accounts, source, &mapping) &&
            !ph_id_eq(source, mapping.target_id)) {
            keep(search, &mapping);
        }
    }
    return result;
}

int ph_references_find_exact(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                             struct ph_reference **out_first, struct ph_error *err)
{
    enum { COUNT = PH_MAPPING_FORWARD + 1 };
    struct search search = {accounts, address_of(accounts, user, arena), .arena = arena, .last = out_first};
    const struct ph_bytes reference = accounts->is_shared_with_james ? search.address : user.text;
    struct ph_value params[COUNT];
    struct ph_db_read reads[COUNT];
    for (unsigned type = 0; type < COUNT; type++) {
        params[type] = ph_text(ph_mapping_text(type, reference, arena));
        reads[type] = (struct ph_db_read){PH_STMT_MAPPING_SOURCES, 1, &params[type]};
    }
    *out_first = NULL;
    return search.address.len == 0
               ? PH_OK
               : ph_db_query_each(accounts->db, reads, COUNT, NULL, take_sources, &search, err);
}

static int count_mapping(const struct ph_mapping *mapping, void *ctx)
{
    (void)mapping;
    ++*(unsigned *)ctx;
    return PH_OK;
}

int ph_references_find_domain_aliases(struct ph_accounts *accounts, struct ph_bytes address,
                                      struct ph_arena *arena, struct ph_reference **out_first,
                                      struct ph_error *err)
{
    struct ph_bytes local = {0};
    struct ph_bytes domain = {0};
    struct search search = {accounts, address, .arena = arena, .last = out_first};
    *out_first = NULL;
    if (!ph_address_split(address, &local, &domain)) {
        return PH_OK;
    }
    const struct ph_value mapping =
        ph_text_str(ph_arena_printf(arena, "domainAlias:%s", ph_arena_strdup(arena, domain)));
    const struct ph_db_read sources = {PH_STMT_MAPPING_SOURCES, 1, &mapping};
    _Static_assert(PH_MAPPING_ALIAS == 0, "take_sources takes the index of the read as the type");
    PH_TRY(ph_db_query_each(accounts->db, &sources, 1, NULL, take_sources, &search, err));
    for (struct ph_reference **at = out_first; *at != NULL;) {
        struct ph_bytes *source = &(*at)->mapping.source;
        unsigned targets = 0;
        PH_TRY(ph_mapping_list(accounts, *source, count_mapping, &targets, err));
        if (targets == 1 && ph_bytes_starts(*source, PH_BYTES("@"))) {
            *source = ph_address_join(local, ph_bytes_from(*source, 1), arena);
            (*at)->mapping.source_id = ph_user_id(accounts, *source);
            at = &(*at)->next;
        } else {
            *at = (*at)->next;
        }
    }
    return PH_OK;
}

/* Extends the targets by their names in alias domains. The loop visits those too. */
static int add_domain_aliases(struct search *search)
{
    for (void *at = json_object_iter(search->targets); at != NULL;
         at = json_object_iter_next(search->targets, at)) {
        struct ph_reference *alias = NULL;
        PH_TRY(ph_references_find_domain_aliases(search->accounts, ph_bytes_str(json_object_iter_key(at)),
                                                 search->arena, &alias, search->err));
        for (; alias != NULL; alias = alias->next) {
            struct ph_bytes rows = {0};
            bool is_used = false;
            PH_TRY(find_use(search, alias->mapping.source, &is_used));
            PH_TRY(is_used ? PH_OK
                           : ph_directory_targets(search->accounts, alias->mapping.source, search->arena,
                                                  &rows, search->err));
            if (!is_used && rows.len == 0) {
                add_name(search->targets, alias->mapping.source);
            }
        }
    }
    return PH_OK;
}

/* Counts the targets of the source of MAPPING, if that is an alias and no catch-all. Otherwise the count is 0. */
static int count_targets(struct ph_accounts *accounts, const struct ph_mapping *mapping, unsigned *out_count,
                         struct ph_error *err)
{
    *out_count = 0;
    return mapping->type == PH_MAPPING_ALIAS && !ph_bytes_starts(mapping->source, PH_BYTES("@"))
               ? ph_mapping_list(accounts, mapping->source, count_mapping, out_count, err)
               : PH_OK;
}

/* Each pass searches for the aliases that the one before has found. */
int ph_references_find_all(struct ph_accounts *accounts, struct ph_id user, char subaddress_separator,
                           struct ph_arena *arena, struct ph_reference **out_first, struct ph_error *err)
{
    json_auto_t *targets = json_object();
    struct search search = search_for(accounts, user, subaddress_separator, arena, targets, out_first, err);
    json_auto_t *seen = json_object();
    while (json_object_size(targets) > 0) {
        struct ph_reference **found = search.last;
        PH_TRY(add_domain_aliases(&search));
        PH_TRY(search_targets(&search));
        json_object_clear(targets);
        for (const struct ph_reference *at = *found; at != NULL; at = at->next) {
            unsigned count = 0;
            PH_TRY(count_targets(accounts, &at->mapping, &count, err));
            if (count == 1 && !has_name(seen, at->mapping.source)) {
                add_name(seen, at->mapping.source);
                add_name(targets, at->mapping.source);
            }
        }
    }
    return PH_OK;
}

/* Each alias that is followed has one target, so no alias is reached twice. */
int ph_references_add_indirect(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                               struct ph_reference *first, struct ph_error *err)
{
    const struct ph_bytes address = address_of(accounts, user, arena);
    int result = PH_OK;
    for (struct ph_reference *at = first; result == PH_OK && at != NULL; at = at->next) {
        const struct ph_id source = at->mapping.source_id;
        struct ph_reference *found = NULL;
        unsigned targets = 0;
        result = count_targets(accounts, &at->mapping, &targets, err);
        result = result == PH_OK && targets == 1
                     ? ph_references_find_exact(accounts, source, arena, &found, err)
                     : result;
        while (found != NULL) {
            struct ph_reference *one = found;
            found = one->next;
            if (!ph_bytes_eq(one->mapping.source, address)) {
                one->next = at->next;
                at->next = one;
            }
        }
    }
    return result;
}

static int find_other_forward(const struct ph_mapping *mapping, void *ctx)
{
    *(bool *)ctx |= mapping->type == PH_MAPPING_FORWARD && !ph_bytes_eq(mapping->source, mapping->target);
    return PH_OK;
}

int ph_forward_remove_lone_copy(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                                struct ph_error *err)
{
    const struct ph_mapping copy = {mapping->source, mapping->source, PH_MAPPING_FORWARD, mapping->source_id,
                                    mapping->source_id};
    bool has_other = false;
    PH_TRY(ph_mapping_list(accounts, mapping->source, find_other_forward, &has_other, err));
    const int result = has_other ? PH_OK : ph_mapping_remove(accounts, &copy, err);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_reference_remove(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    PH_TRY(ph_withdrawn_note_mapping(accounts, mapping, err));
    const int result = ph_mapping_remove(accounts, mapping, err);
    PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    return mapping->type == PH_MAPPING_FORWARD ? ph_forward_remove_lone_copy(accounts, mapping, err) : PH_OK;
}
