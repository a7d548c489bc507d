/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state PH_UPGRADE_TARGET of PH_UPGRADE_PASS is "1" once the table is built, and "2" and "3" after the passes. It is removed last.
 * A run that starts again after that finds no holders, and so nothing to move.
 */
#include "admin/core/operations.h"
#include "base/array.h"
#include "base/local.h"
#include "store/account/directory_link.h"
#include "upgrade/ids/table.h"

/* Ends the first pass's form of an id that looks like an address. */
#define MARK "#"

struct ph_bytes ph_upgrade_id_text(const struct ph_upgrade_ids *ids, struct ph_bytes text,
                                   struct ph_arena *arena)
{
    const struct ph_bytes address = ph_id_first_address(text);
    if (!ids->is_first_pass) {
        return ph_bytes_eq(ph_bytes_from(text, address.len), PH_BYTES(MARK)) ? address : text;
    }
    const struct ph_bytes id = ph_upgrade_state(ids, PH_UPGRADE_TARGET, text, arena);
    if (id.len == 0 || ph_bytes_eq(text, PH_BYTES(PH_UPGRADE_PASS))) {
        return text;
    }
    return ph_id_first_address(id).len < id.len
               ? id
               : ph_bytes_str(ph_arena_printf(arena, "%s" MARK, ph_arena_strdup(arena, id)));
}

struct ph_bytes ph_upgrade_holder_text(const struct ph_upgrade_ids *ids, struct ph_bytes text,
                                       struct ph_arena *arena)
{
    const struct ph_id account = ph_id_stored(ph_upgrade_state(ids, PH_UPGRADE_TARGET, text, arena));
    return ids->is_first_pass && ph_id_is_set(account) && !ph_id_is_current(ids->states, account)
               ? ph_id_of(ids->states, text).text
               : ph_upgrade_id_text(ids, text, arena);
}

struct moves {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_upgrade_move) list;
};

static void moves_fini(struct moves *moves)
{
    ph_array_fini(&moves->list);
}

static void add_move(struct ph_bytes name, struct ph_bytes id, void *ctx)
{
    struct moves *moves = ctx;
    (void)id;
    ph_array_push(&moves->list, (struct ph_upgrade_move){.from = {ph_arena_bytes(moves->arena, name)}});
}

static int run_pass(struct ph_upgrade_ids ids, bool is_first, struct ph_error *err)
{
    static ph_upgrade_converter *const converters[] = {
        ph_upgrade_ids_of_accounts, ph_upgrade_ids_of_mailboxes, ph_upgrade_ids_of_rights,
        ph_upgrade_ids_of_mappings, ph_upgrade_ids_of_logs,      ph_upgrade_ids_of_scripts,
    };
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(moves_fini) struct moves moves = {.arena = &arena};
    ph_account_state_each(ids.states, (enum ph_account_state)PH_UPGRADE_TARGET, PH_BYTES(""), add_move,
                          &moves);
    for (size_t i = 0; i < moves.list.count; i++) {
        struct ph_bytes from = moves.list.items[i].from.text;
        ids.is_first_pass = true;
        from = is_first ? from : ph_upgrade_id_text(&ids, from, &arena);
        ids.is_first_pass = is_first;
        const struct ph_bytes to = ph_upgrade_id_text(&ids, from, &arena);
        if (!ph_bytes_eq(from, to)) {
            moves.list.items[ids.move_count++] = (struct ph_upgrade_move){{from}, {to}};
        }
    }
    ids.is_first_pass = is_first;
    ids.moves = moves.list.items;
    for (size_t i = 0; i < sizeof converters / sizeof converters[0]; i++) {
        PH_TRY(converters[i](&ids, err));
    }
    return PH_OK;
}

static int record_pass(const struct ph_upgrade_ids *ids, struct ph_bytes pass, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_upgrade_set_state(ids, &plan, PH_UPGRADE_TARGET, PH_BYTES(PH_UPGRADE_PASS), pass);
    return ph_db_apply(ids->upgrade->admin->db, &plan, err);
}

