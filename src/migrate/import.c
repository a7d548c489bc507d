/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/arena.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/name.h"
#include "migrate/import_deletions.h"
#include "migrate/import_wire.h"

/* A batch is one plan: enough of them that the sync is shared, few enough that deliveries do not wait long. */
enum { BATCH_MESSAGES = 128, BATCH_BYTES = 1 << 20, BATCH_MEMORY = 1 << 21, PIECE_BYTES = 65536 };
/* Of those that are only looked for: what a server far away is then asked for at once. */
enum { LOOK_MESSAGES = 512 };

static const uint64_t UID_NEXT_MAX = 0xF0000000;

struct import {
    struct ph_source *source;
    const struct ph_import_options *options;
    const struct ph_import_target *target;
    const struct ph_import_listener *listener;
    struct ph_import_counts *total;
    struct ph_import_counts counts; /* of the folder */
    struct ph_import_folder folder;
    struct ph_import_candidates candidates;
    bool has_all_candidates; /* also those with a record from the folder's origin */
    bool pairs;              /* see wants_pairs */
    bool
        may_have_new_names; /* a Maildir folder without UIDs is imported again, and its files may have been renamed */
    struct ph_spool batch;
    unsigned batch_count;
    uint64_t batch_octets;
    struct ph_arena arena; /* of the batch */
    const char *where[BATCH_MESSAGES];
    struct ph_buf line;
    struct ph_buf piece;
    struct ph_import_deletions deletions;
};

static void add_counts(struct ph_import_counts *sum, const struct ph_import_counts *part)
{
    sum->found += part->found;
    sum->octets += part->octets;
    sum->imported += part->imported;
    sum->present += part->present;
    sum->gone += part->gone;
    sum->failed += part->failed;
    sum->verified += part->verified;
    sum->differing += part->differing;
    sum->renumbered += part->renumbered;
    sum->uidls_lost += part->uidls_lost;
    sum->flagged += part->flagged;
    sum->renewed += part->renewed;
}

static void trouble(void *ctx, unsigned index, const char *text)
{
    const struct import *import = ctx;
    import->listener->problem(import->listener->ctx,
                              index < import->batch_count ? import->where[index] : "?", text);
}

static int flush(struct import *import, struct ph_error *err)
{
    if (import->batch_count == 0) {
        return PH_OK;
    }
    struct ph_import_counts counts = {.found = import->batch_count, .octets = import->batch_octets};
    int result = import->target->put(import->target->ctx, &import->folder, &import->batch,
                                     import->batch_count, &counts, trouble, import, err);
    if (result == PH_OK) {
        add_counts(&import->counts, &counts);
        add_counts(import->total, &counts);
        import->listener->progress(import->listener->ctx, import->total);
    }
    ph_spool_clear(&import->batch);
    ph_arena_reset(&import->arena);
    ph_import_candidates_end_batch(&import->candidates);
    import->batch_count = 0;
    import->batch_octets = 0;
    return result;
}

static int copy_octets(struct import *import, struct ph_spool *content, struct ph_error *err)
{
    struct ph_bytes all = ph_spool_view(content);
    if (all.ptr != NULL || content->size == 0) {
        return ph_spool_write(&import->batch, all, err);
    }
    int result = PH_OK;
    for (uint64_t at = 0; result == PH_OK && at < content->size;) {
        uint64_t left = content->size - at;
        size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        ph_buf_clear(&import->piece);
        result = ph_spool_read(content, at, ph_buf_reserve(&import->piece, len), len, err);
        if (result == PH_OK) {
            import->piece.len = len;
            result = ph_spool_write(&import->batch, ph_buf_view(&import->piece), err);
        }
        at += len;
    }
    return result;
}

static int keep_key(struct import *import, const struct ph_source_message *message, struct ph_error *err)
{
    return import->folder.takes_deletions
               ? ph_spool_write(&import->deletions.keys, ph_bytes_of(message->key, sizeof message->key), err)
               : PH_OK;
}

/* Reads the folder's candidates when its first message arrives. A record from its origin excludes a stored message, unless the origin
 * does not identify a source, or a program can rewrite or rename the file. */
