/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An entry is valid for one state of the user's scripts, so no change has to invalidate it.
 *
 * A compiled script is about 15 times as large as its source, and a small one compiles in a fraction of a delivery's time.
 * Small scripts are therefore cached as source, and only the last few that were compiled are also kept in that form.
 */
#include "delivery/filing/compiled.h"

#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cache.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/path_error.h"
#include "base/text/small_file.h"
#include "delivery/delivery-private.h"

enum { ENTRIES_MAX = 16384, WAYS = 4, BYTES_MAX = 128 * 1024 * 1024, PIECE_BYTES = 4096 };
enum { RECENT_MAX = 64, SMALL_SOURCE_BYTES = 4096, SMALL_SCRIPT_BYTES = 128 * 1024 };
static const char SUFFIX[] = ".sieve";

struct key {
    struct ph_id user;
    struct ph_bytes name;
};

struct entry {
    struct ph_cache_entry entry;
    char *user;
    char *name;
    uint64_t state;
    struct ph_sieve_script *script; /* NULL if the entry has the source */
    char *source;
    size_t source_len;
    char *references; /* NULL: none */
};

struct ph_compiled_scripts {
    struct ph_mailboxes *mailboxes;
    atomic_bool has_admin;
    pthread_mutex_t lock; /* for the rest */
    struct ph_admin_sieve *admin;
    bool has_entries; /* the tables are allocated for the first script */
    struct ph_cache entries;
    struct ph_cache recent; /* small scripts, compiled */
    uint64_t time;          /* counts insertions, so that the oldest entry is replaced */
    size_t bytes;           /* of `entries` */
    size_t eviction_cursor;
};

/* ---- The administrator's scripts ---- */

static int read_file(const char *path, struct ph_buf *out, struct ph_error *err)
{
    const struct ph_small_file file = {path, "cannot read the Sieve script", out->max, PH_TEXT_KEEP_CRLF,
                                       .unreadable = PH_EINVALID};
    ph_buf_fini(out);
    return ph_small_file_read(&file, out, err);
}

static struct ph_bytes without_suffix(const char *file_name)
{
    const struct ph_bytes name = ph_bytes_str(file_name);
    const size_t len = name.len < sizeof SUFFIX ? name.len : name.len - (sizeof SUFFIX - 1);
    return ph_bytes_eq(ph_bytes_from(name, len), ph_bytes_str(SUFFIX)) ? ph_bytes_first(name, len) : name;
}

static int add_file(struct ph_admin_scripts *scripts, const char *path, struct ph_error *err)
{
    PH_LOCAL_BUF(source, PH_SIEVE_SCRIPT_BYTES_MAX);
    struct ph_sieve_script *script = NULL;
    struct ph_sieve_diagnostic diagnostic;
    PH_TRY(read_file(path, &source, err));
    if (ph_sieve_compile(ph_buf_view(&source), &script, &diagnostic) != PH_OK) {
        return ph_fail(err, PH_EINVALID, "%s: line %u, column %u: %s", path, diagnostic.line,
                       diagnostic.column, diagnostic.text);
    }
    const char *slash = strrchr(path, '/');
    char *name = ph_bytes_dup(without_suffix(slash == NULL ? path : slash + 1));
    ph_array_push(scripts, (struct ph_admin_script){name, script});
    return PH_OK;
}

static int is_script_file(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && without_suffix(entry->d_name).len < strlen(entry->d_name);
}

static int add_directory(struct ph_admin_scripts *scripts, const char *directory, struct ph_error *err)
{
    struct dirent **entries;
    const int count = scandir(directory, &entries, is_script_file, alphasort);
    if (count < 0) {
        return ph_fail_path(err, PH_EINVALID, errno, PH_PATH_READ, directory,
                            "cannot read sieve.global_directory %s", directory);
    }
    struct ph_arena arena;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    for (int i = 0; i < count; i++) {
        if (result == PH_OK) {
            result = add_file(scripts, ph_arena_printf(&arena, "%s/%s", directory, entries[i]->d_name), err);
        }
        free(entries[i]);
    }
    free((void *)entries);
    ph_arena_fini(&arena);
    return result;
}

