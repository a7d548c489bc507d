/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The life cycle of the change log, its clock, and the cache of mailbox owners.
 */
#include <stdlib.h>
#include <time.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/cluster.h"
#include "db/derived.h"
#include "mailbox/changes/log-private.h"
#include "mailbox/hidden.h"

enum { OWNERS_MAX = 32768, OWNER_WAYS = 4, CLOCK_SAMPLES_MAX = 4, PRECISE_US = 20 * 1000 };
static const uint64_t OWNER_TTL_US = UINT64_C(3600) * 1000 * 1000;

bool ph_change_log_is_written(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->change_log != NULL;
}

bool ph_change_log_is_trusted(const struct ph_mailboxes *mailboxes)
{
    return ph_change_log_is_written(mailboxes) && ph_db_trusts_derived(mailboxes->db);
}

/* ---- Owners ---- */

struct owner {
    struct ph_cache_entry entry;
    struct ph_uuid mailbox;
    struct ph_uuid account;
    uint64_t generation; /* an entry of an earlier one counts only for a mailbox without a row */
    bool is_hidden;
};

static bool is_owner_of(const void *entry, const void *mailbox)
{
    return ph_uuid_eq(&((const struct owner *)entry)->mailbox, mailbox);
}

struct ph_uuid ph_change_log_account(struct ph_id owner)
{
    return ph_uuid_from_name(PH_BYTES("#private"), owner.text, PH_BYTES("INBOX"));
}

static struct owner cache_owner(struct ph_change_log *log, const struct ph_uuid *mailbox, struct ph_id user)
{
    struct owner owner = {
        .mailbox = *mailbox, .account = ph_change_log_account(user), .is_hidden = ph_hidden_is(user)};
    const uint64_t now_us = ph_mono_us(log->mailboxes->clock);
    pthread_mutex_lock(&log->lock);
    owner.generation = log->owners_generation;
    (void)ph_cache_put(&log->owners, ph_hash_uuid(mailbox), is_owner_of, mailbox, now_us, &owner, NULL);
    pthread_mutex_unlock(&log->lock);
    return owner;
}

void ph_change_log_note_owner(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              struct ph_id owner)
{
    if (mailboxes->change_log != NULL &&
        ph_id_is_set(owner)) { /* the indexer opens a mailbox by its id alone */
        (void)cache_owner(mailboxes->change_log, mailbox, owner);
    }
}

void ph_change_log_forget_owners(struct ph_mailboxes *mailboxes)
{
    struct ph_change_log *log = mailboxes->change_log;
    if (log != NULL) {
        pthread_mutex_lock(&log->lock);
        log->owners_generation++;
        pthread_mutex_unlock(&log->lock);
    }
}

