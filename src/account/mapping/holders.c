/* SPDX-License-Identifier: Apache-2.0 */
#include "account/mapping/holders.h"

#include <jansson.h>

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/epoch.h"
#include "account/listing.h"
#include "account/mapping/mappings-private.h"
#include "account/mapping/references.h"
#include "account/withdrawn.h"
#include "base/array.h"
#include "base/local.h"
#include "base/split.h"

enum { DOMAIN_ALIASES_MAX = 16 }; /* of one chain, which may be a cycle */

struct ph_bytes ph_address_base(struct ph_bytes address, char separator, struct ph_arena *arena)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    if (separator == '\0' || !ph_address_split(address, &local, &domain)) {
        return address;
    }
    (void)ph_local_part_unquote(local, arena, &local);
    const size_t at = ph_bytes_find(local, (uint8_t)separator);
    return at == 0 || at == local.len
               ? address
               : ph_address_join(ph_local_part_quote(ph_bytes_first(local, at), arena), domain, arena);
}

static struct ph_bytes base_of(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena)
{
    return ph_address_base(address, accounts->options.subaddress_separator, arena);
}

/* ---- Who holds an address ---- */

enum holder { NOBODY, USER, ALIAS_OR_ROUTE };

static int find_holder(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                       enum holder *out_holder, struct ph_error *err)
{
    const struct ph_id id = ph_user_id(accounts, address);
    const int result = ph_accounts_check_user(accounts, id, err);
    *out_holder = USER;
    if (result != PH_ENOTFOUND) {
        return result;
    }
    /* A HOLDER of delivery/policy/rules.h. */
    const char *term = ph_arena_printf(arena, "a:%s", ph_arena_strdup(arena, id.text));
    bool is_held =
        ph_account_state_has_subject(accounts->states, PH_RULE_ROUTE, ph_bytes_str(term), PH_BYTES(""));
    PH_TRY(is_held ? PH_OK : ph_accounts_has_alias(accounts, address, &is_held, err));
    *out_holder = is_held ? ALIAS_OR_ROUTE : NOBODY;
    return PH_OK;
}

int ph_reference_find(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                      struct ph_bytes *out_reference, struct ph_error *err)
{
    const struct ph_bytes base = base_of(accounts, address, arena);
    enum holder holder = ALIAS_OR_ROUTE;
    const int result = ph_bytes_eq(base, address)
                           ? PH_ENOTFOUND
                           : ph_accounts_check_domain(accounts, ph_domain_of(address), err);
    if (result != PH_ENOTFOUND) {
        PH_TRY(result);
        PH_TRY(find_holder(accounts, address, arena, &holder, err));
    }
    *out_reference = ph_reference_of(accounts, address, holder == NOBODY ? base : address, arena);
    return PH_OK;
}

struct domain_alias {
    struct ph_arena *arena;
    struct ph_bytes target;
    unsigned count;
};

static int note_domain_alias(const struct ph_mapping *mapping, void *ctx)
{
    struct domain_alias *alias = ctx;
    alias->target = ph_arena_bytes(alias->arena, mapping->target);
    alias->count++;
    return PH_OK;
}

/* Finds the user who would get the mail for ADDRESS if it had no alias and no route, in the order of delivery/expand/recipient.c.
 * If an alias or a route would get it, that is the one it is attached to. A user's own address has none. */
static int find_user(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                     struct ph_id *out_user, struct ph_error *err)
{
    *out_user = PH_NO_ID;
    const int result = ph_accounts_check_user(accounts, ph_user_id(accounts, address), err);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    for (unsigned depth = 0; depth < DOMAIN_ALIASES_MAX; depth++) {
        const struct ph_bytes names[] = {address, base_of(accounts, address, arena)};
        for (size_t i = depth == 0 ? 1 : 0; i < (ph_bytes_eq(names[0], names[1]) ? 1U : 2U); i++) {
            enum holder holder = NOBODY;
            PH_TRY(find_holder(accounts, names[i], arena, &holder, err));
            if (holder != NOBODY) {
                const struct ph_id id = ph_user_id(accounts, names[i]);
                const struct ph_bytes attached =
                    ph_account_state_view(accounts->states, PH_ACCOUNT_ATTACHED, id.text);
                *out_user = holder == USER
                                ? id
                                : ph_id_stored(ph_bytes_first(attached, ph_bytes_find(attached, '\n')));
                return PH_OK;
            }
        }
        const struct ph_bytes local = ph_bytes_first(address, address.len - ph_domain_of(address).len - 1);
        struct domain_alias alias = {arena};
        PH_TRY(ph_mapping_list(accounts, ph_bytes_from(address, local.len), note_domain_alias, &alias, err));
        if (alias.count != 1 || !ph_bytes_starts(alias.target, PH_BYTES("@"))) {
            break;
        }
        address = ph_address_join(local, ph_bytes_from(alias.target, 1), arena);
    }
    return PH_OK;
}

