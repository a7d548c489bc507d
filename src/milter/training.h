/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Trains rspamd through its controller: mail that a client copies or moves into Junk is spam, and mail that it takes out
 * of Junk is not, unless it goes to Trash.
 *
 * One thread sends the messages in the order of the moves. The backlog is in memory; what is not sent is logged.
 */
#ifndef PH_MILTER_TRAINING_H
#define PH_MILTER_TRAINING_H

#include "mailbox/mailbox.h"

struct ph_training_options {
    struct ph_mailboxes *mailboxes;
    const struct ph_log *log;
    const char *url;      /* copied */
    const char *password; /* copied; NULL for none */
};

struct ph_training;

/* Call both while no client has a session. */
int ph_training_new(const struct ph_training_options *options, struct ph_training **out_training,
                    struct ph_error *err) PH_MUST_USE;
void ph_training_free(struct ph_training **training);

#endif
