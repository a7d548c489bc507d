/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/filing/script_ids.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "base/local.h"
#include "base/split.h"
#include "db/james_tables.h"
#include "delivery/expand/holders.h"
#include "delivery/filing/filing.h"
#include "mailbox/acl/other_users.h"
#include "mailbox/separator.h"
#include "mailbox/user/scripts.h"
#include "sieve/address.h"

/* ---- When a script is stored ---- */

struct listing {
    const struct ph_script_binding *binding;
    struct ph_buf *out;
};

static void add_address(const struct listing *listing, struct ph_bytes address, struct ph_arena *arena)
{
    if (ph_address_canonical(address, arena, &address, NULL) == PH_OK) {
        const struct ph_id holder = listing->binding->holder_of(listing->binding, address, arena);
        ph_buf_printf(listing->out, "\n%s\n%s", ph_arena_strdup(arena, address),
                      ph_arena_strdup(arena, ph_id_is_set(holder) ? holder.text : address));
    }
}

static void add_destination(struct ph_bytes destination, void *ctx)
{
    PH_LOCAL_ARENA(arena);
    struct ph_sieve_mailto mailto;
    struct ph_bytes address;
    if (ph_sieve_mailto_parse(destination, &arena, &mailto) == NULL) {
        for (size_t i = 0; i < mailto.count; i++) {
            add_address(ctx, mailto.recipients[i].address, &arena);
        }
    } else if (ph_sieve_address_parse(destination, &arena, &address)) {
        add_address(ctx, address, &arena);
    }
}

static void add_mailbox(const struct ph_sieve_mailbox_name *name, void *ctx)
{
    const struct listing *listing = ctx;
    PH_LOCAL_ARENA(arena);
    struct ph_bytes owner;
    struct ph_bytes rest;
    ph_other_users_parse(PH_BYTES(""),
                         ph_other_users_stored(name->text, listing->binding->mailbox_separator, &arena),
                         &arena, &owner, &rest);
    if (name->is_target && owner.len > 0) {
        add_address(listing, owner, &arena);
    }
}

struct ph_bytes ph_script_ids_for(const struct ph_script_binding *binding,
                                  const struct ph_sieve_script *script, struct ph_arena *arena)
{
    PH_LOCAL_BUF(text, SIZE_MAX); /* the script's size is limited */
    struct listing listing = {binding, &text};
    ph_buf_u64(&text, binding->stored_us);
    if (script != NULL) {
        ph_sieve_script_destinations(script, add_destination, &listing);
        ph_sieve_script_mailboxes(script, add_mailbox, &listing);
    }
    return ph_arena_bytes(arena, ph_buf_view(&text));
}

static struct ph_id present_holder(const struct ph_script_binding *binding, struct ph_bytes address,
                                   struct ph_arena *arena)
{
    const struct ph_deliveries_options *options = binding->ctx;
    return ph_holder_of(options->accounts, options->subaddress_separator, address, arena);
}

struct ph_bytes ph_script_ids(struct ph_deliveries *deliveries, const struct ph_sieve_script *script,
                              struct ph_arena *arena)
{
    const struct ph_deliveries_options *options = &deliveries->options;
    const struct ph_script_binding binding = {
        ph_real_us(options->clock), ph_mailboxes_separator(options->mailboxes), present_holder, options};
    return ph_holders_have_changed(options->accounts) ? ph_script_ids_for(&binding, script, arena)
                                                      : PH_BYTES("");
}

struct ph_bytes ph_script_ids_of_source(struct ph_deliveries *deliveries, struct ph_bytes source,
                                        struct ph_arena *arena)
{
    struct ph_sieve_script *script = NULL;
    struct ph_sieve_diagnostic diagnostic;
    if (ph_holders_have_changed(deliveries->options.accounts)) {
        (void)!ph_sieve_compile(source, &script, &diagnostic);
    }
    const struct ph_bytes references = ph_script_ids(deliveries, script, arena);
    ph_sieve_script_unref(&script);
    return references;
}

struct ph_id ph_script_ids_find(struct ph_bytes references, struct ph_bytes address)
{
    (void)ph_bytes_split(&references, '\n');
    while (references.len > 0) {
        const struct ph_bytes named = ph_bytes_split(&references, '\n');
        const struct ph_id holder = ph_id_stored(ph_bytes_split(&references, '\n'));
        if (ph_bytes_eq(named, address)) {
            return holder;
        }
    }
    return PH_NO_ID;
}

/* ---- When it runs ---- */

/* The script that an action comes from. */
struct source {
    struct ph_delivery *delivery;
    struct ph_filter *filter;
    struct ph_id user;
    const struct ph_sieve_action *action;
};

static int refuse(struct ph_delivery *delivery, struct ph_bytes address, const char *reason)
{
    return ph_fail(&delivery->error, PH_EDENIED, "%.100s: %s; save the script again to confirm the address",
                   ph_arena_strdup(&delivery->arena, address), reason);
}

/* Without references this costs a statement. */
static int find_time(const struct source *source, struct ph_bytes references, uint64_t *out_us)
{
    static const struct ph_access server = {.is_administrator = true};
    struct ph_delivery *delivery = source->delivery;
    struct ph_script_list list;
    if (ph_bytes_to_u64(ph_bytes_split(&references, '\n'), out_us)) {
        return PH_OK;
    }
    PH_TRY(ph_scripts_list(delivery->shared->options.mailboxes, &server, source->user, &delivery->arena,
                           &list, &delivery->error));
    const struct ph_script_info *script =
        ph_script_list_find(&list, ph_bytes_str(source->action->script_name));
    *out_us = script == NULL ? 0 : script->stored_us;
    return PH_OK;
}

