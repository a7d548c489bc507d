/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers the grants that were removed, so that `apply` can tell a new line of its file from one that undoes a revocation.
 * Only a hash of each is stored, with the time. A grant that is added again keeps its entry, which matters only while the grant is missing.
 *
 * A grant is a kind of account/records.def and two names, as `dump` writes them.
 * An alias without a target stands for one that was removed with its user. Threads: any. Blocking: the store.
 */
#ifndef PH_ACCOUNT_WITHDRAWN_H
#define PH_ACCOUNT_WITHDRAWN_H

#include "account/accounts.h"

struct ph_granted {
    int kind;
    struct ph_bytes subject;
    struct ph_bytes key;
    uint64_t withdrawn_us; /* the Unix time to note; 0: now */
};

/* The kind of a mapping of TYPE. */
int ph_kind_of_mapping(enum ph_mapping_type type);
int ph_withdrawn_note(struct ph_accounts *accounts, const struct ph_granted *granted,
                      struct ph_error *err) PH_MUST_USE;
/* *OUT_US is 0 if the grant was never removed. */
int ph_withdrawn_get(struct ph_accounts *accounts, const struct ph_granted *granted, uint64_t *out_us,
                     struct ph_error *err) PH_MUST_USE;

#endif
