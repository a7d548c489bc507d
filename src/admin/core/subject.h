/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The account that a filter such as --user means, in records that have a name and a time (account/identity.h).
 */
#ifndef PH_ADMIN_CORE_SUBJECT_H
#define PH_ADMIN_CORE_SUBJECT_H

#include "admin/core/operations.h"

struct ph_op_subject {
    struct ph_account_states *states;
    struct ph_bytes name; /* canonical if it is an address; the present one of an account that exists */
    struct ph_uuid id;
};

/* TEXT is an account id, or a name, which means its present holder or else its last one. */
struct ph_op_subject ph_op_subject_of(const struct ph_admin *admin, struct ph_bytes text,
                                      struct ph_arena *arena);
/* Reports whether NAME, as it was typed, meant SUBJECT at AT_US. With IS_ADDITION, a vacant name means its next holder. */
bool ph_op_subject_had(const struct ph_op_subject *subject, struct ph_bytes name, uint64_t at_us,
                       bool is_addition);

#endif
