/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/local/backend.h"

#include "mailbox/mailbox-private.h"

const struct ph_mailbox_backend ph_local_backend = {
    .caps =
        {
            .sees_all_changes = true,
            .has_uids = true,
            .assigns_uids_on_write = true,
            .has_expunge_log = true,
            .has_partial_rows = true,
            .has_transactions = true,
            .can_update_save_date = true,
            .append_batch_max = 20000,
            .flag_batch_max = PH_EXPUNGE_CHUNK,
            .maildrop_delete_batch_max = PH_EXPUNGE_CHUNK,
        },
};
