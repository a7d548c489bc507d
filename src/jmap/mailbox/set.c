/* SPDX-License-Identifier: Apache-2.0 */
/* Mailbox/set (RFC 8621 section 2.5). jmap/core/set.h decides the order of the records. */
#include <stdio.h>

#include "base/json.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "jmap/core/accounts.h"
#include "jmap/core/refusal.h"
#include "jmap/core/set.h"
#include "jmap/email/write.h"
#include "jmap/mailbox/state.h"
#include "jmap/methods.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/uses.h"
#include "task/expire_folders.h"

/* What a record is to be; what is not given stays. */
struct wish {
    const char *name;
    const struct ph_jmap_folder *parent;
    bool has_parent; /* given; parent NULL: the top */
    unsigned use;
    bool has_use;
    bool is_subscribed;
    bool has_subscribed;
    uint32_t order;
    bool has_order;
};

struct refusal {
    struct ph_jmap_refusal reasons;
    const char *existing_id; /* for alreadyExists */
};

struct options {
    bool with_emails;
    json_t *
        former_names; /* "id/name" -> stored name, which has several levels if the mailboxes above it do not exist */
};

enum outcome { DONE, REFUSED };

static enum outcome refuse(struct refusal *refusal, const char *type, const char *property, const char *text)
{
    (void)ph_jmap_refusal_add(&refusal->reasons, type, property, text);
    return REFUSED;
}

/* ---- Reading a record ---- */

static enum outcome take_parent(struct ph_jmap_call *call, const struct ph_jmap_folders *folders,
                                const json_t *value, struct wish *wish, struct refusal *refusal)
{
    const char *given = json_string_value(value);
    wish->has_parent = true;
    if (json_is_null(value)) {
        return DONE;
    }
    const char *id = given == NULL ? NULL : ph_jmap_real_id(call, given);
    wish->parent = id == NULL ? NULL : ph_jmap_find_folder(folders, id);
    if (wish->parent != NULL) {
        return DONE;
    }
    return refuse(refusal, "invalidProperties", "parentId", "no such mailbox");
}

static enum outcome take_role(const json_t *value, struct wish *wish, struct refusal *refusal)
{
    const char *role = json_string_value(value);
    wish->has_use = true;
    wish->use = role == NULL ? 0 : ph_jmap_role_use(role);
    bool is_possible = json_is_null(value) || wish->use != 0;
    return is_possible
               ? DONE
               : refuse(refusal, "invalidProperties", "role", "this role is not supported for this mailbox");
}

static bool is_name(const char *name)
{
    return name != NULL && name[0] != '\0';
}

/* Accepts the patch PATH: VALUE of a read-only property if it changes nothing. FOLDER is NULL for a new mailbox. */
static enum outcome take_unchanged(struct ph_jmap_call *call, const struct ph_jmap_folder *folder,
                                   const char *path, const json_t *value, struct refusal *refusal)
{
    const char *name = ph_arena_strdup(&call->arena, ph_bytes_of(path, strcspn(path, "/")));
    json_t *current = NULL;
    int result = PH_OK;
    if (ph_jmap_is_james_property(name)) {
        result = ph_jmap_james_property(call, folder, name, &current);
    } else if (folder != NULL && ph_jmap_is_count_property(name)) {
        const struct ph_mailbox_counts *counts;
        result = ph_jmap_read_counts(call, &counts);
        current = result == PH_OK
                      ? ph_jmap_mailbox_property(folder, &counts[folder - call->request->folders->list], name)
                      : NULL;
    } else if (folder != NULL) {
        current = ph_jmap_mailbox_property(folder, &(struct ph_mailbox_counts){0}, name);
    }
    json_t *object = json_pack("{s:o*}", name, current);
    bool is_unchanged = ph_jmap_is_unchanged(object, path, value);
    json_decref(object);
    if (result != PH_OK) {
        return refuse(refusal, ph_jmap_set_error_type(call, result), NULL, "cannot read the mailbox");
    }
    return is_unchanged ? DONE : refuse(refusal, "invalidProperties", path, "this property cannot be set");
}

static bool is_below(const struct ph_jmap_folder *folder, const struct ph_jmap_folder *above)
{
    for (const struct ph_jmap_folder *at = folder; at != NULL; at = at->parent) {
        if (at == above) {
            return true;
        }
    }
    return false;
}

