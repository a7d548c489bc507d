/* SPDX-License-Identifier: Apache-2.0 */
#include "simulation/world/plan.h"

#include <stdlib.h>

#include "base/mem.h"

enum { FOCUS_PERCENT = 65, RIVAL_PERCENT = 33, PAST_SECONDS = 65, NUMBER_MAX = 600, ACTIONS_MAX = 256 };
enum { THEMED_PLANS_PERCENT = 60, THEMED_STEPS_PERCENT = 70, ADDED_USERS_MAX = 30 };
enum { NOTICE_SECONDS = 12, INTERRUPTED_PLANS_PERCENT = 30, INTERRUPTED_STEPS_PERCENT = 35 };
enum {
    RELAPSE_PERCENT = 70,
    RELAPSE_SECONDS_MAX = 80,
    HEIR_PERCENT = 45,
    INSISTING_PERCENT = 35,
    ABSENCE_PERCENT = 20
};
enum { AFTER_THE_END = 999 }; /* more writes than a step sends */

/* They write in many stages, so they get more rivals. tools/simulating/sweep.py interrupts them at each write. */
static const char long_actions[] =
    "remove-user rename-user rename-user-without-alias lockdown leave rename-folder "
    "delete-folder admin-delete-folder admin-clear move";

struct sim_settings sim_settings;

static const struct sim_pool pools[] = {
    {'u', "ann ann bob bob cat dan"},                 /* the name of a user; dan is free at first */
    {'w', "ann bob dan dan eve eve fay"},             /* a name to give */
    {'l', "sales"},                                   /* an alias */
    {'a', "ann ann ann bob bob cat dan sales sales"}, /* any address */
    {'f', "Lists Lists Old"},                         /* a folder that can be renamed */
    {'g', "Lists Old Old Work"},                      /* its new name */
    {'i', "INBOX INBOX Lists Old"},                   /* any folder */
    {'p', "imap imap jmap"},
    {'q', "imap imap jmap pop3"},
    {'r', "friend busy gone"}, /* a recipient outside */
    {'n', "0 1 2 3"},
    {'s', "1 3 10 20 40 80"},      /* seconds */
    {'t', "3 10 20 40 80 80"},     /* seconds without the link */
    {'c', "-5 -2 -1 1 2 5"},       /* seconds by which a clock is wrong */
    {'h', "1 2 12 26 80 170 260"}, /* hours */
    {0},
};

static const struct sim_option options[] = {
    {"servers", &sim_settings.servers, "2 2 2 3 3 4"},
    {"nodes", &sim_settings.nodes, "1 1 3"},
    {"delay_ms", &sim_settings.delay_ms, "1 20 20 80"},
    {"notifications", &sim_settings.notifications, "0 1"},
    {"vault_days", &sim_settings.vault_days, "0 0 30"},
    {"preemption", &sim_settings.preemption, "0 4 32"},
    {"digests", &sim_settings.digests, "0 0 1"},
    {"default_folders", &sim_settings.default_folders, "0 0 0 0 0 1"},
    {"no_sweep", &sim_settings.no_sweep, "0 0 1"},
    {"schedule", &sim_settings.schedule, "0"},
    {0},
};

static const struct sim_theme themes[] = {
    {"heirs",
     "remove-user remove-user rename-user-without-alias rename-user add-user forward set set "
     "create-app-password redirecting-script upload-redirecting-script jmap-vacation point-alias create-folder deliver deliver read"},
    {0},
};

static const struct sim_area common = {.pools = pools, .options = options, .themes = themes};

const struct sim_area *const sim_areas[] = {&common,           &sim_mail_area,
                                            &sim_account_area, &sim_setting_area,
                                            &sim_token_area,   &sim_storage_area,
                                            &sim_domain_area,  &sim_fault_area,
                                            &sim_limit_area,   &sim_replica_area,
                                            &sim_session_area, &sim_upkeep_area,
                                            &sim_kind_area,    NULL};

/* Declares ROW, and loops over the rows of LIST in all areas. KEY is 0 in the last row of a list. */
#define EACH_ROW(row, list, key)                                                \
    for (const struct sim_area *const *area = sim_areas; *area != NULL; area++) \
        for (__auto_type row = (*area)->list; (row) != NULL && (row)->key; (row)++)

static const char *pool_of(char letter)
{
    EACH_ROW (pool, pools, letter) {
        if (pool->letter == letter) {
            return pool->words;
        }
    }
    return sim_setting_pool(letter);
}

