/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares `attention` with the states that need an operator. Steps and faults overlap, so one answer proves nothing: a violation
 * needs several answers, and a state that has lasted through all of them.
 */
#include "account/account_state.h"
#include "account/ids.h"
#include "base/json.h"
#include "base/problems.h"
#include "simulation/kernel/kernel-private.h"
#include "simulation/world/plan.h"

#define LONG_FAULT (45 * SIM_SECOND)
#define BETWEEN_ANSWERS (5 * SIM_SECOND)
#define LONGEST_QUIET_TIME (26 * SIM_HOUR) /* of the warnings that the workload can cause */
#define CHECK_INTERVAL \
    (6 * SIM_MINUTE) /* after which every server has checked and stored its problems again */
enum { ANSWERS = 3 };

/* ---- Bugs that test these checks ---- */

WRAP(void, ph_problem_raise, const struct ph_log *log, const struct ph_problem *problem)
{
    if (strcmp(sim_settings.bug, "silent-problems") != 0) {
        REAL(ph_problem_raise)(log, problem);
    }
}

WRAP(void, ph_problems_sweep, const struct ph_log *log, uint64_t mark,
     bool (*is_covered)(const struct ph_problem *problem, void *ctx), void *ctx)
{
    if (strcmp(sim_settings.bug, "stuck-problems") != 0) {
        REAL(ph_problems_sweep)(log, mark, is_covered, ctx);
    }
}

/* ---- Answers ---- */

/* Returns the items of `attention`, or NULL. */
static const json_t *ask(unsigned server)
{
    const struct sim_answer answer = sim_admin(server, "attention", NULL);
    return answer.outcome == SIM_DONE ? json_object_get(answer.result, "items") : NULL;
}

static bool has_item(const json_t *items, const char *member, const char *prefix)
{
    size_t i = 0;
    while (i < json_array_size(items) &&
           !sim_starts(ph_json_text(json_array_get(items, i), member), prefix)) {
        i++;
    }
    return i < json_array_size(items);
}

/* A server whose store fails cannot know more. */
static bool reports_store(const json_t *items)
{
    for (size_t i = 0; i < json_array_size(items); i++) {
        const char *id = ph_json_text_or_empty(json_array_get(items, i), "id");
        if (strcmp(id, "store//") == 0 || strcmp(id, "store//the domains") == 0) {
            return true;
        }
    }
    return false;
}

struct expectation {
    unsigned server;
    const char *state;           /* for the report */
    const char *member, *prefix; /* of the item */
    bool (*lasts)(const struct expectation *expectation);
    const void *ctx;
};

static void expect(const struct expectation *expectation)
{
    for (unsigned i = 0; i < ANSWERS; i++) {
        sim_sleep(i == 0 ? 0 : BETWEEN_ANSWERS);
        const json_t *items = expectation->lasts(expectation) ? ask(expectation->server) : NULL;
        if (items == NULL || has_item(items, expectation->member, expectation->prefix) ||
            reports_store(items) || !expectation->lasts(expectation)) {
            return;
        }
    }
    sim_violation("problem-unreported", 0, "%s, but `attention` on %c has no item with the %s %s",
                  expectation->state, 'a' + expectation->server, expectation->member, expectation->prefix);
}

/* ---- Unfinished commands ---- */

/* The state with which a command notes that it has not ended. */
struct note {
    enum ph_account_state state;
    const char *name;
    const char *command;              /* how the remedy starts */
    const struct sim_process *writer; /* NULL: no write has succeeded */
    bool may_be_gone;                 /* it stays set: with a wrong clock, an earlier removal can win */
};

static PH_ARRAY(struct note *) notes;

static struct note *note_of(enum ph_account_state state, struct ph_bytes name)
{
    for (size_t i = 0; i < notes.count; i++) {
        if (notes.items[i]->state == state && ph_bytes_eq(ph_bytes_str(notes.items[i]->name), name)) {
            return notes.items[i];
        }
    }
    const struct note note = {state, ph_arena_strdup(sim_arena(), name)};
    ph_array_push(&notes, ph_arena_copy(sim_arena(), &note, sizeof note));
    return notes.items[notes.count - 1];
}

WRAP(int, ph_account_state_set, struct ph_account_states *states, enum ph_account_state state,
     struct ph_bytes name, struct ph_bytes value, struct ph_error *err)
{
    if (state != PH_ACCOUNT_REMOVING && state != PH_ACCOUNT_ACCESS_LEFT) {
        return REAL(ph_account_state_set)(states, state, name, value, err);
    }
    struct note *note = note_of(state, name);
    note->may_be_gone |= value.len == 0;
    const char *command =
        state == PH_ACCOUNT_ACCESS_LEFT
            ? sim_printf("posthouse user %.*s ", (int)value.len, (const char *)value.ptr)
            : sim_printf("posthouse user remove %s",
                         ph_arena_strdup(sim_arena(), ph_id_address(states, ph_id_stored(name))));
    note->may_be_gone |= note->command != NULL && strcmp(note->command, command) != 0;
    note->command = command;
    const int result = REAL(ph_account_state_set)(states, state, name, value, err);
    note->writer = result == PH_OK ? sim_current_process() : note->writer;
    return result;
}

/* The note of a lockdown ends with the removal of its account. */
static bool note_lasts(const struct expectation *expectation)
{
    const struct note *note = expectation->ctx;
    for (size_t i = 0; note->state == PH_ACCOUNT_ACCESS_LEFT && i < notes.count; i++) {
        if (notes.items[i]->state != PH_ACCOUNT_ACCESS_LEFT) {
            return false;
        }
    }
    return !note->may_be_gone && note->writer == sim_server(expectation->server) &&
           sim_server_is_ready(expectation->server);
}