static int offer_candidates(struct import *import, const struct ph_source_message *message,
                            struct ph_error *err)
{
    enum { NO_ORIGIN = -1 };
    if (!import->pairs) {
        return PH_OK;
    }
    const bool needs_all = message->is_converted || message->is_numbered || import->may_have_new_names ||
                           (import->folder.origin == 0 && !ph_source_is_listed(import->source));
    int result = PH_OK;
    if (import->folder.candidates == NULL || (needs_all && !import->has_all_candidates)) {
        PH_TRY(flush(import, err));
        import->candidates.all.count = 0;
        import->has_all_candidates = needs_all;
        import->folder.candidates = &import->candidates;
        struct ph_import_folder folder = import->folder;
        folder.origin = needs_all ? NO_ORIGIN : folder.origin;
        result = import->target->list_candidates(import->target->ctx, &folder, err);
        ph_import_candidates_sort(&import->candidates);
    }
    ph_import_candidates_offer(&import->candidates, message->internal_date_ms, message->content->size);
    if (message->is_from_gmail || message->is_converted) {
        ph_import_candidates_offer_similar(&import->candidates, message->internal_date_ms,
                                           message->content->size);
    }
    return result;
}

static int add_message(struct import *import, const struct ph_source_message *message, struct ph_error *err)
{
    bool is_full = import->batch_count == BATCH_MESSAGES ||
                   (import->batch_count > 0 && import->batch.size + message->content->size > BATCH_BYTES);
    int result = is_full ? flush(import, err) : PH_OK;
    result = result == PH_OK ? offer_candidates(import, message, err) : result;
    /* A message can have many candidates. If they do not fit into this batch, it begins the next. */
    if (result == PH_OK && (message->is_from_gmail || message->is_converted) &&
        import->candidates.offered.count == PH_IMPORT_CANDIDATES_MAX) {
        result = flush(import, err);
        result = result == PH_OK ? offer_candidates(import, message, err) : result;
    }
    if (result != PH_OK) {
        return result;
    }
    ph_buf_clear(&import->line);
    ph_import_record_put(&import->line, message, import->options->is_dry ? 0 : message->content->size);
    result = ph_spool_write(&import->batch, ph_buf_view(&import->line), err);
    if (result == PH_OK && !import->options->is_dry) {
        result = copy_octets(import, message->content, err);
    }
    import->where[import->batch_count++] = ph_arena_strdup(&import->arena, ph_bytes_str(message->where));
    import->batch_octets += message->content->size;
    return result;
}

/* ---- Of a source that lists first ---- */

struct missing {
    struct import *import;
    uint64_t octets[LOOK_MESSAGES];
    uint64_t count;
    uint64_t size;
};

static void want(void *ctx, unsigned index)
{
    struct missing *missing = ctx;
    if (index < LOOK_MESSAGES) {
        missing->count++;
        missing->size += missing->octets[index];
        if (!missing->import->options->is_dry) {
            ph_source_want(missing->import->source, index);
        }
    }
}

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

/* Asks which of the next messages are new. *OUT_COUNT: how many there were. */
static int look(struct import *import, unsigned *out_count, struct ph_error *err)
{
    struct missing missing = {.import = import};
    struct ph_source_message message;
    unsigned count = 0;
    int more = 1;
    int result = PH_OK;
    while (result == PH_OK && count < LOOK_MESSAGES &&
           (more = ph_source_next_listed(import->source, &message, err)) == 1) {
        ph_buf_clear(&import->line);
        ph_import_record_put(&import->line, &message, 0);
        result = ph_spool_write(&import->batch, ph_buf_view(&import->line), err);
        if (result == PH_OK) {
            result = keep_key(import, &message, err);
        }
        missing.octets[count++] = message.octets;
    }
    result = result == PH_OK && more < 0 ? more : result;
    if (result == PH_OK && count > 0) {
        struct ph_import_counts counts = {0};
        result = import->target->look(import->target->ctx, &import->folder, &import->batch, &counts, want,
                                      &missing, err);
        /* The others are counted when they have come. */
        counts.found = import->options->is_dry ? count : count - missing.count;
        counts.octets = import->options->is_dry ? missing.size : 0;
        counts.imported = import->options->is_dry ? missing.count : 0;
        if (result == PH_OK) {
            add_counts(&import->counts, &counts);
            add_counts(import->total, &counts);
            import->listener->progress(import->listener->ctx, import->total);
        }
    }
    ph_spool_clear(&import->batch);
    *out_count = count;
    return result;
}

/* Whatever stands now: all of a folder, or what is wanted of it. What was read goes in, also where no more can be read. */
static int take_messages(struct import *import, struct ph_error *err)
{
    struct ph_source_message message;
    int more = 0;
    int result = PH_OK;
    while (result == PH_OK && (more = ph_source_next_message(import->source, &message, err)) == 1) {
        result = add_message(import, &message, err);
        if (result == PH_OK && !ph_source_is_listed(import->source)) {
            result = keep_key(import, &message, err);
        }
    }
    if (result != PH_OK) {
        return result;
    }
    struct ph_error trouble = {0};
    result = flush(import, &trouble);
    if (result != PH_OK) {
        *err = trouble;
    }
    return result == PH_OK ? more : result;
}

