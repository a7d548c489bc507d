/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes the data that Cassandra tables derive from one mailbox: its UIDL index, full-text index and view snapshot.
 */
#ifndef PH_MAILBOX_TREE_DERIVED_H
#define PH_MAILBOX_TREE_DERIVED_H

#include "mailbox/mailbox.h"

void ph_derived_remove_mailbox(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                               struct ph_plan *plan);

#endif
