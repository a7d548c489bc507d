/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox as IMAP sees it: messages by UID with flags and MODSEQs, the same for all sessions of this process that
 * have it selected, and for each of them what its client has been told.
 *
 * struct ph_view is the mailbox now: shared, kept while a session has it and for a while after. It is loaded by one
 * read and then kept true: where this process owns the store (SQLite), by every plan of the mailbox layer that is done,
 * whoever made it (delivery, POP3, IMAP, an import); where others have the store too, by the same and by reading it again
 * when the mailbox's MODSEQ has moved (see ph_view_sync).
 *
 * struct ph_view_session is one selected mailbox of one client. It holds a snapshot: the messages that the client has
 * been told of, under the sequence numbers that it knows (from 1). Nothing of it changes but by ph_view_sync, which says what to
 * report. So between two syncs a command sees one mailbox, and messages that others expunge keep their number; their rows are
 * gone (PH_VIEW_ROW_GONE).
 *
 * Order, promised: UIDs ascend with sequence numbers; a message never appears below one that a client has been told of.
 *
 * Threads: a session one at a time; different sessions at once. Blocking: as each function says. Memory: 48 octets a message
 * and mailbox, shared; a session has a pointer to it, and chunks of its own only while it lags behind.
 */
#ifndef PH_MAILBOX_VIEW_H
#define PH_MAILBOX_VIEW_H

#include "mailbox/mailbox.h"
#include "mailbox/message/copy.h"

struct ph_view_session;
struct ph_listed_field;

/* ---- Opening ---- */

/* PH_EINVALID with a sentence for the user where the store has no UIDs that IMAP can use (profile lwt-free): at login,
 * and before a listener is opened. Never blocks. */
int ph_view_check_store(const struct ph_mailboxes *mailboxes, struct ph_error *err) PH_MUST_USE;

/* SELECT or, with IS_READ_ONLY, EXAMINE. Reads all of the mailbox where no session of this process had it lately.
 * MAILBOX is copied. Errors on rights here and below: as ph_rights_check says (mailbox/acl/rights.h). */
int ph_view_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                 const struct ph_mailbox *mailbox, bool is_read_only, struct ph_view_session **out_session,
                 struct ph_error *err) PH_MUST_USE;
/* The same by its name, where that saves the round in which a mailbox is found: of one's own that this process has a view of, in profile
 * `deferred`. PH_ENOTFOUND says only that it is to be found and opened as any other. */
int ph_view_open_again(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                       struct ph_bytes name, bool is_read_only, struct ph_view_session **out_session,
                       struct ph_error *err) PH_MUST_USE;
/* NULL inside is allowed. No write of the session may be under way. Never blocks. */
void ph_view_close(struct ph_view_session **session);

/* Also where the user may change nothing (RFC 4314 section 5.2). */
bool ph_view_is_read_only(const struct ph_view_session *session);
/* What the user may do there (enum ph_right), as of the last sync or check. */
unsigned ph_view_rights(const struct ph_view_session *session);
/* Before each command that tells of messages: whether the user may still read them. One's own mailbox costs nothing, except for
 * one read after an import has replaced a UIDVALIDITY. PH_ECONFLICT: it was this mailbox's, and the session must be closed. */
int ph_view_check(struct ph_view_session *session, struct ph_error *err) PH_MUST_USE;
const struct ph_mailbox *ph_view_mailbox(const struct ph_view_session *session);

/* ---- What the client has been told of ---- */

struct ph_view_message {
    struct ph_uuid id; /* EMAILID */
    uint64_t key;      /* of its row: the UID, but where the store is deferred (mailbox/deferred/allot.h) */
    int64_t internal_date_ms; /* PH_VIEW_NO_DATE: ask its row */
    uint32_t size;            /* octets; PH_VIEW_UNKNOWN: ask its row */
    uint32_t uid;
    uint64_t modseq : 42;
    uint64_t keywords : 16; /* ph_view_keywords */
    uint64_t flags : 6;     /* of enum ph_flag without PH_FLAG_RECENT: ph_view_flags */
};

#define PH_VIEW_UNKNOWN UINT32_MAX
#define PH_VIEW_NO_DATE INT64_MIN
/* All but PH_FLAG_RECENT. */
enum { PH_VIEW_FLAGS = PH_FLAG_ANSWERED | PH_FLAG_DELETED | PH_FLAG_DRAFT | PH_FLAG_FLAGGED | PH_FLAG_SEEN };
#define PH_VIEW_MODSEQ_MAX ((UINT64_C(1) << 42) - 1)

