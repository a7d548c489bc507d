/* SPDX-License-Identifier: Apache-2.0 */
#include <jansson.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/name.h"
#include "migrate/imap/account.h"
#include "migrate/imap/remote_name.h"

enum { FOLDERS_MAX = 100000, NAME_BYTES = 16384 };

struct reading {
    struct ph_imap_source *account;
    json_t *positions; /* of the folders, by path */
};

/* ---- Names ---- */

static bool is_of_others(const struct ph_remote *remote, struct ph_bytes name)
{
    struct ph_bytes rest = ph_buf_view(&remote->other_prefix);
    while (rest.len > 0) {
        size_t end = ph_bytes_find(rest, 0);
        struct ph_bytes prefix = ph_bytes_first(rest, end);
        rest = ph_bytes_from(rest, end + 1);
        /* Also "Shared" of "Shared/". */
        if (ph_bytes_starts(name, prefix) || (name.len + 1 == prefix.len && ph_bytes_starts(prefix, name))) {
            return true;
        }
    }
    return false;
}

/* Returns the mailbox name for the LIST or LSUB response, or NULL after reporting that it has none. */
static char *name_of(struct ph_imap_source *account)
{
    const struct ph_remote_answer *answer = &account->remote->answer;
    const struct ph_remote_names names = {answer->delimiter, ph_buf_view(&account->remote->prefix)};
    PH_LOCAL_BUF(name, NAME_BYTES);
    struct ph_error trouble = {0};
    char *text = NULL;
    if (ph_remote_name_from(&names, answer->name, &name, &trouble) == PH_OK) {
        text = ph_bytes_dup(ph_buf_view(&name));
    } else {
        PH_LOCAL_HEAP char *wire = ph_bytes_dup(answer->name);
        ph_source_leave_out(&account->source, wire, trouble.text);
    }
    return text;
}

/* Returns the name of the folder in the LIST response, with '_' for each dot. */
static char *former_name_of(const struct ph_remote *remote)
{
    const struct ph_remote_names names = {remote->answer.delimiter, ph_buf_view(&remote->prefix)};
    PH_LOCAL_BUF(name, NAME_BYTES);
    PH_LOCAL_HEAP char *wire = ph_bytes_dup(remote->answer.name);
    for (char *dot = wire; names.delimiter != '.' && (dot = strchr(dot, '.')) != NULL;) {
        *dot = '_';
    }
    return ph_remote_name_from(&names, ph_bytes_str(wire), &name, NULL) == PH_OK
               ? ph_bytes_dup(ph_buf_view(&name))
               : NULL;
}

static const char *path_of(const char *wire)
{
    return ph_bytes_ieq(ph_bytes_str(wire), PH_BYTES("INBOX")) ? "INBOX" : wire;
}

const char *ph_imap_source_path(const struct ph_imap_source_folder *folder)
{
    return path_of(folder->wire);
}

/* The origin includes the host name as it was given. An import under another host name deletes nothing. */
int64_t ph_imap_source_origin(const struct ph_imap_source *account, const char *wire)
{
    PH_LOCAL_BUF(name, 16384);
    ph_buf_printf(&name, "%s%c%s%c", account->options.link.host, '\0', wire, '\0');
    ph_buf_bytes(&name, account->options.user);
    uint64_t origin = (uint64_t)ph_import_origin("imap folder", ph_buf_view(&name));
    bool is_whole = !name.has_overflowed;
    return is_whole ? (int64_t)((origin & ~(uint64_t)UINT32_MAX) | account->listing.uid_validity) : 0;
}

/* ---- LIST and LSUB ---- */

static void free_folder(struct ph_imap_source_folder *folder)
{
    free(folder->wire);
    free(folder->name);
    free(folder->former);
}

/* Adds FOLDER unless the server has listed it before. Takes ownership of its strings. */
static void add_folder(struct reading *reading, struct ph_imap_source_folder folder)
{
    if (json_object_get(reading->positions, path_of(folder.wire)) != NULL) {
        free_folder(&folder);
        return;
    }
    json_object_set_new_nocheck(reading->positions, path_of(folder.wire),
                                json_integer((json_int_t)reading->account->folders.count));
    ph_array_push(&reading->account->folders, folder);
}

static bool is_own_mailbox(const struct ph_remote *remote, enum ph_remote_kind kind)
{
    const struct ph_remote_answer *answer = &remote->answer;
    return answer->kind == kind && (answer->attributes & PH_REMOTE_NO_MAILBOX) == 0 &&
           !is_of_others(remote, answer->name);
}

