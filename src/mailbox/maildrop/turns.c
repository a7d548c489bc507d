/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/maildrop/turns.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"

/* Enough to keep a cluster busy. One deletion counts for at most half, so that a huge one does not hold up all others. */
enum { RUNNING_MAX = 16, MESSAGES_MAX = 2000 };

struct ph_turns {
    pthread_mutex_t lock;
    size_t running;
    size_t messages;
    struct ph_turn *first;
    struct ph_turn *last;
};

struct ph_turns *ph_turns_new(void)
{
    struct ph_turns *turns = ph_zalloc(sizeof *turns);
    pthread_mutex_init(&turns->lock, NULL);
    return turns;
}

void ph_turns_free(struct ph_turns **turns)
{
    if (*turns != NULL) {
        pthread_mutex_destroy(&(*turns)->lock);
        free(*turns);
        *turns = NULL;
    }
}

static size_t weight(const struct ph_turn *turn)
{
    return turn->messages < MESSAGES_MAX / 2 ? turn->messages : MESSAGES_MAX / 2;
}

/* Called with the lock. */
static bool try_begin(struct ph_turns *turns, const struct ph_turn *turn)
{
    if (turns->running == RUNNING_MAX || turns->messages + weight(turn) > MESSAGES_MAX) {
        return false;
    }
    turns->running++;
    turns->messages += weight(turn);
    return true;
}

bool ph_turn_take(struct ph_turns *turns, struct ph_turn *turn)
{
    pthread_mutex_lock(&turns->lock);
    const bool has_begun = turns->first == NULL && try_begin(turns, turn);
    if (!has_begun) {
        turn->next = NULL;
        *(turns->first == NULL ? &turns->first : &turns->last->next) = turn;
        turns->last = turn;
    }
    pthread_mutex_unlock(&turns->lock);
    return has_begun;
}

void ph_turn_end(struct ph_turns *turns, struct ph_turn *turn)
{
    if (turn->messages == 0) {
        return;
    }
    pthread_mutex_lock(&turns->lock);
    turns->running--;
    turns->messages -= weight(turn);
    turn->messages = 0;
    while (turns->first != NULL && try_begin(turns, turns->first)) {
        struct ph_turn *next = turns->first;
        turns->first = next->next;
        pthread_mutex_unlock(&turns->lock);
        next->begin(next->ctx);
        pthread_mutex_lock(&turns->lock);
    }
    pthread_mutex_unlock(&turns->lock);
}
