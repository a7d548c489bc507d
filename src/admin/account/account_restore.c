/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/account_restore.h"

#include <stdio.h>

#include <openssl/rand.h>

#include "account/epoch.h"
#include "admin/account/account_data.h"
#include "admin/account/account_import.h"
#include "admin/account/user_record.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "migrate/import_wire.h"
#include "migrate/store/baseline.h"

enum { BATCH_MESSAGES = 128, BATCH_MEMORY = 1 << 21 };

struct run {
    const struct ph_account_restore *restore;
    struct ph_inventory backup;
    struct ph_inventory live;
    struct ph_import_target target;
    /* Makes the import keys new, so that a message can be restored again after another deletion. */
    uint8_t salt[16];
    const json_t *mailbox;
    struct ph_import_folder folder;
    struct ph_account_restore_counts counts; /* of the mailbox */
    /* The missing messages of the mailbox that are not in a batch yet. */
    PH_ARRAY(const struct ph_inventory_message *) missing;
    size_t next_missing;
    struct ph_spool batch;
    uint64_t batch_uids[BATCH_MESSAGES];
    struct ph_uuid batch_ids[BATCH_MESSAGES]
                            [2]; /* in the backup, and in the store that first had the message */
    bool batch_troubles[BATCH_MESSAGES];
    unsigned batch_count;
    const struct ph_account_restore_part *part; /* NULL: the whole account */
};

/* Returns the name of an exported MAILBOX with the store's separator. */
static const char *shown_name(const json_t *mailbox)
{
    const char *shown = json_string_value(json_object_get(mailbox, "shown"));
    return shown != NULL ? shown : json_string_value(json_object_get(mailbox, "name"));
}

static void report(const struct run *run, uint64_t uid, const char *text)
{
    char where[600];
    snprintf(where, sizeof where, "%.500s: UID %llu", shown_name(run->mailbox), (unsigned long long)uid);
    run->restore->problem(run->restore->ctx, where, text);
}

int ph_account_restore_login(const struct ph_account_restore *restore, const struct ph_admin *backup,
                             const struct ph_user_row *row, const char *key, json_t *settings,
                             json_t **out_answer, struct ph_error *err)
{
    struct ph_buf record = PH_BUF(PH_USER_RECORD_MAX);
    struct ph_spool content;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_spool_init(&content, restore->spool_directory, PH_USER_RECORD_MAX, PH_USER_RECORD_MAX);
    ph_user_record_put(row, &record);
    const struct ph_account_job job = {.admin = backup, .user = row->id, .arena = &arena, .err = err};
    int result = ph_spool_write(&content, ph_buf_view(&record), err);
    result = result == PH_OK ? ph_account_show(&job, settings) : result;
    if (result == PH_OK) {
        json_t *arguments = json_pack("{s:s, s:b, s:s, s:O}", "user", restore->user, "dry_run",
                                      restore->is_dry, "key", key, "settings", settings);
        const uint64_t epoch = ph_epoch_of(ph_accounts_states(backup->accounts), row->id);
        json_object_update_new(arguments, json_pack("{s:I, s:b}", "epoch", (json_int_t)epoch, "is_held",
                                                    ph_valid_after_holds(backup->accounts, row)));
        result =
            restore->live.ask(restore->live.ctx, "import user", arguments, &content, NULL, out_answer, err);
    }
    ph_spool_fini(&content);
    ph_buf_wipe(&record);
    ph_arena_fini(&arena);
    return result;
}

/* ---- Copying ---- */

static int take_message(void *ctx, json_t *item, struct ph_error *err)
{
    struct run *run = ctx;
    struct ph_export_message exported;
    const struct ph_inventory_message *wanted =
        run->next_missing < run->missing.count ? run->missing.items[run->next_missing] : NULL;
    if (wanted == NULL || run->batch_count == BATCH_MESSAGES ||
        ph_account_export_message(item, &exported, NULL) != PH_OK || exported.uid != wanted->uid) {
        return ph_fail(err, PH_EUNAVAILABLE, "the copy of the backup changed while it was read");
    }
    struct ph_source_message message = {
        .kept = exported.kept,
        .internal_date_ms = exported.internal_date_ms,
        .save_date_ms = exported.save_date_ms,
    };
    char name[32];
    uint8_t salt[PH_DIGEST_BYTES] = {0};
    memcpy(salt, run->salt, sizeof run->salt);
    snprintf(name, sizeof name, "%llu", (unsigned long long)exported.uid);
    ph_import_key("restore", ph_bytes_str(name), salt, message.key);
    memcpy(message.digest, wanted->digest, PH_DIGEST_BYTES);
    struct ph_buf line = PH_BUF(PH_IMPORT_LINE_MAX);
    ph_import_record_put(&line, &message, exported.octets);
    int result = line.has_overflowed ? ph_fail(err, PH_ELIMIT, "message with UID %s: too many keywords", name)
                                     : ph_spool_write(&run->batch, ph_buf_view(&line), err);
    ph_buf_fini(&line);
    struct ph_uuid *ids = run->batch_ids[run->batch_count];
    ids[0] = exported.id;
    if (ph_uuid_parse(exported.kept.uidl, &ids[1]) != PH_OK) {
        ids[1] = exported.id;
    }
    run->batch_troubles[run->batch_count] = false;
    run->batch_uids[run->batch_count++] = exported.uid;
    run->next_missing++;
    return result;
}

