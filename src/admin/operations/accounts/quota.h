/* SPDX-License-Identifier: Apache-2.0 */
/* The written form of a quota limit. */
#ifndef PH_ADMIN_OPERATIONS_ACCOUNTS_QUOTA_H
#define PH_ADMIN_OPERATIONS_ACCOUNTS_QUOTA_H

#include "store/account/quota_limit.h"

/* Parses "none", a number, or for bytes also "10G". Returns false for anything else. */
bool ph_op_quota_parse(struct ph_bytes text, enum ph_quota_type type, uint64_t *out_max);

#endif
