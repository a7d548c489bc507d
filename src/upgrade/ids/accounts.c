/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts users, credentials, states and partitions. Each row is written under its new owner before the old one is removed.
 *
 * Up to 0.4.0, some of them were stored under the account's name, and others under its key. In an own store the key is the id, so the
 * first kind moves. In a keyspace shared with James the name is the id, so the second kind does: the first pass removes what the name's
 * first holder has left under it, and the second pass moves the records of the present holder there.
 */
#include "account/domain_settings.h"
#include "account/last_login.h"
#include "account/mapping/james_mappings.h"
#include "account/record_rows.h"
#include "account/records.h"
#include "admin/core/operations.h"
#include "base/array.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "store/account/admin_token.h"
#include "store/account/app_password.h"
#include "store/account/directory_link.h"
#include "store/account/user.h"
#include "store/mailbox/annotation.h"
#include "upgrade/ids/table.h"

enum { PLAN_BYTES_MAX = 32 * 1024, PLAN_ROWS_MAX = 64 };

struct moving {
    const struct ph_upgrade_ids *ids;
    struct ph_db *db;
    struct ph_upgrade_move move;
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_error *err;
};

static void moving_init(struct moving *m, const struct ph_upgrade_ids *ids, struct ph_upgrade_move move,
                        struct ph_error *err)
{
    *m = (struct moving){ids, ids->upgrade->admin->db, move, .err = err};
    ph_arena_init(&m->arena, 0);
    ph_plan_init(&m->plan, &m->arena);
}

static void moving_fini(struct moving *m)
{
    ph_arena_fini(&m->arena);
}

static int flush(struct moving *m)
{
    const int result = m->plan.count == 0 ? PH_OK : ph_db_apply(m->db, &m->plan, m->err);
    ph_plan_init(&m->plan, &m->arena);
    return result;
}

/* ---- Partitions ---- */

struct entries {
    struct ph_arena *arena;
    PH_ARRAY(struct ph_annotation) list;
};

static void entries_fini(struct entries *entries)
{
    ph_array_fini(&entries->list);
}

static int add_entry(const struct ph_annotation *entry, void *ctx)
{
    struct entries *entries = ctx;
    const struct ph_bytes value =
        entry->value.len == 0 ? PH_BYTES("") : ph_arena_bytes(entries->arena, entry->value);
    ph_array_push(&entries->list, (struct ph_annotation){ph_arena_bytes(entries->arena, entry->key), value});
    return 0;
}

/* Marks and recent logins keep an expiry. */
static void copy_entry(struct moving *m, enum ph_record_id kind, const struct ph_annotation *entry)
{
    const struct ph_uuid to = ph_record_rows_id(kind, m->move.to);
    const uint64_t now_ms = ph_account_states_now_us(m->ids->states) / 1000;
    const bool has_marks = kind == PH_RECORD_VACATION_REPLIES || kind == PH_RECORD_DUPLICATES;
    uint64_t expires_ms = 0;
    if (has_marks && ph_bytes_starts(entry->key, PH_BYTES("#")) &&
        ph_bytes_to_u64(entry->value, &expires_ms)) {
        if (expires_ms > now_ms) {
            ph_store_mark_set(m->db, &m->plan, &to, entry->key, (int64_t)now_ms,
                              (expires_ms - now_ms + 999) / 1000);
        }
    } else if (kind == PH_RECORD_RECENT_LOGINS &&
               ph_bytes_starts(entry->key, ph_bytes_str(ph_record_kind((int)kind)->partition.prefix))) {
        ph_store_annotation_put_expiring(m->db, &m->plan, &to, entry, PH_RECENT_LOGINS_DAYS * 86400);
    } else {
        ph_store_annotation_put(&m->plan, &to, entry);
    }
}

