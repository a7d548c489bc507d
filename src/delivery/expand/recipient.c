/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An address is looked up in this order, and the first that is there decides:
 *
 *     a route for the address       the next hop, also for its subaddresses
 *     a user with this name         his forwards, or himself where he has none
 *     aliases and groups            all their targets; local ones first, then those of the directory
 *     local+tag                     the same two for the local part without tag; the tag chooses no mailbox
 *     a route for the domain        the next hop
 *     the domain's catch-all        its targets; of a domain that is another's alias, the same name there
 *
 * Targets are looked up the same way, breadth first. Each address is looked up once, so a loop ends by itself;
 * what it leads to besides is delivered. A target whose domain is not local is an outside target. A user
 * whose forwards lead nowhere, or only in a circle, keeps the mail. A catch-all does not take the target of a forward,
 * because a typing error would give one user's mail to another.
 *
 * A closed account keeps no mail, and passes on only its own: that which has come through nothing but aliases with one target and
 * the forwards of other closed accounts. Its forward comes before its route. Its address never falls to a catch-all.
 *
 * Expansion has no limit on depth or width, because a limit here would refuse mail for mappings that were accepted. Its
 * cost is bounded by the stored mappings, and their number per address is limited when they are added.
 *
 * A keyspace shared with James follows the rules in account/mapping/james_mappings.h instead.
 */
#include "delivery/expand/recipient.h"

#include "account/account_state.h"
#include "account/address.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/mapping/groups.h"
#include "account/mapping/james_mappings.h"
#include "account/user_name.h"
#include "base/local.h"
#include "base/map.h"
#include "delivery/policy/policy.h"

struct edge {
    struct item *from;
    struct edge *next;
    bool is_forward; /* or a domain alias that continues one */
};

struct item {
    struct ph_map_node node;
    struct item *next;
    struct ph_bytes address; /* in the set of users, the text of the id */
    struct ph_id user;       /* whose address it is; else not set */
    struct item *forwarder;  /* the nearest one on the first way here; NULL: some way has no forward */
    bool has_other_forwarder;
    struct edge *sources;
    unsigned source_count;
    struct item *next_live;
    bool has_given_local_part;    /* it came through a domain alias, so the client chose its local part */
    bool needs_foreign_catch_all; /* only the catch-all of another domain than the first item's leads here */
    bool is_domain_alias_of_first;
    bool is_only_forwarded_to; /* only forwards and the directory lead here, so no catch-all takes it */
    bool has_skipped_catch_all;
    bool is_caught; /* a catch-all takes it */
    bool is_outside;
    bool is_routed;
    bool is_stopped; /* see ph_expansion_gate; it is not looked up */
    bool is_live;    /* mail for it ends somewhere */
};

struct expansion {
    struct ph_accounts *accounts;
    struct ph_arena *arena;
    struct ph_error *err;
    char separator;
    struct item *first;
    struct item **last;
    struct ph_map seen; /* both of struct item, in the arena */
    struct ph_map users;
    struct item *found; /* the users, in the order found */
    struct item **last_found;
    unsigned outside_count;
    bool skips_catch_all;
    bool is_for_sender;
    bool includes_closed;
    bool has_discard;
    /* The mail is not that of one person who has left. Until this is set, each address has led to only one other. */
    bool is_shared;
    struct ph_expansion_gate gate;
    struct ph_bytes restricted;
    struct ph_passed_address *passed;
    struct ph_crossing *crossings;
    struct ph_crossing **last_crossing;
    /* Of the address at hand. */
    struct item *current;
    struct ph_bytes local;
    struct ph_id user; /* whose forwards are read; not set while aliases are */
    unsigned mappings;
    bool is_in_directory; /* while its members are added */
};

/* ---- A set of names ---- */

static bool has_address(const void *item, const void *key)
{
    const struct item *known = item;
    return ph_bytes_eq(known->address, *(const struct ph_bytes *)key);
}

/* Adds an item for ADDRESS, which must live as long as the arena. */
static struct item *add_item(struct expansion *x, struct ph_map *set, uint32_t hash, struct ph_bytes address)
{
    struct item *item = ph_arena_alloc(x->arena, sizeof *item);
    *item = (struct item){.address = address};
    ph_map_add(set, &item->node, hash);
    return item;
}

/* ---- The way from address to users ---- */

