/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `schema upgrade --profile lwt`, its long part: mailboxes whose rows have keys that are no UIDs are taken over, all of them, while servers work
 * (mailbox/lwt/rekey.h). Then the messages are looked through for such as no mailbox listed.
 *
 * Interrupted, it goes on where it was. It may run several times at once; that only costs.
 */
#ifndef PH_TASK_REKEY_H
#define PH_TASK_REKEY_H

#include "db/db.h"

struct ph_rekey_counts {
    uint64_t mailboxes;
    uint64_t messages; /* of which something was changed */
    double part;       /* of the mailboxes, then of the messages: how much is done, from 0 to 1 */
    bool is_second;    /* at the messages */
    bool was_resumed;
    uint64_t postponed;            /* mailboxes or messages that had a temporary error and will be retried */
    struct ph_uuid failed_mailbox; /* of the last such error */
    struct ph_error failure;
};

struct ph_rekey_options {
    struct ph_db *db; /* its trait has_old_keys */
    const struct ph_clock *clock;
    /* Every second or so; what it returns that is not PH_OK ends it. */
    int (*went_on)(const struct ph_rekey_counts *counts, void *ctx, struct ph_error *err);
    void *ctx;
};

/* Blocking. PH_OK: no row has such a key any more. A temporary error ends it only after Cassandra has not responded for a minute. */
int ph_rekey_run(const struct ph_rekey_options *options, struct ph_rekey_counts *out_counts,
                 struct ph_error *err) PH_MUST_USE;

#endif
