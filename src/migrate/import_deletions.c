/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_deletions.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/name.h"

enum { KEYS_MEMORY = 1 << 21, PIECE_BYTES = 16384 };

struct ph_import_pending {
    struct ph_import_deletion deletion;
    struct ph_folder_name *name; /* NULL: the source does not list the folder */
    uint64_t keys_offset;
    uint64_t messages;
    bool is_unchanged;
};

void ph_import_deletions_init(struct ph_import_deletions *deletions, struct ph_source *source,
                              const struct ph_import_options *options, const struct ph_import_target *target,
                              const struct ph_import_listener *listener, struct ph_import_counts *total)
{
    *deletions = (struct ph_import_deletions){source, options, target, listener, total};
    if (ph_source_identity(source) != 0) {
        char identity[24];
        snprintf(identity, sizeof identity, "%lld", (long long)ph_source_identity(source));
        deletions->identity =
            ph_import_origin(identity, ph_bytes_str(options->mailbox == NULL ? "" : options->mailbox));
    }
    ph_spool_init(&deletions->keys, options->spool_directory, KEYS_MEMORY, (uint64_t)1 << 32);
}

void ph_import_deletions_fini(struct ph_import_deletions *deletions)
{
    for (size_t i = 0; i < deletions->mailboxes.all.count; i++) {
        free(deletions->mailboxes.all.items[i].name);
    }
    ph_array_fini(&deletions->mailboxes.all);
    ph_array_fini(&deletions->pending);
    ph_spool_fini(&deletions->keys);
}

static void report(const struct ph_import_deletions *deletions, struct ph_bytes folder, const char *text)
{
    char where[512];
    snprintf(where, sizeof where, "folder %.*s", (int)folder.len, (const char *)folder.ptr);
    deletions->listener->problem(deletions->listener->ctx, where, text);
}

/* ---- Listed folders ---- */

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct ph_import_mailbox *)a)->name, ((const struct ph_import_mailbox *)b)->name);
}

static struct ph_import_mailbox *find_mailbox(const struct ph_import_deletions *deletions, char *name)
{
    const struct ph_import_mailbox wanted = {.name = name};
    const size_t count = deletions->mailboxes.all.count;
    return count == 0 ? NULL
                      : bsearch(&wanted, deletions->mailboxes.all.items, count, sizeof wanted, by_name);
}

static struct ph_folder_name *name_of(const struct ph_import_deletions *deletions,
                                      const struct ph_source_folder *folder)
{
    struct ph_folder_names *names = ph_source_folder_names(deletions->source);
    return &names->list[ph_folder_names_get(names, folder->path) - names->list];
}

static bool is_inbox(const struct ph_folder_name *name)
{
    return !name->has_suffix && ph_mailbox_name_is_inbox(ph_bytes_str(name->wanted));
}

int ph_import_deletions_skip_unchanged(struct ph_import_deletions *deletions, struct ph_error *err)
{
    const bool deletes = deletions->options->takes_deletions && deletions->identity != 0;
    PH_TRY(deletes ? ph_source_read_stamps(deletions->source, err) : PH_OK);
    PH_TRY(deletions->target->list_mailboxes(deletions->target->ctx, deletions->identity,
                                             &deletions->mailboxes, err));
    if (deletions->mailboxes.all.count > 0) {
        qsort(deletions->mailboxes.all.items, deletions->mailboxes.all.count,
              sizeof(struct ph_import_mailbox), by_name);
    }
    struct ph_folder_names *names = ph_source_folder_names(deletions->source);
    for (size_t i = 0; deletes && i < names->count; i++) {
        struct ph_folder_name *name = &names->list[i];
        struct ph_import_mailbox *mailbox = find_mailbox(deletions, name->mailbox);
        if (mailbox == NULL) {
            continue;
        }
        mailbox->is_listed = true;
        name->is_subscribed_here = mailbox->is_subscribed;
        name->needs_sweep = mailbox->origin >> 32 == name->origin >> 32;
        name->is_done = name->stamp != 0 && name->stamp == mailbox->stamp && !name->has_suffix &&
                        !deletions->options->reads_all;
        if (name->is_done) {
            const struct ph_import_pending one = {
                {{.mailbox = ph_bytes_str(name->mailbox)}}, name, .is_unchanged = true};
            ph_array_push(&deletions->pending, one);
            deletions->has_same_inbox |= is_inbox(name);
            deletions->total->found += name->messages;
            deletions->total->present += name->messages;
        }
    }
    return PH_OK;
}

