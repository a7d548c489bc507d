/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on names, access and the routing of mail, with their effects on the model. */
#include <sodium.h>

#include "base/json.h"
#include "simulation/world/plan.h"
#include "simulation/world/tokens.h"

#define THIEF "thief@" SIM_OUTSIDE_DOMAIN

/* Begins `COMMAND NAME@domain REST`. */
static struct sim_event *begin(unsigned server, const char *command, const char *name, const char *rest,
                               struct sim_event more)
{
    more.text = sim_printf("%s %s%s%s", command, sim_address(name), rest[0] != '\0' ? " " : "", rest);
    more.server = server;
    more.name = name;
    return sim_begin(more);
}

static struct sim_event *begin_step(const struct sim_step *step, const char *rest)
{
    return begin(step->server, step->action->command, step->words[0], rest, (struct sim_event){0});
}

static const struct sim_event *finish(struct sim_event *event, const char *content)
{
    (void)sim_admin_event(event, content);
    return event;
}

/* ---- Credentials ---- */

static const char *new_secret(void)
{
    static unsigned last;
    return sim_printf("correct-horse-%u", ++last);
}

/* After a rename, the person knows the secrets of the former name. */
static void collect_credentials(const char *name, bool is_token, size_t before, unsigned *age,
                                const struct sim_event **out_found)
{
    for (size_t i = before; i > 0 && *age != UINT32_MAX; i--) {
        const struct sim_effect *effect = &sim_history.effects.items[i - 1];
        const struct sim_event *event = effect->event;
        if (event->outcome == SIM_REFUSED || event->outcome == SIM_RUNNING) {
            continue;
        }
        if (effect->variable == SIM_PASSWORD && effect->value != SIM_OFF && event->secret[0] != '\0' &&
            sim_is_token(event) == is_token && event->name != NULL && strcmp(event->name, name) == 0) {
            *out_found = event;
            --*age;
        } else if (effect->variable == SIM_HOLDER && effect->value == 0 && !event->adds_person &&
                   strcmp(effect->key, name) == 0) {
            collect_credentials(event->name, is_token, i - 1, age, out_found);
        }
    }
}

const struct sim_event *sim_credential(const char *name, unsigned age)
{
    const struct sim_event *found = NULL;
    collect_credentials(name, false, sim_history.effects.count, &age, &found);
    return found;
}

const struct sim_event *sim_token(const char *name, unsigned age)
{
    const struct sim_event *found = NULL;
    collect_credentials(name, true, sim_history.effects.count, &age, &found);
    return found;
}

/* ---- Names ---- */

static struct sim_event *begin_addition(unsigned server, const char *command, const char *name,
                                        const char *options)
{
    struct sim_event *event =
        begin(server, command, name, options,
              (struct sim_event){.adds_person = true, .secret = new_secret(), .key = "password"});
    sim_effect(event, SIM_HOLDER, name, 0);
    sim_effect(event, SIM_EXISTS, "", SIM_ON);
    sim_effect(event, SIM_PASSWORD, event->key, event->bit);
    return event;
}

static const struct sim_event *add_with(unsigned server, const char *name, const char *options)
{
    struct sim_event *event = begin_addition(server, "user add", name, options);
    return finish(event, event->secret);
}

const struct sim_event *sim_user_add(unsigned server, const char *name)
{
    return add_with(server, name, "");
}

const struct sim_event *sim_user_remove(unsigned server, const char *name)
{
    struct sim_event *event =
        begin(server, "user remove", name, "", (struct sim_event){.ends_sessions = true});
    sim_effect(event, SIM_HOLDER, name, SIM_NOBODY);
    sim_effect(event, SIM_EXISTS, "", SIM_OFF);
    return finish(event, NULL);
}

/* Reports whether the last change of NEW_NAME's holder was a completed rename of NAME. Repeating it succeeds, and does nothing. */
static bool is_repeated_rename(const char *name, const char *new_name)
{
    for (size_t i = sim_history.effects.count; i > 0; i--) {
        const struct sim_effect *effect = &sim_history.effects.items[i - 1];
        const struct sim_event *event = effect->event;
        if (effect->variable == SIM_HOLDER && strcmp(effect->key, new_name) == 0 &&
            event->outcome == SIM_DONE) {
            return strcmp(event->name, name) == 0;
        }
    }
    return false;
}

