/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a mailbox at another IMAP server holds: UIDs, flags, dates and sizes of all messages, without their content. About 50
 * octets a message.
 */
#ifndef PH_TASK_REMOTE_LISTING_H
#define PH_TASK_REMOTE_LISTING_H

#include "mailbox/view/keywords.h"
#include "migrate/imap/remote.h"

struct ph_remote_listed {
    uint32_t uid;
    uint16_t flags;
    uint16_t keywords; /* of the listing's */
    uint32_t number;   /* the message sequence number */
    bool has_flags;
    bool has_lost_keywords;
    bool has_date;     /* the server gave a valid INTERNALDATE */
    bool is_duplicate; /* for the caller: another mailbox has the message too */
    uint64_t octets;
    int64_t date_ms;
    int64_t save_date_ms; /* 0: not known */
    uint64_t name;        /* see enum ph_listing_mode */
};

/* Returns the hash of a Message-ID, or 0 if it is empty. */
uint64_t ph_remote_message_name(struct ph_bytes message_id);

struct ph_remote_listing {
    uint32_t uid_validity; /* 0: the server has none */
    uint64_t uid_next;
    struct ph_remote_listed *list; /* by UID, each once, whatever order the server has */
    size_t count;
    size_t capacity;
    uint64_t
        exists; /* as many as the server says there are; more than COUNT where it did not list them all */
    uint64_t selected; /* how many messages there were when the mailbox was opened */
    uint64_t unlisted; /* how many of those the server neither listed nor reported as expunged */
    struct ph_keywords keywords;
};

enum ph_listing_mode {
    PH_LISTING_PLAIN,
    PH_LISTING_NAMES,      /* opens the mailbox for writing; each name is a ph_remote_message_name */
    PH_LISTING_IDENTITIES, /* a name is the same in each mailbox that has the message; 0: unknown */
    PH_LISTING_NEWEST,     /* lists only the message with the highest UID */
};

/* Opens the mailbox with the server's NAME, and reads it into a zeroed LISTING. PH_EDENIED: the server does not open it.
 * PH_ELIMIT: too many messages. */
int ph_remote_listing_read(struct ph_remote *remote, struct ph_bytes name, enum ph_listing_mode mode,
                           struct ph_remote_listing *listing, struct ph_error *err) PH_MUST_USE;
void ph_remote_listing_fini(struct ph_remote_listing *listing);

/* EXAMINE or, to write, SELECT; fills uid_validity and uid_next. */
int ph_remote_select(struct ph_remote *remote, struct ph_bytes name, bool is_read_only,
                     struct ph_remote_listing *listing, struct ph_error *err) PH_MUST_USE;

/* Appends "5,7:9": the UIDs of the messages at INDEXES, which ascend; neighbours become ranges. */
void ph_remote_put_set(struct ph_buf *out, const struct ph_remote_listing *listing, const size_t *indexes,
                       size_t count);
/* The index of UID; COUNT where it is not there. */
size_t ph_remote_listing_find(const struct ph_remote_listing *listing, uint64_t uid);

#endif