/* Leaves *OWNER unchanged if MAILBOX has no row, as when the caller's plan is about to create it. */
static int read_owner(struct ph_change_log *log, const struct ph_uuid *mailbox, struct ph_arena *arena,
                      struct owner *owner, struct ph_error *err)
{
    struct ph_mailbox_row row = {.id = *mailbox};
    const int result = ph_store_mailbox_get_by_id(log->mailboxes->db, arena, &row, err);
    if (result == PH_OK) {
        *owner = cache_owner(log, mailbox, row.user);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_change_log_find_account(struct ph_change_log *log, const struct ph_uuid *mailbox,
                               struct ph_uuid *out_account, struct ph_error *err)
{
    const uint64_t now_us = ph_mono_us(log->mailboxes->clock);
    int result = PH_OK;
    pthread_mutex_lock(&log->lock);
    const struct owner *cached =
        ph_cache_get(&log->owners, ph_hash_uuid(mailbox), is_owner_of, mailbox, now_us);
    /* The id of an INBOX is the key of its log, unless it derives from a seed (account/ids.h). */
    struct owner owner = cached == NULL ? (struct owner){.account = *mailbox} : *cached;
    const bool is_current = cached != NULL && owner.generation == log->owners_generation;
    pthread_mutex_unlock(&log->lock);
    if (!is_current) {
        struct ph_arena arena;
        ph_arena_init(&arena, 0);
        result = read_owner(log, mailbox, &arena, &owner, err);
        ph_arena_fini(&arena);
    }
    *out_account = owner.account;
    return result == PH_OK && owner.is_hidden ? PH_ENOTFOUND : result;
}

/* ---- The clock. Servers may be 55 seconds apart, so entries are dated by Cassandra's clock ---- */

uint64_t ph_change_log_now_us(struct ph_change_log *log)
{
    const uint64_t now_us = atomic_load(&log->origin_us) + ph_mono_us(&ph_clock_system);
    uint64_t last_us = atomic_load(&log->last_us);
    uint64_t next_us = 0;
    do {
        next_us = now_us > last_us ? now_us : last_us + 1;
    } while (!atomic_compare_exchange_weak(&log->last_us, &last_us, next_us));
    return next_us;
}

/* Moves the origin only as far as a sample proves it wrong: a synchronized clock is more precise than a round trip. */
static int measure_clock(struct ph_change_log *log, struct ph_error *err)
{
    for (unsigned i = 0; i < CLOCK_SAMPLES_MAX; i++) {
        uint64_t cluster_us = 0;
        const uint64_t sent_us = ph_mono_us(&ph_clock_system);
        PH_TRY(ph_store_change_log_clock(log->mailboxes->db, &cluster_us, err));
        const uint64_t low_us = cluster_us - ph_mono_us(&ph_clock_system);
        const uint64_t high_us = cluster_us + 1000 - sent_us;
        const uint64_t origin_us = atomic_load(&log->origin_us);
        if (origin_us >= low_us && origin_us <= high_us) {
            break;
        }
        atomic_store(&log->origin_us, origin_us < low_us ? low_us : high_us);
        if (high_us - low_us <= PRECISE_US) {
            break;
        }
    }
    return PH_OK;
}

int ph_change_log_refresh(struct ph_change_log *log, struct ph_error *err)
{
    uint32_t lanes[PH_CHANGE_LANES_MAX] = {0};
    const size_t count = ph_db_datacenters(log->mailboxes->db, lanes, PH_CHANGE_LANES_MAX);
    if (count > 0) {
        pthread_mutex_lock(&log->lock);
        memcpy(log->lanes, lanes, sizeof lanes);
        log->lane_count = count;
        pthread_mutex_unlock(&log->lock);
    }
    return measure_clock(log, err);
}

/* ---- Life cycle ---- */

static struct ph_change_log *new_log(struct ph_mailboxes *mailboxes)
{
    const struct ph_cache_options owners = {.entry_size = sizeof(struct owner),
                                            .entries_max = OWNERS_MAX,
                                            .ways = OWNER_WAYS,
                                            .ttl = OWNER_TTL_US};
    struct ph_change_log *log = ph_zalloc(sizeof *log);
    log->mailboxes = mailboxes;
    log->lane_count = 1;
    ph_rand_fill(&ph_rand_system, &log->writer, sizeof log->writer);
    atomic_store(&log->origin_us, ph_real_us(&ph_clock_system) - ph_mono_us(&ph_clock_system));
    ph_cache_init(&log->owners, &owners);
    pthread_mutex_init(&log->lock, NULL);
    return log;
}

static void free_log(struct ph_change_log *log)
{
    ph_periodic_free(&log->job);
    ph_retries_free(&log->followups);
    pthread_mutex_destroy(&log->lock);
    ph_cache_fini(&log->owners);
    free(log);
}

int ph_change_log_open(struct ph_mailboxes *mailboxes, struct ph_error *err)
{
    if (mailboxes->caps.sees_all_changes || mailboxes->caps.has_unlogged_expunges) {
        return PH_OK;
    }
    struct ph_change_log *log = new_log(mailboxes);
    struct ph_error ignored = {0};
    (void)!ph_change_log_refresh(log,
                                 &ignored); /* otherwise this machine's clock serves until the next refresh */
    log->local_lane = log->lanes[0];
    const int result = ph_change_followup_start(log, err);
    if (result != PH_OK) {
        free_log(log);
        return result;
    }
    mailboxes->change_log = log;
    return PH_OK;
}

void ph_change_log_close(struct ph_mailboxes *mailboxes)
{
    struct ph_change_log *log = mailboxes->change_log;
    if (log == NULL) {
        return;
    }
    ph_change_followup_stop(log);
    mailboxes->change_log = NULL;
    free_log(log);
}
