/* SPDX-License-Identifier: Apache-2.0 */
/* What this process knows of each mailbox on its way to profile lwt, and the counters that go on above what was given before. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/lwt/rekey-private.h"
#include "net/pool.h"
#include "store/mailbox/import_state.h"

enum { TRIES_MAX = 64, FIRST_PAUSE_US = 4000, PAUSE_DOUBLINGS = 6 };
static const struct ph_window FIRST_WINDOW = {
    .min = 8, .max = PH_REKEY_WINDOW_MAX, .harmless_us = 250000, .size = 32};

struct ph_rekey_known {
    struct ph_uuid mailbox;
    enum ph_rekey_state state;
    uint32_t checked_uid; /* rows with UIDs for keys need nothing, up to this one */
};

struct ph_rekey *ph_rekey_new(struct ph_db *db, const struct ph_clock *clock)
{
    struct ph_rekey *rekey = ph_zalloc(sizeof *rekey);
    rekey->db = db;
    rekey->clock = clock;
    rekey->window = FIRST_WINDOW;
    pthread_mutex_init(&rekey->lock, NULL);
    return rekey;
}

void ph_rekey_free(struct ph_rekey **rekey)
{
    if (*rekey != NULL) {
        pthread_mutex_destroy(&(*rekey)->lock);
        ph_array_fini(&(*rekey)->known);
        ph_hash_index_fini(&(*rekey)->index);
        free(*rekey);
        *rekey = NULL;
    }
}

struct ph_rekey_headway ph_rekey_headway(struct ph_rekey *rekey)
{
    pthread_mutex_lock(&rekey->lock);
    const struct ph_rekey_headway headway = rekey->headway;
    pthread_mutex_unlock(&rekey->lock);
    return headway;
}

/* ---- What this process knows ---- */

/* Returns the entry of MAILBOX, or NULL. The caller holds the lock. */
static struct ph_rekey_known *find(const struct ph_rekey *rekey, const struct ph_uuid *mailbox)
{
    struct ph_hash_probe probe = ph_hash_index_probe(&rekey->index, ph_hash_uuid(mailbox));
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (ph_uuid_eq(&rekey->known.items[*at].mailbox, mailbox)) {
            return &rekey->known.items[*at];
        }
    }
    return NULL;
}

static struct ph_rekey_known *find_or_add(struct ph_rekey *rekey, const struct ph_uuid *mailbox)
{
    struct ph_rekey_known *known = find(rekey, mailbox);
    if (known != NULL) {
        return known;
    }
    ph_hash_index_add(&rekey->index, ph_hash_uuid(mailbox), (uint32_t)rekey->known.count);
    ph_array_push(&rekey->known, (struct ph_rekey_known){.mailbox = *mailbox});
    return &rekey->known.items[rekey->known.count - 1];
}

void ph_rekey_note(struct ph_rekey *rekey, const struct ph_uuid *mailbox, enum ph_rekey_state state)
{
    pthread_mutex_lock(&rekey->lock);
    struct ph_rekey_known *known = find_or_add(rekey, mailbox);
    known->state = known->state < state ? state : known->state;
    pthread_mutex_unlock(&rekey->lock);
}

uint32_t ph_rekey_check_up_to(struct ph_rekey *rekey, const struct ph_uuid *mailbox, uint32_t uid)
{
    pthread_mutex_lock(&rekey->lock);
    struct ph_rekey_known *known = find_or_add(rekey, mailbox);
    if (uid > known->checked_uid) {
        rekey->headway.checked += uid - known->checked_uid;
        known->checked_uid = uid;
    }
    uid = known->checked_uid;
    pthread_mutex_unlock(&rekey->lock);
    return uid;
}

