/* SPDX-License-Identifier: Apache-2.0 */
/* The last login is "MILLISECONDS PROTOCOL". The recent logins are one list (account/login_list.h) under each server's id. */
#include "account/last_login.h"

#include <stdlib.h>

#include "account/accounts-private.h"
#include "account/records.h"
#include "base/local.h"
#include "base/map.h"
#include "base/mem.h"

enum { WRITE_INTERVAL_MS = 3600 * 1000, DAY_SECONDS = 86400, ACCOUNTS_PER_PLAN = 125 };

struct entry {
    struct ph_map_node node;
    const char *protocol;
    uint64_t login_ms; /* of the user's own last login; 0: there was only support */
    struct ph_login_list list;
    uint64_t due_ms; /* when it is written if it has changed, and otherwise forgotten */
    bool has_changed;
    char user[]; /* the text of an id */
};

struct ph_last_logins {
    pthread_mutex_t lock;
    struct ph_map entries;
    uint64_t expiry_due_ms; /* belongs to the thread that flushes */
};

struct ph_last_logins *ph_last_logins_new(void)
{
    struct ph_last_logins *logins = ph_zalloc(sizeof *logins);
    pthread_mutex_init(&logins->lock, NULL);
    return logins;
}

static void free_entry(void *item)
{
    ph_login_list_fini(&((struct entry *)item)->list);
    free(item);
}

void ph_last_logins_free(struct ph_last_logins **logins)
{
    ph_map_fini(&(*logins)->entries, free_entry);
    pthread_mutex_destroy(&(*logins)->lock);
    free(*logins);
    *logins = NULL;
}

static struct ph_id user_of(const struct entry *entry)
{
    return ph_id_stored(ph_bytes_str(entry->user));
}

static bool has_user(const void *item, const void *user)
{
    return ph_id_eq(user_of(item), *(const struct ph_id *)user);
}

static struct entry *find(const struct ph_last_logins *logins, struct ph_id user)
{
    return ph_map_find(&logins->entries, ph_hash_bytes(user.text), has_user, &user);
}

static uint64_t now_ms_of(const struct ph_accounts *accounts)
{
    return ph_account_states_now_us(accounts->states) / 1000;
}

/* Returns the time before which a login has expired. */
static uint64_t oldest_ms_of(const struct ph_accounts *accounts)
{
    const uint64_t kept_ms = (uint64_t)PH_RECENT_LOGINS_DAYS * DAY_SECONDS * 1000;
    const uint64_t now_ms = now_ms_of(accounts);
    return now_ms > kept_ms ? now_ms - kept_ms : 0;
}

void ph_last_login_note(struct ph_accounts *accounts, struct ph_id user, const char *protocol,
                        const struct ph_address *peer, const char *credential)
{
    struct ph_last_logins *logins = accounts->last_logins;
    const uint64_t now_ms = now_ms_of(accounts);
    const struct ph_login_entry login = {now_ms, now_ms, *peer, ph_bytes_str(protocol),
                                         ph_bytes_of(credential, strcspn(credential, "\n"))};
    pthread_mutex_lock(&logins->lock);
    struct entry *entry = find(logins, user);
    if (entry == NULL) {
        entry = ph_zalloc(sizeof *entry + user.text.len + 1);
        memcpy(entry->user, user.text.ptr, user.text.len);
        ph_map_add(&logins->entries, &entry->node, ph_hash_bytes(user.text));
    }
    if (!ph_bytes_starts(login.credential, PH_BYTES(PH_CREDENTIAL_SUPPORT))) {
        entry->protocol = protocol;
        entry->login_ms = now_ms;
    }
    entry->has_changed = true;
    if (ph_login_list_add(&entry->list, &login)) {
        entry->due_ms = 0;
    }
    pthread_mutex_unlock(&logins->lock);
}

/* ---- Writing ---- */

struct due {
    struct ph_id user;
    struct ph_bytes last;
    struct ph_bytes list;
};
typedef PH_ARRAY(struct due) due_list;

