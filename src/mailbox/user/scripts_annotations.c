/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores scripts as records (account/records.h), which every store can hold:
 *
 *     /content/NAME        the script; if it has references: NUL, the references, NUL, the script
 *     /index/active        the name of the active script
 *     /index/script/NAME   "id version size time"; without the time, that of the id counts
 *
 * The index sorts last, so a listing reads no content. All writes of a change have one partition key and one stage, so Cassandra
 * applies them as one batch. One more row, under an id of its own, records that any script was ever stored.
 */
#include <xxhash.h>

#include "account/records.h"
#include "base/local.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/user/script_layout.h"

#define CONTENT_PREFIX "/content/"
#define INDEX_PREFIX "/index/"
#define ACTIVE_KEY INDEX_PREFIX "active"
#define SCRIPT_PREFIX INDEX_PREFIX "script/"

enum { BATCHED_BYTES_MAX = 100 * 1024 };

static struct ph_bytes key_of(struct ph_script_catalog *catalog, const char *prefix, struct ph_bytes name)
{
    return ph_bytes_str(
        ph_arena_printf(catalog->arena, "%s%.*s", prefix, (int)name.len, (const char *)name.ptr));
}

static bool starts_with_nul(struct ph_bytes text)
{
    return text.len > 0 && text.ptr[0] == '\0';
}

/* ---- Reading ---- */

static int is_in_use(struct ph_db *db, bool *out_is_in_use, struct ph_error *err)
{
    uint64_t flag = 0;
    const int result = ph_record_get_number(db, PH_RECORD_SCRIPTS_IN_USE, PH_NO_ID, PH_BYTES(""), &flag, err);
    *out_is_in_use = flag != 0;
    return result;
}

struct index_reader {
    struct ph_script_catalog *catalog;
    struct ph_error *err;
};

static int take_index_entry(const struct ph_record_entry *entry, void *ctx)
{
    const struct index_reader *reader = ctx;
    struct ph_script_catalog *catalog = reader->catalog;
    if (ph_bytes_eq(entry->key, PH_BYTES(ACTIVE_KEY))) {
        catalog->active = ph_arena_bytes(catalog->arena, entry->value);
    } else if (ph_bytes_starts(entry->key, PH_BYTES(SCRIPT_PREFIX))) {
        struct ph_bytes rest = entry->value;
        struct ph_script_info script = {
            .name = ph_arena_bytes(catalog->arena, ph_bytes_from(entry->key, strlen(SCRIPT_PREFIX)))};
        if (ph_uuid_parse(ph_bytes_next_word(&rest), &script.id) != PH_OK ||
            !ph_bytes_to_u64(ph_bytes_next_word(&rest), &script.version) ||
            !ph_bytes_to_u64(ph_bytes_next_word(&rest), &script.size_bytes)) {
            return ph_fail(reader->err, PH_ECORRUPT, "annotation: the index of a Sieve script is malformed");
        }
        if (!ph_bytes_to_u64(ph_bytes_next_word(&rest), &script.stored_us)) {
            script.stored_us = ph_uuid_unix_us(&script.id);
        }
        ph_array_push(&catalog->scripts, script);
    }
    return 0;
}

static int read_index(struct ph_script_catalog *catalog, struct ph_error *err)
{
    struct index_reader reader = {catalog, err};
    return ph_records_list(catalog->mailboxes->db, PH_RECORD_SCRIPTS, catalog->user, PH_BYTES(INDEX_PREFIX),
                           take_index_entry, &reader, err);
}

static int get(struct ph_script_catalog *catalog, struct ph_bytes name, struct ph_script_text *out_text,
               struct ph_error *err)
{
    struct ph_bytes value;
    PH_TRY(ph_record_get_bytes(catalog->mailboxes->db, PH_RECORD_SCRIPTS, catalog->user,
                               key_of(catalog, CONTENT_PREFIX, name), catalog->arena, &value, err));
    *out_text = (struct ph_script_text){.content = value};
    if (starts_with_nul(value)) {
        value = ph_bytes_from(value, 1);
        out_text->references = ph_bytes_first(value, ph_bytes_find(value, '\0'));
        out_text->content = ph_bytes_from(value, out_text->references.len + 1);
    }
    return PH_OK;
}

