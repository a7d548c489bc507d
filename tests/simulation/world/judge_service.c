/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that clients are served wherever the guarantees promise it, and that a maildrop has one session in a datacenter. */
#include "simulation/world/history.h"

#define UID_PATIENCE (10 * SIM_SECOND)  /* in profile lwt, of a write that competes for a UID */
#define LOCK_LIFETIME (20 * SIM_SECOND) /* its TTL, and one request timeout */

/* ---- The maildrop lock ---- */

static bool is_other_session(const struct sim_event *event, const struct sim_event *login)
{
    return event != login && event->kind == SIM_LOGIN && sim_uses(event, "pop3") &&
           ((event->people & login->people) != 0 || strcmp(event->name, login->name) == 0);
}

static bool may_be_locked(const struct sim_event *login)
{
    const struct sim_event *other;
    for (size_t i = 0; (other = sim_event_at(i)) != NULL; i++) {
        if (is_other_session(other, login) && other->start <= login->end) {
            const bool is_released = other->kept_lock && login->calm_since <= other->start;
            const int64_t last = other->closed_at > login->calm_since || login->calm_since > login->start
                                     ? other->closed_at
                                     : login->calm_since;
            if (last >= login->start - (is_released ? SIM_SECOND : LOCK_LIFETIME)) {
                return true;
            }
        }
    }
    return false;
}

static void judge_exclusion(const struct sim_event *holder)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        const bool fetches = event->kind == SIM_LISTING && event->items.count > 0;
        const struct sim_event *login = fetches ? event->source : event;
        if (event->outcome == SIM_DONE && is_other_session(login, holder) &&
            login->people == holder->people &&
            login->server % SIM_DATACENTERS == holder->server % SIM_DATACENTERS &&
            (fetches ? event->fetched_from : event->start) > holder->end && event->end < holder->quit_at) {
            sim_violation("maildrop-shared", holder->people, "%s on %c succeeds during the session on %c",
                          event->text, 'a' + event->server, 'a' + holder->server);
        }
    }
}

/* ---- Temporary errors ---- */

static bool is_promised(const struct sim_event *event)
{
    const bool survives_cut =
        !sim_has_profile("lwt") && (event->kind == SIM_DELIVERY || sim_uses(event, "pop3"));
    const struct sim_event *first = event->source != NULL && event->kind != SIM_LOGIN ? event->source : event;
    return event->process != NULL && event->process == first->process && event->is_complete &&
           !event->is_abandoned &&
           (event->is_calm ? event->calm_since <= first->start
                           : survives_cut && event->is_only_cut && first->is_only_cut);
}

/* Reports whether a command may have ended the session, or was changing the user's name or access. */
static bool may_be_interrupted(const struct sim_event *event, sim_set people)
{
    const int64_t since =
        event->source != NULL && event->kind != SIM_LOGIN ? event->source->start : event->start;
    const struct sim_event *other;
    for (size_t i = 0; (other = sim_event_at(i)) != NULL && other->start <= event->end; i++) {
        if ((other->changes_access || other->ends_sessions || other->may_end_sessions) &&
            other->in_force > since && (other->people == 0 || (other->people & people) != 0)) {
            return true;
        }
    }
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *effect = &sim_history.effects.items[i];
        if (effect->variable == SIM_HOLDER && effect->event->outcome == SIM_UNKNOWN &&
            effect->event->start <= event->end && (effect->event->people & people) != 0) {
            return true;
        }
    }
    return false;
}

/* A user who was added during a fault works only in that datacenter until a server has claimed the name. Each tries every 5 to 10 seconds. */
static bool may_be_unclaimed(const struct sim_event *event, sim_set people)
{
    const struct sim_event *other;
    for (size_t i = 0; (other = sim_event_at(i)) != NULL && other->start <= event->end; i++) {
        if (other->adds_person && (other->bit & people) != 0 && !other->is_calm &&
            strstr(other->text, "--force") != NULL &&
            other->server % SIM_DATACENTERS != event->server % SIM_DATACENTERS &&
            event->start < event->calm_since + 25 * SIM_SECOND) {
            return true;
        }
    }
    return false;
}