void sim_rename_effects(const struct sim_event *event, const char *new_name, bool keeps_alias)
{
    const bool is_repeat = is_repeated_rename(event->name, new_name);
    sim_effect(event, SIM_HOLDER, event->name, SIM_NOBODY);
    (is_repeat ? sim_possible_effect : sim_effect)(event, SIM_HOLDER, new_name, 0);
    sim_effect(event, SIM_TARGET_OF, new_name, SIM_OFF);
    sim_effect(event, SIM_TARGET_OF, event->name, keeps_alias ? SIM_ON : SIM_OFF);
}

const struct sim_event *sim_user_rename(unsigned server, const char *name, const char *new_name,
                                        bool keeps_alias)
{
    const char *rest = sim_printf("%s%s", sim_address(new_name), keeps_alias ? "" : " --no-alias");
    struct sim_event *event =
        begin(server, "user rename", name, rest, (struct sim_event){.ends_sessions = true});
    sim_rename_effects(event, new_name, keeps_alias);
    return finish(event, NULL);
}

static void add_user(const struct sim_step *step)
{
    (void)sim_user_add(step->server, step->words[0]);
}

/* Only in dc1: the model has no accounts for two people who were given one name. */
static void add_user_by_force(const struct sim_step *step)
{
    (void)add_with(step->server, step->words[0], step->server % 2 == 0 ? "--force" : "");
}