/* Moves the whole partition that has KIND. Without a new owner, or for web sessions, it only removes it. */
static int move_partition(struct moving *m, enum ph_record_id kind)
{
    const struct ph_uuid from = ph_record_rows_id(kind, m->move.from);
    const bool is_kept = ph_id_is_set(m->move.to) && kind != PH_RECORD_WEB_SESSIONS;
    PH_LOCAL(entries_fini) struct entries entries = {.arena = &m->arena};
    size_t bytes = 0;
    PH_TRY(ph_store_annotation_list(m->db, &from, PH_BYTES(""), add_entry, &entries, m->err));
    for (size_t i = 0; is_kept && i < entries.list.count; i++) {
        const struct ph_annotation *entry = &entries.list.items[i];
        if (m->plan.count >= PLAN_ROWS_MAX || bytes + entry->value.len > PLAN_BYTES_MAX) {
            PH_TRY(flush(m));
            bytes = 0;
        }
        copy_entry(m, kind, entry);
        bytes += entry->value.len;
    }
    PH_TRY(flush(m));
    if (entries.list.count > 0) {
        ph_store_annotation_remove_all(&m->plan, &from);
    }
    return flush(m);
}

static int move_index_entry(struct moving *m, enum ph_record_id kind)
{
    struct ph_bytes value;
    PH_TRY(ph_record_get(m->db, kind, m->move.from, m->move.from.text, &m->arena, &value, m->err));
    if (value.len > 0) {
        ph_record_put(&m->plan, kind, m->move.to, m->move.to.text, value);
        ph_record_remove(&m->plan, kind, m->move.from, m->move.from.text);
    }
    return flush(m);
}

/* ---- Users and credentials ---- */

/* Reports whether a credential of the Unix time CREATED_MS was made for an earlier holder of a name than the account ID. Earlier
 * releases refused it, and allowed for clocks that differ by minutes. */
static bool is_left_over(const struct ph_upgrade_ids *ids, struct ph_bytes id, int64_t created_ms)
{
    enum { CLOCK_ERROR_MS = 5 * 60 * 1000 };
    uint64_t given_up_us = 0;
    return ph_bytes_to_u64(ph_bytes_from(id, ph_id_first_address(id).len + 1), &given_up_us) &&
           given_up_us <= ph_account_states_now_us(ids->states) &&
           created_ms < (int64_t)(given_up_us / 1000) - CLOCK_ERROR_MS;
}

static int move_app_password(const struct ph_app_password_row *row, void *ctx)
{
    struct moving *m = ctx;
    struct ph_app_password_row moved = *row;
    moved.user = m->move.to;
    if (row->hash.len > 0 && !is_left_over(m->ids, moved.user.text, row->created_ms)) {
        ph_store_app_password_put(&m->plan, &moved);
    }
    ph_store_app_password_remove(&m->plan, m->move.from, row->name);
    return 0;
}

/* The link of a directory entry follows its account, unless it leads to another account of the same entry. */
static int move_link(struct moving *m, struct ph_bytes entry)
{
    struct ph_id linked;
    struct ph_user_row other = {0};
    PH_TRY(ph_store_directory_link_get(m->db, entry, &m->arena, &linked, m->err));
    if (ph_id_is_set(linked) && !ph_id_eq(linked, m->move.from)) {
        const int result = ph_store_user_get(m->db, linked, &m->arena, &other, m->err);
        PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    }
    if (!ph_bytes_eq(other.password, entry)) {
        ph_store_directory_link_put(&m->plan, entry, m->move.to);
    }
    return flush(m);
}

static int copy_user(struct moving *m, const struct ph_user_row *row)
{
    const struct ph_bytes id = m->move.to.text;
    const bool has_scram = row->has_scram;
    ph_plan_add(&m->plan, PH_STAGE_TRUTH, PH_STMT_MIGRATE_USER_PUT, ph_text(id), ph_text(row->password),
                ph_text(row->alg), has_scram ? ph_blob(row->scram_salt) : ph_null(),
                has_scram ? ph_i64(row->scram_iterations) : ph_null(),
                has_scram ? ph_blob(row->scram_stored_key) : ph_null(),
                has_scram ? ph_blob(row->scram_server_key) : ph_null(),
                ph_text(ph_domain_of(ph_id_first_address(id))));
    PH_TRY(flush(m));
    /* In profile lwt, the removal of the previous row with this key has the time of another clock. */
    const int result = ph_store_user_check(m->db, m->move.to, m->err);
    return result == PH_ENOTFOUND
               ? ph_fail(
                     m->err, PH_EUNAVAILABLE,
                     "a user's row was not stored: check the clocks of the Cassandra nodes, and repeat the command")
               : result;
}