int ph_admin_sieve_read(const struct ph_sieve_options *options, struct ph_admin_sieve **out_sieve,
                        struct ph_error *err)
{
    struct ph_admin_sieve *sieve = ph_zalloc(sizeof *sieve);
    atomic_init(&sieve->references, 1);
    sieve->redirects_max = options->redirects_max;
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < options->before_count; i++) {
        result = add_file(&sieve->scripts[PH_SCRIPTS_BEFORE], options->before[i], err);
    }
    for (unsigned i = 0; result == PH_OK && i < options->after_count; i++) {
        result = add_file(&sieve->scripts[PH_SCRIPTS_AFTER], options->after[i], err);
    }
    if (result == PH_OK && options->global_directory != NULL) {
        result = add_directory(&sieve->scripts[PH_SCRIPTS_GLOBAL], options->global_directory, err);
    }
    if (result != PH_OK) {
        ph_admin_sieve_unref(&sieve);
    }
    *out_sieve = sieve;
    return result;
}

void ph_admin_sieve_unref(struct ph_admin_sieve **sieve_ptr)
{
    struct ph_admin_sieve *sieve = *sieve_ptr;
    *sieve_ptr = NULL;
    if (sieve == NULL || atomic_fetch_sub(&sieve->references, 1) > 1) {
        return;
    }
    for (size_t kind = 0; kind < PH_SCRIPT_KINDS; kind++) {
        for (size_t i = 0; i < sieve->scripts[kind].count; i++) {
            free(sieve->scripts[kind].items[i].name);
            ph_sieve_script_unref(&sieve->scripts[kind].items[i].script);
        }
        free(sieve->scripts[kind].items);
    }
    free(sieve);
}

static void replace_admin(struct ph_compiled_scripts *cache, struct ph_admin_sieve *sieve)
{
    pthread_mutex_lock(&cache->lock);
    struct ph_admin_sieve *old = cache->admin;
    cache->admin = sieve;
    atomic_store(&cache->has_admin,
                 sieve->scripts[PH_SCRIPTS_BEFORE].count + sieve->scripts[PH_SCRIPTS_AFTER].count > 0);
    pthread_mutex_unlock(&cache->lock);
    ph_admin_sieve_unref(&old);
}

void ph_deliveries_set_sieve(struct ph_deliveries *deliveries, struct ph_admin_sieve **sieve)
{
    replace_admin(deliveries->scripts, *sieve);
    *sieve = NULL;
}

struct ph_admin_sieve *ph_compiled_scripts_admin(struct ph_compiled_scripts *cache)
{
    pthread_mutex_lock(&cache->lock);
    struct ph_admin_sieve *sieve = cache->admin;
    atomic_fetch_add(&sieve->references, 1);
    pthread_mutex_unlock(&cache->lock);
    return sieve;
}

bool ph_compiled_scripts_has_admin(const struct ph_compiled_scripts *cache)
{
    return atomic_load(&cache->has_admin);
}

bool ph_compiled_scripts_may_redirect(struct ph_compiled_scripts *cache)
{
    pthread_mutex_lock(&cache->lock);
    const bool may_redirect = cache->admin->redirects_max > 0;
    pthread_mutex_unlock(&cache->lock);
    return may_redirect;
}

/* ---- Life cycle ---- */

int ph_compiled_scripts_new(const struct ph_deliveries_options *options,
                            struct ph_compiled_scripts **out_cache, struct ph_error *err)
{
    struct ph_admin_sieve *sieve = NULL;
    PH_TRY(ph_admin_sieve_read(&options->sieve, &sieve, err));
    struct ph_compiled_scripts *cache = ph_zalloc(sizeof *cache);
    cache->mailboxes = options->mailboxes;
    pthread_mutex_init(&cache->lock, NULL);
    replace_admin(cache, sieve);
    *out_cache = cache;
    return PH_OK;
}

