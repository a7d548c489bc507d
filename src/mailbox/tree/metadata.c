/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The entries of a mailbox are the rows of the table annotation that have its id. Those of its owner have the names that Apache James
 * gives them; what others note for themselves has an id of theirs in front, so that it goes with the mailbox all the same.
 * James, where it has the tables too, would take that for entries of its own: there others have none.
 *
 * The reader's id comes from their address. Their own record lists the mailboxes with such entries, so that a rename or a removal finds
 * them after the reader's access has ended.
 */
#include "mailbox/tree/metadata.h"

#include <limits.h>

#include "account/record_rows.h"
#include "account/records.h"
#include "base/array.h"
#include "base/local.h"
#include "base/utf8.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/news.h"
#include "mailbox/tree/uses.h"
#include "store/mailbox/annotation.h"

static const struct ph_bytes private_scope = {(const uint8_t *)"/private", 8};
static const struct ph_bytes shared_scope = {(const uint8_t *)"/shared", 7};
static const struct ph_bytes use_entry = {(const uint8_t *)"/private/specialuse", 19};
static const char reader_prefix[] = "/of/";  /* in a mailbox, before a reader's id */
static const char mailbox_prefix[] = "/in/"; /* in a reader's record, before a mailbox's id */

/* Where the entries of one scope stand. */
struct place {
    struct ph_uuid id;
    struct ph_bytes before; /* the key's beginning, before the name */
    bool exists;
};

static struct place find_place(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                               const struct ph_mailbox *mailbox, bool is_private, struct ph_arena *arena)
{
    struct place place = {.exists = true};
    if (mailbox == NULL) {
        place.id = ph_record_rows_id(PH_RECORD_METADATA, access->user);
        place.exists = is_private;
        return place;
    }
    place.id = mailbox->id;
    if (is_private && !ph_id_eq(access->user, mailbox->user)) {
        char text[PH_UUID_TEXT_LEN + 1];
        struct ph_uuid reader = ph_record_reader_id(access->user);
        ph_uuid_format(&reader, text);
        place.before = ph_bytes_str(ph_arena_printf(arena, "%s%s", reader_prefix, text));
        place.exists = !mailboxes->caps.private_metadata_is_owner_only;
    }
    return place;
}

static bool is_in(struct ph_bytes name, struct ph_bytes scope)
{
    return ph_bytes_starts(name, scope) && (name.len == scope.len || name.ptr[scope.len] == '/');
}

/* RFC 5464 section 3.3: who sees the mailbox and may do something with its messages. A word for all is for those who may also flag
 * for all. */
static int check(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                 const struct ph_mailbox *mailbox, bool changes_shared, struct ph_error *err)
{
    if (mailbox == NULL) {
        return changes_shared
                   ? ph_fail(err, PH_EDENIED, "shared server metadata can be set only in the configuration")
                   : PH_OK;
    }
    unsigned needed = PH_RIGHT_LOOKUP | (unsigned)(changes_shared ? PH_RIGHT_WRITE : PH_RIGHT_READ);
    return ph_rights_check(mailboxes, access, mailbox, needed, err);
}

/* ---- Reading ---- */

struct reading {
    const struct ph_metadata_names *names;
    struct ph_arena *arena;
    size_t before_len;
    struct ph_metadata_entry *entries;
    size_t count;
    size_t capacity;
};

static void add(struct reading *reading, struct ph_bytes name, struct ph_bytes value, bool has_value)
{
    if (reading->count == reading->capacity) {
        size_t capacity = reading->capacity == 0 ? 8 : reading->capacity * 2;
        struct ph_metadata_entry *more = ph_arena_alloc(reading->arena, capacity * sizeof *more);
        if (reading->count > 0) {
            memcpy(more, reading->entries, reading->count * sizeof *more);
        }
        reading->entries = more;
        reading->capacity = capacity;
    }
    reading->entries[reading->count++] = (struct ph_metadata_entry){
        .name = ph_arena_bytes(reading->arena, name),
        .value = ph_arena_bytes(reading->arena, value),
        .has_value = has_value,
    };
}