/* Appends ADDRESS to the list that ends at *LAST, unless SET has it already. Returns the new item, or NULL. */
static struct item *add_once(struct expansion *x, struct ph_map *set, struct item ***last,
                             struct ph_bytes address)
{
    const uint32_t hash = ph_hash_bytes(address);
    if (ph_map_find(set, hash, has_address, &address) != NULL) {
        return NULL;
    }
    struct item *item = add_item(x, set, hash, ph_arena_bytes(x->arena, address));
    **last = item;
    *last = &item->next;
    return item;
}

/* An address for which a catch-all was skipped is looked up once more, as a new item, when an alias leads to it too. */
static void allow_catch_all(struct expansion *x, struct ph_bytes address)
{
    struct item *item = ph_map_find(&x->seen, ph_hash_bytes(address), has_address, &address);
    if (item != NULL && item->has_skipped_catch_all) {
        ph_map_remove(&x->seen, &item->node);
    } else if (item != NULL) {
        item->is_only_forwarded_to = false;
    }
}

static bool is_closed(const struct expansion *x, struct ph_id user)
{
    return !x->includes_closed &&
           ph_account_state_get(ph_accounts_states(x->accounts), PH_ACCOUNT_CLOSED, user.text, NULL, NULL);
}

static bool can_keep(const struct expansion *x, const struct item *item)
{
    return item != NULL && ph_id_is_set(item->user) && !is_closed(x, item->user);
}

/* If several users forward to one alias, no single one can keep the mail instead, so it counts as the alias's. */
static const struct item *forwarder_by(const struct item *source)
{
    return ph_id_is_set(source->user) ? source : source->has_other_forwarder ? NULL : source->forwarder;
}

/* Notes that the address at hand leads to ADDRESS, if that is another customer's. Returns true if the gate makes it an outside target. */
static bool cross(struct expansion *x, struct ph_bytes address, bool is_forward)
{
    struct item *from = x->current;
    if (x->is_for_sender || !ph_address_is_of_other_customer(x->accounts, from->address, address)) {
        return false;
    }
    const struct item *forwarder = forwarder_by(from);
    address = ph_arena_bytes(x->arena, address);
    if (x->gate.is_stopped == NULL || !x->gate.is_stopped(x->gate.ctx, from->address, address)) {
        const struct ph_crossing crossing = {
            {address, can_keep(x, forwarder) ? forwarder->user : PH_NO_ID, .source = from->address}};
        *x->last_crossing = ph_arena_copy(x->arena, &crossing, sizeof crossing);
        x->last_crossing = &(*x->last_crossing)->next;
        return false;
    }
    const struct item stopped = {
        .address = address,
        .forwarder = ph_id_is_set(x->user) ? from : from->forwarder,
        .sources = ph_arena_copy(x->arena, &(struct edge){from, NULL, is_forward}, sizeof(struct edge)),
        .source_count = 1,
        .is_outside = true,
        .is_stopped = true,
        .is_live = true};
    *x->last = ph_arena_copy(x->arena, &stopped, sizeof stopped);
    x->last = &(*x->last)->next;
    x->outside_count++;
    return true;
}

static int push(struct expansion *x, struct ph_bytes address, bool has_given_local_part,
                bool is_foreign_catch_all)
{
    struct item *forwarder = ph_id_is_set(x->user) ? x->current : x->current->forwarder;
    const bool needs_foreign_catch_all = is_foreign_catch_all || x->current->needs_foreign_catch_all;
    const bool is_forward =
        ph_id_is_set(x->user) || (has_given_local_part && x->current->is_only_forwarded_to);
    if (x->passed == NULL || x->passed->address.ptr != x->current->address.ptr) {
        const struct ph_passed_address passed = {x->current->address, x->current->user, x->passed};
        x->passed = ph_arena_copy(x->arena, &passed, sizeof passed);
    }
    /* Only the site can make a domain the alias of another customer's, and that is a second name for it. */
    if (!has_given_local_part && cross(x, address, is_forward)) {
        return PH_OK;
    }
    const bool skips_catch_all = is_forward || x->is_in_directory;
    if (!skips_catch_all) {
        allow_catch_all(x, address);
    }
    struct item *item = add_once(x, &x->seen, &x->last, address);
    if (item != NULL) {
        item->is_only_forwarded_to = skips_catch_all;
        item->forwarder = forwarder;
        item->needs_foreign_catch_all = needs_foreign_catch_all;
        item->has_given_local_part = has_given_local_part;
        item->is_domain_alias_of_first =
            has_given_local_part && (x->current == x->first || x->current->is_domain_alias_of_first);
    } else {
        item = ph_map_find(&x->seen, ph_hash_bytes(address), has_address, &address);
        item->has_other_forwarder = item->has_other_forwarder || forwarder != item->forwarder;
        item->forwarder = forwarder == NULL ? NULL : item->forwarder;
        item->needs_foreign_catch_all = item->needs_foreign_catch_all && needs_foreign_catch_all;
    }
    item->sources =
        ph_arena_copy(x->arena, &(struct edge){x->current, item->sources, is_forward}, sizeof(struct edge));
    item->source_count++;
    return PH_OK;
}

