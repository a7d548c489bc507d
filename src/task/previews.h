/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the stored previews that releases up to 0.2.0 made. Threads: any. Blocking: yes. */
#ifndef PH_TASK_PREVIEWS_H
#define PH_TASK_PREVIEWS_H

#include "mailbox/mailbox.h"
#include "store/message/metadata_walk.h"

/* Makes the preview of FOUND, a row of imapUidTable, again if it may be outdated, and stores it in both tables if it differs.
 * PH_ENOTFOUND: the message was deleted. PH_ECORRUPT: its content is damaged. */
int ph_preview_refresh(struct ph_mailboxes *mailboxes, const struct ph_metadata_row *found, bool *out_differs,
                       struct ph_error *err) PH_MUST_USE;

/* Reports whether the store has messages of such a release, and no complete run has been recorded. */
bool ph_previews_are_due(struct ph_mailboxes *mailboxes);
int ph_previews_record_run(struct ph_mailboxes *mailboxes, struct ph_error *err) PH_MUST_USE;

#endif