/* FOLDER: of an update; what the server sets may be given as it is. */
static enum outcome take_record(struct ph_jmap_call *call, const struct ph_jmap_folders *folders,
                                const struct ph_jmap_folder *folder, const json_t *record, struct wish *wish,
                                struct refusal *refusal)
{
    const char *name;
    json_t *value;
    enum outcome outcome = DONE;
    bool is_own = ph_jmap_is_own_account(call->request);
    bool is_inbox = is_own && folder != NULL && ph_mailbox_name_is_inbox(folder->mailbox->name);
    json_object_foreach((json_t *)(uintptr_t)record, name, value)
    {
        enum outcome one = DONE;
        if (strcmp(name, "name") == 0) {
            wish->name = json_string_value(value);
            one = is_name(wish->name)
                      ? DONE
                      : refuse(refusal, "invalidProperties", "name", "the name must not be empty");
        } else if (strcmp(name, "parentId") == 0) {
            one = take_parent(call, folders, value, wish, refusal);
        } else if (strcmp(name, "role") == 0 && !is_inbox &&
                   (is_own || (folder == NULL && json_is_null(value)))) {
            one = take_role(value, wish, refusal);
        } else if (strcmp(name, "isSubscribed") == 0) {
            wish->is_subscribed = json_is_true(value);
            wish->has_subscribed = true;
            one = json_is_true(value) || (json_is_false(value) && !is_inbox)
                      ? DONE
                      : refuse(refusal, "invalidProperties", name,
                               "expected true or false; INBOX cannot be unsubscribed");
        } else if (strcmp(name, "sortOrder") == 0 && is_own) {
            json_int_t order = json_integer_value(value);
            wish->order = (uint32_t)order;
            wish->has_order = json_is_integer(value) && order >= 0 && order <= INT32_MAX;
            one = wish->has_order
                      ? DONE
                      : refuse(refusal, "invalidProperties", name, "expected a non-negative integer");
        } else {
            one = take_unchanged(call, folder, name, value, refusal);
        }
        outcome = one == DONE ? outcome : one;
        if (!ph_jmap_refusal_is_open(&refusal->reasons)) {
            return REFUSED;
        }
    }
    if (folder == NULL && wish->name == NULL) {
        return refuse(refusal, "invalidProperties", "name", "a mailbox needs a name");
    }
    if (folder != NULL && is_below(wish->parent, folder)) {
        return refuse(refusal, "invalidProperties", "parentId", "a mailbox cannot be moved below itself");
    }
    return outcome;
}

/* ---- Doing it ---- */

/* Returns the stored form of the folder name TEXT: one level, whatever it contains. */
static struct ph_bytes stored_level(struct ph_jmap_call *call, const char *text)
{
    return ph_mailbox_name_stored(ph_bytes_str(text), '\0', &call->arena);
}

static struct ph_bytes full_name(struct ph_jmap_call *call, const struct ph_jmap_folder *parent,
                                 struct ph_bytes name)
{
    struct ph_bytes above = parent == NULL ? PH_BYTES("") : parent->mailbox->name;
    char *text = ph_arena_printf(&call->arena, "%.*s%s%.*s", (int)above.len, (const char *)above.ptr,
                                 above.len == 0 ? "" : ".", (int)name.len, (const char *)name.ptr);
    return ph_bytes_str(text);
}

static enum outcome refuse_failure(struct ph_jmap_call *call, int result, struct refusal *refusal)
{
    const char *text = result == PH_ECONFLICT  ? "a mailbox with this name already exists"
                       : result == PH_EINVALID ? "invalid mailbox name"
                                               : "the operation failed";
    const char *property = result == PH_ECONFLICT || result == PH_EINVALID ? "name" : NULL;
    return refuse(refusal, ph_jmap_set_error_type(call, result), property, text);
}

