/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/cluster/backend.h"

#include "mailbox/mailbox-private.h"

const struct ph_mailbox_backend ph_cluster_backend = {
    .caps =
        {
            PH_CLUSTER_CAPS,
            .append_batch_max = PH_CLUSTER_APPEND_BATCH_MAX,
            .flag_batch_max = PH_EXPUNGE_CHUNK,
            /* A deletion gets no MODSEQ and no log entry, so only memory limits its plan. */
            .maildrop_delete_batch_max = 16 * PH_EXPUNGE_CHUNK,
        },
};