unsigned sim_number(const char *word)
{
    return (unsigned)strtoul(word, NULL, 10);
}

/* Returns NULL after the last. */
static const struct sim_action *action_at(size_t index)
{
    EACH_ROW (action, actions, name) {
        if (index-- == 0) {
            return action;
        }
    }
    return NULL;
}

static const struct sim_action *find_action(const char *name)
{
    const struct sim_action *action = &sim_wait_action;
    for (size_t i = 0; action != NULL && strcmp(action->name, name) != 0; i++) {
        action = action_at(i);
    }
    if (action == NULL) {
        sim_refuse_plan("unknown action: %s", name);
    }
    return action;
}

/* ---- Drawing ---- */

struct drawing {
    struct sim_random random;
    unsigned weights[ACTIONS_MAX];
    const struct sim_theme *theme; /* may be NULL */
    const char *focus;             /* the user whom most steps concern */
    bool has_faults;
    unsigned interruption_percent;
    unsigned added_users;
    sim_plan *plan;
};

static const char *draw_from(struct sim_random *random, const char *words)
{
    const char *chosen = NULL;
    struct ph_bytes rest = ph_bytes_str(words);
    for (unsigned count = 1; rest.len > 0; count++) {
        const struct ph_bytes word = ph_bytes_next_word(&rest);
        chosen = sim_below(random, count) == 0 ? ph_arena_strdup(sim_arena(), word) : chosen;
    }
    return chosen;
}

static const char *draw_word(struct drawing *d, char letter, unsigned focus_percent)
{
    const bool is_focused = (letter == 'u' || letter == 'a') && sim_chance(&d->random, focus_percent);
    const char *word = is_focused ? d->focus : draw_from(&d->random, pool_of(letter));
    return strcmp(word, "imap") == 0 && !sim_has_imap() ? "jmap" : word;
}

static struct sim_step draw_step(struct drawing *d, const struct sim_action *action, int64_t delay)
{
    struct sim_step step = {delay, sim_below(&d->random, sim_settings.servers), action};
    for (size_t i = 0; action->words[i] != '\0'; i++) {
        step.words[i] = draw_word(d, action->words[i], FOCUS_PERCENT);
    }
    return step;
}

static bool is_fault(const struct sim_action *action)
{
    return action->group == SIM_FAULTS;
}

static bool names_user(const struct sim_action *action)
{
    return action->words[0] != '\0' && strchr("uwa", action->words[0]) != NULL;
}

static bool is_one_of(const struct sim_action *action, const char *names)
{
    return ph_bytes_has_word(ph_bytes_str(names), ph_bytes_str(action->name));
}

/* Draws among the actions of the plan, or with FITS among all that fit. */
static const struct sim_action *draw_weighted(struct drawing *d, bool (*fits)(const struct sim_action *))
{
    const struct sim_action *chosen = NULL;
    unsigned total = 0;
    size_t index = 0;
    EACH_ROW (action, actions, name) {
        const unsigned weight = fits == NULL ? d->weights[index++] : fits(action) ? action->weight : 0;
        total += weight;
        chosen = weight > 0 && sim_below(&d->random, total) < weight ? action : chosen;
    }
    return chosen;
}

static const struct sim_action *draw_action(struct drawing *d, bool (*fits)(const struct sim_action *))
{
    const struct sim_action *action = d->theme != NULL && sim_chance(&d->random, THEMED_STEPS_PERCENT)
                                          ? find_action(draw_from(&d->random, d->theme->actions))
                                          : NULL;
    return action != NULL && (fits == NULL || fits(action)) ? action : draw_weighted(d, fits);
}

/* The model has room for about 60 people, and the audit adds some. */
static void add_step(struct drawing *d, struct sim_step step)
{
    if (!sim_starts(step.action->name, "add-user") || d->added_users++ < ADDED_USERS_MAX) {
        ph_array_push(d->plan, step);
    }
}