static int move_user(struct moving *m)
{
    struct ph_user_row row;
    int result = ph_store_user_get(m->db, m->move.from, &m->arena, &row, m->err);
    if (result != PH_OK) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    result = ph_store_user_check(m->db, m->move.to, m->err);
    PH_TRY(result == PH_ENOTFOUND ? copy_user(m, &row) : result);
    PH_TRY(ph_bytes_eq(row.alg, PH_DIRECTORY_ALG) ? move_link(m, row.password) : PH_OK);
    ph_store_user_remove(&m->plan, m->move.from);
    return flush(m);
}

static int move_account(const struct ph_upgrade_ids *ids, struct ph_upgrade_move move, struct ph_error *err)
{
    /* The token of a web session has the old name in it, which may be another account's id. */
    static const enum ph_record_id partitions[] = {
        PH_RECORD_DISPLAY_NAME,     PH_RECORD_WEB_SESSIONS, PH_RECORD_PUSH,       PH_RECORD_USES,
        PH_RECORD_RETIRED_IDS,      PH_RECORD_DELETED_LOGS, PH_RECORD_METADATA,   PH_RECORD_VACATION,
        PH_RECORD_VACATION_REPLIES, PH_RECORD_SCRIPTS,      PH_RECORD_SCRIPT_IDS, PH_RECORD_DUPLICATES,
    };
    PH_LOCAL(moving_fini) struct moving m;
    moving_init(&m, ids, move, err);
    PH_TRY(move_user(&m));
    PH_TRY(ph_store_app_password_list_with_remains(m.db, move.from, move_app_password, &m, err));
    PH_TRY(flush(&m));
    for (size_t i = 0; i < sizeof partitions / sizeof partitions[0]; i++) {
        PH_TRY(move_partition(&m, partitions[i]));
    }
    PH_TRY(move_index_entry(&m, PH_RECORD_PUSH_INDEX));
    return move_index_entry(&m, PH_RECORD_VACATION_INDEX);
}

struct tokens {
    struct moving *moving;
    struct entries changes; /* a hash, and the new scopes, or none if the token goes */
};

static int note_token(const struct ph_admin_token_row *row, void *ctx)
{
    struct tokens *tokens = ctx;
    struct moving *m = tokens->moving;
    const struct ph_id user = ph_token_user(row->scopes);
    const struct ph_bytes id = ph_upgrade_id_text(m->ids, user.text, &m->arena);
    if (!ph_id_is_set(user) || ph_bytes_eq(id, user.text)) {
        return 0;
    }
    const char *scopes =
        is_left_over(m->ids, id, row->created_ms)
            ? ""
            : ph_arena_printf(&m->arena, PH_TOKEN_OF_USER "%s", ph_arena_strdup(&m->arena, id));
    return add_entry(&(struct ph_annotation){row->hash, ph_bytes_str(scopes)}, &tokens->changes);
}

static int convert_tokens(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    PH_LOCAL(moving_fini) struct moving m;
    moving_init(&m, ids, (struct ph_upgrade_move){0}, err);
    struct tokens tokens = {&m, {.arena = &m.arena}};
    int result = ph_store_admin_token_list(m.db, note_token, &tokens, err);
    for (size_t i = 0; result == PH_OK && i < tokens.changes.list.count; i++) {
        const struct ph_annotation *change = &tokens.changes.list.items[i];
        if (change->value.len == 0) {
            ph_store_admin_token_remove(&m.plan, change->key);
        } else {
            ph_store_admin_token_set_scopes(&m.plan, change->key, change->value);
        }
        result = flush(&m);
    }
    entries_fini(&tokens.changes);
    return result;
}

/* ---- States ---- */