static void release(void *item)
{
    struct entry *entry = item;
    free(entry->user);
    free(entry->name);
    free(entry->source);
    free(entry->references);
    ph_sieve_script_unref(&entry->script);
}

void ph_compiled_scripts_free(struct ph_compiled_scripts **cache_ptr)
{
    struct ph_compiled_scripts *cache = *cache_ptr;
    if (cache == NULL) {
        return;
    }
    ph_admin_sieve_unref(&cache->admin);
    if (cache->has_entries) {
        ph_cache_clear(&cache->entries, release);
        ph_cache_fini(&cache->entries);
        ph_cache_clear(&cache->recent, release);
        ph_cache_fini(&cache->recent);
    }
    pthread_mutex_destroy(&cache->lock);
    free(cache);
    *cache_ptr = NULL;
}

/* ---- The users' scripts ---- */

static bool has_key(const void *item, const void *wanted)
{
    const struct entry *entry = item;
    const struct key *key = wanted;
    return ph_bytes_eq(ph_bytes_str(entry->user), key->user.text) &&
           ph_bytes_eq(ph_bytes_str(entry->name), key->name);
}

static const struct entry *peek(const struct ph_cache *table, const struct key *key, uint64_t state)
{
    const struct entry *entry = ph_cache_peek(table, ph_hash_pair(key->user.text, key->name), has_key, key);
    return entry != NULL && entry->state == state ? entry : NULL;
}

/* What the store has under a key. */
struct stored {
    struct ph_bytes source;
    struct ph_bytes references;
};

/* Returns the compiled script. Otherwise, copies the source to ARENA if it is cached. In both cases it copies the references. */
static struct ph_sieve_script *find(struct ph_compiled_scripts *cache, const struct key *key, uint64_t state,
                                    struct ph_arena *arena, struct stored *out_stored)
{
    struct ph_sieve_script *script = NULL;
    pthread_mutex_lock(&cache->lock);
    if (cache->has_entries) {
        const struct entry *entry = peek(&cache->recent, key, state);
        entry = entry != NULL ? entry : peek(&cache->entries, key, state);
        if (entry != NULL && entry->references != NULL) {
            out_stored->references = ph_arena_bytes(arena, ph_bytes_str(entry->references));
        }
        if (entry != NULL && entry->script != NULL) {
            script = ph_sieve_script_ref(entry->script);
        } else if (entry != NULL) {
            out_stored->source = ph_arena_bytes(arena, ph_bytes_of(entry->source, entry->source_len));
        }
    }
    pthread_mutex_unlock(&cache->lock);
    return script;
}

static size_t bytes_of(const struct entry *entry)
{
    return (entry->script != NULL ? ph_sieve_script_bytes(entry->script) : entry->source_len) +
           ph_bytes_str(entry->references).len;
}

/* Removes entries in turn until the rest fits. The caller holds the lock. */
static void evict(struct ph_compiled_scripts *cache)
{
    while (cache->bytes > BYTES_MAX) {
        struct entry *entry = ph_cache_next(&cache->entries, &cache->eviction_cursor);
        if (entry == NULL) {
            cache->eviction_cursor = 0;
            continue;
        }
        cache->bytes -= bytes_of(entry);
        release(entry);
        ph_cache_remove(&cache->entries, entry);
    }
}

static void open_tables(struct ph_compiled_scripts *cache)
{
    struct ph_cache_options options = {
        .entry_size = sizeof(struct entry), .entries_max = ENTRIES_MAX, .ways = WAYS, .ttl = UINT64_MAX / 2};
    ph_cache_init(&cache->entries, &options);
    options.entries_max = RECENT_MAX;
    options.ways = 2 * WAYS;
    ph_cache_init(&cache->recent, &options);
    cache->has_entries = true;
}