static void mark_all_done(struct ph_import_deletions *deletions)
{
    struct ph_folder_names *names = ph_source_folder_names(deletions->source);
    for (size_t i = 0; i < names->count; i++) {
        names->list[i].is_done = true;
    }
}

/* Returns the skipped folders to the import, and false if there are none. A stamp does not cover all messages, so a skipped folder
 * may hold mail that is about to be deleted from another. */
static bool reopen_unchanged(struct ph_import_deletions *deletions)
{
    const size_t count = deletions->pending.count;
    mark_all_done(deletions);
    deletions->pending.count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct ph_import_pending one = deletions->pending.items[i];
        if (one.is_unchanged) {
            one.name->is_done = false;
            deletions->total->found -= one.name->messages;
            deletions->total->present -= one.name->messages;
        } else {
            deletions->pending.items[deletions->pending.count++] = one;
        }
    }
    return deletions->pending.count < count;
}

static void report_unchanged(const struct ph_import_deletions *deletions)
{
    for (size_t i = 0; i < deletions->pending.count; i++) {
        const struct ph_import_pending *one = &deletions->pending.items[i];
        if (one->is_unchanged) {
            const struct ph_import_counts counts = {.found = one->name->messages,
                                                    .present = one->name->messages};
            deletions->listener->folder(deletions->listener->ctx, &one->deletion.folder,
                                        find_mailbox(deletions, one->name->mailbox)->keeps_uids, &counts);
        }
    }
}

void ph_import_deletions_add(struct ph_import_deletions *deletions, const struct ph_import_folder *into,
                             const struct ph_source_folder *folder, uint64_t keys_offset)
{
    struct ph_folder_name *name = name_of(deletions, folder);
    if ((deletions->keys.size - keys_offset) / PH_IMPORT_KEY_BYTES != folder->messages) {
        report(deletions, folder->name, "the folder could not be read completely");
        deletions->is_incomplete = true;
        return;
    }
    const struct ph_import_pending one = {{*into, name->stamp}, name, keys_offset, folder->messages};
    ph_array_push(&deletions->pending, one);
    deletions->has_same_inbox |= is_inbox(name) && folder->uid_validity != 0;
}

void ph_import_deletions_add_recreated(struct ph_import_deletions *deletions,
                                       const struct ph_import_folder *into,
                                       const struct ph_source_folder *folder)
{
    struct ph_folder_name *name = name_of(deletions, folder);
    const struct ph_import_mailbox *mailbox = find_mailbox(deletions, name->mailbox);
    struct ph_import_pending one = {{*into, .is_whole = true}, name, .messages = folder->messages};
    one.deletion.folder.origin = mailbox != NULL && mailbox->origin != 0 ? mailbox->origin : into->origin;
    ph_array_push(&deletions->pending, one);
    deletions->has_other_inbox |= is_inbox(name);
    if (deletions->has_run) {
        report(deletions, folder->name,
               "not imported: its UIDVALIDITY changed during the import; run the import again");
    }
}

/* ---- Folders that are not listed ---- */