/* As a row has it: what has no place there is as good as not known. */
static inline uint32_t ph_view_size(uint64_t octets)
{
    return octets < PH_VIEW_UNKNOWN ? (uint32_t)octets : PH_VIEW_UNKNOWN;
}

uint32_t ph_view_count(const struct ph_view_session *session);
/* NUMBER from 1 to the count. The pointer lives until the next sync, write or close of this session. */
const struct ph_view_message *ph_view_at(const struct ph_view_session *session, uint32_t number);
/* The number of the first message whose UID is at least UID; the count plus 1 where there is none. */
uint32_t ph_view_find(const struct ph_view_session *session, uint32_t uid);
/* The number of the message that has UID; 0: none. */
uint32_t ph_view_number(const struct ph_view_session *session, uint32_t uid);

/* Reports whether this process knows that the message with UID was expunged, although the client has not been told. */
bool ph_view_is_gone(const struct ph_view_session *session, uint32_t uid);

/* With PH_FLAG_RECENT where this session is the one that it is recent to. */
unsigned ph_view_flags(const struct ph_view_session *session, const struct ph_view_message *message);
/* Show no message as recent from now on, as IMAP4rev2 has no \Recent. */
void ph_view_hide_recent(struct ph_view_session *session);
/* Separated by blanks, as they were first written; lives until the session is closed. */
struct ph_bytes ph_view_keywords(const struct ph_view_session *session,
                                 const struct ph_view_message *message);
/* All keywords that a message of this mailbox has had since it was loaded, for FLAGS and PERMANENTFLAGS: calls EACH. */
void ph_view_keywords_each(const struct ph_view_session *session,
                           void (*each)(struct ph_bytes keyword, void *ctx), void *ctx);

struct ph_view_status {
    uint32_t messages;
    uint32_t recent;
    uint32_t unseen;
    uint32_t deleted;
    uint32_t first_unseen; /* sequence number; 0: none */
    uint32_t uid_next;
    uint32_t uid_validity;
    uint64_t highest_modseq; /* of what has been told; never 0 */
    uint64_t size;           /* of all, octets; only of ph_mailbox_status */
    uint64_t deleted_size;   /* of those with \Deleted; the same */
};
/* As the client knows it. */
void ph_view_status(const struct ph_view_session *session, struct ph_view_status *out_status);
/* STATUS: as it is now, of any mailbox, without a session. first_unseen is not filled in. Without WANTS_SIZE the sizes leave out
 * what old rows do not say. Blocking. */
int ph_mailbox_status(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      const struct ph_mailbox *mailbox, bool wants_size, struct ph_view_status *out_status,
                      struct ph_error *err) PH_MUST_USE;

/* Make STATUS->recent exact. ph_mailbox_status may count every message as recent, because this can cost a read. Blocking. */
int ph_mailbox_count_recent(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                            struct ph_view_status *status, struct ph_error *err) PH_MUST_USE;

/* ---- News ---- */

struct ph_view_expunged {
    uint32_t number; /* as EXPUNGE says it: those before it in the list are gone already */
    uint32_t uid;
};

struct ph_view_changed {
    uint32_t number; /* after the expunges */
    uint32_t uid;
    uint64_t modseq; /* that of a write of this session (ph_view_write) says whose the last change is */
    struct ph_view_message before; /* as the client knew it */
};

struct ph_view_changes {
    const struct ph_view_expunged *expunged; /* by UID; report these first */
    size_t expunged_count;
    const struct ph_view_changed *changed; /* flags of messages known before, by number */
    size_t changed_count;
    uint64_t owed_from; /* not 0: expunges wait for a later sync, and the client has all up to this MODSEQ */
    bool has_new;       /* EXISTS is to be told */
    uint32_t exists;    /* now */
    uint32_t recent;    /* to this session, now */
    bool has_recent;    /* that count has changed */
    bool has_keywords;  /* FLAGS is to be told, before the changes: there are new keywords, or other rights */
    bool is_deleted;    /* the mailbox is; what is left of it are numbers */
    bool is_withdrawn;  /* the user may not read it any more; nothing else is said */
    bool is_outdated;   /* the mailbox has another UIDVALIDITY; nothing else is reported */
};

enum ph_view_news {
    PH_VIEW_NEWS_KNOWN, /* what this process knows; blocks only to check rights or the UIDVALIDITY */
    PH_VIEW_NEWS_RECENT, /* from other nodes too, if the last look is older than the interval (IDLE, any command) */
    PH_VIEW_NEWS_NOW, /* from other nodes too (NOOP, CHECK) */
};

