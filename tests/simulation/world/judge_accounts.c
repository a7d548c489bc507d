/* SPDX-License-Identifier: Apache-2.0 */
/* Checks of names, logins and sessions. */
#include "simulation/world/history.h"

/* ---- One name has one holder ---- */

/* A rename that is already done succeeds again without doing anything. */
static bool gives_name(const struct sim_effect *effect)
{
    return effect->variable == SIM_HOLDER && effect->value != SIM_NOBODY &&
           effect->event->outcome == SIM_DONE && effect->event->people != 0 &&
           !effect->event->may_name_nobody;
}

static bool may_be_released_between(const struct sim_effect *one, const struct sim_effect *other)
{
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *release = &sim_history.effects.items[i];
        const struct sim_event *event = release->event;
        if (release->variable == SIM_HOLDER && release->value == SIM_NOBODY &&
            event->outcome != SIM_REFUSED && strcmp(release->key, one->key) == 0 &&
            !(sim_is_before(event, one->event) && sim_is_before(event, other->event)) &&
            !(event->start > one->event->end && event->start > other->event->end)) {
            return true;
        }
    }
    return false;
}

static void judge_names(void)
{
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *one = &sim_history.effects.items[i];
        for (size_t k = 0; gives_name(one) && k < i; k++) {
            const struct sim_effect *other = &sim_history.effects.items[k];
            const sim_set both = one->event->people | other->event->people;
            if (gives_name(other) && strcmp(one->key, other->key) == 0 &&
                (one->event->people & other->event->people) == 0 && !may_be_released_between(one, other)) {
                sim_violation("name-given-twice", both, "`%s` on %c and `%s` on %c both succeeded",
                              other->event->text, 'a' + other->event->server, one->event->text,
                              'a' + one->event->server);
                sim_history.excused |= both;
            }
        }
    }
}

/* ---- Access ---- */

/* Returns why CREDENTIAL cannot be valid during EVENT, or NULL. */
static const char *why_invalid(const struct sim_event *credential, const struct sim_event *event)
{
    const char *reason = "its command was refused";
    for (sim_set left = credential->outcome == SIM_REFUSED ? 0 : credential->people; left != 0;) {
        const sim_set person = sim_take(&left);
        reason = sim_values(SIM_EXISTS, "", person, event) == SIM_OFF     ? "the user was removed"
                 : sim_values(SIM_SUSPENDED, "", person, event) == SIM_ON ? "the user was suspended"
                 : (sim_values(SIM_PASSWORD, credential->key, person, event) & credential->bit) == 0
                     ? "it was replaced or revoked"
                     : NULL;
        if (reason == NULL) {
            break;
        }
    }
    return reason;
}

static void judge_login(const struct sim_event *login)
{
    const struct sim_event *credential = login->source;
    const sim_set person = credential->people;
    const char *reason = login->outcome == SIM_DONE ? why_invalid(credential, login) : NULL;
    if (reason != NULL) {
        sim_violation("ended-access-works", person, "%s on %c succeeds with the secret of `%s`, although %s",
                      login->text, 'a' + login->server, credential->text, reason);
    }
    if (login->outcome == SIM_DONE && sim_is_one(person) &&
        (sim_values(SIM_HOLDER, login->name, 0, login) & person) == 0 &&
        sim_values(SIM_TARGET_OF, login->name, person, login) == SIM_OFF && reason == NULL) {
        sim_violation("ended-access-works", person,
                      "%s on %c succeeds with the secret of `%s`, whose user no longer has that name",
                      login->text, 'a' + login->server, credential->text);
    }
    if (login->outcome == SIM_REFUSED && sim_is_one(person) &&
        sim_values(SIM_HOLDER, login->name, 0, login) == person &&
        sim_values(SIM_PASSWORD, credential->key, person, login) == credential->bit &&
        sim_values(SIM_SUSPENDED, "", person, login) == SIM_OFF) {
        sim_violation("login-refused", person, "%s on %c is refused with the secret of `%s`: %s", login->text,
                      'a' + login->server, credential->text, login->reply);
    }
}

