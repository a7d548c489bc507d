/* SPDX-License-Identifier: Apache-2.0 */
/* What happens to the users of the domain in kinds.h. In a step, ann stands for ann@kinds.example. */
#include "base/json.h"
#include "simulation/world/kinds.h"

#define NAMES "ann bob cat dan eve fay"

static uint64_t has_kinds;

static const char *address_of(const char *name)
{
    return sim_printf("%s@" SIM_KINDS_DOMAIN, name);
}

static void must_run(const char *command, const char *content)
{
    const struct sim_answer answer = sim_admin(0, command, content);
    if (answer.outcome != SIM_DONE) {
        sim_violation("site-unusable", 0, "`%s` on a: %s", command, answer.error);
    }
}

static struct sim_event *begin(const struct sim_step *step, const char *command, const char *rest)
{
    const char *address = address_of(step->words[0]);
    return sim_begin((struct sim_event){SIM_COMMAND, sim_printf("%s %s%s", command, address, rest),
                                        .server = step->server, .name = address});
}

static void inspect(const struct sim_step *step)
{
    (void)sim_kinds_inspect(step->server, address_of(step->words[0]), NULL);
}

/* An item for an address without an account would be anybody's. */
static void equip(const struct sim_step *step)
{
    const char *address = address_of(step->words[0]);
    if (sim_starts(
            ph_json_text(sim_admin(step->server, sim_printf("user show %s", address), NULL).result, "user"),
            address)) {
        sim_kinds_make(step->server, address, step->words[1]);
    }
}

static void add_user(const struct sim_step *step)
{
    if (sim_user_add(step->server, address_of(step->words[0]))->outcome == SIM_DONE) {
        inspect(step);
    }
}

static void remove_user(const struct sim_step *step)
{
    (void)sim_user_remove(step->server, address_of(step->words[0]));
}

static void rename_user(const struct sim_step *step)
{
    if (strcmp(step->words[0], step->words[1]) != 0) {
        (void)sim_user_rename(step->server, address_of(step->words[0]), address_of(step->words[1]),
                              step->action->variant != 0);
    }
}

static void lock_down(const struct sim_step *step)
{
    struct sim_event *event = begin(step, "user lockdown", "");
    sim_effect(event, SIM_SUSPENDED, "", SIM_ON);
    sim_kinds_lock(event);
    (void)sim_admin_event(event, NULL);
}

static void review(const struct sim_step *step)
{
    struct sim_event *event = begin(step, "user review", " --keep all");
    sim_kinds_review(event);
    (void)sim_admin_event(event, NULL);
}

/* A suspension would hide what a lockdown has missed. */
static void recover(const struct sim_step *step)
{
    sim_kinds_make(step->server, address_of(step->words[0]), "user");
    (void)sim_user_resume(step->server, address_of(step->words[0]));
    inspect(step);
}

/* Each name has an event, because an event has one. The next customer is always a new one. */
static void hand_over(const struct sim_step *step)
{
    static unsigned customers;
    const char *command =
        sim_printf("domain set " SIM_KINDS_DOMAIN " --customer heir%u --force", ++customers);
    const size_t first = sim_history.events.count;
    for (char *rest = sim_printf(NAMES); rest != NULL;) {
        sim_kinds_lock(sim_begin((struct sim_event){SIM_COMMAND, command, .server = step->server,
                                                    .name = address_of(strsep(&rest, " "))}));
    }
    const size_t end = sim_history.events.count;
    const struct sim_answer answer = sim_admin(step->server, command, NULL);
    for (size_t i = first; i < end; i++) {
        (void)sim_end(sim_history.events.items[i], answer.outcome, answer.error);
    }
    sim_kinds_admit_pal(step->server);
}