/* An empty TO removes the state. */
static void move_state(const struct ph_upgrade_ids *ids, struct ph_plan *plan, int state,
                       struct ph_bytes from, struct ph_bytes to, struct ph_bytes value)
{
    if (ph_bytes_eq(from, to)) {
        return;
    }
    if (to.len > 0 && ph_upgrade_state(ids, state, to, plan->arena).len == 0) {
        ph_upgrade_set_state(ids, plan, state, to, value);
    }
    ph_upgrade_set_state(ids, plan, state, from, PH_BYTES(""));
}

static int convert_state_of_name(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                                 struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    (void)err;
    move_state(ids, plan, state, name,
               (state == PH_ACCOUNT_GRANTED_GROUP ? ph_upgrade_holder_text : ph_upgrade_id_text)(ids, name,
                                                                                                 plan->arena),
               value);
    return PH_OK;
}

static int convert_own_store(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    static const int states[] = {PH_ACCOUNT_SUSPENDED, PH_ACCOUNT_CLOSED,   PH_ACCOUNT_LIMITS,
                                 PH_ACCOUNT_SHARED,    PH_ACCOUNT_REMOVING, PH_ACCOUNT_GRANTED_GROUP};
    if (ids->move_count == 0) {
        return PH_OK;
    }
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        PH_TRY(ph_upgrade_each_state(ids, states[i], convert_state_of_name, err));
    }
    for (size_t i = 0; i < ids->move_count; i++) {
        PH_TRY(move_account(ids, ids->moves[i], err));
    }
    return convert_tokens(ids, err);
}

/* ---- A keyspace shared with James ---- */

static struct ph_bytes present_key(const struct ph_upgrade_ids *ids, struct ph_bytes name,
                                   struct ph_arena *arena)
{
    return ph_upgrade_holder_at(ids, name, UINT64_MAX, arena).text;
}

/* Returns what this pass makes of KEY, or nothing if its records must go. */
static struct ph_bytes convert_key(const struct ph_upgrade_ids *ids, struct ph_bytes key,
                                   struct ph_arena *arena)
{
    if (ids->is_first_pass) {
        return ph_bytes_eq(present_key(ids, key, arena), key) ? key : PH_BYTES("");
    }
    const uint8_t *hash = key.len == 0 ? NULL : memrchr(key.ptr, '#', key.len);
    const struct ph_bytes name = hash == NULL ? key : ph_bytes_first(key, (size_t)(hash - key.ptr));
    return ph_bytes_eq(present_key(ids, name, arena), key) ? name : key;
}

/* The authors of rules and forwards are converted with them. */
static bool is_author_of_setting(struct ph_bytes kind_and_key)
{
    const struct ph_bytes name = ph_bytes_next_word(&kind_and_key);
    for (size_t i = 0; i < ph_record_kind_count; i++) {
        const struct ph_record_kind *kind = &ph_record_kinds[i];
        if (ph_bytes_eq(ph_bytes_str(kind->name), name)) {
            return !kind->is_rule && kind->id != PH_RECORD_FORWARDS;
        }
    }
    return true;
}

/* The name of the state has a key before its tab, after it, or both. A subject has "u:" before its key. */
static int convert_state_of_key(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                                struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    (void)err;
    struct ph_arena *arena = plan->arena;
    const bool is_hold = state == PH_RULE_HOLD || state == PH_ACCOUNT_HOLD_ENDED;
    const char *prefix = is_hold || state == PH_RULE_AUTHOR ? "u:" : "";
    const size_t tab = ph_bytes_find(name, '\t');
    struct ph_bytes first = ph_bytes_from(ph_bytes_first(name, tab), strlen(prefix));
    struct ph_bytes second = ph_bytes_from(name, tab + 1);
    /* A hold is never removed. */
    if (!ph_bytes_starts(name, ph_bytes_str(prefix)) || (is_hold && ids->is_first_pass) ||
        (state == PH_RULE_AUTHOR && !is_author_of_setting(second))) {
        return PH_OK;
    }
    first = state == PH_ACCOUNT_UNCLAIMED ? first : convert_key(ids, first, arena);
    second =
        state == PH_ACCOUNT_UNCLAIMED || state == PH_RULE_SUPPORT ? convert_key(ids, second, arena) : second;
    const bool has_tab = tab < name.len;
    const char *to = first.len == 0 || (has_tab && second.len == 0)
                         ? ""
                         : ph_arena_printf(arena, "%s%s%s%s", prefix, ph_arena_strdup(arena, first),
                                           has_tab ? "\t" : "", ph_arena_strdup(arena, second));
    move_state(ids, plan, state, name, ph_bytes_str(to), value);
    return PH_OK;
}

