/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `task submit`, `show`, `await` and `cancel`: one task each, as the operation of the same name answers it.
 *
 * To await one is to ask again and again, each time for a second: so what it says of its progress comes at once, and
 * the server keeps nobody's place.
 */
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/cli/cli.h"
#include "app/cli/output/output.h"
#include "app/cli/output/preview.h"
#include "app/cli/output/progress.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/storage/channel.h"
#include "base/json.h"

static const json_t *information_of(const json_t *task)
{
    return json_object_get(task, "additionalInformation");
}

static bool has_ended(const json_t *task)
{
    static const char *const ends[] = {"completed", "canceled", "failed"};
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        if (strcmp(ph_json_text_or_empty(task, "status"), ends[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- What is printed ---- */

/* "1200 of 9000, 400/s, 0:19 left" */
static void print_progress(FILE *out, const json_t *progress)
{
    const json_t *of = json_object_get(progress, "of");
    const json_t *left = json_object_get(progress, "secondsLeft");
    fprintf(out, "%lld", (long long)json_integer_value(json_object_get(progress, "done")));
    if (json_is_integer(of)) {
        fprintf(out, " of %lld", (long long)json_integer_value(of));
    }
    fprintf(out, ", %lld/s", (long long)json_integer_value(json_object_get(progress, "rate")));
    if (json_is_integer(left)) {
        char text[32];
        ph_progress_duration((uint64_t)json_integer_value(left), text, sizeof text);
        fprintf(out, ", %s left", text);
    }
}

static void print_text(const json_t *object, const char *key)
{
    if (ph_json_text_or_empty(object, key)[0] != '\0') {
        ph_terminal_printf(stdout, "%-16s%s\n", key, ph_json_text_or_empty(object, key));
    }
}

static void print_findings(const json_t *information)
{
    json_int_t count = json_integer_value(json_object_get(information, "findingCount"));
    const json_t *findings = json_object_get(information, "findings");
    size_t index = 0;
    const json_t *finding = NULL;
    json_array_foreach(findings, index, finding)
    {
        char *text = json_dumps(finding, JSON_COMPACT);
        ph_terminal_printf(stdout, "%-16s%s\n", "finding", text);
        free(text);
    }
    if ((size_t)count > json_array_size(findings)) {
        printf("%-16s%lld more; see the server log for the full list\n", "",
               (long long)count - (long long)index);
    }
}

static void print_task(const json_t *task)
{
    static const char *const keys[] = {"taskId",        "type",       "status",        "submitDate",
                                       "startedDate",   "executedOn", "cancelledFrom", "canceledDate",
                                       "completedDate", "failedDate"};
    const json_t *information = information_of(task);
    const json_t *progress = json_object_get(information, "progress");
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        print_text(task, keys[i]);
    }
    if (progress != NULL) {
        printf("%-16s", "progress");
        print_progress(stdout, progress);
        putchar('\n');
    }
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(json_object_get(information, "result"), name, value)
    {
        char *text = json_dumps(value, JSON_ENCODE_ANY);
        ph_terminal_printf(stdout, "%-16s%s\n", isatty(STDOUT_FILENO) != 0 ? ph_output_label(name) : name,
                           text);
        free(text);
    }
    print_findings(information);
    print_text(json_object_get(information, "error"), "text");
}

static int exit_code(const json_t *task)
{
    const json_t *information = information_of(task);
    const json_t *result = json_object_get(information, "result");
    if (strcmp(ph_json_text_or_empty(task, "status"), "canceled") == 0) {
        return EX_TEMPFAIL;
    }
    if (strcmp(ph_json_text_or_empty(task, "status"), "failed") == 0) {
        const json_t *error = json_object_get(information, "error");
        return ph_cli_exit_code(ph_error_class_of_name(ph_json_text_or_empty(error, "class")));
    }
    return json_integer_value(json_object_get(result, "found")) ==
                   json_integer_value(json_object_get(result, "repaired"))
               ? EX_OK
               : EX_DATAERR;
}

/* ---- What is asked ---- */

static json_t *arguments_of(const struct ph_cli_call *call, const struct ph_config *config,
                            struct ph_error *err)
{
    if (strcmp(call->command->name, "task submit") != 0) {
        return json_pack("{s:s}", "task", call->words[0]);
    }
    struct ph_cli_call inner;
    json_t *arguments = json_object();
    int result = ph_cli_inner(call, &inner, err);
    if (result == PH_OK) {
        result = ph_preview_confirm(&inner, config, err);
    }
    if (result == PH_OK) {
        result = ph_cli_put_arguments(&inner, config, arguments, err);
    }
    if (result != PH_OK) {
        json_decref(arguments);
        return NULL;
    }
    return json_pack("{s:s, s:o}", "operation", inner.command->name, "arguments", arguments);
}

static void show_progress(const json_t *task)
{
    const json_t *progress = json_object_get(information_of(task), "progress");
    if (isatty(STDERR_FILENO) == 0) {
        return;
    }
    ph_terminal_clear_line();
    fprintf(stderr, "%s: ", ph_json_text_or_empty(task, "type"));
    if (progress == NULL) {
        fputs(ph_json_text_or_empty(task, "status"), stderr);
    } else {
        print_progress(stderr, progress);
    }
    if (has_ended(task)) {
        fputc('\n', stderr);
    }
    fflush(stderr);
}

static int await(struct ph_channel *channel, const struct ph_cli_call *call, json_t **out_task,
                 struct ph_error *err)
{
    for (;;) {
        json_t *arguments = json_pack("{s:s, s:s}", "task", call->words[0], "timeout", "1");
        int result = ph_channel_ask(channel, "task await", arguments, NULL, NULL, out_task, err);
        if (result != PH_OK) {
            return result;
        }
        show_progress(*out_task);
        if (has_ended(*out_task)) {
            return PH_OK;
        }
        json_decref(*out_task);
        *out_task = NULL;
    }
}

static int ask(const struct ph_cli_call *call, const struct ph_config *config, json_t **out_task,
               struct ph_error *err)
{
    json_t *arguments = arguments_of(call, config, err);
    struct ph_channel *channel = NULL;
    int result = arguments == NULL ? err->code : ph_channel_open(config, &channel, err);
    if (result != PH_OK) {
        json_decref(arguments);
        return result;
    }
    if (strcmp(call->command->name, "task await") == 0) {
        json_decref(arguments);
        result = await(channel, call, out_task, err);
    } else {
        result = ph_channel_ask(channel, call->command->name, arguments, NULL, NULL, out_task, err);
    }
    ph_channel_close(&channel);
    return result;
}

int ph_cli_task(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    struct ph_error err = {0};
    json_t *task = NULL;
    int result = ask(call, config, &task, &err);
    if (result != PH_OK) {
        code = ph_cli_report(call, &err);
    } else if (ph_cli_has(call, PH_CLI_JSON)) {
        ph_output_json(task);
    } else if (strcmp(call->command->name, "task submit") == 0) {
        printf("%s\n", ph_json_text_or_empty(task, "taskId"));
    } else {
        print_task(task);
    }
    if (result == PH_OK && strcmp(call->command->name, "task await") == 0) {
        code = exit_code(task);
    }
    json_decref(task);
    ph_config_free(&config);
    return code;
}
