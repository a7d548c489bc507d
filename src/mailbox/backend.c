/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Entry points that only pass a call on to the backend.
 */
#include "mailbox/mailbox-private.h"
#include "mailbox/message/copy_imap.h"
#include "mailbox/message/removal.h"
#include "mailbox/user/quotas.h"
#include "mailbox/view/view.h"

int ph_check_arrived(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                     const struct ph_news_item *listed, size_t count, struct ph_error *err)
{
    const struct ph_mailbox_backend *backend = mailboxes->backend;
    return backend->check_arrived == NULL ? PH_OK
                                          : backend->check_arrived(mailboxes, mailbox, listed, count, err);
}

void ph_record_change(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                      const struct ph_news_item *items, size_t count, bool are_deleted, struct ph_plan *plan)
{
    if (mailboxes->backend->record_change != NULL) {
        mailboxes->backend->record_change(mailboxes, mailbox, items, count, are_deleted, plan);
    }
}

int ph_view_check_numbers(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, struct ph_error *err)
{
    const struct ph_mailbox_backend *backend = mailboxes->backend;
    return backend->check_uids_available == NULL ? PH_OK
                                                 : backend->check_uids_available(mailboxes, mailbox, err);
}

int ph_quota_read_usage(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_usage *out_usage,
                        struct ph_error *err)
{
    return mailboxes->backend->read_usage(mailboxes, user, out_usage, err);
}

void ph_append_path(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *mailbox,
                    struct ph_plan *plan)
{
    if (mailboxes->backend->keep_name != NULL) {
        mailboxes->backend->keep_name(plan, mailbox);
    }
}

int ph_transfer_imap(struct ph_transfer *transfer, struct ph_error *err)
{
    memcpy(transfer->copy_ids, transfer->ids, transfer->count * sizeof *transfer->ids);
    const int result = ph_removal_prepare_transfer(transfer, err);
    return result == PH_OK ? transfer->mailboxes->backend->transfer_imap(transfer, err) : result;
}
