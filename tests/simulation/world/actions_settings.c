/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that change no mail in this world: settings, whose effect the audit checks, and maintenance, which must do no harm. */
#include "base/json.h"
#include "simulation/world/plan.h"

/* In a command, @ stands for the user's address. A setting without one is the site's. */
static const struct setting {
    const char *name, *on, *off, *show;
    const char *sign; /* is in the output of `show` while it is on */
} settings[] = {
    {"display-name", "user set @ --display-name Marker", "user set @ --display-name Plain", "user show @",
     "Marker"},
    {"quota", "quota set @ --messages 7777", "quota set @ --messages 8888", "quota show @", "7777"},
    {"vacation", "vacation set @ --subject Marker", "vacation end @", "vacation show @", "\"away\": true"},
    {"send-as", "send-as grant office@" SIM_DOMAIN " @", "send-as revoke office@" SIM_DOMAIN " @", NULL},
    {"deputy", "deputy add @ cat@" SIM_DOMAIN " --read-only", "deputy remove @ cat@" SIM_DOMAIN, NULL},
    {"allowed-sender", "sender allow marker.example --user @", "sender remove marker.example --user @",
     "sender list --user @", "marker.example"},
    {"forwarding", "forwarding allow marker.example --user @", "forwarding remove marker.example --user @",
     "forwarding list --user @", "marker.example"},
    {"policy", "policy set @ limit-per-day 7777", "policy unset @ limit-per-day", "policy list @", "7777"},
    {"retention", "retention set @ 7777,expires", "retention remove @", "retention list @", "7777"},
    {"language", "policy set @ language de", "policy unset @ language", "policy list @", "language"},
    {"role", "admin add @ --role auditor", "admin remove @", "user show @", "auditor"},
    {"share", "mailbox grant @ INBOX anyone l", "mailbox revoke @ INBOX anyone", NULL},
    {"domain", "domain add marker.example", "domain remove marker.example", "domain list", "marker.example"},
    {"user-limit", "domain set " SIM_DOMAIN " --user-limit 7777",
     "domain set " SIM_DOMAIN " --user-limit 8888", "domain show " SIM_DOMAIN, "7777"},
    {"suspended-domain", "domain suspend marker.example", "domain resume marker.example", NULL},
    {"domain-group", "alias add --type group all@" SIM_DOMAIN " @" SIM_DOMAIN,
     "alias remove all@" SIM_DOMAIN " @" SIM_DOMAIN, "alias list", "all@"},
    {"route", "route add routed.example smtp:203.0.113.25", "route remove routed.example", "route list",
     "routed.example"},
    {"relay-recipient", "relay-recipient add relayed.example", "relay-recipient remove relayed.example",
     "relay-recipient list", "relayed.example"},
    {"pause", "destination pause " SIM_OUTSIDE_DOMAIN, "destination resume " SIM_OUTSIDE_DOMAIN,
     "destination list", SIM_OUTSIDE_DOMAIN},
    {"soft-bounce", "destination soft-bounce all", "destination resume all", "destination list",
     "soft-bounce"},
    {"token", "token create marker --scope metrics", "token revoke marker", "token list", "marker"},
};
enum { SETTING_COUNT = sizeof settings / sizeof settings[0] };

static const char *const chores[] = {
    "recompute-quotas",
    "index rebuild @",
    "retention apply",
    "deleted purge",
    "expire all --age 3650d",
    "expire all --by-expires",
    "erase",
    "remove-orphaned-content",
    "denormalize-metadata",
    "check --repair",
    "fix-pop3-inconsistencies",
    "solve-mailbox-inconsistencies",
    "solve-message-inconsistencies",
    "connection close @",
    "lockout clear --all",
    "reload",
    "second-factor reset @",
    "user invite @",
    "task submit recompute-quotas",
};
enum { CHORE_COUNT = sizeof chores / sizeof chores[0] };

static const char *place_of_user(const char *command)
{
    const char *found = strstr(command, " @");
    return found != NULL && (found[2] == ' ' || found[2] == '\0') ? found + 1 : NULL;
}

static struct sim_event *begin(unsigned server, const char *command, const char *name)
{
    const char *place = place_of_user(command);
    const char *text = place == NULL || name == NULL ? command
                                                     : sim_printf("%.*s%s%s", (int)(place - command), command,
                                                                  sim_address(name), place + 1);
    return sim_begin((struct sim_event){
        SIM_COMMAND, text, .server = server, .name = place != NULL ? name : NULL,
        .may_end_sessions = sim_starts(command, "second-factor") || sim_starts(command, "connection close")});
}

/* In a plan, a chore is called by the first word of its command. */
static const char *name_of(char letter, size_t index)
{
    return letter == 'k' ? settings[index].name
                         : sim_printf("%.*s", (int)strcspn(chores[index], " "), chores[index]);
}

const char *sim_setting_pool(char letter)
{
    const char *words = name_of(letter, 0);
    for (size_t i = 1; i < (letter == 'k' ? SETTING_COUNT : CHORE_COUNT); i++) {
        words = sim_printf("%s %s", words, name_of(letter, i));
    }
    return words;
}