/* Returns the name that MAILBOX would have without --mailbox; empty if it is outside that parent. */
static struct ph_bytes below_parent(const struct ph_import_deletions *deletions, const char *mailbox)
{
    if (deletions->options->mailbox == NULL) {
        return ph_bytes_str(mailbox);
    }
    PH_LOCAL_HEAP char *parent = ph_folder_key(deletions->options->mailbox, PH_BYTES("INBOX"));
    const size_t len = strlen(parent);
    return ph_bytes_str(
        strncmp(mailbox, parent, len) == 0 && mailbox[len] == PH_MAILBOX_DELIMITER ? mailbox + len + 1 : "");
}

static bool lists_origin(const struct ph_folder_names *names, int64_t origin)
{
    for (size_t i = 0; i < names->count; i++) {
        if (names->list[i].origin >> 32 == origin >> 32) {
            return true;
        }
    }
    return false;
}

/* Finds the folder NAME that MAILBOX was imported from. *OUT_ORIGIN is 0 if there is none. */
static int find_origin(const struct ph_import_deletions *deletions, const struct ph_import_mailbox *mailbox,
                       struct ph_bytes name, int64_t *out_origin, struct ph_error *err)
{
    *out_origin = mailbox->origin;
    if (mailbox->origin != 0) {
        return PH_OK;
    }
    /* Import records without a folder note are trusted only if the source still has some of the imported mail. */
    const int64_t guess = deletions->total->present > 0 ? ph_source_origin_of(deletions->source, name) : 0;
    bool exists = false;
    bool has_origin = false;
    if (guess != 0) {
        PH_TRY(deletions->target->probe(deletions->target->ctx, ph_bytes_str(mailbox->name), guess, &exists,
                                        &has_origin, err));
    }
    *out_origin = has_origin ? guess : 0;
    return PH_OK;
}

static int add_if_gone(struct ph_import_deletions *deletions, const struct ph_import_mailbox *mailbox,
                       struct ph_error *err)
{
    const struct ph_bytes name = below_parent(deletions, mailbox->name);
    if (mailbox->is_listed || name.len == 0 || ph_source_excludes(deletions->source, name)) {
        return PH_OK;
    }
    int64_t origin = 0;
    PH_TRY(find_origin(deletions, mailbox, name, &origin, err));
    if (origin == 0 || lists_origin(ph_source_folder_names(deletions->source), origin)) {
        return PH_OK;
    }
    struct ph_error trouble = {0};
    /* The source can be asked only for a folder that has the name of its mailbox, which Gmail's All Mail has not. */
    const int64_t asked = ph_source_origin_of(deletions->source, name);
    const int result =
        asked == 0 || asked >> 32 == origin >> 32
            ? ph_source_confirm_gone(deletions->source, name, &trouble)
            : ph_fail(&trouble, PH_EDENIED,
                      "its folder has another name on the server, and may be hidden rather than deleted: "
                      "delete the mailbox here, or --exclude it");
    if (result == PH_OK) {
        const struct ph_import_folder folder = {
            .mailbox = ph_bytes_str(mailbox->name), .origin = origin, .source = deletions->identity};
        const struct ph_import_pending one = {{folder, .is_whole = true, .is_gone = true}};
        ph_array_push(&deletions->pending, one);
    } else if (result == PH_EDENIED) {
        report(deletions, name, trouble.text);
        deletions->is_incomplete = true;
    } else {
        *err = trouble;
        return result;
    }
    return PH_OK;
}

/* ---- Deleting ---- */

