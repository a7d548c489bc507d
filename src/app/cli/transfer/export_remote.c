/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse export` to an account at another IMAP server: asks the store what there is, and then for the messages that the
 * other server has not.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "admin/account/account_export.h"
#include "app/cli/output/output.h"
#include "app/cli/output/progress.h"
#include "app/cli/transfer/export.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/storage/channel.h"
#include "base/mem.h"
#include "base/text/spelling.h"
#include "migrate/export_remote.h"

enum { PASSWORD_MAX = 4096, ONLY_MAX = 256 };

/* One run of the command. */
struct run {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    struct ph_channel *channel;
    const char *spool_directory;
    struct ph_buf password;
    json_t *accounts;
    int worst;
};

/* One account of it. */
struct export
{
    struct run *run;
    const char *user;
    struct ph_remote_export *remote;
    json_t *mailboxes; /* those to export, as the store names them */
    json_t *result;
    json_t *problems;
    struct ph_progress progress;
    const char *mailbox;     /* with the store's separator */
    const char *stored_name; /* of the same mailbox */
    uint64_t *missing;       /* UIDs, ascending */
    size_t missing_count;
    size_t missing_capacity;
    uint64_t heads; /* of the mailbox */
    bool is_in_message;
    uint64_t expected;
    uint64_t done;
    uint64_t octets;
};

static bool is_dry(const struct export *export)
{
    return ph_cli_has(export->run->call, PH_CLI_DRY_RUN);
}

static void say_problem(void *ctx, const char *where, const char *text)
{
    struct export *export = ctx;
    ph_progress_clear(&export->progress);
    ph_terminal_printf(stderr, "posthouse: %s: %s: %s: %s\n", export->user, export->mailbox, where, text);
    json_array_append_new(export->problems, json_pack("{s:s, s:o, s:o}", "mailbox", export->mailbox, "where",
                                                      ph_cli_text(where), "text", ph_cli_text(text)));
}

static int ask(struct export *export, const char *operation, json_t *arguments,
               const struct ph_admin_sink *sink, json_t **out_answer, struct ph_error *err)
{
    int code = ph_channel_ask(export->run->channel, operation, arguments, NULL, sink, out_answer, err);
    return code;
}

/* ---- Answers of the store ---- */

static int take_mailbox(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    struct export *export = ctx;
    const char *wanted = export->run->call->values[PH_CLI_MAILBOX];
    const char *name = ph_account_export_shown_name(item);
    if (wanted == NULL || (name != NULL && ph_unicode_eq(ph_bytes_str(name), ph_bytes_str(wanted)))) {
        json_array_append(export->mailboxes, item);
        export->expected += (uint64_t)json_integer_value(json_object_get(item, "messages"));
    }
    return PH_OK;
}

static void keep_missing(void *ctx, uint64_t uid)
{
    struct export *export = ctx;
    if (export->missing_count == export->missing_capacity) {
        export->missing_capacity = export->missing_capacity == 0 ? 64 : export->missing_capacity * 2;
        export->missing = ph_realloc(export->missing, export->missing_capacity * sizeof export->missing[0]);
    }
    export->missing[export->missing_count++] = uid;
}

static int take_head(void *ctx, json_t *item, struct ph_error *err)
{
    struct export *export = ctx;
    struct ph_export_message message;
    const char *error = json_string_value(json_object_get(item, "error"));
    if (error != NULL) {
        say_problem(export, "a message", error);
        return PH_OK;
    }
    int result = ph_account_export_message(item, &message, err);
    if (result == PH_OK) {
        const json_t *id = json_object_get(item, "message_id");
        ph_remote_export_head(export->remote, &message,
                              ph_bytes_of(json_string_value(id), json_string_length(id)));
        export->heads++;
    }
    return result;
}

static int end_message(struct export *export, bool is_whole, struct ph_error *err)
{
    bool is_in_message = export->is_in_message;
    export->is_in_message = false;
    export->done += is_in_message ? 1 : 0;
    ph_progress_update(&export->progress, export->done, export->octets);
    return is_in_message ? ph_remote_export_message_end(export->remote, is_whole, err) : PH_OK;
}

static int take_message(void *ctx, json_t *item, struct ph_error *err)
{
    struct export *export = ctx;
    const char *error = json_string_value(json_object_get(item, "error"));
    if (json_is_true(json_object_get(item, "is_taken_back"))) {
        return end_message(export, false, err);
    }
    int result = end_message(export, true, err);
    struct ph_export_message message;
    if (result != PH_OK || error != NULL) {
        if (error != NULL) {
            say_problem(export, "a message", error);
        }
        return result;
    }
    result = ph_account_export_message(item, &message, err);
    if (result == PH_OK) {
        result = ph_remote_export_message(export->remote, &message, err);
    }
    export->is_in_message = result == PH_OK;
    return result;
}

static int take_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    struct export *export = ctx;
    export->octets += is_dry(export) ? 0 : octets.len;
    return export->is_in_message ? ph_remote_export_octets(export->remote, octets, err)
                                 : ph_fail(err, PH_EBUG, "received message content outside a message");
}

/* ---- One mailbox ---- */

/* One answer's worth of messages, from behind *AFTER; ONLY: NULL, or their UIDs. *OUT_MORE: there are more. */
static int ask_messages(struct export *export, int64_t *after, json_t *only, const struct ph_admin_sink *sink,
                        bool *out_more, struct ph_error *err)
{
    json_t *answer = NULL;
    json_t *arguments = json_pack("{s:s, s:s, s:I, s:b}", "user", export->user, "mailbox",
                                  export->stored_name, "after", (json_int_t)*after, "heads", only == NULL);
    if (only != NULL) {
        json_object_set_new(arguments, "only", only);
    }
    int result = ask(export, "export messages", arguments, sink, &answer, err);
    int64_t last = json_integer_value(json_object_get(answer, "last"));
    *out_more = json_is_true(json_object_get(answer, "more")) && last > *after;
    *after = last > *after ? last : *after;
    json_decref(answer);
    return result;
}

static int compare(struct export *export, struct ph_error *err)
{
    const struct ph_admin_sink sink = {export, take_head, NULL};
    int64_t after = 0;
    bool has_more = true;
    int result = PH_OK;
    while (result == PH_OK && has_more) {
        result = ask_messages(export, &after, NULL, &sink, &has_more, err);
    }
    result = result == PH_OK ? ph_remote_export_compare(export->remote, keep_missing, err) : result;
    export->done += export->heads - export->missing_count;
    ph_progress_update(&export->progress, export->done, export->octets);
    return result;
}

static int bring(struct export *export, struct ph_error *err)
{
    const struct ph_admin_sink sink = {export, take_message, take_octets};
    int result = PH_OK;
    size_t at = 0;
    while (result == PH_OK && at < export->missing_count) {
        json_t *only = json_array();
        for (size_t i = at; i < export->missing_count && i < at + ONLY_MAX; i++) {
            json_array_append_new(only, json_integer((json_int_t) export->missing[i]));
        }
        int64_t after = (int64_t) export->missing[at] - 1;
        bool has_more = false;
        result = ask_messages(export, &after, only, &sink, &has_more, err);
        if (result == PH_OK) {
            result = end_message(export, true, err);
        }
        size_t before = at;
        while (at < export->missing_count && export->missing[at] <= (uint64_t)after) {
            at++;
        }
        at += at == before ? 1 : 0; /* it is gone */
    }
    return result;
}

static void say_counts(struct export *export, const struct ph_remote_export_counts *counts)
{
    uint64_t brought = counts->brought;
    json_array_append_new(export->result,
                          json_pack("{s:s, s:I, s:I, s:I, s:I}", "mailbox", export->mailbox, "exported",
                                    (json_int_t)brought, "present", (json_int_t)counts->present, "flagged",
                                    (json_int_t)counts->flagged, "failed", (json_int_t)counts->failed));
    if (!ph_cli_has(export->run->call, PH_CLI_JSON)) {
        ph_progress_clear(&export->progress);
        ph_terminal_printf(stdout, "%s %s: %" PRIu64 " %s, %" PRIu64 " already present", export->user,
                           export->mailbox, brought, is_dry(export) ? "to export" : "exported",
                           counts->present);
        if (counts->flagged > 0) {
            printf(", %" PRIu64 " of them with updated flags", counts->flagged);
        }
        if (counts->failed > 0) {
            printf(", %" PRIu64 " failed", counts->failed);
        }
        putchar('\n');
    }
}

static int export_mailbox(struct export *export, const json_t *mailbox, struct ph_error *err)
{
    export->mailbox = ph_account_export_shown_name(mailbox);
    export->stored_name = json_string_value(json_object_get(mailbox, "name"));
    export->missing_count = 0;
    export->heads = 0;
    struct ph_error trouble = {0};
    int result = ph_remote_export_mailbox(export->remote, ph_bytes_str(export->stored_name),
                                          json_is_true(json_object_get(mailbox, "subscribed")), &trouble);
    if (result == PH_EINVALID) {
        say_problem(export, "the mailbox", trouble.text);
        return PH_OK;
    }
    if (result != PH_OK) {
        *err = trouble;
        return result;
    }
    struct ph_remote_export_counts counts = {0};
    result = compare(export, err);
    if (result == PH_OK) {
        result = bring(export, err);
    }
    if (result == PH_OK) {
        result = ph_remote_export_mailbox_end(export->remote, &counts, err);
        say_counts(export, &counts);
    }
    return result;
}

/* ---- One account ---- */

static int list_mailboxes(struct export *export, struct ph_error *err)
{
    const struct ph_admin_sink sink = {export, take_mailbox, NULL};
    json_t *answer = NULL;
    json_t *arguments = json_pack("{s:s}", "user", export->user);
    if (arguments == NULL) {
        return ph_fail(err, PH_EINVALID, "the user name is not valid UTF-8");
    }
    int result = ask(export, "export mailboxes", arguments, &sink, &answer, err);
    json_decref(answer);
    if (result == PH_OK && json_array_size(export->mailboxes) == 0) {
        result = ph_fail(err, PH_ENOTFOUND, "no mailbox %.60s for user %.120s",
                         export->run->call->values[PH_CLI_MAILBOX], export->user);
    }
    return result;
}

static int export_all(struct export *export, const struct ph_cli_account *whose, struct ph_error *err)
{
    struct run *run = export->run;
    struct ph_cli_remote remote;
    int result = ph_cli_remote_fill(run->call, whose, &run->password, &remote, err);
    if (result == PH_OK) {
        const struct ph_remote_export_options options = {
            .remote = &remote.options,
            .spool_directory = run->spool_directory,
            .message_max_bytes = run->config->root->limits.message_bytes,
            .is_dry = is_dry(export),
            .problem = say_problem,
            .ctx = export,
        };
        result = ph_remote_export_begin(&options, &export->remote, err);
    }
    if (result != PH_OK) {
        return result;
    }
    ph_progress_begin(&export->progress, stderr, isatty(STDERR_FILENO) != 0, export->user, export->expected);
    size_t index = 0;
    const json_t *mailbox = NULL;
    json_array_foreach(export->mailboxes, index, mailbox)
    {
        if (result == PH_OK) {
            result = export_mailbox(export, mailbox, err);
        }
    }
    ph_progress_end(&export->progress, export->done, export->octets);
    ph_remote_export_end(&export->remote);
    return result;
}

static int export_account(void *ctx, const struct ph_cli_account *whose)
{
    struct run *run = ctx;
    struct ph_error err = {0};
    struct export export = {.run = run, .user = whose->user, .mailbox = "INBOX"};
    export.mailboxes = json_array();
    export.result = json_array();
    export.problems = json_array();
    int result = ph_remote_url_is(whose->path)
                     ? list_mailboxes(&export, &err)
                     : ph_fail(&err, PH_EINVALID, "expected the URL of an IMAP account, found a path");
    /* Where the store does not answer, it does not for the others either. */
    int store_trouble = result == PH_EUNAVAILABLE ? result : PH_OK;
    if (result == PH_OK) {
        result = export_all(&export, whose, &err);
    }
    json_t *account =
        json_pack("{s:o, s:o, s:o, s:o}", "user", ph_cli_text(whose->user), "path", ph_cli_text(whose->path),
                  "mailboxes", export.result, "problems", export.problems);
    if (result != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: %s: %s\n", whose->user, err.text);
        json_object_set_new(
            account, "error",
            json_pack("{s:s, s:o}", "class", ph_error_name(result), "text", ph_cli_text(err.text)));
    } else if (json_array_size(export.problems) > 0) {
        result = PH_EINVALID;
    }
    json_array_append_new(run->accounts, account);
    run->worst = run->worst == PH_OK ? result : run->worst;
    json_decref(export.mailboxes);
    free(export.missing);
    return store_trouble;
}

int ph_cli_export_remote(const struct ph_cli_call *call, const struct ph_config *config)
{
    const char *temporary = getenv("TMPDIR");
    struct run run = {
        .call = call, .config = config, .spool_directory = temporary == NULL ? "/tmp" : temporary};
    struct ph_error err = {0};
    run.accounts = json_array();
    run.password = PH_BUF(PASSWORD_MAX);
    (void)ph_buf_reserve(&run.password, PASSWORD_MAX);
    if (ph_channel_open(config, &run.channel, &err) == PH_OK) {
        if (ph_cli_has(call, PH_CLI_MAP)) {
            int worst = ph_cli_map_each(call, export_account, &run, &err);
            run.worst = run.worst == PH_OK ? worst : run.worst;
        } else {
            const struct ph_cli_account one = {.user = call->words[0], .path = call->words[1]};
            (void)export_account(&run, &one); /* it said what went wrong */
        }
    }
    int code = err.code != PH_OK ? ph_cli_report(call, &err) : ph_cli_exit_code(run.worst);
    if (err.code == PH_OK && ph_cli_has(call, PH_CLI_JSON)) {
        json_t *result = json_pack("{s:O}", "accounts", run.accounts);
        ph_output_json(result);
        json_decref(result);
    }
    ph_buf_wipe(&run.password);
    ph_channel_close(&run.channel);
    json_decref(run.accounts);
    return code;
}