/* The first login replaces the foreign hash. An import of an existing user succeeds, and changes nothing. */
static void import_user(const struct sim_step *step)
{
    const char *name = step->words[0];
    struct sim_event *event = begin_addition(step->server, "user import", name, "");
    uint8_t hash[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(hash, (const uint8_t *)event->secret, strlen(event->secret));
    const char *line = sim_printf("[{\"line\": 1, \"user\": \"%s\", \"password\": \"{SHA256}%s\"}]",
                                  sim_address(name), sim_base64(ph_bytes_of(hash, sizeof hash)));
    const struct sim_answer answer = sim_admin(step->server, "user import users", line);
    const json_t *entry = json_array_get(answer.items, 0);
    const bool is_refused =
        answer.outcome == SIM_DONE && !sim_starts(ph_json_text(entry, "outcome"), "added");
    (void)sim_end(event, is_refused ? SIM_REFUSED : answer.outcome,
                  is_refused ? json_dumps(answer.items, 0) : answer.error);
}

static void remove_user(const struct sim_step *step)
{
    (void)sim_user_remove(step->server, step->words[0]);
}

static void rename_user(const struct sim_step *step)
{
    if (strcmp(step->words[0], step->words[1]) != 0) {
        (void)sim_user_rename(step->server, step->words[0], step->words[1], step->action->variant != 0);
    }
}

/* ---- Access ---- */

const struct sim_event *sim_user_passwd(unsigned server, const char *name)
{
    struct sim_event *event =
        begin(server, "user passwd", name, "",
              (struct sim_event){.ends_sessions = true, .secret = new_secret(), .key = "password"});
    sim_effect(event, SIM_PASSWORD, event->key, event->bit);
    sim_revoke_tokens(event);
    return finish(event, event->secret);
}

const struct sim_event *sim_user_resume(unsigned server, const char *name)
{
    struct sim_event *event = begin(server, "user resume", name, "", (struct sim_event){0});
    sim_effect(event, SIM_SUSPENDED, "", SIM_OFF);
    sim_effect(event, SIM_CLOSED, "", SIM_OFF);
    sim_possible_effect(event, SIM_FORWARDS, "", SIM_OFF); /* if the user had left */
    return finish(event, NULL);
}

static void change_password(const struct sim_step *step)
{
    (void)sim_user_passwd(step->server, step->words[0]);
}

static void resume(const struct sim_step *step)
{
    (void)sim_user_resume(step->server, step->words[0]);
}

enum { SUSPENDS = 1, REVOKES = 2, STOPS_FORWARDS = 4, CLOSES = 8, STOPS_REPLIES = 16, ENDS_PASSWORD = 32 };

static void end_access(const struct sim_step *step)
{
    const int what = step->action->variant;
    struct sim_event *event = begin_step(step, "");
    event->ends_sessions = true;
    if ((what & SUSPENDS) != 0) {
        sim_effect(event, SIM_SUSPENDED, "", SIM_ON);
    }
    if ((what & REVOKES) != 0) {
        sim_revoke_tokens(event);
    }
    if ((what & STOPS_FORWARDS) != 0) {
        sim_effect(event, SIM_FORWARDS, "", SIM_OFF);
        sim_effect(event, SIM_REDIRECTS, "", SIM_OFF);
        sim_possible_effect(event, SIM_FILES, "", SIM_OFF);
        sim_possible_effect(event, SIM_SETTING, "role", SIM_OFF);
    }
    if ((what & STOPS_REPLIES) != 0) {
        sim_effect(event, SIM_SETTING, "vacation", SIM_OFF);
    }
    if ((what & ENDS_PASSWORD) != 0) {
        sim_effect(event, SIM_PASSWORD, "password", SIM_OFF);
    }
    if ((what & CLOSES) != 0) {
        sim_effect(event, SIM_CLOSED, "", SIM_ON);
    }
    (void)finish(event, NULL);
}

/* What an interrupted lockdown has left acts again. */
static void review(const struct sim_step *step)
{
    struct sim_event *event = begin_step(step, "--keep all");
    sim_possible_effect(event, SIM_FORWARDS, "", SIM_ON);
    sim_possible_effect(event, SIM_REDIRECTS, "", SIM_ON);
    sim_possible_effect(event, SIM_FILES, "", SIM_ON);
    sim_possible_effect(event, SIM_SETTING, "vacation", SIM_ON);
    (void)finish(event, NULL);
}

static void create_app_password(const struct sim_step *step)
{
    struct sim_event *event = begin(step->server, step->action->command, step->words[0], "phone",
                                    (struct sim_event){.secret = "", .key = "app"});
    sim_effect(event, SIM_PASSWORD, event->key, event->bit);
    event->secret = ph_json_text_or_empty(sim_admin_event(event, NULL).result, "password");
}

static void revoke_app_password(const struct sim_step *step)
{
    struct sim_event *event = begin_step(step, "phone");
    sim_effect(event, SIM_PASSWORD, "app", SIM_OFF);
    (void)finish(event, NULL);
}

static void place_hold(const struct sim_step *step)
{
    (void)finish(begin_step(step, "--reason lawsuit"), NULL);
}

void sim_release_holds(unsigned server, const char *name)
{
    const json_t *holds = sim_admin(server, sim_printf("hold list %s", sim_address(name)), NULL).items;
    for (size_t i = 0; i < json_array_size(holds); i++) {
        (void)finish(begin(server, "hold remove", name, ph_json_text_or_empty(json_array_get(holds, i), "id"),
                           (struct sim_event){0}),
                     NULL);
    }
}

static void release_holds(const struct sim_step *step)
{
    sim_release_holds(step->server, step->words[0]);
}

/* ---- Routing ---- */

static void change_alias(unsigned server, const char *alias, const char *target, bool adds)
{
    const char *command = sim_printf("alias %s %s", adds ? "add" : "remove", sim_address(alias));
    struct sim_event *event = begin(server, command, target, "", (struct sim_event){SIM_COMMAND});
    sim_effect(event, SIM_TARGET_OF, alias, adds ? SIM_ON : SIM_OFF);
    (void)finish(event, NULL);
}

/* Removes the targets of an alias, and adds the second word if there is one. */
static void point_alias(const struct sim_step *step)
{
    const json_t *found =
        sim_admin(step->server, sim_printf("alias list %s", sim_address(step->words[0])), NULL).items;
    for (size_t i = 0; i < json_array_size(found); i++) {
        change_alias(step->server, step->words[0], sim_name_in(json_array_get(found, i), "target"), false);
    }
    if (step->words[1] != NULL) {
        change_alias(step->server, step->words[0], step->words[1], true);
    }
}

static void change_forward(const struct sim_step *step)
{
    struct sim_event *event = begin_step(step, THIEF " --type forward");
    sim_effect(event, SIM_FORWARDS, "", (sim_set)step->action->variant);
    (void)finish(event, NULL);
}

static void change_block(const struct sim_step *step)
{
    struct sim_event *event = begin_step(step, "");
    sim_effect(event, SIM_BLOCKS, "", (sim_set)step->action->variant);
    (void)finish(event, NULL);
}

const char *sim_script_effects(const struct sim_event *event, enum sim_script script)
{
    static const char *const scripts[] = {
        [SIM_FILING] = "require [\"fileinto\", \"mailbox\"]; fileinto :create \"Lists\";",
        [SIM_REDIRECTING] = "require \"copy\"; redirect :copy \"" THIEF "\";",
    };
    sim_effect(event, SIM_FILES, "", script == SIM_FILING ? SIM_ON : SIM_OFF);
    sim_effect(event, SIM_REDIRECTS, "", script == SIM_REDIRECTING ? SIM_ON : SIM_OFF);
    return scripts[script];
}

static void change_script(const struct sim_step *step)
{
    const enum sim_script script = (enum sim_script)step->action->variant;
    struct sim_event *event = begin_step(step, script != SIM_NO_SCRIPT ? "main --activate" : "");
    (void)finish(event, sim_script_effects(event, script));
}

/* The model does not follow what an inactive script does. */
static void change_stored_script(const struct sim_step *step)
{
    struct sim_event *event = begin_step(step, "main");
    sim_possible_effect(event, SIM_FILES, "", (sim_set)step->action->variant);
    sim_possible_effect(event, SIM_REDIRECTS, "", (sim_set)step->action->variant);
    (void)finish(event, NULL);
}

static const struct sim_action actions[] = {
    {"add-user", "w", SIM_NAMES, 8, add_user},
    {"add-user-by-force", "w", SIM_NAMES, 4, add_user_by_force},
    {"add-user-by-import", "w", SIM_NAMES, 3, import_user},
    {"remove-user", "u", SIM_NAMES, 4, remove_user},
    {"rename-user", "uw", SIM_NAMES, 8, rename_user, .variant = true},
    {"rename-user-without-alias", "uw", SIM_NAMES, 5, rename_user},

    {"passwd", "u", SIM_ACCESS, 8, change_password},
    {"revoke-tokens", "u", SIM_ACCESS, 2, end_access, "user revoke-tokens", REVOKES},
    {"suspend", "u", SIM_ACCESS, 4, end_access, "user suspend", SUSPENDS},
    {"lockdown", "u", SIM_ACCESS, 3, end_access, "user lockdown",
     SUSPENDS | REVOKES | STOPS_FORWARDS | STOPS_REPLIES | ENDS_PASSWORD},
    {"leave", "u", SIM_ACCESS, 1, end_access, "user leave", SUSPENDS | REVOKES | STOPS_FORWARDS | CLOSES},
    {"review", "u", SIM_ACCESS, 1, review, "user review"},
    {"resume", "u", SIM_ACCESS, 6, resume},
    {"create-app-password", "u", SIM_ACCESS, 4, create_app_password, "app-password create"},
    {"revoke-app-password", "u", SIM_ACCESS, 2, revoke_app_password, "app-password revoke"},

    {"hold", "u", SIM_UPKEEP, 2, place_hold, "hold add"},
    {"release-holds", "u", SIM_UPKEEP, 2, release_holds},

    {"point-alias", "lu", SIM_ROUTING, 8, point_alias},
    {"remove-alias", "l", SIM_ROUTING, 2, point_alias},
    {"forward", "u", SIM_ROUTING, 3, change_forward, "alias add", SIM_ON},
    {"stop-forward", "u", SIM_ROUTING, 4, change_forward, "alias remove", SIM_OFF},
    {"block", "u", SIM_ROUTING, 3, change_block, "sender block spam.example --user", SIM_ON},
    {"unblock", "u", SIM_ROUTING, 2, change_block, "sender remove spam.example --user", SIM_OFF},
    {"redirecting-script", "u", SIM_ROUTING, 2, change_script, "sieve put", SIM_REDIRECTING},
    {"deactivate-script", "u", SIM_ROUTING, 2, change_script, "sieve deactivate", SIM_NO_SCRIPT},
    {"activate-script", "u", SIM_ROUTING, 1, change_stored_script, "sieve activate", SIM_ON},
    {"delete-script", "u", SIM_ROUTING, 1, change_stored_script, "sieve delete", SIM_OFF},
    {"filing-script", "u", SIM_FOLDERS, 10, change_script, "sieve put", SIM_FILING},
    {0},
};

const struct sim_area sim_account_area = {.actions = actions};