static int sweep(struct ph_import_deletions *deletions, struct ph_import_pending *one, bool only_counts,
                 struct ph_error *err)
{
    if (one->is_unchanged) {
        return PH_OK;
    }
    const uint64_t length = one->deletion.is_whole ? 0 : one->messages * PH_IMPORT_KEY_BYTES;
    struct ph_spool keys;
    int result = PH_OK;
    ph_spool_init(&keys, deletions->options->spool_directory, KEYS_MEMORY, length);
    for (uint64_t at = 0; result == PH_OK && at < length; at += PIECE_BYTES) {
        uint8_t piece[PIECE_BYTES];
        const size_t len = length - at < PIECE_BYTES ? (size_t)(length - at) : PIECE_BYTES;
        result = ph_spool_read(&deletions->keys, one->keys_offset + at, piece, len, err);
        result = result == PH_OK ? ph_spool_write(&keys, ph_bytes_of(piece, len), err) : result;
    }
    one->deletion.only_counts = only_counts;
    if (result == PH_OK) {
        result =
            deletions->target->sweep(deletions->target->ctx, &one->deletion, length == 0 ? NULL : &keys, err);
    }
    ph_spool_fini(&keys);
    if (deletions->options->is_dry && one->name != NULL) { /* it has not recorded the new keys */
        one->deletion.removed -=
            one->name->new_keys < one->deletion.removed ? one->name->new_keys : one->deletion.removed;
    }
    if (result == PH_OK && !only_counts) {
        deletions->total->removed += one->deletion.removed;
        deletions->listener->sweep(deletions->listener->ctx, &one->deletion);
    }
    return result;
}

/* Reports the folders that have gone back, and returns whether there is one. */
static bool report_older(const struct ph_import_deletions *deletions)
{
    bool is_older = false;
    for (size_t i = 0; i < deletions->pending.count; i++) {
        const struct ph_import_deletion *deletion = &deletions->pending.items[i].deletion;
        if (deletion->has_gone_back) {
            report(deletions, deletion->folder.mailbox,
                   "the source has lowered its UIDNEXT or HIGHESTMODSEQ, or has reused a UID");
            is_older = true;
        }
    }
    return is_older;
}

/* Completes the pending deletions. Sets *OUT_REASON if none of them may run, or *OUT_HAS_MORE if more folders must be read first. */
static int check(struct ph_import_deletions *deletions, const char **out_reason, bool *out_has_more,
                 struct ph_error *err)
{
    if (deletions->has_other_inbox || !ph_source_lists_folders(deletions->source)) {
        *out_reason = deletions->has_other_inbox
                          ? "INBOX has a new UIDVALIDITY, so the source may be a lost or wrong store"
                          : "the source lists no folder, so it may be a lost or wrong store";
        return PH_OK;
    }
    for (size_t i = 0; !deletions->has_found_gone && i < deletions->mailboxes.all.count; i++) {
        PH_TRY(add_if_gone(deletions, &deletions->mailboxes.all.items[i], err));
    }
    deletions->has_found_gone = true;
    if (deletions->is_incomplete || deletions->total->failed > 0 ||
        ph_source_has_left_out(deletions->source)) {
        *out_reason =
            "part of the source was not imported, and the missing messages may have been moved there";
        return PH_OK;
    }
    bool deletes_mail = false;
    bool deletes_folder = false;
    bool empties_folder = false;
    for (size_t i = 0; i < deletions->pending.count; i++) {
        struct ph_import_pending *one = &deletions->pending.items[i];
        PH_TRY(sweep(deletions, one, true, err));
        if (one->deletion.foreign > 0) {
            *out_reason =
                "some of the mail was imported under another host name, login name or path; use that one, "
                "or if this is the same source, run the import once with --force";
            return PH_OK;
        }
        deletes_mail |= one->deletion.removed > 0;
        deletes_folder |= one->deletion.is_whole;
        empties_folder |= one->deletion.removed > 0 && (one->deletion.is_whole || one->messages == 0);
    }
    *out_has_more = (deletes_mail || deletes_folder) && reopen_unchanged(deletions);
    if (*out_has_more) {
        return PH_OK;
    }
    if ((deletes_mail || deletes_folder) && !deletions->options->accepts_older && report_older(deletions)) {
        *out_reason =
            "the source may be an older backup, and Posthouse may have the only copy of newer mail; "
            "to delete that mail anyway, run the import once with --force";
        return PH_OK;
    }
    const char *partial = ph_source_partial_folder(deletions->source);
    bool has_changed = false;
    PH_TRY(deletes_mail ? ph_source_has_changed(deletions->source, &has_changed, err) : PH_OK);
    if (empties_folder && !deletions->has_same_inbox && deletions->total->present == 0) {
        *out_reason =
            "the source has none of the imported messages and no UIDVALIDITY for INBOX, so it may be a lost or wrong store";
    } else if (deletes_mail && partial != NULL) {
        report(deletions, ph_bytes_str(partial[0] == '\0' ? "INBOX" : partial),
               "it lacks cur or new: finish copying it, or create the directory");
        *out_reason = "the source may be an incomplete copy";
    } else if (has_changed) {
        *out_reason =
            "the source received messages or changed its folders during the import; run the import again";
    }
    return PH_OK;
}

