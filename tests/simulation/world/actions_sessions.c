/* SPDX-License-Identifier: Apache-2.0 */
/* What users set up and send from their own sessions, with ManageSieve and JMAP. */
#include "base/json.h"
#include "simulation/world/plan.h"

/* ---- ManageSieve ---- */

static enum sim_outcome ask(struct sim_client *client, const char *command)
{
    if (command != NULL) {
        sim_link_send(&client->link, command);
    }
    while (sim_starts(client->reply = sim_link_line(&client->link), "\"")) {
    }
    return sim_starts(client->reply, "OK") ? SIM_DONE : SIM_UNKNOWN;
}

static enum sim_outcome log_in(struct sim_client *client)
{
    if (!sim_link_open(&client->link, client->login->server, SIM_MANAGESIEVE) ||
        ask(client, NULL) != SIM_DONE) {
        return SIM_UNKNOWN;
    }
    const char *plain = sim_sasl_plain(client->login->name, client->login->source->secret);
    const enum sim_outcome outcome = ask(client, sim_printf("AUTHENTICATE \"PLAIN\" \"%s\"", plain));
    return sim_starts(client->reply, "NO") && !sim_starts(client->reply, "NO (TRYLATER)") ? SIM_REFUSED
                                                                                          : outcome;
}

static enum sim_outcome list_nothing(struct sim_client *client)
{
    (void)client;
    return SIM_DONE;
}

static void close_link(struct sim_client *client)
{
    sim_link_close(&client->link);
}

static const struct sim_protocol managesieve = {"managesieve", log_in, list_nothing, .close = close_link};

static struct sim_event *begin(const struct sim_client *client, enum sim_event_kind kind, const char *what)
{
    const char *text = sim_printf("%s %s of %s", client->protocol->name, what, client->login->name);
    return sim_begin(
        (struct sim_event){kind, text, .server = client->login->server, .source = client->login});
}

static void upload_script(struct sim_client *client, const struct sim_step *step)
{
    const enum sim_script script = (enum sim_script)step->action->variant;
    struct sim_event *event = begin(client, SIM_COMMAND, step->action->name);
    const char *text = sim_script_effects(event, script);
    enum sim_outcome outcome = ask(client, sim_printf("PUTSCRIPT \"main\" {%zu+}\r\n%s", strlen(text), text));
    outcome = outcome == SIM_DONE ? ask(client, "SETACTIVE \"main\"") : outcome;
    (void)sim_end(event, outcome, client->reply);
}

static void change_script(const struct sim_step *step)
{
    sim_with_client(step, &managesieve, 0, upload_script);
}

/* ---- JMAP ---- */

static void set_vacation(struct sim_client *client, const struct sim_step *step)
{
    struct sim_event *event = begin(client, SIM_COMMAND, step->action->name);
    sim_effect(event, SIM_SETTING, "vacation", SIM_ON);
    const enum sim_outcome outcome =
        sim_jmap_set(client, "VacationResponse/set",
                     "'update':{'singleton':{'isEnabled':true,'subject':'Marker','textBody':'Away.'}}");
    (void)sim_end(event, outcome, client->reply);
}

static void go_away(const struct sim_step *step)
{
    sim_with_client(step, &sim_jmap, 0, set_vacation);
}

/* The message is stored first, and stays. */
static void submit_with(struct sim_client *client, const struct sim_step *step)
{
    const json_t *identity =
        json_array_get(json_object_get(sim_jmap_call(client, "Identity/get", "'ids':null"), "list"), 0);
    const struct sim_event *draft =
        identity != NULL ? sim_client_change(client, (struct sim_change){SIM_ADD, "INBOX"}) : NULL;
    if (draft == NULL || draft->outcome != SIM_DONE) {
        return;
    }
    struct sim_event *event = begin(client, SIM_SUBMISSION_TO_OUTSIDE,
                                    sim_printf("submission of m%u to %s", draft->message, step->words[1]));
    event->message = draft->message;
    event->sender = sim_address(client->login->name);
    event->recipients = step->words[1];
    const char *arguments =
        sim_printf("'create':{'new':{'identityId':'%s','emailId':'%s','envelope':{'mailFrom':{'email':'%s'},"
                   "'rcptTo':[{'email':'%s@" SIM_OUTSIDE_DOMAIN "'}]}}}",
                   ph_json_text_or_empty(identity, "id"), client->created, event->sender, step->words[1]);
    const enum sim_outcome outcome = sim_jmap_set(client, "EmailSubmission/set", arguments);
    if (sim_end(event, outcome, client->reply)) {
        sim_reach("jmap-submission");
        (void)sim_jmap_call(client, "EmailSubmission/get", "'ids':null");
    }
}

static void submit(const struct sim_step *step)
{
    sim_with_client(step, &sim_jmap, 0, submit_with);
}

static const struct sim_action actions[] = {
    {"upload-redirecting-script", "u", SIM_ROUTING, 2, change_script, .variant = SIM_REDIRECTING},
    {"upload-filing-script", "u", SIM_FOLDERS, 3, change_script, .variant = SIM_FILING},
    {"jmap-vacation", "u", SIM_ROUTING, 2, go_away},
    {"jmap-submit", "ur", SIM_SENDING, 6, submit},
    {0},
};

const struct sim_area sim_session_area = {.actions = actions, .paths = "jmap-submission"};
