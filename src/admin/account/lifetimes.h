/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How long each kind of record lasts (the column `life` of account/records.def), and the purge that applies it.
 *
 * A write removes some of its user's expired records, but an idle user causes no writes. Threads: any. Blocking: the purge.
 */
#ifndef PH_ADMIN_ACCOUNT_LIFETIMES_H
#define PH_ADMIN_ACCOUNT_LIFETIMES_H

#include "account/record_kinds.h"
#include "admin/core/operations.h"

/* Describes the lifetime of KIND, for the manual. */
const char *ph_lifetime_text(const struct ph_record_kind *kind);

/* Removes the expired records of USER, or those of all users and the site if USER is not set. It deletes no mail from a mailbox or the
 * vault, and ends early when the server stops. */
int ph_lifetimes_apply(const struct ph_admin *admin, struct ph_id user, struct ph_error *err) PH_MUST_USE;

#endif
