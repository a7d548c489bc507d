/* SPDX-License-Identifier: Apache-2.0 */
/* The function check_host() of RFC 7208, written as sequential code on mailauth/lookups.h. */
#ifndef PH_MAILAUTH_SPF_EVALUATE_H
#define PH_MAILAUTH_SPF_EVALUATE_H

#include "mailauth/lookups.h"
#include "mailauth/spf.h"
#include "mailauth/spf/macro.h"

/* Evaluates the policy of the sender's domain, which is a valid name. Sets all of OUTCOME except the identity. */
void ph_spf_evaluate(struct ph_lookups *lookups, const struct ph_spf_macro_values *values,
                     struct ph_spf_outcome *outcome);

#endif