static int deliver_to(struct expansion *x, struct ph_id user)
{
    if (!is_closed(x, user)) {
        x->current->is_live = true;
        (void)add_once(x, &x->users, &x->last_found, user.text);
    }
    return PH_OK;
}

/* Sends the address at hand to another server. A client must not be able to choose a source route for it. */
static int send_on(struct expansion *x, bool is_routed)
{
    struct item *item = x->current;
    if (item->has_given_local_part && ph_recipient_has_source_route(item->address)) {
        return PH_ENOTFOUND;
    }
    item->is_outside = true;
    item->is_routed = is_routed;
    item->is_live = true;
    x->outside_count++;
    return PH_OK;
}

/* NAME is an address or a domain term. */
static bool has_route(const struct expansion *x, struct ph_bytes name)
{
    if (!ph_rules_exist(x->accounts, PH_RULE_ROUTE)) {
        return false;
    }
    const struct ph_bytes subject =
        ph_bytes_starts(name, PH_BYTES("@")) ? name : ph_term_holder(ph_user_id(x->accounts, name), x->arena);
    return ph_rule_get(x->accounts, PH_RULE_ROUTE, subject, PH_BYTES(""), x->arena).len > 0;
}

static int stop_at_forward(const struct ph_mapping *mapping, void *ctx)
{
    (void)ctx;
    return mapping->type == PH_MAPPING_FORWARD ? PH_ECONFLICT : PH_OK;
}

/* If the forwards cannot be read, the lookup that follows reports it. */
static bool takes_route(const struct expansion *x, struct ph_bytes address)
{
    return has_route(x, address) &&
           (!is_closed(x, ph_user_id(x->accounts, address)) ||
            (!x->is_shared && ph_mapping_list(x->accounts, address, stop_at_forward, NULL, NULL) == PH_OK));
}

/* Returns PH_EDENIED if ADDRESS is a group that does not accept the message. */
static int check_poster(struct expansion *x, struct ph_bytes address)
{
    const int result =
        x->gate.check_poster == NULL ? PH_OK : x->gate.check_poster(x->gate.ctx, address, x->err);
    x->restricted = result == PH_EDENIED ? address : x->restricted;
    return result;
}

static bool is_blocked(const struct expansion *x, struct ph_id user)
{
    return x->gate.is_blocked != NULL && x->gate.is_blocked(x->gate.ctx, user);
}

static int push_user(struct ph_id user, void *ctx)
{
    struct expansion *x = ctx;
    return ph_domain_group_includes(x->accounts, user)
               ? push(x, ph_user_name(x->accounts, user), false, false)
               : PH_OK;
}

