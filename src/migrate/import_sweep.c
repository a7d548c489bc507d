/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_sweep.h"

#include <stdlib.h>

#include "base/mem.h"
#include "migrate/import_match.h"
#include "store/message/state.h"

enum { CHUNK = 1000 };

struct sweep {
    int64_t origin;
    uint8_t (*keys)[PH_IMPORT_KEY_BYTES]; /* sorted */
    size_t key_count;
    struct ph_uuid *gone;
    size_t gone_count;
    size_t gone_capacity;
};

static int by_key(const void *a, const void *b)
{
    return memcmp(a, b, PH_IMPORT_KEY_BYTES);
}

static int read_keys(struct sweep *sweep, struct ph_spool *keys, struct ph_error *err)
{
    if (keys->size == 0 || keys->size % PH_IMPORT_KEY_BYTES != 0) {
        return ph_fail(err, PH_EINVALID, "the list of source messages is missing or malformed");
    }
    sweep->key_count = (size_t)(keys->size / PH_IMPORT_KEY_BYTES);
    sweep->keys = ph_alloc((size_t)keys->size);
    int result = ph_spool_read(keys, 0, sweep->keys, (size_t)keys->size, err);
    if (result == PH_OK) {
        qsort(sweep->keys, sweep->key_count, PH_IMPORT_KEY_BYTES, by_key);
    }
    return result;
}

static int each(void *ctx, struct ph_bytes key, const struct ph_imported *imported)
{
    struct sweep *sweep = ctx;
    if (imported->origin != sweep->origin || key.len != PH_IMPORT_KEY_BYTES ||
        bsearch(key.ptr, sweep->keys, sweep->key_count, PH_IMPORT_KEY_BYTES, by_key) != NULL) {
        return 0;
    }
    if (sweep->gone_count == sweep->gone_capacity) {
        sweep->gone_capacity = sweep->gone_capacity == 0 ? 64 : sweep->gone_capacity * 2;
        sweep->gone = ph_realloc(sweep->gone, sweep->gone_capacity * sizeof sweep->gone[0]);
    }
    sweep->gone[sweep->gone_count++] = imported->message_id;
    return 0;
}

/* ---- A folder whose messages have new names ---- */

struct comparing {
    int64_t origin;
    bool has_these;
    bool has_earlier;
};

static int compare(void *ctx, struct ph_bytes key, const struct ph_imported *imported)
{
    (void)key;
    struct comparing *comparing = ctx;
    bool is_same_folder = imported->origin >> 32 == comparing->origin >> 32;
    comparing->has_these |= imported->origin == comparing->origin;
    comparing->has_earlier |= is_same_folder && imported->origin != comparing->origin;
    return 0;
}

int ph_import_check_names(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                          struct ph_error *err)
{
    struct comparing comparing = {.origin = origin};
    int result = ph_store_imported_list(ph_mailboxes_db(mailboxes), &mailbox->id, compare, &comparing, err);
    return result == PH_OK && comparing.has_earlier && !comparing.has_these
               ? ph_fail(err, PH_EINVALID,
                         "its UIDVALIDITY changed since the last import, so every message would be "
                         "duplicated: delete the destination mailbox first, or import into another one "
                         "with --mailbox")
               : result;
}

int ph_import_has_origin(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                         bool *out_has_origin, struct ph_error *err)
{
    struct comparing comparing = {.origin = origin};
    int result = ph_store_imported_list(ph_mailboxes_db(mailboxes), &mailbox->id, compare, &comparing, err);
    *out_has_origin = comparing.has_these || comparing.has_earlier;
    return result;
}

/* ---- What the source has no more ---- */

static int expunge(struct ph_mailboxes *mailboxes, const struct ph_by *by, const struct ph_mailbox *mailbox,
                   const struct ph_uuid *ids, size_t count, size_t *out_found, struct ph_error *err)
{
    const struct ph_access access = {.is_administrator = true, .by = by};
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, (size_t)1 << 18);
    ph_plan_init(&plan, &arena);
    int result = ph_message_expunge(mailboxes, &access, mailbox, ids, count, &plan, out_found, err);
    if (result == PH_OK && plan.count > 0) {
        result = ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err);
    }
    ph_arena_fini(&arena);
    return result;
}

static int count_them(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                      const struct ph_uuid *ids, size_t count, size_t *out_found, struct ph_error *err)
{
    struct ph_message_state *states = ph_alloc(count * sizeof *states);
    struct ph_arena arena;
    ph_arena_init(&arena, (size_t)1 << 16);
    int result =
        ph_store_message_state_get(ph_mailboxes_db(mailboxes), &mailbox->id, ids, count, &arena, states, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        *out_found += states[i].exists ? 1 : 0;
    }
    ph_arena_fini(&arena);
    free(states);
    return result;
}

int ph_import_sweep(struct ph_mailboxes *mailboxes, const struct ph_by *by, const struct ph_mailbox *mailbox,
                    int64_t origin, struct ph_spool *keys, bool is_dry, uint64_t *out_removed,
                    struct ph_error *err)
{
    struct sweep sweep = {.origin = origin};
    *out_removed = 0;
    int result = origin == 0 ? ph_fail(err, PH_EINVALID, "the request does not identify its source")
                             : read_keys(&sweep, keys, err);
    if (result == PH_OK) {
        result = ph_store_imported_list(ph_mailboxes_db(mailboxes), &mailbox->id, each, &sweep, err);
    }
    if (result == PH_OK) { /* another source may still have the message */
        result =
            ph_import_drop_recorded(mailboxes, mailbox, origin, true, sweep.gone, &sweep.gone_count, err);
    }
    for (size_t at = 0; result == PH_OK && at < sweep.gone_count; at += CHUNK) {
        size_t count = sweep.gone_count - at < CHUNK ? sweep.gone_count - at : CHUNK;
        size_t found = 0;
        result = is_dry ? count_them(mailboxes, mailbox, sweep.gone + at, count, &found, err)
                        : expunge(mailboxes, by, mailbox, sweep.gone + at, count, &found, err);
        *out_removed += found;
    }
    free(sweep.keys);
    free(sweep.gone);
    return result;
}
