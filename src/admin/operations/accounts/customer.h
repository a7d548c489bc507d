/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives a domain to a customer (account/customers.h), and takes it away again. Administrators and tokens belong to the customer:
 * they lose a domain that leaves, and do not follow it to the next customer.
 *
 * Domains are canonical. Every change can be repeated. Blocking: the store.
 */
#ifndef PH_ADMIN_OPERATIONS_ACCOUNTS_CUSTOMER_H
#define PH_ADMIN_OPERATIONS_ACCOUNTS_CUSTOMER_H

#include "admin/operations/functions.h"

/* Checks that DOMAIN may be given to a customer of this NAME. */
int ph_op_customer_check_name(struct ph_operation *op, struct ph_bytes domain,
                              struct ph_bytes name) PH_MUST_USE;
/* Applies the argument "customer" of `domain set`. */
int ph_op_customer_set(struct ph_operation *op, struct ph_bytes domain) PH_MUST_USE;
/* Gives the lone DOMAIN to the customer NAME, and the customer's isolation and limits to DOMAIN. */
int ph_op_customer_join(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes name,
                        bool is_implied) PH_MUST_USE;
/* For a removal: makes DOMAIN a lone domain that no administrator or token with limited domains covers. */
int ph_op_customer_leave(struct ph_operation *op, struct ph_bytes domain) PH_MUST_USE;

/* Adds to the array OUT a text for each role and token that covers DOMAIN, but not OTHER. */
int ph_op_list_administrators(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes other,
                              json_t *out) PH_MUST_USE;
/* Warns of the domain aliases between domains that are apart: those of DOMAIN, or all if it is empty. */
int ph_op_warn_of_isolated_aliases(struct ph_operation *op, struct ph_bytes domain) PH_MUST_USE;
/* The same for one MAPPING, in any spelling. */
void ph_op_warn_of_isolated_alias(struct ph_operation *op, const struct ph_mapping *mapping);

#endif
