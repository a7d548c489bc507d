/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/lwt/backend.h"

#include "mailbox/mailbox-private.h"

const struct ph_mailbox_backend ph_lwt_backend = {
    .caps =
        {
            PH_CLUSTER_CAPS,
            .has_uids = true,
            .assigns_uids_on_write = true,
            .has_expunge_log = true,
            .has_conditional_copies = true,
            /* Readers wait only briefly for a UID that was assigned (uid_lwt.c). */
            .append_batch_max = 100,
            /* Each message has its own condition, so a plan for several could be applied in part. */
            .flag_batch_max = 1,
            .maildrop_delete_batch_max = PH_EXPUNGE_CHUNK,
        },
};