static int take_mapping(const struct ph_mapping *mapping, void *ctx)
{
    struct expansion *x = ctx;
    bool is_forward = mapping->type == PH_MAPPING_FORWARD;
    const bool is_catch_all = mapping->source.ptr[0] == '@' && mapping->target.ptr[0] != '@';
    if (is_forward != (ph_id_is_set(x->user)) ||
        (is_catch_all && (x->skips_catch_all || x->current->is_only_forwarded_to))) {
        return PH_OK;
    }
    x->current->is_caught = x->current->is_caught || is_catch_all;
    x->mappings++;
    x->is_shared = x->is_shared || x->mappings > 1 || mapping->type == PH_MAPPING_GROUP ||
                   (is_forward && !is_closed(x, x->user));
    if (ph_bytes_eq(mapping->target, PH_BYTES(PH_MAPPING_DISCARD))) {
        x->has_discard = true;
        x->current->is_live = true;
        return PH_OK;
    }
    if (ph_mapping_follows_domain(mapping)) {
        return ph_user_list(x->accounts, ph_bytes_from(mapping->target, 1), push_user, x, x->err);
    }
    if (is_forward && ph_bytes_eq(mapping->target, mapping->source)) {
        return deliver_to(x, x->user);
    }
    const bool is_foreign_catch_all = mapping->source.ptr[0] == '@' &&
                                      !x->current->is_domain_alias_of_first &&
                                      !ph_bytes_eq(mapping->source, ph_term_domain(x->first->address));
    return mapping->target.ptr[0] != '@'
               ? push(x, mapping->target, false, is_foreign_catch_all)
               : push(x,
                      ph_bytes_str(ph_arena_printf(x->arena, "%.*s%.*s", (int)x->local.len,
                                                   (const char *)x->local.ptr, (int)mapping->target.len,
                                                   (const char *)mapping->target.ptr)),
                      true, false);
}

/* Follows the forwards of USER, or if that is not set, the aliases of SOURCE. */
static int follow(struct expansion *x, struct ph_bytes source, struct ph_id user)
{
    x->user = user;
    x->mappings = 0;
    return ph_mapping_list(x->accounts, source, take_mapping, x, x->err);
}

static int follow_closed(struct expansion *x, struct ph_bytes address, struct ph_id user)
{
    struct ph_bytes state = {0};
    if (x->is_shared || is_blocked(x, user)) {
        return PH_OK;
    }
    PH_TRY(follow(x, address, user));
    (void)ph_account_state_get(ph_accounts_states(x->accounts), PH_ACCOUNT_CLOSED, user.text, x->arena,
                               &state);
    return x->mappings == 0 && ph_bytes_eq(state, PH_BYTES(PH_RECIPIENT_FORWARD_CHANGES))
               ? ph_fail(x->err, PH_EUNAVAILABLE,
                         "`user leave` or `user resume` has not finished for this user")
               : PH_OK;
}

/* The directory gives the members of nested groups in one list. Adds to LEFT_OUT those of each group in NAMES that refuses the message. */
static int find_restricted_members(struct expansion *x, struct ph_bytes names, struct ph_map *left_out)
{
    struct ph_bytes name;
    int result = PH_OK;
    while (result == PH_OK && ph_directory_next_target(&names, &name)) {
        struct ph_bytes rows = {0};
        struct ph_bytes member;
        result = check_poster(x, name);
        result =
            result == PH_EDENIED ? ph_directory_targets(x->accounts, name, x->arena, &rows, x->err) : result;
        while (result == PH_OK && ph_directory_next_target(&rows, &member)) {
            (void)add_item(x, left_out, ph_hash_bytes(member), member);
        }
    }
    return result;
}

/* Follows ADDRESS as an alias or a group of the directory. Returns PH_ENOTFOUND if it is neither. */
static int follow_directory(struct expansion *x, struct ph_bytes address)
{
    struct ph_map left_out = {.arena = x->arena};
    struct ph_bytes rows = {0};
    struct ph_bytes names = {0};
    struct ph_bytes target;
    x->user = PH_NO_ID;
    int result = ph_directory_group(x->accounts, address, x->arena, &rows, &names, x->err);
    if (result != PH_OK || rows.len == 0) {
        return result == PH_OK ? PH_ENOTFOUND : result;
    }
    result = find_restricted_members(x, names, &left_out);
    x->is_in_directory = true;
    while (result == PH_OK && ph_directory_next_target(&rows, &target)) {
        x->is_shared = x->is_shared || names.len > 0 || rows.len > 0;
        if (ph_map_find(&left_out, ph_hash_bytes(target), has_address, &target) == NULL) {
            (void)push(x, target, false, false);
        }
    }
    x->is_in_directory = false;
    return result;
}

