/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that nothing is sent twice without one of the causes in docs/tasks/queue.md, or after a hold or a deletion, and
 * that the queue lists what is still to be sent.
 */
#include "simulation/world/history.h"

/* Returns false only if a complete and current listing of the queue lacks ORIGIN's message. */
static bool may_list(const struct sim_event *listing, const struct sim_event *origin)
{
    bool may =
        !listing->has_all_items || !listing->is_calm || !sim_is_visible(origin, listing, listing->start);
    for (size_t i = 0; i < listing->items.count; i++) {
        may |= listing->items.items[i].message == origin->message;
    }
    return may;
}

bool sim_may_be_dequeued(const struct sim_event *origin)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->kind != SIM_QUEUE_DELETION || event->outcome == SIM_REFUSED ||
            event->in_force <= origin->start) {
            continue;
        }
        if (may_list(event, origin)) {
            return true;
        }
    }
    return false;
}

static bool is_fault(const struct sim_event *event, const char *actions)
{
    return event->kind == SIM_COMMAND && event->action != NULL &&
           ph_bytes_has_word(ph_bytes_str(actions), ph_bytes_str(event->action));
}

/* Reports whether the server that sent ARRIVAL may have been frozen in its transaction, or before it had recorded the reply. */
static bool may_have_frozen(const struct sim_event *arrival)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (is_fault(event, "pause long-pause send-and-pause") && event->server == arrival->server &&
            event->start <= arrival->in_force && event->in_force >= arrival->start) {
            return true;
        }
    }
    return false;
}

/* A server that is shut down records the reply first, if it has one and can write. */
static bool may_be_unrecorded(const struct sim_event *arrival)
{
    const int64_t recorded = arrival->in_force - SIM_GRACE + SIM_SECOND;
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (is_fault(event, "kill send-and-kill restart") && event->server == arrival->server &&
            event->start <= recorded && event->start >= arrival->start - SIM_SECOND) {
            return true;
        }
    }
    return arrival->outcome != SIM_DONE || arrival->process == NULL || may_have_frozen(arrival);
}

static bool is_after_takeover(const struct sim_event *arrival)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL && event->start <= arrival->start; i++) {
        if (sim_starts(event->text, "queue takeover") && event->outcome != SIM_REFUSED) {
            return true;
        }
    }
    return false;
}

/* Two people, or a forward and a script of one, can pass a message on to the same address. */
static bool has_one_route(const struct sim_event *origin)
{
    const struct sim_recipients to = sim_recipients_of(origin);
    return origin->kind != SIM_DELIVERY ||
           (to.is_certain && sim_is_one(to.forwarders) &&
            (sim_values(SIM_FORWARDS, "", to.forwarders, origin) &
             sim_values(SIM_REDIRECTS, "", to.forwarders, origin) & SIM_ON) == 0);
}

static void judge_repetition(size_t index, const struct sim_event *origin)
{
    const struct sim_event *arrival = sim_event_at(index);
    const struct sim_event *earlier = NULL;
    while (earlier == NULL && index > 0) {
        const struct sim_event *event = sim_event_at(--index);
        const bool is_same = event->kind == SIM_ARRIVAL && event->message == arrival->message &&
                             !event->is_notice && strcmp(event->recipients, arrival->recipients) == 0;
        earlier = is_same && !may_have_frozen(event) ? event : NULL;
    }
    if (earlier != NULL && !may_be_unrecorded(earlier) && has_one_route(origin)) {
        sim_violation("sent-twice", origin->people, "%s from %c, and got it from %c %.3f s earlier",
                      arrival->text, 'a' + arrival->server, 'a' + earlier->server,
                      (double)(arrival->start - earlier->start) / SIM_SECOND);
    }
}

static bool may_be_released(const struct sim_event *hold, const struct sim_event *arrival)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL && event->start <= arrival->start; i++) {
        if (sim_starts(event->text, "queue release") &&
            (event->outcome == SIM_DONE ? event->end : event->in_force) >= hold->start) {
            return true;
        }
    }
    return false;
}

static void judge_stop(const struct sim_event *arrival, const struct sim_event *origin)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        const bool is_hold = strcmp(event->text, "queue hold --all") == 0;
        if ((is_hold || event->kind == SIM_QUEUE_DELETION) && event->outcome == SIM_DONE &&
            event->is_complete && event->end < arrival->start &&
            sim_is_visible(origin, event, event->start) && !(is_hold && may_be_released(event, arrival))) {
            sim_violation("sent-after-stop", origin->people, "%s from %c after `%s` on %c", arrival->text,
                          'a' + arrival->server, event->text, 'a' + event->server);
        }
    }
}

/* A message that is sent later was in the queue. Another check decides whether it may be sent twice. */
static void judge_listed(const struct sim_event *arrival, const struct sim_event *origin)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        if (event->start < arrival->start && event->message == arrival->message &&
            strcmp(event->text, arrival->text) == 0) {
            return;
        }
        if ((event->kind == SIM_QUEUE_LISTING || event->kind == SIM_QUEUE_DELETION) && event->is_complete &&
            event->end < arrival->start && !may_list(event, origin)) {
            sim_violation("queue-wrong", origin->people, "%s, but the queue on %c lacked it before",
                          arrival->text, 'a' + event->server);
        }
    }
}

void sim_judge_queue(void)
{
    static size_t judged;
    for (const struct sim_event *arrival; (arrival = sim_event_at(judged)) != NULL; judged++) {
        if (arrival->kind != SIM_ARRIVAL || arrival->message == 0 || arrival->is_notice) {
            continue;
        }
        const struct sim_event *origin = sim_sending_of(arrival->message);
        if (arrival->server != origin->server) {
            sim_reach("sent-by-another-server");
        }
        if (arrival->is_complete && !may_have_frozen(arrival) && !is_after_takeover(arrival)) {
            judge_repetition(judged, origin);
            judge_stop(arrival, origin);
            judge_listed(arrival, origin);
        }
    }
}