static void judge_admin_login(const struct sim_event *login)
{
    const struct sim_event *token = login->source;
    const sim_set values = sim_values(SIM_PASSWORD, token->key, 0, login);
    if (login->outcome == SIM_DONE && values == SIM_OFF) {
        sim_violation("ended-access-works", 0,
                      "%s on %c succeeds with the secret of `%s`, although it was revoked", login->text,
                      'a' + login->server, token->text);
    } else if (login->outcome == SIM_REFUSED && values == SIM_ON) {
        sim_violation("login-refused", 0, "%s on %c is refused with the secret of `%s`: %s", login->text,
                      'a' + login->server, token->text, login->reply);
    }
}

/* Returns the new name if EVENT is a rename, or else NULL. */
static const char *new_name_of(const struct sim_event *event)
{
    for (size_t i = 0; !event->adds_person && i < sim_history.effects.count; i++) {
        const struct sim_effect *effect = &sim_history.effects.items[i];
        if (effect->event == event && effect->variable == SIM_HOLDER && effect->value == 0) {
            return effect->key;
        }
    }
    return NULL;
}

/* Reports whether ENDING may only repeat a rename that came before LOGIN. It then does nothing, and the session is that of the new name. */
static bool may_repeat_rename(const struct sim_event *ending, const struct sim_event *login)
{
    const char *new_name = ending->may_name_nobody ? new_name_of(ending) : NULL;
    const struct sim_event *other;
    for (size_t i = 0; new_name != NULL && (other = sim_event_at(i)) != NULL && other->start < login->end;
         i++) {
        const char *earlier = other->outcome != SIM_REFUSED ? new_name_of(other) : NULL;
        if (earlier != NULL && strcmp(earlier, new_name) == 0 && strcmp(other->name, ending->name) == 0 &&
            (other->people & login->people) != 0) {
            return true;
        }
    }
    return false;
}

/* LISTING has succeeded in a session. JMAP has none, but logs in with each request. */
static void judge_session(const struct sim_event *listing)
{
    const struct sim_event *login = listing->source;
    const bool has_session = strcmp(listing->key, "jmap") != 0;
    for (size_t i = 0; has_session && i < sim_history.events.count; i++) {
        const struct sim_event *ending = sim_history.events.items[i];
        if (ending->ends_sessions && ending->outcome == SIM_DONE && sim_is_one(ending->people) &&
            ending->people == login->people && ending->start > login->end &&
            ending->in_force <= listing->start && !may_repeat_rename(ending, login)) {
            sim_violation("session-survives", login->people,
                          "a session of %s on %c reads mail %d s after `%s` on %c was in force", login->name,
                          'a' + login->server, (int)((listing->start - ending->in_force) / SIM_SECOND),
                          ending->text, 'a' + ending->server);
        }
    }
    const char *reason =
        why_invalid(login->source, login) == NULL ? why_invalid(login->source, listing) : NULL;
    if (reason != NULL && strcmp(login->source->key, "password") == 0) {
        sim_violation(has_session ? "session-survives" : "ended-access-works", login->people,
                      "a client of %s on %c reads mail with the secret of `%s`, although %s", login->name,
                      'a' + login->server, login->source->text, reason);
    }
}

void sim_judge_accounts(void)
{
    judge_names();
    for (size_t i = 0; i < sim_history.events.count; i++) {
        const struct sim_event *event = sim_history.events.items[i];
        if (event->kind == SIM_LOGIN) {
            judge_login(event);
        } else if (event->kind == SIM_ADMIN_LOGIN) {
            judge_admin_login(event);
        } else if (event->kind == SIM_LISTING && event->outcome == SIM_DONE && event->source != NULL) {
            judge_session(event);
        }
    }
}
