/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of expunge_log.c with which the backends collect expunged UIDs.
 */
#ifndef PH_MAILBOX_MESSAGE_EXPUNGE_LOG_PRIVATE_H
#define PH_MAILBOX_MESSAGE_EXPUNGE_LOG_PRIVATE_H

#include "mailbox/message/expunge_log.h"

struct ph_expunge_reading {
    uint64_t modseq;
    uint64_t now_us;   /* 0: log entries do not expire, and have no time */
    uint64_t known_us; /* when the latest row up to modseq was written */
    bool is_whole;
    bool is_too_long;
    size_t row_count;
    struct ph_uid_range *ranges;
    size_t count;
    size_t capacity;
    uint32_t settled_uid;
};

/* Add RANGE, and set is_too_long if no more fit. */
void ph_expunge_reading_add(struct ph_expunge_reading *reading, const struct ph_uid_range *range);
/* Fill READING from the expunge log. Reads nothing if there is no log. */
int ph_expunge_log_read_rows(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                             struct ph_expunge_reading *reading, struct ph_error *err) PH_MUST_USE;

#endif
