/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse search`: searches one account after the other, in steps, and saves each step in the state file.
 *
 * The first record is {search, started, since, until}. Each further one is a step: {user, next, searched, found, unreadable},
 * without "next" if the account is complete. "found" has only ids. A resumed search reads those messages' rows again, so its
 * output and its manifest are complete, and it lists every message before it deletes it.
 */
#include <sysexits.h>
#include <unistd.h>

#include "admin/operations/mail/search.h"
#include "app/cli/search/search.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/input.h"
#include "app/command/terminal.h"
#include "base/local.h"
#include "base/rfc3339.h"

static const enum ph_cli_option criteria_options[] = {
    PH_CLI_MESSAGE_ID, PH_CLI_FROM,  PH_CLI_TO,     PH_CLI_SUBJECT, PH_CLI_TEXT,
    PH_CLI_SINCE,      PH_CLI_UNTIL, PH_CLI_LARGER, PH_CLI_SMALLER, PH_CLI_MAILBOX};

struct command {
    struct ph_search_run run;
    json_t *scopes;    /* {user} or {domain} for each name that was given; or else {all} */
    json_t *header;    /* the first record */
    json_t *accounts;  /* the names, as keys, in the order of the search */
    json_t *positions; /* by account: the "next" of its last saved step, or true if it is complete */
};

/* ---- The command line ---- */

static bool will_delete(const struct ph_cli_call *call)
{
    return ph_cli_has(call, PH_CLI_DELETE) && !ph_cli_has(call, PH_CLI_DRY_RUN);
}

static int check_usage(const struct ph_cli_call *call, struct ph_error *err)
{
    bool has_criterion = false;
    for (size_t i = 0; i < sizeof criteria_options / sizeof criteria_options[0]; i++) {
        has_criterion = has_criterion || ph_cli_has(call, criteria_options[i]);
    }
    for (unsigned i = 0; i < PH_CLI_OPTION_COUNT; i++) {
        if (call->is_repeated[i] && !ph_cli_is_common(i) && i != PH_CLI_USER && i != PH_CLI_DOMAIN) {
            return ph_fail(err, PH_EINVALID, "search: %s can be given only once",
                           ph_cli_option_infos[i].name);
        }
    }
    if (ph_cli_has(call, PH_CLI_DELETE) && !has_criterion) {
        return ph_fail(
            err, PH_EINVALID,
            "search: --delete needs --message-id, --from, --to, --subject, --text, --since, --until, --larger, "
            "--smaller or --mailbox");
    }
    if (ph_cli_has(call, PH_CLI_DRY_RUN) &&
        (!ph_cli_has(call, PH_CLI_DELETE) || ph_cli_has(call, PH_CLI_EXPORT))) {
        return ph_fail(err, PH_EINVALID,
                       "search: --dry-run needs --delete, and cannot be used with --export");
    }
    if (will_delete(call) && ph_input_consent(call) == PH_CONSENT_MISSING) {
        return ph_fail(err, PH_EINVALID,
                       "search: --delete needs a terminal to ask for confirmation, or --yes");
    }
    return PH_OK;
}

static int add_scopes(struct command *command, enum ph_cli_option option, const char *key,
                      struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const char *const *names = NULL;
    size_t count = 0;
    PH_TRY(ph_cli_names(command->run.call, option, &arena, &names, &count, err));
    for (size_t i = 0; i < count; i++) {
        if (json_array_append_new(command->scopes, json_pack("{s:s}", key, names[i])) != 0) {
            return ph_fail(err, PH_EINVALID, "%s: expected UTF-8, found invalid bytes", key);
        }
    }
    return PH_OK;
}

static int read_query(struct command *command, const struct ph_config *config, struct ph_error *err)
{
    json_t *criteria = command->run.criteria;
    int result = ph_cli_put_arguments(command->run.call, config, criteria, err);
    json_object_del(criteria, "user");
    json_object_del(criteria, "domain");
    result = result == PH_OK ? add_scopes(command, PH_CLI_USER, "user", err) : result;
    result = result == PH_OK ? add_scopes(command, PH_CLI_DOMAIN, "domain", err) : result;
    if (json_array_size(command->scopes) == 0) {
        json_array_append_new(command->scopes, json_pack("{s:b}", "all", 1));
    }
    return result;
}

/* ---- Starting ---- */

/* A search also works on a full disk, where it may be the remedy. */
static void continue_without_state(struct ph_search_run *run, const struct ph_error *failure)
{
    ph_search_clear_progress(run);
    ph_terminal_printf(stderr, "posthouse: warning: this search cannot be resumed: %s\n", failure->text);
    (void)ph_search_state_close(&run->state, false);
}

static void save(struct ph_search_run *run, const json_t *record)
{
    struct ph_error failure = {0};
    if (run->state != NULL && ph_search_state_add(run->state, record, &failure) != PH_OK) {
        continue_without_state(run, &failure);
    }
}

static int open_state(struct command *command, const struct ph_config *config, struct ph_error *err)
{
    struct ph_search_run *run = &command->run;
    const char *export = run->call->values[PH_CLI_EXPORT];
    char *here = export == NULL || export[0] == '/' ? NULL : getcwd(NULL, 0);
    char digests[2][PH_SEARCH_DIGEST_LEN + 1]; /* a path need not be UTF-8 */
    ph_search_digest(here == NULL ? "" : here, digests[0]);
    ph_search_digest(export == NULL ? "" : export, digests[1]);
    free(here);
    json_t *query = json_pack("[O, O, s, s, b]", run->criteria, command->scopes, digests[0], digests[1],
                              (int)will_delete(run->call));
    struct ph_error failure = {0};
    const int result = ph_search_state_open(config->root->data_dir, query, ph_cli_has(run->call, PH_CLI_ANEW),
                                            &run->state, &failure);
    json_decref(query);
    if (result == PH_EBUSY) {
        return ph_fail(err, result, "%s", failure.text);
    }
    if (result != PH_OK) {
        continue_without_state(run, &failure);
    }
    return PH_OK;
}

static json_t *new_header(void)
{
    struct ph_uuid_gen ids;
    char id[PH_UUID_TEXT_LEN + 1];
    char started[PH_RFC3339_BYTES];
    ph_uuid_gen_init(&ids, &ph_clock_system, &ph_rand_system);
    const struct ph_uuid uuid = ph_uuid_gen_next(&ids);
    ph_uuid_gen_fini(&ids);
    ph_uuid_format(&uuid, id);
    ph_rfc3339_format((int64_t)(ph_uuid_unix_us(&uuid) / 1000), 0, started);
    return json_pack("{s:s, s:s}", "search", id, "started", started);
}

/* Copies the id and the fixed times from the header to the criteria. */
static void apply_header(struct command *command)
{
    json_object_update(command->run.criteria, command->header);
    json_object_del(command->run.criteria, "started");
}

/* Moves the warning from ANSWER to the output, unless an earlier scope had the same one. */
static void take_warning(struct ph_search_run *run, json_t *answer)
{
    const char *warning = ph_search_text(answer, "warning");
    const char *earlier = ph_search_text(run->summary, "warning");
    if (strstr(earlier, warning) == NULL) {
        json_object_set_new(run->summary, "warning",
                            json_sprintf("%s%s%s", earlier, earlier[0] == '\0' ? "" : "; ", warning));
        if (!ph_cli_has(run->call, PH_CLI_JSON)) {
            ph_terminal_printf(stderr, "posthouse: warning: %s\n", warning);
        }
    }
    json_object_del(answer, "warning");
}

/* The first answer turns ages such as 2h into times, so that every account is searched for the same range. */
static int list_accounts(struct command *command, struct ph_error *err)
{
    int result = PH_OK;
    apply_header(command);
    for (size_t i = 0; result == PH_OK && i < json_array_size(command->scopes); i++) {
        json_auto_t *arguments = json_copy(command->run.criteria);
        json_auto_t *items = json_array();
        json_auto_t *times = NULL;
        json_object_update(arguments, json_array_get(command->scopes, i));
        if (will_delete(command->run.call)) {
            json_object_set_new(arguments, "delete", json_true());
        }
        result = ph_search_ask(&command->run, "search", arguments, items, &times, err);
        for (size_t at = 0; at < json_array_size(items); at++) {
            const char *user = ph_search_text(json_array_get(items, at), "user");
            json_object_set_new(command->accounts, user, json_true());
            if (json_object_get(arguments, "user") != NULL) {
                json_object_set_new(command->run.named, user, json_true());
            }
        }
        take_warning(&command->run, times);
        json_object_update(command->header, times);
        apply_header(command);
    }
    command->run.accounts = json_object_size(command->accounts);
    return result;
}

/* ---- Steps ---- */

static int report(struct ph_search_run *run, const json_t *items, struct ph_error *err)
{
    if (ph_cli_has(run->call, PH_CLI_DELETE)) {
        ph_search_select(run, items);
    }
    const int result = ph_search_print_items(run, items, err);
    ph_search_print_progress(run);
    return result;
}

static int export_and_report(struct ph_search_run *run, json_t *items, struct ph_error *err)
{
    PH_TRY(run->export == NULL ? PH_OK : ph_search_export_add(run, items, err));
    return report(run, items, err);
}

static void advance(struct command *command, const json_t *record)
{
    json_t *next = json_object_get(record, "next");
    json_object_set(command->positions, ph_search_text(record, "user"), next == NULL ? json_true() : next);
    command->run.searched += (uint64_t)json_integer_value(json_object_get(record, "searched"));
    command->run.accounts_done += next == NULL ? 1 : 0;
}

/* Returns the record of a step, whose RESULT and ITEMS are as the store sent them. */
static json_t *record_of(const char *user, json_t *result, const json_t *items)
{
    json_t *unreadable = json_array();
    for (size_t i = 0; i < json_array_size(items); i++) {
        if (json_object_get(json_array_get(items, i), "error") != NULL) {
            json_array_append(unreadable, json_array_get(items, i));
        }
    }
    json_t *record = json_pack("{s:s, s:o, s:o}", "user", user, "found",
                               ph_search_batches(items, PH_SEARCH_SHOW_MAX), "unreadable", unreadable);
    json_object_update(record, result);
    return record;
}

static int search_step(struct command *command, const char *user, struct ph_error *err)
{
    struct ph_search_run *run = &command->run;
    json_auto_t *arguments = json_copy(run->criteria);
    json_auto_t *items = json_array();
    json_auto_t *answer = NULL;
    json_object_set_new(arguments, "user", json_string(user));
    json_object_set(arguments, "after", json_object_get(command->positions, user));
    int result = ph_search_ask(run, "search account", arguments, items, &answer, err);
    if (result == PH_ENOTFOUND || result == PH_ECORRUPT) {
        const char *cause = result == PH_ENOTFOUND ? "the account was removed or renamed during the search"
                                                   : "the list of the account's mailboxes is damaged";
        json_array_append_new(items, json_pack("{s:s, s:s}", "user", user, "error", cause));
        *err = (struct ph_error){0};
        result = PH_OK;
    }
    take_warning(run, answer);
    json_auto_t *record = record_of(user, answer, items);
    PH_TRY(result);
    save(run, record); /* before the export, so that a resumed search knows every file */
    advance(command, record);
    return export_and_report(run, items, err);
}

static int search_accounts(struct command *command, struct ph_error *err)
{
    for (void *at = json_object_iter(command->accounts); at != NULL;
         at = json_object_iter_next(command->accounts, at)) {
        const char *user = json_object_iter_key(at);
        while (!json_is_true(json_object_get(command->positions, user))) {
            PH_TRY(search_step(command, user, err));
        }
    }
    return PH_OK;
}

/* ---- Resuming ---- */

/* Reports those messages of BATCH that are no longer among ITEMS, and keeps their exported files. Both have the same order.
 * Such a message may now be in a mailbox that the search has passed. */
static int report_missing(struct ph_search_run *run, const json_t *batch, const json_t *items,
                          struct ph_error *err)
{
    const json_t *ids = json_object_get(batch, "id");
    json_auto_t *missing = json_array();
    int result = PH_OK;
    for (size_t i = 0, at = 0; result == PH_OK && i < json_array_size(ids); i++) {
        if (json_equal(json_array_get(ids, i), json_object_get(json_array_get(items, at), "id"))) {
            at++;
            continue;
        }
        json_t *item = ph_search_name(batch, json_string_value(json_array_get(ids, i)));
        json_object_set_new(item, "error",
                            json_string("moved or deleted since the search was interrupted; search again"));
        result = run->export == NULL ? PH_OK : ph_search_export_keep(run->export, item, err);
        json_array_append_new(missing, item);
    }
    return result == PH_OK ? ph_search_print_items(run, missing, err) : result;
}

static int replay_step(struct command *command, const json_t *record, struct ph_error *err)
{
    struct ph_search_run *run = &command->run;
    const json_t *found = json_object_get(record, "found");
    advance(command, record);
    PH_TRY(export_and_report(run, json_object_get(record, "unreadable"), err));
    for (size_t i = 0; i < json_array_size(found); i++) {
        json_auto_t *items = json_array();
        PH_TRY(ph_search_ask(run, "search show", json_array_get(found, i), items, NULL, err));
        PH_TRY(report_missing(run, json_array_get(found, i), items, err));
        PH_TRY(export_and_report(run, items, err));
    }
    return PH_OK;
}

static int replay(struct command *command, struct ph_error *err)
{
    const char *started = ph_search_text(command->header, "started");
    json_object_set_new(command->run.summary, "resumed", json_string(started));
    if (!ph_cli_has(command->run.call, PH_CLI_JSON)) {
        fprintf(
            stderr,
            "Resuming the search of %s. It misses newer mail in what it has searched; --restart starts over.\n",
            started);
    }
    int result = PH_OK;
    for (json_t *record; result == PH_OK && (record = ph_search_state_next(command->run.state)) != NULL;) {
        result = replay_step(command, record, err);
        json_decref(record);
    }
    return result;
}

/* ---- The command ---- */

static int finish_export(const struct command *command, struct ph_error *err)
{
    const struct ph_search_run *run = &command->run;
    json_t *criteria = json_copy(run->criteria);
    json_object_del(criteria, "search");
    json_auto_t *description = json_pack(
        "{s:s, s:s, s:o, s:O, s:I, s:I, s:I, s:I}", "search", ph_search_text(command->header, "search"),
        "started", ph_search_text(command->header, "started"), "criteria", criteria, "scope", command->scopes,
        "accounts", (json_int_t)run->accounts, "searched", (json_int_t)run->searched, "found",
        (json_int_t)run->matches, "unreadable", (json_int_t)json_array_size(run->unreadable));
    json_object_set(description, "not_searched", json_object_get(run->summary, "not_searched"));
    return ph_search_export_finish(run->export, description, err);
}

static int search(struct command *command, struct ph_error *err)
{
    struct ph_search_run *run = &command->run;
    const char *directory = run->call->values[PH_CLI_EXPORT];
    command->header = run->state == NULL ? NULL : ph_search_state_next(run->state);
    const bool is_resumed = command->header != NULL;
    if (!is_resumed) {
        command->header = new_header();
    }
    PH_TRY(list_accounts(command, err));
    if (directory != NULL) {
        PH_TRY(ph_search_export_open(directory, is_resumed, &run->export, err));
    }
    if (is_resumed) {
        PH_TRY(replay(command, err));
    } else {
        save(run, command->header);
    }
    PH_TRY(search_accounts(command, err));
    json_object_set_new(run->summary, "not_searched", ph_search_count_not_searched(run));
    return run->export != NULL ? finish_export(command, err) : PH_OK;
}

static int execute(struct command *command, const struct ph_config *config, struct ph_error *err)
{
    struct ph_search_run *run = &command->run;
    int result = read_query(command, config, err);
    result = result == PH_OK ? ph_channel_open(config, &run->channel, err) : result;
    result = result == PH_OK ? open_state(command, config, err) : result;
    result = result == PH_OK ? search(command, err) : result;
    /* The state goes before the deletion starts: resuming after it would rewrite the manifest without the deleted mail. */
    if (ph_search_state_close(&run->state, result != PH_OK) && !ph_cli_has(run->call, PH_CLI_JSON)) {
        ph_search_clear_progress(run);
        fputs("The search is not complete. Run the same command to resume it.\n", stderr);
    }
    if (result == PH_OK) {
        ph_search_print_totals(run);
        result = ph_cli_has(run->call, PH_CLI_DELETE) ? ph_search_delete(run, err) : PH_OK;
    }
    ph_search_print_end(run, result == PH_OK);
    ph_search_export_free(&run->export);
    ph_channel_close(&run->channel);
    return result;
}

int ph_cli_search(const struct ph_cli_call *call)
{
    struct ph_error err = {0};
    if (check_usage(call, &err) != PH_OK) {
        (void)ph_cli_report(call, &err);
        return EX_USAGE;
    }
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    struct command command = {
        .run = {.call = call,
                .criteria = json_object(),
                .batches = json_array(),
                .named = json_object(),
                .spared = json_array(),
                .unreadable = json_array(),
                .summary = json_object(),
                .progress_ms = ph_mono_ms(&ph_clock_system)},
        .scopes = json_array(),
        .accounts = json_object(),
        .positions = json_object(),
    };
    if (execute(&command, config, &err) != PH_OK) {
        code = ph_cli_report(call, &err);
    } else if (json_array_size(command.run.unreadable) > 0) {
        code = EX_DATAERR;
    }
    json_t *const owned[] = {command.run.criteria, command.run.batches, command.run.unreadable,
                             command.run.summary,  command.scopes,      command.header,
                             command.accounts,     command.positions,   command.run.named,
                             command.run.spared};
    for (size_t i = 0; i < sizeof owned / sizeof owned[0]; i++) {
        json_decref(owned[i]);
    }
    ph_config_free(&config);
    return code;
}
