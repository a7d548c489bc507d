/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse restore --user` and `--domain`: unpacks one generation into a temporary store, and prints what admin/recovery/restore.h adds. */
#include <stdlib.h>
#include <sysexits.h>

#include "account/address.h"
#include "admin/recovery/restore.h"
#include "app/cli/backup/backup.h"
#include "app/cli/output/output.h"
#include "app/cli/output/preview.h"
#include "app/cli/restore/key.h"
#include "app/cli/restore/replaced.h"
#include "app/cli/transfer/mirror_recover.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "base/json.h"
#include "base/local.h"

struct command {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    struct ph_restore_options options;
    json_t *result;
    struct ph_arena arena;
    struct ph_error err;
};

static void print_line(void *ctx, enum ph_restore_event event, const char *line)
{
    const struct command *c = ctx;
    if (event != PH_RESTORE_PROGRESS) {
        ph_terminal_printf(stderr, "posthouse: %s%s\n", event == PH_RESTORE_WARNING ? "warning: " : "", line);
    } else if (!ph_cli_has(c->call, PH_CLI_JSON)) {
        ph_terminal_printf(stdout, "%s\n", line);
    }
}

static int open_backup(struct command *c, struct ph_side_store *store)
{
    const char *generation = c->options.generation;
    const char *target = ph_arena_printf(&c->arena, "%s/store", c->options.spool_directory);
    struct ph_restore_key key;
    const int result =
        ph_restore_key_init(&key, c->call, generation, &c->err); /* before anything is unpacked */
    ph_restore_key_fini(&key);
    return result == PH_OK
               ? ph_restore_open_generation(c->call, c->config, generation, target, store, &c->err)
               : result;
}

static int restore_from(struct command *c, struct ph_channel *backup, struct ph_channel *live)
{
    struct ph_restore_options *options = &c->options;
    options->backup = ph_channel_admin(backup);
    options->backup_peer = ph_cli_peer(backup);
    options->live = ph_cli_peer(live);
    const int result = ph_restore_run(options, &c->result, &c->err);
    const json_t *restored = json_object_get(json_object_get(c->result, "total"), "restored");
    if (!options->is_dry && json_integer_value(restored) > 0) {
        ph_preview_warn_of_retention(live,
                                     ph_json_text(c->result, options->domain != NULL ? "domain" : "user"));
    }
    return result;
}

static int restore(struct command *c)
{
    static const char where[] = "temporary copy of the backup";
    struct ph_side_store store = {0};
    struct ph_channel *live = NULL;
    struct ph_error cause = {0};
    char *directory = NULL;
    int result = ph_side_store_make_temporary(&directory, &c->err);
    if (result != PH_OK) {
        return result;
    }
    c->options.spool_directory = directory;
    result = open_backup(c, &store);
    result = result == PH_OK ? ph_channel_open_for(c->call, c->config, &live, &c->err) : result;
    result = result == PH_OK ? restore_from(c, store.channel, live) : result;
    ph_channel_close(&live);
    ph_side_store_close(&store);
    if (ph_side_store_remove(directory, &cause) != PH_OK) {
        json_array_append_new(json_object_get(c->result, "problems"),
                              json_pack("{s:s, s:o}", "where", where, "text", ph_cli_text(cause.text)));
        ph_terminal_printf(stderr, "posthouse: %s: %s\n", where, cause.text);
    }
    free(directory);
    return result;
}

static int run(struct command *c)
{
    const char *domain = c->call->values[PH_CLI_DOMAIN];
    char *generation = ph_arena_zalloc(&c->arena, PH_BACKUP_NAME_BYTES);
    struct ph_bytes canonical = {0};
    int result = domain != NULL ? ph_domain_canonical(ph_bytes_str(domain), &c->arena, &canonical, &c->err)
                                : ph_address_canonical(ph_bytes_str(c->call->values[PH_CLI_USER]), &c->arena,
                                                       &canonical, &c->err);
    *(domain != NULL ? &c->options.domain : &c->options.user) = ph_arena_strdup(&c->arena, canonical);
    c->options.generation = generation;
    PH_LOCAL(ph_restore_unlock) const int lock = ph_restore_lock(c->call, c->config->root->data_dir);
    const int hold = ph_backup_hold(c->call->words[0]);
    result = result == PH_OK ? ph_cli_backup_generation(c->call, generation, &c->err) : result;
    json_auto_t *manifest = NULL;
    result =
        result == PH_OK ? ph_backup_read_manifest(c->call->words[0], generation, &manifest, &c->err) : result;
    c->options.store = ph_json_text(manifest, "store");
    c->options.as_of_us = ph_backup_time_us(generation);
    result = result == PH_OK ? restore(c) : result;
    ph_backup_unhold(hold);
    if (result != PH_OK) {
        return ph_cli_report(c->call, &c->err);
    }
    if (ph_cli_has(c->call, PH_CLI_JSON)) {
        ph_output_json(c->result);
    }
    return json_array_size(json_object_get(c->result, "problems")) > 0 ? EX_DATAERR : EX_OK;
}

int ph_cli_restore_live(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    struct command c = {.call = call,
                        .config = config,
                        .options = {.into = call->values[PH_CLI_INTO],
                                    .mailbox = call->values[PH_CLI_MAILBOX],
                                    .is_dry = ph_cli_has(call, PH_CLI_DRY_RUN),
                                    .is_forced = ph_cli_has(call, PH_CLI_FORCE),
                                    .ctx = &c,
                                    .report = print_line}};
    ph_arena_init(&c.arena, 0);
    code = run(&c);
    json_decref(c.result);
    ph_arena_fini(&c.arena);
    ph_config_free(&config);
    return code;
}