/* ---- Writing ---- */

/* Content too large for a batch is written first, so that a node that reads the new version also reads the new content. */
static void put_entry(struct ph_script_catalog *catalog, struct ph_bytes key, struct ph_bytes value)
{
    ph_record_write(&catalog->plan, value.len > BATCHED_BYTES_MAX ? PH_STAGE_CONTENT : PH_STAGE_PROJECTION,
                    PH_RECORD_SCRIPTS, catalog->user, key, &value);
}

static void remove_entry(struct ph_script_catalog *catalog, struct ph_bytes key)
{
    ph_record_write(&catalog->plan, PH_STAGE_PROJECTION, PH_RECORD_SCRIPTS, catalog->user, key, NULL);
}

static struct ph_bytes value_of(struct ph_script_text text, struct ph_arena *arena)
{
    if (text.references.len == 0 && !starts_with_nul(text.content)) {
        return text.content;
    }
    PH_LOCAL_BUF(value, SIZE_MAX);
    ph_buf_byte(&value, '\0');
    ph_buf_bytes(&value, text.references);
    ph_buf_byte(&value, '\0');
    ph_buf_bytes(&value, text.content);
    return ph_arena_bytes(arena, ph_buf_view(&value));
}

static uint64_t hash_of(struct ph_bytes value)
{
    return XXH3_64bits(value.len > 0 ? value.ptr : (const void *)"", value.len);
}

static uint64_t version_of(struct ph_script_text text, struct ph_arena *arena)
{
    return hash_of(value_of(text, arena));
}

static void put(struct ph_script_catalog *catalog, const struct ph_script_info *script,
                struct ph_script_text text, uint64_t old_bytes)
{
    (void)old_bytes;
    char id[PH_UUID_TEXT_LEN + 1];
    const struct ph_bytes value = value_of(text, catalog->arena);
    const unsigned long long version = hash_of(value);
    ph_uuid_format(&script->id, id);
    /* In an earlier stage, so that no script exists without the flag. */
    ph_record_write(&catalog->plan, PH_STAGE_CONTENT, PH_RECORD_SCRIPTS_IN_USE, PH_NO_ID, PH_BYTES(""),
                    &PH_BYTES("1"));
    put_entry(catalog, key_of(catalog, CONTENT_PREFIX, script->name), value);
    put_entry(catalog, key_of(catalog, SCRIPT_PREFIX, script->name),
              ph_bytes_str(ph_arena_printf(catalog->arena, "%s %llu %zu %llu", id, version, text.content.len,
                                           (unsigned long long)script->stored_us)));
}

static void remove_script(struct ph_script_catalog *catalog, const struct ph_script_info *script)
{
    remove_entry(catalog, key_of(catalog, SCRIPT_PREFIX, script->name));
    remove_entry(catalog, key_of(catalog, CONTENT_PREFIX, script->name));
}

static void activate(struct ph_script_catalog *catalog, const struct ph_script_info *old,
                     const struct ph_script_info *script)
{
    (void)old;
    if (script != NULL) {
        put_entry(catalog, PH_BYTES(ACTIVE_KEY), script->name);
    } else {
        remove_entry(catalog, PH_BYTES(ACTIVE_KEY));
    }
}

static void remove_all(struct ph_script_catalog *catalog)
{
    ph_records_remove(&catalog->plan, PH_RECORD_SCRIPTS, catalog->user);
}

const struct ph_script_layout ph_script_layout_annotations = {
    .usage_check_seconds = PH_SCRIPTS_CACHE_SECONDS,
    .is_in_use = is_in_use,
    .read = read_index,
    .get = get,
    .version_of = version_of,
    .put = put,
    .remove = remove_script,
    .activate = activate,
    .remove_all = remove_all,
};