static int note_folder(void *ctx, struct ph_error *err)
{
    struct reading *reading = ctx;
    struct ph_imap_source *account = reading->account;
    const struct ph_remote *remote = account->remote;
    if (!is_own_mailbox(remote, PH_REMOTE_LIST)) {
        return PH_OK;
    }
    if (account->folders.count == FOLDERS_MAX) {
        return ph_fail(err, PH_ELIMIT, "more than %d mailboxes", FOLDERS_MAX);
    }
    char *name = name_of(account);
    if (name != NULL) {
        add_folder(reading, (struct ph_imap_source_folder){.wire = ph_bytes_dup(remote->answer.name),
                                                           .name = name,
                                                           .former = former_name_of(remote),
                                                           .use = remote->answer.use});
    }
    return PH_OK;
}

static int note_subscription(void *ctx, struct ph_error *err)
{
    const struct reading *reading = ctx;
    struct ph_imap_source *account = reading->account;
    if (!is_own_mailbox(account->remote, PH_REMOTE_LSUB)) {
        return PH_OK;
    }
    if (account->subscriptions.count == FOLDERS_MAX) {
        return ph_fail(err, PH_ELIMIT, "more than %d subscriptions", FOLDERS_MAX);
    }
    account->source.lacks_subscriptions = false;
    PH_LOCAL_HEAP char *wire = ph_bytes_dup(account->remote->answer.name);
    const json_t *position = json_object_get(reading->positions, path_of(wire));
    char *name =
        position != NULL || ph_imap_source_is_gmail_parent(ph_bytes_str(wire)) ? NULL : name_of(account);
    if (position != NULL) {
        account->folders.items[json_integer_value(position)].is_subscribed = true;
    } else if (name != NULL) {
        ph_array_push(&account->subscriptions, name);
    }
    return PH_OK;
}

static int list_folders(struct ph_imap_source *account, struct ph_error *err)
{
    struct reading reading = {account, json_object()};
    const bool has_uses = (account->remote->capabilities & PH_REMOTE_CAN_SPECIAL_USE) != 0;
    ph_imap_source_free_folders(account);
    account->source.lacks_subscriptions = true;
    int result =
        ph_remote_run(account->remote, has_uses ? "LIST \"\" \"*\" RETURN (SPECIAL-USE)" : "LIST \"\" \"*\"",
                      note_folder, &reading, err);
    if (result == PH_OK) {
        account->source.lists_no_folder = account->folders.count == 0;
        /* Every account has an INBOX, even if LIST omits it. */
        add_folder(&reading,
                   (struct ph_imap_source_folder){.wire = ph_strdup("INBOX"), .name = ph_strdup("INBOX")});
        result = ph_remote_run(account->remote, "LSUB \"\" \"*\"", note_subscription, &reading, err);
        if (result == PH_EDENIED) {
            *err = (struct ph_error){0}; /* the server has no subscriptions */
            result = PH_OK;
        }
    }
    json_decref(reading.positions);
    return result;
}

int ph_imap_source_next_subscription(struct ph_source *source, struct ph_bytes *out_name,
                                     struct ph_error *err)
{
    (void)err;
    struct ph_imap_source *account = (struct ph_imap_source *)source;
    while (account->next_subscription < account->folders.count) {
        const struct ph_imap_source_folder *folder = &account->folders.items[account->next_subscription++];
        if (folder->is_subscribed && !folder->is_skipped) {
            *out_name = ph_bytes_str(ph_folder_names_get(&source->names, path_of(folder->wire))->wanted);
            return 1;
        }
    }
    const size_t index = account->next_subscription - account->folders.count;
    if (index == account->subscriptions.count) {
        return 0;
    }
    account->next_subscription++;
    *out_name = ph_bytes_str(account->subscriptions.items[index]);
    return 1;
}

/* ---- Counts ---- */

static int note_count(void *ctx, struct ph_error *err)
{
    (void)err;
    struct ph_imap_source *account = ctx;
    if (account->remote->answer.kind == PH_REMOTE_MESSAGES) {
        account->folders.items[account->next_folder].status = account->remote->answer.counts;
    }
    return PH_OK;
}