/* On SQLite, the store does not say whether the old name was to become an alias. It becomes one, so that no mail is refused. */
static int complete_rename(const struct ph_upgrade_ids *ids, int state, struct ph_bytes from,
                           struct ph_bytes to, struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_mapping alias = {from, to, PH_MAPPING_ALIAS};
    int result = PH_OK;
    if (ph_upgrade_rename_has_begun(ids, from, to) &&
        ph_upgrade_state(ids, PH_OLD_RENAMED, from, plan->arena).len == 0) {
        const bool has_alias =
            !ph_bytes_eq(ph_upgrade_state(ids, PH_OLD_MOVING_ALIAS, from, plan->arena), PH_BYTES("no"));
        ph_upgrade_say(ids->upgrade->report, "the interrupted rename of %s to %s is complete%s",
                       ph_arena_strdup(plan->arena, from), ph_arena_strdup(plan->arena, to),
                       has_alias ? ", and the old name is an alias" : "");
        result = has_alias ? ph_mapping_add(ids->upgrade->admin->accounts, &alias, err) : PH_OK;
    }
    ph_upgrade_set_state(ids, plan, state, from, PH_BYTES(""));
    return result == PH_ECONFLICT ? PH_OK : result;
}

/* Two of the old states are still in use for domains, whose names start with "@". */
static int remove_state(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                        struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    (void)value;
    (void)err;
    if (!ph_bytes_starts(name, PH_BYTES("@")) && !ph_bytes_eq(name, PH_BYTES(PH_UPGRADE_PASS))) {
        ph_upgrade_set_state(ids, plan, state, name, PH_BYTES(""));
    }
    return PH_OK;
}

static int stop_at_link(struct ph_bytes entry, struct ph_id user, void *ctx)
{
    (void)entry;
    (void)user;
    (void)ctx;
    return 1;
}

int ph_upgrade_to_ids(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    static const int old_states[] = {PH_OLD_MOVING_FROM, PH_OLD_MOVING_ALIAS, PH_OLD_SALT,
                                     PH_OLD_HOLDERS,     PH_OLD_RENAMED,      PH_OLD_REMOVED,
                                     PH_UPGRADE_TARGET};
    struct ph_upgrade_ids ids = {.upgrade = upgrade, .states = ph_accounts_states(upgrade->admin->accounts)};
    PH_LOCAL_ARENA(arena);
    /* A backup is converted without its configuration. */
    const int linked = upgrade->has_directory ? 1
                                              : ph_store_directory_link_each(upgrade->admin->db, &arena,
                                                                             stop_at_link, NULL, err);
    PH_TRY(linked == 1 ? PH_OK : linked);
    ids.has_directory = linked == 1;
    uint64_t pass = 0;
    (void)ph_bytes_to_u64(ph_upgrade_state(&ids, PH_UPGRADE_TARGET, PH_BYTES(PH_UPGRADE_PASS), &arena),
                          &pass);
    if (pass < 1) {
        PH_TRY(ph_upgrade_build_addresses(&ids, err));
        PH_TRY(record_pass(&ids, PH_BYTES("1"), err));
    }
    if (pass < 2) {
        PH_TRY(run_pass(ids, true, err));
        PH_TRY(record_pass(&ids, PH_BYTES("2"), err));
    }
    if (pass < 3) {
        PH_TRY(run_pass(ids, false, err));
        PH_TRY(record_pass(&ids, PH_BYTES("3"), err));
    }
    ph_accounts_clear_cache(upgrade->admin->accounts);
    PH_TRY(ph_upgrade_each_state(&ids, PH_OLD_MOVING_TO, complete_rename, err));
    PH_TRY(ph_upgrade_end_empty_groups(&ids, err));
    for (size_t i = 0; i < sizeof old_states / sizeof old_states[0]; i++) {
        PH_TRY(ph_upgrade_each_state(&ids, old_states[i], remove_state, err));
    }
    return record_pass(&ids, PH_BYTES(""), err);
}
