/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/mailbox/folders.h"

#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "jmap/core/accounts.h"
#include "jmap/email/mail.h"
#include "jmap/mailbox/folder_cache.h"
#include "jmap/state/logged.h"
#include "mailbox/acl/owners.h"
#include "mailbox/acl/shares.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/overview.h"
#include "mailbox/tree/subscriptions.h"

static const struct {
    unsigned use;
    const char *role;
} roles[] = {
    {PH_USE_ARCHIVE, "archive"}, {PH_USE_DRAFTS, "drafts"},       {PH_USE_IMPORTANT, "important"},
    {PH_USE_JUNK, "junk"},       {PH_USE_SENT, "sent"},           {PH_USE_TRASH, "trash"},
    {PH_USE_OUTBOX, "outbox"},   {PH_USE_TEMPLATES, "templates"},
};

unsigned ph_jmap_role_use(const char *role)
{
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++) {
        if (ph_bytes_ieq(ph_bytes_str(role), ph_bytes_str(roles[i].role))) {
            return roles[i].use;
        }
    }
    return 0;
}

struct order {
    struct ph_uuid mailbox;
    uint32_t order;
};

struct reading {
    struct ph_jmap_folders *folders;
    size_t room;
    struct ph_uses uses;
    struct ph_bytes *subscribed;
    size_t subscribed_count;
    struct order *orders;
    size_t order_count;
    bool is_stored;
};

static void add_order(void *ctx, const struct ph_uuid *mailbox, uint32_t order)
{
    struct reading *reading = ctx;
    reading->orders = ph_realloc(reading->orders, (reading->order_count + 1) * sizeof *reading->orders);
    reading->orders[reading->order_count++] = (struct order){*mailbox, order};
}

static int add_subscribed(struct ph_bytes name, void *ctx)
{
    struct reading *reading = ctx;
    reading->subscribed =
        ph_realloc(reading->subscribed, (reading->subscribed_count + 1) * sizeof *reading->subscribed);
    reading->subscribed[reading->subscribed_count++] = ph_arena_bytes(&reading->folders->arena, name);
    return PH_OK;
}

static int add(const struct ph_mailbox *mailbox, void *ctx)
{
    struct reading *reading = ctx;
    struct ph_jmap_folders *folders = reading->folders;
    if (folders->count == reading->room) {
        reading->room = reading->room == 0 ? 16 : reading->room * 2;
        folders->mailboxes = ph_realloc(folders->mailboxes, reading->room * sizeof *folders->mailboxes);
    }
    struct ph_mailbox *kept = &folders->mailboxes[folders->count++];
    *kept = *mailbox;
    kept->user = ph_id_copy(&folders->arena, mailbox->user);
    kept->name = ph_arena_bytes(&folders->arena, mailbox->name);
    ph_uses_see(&reading->uses, kept);
    return PH_OK;
}

static int compare_names(struct ph_bytes left, struct ph_bytes right)
{
    size_t len = left.len < right.len ? left.len : right.len;
    int result = len == 0 ? 0 : memcmp(left.ptr, right.ptr, len);
    return result != 0 ? result : left.len < right.len ? -1 : left.len > right.len;
}

static int by_name(const void *a, const void *b)
{
    return compare_names((*(struct ph_jmap_folder *const *)a)->mailbox->name,
                         (*(struct ph_jmap_folder *const *)b)->mailbox->name);
}

static int is_named(const void *name, const void *folder)
{
    return compare_names(*(const struct ph_bytes *)name,
                         (*(struct ph_jmap_folder *const *)folder)->mailbox->name);
}

static struct ph_jmap_folder *find_name(const struct ph_jmap_folders *folders, struct ph_bytes name)
{
    struct ph_jmap_folder *const *found =
        folders->count == 0
            ? NULL
            : bsearch(&name, folders->by_name, folders->count, sizeof *folders->by_name, is_named);
    return found == NULL ? NULL : *found;
}

/* Returns the text of STORED. It has several levels only if the mailboxes above it do not exist or are not shared. */
static struct ph_bytes text_of_name(struct ph_arena *arena, struct ph_bytes stored, char separator)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    while (stored.len > 0) {
        size_t end = ph_bytes_find(stored, PH_MAILBOX_DELIMITER);
        ph_mailbox_name_folder(ph_bytes_first(stored, end), &text);
        if (end < stored.len) {
            ph_buf_byte(&text, (uint8_t)separator);
        }
        stored = ph_bytes_from(stored, end + 1);
    }
    struct ph_bytes kept = ph_arena_bytes(arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    return kept;
}