static bool can_be_attached(const struct ph_accounts *accounts, struct ph_bytes address)
{
    return !accounts->is_shared_with_james && ph_domain_of(address).len > 0 && address.ptr[0] != '@';
}

int ph_address_attach_to_user(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_id user = PH_NO_ID;
    const int result = can_be_attached(accounts, address)
                           ? ph_accounts_check_domain(accounts, ph_domain_of(address), err)
                           : PH_ENOTFOUND;
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    PH_TRY(find_user(accounts, address, &arena, &user, err));
    return ph_id_is_set(user) ? ph_address_attach(accounts, address, user, err) : PH_OK;
}

/* A target in an alias domain has an id of its own, which would otherwise lead to the next user of that name. */
int ph_mapping_attach(struct ph_accounts *accounts, const struct ph_mapping *mapping, struct ph_error *err)
{
    PH_TRY(mapping->type == PH_MAPPING_FORWARD ? PH_OK
                                               : ph_address_attach_to_user(accounts, mapping->source, err));
    return ph_id_is_set(mapping->target_id)
               ? ph_address_attach_to_user(accounts, ph_user_name(accounts, mapping->target_id), err)
               : PH_OK;
}

/* ---- Ending ---- */

struct ending {
    struct ph_accounts *accounts;
    struct ph_arena *arena;
    struct ph_error *err;
    PH_ARRAY(struct ph_id) ids;
    struct ph_id current;
};

static void ending_fini(struct ending *ending)
{
    ph_array_fini(&ending->ids);
}

static int remove_row(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    const struct ending *ending = ctx;
    return ph_mapping_set_row(ending->accounts, ph_mapping_row_source(row, arena), row->mapping, false,
                              ending->err);
}

static int remove_reference(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    struct ending *ending = ctx;
    struct ph_mapping mapping = {0};
    bool is_vacant = false;
    const bool is_current =
        ph_mapping_set_source(ending->accounts, ph_mapping_row_source(row, arena), &mapping);
    if (!ph_mapping_parse(ending->accounts, row->mapping, arena, &mapping) ||
        !ph_id_eq(mapping.target_id, ending->current)) {
        return PH_OK;
    }
    const struct ph_granted link = {ph_kind_of_mapping(mapping.type), mapping.source,
                                    ph_user_name(ending->accounts, ending->current)};
    PH_TRY(is_current ? ph_withdrawn_note(ending->accounts, &link, ending->err) : PH_OK);
    PH_TRY(remove_row(row, arena, ending));
    if (is_current && mapping.type == PH_MAPPING_FORWARD) {
        return ph_forward_remove_lone_copy(ending->accounts, &mapping, ending->err);
    }
    PH_TRY(is_current ? ph_mapping_is_vacant(ending->accounts, mapping.source_id, &is_vacant, ending->err)
                      : PH_OK);
    if (is_vacant) {
        ph_array_push(&ending->ids, ph_id_copy(ending->arena, mapping.source_id));
    }
    return PH_OK;
}

/* The note tells `apply` that it was no user who gave up the address. */
static int retire_one(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err)
{
    if (!ph_user_is_current(accounts, id)) {
        return PH_OK;
    }
    struct ph_granted alias = {PH_RECORD_ALIASES, ph_user_name(accounts, id), PH_BYTES("")};
    const bool has_rivals = !ph_db_traits(accounts->db)->is_local && !accounts->is_shared_with_james;
    PH_TRY((has_rivals ? ph_id_retire_unclaimed : ph_id_retire)(accounts, id, err));
    alias.withdrawn_us = ph_address_row(accounts->states, alias.subject).since_us;
    return ph_withdrawn_note(accounts, &alias, err);
}

/* In a keyspace shared with James, a mapping names an address, and stays when that has no holder. */
static int retire_all(struct ending *ending)
{
    struct ph_accounts *accounts = ending->accounts;
    for (size_t i = 0; i < ending->ids.count; i++) {
        ending->current = ending->ids.items[i];
        const struct ph_mapping_search search = {
            .to = ending->current.text, .subaddress_separator = accounts->options.subaddress_separator};
        PH_TRY(retire_one(accounts, ending->current, ending->err));
        PH_TRY(accounts->is_shared_with_james
                   ? PH_OK
                   : ph_store_mapping_search(accounts->db, &search, remove_reference, ending, ending->err));
    }
    return PH_OK;
}