/* Moves the session to now; the lists are ARENA's. Without ALLOW_EXPUNGE (RFC 9051 section 7.5.1: while FETCH,
 * STORE or SEARCH run, other than their UID forms) messages that are gone keep their numbers, and are reported by a later
 * sync. Blocking where other nodes have the store too and WHAT asks for their news. */
int ph_view_sync(struct ph_view_session *session, enum ph_view_news what, bool allow_expunge,
                 struct ph_arena *arena, struct ph_view_changes *out_changes,
                 struct ph_error *err) PH_MUST_USE;
/* Whether this process knows of something that ph_view_sync would report. Never blocks. */
bool ph_view_has_news(const struct ph_view_session *session);

/* Calls WATCH once when there is something to report, on any thread, then not again before the next ph_view_sync (so
 * nothing is missed: where there is something already, it is called before this returns). It must be short and call
 * nothing of this file: it wakes the connection. NULL ends it; once this has returned it is not being called. */
void ph_view_watch(struct ph_view_session *session, void (*watch)(void *ctx), void *ctx);
/* The session's owner calls ph_view_sync so often in IDLE, so that other nodes' changes are seen within the interval of
 * struct ph_mailboxes_options. 0: nobody else has the store. */
unsigned ph_view_interval_ms(const struct ph_view_session *session);

/* What is gone of the UIDs in KNOWN (NULL: of all) since MODSEQ (QRESYNC, UID FETCH with VANISHED), as the client's
 * snapshot has it: ranges in order, ARENA's. More than what went since, where the log does not reach back so far. Blocking. */
struct ph_uid_range {
    uint32_t first;
    uint32_t last; /* not below first; UINT32_MAX for no end */
};
int ph_view_vanished(struct ph_view_session *session, uint64_t modseq, const struct ph_uid_range *known,
                     size_t known_count, struct ph_arena *arena, struct ph_uid_range **out_ranges,
                     size_t *out_count, struct ph_error *err) PH_MUST_USE;

/* ---- Rows: what is not in memory ---- */

/* What is wanted beyond what struct ph_view_message has. The more, the more is read. */
enum ph_view_want {
    PH_VIEW_WANT_PLACES = 0,   /* sizes, dates, blob ids: always */
    PH_VIEW_WANT_ENVELOPE = 1, /* the listed header fields: mime/summary.h */
    PH_VIEW_WANT_STRUCTURE = 2,
    PH_VIEW_WANT_PREVIEW = 4,
};

struct ph_view_row {
    uint32_t number;
    bool is_gone; /* expunged meanwhile; nothing below stands but id and uid */
    struct ph_message message;
    int64_t save_date_ms;
    bool has_save_date;
    bool has_body; /* the row says which blob the body is; else it is found when it is opened */
    /* Where they could be had: a header or a structure that is too large for a summary (mime/summary.h says what that is)
     * has none, and is to be read from the content. Views live until the next call with these rows. */
    bool has_envelope;
    bool has_structure;
    bool has_preview;
    const struct ph_listed_field *envelope_index; /* ph_summary_index */
    unsigned envelope_fields;                     /* 0: nobody has looked */
    struct ph_bytes envelope;
    struct ph_bytes structure;
    struct ph_bytes preview;
};

struct ph_view_rows;

/* The rows of the messages in UIDS (in order, not overlapping) that the client knows, by number. What old rows lack is
 * found elsewhere: messageV3, or the content itself, which is parsed; it comes to the same. Rows are read a page at a time;
 * between calls nothing of the engine is held. */
int ph_view_rows_begin(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                       unsigned wants, struct ph_view_rows **out_rows, struct ph_error *err) PH_MUST_USE;
/* 1: *OUT_ROW stands; 0: no more; negative: failed. Blocking. */
int ph_view_rows_next(struct ph_view_rows *rows, struct ph_view_row *out_row,
                      struct ph_error *err) PH_MUST_USE;
/* NULL inside is allowed. Before the session is closed. */
void ph_view_rows_end(struct ph_view_rows **rows);

/* The content of a row: as ph_message_open (mailbox.h), without another statement for a row that has all. Who opened the header
 * alone and wants the body of a row without has_body opens it anew. PH_ENOTFOUND: it was expunged meanwhile. */
int ph_view_content_open(struct ph_view_session *session, struct ph_view_row *row, enum ph_message_part part,
                         struct ph_message_reader *out_reader, struct ph_error *err) PH_MUST_USE;

/* The same for the row that ROWS gave last. The next few are opened with it; a remote store also fetches them, if they are small. */
int ph_view_rows_open(struct ph_view_rows *rows, struct ph_view_row *row, enum ph_message_part part,
                      struct ph_message_reader *out_reader, struct ph_error *err) PH_MUST_USE;