static void take_due(struct ph_accounts *accounts, bool is_final, struct ph_arena *arena, due_list *out_list)
{
    struct ph_last_logins *logins = accounts->last_logins;
    const uint64_t now_ms = now_ms_of(accounts);
    pthread_mutex_lock(&logins->lock);
    for (struct entry *next = ph_map_first(&logins->entries); next != NULL;) {
        struct entry *entry = next;
        next = ph_map_next(&logins->entries, &entry->node);
        if (!is_final && now_ms < entry->due_ms) {
            continue;
        }
        if (entry->has_changed) {
            const char *last =
                entry->login_ms == 0
                    ? ""
                    : ph_arena_printf(arena, "%llu %s", (unsigned long long)entry->login_ms, entry->protocol);
            ph_array_push(out_list, (struct due){ph_id_copy(arena, user_of(entry)), ph_bytes_str(last),
                                                 ph_login_list_format(&entry->list, arena)});
            entry->due_ms = now_ms + WRITE_INTERVAL_MS;
            entry->has_changed = false;
        } else {
            ph_map_remove(&logins->entries, &entry->node);
            free_entry(entry);
        }
    }
    pthread_mutex_unlock(&logins->lock);
}

static void put_back(struct ph_last_logins *logins, const struct due *dues, size_t count)
{
    pthread_mutex_lock(&logins->lock);
    for (size_t i = 0; i < count; i++) {
        struct entry *entry = find(logins, dues[i].user);
        if (entry != NULL) {
            entry->has_changed = true;
            entry->due_ms = 0;
        }
    }
    pthread_mutex_unlock(&logins->lock);
}

/* Returns the stored form of the entries of two lists that have not expired. */
static struct ph_bytes merge(const struct ph_accounts *accounts, struct ph_bytes one, struct ph_bytes other,
                             struct ph_arena *arena)
{
    PH_LOCAL(ph_login_list_fini) struct ph_login_list list = {0};
    ph_login_list_parse(&list, one, oldest_ms_of(accounts));
    ph_login_list_parse(&list, other, oldest_ms_of(accounts));
    return ph_login_list_format(&list, arena);
}

static int write_some(struct ph_accounts *accounts, const char *server, const struct due *dues, size_t count,
                      struct ph_error *err)
{
    struct ph_id users[ACCOUNTS_PER_PLAN];
    struct ph_bytes servers[ACCOUNTS_PER_PLAN];
    struct ph_bytes stored[ACCOUNTS_PER_PLAN];
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (size_t i = 0; i < count; i++) {
        users[i] = dues[i].user;
        servers[i] = ph_bytes_str(server);
    }
    PH_TRY(ph_records_get(accounts->db, PH_RECORD_RECENT_LOGINS, users, servers, count, &arena, stored, err));
    for (size_t i = 0; i < count; i++) {
        if (ph_user_is_current(accounts, users[i])) {
            const struct ph_record_entry list = {servers[i],
                                                 merge(accounts, stored[i], dues[i].list, &arena)};
            if (dues[i].last.len > 0) {
                ph_record_put(&plan, PH_RECORD_LAST_LOGIN, users[i], PH_BYTES(""), dues[i].last);
            }
            ph_record_put_expiring(accounts->db, &plan, PH_RECORD_RECENT_LOGINS, users[i], &list,
                                   PH_RECENT_LOGINS_DAYS * DAY_SECONDS);
        }
    }
    return plan.count > 0 ? ph_db_apply(accounts->db, &plan, err) : PH_OK;
}

int ph_last_logins_flush(struct ph_accounts *accounts, const struct ph_uuid *server, bool is_final,
                         struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    char id[PH_UUID_TEXT_LEN + 1];
    PH_LOCAL_HEAP due_list list = {0};
    int result = PH_OK;
    ph_uuid_format(server, id);
    take_due(accounts, is_final, &arena, &list);
    for (size_t at = 0; result == PH_OK && at < list.count; at += ACCOUNTS_PER_PLAN) {
        const size_t left = list.count - at;
        result = write_some(accounts, id, list.items + at,
                            left < ACCOUNTS_PER_PLAN ? left : ACCOUNTS_PER_PLAN, err);
        if (result != PH_OK) {
            put_back(accounts->last_logins, list.items + at, left);
        }
    }
    return result;
}

/* ---- The rows of all servers ---- */

struct visit {
    struct ph_accounts *accounts;
    struct ph_error *err;
    struct ph_id user;
    struct ph_login_list *list; /* of a reader */
    struct ph_plan *plan;       /* of a writer */
};

static int each_row(struct visit *visit, ph_record_visitor *each)
{
    return ph_records_list(visit->accounts->db, PH_RECORD_RECENT_LOGINS, visit->user, PH_BYTES(""), each,
                           visit, visit->err);
}

