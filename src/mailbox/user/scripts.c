/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every change reads the user's catalog, checks it, and applies one plan, under a lock that orders this process's changes.
 * script_layout.h describes the two layouts.
 */
#include <pthread.h>
#include <xxhash.h>

#include "account/account_state.h"
#include "account/epoch.h"
#include "base/cache.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "db/james_tables.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/user/script_cache.h"
#include "mailbox/user/script_layout.h"

enum { LOCKS = 64 };
static const uint64_t SECOND_US = 1000000;

struct ph_scripts {
    const struct ph_script_layout *layout;
    struct ph_script_limits limits;
    struct ph_script_cache *cache;
    atomic_bool is_in_use;           /* false: no user has a script, so deliveries read nothing */
    _Atomic uint64_t usage_check_us; /* when to read is_in_use again */
    pthread_mutex_t locks[LOCKS];    /* by hash of the user */
};

/* Rereads the flag when that is due. While the store does not answer, scripts are assumed to exist. */
static bool is_in_use(struct ph_mailboxes *mailboxes, struct ph_scripts *scripts, uint64_t now_us)
{
    if (atomic_load(&scripts->is_in_use) || now_us < atomic_load(&scripts->usage_check_us)) {
        return atomic_load(&scripts->is_in_use);
    }
    struct ph_error ignored = {0};
    bool is_used = false;
    if (scripts->layout->is_in_use(mailboxes->db, &is_used, &ignored) != PH_OK) {
        return true;
    }
    if (is_used) {
        atomic_store(&scripts->is_in_use, true);
    }
    atomic_store(&scripts->usage_check_us, mailboxes->caps.sees_all_changes
                                               ? UINT64_MAX
                                               : now_us + scripts->layout->usage_check_seconds * SECOND_US);
    return atomic_load(&scripts->is_in_use);
}

struct ph_scripts *ph_scripts_new(struct ph_mailboxes *mailboxes)
{
    struct ph_scripts *scripts = ph_zalloc(sizeof *scripts);
    scripts->layout = ph_db_has_james_tables(mailboxes->db, PH_JAMES_SIEVE) ? &ph_script_layout_james
                                                                            : &ph_script_layout_annotations;
    scripts->limits = (struct ph_script_limits){PH_SCRIPTS_DEFAULT_MAX_COUNT, PH_SCRIPTS_DEFAULT_MAX_BYTES};
    scripts->cache = ph_script_cache_new(
        mailboxes->caps.sees_all_changes ? PH_CACHE_FOREVER : PH_SCRIPTS_CACHE_SECONDS * SECOND_US);
    for (size_t i = 0; i < LOCKS; i++) {
        pthread_mutex_init(&scripts->locks[i], NULL);
    }
    (void)is_in_use(mailboxes, scripts,
                    ph_mono_us(mailboxes->clock)); /* spares the first delivery the read */
    return scripts;
}

void ph_scripts_free(struct ph_scripts **scripts)
{
    if (*scripts != NULL) {
        for (size_t i = 0; i < LOCKS; i++) {
            pthread_mutex_destroy(&(*scripts)->locks[i]);
        }
        ph_script_cache_free(&(*scripts)->cache);
        free(*scripts);
        *scripts = NULL;
    }
}

const struct ph_script_limits *ph_scripts_limits(const struct ph_mailboxes *mailboxes)
{
    return &mailboxes->scripts->limits;
}

void ph_scripts_set_limits(struct ph_mailboxes *mailboxes, const struct ph_script_limits *limits)
{
    mailboxes->scripts->limits = *limits;
}

/* ---- Reading ---- */

static uint64_t state_of(const struct ph_script_list *list)
{
    uint64_t state = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct ph_script_info *script = &list->items[i];
        state = XXH3_64bits_withSeed(script->id.b, sizeof script->id.b, state + script->is_active);
        state = XXH3_64bits_withSeed(script->name.ptr, script->name.len, state ^ script->version);
    }
    return state;
}

static struct ph_script_catalog catalog_of(struct ph_mailboxes *mailboxes, struct ph_id user,
                                           struct ph_arena *arena)
{
    return (struct ph_script_catalog){
        .mailboxes = mailboxes, .user = user, .arena = arena, .layout = mailboxes->scripts->layout};
}

