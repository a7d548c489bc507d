/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mailboxes of one delivery, each once, whatever aliases led to it. Names are borrowed from the delivery's
 * arena. Adding and finding cost the same for few and for many: a peer may name many recipients.
 */
#ifndef PH_DELIVERY_TARGETS_H
#define PH_DELIVERY_TARGETS_H

#include "base/hash_index.h"
#include "base/uuid.h"
#include "delivery/expand/recipient.h"

struct ph_filing;

enum ph_target_state { PH_TARGET_UNDECIDED, PH_TARGET_DECIDING, PH_TARGET_DECIDED };

struct ph_delivery_target {
    struct ph_target target;
    bool is_loop;          /* the message has been there: no copy */
    bool is_full;          /* nor here: the account is over quota */
    bool was_delivered;    /* the message has our Delivered-To for this user */
    bool is_wanted;        /* it gets the message all the same */
    const char *rejection; /* the reply of a Sieve script or an access list; NULL: none */
    /* It sends or receives a local redirect. A refusal over quota would lose that copy, or repeat it at every retry. */
    bool ignores_quota;
    bool is_named;     /* a recipient leads here; otherwise only a redirect does */
    unsigned named_by; /* 1 + the index of the first recipient that leads here; 0: only a redirect does */
    enum ph_target_state state;  /* of the filing */
    struct ph_filing *filing;    /* delivery/filing/filing.h; NULL: one copy in the target's mailbox */
    struct ph_bytes *also_named; /* the addresses of the further recipients that lead here */
    unsigned also_named_count;
};

static inline bool ph_delivery_target_is_out(const struct ph_delivery_target *target)
{
    return target->is_loop || target->is_full || target->rejection != NULL;
}

struct ph_target_set {
    struct ph_delivery_target *list; /* in the order added */
    unsigned count;
    size_t capacity;
    struct ph_hash_index index; /* of the list, by user */
};

/* The index of TARGET, added if it is new. */
unsigned ph_target_set_add(struct ph_target_set *set, const struct ph_target *target);
/* Sets was_delivered of every mailbox of USER. */
void ph_target_set_mark_loop(struct ph_target_set *set, struct ph_id user);
/* Empty again, the memory kept if it is not much. */
void ph_target_set_clear(struct ph_target_set *set);
void ph_target_set_fini(struct ph_target_set *set);

#endif
