/* SPDX-License-Identifier: Apache-2.0 */
#include "simulation/world/history.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum { PEOPLE_MAX = 62, LARGE_EVERY = 16, LARGE_LINES = 2500 };

struct sim_history sim_history;
_Thread_local const char *sim_current_action;
static int64_t disturbed_until;
static int64_t only_cut_since;

const struct sim_flag sim_flags[] = {{"flagged", "\\Flagged", "$flagged"},
                                     {"seen", "\\Seen", "$seen"},
                                     {"answered", "\\Answered", "$answered"},
                                     {"keyword", "urgent", "urgent"}};

/* ---- Recording ---- */

static int64_t calm_from(void)
{
    const int64_t cassandra = sim_cassandra_disturbed_until();
    return cassandra > disturbed_until ? cassandra : disturbed_until;
}

bool sim_is_calm_since(int64_t time)
{
    return calm_from() <= time;
}

bool sim_is_only_cut_since(int64_t time)
{
    return sim_is_calm_since(time) || only_cut_since <= time;
}

static void update_force(void)
{
    const int64_t connected = calm_from();
    const int64_t complete = sim_cassandra_incomplete_until();
    for (size_t i = 0; i < sim_history.events.count; i++) {
        struct sim_event *event = sim_history.events.items[i];
        const int64_t calm = event->changes_access || connected > complete ? connected : complete;
        const int64_t from = event->end > calm ? event->end : calm;
        if (event->in_force == SIM_NEVER && from <= sim_now() - SIM_GRACE) {
            event->in_force = from + SIM_GRACE;
        }
    }
}

bool sim_may_have_lapsed(const struct sim_event *event, int64_t time)
{
    return event->kind == SIM_DELETION && event->outcome == SIM_UNKNOWN && event->end < time - SIM_GC_GRACE;
}

bool sim_may_lack_modseq(const struct sim_event *change, int64_t time)
{
    return change->in_force > time - (change->outcome == SIM_UNKNOWN ? SIM_MINUTE : 0);
}

void sim_disturb(int64_t until)
{
    update_force();
    if (sim_current_action == NULL || strcmp(sim_current_action, "cut") != 0) {
        only_cut_since = SIM_NEVER;
    } else if (only_cut_since == SIM_NEVER && sim_is_calm_since(sim_now())) {
        only_cut_since = calm_from();
    }
    disturbed_until = until > disturbed_until ? until : disturbed_until;
}

struct sim_event *sim_begin(struct sim_event given)
{
    static unsigned people, secrets;
    struct sim_event *event = ph_arena_copy(sim_arena(), &given, sizeof given);
    event->action = sim_current_action;
    event->start = sim_now();
    event->end = event->in_force = SIM_NEVER;
    event->quit_at = event->closed_at = SIM_NEVER;
    event->is_audit = sim_history.is_auditing;
    event->process = sim_server_is_ready(event->server) ? sim_server(event->server) : NULL;
    if (event->adds_person && people == PEOPLE_MAX) {
        sim_abort("a plan can add at most %d users", PEOPLE_MAX);
    }
    event->people = event->adds_person ? SIM_NOBODY << ++people : 0;
    event->bit = event->secret != NULL ? (sim_set)SIM_ON << secrets++ % PEOPLE_MAX : 0;
    ph_array_push(&sim_history.events, event);
    return event;
}

bool sim_end(struct sim_event *event, enum sim_outcome outcome, const char *reply)
{
    static const char *const names[] = {
        [SIM_DONE] = "done", [SIM_REFUSED] = "refused", [SIM_UNKNOWN] = "unknown"};
    event->end = sim_now();
    event->outcome = outcome;
    event->reply = reply != NULL ? reply : "no reply";
    event->is_calm = sim_is_calm_since(event->start - SIM_GRACE);
    event->is_complete = sim_cassandra_incomplete_until() <= event->start - SIM_GRACE;
    event->calm_since = calm_from();
    event->was_cut = sim_cassandra_was_cut_since(event->start);
    event->is_only_cut = sim_is_only_cut_since(event->start - SIM_GRACE);
    if (!sim_server_is_ready(event->server) || event->process != sim_server(event->server)) {
        event->process = NULL;
    }
    if (sim_is_shown(SIM_SHOW_STEPS)) {
        const char *items = "";
        for (size_t i = 0; i < event->items.count; i++) {
            const struct sim_item *item = &event->items.items[i];
            items = sim_printf("%s %sm%u%s", items, item->is_notice ? "notice:" : "", item->message,
                               item->flags != 0 ? sim_printf("!%x", item->flags) : "");
        }
        sim_show(SIM_SHOW_STEPS, "  %c: %s: %s (%.3f s)%s %.160s", 'a' + event->server, event->text,
                 names[outcome], (double)(event->end - event->start) / SIM_SECOND, items,
                 outcome == SIM_DONE ? "" : event->reply);
    }
    return outcome == SIM_DONE;
}

