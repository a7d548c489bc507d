/* SPDX-License-Identifier: Apache-2.0 */
/* Further domains, each with one user: those of two customers, and one that is renamed. A name with an @ is a whole address. */
#include "base/json.h"
#include "simulation/world/plan.h"

#define MOVING_DOMAIN "three.example"

static uint64_t has_customers, has_renamed_domain;

static json_t *must_run(const char *command, const char *content)
{
    const struct sim_answer answer = sim_admin(0, command, content);
    if (answer.outcome != SIM_DONE) {
        sim_abort("%s: %s", command, answer.error);
    }
    return answer.result;
}

static void deliver(const struct sim_step *step)
{
    (void)sim_deliver(step->server, step->words[0], false);
}

static void read_inbox(const struct sim_step *step)
{
    const struct sim_event *credential = sim_credential(step->words[0], 0);
    struct sim_client client;
    if (credential == NULL) {
        return;
    }
    if (sim_client_open(&client, sim_has_imap() ? &sim_imap : &sim_jmap, step->server, step->words[0],
                        credential)) {
        (void)sim_client_list(&client, "INBOX");
    }
    sim_client_close(&client);
}

/* ---- Customers ---- */

/* The values of the setting "customer", which is that of MOVING_DOMAIN. */
enum { ACME = SIM_OFF, BETA = SIM_ON, NO_CUSTOMER = 4 };

/* The last one is made only for the moving domain, so it is revoked when that first leaves. */
static struct administrator {
    const char *name, *domain, *customer;
    const char *token;
} administrators[] = {
    {"acme", "one.example", "acme"}, {"beta", "two.example", "beta"}, {"acme2", MOVING_DOMAIN, "acme"}};
enum { ADMINISTRATORS = sizeof administrators / sizeof administrators[0] };

static const struct request {
    const char *name, *method, *path; /* @ stands for the user's address */
    enum sim_variable variable;
    sim_set value; /* 0: no effect */
} requests[] = {
    {"list", "GET", "/users"},
    {"show", "GET", "/users/@/account"},
    {"mailboxes", "GET", "/users/@/mailboxes"},
    {"suspend", "PUT", "/users/@/suspended", SIM_SUSPENDED, SIM_ON},
    {"resume", "DELETE", "/users/@/suspended", SIM_SUSPENDED, SIM_OFF},
    {"forward", "PUT", "/address/forwards/@/targets/thief@" SIM_OUTSIDE_DOMAIN, SIM_FORWARDS, SIM_ON},
    {"remove", "DELETE", "/users/@", SIM_EXISTS, SIM_OFF},
    {"add", "PUT", "/users/@", SIM_EXISTS, SIM_ON},
};

struct attempt {
    const struct sim_event *event;
    sim_set customer;
    bool is_allowed, is_forbidden;
    bool is_revocable, is_recognized; /* its token */
};

static PH_ARRAY(struct attempt) attempts;
static PH_ARRAY(const struct sim_event *) handovers; /* to another customer than the first */

static sim_set customer_called(const char *name)
{
    return sim_starts(name, "acme") ? ACME : sim_starts(name, "beta") ? BETA : NO_CUSTOMER;
}

/* Returns the customer of the user NAME, or 0 if it can change. */
static sim_set fixed_customer_of(const char *name)
{
    return strstr(name, "@one.") != NULL         ? ACME
           : strstr(name, "@two.") != NULL       ? BETA
           : strstr(name, MOVING_DOMAIN) == NULL ? NO_CUSTOMER
                                                 : 0;
}

static void set_up_customers(void)
{
    static const char *const users[ADMINISTRATORS] = {"kim", "lee", "max"};
    for (size_t i = 0; i < ADMINISTRATORS; i++) {
        const struct administrator *one = &administrators[i];
        (void)must_run(sim_printf("domain add %s", one->domain), NULL);
        (void)must_run(sim_printf("domain set %s --customer %s", one->domain, one->customer), NULL);
        (void)must_run(sim_printf("domain set %s --isolation on", one->domain), NULL);
        administrators[i].token = ph_json_text(
            must_run(sim_printf("token create %s --scope all --domain %s", one->name, one->domain), NULL),
            "token");
        (void)sim_user_add(0, sim_printf("%s@%s", users[i], one->domain));
    }
}

static void change_customer(const struct sim_step *step)
{
    struct sim_event *event = sim_begin((struct sim_event){
        SIM_COMMAND, sim_printf("domain set " MOVING_DOMAIN " --customer %s --same-owner", step->words[0]),
        .server = step->server});
    sim_effect(event, SIM_SETTING, "customer", customer_called(step->words[0]));
    if (customer_called(step->words[0]) != ACME) {
        ph_array_push(&handovers, event);
    }
    (void)sim_admin_event(event, NULL);
}