static bool is_meant(const struct ph_metadata_names *names, struct ph_bytes name)
{
    for (size_t i = 0; i < names->count; i++) {
        struct ph_bytes above = names->names[i];
        if (!is_in(name, above)) {
            continue;
        }
        unsigned depth = 0;
        for (size_t at = above.len; at < name.len; at++) {
            depth += name.ptr[at] == '/';
        }
        if (depth <= names->depth) {
            return true;
        }
    }
    return false;
}

static int add_if_meant(const struct ph_annotation *annotation, void *ctx)
{
    struct reading *reading = ctx;
    struct ph_bytes name = ph_bytes_from(annotation->key, reading->before_len);
    if (!ph_bytes_eq(name, use_entry) && is_meant(reading->names, name)) {
        add(reading, name, annotation->value, true);
    }
    return 0;
}

static int read_scope(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                      const struct ph_mailbox *mailbox, struct ph_bytes scope, struct reading *reading,
                      struct ph_error *err)
{
    bool is_asked_for = false;
    for (size_t i = 0; i < reading->names->count; i++) {
        is_asked_for |= is_in(reading->names->names[i], scope);
    }
    bool is_private = scope.ptr == private_scope.ptr;
    struct place place = find_place(mailboxes, access, mailbox, is_private, reading->arena);
    if (!is_asked_for || !place.exists) {
        return PH_OK;
    }
    const char *prefix = ph_arena_printf(reading->arena, "%.*s%.*s/", (int)place.before.len,
                                         place.before.len == 0 ? "" : (const char *)place.before.ptr,
                                         (int)scope.len, (const char *)scope.ptr);
    reading->before_len = place.before.len;
    return ph_store_annotation_list(mailboxes->db, &place.id, ph_bytes_str(prefix), add_if_meant, reading,
                                    err);
}

static int add_uses(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, struct reading *reading, struct ph_error *err)
{
    unsigned uses = 0;
    int result = ph_uses_get(mailboxes, access, mailbox, &uses, err);
    if (result != PH_OK || uses == 0) {
        return result;
    }
    struct ph_buf text = PH_BUF(256);
    for (unsigned use = 1; use != 0 && use <= uses; use <<= 1) {
        if ((uses & use) != 0) {
            ph_buf_printf(&text, "%s\\%s", text.len == 0 ? "" : " ", ph_use_name(use));
        }
    }
    add(reading, use_entry, ph_buf_view(&text), true);
    ph_buf_fini(&text);
    return PH_OK;
}

static void add_word(struct reading *reading, struct ph_bytes name, const char *word)
{
    if (word != NULL && word[0] != '\0' && is_meant(reading->names, name)) {
        add(reading, name, ph_bytes_str(word), true);
    }
}

/* The names that were asked for and have no value. */
static void add_absent(struct reading *reading)
{
    for (size_t i = 0; i < reading->names->count; i++) {
        struct ph_bytes name = reading->names->names[i];
        bool is_there = false;
        for (size_t at = 0; at < reading->count && !is_there; at++) {
            is_there = ph_bytes_eq(reading->entries[at].name, name);
        }
        if (!is_there) {
            add(reading, name, (struct ph_bytes){NULL, 0}, false);
        }
    }
}

