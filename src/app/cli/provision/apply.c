/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse apply`: reads the file, asks for the plan (admin/operations/provision/provision.h), and runs its steps.
 *
 * A step can have effects that the plan did not foresee: `user resume` takes a leaver out of their groups. The plan is therefore made
 * again after any change, and the command succeeds only once it is empty. Passwords leave this process only for users who are added.
 */
#include <stdlib.h>
#include <sysexits.h>

#include "admin/operations/provision/provision.h"
#include "app/cli/provision/yaml_tree.h"
#include "app/cli/transfer/list_import.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/input.h"
#include "app/command/terminal.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/plural.h"
#include "migrate/format/user_list.h"

/* A batch of users stays below the size at which the server would spool it, with its passwords, to disk. */
enum { BATCH_USERS = 250, BATCH_BYTES = 100 * 1024, PASSES_MAX = 2 };

static const char ADD_USER[] = "user import";

struct apply {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    const char *file; /* for messages */
    bool is_json;
    bool is_dry_run;
    struct ph_channel *channel;
    json_t *root;
    json_t *steps;
    size_t done; /* of the steps */
    json_t *changes;
    json_t *errors;
    json_t *warnings;
    json_t *unlisted_users;
    struct ph_error err;
};

/* ---- Messages ---- */

static void add_note(json_t *notes, json_int_t line, const char *text)
{
    if (text != NULL) {
        json_array_append_new(notes, json_pack("{s:o*, s:o}", "line", line == 0 ? NULL : json_integer(line),
                                               "message", ph_cli_text(text)));
    }
}

static int compare_notes(const void *a, const void *b)
{
    const json_t *const notes[] = {*(json_t *const *)a, *(json_t *const *)b};
    const json_int_t difference = ph_json_number(notes[0], "line") - ph_json_number(notes[1], "line");
    return difference != 0 ? (difference > 0) - (difference < 0)
                           : strcmp(ph_json_text(notes[0], "message"), ph_json_text(notes[1], "message"));
}

/* Sorts NOTES by line, and drops the repetitions that a YAML alias causes. */
static void sort_notes(json_t *notes)
{
    const size_t count = json_array_size(notes);
    json_t **sorted = ph_zalloc((count + 1) * sizeof(json_t *));
    for (size_t i = 0; i < count; i++) {
        sorted[i] = json_incref(json_array_get(notes, i));
    }
    qsort((void *)sorted, count, sizeof(json_t *), compare_notes);
    json_array_clear(notes);
    for (size_t i = 0; i < count; i++) {
        if (!json_equal(sorted[i], json_array_get(notes, json_array_size(notes) - 1))) {
            json_array_append(notes, sorted[i]);
        }
        json_decref(sorted[i]);
    }
    free((void *)sorted);
}

/* Prints NOTES and forgets them, unless they belong in the JSON. */
static void flush_notes(const struct apply *apply, json_t *notes, const char *level)
{
    sort_notes(notes);
    for (size_t i = 0; !apply->is_json && i < json_array_size(notes); i++) {
        const json_t *note = json_array_get(notes, i);
        char line[32] = "";
        if (ph_json_number(note, "line") > 0) {
            (void)snprintf(line, sizeof line, ":%lld", (long long)ph_json_number(note, "line"));
        }
        /* A step's notice can be a list. In an error, a line end is part of a bad value. */
        const char *ends = notes == apply->warnings ? "\n" : "";
        for (const char *rest = ph_json_text(note, "message"); *rest != '\0'; rest += *rest == '\n') {
            const int length = (int)strcspn(rest, ends);
            ph_terminal_printf(stderr, "%s%s: %s: %.*s\n", apply->file, line, level, length, rest);
            rest += length;
        }
    }
    if (!apply->is_json) {
        json_array_clear(notes);
    }
}

static bool adds_user(const json_t *step)
{
    return strcmp(ph_json_text_or_empty(step, "operation"), ADD_USER) == 0;
}

/* Gives STEP its "command": the words of the command that does the same. */
static void describe(json_t *step, const struct ph_op_declaration *operation)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_str(&text, operation->name);
    for (size_t i = 0; i < operation->argument_count; i++) {
        const struct ph_op_argument *row = &operation->arguments[i];
        const json_t *argument =
            row->key == NULL ? NULL : json_object_get(json_object_get(step, "arguments"), row->key);
        const char *value = json_string_value(argument);
        if (argument != NULL && (row->traits & PH_OP_WORD) == 0) {
            ph_buf_printf(&text, " %s%s", row->option == 0 ? "--" : "",
                          row->option == 0 ? row->key : ph_cli_option_infos[row->option].name);
        }
        if (value != NULL) {
            const char *quote = value[0] == '\0' || strpbrk(value, " *\\") != NULL ? "'" : "";
            ph_buf_printf(&text, " %s%s%s", quote, value, quote);
        }
    }
    json_object_set_new(step, "command", ph_cli_text(ph_buf_cstr(&text)));
}

static void add_change(struct apply *apply, const json_t *step)
{
    const json_int_t line = ph_json_number(step, "line");
    json_array_append_new(apply->changes,
                          json_pack("{s:o*, s:O, s:s, s:O}", "line", line == 0 ? NULL : json_integer(line),
                                    "command", json_object_get(step, "command"), "operation",
                                    adds_user(step) ? "user add" : ph_json_text(step, "operation"),
                                    "arguments", json_object_get(step, "arguments")));
    if (!apply->is_json) {
        ph_terminal_printf(stdout, "%s\n", ph_json_text(step, "command"));
    }
    apply->done++;
}

/* ---- Requests ---- */

/* Takes the reference to ARGUMENTS. */
static int ask(struct apply *apply, const char *operation, json_t *arguments, const json_t *content,
               const struct ph_admin_sink *sink, json_t **out_answer)
{
    struct ph_spool spool;
    char *text = json_dumps(content, JSON_COMPACT);
    ph_spool_init(&spool, "/tmp", PH_PROVISION_TREE_BYTES_MAX, PH_PROVISION_TREE_BYTES_MAX);
    int result = ph_spool_write(&spool, ph_bytes_str(text), &apply->err);
    if (result == PH_OK) {
        result = ph_channel_ask(apply->channel, operation, json_incref(arguments), &spool, sink, out_answer,
                                &apply->err);
    }
    json_decref(arguments);
    ph_wipe_free(&text);
    ph_wipe(spool.memory.ptr, spool.memory.cap);
    ph_spool_fini(&spool);
    return result;
}

static int take_plan_item(void *ctx, json_t *item, struct ph_error *err)
{
    struct apply *apply = ctx;
    const char *name = ph_json_text(item, "operation");
    add_note(apply->errors, ph_json_number(item, "line"), ph_json_text(item, "error"));
    add_note(apply->warnings, ph_json_number(item, "line"), ph_json_text(item, "warning"));
    if (name == NULL) {
        return PH_OK;
    }
    const struct ph_op_declaration *operation = ph_op_declaration(adds_user(item) ? "user add" : name);
    if (operation == NULL) {
        return ph_fail(err, PH_EBUG, "the server's plan has the unknown operation %.60s", name);
    }
    describe(item, operation);
    json_array_append(apply->steps, item);
    return PH_OK;
}

static void hide_passwords(json_t *node)
{
    const json_t *children =
        json_object_get(node, json_object_get(node, "items") != NULL ? "items" : "entries");
    for (size_t i = 0; i < json_array_size(children); i++) {
        hide_passwords(json_array_get(children, i));
    }
    if ((ph_node_has_key(node, "password") || ph_node_has_key(node, "scram")) &&
        ph_json_bytes(node, "text").len > 0) {
        json_object_set_new(node, "text", json_string("hidden"));
    }
}

static int make_plan(struct apply *apply)
{
    const struct ph_admin_sink sink = {.ctx = apply, .item = take_plan_item};
    json_auto_t *tree = json_deep_copy(apply->root);
    json_auto_t *answer = NULL;
    hide_passwords(tree);
    json_array_clear(apply->steps);
    apply->done = 0;
    PH_TRY(ask(apply, "apply plan",
               json_pack("{s:b, s:b, s:b}", "prune", ph_cli_has(apply->call, PH_CLI_PRUNE), "update",
                         ph_cli_has(apply->call, PH_CLI_UPDATE), "dry-run", apply->is_dry_run),
               tree, &sink, &answer));
    json_array_clear(apply->unlisted_users);
    json_array_extend(apply->unlisted_users, json_object_get(answer, "unlisted_users"));
    return PH_OK;
}

/* ---- New users ---- */

struct batch {
    struct apply *apply;
    bool is_check;
    size_t next; /* the step that the next item answers */
    struct ph_error failure;
};

/* Reads the password as `user import` reads one of a CSV file. */
static json_t *entry_of(const struct apply *apply, const json_t *step, bool is_check)
{
    const json_t *user = json_array_get(json_object_get(ph_node_get(apply->root, "users"), "entries"),
                                        (size_t)ph_json_number(step, "index"));
    const json_t *node = ph_node_get(user, "password");
    struct ph_user_entry entry = {.password = ph_bytes_str(ph_json_text_or_empty(node, "text"))};
    ph_user_list_detect_scheme(&entry, false);
    ph_user_list_unlock(&entry);
    if (entry.error != NULL && is_check) {
        add_note(
            apply->errors, ph_json_number(node, "line"),
            "password: it looks like a hash, but has no scheme: write {SCHEME}value, such as {SHA256.HEX}, or {PLAIN} before a password");
    }
    return json_pack("{s:s, s:s%, s:s, s:s, s:b, s:b, s:s}", "user",
                     ph_json_text_or_empty(json_object_get(step, "arguments"), "user"), "password",
                     (const char *)entry.password.ptr, entry.password.len, "scheme", entry.scheme, "scram",
                     ph_json_text_or_empty(ph_node_get(user, "scram"), "text"), "suspended",
                     ph_json_flag(step, "suspended") || entry.is_suspended, "may_lack_password", true,
                     "second_factor", ph_json_text_or_empty(ph_node_get(user, "second_factor"), "text"));
}

static int take_outcome(void *ctx, json_t *item, struct ph_error *err)
{
    struct batch *batch = ctx;
    struct apply *apply = batch->apply;
    const json_t *step = json_array_get(apply->steps, batch->next++);
    const int code = (int)ph_json_number(item, "code");
    struct ph_error note = {0};
    if (!adds_user(step)) {
        return ph_fail(err, PH_EBUG, "the response names a user who was not sent");
    }
    (void)ph_fail(&note, code == PH_OK ? PH_EINVALID : code, "%s: %s", ph_json_text(step, "command"),
                  ph_json_text_or_empty(item, "message"));
    if (batch->is_check) {
        /* The plan has checked the domain and the name. An earlier step may change the domain's limit. */
        if (code == PH_EINVALID || code == PH_ELIMIT ||
            (code == PH_EDENIED && adds_user(json_array_get(apply->steps, 0)))) {
            add_note(apply->errors, ph_json_number(step, "line"), note.text);
        }
    } else if (code != PH_OK) {
        add_note(apply->errors, ph_json_number(step, "line"), note.text);
        batch->failure = note;
    } else {
        add_change(apply, step);
        add_note(apply->warnings, ph_json_number(step, "line"),
                 ph_json_text(item, "message") == NULL ? NULL : note.text);
    }
    return PH_OK;
}

/* Adds or checks a batch of the users from the step *AT on, and advances *AT. */
static int add_users(struct apply *apply, bool is_check, size_t *at)
{
    struct batch batch = {apply, is_check, *at};
    const struct ph_admin_sink sink = {.ctx = &batch, .item = take_outcome};
    json_auto_t *entries = json_array();
    json_auto_t *answer = NULL;
    for (size_t bytes = 0; adds_user(json_array_get(apply->steps, *at)) &&
                           json_array_size(entries) < BATCH_USERS && bytes < BATCH_BYTES;
         (*at)++) {
        json_t *entry = entry_of(apply, json_array_get(apply->steps, *at), is_check);
        bytes += json_dumpb(entry, NULL, 0, JSON_COMPACT);
        json_array_append_new(entries, entry);
    }
    PH_TRY(ask(apply, ADD_USER,
               json_pack("{s:o, s:b, s:b}", "source", ph_cli_text(apply->file), "dry-run", is_check,
                         "audit-each", true),
               entries, &sink, &answer));
    if (batch.failure.code != PH_OK) {
        apply->err = batch.failure;
        PH_TRY(batch.failure.code);
    }
    return PH_OK;
}

static int check_users(struct apply *apply)
{
    for (size_t at = 0; at < json_array_size(apply->steps);) {
        if (adds_user(json_array_get(apply->steps, at))) {
            PH_TRY(add_users(apply, true, &at));
        } else {
            at++;
        }
    }
    return PH_OK;
}

/* ---- Steps ---- */

static int ask_step(struct apply *apply, const json_t *step, bool is_preview)
{
    json_t *arguments = json_copy(json_object_get(step, "arguments"));
    json_auto_t *answer = NULL;
    if (is_preview) {
        json_object_set_new(arguments, "dry-run", json_true());
    }
    const int result = ph_channel_ask(apply->channel, ph_json_text(step, "operation"), arguments, NULL, NULL,
                                      &answer, &apply->err);
    add_note(apply->warnings, ph_json_number(step, "line"), ph_json_text(answer, "warning"));
    add_note(apply->warnings, ph_json_number(step, "line"), ph_json_text(answer, "notice"));
    /* In a cycle of aliases, the first one that ends takes the mappings that lead to it along. */
    return result == PH_ENOTFOUND && strcmp(ph_json_text(step, "operation"), "alias remove") == 0 ? PH_OK
                                                                                                  : result;
}

static int run_steps(struct apply *apply)
{
    int result = PH_OK;
    for (size_t at = 0; result == PH_OK && at < json_array_size(apply->steps);) {
        const json_t *step = json_array_get(apply->steps, at);
        if (adds_user(step) && !apply->is_dry_run) {
            result = add_users(apply, false, &at);
            continue;
        }
        result = apply->is_dry_run ? PH_OK : ask_step(apply, step, false);
        if (result == PH_OK) {
            add_change(apply, step);
        } else {
            (void)ph_fail(&apply->err, result, "%s: %s", ph_json_text(step, "command"), apply->err.text);
            add_note(apply->errors, ph_json_number(step, "line"), apply->err.text);
        }
        at++;
    }
    return result;
}

/* A step whose own command asks for confirmation needs it here too. Its preview fails if it needs an earlier step. */
static int confirm(struct apply *apply)
{
    const bool asks = ph_input_consent(apply->call) == PH_CONSENT_ASK;
    const char *what = ph_cli_has(apply->call, PH_CLI_PRUNE) ? "apply --prune" : NULL;
    for (size_t i = 0; i < json_array_size(apply->steps); i++) {
        const json_t *step = json_array_get(apply->steps, i);
        const struct ph_op_declaration *operation = ph_op_declaration(ph_json_text(step, "operation"));
        what = what == NULL && operation->warning != NULL ? ph_json_text(step, "command") : what;
        if (operation->shows_preview && (asks || apply->is_dry_run)) {
            (void)!ask_step(apply, step, true);
        }
    }
    if (what == NULL || !asks || json_array_size(apply->steps) == 0) {
        return what == NULL ? PH_OK : ph_input_require_yes(apply->call, what, &apply->err);
    }
    for (size_t i = 0; i < json_array_size(apply->steps); i++) {
        ph_terminal_printf(stderr, "%s\n", ph_json_text(json_array_get(apply->steps, i), "command"));
    }
    flush_notes(apply, apply->warnings, "warning");
    fprintf(stderr, "This makes the %s above.", PH_PLURAL(json_array_size(apply->steps), "change"));
    return ph_input_continue(&apply->err);
}

static int refuse_errors(struct apply *apply)
{
    sort_notes(apply->errors);
    return json_array_size(apply->errors) == 0
               ? PH_OK
               : ph_fail(&apply->err, PH_EINVALID, "%s has %s%s", apply->file,
                         PH_PLURAL(json_array_size(apply->errors), "error"),
                         json_array_size(apply->changes) == 0 ? "; nothing was changed" : "");
}

static int run_until_done(struct apply *apply)
{
    for (unsigned pass = 0; json_array_size(apply->steps) > apply->done; pass++) {
        if (pass == PASSES_MAX) {
            return ph_fail(&apply->err, PH_ECONFLICT, "the site still differs from the file, first in: %s",
                           ph_json_text(json_array_get(apply->steps, 0), "command"));
        }
        PH_TRY(run_steps(apply));
        PH_TRY(!apply->is_dry_run ? make_plan(apply) : PH_OK);
        PH_TRY(refuse_errors(apply));
    }
    return PH_OK;
}

/* ---- The command ---- */

static int read_file(struct apply *apply)
{
    struct ph_buf text = PH_BUF(0);
    unsigned line = 0;
    int result = ph_list_import_read_file(apply->call->words[0], PH_YAML_BYTES_MAX, &text, &apply->err);
    result =
        result == PH_OK ? ph_yaml_tree_read(ph_buf_view(&text), &apply->root, &line, &apply->err) : result;
    ph_buf_wipe(&text);
    add_note(apply->errors, line, result == PH_OK ? NULL : apply->err.text);
    return refuse_errors(apply);
}

static int prepare(struct apply *apply)
{
    if (ph_cli_has(apply->call, PH_CLI_PRUNE)) {
        PH_TRY(ph_input_require_yes(apply->call, "apply --prune", &apply->err));
    }
    PH_TRY(read_file(apply));
    PH_TRY(ph_channel_open_for(apply->call, apply->config, &apply->channel, &apply->err));
    PH_TRY(make_plan(apply));
    PH_TRY(check_users(apply));
    PH_TRY(refuse_errors(apply));
    return confirm(apply);
}

static void print_result(const struct apply *apply, size_t remaining, int result)
{
    const size_t count = json_array_size(apply->changes);
    (void)fflush(stdout);
    flush_notes(apply, apply->warnings, "warning");
    flush_notes(apply, apply->errors, "error");
    if (apply->is_json) {
        json_auto_t *all = json_pack("{s:b, s:b, s:O, s:I, s:O, s:O, s:O}", "changed", count > 0, "dry_run",
                                     apply->is_dry_run, "changes", apply->changes, "remaining",
                                     (json_int_t)remaining, "unlisted_users", apply->unlisted_users,
                                     "warnings", apply->warnings, "errors", apply->errors);
        json_dumpf(all, stdout, JSON_INDENT(2));
        putchar('\n');
    } else if (result == PH_OK) {
        for (size_t i = 0; i < json_array_size(apply->unlisted_users); i++) {
            ph_terminal_printf(stdout, "not in the file, and therefore suspended: %s\n",
                               json_string_value(json_array_get(apply->unlisted_users, i)));
        }
        printf("%s%s\n", apply->is_dry_run ? "dry run, nothing was changed: " : "",
               PH_PLURAL(count, "change"));
    }
}

int ph_cli_apply(const struct ph_cli_call *call)
{
    struct ph_config *config = NULL;
    const int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    struct apply apply = {
        .call = call,
        .config = config,
        .file = strcmp(call->words[0], "-") == 0 ? "standard input" : call->words[0],
        .is_json = ph_cli_has(call, PH_CLI_JSON),
        .is_dry_run = ph_cli_has(call, PH_CLI_DRY_RUN),
        .steps = json_array(),
        .changes = json_array(),
        .errors = json_array(),
        .warnings = json_array(),
        .unlisted_users = json_array(),
    };
    int result = prepare(&apply);
    const bool has_begun = result == PH_OK;
    result = has_begun ? run_until_done(&apply) : result;
    const size_t remaining = has_begun ? json_array_size(apply.steps) - apply.done : 0;
    if (has_begun && result != PH_OK) {
        (void)ph_fail(&apply.err, result, "stopped after %s, with %zu left; a repeated run continues: %s",
                      PH_PLURAL(json_array_size(apply.changes), "change"), remaining, apply.err.text);
    } else if (!has_begun) {
        json_array_clear(apply.unlisted_users);
    }
    ph_channel_close(&apply.channel);
    print_result(&apply, remaining, result);
    json_t *const owned[] = {apply.root,   apply.steps,    apply.changes,
                             apply.errors, apply.warnings, apply.unlisted_users};
    for (size_t i = 0; i < sizeof owned / sizeof owned[0]; i++) {
        json_decref(owned[i]);
    }
    ph_config_free(&config);
    return result == PH_OK ? EX_OK : ph_cli_report(call, &apply.err);
}
