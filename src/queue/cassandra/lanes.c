/* SPDX-License-Identifier: Apache-2.0 */
#include "queue/cassandra/lanes.h"

#include "queue/cassandra/journal-private.h"

static int read_lanes(struct ph_queue *queue, struct ph_lane_journal **out_journal, struct ph_lanes *lanes,
                      struct ph_error *err)
{
    struct ph_journal *base = ph_queue_journal(queue);
    *out_journal = (struct ph_lane_journal *)base;
    if (base->ops->act != ph_lane_act) {
        return ph_fail(err, PH_EINVALID, "only the queue on Cassandra has lanes; this store is SQLite");
    }
    return ph_lanes_read((*out_journal)->db, lanes, err);
}

static const char *state_of(const struct ph_lane_journal *journal, const struct ph_lane *lane)
{
    if (ph_lane_uuid_is_set(&lane->assignment)) {
        return ph_uuid_eq(&lane->assignment, &lane->fetched) ? "moved" : "assigned";
    }
    if (ph_lane_uuid_is_set(&lane->released)) {
        return "released";
    }
    return ph_lane_is_stale(journal, lane) ? "silent" : "active";
}

int ph_queue_lanes_list(struct ph_queue *queue, ph_queue_lane_each *each, void *ctx, struct ph_error *err)
{
    struct ph_lane_journal *journal = NULL;
    struct ph_lanes lanes = {0};
    int result = read_lanes(queue, &journal, &lanes, err);
    for (size_t i = 0; i < lanes.all.count && result == PH_OK; i++) {
        const struct ph_lane *lane = &lanes.all.items[i];
        const struct ph_queue_lane shown = {
            .id = lane->id,
            .server = lane->host,
            .datacenter = lane->datacenter,
            .state = state_of(journal, lane),
            .messages = (uint64_t)lane->messages,
            .heartbeat_us = (uint64_t)lane->heartbeat_us,
            .is_local = ph_lane_is_local(journal, lane),
        };
        result = ph_lane_is_closed(lane) ? PH_OK : each(&shown, ctx, err);
    }
    ph_array_fini(&lanes.all);
    return result;
}

static int check_is_lost(const struct ph_lane_journal *journal, const struct ph_lanes *lanes,
                         const char *datacenter, struct ph_error *err)
{
    if (strcmp(datacenter, journal->options->datacenter) == 0) {
        return ph_fail(err, PH_EINVALID,
                       "%.60s is the local datacenter, whose servers take over from each other automatically",
                       datacenter);
    }
    bool has_lanes = false;
    for (size_t i = 0; i < lanes->all.count; i++) {
        const struct ph_lane *lane = &lanes->all.items[i];
        if (strcmp(lane->datacenter, datacenter) != 0) {
            continue;
        }
        has_lanes = true;
        if (!ph_lane_is_given_up(lane) && !ph_lane_is_stale(journal, lane)) {
            return ph_fail(
                err, PH_EBUSY,
                "server %.80s of datacenter %.60s sent a heartbeat in the last %u seconds: stop it, or wait",
                lane->host, datacenter, (unsigned)(journal->takeover_ms / 1000));
        }
    }
    return has_lanes ? PH_OK
                     : ph_fail(err, PH_ENOTFOUND,
                               "datacenter %.60s has no lanes; see `posthouse queue lanes`", datacenter);
}

static int assign(struct ph_lane_journal *journal, const struct ph_lanes *lanes, const char *datacenter,
                  bool is_closed, unsigned *out_count, struct ph_error *err)
{
    const struct ph_uuid assignment = ph_uuid_gen_next(journal->options->ids);
    const struct ph_lane_marks marks = {.assignment = &assignment,
                                        .assigned_to = journal->options->datacenter};
    int result = PH_OK;
    *out_count = 0;
    for (size_t i = 0; i < lanes->all.count && result == PH_OK; i++) {
        const struct ph_lane *lane = &lanes->all.items[i];
        if (strcmp(lane->datacenter, datacenter) == 0 && ph_lane_is_closed(lane) == is_closed) {
            result = ph_lane_mark(journal->db, &lane->id, &marks, err);
            *out_count += 1;
        }
    }
    return result;
}

int ph_queue_lanes_assign(struct ph_queue *queue, const char *datacenter, unsigned *out_count,
                          struct ph_error *err)
{
    struct ph_lane_journal *journal = NULL;
    struct ph_lanes lanes = {0};
    unsigned closed = 0;
    int result = read_lanes(queue, &journal, &lanes, err);
    if (result == PH_OK) {
        result = check_is_lost(journal, &lanes, datacenter, err);
    }
    if (result == PH_OK) {
        result = assign(journal, &lanes, datacenter, false, out_count, err);
    }
    /* The log of a closed lane's successor may not have reached this datacenter. */
    if (result == PH_OK) {
        result = assign(journal, &lanes, datacenter, true, &closed, err);
    }
    ph_array_fini(&lanes.all);
    return result;
}