int ph_metadata_get(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, const struct ph_metadata_names *names,
                    const struct ph_metadata_rules *rules, struct ph_arena *arena,
                    struct ph_metadata_entry **out_entries, size_t *out_count, struct ph_error *err)
{
    struct reading reading = {.names = names, .arena = arena};
    int result = check(mailboxes, access, mailbox, false, err);
    if (result == PH_OK) {
        result = read_scope(mailboxes, access, mailbox, private_scope, &reading, err);
    }
    if (result == PH_OK) {
        result = read_scope(mailboxes, access, mailbox, shared_scope, &reading, err);
    }
    if (result == PH_OK && mailbox != NULL && is_meant(names, use_entry)) {
        result = add_uses(mailboxes, access, mailbox, &reading, err);
    }
    if (mailbox == NULL) {
        add_word(&reading, PH_BYTES("/shared/admin"), rules->server_admin);
        add_word(&reading, PH_BYTES("/shared/comment"), rules->server_comment);
    }
    if (result == PH_OK && names->depth == 0) {
        add_absent(&reading);
    }
    *out_entries = reading.entries;
    *out_count = reading.count;
    return result;
}

/* ---- Setting ---- */

struct setting {
    struct ph_mailboxes *mailboxes;
    const struct ph_access *access;
    const struct ph_mailbox *mailbox;
    const struct ph_metadata_entry *entries;
    size_t count;
    const struct ph_metadata_rules *rules;
    struct ph_arena arena;
    struct ph_plan plan;
    enum ph_metadata_refusal refusal;
};

static int refuse(struct setting *setting, enum ph_metadata_refusal refusal, int class, const char *text,
                  struct ph_error *err)
{
    setting->refusal = refusal;
    return ph_fail(err, class, "%s", text);
}

/* "\Drafts \Sent"; false: something else. */
static bool read_uses(struct ph_bytes value, unsigned *out_uses)
{
    *out_uses = 0;
    for (struct ph_bytes word; (word = ph_bytes_next_word(&value)).len > 0;) {
        unsigned use = word.ptr[0] == '\\' ? ph_use_find(ph_bytes_from(word, 1)) : 0;
        if (use == 0) {
            return false;
        }
        *out_uses |= use;
    }
    return true;
}

static int set_uses(struct setting *setting, const struct ph_metadata_entry *entry, struct ph_error *err)
{
    unsigned uses = 0;
    int result =
        read_uses(entry->value, &uses) ? PH_OK : ph_fail(err, PH_EINVALID, "invalid special-use attribute");
    if (result == PH_OK) {
        result =
            ph_uses_set(setting->mailboxes, setting->access, setting->mailbox, uses, &setting->plan, err);
    }
    if (result == PH_EINVALID || result == PH_EDENIED) {
        setting->refusal = PH_METADATA_NO_USE;
    }
    return result;
}

/* Another of the same name comes behind it. */
static bool is_overruled(const struct setting *setting, size_t at)
{
    for (size_t i = at + 1; i < setting->count; i++) {
        if (ph_bytes_eq(setting->entries[i].name, setting->entries[at].name)) {
            return true;
        }
    }
    return false;
}

static bool has_entry(const struct reading *there, struct ph_bytes name)
{
    for (size_t i = 0; i < there->count; i++) {
        if (ph_bytes_eq(there->entries[i].name, name)) {
            return true;
        }
    }
    return false;
}

struct ph_bytes ph_metadata_feed_name(struct ph_arena *arena, struct ph_bytes mailbox, struct ph_bytes entry)
{
    uint8_t *text = ph_arena_zalloc(arena, mailbox.len + 1 + entry.len);
    if (mailbox.len > 0) {
        memcpy(text, mailbox.ptr, mailbox.len);
    }
    memcpy(text + mailbox.len + 1, entry.ptr, entry.len);
    return ph_bytes_of(text, mailbox.len + 1 + entry.len);
}

/* Whoever else has the mailbox hears of it once the plan is done. */
static void tell(struct setting *setting, struct ph_bytes entry)
{
    const struct ph_mailbox *mailbox = setting->mailbox;
    struct ph_bytes name = mailbox == NULL ? PH_BYTES("") : mailbox->name;
    ph_news_named(setting->mailboxes, &setting->plan, mailbox == NULL ? setting->access->user : mailbox->user,
                  &(struct ph_feed_name){.change = PH_FEED_METADATA,
                                         .name = ph_metadata_feed_name(&setting->arena, name, entry)});
}

