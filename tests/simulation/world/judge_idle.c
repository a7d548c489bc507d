/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that a client in IDLE hears of new and deleted mail in time, whichever server made the change. */
#include "simulation/world/clients.h"

#define POLLED (12 * SIM_SECOND) /* imap.poll_seconds, and the assignment of UIDs */
#define NOTIFIED (3 * SIM_SECOND)
#define PEERS_FOUND (70 * SIM_SECOND) /* after a start or a fault */
enum { CROSSINGS = 50 };              /* of the link, while other sessions compete for the mailbox */

struct update {
    int64_t time;
    const char *line;
};

struct idling {
    struct sim_client *client;
    const struct sim_event *listing; /* of INBOX, just before */
    int64_t start, end;
    bool is_notified;
    PH_ARRAY(struct update) updates;
};

static PH_ARRAY(struct idling *) idlings;

static void end_idling(void *ctx)
{
    const struct idling *idling = ctx;
    sim_sleep(idling->end - sim_now());
    if (idling->client != NULL) {
        sim_link_send(&idling->client->link, "DONE");
    }
}

void sim_client_idle(struct sim_client *client, int64_t duration)
{
    const struct sim_event *listing = sim_client_list(client, "INBOX");
    if (listing->outcome != SIM_DONE) {
        return;
    }
    sim_link_send(&client->link, "i IDLE");
    struct idling *idling = ph_arena_zalloc(sim_arena(), sizeof *idling);
    *idling = (struct idling){client, listing, sim_now(), sim_now() + duration};
    (void)sim_spawn(sim_current_process(), end_idling, idling);
    const char *line;
    while ((line = sim_link_line(&client->link)) != NULL && !sim_starts(line, "i ")) {
        ph_array_push(&idling->updates, (struct update){sim_now(), line});
    }
    idling->client = NULL;
    idling->is_notified = sim_settings.notifications != 0 && sim_is_calm_since(idling->start - PEERS_FOUND);
    if (sim_starts(line, "i OK") && listing->is_complete && sim_is_calm_since(listing->start - SIM_GRACE) &&
        sim_cassandra_incomplete_until() <= listing->start) {
        ph_array_push(&idlings, idling);
    }
}

static bool is_listed(const struct sim_event *listing, unsigned message)
{
    for (size_t i = 0; i < listing->items.count; i++) {
        if (listing->items.items[i].message == message && !listing->items.items[i].is_notice) {
            return true;
        }
    }
    return false;
}

/* Returns the response that must follow EVENT, or NULL. */
static const char *response_to(const struct sim_event *event, const struct sim_event *listing)
{
    const bool is_in_inbox =
        event->people == listing->people && event->folder != NULL && strcmp(event->folder, "INBOX") == 0;
    if (event->kind == SIM_DELIVERY) {
        const struct sim_recipients to = sim_recipients_of(event);
        return to.is_certain && (to.possible & listing->people) != 0 &&
                       sim_values(SIM_FILES, "", listing->people, event) == SIM_OFF
                   ? " EXISTS"
                   : NULL;
    }
    return !is_in_inbox                                                        ? NULL
           : event->kind == SIM_APPEND                                         ? " EXISTS"
           : event->kind == SIM_DELETION && is_listed(listing, event->message) ? " EXPUNGE"
                                                                               : NULL;
}

/* Reports whether another change may have undone EVENT before UNTIL, or may have had its effect first. */
static bool may_be_masked(const struct sim_event *event, const struct sim_event *listing, int64_t until)
{
    const struct sim_event *other;
    for (size_t i = 0; (other = sim_event_at(i)) != NULL && other->start <= until; i++) {
        const bool is_harmless =
            other->outcome == SIM_DONE && other->message != 0 && other->message != event->message;
        if (other != event && other->in_force > listing->start && !is_harmless &&
            sim_may_change_mail(other, listing->people)) {
            return true;
        }
    }
    return sim_may_hold_back(event, listing);
}

static void judge_update(const struct idling *idling, const struct sim_event *event, int64_t until)
{
    const char *response = response_to(event, idling->listing);
    for (size_t i = 0; response != NULL && i < idling->updates.count; i++) {
        const struct update *update = &idling->updates.items[i];
        if (update->time >= event->start && update->time <= until && strstr(update->line, response) != NULL) {
            sim_reach(idling->is_notified ? "idle-notified" : "idle-polled");
            return;
        }
    }
    if (response != NULL && !may_be_masked(event, idling->listing, until)) {
        sim_violation("update-missed", idling->listing->people,
                      "IDLE on %c has no%s within %d s after `%s` on %c", 'a' + idling->listing->server,
                      response, (int)((until - event->end) / SIM_SECOND), event->text, 'a' + event->server);
    }
}

void sim_judge_idle(void)
{
    for (size_t i = 0; i < idlings.count; i++) {
        const struct idling *idling = idlings.items[i];
        const struct sim_event *event;
        for (size_t k = 0; sim_is_one(idling->listing->people) && (event = sim_event_at(k)) != NULL; k++) {
            const int64_t patience =
                (idling->is_notified ? NOTIFIED : POLLED) + (CROSSINGS * sim_network.delay);
            if (event->outcome == SIM_DONE && event->start > idling->start &&
                event->end + patience < idling->end) {
                judge_update(idling, event, event->end + patience);
            }
        }
    }
    idlings.count = 0;
}