/* Only the server that wrote a note is sure to know it. */
static void judge_notes(void)
{
    for (size_t i = 0; i < notes.count; i++) {
        const struct note *note = notes.items[i];
        if (note->writer != NULL && !note->may_be_gone) {
            expect(&(struct expectation){(unsigned)(note->writer->host[0] - 'a'), "a command is unfinished",
                                         "command", note->command, note_lasts, note});
        }
    }
}

/* ---- Long faults ---- */

struct fault {
    struct expectation expectation;
    const struct sim_process *process;
    int64_t start, end;
};

static bool fault_lasts(const struct expectation *expectation)
{
    const struct fault *fault = expectation->ctx;
    return sim_now() < fault->end && sim_server(expectation->server) == fault->process &&
           sim_server_is_ready(expectation->server) && fault->process->paused_until <= fault->start;
}

static void watch_fault(void *ctx)
{
    const struct fault *fault = ctx;
    sim_sleep(LONG_FAULT);
    expect(&fault->expectation);
    judge_notes();
}

void sim_expect_problem(const struct sim_step *step, const char *kind, int64_t duration)
{
    if (duration <= LONG_FAULT || !sim_server_is_ready(step->server)) {
        return;
    }
    struct fault *fault = ph_arena_alloc(sim_arena(), sizeof *fault);
    *fault = (struct fault){{step->server, sim_printf("`%s` has lasted", sim_step_text(step)), "id",
                             sim_printf("%s/", kind), fault_lasts, fault},
                            sim_server(step->server),
                            sim_now(),
                            sim_now() + duration};
    (void)sim_spawn(sim_current_process(), watch_fault, fault);
}

/* ---- The queue ---- */

/* Reports whether COMMAND lists anything, or IF_UNKNOWN if it fails. */
static bool lists_any(unsigned server, const char *command, bool if_unknown)
{
    const struct sim_answer answer = sim_admin(server, command, NULL);
    return answer.outcome == SIM_DONE ? json_array_size(answer.items) > 0 : if_unknown;
}

static bool has_undeliverable_mail(const struct expectation *expectation)
{
    return lists_any(expectation->server, "queue list --state undeliverable", false);
}

/* Undeliverable mail is held too, but has a problem of its own. */
static bool has_other_held_mail(const struct expectation *expectation)
{
    return lists_any(expectation->server, "queue list --state held", false) &&
           !lists_any(expectation->server, "queue list --state undeliverable", true);
}

void sim_judge_reported(void)
{
    const unsigned server = (unsigned)(sim_settings.schedule % sim_settings.servers);
    expect(&(struct expectation){server, "mail is undeliverable", "id", "undeliverable/",
                                 has_undeliverable_mail});
    expect(&(struct expectation){server, "mail is held", "id", "held/", has_other_held_mail});
    judge_notes();
}

/* ---- The end ---- */

/* The audit has removed every user of the plan, but it neither empties the queue nor repeats a task or an erasure. No name resolves. */
static bool has_cause(unsigned server, const json_t *item)
{
    const char *kind = ph_json_text_or_empty(item, "kind");
    if (ph_bytes_has_word(PH_BYTES("held undeliverable deferred"), ph_bytes_str(kind))) {
        return lists_any(server, sim_printf("queue list --state %s", kind), true);
    }
    if (strcmp(kind, "erasure") == 0) { /* it is overdue as long as something is left */
        return sim_history.erasure_left_at != 0 && sim_history.erasure_left_at > sim_now() - (48 * SIM_HOUR);
    }
    return ph_bytes_has_word(PH_BYTES("dns task erasure-left"), ph_bytes_str(kind)) ||
           strcmp(ph_json_text_or_empty(item, "severity"), "notice") == 0;
}

/* Returns the warnings without a cause, by id. With EARLIER, only those that it has too. */
static json_t *find_stale(const json_t *earlier)
{
    json_t *stale = json_object();
    for (unsigned server = 0; server < sim_settings.servers; server++) {
        const json_t *items = ask(server);
        for (size_t i = 0; i < json_array_size(items); i++) {
            json_t *item = json_array_get(items, i);
            const char *id = ph_json_text_or_empty(item, "id");
            /* The site has no postmaster. */
            const bool is_true = sim_settings.digests == 0 && strcmp(id, "problem-mail//postmaster") == 0;
            if ((earlier == NULL || json_object_get(earlier, id) != NULL) && !is_true &&
                !has_cause(server, item)) {
                json_object_set(stale, id, item);
            }
        }
    }
    return stale;
}

/* A leap is a fault too. Its problems get a minute to end, and those that end only by their quiet time get that time.
 * That is a leap again, so the rest gets one more check. */
void sim_judge_cleared(void)
{
    json_t *stale = sim_history.excused == 0 ? find_stale(NULL) : json_object();
    for (unsigned round = 0; round < 3 && json_object_size(stale) > 0; round++) {
        if (round == 1) {
            sim_pass(LONGEST_QUIET_TIME);
        }
        sim_sleep(round < 2 ? SIM_MINUTE : CHECK_INTERVAL);
        stale = find_stale(stale);
    }
    for (void *at = json_object_iter(stale); at != NULL; at = json_object_iter_next(stale, at)) {
        sim_violation("problem-not-cleared", 0, "%s: %s", json_object_iter_key(at),
                      ph_json_text_or_empty(json_object_iter_value(at), "text"));
    }
}