/* Each group is in a third of the plans, and each of its actions in most of those. Mail is in all. */
static void draw_weights(struct drawing *d)
{
    bool has_group[SIM_GROUPS];
    for (size_t i = 0; i < SIM_GROUPS; i++) {
        has_group[i] = i == SIM_MAIL || sim_chance(&d->random, i == SIM_FAULTS ? 80 : 33);
    }
    d->has_faults = has_group[SIM_FAULTS];
    d->interruption_percent =
        d->has_faults && sim_chance(&d->random, INTERRUPTED_PLANS_PERCENT) ? INTERRUPTED_STEPS_PERCENT : 0;
    const struct sim_action *action;
    for (size_t i = 0; i < ACTIONS_MAX && (action = action_at(i)) != NULL; i++) {
        const unsigned percent = action->group == SIM_MAIL ? 100 : action->group == SIM_FAULTS ? 50 : 75;
        d->weights[i] = has_group[action->group] && sim_chance(&d->random, percent) ? action->weight : 0;
    }
}

static int64_t draw_delay(struct sim_random *random)
{
    static const int64_t limits_ms[] = {10, 100, 100, 1000, 1000, 3000, 3000, 12000};
    return sim_between(random, 0, limits_ms[sim_below(random, sizeof limits_ms / sizeof limits_ms[0])]) *
           SIM_MS;
}

/* Places STEP within the last one, which may take a few writes and milliseconds, or many. */
static void add_within(struct drawing *d, struct sim_step step, bool is_long)
{
    const int64_t scale = INT64_C(2) << sim_below(&d->random, is_long ? 8 : 4);
    const bool counts_writes = sim_chance(&d->random, is_long ? 70 : 40);
    step.after_write = counts_writes ? (unsigned)sim_between(&d->random, 1, scale) : 0;
    step.delay = counts_writes ? 0 : sim_between(&d->random, 0, scale * 10) * SIM_MS;
    add_step(d, step);
}

/* A rival is the same action, usually with one word drawn again, or any action on the same user. */
static struct sim_step draw_rival(struct drawing *d, const struct sim_step *first)
{
    struct sim_step rival = *first;
    if (names_user(first->action) && sim_chance(&d->random, 65)) {
        rival = draw_step(d, draw_action(d, names_user), 0);
        rival.words[0] = sim_starts(first->words[0], pool_of('l')) ? d->focus : first->words[0];
        return rival;
    }
    const size_t word =
        sim_chance(&d->random, 25) ? 0 : sim_below(&d->random, strlen(rival.action->words) + 1);
    rival.server = sim_below(&d->random, sim_settings.servers);
    if (rival.action->words[word] != '\0') {
        rival.words[word] = draw_word(d, rival.action->words[word], 0);
    }
    return rival;
}

/* A rival that repeats itself meets many stages of a long step, and the moments until other servers learn of it. */
static void add_insisting(struct drawing *d, struct sim_step rival)
{
    const int64_t gap_ms = INT64_C(4) << sim_below(&d->random, 8);
    rival.after_write = 0;
    for (int64_t left = sim_between(&d->random, 4, 10); left > 0; left--) {
        rival.delay = sim_between(&d->random, 0, 2 * gap_ms) * SIM_MS;
        add_step(d, rival);
    }
}

/* A short fault may hold up the first step or its writes, so that the rivals meet it halfway. */
static void draw_rivals(struct drawing *d, const struct sim_step *first, bool is_long)
{
    const bool is_disturbed = d->has_faults && sim_chance(&d->random, is_long ? 40 : 10);
    if (is_disturbed) {
        struct sim_step fault =
            draw_step(d, find_action(draw_from(&d->random, "lag lag lag pause pause kill timeouts cut")), 0);
        fault.server = first->server;
        fault.words[0] = draw_from(&d->random, "1 1 3 10");
        add_within(d, fault, is_long);
    }
    for (int64_t i = 0, count = is_long ? sim_between(&d->random, 1, 3) : 1; i < count; i++) {
        struct sim_step rival = draw_rival(d, first);
        if (is_long && i == 0 && !is_one_of(rival.action, "deliver-bulk deliver-burst") &&
            sim_chance(&d->random, INSISTING_PERCENT)) {
            add_insisting(d, rival);
        } else if (i == 0 && !is_disturbed) {
            add_within(d, rival, is_long);
        } else {
            rival.after_write = 0;
            rival.delay = sim_between(&d->random, 0, sim_chance(&d->random, 50) ? 50 : 600) * SIM_MS;
            add_step(d, rival);
        }
    }
}