static void set_up(void)
{
    if (has_kinds == 0) {
        return;
    }
    must_run("domain add " SIM_KINDS_DOMAIN, NULL);
    must_run("domain set " SIM_KINDS_DOMAIN " --customer founder", NULL);
    must_run("user add " SIM_PAL, "friendly-horse");
    must_run("user add " SIM_FAN, "friendly-horse");
    must_run("mailbox create " SIM_FAN " INBOX", NULL);
    must_run("alias add list@" SIM_KINDS_DOMAIN " " SIM_PAL " --type group", NULL);
    sim_kinds_admit_pal(0);
    for (char *rest = sim_printf("ann bob cat"); rest != NULL;) {
        const char *address = address_of(strsep(&rest, " "));
        (void)sim_user_add(0, address);
        sim_kinds_make(0, address, NULL);
    }
    sim_kinds_make(0, address_of("ann"), "forwards");
}

static bool works(const struct sim_event *event)
{
    if (event->outcome != SIM_DONE) {
        sim_history_resolve();
        sim_violation("account-unusable", event->people, "`%s` on %c: %s", event->text, 'a' + event->server,
                      event->reply);
    }
    sim_sleep(SIM_GRACE);
    return event->outcome == SIM_DONE;
}

/* The account is renamed and back, and then a new person gets its address. */
static void replace_person(unsigned server, const char *address)
{
    const char *spare = address_of("spare");
    const struct sim_inspection *before = sim_kinds_inspect(server, address, NULL);
    if (before == NULL) {
        return;
    }
    sim_sleep(SIM_GRACE);
    if (works(sim_user_rename(server, address, spare, false))) {
        (void)sim_kinds_inspect(server, spare, before);
        sim_sleep(SIM_GRACE);
        (void)works(sim_user_rename(server, spare, address, false));
    }
    sim_release_holds(server, address);
    if (works(sim_user_remove(server, address)) && works(sim_user_add(server, address))) {
        (void)sim_kinds_inspect(server, address, NULL);
    }
}

/* It leaves only people without items, whom the mail model can follow. */
static void before_audit(void)
{
    if (has_kinds == 0) {
        return;
    }
    sim_await_calm();
    sim_history.is_auditing = true;
    sim_sleep(SIM_MINUTE); /* a server completes an interrupted command */
    unsigned server = (unsigned)(sim_settings.schedule % sim_settings.servers);
    for (char *rest = sim_printf(NAMES); rest != NULL;
         server = (server + 1) % (unsigned)sim_settings.servers) {
        replace_person(server, address_of(strsep(&rest, " ")));
    }
    sim_kinds_remove_late_routes();
    must_run("user remove " SIM_PAL, NULL);
    must_run("user remove " SIM_FAN, NULL);
}

static const struct sim_action actions[] = {
    {"inspect-there", "u", SIM_ACCESS, 0, inspect},
    {"equip", "u", SIM_ACCESS, 0, equip},
    {"equip-with", "uZ", SIM_ACCESS, 0, equip},
    {"add-user-there", "u", SIM_ACCESS, 0, add_user},
    {"remove-there", "u", SIM_ACCESS, 0, remove_user},
    {"rename-there", "uw", SIM_ACCESS, 0, rename_user, .variant = true},
    {"rename-there-without-alias", "uw", SIM_ACCESS, 0, rename_user},
    {"lockdown-there", "u", SIM_ACCESS, 0, lock_down},
    {"review-there", "u", SIM_ACCESS, 0, review},
    {"recover-there", "u", SIM_ACCESS, 0, recover},
    {"hand-over", "", SIM_ACCESS, 0, hand_over},
    {0},
};

static const struct sim_pool pools[] = {{'Z', "forwards forwards forwards route second_factor holds"}, {0}};
static const struct sim_option options[] = {{"kinds", &has_kinds, "0"}, {0}};

static const struct sim_theme themes[] = {
    {"kinds",
     "inspect-there inspect-there inspect-there equip equip-with equip-with add-user-there add-user-there remove-there rename-there "
     "rename-there-without-alias lockdown-there review-there recover-there recover-there hand-over",
     "kinds=1"},
    {0},
};

const struct sim_area sim_kind_area = {.actions = actions,
                                       .pools = pools,
                                       .options = options,
                                       .themes = themes,
                                       .set_up = set_up,
                                       .before_audit = before_audit,
                                       .after_audit = sim_judge_kinds};
