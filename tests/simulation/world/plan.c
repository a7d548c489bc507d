/* SPDX-License-Identifier: Apache-2.0 */
#include "simulation/world/plan.h"

#include <stdlib.h>

#include "base/mem.h"

enum { FOCUS_PERCENT = 65, RIVAL_PERCENT = 33, PAST_SECONDS = 65, NUMBER_MAX = 600, ACTIONS_MAX = 256 };
enum { THEMED_PLANS_PERCENT = 60, THEMED_STEPS_PERCENT = 70 };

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
    {"schedule", &sim_settings.schedule, "0"},
    {0},
};

static const struct sim_area common = {.pools = pools, .options = options};

const struct sim_area *const sim_areas[] = {&common,           &sim_mail_area,  &sim_account_area,
                                            &sim_setting_area, &sim_token_area, &sim_storage_area,
                                            &sim_domain_area,  &sim_fault_area, NULL};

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

static const struct sim_action *draw_action(struct drawing *d)
{
    if (d->theme != NULL && sim_chance(&d->random, THEMED_STEPS_PERCENT)) {
        return find_action(draw_from(&d->random, d->theme->actions));
    }
    size_t chosen = 0;
    unsigned total = 0;
    for (size_t i = 0; i < ACTIONS_MAX; i++) {
        total += d->weights[i];
        chosen = d->weights[i] > 0 && sim_below(&d->random, total) < d->weights[i] ? i : chosen;
    }
    return action_at(chosen);
}

/* Each group is in a third of the plans, and each of its actions in most of those. Mail is in all. */
static void draw_weights(struct drawing *d)
{
    bool has_group[SIM_GROUPS];
    for (size_t i = 0; i < SIM_GROUPS; i++) {
        has_group[i] = i == SIM_MAIL || sim_chance(&d->random, i == SIM_FAULTS ? 80 : 33);
    }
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

/* Some steps get a rival: the same action on the next server, at nearly the same time, usually with one word drawn again. */
static void draw_episode(struct drawing *d)
{
    d->focus = sim_chance(&d->random, 70) ? d->focus : draw_from(&d->random, "ann bob cat");
    for (int64_t left = sim_between(&d->random, 10, 40); left > 0; left--) {
        struct sim_step step = draw_step(d, draw_action(d), draw_delay(&d->random));
        ph_array_push(d->plan, step);
        if (step.action->group != SIM_FAULTS && sim_chance(&d->random, RIVAL_PERCENT)) {
            const size_t word =
                sim_chance(&d->random, 25) ? 0 : sim_below(&d->random, strlen(step.action->words) + 1);
            step.delay = sim_between(&d->random, 0, 20) * SIM_MS;
            step.server = (step.server + 1) % (unsigned)sim_settings.servers;
            if (step.action->words[word] != '\0') {
                step.words[word] = draw_word(d, step.action->words[word], 0);
            }
            ph_array_push(d->plan, step);
        }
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
        sim_report("+%.3f %s", (double)plan->items[i].delay / SIM_SECOND, sim_step_text(&plan->items[i]));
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

static struct sim_step read_step(const char *line)
{
    struct ph_bytes rest = ph_bytes_str(line);
    struct sim_step step = {.delay = (int64_t)(strtod(take_word(&rest), NULL) * 1000 + 0.5) * SIM_MS};
    step.server = (unsigned)(take_word(&rest)[0] - 'a');
    step.action = find_action(take_word(&rest));
    bool is_valid = line[0] == '+' && step.server < sim_settings.servers;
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