int ph_mappings_retire(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(ending_fini) struct ending ending = {accounts, &arena, err};
    ph_array_push(&ending.ids, id);
    return retire_all(&ending);
}

/* ---- The removal of a domain ---- */

struct removal {
    struct ph_accounts *accounts;
    struct ph_bytes domain;
    json_t *ids; /* as keys */
};

static void add_id(const struct removal *removal, struct ph_id id)
{
    if (ph_id_is_set(id) && ph_bytes_eq(ph_domain_of(ph_user_name(removal->accounts, id)), removal->domain)) {
        json_object_setn_new_nocheck(removal->ids, (const char *)id.text.ptr, id.text.len, json_true());
    }
}

/* It also takes the rows that lead nowhere, and those of the types that only James has. */
static int add_source(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    add_id(ctx, ph_mapping_row_source(row, arena));
    return PH_OK;
}

static int add_target(const struct ph_mapping *mapping, void *ctx)
{
    add_id(ctx, mapping->target_id);
    return PH_OK;
}

/* After a rename of the domain, an address in another alias domain is still attached to the alias ID, but leads to its user without it. */
static int detach_addresses(const struct removal *removal, struct ph_id id, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    size_t count = 0;
    const struct ph_id *ids = ph_ids_attached(removal->accounts->states, id, &arena, &count);
    for (size_t i = 0; i < count; i++) {
        const struct ph_bytes address = ph_user_name(removal->accounts, ids[i]);
        PH_TRY(ph_bytes_eq(ph_domain_of(address), removal->domain)
                   ? PH_OK
                   : ph_address_attach_to_user(removal->accounts, address, err));
    }
    return PH_OK;
}

int ph_mappings_remove_domain(struct ph_accounts *accounts, struct ph_bytes domain, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    json_auto_t *ids = json_object();
    struct removal removal = {accounts, domain, ids};
    const struct ph_mapping_search own = {.from_domain = domain};
    const struct ph_mapping_search inbound = {.to = ph_address_join(PH_BYTES(""), domain, &arena)};
    size_t count = 0;
    const struct ph_renamed *renamed = ph_ids_renamed(accounts->states, domain, &arena, &count);
    for (size_t i = 0; i < count; i++) {
        add_id(&removal, renamed[i].id);
    }
    PH_TRY(ph_store_mapping_search(accounts->db, &own, add_source, &removal, err));
    PH_TRY(accounts->is_shared_with_james ? PH_OK
                                          : ph_mapping_search(accounts, &inbound, add_target, &removal, err));
    for (void *at = json_object_iter(ids); at != NULL; at = json_object_iter_next(ids, at)) {
        const struct ph_id id = ph_id_stored(ph_bytes_str(json_object_iter_key(at)));
        if (id.text.ptr[0] != '@') {
            PH_TRY(detach_addresses(&removal, id, err));
            /* The directory must not be asked here. A group that loses its last target then ends when it gets another. */
            PH_TRY((accounts->directory != NULL ? retire_one : ph_mappings_retire)(accounts, id, err));
        }
        PH_TRY(ph_store_mapping_each(accounts->db, id.text, remove_row,
                                     &(struct ending){accounts, .err = err}, err));
    }
    return PH_OK;
}

/* ---- Renaming ---- */

struct redirection {
    struct ph_accounts *accounts;
    struct ph_id from;
    struct ph_id to;
    struct ph_error *err;
};

/* Writes cross the link in any order, so a row that replaces another must be in every datacenter first. */
static int add_everywhere(struct ph_accounts *accounts, struct ph_id source, struct ph_bytes text,
                          struct ph_error *err)
{
    PH_TRY(ph_mapping_set_row(accounts, source, text, true, err));
    return ph_mapping_replicate(accounts, source, err);
}

