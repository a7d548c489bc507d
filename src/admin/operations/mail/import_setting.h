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
 *
 * The result has "added" if the setting was missing, and "conflict", a reason, if the store has another one in its place.
 */
#ifndef PH_ADMIN_OPERATIONS_IMPORT_SETTING_H
#define PH_ADMIN_OPERATIONS_IMPORT_SETTING_H

struct ph_operation;
int ph_op_import_setting(struct ph_operation *op);
/* Gives an imported mailbox the special USE that it had at the source, unless the user has chosen another mailbox for it. An empty
 * default mailbox is no such choice. */
struct ph_mailbox;
int ph_op_import_folder_use(struct ph_operation *op, const struct ph_mailbox *mailbox, unsigned use);

#endif