/* Reads CATALOG. *OUT_LIST is a copy in its arena; the caller frees the catalog's array. */
static int read_catalog(struct ph_script_catalog *catalog, struct ph_script_list *out_list,
                        struct ph_error *err)
{
    *out_list = (struct ph_script_list){0};
    PH_TRY(catalog->layout->read(catalog, err));
    if (catalog->scripts.count > 0) {
        out_list->count = catalog->scripts.count;
        out_list->items =
            ph_arena_copy(catalog->arena, catalog->scripts.items, out_list->count * sizeof *out_list->items);
        for (size_t i = 0; i < out_list->count; i++) {
            out_list->items[i].is_active =
                catalog->active.len > 0 && ph_bytes_eq(out_list->items[i].name, catalog->active);
        }
        out_list->state = state_of(out_list);
    }
    return PH_OK;
}

static int read_list(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_arena *arena,
                     struct ph_script_list *out_list, struct ph_error *err)
{
    struct ph_script_catalog catalog = catalog_of(mailboxes, user, arena);
    int result = read_catalog(&catalog, out_list, err);
    ph_array_fini(&catalog.scripts);
    return result;
}

struct ph_bytes ph_script_item(uint64_t version, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "%llu", (unsigned long long)version));
}

static bool is_held(struct ph_mailboxes *mailboxes, struct ph_id user, uint64_t version)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    if (mailboxes->scripts->layout->version_of == NULL || ph_epoch_of(states, user) == 0) {
        return false;
    }
    PH_LOCAL_ARENA(arena);
    return !ph_epoch_allows(states, user, PH_RECORD_SCRIPTS, ph_script_item(version, &arena));
}

static uint64_t version_of(const struct ph_mailboxes *mailboxes, struct ph_script_text text)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_script_layout *layout = mailboxes->scripts->layout;
    return layout->version_of != NULL ? layout->version_of(text, &arena) : 0;
}

bool ph_script_is_held(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes content,
                       struct ph_bytes references)
{
    return is_held(mailboxes, user, version_of(mailboxes, (struct ph_script_text){content, references}));
}

/* Reads the list as clients see it. */
static int read_shown(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_arena *arena,
                      struct ph_script_list *out_list, struct ph_error *err)
{
    PH_TRY(read_list(mailboxes, user, arena, out_list, err));
    for (size_t i = 0; i < out_list->count; i++) {
        struct ph_script_info *script = &out_list->items[i];
        script->is_held = is_held(mailboxes, user, script->version);
        if (script->is_active && script->is_held) {
            script->is_active = false;
            out_list->state = state_of(out_list);
        }
    }
    return PH_OK;
}

int ph_scripts_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    struct ph_arena *arena, struct ph_script_list *out_list, struct ph_error *err)
{
    *out_list = (struct ph_script_list){0};
    PH_TRY(ph_rights_check_owner(access, user, err));
    return read_shown(mailboxes, user, arena, out_list, err);
}

static int fail_not_found(struct ph_bytes name, struct ph_error *err)
{
    if (name.len > 128 || ph_script_name_check(name, NULL) != PH_OK) {
        return ph_fail(err, PH_ENOTFOUND, "there is no script with this name");
    }
    return ph_fail(err, PH_ENOTFOUND, "there is no script named \"%.*s\"", (int)name.len,
                   (const char *)name.ptr);
}

static int read_content(struct ph_script_catalog *catalog, struct ph_bytes name,
                        struct ph_script_text *out_text, struct ph_error *err)
{
    int result = ph_script_name_check(name, NULL) == PH_OK
                     ? catalog->layout->get(catalog, name, out_text, err)
                     : PH_ENOTFOUND;
    return result == PH_ENOTFOUND ? fail_not_found(name, err) : result;
}

int ph_scripts_get_with_references(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                                   struct ph_id user, struct ph_bytes name, struct ph_arena *arena,
                                   struct ph_bytes *out_content, struct ph_bytes *out_references,
                                   struct ph_error *err)
{
    struct ph_script_catalog catalog = catalog_of(mailboxes, user, arena);
    struct ph_script_text text = {0};
    PH_TRY(ph_rights_check_owner(access, user, err));
    PH_TRY(read_content(&catalog, name, &text, err));
    *out_content = text.content;
    *out_references = text.references;
    return PH_OK;
}

