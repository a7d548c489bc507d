/* SPDX-License-Identifier: Apache-2.0 */
/* `backup` and `restore`. Verifying and restoring need no store and no server, because those may be lost. */
#include "app/cli/backup/backup.h"
#include "app/storage/ask.h"

#include <stdlib.h>
#include <sysexits.h>

#include "admin/core/time_range.h"
#include "app/cli/backup/copy.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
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
    json_array_append_new(report->wrong,
                          json_pack("{s:s, s:s, s:s}", "generation", generation, "path", path, "text", text));
    if (!ph_cli_has(report->call, PH_CLI_JSON)) {
        ph_terminal_put(stdout, ph_bytes_str(generation));
        putchar('\t');
        ph_terminal_put(stdout, ph_bytes_str(path));
        putchar('\t');
        ph_terminal_printf(stdout, "%s\n", text);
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
    if (keeps && drops) {
        return refuse(call, "--keep-revocations cannot be used with --no-keep-revocations");
    }
    if (call->name_count > 0 && (keeps || drops || ph_cli_has(call, PH_CLI_KEEP_NEWER_MAIL))) {
        return refuse(call,
                      "the options to keep revocations or newer mail cannot be used with --user or --domain");
    }
    if (call->name_count != 1) {
        return call->name_count == 0 ? ph_cli_restore_whole(call)
                                     : refuse(call, "restore takes one --user or one --domain");
    }
    if (ph_cli_has(call, PH_CLI_TO) || ph_cli_has(call, PH_CLI_ACCEPT_INCOMPLETE)) {
        return refuse(call, "--to and --accept-incomplete cannot be used with --user or --domain");
    }
    return ph_cli_restore_live(call);
}