/* Takes over the script or the source of ENTRY. TABLE is one of the two in CACHE. */
static void put(struct ph_compiled_scripts *cache, struct ph_cache *table, const struct key *key,
                struct ph_bytes references, struct entry entry)
{
    entry.references = references.len == 0 ? NULL : ph_bytes_dup(references);
    entry.user = ph_bytes_dup(key->user.text);
    entry.name = ph_bytes_dup(key->name);
    struct entry replaced;
    pthread_mutex_lock(&cache->lock);
    if (!cache->has_entries) {
        open_tables(cache);
    }
    (void)ph_cache_put(table, ph_hash_pair(key->user.text, key->name), has_key, key, ++cache->time, &entry,
                       &replaced);
    if (table == &cache->entries) {
        cache->bytes += bytes_of(&entry);
        cache->bytes -= bytes_of(&replaced);
        evict(cache);
    }
    pthread_mutex_unlock(&cache->lock);
    release(&replaced);
}

/* IS_NEW: STORED was read from the store. */
static void keep(struct ph_compiled_scripts *cache, const struct key *key, uint64_t state,
                 const struct stored *stored, bool is_new, struct ph_sieve_script *script)
{
    const struct ph_bytes source = stored->source;
    const bool is_small =
        source.len <= SMALL_SOURCE_BYTES && ph_sieve_script_bytes(script) <= SMALL_SCRIPT_BYTES;
    if (is_small && is_new) {
        put(cache, &cache->entries, key, stored->references,
            (struct entry){.state = state, .source = ph_bytes_dup(source), .source_len = source.len});
    }
    put(cache, is_small ? &cache->recent : &cache->entries, key, stored->references,
        (struct entry){.state = state, .script = ph_sieve_script_ref(script)});
}

/* Checks that the scripts did not change while one was read. It would otherwise be cached under a state that may return. */
static bool is_unchanged(struct ph_compiled_scripts *cache, struct ph_id user, uint64_t state)
{
    struct ph_active_script now;
    struct ph_error ignored = {0};
    return ph_scripts_active(cache->mailboxes, user, &now, &ignored) == PH_OK && now.exists &&
           now.state == state;
}

int ph_compiled_scripts_get(struct ph_compiled_scripts *cache, struct ph_id user,
                            const struct ph_active_script *active, struct ph_bytes name, int64_t *work_left,
                            struct ph_arena *arena, struct ph_sieve_script **out_script,
                            struct ph_bytes *out_references, struct ph_sieve_diagnostic *out_diagnostic,
                            struct ph_error *err)
{
    const struct key key = {user, name};
    struct stored stored = {0};
    PH_LOCAL_ARENA(scratch);
    *out_script = active->exists ? find(cache, &key, active->state, &scratch, &stored) : NULL;
    if (*out_script != NULL) {
        *out_references = ph_arena_bytes(arena, stored.references);
        return PH_OK;
    }
    const struct ph_access access = {.user = user, .is_administrator = true};
    const bool is_new = stored.source.ptr == NULL;
    int result = is_new ? ph_scripts_get_with_references(cache->mailboxes, &access, user, name, &scratch,
                                                         &stored.source, &stored.references, err)
                        : PH_OK;
    if (result == PH_OK && is_new &&
        ph_script_is_held(cache->mailboxes, user, stored.source, stored.references)) {
        /* An error keeps the message. If an optional include were skipped, the rest of the script might discard it. */
        *out_diagnostic = (struct ph_sieve_diagnostic){1, 1, "it is held after a lockdown; store it again"};
        result = PH_EINVALID;
    } else if (result == PH_OK) {
        result = ph_sieve_compile_within(stored.source, work_left, out_script, out_diagnostic) == PH_OK
                     ? PH_OK
                     : PH_EINVALID;
    } else if (result == PH_EINVALID) {
        result = PH_ENOTFOUND; /* no script can have this name */
    } else if (result == PH_ELIMIT) {
        result = PH_EUNAVAILABLE;
    }
    if (result == PH_OK && active->exists && (!is_new || is_unchanged(cache, user, active->state))) {
        keep(cache, &key, active->state, &stored, is_new, *out_script);
    }
    *out_references = ph_arena_bytes(arena, stored.references);
    return result;
}
