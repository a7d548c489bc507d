/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The new primary's side of `posthouse mirror recover` (admin/recovery/recovery.h). The argument "step" is one of:
 *
 *     begin {source, dry-run}   checks the identity of the old store, and returns the keys of the baseline as content. If a
 *                               restore has replaced that store, "restore" identifies the restore
 *     account {key, name, entry, user?, source?, added?}
 *                               returns the "user" who is the same person as an old account, and their "key" here, or else
 *                               "ended" and "removed" (admin/recovery/person.h). A key is the text of an id. The user is the one
 *                               that was named as "user", now or earlier; else that of the directory entry; else that with the key.
 *                               "source" is the "restore" of `begin`. "added" is ph_person_password_mark of an account that the
 *                               baseline lacks
 *     holder {name}             returns the "key" that the address stands for, and whether it "is_user"
 *     rows                      returns the rows of ph_baseline_list_rows as content
 *     write                     writes the rows in the content, and returns the refusals (admin/recovery/settings_write.h)
 *     queued                    returns the states of the queued messages as content (ph_queued_list)
 *     act {id, at, key?}        applies the enum ph_queue_action "at" to a queued message, or to its recipient "key"
 *     queue {events}            adds the message in the content (migrate/store/queued.h), on hold, and the events of its JMAP
 *                               submission
 *     note                      adds the keys in the content to the baseline
 */
#ifndef PH_ADMIN_OPERATIONS_RECOVER_H
#define PH_ADMIN_OPERATIONS_RECOVER_H

struct ph_operation;

int ph_op_mirror_recover(struct ph_operation *op);

#endif
