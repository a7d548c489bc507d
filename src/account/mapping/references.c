/* SPDX-License-Identifier: Apache-2.0 */
#include "account/mapping/references.h"

#include "account/accounts-private.h"
#include "account/address.h"
#include "account/listing.h"
#include "db/statement_ids.h"

struct search {
    struct ph_accounts *accounts;
    struct ph_bytes user;
    char separator;
    struct ph_arena *arena;
    struct ph_arena scratch;
    struct ph_reference **last;
    struct ph_error *err;
};

static void keep(struct search *search, const struct ph_mapping *mapping)
{
    struct ph_reference *reference = ph_arena_zalloc(search->arena, sizeof *reference);
    reference->mapping = (struct ph_mapping){ph_arena_bytes(search->arena, mapping->source),
                                             ph_arena_bytes(search->arena, mapping->target), mapping->type};
    *search->last = reference;
    search->last = &reference->next;
}

/* An address with a tag is a subaddress only if it is no user and no alias itself. */
static int keep_subaddress(struct search *search, const struct ph_mapping *mapping, struct ph_bytes target)
{
    bool has_alias = false;
    int result = ph_accounts_check_user(search->accounts, target, search->err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    result = ph_accounts_has_alias(search->accounts, target, &has_alias, search->err);
    if (result == PH_OK && !has_alias) {
        keep(search, mapping);
    }
    return result;
}

static int take_mapping(const struct ph_mapping *mapping, void *ctx)
{
    struct search *search = ctx;
    struct ph_bytes target;
    struct ph_bytes local;
    struct ph_bytes domain;
    ph_arena_reset(&search->scratch);
    /* James stores a target as it was typed. */
    if (ph_bytes_eq(mapping->source, search->user) ||
        ph_address_canonical(mapping->target, &search->scratch, &target, NULL) != PH_OK) {
        return PH_OK;
    }
    if (ph_bytes_eq(target, search->user)) {
        keep(search, mapping);
        return PH_OK;
    }
    (void)ph_address_split(target, &local, &domain);
    local = ph_bytes_first(local, ph_bytes_find(local, (uint8_t)search->separator));
    return ph_bytes_eq(ph_address_join(local, domain, &search->scratch), search->user)
               ? keep_subaddress(search, mapping, target)
               : PH_OK;
}

int ph_references_find(struct ph_accounts *accounts, struct ph_bytes user, char subaddress_separator,
                       struct ph_arena *arena, struct ph_reference **out_first, struct ph_error *err)
{
    struct search search = {accounts, user, subaddress_separator, arena, .last = out_first, .err = err};
    *out_first = NULL;
    ph_arena_init(&search.scratch, 0);
    const struct ph_mapping_search wanted = {.to = user, .subaddress_separator = subaddress_separator};
    const int result = ph_mapping_search(accounts, &wanted, take_mapping, &search, err);
    ph_arena_fini(&search.scratch);
    return result;
}

static int take_sources(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct search *search = ctx;
    struct ph_mapping mapping = {.target = search->user, .type = (enum ph_mapping_type)index};
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        if (ph_row_bytes(rows, 0, &mapping.source) && !ph_bytes_eq(mapping.source, search->user)) {
            mapping.source = ph_bytes_from(mapping.source, ph_accounts_is_reserved(mapping.source) ? 1 : 0);
            keep(search, &mapping);
        }
    }
    return result;
}

int ph_references_find_exact(struct ph_accounts *accounts, struct ph_bytes user, struct ph_arena *arena,
                             struct ph_reference **out_first, struct ph_error *err)
{
    static const char *const prefixes[] = {
        [PH_MAPPING_ALIAS] = "alias", [PH_MAPPING_GROUP] = "group", [PH_MAPPING_FORWARD] = "forward"};
    enum { COUNT = sizeof prefixes / sizeof prefixes[0] };
    struct search search = {.user = user, .arena = arena, .last = out_first};
    struct ph_value params[COUNT];
    struct ph_db_read reads[COUNT];
    for (unsigned i = 0; i < COUNT; i++) {
        params[i] = ph_text_str(
            ph_arena_printf(arena, "%s:%.*s", prefixes[i], (int)user.len, (const char *)user.ptr));
        reads[i] = (struct ph_db_read){PH_STMT_MAPPING_SOURCES, 1, &params[i]};
    }
    *out_first = NULL;
    return ph_db_query_each(accounts->db, reads, COUNT, NULL, take_sources, &search, err);
}

static int count_mapping(const struct ph_mapping *mapping, void *ctx)
{
    (void)mapping;
    ++*(unsigned *)ctx;
    return PH_OK;
}

/* Each alias that is followed has one target, so no alias is reached twice. */
int ph_references_add_indirect(struct ph_accounts *accounts, struct ph_bytes user, struct ph_arena *arena,
                               struct ph_reference *first, struct ph_error *err)
{
    int result = PH_OK;
    for (struct ph_reference *at = first; result == PH_OK && at != NULL; at = at->next) {
        const struct ph_bytes source = at->mapping.source;
        struct ph_reference *found = NULL;
        unsigned targets = 0;
        if (at->mapping.type == PH_MAPPING_ALIAS && !ph_bytes_starts(source, PH_BYTES("@"))) {
            result = ph_mapping_list(accounts, source, count_mapping, &targets, err);
        }
        result = result == PH_OK && targets == 1
                     ? ph_references_find_exact(accounts, source, arena, &found, err)
                     : result;
        while (found != NULL) {
            struct ph_reference *one = found;
            found = one->next;
            if (!ph_bytes_eq(one->mapping.source, user)) {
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

int ph_reference_remove(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    bool has_other = mapping->type != PH_MAPPING_FORWARD;
    int result = ph_mapping_remove(accounts, mapping, err);
    if (!has_other && (result == PH_OK || result == PH_ENOTFOUND)) {
        result = ph_mapping_list(accounts, mapping->source, find_other_forward, &has_other, err);
    }
    if (!has_other && result == PH_OK) {
        result = ph_mapping_remove(
            accounts, &(struct ph_mapping){mapping->source, mapping->source, PH_MAPPING_FORWARD}, err);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}
