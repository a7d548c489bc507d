/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/health/held_mail.h"

#include <stdio.h>
#include <sys/statvfs.h>

#include "account/holds.h"
#include "account/ids.h"
#include "admin/core/operations.h"
#include "base/map.h"
#include "mailbox/hidden.h"
#include "store/account/usage.h"

enum { REUSE_FACTOR = 100 };

struct name {
    struct ph_map_node node;
    struct ph_bytes text;
};

struct measuring {
    struct ph_db *db;
    struct ph_accounts *accounts;
    struct ph_arena arena;
    struct ph_map seen; /* users and domains; several holds may apply to each */
    struct ph_held_mail held;
    struct ph_error error;
};

static bool has_text(const void *item, const void *text)
{
    return ph_bytes_eq(((const struct name *)item)->text, *(const struct ph_bytes *)text);
}

static bool is_new(struct measuring *measuring, struct ph_bytes text)
{
    const uint32_t hash = ph_hash_bytes(text);
    if (ph_map_find(&measuring->seen, hash, has_text, &text) != NULL) {
        return false;
    }
    struct name *name = ph_arena_zalloc(&measuring->arena, sizeof *name);
    name->text = ph_arena_bytes(&measuring->arena, text);
    ph_map_add(&measuring->seen, &name->node, hash);
    return true;
}

static int add_user(struct ph_id user, void *ctx)
{
    struct measuring *measuring = ctx;
    struct ph_held_mail *held = &measuring->held;
    struct ph_usage usage = {0};
    const int result =
        is_new(measuring, user.text)
            ? ph_store_usage_of_user(measuring->db, ph_hidden_user(user, PH_HIDDEN_VAULT, &measuring->arena),
                                     &usage, &measuring->error)
            : PH_OK;
    held->bytes += usage.octets;
    if (usage.octets > held->largest_bytes) {
        held->largest_bytes = usage.octets;
        const struct ph_bytes address = ph_user_name(measuring->accounts, user);
        (void)snprintf(held->largest, sizeof held->largest, "%.*s", (int)address.len,
                       (const char *)address.ptr);
    }
    return result;
}

static void measure(const struct ph_admin *admin, struct ph_held_mail *held)
{
    struct measuring measuring = {.db = admin->db, .accounts = admin->accounts};
    int result = PH_OK;
    ph_arena_init(&measuring.arena, 0);
    measuring.seen.arena = &measuring.arena;
    for (const struct ph_legal_hold *hold = ph_holds_of(admin->accounts, PH_NO_ID, &measuring.arena);
         result == PH_OK && hold != NULL; hold = hold->next) {
        const struct ph_bytes name = ph_hold_name(ph_accounts_states(admin->accounts), hold->subject);
        if (ph_id_is_set(ph_hold_user(hold->subject))) {
            result = add_user(ph_hold_user(hold->subject), &measuring);
        } else if (name.len > 0 && is_new(&measuring, name)) {
            result = ph_user_list(admin->accounts, name, add_user, &measuring, &measuring.error);
        }
    }
    *held = result == PH_OK ? measuring.held : *held;
    ph_arena_fini(&measuring.arena);
}

struct ph_held_mail ph_held_mail_get(const struct ph_admin *admin)
{
    if (admin->health == NULL || !ph_db_traits(admin->db)->is_local || !ph_holds_may_exist(admin->accounts)) {
        return (struct ph_held_mail){0};
    }
    struct ph_held_mail_cache *cache = ph_health_held_mail(admin->health);
    pthread_mutex_lock(&cache->lock);
    const uint64_t began_us = ph_mono_us(admin->clock);
    if (began_us >= cache->until_us) {
        measure(admin, &cache->held);
        cache->until_us = began_us + (REUSE_FACTOR * (ph_mono_us(admin->clock) - began_us));
    }
    struct ph_held_mail held = cache->held;
    pthread_mutex_unlock(&cache->lock);
    struct statvfs info;
    held.fills_disk =
        statvfs(admin->data_dir, &info) == 0 && held.bytes > (uint64_t)info.f_bavail * info.f_frsize;
    return held;
}