/* Reports whether another client may have removed a message or folder that EVENT uses. */
static bool may_have_lost_object(const struct sim_event *event)
{
    const struct sim_event *other;
    for (size_t i = 0; (other = sim_event_at(i)) != NULL; i++) {
        const bool removes = other->kind == SIM_DELETION || other->kind == SIM_COPY ||
                             other->kind == SIM_FOLDER_DELETION || other->kind == SIM_FOLDER_RENAME;
        if (removes && other->source != event->source && (other->people & event->people) != 0 &&
            other->start <= event->end && sim_may_lack_modseq(other, event->source->start)) {
            return true;
        }
    }
    return false;
}

/* A delivery is deferred if the folder that a script has chosen disappears before it is stored. A rename that was interrupted is
 * not announced, so a server finds it only then. */
static bool may_have_lost_folder(const struct sim_event *delivery, sim_set people)
{
    const struct sim_event *other;
    for (size_t i = 0; (other = sim_event_at(i)) != NULL && other->start <= delivery->end; i++) {
        if ((other->kind == SIM_FOLDER_RENAME || other->kind == SIM_FOLDER_DELETION) &&
            (other->people & people) != 0 &&
            other->in_force > delivery->start - (other->outcome == SIM_UNKNOWN ? SIM_MINUTE : 0) &&
            strcmp(other->folder, "INBOX") != 0) {
            return true;
        }
    }
    return false;
}

/* A listing row can replicate before its content. */
static bool may_lack_content(const struct sim_event *event)
{
    const struct sim_event *other;
    for (size_t i = 0; (other = sim_event_at(i)) != NULL && other->start <= event->end; i++) {
        if (other->message != 0 && sim_origin_of(other->message) == other && other->in_force > event->start &&
            other->server % SIM_DATACENTERS != event->server % SIM_DATACENTERS) {
            return true;
        }
    }
    return false;
}

static bool has_cause(const struct sim_event *event, sim_set people)
{
    if (sim_starts(event->reply, "OK") || sim_starts(event->reply, "452 4.2.2") ||
        strstr(event->reply, "maxConcurrentRequests") != NULL || may_be_interrupted(event, people) ||
        may_be_unclaimed(event, people)) {
        return true;
    }
    if (strstr(event->reply, "cannot read the shared accounts") !=
        NULL) { /* their owner's name is changing */
        return may_be_interrupted(event, ~people);
    }
    if (!event->is_calm && strstr(event->reply, "Cannot read the message now") != NULL &&
        may_lack_content(event)) {
        return true;
    }
    /* A session that has selected the folder with the old value is closed. */
    if (sim_uses(event, "imap") && event->kind != SIM_LOGIN && strcmp(event->reply, "no reply") == 0 &&
        sim_may_have_old_validity(event)) {
        return true;
    }
    if (sim_starts(event->reply, "-ERR [IN-USE]")) {
        return may_be_locked(event);
    }
    if (event->kind != SIM_LOGIN && event->kind != SIM_LISTING && sim_has_profile("lwt") &&
        event->end - event->start >= UID_PATIENCE) {
        return true;
    }
    return event->kind == SIM_DELIVERY ? may_have_lost_folder(event, people)
                                       : event->kind != SIM_LOGIN && may_have_lost_object(event);
}

static void judge_failure(const struct sim_event *event)
{
    sim_set people = event->people;
    if (event->kind == SIM_DELIVERY) {
        const struct sim_recipients to = sim_recipients_of(event);
        people = to.is_certain ? to.addressed : 0;
    }
    if (people != 0 && !has_cause(event, people)) {
        sim_violation("service-refused", people, "`%s` on %c fails %s: %.200s", event->text,
                      'a' + event->server, event->is_calm ? "without a fault" : "while only the link is down",
                      event->reply);
    }
}

void sim_judge_service(void)
{
    const struct sim_event *event;
    for (size_t i = 0; (event = sim_event_at(i)) != NULL; i++) {
        const bool is_of_client = event->kind == SIM_DELIVERY || event->kind == SIM_LOGIN ||
                                  (event->source != NULL && event->source->kind == SIM_LOGIN);
        if (is_of_client && event->outcome == SIM_UNKNOWN && is_promised(event)) {
            judge_failure(event);
        }
        if (event->kept_lock && event->outcome == SIM_DONE && sim_is_one(event->people)) {
            judge_exclusion(event);
        }
    }
}
