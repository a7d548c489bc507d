/* SPDX-License-Identifier: Apache-2.0 */
/* The command line: the real parser and the real client of the admin socket. */
#include "admin/client.h"
#include "app/cli/cli.h"
#include "base/json.h"
#include "simulation/world/clients.h"

enum { WORDS_MAX = 16, CONTENT_BYTES_MAX = 1 << 20 };

static int take_item(void *ctx, json_t *item, struct ph_error *err)
{
    const struct sim_answer *answer = ctx;
    (void)err;
    return json_array_append(answer->items, item);
}

static int take_content(void *ctx, struct ph_bytes piece, struct ph_error *err)
{
    struct sim_answer *answer = ctx;
    (void)err;
    answer->content = sim_printf("%s%.*s", answer->content, (int)piece.len, (const char *)piece.ptr);
    return PH_OK;
}

static struct ph_admin_request parse(const char *command)
{
    static struct ph_cli_call call, inner;
    char *words[WORDS_MAX] = {sim_printf("posthouse")};
    int count = 1;
    struct ph_error err = {0};
    json_t *arguments = json_object();
    for (char *rest = sim_printf("%s", command); rest != NULL && count < WORDS_MAX;) {
        words[count++] = strsep(&rest, " ");
    }
    int result = ph_cli_parse(count, words, &call, &err);
    if (result == PH_OK && strcmp(call.command->name, "task submit") == 0 &&
        (result = ph_cli_inner(&call, &inner, &err)) == PH_OK) {
        result = ph_cli_put_arguments(&inner, NULL, arguments, &err);
        arguments = json_pack("{s:s, s:o}", "operation", inner.command->name, "arguments", arguments);
    } else if (result == PH_OK) {
        result = ph_cli_put_arguments(&call, NULL, arguments, &err);
    }
    if (result != PH_OK) {
        sim_abort("%s: %s", command, err.text);
    }
    if (strcmp(call.command->name, "domain add") == 0) {
        json_object_set_new(arguments, "no-key",
                            json_true()); /* OpenSSL would make a different one in each run */
    }
    return (struct ph_admin_request){.operation = call.command->name, .arguments = arguments};
}

/* A temporary error of a command with several steps says nothing about the earlier ones. */
static enum sim_outcome outcome_of(int result)
{
    switch (result) {
    case PH_OK: return SIM_DONE;
    case PH_ENOTFOUND:
    case PH_ECONFLICT:
    case PH_ELIMIT:
    case PH_EDENIED:
    case PH_EINVALID: return SIM_REFUSED;
    default: return SIM_UNKNOWN;
    }
}

static struct sim_answer run(unsigned server, struct ph_admin_request request, const char *command,
                             const char *content)
{
    struct sim_answer answer = {
        .outcome = SIM_REFUSED, .error = "the server is down", .items = json_array(), .content = ""};
    struct ph_admin_client *client = NULL;
    struct ph_error err = {0};
    struct ph_spool spool;
    ph_spool_init(&spool, "", CONTENT_BYTES_MAX, CONTENT_BYTES_MAX);
    request.content =
        content != NULL && ph_spool_write(&spool, ph_bytes_str(content), &err) == PH_OK ? &spool : NULL;
    if (ph_admin_connect(sim_server_socket(server), &client, &err) == PH_OK) {
        const struct ph_admin_sink sink = {&answer, take_item, take_content};
        answer.outcome = outcome_of(ph_admin_ask(client, &request, &sink, &answer.result, &err));
        answer.error = sim_printf("%s", err.text);
        /* A command that did not get its claim has changed nothing. */
        answer.outcome = sim_starts(answer.error, "cannot claim the name") ? SIM_REFUSED : answer.outcome;
        ph_admin_disconnect(&client);
    }
    ph_spool_fini(&spool);
    if (answer.outcome == SIM_DONE && !sim_history.is_auditing) {
        sim_report("operation\t%s", request.operation);
    }
    if (sim_is_shown(SIM_SHOW_WIRE)) {
        sim_show(SIM_SHOW_WIRE, "%c:admin %s => %s %s", 'a' + server, command, json_dumps(answer.items, 0),
                 answer.result != NULL ? json_dumps(answer.result, 0) : answer.error);
    }
    return answer;
}

struct sim_answer sim_admin(unsigned server, const char *command, const char *content)
{
    return run(server, parse(command), command, content);
}

struct sim_answer sim_admin_request(unsigned server, const char *operation, json_t *arguments)
{
    return run(server, (struct ph_admin_request){.operation = operation, .arguments = arguments}, operation,
               NULL);
}

struct sim_answer sim_admin_event(struct sim_event *event, const char *content)
{
    const struct sim_answer answer = sim_admin(event->server, event->text, content);
    (void)sim_end(event, answer.outcome, answer.error);
    return answer;
}

const char *sim_name_in(const json_t *item, const char *key)
{
    const char *address = ph_json_text_or_empty(item, key);
    const char *domain = strstr(address, "@" SIM_DOMAIN);
    return domain != NULL ? sim_printf("%.*s", (int)(domain - address), address) : address;
}
