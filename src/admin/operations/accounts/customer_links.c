/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/customer_links.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/listing.h"
#include "account/mapping/references.h"
#include "admin/account/withdrawn.h"
#include "admin/operations/accounts/access.h"
#include "auth/grant.h"
#include "base/local.h"
#include "delivery/expand/postmaster.h"
#include "mailbox/acl/acl.h"

void ph_customer_links_init(struct ph_customer_links *links)
{
    *links = (struct ph_customer_links){json_array(), json_array(), json_array(), json_array(), json_array()};
}

void ph_customer_links_fini(struct ph_customer_links *links)
{
    json_decref(links->former);
    json_decref(links->others);
    json_decref(links->obstacles);
    json_decref(links->outside);
    json_decref(links->held);
    ph_array_fini(&links->items.list);
    ph_array_fini(&links->to_end);
}

/* The rights to one mailbox are adjacent items with one text. */
static void add_text(json_t *list, const char *text)
{
    if (!ph_bytes_eq(ph_op_bytes_of(json_array_get(list, json_array_size(list) - 1)), ph_bytes_str(text))) {
        json_array_append_new(list, ph_op_string(ph_bytes_str(text)));
    }
}

/* A script stays active. Its redirect is refused at delivery (delivery/filing/script_ids.h), and its filing ends with the share. */
static void add_former(struct ph_operation *op, const struct ph_access_item *item,
                       struct ph_customer_links *links)
{
    const int kind = item->kind->id;
    const char *text = ph_op_describe_access(op, item);
    add_text(links->former, text);
    add_text(links->obstacles, text);
    if (kind != PH_RECORD_REDIRECTS && kind != PH_RECORD_FILINGS) {
        ph_array_push(&links->to_end, item);
    }
}

/* ITEM leads out of a domain that gets a new owner. */
static void add_unconfirmed(struct ph_operation *op, const struct ph_access_item *item,
                            struct ph_customer_links *links)
{
    const int kind = item->kind->id;
    const bool is_removed =
        kind == PH_RECORD_ALIASES || kind == PH_RECORD_GROUPS ||
        (kind == PH_RECORD_FORWARDS && ph_access_items_find(&links->items, item->owner) == NULL);
    add_text(is_removed ? links->outside : links->held, ph_op_describe_access(op, item));
    if (is_removed) {
        ph_array_push(&links->to_end, item);
    }
}