/* Stops FIRST after one of its first writes. The next step comes when its server has had time to notice. */
static void draw_interruption(struct drawing *d, const struct sim_step *first)
{
    struct sim_step fault = draw_step(d, find_action(draw_from(&d->random, "stall stall stall kill")), 0);
    fault.server = first->server;
    fault.words[0] = strcmp(fault.action->name, "kill") == 0 ? "1" : fault.words[0];
    fault.after_write = (unsigned)sim_between(&d->random, 1, INT64_C(2) << sim_below(&d->random, 3));
    add_step(d, fault);
    add_step(d, draw_step(d, draw_action(d, names_user), sim_between(&d->random, 1, 8) * SIM_SECOND));
}

/* Freezes a rival on another server between two of its writes, so that STEP overtakes it after its checks. */
static void draw_overtaken(struct drawing *d, struct sim_step *step)
{
    const unsigned servers = (unsigned)sim_settings.servers;
    struct sim_step rival = draw_rival(d, step);
    rival.delay = step->delay;
    rival.server = (step->server + 1 + sim_below(&d->random, servers - 1)) % servers;
    add_step(d, rival);
    add_step(d, (struct sim_step){.server = rival.server,
                                  .action = find_action("pause"),
                                  .words = {draw_from(&d->random, "3 10 10 20")},
                                  .after_write = (unsigned)sim_between(&d->random, 1, 6)});
    step->delay = 0;
}

/* Freezes a POP3 session until its lock has lapsed. STEP then claims the maildrop on the other server of that datacenter. */
static void draw_lapsed_lock(struct drawing *d, struct sim_step *step)
{
    step->server = 0;
    step->words[1] = "30";
    add_step(d, *step);
    add_step(d, (struct sim_step){SIM_SECOND, step->server, find_action("pause"), {"20"}});
    step->server = 2;
    step->delay = sim_between(&d->random, 14000, 21000) * SIM_MS;
}

/* Returns the duration of a fault that ends soon by itself, or 0. */
static int64_t duration_of(const struct sim_step *step)
{
    const bool has_seconds =
        is_fault(step->action) && step->words[0] != NULL && strchr("stI", step->action->words[0]) != NULL;
    return has_seconds && sim_number(step->words[0]) <= RELAPSE_SECONDS_MAX
               ? sim_number(step->words[0]) * SIM_SECOND
               : 0;
}

/* Adds two steps for one user on SERVER within the next LEFT. Returns what is left of that time. */
static int64_t add_two_steps(struct drawing *d, unsigned server, int64_t left)
{
    for (int i = 0; i < 2; i++) {
        struct sim_step step =
            draw_step(d, draw_action(d, names_user), sim_between(&d->random, 0, left / SIM_MS) * SIM_MS);
        step.server = server;
        step.words[0] = step.action->words[0] == 'w' ? step.words[0] : d->focus;
        add_step(d, step);
        left -= step.delay;
    }
    return left;
}

/* One datacenter acts during FAULT. The other acts once the nodes have noticed its end, and may not know of that yet. */
static void draw_aftermath(struct drawing *d, const struct sim_step *fault)
{
    const int64_t left = add_two_steps(d, fault->server, duration_of(fault));
    add_step(d, draw_step(d, find_action("deliver"), left + (NOTICE_SECONDS * SIM_SECOND)));
    (void)add_two_steps(d, 1 - (fault->server % 2), NOTICE_SECONDS * SIM_SECOND);
}

/* The next fault starts shortly after the end of FIRST, while the servers recover from it. */
static void draw_relapse(struct drawing *d, const struct sim_step *first)
{
    const int64_t left = add_two_steps(d, sim_below(&d->random, sim_settings.servers), duration_of(first));
    const bool is_same = sim_chance(&d->random, 50);
    struct sim_step next =
        draw_step(d, is_same ? first->action : draw_weighted(d, is_fault), left + draw_delay(&d->random));
    next.server = sim_chance(&d->random, 60) ? first->server : next.server;
    add_step(d, next);
}

static bool changes_name(const struct sim_action *action)
{
    return action->group == SIM_NAMES && names_user(action);
}

/* Adds the action NAME on USER, after the previous step has ended or at a drawn time. */
static void add_follower(struct drawing *d, const char *name, const char *user, bool is_prompt)
{
    struct sim_step step = draw_step(d, find_action(name), is_prompt ? 0 : draw_delay(&d->random));
    step.words[0] = user;
    step.after_write = is_prompt ? AFTER_THE_END : 0;
    add_step(d, step);
}

/* The new holder of NAME may look at their account before the first message, which creates rows that later ones find.
 * That message may come before every server has heard of them, or while another name changes and servers drop their caches. */
