/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/name.h"
#include "migrate/import_batch.h"
#include "migrate/import_deletions.h"

static const uint64_t UID_NEXT_MAX = 0xF0000000;

struct import {
    struct ph_source *source;
    const struct ph_import_options *options;
    const struct ph_import_target *target;
    const struct ph_import_listener *listener;
    struct ph_import_counts *total;
    struct ph_import_batches batches;
    struct ph_import_deletions deletions;
};

/* Implements struct ph_source_reuse. */
static bool read_imported(void *ctx, const char *path, const uint8_t key[PH_IMPORT_KEY_BYTES], uint64_t size,
                          struct ph_message_sink *sink)
{
    const struct import *import = ctx;
    const char *mailbox = ph_folder_names_get(ph_source_folder_names(import->source), path)->mailbox;
    return import->target->read(import->target->ctx, mailbox, key, size, sink, &(struct ph_error){0}) ==
               PH_OK &&
           sink->spool.size == size;
}

/* ---- Folders ---- */

static void report_suffix(const struct import *import, const struct ph_folder_name *name)
{
    char text[1024];
    snprintf(text, sizeof text, "imported as \"%.400s\", because \"%.400s\" is the mailbox of another folder",
             name->mailbox, name->key);
    import->listener->problem(import->listener->ctx, name->path[0] == '\0' ? "INBOX" : name->path, text);
}

/* Subscribes to MAILBOX and its parents where they do not exist yet. This precedes their creation, so that an interrupted import
 * leaves none of them hidden. An empty account can already have an INBOX, so that is always subscribed to. */
static int subscribe_to_new(const struct import *import, struct ph_bytes mailbox, struct ph_error *err)
{
    const struct ph_import_target *target = import->target;
    bool exists = false;
    int result = PH_OK;
    for (size_t len = mailbox.len; result == PH_OK && !exists && len > 0; len--) {
        if (len < mailbox.len && mailbox.ptr[len] != PH_MAILBOX_DELIMITER) {
            continue;
        }
        const struct ph_bytes name = ph_bytes_first(mailbox, len);
        bool has_origin = false;
        if (!ph_mailbox_name_is_inbox(name)) {
            result = target->probe(target->ctx, name, 0, &exists, &has_origin, err);
        }
        if (result == PH_OK && !exists) {
            result = target->subscribe(target->ctx, name, err);
        }
    }
    return result;
}

static void report_folder(const struct import *import, struct ph_import_progress *progress)
{
    import->listener->folder(import->listener->ctx, &progress->folder, progress->keeps_uids,
                             &progress->counts);
    progress->counts = (struct ph_import_counts){0};
    progress->is_waiting = false;
}

static int run_folder(struct import *import, const struct ph_source_folder *folder, struct ph_error *err)
{
    const struct ph_folder_name *name =
        ph_folder_names_get(ph_source_folder_names(import->source), folder->path);
    if (name->is_done) {
        return PH_OK;
    }
    if (name->has_suffix) {
        report_suffix(import, name);
    }
    struct ph_import_progress *progress = ph_import_batches_select(&import->batches, name);
    progress->folder =
        (struct ph_import_folder){ph_bytes_str(name->mailbox),
                                  folder->uid_validity,
                                  folder->uid_next,
                                  folder->origin,
                                  import->options->mailbox == NULL ? folder->use : PH_BYTES(""),
                                  import->deletions.identity,
                                  import->options->takes_deletions && import->deletions.identity != 0 &&
                                      folder->origin != 0 && !folder->ignores_deletions,
                                  folder->counters,
                                  .may_be_export = folder->is_export,
                                  .is_forced = import->options->accepts_older,
                                  .mailboxes = &import->deletions.mailboxes};
    const uint64_t keys_before = import->deletions.keys.size;
    if (folder->uid_next > UID_NEXT_MAX) {
        /* What is delivered later could have no UID that IMAP can say. */
        import->listener->problem(
            import->listener->ctx, "UIDs",
            "too close to the maximum to allow new messages: the messages get new UIDs");
        progress->folder.uid_validity = 0;
        progress->folder.uid_next = 0;
    }
    struct ph_import_begun begun = {0};
    struct ph_error trouble_of = {0};
    int result = import->options->is_dry || ph_source_has_subscriptions(import->source)
                     ? PH_OK
                     : subscribe_to_new(import, progress->folder.mailbox, &trouble_of);
    if (result == PH_OK) {
        struct ph_import_counts counts = {0};
        result = import->target->begin(import->target->ctx, &progress->folder, &begun, &counts, &trouble_of);
        ph_import_batches_count(&import->batches, &counts);
        progress->keeps_uids = begun.keeps_uids;
    }
    if (result == PH_IMPORT_RECREATED) {
        ph_import_deletions_add_recreated(&import->deletions, &progress->folder, folder);
        return PH_OK;
    }
    if (result == PH_EINVALID) {
        import->deletions.is_incomplete = true;
        /* A name that is none here: the other folders are not to suffer. */
        char where[512];
        snprintf(where, sizeof where, "folder %.*s", (int)folder->name.len, (const char *)folder->name.ptr);
        import->listener->problem(import->listener->ctx, where, trouble_of.text);
        import->total->found += folder->messages;
        import->total->failed += folder->messages;
        return PH_OK;
    }
    if (result != PH_OK) {
        *err = trouble_of;
    }
    const uint64_t found_before = progress->counts.found;
    result = result == PH_OK ? ph_import_batches_take(&import->batches, err) : result;
    import->batches.name->is_read = progress->counts.found - found_before >= folder->messages;
    if (result == PH_OK && progress->folder.takes_deletions) {
        ph_import_deletions_add(&import->deletions, &progress->folder, folder, keys_before);
    }
    if (!progress->is_waiting || result != PH_OK) {
        report_folder(import, progress);
    }
    return result;
}