/* The user or the aliases of this name; PH_ENOTFOUND where it has neither. */
static int resolve_name(struct expansion *x, struct ph_bytes address)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    if (ph_address_split(address, &local, &domain) && local.len > PH_ADDRESS_LOCAL_MAX) {
        return PH_ENOTFOUND;
    }
    struct ph_id user;
    int result = ph_address_respell(x->accounts, &address, x->arena, x->err);
    result = result == PH_OK ? check_poster(x, address) : result;
    if (result != PH_OK) {
        return result == PH_EDENIED ? PH_OK : result;
    }
    if (!x->is_for_sender && takes_route(x, address)) {
        return send_on(x, true);
    }
    result = ph_user_of_address(x->accounts, address, &user, x->err);
    if (result == PH_OK) {
        x->current->user = user;
        if (!x->is_for_sender && is_closed(x, user)) {
            return follow_closed(x, address, user);
        }
        x->mappings = 0;
        result = x->is_for_sender || is_blocked(x, user) ? PH_OK : follow(x, address, user);
        return result == PH_OK && x->mappings == 0 ? deliver_to(x, user) : result;
    }
    if (result == PH_ENOTFOUND) {
        result = follow(x, address, PH_NO_ID);
        result = result == PH_OK && x->mappings == 0 ? follow_directory(x, address) : result;
    }
    if (result == PH_ENOTFOUND && !x->is_for_sender && ph_directory_client(x->accounts) != NULL) {
        /* The forwards of an account whose entry is gone. */
        user = ph_user_id(x->accounts, address);
        if (is_closed(x, user)) {
            return follow_closed(x, address, user);
        }
        result = follow(x, address, user);
        result = result == PH_OK && x->mappings == 0 ? PH_ENOTFOUND : result;
    }
    return result;
}

static int resolve(struct expansion *x, struct item *item)
{
    const struct ph_bytes address = item->address;
    struct ph_bytes local;
    struct ph_bytes domain;
    x->current = item;
    (void)ph_address_split(address, &local, &domain);
    int result = ph_domain_check(x->accounts, domain, x->err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_EDENIED : result;
    }
    result = resolve_name(x, address);
    if (result == PH_ENOTFOUND) {
        const struct ph_bytes base = ph_policy_base_address(address, x->separator, x->arena);
        result = ph_bytes_eq(base, address) ? result : resolve_name(x, base);
    }
    if (result == PH_ENOTFOUND && has_route(x, ph_term_domain(address))) {
        return send_on(x, true);
    }
    if (result == PH_ENOTFOUND) {
        struct ph_bytes catch_all = ph_bytes_from(address, local.len);
        x->local = local;
        item->has_skipped_catch_all = item->is_only_forwarded_to;
        result = follow(x, catch_all, PH_NO_ID);
        if (result == PH_OK && x->mappings == 0) {
            result = PH_ENOTFOUND;
        }
    }
    return result;
}

static void add_outside(const struct expansion *x, const struct item *item, const struct item *forwarder,
                        const struct item *source, struct ph_targets *targets)
{
    targets->outside[targets->outside_count++] = (struct ph_outside_target){
        item->address, can_keep(x, forwarder) ? forwarder->user : PH_NO_ID, item->is_routed,
        source == x->first ? targets->address : source->address, item->is_stopped};
}

static void fill_targets(const struct expansion *x, struct ph_targets *out_targets)
{
    out_targets->list = ph_arena_alloc(x->arena, x->users.count * sizeof out_targets->list[0]);
    for (const struct item *item = x->found; item != NULL; item = item->next) {
        out_targets->list[out_targets->count++] =
            (struct ph_target){.user = ph_id_stored(item->address), .mailbox = PH_BYTES("INBOX")};
    }
    if (x->outside_count == 0) {
        return;
    }
    size_t room = 0;
    for (const struct item *item = x->first; item != NULL; item = item->next) {
        room += item->is_outside ? 1 + item->source_count : 0;
    }
    out_targets->outside = ph_arena_alloc(x->arena, room * sizeof out_targets->outside[0]);
    for (const struct item *item = x->first; item != NULL; item = item->next) {
        if (item->is_outside && (item->sources == NULL || item->is_routed)) {
            add_outside(x, item, item->forwarder, x->first, out_targets);
        } else if (item->is_outside) {
            for (const struct edge *edge = item->sources; edge != NULL; edge = edge->next) {
                add_outside(x, item, forwarder_by(edge->from), edge->from, out_targets);
            }
        }
    }
}

/* A catch-all gives the right to send only in its domain and that domain's aliases. Elsewhere its user still counts as a
 * second recipient. */
