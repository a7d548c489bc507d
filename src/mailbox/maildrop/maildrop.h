/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The maildrop of RFC 1939: a user's INBOX as POP3 sees it, a list of message ids and sizes that stays the same
 * for a session.
 *
 * One listing of pop3metadata fills it (mailbox/maildrop/listing.h); nothing else is read before a message is. Entries are in message id
 * order, which is the order of arrival. Numbers here count from 0; POP3's count from 1. For James's ordinary POP3 server, see
 * mailbox/maildrop/by_uid.h.
 *
 * The lock: at most one maildrop a user is open (RFC 1939 section 3); a second open is PH_EBUSY. In this process, and
 * where other nodes have the store too, on all of a datacenter (mailbox/maildrop/lease.h). It ends with
 * ph_maildrop_close, whatever happened before. Reading and deleting fail with PH_EBUSY while a lapsed lock is held by another session.
 *
 * Threads: one session at a time. A maildrop belongs to its session.
 */
#ifndef PH_MAILBOX_MAILDROP_H
#define PH_MAILBOX_MAILDROP_H

#include "mailbox/history.h"
#include "mailbox/mailbox.h"
#include "mailbox/maildrop/ahead.h"
#include "mailbox/maildrop/lease.h"
#include "mailbox/maildrop/turns.h"
#include "store/cluster/pop3_floor.h"
#include "store/message/pop3_listing.h"

enum { PH_MAILDROP_UIDL_MAX = 70 }; /* RFC 1939 section 7 */

struct ph_maildrop_entry {
    struct ph_uuid id;
    uint64_t size; /* octets with CRLF, before dot-stuffing */
};

struct ph_maildrop {
    struct ph_mailboxes *mailboxes;
    char *user; /* the text of the id */
    struct ph_mailbox mailbox;
    struct ph_maildrop_entry *entries;
    size_t count;
    struct ph_pop3_uidls uidls; /* of the few that do not show their id */
    struct ph_listing *listing; /* while it is read */
    uint64_t list_version;      /* before that */
    struct ph_pop3_floor floor;
    struct ph_lease lease;
    struct ph_turn turn;           /* of its deletion */
    struct ph_error *delete_error; /* NULL unless its deletion has failed */
    struct ph_ahead ahead;
    struct ph_message_asking *asked; /* between ph_maildrop_ask and ph_maildrop_read */
    struct ph_by by;                 /* whose session it is */
    struct ph_history_same told;
};

/* PH_EBUSY: another session has it. PH_EDENIED, PH_EUNAVAILABLE. */
int ph_maildrop_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     struct ph_maildrop **out_drop, struct ph_error *err) PH_MUST_USE;
/* The same in steps, so that a session holds no thread while another machine answers. ph_maildrop_list is owed until it returns something
 * else than 1, which says: again once DONE was called, as a plan's completion is. With an error it has closed the maildrop. */
int ph_maildrop_begin(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      struct ph_maildrop **out_drop, struct ph_error *err) PH_MUST_USE;
int ph_maildrop_list(struct ph_maildrop **drop, void (*done)(void *ctx), void *ctx,
                     struct ph_error *err) PH_MUST_USE;
/* Releases the lock. NULL inside is allowed. */
void ph_maildrop_close(struct ph_maildrop **drop);

/* The unique id of message AT: what it had on the server that it came from, else its message id. No two of a maildrop
 * are the same. SPACE is where the id is written if need be. */
struct ph_bytes ph_maildrop_uidl(const struct ph_maildrop *drop, size_t at, char space[PH_UUID_TEXT_LEN + 1]);

/* Opens message AT, of which at least PART is to be read. PH_ENOTFOUND: it is gone; its stale row is then removed, so
 * that the next session is clean. PH_EUNAVAILABLE also where it comes from another datacenter and not
 * all of it is here yet (mailbox/maildrop/stale_row.h). */
int ph_maildrop_read(struct ph_maildrop *drop, size_t at, enum ph_message_part part,
                     struct ph_message_reader *out_reader, struct ph_error *err) PH_MUST_USE;
/* Before that, for who would rather park. True: DONE is called, as a plan's completion is, and the read of the same is owed then; it need not
 * wait for a small message. False as ph_db_ask says, or where the message is read with those around it (mailbox/maildrop/ahead.h); the read is owed too. */
bool ph_maildrop_ask(struct ph_maildrop *drop, size_t at, enum ph_message_part part, void (*done)(void *ctx),
                     void *ctx);

/* Whether an orderly end has something to write even if no message is marked: ph_maildrop_delete then, with NULL. */
bool ph_maildrop_has_end(const struct ph_maildrop *drop);

/* Call it before deleting COUNT messages. Returns true if the deletion has to wait for others: DONE is then called on any thread
 * when it may begin, and the maildrop must stay open until then. The turn ends when the maildrop is closed. */
bool ph_maildrop_await_turn(struct ph_maildrop *drop, size_t count, void (*done)(void *ctx), void *ctx);

/* Deletes the messages whose bit is set in IS_DELETED (count bools; NULL: none), a thousand in a plan, 16,000 in profile lwt-free:
 * those of all plans but the last are gone before this returns, the last when DONE is called, on a thread of the store, as ph_db_submit says, or before
 * this returns when there is nothing to do; the maildrop must stay open until then. RESULT is PH_OK only if every message
 * marked is gone (those that were gone before count as gone); else some may be, and delete_error has the cause. */
void ph_maildrop_delete(struct ph_maildrop *drop, const bool *is_deleted, void (*done)(void *ctx, int result),
                        void *ctx);

#endif