static int take_content(void *ctx, struct ph_bytes content, struct ph_error *err)
{
    struct run *run = ctx;
    return ph_spool_write(&run->batch, content, err);
}

/* Reads the next missing messages into the batch. The store limits the size of its response. */
static int read_batch(struct run *run, struct ph_error *err)
{
    const struct ph_admin_sink sink = {run, take_message, take_content};
    const struct ph_admin_peer *backup = &run->restore->backup;
    json_t *only = json_array();
    json_auto_t *answer = NULL;
    for (size_t i = run->next_missing; i < run->missing.count && json_array_size(only) < BATCH_MESSAGES;
         i++) {
        json_array_append_new(only, json_integer((json_int_t)run->missing.items[i]->uid));
    }
    json_t *arguments = json_pack("{s:s, s:O, s:I, s:o}", "user", run->restore->backup_user, "mailbox",
                                  json_object_get(run->mailbox, "name"), "after",
                                  (json_int_t)run->missing.items[run->next_missing]->uid - 1, "only", only);
    if (run->part != NULL) {
        json_object_set_new(arguments, "salvage", json_true());
    }
    ph_spool_clear(&run->batch);
    run->batch_count = 0;
    PH_TRY(backup->ask(backup->ctx, "export messages", arguments, NULL, &sink, &answer, err));
    return run->batch_count == 0
               ? ph_fail(err, PH_EUNAVAILABLE, "the copy of the backup changed while it was read")
               : PH_OK;
}

static void report_trouble(void *ctx, unsigned index, const char *text)
{
    struct run *run = ctx;
    if (index < run->batch_count) {
        run->batch_troubles[index] = true;
    }
    report(run, index < run->batch_count ? run->batch_uids[index] : 0, text);
}

static void note_stored(const struct run *run, unsigned index)
{
    const struct ph_uuid *ids = run->batch_ids[index];
    if (run->part != NULL) {
        run->part->stored(run->restore->ctx, run->batch_uids[index]);
    }
    for (unsigned i = 0; run->restore->keys != NULL && i < (ph_uuid_eq(&ids[0], &ids[1]) ? 1U : 2U); i++) {
        ph_baseline_put(run->restore->keys, PH_BASELINE_MESSAGE, ph_baseline_name(&ids[i]));
    }
}

static int copy_missing(struct run *run, struct ph_error *err)
{
    int result = PH_OK;
    while (result == PH_OK && run->next_missing < run->missing.count) {
        struct ph_import_counts counts = {0};
        result = read_batch(run, err);
        if (result == PH_OK) {
            result = run->target.put(run->target.ctx, &run->folder, &run->batch, run->batch_count, &counts,
                                     report_trouble, run, err);
        }
        for (unsigned i = 0; result == PH_OK && i < run->batch_count; i++) {
            if (!run->batch_troubles[i]) {
                note_stored(run, i);
            }
        }
        run->counts.restored += counts.imported;
        run->counts.failed += counts.failed;
    }
    return result;
}

/* ---- Mailboxes ---- */

/* Creates the mailbox if it is missing, and restores its subscription first, so that an interrupted run does not leave it hidden. */
static int prepare_mailbox(struct run *run, struct ph_error *err)
{
    bool exists = false;
    bool ignored = false;
    PH_TRY(run->target.probe(run->target.ctx, run->folder.mailbox, 0, &exists, &ignored, err));
    if (!exists && json_is_true(json_object_get(run->mailbox, "subscribed"))) {
        PH_TRY(run->target.subscribe(run->target.ctx, run->folder.mailbox, err));
    }
    return run->target.begin(run->target.ctx, &run->folder, &(struct ph_import_begun){0},
                             &(struct ph_import_counts){0}, err);
}

/* Counts the messages of mailbox INDEX, which start at FIRST, and lists the missing ones. */
static void survey(struct run *run, size_t index, size_t first)
{
    run->counts = (struct ph_account_restore_counts){0};
    run->missing.count = 0;
    run->next_missing = 0;
    for (size_t i = first; i < run->backup.messages.count && run->backup.messages.items[i].mailbox == index;
         i++) {
        const struct ph_inventory_message *message = &run->backup.messages.items[i];
        run->counts.found++;
        run->counts.present += message->match == PH_INVENTORY_SAME_MAILBOX ? 1 : 0;
        run->counts.moved += message->match == PH_INVENTORY_OTHER_MAILBOX ? 1 : 0;
        if (message->match == PH_INVENTORY_UNMATCHED) {
            ph_array_push(&run->missing, message);
        }
    }
}