/* Reads the status of one folder. A refusal is ignored: the folder then counts as changed. */
static int count_messages(struct ph_imap_source *account, struct ph_error *err)
{
    PH_LOCAL_BUF(command, PH_IMAP_SOURCE_COMMAND_BYTES);
    struct ph_error trouble = {0};
    ph_buf_str(&command, "STATUS ");
    ph_remote_put_quoted(&command, ph_bytes_str(account->folders.items[account->next_folder].wire));
    ph_buf_printf(&command, " (MESSAGES UIDVALIDITY UIDNEXT%s)",
                  (account->remote->capabilities & PH_REMOTE_CAN_CONDSTORE) != 0 ? " HIGHESTMODSEQ" : "");
    const int result = ph_remote_run(account->remote, ph_buf_cstr(&command), note_count, account, &trouble);
    if (result == PH_EDENIED) {
        const struct ph_remote_answer *answer = &account->remote->answer;
        account->folders.items[account->next_folder].is_missing =
            ph_bytes_ieq(answer->code, PH_BYTES("NONEXISTENT")) ||
            ph_bytes_starts(answer->text, PH_BYTES("Mailbox doesn't exist"));
    }
    if (result == PH_OK || result == PH_EDENIED) {
        return PH_OK;
    }
    *err = trouble;
    return result;
}

static void drop_folder(struct ph_imap_source *account, size_t index)
{
    struct ph_imap_source_folder *folder = &account->folders.items[index];
    free_folder(folder);
    memmove(folder, folder + 1, (--account->folders.count - index) * sizeof *folder);
}

/* Tests whether FOLDER is only a level of the hierarchy. Dovecot 2.3 lists a deleted folder that has children without \Noselect. */
static bool is_only_parent(const struct ph_imap_source *account, const struct ph_imap_source_folder *folder)
{
    const size_t len = strlen(folder->name);
    for (size_t i = 0; folder->is_missing && i < account->folders.count; i++) {
        const char *other = account->folders.items[i].name;
        if (strncmp(other, folder->name, len) == 0 && other[len] == PH_MAILBOX_DELIMITER) {
            return strcmp(folder->name, "INBOX") != 0;
        }
    }
    return false;
}

static void note_status(struct ph_imap_source *account, const struct ph_remote_counts *status)
{
    struct ph_folder_name *name = &account->source.names.list[account->source.names.count - 1];
    name->messages = status->messages;
    name->arrivals =
        status->uid_validity << 32 ^ (status->uid_next != 0 ? status->uid_next : status->messages);
}

/* Counters alone do not identify the content: a copied or restored folder can have the same ones and other mail. */
static int read_stamp(struct ph_imap_source *account, struct ph_error *err)
{
    const struct ph_imap_source_folder *folder = ph_imap_source_current(account);
    struct ph_folder_names *names = &account->source.names;
    struct ph_folder_name *name =
        &names->list[ph_folder_names_get(names, path_of(folder->wire)) - names->list];
    PH_LOCAL(ph_remote_listing_fini) struct ph_remote_listing listing = {0};
    struct ph_remote_listed newest = {0};
    if (folder->status.messages > 0) {
        PH_TRY(ph_remote_listing_read(account->remote, ph_bytes_str(folder->wire), PH_LISTING_NEWEST,
                                      &listing, err));
        if (listing.count == 0) {
            return PH_OK;
        }
        newest = listing.list[listing.count - 1];
    }
    const uint64_t parts[] = {folder->status.messages,
                              folder->status.uid_validity,
                              folder->status.uid_next,
                              folder->status.highest_modseq,
                              newest.uid,
                              (uint64_t)newest.date_ms,
                              newest.octets};
    name->stamp = ph_import_origin(name->path, ph_bytes_of(parts, sizeof parts));
    return PH_OK;
}

int ph_imap_source_read_stamps(struct ph_source *source, struct ph_error *err)
{
    struct ph_imap_source *account = (struct ph_imap_source *)source;
    /* What is imported from a view depends on the other folders. */
    while (!account->has_views && account->next_folder < account->folders.count) {
        const struct ph_remote_counts *status = &account->folders.items[account->next_folder++].status;
        if (status->highest_modseq == 0 || status->uid_validity == 0) {
            continue;
        }
        struct ph_error trouble = {0};
        account->throttle.retries = 0;
        const int result = ph_imap_source_run(account, read_stamp, &trouble);
        /* After a refusal the folder has no stamp, so the import reads it. */
        if (result != PH_OK && (result != PH_EDENIED || account->remote == NULL)) {
            *err = trouble;
            return result;
        }
    }
    account->next_folder = 0;
    return PH_OK;
}

/* ---- Folders that are not listed ---- */

