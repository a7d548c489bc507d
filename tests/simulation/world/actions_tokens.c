/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, revokes and uses tokens. judge_accounts.c checks the uses. */
#include "base/json.h"
#include "simulation/world/plan.h"
#include "simulation/world/tokens.h"

enum { LATEST_USED = 2 };

static PH_ARRAY(const struct sim_event *) tokens, revocations;

void sim_revoke_tokens(const struct sim_event *event)
{
    sim_effect(event, SIM_PASSWORD, "app", SIM_OFF);
    ph_array_push(&revocations, event);
    for (size_t i = 0; i < tokens.count; i++) {
        if (tokens.items[i]->name != NULL) {
            sim_effect(event, SIM_PASSWORD, tokens.items[i]->key, SIM_OFF);
        }
    }
}

/* The step's word is the user. Without one, the token is for the admin API. */
static void create(const struct sim_step *step)
{
    const char *name = step->words[0];
    const char *key = sim_printf("token%zu", tokens.count + 1);
    const char *text = name != NULL ? sim_printf("token create %s --user %s", key, sim_address(name))
                                    : sim_printf("token create %s --scope all", key);
    struct sim_event *event =
        sim_begin((struct sim_event){SIM_COMMAND, text, .server = step->server, .name = name, .key = key});
    event->secret = "";
    event->bit = SIM_ON;
    ph_array_push(&tokens, event);
    sim_effect(event, SIM_PASSWORD, key, SIM_ON);
    /* An earlier revocation may still be running. */
    for (size_t i = 0; name != NULL && i < revocations.count; i++) {
        sim_effect(revocations.items[i], SIM_PASSWORD, key, SIM_OFF);
    }
    event->secret = ph_json_text_or_empty(sim_admin_event(event, NULL).result, "token");
}

/* Returns the latest token of the user NAME, or an earlier one if AGE is not 0. Without NAME, it is an admin token. */
static const struct sim_event *find(const char *name, unsigned age)
{
    const struct sim_event *found = NULL;
    for (size_t i = tokens.count; name == NULL && i > 0 && age != UINT32_MAX; i--) {
        if (tokens.items[i - 1]->name == NULL && tokens.items[i - 1]->secret[0] != '\0') {
            found = tokens.items[i - 1];
            age--;
        }
    }
    return name != NULL ? sim_token(name, age) : found;
}

static void revoke_latest(const struct sim_step *step)
{
    const struct sim_event *token = find(step->words[0], 0);
    if (token != NULL) {
        struct sim_event *event = sim_begin((struct sim_event){
            SIM_COMMAND, sim_printf("token revoke %s", token->key), .server = step->server, .source = token});
        sim_effect(event, SIM_PASSWORD, token->key, SIM_OFF);
        (void)sim_admin_event(event, NULL);
    }
}

static void use_admin_api(unsigned server, const struct sim_event *token)
{
    json_t *answer;
    struct sim_event *event =
        sim_begin((struct sim_event){SIM_ADMIN_LOGIN, "GET /domains", .server = server, .source = token});
    const unsigned status =
        sim_http(server, "GET", "/domains", sim_printf("Bearer %s", token->secret), NULL, &answer);
    (void)sim_end(event,
                  status == 200   ? SIM_DONE
                  : status == 401 ? SIM_REFUSED
                                  : SIM_UNKNOWN,
                  ph_json_text(answer, "message"));
}

static void use(unsigned server, const char *name, const struct sim_event *credential)
{
    if (name == NULL) {
        use_admin_api(server, credential);
        return;
    }
    struct sim_client client;
    if (sim_client_open(&client, &sim_jmap, server, name, credential) && !sim_history.is_auditing) {
        (void)sim_client_list(&client, "INBOX");
    }
    sim_client_close(&client);
}

static void use_latest(const struct sim_step *step)
{
    const struct sim_event *previous = NULL;
    const struct sim_event *token;
    for (unsigned age = 0; age < LATEST_USED && (token = find(step->words[0], age)) != previous; age++) {
        use(step->server, step->words[0], token);
        previous = token;
    }
}

void sim_try_tokens(void)
{
    for (size_t i = 0, count = sim_history.events.count; i < count; i++) {
        const struct sim_event *event = sim_history.events.items[i];
        if (event->secret != NULL && event->secret[0] != '\0' && strcmp(event->key, "password") != 0) {
            for (unsigned server = 0; server < sim_settings.servers; server++) {
                use(server, event->name, event);
            }
        }
    }
}

static const struct sim_action actions[] = {
    {"create-token", "u", SIM_ACCESS, 4, create},
    {"revoke-token", "u", SIM_ACCESS, 2, revoke_latest},
    {"use-token", "u", SIM_ACCESS, 4, use_latest},
    {"create-admin-token", "", SIM_ACCESS, 2, create},
    {"revoke-admin-token", "", SIM_ACCESS, 2, revoke_latest},
    {"use-admin-token", "", SIM_ACCESS, 2, use_latest},
    {0},
};

static const struct sim_theme themes[] = {
    {"names", "add-user add-user add-user remove-user remove-user rename-user rename-user-without-alias "
              "create-token create-app-password use-token forward point-alias set deliver deliver"},
    {"access", "create-token create-token revoke-token use-token use-token create-admin-token "
               "revoke-admin-token use-admin-token create-app-password revoke-app-password revoke-tokens "
               "passwd passwd suspend lockdown resume resume"},
    {0},
};

const struct sim_area sim_token_area = {.actions = actions, .themes = themes};