static int restore_mailbox(struct run *run, size_t index, struct ph_error *err)
{
    for (size_t i = 0; i < json_array_size(run->backup.damaged); i++) {
        const json_t *item = json_array_get(run->backup.damaged, i);
        if ((size_t)json_integer_value(json_object_get(item, "mailbox")) == index) {
            report(run, (uint64_t)json_integer_value(json_object_get(item, "uid")),
                   json_string_value(json_object_get(item, "error")));
            run->counts.failed++;
        }
    }
    int result = PH_OK;
    if (run->restore->is_dry) {
        run->counts.restored = run->missing.count;
    } else if (run->missing.count > 0 || run->counts.found == 0) {
        /* A mailbox whose messages are all elsewhere was renamed, and is not created again. */
        result = prepare_mailbox(run, err);
        result = result == PH_OK ? copy_missing(run, err) : result;
    }
    run->restore->mailbox_done(run->restore->ctx, shown_name(run->mailbox), &run->counts);
    return result;
}

static int restore_mailboxes(struct run *run, struct ph_error *err)
{
    const char *wanted = run->restore->mailbox;
    wanted = wanted != NULL && ph_bytes_ieq(ph_bytes_str(wanted), PH_BYTES("INBOX")) ? "INBOX" : wanted;
    bool is_found = wanted == NULL;
    size_t first = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < json_array_size(run->backup.mailboxes); i++) {
        run->mailbox = json_array_get(run->backup.mailboxes, i);
        run->folder.mailbox = ph_bytes_str(json_string_value(json_object_get(run->mailbox, "name")));
        survey(run, i, first);
        first += run->counts.found;
        if (wanted == NULL || ph_unicode_eq(ph_bytes_str(wanted), ph_bytes_str(shown_name(run->mailbox)))) {
            is_found = true;
            result = restore_mailbox(run, i, err);
        }
    }
    return is_found ? result
                    : ph_fail(err, PH_ENOTFOUND, "the backup has no mailbox %.80s for user %.120s", wanted,
                              run->restore->user);
}

static struct ph_account_import import_of(const struct ph_account_restore *restore)
{
    return (struct ph_account_import){
        .user = restore->user,
        .wants_verify = true,
        .adds_copies = true,
        .restores = true,
        .ask = restore->live.ask,
        .ask_ctx = restore->live.ctx,
    };
}

static void end_run(struct run *run)
{
    ph_inventory_fini(&run->backup);
    ph_inventory_fini(&run->live);
    ph_array_fini(&run->missing);
    ph_spool_fini(&run->batch);
}

int ph_account_restore_part(const struct ph_account_restore *restore,
                            const struct ph_account_restore_part *part, struct ph_error *err)
{
    struct ph_account_import import = import_of(restore);
    struct run run = {.restore = restore,
                      .part = part,
                      .target = ph_account_import_target(&import),
                      .mailbox = part->mailbox,
                      .folder.mailbox = ph_bytes_str(part->into)};
    memcpy(run.salt, part->origin.b, sizeof run.salt);
    ph_spool_init(&run.batch, restore->spool_directory, BATCH_MEMORY, INT64_MAX);
    int result = ph_inventory_read_some(&restore->backup, restore->backup_user, part->mailbox, part->uids,
                                        &run.backup, err);
    if (result == PH_OK) {
        survey(&run, 0, 0);
        result = restore_mailbox(&run, 0, err);
    }
    end_run(&run);
    return result;
}

int ph_account_restore(const struct ph_account_restore *restore, struct ph_error *err)
{
    struct ph_account_import import = import_of(restore);
    struct run run = {.restore = restore, .target = ph_account_import_target(&import)};
    ph_spool_init(&run.batch, restore->spool_directory, BATCH_MEMORY, INT64_MAX);
    int result = RAND_bytes(run.salt, sizeof run.salt) == 1
                     ? PH_OK
                     : ph_fail(err, PH_EUNAVAILABLE, "cannot generate random bytes");
    if (result == PH_OK) {
        result = ph_inventory_read(&restore->backup, restore->backup_user, &run.backup, err);
    }
    if (result == PH_OK && !restore->is_user_missing) {
        result = ph_inventory_read(&restore->live, restore->user, &run.live, err);
    }
    if (result == PH_OK) {
        ph_inventory_match(&run.backup, &run.live);
        result = restore_mailboxes(&run, err);
    }
    end_run(&run);
    return result;
}