/* Where the store is deferred: the mailbox's HIGHESTMODSEQ once all that was done is counted, if somebody can; else 0. Blocking. */
uint64_t ph_view_count_changes(struct ph_view_session *session);

/* ---- Changing ---- */

struct ph_view_pair {
    uint32_t from; /* UID in the source */
    uint32_t to;   /* UID in the target */
};

/* One change under way. The caller sets the first three, and leaves it alone until done() was called: once, on a thread
 * of the store, or before the function returns. done() must be short and not block: it resumes the session. RESULT
 * as in db/plan.h; the text is in ERROR. After it the change is in the view; the session has it from its next sync. */
struct ph_view_write {
    void (*done)(struct ph_view_write *write, int result);
    void *ctx;
    struct ph_arena *arena; /* for the results */
    bool needs_all;         /* of a copy or a move: fail rather than skip an expunged message */

    struct ph_error error;
    uint64_t
        modseq; /* of the change; 0: nothing was changed. Of several plans, the last. Of a move, the highest there is behind it */
    uint64_t first_modseq;               /* the first: changes between the two are this one's */
    size_t count;                        /* messages that were changed, expunged, copied */
    const struct ph_uid_range *modified; /* left alone: changed since UNCHANGEDSINCE */
    size_t modified_count;
    const struct ph_view_pair *pairs; /* of a copy or a move, by source UID */
    size_t pair_count;
    void *own; /* the function's */
};

struct ph_view_flag_change {
    enum ph_flags_how how;
    unsigned flags;           /* of enum ph_flag; PH_FLAG_RECENT is taken no notice of */
    struct ph_bytes keywords; /* separated by blanks */
    bool has_unchanged_since; /* RFC 7162 section 3.1.3 */
    uint64_t unchanged_since;
};

/* STORE, as far as the user's rights allow it: of the messages in UIDS (in order, not overlapping) that the client knows and that are still there, those that
 * have not got what is asked for. Thousands of messages are several plans, one behind the other: all but the last are
 * waited for here. PH_EDENIED (also of a session that is read-only), PH_EBUSY: others change them all the time;
 * PH_ELIMIT: too many different keywords. */
void ph_view_store(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                   const struct ph_view_flag_change *change, struct ph_view_write *write);

/* EXPUNGE, UID EXPUNGE, CLOSE: of UIDS (NULL: all) those that the client knows and, with ONLY_DELETED, that have
 * \Deleted now. Plans as above. */
void ph_view_expunge(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                     bool only_deleted, struct ph_view_write *write);

/* REPLACE: adds to PLAN, which puts a new message somewhere and is submitted behind this, that message UID goes. The new one is there
 * and the old one gone, or neither, where the store is local; elsewhere the new one comes first, and what breaks in between leaves both.
 * PH_ENOTFOUND, here or as the plan's outcome: somebody else was quicker. PH_EDENIED. *OUT_MODSEQ, NULL or the plan's, as of an
 * expunge. May read the store. */
int ph_view_replace(struct ph_view_session *session, uint32_t uid, struct ph_plan *plan,
                    const struct ph_value **out_modseq, struct ph_error *err) PH_MUST_USE;

/* COPY, MOVE: add a message to TO for each of UIDS, under the new UID in write->pairs (mailbox/message/copy_imap.h). TO may be the selected
 * mailbox. Plans as above. PH_ENOTFOUND: write->needs_all is set and another session had expunged one of the messages; nothing was copied. */
void ph_view_copy(struct ph_view_session *session, const struct ph_uid_range *uids, size_t count,
                  const struct ph_mailbox *to, bool is_move, struct ph_view_write *write);

/* Before a client puts something into MAILBOX. PH_EUNAVAILABLE: the store is deferred, and not all datacenters answer. It would get no UID, and
 * the client, which does not find it, would take it for lost or send it again. Blocking. */
int ph_view_check_numbers(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                          struct ph_error *err) PH_MUST_USE;

/* APPEND needs no session: ph_mailbox_append (mailbox.h) says in ph_append.out_numbers which UID it was. Where the store is deferred
 * that is none that IMAP knows, and this gives it one: 0 for what is not there, or cannot have one now. Blocking. */
int ph_view_numbers_find(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                         const struct ph_uuid *ids, size_t count, struct ph_numbers *out_numbers,
                         struct ph_error *err) PH_MUST_USE;
/* The same for exact rows: KEYS, unless NULL, has the key of each id. */
int ph_view_numbers_find_exact(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                               const struct ph_uuid *ids, const uint64_t *keys, size_t count,
                               struct ph_numbers *out_numbers, struct ph_error *err) PH_MUST_USE;

#endif
