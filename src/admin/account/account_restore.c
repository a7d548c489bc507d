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

#include "base/mem.h"
#include <openssl/evp.h>
enum ph_restore_listing_match {
    PH_INVENTORY_UNMATCHED,
    PH_INVENTORY_SAME_MAILBOX,
    PH_INVENTORY_OTHER_MAILBOX
};

struct ph_restore_listing_message {
    uint8_t digest[PH_DIGEST_BYTES];
    int64_t mailbox_hash; /* of the name */
    int64_t uidl_hash;    /* the UIDL is the message id unless the message was imported or restored */
    size_t mailbox;       /* an index into the inventory's mailboxes */
    uint64_t uid;
    enum ph_restore_listing_match match;
};

struct ph_restore_listing {
    json_t *mailboxes;                                    /* the items of "export mailboxes" */
    PH_ARRAY(struct ph_restore_listing_message) messages; /* by mailbox and UID */
    json_t *damaged; /* {mailbox, uid, error} for each unreadable message */
};

/* Fills a zeroed INVENTORY. Call ph_restore_listing_fini after an error too. */
int ph_restore_listing_read(const struct ph_admin_peer *store, const char *user,
                            struct ph_restore_listing *inventory, struct ph_error *err) PH_MUST_USE;
/* The same for some ascending UIDS of MAILBOX, which has the form of an item of "export mailboxes". */
int ph_restore_listing_read_some(const struct ph_admin_peer *store, const char *user, json_t *mailbox,
                                 json_t *uids, struct ph_restore_listing *inventory,
                                 struct ph_error *err) PH_MUST_USE;
void ph_restore_listing_fini(struct ph_restore_listing *inventory);

/* Pairs messages with the same content, each at most once. It prefers pairs in the same mailbox, and then those with the same UIDL. */
void ph_restore_listing_match(struct ph_restore_listing *one, struct ph_restore_listing *other);

/* ---- Reading ---- */

struct reading {
    struct ph_restore_listing *inventory;
    EVP_MD_CTX *digest;
    struct ph_restore_listing_message message;
    bool is_in_message;
};

static void must(int result)
{
    if (result != 1) {
        ph_out_of_memory();
    }
}

static int64_t hash_of(const json_t *item, const char *key)
{
    return ph_import_origin(key, ph_bytes_str(json_string_value(json_object_get(item, key))));
}

static void end_message(struct reading *reading)
{
    if (reading->is_in_message) {
        must(EVP_DigestFinal_ex(reading->digest, reading->message.digest, NULL));
        ph_array_push(&reading->inventory->messages, reading->message);
    }
    reading->is_in_message = false;
}

static int take_listed(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    struct reading *reading = ctx;
    if (json_is_true(json_object_get(item, "is_taken_back"))) {
        reading->is_in_message = false;
        return PH_OK;
    }
    end_message(reading);
    if (json_object_get(item, "error") != NULL) {
        json_object_set_new(item, "mailbox", json_integer((json_int_t)reading->message.mailbox));
        json_array_append(reading->inventory->damaged, item);
        return PH_OK;
    }
    reading->message.uid = (uint64_t)json_integer_value(json_object_get(item, "uid"));
    reading->message.uidl_hash = hash_of(item, "uidl");
    reading->is_in_message = true;
    must(EVP_DigestInit_ex(reading->digest, EVP_sha256(), NULL));
    return PH_OK;
}

static int take_digest(void *ctx, struct ph_bytes content, struct ph_error *err)
{
    const struct reading *reading = ctx;
    if (!reading->is_in_message) {
        return ph_fail(err, PH_EBUG, "received message content outside a message");
    }
    must(EVP_DigestUpdate(reading->digest, content.ptr, content.len));
    return PH_OK;
}

/* ONLY lists ascending UIDs; NULL: all messages. */
static int read_mailbox(const struct ph_admin_peer *store, const char *user, json_t *only,
                        struct reading *reading, struct ph_error *err)
{
    const struct ph_admin_sink sink = {reading, take_listed, take_digest};
    const json_t *mailbox = json_array_get(reading->inventory->mailboxes, reading->message.mailbox);
    reading->message.mailbox_hash = hash_of(mailbox, "name");
    json_int_t after = only == NULL ? 0 : json_integer_value(json_array_get(only, 0)) - 1;
    const json_int_t end =
        only == NULL ? INT64_MAX : json_integer_value(json_array_get(only, json_array_size(only) - 1));
    bool has_more = true;
    int result = PH_OK;
    while (result == PH_OK && has_more) {
        json_t *answer = NULL;
        json_t *arguments = json_pack("{s:s, s:O, s:I, s:O*}", "user", user, "mailbox",
                                      json_object_get(mailbox, "name"), "after", after, "only", only);
        if (only != NULL) { /* the caller notices a missing message */
            json_object_set_new(arguments, "salvage", json_true());
        }
        result = store->ask(store->ctx, "export messages", arguments, NULL, &sink, &answer, err);
        end_message(reading);
        const json_int_t last = json_integer_value(json_object_get(answer, "last"));
        has_more = json_is_true(json_object_get(answer, "more")) && last > after && last < end;
        after = last;
        json_decref(answer);
    }
    return result;
}

static int take_mailbox(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, item);
    return PH_OK;
}

