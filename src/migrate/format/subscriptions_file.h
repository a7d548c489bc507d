/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files in which servers keep what a user has subscribed to, in the directory of a Maildir:
 *
 *     subscriptions            Dovecot: a name a line; since 2.3 behind "V<TAB>2" and an empty line, levels separated by tabs
 *     courierimapsubscribed    Courier: a name a line, all below INBOX: "INBOX.Sent"
 *
 * A pure reader. Names are as they are written there: modified UTF-7 or UTF-8.
 */
#ifndef PH_TASK_SUBSCRIPTIONS_FILE_H
#define PH_TASK_SUBSCRIPTIONS_FILE_H

#include "base/buf.h"

struct ph_subscriptions_file {
    struct ph_bytes rest;
    bool is_courier;
    bool has_tabs;
};

void ph_subscriptions_begin(struct ph_subscriptions_file *file, struct ph_bytes text, bool is_courier);
/* Puts the next name into OUT, with SEPARATOR between its levels: '.', or '/' with LAYOUT=fs. Dovecot's first version has the same
 * separator. False: no more. */
bool ph_subscriptions_next(struct ph_subscriptions_file *file, char separator, struct ph_buf *out);

#endif
