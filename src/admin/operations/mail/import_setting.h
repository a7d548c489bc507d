/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The operation "import setting", with which `restore` adds one setting unless the store has it. It is no command. Its arguments
 * are "type", "dry_run", and:
 *
 *     type    arguments
 *     rule    name (its command), subject, key and value as stored terms; with "if_first", only if the subject has no such rule
 *     quota   domain, key (an enum ph_quota_type), value
 *     dkim    domain, selector, state (an enum ph_dkim_state), created; the content is the private key
 *     use     user, mailbox (its stored name), value (one enum ph_use)
 *     origin  user, store, key: records that the user is the account with that id of another site
 *
 * The result has "added" if the setting was missing, and "conflict", a reason, if the store has another one in its place.
 */
#ifndef PH_ADMIN_OPERATIONS_IMPORT_SETTING_H
#define PH_ADMIN_OPERATIONS_IMPORT_SETTING_H

struct ph_operation;
/*
 * "user locate" tells a restore what its names mean in this store. By its arguments:
 *
 *     store                the identity of a backup's store; "is_foreign" says that this store does not continue it
 *     domain, as_of        exists, last_name (if it was renamed since), name (the last one that exists), tenure_start, has_changed_hands
 *                          (since, under an earlier name), customer, has_administrators, was_suspended (when it was removed since)
 *     key                  for that id: key, address, is_current, is_user, entry, state and last (admin/account/last_state.h)
 *     user                 the same for the present or last holder of the address, and as "due" the id that the address stands for
 *     user, key, entry,    the same for that account of a backup. Without "is_same", the id is unused or another person's.
 *     password, store      The last argument is given only for another site.
 */
int ph_op_user_locate(struct ph_operation *op);
int ph_op_import_origin(struct ph_operation *op);
int ph_op_import_setting(struct ph_operation *op);
/* Gives an imported mailbox the special USE that it had at the source, unless the user has chosen another mailbox for it. An empty
 * default mailbox is no such choice. */
struct ph_mailbox;
int ph_op_import_folder_use(struct ph_operation *op, const struct ph_mailbox *mailbox, unsigned use);

#endif
