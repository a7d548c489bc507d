/* SPDX-License-Identifier: Apache-2.0 */
/* What the `sieve` operations share. */
#ifndef PH_ADMIN_OPERATIONS_SIEVE_PRIVATE_H
#define PH_ADMIN_OPERATIONS_SIEVE_PRIVATE_H

#include "admin/operations/functions.h"
#include "delivery/filing/filter.h"
#include "mime/header.h"

/* The script that `sieve test` or `sieve apply` runs. */
struct ph_op_script {
    struct ph_sieve_script *compiled; /* the caller drops the reference */
    const char *name;
    uint64_t content_bytes; /* how much of the request's content it occupies */
};

/* Compiles the first "script_bytes" of the request's content, or else USER's script "name", or else the active script. */
int ph_op_script_load(struct ph_operation *op, struct ph_id user,
                      struct ph_op_script *out_script) PH_MUST_USE;

/* Runs ph_filter_run for USER. As on the script threads of deliveries, an account runs one script at a time, and domains take turns. */
int ph_op_run_script(struct ph_operation *op, struct ph_id user, struct ph_filter *filter,
                     const struct ph_op_script *script, const struct ph_filter_message *message,
                     struct ph_filter_result *out_result) PH_MUST_USE;

/* A message for a script to run on. */
struct ph_op_message {
    struct ph_spool spool;
    struct ph_header_end header_end;
};

void ph_op_message_init(struct ph_operation *op, struct ph_op_message *message);
/* Appends to CTX, a struct ph_op_message. */
ph_message_writer ph_op_message_write;
/* Describes MESSAGE for ph_filter_run, with the envelope that its header shows. Texts are in ARENA. */
int ph_op_message_describe(struct ph_op_message *message, struct ph_arena *arena,
                           struct ph_filter_message *out_message, struct ph_error *err) PH_MUST_USE;
/* Reports whether the script discarded the message: no action stores, redirects or rejects it. */
bool ph_op_is_discarded(const struct ph_filter_result *result);

#endif