static struct ph_id find_owner(const struct expansion *x)
{
    struct ph_id owner = PH_NO_ID;
    bool has_right = !x->is_for_sender;
    for (const struct item *item = x->first; item != NULL; item = item->next) {
        if (item->forwarder != NULL || (!ph_id_is_set(item->user) && !item->is_outside)) {
            continue;
        }
        if (!ph_id_is_set(item->user) || (ph_id_is_set(owner) && !ph_id_eq(owner, item->user))) {
            return PH_NO_ID;
        }
        owner = item->user;
        has_right = has_right || !item->needs_foreign_catch_all;
    }
    return has_right ? owner : PH_NO_ID;
}

/* Delivers to each user at whom the way enters a part that leads nowhere. */
static void keep_stranded_mail(struct expansion *x)
{
    struct item *stack = NULL;
    for (struct item *item = x->first; item != NULL; item = item->next) {
        item->next_live = stack;
        stack = item->is_live ? item : stack;
    }
    while (stack != NULL) {
        const struct edge *edge = stack->sources;
        const bool is_caught = stack->is_caught;
        for (stack = stack->next_live; edge != NULL; edge = edge->next) {
            if (!edge->from->is_live && !(is_caught && edge->is_forward)) {
                edge->from->is_live = true;
                edge->from->next_live = stack;
                stack = edge->from;
            }
        }
    }
    for (struct item *item = x->first; item != NULL; item = item->next) {
        if (!item->is_live && can_keep(x, item) &&
            (!can_keep(x, item->forwarder) || item->forwarder->is_live)) {
            (void)add_once(x, &x->users, &x->last_found, item->user.text);
        }
    }
}

/* Prefetches the next addresses of the queue, from FIRST on. Returns how many those are. */
static unsigned prefetch(const struct expansion *x, const struct item *first)
{
    struct ph_bytes addresses[PH_ACCOUNTS_PREFETCH_MAX];
    unsigned count = 0;
    for (const struct item *item = first; item != NULL && count < PH_ACCOUNTS_PREFETCH_MAX;
         item = item->next) {
        addresses[count++] = item->address;
    }
    ph_accounts_prefetch(x->accounts, addresses, count);
    return count;
}

/* Resolves the target of a mapping. Like a catch-all, the site's postmaster does not take a forward to a missing local address. */
static int resolve_target(struct expansion *x, struct item *item)
{
    const int result = resolve(x, item);
    const bool is_missing = result == PH_ENOTFOUND && !item->is_only_forwarded_to;
    struct ph_bytes postmaster = {0};
    if (x->gate.find_postmaster == NULL || (!is_missing && result != PH_EDENIED)) {
        return result;
    }
    const int found = x->gate.find_postmaster(x->gate.ctx, item->address, is_missing, &postmaster, x->err);
    if (found != PH_OK) {
        return found == PH_ENOTFOUND ? result : found;
    }
    PH_TRY(ph_address_canonical(postmaster, x->arena, &postmaster, x->err));
    x->user = PH_NO_ID;
    item->is_caught = is_missing;
    return push(x, postmaster, false, false);
}