int ph_scripts_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                   struct ph_bytes name, struct ph_arena *arena, struct ph_bytes *out_content,
                   struct ph_error *err)
{
    struct ph_bytes references;
    return ph_scripts_get_with_references(mailboxes, access, user, name, arena, out_content, &references,
                                          err);
}

static int find_active(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_active_script *out_active,
                       struct ph_error *err)
{
    struct ph_scripts *scripts = mailboxes->scripts;
    const uint64_t now_us = ph_mono_us(mailboxes->clock);
    uint64_t generation = 0;
    out_active->exists = false;
    out_active->state = 0;
    out_active->version = 0;
    out_active->name_len = 0;
    if (!is_in_use(mailboxes, scripts, now_us) ||
        ph_script_cache_get(scripts->cache, user, now_us, out_active, &generation)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_script_list list;
    const int result = read_list(mailboxes, user, &arena, &list, err);
    const struct ph_script_info *active = ph_script_list_active(&list);
    /* James accepts names that RFC 5804 forbids. Such a script cannot be read, so it counts as inactive. */
    if (active != NULL && ph_script_name_check(active->name, NULL) == PH_OK) {
        out_active->exists = true;
        out_active->state = list.state;
        out_active->version = active->version;
        out_active->name_len = active->name.len;
        memcpy(out_active->name, active->name.ptr, active->name.len);
    }
    if (result == PH_OK && (mailboxes->caps.sees_all_changes || list.count == 0)) {
        ph_script_cache_put(scripts->cache, user, now_us, out_active, generation);
    }
    return result;
}

int ph_scripts_active(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_active_script *out_active,
                      struct ph_error *err)
{
    PH_TRY(find_active(mailboxes, user, out_active, err));
    if (out_active->exists && is_held(mailboxes, user, out_active->version)) {
        *out_active = (struct ph_active_script){0};
    } else if (out_active->exists) {
        out_active->state += ph_epoch_of(ph_mailboxes_account_states(mailboxes), user);
    }
    return PH_OK;
}

/* ---- Changing ---- */

struct change {
    struct ph_arena arena;
    struct ph_script_catalog catalog;
    struct ph_script_list list;
    pthread_mutex_t *lock;
    const struct ph_script_info *replaced; /* the script whose content this change removes */
};

static bool is_running(const struct change *change, const struct ph_script_info *script)
{
    return script != NULL && script->is_active &&
           !is_held(change->catalog.mailboxes, change->catalog.user, script->version);
}

static int approve(struct change *change, uint64_t version, struct ph_error *err)
{
    const struct ph_script_catalog *catalog = &change->catalog;
    return is_held(catalog->mailboxes, catalog->user, version)
               ? ph_epoch_approve(ph_mailboxes_account_states(catalog->mailboxes), catalog->user,
                                  PH_RECORD_SCRIPTS, ph_script_item(version, catalog->arena), err)
               : PH_OK;
}

/* Locks and reads USER's scripts. ACCESS is NULL for the server itself. end_change must follow, also after a failure. */
static int begin_change(struct change *change, struct ph_mailboxes *mailboxes, const struct ph_access *access,
                        struct ph_id user, struct ph_error *err)
{
    *change = (struct change){
        .catalog = catalog_of(mailboxes, user, &change->arena),
        .lock = &mailboxes->scripts->locks[ph_hash_bytes(user.text) % LOCKS],
    };
    ph_arena_init(&change->arena, 0);
    ph_plan_init(&change->catalog.plan, &change->arena);
    pthread_mutex_lock(change->lock);
    PH_TRY(access != NULL ? ph_rights_check_owner(access, user, err) : PH_OK);
    return read_catalog(&change->catalog, &change->list, err);
}

/* Applies the plan if RESULT is PH_OK, and releases CHANGE. */
static int end_change(struct change *change, int result, struct ph_error *err)
{
    struct ph_script_catalog *catalog = &change->catalog;
    if (result == PH_OK && catalog->plan.count > 0) {
        struct ph_scripts *scripts = catalog->mailboxes->scripts;
        atomic_store(&scripts->is_in_use, true);
        ph_account_announce_with(ph_mailboxes_account_states(catalog->mailboxes), &catalog->plan,
                                 PH_ACCOUNT_SCRIPTS_CHANGED, catalog->user.text);
        result = ph_db_apply(catalog->mailboxes->db, &catalog->plan, err);
        ph_script_cache_invalidate(scripts->cache, catalog->user); /* a failed plan may have applied too */
    }
    size_t copies = 0; /* scripts with the same content share an approval */
    for (size_t i = 0; change->replaced != NULL && i < change->list.count; i++) {
        copies += change->list.items[i].version == change->replaced->version ? 1 : 0;
    }
    if (result == PH_OK && copies == 1) {
        result = ph_epoch_withdraw(ph_mailboxes_account_states(catalog->mailboxes), catalog->user,
                                   PH_RECORD_SCRIPTS,
                                   ph_script_item(change->replaced->version, &change->arena), err);
    }
    pthread_mutex_unlock(change->lock);
    ph_array_fini(&catalog->scripts);
    ph_arena_fini(&change->arena);
    return result;
}

static int check_quota(struct change *change, const struct ph_script_info *old, uint64_t size_bytes,
                       struct ph_error *err)
{
    uint64_t quota_bytes = UINT64_MAX;
    uint64_t total_bytes = size_bytes;
    if (change->catalog.layout->quota == NULL || (old != NULL && size_bytes <= old->size_bytes)) {
        return PH_OK;
    }
    for (size_t i = 0; i < change->list.count; i++) {
        total_bytes += &change->list.items[i] == old ? 0 : change->list.items[i].size_bytes;
    }
    PH_TRY(change->catalog.layout->quota(&change->catalog, &quota_bytes, err));
    if (total_bytes > quota_bytes) {
        return ph_fail(err, PH_ELIMIT, "the scripts would exceed the Sieve quota of %llu bytes",
                       (unsigned long long)quota_bytes);
    }
    return PH_OK;
}

static int check_space(struct change *change, struct ph_bytes name, uint64_t size_bytes, struct ph_error *err)
{
    const struct ph_script_limits *limits = ph_scripts_limits(change->catalog.mailboxes);
    const struct ph_script_info *old = ph_script_list_find(&change->list, name);
    PH_TRY(ph_script_name_check(name, err));
    if (size_bytes > limits->max_bytes) {
        return ph_fail(err, PH_ELIMIT, "the script is larger than %zu bytes", limits->max_bytes);
    }
    if (old == NULL && change->list.count >= limits->max_count) {
        return ph_fail(err, PH_ELIMIT, "a user can have at most %u scripts", limits->max_count);
    }
    return check_quota(change, old, size_bytes, err);
}

int ph_scripts_check_space(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                           struct ph_bytes name, uint64_t size_bytes, struct ph_error *err)
{
    struct change change;
    int result = begin_change(&change, mailboxes, access, user, err);
    return end_change(&change, result == PH_OK ? check_space(&change, name, size_bytes, err) : result, err);
}

static int read_info(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes name,
                     struct ph_script_info *out_info, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_script_list list;
    const int result = read_shown(mailboxes, user, &arena, &list, err);
    const struct ph_script_info *script = ph_script_list_find(&list, name);
    if (script != NULL) {
        *out_info = *script;
        out_info->name = name;
    } else if (result == PH_OK) {
        return fail_not_found(name, err); /* deleted concurrently */
    }
    return result;
}

int ph_scripts_put(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                   struct ph_bytes name, struct ph_bytes content, struct ph_bytes references,
                   struct ph_script_info *out_info, struct ph_error *err)
{
    struct change change;
    int result = begin_change(&change, mailboxes, access, user, err);
    result = result == PH_OK ? check_space(&change, name, content.len, err) : result;
    if (result == PH_OK && change.catalog.layout->needs_utf8 && !ph_utf8_is_valid(content)) {
        result = ph_fail(err, PH_EINVALID, "the script must be UTF-8 in a keyspace shared with James");
    }
    if (result == PH_OK) {
        const struct ph_script_info *old = ph_script_list_find(&change.list, name);
        struct ph_script_info script =
            old != NULL ? *old
                        : (struct ph_script_info){.id = ph_uuid_gen_next(mailboxes->ids), .name = name};
        const struct ph_script_text text = {content, references};
        const uint64_t version = version_of(mailboxes, text);
        const struct ph_script_info *active = ph_script_list_active(&change.list);
        /* Clients see a held script as inactive, so the approval must not start it. */
        const bool would_start = !access->is_copy && active != NULL && !is_running(&change, active) &&
                                 (active == old || active->version == version);
        script.stored_us = ph_real_us(mailboxes->clock);
        change.catalog.layout->put(&change.catalog, &script, text, script.size_bytes);
        /* A race between nodes can leave a deleted script's name as the active one. A new script must not inherit that. */
        if (would_start || (old == NULL && ph_bytes_eq(change.catalog.active, name))) {
            change.catalog.layout->activate(&change.catalog, NULL, NULL);
        }
        change.replaced = old != NULL && old->version != version ? old : NULL;
        result = access->is_copy ? PH_OK : approve(&change, version, err);
    }
    result = end_change(&change, result, err);
    return result == PH_OK && out_info != NULL ? read_info(mailboxes, user, name, out_info, err) : result;
}

int ph_scripts_activate(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                        struct ph_bytes name, struct ph_error *err)
{
    struct change change;
    int result = begin_change(&change, mailboxes, access, user, err);
    const struct ph_script_info *script = name.len > 0 ? ph_script_list_find(&change.list, name) : NULL;
    if (result == PH_OK && name.len > 0 && script == NULL) {
        result = fail_not_found(name, err);
    }
    if (result == PH_OK && script != NULL && !access->is_copy) {
        result = approve(&change, script->version, err);
    }
    /* Another datacenter may have activated a script that has not arrived. */
    if (result == PH_OK && (change.list.count > 0 || ph_db_may_lag(mailboxes->db))) {
        change.catalog.layout->activate(&change.catalog, ph_script_list_active(&change.list), script);
    }
    return end_change(&change, result, err);
}

static int plan_rename(struct change *change, struct ph_bytes name, struct ph_bytes new_name,
                       struct ph_error *err)
{
    const struct ph_script_info *script = ph_script_list_find(&change->list, name);
    struct ph_script_text text = {0};
    if (script == NULL) {
        return fail_not_found(name, err);
    }
    if (ph_script_list_find(&change->list, new_name) != NULL) {
        return ph_fail(err, PH_ECONFLICT, "a script with the new name already exists");
    }
    PH_TRY(ph_script_name_check(new_name, err));
    PH_TRY(read_content(&change->catalog, name, &text, err));
    struct ph_script_info renamed = *script;
    renamed.name = new_name;
    change->catalog.layout->put(&change->catalog, &renamed, text, 0);
    if (script->is_active || ph_bytes_eq(change->catalog.active, new_name)) {
        change->catalog.layout->activate(&change->catalog, NULL, script->is_active ? &renamed : NULL);
    }
    change->catalog.layout->remove(&change->catalog, script);
    return PH_OK;
}

int ph_scripts_rename(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_bytes new_name, struct ph_error *err)
{
    struct change change;
    int result = begin_change(&change, mailboxes, access, user, err);
    return end_change(&change, result == PH_OK ? plan_rename(&change, name, new_name, err) : result, err);
}

int ph_scripts_delete(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_error *err)
{
    struct change change;
    int result = begin_change(&change, mailboxes, access, user, err);
    const struct ph_script_info *script = ph_script_list_find(&change.list, name);
    if (result == PH_OK && script == NULL) {
        result = fail_not_found(name, err);
    } else if (result == PH_OK && is_running(&change, script)) {
        result = ph_fail(err, PH_ECONFLICT, "the script is active; deactivate it first");
    } else if (result == PH_OK) {
        if (script->is_active) {
            change.catalog.layout->activate(&change.catalog, script, NULL);
        }
        change.catalog.layout->remove(&change.catalog, script);
        change.replaced = script;
    }
    return end_change(&change, result, err);
}

int ph_scripts_remove_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    struct change change;
    int result = begin_change(&change, mailboxes, NULL, user, err);
    if (result == PH_ECORRUPT || (result == PH_OK && change.list.count > 0)) {
        change.catalog.layout->remove_all(&change.catalog);
        result = PH_OK;
    }
    return end_change(&change, result, err);
}

void ph_scripts_forget_all_cached(struct ph_mailboxes *mailboxes)
{
    ph_script_cache_clear(mailboxes->scripts->cache);
}

void ph_scripts_forget_cached(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    ph_script_cache_invalidate(mailboxes->scripts->cache, user);
}

void ph_scripts_note_change(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    atomic_store(&mailboxes->scripts->is_in_use, true);
    ph_scripts_forget_cached(mailboxes, user);
}
