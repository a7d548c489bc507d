/* SPDX-License-Identifier: Apache-2.0 */
/* Expires JMAP uploads, which are messages in a hidden mailbox (mailbox/hidden.h). Threads: any. Blocking. */
#ifndef PH_MAILBOX_UPLOADS_H
#define PH_MAILBOX_UPLOADS_H

#include "mailbox/mailbox.h"

enum { PH_UPLOAD_LIFE_MS = 24 * 3600 * 1000 };

struct ph_uploads {
    uint64_t removed;
    uint64_t kept;
    uint64_t kept_bytes; /* a small upload counts as 64 KiB */
};

/* Removes what USER uploaded before BEFORE_MS, and adds to *TOTALS. */
int ph_uploads_expire(struct ph_mailboxes *mailboxes, struct ph_id user, int64_t before_ms,
                      struct ph_uploads *totals, struct ph_error *err) PH_MUST_USE;

#endif
