/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recognizes the responses with which an IMAP server asks a client to try again later, and computes the delay. Pure functions.
 * Gmail and Microsoft 365 mostly use fixed English texts; other servers use the response codes of RFC 5530.
 */
#ifndef PH_MIGRATE_REMOTE_THROTTLE_H
#define PH_MIGRATE_REMOTE_THROTTLE_H

#include "migrate/imap/remote_answer.h"

enum {
    PH_THROTTLE_TEMPORARY_RETRIES = 5, /* these errors can also be permanent */
    PH_THROTTLE_RETRIES = 16,          /* about 100 minutes in total */
    PH_THROTTLE_DELAY_MAX_MS = 3600 * 1000,
};

struct ph_remote_throttle {
    unsigned retries;      /* since the last progress; the caller counts them */
    uint64_t suggested_ms; /* by the last refusal; 0: none */
    bool is_slowed;        /* the last command succeeded with [THROTTLED] */
};

/* Reports whether ANSWER is a refusal that is worth a retry, and updates THROTTLE. */
bool ph_remote_throttle_note(struct ph_remote_throttle *throttle, const struct ph_remote_answer *answer);
/* Returns the delay before the next retry. */
uint64_t ph_remote_throttle_delay_ms(const struct ph_remote_throttle *throttle);

#endif
