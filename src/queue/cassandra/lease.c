/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lease on a lane. The owner writes its heartbeat and then reads the claims; a claimant writes its claim and then reads
 * the heartbeat. Their quorums overlap, so one of them sees the other. The lease lasts half the takeover time from the start
 * of the heartbeat, so it has expired before another server's watch can have run out. Each side uses only its own clock.
 */
#include "base/mem.h"
#include "db/statement_ids.h"
#include "queue/cassandra/journal-private.h"

/* A server waits only this many ticks for a lane of its own previous run. */
enum { RESTART_TICKS = 3 };

static struct ph_uuid instance_of(const struct ph_lane_journal *journal)
{
    char machine[PH_LANE_NAME_MAX] = "";
    (void)gethostname(machine, sizeof machine - 1);
    return ph_uuid_from_name(ph_bytes_str(machine), ph_bytes_str(journal->options->hostname),
                             ph_bytes_str(journal->options->data_directory));
}

/* ---- The lease; the caller holds the lock ---- */

/* Checks the wall clock too, because the monotonic clock stops while the machine is suspended. */
static bool is_lease_valid(const struct ph_lane_journal *journal)
{
    const struct ph_clock *clock = &ph_clock_system;
    const uint64_t lease_us = journal->takeover_ms * 1000 / 2;
    return journal->state == PH_LANE_OWNED && journal->renewed_mono_us != 0 &&
           ph_mono_us(clock) < journal->renewed_mono_us + lease_us &&
           ph_real_us(clock) < journal->renewed_real_us + lease_us;
}

/* Returns why this process may no longer use its lane, or NULL. */
static const char *find_loss(const struct ph_lane_journal *journal, const struct ph_lanes *lanes)
{
    const struct ph_lane *own = ph_lanes_find(lanes, &journal->lane);
    if (own == NULL || ph_lane_is_given_up(own)) {
        return "it was taken over while this process was paused or cut off";
    }
    for (size_t i = 0; i < lanes->all.count; i++) {
        const struct ph_lane *other = &lanes->all.items[i];
        if (ph_lane_is_claiming(other) && ph_uuid_eq(&other->claim, &own->id)) {
            return "another server has claimed it";
        }
    }
    /* Other servers ignore the claim of a silent lane, so one of them may be taking over the same lane by now. */
    return journal->is_claiming && !is_lease_valid(journal) ? "its lease expired during a takeover" : NULL;
}

/* ---- Watching the other lanes; the caller holds the lock ---- */

static bool watches(const void *item, const void *key)
{
    return ph_uuid_eq(&((const struct ph_lane_watch *)item)->id, key);
}

static void update_watches(struct ph_lane_journal *journal, const struct ph_lanes *lanes)
{
    const uint64_t now_ms = ph_lane_now_ms();
    /* After an outage of the store every heartbeat is old, which says nothing about the servers. */
    const bool restarts = !is_lease_valid(journal);
    struct ph_map current = {0};
    for (size_t i = 0; i < lanes->all.count; i++) {
        const struct ph_lane *lane = &lanes->all.items[i];
        if (ph_lane_is_closed(lane)) {
            continue;
        }
        const uint32_t hash = ph_hash_uuid(&lane->id);
        const struct ph_lane_watch *old = ph_map_find(&journal->watches, hash, watches, &lane->id);
        const bool is_same = old != NULL && old->heartbeat == lane->heartbeat;
        struct ph_lane_watch *watch = ph_alloc(sizeof *watch);
        *watch = (struct ph_lane_watch){
            .id = lane->id,
            .heartbeat = lane->heartbeat,
            .since_ms = is_same && !restarts ? old->since_ms : now_ms,
            .has_changed = old != NULL && (old->has_changed || !is_same),
        };
        ph_map_add(&current, &watch->node, hash);
    }
    ph_map_fini(&journal->watches, free);
    journal->watches = current;
}

bool ph_lane_is_silent(const struct ph_lane_journal *journal, const struct ph_lane *lane)
{
    const struct ph_lane_watch *watch =
        ph_map_find(&journal->watches, ph_hash_uuid(&lane->id), watches, &lane->id);
    const struct ph_lane *own = ph_lanes_find(&journal->lanes, &journal->lane);
    if (watch == NULL || own == NULL || watch->heartbeat != lane->heartbeat) {
        return false;
    }
    const bool is_previous_run = !watch->has_changed && ph_uuid_eq(&lane->instance, &own->instance);
    const uint64_t patience_ms =
        is_previous_run ? (uint64_t)RESTART_TICKS * journal->tick_ms : journal->takeover_ms;
    return journal->lanes_read_ms >= watch->since_ms + patience_ms;
}

/* ---- Renewing ---- */

bool ph_lane_has_lease(struct ph_lane_journal *journal)
{
    pthread_mutex_lock(&journal->lock);
    const bool has_lease = is_lease_valid(journal);
    pthread_mutex_unlock(&journal->lock);
    return has_lease;
}

bool ph_lane_is_owned(struct ph_lane_journal *journal, struct ph_uuid *out_lane)
{
    pthread_mutex_lock(&journal->lock);
    const bool is_owned = journal->state == PH_LANE_OWNED;
    if (out_lane != NULL) {
        *out_lane = journal->lane;
    }
    pthread_mutex_unlock(&journal->lock);
    return is_owned;
}