static int redirect_row(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    const struct redirection *r = ctx;
    struct ph_mapping mapping = {0};
    if (!ph_mapping_set_source(r->accounts, ph_mapping_row_source(row, arena), &mapping) ||
        !ph_mapping_parse(r->accounts, row->mapping, arena, &mapping) ||
        !ph_id_eq(mapping.target_id, r->from) || mapping.target.len == 0) {
        return PH_OK;
    }
    const struct ph_bytes old = ph_user_name(r->accounts, r->from);
    const struct ph_bytes base = ph_user_name(r->accounts, r->to);
    const struct ph_bytes subaddress = ph_bytes_first(
        ph_bytes_from(mapping.target, old.len - ph_domain_of(old).len - 1), mapping.target.len - old.len);
    const char *address = ph_arena_printf(
        arena, "%s%s@%s", ph_arena_strdup(arena, ph_bytes_first(base, base.len - ph_domain_of(base).len - 1)),
        ph_arena_strdup(arena, subaddress), ph_arena_strdup(arena, ph_domain_of(base)));
    const struct ph_bytes reference = ph_reference_of(r->accounts, ph_bytes_str(address), base, arena);
    const struct ph_bytes text = ph_mapping_text(mapping.type, reference, arena);
    struct ph_account_states *states = r->accounts->states;
    if (mapping.type == PH_MAPPING_FORWARD &&
        ph_epoch_allows(states, mapping.source_id, PH_RECORD_FORWARDS, row->mapping)) {
        PH_TRY(ph_epoch_approve(states, mapping.source_id, PH_RECORD_FORWARDS, text, r->err));
    }
    if (mapping.type == PH_MAPPING_FORWARD || !ph_id_eq(mapping.source_id, r->to)) {
        PH_TRY(add_everywhere(r->accounts, mapping.source_id, text, r->err));
    }
    return ph_mapping_set_row(r->accounts, mapping.source_id, row->mapping, false, r->err);
}

/* Makes the mappings that lead to ADDRESS lead to ID. */
static int redirect(struct ph_accounts *accounts, struct ph_bytes address, struct ph_id id,
                    struct ph_error *err)
{
    struct redirection redirection = {accounts, ph_user_id(accounts, address), id, err};
    const struct ph_mapping_search search = {.to = redirection.from.text,
                                             .subaddress_separator = accounts->options.subaddress_separator};
    return ph_store_mapping_search(accounts->db, &search, redirect_row, &redirection, err);
}

/* A domain alias passes on the local part, so these mappings would reach the next holder of the user's old address. */
static int redirect_domain_aliases(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                                   struct ph_error *err)
{
    json_auto_t *names = json_object();
    json_object_set_new_nocheck(names, ph_arena_strdup(arena, ph_user_name(accounts, user)), json_true());
    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at)) {
        struct ph_reference *alias = NULL;
        PH_TRY(ph_references_find_domain_aliases(accounts, ph_bytes_str(json_object_iter_key(at)), arena,
                                                 &alias, err));
        for (; alias != NULL; alias = alias->next) {
            enum holder holder = NOBODY;
            PH_TRY(find_holder(accounts, alias->mapping.source, arena, &holder, err));
            if (holder == NOBODY) {
                json_object_set_new_nocheck(names, ph_arena_strdup(arena, alias->mapping.source),
                                            json_true());
                PH_TRY(redirect(accounts, alias->mapping.source, user, err));
            }
        }
    }
    return PH_OK;
}

int ph_mappings_rename(struct ph_accounts *accounts, struct ph_id id, struct ph_bytes to,
                       bool keeps_old_address, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_id replaced = ph_user_id(accounts, to);
    const struct ph_id successor =
        keeps_old_address ? ph_id_new(accounts, ph_user_name(accounts, id), &arena) : PH_NO_ID;
    if (ph_id_eq(replaced, id)) {
        return PH_OK;
    }
    const int found = ph_accounts_check_user(accounts, id, err);
    if (found != PH_ENOTFOUND) {
        PH_TRY(found);
        PH_TRY(redirect_domain_aliases(accounts, id, &arena, err));
    }
    PH_TRY(redirect(accounts, to, id, err));
    PH_TRY(keeps_old_address
               ? add_everywhere(accounts, successor, ph_mapping_text(PH_MAPPING_ALIAS, id.text, &arena), err)
               : PH_OK);
    PH_TRY(ph_withdrawn_note_holder(accounts, id, err));
    PH_TRY(ph_id_rename(accounts, id, to, successor, err));
    if (ph_account_state_get(accounts->states, PH_ACCOUNT_ATTACHED, id.text, NULL, NULL)) {
        struct ph_id user = PH_NO_ID;
        PH_TRY(find_user(accounts, to, &arena, &user, err));
        PH_TRY(ph_address_attach(accounts, to, user, err));
    }
    return PH_OK;
}

int ph_mappings_forget_replaced(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    const struct ph_id replaced = ph_address_row(accounts->states, address).previous;
    return ph_id_is_set(replaced) && ph_id_has_ended(accounts->states, replaced)
               ? ph_store_mapping_each(accounts->db, replaced.text, remove_row,
                                       &(struct ending){accounts, .err = err}, err)
               : PH_OK;
}