static bool is_recreated(const struct ph_import_pending *one)
{
    return one->deletion.is_whole && !one->deletion.is_gone;
}

static void refuse(struct ph_import_deletions *deletions, const char *reason)
{
    for (size_t i = 0; i < deletions->pending.count; i++) {
        const struct ph_import_pending *one = &deletions->pending.items[i];
        if (is_recreated(one)) {
            report(deletions, ph_bytes_str(one->name->wanted),
                   "not imported: its UIDVALIDITY changed since the last import");
            deletions->total->found += one->messages;
            deletions->total->failed += one->messages;
        }
    }
    char text[256];
    snprintf(text, sizeof text, "nothing was deleted: %s", reason);
    deletions->listener->problem(deletions->listener->ctx, "--delete", text);
    deletions->pending.count = 0;
}

int ph_import_deletions_run(struct ph_import_deletions *deletions, bool *out_has_more, struct ph_error *err)
{
    const bool is_dry = deletions->options->is_dry;
    const char *reason = NULL;
    *out_has_more = false;
    if (!deletions->options->takes_deletions || deletions->identity == 0 || deletions->has_run) {
        return PH_OK;
    }
    PH_TRY(check(deletions, &reason, out_has_more, err));
    if (*out_has_more) {
        ph_source_rewind(deletions->source);
        return PH_OK;
    }
    deletions->has_run = true;
    report_unchanged(deletions);
    if (reason != NULL) {
        refuse(deletions, reason);
    }
    mark_all_done(deletions);
    for (size_t i = 0; i < deletions->pending.count; i++) {
        struct ph_import_pending *one = &deletions->pending.items[i];
        PH_TRY(sweep(deletions, one, false, err));
        if (is_recreated(one)) {
            one->name->is_done = false;
            one->name->is_subscribed_here &= !one->deletion.has_deleted_mailbox;
            *out_has_more = !is_dry;
        }
        if (is_recreated(one) && is_dry) {
            const struct ph_import_folder *folder = &one->deletion.folder;
            const struct ph_import_counts counts = {.found = one->messages, .imported = one->messages};
            deletions->total->found += one->messages;
            deletions->total->imported += one->messages;
            deletions->listener->folder(deletions->listener->ctx, folder, folder->uid_validity != 0, &counts);
        }
    }
    if (*out_has_more) {
        ph_source_rewind(deletions->source);
    }
    return PH_OK;
}

int ph_import_deletions_finish(struct ph_import_deletions *deletions, struct ph_error *err)
{
    if (deletions->options->is_dry || !ph_source_has_subscriptions(deletions->source)) {
        return PH_OK;
    }
    for (size_t i = 0; i < deletions->pending.count; i++) {
        const struct ph_import_pending *one = &deletions->pending.items[i];
        if (one->name != NULL && !one->name->is_subscribed &&
            (one->name->is_subscribed_here || find_mailbox(deletions, one->name->mailbox) == NULL)) {
            PH_TRY(deletions->target->unsubscribe(deletions->target->ctx, one->deletion.folder.mailbox, err));
        }
    }
    return PH_OK;
}
