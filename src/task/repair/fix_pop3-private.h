/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two halves of the repair of maildrops: fix_pop3.c scans and reports, and fix_pop3_look.c reads the rows that the scan lacks.
 */
#ifndef PH_TASK_FIX_POP3_PRIVATE_H
#define PH_TASK_FIX_POP3_PRIVATE_H

#include "task/repair/fix_pop3.h"

enum { PH_FIX_POP3_BATCH = 64 };
enum { PH_FIX_POP3_WANTS_TRUTH = 1, PH_FIX_POP3_WANTS_LISTED = 2, PH_FIX_POP3_WANTS_LATE = 4 };

/* A message in a mailbox, and what the tables say of it. */
struct ph_fix_pop3_look {
    struct ph_uuid mailbox;
    struct ph_uuid message;
    unsigned wants; /* what is to be read */
    bool has_truth;
    bool has_size; /* the truth's */
    bool is_listed;
    bool was_removed; /* its mailbox, with the account; set only for the first row of one */
    bool is_late;
    bool is_hidden; /* by the floor, but for pop3late */
    uint64_t size;
    uint64_t listed_size;
};

/* Reads what each of LOOKS wants, COUNT up to PH_FIX_POP3_BATCH, in one round. */
int ph_fix_pop3_look_at(const struct ph_repair_options *options, struct ph_fix_pop3_look *looks, size_t count,
                        struct ph_error *err) PH_MUST_USE;
bool ph_fix_pop3_is_suspect(const struct ph_fix_pop3_look *look);

#endif