static void add_effects(struct sim_event *event, const struct request *request)
{
    if (request->value != 0) {
        sim_effect(event, request->variable, "", request->value);
        event->ends_sessions = request->variable == (request->value == SIM_ON ? SIM_SUSPENDED : SIM_EXISTS);
    }
    if (request->variable == SIM_EXISTS) {
        sim_effect(event, SIM_HOLDER, event->name, event->adds_person ? 0 : SIM_NOBODY);
    }
    if (event->adds_person) {
        sim_effect(event, SIM_PASSWORD, event->key, event->bit);
    }
}

/* A request for a user who is never the customer's has no effect in the model, so the audit notices any that it has. */
static void act_as_customer(const struct sim_step *step)
{
    const struct administrator *actor = administrators;
    const struct request *request = requests;
    while (strcmp(actor->name, step->words[0]) != 0) {
        actor++;
    }
    while (strcmp(request->name, step->words[1]) != 0) {
        request++;
    }
    if (actor->token == NULL) {
        return;
    }
    const char *name = step->words[2];
    const sim_set customer = customer_called(actor->customer);
    const bool may_work = fixed_customer_of(name) == customer || fixed_customer_of(name) == 0;
    const bool adds = request->variable == SIM_EXISTS && request->value == SIM_ON;
    const char *place = strchr(request->path, '@');
    const char *path = place == NULL ? request->path
                                     : sim_printf("%.*s%s%s", (int)(place - request->path), request->path,
                                                  sim_address(name), place + 1);
    const char *secret = sim_printf("correct-battery-%zu", sim_history.events.count);
    struct sim_event *event = sim_begin(
        (struct sim_event){SIM_COMMAND, sim_printf("%s %s by %s", request->method, path, actor->name),
                           .server = step->server, .name = name, .adds_person = adds && may_work,
                           .secret = adds && may_work ? secret : NULL, .key = "password"});
    if (may_work) {
        add_effects(event, request);
    }
    json_t *answer;
    const unsigned status =
        sim_http(step->server, request->method, path, sim_printf("Bearer %s", actor->token),
                 adds ? sim_printf("{\"password\":\"%s\"}", secret) : NULL, &answer);
    const bool is_done = sim_end(event,
                                 status / 100 == 2   ? SIM_DONE
                                 : status / 100 == 4 ? SIM_REFUSED
                                                     : SIM_UNKNOWN,
                                 ph_json_text(answer, "message"));
    const bool is_allowed =
        is_done && (place != NULL || strstr(json_dumps(answer, 0), sim_address(name)) != NULL);
    ph_array_push(&attempts, (struct attempt){event, customer, is_allowed, status == 401 || status == 403,
                                              strcmp(actor->domain, MOVING_DOMAIN) == 0,
                                              status != 401 && status / 100 != 5 && status != 0});
}

/* Reports whether a handover can have revoked the token of ATTEMPT, and checks that one which is in force has. */
static bool may_be_revoked(const struct attempt *attempt)
{
    const struct sim_event *event = attempt->event;
    bool may = false;
    for (size_t i = 0; attempt->is_revocable && i < handovers.count; i++) {
        const struct sim_event *handover = handovers.items[i];
        may |= handover->outcome != SIM_REFUSED && handover->start <= event->end;
        if (attempt->is_recognized && handover->outcome == SIM_DONE && sim_is_before(handover, event)) {
            sim_violation("ended-access-works", 0, "%s on %c, after `%s`", event->text, 'a' + event->server,
                          handover->text);
        }
    }
    return may;
}

static void judge_attempts(void)
{
    sim_history_resolve();
    for (size_t i = 0; i < attempts.count; i++) {
        const struct attempt *attempt = &attempts.items[i];
        const struct sim_event *event = attempt->event;
        const sim_set fixed = fixed_customer_of(event->name);
        const sim_set owners = fixed != 0 ? fixed : sim_values(SIM_SETTING, "customer", 0, event);
        const bool is_refused = !may_be_revoked(attempt) && attempt->is_forbidden;
        if (attempt->is_allowed && (owners & attempt->customer) == 0) {
            sim_violation("customer-crosses", 0, "%s on %c reaches %s, who is not theirs", event->text,
                          'a' + event->server, event->name);
        } else if (is_refused && owners == attempt->customer) {
            sim_violation("customer-refused", 0, "%s on %c: %s", event->text, 'a' + event->server,
                          event->reply);
        } else if (is_refused && fixed == 0 && attempt->customer == ACME && sim_is_one(owners)) {
            sim_reach("former-customer-refused");
        }
    }
}

/* ---- domain rename ---- */

