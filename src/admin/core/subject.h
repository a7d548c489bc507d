/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The account that a filter such as --user means, in records that have an address, an id and a time.
 */
#ifndef PH_ADMIN_CORE_SUBJECT_H
#define PH_ADMIN_CORE_SUBJECT_H

#include "admin/core/operations.h"

struct ph_op_subject {
    struct ph_bytes name; /* canonical if it is an address; the present one of an account that exists */
    struct ph_uuid id;
    struct ph_id user; /* not set if the filter was an id */
    uint64_t
        since_us; /* in a keyspace shared with James, earlier records with the same id are of an earlier holder */
};

/* Returns the user who has the canonical ADDRESS, or else its last holder. Blocks for an address that has changed hands. */
struct ph_id ph_op_latest_holder(const struct ph_admin *admin, struct ph_bytes address);
/* TEXT is an account id, or a name, which means what ph_op_latest_holder returns. */
struct ph_op_subject ph_op_subject_of(const struct ph_admin *admin, struct ph_bytes text,
                                      struct ph_arena *arena);
/* Reports whether a record of the Unix time AT_US, which has USER under NAME, is about SUBJECT. NAME is as it was typed. USER is not set if
 * the record omits the id. */
bool ph_op_subject_had(const struct ph_op_subject *subject, struct ph_bytes name, struct ph_id user,
                       uint64_t at_us);

#endif
