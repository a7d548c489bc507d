/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that a client that only asks for changes, by QRESYNC or Email/changes, ends with what the server has. */
#include "simulation/world/clients.h"

struct device {
    const struct sim_protocol *protocol;
    const char *name;
    struct sim_cache cache;
    PH_ARRAY(const struct sim_event *) updates;
    bool has_state_from_fault; /* it has fetched everything while a fault had an effect */
};

static PH_ARRAY(struct device *) devices;

static struct device *find_device(const struct sim_client *client)
{
    for (size_t i = 0; i < devices.count; i++) {
        if (devices.items[i]->protocol == client->protocol &&
            strcmp(devices.items[i]->name, client->login->name) == 0) {
            return devices.items[i];
        }
    }
    const struct device added = {client->protocol, client->login->name, {NULL, json_object()}};
    ph_array_push(&devices, ph_arena_copy(sim_arena(), &added, sizeof added));
    return devices.items[devices.count - 1];
}

void sim_client_synchronize(struct sim_client *client)
{
    struct device *device = find_device(client);
    struct sim_cache cache = {device->cache.state, json_copy(device->cache.messages)};
    const char *text = sim_printf("%s sync of %s", client->protocol->name, device->name);
    struct sim_event *event = sim_begin(
        (struct sim_event){SIM_COMMAND, text, .server = client->login->server, .source = client->login});
    const bool is_first = cache.state == NULL;
    const enum sim_outcome outcome = client->protocol->synchronize(client, &cache);
    if (sim_end(event, outcome, client->reply)) {
        device->cache = cache;
        device->has_state_from_fault |= is_first && !event->is_calm;
        ph_array_push(&device->updates, event);
    }
}

/* In profile lwt, a UID or MODSEQ is assigned before its change is written. */
static bool may_have_overtaken(const struct sim_event *update)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL && event->start <= update->end; i++) {
        const bool is_change =
            event->kind == SIM_FLAG_CHANGE || event->kind == SIM_DELETION || event->kind == SIM_COPY;
        if (is_change && (event->outcome == SIM_DONE ? event->end : event->in_force) >= update->start) {
            return true;
        }
    }
    return !update->is_calm;
}

/* ADR 0018 lists when Email/changes misses a change: the cases that a plan can reach need a first state from a time of faults. */
static bool must_agree(const struct device *device, sim_set person)
{
    const struct sim_event now = {.key = device->protocol->name, .end = sim_now()};
    bool must = device->updates.count > 0 && !sim_may_have_lost_uid(&now) &&
                !(device->protocol == &sim_jmap && device->has_state_from_fault);
    const struct sim_event *event;
    for (size_t i = 0; must && device->protocol == &sim_imap && (event = sim_event_at(i)) != NULL; i++) {
        must = (event->people & person) == 0 || !sim_may_have_lapsed(event, now.end);
    }
    for (size_t i = 0; must && i < device->updates.count; i++) {
        const struct sim_event *update = device->updates.items[i];
        must = update->people == person && update->is_complete &&
               !(device->protocol == &sim_imap && sim_has_profile("lwt") && may_have_overtaken(update));
    }
    return must;
}

/* Returns the id of a message that OTHER lacks or has in another state, or NULL. */
static const char *find_difference(json_t *one, const json_t *other)
{
    const char *id;
    json_t *value;
    json_object_foreach(one, id, value)
    {
        if (!json_equal(value, json_object_get(other, id))) {
            return id;
        }
    }
    return NULL;
}

static const char *describe(const struct sim_cache *cache, const char *id)
{
    const char *text = json_string_value(json_object_get(cache->messages, id));
    return text != NULL ? text : "nothing";
}

static bool update(const struct device *device, unsigned server, struct sim_cache *cache, const char *name,
                   const struct sim_event *credential)
{
    struct sim_client client;
    const bool is_done = sim_client_open(&client, device->protocol, server, name, credential) &&
                         device->protocol->synchronize(&client, cache) == SIM_DONE;
    if (!is_done) {
        sim_violation("account-unusable", credential->people, "%s sync of %s on %c: %s",
                      device->protocol->name, name, 'a' + server,
                      client.reply != NULL ? client.reply : "no reply");
    }
    sim_client_close(&client);
    return is_done;
}

void sim_judge_caches(const char *name, const struct sim_event *credential)
{
    for (size_t i = 0; i < devices.count; i++) {
        struct device *device = devices.items[i];
        const unsigned server = (unsigned)(device->updates.count % sim_settings.servers);
        struct sim_cache actual = {NULL, json_object()};
        if (!sim_is_one(credential->people) || !must_agree(device, credential->people) ||
            !update(device, server, &device->cache, name, credential) ||
            !update(device, 0, &actual, name, credential)) {
            continue;
        }
        const char *id = find_difference(actual.messages, device->cache.messages);
        id = id != NULL ? id : find_difference(device->cache.messages, actual.messages);
        if (id != NULL) {
            sim_violation("change-missed", credential->people,
                          "the %s cache of %s has %s for %s, but the server has %s", device->protocol->name,
                          name, describe(&device->cache, id), id, describe(&actual, id));
        }
    }
}
