/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/local/backend.h"

#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/email/roll-private.h"
#include "mailbox/local/indexer.h"
#include "mailbox/local/recent.h"
#include "mailbox/message/expunge_log-private.h"
#include "mailbox/message/transfer.h"
#include "mailbox/view/write-private.h"
#include "store/account/usage.h"
#include "store/mailbox/counter.h"

static int open_local(struct ph_mailboxes *mailboxes, const struct ph_mailboxes_options *options,
                      struct ph_error *err)
{
    struct ph_local *local = ph_zalloc(sizeof *local);
    int result = ph_indexer_new(options->db, options->clock, options->log, &local->indexer, err);
    if (result != PH_OK) {
        free(local);
        return result;
    }
    local->recents = ph_recents_new(options->db, options->log);
    mailboxes->backend_state = local;
    mailboxes->uids = ph_uid_owner_new(options->db);
    return PH_OK;
}

static void stop_local(struct ph_mailboxes *mailboxes)
{
    ph_indexer_free(&ph_local_of(mailboxes)->indexer);
    ph_recents_free(&ph_local_of(mailboxes)->recents);
}

static void close_local(struct ph_mailboxes *mailboxes)
{
    free(mailboxes->backend_state);
}

static int read_usage(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_usage *out_usage,
                      struct ph_error *err)
{
    return ph_store_usage_of_user(mailboxes->db, user, out_usage, err);
}

static void note_recent(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint32_t uid)
{
    ph_recents_set(ph_local_of(mailboxes)->recents, mailbox, uid);
}

static int count_recent(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint32_t *count,
                        struct ph_error *err)
{
    uint32_t uid = 0;
    int result = ph_recents_get(ph_local_of(mailboxes)->recents, mailbox, &uid, err);
    return result == PH_OK && uid > 0 ? ph_store_recent_count(mailboxes->db, mailbox, uid, count, err)
                                      : result;
}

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
    .open = open_local,
    .stop = stop_local,
    .close = close_local,
    .keep_name = ph_store_mailbox_keep,
    .read_usage = read_usage,
    .read_rolls = ph_rolls_read_views,
    .empty_mailbox = ph_local_empty_mailbox,
    .remove_mailbox = ph_local_remove_mailbox,
    .read_status = ph_local_read_status,
    .note_recent = note_recent,
    .count_recent = count_recent,
    .expunge = ph_local_expunge,
    .expunge_selected = ph_local_expunge_selected,
    .expunge_replaced = ph_local_expunge_replaced,
    .plan_stale_removal = ph_local_plan_stale_removal,
    .transfer_chunk = ph_local_transfer_chunk,
    .view_load = ph_local_view_load,
    .transfer_imap = ph_transfer_run,
    .read_expunge_log = ph_expunge_log_read_rows,
    .view_store = ph_view_store_planned,
};