static void wire_name_of(const struct ph_remote *remote, struct ph_bytes name, struct ph_buf *out)
{
    const struct ph_remote_names names = {remote->delimiter, ph_buf_view(&remote->prefix)};
    ph_remote_name_to(&names, name, out);
}

int64_t ph_imap_source_origin_of(struct ph_source *source, struct ph_bytes name)
{
    const struct ph_imap_source *account = (struct ph_imap_source *)source;
    if (account->remote == NULL) {
        return 0;
    }
    PH_LOCAL_BUF(wire, NAME_BYTES);
    wire_name_of(account->remote, name, &wire);
    return ph_imap_source_origin(account, ph_buf_cstr(&wire));
}

/* Only a plain refusal or NONEXISTENT confirms it. A folder without the lookup right still has a status. */
static int ask_for_unlisted(struct ph_imap_source *account, struct ph_error *err)
{
    PH_LOCAL_BUF(wire, NAME_BYTES);
    PH_LOCAL_BUF(command, PH_IMAP_SOURCE_COMMAND_BYTES);
    wire_name_of(account->remote, account->unlisted, &wire);
    ph_buf_str(&command, "STATUS ");
    ph_remote_put_quoted(&command, ph_buf_view(&wire));
    ph_buf_str(&command, " (MESSAGES)");
    const int result = ph_remote_run(account->remote, ph_buf_cstr(&command), NULL, NULL, err);
    const struct ph_remote_answer *answer = &account->remote->answer;
    if (result == PH_EDENIED && answer->status == PH_REMOTE_NO &&
        (answer->code.len == 0 || ph_bytes_ieq(answer->code, PH_BYTES("NONEXISTENT")))) {
        *err = (struct ph_error){0};
        return PH_OK;
    }
    return result == PH_OK ? ph_fail(err, PH_EDENIED, "the server has the folder, but does not list it")
                           : result;
}

int ph_imap_source_confirm_gone(struct ph_source *source, struct ph_bytes name, struct ph_error *err)
{
    struct ph_imap_source *account = (struct ph_imap_source *)source;
    account->unlisted = name;
    account->throttle.retries = 0;
    return ph_imap_source_run(account, ask_for_unlisted, err);
}

/* ---- All folders ---- */

/* Orders INBOX first and views last. */
static int by_import_order(const void *a, const void *b)
{
    const struct ph_imap_source_folder *left = a;
    const struct ph_imap_source_folder *right = b;
    int order = (int)left->view - (int)right->view;
    order = order != 0 ? order : (strcmp(right->name, "INBOX") == 0) - (strcmp(left->name, "INBOX") == 0);
    order = order != 0 ? order : strcmp(left->name, right->name);
    return order != 0 ? order : strcmp(path_of(left->wire), path_of(right->wire));
}

int ph_imap_source_read_folders(struct ph_imap_source *account, struct ph_error *err)
{
    PH_TRY(ph_imap_source_run(account, list_folders, err));
    account->source.identity = ph_imap_source_origin(account, "");
    ph_imap_source_find_views(account);
    qsort(account->folders.items, account->folders.count, sizeof account->folders.items[0], by_import_order);
    int result = PH_OK;
    while (result == PH_OK && account->next_folder < account->folders.count) {
        struct ph_imap_source_folder *folder = &account->folders.items[account->next_folder];
        account->throttle.retries = 0;
        result = folder->is_excluded ? PH_OK : ph_imap_source_run(account, count_messages, err);
        if (is_only_parent(account, folder)) {
            drop_folder(account, account->next_folder);
            continue;
        }
        account->next_folder++;
        ph_folder_names_add(&account->source.names, path_of(folder->wire), ph_bytes_str(folder->name),
                            ph_imap_source_origin(account, folder->wire));
        ph_folder_names_set_former(&account->source.names, folder->former);
        account->source.names.list[account->source.names.count - 1].is_excluded = folder->is_excluded;
        account->source.count += folder->view == PH_IMAP_SOURCE_NO_VIEW ? folder->status.messages : 0;
        note_status(account, &folder->status);
    }
    account->next_folder = 0;
    return result;
}

void ph_imap_source_free_folders(struct ph_imap_source *account)
{
    for (size_t i = 0; i < account->folders.count; i++) {
        free_folder(&account->folders.items[i]);
    }
    for (size_t i = 0; i < account->subscriptions.count; i++) {
        free(account->subscriptions.items[i]);
    }
    ph_array_fini(&account->folders);
    ph_array_fini(&account->subscriptions);
}