static void draw_heir(struct drawing *d, const char *name)
{
    const bool is_prompt = sim_chance(&d->random, 60);
    struct sim_step step = draw_step(d, find_action("add-user"), sim_between(&d->random, 1, 12) * SIM_SECOND);
    step.words[0] = name;
    add_step(d, step);
    if (sim_chance(&d->random, 80)) {
        add_follower(d, "read", name, is_prompt);
        d->plan->items[d->plan->count - 1].words[1] = "jmap"; /* it asks for counts too */
    }
    if (sim_chance(&d->random, 50)) {
        add_follower(d, "deliver", name, is_prompt);
        return;
    }
    struct sim_step other =
        draw_step(d, draw_weighted(d, changes_name), 2 * SIM_SECOND + draw_delay(&d->random));
    while (strcmp(other.words[0], name) == 0) {
        other.words[0] = draw_word(d, other.action->words[0], 0);
    }
    add_step(d, other);
    step = draw_step(d, find_action("deliver"), 0);
    step.words[0] = name;
    add_within(d, step, false);
}

/* Another server is frozen within a step on the same user, until STEP has freed the name and a new person has mail under it. */
static void draw_absence(struct drawing *d, struct sim_step step)
{
    const unsigned servers = (unsigned)sim_settings.servers;
    struct sim_step rival = draw_step(d, draw_action(d, names_user), step.delay);
    rival.words[0] = step.words[0];
    rival.server = (step.server + 1 + sim_below(&d->random, servers - 1)) % servers;
    add_step(d, rival);
    const int64_t scale = INT64_C(2) << sim_below(&d->random, 8);
    add_step(d, (struct sim_step){
                    sim_between(&d->random, 0, scale) * SIM_MS, rival.server, find_action("pause"), {"40"}});
    step.delay = 0;
    add_step(d, step);
    add_step(d, (struct sim_step){0, step.server, find_action("add-user"), {step.words[0]}, AFTER_THE_END});
    add_step(d, (struct sim_step){0, step.server, find_action("deliver"), {step.words[0]}, AFTER_THE_END});
}

static void draw_episode(struct drawing *d)
{
    const char *freed = NULL;
    d->focus = sim_chance(&d->random, 70) ? d->focus : draw_from(&d->random, "ann bob cat");
    const size_t end = d->plan->count + (size_t)sim_between(&d->random, 14, 54);
    while (d->plan->count < end) {
        struct sim_step step = draw_step(d, draw_action(d, NULL), draw_delay(&d->random));
        const bool is_long = is_one_of(step.action, long_actions);
        const bool frees_name = is_one_of(step.action, "remove-user rename-user-without-alias");
        if (d->has_faults && frees_name && sim_chance(&d->random, ABSENCE_PERCENT)) {
            draw_absence(d, step);
            continue;
        }
        if (d->has_faults && sim_settings.servers > 2 && is_one_of(step.action, "fetch") &&
            sim_chance(&d->random, 15)) {
            draw_lapsed_lock(d, &step);
        } else if (d->has_faults && !is_fault(step.action) && sim_chance(&d->random, is_long ? 40 : 3)) {
            draw_overtaken(d, &step);
        }
        add_step(d, step);
        if (is_fault(step.action)) {
            if (d->theme != NULL && duration_of(&step) > 0 && sim_chance(&d->random, RELAPSE_PERCENT)) {
                (sim_chance(&d->random, 50) ? draw_relapse : draw_aftermath)(d, &step);
            }
        } else if (sim_chance(&d->random, d->interruption_percent)) {
            draw_interruption(d, &step);
        } else if (sim_chance(&d->random, is_long ? 2 * RIVAL_PERCENT : RIVAL_PERCENT)) {
            draw_rivals(d, &step, is_long);
        }
        freed = frees_name ? step.words[0] : freed;
        if (freed != NULL && sim_chance(&d->random, HEIR_PERCENT)) {
            draw_heir(d, freed);
            freed = NULL;
        }
    }
}

/* A theme starts with mail in the folders of the user whom most steps concern. */
static void draw_first_mail(struct drawing *d)
{
    static const char *const actions[] = {"create-folder", "deliver-burst", "append", "append"};
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++) {
        struct sim_step step = draw_step(d, find_action(actions[i]), SIM_SECOND);
        step.words[0] = d->focus;
        step.words[2] = strlen(step.action->words) > 2 ? "Lists" : NULL;
        add_step(d, step);
    }
}

