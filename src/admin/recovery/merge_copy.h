/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a merge (merge.h) that copies the missing messages of one mailbox, through the import operations of the live store. */
#ifndef PH_ADMIN_RECOVERY_MERGE_COPY_H
#define PH_ADMIN_RECOVERY_MERGE_COPY_H

#include "admin/recovery/merge.h"

struct ph_merge_message {
    const struct ph_copy *copy;      /* in the source */
    struct ph_uuid vault_mailbox_id; /* of the copy that leaves the live vault; all zeros: none */
    struct ph_uuid vault_message_id;
    bool is_stored; /* set by ph_merge_copy */
};

struct ph_merge_folder {
    struct ph_mailbox from; /* a mailbox of the vault goes to the live vault */
    const char *shown;      /* its name in problems */
    const char *into;       /* the stored name of the live mailbox, which is created if necessary */
    bool subscribes;
    PH_ARRAY(struct ph_merge_message) missing;
    struct ph_merge_counts counts; /* `found` includes the missing ones */
};

/* Reports each message that cannot be read or stored, and counts it. A dry run only reads them. */
int ph_merge_copy(const struct ph_merge *merge, struct ph_merge_folder *folder,
                  struct ph_error *err) PH_MUST_USE;

#endif
