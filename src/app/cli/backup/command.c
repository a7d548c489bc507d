/* SPDX-License-Identifier: Apache-2.0 */
/* `backup` and `restore`. Verifying and restoring need no store and no server, because those may be lost. */
#include "app/cli/backup/backup.h"
#include "app/storage/ask.h"

#include <stdlib.h>
#include <sysexits.h>

#include "admin/client.h"
#include "admin/core/time_range.h"
#include "app/cli/backup/copy.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/storage/layers.h"
#include "base/json.h"
#include "base/local.h"
#include "base/plural.h"

static int refuse(const struct ph_cli_call *call, const char *text)
{
    struct ph_error usage = {0};
    (void)ph_fail(&usage, PH_EINVALID, "%s: %s", call->command->name, text);
    (void)ph_cli_report(call, &usage);
    return EX_USAGE;
}

int ph_cli_backup_generation(const struct ph_cli_call *call, char out_generation[PH_BACKUP_NAME_BYTES],
                             struct ph_error *err)
{
    if (ph_cli_has(call, PH_CLI_GENERATION)) {
        snprintf(out_generation, PH_BACKUP_NAME_BYTES, "%s", call->values[PH_CLI_GENERATION]);
        return PH_OK;
    }
    uint64_t before_us = UINT64_MAX;
    const char *at = call->values[PH_CLI_AT];
    const int result =
        at == NULL ? PH_OK : ph_time_parse("--at", at, &ph_clock_system, false, &before_us, err);
    ph_cli_backup_warn_of_future(call->words[0]);
    return result == PH_OK ? ph_backup_choose(call->words[0], before_us, out_generation, err) : result;
}

unsigned ph_cli_backup_keep(const struct ph_cli_call *call)
{
    const char *text = call->values[PH_CLI_KEEP];
    uint64_t keep = 0;
    return text != NULL && ph_bytes_to_u64(ph_bytes_str(text), &keep) && keep <= PH_BACKUP_KEEP_MAX
               ? (unsigned)keep
               : 0;
}

/* ---- Verifying ---- */

struct report {
    const struct ph_cli_call *call;
    json_t *wrong;
};

static void wrong(const char *generation, const char *path, const char *text, void *ctx)
{
    const struct report *report = ctx;
    json_array_append_new(report->wrong, json_pack("{s:s, s:o, s:o}", "generation", generation, "path",
                                                   ph_json_cstring(path), "text", ph_json_cstring(text)));
    if (!ph_cli_has(report->call, PH_CLI_JSON)) {
        ph_terminal_put(stdout, ph_bytes_str(generation));
        putchar('\t');
        ph_terminal_put(stdout, ph_bytes_str(path));
        putchar('\t');
        ph_terminal_printf(stdout, "%s\n", text);
    }
}

/* Reports the result to the site's server, if one runs. It does not open the store, which may be damaged or lost. DAMAGE NULL: none. */
static void report_to_server(const struct ph_cli_call *call, const char *damage)
{
    const struct ph_config_source source = {.path = ph_cli_config_path(call),
                                            .overrides = call->overrides,
                                            .override_count = call->override_count};
    PH_LOCAL(ph_config_free) struct ph_config *config = NULL;
    PH_LOCAL_BUF(problems, PH_CONFIG_PROBLEMS_MAX);
    json_auto_t *given = json_object();
    struct ph_error err = {0};
    if (ph_config_load(&source, &config, &problems, &err) != PH_OK ||
        ph_cli_put_arguments(call, config, given, &err) != PH_OK) {
        return;
    }
    PH_LOCAL_HEAP char *socket_path = ph_layers_path(config, "admin.sock");
    PH_LOCAL(ph_admin_disconnect) struct ph_admin_client *client = NULL;
    json_auto_t *arguments = json_pack("{s:O, s:b, s:s*}", "directory", json_object_get(given, "directory"),
                                       "verified", true, "damage", damage);
    json_auto_t *answer = NULL;
    const struct ph_admin_request request = {.operation = "backup record", .arguments = arguments};
    if (ph_admin_connect(socket_path, &client, &err) == PH_OK &&
        ph_admin_ask(client, &request, &(struct ph_admin_sink){0}, &answer, &err) != PH_OK &&
        damage != NULL) {
        ph_terminal_printf(stderr, "posthouse: warning: the damage was not recorded in the store: %s\n",
                           err.text);
    }
}

