/* SPDX-License-Identifier: Apache-2.0 */
/* Finds queued mail that no server sends. In a cluster, a server that sends takes over the lanes of its datacenter. */
#include "admin/core/operations.h"
#include "admin/health/health-private.h"
#include "base/array.h"
#include "queue/cassandra/lanes.h"

struct lane {
    const char *server;
    const char *datacenter;
    bool is_active;
};

struct survey {
    struct ph_arena arena;
    PH_ARRAY(struct lane) lanes;
    bool is_local;
    unsigned count;
};

static int take_lane(const struct ph_queue_lane *lane, void *ctx, struct ph_error *err)
{
    (void)err;
    struct survey *survey = ctx;
    const struct lane copy = {.server = ph_arena_strdup(&survey->arena, ph_bytes_str(lane->server)),
                              .datacenter = ph_arena_strdup(&survey->arena, ph_bytes_str(lane->datacenter)),
                              .is_active = strcmp(lane->state, "active") == 0};
    ph_array_push(&survey->lanes, copy);
    return PH_OK;
}

static bool has_sender(const struct survey *survey, const char *datacenter)
{
    for (size_t i = 0; i < survey->lanes.count; i++) {
        if (survey->lanes.items[i].is_active && strcmp(survey->lanes.items[i].datacenter, datacenter) == 0) {
            return true;
        }
    }
    return false;
}

/* Reports whether no server sends the mail of SERVER. With NULL, it reports whether there is such a server. */
static bool is_unserved(const struct survey *survey, const char *server)
{
    for (size_t i = 0; i < survey->lanes.count; i++) {
        const struct lane *lane = &survey->lanes.items[i];
        if ((server == NULL || strcmp(lane->server, server) == 0) && !has_sender(survey, lane->datacenter)) {
            return true;
        }
    }
    return survey->is_local;
}

static int take_message(const struct ph_queue_message *message, const char *owner, void *ctx,
                        struct ph_error *err)
{
    (void)err;
    struct survey *survey = ctx;
    survey->count += message->hold != PH_HOLD_QUARANTINE && is_unserved(survey, owner);
    return PH_OK;
}

int ph_health_count_unsent(const struct ph_admin *admin, unsigned *out_count, struct ph_error *err)
{
    struct survey survey = {.is_local = ph_db_traits(admin->db)->is_local};
    ph_arena_init(&survey.arena, 0);
    int result = survey.is_local ? PH_OK : ph_queue_lanes_list(admin->queue, take_lane, &survey, err);
    if (result == PH_OK && is_unserved(&survey, NULL)) {
        result = ph_queue_list(admin->queue, NULL, PH_HEALTH_UNSENT_MAX, take_message, &survey, err);
    }
    *out_count = survey.count;
    ph_array_fini(&survey.lanes);
    ph_arena_fini(&survey.arena);
    return result;
}
