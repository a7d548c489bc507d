/* SPDX-License-Identifier: Apache-2.0 */
/* 0.1.1 stored no origin with a queued message. Its other fields show where it came from. */
#include "admin/core/operations.h"
#include "base/local.h"
#include "delivery/origin.h"
#include "queue/replace.h"
#include "upgrade/upgrade.h"

enum { PAGE_MESSAGES = 1000 };

struct walk {
    struct ph_queue *queue;
    struct ph_uuid last;
    unsigned listed;
};

/* Only a submission had a user, whose sender address had been checked, and only JMAP could delay one. */
static enum ph_entry entry_of(const struct ph_queue_message *message)
{
    if (message->user[0] == '\0') {
        return PH_ENTRY_SMTP;
    }
    if (ph_bytes_starts(ph_bytes_str(message->user), PH_BYTES("uid:"))) {
        return PH_ENTRY_SENDMAIL;
    }
    return message->not_before_us != 0 ? PH_ENTRY_JMAP : PH_ENTRY_SUBMISSION;
}

static int add_origin(const struct ph_queue_message *stored, const char *owner, void *ctx,
                      struct ph_error *err)
{
    (void)owner;
    struct walk *walk = ctx;
    struct ph_queue_message message = *stored;
    walk->last = message.id;
    walk->listed++;
    /* A damaged record is listed with an empty recipient. */
    if (message.origin.entry != PH_ENTRY_UNKNOWN || message.recipients[0].address[0] == '\0') {
        return PH_OK;
    }
    message.origin.entry = entry_of(&message);
    message.marks = message.user[0] != '\0' ? PH_QUEUE_SENDER_VERIFIED : 0U;
    /* A delayed message kept its local recipients, and was counted toward the limits when it was submitted. */
    message.marks |= message.not_before_us != 0 ? PH_QUEUE_UNEXPANDED | PH_QUEUE_ADMITTED : 0U;
    return ph_queue_replace(walk->queue, &message, err);
}

int ph_upgrade_queue_origins(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct walk walk = {.queue = upgrade->admin->queue};
    for (bool is_first = true; walk.queue != NULL && (is_first || walk.listed > 0); is_first = false) {
        const struct ph_uuid after = walk.last;
        walk.listed = 0;
        PH_TRY(ph_queue_list(walk.queue, is_first ? NULL : &after, PAGE_MESSAGES, add_origin, &walk, err));
    }
    return PH_OK;
}
