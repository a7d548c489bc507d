/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Raises the floors of maildrops (store/cluster/pop3_floor.h), and in profile `deferred` those of lists (mailbox/deferred/list_floor.h), behind deletions: on a
 * thread of its own, so that nobody waits.
 *
 * A deletion counts; a maildrop of which this process has deleted enough is looked at. What is counted is a guess that
 * costs nothing: it is forgotten at a restart, and of maildrops that meet in a slot the last is counted. What was too young for a
 * floor when it was deleted is looked at again when it is old enough.
 *
 * A floor that is a week behind what was deleted is raised too, however little that was: by it the repair knows mail that comes back from a
 * replica that missed its deletion (task/repair/fix_pop3.h), and such mail comes after gc_grace_seconds, which are ten days.
 */
#ifndef PH_MAILBOX_FLOOR_H
#define PH_MAILBOX_FLOOR_H

#include "base/log.h"
#include "db/db.h"

struct ph_floors;
struct ph_mailboxes;
struct ph_news_item;

/* Raise the low watermark of the IMAP listing of MAILBOX to the key TO. */
typedef int ph_floors_raise_list(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, uint64_t to,
                                 struct ph_error *err);

struct ph_floors_options {
    ph_floors_raise_list *raise_list; /* NULL: only maildrops have a low watermark */
    struct ph_mailboxes *mailboxes;   /* whose they are; read when the first floor is raised */
    struct ph_db *db;
    const struct ph_clock *clock;
    const struct ph_log *log;
    unsigned age_ms;    /* of the ids that a floor may come to; 0: PH_POP3_FLOOR_MS */
    unsigned deletions; /* after which a floor is looked at; 0: 500 */
};

int ph_floors_new(const struct ph_floors_options *options, struct ph_floors **out_floors,
                  struct ph_error *err) PH_MUST_USE;
void ph_floors_free(struct ph_floors **floors);

/* COUNT messages of MAILBOX were deleted. Never blocks. */
void ph_floors_note(struct ph_floors *floors, const struct ph_uuid *mailbox, const struct ph_news_item *gone,
                    size_t count);

/* MAILBOX is listed from FLOOR on, and messages up to TO were deleted. Never blocks. */
void ph_floors_note_age(struct ph_floors *floors, const struct ph_uuid *mailbox, const struct ph_uuid *floor,
                        const struct ph_uuid *to);

/* MAILBOX had to be listed in slices for its tombstones, or could not be listed, perhaps for them. Its floor is raised as far as may
 * be: perhaps no deletion comes to do it. One maildrop at a time; who is slow again asks again. Never blocks. */
void ph_floors_ask(struct ph_floors *floors, const struct ph_uuid *mailbox);

/* To be called every few seconds: raises what was put off, and is due. Never blocks. */
void ph_floors_tick(struct ph_floors *floors);

/* Waits until everything noted has been looked at: for tests. */
void ph_floors_wait(struct ph_floors *floors);

#endif