/* The value of a link ends with its maker, which is "admin:" and a key for an administrator. */
static int convert_link_maker(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                              struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    enum { WORDS_BEFORE = 4 };
    (void)err;
    struct ph_bytes key = value;
    for (unsigned i = 0; i < WORDS_BEFORE; i++) {
        (void)ph_bytes_next_word(&key);
    }
    if (!ph_bytes_starts(key, PH_BYTES("admin:"))) {
        return PH_OK;
    }
    key = ph_bytes_from(key, sizeof "admin:" - 1);
    const struct ph_bytes id = convert_key(ids, key, plan->arena);
    if (id.len < key.len) { /* it is the start of the key */
        ph_upgrade_set_state(ids, plan, state, name,
                             ph_bytes_first(value, id.len == 0 ? 0 : value.len - key.len + id.len));
    }
    return PH_OK;
}

/* One partition has the OIDC subject, the second factor and the logins. The time in the subject's index tells the holders apart. */
static int convert_partition_of_key(const struct ph_upgrade_ids *ids, int state, struct ph_bytes name,
                                    struct ph_bytes value, struct ph_plan *plan, struct ph_error *err)
{
    (void)state;
    (void)value;
    const struct ph_id id = ph_id_stored(name);
    const struct ph_id key = ph_id_stored(present_key(ids, name, plan->arena));
    if (ph_id_eq(key, id)) {
        return PH_OK;
    }
    PH_LOCAL(moving_fini) struct moving m;
    moving_init(
        &m, ids,
        ids->is_first_pass ? (struct ph_upgrade_move){id, PH_NO_ID} : (struct ph_upgrade_move){key, id}, err);
    struct ph_bytes binding;
    PH_TRY(ph_record_get(m.db, PH_RECORD_OIDC_SUBJECT, m.move.from, PH_BYTES(""), &m.arena, &binding, err));
    const struct ph_bytes subject = ph_bytes_from(binding, ph_bytes_find(binding, '\n') + 1);
    if (subject.len > 0) {
        const uint64_t bound_us = ids->is_first_pass ? 1 : ph_address_row(ids->states, name).since_us + 1;
        ph_record_put(&m.plan, PH_RECORD_OIDC_INDEX, ph_id_stored(subject), name,
                      ph_bytes_str(ph_arena_printf(&m.arena, "%llu", (unsigned long long)bound_us)));
    }
    return move_partition(&m, PH_RECORD_RECENT_LOGINS);
}

static int convert_shared_keyspace(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    static const int states[] = {
        PH_ACCOUNT_VALID_AFTER, PH_RULE_ADMINISTRATOR, PH_ACCOUNT_SECOND_FACTOR, PH_ACCOUNT_LINK,
        PH_RULE_SUPPORT,        PH_RULE_HOLD,          PH_ACCOUNT_HOLD_ENDED,    PH_RULE_AUTHOR,
        PH_ACCOUNT_UNCLAIMED,   PH_ACCOUNT_CONTESTED,  PH_ACCOUNT_ACCESS_LEFT,   PH_ACCOUNT_CHANGED_HANDS,
    };
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        PH_TRY(ph_upgrade_each_state(ids, states[i], convert_state_of_key, err));
    }
    PH_TRY(ph_upgrade_each_state(ids, PH_ACCOUNT_LINK, convert_link_maker, err));
    return ph_upgrade_each_state(ids, PH_OLD_HOLDERS, convert_partition_of_key, err);
}

int ph_upgrade_ids_of_accounts(const struct ph_upgrade_ids *ids, struct ph_error *err)
{
    return ph_accounts_is_shared_with_james(ids->upgrade->admin->accounts) ? convert_shared_keyspace(ids, err)
                                                                           : convert_own_store(ids, err);
}
