/* SPDX-License-Identifier: Apache-2.0 */
/* Protects the addresses of journals, of the postmaster and of routes from commands that would divert or end their mail. The checks
 * return PH_EDENIED. */
#ifndef PH_ADMIN_OPERATIONS_POLICY_JOURNAL_ADDRESS_H
#define PH_ADMIN_OPERATIONS_POLICY_JOURNAL_ADDRESS_H

#include "admin/operations/functions.h"

/* Refuses a caller who does not act for the site, if a journal of the site passes through or ends at NAME: an address or "@domain". */
int ph_op_journal_check_caller(struct ph_operation *op, struct ph_bytes name) PH_MUST_USE;
/* Refuses to remove MAPPING if it is the last one of an address that has a route, or that the mail of a journal or of smtp.postmaster
 * passes through. */
int ph_op_journal_check_mapping(struct ph_operation *op, const struct ph_mapping *mapping) PH_MUST_USE;
/* Refuses to end the mail of USER if they are the only target of a journal's alias. */
int ph_op_journal_check_target(struct ph_operation *op, struct ph_id user) PH_MUST_USE;

#endif