int ph_rekey_look_up(struct ph_rekey *rekey, const struct ph_uuid *mailbox, enum ph_rekey_state *out_state,
                     struct ph_error *err)
{
    pthread_mutex_lock(&rekey->lock);
    bool has_change = rekey->is_over || rekey->change[0] != '\0';
    const struct ph_rekey_known *known = rekey->is_over ? NULL : find(rekey, mailbox);
    *out_state = rekey->is_over ? PH_REKEY_IS_THROUGH : known == NULL ? PH_REKEY_UNKNOWN : known->state;
    pthread_mutex_unlock(&rekey->lock);
    if (has_change) {
        return PH_OK;
    }
    struct ph_arena arena;
    struct ph_bytes change;
    ph_arena_init(&arena, 512);
    int result = ph_store_old_keys_change(rekey->db, &arena, &change, err);
    if (result == PH_OK) {
        pthread_mutex_lock(&rekey->lock);
        rekey->is_over = change.len == 0;
        *out_state = rekey->is_over ? PH_REKEY_IS_THROUGH : *out_state;
        if (rekey->change[0] == '\0') {
            snprintf(rekey->change, sizeof rekey->change, "%.*s", (int)change.len, (const char *)change.ptr);
        }
        pthread_mutex_unlock(&rekey->lock);
    }
    ph_arena_fini(&arena);
    return result;
}

/* ---- Counters ---- */

int ph_rekey_count_up(struct ph_rekey *rekey, enum ph_counter counter, const struct ph_uuid *mailbox,
                      uint64_t least, uint64_t by, uint64_t *out_from, struct ph_error *err)
{
    for (unsigned tries = 0; tries < TRIES_MAX; tries++) {
        uint64_t now;
        bool exists;
        int result = ph_store_counter_get(rekey->db, counter, mailbox, &now, &exists, err);
        *out_from = now > least ? now : least;
        if (result != PH_OK || *out_from + by == now) {
            return result;
        }
        struct ph_arena arena;
        struct ph_plan plan;
        ph_arena_init(&arena, 512);
        ph_plan_init(&plan, &arena);
        ph_store_counter_advance(rekey->db, &plan, counter, mailbox, now, *out_from + by);
        result = ph_db_apply(rekey->db, &plan, err);
        ph_arena_fini(&arena);
        if (result != PH_ECONFLICT && result != PH_EUNKNOWN_OUTCOME) {
            return result;
        }
        ph_pool_pause_below(&ph_rand_system,
                            (uint32_t)FIRST_PAUSE_US << (tries < PAUSE_DOUBLINGS ? tries : PAUSE_DOUBLINGS));
    }
    return ph_fail(err, PH_EBUSY, "cannot reserve UIDs: too many conflicts with other sessions");
}

int ph_rekey_take_numbers(struct ph_rekey *rekey, const struct ph_uuid *mailbox,
                          struct ph_old_numbers *out_own, struct ph_error *err)
{
    uint64_t from;
    int result = ph_store_old_keys_own(rekey->db, mailbox, ph_bytes_str(rekey->change), out_own, err);
    uint64_t uid = result == PH_OK && out_own->uid_next > 0 ? out_own->uid_next - 1 : 0;
    if (result == PH_OK && !out_own->is_over) {
        result = ph_store_import_pass_limit(rekey->db, mailbox, &uid, err);
    }
    if (result == PH_OK && uid > 0) {
        result = ph_rekey_count_up(rekey, PH_COUNTER_UID, mailbox, uid, 0, &from, err);
    }
    if (result == PH_OK && out_own->modseq > 0) {
        result = ph_rekey_count_up(rekey, PH_COUNTER_MODSEQ, mailbox, out_own->modseq, 0, &from, err);
    }
    if (result == PH_OK) {
        ph_rekey_note(rekey, mailbox, out_own->is_over ? PH_REKEY_IS_THROUGH : PH_REKEY_HAS_NUMBERS);
    }
    return result;
}

int ph_rekey_numbers(struct ph_rekey *rekey, const struct ph_uuid *mailbox, struct ph_error *err)
{
    enum ph_rekey_state state;
    struct ph_old_numbers own;
    int result = ph_rekey_look_up(rekey, mailbox, &state, err);
    return result == PH_OK && state == PH_REKEY_UNKNOWN ? ph_rekey_take_numbers(rekey, mailbox, &own, err)
                                                        : result;
}
