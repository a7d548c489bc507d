/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Work that one of several servers does for all, for as long as it lives: looking at what happened without being told. Who has the duty keeps a row
 * that dies by itself (mailbox/node_lock.h), so two minutes after its end another one has it.
 *
 * Of two servers that cannot see each other both may have it: only for what does no harm when it is done twice. Where nobody else has the
 * store nobody has a duty.
 * Threads: one at a time for each duty. Blocking: now and then.
 */
#ifndef PH_MAILBOX_DUTY_H
#define PH_MAILBOX_DUTY_H

#include "mailbox/mailbox.h"
#include "mailbox/node_lock.h"

/* All 0 but the name in the beginning. */
struct ph_duty {
    const char *name; /* the same on all servers */
    struct ph_node_lock lock;
    uint64_t looked_us;
};

/* Whether it is this server's now, which takes it where nobody has it. Cheap to call often, and to be called once a minute at least. */
bool ph_duty_is_ours(struct ph_mailboxes *mailboxes, struct ph_duty *duty);
/* Another server may take it. */
void ph_duty_end(struct ph_duty *duty);

/* Claims the periodic work NAME for SECONDS, unless another process has. The claim outlives this process, so that a restart does not
 * repeat the work. On a store that one server has alone, the work is always its own. */
int ph_duty_claim(struct ph_mailboxes *mailboxes, const char *name, unsigned seconds, bool *out_is_ours,
                  struct ph_error *err) PH_MUST_USE;

#endif