/* ITEM is a rule of a domain that gets a new owner, and leads to the domain TO unless it is a route. */
static int note_obstacle(struct ph_operation *op, const struct ph_access_item *item, struct ph_bytes to,
                         struct ph_customer_links *links)
{
    const int result =
        item->kind->id == PH_RULE_SETTING ? ph_domain_check(op->admin->accounts, to, op->err) : PH_OK;
    if (result == PH_ENOTFOUND || item->kind->id == PH_RULE_ROUTE) {
        add_text(links->obstacles, ph_op_describe_access(op, item));
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

struct inbound_search {
    struct ph_operation *op;
    struct ph_bytes domain;
    struct ph_bytes members; /* the domains of the present customer */
    struct ph_bytes next;    /* and of the next one */
    json_t *texts;
};

/* Lists a mapping by which a third party's mail goes to the domain, and so to its next customer. */
static int add_inbound(const struct ph_mapping *mapping, void *ctx)
{
    const struct inbound_search *search = ctx;
    struct ph_arena *arena = &search->op->arena;
    const struct ph_bytes from = ph_domain_of(mapping->source);
    if (ph_bytes_eq(ph_domain_of(mapping->target), search->domain) &&
        !ph_bytes_has_word(search->members, from) && !ph_bytes_has_word(search->next, from)) {
        const struct ph_access_item item = {.kind = ph_record_kind(ph_kind_of_mapping(mapping->type)),
                                            .of = ph_arena_strdup(arena, mapping->source),
                                            .party = ph_arena_strdup(arena, mapping->target)};
        add_text(search->texts, ph_op_describe_access(search->op, &item));
    }
    return PH_OK;
}

/* Lists the site's postmaster if it is in DOMAIN: it gets the postmaster mail of other customers, and notices about their users. */
static int add_postmaster(struct ph_operation *op, struct ph_bytes domain, json_t *texts)
{
    struct ph_bytes address = ph_bytes_str(op->admin->postmaster);
    if (address.len == 0 && op->admin->deliveries != NULL) {
        struct ph_bytes own = {0};
        const int found = ph_site_domain(op->admin->deliveries, &op->arena, &own, op->err);
        if (found != PH_OK) {
            return found == PH_ENOTFOUND ? PH_OK : found;
        }
        address = ph_address_join(PH_BYTES("postmaster"), own, &op->arena);
    }
    if (ph_address_canonical(address, &op->arena, &address, NULL) == PH_OK &&
        ph_bytes_eq(ph_domain_of(address), domain)) {
        add_text(texts, ph_arena_printf(&op->arena, "the site's postmaster %s",
                                        ph_arena_strdup(&op->arena, address)));
    }
    return PH_OK;
}

int ph_customer_links_find(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes partner,
                           bool has_new_owner, struct ph_customer_links *links)
{
    const struct ph_bytes members = ph_customer_domains(op->admin->accounts, domain, &op->arena);
    const struct ph_bytes next = ph_customer_domains(op->admin->accounts, partner, &op->arena);
    const struct ph_access_job job = {op->admin, &op->arena, op->err, .domains = members};
    PH_TRY(ph_access_items_read(&job, &links->items));
    for (size_t i = 0; i < links->items.list.count; i++) {
        const struct ph_access_item *item = &links->items.list.items[i];
        const struct ph_bytes from = ph_grant_domain_of(ph_bytes_str(item->of));
        const struct ph_bytes to = ph_grant_domain_of(ph_bytes_str(item->party));
        const bool is_outbound = ph_bytes_eq(from, domain);
        const bool is_route = item->kind->id == PH_RULE_ROUTE;
        /* The party of a membership is a customer, who may have the name of a domain. */
        if ((item->party == NULL && !is_route) || item->effect == PH_RESTRICTS ||
            item->kind->id == PH_DOMAIN_CUSTOMER || is_outbound == ph_bytes_eq(to, domain)) {
            continue;
        }
        /* The author of a customer's journal had both domains, even if the domain stands alone now, as after a restore. */
        const struct ph_bytes other = is_outbound ? to : from;
        if (ph_bytes_has_word(members, other) ||
            (item->kind->id == PH_RULE_SETTING && item->author != PH_AUTHOR_SITE &&
             !ph_bytes_has_word(next, other))) {
            add_former(op, item, links);
        } else if (item->effect != 0 && !ph_bytes_has_word(next, other) &&
                   (is_outbound || item->kind->is_rule ||
                    item->of[0] != '@') && /* add_inbound lists catch-alls */
                   (is_route || item->kind->id == PH_RECORD_SHARES || strchr(item->party, '@') != NULL)) {
            if (has_new_owner && is_outbound && !item->kind->is_rule) {
                add_unconfirmed(op, item, links);
            } else {
                add_text(links->others, ph_op_describe_access(op, item));
                PH_TRY(has_new_owner && is_outbound ? note_obstacle(op, item, to, links) : PH_OK);
            }
        }
    }
    PH_TRY(add_postmaster(op, domain, links->others));
    const struct ph_mapping_search inbound = {.to = ph_address_join(PH_BYTES(""), domain, &op->arena)};
    return ph_mapping_search(op->admin->accounts, &inbound, add_inbound,
                             &(struct inbound_search){op, domain, members, next, links->others}, op->err);
}

int ph_customer_links_revoke(struct ph_operation *op, const struct ph_customer_links *links)
{
    for (size_t i = 0; i < links->to_end.count; i++) {
        PH_TRY(ph_access_item_revoke(&(struct ph_access_job){op->admin, &op->arena, op->err}, &links->items,
                                     links->to_end.items[i]));
    }
    return PH_OK;
}

int ph_customer_links_note_held(struct ph_operation *op, struct ph_bytes domain,
                                const struct ph_customer_links *links)
{
    for (size_t i = 0; i < links->items.list.count; i++) {
        const struct ph_access_item *item = &links->items.list.items[i];
        const struct ph_granted granted = {item->kind->id, ph_bytes_str(item->of), ph_bytes_str(item->party)};
        const bool is_member = granted.kind == PH_RECORD_SHARES && item->effect != PH_RESTRICTS &&
                               item->number == PH_RIGHT_READ && strcmp(item->detail, "INBOX") == 0;
        if ((granted.kind == PH_RECORD_FORWARDS || is_member) &&
            ph_bytes_eq(ph_domain_of(granted.subject), domain)) {
            PH_TRY(ph_withdrawn_note(op->admin->accounts, &granted, op->err));
        }
    }
    return PH_OK;
}

static int keep_mapping(const struct ph_mapping *mapping, void *ctx)
{
    return json_array_append_new(ctx,
                                 json_pack("[i, o, o]", ph_kind_of_mapping(mapping->type),
                                           ph_op_string(mapping->source), ph_op_string(mapping->target)));
}

int ph_customer_links_note_removal(struct ph_operation *op, struct ph_bytes domain)
{
    const struct ph_mapping_search own = {.from_domain = domain};
    json_auto_t *mappings = json_array();
    PH_TRY(ph_mapping_search(op->admin->accounts, &own, keep_mapping, mappings, op->err));
    for (size_t i = 0; i < json_array_size(mappings); i++) {
        const json_t *one = json_array_get(mappings, i);
        const struct ph_granted granted = {(int)json_integer_value(json_array_get(one, 0)),
                                           ph_op_bytes_of(json_array_get(one, 1)),
                                           ph_op_bytes_of(json_array_get(one, 2))};
        PH_TRY(ph_withdrawn_note(op->admin->accounts, &granted, op->err));
    }
    return PH_OK;
}
