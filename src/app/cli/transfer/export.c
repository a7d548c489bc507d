/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse export`: asks the store for messages, some at a time, and writes them down here, with the rights of
 * whoever runs it.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "admin/account/account_export.h"
#include "app/cli/output/output.h"
#include "app/cli/output/progress.h"
#include "app/cli/transfer/export.h"
#include "app/cli/transfer/old_store.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/storage/channel.h"
#include "base/json.h"
#include "base/plural.h"

struct export
{
    const struct ph_cli_call *call;
    const char *user;
    json_t *result; /* what became of each mailbox */
    json_t *problems;
    struct ph_progress progress;
    bool has_progress;
};

static void warn(void *ctx, const char *where, const char *text)
{
    struct export *export = ctx;
    ph_progress_clear(&export->progress);
    ph_terminal_printf(stderr, "posthouse: %s: %s: %s\n", export->user, where, text);
}

static void say_problem(void *ctx, const char *where, const char *text)
{
    struct export *export = ctx;
    warn(export, where, text);
    json_array_append_new(export->problems, json_pack("{s:o, s:o}", "where", ph_json_cstring(where), "text",
                                                      ph_json_cstring(text)));
}

static void went_on(void *ctx, const struct ph_account_export_counts *so_far)
{
    struct export *export = ctx;
    if (!export->has_progress) {
        export->has_progress = true;
        ph_progress_begin(&export->progress, stderr, isatty(STDERR_FILENO) != 0, export->user,
                          so_far->expected);
    }
    ph_progress_update(&export->progress, so_far->messages, so_far->octets);
}

static void mailbox_done(void *ctx, const char *name, uint64_t messages, uint64_t octets)
{
    struct export *export = ctx;
    json_array_append_new(export->result, json_pack("{s:s, s:I, s:I}", "mailbox", name, "messages",
                                                    (json_int_t)messages, "bytes", (json_int_t)octets));
    if (!ph_cli_has(export->call, PH_CLI_JSON)) {
        ph_progress_clear(&export->progress);
        ph_terminal_printf(stdout, "%s %s: %s, %" PRIu64 " bytes\n", export->user, name,
                           PH_PLURAL(messages, "message"), octets);
    }
}

static int ask(void *ctx, const char *operation, json_t *arguments, struct ph_spool *content,
               const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    return ph_channel_ask(ctx, operation, arguments, content, sink, out_result, err);
}

static int run(struct export *export, struct ph_channel *channel, enum ph_export_format format,
               struct ph_error *err)
{
    const struct ph_account_export_options options = {
        .user = export->user,
        .mailbox = export->call->values[PH_CLI_MAILBOX],
        .format = format,
        .path = export->call->words[1],
        .ask = ask,
        .ask_ctx = channel,
        .ctx = export,
        .went_on = went_on,
        .mailbox_done = mailbox_done,
        .problem = say_problem,
        .warning = warn,
    };
    struct ph_account_export_counts counts;
    int result = ph_account_export(&options, &counts, err);
    if (export->has_progress) {
        ph_progress_end(&export->progress, counts.messages, counts.octets);
    }
    return result;
}

static int find_format(const struct ph_cli_call *call, enum ph_export_format *out_format,
                       struct ph_error *err)
{
    const char *format = call->values[PH_CLI_FORMAT];
    bool is_mbox = format != NULL && strcmp(format, "mbox") == 0;
    *out_format = is_mbox ? PH_EXPORT_MBOX : PH_EXPORT_MAILDIR;
    return format == NULL || is_mbox || strcmp(format, "maildir") == 0
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "--format: expected maildir or mbox, found \"%.60s\"", format);
}

int ph_cli_export(const struct ph_cli_call *call)
{
    enum ph_export_format format;
    struct ph_error err = {0};
    bool is_remote =
        ph_cli_has(call, PH_CLI_MAP) || (call->word_count == 2 && ph_remote_url_is(call->words[1]));
    if (call->word_count != (ph_cli_has(call, PH_CLI_MAP) ? 0 : 2)) {
        (void)ph_fail(&err, PH_EINVALID, "export: expected either USER and PATH, or --map FILE");
    } else if (!is_remote && ph_cli_has(call, PH_CLI_DRY_RUN)) {
        (void)ph_fail(&err, PH_EINVALID, "--dry-run applies only to an export to an IMAP server");
    }
    if (err.code != PH_OK || find_format(call, &format, &err) != PH_OK) {
        (void)ph_cli_report(call, &err);
        return EX_USAGE;
    }
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    if (is_remote) {
        code = ph_cli_export_remote(call, config);
        ph_config_free(&config);
        return code;
    }
    struct export export = {.call = call, .user = call->words[0]};
    export.result = json_array();
    export.problems = json_array();
    struct ph_site_reader store;
    int result = ph_site_reader_open(&store, config, &err);
    if (result == PH_OK) {
        result = run(&export, store.channel, format, &err);
    }
    if (result == PH_OK && ph_cli_has(call, PH_CLI_JSON)) {
        json_t *answer = json_pack("{s:s, s:s, s:O, s:O}", "user", export.user, "path", call->words[1],
                                   "mailboxes", export.result, "problems", export.problems);
        ph_output_json(answer);
        json_decref(answer);
    }
    code = result == PH_OK
               ? json_array_size(export.problems) > 0 || store.old.has_bad_blocks ? EX_DATAERR : EX_OK
               : ph_cli_report(call, &err);
    ph_site_reader_close(&store);
    json_decref(export.result);
    json_decref(export.problems);
    ph_config_free(&config);
    return code;
}
