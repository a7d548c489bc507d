/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A queued message: its envelope, and the delivery state of each recipient. Texts are NUL-terminated and never NULL.
 *
 * Addresses are kept as they were when the message was queued, and the id of a local one is beside it (delivery/expand/holders.h).
 * An id that is not set stands for the first holder of its address.
 */
#ifndef PH_QUEUE_MESSAGE_H
#define PH_QUEUE_MESSAGE_H

#include "base/id.h"
#include "base/uuid.h"

/* The NOTIFY parameter of RFC 3461. No bit set means the default: failure and delay. */
enum ph_notify {
    PH_NOTIFY_NEVER = 1,
    PH_NOTIFY_SUCCESS = 2,
    PH_NOTIFY_FAILURE = 4,
    PH_NOTIFY_DELAY = 8,
};

/* The RET parameter of RFC 3461. */
enum ph_return { PH_RETURN_DEFAULT, PH_RETURN_FULL, PH_RETURN_HEADERS };

enum ph_queue_state {
    PH_QUEUE_PENDING,
    PH_QUEUE_SENT,
    PH_QUEUE_FAILED,   /* refused or expired */
    PH_QUEUE_CANCELED, /* by the sender or an administrator */
};

enum { PH_QUEUE_STATUS_MAX = 12, PH_QUEUE_REPLY_MAX = 512 };

/* The result of the last attempt. All texts are empty before the first one. */
struct ph_queue_result {
    enum ph_queue_state state;
    char status[PH_QUEUE_STATUS_MAX]; /* RFC 3463: "4.4.1" */
    const char *remote_host;
    const char *reply;    /* one printable line, shorter than PH_QUEUE_REPLY_MAX */
    bool is_remote_reply; /* the reply is the remote server's, not a local reason */
};

/* Returns the result of a recipient that an administrator has deleted. */
static inline struct ph_queue_result ph_queue_result_deleted(void)
{
    return (struct ph_queue_result){PH_QUEUE_CANCELED, "", "", "Deleted by an administrator", false};
}

struct ph_queue_recipient {
    const char *address;
    const char *original; /* ORCPT, with its type: "rfc822;user@example.org" */
    unsigned notify;      /* of enum ph_notify */
    struct ph_queue_result result;
    struct ph_id holder; /* of a local address */
};

/* Why the server itself holds a message. The values are stored. */
enum ph_hold {
    PH_HOLD_NONE, /* also for a hold by an administrator */
    PH_HOLD_LIMIT,
    PH_HOLD_QUARANTINE,
    PH_HOLD_JOURNAL,       /* a journal copy that cannot be delivered */
    PH_HOLD_ACCOUNT,       /* the account had lost its access, or the domain was suspended */
    PH_HOLD_UNDELIVERABLE, /* a copy of mail that has failed, whose sender has not got the bounce */
    PH_HOLD_RECOVERY,      /* the store was promoted or restored, and another may have sent the message */
};

/* The values are stored. */
enum ph_queue_mark {
    PH_QUEUE_UNEXPANDED = 1, /* the recipients are as they were named, and include local ones */
    PH_QUEUE_ADMITTED = 2,   /* of such a message: it was counted toward the limits, and journaled */
    PH_QUEUE_ROUTED = 4,     /* some recipients are local addresses with a route */
    PH_QUEUE_SPAM = 8,
    PH_QUEUE_SPAM_TESTED = 16,
    PH_QUEUE_SENDER_VERIFIED = 32,
    PH_QUEUE_AUTHOR_VERIFIED = 64,
    PH_QUEUE_DELEGATED = 128, /* the hold is not the site's, so a customer may release it */
    PH_QUEUE_CROSSING =
        256, /* with PH_QUEUE_ROUTED: some recipients are another customer's (delivery/outgoing/crossing.h) */
    PH_QUEUE_REDIRECTED = 512, /* by the user's own script */
    PH_QUEUE_KEPT = 1024,      /* of mail that its owner passes on: they also have it in a mailbox */
};

enum { PH_QUEUE_CLIENT_MAX = 48 };