void ph_metadata_list_for_reader(struct ph_id user, const struct ph_uuid *mailbox, struct ph_plan *plan)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(mailbox, text);
    ph_record_put(plan, PH_RECORD_METADATA, user,
                  ph_bytes_str(ph_arena_printf(plan->arena, "%s%s", mailbox_prefix, text)), PH_BYTES("1"));
}

static int set_scope(struct setting *setting, struct ph_bytes scope, struct ph_error *err)
{
    bool is_private = scope.ptr == private_scope.ptr;
    const struct ph_metadata_names all = {&scope, 1, UINT_MAX};
    struct reading there = {.names = &all, .arena = &setting->arena};
    struct place place =
        find_place(setting->mailboxes, setting->access, setting->mailbox, is_private, &setting->arena);
    int result = read_scope(setting->mailboxes, setting->access, setting->mailbox, scope, &there, err);
    size_t count = there.count;
    size_t added = 0;
    bool is_listed = place.before.len == 0;
    for (size_t i = 0; result == PH_OK && i < setting->count; i++) {
        const struct ph_metadata_entry *entry = &setting->entries[i];
        if (!is_in(entry->name, scope) || is_overruled(setting, i)) {
            continue;
        }
        if (setting->mailbox != NULL && ph_bytes_eq(entry->name, use_entry)) {
            result = set_uses(setting, entry, err);
            tell(setting, entry->name);
            continue;
        }
        if (!place.exists) {
            return refuse(setting, PH_METADATA_NO_PRIVATE, PH_EINVALID,
                          "private entries are not supported for this mailbox", err);
        }
        if (setting->mailboxes->caps.metadata_is_text && !ph_utf8_is_valid(entry->value)) {
            return ph_fail(err, PH_EINVALID, "metadata values must be UTF-8 in a keyspace shared with James");
        }
        bool was_there = has_entry(&there, entry->name);
        struct ph_annotation annotation = {.value = entry->value};
        annotation.key =
            ph_bytes_str(ph_arena_printf(&setting->arena, "%.*s%.*s", (int)place.before.len,
                                         place.before.len == 0 ? "" : (const char *)place.before.ptr,
                                         (int)entry->name.len, (const char *)entry->name.ptr));
        if (entry->has_value && !is_listed) {
            ph_metadata_list_for_reader(setting->access->user, &setting->mailbox->id, &setting->plan);
            is_listed = true;
        }
        if (entry->has_value) {
            added += !was_there;
            count += !was_there;
            ph_store_annotation_put(&setting->plan, &place.id, &annotation);
        } else if (was_there) {
            count--;
            ph_store_annotation_remove(&setting->plan, &place.id, annotation.key);
        }
        if (place.before.len == 0 && (entry->has_value || was_there)) {
            tell(setting, entry->name);
        }
    }
    if (result == PH_OK && added > 0 && count > setting->rules->entries_max) {
        result = refuse(setting, PH_METADATA_TOO_MANY, PH_ELIMIT, "too many metadata entries", err);
    }
    return result;
}

static int check_all(struct setting *setting, struct ph_error *err)
{
    bool changes_shared = false;
    if (setting->count > 2 * (size_t)setting->rules->entries_max) {
        return refuse(setting, PH_METADATA_TOO_MANY, PH_ELIMIT, "too many entries in one command", err);
    }
    for (size_t i = 0; i < setting->count; i++) {
        changes_shared |= is_in(setting->entries[i].name, shared_scope);
        if (setting->entries[i].value.len > setting->rules->value_max_bytes) {
            return refuse(setting, PH_METADATA_TOO_LONG, PH_ELIMIT, "a metadata value is too long", err);
        }
    }
    return check(setting->mailboxes, setting->access, setting->mailbox, changes_shared, err);
}

