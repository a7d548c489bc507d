/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/deferred/backend.h"

#include "mailbox/mailbox-private.h"

const struct ph_mailbox_backend ph_deferred_backend = {
    .caps =
        {
            PH_CLUSTER_CAPS,
            .lists_before_arrival = true,
            .has_uids = true,
            .assigns_uids_on_read = true,
            .reads_by_key = true,
            .append_batch_max = PH_CLUSTER_APPEND_BATCH_MAX,
            .flag_batch_max = PH_EXPUNGE_CHUNK,
            .maildrop_delete_batch_max = PH_EXPUNGE_CHUNK,
        },
};
