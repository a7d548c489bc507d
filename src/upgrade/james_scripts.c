/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Releases up to 0.3.0 did not use the Sieve tables of Apache James 3.9. They stored scripts as records, which hid James's.
 *
 * No script of James is overwritten: one of ours that has the same name and other content gets another name. Of two active scripts,
 * the one that was stored later stays active. The records are removed last, and a repeated run knows its copies by their content.
 */
#include "account/records.h"
#include "admin/core/operations.h"
#include "base/local.h"
#include "base/utf8.h"
#include "db/james_tables.h"
#include "mailbox/user/script_layout.h"
#include "upgrade/upgrade.h"
#include "upgrade/walk.h"

static const struct ph_script_layout *const own_layout = &ph_script_layout_annotations;
static const struct ph_script_layout *const james_layout = &ph_script_layout_james;

struct moving {
    const struct ph_upgrade *upgrade;
    struct ph_error *err;
};

static void catalog_fini(struct ph_script_catalog *catalog)
{
    ph_array_fini(&catalog->scripts);
}

static const struct ph_script_info *find(const struct ph_script_catalog *catalog, struct ph_bytes name)
{
    return ph_script_list_find(&(struct ph_script_list){catalog->scripts.items, catalog->scripts.count, 0},
                               name);
}

/* James's column is text. A byte that is not UTF-8 is taken for ISO 8859-1. */
static void put_as_utf8(struct ph_bytes content, struct ph_buf *out)
{
    while (content.len > 0) {
        const struct ph_bytes before = content;
        uint32_t code;
        if (ph_utf8_next(&content, &code)) {
            ph_buf_bytes(out, ph_bytes_first(before, before.len - content.len));
        } else {
            ph_buf_byte(out, (uint8_t)(0xC0 | code >> 6));
            ph_buf_byte(out, (uint8_t)(0x80 | (code & 0x3F)));
        }
    }
}

/* Gives SCRIPT the first name that is free in JAMES, or that has CONTENT there. */
static int choose_name(struct ph_script_catalog *james, struct ph_script_info *script,
                       struct ph_bytes content, struct ph_error *err)
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&script->id, id);
    const char *name = ph_arena_strdup(james->arena, script->name);
    const char *const names[] = {name, ph_arena_printf(james->arena, "%s-posthouse", name),
                                 ph_arena_printf(james->arena, "posthouse-%s", id)};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct ph_script_text present = {.content = content};
        script->name = ph_bytes_str(names[i]);
        PH_TRY(find(james, script->name) == NULL ? PH_OK
                                                 : james_layout->get(james, script->name, &present, err));
        if (ph_bytes_eq(present.content, content) && script->name.len <= PH_SCRIPT_NAME_MAX) {
            return PH_OK;
        }
    }
    return ph_fail(err, PH_ECONFLICT,
                   "%s: no name is free for the Sieve script \"%s\"; rename one of James's",
                   ph_arena_strdup(james->arena, james->user.text), name);
}

/* Copies SCRIPT of OWN, and activates it if it is to run. It reads James's scripts afresh, because each copy changes them. */
static int copy(const struct moving *moving, struct ph_script_catalog own, struct ph_script_info script)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL_BUF(text, SIZE_MAX);
    PH_LOCAL(catalog_fini) struct ph_script_catalog james = {own.mailboxes, own.user, &arena};
    const struct ph_upgrade_report *report = moving->upgrade->report;
    const char *user = ph_arena_strdup(&arena, own.user.text);
    const char *name = ph_arena_strdup(&arena, script.name);
    struct ph_script_text stored = {0};
    own.arena = &arena;
    ph_plan_init(&james.plan, &arena);
    const int found = own_layout->get(&own, script.name, &stored, moving->err);
    if (found == PH_ENOTFOUND) {
        ph_upgrade_say(report, "%s: the Sieve script \"%s\" has no content, and is left out", user, name);
        return PH_OK;
    }
    PH_TRY(found);
    put_as_utf8(stored.content, &text);
    PH_TRY(james_layout->read(&james, moving->err));
    PH_TRY(choose_name(&james, &script, ph_buf_view(&text), moving->err));

    const struct ph_script_info *rival = find(&james, james.active);
    const bool was_active = ph_bytes_eq(own.active, ph_bytes_str(name));
    const bool is_rival = rival != NULL && !ph_bytes_eq(rival->name, script.name);
    const bool runs = was_active && (!is_rival || rival->stored_us < script.stored_us);
    if (find(&james, script.name) == NULL) {
        james_layout->put(&james, &script, (struct ph_script_text){.content = ph_buf_view(&text)}, 0);
    } else {
        char id[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&script.id, id);
        ph_record_put(&james.plan, PH_RECORD_SCRIPT_IDS, own.user, script.name, ph_bytes_str(id));
    }
    /* Without an active script, sieve_active may still name a deleted one. The copy must not inherit that. */
    if (runs || rival == NULL) {
        james_layout->activate(&james, is_rival ? rival : NULL, runs ? &script : NULL);
    }
    PH_TRY(ph_db_apply(moving->upgrade->admin->db, &james.plan, moving->err));
    ph_upgrade_say(report, "%s: the Sieve script \"%s\" is now \"%s\" in James's table%s%s", user, name,
                   ph_arena_strdup(&arena, script.name),
                   text.len == stored.content.len ? "" : ", converted from ISO 8859-1",
                   was_active && !runs ? "; James's newer script is active instead" : "");
    return PH_OK;
}

static int move_all(const struct moving *moving, struct ph_id user)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL(catalog_fini) struct ph_script_catalog own = {moving->upgrade->admin->mailboxes, user, &arena};
    PH_TRY(own_layout->read(&own, moving->err));
    if (own.scripts.count == 0) {
        return PH_OK;
    }
    for (size_t i = 0; i < own.scripts.count; i++) {
        PH_TRY(copy(moving, own, own.scripts.items[i]));
    }
    ph_plan_init(&own.plan, &arena);
    own_layout->remove_all(&own);
    return ph_db_apply(moving->upgrade->admin->db, &own.plan, moving->err);
}

static int move(struct ph_id user, void *ctx)
{
    const struct moving *moving = ctx;
    const int result = move_all(moving, user);
    if (result == PH_ECORRUPT) {
        ph_upgrade_say(moving->upgrade->report,
                       "%.*s: the Sieve scripts are damaged, and stay in the table annotation",
                       (int)user.text.len, (const char *)user.text.ptr);
    }
    return result == PH_ECORRUPT ? PH_OK : result;
}

int ph_upgrade_james_scripts(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct ph_db *db = upgrade->admin->db;
    bool has_scripts = false;
    if (ph_db_has_james_tables(db, PH_JAMES_SIEVE) && !ph_db_has_james_tables(db, PH_JAMES_SIEVE_QUOTA_3_8)) {
        PH_TRY(own_layout->is_in_use(db, &has_scripts, err));
    }
    return has_scripts ? ph_upgrade_each_user(db, move, &(struct moving){upgrade, err}, err) : PH_OK;
}
