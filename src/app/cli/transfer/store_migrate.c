/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse store migrate`: opens the target in this process, and reads the source through its server if one is running. */
#include <inttypes.h>
#include <sys/stat.h>
#include <sysexits.h>

#include "admin/recovery/copy_release.h"
#include "app/cli/output/output.h"
#include "app/cli/transfer/james_census.h"
#include "app/cli/transfer/pass.h"
#include "app/command/check_config.h"
#include "app/storage/layers.h"
#include "app/storage/store_record.h"
#include "base/local.h"

struct run {
    struct ph_cli_pass pass; /* first, because it is the context of the callbacks */
    json_t *census;          /* james_census.h; NULL: none was taken */
    struct ph_config *source_config;
    struct ph_config *target_config;
};

/* ---- Output ---- */

static void print_json(const struct run *run)
{
    const struct ph_migration_counts *c = &run->pass.counts;
    json_auto_t *result = json_pack(
        "{s:b, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:O}", "complete", c->is_complete, "mailboxes",
        (json_int_t)c->mailboxes, "mailboxes_unchanged", (json_int_t)c->mailboxes_unchanged, "copied",
        (json_int_t)c->copied, "bytes", (json_int_t)c->bytes, "updated", (json_int_t)c->updated, "removed",
        (json_int_t)c->removed, "verified", (json_int_t)c->verified, "rows", (json_int_t)c->rows, "queued",
        (json_int_t)c->queued, "problems", run->pass.problems);
    if (run->census != NULL) {
        json_object_update(result, run->census);
    }
    ph_output_json(result);
}

static void print_text(const struct run *run)
{
    const struct ph_migration_counts *c = &run->pass.counts;
    printf("mailboxes: %" PRIu64 ", of which %" PRIu64 " unchanged\n", c->mailboxes, c->mailboxes_unchanged);
    printf("messages: %" PRIu64 " copied (%" PRIu64 " bytes), %" PRIu64 " updated, %" PRIu64
           " removed, %" PRIu64 " verified\n",
           c->copied, c->bytes, c->updated, c->removed, c->verified);
    printf("other rows changed: %" PRIu64 "\nqueued messages moved: %" PRIu64 "\n", c->rows, c->queued);
    json_t *compared = json_object_get(run->census, "compared");
    for (void *at = json_object_iter(compared); at != NULL; at = json_object_iter_next(compared, at)) {
        const json_t *pair = json_object_iter_value(at);
        printf("%s in James's tables: %lld, of which the target has %lld\n", json_object_iter_key(at),
               (long long)json_integer_value(json_object_get(pair, "source")),
               (long long)json_integer_value(json_object_get(pair, "target")));
    }
    if (c->is_complete && c->is_from_james) {
        puts("If Apache James was running during this pass, stop it and run this command again.");
    }
    if (c->is_complete) {
        puts(
            "The migration is complete. Start the servers of the target, and leave those of the source stopped.");
    } else if (c->running[0] != '\0') {
        printf("The source is in use by %s. For the final pass, stop it and run this command again.\n",
               c->running);
    } else {
        puts("The migration is not complete. Correct the problems and run this command again, or add "
             "--accept-incomplete.");
    }
}

/* ---- The two stores ---- */

static bool is_same_directory(const struct ph_config_root *one, const struct ph_config_root *other)
{
    struct stat a;
    struct stat b;
    return one->store.engine == PH_CONFIG_ENGINE_SQLITE && other->store.engine == PH_CONFIG_ENGINE_SQLITE &&
           stat(one->data_dir, &a) == 0 && stat(other->data_dir, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

static int open_target(struct run *run, struct ph_error *err)
{
    struct ph_error cause = {0};
    if (is_same_directory(run->source_config->root, run->target_config->root)) {
        return ph_fail(err, PH_ECONFLICT, "the target is the source: both have data_dir %.160s",
                       run->target_config->root->data_dir);
    }
    const int result = ph_channel_open_store(run->target_config, &run->pass.target, &cause);
    if (result != PH_OK) {
        return ph_fail(err, result, "cannot open the target: %.220s", cause.text);
    }
    return ph_cli_pass_lock_target(&run->pass, err);
}

/* ERR says why the source is of no use. It stays the error unless the target has an unfinished migration. */
static int accept_without_source(struct run *run, int result, struct ph_error *err)
{
    struct ph_error cause = {0};
    ph_channel_enter(run->pass.target);
    const int released = ph_copy_release(ph_channel_admin(run->pass.target),
                                         &(struct ph_copy_release){.warn = ph_cli_pass_warn}, &cause);
    ph_channel_leave(run->pass.target);
    if (released != PH_OK) {
        return released == PH_ENOTFOUND
                   ? result
                   : ph_fail(err, released, "cannot release the target: %.220s", cause.text);
    }
    ph_cli_pass_report(&run->pass, "finished without the source", err->text);
    run->pass.counts.is_complete = true;
    return PH_OK;
}

static int check_james(void *ctx, struct ph_migration_counts *counts, struct ph_error *err)
{
    struct run *run = ctx;
    const size_t before = json_array_size(run->pass.problems);
    if (ph_cli_james_census(&run->pass, run->source_config, &run->census, err) != PH_OK) {
        ph_cli_pass_report(&run->pass, "cannot compare the target with James's tables", err->text);
        *err = (struct ph_error){0};
    }
    counts->problems += json_array_size(run->pass.problems) - before;
    return PH_OK;
}

static int migrate(struct run *run, struct ph_error *err)
{
    const bool accepts_incomplete = ph_cli_has(run->pass.call, PH_CLI_ACCEPT_INCOMPLETE);
    /* Without a source, only an existing target can be finished, so none is created. */
    const bool may_lack_source =
        accepts_incomplete && ph_layers_require_store(run->target_config, &(struct ph_error){0}) == PH_OK;
    PH_TRY(may_lack_source ? PH_OK : ph_layers_require_store(run->source_config, err));
    PH_TRY(open_target(run, err));
    int result = ph_channel_open(run->source_config, &run->pass.source, err);
    if (result != PH_OK) {
        return accepts_incomplete && result != PH_EBUSY ? accept_without_source(run, result, err) : result;
    }
    const struct ph_migration_options options = {
        .check_james = check_james,
        .audit_days = run->target_config->root->audit.days,
        .verifies_all = ph_cli_has(run->pass.call, PH_CLI_VERIFY),
        .accepts_incomplete = accepts_incomplete,
    };
    result = ph_cli_pass_run(&run->pass, &options, err);
    return accepts_incomplete && run->pass.counts.is_other_source ? accept_without_source(run, result, err)
                                                                  : result;
}

/* --set applies to the source only. */
static int load_target_config(struct run *run)
{
    struct ph_cli_call *call = ph_arena_copy(&run->pass.arena, run->pass.call, sizeof *call);
    call->options[PH_CLI_CONFIG] = true;
    call->values[PH_CLI_CONFIG] = call->values[PH_CLI_TO];
    call->override_count = 0;
    return ph_cli_load_config(call, &run->target_config);
}

int ph_cli_store_migrate(const struct ph_cli_call *call)
{
    struct ph_error err = {0};
    if (!ph_cli_has(call, PH_CLI_TO)) {
        (void)ph_fail(&err, PH_EINVALID,
                      "store migrate needs --to CONFIG, the configuration file of the target");
        (void)ph_cli_report(call, &err);
        return EX_USAGE;
    }
    struct run run = {0};
    ph_cli_pass_init(&run.pass, call);
    int code = ph_cli_load_config(call, &run.source_config);
    code = code == EX_OK ? load_target_config(&run) : code;
    if (code == EX_OK && migrate(&run, &err) != PH_OK) {
        code = ph_cli_report(call, &err);
    } else if (code == EX_OK) {
        if (ph_cli_has(call, PH_CLI_JSON)) {
            print_json(&run);
        } else {
            print_text(&run);
        }
        code = json_array_size(run.pass.problems) > 0 && !run.pass.counts.is_complete ? EX_DATAERR : EX_OK;
    }
    if (code == EX_OK && run.pass.counts.is_complete) { /* either file may name the target from now on */
        ph_store_record_forget(run.source_config->file, run.source_config->root->data_dir);
        ph_store_record_forget(run.target_config->file, run.target_config->root->data_dir);
    }
    ph_channel_close(&run.pass.source);
    ph_channel_close(&run.pass.target);
    ph_cli_pass_fini(&run.pass);
    json_decref(run.census);
    ph_config_free(&run.source_config);
    ph_config_free(&run.target_config);
    return code;
}