static void place(struct ph_jmap_folders *folders, struct ph_jmap_folder *folder, char separator)
{
    struct ph_bytes name = folder->mailbox->name;
    folder->stored_name = name;
    for (size_t len = name.len; len > 0 && folder->parent == NULL; len--) {
        if (name.ptr[len - 1] == PH_MAILBOX_DELIMITER) {
            folder->parent = find_name(folders, ph_bytes_first(name, len - 1));
            folder->stored_name = folder->parent == NULL ? name : ph_bytes_from(name, len);
        }
    }
    folder->name = text_of_name(&folders->arena, folder->stored_name, separator);
}

static const char *role_of(const struct ph_uses *uses, const struct ph_mailbox *mailbox)
{
    unsigned use = ph_uses_with_roles(uses, &mailbox->id);
    for (size_t i = 0; i < sizeof roles / sizeof roles[0]; i++) {
        if ((use & roles[i].use) != 0) {
            return roles[i].role;
        }
    }
    return ph_mailbox_name_is_inbox(mailbox->name) ? "inbox" : NULL;
}

/* What was said of mailboxes that are gone is passed over. */
static void mark(const struct reading *reading)
{
    struct ph_jmap_folders *folders = reading->folders;
    for (size_t i = 0; i < reading->subscribed_count; i++) {
        struct ph_jmap_folder *folder = find_name(folders, reading->subscribed[i]);
        if (folder != NULL) {
            folder->is_subscribed = true;
        }
    }
    for (size_t i = 0; i < reading->order_count; i++) {
        for (size_t at = 0; at < folders->count; at++) {
            if (ph_uuid_eq(&folders->list[at].mailbox->id, &reading->orders[i].mailbox)) {
                folders->list[at].has_order = true;
                folders->list[at].order = reading->orders[i].order;
            }
        }
    }
}

void ph_jmap_folders_unref(struct ph_jmap_folders **folders)
{
    struct ph_jmap_folders *one = *folders;
    *folders = NULL;
    if (one != NULL && atomic_fetch_sub(&one->refs, 1) == 1) {
        free(one->mailboxes);
        free(one->list);
        ph_arena_fini(&one->arena);
        free(one);
    }
}

/* ---- Of somebody else ---- */

struct shared {
    struct reading *reading;
    struct ph_jmap_call *call;
};

static int add_shared(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct shared *shared = ctx;
    const struct ph_jmap_request *request = shared->call->request;
    unsigned rights;
    if (!ph_id_eq(mailbox->user, request->owner)) {
        return PH_OK;
    }
    int result =
        ph_rights_of(request->jmap->mailboxes, &request->access, mailbox, &rights, shared->call->err);
    return result == PH_OK && (rights & PH_RIGHT_READ) != 0 ? add(mailbox, shared->reading) : result;
}

/* Subscribed by the names that IMAP has for them. */
static int add_subscribed_there(struct ph_bytes name, void *ctx)
{
    const struct shared *shared = ctx;
    const struct ph_jmap_request *request = shared->call->request;
    struct ph_id owner;
    struct ph_bytes mailbox;
    ph_owners_parse(request->jmap->mailboxes, request->access.user, name, &shared->call->arena, &owner,
                    &mailbox);
    return ph_id_eq(owner, request->owner) ? add_subscribed(mailbox, shared->reading) : PH_OK;
}

int ph_jmap_subscribe(struct ph_jmap_call *call, struct ph_bytes name, bool is_subscribed)
{
    const struct ph_jmap_request *request = call->request;
    struct ph_buf known = PH_BUF(PH_MAILBOX_NAME_MAX * 4);
    if (ph_jmap_is_own_account(request)) {
        ph_buf_bytes(&known, name);
    } else {
        ph_owners_put(request->jmap->mailboxes, &known, request->owner, name);
    }
    /* A name that is too long with its owner's before it is subscribed to by nobody. */
    int result = known.len > PH_MAILBOX_NAME_MAX && !ph_jmap_is_own_account(request)
                     ? PH_OK
                     : ph_subscription_set(request->jmap->mailboxes, &request->access, request->access.user,
                                           ph_buf_view(&known), is_subscribed, call->err);
    ph_buf_fini(&known);
    return result;
}

static int read_shared(struct ph_jmap_call *call, struct reading *reading)
{
    const struct ph_jmap_request *request = call->request;
    struct ph_mailboxes *mailboxes = request->jmap->mailboxes;
    struct shared shared = {reading, call};
    int result = ph_mailbox_list_shared(mailboxes, &request->access, add_shared, &shared, call->err);
    return result == PH_OK ? ph_subscription_list(mailboxes, &request->access, request->access.user,
                                                  add_subscribed_there, &shared, call->err)
                           : result;
}

static int read_mailboxes(struct ph_jmap_call *call, struct reading *reading)
{
    struct ph_jmap_request *request = call->request;
    const struct ph_overview_reader reader = {
        add_order, add, add_subscribed, reading, call->is_write, &reading->is_stored};
    return ph_jmap_is_own_account(request) ? ph_overview_read(request->jmap->mailboxes, &request->access,
                                                              &reader, &reading->uses, call->err)
                                           : read_shared(call, reading);
}