static PH_ARRAY(const struct sim_event *) renames;

/* A domain without a DKIM key would get one from OpenSSL, and a different one in each run. This is the Ed25519 key of 32 zeros. */
static void set_up_renamed_domain(void)
{
    static const char key[48] = "\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    const char *const domains[] = {"old.example", "new.example"};
    for (size_t i = 0; i < sizeof domains / sizeof domains[0]; i++) {
        (void)must_run(sim_printf("domain add %s", domains[i]), NULL);
        (void)must_run(sim_printf("dkim import %s mail -", domains[i]),
                       sim_printf("-----BEGIN %1$s-----\n%2$s\n-----END %1$s-----\n", "PRIVATE KEY",
                                  sim_base64(ph_bytes_of(key, sizeof key))));
    }
    (void)sim_user_add(0, "pat@old.example");
}

/* Renames the domain of the user NAME to the other one. */
static const struct sim_event *rename_domain_of(unsigned server, const char *name)
{
    const char *new_name = strstr(name, "@old.") != NULL ? "pat@new.example" : "pat@old.example";
    const char *text = sim_printf("domain rename %s %s", strchr(name, '@') + 1, strchr(new_name, '@') + 1);
    struct sim_event *event = sim_begin(
        (struct sim_event){SIM_COMMAND, text, .server = server, .name = name, .ends_sessions = true});
    ph_array_push(&renames, event);
    sim_rename_effects(event, new_name, true);
    const struct sim_answer answer = sim_admin(server, text, NULL);
    (void)sim_end(event, sim_starts(answer.error, "repeat `domain rename`") ? SIM_UNKNOWN : answer.outcome,
                  answer.error);
    return event;
}

static void rename_domain(const struct sim_step *step)
{
    if (has_renamed_domain != 0) {
        (void)rename_domain_of(step->server, step->words[0]);
    }
}

/* The manual says to run an interrupted rename again. If that does not complete it, the audit finds the problem that reports it. */
static void complete_renames(void)
{
    if (has_renamed_domain == 0) {
        return;
    }
    sim_await_calm();
    for (size_t i = 0, count = renames.count; i < count; i++) {
        const struct sim_event *event = renames.items[i];
        bool is_open = event->outcome == SIM_UNKNOWN;
        for (size_t k = i + 1; k < renames.count; k++) {
            const struct sim_event *later = renames.items[k];
            is_open &= later->outcome != SIM_DONE || later->start < event->in_force ||
                       strcmp(later->name, event->name) != 0;
        }
        if (is_open) {
            sim_reach("domain-rename-repeated");
            sim_sleep(SIM_MINUTE); /* the claim of the interrupted command lapses */
            (void)rename_domain_of(0, event->name);
        }
    }
}

static void set_up(void)
{
    if (has_customers != 0) {
        set_up_customers();
    }
    if (has_renamed_domain != 0) {
        set_up_renamed_domain();
    }
}

static const struct sim_action actions[] = {
    {"as-customer", "MNO", SIM_ACCESS, 0, act_as_customer},
    {"change-customer", "P", SIM_ACCESS, 0, change_customer},
    {"deliver-to-customer", "O", SIM_MAIL, 0, deliver},
    {"rename-domain", "Q", SIM_NAMES, 0, rename_domain},
    {"deliver-to-renamed", "Q", SIM_MAIL, 0, deliver},
    {"read-renamed", "Q", SIM_MAIL, 0, read_inbox},
    {0},
};

static const struct sim_pool pools[] = {
    {'M', "acme acme2 beta"},
    {'N', "list show mailboxes suspend resume forward remove add"},
    {'O',
     "kim@one.example lee@two.example max@" MOVING_DOMAIN " max@" MOVING_DOMAIN " max@" MOVING_DOMAIN " ann"},
    {'P', "acme beta beta none"},
    {'Q', "pat@old.example pat@new.example"},
    {0},
};

static const struct sim_option options[] = {
    {"customers", &has_customers, "0"},
    {"renamed_domain", &has_renamed_domain, "0"},
    {0},
};

static const struct sim_theme themes[] = {
    {"customers",
     "as-customer as-customer as-customer as-customer as-customer as-customer change-customer deliver-to-customer",
     "customers=1"},
    {"domain-rename",
     "rename-domain rename-domain deliver-to-renamed deliver-to-renamed deliver-to-renamed read-renamed read-renamed",
     "renamed_domain=1"},
    {0},
};

const struct sim_area sim_domain_area = {
    .actions = actions,
    .pools = pools,
    .options = options,
    .themes = themes,
    .paths = "former-customer-refused domain-rename-repeated",
    .set_up = set_up,
    .before_audit = complete_renames,
    .after_audit = judge_attempts,
};
