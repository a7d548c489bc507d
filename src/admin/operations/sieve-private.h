/* SPDX-License-Identifier: Apache-2.0 */
/* What the `sieve` operations share. */
#ifndef PH_ADMIN_OPERATIONS_SIEVE_PRIVATE_H
#define PH_ADMIN_OPERATIONS_SIEVE_PRIVATE_H

#include "admin/operations/operations-private.h"
#include "sieve/script.h"

/* The script that `sieve test` or `sieve apply` runs. */
struct ph_op_script {
    struct ph_sieve_script *compiled; /* the caller drops the reference */
    const char *name;
    uint64_t content_bytes; /* how much of the request's content it occupies */
};

/* Compiles the first "script_bytes" of the request's content, or else USER's script "name", or else the active script. */
int ph_op_script_load(struct ph_operation *op, struct ph_bytes user,
                      struct ph_op_script *out_script) PH_MUST_USE;

#endif
