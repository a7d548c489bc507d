/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Messages that were imported and that the source has no more: deleted here too, if that is wanted. So who moved mail from one
 * mailbox to another at the old server does not find it in both.
 *
 * Only what came from the very same folder of the same source can go, and nothing where the source is empty: then it is rather
 * the source that is lost. Threads: any. Blocking: yes.
 */
#ifndef PH_TASK_IMPORT_SWEEP_H
#define PH_TASK_IMPORT_SWEEP_H

#include "base/spool.h"
#include "mailbox/mailbox.h"
#include "store/mailbox/import_state.h"

/* KEYS: those of all messages that the folder ORIGIN has, PH_IMPORT_KEY_BYTES each. IS_DRY: only counted. PH_EINVALID: no keys, or half ones. */
int ph_import_sweep(struct ph_mailboxes *mailboxes, const struct ph_by *by, const struct ph_mailbox *mailbox,
                    int64_t origin, struct ph_spool *keys, bool is_dry, uint64_t *out_removed,
                    struct ph_error *err) PH_MUST_USE;
/* PH_EINVALID: MAILBOX has messages of ORIGIN's folder, and of all of them the names there have changed since (source.h), so that none
 * would be known again. */
int ph_import_check_names(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                          struct ph_error *err) PH_MUST_USE;

/* Tests whether messages were imported into MAILBOX from the folder ORIGIN, under any UIDVALIDITY. */
int ph_import_has_origin(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                         bool *out_has_origin, struct ph_error *err) PH_MUST_USE;

#endif