/* The site has a past, which every server knows: some people have scripts, and there is an alias. */
static void draw_past(struct drawing *d)
{
    const struct sim_action *action;
    for (size_t i = 0; i < ACTIONS_MAX && (action = action_at(i)) != NULL; i++) {
        if (d->weights[i] > 0 &&
            ph_bytes_has_word(PH_BYTES("filing-script point-alias"), ph_bytes_str(action->name))) {
            ph_array_push(d->plan, draw_step(d, action, 0));
            ph_array_push(d->plan, draw_step(d, action, SIM_SECOND));
        }
    }
    if (d->plan->count > 0) {
        ph_array_push(d->plan, draw_step(d, find_action("deliver"), PAST_SECONDS * SIM_SECOND));
    }
}

static void read_settings(const char *words);

static void draw_theme(struct drawing *d, const char *wanted)
{
    unsigned count = 0;
    const bool has_theme = sim_chance(&d->random, THEMED_PLANS_PERCENT);
    EACH_ROW (theme, themes, name) {
        const bool is_drawn = sim_below(&d->random, ++count) == 0 && has_theme;
        d->theme = (wanted != NULL ? strcmp(theme->name, wanted) == 0 : is_drawn) ? theme : d->theme;
    }
    if (wanted != NULL && d->theme == NULL) {
        sim_refuse_plan("unknown theme: %s", wanted);
    }
    if (d->theme != NULL && d->theme->site != NULL) {
        read_settings(d->theme->site);
    }
}

void sim_plan_draw(uint64_t seed, const char *profile, const char *theme, sim_plan *plan)
{
    struct drawing d = {.random = {seed * UINT64_C(0x2545F4914F6CDD1D)}, .focus = "ann", .plan = plan};
    sim_settings.profile = draw_from(&d.random, "deferred deferred lwt-free lwt");
    sim_settings.bug = "none";
    EACH_ROW (option, options, name) {
        *option->value = sim_number(draw_from(&d.random, option->drawn));
    }
    sim_settings.schedule = seed;
    draw_theme(&d, theme);
    sim_settings.profile = profile != NULL ? profile : sim_settings.profile;
    draw_weights(&d);
    draw_past(&d);
    if (d.theme != NULL) {
        draw_first_mail(&d);
    }
    for (int64_t left = sim_between(&d.random, 1, 3); left > 0; left--) {
        draw_episode(&d);
        if (left > 1 || sim_chance(&d.random, 30)) {
            ph_array_push(plan, draw_step(&d, &sim_wait_action, 0));
        }
    }
}

/* ---- Text ---- */

const char *sim_step_text(const struct sim_step *step)
{
    const char *text = sim_printf("%c %s", 'a' + step->server, step->action->name);
    for (size_t i = 0; step->action->words[i] != '\0'; i++) {
        text = sim_printf("%s %s", text, step->words[i]);
    }
    return text;
}

void sim_plan_print(const sim_plan *plan)
{
    const char *site = sim_printf("site profile=%s bug=%s", sim_settings.profile, sim_settings.bug);
    EACH_ROW (option, options, name) {
        site = sim_printf("%s %s=%llu", site, option->name, (unsigned long long)*option->value);
    }
    sim_report("%s", site);
    for (size_t i = 0; i < plan->count; i++) {
        const struct sim_step *step = &plan->items[i];
        if (step->after_write != 0) {
            sim_report("@%u %s", step->after_write, sim_step_text(step));
        } else {
            sim_report("+%.3f %s", (double)step->delay / SIM_SECOND, sim_step_text(step));
        }
    }
}

static const char *take_word(struct ph_bytes *rest)
{
    return ph_arena_strdup(sim_arena(), ph_bytes_next_word(rest));
}

static void read_setting(const char *word)
{
    const char *value = strchr(word, '=');
    EACH_ROW (option, options, name) {
        if (value != NULL && sim_starts(word, sim_printf("%s=", option->name)) &&
            ph_bytes_to_u64(ph_bytes_str(value + 1), option->value)) {
            return;
        }
    }
    if (value == NULL || (!sim_starts(word, "profile=") && !sim_starts(word, "bug="))) {
        sim_refuse_plan("invalid setting: %s", word);
    }
    *(word[0] == 'p' ? &sim_settings.profile : &sim_settings.bug) = value + 1;
}

static void read_settings(const char *words)
{
    for (struct ph_bytes rest = ph_bytes_str(words); rest.len > 0;) {
        read_setting(take_word(&rest));
    }
}

