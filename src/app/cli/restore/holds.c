/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys of the holds' rows tell which are dropped, and reading them needs neither a copy nor an encryption key. Only if there
 * are any is the store opened, for the reasons and the present names of the accounts.
 */
#include "app/cli/restore/holds.h"

#include "account/holds.h"
#include "account/record_rows.h"
#include "app/cli/output/terminal.h"
#include "app/cli/transfer/old_store.h"
#include "app/cli/transfer/remote.h"
#include "db/sqlite/peek.h"

static const char PREFIX[] = {PH_RULE_HOLD, '/', '\0'};

static void add_key(const char *key, void *ctx)
{
    json_object_set_new_nocheck(ctx, key, json_true());
}

static void remove_key(const char *key, void *ctx)
{
    json_object_del(ctx, key);
}

static int find_dropped(const char *data_dir, const char *generation_dir, json_t *keys, struct ph_error *err)
{
    const struct ph_uuid id = ph_record_rows_id(PH_RECORD_STATES, PH_BYTES(""));
    const int result = ph_sqlite_peek_annotation_keys(data_dir, &id, PREFIX, add_key, keys, err);
    return result == PH_OK && json_object_size(keys) > 0
               ? ph_sqlite_peek_annotation_keys(generation_dir, &id, PREFIX, remove_key, keys, err)
               : result;
}

/* Without ACCOUNTS there is no reason, and an account has the first address that it had. */
static json_t *describe(const char *key, struct ph_accounts *accounts, struct ph_arena *arena)
{
    const struct ph_bytes row = ph_bytes_from(ph_bytes_str(key), sizeof PREFIX - 1);
    const struct ph_bytes subject = ph_bytes_first(row, ph_bytes_find(row, '\t'));
    const struct ph_bytes id = ph_bytes_from(row, subject.len + 1);
    struct ph_account_states *empty = ph_account_states_new(NULL, &ph_clock_system);
    const struct ph_bytes name =
        ph_hold_name(accounts == NULL ? empty : ph_accounts_states(accounts), subject, arena);
    ph_account_states_free(&empty);
    const struct ph_legal_hold *hold = accounts == NULL ? NULL : ph_holds_of(accounts, name, arena);
    while (hold != NULL && !ph_bytes_eq(hold->id, id)) {
        hold = hold->next;
    }
    return json_pack("{s:o, s:o, s:o?}", "id", ph_cli_text(ph_arena_strdup(arena, id)), "name",
                     ph_cli_text(ph_arena_strdup(arena, name)), "reason",
                     hold == NULL ? NULL : ph_cli_text(ph_arena_strdup(arena, hold->reason)));
}

static json_t *describe_all(json_t *keys, const struct ph_config *config, const char *data_dir,
                            struct ph_arena *arena)
{
    struct ph_old_store store = {.lock = -1};
    struct ph_error ignored = {0};
    struct ph_error err = {0};
    const bool is_open = json_object_size(keys) > 0 && config != NULL &&
                         ph_old_store_open(&store, config, data_dir, &ignored) == PH_OK;
    struct ph_accounts *accounts = is_open ? ph_channel_admin(store.side.channel)->accounts : NULL;
    json_t *holds = json_array();
    for (void *at = json_object_iter(keys); at != NULL; at = json_object_iter_next(keys, at)) {
        json_array_append_new(holds, describe(json_object_iter_key(at), accounts, arena));
    }
    if (ph_old_store_close(&store, &err) != PH_OK) {
        ph_terminal_printf(stderr, "posthouse: warning: %s\n", err.text);
    }
    return holds;
}

static void print_hold(const json_t *hold)
{
    const char *reason = json_string_value(json_object_get(hold, "reason"));
    ph_terminal_printf(stdout, "%-13s %s on %s: %s", "drops hold",
                       json_string_value(json_object_get(hold, "id")),
                       json_string_value(json_object_get(hold, "name")),
                       reason == NULL ? "reason not read; the account may have a newer name" : reason);
    fputc('\n', stdout);
}

void ph_restore_report_holds(const struct ph_cli_call *call, const struct ph_config *config,
                             const char *data_dir, const char *generation, json_t *report)
{
    struct ph_arena arena;
    struct ph_error err = {0};
    json_t *keys = json_object();
    ph_arena_init(&arena, 0);
    const int result = find_dropped(
        data_dir, ph_arena_printf(&arena, "%s/generations/%s", call->words[0], generation), keys, &err);
    json_t *holds = result == PH_OK ? describe_all(keys, config, data_dir, &arena) : json_null();
    for (size_t i = 0; i < json_array_size(holds) && !ph_cli_has(call, PH_CLI_JSON); i++) {
        print_hold(json_array_get(holds, i));
    }
    if (result != PH_OK) {
        ph_terminal_printf(
            stderr,
            "posthouse: warning: cannot tell whether the restore drops legal holds (%s): compare `posthouse hold list` "
            "with your records before you start the server\n",
            err.text);
    } else if (json_array_size(holds) > 0) {
        fprintf(stderr,
                "posthouse: warning: the backup lacks %zu of the present legal holds: place them again with "
                "`posthouse hold add` before you start the server\n",
                json_array_size(holds));
    }
    json_object_set_new(report, "dropped_holds", holds);
    json_decref(keys);
    ph_arena_fini(&arena);
}