void sim_effect(const struct sim_event *event, enum sim_variable variable, const char *key, sim_set value)
{
    ((struct sim_event *)(uintptr_t)event)->changes_access |= variable < SIM_FILES;
    ph_array_push(&sim_history.effects, (struct sim_effect){event, variable, key, value, false});
}

void sim_possible_effect(const struct sim_event *event, enum sim_variable variable, const char *key,
                         sim_set value)
{
    ph_array_push(&sim_history.effects, (struct sim_effect){event, variable, key, value, true});
}

/* ---- Messages ---- */

const char *sim_message_key(unsigned number)
{
    return sim_printf("m%u", number);
}

/* Some are larger than one chunk of content. */
const char *sim_message_text(unsigned number)
{
    static PH_ARRAY(const char *) texts;
    while (texts.count <= number) {
        ph_array_push(&texts, NULL);
    }
    if (texts.items[number] == NULL) {
        struct sim_random random = {number};
        struct ph_buf text = PH_BUF(SIZE_MAX);
        ph_buf_printf(&text,
                      "Message-ID: <m%u@" SIM_OUTSIDE_DOMAIN
                      ">\r\nDate: Mon, 4 Jan 2027 00:00:00 +0000\r\nSubject: mail %u\r\n\r\n",
                      number, number);
        for (unsigned lines = number % LARGE_EVERY == 0 ? LARGE_LINES : 1; lines > 0; lines--) {
            const uint64_t words[] = {sim_next(&random), sim_next(&random), sim_next(&random),
                                      sim_next(&random), sim_next(&random), number};
            ph_buf_printf(&text, "> %s\r\n", sim_base64(ph_bytes_of(words, sizeof words)));
        }
        texts.items[number] = ph_arena_strdup(sim_arena(), ph_buf_view(&text));
        ph_buf_fini(&text);
    }
    return texts.items[number];
}

struct sim_item sim_identify_subject(const char *subject)
{
    const bool is_ours = sim_starts(subject, "mail ");
    return (struct sim_item){.message = is_ours ? (unsigned)strtoul(subject + strlen("mail "), NULL, 10) : 0,
                             .is_notice = !is_ours};
}

struct sim_item sim_identify(const char *text)
{
    static const char field[] = "\nSubject: ";
    const size_t size = strlen(text);
    text = sim_printf("\n%s", text);
    const char *first = strstr(text, field);
    const char *ours = strstr(text, "\nSubject: mail ");
    struct sim_item item = sim_identify_subject(ours == NULL ? NULL : ours + strlen(field));
    item.is_notice |= first != ours;
    item.size = size;
    const char *body = strstr(text, "\r\n\r\n");
    item.is_damaged =
        first == NULL || body == NULL ||
        (!item.is_notice && strcmp(body, strstr(sim_message_text(item.message), "\r\n\r\n")) != 0);
    return item;
}

/* ---- Queries ---- */

bool sim_is_before(const struct sim_event *first, const struct sim_event *second)
{
    return first->in_force <= second->start ||
           (first->outcome == SIM_DONE && first->server == second->server && first->end < second->start);
}

bool sim_is_visible(const struct sim_event *first, const struct sim_event *second, int64_t time)
{
    const bool is_local = first->server % SIM_DATACENTERS == second->server % SIM_DATACENTERS;
    const bool can_read = second->is_calm || (second->is_only_cut && !sim_has_profile("lwt"));
    const bool is_current = second->is_complete && (can_read || !second->follows_noop);
    return first->outcome == SIM_DONE &&
           (first->in_force <= time || (is_local && first->end <= time && is_current));
}

bool sim_may_change_mail(const struct sim_event *event, sim_set people)
{
    const bool only_reads = event->kind == SIM_LOGIN || event->kind == SIM_ADMIN_LOGIN ||
                            event->kind == SIM_LISTING || event->kind == SIM_QUEUE_LISTING ||
                            event->kind == SIM_ARRIVAL || event->kind == SIM_RELAY_REFUSAL ||
                            (event->kind == SIM_COMMAND && event->source == NULL && event->name == NULL);
    return !only_reads && event->outcome != SIM_REFUSED &&
           (event->kind == SIM_DELIVERY || (event->people & people) != 0);
}

const struct sim_event *sim_event_at(size_t index)
{
    return index < sim_history.events.count ? sim_history.events.items[index] : NULL;
}

/* A rename that is already done succeeds again without doing anything. */
static bool is_certain(const struct sim_effect *effect, sim_set person)
{
    const struct sim_event *event = effect->event;
    const bool may_do_nothing =
        effect->value == 0 ? event->people == 0 : effect->variable == SIM_TARGET_OF && event->may_name_nobody;
    return event->outcome == SIM_DONE && !effect->is_possible_only && !may_do_nothing &&
           (person == 0 || event->people == person);
}