/* Refuses a failed creation of, or renaming to, NAME. A conflict is reported with the id of the existing mailbox. */
static enum outcome refuse_name(struct ph_jmap_call *call, int result, struct ph_bytes name,
                                struct refusal *refusal)
{
    const struct ph_jmap_request *request = call->request;
    struct ph_error ignored = {0};
    struct ph_mailbox existing;
    if (result != PH_ECONFLICT || ph_mailbox_open(request->jmap->mailboxes, &request->access, request->owner,
                                                  name, &call->arena, &existing, &ignored) != PH_OK) {
        return refuse_failure(call, result, refusal);
    }
    char *id = ph_arena_alloc(&call->arena, PH_UUID_TEXT_LEN + 1);
    ph_jmap_uuid(&existing.id, id);
    refusal->existing_id = id;
    return refuse(refusal, "alreadyExists", NULL, "a mailbox with this name already exists");
}

/* Returns the folder that has the stored NAME, as given or normalized. It does not read the store. */
static const struct ph_jmap_folder *find_holder(const struct ph_jmap_folders *folders, struct ph_bytes name)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_jmap_folder *exact = ph_jmap_find_folder_named(folders, name);
    return exact != NULL ? exact : ph_jmap_find_folder_named(folders, ph_unicode_nfc(name, &arena));
}

static enum outcome refuse_taken(const struct ph_jmap_folder *holder, struct refusal *refusal)
{
    refusal->existing_id = holder->id;
    return refuse(refusal, "alreadyExists", NULL, "a mailbox with this name already exists");
}

/* Reports whether NAME is the user's INBOX, which exists for clients before it is first stored. */
static bool is_own_inbox(const struct ph_jmap_call *call, struct ph_bytes name)
{
    return ph_jmap_is_own_account(call->request) && ph_bytes_ieq(name, PH_BYTES("INBOX"));
}

static int set_use(struct ph_jmap_call *call, const struct ph_mailbox *mailbox, unsigned use)
{
    struct ph_mailboxes *mailboxes = call->request->jmap->mailboxes;
    struct ph_plan plan;
    ph_plan_init(&plan, &call->arena);
    int result = ph_uses_set(mailboxes, &call->request->access, mailbox, use, &plan, call->err);
    return result == PH_OK ? ph_db_apply(ph_mailboxes_db(mailboxes), &plan, call->err) : result;
}