int ph_metadata_set(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, const struct ph_metadata_entry *entries, size_t count,
                    const struct ph_metadata_rules *rules, enum ph_metadata_refusal *out_refusal,
                    struct ph_error *err)
{
    struct setting setting = {.mailboxes = mailboxes,
                              .access = access,
                              .mailbox = mailbox,
                              .entries = entries,
                              .count = count,
                              .rules = rules};
    ph_arena_init(&setting.arena, 0);
    ph_plan_init(&setting.plan, &setting.arena);
    int result = check_all(&setting, err);
    if (result == PH_OK) {
        result = set_scope(&setting, private_scope, err);
    }
    if (result == PH_OK) {
        result = set_scope(&setting, shared_scope, err);
    }
    if (result == PH_OK && setting.plan.count > 0) {
        result = ph_db_apply(mailboxes->db, &setting.plan, err);
    }
    *out_refusal = setting.refusal;
    ph_arena_fini(&setting.arena);
    return result;
}

/* ---- Following the mailbox ---- */

struct copying {
    struct ph_plan plan;
    struct ph_uuid to;
};

/* Skips the private entries of other readers, whose records do not list the new mailbox. */
static int put_again(const struct ph_annotation *annotation, void *ctx)
{
    struct copying *copying = ctx;
    if (!ph_bytes_starts(annotation->key, ph_bytes_str(reader_prefix))) {
        ph_store_annotation_put(&copying->plan, &copying->to, annotation);
    }
    return 0;
}

int ph_metadata_copy(struct ph_mailboxes *mailboxes, const struct ph_uuid *from, const struct ph_uuid *to,
                     struct ph_error *err)
{
    struct ph_arena arena;
    struct copying copying = {.to = *to};
    ph_arena_init(&arena, 0);
    ph_plan_init(&copying.plan, &arena);
    int result = ph_store_annotation_list(mailboxes->db, from, PH_BYTES("/"), put_again, &copying, err);
    if (result == PH_OK && copying.plan.count > 0) {
        result = ph_db_apply(mailboxes->db, &copying.plan, err);
    }
    ph_arena_fini(&arena);
    return result;
}

void ph_metadata_forget_mailbox(const struct ph_uuid *mailbox, struct ph_plan *plan)
{
    ph_store_annotation_remove_all(plan, mailbox);
}

/* ---- Removing a user ---- */

struct shared_ids {
    PH_ARRAY(struct ph_uuid) list;
};

static int add_listed_id(const struct ph_record_entry *entry, void *ctx)
{
    struct shared_ids *ids = ctx;
    struct ph_uuid id;
    if (ph_uuid_parse(ph_bytes_from(entry->key, sizeof mailbox_prefix - 1), &id) == PH_OK) {
        ph_array_push(&ids->list, id);
    }
    return 0;
}

/* Returns where USER's private entries in another user's mailbox ID are stored. */
static struct ph_annotation_range private_range(struct ph_mailboxes *mailboxes, struct ph_id user,
                                                const struct ph_uuid *id, struct ph_arena *arena)
{
    const struct ph_access access = {.user = user};
    const struct ph_mailbox mailbox = {.id = *id};
    return (struct ph_annotation_range){*id, find_place(mailboxes, &access, &mailbox, true, arena).before};
}

int ph_metadata_forget_reader(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    struct shared_ids ids = {0};
    PH_LOCAL_ARENA(arena);
    int result = ph_records_list(mailboxes->db, PH_RECORD_METADATA, user, ph_bytes_str(mailbox_prefix),
                                 add_listed_id, &ids, err);
    for (size_t i = 0; result == PH_OK && i < ids.list.count; i++) {
        result = ph_store_annotation_clear(mailboxes->db,
                                           private_range(mailboxes, user, &ids.list.items[i], &arena), err);
    }
    ph_array_fini(&ids.list);
    return result;
}