static bool is_in_pools(const char *word, const char *letters)
{
    return letters[0] != '\0' && (ph_bytes_has_word(ph_bytes_str(pool_of(letters[0])), ph_bytes_str(word)) ||
                                  is_in_pools(word, letters + 1));
}

/* A plan may use any name or folder of the pools, and other numbers. */
static bool is_valid_word(const char *word, char letter)
{
    char *end;
    const long number = strtol(word, &end, 10);
    const bool is_number = end != word && *end == '\0';
    switch (letter) {
    case 'u':
    case 'w':
    case 'a': return is_in_pools(word, "uwa") && ph_ascii_lower(word[0]) == word[0];
    case 'f':
    case 'g':
    case 'i': return is_in_pools(word, "gi");
    case 's':
    case 't':
    case 'h':
    case 'n': return is_number && number >= (letter == 'n' ? 0 : 1) && number <= NUMBER_MAX;
    case 'c': return is_number && labs(number) <= NUMBER_MAX;
    default:
        if (strspn(pool_of(letter), "0123456789") > 0) {
            return is_number && number >= 0 && number <= NUMBER_MAX;
        }
        return is_in_pools(word, (char[]){letter, '\0'}) && (sim_has_imap() || strcmp(word, "imap") != 0);
    }
}

static const char *usage_of(const struct sim_action *action)
{
    const char *text = action->name;
    for (const char *letter = action->words; *letter != '\0'; letter++) {
        const char *choices = "";
        for (struct ph_bytes rest = ph_bytes_str(pool_of(*letter)); rest.len > 0;) {
            const char *word = take_word(&rest);
            choices = ph_bytes_has_word(ph_bytes_str(choices), ph_bytes_str(word))
                          ? choices
                          : sim_printf("%s %s", choices, word);
        }
        text = sim_printf("%s {%s}", text, choices + 1);
    }
    return text;
}

void sim_actions_print(void)
{
    const struct sim_action *action = &sim_wait_action;
    for (size_t i = 0; action != NULL; action = action_at(i++)) {
        sim_report("%s", usage_of(action));
    }
}

void sim_faults_print(void)
{
    EACH_ROW (action, actions, name) {
        if (is_fault(action)) {
            sim_report("%s", action->name);
        }
    }
}

static struct sim_step read_step(const char *line)
{
    struct ph_bytes rest = ph_bytes_str(line);
    const char *start = take_word(&rest);
    struct sim_step step = {.delay = (int64_t)(strtod(start, NULL) * 1000 + 0.5) * SIM_MS,
                            .after_write = start[0] == '@' ? sim_number(start + 1) : 0};
    step.server = (unsigned)(take_word(&rest)[0] - 'a');
    step.action = find_action(take_word(&rest));
    bool is_valid = (line[0] == '+' || step.after_write != 0) && step.server < sim_settings.servers;
    for (size_t i = 0; step.action->words[i] != '\0'; i++) {
        step.words[i] = take_word(&rest);
        is_valid &= is_valid_word(step.words[i], step.action->words[i]);
    }
    if (!is_valid || rest.len > 0) {
        sim_refuse_plan("invalid step: %s\nexpected a server of the site, and: %s", line,
                        usage_of(step.action));
    }
    return step;
}

void sim_plan_read(FILE *file, sim_plan *plan)
{
    char line[512];
    sim_settings =
        (struct sim_settings){.profile = "deferred", .bug = "none", .servers = 2, .nodes = 1, .delay_ms = 20};
    while (fgets(line, sizeof line, file) != NULL) {
        line[strcspn(line, "#\r\n")] = '\0';
        if (sim_starts(line, "site")) {
            read_settings(line + strlen("site"));
        } else if (line[strspn(line, " ")] != '\0') {
            ph_array_push(plan, read_step(line + strspn(line, " ")));
        }
    }
    if (!ph_bytes_has_word(PH_BYTES("deferred lwt-free lwt"), ph_bytes_str(sim_settings.profile))) {
        sim_refuse_plan("unknown profile: %s", sim_settings.profile);
    }
    if (sim_settings.servers < 2 || sim_settings.servers > SIM_SERVERS_MAX || sim_settings.nodes < 1 ||
        sim_settings.nodes > 3) {
        sim_refuse_plan("a site has 2 to %d servers, and 1 to 3 nodes in each datacenter", SIM_SERVERS_MAX);
    }
}
