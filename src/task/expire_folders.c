/* SPDX-License-Identifier: Apache-2.0 */
#include "task/expire_folders.h"

#include "base/local.h"
#include "base/text/spelling.h"
#include "mailbox/name.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/notes.h"
#include "mailbox/tree/uses.h"

struct reading {
    struct ph_expire_folders *folders;
    struct ph_arena *arena;
    struct ph_uses uses;
    struct entry *index;
};

static int add_folder(const struct ph_mailbox *mailbox, void *ctx)
{
    struct reading *reading = ctx;
    struct ph_expire_folder folder = {.mailbox = *mailbox};
    folder.mailbox.user = ph_id_copy(reading->arena, mailbox->user);
    folder.mailbox.name = ph_arena_bytes(reading->arena, mailbox->name);
    ph_array_push(&reading->folders->list, folder);
    ph_uses_see(&reading->uses, mailbox);
    return PH_OK;
}

/* ---- An index by id or by name ---- */

struct entry {
    struct ph_bytes key;
    struct ph_expire_folder *folder;
};

static int compare(const void *one_ptr, const void *other_ptr)
{
    const struct ph_bytes one = ((const struct entry *)one_ptr)->key;
    const struct ph_bytes other = ((const struct entry *)other_ptr)->key;
    if (one.len != other.len) {
        return one.len < other.len ? -1 : 1;
    }
    return memcmp(one.ptr, other.ptr, one.len);
}

static void build_index(struct reading *reading, bool is_by_name)
{
    const size_t count = reading->folders->list.count;
    reading->index = ph_arena_alloc(reading->arena, (count + 1) * sizeof *reading->index);
    for (size_t i = 0; i < count; i++) {
        struct ph_expire_folder *folder = &reading->folders->list.items[i];
        const struct ph_bytes id = ph_bytes_of(&folder->mailbox.id, sizeof folder->mailbox.id);
        reading->index[i] = (struct entry){is_by_name ? folder->mailbox.name : id, folder};
    }
    qsort(reading->index, count, sizeof *reading->index, compare);
}

static struct ph_expire_folder *find(const struct reading *reading, struct ph_bytes key)
{
    const struct entry *entry = bsearch(&(struct entry){.key = key}, reading->index,
                                        reading->folders->list.count, sizeof *reading->index, compare);
    return entry == NULL ? NULL : entry->folder;
}

/* ---- Notes ---- */

void ph_expire_horizon_put(const struct ph_mailbox *mailbox, const struct ph_expire_horizon *horizon,
                           struct ph_plan *plan)
{
    const char *text =
        ph_arena_printf(plan->arena, "%llu %llu %llu %llu", (unsigned long long)horizon->age_ms,
                        (unsigned long long)horizon->wait_ms, (unsigned long long)horizon->read_ms,
                        (unsigned long long)horizon->last_uid);
    ph_note_put(mailbox->user, &(struct ph_note){PH_NOTE_HORIZON, mailbox->id, ph_bytes_str(text)}, plan);
}

static bool take_number(struct ph_bytes *rest, uint64_t *out_number)
{
    return ph_bytes_to_u64(ph_bytes_next_word(rest), out_number) && *out_number <= INT64_MAX;
}

static void take_note(const struct ph_note *note, void *ctx)
{
    const struct reading *reading = ctx;
    struct ph_expire_folder *folder = find(reading, ph_bytes_of(&note->mailbox, sizeof note->mailbox));
    struct ph_bytes rest = note->value;
    struct ph_expire_horizon horizon = {0};
    uint64_t moved_ms = 0;
    if (folder != NULL && note->kind == PH_NOTE_MOVED && take_number(&rest, &moved_ms)) {
        folder->moved_ms = moved_ms;
    } else if (folder != NULL && note->kind == PH_NOTE_FORMER_RULE) {
        folder->level.former = ph_arena_bytes(reading->arena, note->value);
    } else if (folder != NULL && note->kind == PH_NOTE_HORIZON && take_number(&rest, &horizon.age_ms) &&
               take_number(&rest, &horizon.wait_ms) && take_number(&rest, &horizon.read_ms) &&
               take_number(&rest, &horizon.last_uid)) {
        folder->horizon = horizon;
    }
}

/* ---- Parents ---- */

static bool is_bin(const struct ph_mailbox_level *level)
{
    const uint8_t *dot = memrchr(level->name.ptr, PH_MAILBOX_DELIMITER, level->name.len);
    const struct ph_bytes last =
        ph_bytes_from(level->name, dot == NULL ? 0 : (size_t)(dot - level->name.ptr) + 1);
    return ((level->uses | ph_use_find(last)) & (PH_USE_TRASH | PH_USE_JUNK)) != 0;
}