/* Evaluates LANES, which were read while this process owned LANE. The caller holds the lock. */
static int check_ownership(struct ph_lane_journal *journal, const struct ph_uuid *lane,
                           const struct ph_lanes *lanes, struct ph_error *err)
{
    if (journal->state == PH_LANE_OWNED && ph_uuid_eq(lane, &journal->lane)) {
        const char *loss = find_loss(journal, lanes);
        if (loss == NULL) {
            return PH_OK;
        }
        char text[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(lane, text);
        journal->state = PH_LANE_FENCED;
        ph_log_event(journal->options->log, PH_LOG_WARNING, "queue-fenced", "stopped using lane %s: %s", text,
                     loss);
    }
    return ph_fail(err, PH_EUNAVAILABLE, "this process has lost its lane of the outbound queue");
}

int ph_lane_verify(struct ph_lane_journal *journal, struct ph_lanes *lanes, struct ph_error *err)
{
    struct ph_uuid lane;
    (void)ph_lane_is_owned(journal, &lane);
    int result = ph_lanes_read(journal->db, lanes, err);
    if (result == PH_OK) {
        pthread_mutex_lock(&journal->lock);
        result = check_ownership(journal, &lane, lanes, err);
        pthread_mutex_unlock(&journal->lock);
    }
    return result;
}

/* Returns only errors of the store. */
static int renew(struct ph_lane_journal *journal, struct ph_error *err)
{
    const uint64_t mono_us = ph_mono_us(&ph_clock_system);
    const uint64_t real_us = ph_real_us(&ph_clock_system);
    pthread_mutex_lock(&journal->lock);
    const struct ph_uuid lane = journal->lane;
    const int64_t heartbeat = ++journal->heartbeats;
    const int64_t messages = (int64_t)journal->members.count;
    pthread_mutex_unlock(&journal->lock);

    struct ph_lanes lanes = {0};
    int result = ph_lane_write(journal->db, err, PH_STMT_LANE_HEARTBEAT, ph_uuid_value(&lane),
                               ph_i64(heartbeat), ph_i64(messages));
    if (result == PH_OK) {
        result = ph_lanes_read(journal->db, &lanes, err);
    }
    pthread_mutex_lock(&journal->lock);
    if (result == PH_OK && check_ownership(journal, &lane, &lanes, NULL) == PH_OK &&
        mono_us >= journal->renewed_mono_us) {
        update_watches(journal, &lanes);
        const struct ph_lanes previous = journal->lanes;
        journal->lanes = lanes;
        lanes = previous;
        journal->lanes_read_ms = mono_us / 1000;
        journal->renewed_mono_us = mono_us;
        journal->renewed_real_us = real_us;
    }
    pthread_mutex_unlock(&journal->lock);
    ph_array_fini(&lanes.all);
    return result;
}

int ph_lane_heartbeat_step(void *ctx, struct ph_error *err)
{
    struct ph_lane_journal *journal = ctx;
    const int result = ph_lane_is_owned(journal, NULL) ? renew(journal, err) : PH_PERIODIC_IDLE;
    if (result < PH_OK) {
        ph_lane_complain(journal, "heartbeat", err);
    }
    return result;
}

/* ---- Opening and releasing ---- */

int ph_lane_open(struct ph_lane_journal *journal, struct ph_error *err)
{
    const struct ph_queue_options *options = journal->options;
    const struct ph_uuid lane = ph_uuid_gen_next(options->ids);
    /* Several brief processes may share a configuration with each other and with a server. */
    const struct ph_uuid instance = options->is_brief ? lane : instance_of(journal);
    struct ph_error reason = {0};
    int result = ph_lane_write(journal->db, &reason, PH_STMT_LANE_OPEN, ph_uuid_value(&lane),
                               ph_text_str(options->datacenter), ph_text_str(options->hostname),
                               ph_uuid_value(&instance));
    if (result != PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "cannot open a lane of the outbound queue: %.200s", reason.text);
    }
    journal->oldest_segment = 0;
    journal->first_segment = 0;
    journal->checkpoint_due_ms = 0;
    journal->must_withdraw = false;
    pthread_mutex_lock(&journal->lock);
    journal->state = PH_LANE_OWNED;
    journal->lane = lane;
    journal->is_claiming = false;
    journal->renewed_mono_us = 0;
    journal->segment = 0;
    journal->segment_key = ph_lane_segment(&lane, 0);
    journal->segment_rows = 0;
    pthread_mutex_unlock(&journal->lock);
    return renew(journal, err);
}

int ph_lane_find_previous(struct ph_lane_journal *journal, bool *out_is_found, struct ph_error *err)
{
    const struct ph_uuid instance = instance_of(journal);
    struct ph_lanes lanes = {0};
    const int result = ph_lanes_read(journal->db, &lanes, err);
    *out_is_found = false;
    for (size_t i = 0; result == PH_OK && i < lanes.all.count; i++) {
        const struct ph_lane *lane = &lanes.all.items[i];
        *out_is_found = *out_is_found || (!ph_lane_is_closed(lane) && ph_uuid_eq(&lane->instance, &instance));
    }
    ph_array_fini(&lanes.all);
    return result;
}

int ph_lane_release(struct ph_lane_journal *journal, struct ph_error *err)
{
    const struct ph_uuid release = ph_uuid_gen_next(journal->options->ids);
    pthread_mutex_lock(&journal->lock);
    const struct ph_uuid lane = journal->lane;
    const bool is_empty = journal->members.count == 0;
    pthread_mutex_unlock(&journal->lock);
    const struct ph_lane_marks marks = {
        .claim = &lane, .released = &release, .closed = is_empty ? &release : NULL};
    int result = ph_lane_mark(journal->db, &lane, &marks, err);
    if (result == PH_OK) {
        pthread_mutex_lock(&journal->lock);
        journal->state = PH_LANE_NONE;
        ph_map_fini(&journal->members, free);
        pthread_mutex_unlock(&journal->lock);
    }
    return result;
}
