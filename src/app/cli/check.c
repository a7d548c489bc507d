/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse check --repair --from`. This process reads the backup and hands each message to the store, because the server may have no
 * right to read the directory. The usual check follows, and reports what is still damaged.
 */
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "admin/operations/store/damaged.h"
#include "app/cli/cli.h"
#include "app/cli/output/output.h"
#include "app/cli/side_store.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "base/array.h"
#include "base/json.h"
#include "base/local.h"
#include "migrate/store/fetch.h"
#include "task/backup/backup.h"
#include "task/backup/unpack.h"

enum { MEMORY_BYTES = 1 << 20 };

struct repair {
    const struct ph_cli_call *call;
    struct ph_config *config;
    const char *backup;
    char *temporary; /* a directory */
    struct ph_channel *live;
    struct ph_admin_sink output;
    struct ph_arena arena;
    PH_ARRAY(const char *) generations; /* oldest first */
    PH_ARRAY(struct ph_damaged_message) damaged;
    json_int_t replaced;
    struct ph_error *err;
};

/* ---- One source ---- */

static int note_damaged(void *ctx, json_t *item, struct ph_error *err)
{
    struct repair *r = ctx;
    struct ph_damaged_message message;
    if (!ph_damaged_from_json(item, &message)) {
        return ph_fail(err, PH_EBUG, "the response has an item that is not a damaged message");
    }
    ph_array_push(&r->damaged, message);
    return PH_OK;
}

static int show_progress(void *ctx, json_t *report, struct ph_error *err)
{
    const struct repair *r = ctx;
    return r->output.progress(r->output.ctx, report, err);
}

static int list_damaged(struct repair *r, bool reads_all)
{
    const struct ph_admin_sink sink = {.ctx = r, .item = note_damaged, .progress = show_progress};
    json_auto_t *answer = NULL;
    r->damaged.count = 0;
    return ph_channel_ask(r->live, "check damaged", json_pack("{s:b}", "verify", reads_all), NULL, &sink,
                          &answer, r->err);
}

static int ask_channel(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
                       struct ph_error *err)
{
    const struct ph_admin_sink sink = {.ctx = write_ctx, .octets = write};
    json_auto_t *answer = NULL;
    PH_LOCAL(ph_spool_fini) struct ph_spool content;
    ph_spool_init(&content, "", request.len, request.len);
    PH_TRY(ph_spool_write(&content, request, err));
    return ph_channel_ask(ctx, "store read", json_object(), &content, &sink, &answer, err);
}

static int print_replaced(struct repair *r, const char *id, const char *generation)
{
    json_t *text = generation == NULL ? json_string("copied out of a truncated segment")
                                      : json_sprintf("replaced from generation %s", generation);
    json_auto_t *item =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:o}", "kind", "content-damaged", "state", "repaired",
                  "user", "", "name", "", "mailbox", "", "message", id, "content", "", "text", text);
    const int result = r->output.item(r->output.ctx, item, r->err);
    r->replaced++;
    return result;
}

static int replace(struct repair *r, const struct ph_damaged_message *message, struct ph_spool *content,
                   const char *generation)
{
    char id[PH_UUID_TEXT_LEN + 1];
    struct ph_error cause = {0};
    json_t *arguments = ph_damaged_to_json(message);
    json_auto_t *answer = NULL;
    ph_uuid_format(&message->id, id);
    json_object_set_new(arguments, "source", json_string(generation == NULL ? "store" : "backup"));
    const int result = ph_channel_ask(r->live, "check replace", arguments, content, NULL, &answer, &cause);
    if (result == PH_ECONFLICT) {
        ph_terminal_printf(stderr, "posthouse: warning: message %s: %s\n", id, cause.text);
    } else if (result == PH_OK) {
        return print_replaced(r, id, generation);
    } else if (result !=
               PH_ENOTFOUND) { /* that means it was deleted, or healed with one that shares its body */
        return ph_fail(r->err, result, "cannot replace message %s: %.180s", id, cause.text);
    }
    return PH_OK;
}

/* Without GENERATION, SOURCE is the store itself, which can still read the start of a truncated segment. */
static int replace_from(struct repair *r, struct ph_channel *source, const char *generation)
{
    struct ph_spool content;
    const json_int_t before = r->replaced;
    int result = PH_OK;
    ph_spool_init(&content, r->temporary, MEMORY_BYTES, INT64_MAX);
    for (size_t i = 0; result == PH_OK && i < r->damaged.count; i++) {
        const struct ph_damaged_message *message = &r->damaged.items[i];
        if (ph_fetch_message(ask_channel, source, &message->id, message->is_queued, &content,
                             &(struct ph_error){0}) == PH_OK) {
            result = replace(r, message, &content, generation);
        }
    }
    ph_spool_fini(&content);
    return result == PH_OK && r->replaced > before ? list_damaged(r, false) : result;
}

/* ---- The generations ---- */

static int open_generation(struct repair *r, const char *generation, const char *target, bool borrows,
                           struct ph_side_store *store, struct ph_error *err)
{
    struct ph_config_root root = *r->config->root;
    struct ph_config idle = *r->config;
    idle.root = &root;
    root.store.compact_interval_seconds = INT32_MAX / 1000; /* compaction would copy borrowed segments */
    PH_TRY(ph_side_store_remove(target, err));
    PH_TRY(ph_backup_unpack_damaged(r->backup, generation, target, borrows, err));
    return ph_side_store_open(store, &idle, target, '\0', err);
}

/* A generation that cannot be opened is skipped. One whose last full segment is still open in its database cannot borrow it. */
static int try_generation(struct repair *r, const char *generation)
{
    const char *target = ph_arena_printf(&r->arena, "%s/store", r->temporary);
    struct ph_side_store store = {0};
    struct ph_error cause = {0};
    if (open_generation(r, generation, target, true, &store, &cause) != PH_OK &&
        open_generation(r, generation, target, false, &store, &cause) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: generation %s was skipped: %s\n", generation,
                           cause.text);
        return PH_OK;
    }
    const int result = replace_from(r, store.channel, generation);
    ph_side_store_close(&store);
    return result;
}

static int note_generation(const char *generation, void *ctx)
{
    struct repair *r = ctx;
    ph_array_push(&r->generations, ph_arena_printf(&r->arena, "%s", generation));
    return 0;
}

static int replace_all(struct repair *r)
{
    PH_TRY(ph_backup_list(r->backup, note_generation, r, r->err));
    if (r->generations.count == 0) {
        return ph_fail(r->err, PH_ENOTFOUND, "%.180s holds no backup generation", r->backup);
    }
    PH_TRY(ph_channel_open(r->config, &r->live, r->err));
    PH_TRY(list_damaged(r, true));
    for (size_t left = r->generations.count; left > 0 && r->damaged.count > 0; left--) {
        PH_TRY(try_generation(r, r->generations.items[left - 1]));
    }
    return replace_from(r, r->live, NULL);
}

/* ---- The command ---- */

static void add_to(json_t *answer, const char *key, json_int_t number)
{
    json_object_set_new(answer, key, json_integer(json_integer_value(json_object_get(answer, key)) + number));
}

/* A mirror refuses repairs of rows. */
static int check_rest(struct repair *r, json_t **out_answer)
{
    json_auto_t *status = NULL;
    PH_TRY(ph_channel_ask(r->live, "mirror status", json_object(), NULL, NULL, &status, r->err));
    const bool is_primary = strcmp(ph_json_text_or_empty(status, "role"), "primary") == 0;
    json_t *arguments =
        json_pack("{s:b, s:b}", "repair", is_primary, "full", ph_cli_has(r->call, PH_CLI_FULL));
    PH_TRY(ph_channel_ask(r->live, "check", arguments, NULL, &r->output, out_answer, r->err));
    add_to(*out_answer, "found", r->replaced);
    add_to(*out_answer, "repaired", r->replaced);
    return PH_OK;
}

static int run(struct repair *r, json_t **out_answer)
{
    struct ph_error cause = {0};
    int result = ph_side_store_make_temporary(&r->temporary, r->err);
    if (result != PH_OK) {
        return result;
    }
    const int hold = ph_backup_hold(r->backup);
    result = replace_all(r);
    ph_backup_unhold(hold);
    if (ph_side_store_remove(r->temporary, &cause) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", cause.text);
    }
    free(r->temporary);
    result = result == PH_OK ? check_rest(r, out_answer) : result;
    ph_channel_close(&r->live);
    return result;
}

int ph_cli_check(const struct ph_cli_call *call)
{
    struct ph_error err = {0};
    if (!ph_cli_has(call, PH_CLI_FROM)) {
        return ph_cli_operation(call);
    }
    if (!ph_cli_has(call, PH_CLI_REPAIR)) {
        (void)ph_fail(&err, PH_EINVALID, "--from needs --repair");
        (void)ph_cli_report(call, &err);
        return EX_USAGE;
    }
    struct repair r = {.call = call, .backup = call->values[PH_CLI_FROM], .err = &err};
    int code = ph_cli_load_config(call, &r.config);
    if (code != EX_OK) {
        return code;
    }
    struct ph_output output;
    json_t *answer = NULL;
    ph_arena_init(&r.arena, 0);
    ph_output_begin(&output, call, stdout, isatty(STDOUT_FILENO) != 0);
    r.output = ph_output_sink(&output);
    const int result = run(&r, &answer);
    ph_output_end(&output, answer);
    if (result != PH_OK) {
        code = ph_cli_report(call, &err);
    } else if (!json_equal(json_object_get(answer, "found"), json_object_get(answer, "repaired"))) {
        code = EX_DATAERR;
    }
    json_decref(answer);
    ph_array_fini(&r.generations);
    ph_array_fini(&r.damaged);
    ph_arena_fini(&r.arena);
    ph_config_free(&r.config);
    return code;
}