static int verify(const struct ph_cli_call *call)
{
    struct report report = {.call = call, .wrong = json_array()};
    struct ph_backup_counts counts;
    struct ph_error err = {0};
    int result =
        ph_backup_verify(call->words[0], call->values[PH_CLI_GENERATION], wrong, &report, &counts, &err);
    int code = EX_OK;
    if (result != PH_OK) {
        code = ph_cli_report(call, &err);
    } else {
        json_t *more = json_pack("{s:O, s:I}", "wrong", report.wrong, "records", (json_int_t)counts.records);
        ph_cli_backup_print_counts(call, &counts, more);
        if (!ph_cli_has(call, PH_CLI_JSON)) {
            printf("checked the SHA-256 of each file, and the checksums of %s of mail\n",
                   PH_PLURAL(counts.records, "record"));
        }
        json_decref(more);
        code = json_array_size(report.wrong) > 0 || counts.missing > 0 ? EX_DATAERR : EX_OK;
    }
    if (code == EX_DATAERR && result == PH_OK) {
        const char *path = ph_json_text(json_array_get(report.wrong, 0), "path");
        report_to_server(call, path != NULL ? path : "a segment is missing");
    } else if (code == EX_OK && !ph_cli_has(call, PH_CLI_GENERATION)) {
        report_to_server(call, NULL);
    }
    json_decref(report.wrong);
    return code;
}

/* ---- Making and pruning ---- */

static int prune(const struct ph_cli_call *call)
{
    uint64_t removed = 0;
    struct ph_error err = {0};
    int result = ph_become_owner(call->words[0], &err);
    result =
        result == PH_OK ? ph_backup_prune(call->words[0], ph_cli_backup_keep(call), &removed, &err) : result;
    if (result != PH_OK) {
        return ph_cli_report(call, &err);
    }
    json_t *answer = json_pack("{s:I}", "removed", (json_int_t)removed);
    ph_cli_backup_print(call, answer);
    json_decref(answer);
    return EX_OK;
}

static int make(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code == EX_OK) {
        code = ph_cli_backup_needs_copy(call, config) ? ph_cli_backup_copy(call, config)
                                                      : ph_cli_backup_make(call, config);
    }
    ph_config_free(&config);
    return code;
}

int ph_cli_backup(const struct ph_cli_call *call)
{
    const bool has_keep = ph_cli_has(call, PH_CLI_KEEP);
    if (has_keep && ph_cli_backup_keep(call) == 0) {
        return refuse(call, "--keep needs a number from 1 to 100000");
    }
    if (ph_cli_has(call, PH_CLI_PRUNE) && !has_keep) {
        return refuse(call, "--prune needs --keep");
    }
    if (ph_cli_has(call, PH_CLI_VERIFY) + ph_cli_has(call, PH_CLI_LIST) + has_keep > 1) {
        return refuse(call, "use only one of --keep, --list and --verify");
    }
    if ((call->name_count > 0 || ph_cli_has(call, PH_CLI_FULL)) &&
        (ph_cli_has(call, PH_CLI_VERIFY) || ph_cli_has(call, PH_CLI_LIST) ||
         ph_cli_has(call, PH_CLI_PRUNE))) {
        return refuse(call, "--domain, --user and --full cannot be used with --list, --prune or --verify");
    }
    if (ph_cli_has(call, PH_CLI_ENCRYPTION_KEY) && call->name_count == 0) {
        return refuse(call, "--encryption-key needs --domain or --user");
    }
    if (ph_cli_has(call, PH_CLI_LIST)) {
        return ph_cli_backup_list(call);
    }
    if (ph_cli_has(call, PH_CLI_PRUNE)) {
        return prune(call);
    }
    return ph_cli_has(call, PH_CLI_VERIFY) ? verify(call) : make(call);
}

/* ---- Restoring ---- */

int ph_cli_restore(const struct ph_cli_call *call)
{
    if (ph_cli_has(call, PH_CLI_AT) && ph_cli_has(call, PH_CLI_GENERATION)) {
        return refuse(call, "--at cannot be used with --generation");
    }
    if (!ph_cli_has(call, PH_CLI_USER) &&
        (ph_cli_has(call, PH_CLI_MAILBOX) || ph_cli_has(call, PH_CLI_INTO))) {
        return refuse(call, "--into and --mailbox need --user");
    }
    const bool keeps = ph_cli_has(call, PH_CLI_KEEP_REVOCATIONS);
    const bool drops = ph_cli_has(call, PH_CLI_NO_KEEP_REVOCATIONS);
    const bool keeps_mail = ph_cli_has(call, PH_CLI_KEEP_NEWER_MAIL);
    const bool is_rollback = ph_cli_has(call, PH_CLI_ROLLBACK);
    if (keeps && drops) {
        return refuse(call, "--keep-revocations cannot be used with --no-keep-revocations");
    }
    if (is_rollback && (keeps || keeps_mail)) {
        return refuse(call, "--rollback cannot be used with --keep-revocations or --keep-newer-mail");
    }
    if (call->name_count > 0 && (keeps || drops || keeps_mail || is_rollback)) {
        return refuse(
            call,
            "--rollback and the options to keep revocations or newer mail cannot be used with --user or --domain");
    }
    if (call->name_count != 1) {
        return call->name_count == 0 ? ph_cli_restore_whole(call)
                                     : refuse(call, "restore takes one --user or one --domain");
    }
    if (ph_cli_has(call, PH_CLI_TO)) {
        return refuse(call, "--to cannot be used with --user or --domain");
    }
    return ph_cli_restore_live(call);
}
