/* SPDX-License-Identifier: Apache-2.0 */
/* What gives others access to a domain that changes hands, or gives it access to its former customer. Blocking: the store. */
#ifndef PH_ADMIN_OPERATIONS_ACCOUNTS_CUSTOMER_LINKS_H
#define PH_ADMIN_OPERATIONS_ACCOUNTS_CUSTOMER_LINKS_H

#include "admin/core/operations-private.h"
#include "admin/recovery/access_items.h"

struct ph_customer_links {
    /* Arrays of texts. */
    json_t *
        former; /* between the domain and its customer's other domains, in both directions; the change ends them */
    json_t *others; /* between the domain and anything else that its next customer does not own */
    /* FORMER, and those of OTHERS that may send a new owner's mail to the former one: routes and outside journals. */
    json_t *obstacles;
    /* What a new owner must confirm is in these two instead. */
    json_t *outside; /* targets of the domain's aliases and groups, which the change removes */
    json_t *held;    /* forwards, redirects and shares of its accounts, which a new epoch turns off */
    struct ph_access_items items; /* of the customer */
    PH_ARRAY(const struct ph_access_item *) to_end;
};

void ph_customer_links_init(struct ph_customer_links *links);
void ph_customer_links_fini(struct ph_customer_links *links);
/* PARTNER is a domain of the next customer, or empty. Both are canonical. */
int ph_customer_links_find(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes partner,
                           bool has_new_owner, struct ph_customer_links *links) PH_MUST_USE;
int ph_customer_links_revoke(struct ph_operation *op, const struct ph_customer_links *links) PH_MUST_USE;
/* Notes for `apply` that the forwards and shared mailboxes of DOMAIN end with its tenure. Adding one again would approve it. */
int ph_customer_links_note_held(struct ph_operation *op, struct ph_bytes domain,
                                const struct ph_customer_links *links) PH_MUST_USE;

/* Notes for `apply` that the mappings of DOMAIN, which is being removed, end with its tenure. */
int ph_customer_links_note_removal(struct ph_operation *op, struct ph_bytes domain) PH_MUST_USE;

#endif
