/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A user's mail under watch, and what others share with him: whoever pushes states (RFC 8620 section 7) is woken when something happens, and asks what it was.
 *
 * Changes on this server, and those that other servers announce, wake it immediately. Without notifications it must be polled.
 * Threads: one at a time; WAKE is called on any.
 */
#ifndef PH_JMAP_WATCH_H
#define PH_JMAP_WATCH_H

#include "jmap/jmap-private.h"

enum { PH_JMAP_LOOK_SECONDS = 10 };

/* X(NAME, "its type in a StateChange") */
#define PH_JMAP_WATCHED(X)       \
    X(EMAIL, "Email")            \
    X(DELIVERY, "EmailDelivery") \
    X(MAILBOX, "Mailbox")        \
    X(THREAD, "Thread")

enum ph_jmap_watched {
#define PH_JMAP_WATCHED_ENUM(name, text) PH_JMAP_WATCHED_##name,
    PH_JMAP_WATCHED(PH_JMAP_WATCHED_ENUM)
#undef PH_JMAP_WATCHED_ENUM
        PH_JMAP_WATCHED_COUNT
};
enum { PH_JMAP_WATCHED_ALL = (1 << PH_JMAP_WATCHED_COUNT) - 1 };
/* The bit of the type NAME; "*": of all; 0: none is watched. */
unsigned ph_jmap_find_watched(struct ph_bytes name);

struct ph_jmap_watch;

/* What is there now is known to the client. TYPES by |. */
int ph_jmap_watch_new(const struct ph_jmap *jmap, struct ph_id user, unsigned types, void (*wake)(void *ctx),
                      void *ctx, struct ph_jmap_watch **out_watch, struct ph_error *err) PH_MUST_USE;
void ph_jmap_watch_free(struct ph_jmap_watch **watch);

/* *OUT_CHANGE: a StateChange of those states that are others than the client knows, and he knows them now; NULL: none is. A new
 * reference. */
int ph_jmap_watch_look(struct ph_jmap_watch *watch, json_t **out_change, struct ph_error *err) PH_MUST_USE;
/* Of all the states that the client knows. */
uint64_t ph_jmap_watch_id(const struct ph_jmap_watch *watch);
/* The client knows none. */
void ph_jmap_watch_forget(struct ph_jmap_watch *watch);
/* Reports whether a poll is due: SECONDS have passed since the last read, and notifications do not cover that time. No I/O. */
bool ph_jmap_watch_is_due(const struct ph_jmap_watch *watch, unsigned seconds);
/* Makes changes that other servers announce call REMOTE instead of WAKE. */
void ph_jmap_watch_divert_remote(struct ph_jmap_watch *watch, void (*remote)(void *ctx));

#endif
