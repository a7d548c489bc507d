/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a user says to who writes to him while he is away (RFC 8621 section 8).
 *
 * Who is away is known from memory, so a delivery costs no statement more: where other nodes have the store too, what they changed is
 * known within PH_VACATION_LOOK_SECONDS.
 * Threads: any. Blocking: reads of the store.
 */
#ifndef PH_MAILBOX_VACATION_H
#define PH_MAILBOX_VACATION_H

#include "mailbox/mailbox.h"

enum {
    PH_VACATION_LOOK_SECONDS = 60,
    PH_VACATION_ANSWER_DAYS = 7,
    PH_VACATION_TEXT_MAX = 64 * 1024,
    PH_VACATION_SUBJECT_MAX = 998
};

struct ph_vacation {
    bool is_enabled;
    int64_t from_ms; /* Unix time; 0: since ever */
    int64_t to_ms;   /* 0: without end */
    /* ptr NULL: none is given. */
    struct ph_bytes subject;
    struct ph_bytes text;
    struct ph_bytes html;
    bool is_held; /* on reading: it would be enabled, but for a lockdown (account/epoch.h) */
};

/* Returns the item of its approval. */
struct ph_bytes ph_vacation_item(const struct ph_vacation *vacation, struct ph_arena *arena);

/* In ARENA. PH_EDENIED. */
int ph_vacation_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    struct ph_arena *arena, struct ph_vacation *out_vacation,
                    struct ph_error *err) PH_MUST_USE;
/* In the place of what was said before; whoever had an answer gets another. PH_EDENIED, PH_EINVALID for what is too long, and for a subject of
 * several lines. */
int ph_vacation_set(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    const struct ph_vacation *vacation, struct ph_error *err) PH_MUST_USE;

/* ---- For deliveries ---- */

/* Whether USER is away now, also if the reply is held. */
bool ph_vacation_is_on(struct ph_mailboxes *mailboxes, struct ph_id user);

/* A reply by the user's vacation settings, or by a Sieve vacation action. */
struct ph_vacation_reply {
    struct ph_id user;
    struct ph_bytes reader;  /* the text of the id of the user who gets it, or an outside address */
    struct ph_bytes address; /* the reader's envelope sender, by which James records its replies */
    struct ph_bytes handle;  /* of the Sieve action; empty for the settings */
    uint64_t seconds;        /* of the Sieve action; the settings reply every PH_VACATION_ANSWER_DAYS */
};
/* Checks the record of replies (RFC 3834 section 2). Sieve replies count for each handle (RFC 5230 section 4.2). A reader whom the
 * settings have answered gets no Sieve reply while they are on, and the reverse. */
int ph_vacation_is_due(struct ph_mailboxes *mailboxes, const struct ph_vacation_reply *reply,
                       bool *out_is_due, struct ph_error *err) PH_MUST_USE;
/* Records that REPLY was sent now. */
int ph_vacation_note(struct ph_mailboxes *mailboxes, const struct ph_vacation_reply *reply,
                     struct ph_error *err) PH_MUST_USE;
/* Returns whether VACATION is enabled and the current time is within its dates. */
bool ph_vacation_is_active(const struct ph_mailboxes *mailboxes, const struct ph_vacation *vacation);

/* Reads the settings in USER's records into ARENA, even where Apache James's tables apply instead. Checks no rights. */
int ph_vacation_read_records(struct ph_db *db, struct ph_id user, struct ph_arena *arena,
                             struct ph_vacation *out_vacation, struct ph_error *err) PH_MUST_USE;

/* ---- For the mailbox layer ---- */

struct ph_vacations; /* who is away */
struct ph_vacations *ph_vacations_new(void);
void ph_vacations_free(struct ph_vacations **vacations);
int ph_vacation_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                            struct ph_error *err) PH_MUST_USE;

#endif