/* What delivery/origin.h says about a message. It is all zero for one whose record is damaged. */
struct ph_queue_origin {
    unsigned entry;
    char trace[PH_UUID_TEXT_LEN + 1];
    char client[PH_QUEUE_CLIENT_MAX]; /* its IP address, or empty */
    const char *message_id;           /* may be NULL */
    const char *hold_text;            /* a quarantine's reason or a limit's name; may be NULL */
    bool has_held_copy;               /* it is a bounce, and the mail that it reports is held */
    struct ph_uuid held_copy;
    const char *owner;     /* see ph_queue_owner; NULL or empty: the message's user */
    struct ph_bytes from;  /* as in struct ph_by, for the history; may be empty */
    struct ph_id owner_id; /* see ph_queue_owner_id */
    uint64_t epoch;        /* of the owner (account/epoch.h), when it was queued or released */
};

struct ph_queue_message {
    struct ph_uuid id;
    const char *sender;      /* empty for the null sender */
    const char *user;        /* the account that submitted it, or empty */
    const char *envelope_id; /* ENVID */
    enum ph_return ret;
    bool is_8bit;    /* the content has bytes above 127 */
    bool needs_utf8; /* an address or the header needs SMTPUTF8 */
    bool is_held;
    bool has_delay_warning; /* it was sent already */
    unsigned attempts;
    uint64_t size;
    uint64_t queued_us;     /* Unix time, like the next two */
    uint64_t not_before_us; /* delayed send; 0 for none */
    uint64_t next_attempt_us;
    struct ph_queue_recipient *recipients;
    unsigned recipient_count;
    enum ph_hold hold;
    unsigned marks; /* of enum ph_queue_mark */
    struct ph_queue_origin origin;
    struct ph_id user_id;       /* see ph_queue_user_id */
    struct ph_id sender_holder; /* of a local sender */
};

/* Returns the account that submitted MESSAGE, if any. It may have been removed. */
static inline struct ph_id ph_queue_user_id(const struct ph_queue_message *message)
{
    return ph_id_is_set(message->user_id) ? message->user_id : ph_id_stored(ph_bytes_str(message->user));
}

/* Returns who is responsible for MESSAGE: an account, "@domain", or nothing for the site (delivery/outgoing/owner.h). */
static inline const char *ph_queue_owner(const struct ph_queue_message *message)
{
    const char *owner = message->origin.owner;
    return owner != NULL && owner[0] != '\0' ? owner : message->user;
}

static inline struct ph_id ph_queue_owner_id(const struct ph_queue_message *message)
{
    const struct ph_queue_origin *origin = &message->origin;
    if (origin->owner == NULL || origin->owner[0] == '\0') {
        return ph_queue_user_id(message);
    }
    return ph_id_is_set(origin->owner_id) ? origin->owner_id : ph_id_stored(ph_bytes_str(origin->owner));
}

/* Returns the owner if that is an account, and otherwise nothing. */
static inline const char *ph_queue_account(const struct ph_queue_message *message)
{
    return ph_queue_owner(message)[0] == '@' ? "" : ph_queue_owner(message);
}

static inline struct ph_id ph_queue_account_id(const struct ph_queue_message *message)
{
    return ph_queue_owner(message)[0] == '@' ? PH_NO_ID : ph_queue_owner_id(message);
}

/* Reports whether MESSAGE is incoming mail that the owner's forward or redirect passes on. */
static inline bool ph_queue_is_passed_on(const struct ph_queue_message *message)
{
    return ph_id_is_set(ph_queue_account_id(message)) &&
           ((message->marks & PH_QUEUE_REDIRECTED) != 0 ||
            !ph_id_eq(ph_queue_owner_id(message), ph_queue_user_id(message)));
}

/* Reports whether an administrator of the whole site holds MESSAGE. */
static inline bool ph_queue_is_held_by_site(const struct ph_queue_message *message)
{
    return message->is_held && (message->hold == PH_HOLD_NONE || message->hold == PH_HOLD_ACCOUNT) &&
           (message->marks & PH_QUEUE_DELEGATED) == 0;
}

/* Returns the address that selects among the configured routes. Mail with an empty sender that a user caused, such as a vacation
 * reply, takes that user's route. */
static inline const char *ph_queue_route_sender(const struct ph_queue_message *message)
{
    return message->sender[0] != '\0' ? message->sender : message->user;
}

#endif
