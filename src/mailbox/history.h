/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What happened to messages: when each was stored, read, copied, moved or deleted, or refused because an account is full, by whom and from where; so that an
 * administrator can say where somebody's mail went. Lines of JSON in files by day (base/day_files.h), on the server where it happened.
 *
 *     {"time":"2026-01-31T12:00:00.000Z","level":"info","event":"deleted","user":"alice@example.org","mailbox":"INBOX",
 *      "protocol":"pop3","session":17,"remote":"192.0.2.1:50110","messages":["f5ba2a10-dc4a-11f0-8000-000000000001"]}
 *
 * "user", "to_user", "by" and "owner" are addresses as they were then. If the account's id has another text, it follows as "user_id",
 * and so on.
 *
 * A line is written once the change is durable (or may be: of a write whose outcome is unknown). Of a message, it has only the Message-ID and
 * the address in From.
 * Where no history is kept (mailboxes->history is NULL) nothing here does anything. Threads: any.
 */
#ifndef PH_MAILBOX_HISTORY_H
#define PH_MAILBOX_HISTORY_H

#include "mailbox/mailbox.h"

struct ph_history;

/* DAYS: how long it is kept, by EXPIRY_CLOCK. */
int ph_history_new(const char *directory, unsigned days, const struct ph_clock *clock,
                   const struct ph_clock *expiry_clock, const struct ph_log *log,
                   struct ph_history **out_history, struct ph_error *err) PH_MUST_USE;
void ph_history_free(struct ph_history **history);
/* Records in HISTORY from now on, and removes its files that are older than DAYS. With 0 it stops recording, and removes nothing. */
void ph_history_use(struct ph_mailboxes *mailboxes, struct ph_history *history, unsigned days);

/* Messages whose ids stand STRIDE octets apart. */
struct ph_history_ids {
    const struct ph_uuid *first;
    size_t stride;
    size_t count;
};

/* What lines with the same access, user, mailbox and `to` have in common, kept by whoever tells many of them: the first makes it. All zero: it
 * is not known yet. */
struct ph_history_same {
    char *text;
    size_t len;
};
void ph_history_same_fini(struct ph_history_same *same);

struct ph_history_event {
    const char *name;  /* "stored", "read", "copied", "moved", "deleted", "refused", or an outbound result */
    struct ph_id user; /* whose mailbox it is */
    struct ph_bytes mailbox;     /* its name */
    const struct ph_mailbox *to; /* of a copy or a move; else NULL */
    uint64_t size;               /* octets; 0: not said */
    bool has_sender;             /* of a delivery */
    struct ph_bytes sender;
    const char *reason;      /* of mail that was refused and has no id, or a remote reply; else NULL */
    const char *recipient;   /* of outbound mail; else NULL */
    const char *remote_host; /* of outbound mail; may be empty */
    struct ph_history_ids ids;
    struct ph_history_same *same; /* NULL: of a line by itself */
    struct ph_id owner;      /* the user or "@domain" in another domain that chose RECIPIENT; else empty */
    struct ph_bytes address; /* shown for USER; empty: their present one */
};

/* Writes EVENT once PLAN is done; PLAN NULL: now. ACCESS says by whom. */
void ph_history_tell(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     const struct ph_history_event *event, struct ph_plan *plan);
/* All that was told is in the files. */
void ph_history_flush(struct ph_mailboxes *mailboxes);

#endif