/* Refuses an ADDRESS of another customer than the user's if either domain has changed hands since AT_US. A domain that has not been
 * added again may have moved to another host. */
static int check_customer(const struct source *source, struct ph_bytes address, uint64_t at_us)
{
    struct ph_delivery *delivery = source->delivery;
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_bytes name = {0};
    if (ph_address_canonical(address, &delivery->arena, &name, NULL) != PH_OK ||
        !ph_holder_has_parted(options->accounts, options->subaddress_separator, source->user, name, at_us)) {
        return PH_OK;
    }
    const int result = ph_domain_check(options->accounts, ph_domain_of(name), &delivery->error);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    return refuse(delivery, address, "a domain was removed and added again, or has another customer");
}

/* Replaces *ADDRESS with the present one of its holder. */
static int follow(const struct source *source, struct ph_bytes *address)
{
    struct ph_delivery *delivery = source->delivery;
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_accounts *accounts = options->accounts;
    struct ph_arena *arena = &delivery->arena;
    struct ph_bytes references = {0};
    if (source->action->is_trusted ||
        (!ph_holders_have_changed(accounts) &&
         !ph_account_state_is_used(ph_accounts_states(accounts), PH_DOMAIN_TENURE))) {
        return PH_OK;
    }
    const int found =
        ph_filter_references(source->filter, source->action->script_name, &references, &delivery->error);
    if (found != PH_OK) {
        return found == PH_ENOTFOUND ? PH_OK : found;
    }
    const struct ph_holder_path path =
        ph_holder_path(accounts, options->subaddress_separator, *address, arena);
    const struct ph_id first = ph_holder_first(accounts, &path);
    struct ph_id holder = ph_script_ids_find(references, path.list[0]);
    uint64_t stored_us = 0;
    if (!ph_id_is_set(holder) && !ph_id_is_set(first) &&
        !ph_holder_has_parted(accounts, options->subaddress_separator, source->user, path.list[0], 0)) {
        return PH_OK;
    }
    PH_TRY(find_time(source, references, &stored_us));
    if (references.len == 0 && !ph_db_has_james_tables(ph_mailboxes_db(options->mailboxes), PH_JAMES_SIEVE)) {
        holder = first;
    } else if (!ph_id_is_set(holder)) {
        holder = ph_holder_at(accounts, &path, stored_us, arena);
    }
    if (!ph_holder_follow(accounts, &path, holder, stored_us, address)) {
        return refuse(delivery, *address, "the user, alias or group who had this address was removed");
    }
    *address = ph_bytes_str(ph_arena_strdup(arena, *address));
    return check_customer(source, *address, stored_us);
}

/* The forward of a user who has left is for their own mail, and not for what a colleague's script passed to them. */
static int check_leaver(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_account_states *states = ph_accounts_states(options->accounts);
    if (!ph_account_state_is_used(states, PH_ACCOUNT_CLOSED)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_targets targets;
    const int result = ph_recipient_expand(options->accounts, options->subaddress_separator, address, &arena,
                                           &targets, &delivery->error);
    if (result != PH_OK) {
        return ph_error_is_trouble(result) ? result : PH_OK; /* the action meets the refusal again */
    }
    return ph_id_is_set(targets.owner) &&
                   ph_account_state_get(states, PH_ACCOUNT_CLOSED, targets.owner.text, NULL, NULL) &&
                   !ph_address_is_of_other_customer(options->accounts, ph_delivery_name(delivery, user),
                                                    targets.address)
               ? ph_fail(&delivery->error, PH_EDENIED,
                         "%.100s: the user has left; name another address in the script",
                         ph_arena_strdup(&arena, address))
               : PH_OK;
}

static int follow_and_check(const struct source *source, struct ph_bytes *address)
{
    PH_TRY(follow(source, address));
    return source->action->is_trusted ? PH_OK : check_leaver(source->delivery, source->user, *address);
}

int ph_script_check_owner(struct ph_delivery *delivery, struct ph_filter *filter, struct ph_id user,
                          const struct ph_sieve_action *action, struct ph_id owner)
{
    const struct ph_bytes named = ph_delivery_name(delivery, owner);
    struct ph_bytes present = named;
    PH_TRY(follow(&(struct source){delivery, filter, user, action}, &present));
    return ph_bytes_eq(present, named) ? PH_OK
                                       : refuse(delivery, named, "the user who had this address was renamed");
}

int ph_script_follow_action(struct ph_delivery *delivery, struct ph_filter *filter, struct ph_id user,
                            struct ph_sieve_action *action)
{
    const struct source source = {delivery, filter, user, action};
    if (action->kind == PH_SIEVE_REDIRECT) {
        return follow_and_check(&source, &action->redirect.address);
    }
    struct ph_sieve_strings *lists[] = {&action->notify.to, &action->notify.cc, &action->notify.bcc};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        struct ph_bytes *items = ph_arena_alloc(&delivery->arena, (lists[i]->count + 1) * sizeof *items);
        for (size_t k = 0; k < lists[i]->count; k++) {
            items[k] = lists[i]->items[k];
            PH_TRY(follow_and_check(&source, &items[k]));
        }
        lists[i]->items = items;
    }
    return PH_OK;
}