static int expire_row(const struct ph_record_entry *row, void *ctx)
{
    const struct visit *visit = ctx;
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes kept = merge(visit->accounts, row->value, PH_BYTES(""), &arena);
    if (kept.len != row->value.len) {
        ph_record_set(visit->plan, PH_RECORD_RECENT_LOGINS, visit->user, row->key, kept);
    }
    return PH_OK;
}

static int delete_row(const struct ph_record_entry *row, void *ctx)
{
    const struct visit *visit = ctx;
    ph_record_remove(visit->plan, PH_RECORD_RECENT_LOGINS, visit->user, row->key);
    return PH_OK;
}

/* Applies the plan of VISIT, if it has at least MIN statements, and empties it. */
static int apply(const struct visit *visit, size_t min)
{
    if (visit->plan->count < min) {
        return PH_OK;
    }
    struct ph_arena *arena = visit->plan->arena;
    const int result = ph_db_apply(visit->accounts->db, visit->plan, visit->err);
    ph_arena_reset(arena);
    ph_plan_init(visit->plan, arena);
    return result;
}

static int expire_user(struct ph_id user, void *ctx)
{
    struct visit *visit = ctx;
    visit->user = user;
    PH_TRY(each_row(visit, expire_row));
    return apply(visit, ACCOUNTS_PER_PLAN);
}

int ph_last_logins_expire(struct ph_accounts *accounts, struct ph_error *err)
{
    if (!ph_db_traits(accounts->db)->is_local || now_ms_of(accounts) < accounts->last_logins->expiry_due_ms) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    struct visit visit = {accounts, err, .plan = &plan};
    ph_plan_init(&plan, &arena);
    accounts->last_logins->expiry_due_ms = now_ms_of(accounts) + ((uint64_t)DAY_SECONDS * 1000);
    PH_TRY(ph_user_list(accounts, PH_BYTES(""), expire_user, &visit, err));
    return apply(&visit, 1);
}

static int plan_removal(struct visit *visit, struct ph_id user)
{
    struct ph_last_logins *logins = visit->accounts->last_logins;
    pthread_mutex_lock(&logins->lock);
    struct entry *entry = find(logins, user);
    if (entry != NULL) {
        ph_map_remove(&logins->entries, &entry->node);
        free_entry(entry);
    }
    pthread_mutex_unlock(&logins->lock);
    visit->user = user;
    ph_record_remove(visit->plan, PH_RECORD_LAST_LOGIN, user, PH_BYTES(""));
    return each_row(visit, delete_row);
}

int ph_last_login_remove(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    struct visit visit = {accounts, err, .plan = &plan};
    ph_plan_init(&plan, &arena);
    PH_TRY(plan_removal(&visit, user));
    return apply(&visit, 1);
}

/* ---- Reading ---- */

int ph_last_login_get(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                      struct ph_last_login *out_login, struct ph_error *err)
{
    *out_login = (struct ph_last_login){0};
    const int result = ph_record_get(accounts->db, PH_RECORD_LAST_LOGIN, user, PH_BYTES(""), arena,
                                     &out_login->protocol, err);
    (void)ph_bytes_to_u64(ph_bytes_next_word(&out_login->protocol), &out_login->unix_ms);
    out_login->protocol = ph_bytes_trim(out_login->protocol);
    pthread_mutex_lock(&accounts->last_logins->lock);
    const struct entry *entry = find(accounts->last_logins, user);
    if (entry != NULL && entry->login_ms > out_login->unix_ms) {
        *out_login = (struct ph_last_login){entry->login_ms, ph_bytes_str(entry->protocol)};
    }
    pthread_mutex_unlock(&accounts->last_logins->lock);
    return result;
}

static int read_row(const struct ph_record_entry *row, void *ctx)
{
    const struct visit *visit = ctx;
    ph_login_list_parse(visit->list, row->value, oldest_ms_of(visit->accounts));
    return PH_OK;
}

int ph_last_login_list(struct ph_accounts *accounts, struct ph_id user, struct ph_login_list *list,
                       struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct visit visit = {accounts, err, user, .list = list};
    pthread_mutex_lock(&accounts->last_logins->lock);
    const struct entry *entry = find(accounts->last_logins, visit.user);
    const struct ph_bytes noted = entry == NULL ? PH_BYTES("") : ph_login_list_format(&entry->list, &arena);
    pthread_mutex_unlock(&accounts->last_logins->lock);
    ph_login_list_parse(list, noted, oldest_ms_of(accounts));
    const int result = each_row(&visit, read_row);
    ph_arena_fini(&arena);
    return result;
}