/* A level need not be a mailbox. */
static void add_levels(const struct reading *reading, struct ph_expire_folder *folder)
{
    struct ph_mailbox_level *level = &folder->level;
    level->name = folder->mailbox.name;
    for (;;) {
        const struct ph_expire_folder *same = find(reading, level->name);
        if (same != NULL) {
            level->uses = ph_uses_of(&reading->uses, &same->mailbox.id);
            folder->moved_ms = same->moved_ms > folder->moved_ms ? same->moved_ms : folder->moved_ms;
        }
        folder->is_bin |= is_bin(level);
        const uint8_t *dot = memrchr(level->name.ptr, PH_MAILBOX_DELIMITER, level->name.len);
        const struct ph_bytes name =
            ph_bytes_first(level->name, dot == NULL ? 0 : (size_t)(dot - level->name.ptr));
        if (name.len == 0 || ph_mailbox_name_is_inbox(name)) {
            return;
        }
        struct ph_mailbox_level *parent = ph_arena_alloc(reading->arena, sizeof *parent);
        *parent = (struct ph_mailbox_level){.name = name};
        level->parent = parent;
        level = parent;
    }
}

/* The notes are read last, so a name or a special use is never seen without the time of its change. */
int ph_expire_folders_read(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_arena *arena,
                           struct ph_expire_folders *folders, struct ph_error *err)
{
    const struct ph_access access = {.user = user, .is_administrator = true};
    struct reading reading = {.folders = folders, .arena = arena};
    folders->list.count = 0;
    int result = ph_uses_read(mailboxes, &access, &reading.uses, err);
    result = result == PH_OK ? ph_mailbox_list(mailboxes, &access, user, add_folder, &reading, err) : result;
    build_index(&reading, false);
    result = result == PH_OK ? ph_notes_list(mailboxes, user, take_note, &reading, err) : result;
    build_index(&reading, true);
    for (size_t i = 0; i < folders->list.count; i++) {
        struct ph_expire_folder *folder = &folders->list.items[i];
        add_levels(&reading, folder);
        folder->level.former = folder->is_bin ? PH_BYTES("") : folder->level.former;
    }
    return result;
}

/* ---- Renaming ---- */

static bool is_within(const struct ph_mailbox_level *level, struct ph_bytes name)
{
    while (level != NULL && !ph_unicode_eq(level->name, name)) {
        level = level->parent;
    }
    return level != NULL;
}

/* A note changes nothing while the mailbox has its name, so the rename may still fail. */
static int note_rules(struct ph_accounts *accounts, struct ph_mailboxes *mailboxes, struct ph_id user,
                      struct ph_bytes from, struct ph_error *err)
{
    struct ph_plan plan;
    PH_LOCAL_ARENA(arena);
    ph_plan_init(&plan, &arena);
    struct ph_expire_folders folders = {0};
    int result = ph_mailbox_name_canonical(from, &arena, &from, err);
    if (result == PH_OK &&
        !ph_mailbox_name_is_inbox(from)) { /* INBOX keeps its name, and only its messages move */
        result = ph_expire_folders_read(mailboxes, user, &arena, &folders, err);
    }
    for (size_t i = 0; result == PH_OK && i < folders.list.count; i++) {
        const struct ph_expire_folder *folder = &folders.list.items[i];
        const struct ph_rule *rule = !folder->is_bin && is_within(&folder->level, from)
                                         ? ph_retention_find(accounts, user, &folder->level, NULL, &arena)
                                         : NULL;
        if (ph_retention_is_specific(rule) && !ph_bytes_eq(rule->key, folder->level.former)) {
            ph_note_put(user, &(struct ph_note){PH_NOTE_FORMER_RULE, folder->mailbox.id, rule->key}, &plan);
        }
    }
    ph_array_fini(&folders.list);
    return result == PH_OK && plan.count > 0 ? ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err) : result;
}

int ph_expire_folders_rename(struct ph_accounts *accounts, struct ph_mailboxes *mailboxes,
                             const struct ph_access *access, struct ph_id user, struct ph_bytes from,
                             struct ph_bytes to, struct ph_error *err)
{
    PH_TRY(ph_rules_exist(accounts, PH_RULE_RETENTION) ? note_rules(accounts, mailboxes, user, from, err)
                                                       : PH_OK);
    return ph_mailbox_rename(mailboxes, access, user, from, to, err);
}