static int subscribe_to(struct import *import, const char *mailbox, struct ph_error *err)
{
    struct ph_error trouble = {0};
    int result = import->target->subscribe(import->target->ctx, ph_bytes_str(mailbox), &trouble);
    if (result == PH_EINVALID) {
        char where[512];
        snprintf(where, sizeof where, "subscription %s", mailbox);
        import->listener->problem(import->listener->ctx, where, trouble.text);
        return PH_OK;
    }
    if (result != PH_OK) {
        *err = trouble;
    }
    return result;
}

static int subscribe(struct import *import, struct ph_error *err)
{
    struct ph_bytes name;
    int more = 0;
    int result = PH_OK;
    while (result == PH_OK && (more = ph_source_next_subscription(import->source, &name, err)) == 1) {
        /* The name can stand for several folders. All are subscribed to, so that none is hidden. */
        char *key = ph_folder_key(import->options->mailbox, name);
        size_t count = 0;
        struct ph_folder_names *names = ph_source_folder_names(import->source);
        const struct ph_folder_name *folders = ph_folder_names_with_key(names, key, &count);
        result = count == 0 ? subscribe_to(import, key, err) : PH_OK;
        for (size_t i = 0; result == PH_OK && i < count; i++) {
            names->list[&folders[i] - names->list].is_subscribed = true;
            result = folders[i].is_subscribed_here ? PH_OK : subscribe_to(import, folders[i].mailbox, err);
        }
        free(key);
    }
    return result == PH_OK ? more : result;
}

static int run_folders(struct import *import, struct ph_error *err)
{
    struct ph_source_folder folder;
    int more = 0;
    while ((more = ph_source_next_folder(import->source, &folder, err)) == 1) {
        PH_TRY(run_folder(import, &folder, err));
    }
    PH_TRY(more);
    PH_TRY(ph_import_batches_settle(&import->batches, err));
    struct ph_folder_names *names = ph_source_folder_names(import->source);
    for (size_t i = 0; i < names->count; i++) {
        names->list[i].is_read = false;
        if (import->batches.folders[i].is_waiting) {
            report_folder(import, &import->batches.folders[i]);
        }
    }
    return PH_OK;
}

static int run(struct import *import, struct ph_error *err)
{
    const struct ph_folder_probe probe = {import->target->probe, import->target->ctx};
    PH_TRY(ph_folder_names_assign(ph_source_folder_names(import->source), import->options->mailbox, &probe,
                                  err));
    PH_TRY(ph_import_deletions_skip_unchanged(&import->deletions, err));
    for (bool has_more = true; has_more;) {
        PH_TRY(run_folders(import, err));
        PH_TRY(ph_import_deletions_run(&import->deletions, &has_more, err));
    }
    PH_TRY(import->options->is_dry ? PH_OK : subscribe(import, err));
    return ph_import_deletions_finish(&import->deletions, err);
}

int ph_import_run(struct ph_source *source, const struct ph_import_options *options,
                  const struct ph_import_target *target, const struct ph_import_listener *listener,
                  struct ph_import_counts *out_counts, struct ph_error *err)
{
    struct import import = {
        .source = source,
        .options = options,
        .target = target,
        .listener = listener,
        .total = out_counts,
        .batches = {{source, options, target, options->takes_deletions && ph_source_identity(source) != 0},
                    listener,
                    out_counts,
                    &import.deletions.keys},
    };
    *out_counts = (struct ph_import_counts){0};
    ph_source_set_reuse(source, (struct ph_source_reuse){&import, read_imported});
    ph_import_batches_init(&import.batches);
    ph_import_deletions_init(&import.deletions, source, options, target, listener, out_counts);
    const int result = run(&import, err);
    ph_source_set_reuse(source, (struct ph_source_reuse){0});
    ph_import_batches_fini(&import.batches);
    ph_import_deletions_fini(&import.deletions);
    return result;
}