sim_set sim_values(enum sim_variable variable, const char *key, sim_set person, const struct sim_event *event)
{
    static PH_ARRAY(const struct sim_effect *) found;
    /* A request that timed out can go on after its end. */
    const int64_t until = event->outcome == SIM_UNKNOWN ? event->in_force : event->end;
    sim_set values = SIM_OFF;
    found.count = 0;
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        const struct sim_effect *effect = &sim_history.effects.items[i];
        if (effect->variable == variable && effect->event != event && effect->event->outcome != SIM_REFUSED &&
            effect->event->start <= until && (person == 0 || (effect->event->people & person) != 0) &&
            strcmp(effect->key, key) == 0) {
            ph_array_push(&found, effect);
            values = is_certain(effect, person) && effect->event->in_force <= event->start ? 0 : values;
        }
    }
    for (size_t i = 0; i < found.count; i++) {
        bool is_replaced = false;
        for (size_t k = 0; !is_replaced && k < found.count; k++) {
            const struct sim_event *later = found.items[k]->event;
            is_replaced = is_certain(found.items[k], person) && later->in_force <= event->start &&
                          sim_is_before(found.items[i]->event, later);
        }
        values |= is_replaced                  ? 0
                  : found.items[i]->value != 0 ? found.items[i]->value
                                               : found.items[i]->event->people;
    }
    return values;
}

/* The people of one event depend on those of renames that overlap it, so the sets are grown until they are stable. */
void sim_history_resolve(void)
{
    update_force();
    for (bool has_grown = true; has_grown;) {
        has_grown = false;
        for (size_t i = 0; i < sim_history.events.count; i++) {
            struct sim_event *event = sim_history.events.items[i];
            const sim_set people = event->adds_person      ? event->people
                                   : event->source != NULL ? event->source->people
                                   : event->name != NULL   ? sim_values(SIM_HOLDER, event->name, 0, event)
                                                           : 0;
            has_grown |= (people & ~SIM_NOBODY & ~event->people) != 0;
            event->people |= people & ~SIM_NOBODY;
            event->may_name_nobody |= (people & SIM_NOBODY) != 0;
        }
    }
}

struct sim_event *sim_origin_of(unsigned number)
{
    for (size_t i = 0; i < sim_history.events.count; i++) {
        if (sim_history.events.items[i]->message == number) {
            return sim_history.events.items[i];
        }
    }
    sim_abort("no event has message %u", number);
}

struct sim_event *sim_sending_of(unsigned number)
{
    for (size_t i = 0; i < sim_history.events.count; i++) {
        struct sim_event *event = sim_history.events.items[i];
        if (event->message == number && event->kind == SIM_SUBMISSION_TO_OUTSIDE) {
            return event;
        }
    }
    return sim_origin_of(number);
}

/* ---- Violations ---- */

static void add_word(struct ph_buf *words, const char *word)
{
    if (word != NULL && !ph_bytes_has_word(ph_buf_view(words), ph_bytes_str(word))) {
        ph_buf_printf(words, "%s%s", words->len > 0 ? " " : "", word);
    }
}

/* A rename can be refused halfway. */
static bool may_have_effect(const struct sim_event *event)
{
    return event->outcome != SIM_REFUSED || strstr(event->reply, "incomplete") != NULL;
}

bool sim_violation(const char *kind, sim_set people, const char *format, ...)
{
    static struct ph_buf reported = {.max = SIZE_MAX};
    const struct ph_bytes grave =
        PH_BYTES("mail-hidden mail-not-sent mail-misdelivered mail-inherited mail-leaves-site mail-damaged "
                 "ended-access-works session-survives");
    const char *key = sim_printf("%s/%llx", kind, (unsigned long long)people);
    if ((people & (sim_history.excused |
                   (ph_bytes_has_word(grave, ph_bytes_str(kind)) ? 0 : sim_history.tangled))) != 0) {
        return false;
    }
    if (ph_bytes_has_word(ph_buf_view(&reported), ph_bytes_str(key))) {
        return true;
    }
    add_word(&reported, key);
    struct ph_buf actions = PH_BUF(SIZE_MAX);
    for (size_t i = 0; i < sim_history.events.count; i++) {
        const struct sim_event *event = sim_history.events.items[i];
        if (event->kind != SIM_LOGIN && event->kind != SIM_LISTING && may_have_effect(event) &&
            (people == 0 || event->people == 0 || (event->people & people) != 0)) {
            add_word(&actions, event->action);
        }
    }
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    sim_report("violation\t%s\t%s\t%s", kind, ph_buf_cstr(&actions), text);
    ph_buf_fini(&actions);
    return true;
}