static int take_listed(struct import *import, struct ph_error *err)
{
    unsigned count = 1;
    int result = PH_OK;
    while (result == PH_OK && count > 0) {
        result = look(import, &count, err);
        if (result == PH_OK && !import->options->is_dry) {
            result = take_messages(import, err);
        }
    }
    return result;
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

/* Tests whether the messages of FOLDER are paired with stored ones. That lists the mailbox, so a Maildir does it only if the mailbox
 * comes from the same folder. An export that goes below --mailbox is meant to add copies. */
static bool wants_pairs(const struct import *import, const struct ph_source_folder *folder,
                        struct ph_import_begun begun)
{
    const bool is_maildir = !ph_source_is_listed(import->source) && ph_source_identity(import->source) != 0;
    return !is_maildir || begun.has_switched || import->may_have_new_names ||
           (begun.keeps_uids && !(folder->is_export && import->options->mailbox != NULL));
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
    import->counts = (struct ph_import_counts){0};
    import->folder = (struct ph_import_folder){
        ph_bytes_str(name->mailbox),
        folder->uid_validity,
        folder->uid_next,
        folder->origin,
        NULL,
        import->options->mailbox == NULL ? folder->use : PH_BYTES(""),
        import->deletions.identity,
        import->options->takes_deletions && import->deletions.identity != 0 && folder->origin != 0 &&
            !folder->ignores_deletions,
        folder->counters,
        .may_be_export = folder->is_export || ph_source_identity(import->source) == 0,
        .is_forced = import->options->accepts_older,
        .mailboxes = &import->deletions.mailboxes};
    const uint64_t keys_before = import->deletions.keys.size;
    if (folder->uid_next > UID_NEXT_MAX) {
        /* What is delivered later could have no UID that IMAP can say. */
        import->listener->problem(
            import->listener->ctx, "UIDs",
            "too close to the maximum to allow new messages: the messages get new UIDs");
        import->folder.uid_validity = 0;
        import->folder.uid_next = 0;
    }
    struct ph_import_begun begun = {0};
    struct ph_error trouble_of = {0};
    int result = import->options->is_dry || ph_source_has_subscriptions(import->source)
                     ? PH_OK
                     : subscribe_to_new(import, import->folder.mailbox, &trouble_of);
    if (result == PH_OK) {
        result =
            import->target->begin(import->target->ctx, &import->folder, &begun, &import->counts, &trouble_of);
        add_counts(import->total, &import->counts);
        import->may_have_new_names =
            folder->lacks_uids && ph_import_deletions_is_repeated(&import->deletions, name);
        import->pairs = wants_pairs(import, folder, begun);
    }
    if (result == PH_IMPORT_RECREATED) {
        ph_import_deletions_add_recreated(&import->deletions, &import->folder, folder);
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
    if (result == PH_OK) {
        result = ph_source_is_listed(import->source) ? take_listed(import, err) : take_messages(import, err);
    }
    if (result == PH_OK && import->folder.takes_deletions) {
        ph_import_deletions_add(&import->deletions, &import->folder, folder, keys_before);
    }
    import->listener->folder(import->listener->ctx, &import->folder, begun.keeps_uids, &import->counts);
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
    return more;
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
        .line = PH_BUF(PH_IMPORT_LINE_MAX),
        .piece = PH_BUF(PIECE_BYTES),
    };
    *out_counts = (struct ph_import_counts){0};
    ph_source_set_reuse(source, (struct ph_source_reuse){&import, read_imported});
    ph_arena_init(&import.arena, 0);
    ph_spool_init(&import.batch, options->spool_directory, BATCH_MEMORY,
                  options->message_max_bytes + BATCH_MEMORY);
    ph_import_deletions_init(&import.deletions, source, options, target, listener, out_counts);
    const int result = run(&import, err);
    ph_source_set_reuse(source, (struct ph_source_reuse){0});
    ph_spool_fini(&import.batch);
    ph_import_deletions_fini(&import.deletions);
    ph_import_candidates_fini(&import.candidates);
    ph_arena_fini(&import.arena);
    ph_buf_fini(&import.line);
    ph_buf_fini(&import.piece);
    return result;
}
