/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text of a delivery status notification: RFC 3464 and RFC 6522, or RFC 6533 for a message that needs SMTPUTF8.
 * Pure functions. They accept any bytes in the envelope, the replies and the original message.
 */
#ifndef PH_DELIVERY_NOTICE_DSN_H
#define PH_DELIVERY_NOTICE_DSN_H

#include "base/buf.h"
#include "delivery/language/catalog.h"
#include "queue/message.h"

/* The most serious comes first. */
enum ph_dsn_action {
    PH_DSN_FAILED,
    PH_DSN_EXPIRED,
    PH_DSN_DELAYED,
    PH_DSN_RELAYED,
    PH_DSN_DELIVERED,
    PH_DSN_EXPANDED
};

struct ph_dsn_entry {
    unsigned recipient; /* index in the message */
    enum ph_dsn_action action;
    const struct ph_queue_result *result;
};

struct ph_dsn {
    struct ph_uuid id; /* new: for the Message-ID and the MIME boundary */
    const char *hostname;
    const char *from_domain; /* of the From field; NULL for the host name */
    uint64_t now_us;
    uint64_t expiry_us;
    const struct ph_queue_message *message;
    struct ph_bytes original; /* the start of the content: as much as may be returned, or nothing */
    const struct ph_dsn_entry *entries;
    size_t entry_count; /* at least 1 */
    struct ph_wording
        wording; /* of the subject and the explanation; the part for programs is always English */
    bool
        is_confidential; /* name only the original recipients, without remote hosts or replies (RFC 3464 section 4.2) */
};

/* Reports whether NOTIFY asks for ACTION. The caller also has to check that the sender is not empty. */
bool ph_dsn_is_requested(unsigned notify, enum ph_dsn_action action);
enum ph_dsn_action ph_dsn_most_serious(const struct ph_dsn *dsn);
/* Appends the whole message, with CRLF line endings. */
void ph_dsn_write(const struct ph_dsn *dsn, struct ph_buf *out);

#endif