static int find_rights(struct ph_jmap_call *call, struct ph_jmap_folders *folders)
{
    const struct ph_jmap_request *request = call->request;
    bool is_own = ph_jmap_is_own_account(request);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < folders->count; i++) {
        struct ph_jmap_folder *folder = &folders->list[i];
        folder->rights = PH_RIGHTS_ALL;
        result = is_own ? PH_OK
                        : ph_rights_of(request->jmap->mailboxes, &request->access, folder->mailbox,
                                       &folder->rights, call->err);
    }
    return result;
}

/* Sets the request's folders. */
static int build(struct ph_jmap_call *call, bool *out_is_stored)
{
    struct ph_jmap_request *request = call->request;
    struct reading reading = {.folders = ph_zalloc(sizeof *reading.folders)};
    struct ph_jmap_folders *folders = reading.folders;
    atomic_init(&folders->refs, 1);
    ph_arena_init(&folders->arena, 0);
    int result = read_mailboxes(call, &reading);
    folders->list = ph_zalloc((folders->count + 1) * sizeof *folders->list);
    folders->by_name = ph_arena_alloc(&folders->arena, (folders->count + 1) * sizeof *folders->by_name);
    for (size_t i = 0; i < folders->count; i++) {
        struct ph_jmap_folder *folder = &folders->list[i];
        folder->mailbox = &folders->mailboxes[i];
        folders->by_name[i] = folder;
        ph_jmap_uuid(&folder->mailbox->id, folder->id);
        folder->role = role_of(&reading.uses, folder->mailbox);
        /* Programs that show what is subscribed show no mail otherwise: nobody subscribed to it when his account was made. */
        folder->is_subscribed =
            ph_jmap_is_own_account(request) && ph_mailbox_name_is_inbox(folder->mailbox->name);
    }
    qsort(folders->by_name, folders->count, sizeof *folders->by_name, by_name);
    for (size_t i = 0; i < folders->count; i++) {
        place(folders, &folders->list[i], ph_mailboxes_separator(request->jmap->mailboxes));
    }
    mark(&reading);
    result = result == PH_OK ? find_rights(call, folders) : result;
    free(reading.subscribed);
    free(reading.orders);
    if (result != PH_OK) {
        ph_jmap_folders_unref(&folders);
    }
    request->folders = folders;
    *out_is_stored = reading.is_stored;
    return result;
}

static int build_or_reuse(struct ph_jmap_call *call)
{
    struct ph_jmap_request *request = call->request;
    const struct ph_jmap *jmap = request->jmap;
    bool is_stored = false;
    if (!ph_jmap_is_own_account(request) || !ph_mailboxes_caps(jmap->mailboxes)->sees_all_changes) {
        return build(call, &is_stored);
    }
    const uint64_t version = ph_overview_version(jmap->mailboxes, request->access.user);
    request->folders = ph_jmap_folder_cache_get(jmap->folder_cache, request->access.user, version);
    PH_TRY(request->folders == NULL ? build(call, &is_stored) : PH_OK);
    if (is_stored) {
        ph_jmap_folder_cache_put(jmap->folder_cache, request->folders, version);
    }
    return PH_OK;
}

int ph_jmap_read_folders(struct ph_jmap_call *call, const struct ph_jmap_folders **out_folders)
{
    struct ph_jmap_request *request = call->request;
    *out_folders = request->folders;
    if (request->folders != NULL) {
        return PH_OK;
    }
    /* Uploads and downloads, which have no method responses, return no state. */
    PH_TRY(request->responses == NULL ? PH_OK : ph_jmap_read_position(call));
    PH_TRY(build_or_reuse(call));
    *out_folders = request->folders;
    return PH_OK;
}

void ph_jmap_forget_folders(struct ph_jmap_request *request)
{
    ph_jmap_forget_mail(request);
    ph_jmap_folders_unref(&request->folders);
}

const struct ph_jmap_folder *ph_jmap_find_folder(const struct ph_jmap_folders *folders, const char *id)
{
    for (size_t i = 0; i < folders->count; i++) {
        if (strcmp(folders->list[i].id, id) == 0) {
            return &folders->list[i];
        }
    }
    return NULL;
}

const struct ph_jmap_folder *ph_jmap_find_folder_named(const struct ph_jmap_folders *folders,
                                                       struct ph_bytes stored_name)
{
    return find_name(folders, stored_name);
}

const struct ph_jmap_folder *ph_jmap_folder_of(const struct ph_jmap_folders *folders,
                                               const struct ph_mailbox *mailbox)
{
    return &folders->list[mailbox - folders->mailboxes];
}