int ph_restore_listing_read(const struct ph_admin_peer *store, const char *user,
                            struct ph_restore_listing *inventory, struct ph_error *err)
{
    inventory->mailboxes = json_array();
    inventory->damaged = json_array();
    const struct ph_admin_sink sink = {inventory->mailboxes, take_mailbox, NULL};
    struct reading reading = {.inventory = inventory, .digest = EVP_MD_CTX_new()};
    json_t *answer = NULL;
    must(reading.digest != NULL);
    int result = store->ask(store->ctx, "export mailboxes", json_pack("{s:s}", "user", user), NULL, &sink,
                            &answer, err);
    json_decref(answer);
    for (size_t i = 0; result == PH_OK && i < json_array_size(inventory->mailboxes); i++) {
        reading.message.mailbox = i;
        result = read_mailbox(store, user, NULL, &reading, err);
    }
    EVP_MD_CTX_free(reading.digest);
    return result;
}

int ph_restore_listing_read_some(const struct ph_admin_peer *store, const char *user, json_t *mailbox,
                                 json_t *uids, struct ph_restore_listing *inventory, struct ph_error *err)
{
    inventory->mailboxes = json_pack("[O]", mailbox);
    inventory->damaged = json_array();
    struct reading reading = {.inventory = inventory, .digest = EVP_MD_CTX_new()};
    must(reading.digest != NULL);
    const int result = read_mailbox(store, user, uids, &reading, err);
    EVP_MD_CTX_free(reading.digest);
    return result;
}

void ph_restore_listing_fini(struct ph_restore_listing *inventory)
{
    json_decref(inventory->mailboxes);
    json_decref(inventory->damaged);
    ph_array_fini(&inventory->messages);
    *inventory = (struct ph_restore_listing){0};
}

/* ---- Matching ---- */

enum { BY_MAILBOX = 1, BY_UIDL = 2 };

struct candidate {
    struct ph_restore_listing_message *message;
    int64_t mailbox_hash; /* 0 where this pass ignores it, as the next */
    int64_t uidl_hash;
};

static int compare_candidates(const void *a, const void *b)
{
    const struct candidate *left = a;
    const struct candidate *right = b;
    if (left->mailbox_hash != right->mailbox_hash) {
        return left->mailbox_hash < right->mailbox_hash ? -1 : 1;
    }
    if (left->uidl_hash != right->uidl_hash) {
        return left->uidl_hash < right->uidl_hash ? -1 : 1;
    }
    return memcmp(left->message->digest, right->message->digest, PH_DIGEST_BYTES);
}

static struct candidate *sort_unmatched(struct ph_restore_listing *inventory, unsigned criteria,
                                        size_t *out_count)
{
    struct candidate *list = ph_alloc((inventory->messages.count + 1) * sizeof *list);
    size_t count = 0;
    for (size_t i = 0; i < inventory->messages.count; i++) {
        struct ph_restore_listing_message *message = &inventory->messages.items[i];
        if (message->match == PH_INVENTORY_UNMATCHED) {
            list[count++] =
                (struct candidate){message, (criteria & BY_MAILBOX) != 0 ? message->mailbox_hash : 0,
                                   (criteria & BY_UIDL) != 0 ? message->uidl_hash : 0};
        }
    }
    qsort(list, count, sizeof *list, compare_candidates);
    *out_count = count;
    return list;
}

static void match_by(struct ph_restore_listing *one, struct ph_restore_listing *other, unsigned criteria)
{
    const enum ph_restore_listing_match match =
        (criteria & BY_MAILBOX) != 0 ? PH_INVENTORY_SAME_MAILBOX : PH_INVENTORY_OTHER_MAILBOX;
    size_t left_count = 0;
    size_t right_count = 0;
    PH_LOCAL_HEAP struct candidate *left = sort_unmatched(one, criteria, &left_count);
    PH_LOCAL_HEAP struct candidate *right = sort_unmatched(other, criteria, &right_count);
    for (size_t i = 0, j = 0; i < left_count && j < right_count;) {
        const int order = compare_candidates(&left[i], &right[j]);
        if (order == 0) {
            left[i].message->match = match;
            right[j].message->match = match;
        }
        i += order <= 0 ? 1 : 0;
        j += order >= 0 ? 1 : 0;
    }
}

void ph_restore_listing_match(struct ph_restore_listing *one, struct ph_restore_listing *other)
{
    match_by(one, other, BY_MAILBOX | BY_UIDL);
    match_by(one, other, BY_MAILBOX);
    match_by(one, other, BY_UIDL);
    match_by(one, other, 0);
}

enum { BATCH_MESSAGES = 128, BATCH_MEMORY = 1 << 21 };

struct run {
    const struct ph_account_restore *restore;
    struct ph_restore_listing backup;
    struct ph_restore_listing live;
    struct ph_import_target target;
    /* Makes the import keys new, so that a message can be restored again after another deletion. */
    uint8_t salt[16];
    const json_t *mailbox;
    struct ph_import_folder folder;
    struct ph_account_restore_counts counts; /* of the mailbox */
    /* The missing messages of the mailbox that are not in a batch yet. */
    PH_ARRAY(const struct ph_restore_listing_message *) missing;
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
    const struct ph_restore_listing_message *wanted =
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
        const struct ph_restore_listing_message *message = &run->backup.messages.items[i];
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
        .restores = true,
        .ask = restore->live.ask,
        .ask_ctx = restore->live.ctx,
    };
}

static void end_run(struct run *run)
{
    ph_restore_listing_fini(&run->backup);
    ph_restore_listing_fini(&run->live);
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
    int result = ph_restore_listing_read_some(&restore->backup, restore->backup_user, part->mailbox,
                                              part->uids, &run.backup, err);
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
        result = ph_restore_listing_read(&restore->backup, restore->backup_user, &run.backup, err);
    }
    if (result == PH_OK && !restore->is_user_missing) {
        result = ph_restore_listing_read(&restore->live, restore->user, &run.live, err);
    }
    if (result == PH_OK) {
        ph_restore_listing_match(&run.backup, &run.live);
        result = restore_mailboxes(&run, err);
    }
    end_run(&run);
    return result;
}