static enum outcome create(struct ph_jmap_call *call, const struct ph_jmap_record *record,
                           struct refusal *refusal)
{
    const char *creation_id = record->id;
    struct ph_jmap_request *request = call->request;
    struct ph_mailboxes *mailboxes = request->jmap->mailboxes;
    struct ph_id user = request->owner;
    const struct ph_jmap_folders *folders;
    struct wish wish = {.is_subscribed = true};
    if (ph_jmap_read_folders(call, &folders) != PH_OK) {
        return refuse(refusal, "serverFail", NULL, "cannot read the mailboxes");
    }
    enum outcome outcome = take_record(call, folders, NULL, record->value, &wish, refusal);
    if (outcome != DONE) {
        return outcome;
    }
    struct ph_bytes name = full_name(call, wish.parent, stored_level(call, wish.name));
    const struct ph_jmap_folder *holder = record->trial_id != NULL
                                              ? ph_jmap_find_folder(folders, record->trial_id)
                                              : find_holder(folders, name);
    struct ph_mailbox mailbox;
    int result = PH_OK;
    if (holder != NULL && record->trial_id == NULL) {
        return refuse_taken(holder, refusal);
    }
    if (record->is_trial) {
        wish = (struct wish){.name = wish.name};
    }
    if (holder != NULL) {
        name = ph_arena_bytes(&call->arena, holder->mailbox->name);
        result = wish.use == 0 ? PH_OK : set_use(call, holder->mailbox, wish.use);
    } else {
        result = is_own_inbox(call, name)
                     ? PH_ECONFLICT
                     : ph_mailbox_create_for(mailboxes, &request->access, user, name, wish.use, call->err);
    }
    if (result == PH_OK && wish.is_subscribed) {
        result = ph_jmap_subscribe(call, name, true);
    }
    if (result == PH_OK) {
        result = ph_mailbox_check_created(
            ph_mailbox_open(mailboxes, &request->access, user, name, &call->arena, &mailbox, call->err),
            call->err);
    }
    if (result == PH_OK && wish.has_order) {
        result = ph_uses_set_order(mailboxes, &request->access, &mailbox, wish.order, call->err);
    }
    ph_jmap_forget_folders(request);
    if (result != PH_OK) {
        return refuse_name(call, result, name, refusal);
    }
    char id[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(&mailbox.id, id);
    ph_jmap_created(call, creation_id, id);
    json_t *made = json_pack("{s:s, s:i, s:i, s:i, s:i}", "id", id, "totalEmails", 0, "unreadEmails", 0,
                             "totalThreads", 0, "unreadThreads", 0);
    if (ph_jmap_read_folders(call, &folders) == PH_OK) {
        const struct ph_jmap_folder *folder = ph_jmap_find_folder(folders, id);
        json_object_set_new(made, "sortOrder", json_integer(folder == NULL ? 0 : ph_jmap_sort_order(folder)));
        json_object_set_new(made, "myRights", folder == NULL ? json_null() : ph_jmap_mailbox_rights(folder));
        if (folder != NULL && !ph_bytes_eq(folder->name, ph_bytes_str(wish.name))) {
            json_object_set_new(made, "name", ph_jmap_text(folder->name)); /* normalized */
        }
    }
    json_object_set_new(made, "isSubscribed", json_boolean(wish.is_subscribed));
    ph_jmap_set_done(call, "created", creation_id, made);
    return DONE;
}

/* What was subscribed stays so under its new name: here a subscription is the mailbox's, in IMAP the name's. */
static int move_subscriptions(struct ph_jmap_call *call, const struct ph_jmap_folders *folders,
                              struct ph_bytes from, struct ph_bytes to)
{
    int result = PH_OK;
    for (size_t i = 0; i < folders->count && result == PH_OK; i++) {
        struct ph_bytes name = folders->list[i].mailbox->name;
        struct ph_bytes tail = ph_bytes_from(name, from.len);
        if (!folders->list[i].is_subscribed || !ph_bytes_starts(name, from) ||
            (tail.len > 0 && tail.ptr[0] != PH_MAILBOX_DELIMITER)) {
            continue;
        }
        const char *renamed = ph_arena_printf(&call->arena, "%.*s%.*s", (int)to.len, (const char *)to.ptr,
                                              (int)tail.len, (const char *)tail.ptr);
        result = ph_jmap_subscribe(call, ph_bytes_str(renamed), true);
        if (result == PH_OK) {
            result = ph_jmap_subscribe(call, name, false);
        }
    }
    return result;
}

static enum outcome update(struct ph_jmap_call *call, const struct ph_jmap_record *record,
                           const struct options *options, struct refusal *refusal)
{
    const char *id = record->id;
    struct ph_jmap_request *request = call->request;
    struct ph_mailboxes *mailboxes = request->jmap->mailboxes;
    const struct ph_jmap_folders *folders;
    struct wish wish = {0};
    if (ph_jmap_read_folders(call, &folders) != PH_OK) {
        return refuse(refusal, "serverFail", NULL, "cannot read the mailboxes");
    }
    const char *real = ph_jmap_real_id(call, id);
    const struct ph_jmap_folder *folder = real == NULL ? NULL : ph_jmap_find_folder(folders, real);
    if (folder == NULL) {
        return refuse(refusal, "notFound", NULL, "no such mailbox");
    }
    enum outcome outcome = take_record(call, folders, folder, record->value, &wish, refusal);
    if (outcome != DONE) {
        return outcome;
    }
    const struct ph_jmap_folder *parent = wish.has_parent ? wish.parent : folder->parent;
    /* The folders are forgotten on the way. */
    const struct ph_mailbox mailbox = {.id = folder->mailbox->id,
                                       .user = request->owner,
                                       .name = ph_arena_bytes(&call->arena, folder->mailbox->name),
                                       .uid_validity = folder->mailbox->uid_validity};
    bool keeps_name = wish.name == NULL || ph_bytes_eq(folder->name, ph_bytes_str(wish.name));
    struct ph_bytes level = folder->stored_name;
    if (!keeps_name) {
        level = ph_json_bytes(options->former_names,
                              ph_arena_printf(&call->arena, "%s/%s", folder->id, wish.name));
        level = level.len > 0 ? level : stored_level(call, wish.name);
    }
    struct ph_bytes name = full_name(call, parent, level);
    const struct ph_jmap_folder *holder = find_holder(folders, name);
    if (holder != NULL && holder != folder && !ph_mailbox_name_is_inbox(mailbox.name)) {
        return refuse_taken(holder, refusal);
    }
    if (record->is_trial) {
        wish = (struct wish){.name = wish.name};
    }
    name = holder == folder ? mailbox.name : name;
    int result = PH_OK;
    if (holder != folder) {
        result = ph_mailbox_name_is_inbox(mailbox.name)
                     ? PH_EDENIED /* a RENAME of INBOX moves its messages */
                 : is_own_inbox(call, name)
                     ? PH_ECONFLICT
                     : ph_expire_folders_rename(request->jmap->accounts, mailboxes, &request->access,
                                                mailbox.user, mailbox.name, name, call->err);
        result = result == PH_OK ? move_subscriptions(call, folders, mailbox.name, name) : result;
    }
    if (result == PH_OK && wish.has_use) {
        result = set_use(call, &mailbox, wish.use);
    }
    if (result == PH_OK && wish.has_subscribed) {
        result = ph_jmap_subscribe(call, name, wish.is_subscribed);
    }
    if (result == PH_OK && wish.has_order) {
        result = ph_uses_set_order(mailboxes, &request->access, &mailbox, wish.order, call->err);
    }
    ph_jmap_forget_folders(request);
    if (result != PH_OK) {
        return refuse_name(call, result, name, refusal);
    }
    const struct ph_bytes normal = ph_unicode_nfc(ph_bytes_str(wish.name), &call->arena);
    const bool is_normalized = !keeps_name && !ph_bytes_eq(normal, ph_bytes_str(wish.name));
    ph_jmap_set_done(call, "updated", id,
                     is_normalized ? json_pack("{s:o}", "name", ph_jmap_text(normal)) : json_null());
    return DONE;
}

/* Ignores the children that a trial has reported as destroyed. */
static bool has_child(const struct ph_jmap_call *call, const struct ph_jmap_folders *folders,
                      const struct ph_jmap_folder *folder)
{
    const json_t *destroyed = json_object_get(call->answer, "destroyed");
    for (size_t i = 0; i < folders->count; i++) {
        bool is_child = folders->list[i].parent == folder;
        for (size_t at = 0; is_child && at < json_array_size(destroyed); at++) {
            const char *id = ph_jmap_real_id(call, json_string_value(json_array_get(destroyed, at)));
            is_child = id == NULL || strcmp(id, folders->list[i].id) != 0;
        }
        if (is_child) {
            return true;
        }
    }
    return false;
}

/* Returns the error that destroying FOLDER would have. */
static int try_deletion(struct ph_jmap_call *call, const struct ph_jmap_folder *folder, bool with_emails)
{
    PH_LOCAL_ARENA(arena);
    struct ph_roll roll = {0};
    if ((folder->rights & PH_RIGHT_DELETE_MAILBOX) == 0) {
        return PH_EDENIED;
    }
    if (!with_emails) {
        PH_TRY(ph_rolls_read(call->request->jmap->mailboxes, &call->request->access, folder->mailbox, 1,
                             &arena, &roll, call->err));
    }
    return roll.count > 0 ? PH_ECONFLICT : PH_OK;
}

static enum outcome destroy(struct ph_jmap_call *call, const struct ph_jmap_record *record, bool with_emails,
                            struct refusal *refusal)
{
    const char *id = record->id;
    struct ph_jmap_request *request = call->request;
    struct ph_mailboxes *mailboxes = request->jmap->mailboxes;
    const struct ph_jmap_folders *folders;
    if (ph_jmap_read_folders(call, &folders) != PH_OK) {
        return refuse(refusal, "serverFail", NULL, "cannot read the mailboxes");
    }
    const char *real = ph_jmap_real_id(call, id);
    const struct ph_jmap_folder *folder = real == NULL ? NULL : ph_jmap_find_folder(folders, real);
    if (folder == NULL) {
        return refuse(refusal, "notFound", NULL, "no such mailbox");
    }
    if (ph_mailbox_name_is_inbox(folder->mailbox->name)) {
        return refuse(refusal, "forbidden", NULL, "INBOX cannot be destroyed");
    }
    if (has_child(call, folders, folder)) {
        return refuse(refusal, "mailboxHasChild", NULL, "the mailbox has child mailboxes");
    }
    struct ph_bytes name = ph_arena_bytes(&call->arena, folder->mailbox->name);
    int result = record->is_trial || with_emails ? try_deletion(call, folder, with_emails) : PH_OK;
    if (result == PH_OK && !record->is_trial && with_emails) {
        result = ph_jmap_preserve_keywords(call, folders, folder->mailbox);
        if (result == PH_EINVALID) {
            return refuse(refusal, "tooManyKeywords", NULL,
                          "the copies of a message have too many keywords together");
        }
    }
    if (result == PH_OK && !record->is_trial) {
        result = with_emails
                     ? ph_mailbox_delete(mailboxes, &request->access, request->owner, name, call->err)
                     : ph_mailbox_delete_empty(mailboxes, &request->access, request->owner, name, call->err);
    }
    if (!with_emails && result == PH_ECONFLICT) {
        ph_jmap_forget_mail(request);
        return refuse(refusal, "mailboxHasEmail", NULL, "the mailbox is not empty");
    }
    if (result == PH_OK && !record->is_trial) {
        result = ph_jmap_subscribe(call, name, false);
    }
    ph_jmap_forget_folders(request);
    if (result != PH_OK) {
        return refuse_failure(call, result, refusal);
    }
    ph_jmap_destroyed(call, id);
    return DONE;
}

/* ---- All of them ---- */

static int report(struct ph_jmap_call *call, const char *where, const char *id, enum outcome outcome,
                  const struct refusal *refusal)
{
    if (outcome == REFUSED) {
        json_t *error = ph_jmap_refusal_report(call, where, id, &refusal->reasons, PH_EINVALID, "");
        if (refusal->existing_id != NULL) {
            json_object_set_new(error, "existingId", json_string(refusal->existing_id));
        }
    }
    return PH_OK;
}

static int run_create(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    (void)ctx;
    struct refusal refusal = {0};
    return report(call, "notCreated", record->id, create(call, record, &refusal), &refusal);
}

static int run_update(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    struct refusal refusal = {0};
    return report(call, "notUpdated", record->id, update(call, record, ctx, &refusal), &refusal);
}

static int run_destroy(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    const struct options *options = ctx;
    struct refusal refusal = {0};
    return report(call, "notDestroyed", record->id, destroy(call, record, options->with_emails, &refusal),
                  &refusal);
}

static json_t *place_of(struct ph_jmap_call *call, const char *id, void *ctx)
{
    const struct options *options = ctx;
    const struct ph_jmap_folders *folders;
    const struct ph_jmap_folder *folder =
        ph_jmap_read_folders(call, &folders) == PH_OK ? ph_jmap_find_folder(folders, id) : NULL;
    if (folder == NULL) {
        return NULL;
    }
    const char *key =
        ph_arena_printf(&call->arena, "%s/%.*s", id, (int)folder->name.len, (const char *)folder->name.ptr);
    json_object_set_new(options->former_names, key, ph_jmap_text(folder->stored_name));
    return json_pack("{s:o, s:s?}", "name", ph_jmap_text(folder->name), "parentId",
                     folder->parent == NULL ? NULL : folder->parent->id);
}

int ph_jmap_mailbox_set(struct ph_jmap_call *call)
{
    static const struct ph_jmap_set_type type = {.create = run_create,
                                                 .update = run_update,
                                                 .destroy = run_destroy,
                                                 .place = place_of,
                                                 .has_parents = true};
    const char *state;
    json_auto_t *former_names = json_object();
    struct options options = {.former_names = former_names};
    int result = ph_jmap_mailbox_state(call, &state);
    if (result == PH_OK) {
        result = ph_jmap_bool(call, "onDestroyRemoveEmails", &options.with_emails);
    }
    if (result == PH_OK) {
        result = ph_jmap_set_begin(call, state);
    }
    result = result == PH_OK ? ph_jmap_set_run(call, &type, &options) : result;
    if (result != PH_OK) {
        return result;
    }
    *call->err = (struct ph_error){0};
    result = ph_jmap_mailbox_state(call, &state);
    if (result == PH_OK) {
        json_object_set_new(call->answer, "newState", json_string(state));
    }
    return result;
}