static size_t choice_of(const struct sim_step *step, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(name_of(step->action->words[1], i), step->words[1]) == 0) {
            return i;
        }
    }
    sim_refuse_plan("invalid step: %s", sim_step_text(step));
}

static void set(const struct sim_step *step, const struct setting *setting, bool is_on)
{
    struct sim_event *event = begin(step->server, is_on ? setting->on : setting->off, step->words[0]);
    sim_effect(event, SIM_SETTING, setting->name, is_on ? SIM_ON : SIM_OFF);
    (void)sim_admin_event(event, is_on && sim_starts(setting->on, "vacation") ? "Away." : NULL);
}

static void turn_on(const struct sim_step *step)
{
    set(step, &settings[choice_of(step, SETTING_COUNT)], true);
}

static void turn_off(const struct sim_step *step)
{
    set(step, &settings[choice_of(step, SETTING_COUNT)], false);
}

static void turn_on_and_off(const struct sim_step *step)
{
    turn_on(step);
    turn_off(step);
}

static void do_chore(const struct sim_step *step)
{
    const struct sim_answer answer =
        sim_admin_event(begin(step->server, chores[choice_of(step, CHORE_COUNT)], step->words[0]), NULL);
    if (ph_json_text(answer.result, "taskId") != NULL) {
        (void)sim_admin_event(
            begin(step->server, sim_printf("task cancel %s", ph_json_text(answer.result, "taskId")), NULL),
            NULL);
    }
}

/* The site is the author of every rule and suspension here, so a customer's request has no effect in the model. Only the resumption of
 * a user who is not suspended succeeds. */
static void undo_as_customer(const struct sim_step *step)
{
    static unsigned tokens;
    const char *create = sim_printf("token create customer%u --scope all --domain " SIM_DOMAIN, ++tokens);
    const char *token = ph_json_text(sim_admin(step->server, create, NULL).result, "token");
    const char *route = step->action->command;
    const int user = (int)strcspn(route, "@");
    const char *path = sim_printf("%.*s%s%s", user, route, sim_address(step->words[0]), route + user + 1);
    json_t *answer = NULL;
    if (token != NULL &&
        sim_http(step->server, "DELETE", path, sim_printf("Bearer %s", token), NULL, &answer) == 200) {
        sim_violation("site-rule-removed", 0, "a customer's DELETE %s on %c succeeds", path,
                      'a' + step->server);
    }
}

static bool was_set(const struct setting *setting)
{
    for (size_t i = 0; i < sim_history.effects.count; i++) {
        if (sim_history.effects.items[i].key == setting->name) {
            return true;
        }
    }
    return false;
}

void sim_resume_destinations(void)
{
    for (const struct setting *setting = settings; setting < settings + SETTING_COUNT; setting++) {
        if (sim_starts(setting->on, "destination ") && was_set(setting)) {
            struct sim_event *event = begin(0, setting->off, NULL);
            sim_effect(event, SIM_SETTING, setting->name, SIM_OFF);
            (void)sim_admin_event(event, NULL);
        }
    }
}

void sim_audit_settings(unsigned server, const char *name)
{
    for (const struct setting *setting = settings; setting < settings + SETTING_COUNT; setting++) {
        if (setting->show == NULL || (place_of_user(setting->show) == NULL) != (name == NULL) ||
            !was_set(setting)) {
            continue;
        }
        struct sim_event *event = begin(server, setting->show, name);
        const struct sim_answer answer = sim_admin_event(event, NULL);
        const bool is_on =
            strstr(json_dumps(json_pack("[O, O?]", answer.items, answer.result), 0), setting->sign) != NULL;
        sim_history_resolve();
        if (answer.outcome == SIM_DONE && (name == NULL || sim_is_one(event->people)) &&
            (sim_values(SIM_SETTING, setting->name, event->people, event) & (is_on ? SIM_ON : SIM_OFF)) ==
                0) {
            sim_violation("setting-wrong", event->people, "`%s` on %c shows that `%s` is %sin effect",
                          event->text, 'a' + server, setting->on, is_on ? "" : "not ");
        }
    }
}

static const struct sim_action actions[] = {
    {"set", "uk", SIM_UPKEEP, 12, turn_on},
    {"unset", "uk", SIM_UPKEEP, 4, turn_off},
    {"set-and-unset", "uk", SIM_UPKEEP, 8, turn_on_and_off},
    {"maintain", "um", SIM_UPKEEP, 8, do_chore},
    {"customer-unsets-policy", "u", SIM_UPKEEP, 2, undo_as_customer, "/policy/settings/@/limit-per-day"},
    {"customer-unsets-retention", "u", SIM_UPKEEP, 2, undo_as_customer, "/policy/retention/@"},
    {"customer-resumes", "u", SIM_ACCESS, 2, undo_as_customer, "/users/@/suspended"},
    {0},
};

const struct sim_area sim_setting_area = {.actions = actions};
