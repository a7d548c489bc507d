/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits how many large POP3 deletions run at once. The others wait in order of arrival, before they have read or changed
 * anything, and hold no thread.
 *
 * Threads: any. Blocking: no.
 */
#ifndef PH_MAILBOX_MAILDROP_TURNS_H
#define PH_MAILBOX_MAILDROP_TURNS_H

#include <stdbool.h>
#include <stddef.h>

struct ph_turns;

struct ph_turn {
    size_t messages; /* 0: it is not in use */
    void (*begin)(void *ctx);
    void *ctx;
    struct ph_turn *next;
};

struct ph_turns *ph_turns_new(void);
void ph_turns_free(struct ph_turns **turns);

/* Returns true if TURN has begun. Otherwise its begin() is called later, on any thread; it must not block. */
bool ph_turn_take(struct ph_turns *turns, struct ph_turn *turn);
/* Ends a turn that has begun. Does nothing for one that is not in use. */
void ph_turn_end(struct ph_turns *turns, struct ph_turn *turn);

#endif