static int follow_own_rules(struct expansion *x)
{
    int result = resolve(x, x->first);
    struct ph_error ambiguity = {0};
    unsigned prefetched = 0;
    for (struct item *item = x->first->next; item != NULL && (result == PH_OK || result == PH_ENOTFOUND);
         item = item->next) {
        prefetched = (prefetched > 0 ? prefetched : prefetch(x, item)) - 1;
        result = item->is_stopped ? PH_OK : resolve_target(x, item);
        if (result == PH_EDENIED) {
            result = send_on(x, false);
        } else if (result == PH_EUNAVAILABLE && ph_directory_is_ambiguity(x->err)) {
            ambiguity = *x->err; /* one such member does not stop a group */
            item->is_live = true;
            result = PH_OK;
        }
    }
    keep_stranded_mail(x);
    if (ambiguity.code != PH_OK && x->users.count + x->outside_count == 0) {
        return ph_fail(x->err, ambiguity.code, "%s", ambiguity.text);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* James's rewriting does not say which step was a forward. Every target of a user's own address counts as one. */
static int add_james_targets(struct expansion *x, const struct ph_james_target *target)
{
    struct item *root = x->first;
    int result = PH_OK;
    for (; result == PH_OK && target != NULL; target = target->next) {
        x->current = root;
        x->user = root->user;
        if (!target->has_given_local_part && cross(x, target->address, ph_id_is_set(root->user))) {
            continue;
        }
        struct item *item = add_once(x, &x->seen, &x->last, target->address);
        x->current = item == NULL ? root : item;
        if (item != NULL) {
            item->has_given_local_part = target->has_given_local_part;
            item->forwarder = ph_id_is_set(root->user) ? root : NULL;
        }
        if (target->is_outside ||
            (has_route(x, target->address) && !is_closed(x, ph_user_id(x->accounts, target->address)))) {
            result = item == NULL ? PH_OK : send_on(x, !target->is_outside);
        } else {
            struct ph_id user;
            result = ph_user_of_address(x->accounts, target->address, &user, x->err);
            if (result == PH_OK && item != NULL) {
                item->user = user;
            }
            result = result == PH_OK ? deliver_to(x, user) : result;
        }
        result = result == PH_ENOTFOUND ? PH_OK : result; /* removed in the meantime */
    }
    return result;
}

static int follow_james_rules(struct expansion *x)
{
    const struct ph_bytes address = x->first->address;
    const struct ph_bytes base = ph_policy_base_address(address, x->separator, x->arena);
    const struct ph_bytes domain = ph_term_domain(address);
    struct ph_james_target *target = NULL;
    struct ph_id user;
    int result = ph_domain_check(x->accounts, ph_bytes_from(domain, 1), x->err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_EDENIED : result;
    }
    result = check_poster(x, base);
    if (result != PH_OK) {
        return result == PH_EDENIED ? PH_OK : result;
    }
    if (takes_route(x, address) || takes_route(x, base)) {
        result = send_on(x, true);
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    result = ph_james_rewrite(x->accounts, x->separator, address, x->is_shared, x->arena, &target, x->err);
    if (result == PH_OK && target != NULL && ph_user_of_address(x->accounts, base, &user, NULL) == PH_OK) {
        x->first->user = user;
    }
    result = result == PH_OK ? add_james_targets(x, target) : result;
    if (result == PH_OK && target == NULL && has_route(x, domain)) {
        (void)send_on(x, true);
    }
    return result;
}

static void begin(struct expansion *x, struct ph_bytes canonical)
{
    x->seen.arena = x->arena;
    x->users.arena = x->arena;
    x->last = &x->first;
    x->last_found = &x->found;
    x->current = add_once(x, &x->seen, &x->last, canonical);
    x->current->has_given_local_part = true;
    x->current->is_only_forwarded_to = x->gate.is_forward;
    x->is_shared = x->gate.is_journal;
    x->last_crossing = &x->crossings;
}

static int expand_once(struct expansion *x, struct ph_bytes address, struct ph_targets *out_targets)
{
    struct ph_bytes canonical;
    int result = ph_address_canonical_in_envelope(address, x->arena, &canonical, x->err);
    if (result != PH_OK) {
        return result;
    }
    begin(x, canonical);
    result = ph_accounts_is_shared_with_james(x->accounts) && !x->is_for_sender ? follow_james_rules(x)
                                                                                : follow_own_rules(x);
    if (result != PH_OK) {
        return result == PH_EDENIED ? ph_fail(x->err, PH_EDENIED, "the domain is not local") : result;
    }
    const bool is_empty = x->users.count == 0 && x->outside_count == 0;
    if (is_empty && !x->has_discard && x->restricted.len == 0) {
        return ph_fail(x->err, PH_ENOTFOUND, "no user or alias has this address");
    }
    *out_targets = (struct ph_targets){.address = canonical,
                                       .owner = find_owner(x),
                                       .restricted = x->restricted,
                                       .is_discarded = is_empty && x->has_discard,
                                       .passed = x->passed,
                                       .crossings = x->crossings};
    x->first->address = address; /* a next hop gets it as the client wrote it */
    fill_targets(x, out_targets);
    return PH_OK;
}

/* A lookup in the directory or another command can rename an account whose old address was already read. */
static int expand(const struct expansion *start, struct ph_bytes address, struct ph_targets *out_targets)
{
    enum { PASSES_MAX = 3 };
    struct ph_account_states *states = ph_accounts_states(start->accounts);
    for (unsigned pass = 1;; pass++) {
        struct expansion x = *start;
        const uint64_t mark = ph_account_states_mark(states);
        const int result = expand_once(&x, address, out_targets);
        if (pass == PASSES_MAX || mark == ph_account_states_mark(states)) {
            return result;
        }
    }
}

/* Returns the missing address that ADDRESS is, or leads to through domain aliases. Else returns nothing. */
static struct ph_bytes find_missing(struct ph_accounts *accounts, char separator, struct ph_bytes address,
                                    bool follows_domain_aliases, struct ph_arena *arena)
{
    struct ph_error ignored = {0};
    struct expansion x = {.accounts = accounts,
                          .arena = arena,
                          .err = &ignored,
                          .separator = separator,
                          .skips_catch_all = true};
    if (ph_address_canonical(address, arena, &address, NULL) != PH_OK) {
        return PH_BYTES("");
    }
    begin(&x, address);
    struct item *item = x.first;
    int result = resolve(&x, item);
    while (result == PH_OK && follows_domain_aliases && item->next != NULL &&
           item->next->is_domain_alias_of_first) {
        item = item->next;
        result = resolve(&x, item);
    }
    return result == PH_ENOTFOUND && item->next == NULL ? item->address : PH_BYTES("");
}

struct ph_bytes ph_recipient_follow_domain_aliases(struct ph_accounts *accounts, char subaddress_separator,
                                                   struct ph_bytes address, struct ph_arena *arena)
{
    struct ph_error ignored = {0};
    struct expansion x = {.accounts = accounts,
                          .arena = arena,
                          .err = &ignored,
                          .separator = subaddress_separator,
                          .skips_catch_all = true};
    if (ph_address_canonical(address, arena, &address, NULL) != PH_OK) {
        return PH_BYTES("");
    }
    begin(&x, address);
    struct item *item = x.first;
    while (resolve(&x, item) == PH_OK && item->next != NULL && item->next->is_domain_alias_of_first &&
           item->next->next == NULL) {
        item = item->next;
    }
    return item == x.first ? PH_BYTES("") : item->address;
}

bool ph_recipient_is_missing(struct ph_accounts *accounts, char subaddress_separator, struct ph_bytes address)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const bool is_missing = find_missing(accounts, subaddress_separator, address, false, &arena).len > 0;
    ph_arena_fini(&arena);
    return is_missing;
}

bool ph_recipient_is_missing_target(struct ph_accounts *accounts, char subaddress_separator,
                                    struct ph_bytes target, struct ph_arena *arena,
                                    struct ph_bytes *out_address)
{
    *out_address = find_missing(accounts, subaddress_separator, target, true, arena);
    return out_address->len > 0;
}

int ph_recipient_expand_for(struct ph_accounts *accounts, char subaddress_separator, struct ph_bytes address,
                            struct ph_expansion_gate gate, struct ph_arena *arena,
                            struct ph_targets *out_targets, struct ph_error *err)
{
    const struct expansion x = {
        .accounts = accounts, .arena = arena, .err = err, .separator = subaddress_separator, .gate = gate};
    return expand(&x, address, out_targets);
}

int ph_recipient_expand(struct ph_accounts *accounts, char subaddress_separator, struct ph_bytes address,
                        struct ph_arena *arena, struct ph_targets *out_targets, struct ph_error *err)
{
    return ph_recipient_expand_for(accounts, subaddress_separator, address, (struct ph_expansion_gate){0},
                                   arena, out_targets, err);
}

struct ph_id ph_recipient_owner(struct ph_accounts *accounts, char subaddress_separator,
                                struct ph_bytes address, struct ph_arena *arena)
{
    const struct expansion x = {.accounts = accounts,
                                .arena = arena,
                                .err = &(struct ph_error){0},
                                .separator = subaddress_separator,
                                .skips_catch_all = true,
                                .is_for_sender = true,
                                .includes_closed = true};
    struct ph_targets targets;
    return expand(&x, address, &targets) == PH_OK ? targets.owner : PH_NO_ID;
}

int ph_recipient_expand_sender(struct ph_accounts *accounts, char subaddress_separator,
                               struct ph_bytes address, struct ph_arena *arena,
                               struct ph_targets *out_targets, struct ph_error *err)
{
    const struct expansion x = {.accounts = accounts,
                                .arena = arena,
                                .err = err,
                                .separator = subaddress_separator,
                                .is_for_sender = true};
    return expand(&x, address, out_targets);
}
