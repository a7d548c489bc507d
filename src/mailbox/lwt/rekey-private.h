/* SPDX-License-Identifier: Apache-2.0 */
/* What rekey_numbers.c gives to the passes of rekey.c. Threads: any. */
#ifndef PH_MAILBOX_REKEY_PRIVATE_H
#define PH_MAILBOX_REKEY_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/array.h"
#include "base/hash_index.h"
#include "base/window.h"
#include "mailbox/lwt/rekey.h"
#include "store/cluster/old_keys.h"
#include "store/mailbox/counter.h"

enum { PH_REKEY_CHANGE_MAX = 32, PH_REKEY_WINDOW_MAX = 128 };

enum ph_rekey_state { PH_REKEY_UNKNOWN, PH_REKEY_HAS_NUMBERS, PH_REKEY_IS_THROUGH };

struct ph_rekey {
    struct ph_db *db;
    const struct ph_clock *clock;
    pthread_mutex_t lock;
    char change[PH_REKEY_CHANGE_MAX]; /* which it is */
    bool is_over;                     /* there is none any more */
    PH_ARRAY(struct ph_rekey_known) known;
    struct ph_hash_index index; /* of `known`, by mailbox */
    struct ph_window window;
    atomic_uint passes; /* that share it */
    struct ph_rekey_headway headway;
};

void ph_rekey_note(struct ph_rekey *rekey, const struct ph_uuid *mailbox, enum ph_rekey_state state);
/* Raises it to UID, of a mailbox that was noted; returns what it is. */
uint32_t ph_rekey_check_up_to(struct ph_rekey *rekey, const struct ph_uuid *mailbox, uint32_t uid);
/* Which change is under way is asked once. */
int ph_rekey_look_up(struct ph_rekey *rekey, const struct ph_uuid *mailbox, enum ph_rekey_state *out_state,
                     struct ph_error *err) PH_MUST_USE;
/* To LEAST at least, and BY further. *OUT_FROM: the numbers behind it are the caller's. An attempt of which it is not known whether it
 * succeeded leaves a gap. */
int ph_rekey_count_up(struct ph_rekey *rekey, enum ph_counter counter, const struct ph_uuid *mailbox,
                      uint64_t least, uint64_t by, uint64_t *out_from, struct ph_error *err) PH_MUST_USE;
int ph_rekey_take_numbers(struct ph_rekey *rekey, const struct ph_uuid *mailbox,
                          struct ph_old_numbers *out_own, struct ph_error *err) PH_MUST_USE;

#endif
