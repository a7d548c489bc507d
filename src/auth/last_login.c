/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/last_login.h"

#include <stdlib.h>

#include "auth/account_notes.h"
#include "auth/accounts-private.h"
#include "auth/identity.h"
#include "base/array.h"
#include "base/map.h"
#include "base/mem.h"

enum { WRITE_INTERVAL_MS = 3600 * 1000, NOTES_PER_PLAN = 250 };
static const char NOTE[] = "/last-login"; /* "MILLISECONDS PROTOCOL" */

struct entry {
    struct ph_map_node node;
    const char *protocol;
    uint64_t login_ms;
    uint64_t written_ms; /* when it was last written; 0: never */
    bool is_new;         /* since then */
    char key[];
};

struct ph_last_logins {
    pthread_mutex_t lock;
    struct ph_map entries;
};

struct ph_last_logins *ph_last_logins_new(void)
{
    struct ph_last_logins *logins = ph_zalloc(sizeof *logins);
    pthread_mutex_init(&logins->lock, NULL);
    return logins;
}

void ph_last_logins_free(struct ph_last_logins **logins)
{
    ph_map_fini(&(*logins)->entries, free);
    pthread_mutex_destroy(&(*logins)->lock);
    free(*logins);
    *logins = NULL;
}

static bool has_key(const void *item, const void *key)
{
    return ph_bytes_eq(ph_bytes_str(((const struct entry *)item)->key), *(const struct ph_bytes *)key);
}

static struct entry *find(const struct ph_last_logins *logins, struct ph_bytes key)
{
    return ph_map_find(&logins->entries, ph_hash_bytes(key), has_key, &key);
}

void ph_last_login_note(struct ph_accounts *accounts, struct ph_bytes user, const char *protocol)
{
    struct ph_last_logins *logins = accounts->last_logins;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const struct ph_bytes key = ph_identity_key(accounts->states, user, &arena);
    const uint64_t now_ms = ph_account_states_now_us(accounts->states) / 1000;
    pthread_mutex_lock(&logins->lock);
    struct entry *entry = find(logins, key);
    if (entry == NULL) {
        entry = ph_zalloc(sizeof *entry + key.len + 1);
        memcpy(entry->key, key.ptr, key.len);
        ph_map_add(&logins->entries, &entry->node, ph_hash_bytes(key));
    }
    entry->protocol = protocol;
    entry->login_ms = now_ms;
    entry->is_new = true;
    pthread_mutex_unlock(&logins->lock);
    ph_arena_fini(&arena);
}

struct due {
    struct ph_bytes key;
    struct ph_bytes value;
};
typedef PH_ARRAY(struct due) due_list;

static void take_due(struct ph_accounts *accounts, bool is_final, struct ph_arena *arena, due_list *out_list)
{
    struct ph_last_logins *logins = accounts->last_logins;
    const uint64_t now_ms = ph_account_states_now_us(accounts->states) / 1000;
    pthread_mutex_lock(&logins->lock);
    for (struct entry *next = ph_map_first(&logins->entries); next != NULL;) {
        struct entry *entry = next;
        next = ph_map_next(&logins->entries, &entry->node);
        if (!is_final && now_ms < entry->written_ms + WRITE_INTERVAL_MS) {
            continue;
        }
        if (entry->is_new) {
            const char *value =
                ph_arena_printf(arena, "%llu %s", (unsigned long long)entry->login_ms, entry->protocol);
            ph_array_push(out_list,
                          (struct due){ph_arena_bytes(arena, ph_bytes_str(entry->key)), ph_bytes_str(value)});
            entry->written_ms = now_ms;
            entry->is_new = false;
        } else {
            ph_map_remove(&logins->entries, &entry->node);
            free(entry);
        }
    }
    pthread_mutex_unlock(&logins->lock);
}

int ph_last_logins_flush(struct ph_accounts *accounts, bool is_final, struct ph_error *err)
{
    struct ph_arena arena;
    due_list list = {0};
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    take_due(accounts, is_final, &arena, &list);
    for (size_t i = 0; result == PH_OK && i < list.count;) {
        struct ph_plan plan;
        struct ph_bytes name;
        ph_plan_init(&plan, &arena);
        for (; i < list.count && plan.count < NOTES_PER_PLAN; i++) {
            if (ph_identity_find(accounts->states, list.items[i].key, &arena, &name)) {
                ph_account_note_plan(&plan, list.items[i].key, NOTE, list.items[i].value);
            }
        }
        result = plan.count == 0 ? PH_OK : ph_db_apply(accounts->db, &plan, err);
    }
    ph_array_fini(&list);
    ph_arena_fini(&arena);
    return result;
}

int ph_last_login_get(struct ph_accounts *accounts, struct ph_bytes user, struct ph_arena *arena,
                      struct ph_last_login *out_login, struct ph_error *err)
{
    const struct ph_bytes key = ph_identity_key(accounts->states, user, arena);
    *out_login = (struct ph_last_login){0};
    const int result = ph_account_note_get(accounts->db, key, NOTE, arena, &out_login->protocol, err);
    (void)ph_bytes_to_u64(ph_bytes_next_word(&out_login->protocol), &out_login->unix_ms);
    out_login->protocol = ph_bytes_trim(out_login->protocol);
    pthread_mutex_lock(&accounts->last_logins->lock);
    const struct entry *entry = find(accounts->last_logins, key);
    if (entry != NULL && entry->login_ms > out_login->unix_ms) {
        *out_login = (struct ph_last_login){entry->login_ms, ph_bytes_str(entry->protocol)};
    }
    pthread_mutex_unlock(&accounts->last_logins->lock);
    return result;
}

int ph_last_login_remove(struct ph_accounts *accounts, struct ph_bytes user, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const int result = ph_account_note_set(accounts->db, ph_identity_key(accounts->states, user, &arena),
                                           NOTE, PH_BYTES(""), err);
    ph_arena_fini(&arena);
    return result;
}
