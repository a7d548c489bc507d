/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store's side of `posthouse import`, which is a loop of these; no commands of their own.
 *
 *     import begin {user, mailbox, uid_validity, uid_next, origin, dry_run} -> {exists, keeps_uids, new_uid_validity}
 *         with {list_records} only content: a struct ph_import_listed for each import record of the account
 *         with {probe_origin} also {has_origin}: whether the mailbox has messages from that folder
 *         with {probe_default} also {is_default}: whether the mailbox is missing, and delivery would create it as a default
 *         with {source} it notes that the mailbox comes from that source (migrate/import_sweep.h)
 *         with {source, delete} only {is_recreated}, if the folder has a new UIDVALIDITY
 *         with {source, list_mailboxes} only items {mailbox, origin, stamp, keeps_uids, subscribed, imported_as}: all mailboxes
 *         with {after_export} it first removes the folder's import records, if the UIDVALIDITY is the same (migrate/import_relink.h)
 *         with {source} it notices a switch between IMAP and a Maildir, unless {may_be_export} is set; {switch} forces that
 *         with {vault}, it and `import put` take the mailbox of that name in the user's vault
 *     import put {user, mailbox, uid_validity, origin, dry_run, verify, delete}, a batch (migrate/import_wire.h) as content
 *         -> {imported, present, ..., trouble: [{index, text}]}
 *         with {renamed: [mailbox]} a message also counts as imported if one of those has its record
 *     import look, the same with a batch without content
 *         -> the same, and {ids}: the ids of the stored messages in one text, with the nil UUID for each that is missing
 *     import sweep {user, mailbox, origin, source, stamp, whole, gone, switch, dry_run}, the keys of all that the folder has, or {empty}
 *         -> {removed, foreign, mailbox_deleted, gone_back}; it and `import begin` also take the counters {source_uid_next, source_modseq}
 *     import subscribe {user, mailbox}; with {delete} it unsubscribes
 *     import read {user, mailbox, size}, a key as content -> the message imported with that key; nothing if it has another size
 *     import user {user, dry_run}, password hashes (admin/account/user_record.h) as content -> {exists}: adds the user if it is missing
 *         with {epoch, is_held} the account's epoch in the backup, and whether its lockdown holds the password there
 */
#include "migrate/import.h"
#include "account/address.h"
#include "account/domain_settings.h"
#include "account/epoch.h"
#include "account/mapping/groups.h"
#include "account/mapping/holders.h"
#include "account/mapping/james_mappings.h"
#include "admin/account/name_claim.h"
#include "admin/account/user_record.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/functions.h"
#include "admin/operations/mail/import_setting.h"
#include "auth/credential/valid_after.h"
#include "auth/password/user_import.h"
#include "auth/password/user_password.h"
#include "base/local.h"
#include "mailbox/hidden.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "mailbox/tree/adopt.h"
#include "mailbox/tree/defaults.h"
#include "mailbox/tree/subscriptions.h"
#include "mailbox/tree/uses.h"
#include "migrate/import_relink.h"
#include "migrate/import_store.h"
#include "migrate/import_sweep.h"
#include "migrate/merge/digest.h"

static const struct ph_access administrator = {.is_administrator = true};

static int64_t number_or(const struct ph_operation *op, const char *key, int64_t fallback)
{
    const json_t *value = json_object_get(op->request->arguments, key);
    return json_is_integer(value) ? json_integer_value(value) : fallback;
}

static bool is_set(const struct ph_operation *op, const char *key)
{
    return json_is_true(json_object_get(op->request->arguments, key));
}

static int read_into(struct ph_operation *op, struct ph_import_into *into)
{
    int result = ph_op_user(op, &into->user);
    if (result == PH_OK) {
        result = ph_op_text(op, "mailbox", &into->mailbox);
    }
    int64_t uid_validity = number_or(op, "uid_validity", 0);
    if (result == PH_OK && (uid_validity < 0 || uid_validity > UINT32_MAX)) {
        result = ph_fail(op->err, PH_EINVALID, "UIDVALIDITY must be a 32-bit number");
    }
    if (result == PH_OK && is_set(op, "vault")) {
        into->user = ph_hidden_user(into->user, PH_HIDDEN_VAULT, &op->arena);
        uid_validity = 0;
    }
    into->uid_validity = (uint32_t)uid_validity;
    into->origin = number_or(op, "origin", 0);
    into->is_dry = is_set(op, "dry_run");
    into->wants_verify = is_set(op, "verify");
    into->takes_deletions = is_set(op, "delete");
    return result;
}

/* An export is imported to get missing messages back, and does not replace the source. */
static bool is_source(const struct ph_operation *op)
{
    return !is_set(op, "may_be_export") || is_set(op, "delete") || is_set(op, "after_export");
}

static int check_names(struct ph_operation *op, const struct ph_import_into *into, bool *out_is_recreated)
{
    struct ph_mailbox mailbox;
    struct ph_error absent = {0};
    int result = ph_mailbox_open(op->admin->mailboxes, &administrator, into->user, into->mailbox, &op->arena,
                                 &mailbox, &absent);
    if (result != PH_OK) {
        return PH_OK; /* there is none yet, or whoever makes it will be told */
    }
    const struct ph_import_link link = {op->admin->mailboxes, &mailbox, number_or(op, "source", 0),
                                        into->origin};
    if (is_set(op, "after_export") && into->uid_validity == mailbox.uid_validity) {
        return into->is_dry ? PH_OK : ph_import_relink_exported(&link, into->uid_validity, op->err);
    }
    const struct ph_import_switch how = {into->uid_validity, (uint64_t)number_or(op, "source_uid_next", 0),
                                         is_set(op, "switch"), into->is_dry};
    PH_TRY(into->takes_deletions
               ? ph_import_is_recreated(&link, into->uid_validity, out_is_recreated, op->err)
               : PH_OK);
    return link.source != 0 && into->uid_validity != 0 && is_source(op) && !*out_is_recreated
               ? ph_import_relink_switched(&link, how, op->err)
               : PH_OK;
}

struct listing {
    struct ph_operation *op;
    json_t *subscribed; /* has a member for each name */
};

static int add_subscribed(struct ph_bytes name, void *ctx)
{
    json_object_setn_new_nocheck(ctx, (const char *)name.ptr, name.len, json_true());
    return PH_OK;
}

static int send_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct listing *listing = ctx;
    struct ph_operation *op = listing->op;
    const struct ph_import_link link = {op->admin->mailboxes, mailbox, number_or(op, "source", 0), 0};
    const bool is_subscribed =
        json_object_getn(listing->subscribed, (const char *)mailbox->name.ptr, mailbox->name.len) != NULL;
    int64_t origin = 0;
    int64_t stamp = 0;
    PH_TRY(ph_import_read_notes(&link, &origin, &stamp, op->err));
    int64_t imported_as = 0;
    PH_TRY(ph_import_read_name(&link, &imported_as, op->err));
    return ph_op_item(op, json_pack("{s:o, s:I, s:I, s:b, s:b, s:I}", "mailbox", ph_op_string(mailbox->name),
                                    "origin", (json_int_t)origin, "stamp", (json_int_t)stamp, "keeps_uids",
                                    (uint32_t)origin == mailbox->uid_validity, "subscribed", is_subscribed,
                                    "imported_as", (json_int_t)imported_as));
}

static int list_mailboxes(struct ph_operation *op, struct ph_id user)
{
    struct listing listing = {op, json_object()};
    int result = ph_subscription_list(op->admin->mailboxes, &administrator, user, add_subscribed,
                                      listing.subscribed, op->err);
    if (result == PH_OK) {
        result = ph_mailbox_list(op->admin->mailboxes, &administrator, user, send_mailbox, &listing, op->err);
    }
    json_decref(listing.subscribed);
    return result;
}

struct records {
    struct ph_uuid mailbox_id;
    struct ph_buf *out;
};

static int add_record(void *ctx, struct ph_bytes key, const struct ph_imported *imported)
{
    (void)key;
    const struct records *records = ctx;
    const struct ph_import_listed one = {records->mailbox_id, imported->message_id,
                                         imported->flags == PH_IMPORTED_PROVISIONAL ? -1 : imported->origin};
    ph_buf_append(records->out, &one, sizeof one);
    return PH_OK;
}

static int send_records(const struct ph_mailbox *mailbox, void *ctx)
{
    enum { PIECE_BYTES = 65536 };
    struct ph_operation *op = ctx;
    PH_LOCAL_BUF(all, SIZE_MAX);
    PH_TRY(ph_store_imported_list(op->admin->db, &mailbox->id, add_record,
                                  &(struct records){mailbox->id, &all}, op->err));
    for (struct ph_bytes rest = ph_buf_view(&all); rest.len > 0; rest = ph_bytes_from(rest, PIECE_BYTES)) {
        PH_TRY(op->sink->octets(op->sink->ctx, ph_bytes_first(rest, PIECE_BYTES), op->err));
    }
    return PH_OK;
}

/* A message that keeps its UID has that as the key of its row, so two imports into one mailbox would overwrite each other's rows. In a
 * cluster, their operations therefore take turns, and each looks at what the others have written in any datacenter. */
static int take_turn(struct ph_operation *op, struct ph_import_into *into, struct ph_name_claim **out_claim)
{
    *out_claim = NULL;
    into->looks_everywhere = ph_db_reads_everywhere();
    if (into->uid_validity == 0 || into->is_dry || into->only_looks) {
        return PH_OK;
    }
    const struct ph_bytes address = ph_op_address(op, into->user);
    PH_TRY(ph_name_claim_take(op->admin, &address, 1, PH_CLAIM_EVERYWHERE, out_claim, op->err));
    into->looks_everywhere = into->looks_everywhere || *out_claim != NULL;
    return PH_OK;
}

static int adopt(struct ph_operation *op, struct ph_import_into *into, uint64_t uid_next,
                 struct ph_adoption *out_adoption)
{
    struct ph_name_claim *claim;
    int result = take_turn(op, into, &claim);
    if (result != PH_OK) {
        return result;
    }
    const unsigned flags = (into->is_dry ? PH_ADOPT_DRY : 0U) |
                           (is_set(op, "restores") ? PH_ADOPT_RESTORE : 0U) |
                           (is_set(op, "after_export") ? PH_ADOPT_AFTER_EXPORT : 0U);
    const bool was_everywhere = ph_db_set_everywhere(into->looks_everywhere);
    result = ph_mailbox_adopt(op->admin->mailboxes, &administrator, into->user, into->mailbox,
                              into->uid_validity, uid_next, flags, &op->arena, out_adoption, op->err);
    (void)ph_db_set_everywhere(was_everywhere);
    return ph_name_claim_release(&claim, result);
}

static struct ph_source_counters read_counters(struct ph_operation *op)
{
    return (struct ph_source_counters){(uint64_t)number_or(op, "source_uid_next", 0),
                                       (uint64_t)number_or(op, "source_modseq", 0)};
}

int ph_op_import_begin(struct ph_operation *op)
{
    struct ph_import_into into = {0};
    struct ph_adoption adoption;
    int64_t uid_next = number_or(op, "uid_next", 0);
    int result = read_into(op, &into);
    if (result == PH_OK && (uid_next < 0 || uid_next > INT64_C(1) << 32)) {
        result = ph_fail(op->err, PH_EINVALID, "a UID must be a 32-bit number");
    }
    if (result == PH_OK && is_set(op, "list_mailboxes")) {
        return list_mailboxes(op, into.user);
    }
    if (result == PH_OK && is_set(op, "list_records")) {
        return ph_mailbox_list(op->admin->mailboxes, &administrator, into.user, send_records, op, op->err);
    }
    bool is_recreated = false;
    if (result == PH_OK && into.origin != 0) {
        result = check_names(op, &into, &is_recreated);
    }
    if (result == PH_OK && is_recreated) {
        json_object_set_new(op->result, "is_recreated", json_true());
        return PH_OK;
    }
    if (result == PH_OK) {
        result = adopt(op, &into, (uint64_t)uid_next, &adoption);
    }
    const struct ph_import_link link = {op->admin->mailboxes, &adoption.mailbox, number_or(op, "source", 0),
                                        into.origin};
    if (result == PH_OK && link.source != 0 && !into.is_dry) {
        result = ph_import_note_folder(&link, is_source(op) ? into.uid_validity : 0, op->err);
        result = result == PH_OK ? ph_import_note_counters(&link, read_counters(op), op->err) : result;
    }
    if (result == PH_OK && !into.is_dry && !is_set(op, "restores")) {
        result = ph_import_note_name(&link, into.mailbox, op->err);
    }
    const unsigned use =
        ph_use_find(ph_bytes_str(json_string_value(json_object_get(op->request->arguments, "use"))));
    if (result == PH_OK && use != 0 && !into.is_dry) {
        result = ph_op_import_folder_use(op, &adoption.mailbox, use);
    }
    if (result == PH_OK) {
        const char separator = ph_mailboxes_separator(op->admin->mailboxes);
        json_object_set_new(op->result, "separator", json_stringn(&separator, 1));
        json_object_set_new(op->result, "account",
                            json_integer(ph_import_origin("account", into.user.text) >> 32));
        json_object_set_new(op->result, "exists", json_boolean(adoption.exists));
        json_object_set_new(op->result, "keeps_uids", json_boolean(adoption.keeps_uids));
        json_object_set_new(op->result, "new_uid_validity", json_integer(adoption.is_renewed));
    }
    const int64_t probed = number_or(op, "probe_origin", 0);
    if (result == PH_OK && probed != 0 && adoption.exists) {
        bool has_origin = false;
        result = ph_import_has_origin(op->admin->mailboxes, &adoption.mailbox, probed, &has_origin, op->err);
        json_object_set_new(op->result, "has_origin", json_boolean(has_origin));
    }
    if (result == PH_OK && is_set(op, "probe_default") && !adoption.exists) {
        bool is_default = false;
        result = ph_defaults_will_create(op->admin->mailboxes, into.user, into.mailbox, &is_default, op->err);
        json_object_set_new(op->result, "is_default", json_boolean(is_default));
    }
    return result;
}

struct tally {
    json_int_t imported;
    json_int_t present;
    json_int_t gone;
    json_int_t failed;
    json_int_t verified;
    json_int_t differing;
    json_int_t renumbered;
    json_int_t uidls_lost;
    json_int_t flagged;
    json_int_t renewed;
    json_t *trouble;
    struct ph_buf *ids;
};

static void note(void *ctx, unsigned index, const struct ph_import_outcome *outcome)
{
    struct tally *tally = ctx;
    const char *why = outcome->why;
    bool is_failed = outcome->fate == PH_IMPORT_FAILED;
    tally->imported += outcome->fate == PH_IMPORT_NEW;
    tally->present += outcome->fate == PH_IMPORT_PRESENT;
    tally->failed += is_failed;
    tally->gone += outcome->is_gone;
    tally->verified += outcome->is_verified;
    tally->differing += !is_failed && why != NULL;
    tally->renumbered += !is_failed && outcome->has_lost_uid;
    tally->uidls_lost += outcome->has_lost_uidl;
    tally->flagged += outcome->has_new_flags;
    tally->renewed += outcome->has_renewed_uid_validity;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(outcome->fate == PH_IMPORT_PRESENT ? &outcome->message_id : &(struct ph_uuid){0}, id);
    ph_buf_str(tally->ids, id);
    if (why == NULL && outcome->has_lost_uidl) {
        why = "another message has the same UIDL, so this one uses its message id as UIDL";
    }
    if (why != NULL) {
        json_array_append_new(tally->trouble, json_pack("{s:I, s:o}", "index", (json_int_t)index, "text",
                                                        ph_op_string(ph_bytes_str(why))));
    }
}

static int read_renamed(struct ph_operation *op, struct ph_import_into *into)
{
    const json_t *names = json_object_get(op->request->arguments, "renamed");
    struct ph_uuid *ids = ph_arena_zalloc(&op->arena, (json_array_size(names) + 1) * sizeof *ids);
    into->renamed = ids;
    for (size_t i = 0; i < json_array_size(names); i++) {
        struct ph_mailbox mailbox;
        PH_TRY(ph_mailbox_open(op->admin->mailboxes, &administrator, into->user,
                               ph_bytes_str(json_string_value(json_array_get(names, i))), &op->arena,
                               &mailbox, op->err));
        ids[into->renamed_count++] = mailbox.id;
    }
    return PH_OK;
}

static int run_batch(struct ph_operation *op, bool only_looks)
{
    struct ph_import_into into = {0};
    const struct ph_import_store store = {op->admin->mailboxes, op->admin->blobs};
    int result = read_into(op, &into);
    result = result == PH_OK ? read_renamed(op, &into) : result;
    if (result == PH_OK && op->request->content == NULL) {
        result = ph_fail(op->err, PH_EINVALID, "expected messages, found none");
    }
    into.only_looks = only_looks;
    into.by = op->request->by;
    struct ph_name_claim *claim = NULL;
    result = result == PH_OK ? take_turn(op, &into, &claim) : result;
    if (result != PH_OK) {
        return result;
    }
    PH_LOCAL_BUF(ids, SIZE_MAX);
    struct tally tally = {.trouble = json_array(), .ids = &ids};
    result = ph_name_claim_release(
        &claim, ph_import_put(&store, &into, op->request->content, &op->arena, note, &tally, op->err));
    if (result != PH_OK) {
        json_decref(tally.trouble);
        return result;
    }
    const struct {
        const char *name;
        json_int_t value;
    } numbers[] = {
        {"imported", tally.imported},       {"present", tally.present},       {"gone", tally.gone},
        {"failed", tally.failed},           {"verified", tally.verified},     {"differing", tally.differing},
        {"renumbered", tally.renumbered},   {"uidls_lost", tally.uidls_lost}, {"flagged", tally.flagged},
        {"new_uid_validity", tally.renewed}};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        json_object_set_new(op->result, numbers[i].name, json_integer(numbers[i].value));
    }
    json_object_set_new(op->result, "trouble", tally.trouble);
    if (only_looks) {
        json_object_set_new(op->result, "ids", json_string(ph_buf_cstr(&ids)));
    }
    return PH_OK;
}

int ph_op_import_put(struct ph_operation *op)
{
    return run_batch(op, false);
}

int ph_op_import_look(struct ph_operation *op)
{
    return run_batch(op, true);
}

/* Deletes what came from ORIGIN and is not among the keys that are the content. */
int ph_op_import_sweep(struct ph_operation *op)
{
    struct ph_import_into into = {0};
    struct ph_mailbox mailbox;
    int result = read_into(op, &into);
    struct ph_import_sweep sweep = {
        .link = {op->admin->mailboxes, &mailbox, number_or(op, "source", 0), into.origin},
        .by = op->request->by,
        .keys = is_set(op, "empty") ? NULL : op->request->content,
        .stamp = number_or(op, "stamp", 0),
        .counters = read_counters(op),
        .is_whole = is_set(op, "whole"),
        .is_gone = is_set(op, "gone"),
        .is_dry = into.is_dry,
        .accepts_aliases = is_set(op, "switch"),
    };
    if (result == PH_OK && sweep.keys == NULL && !is_set(op, "empty")) {
        result = ph_fail(op->err, PH_EINVALID, "expected keys, found none");
    }
    if (result == PH_OK) {
        result = ph_mailbox_open(op->admin->mailboxes, &administrator, into.user, into.mailbox, &op->arena,
                                 &mailbox, op->err);
    }
    if (result == PH_OK) {
        result = ph_import_sweep(&sweep, op->err);
    }
    json_object_set_new(op->result, "removed", json_integer((json_int_t)sweep.removed));
    json_object_set_new(op->result, "foreign", json_integer((json_int_t)sweep.foreign));
    json_object_set_new(op->result, "mailbox_deleted", json_boolean(sweep.has_deleted_mailbox));
    json_object_set_new(op->result, "gone_back", json_boolean(sweep.has_gone_back));
    return result;
}

/* Names that the user wants to see. What breaks the rules of names here is said. */
int ph_op_import_subscribe(struct ph_operation *op)
{
    struct ph_id user;
    struct ph_bytes mailbox = {0};
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_op_text(op, "mailbox", &mailbox);
    }
    return result == PH_OK ? ph_subscription_set(op->admin->mailboxes, &administrator, user, mailbox,
                                                 !is_set(op, "delete"), op->err)
                           : result;
}

/* Sends the message if it has SIZE bytes, not counting the field that a Takeout put before it. */
static int send_content(struct ph_operation *op, struct ph_message_reader *reader, uint64_t size)
{
    enum { PIECE_BYTES = 65536 };
    PH_LOCAL_BUF(piece, (size_t)4 * PIECE_BYTES);
    /* After a read error, the importer finds the message too short and downloads it. */
    for (bool is_first = true;
         ph_message_read(op->admin->mailboxes, reader, PIECE_BYTES, &piece, &(struct ph_error){0}) == PH_OK &&
         piece.len > 0;
         is_first = false) {
        const size_t skipped = is_first ? ph_content_takeout_prefix(ph_buf_view(&piece)) : 0;
        if (is_first && reader->size - skipped != size) {
            break;
        }
        PH_TRY(op->sink->octets(op->sink->ctx, ph_bytes_from(ph_buf_view(&piece), skipped), op->err));
        ph_buf_clear(&piece);
    }
    return PH_OK;
}

static int send_imported(struct ph_operation *op, const struct ph_mailbox *mailbox, const struct ph_uuid *id)
{
    struct ph_message_reader reader;
    if (ph_message_open(op->admin->mailboxes, &administrator, mailbox, id, &reader, &(struct ph_error){0}) !=
        PH_OK) {
        return PH_OK;
    }
    const int result = send_content(op, &reader, (uint64_t)number_or(op, "size", 0));
    ph_message_close(&reader);
    return result;
}

int ph_op_import_read(struct ph_operation *op)
{
    struct ph_id user;
    struct ph_bytes name;
    struct ph_mailbox mailbox;
    struct ph_imported imported;
    uint8_t key[PH_IMPORT_KEY_BYTES];
    PH_TRY(ph_op_user(op, &user));
    PH_TRY(ph_op_text(op, "mailbox", &name));
    if (op->request->content == NULL || op->request->content->size != sizeof key) {
        return ph_fail(op->err, PH_EINVALID, "expected the key of one message");
    }
    PH_TRY(ph_spool_read(op->request->content, 0, key, sizeof key, op->err));
    PH_TRY(ph_mailbox_open(op->admin->mailboxes, &administrator, user, name, &op->arena, &mailbox, op->err));
    PH_TRY(
        ph_store_imported_get(ph_mailboxes_db(op->admin->mailboxes), &mailbox.id, key, &imported, op->err));
    return send_imported(op, &mailbox, &imported.message_id);
}

/* Deletes what an interrupted removal or a late write has left under ID, because it would act again. A legal hold on the domain can make
 * that fail although nothing is left, so a refusal counts only while the user's row is there. */
static int purge_if_ended(struct ph_operation *op, struct ph_id id)
{
    const struct ph_account_job job = ph_op_account_job(op, id);
    if (!ph_account_has_ended(op->admin, id)) {
        return PH_OK;
    }
    PH_TRY(ph_mappings_retire(op->admin->accounts, id, op->err));
    /* On SQLite, a purge takes the settings only with the user's row. */
    int result =
        ph_db_traits(op->admin->db)->is_local ? ph_account_clear(&job, PH_ACCOUNT_REMOVE, NULL) : PH_OK;
    result = result == PH_OK || result == PH_EDENIED ? ph_account_purge(&job) : result;
    return result == PH_EDENIED && ph_store_user_check(op->admin->db, id, NULL) == PH_ENOTFOUND ? PH_OK
                                                                                                : result;
}

/* Gives ADDRESS the id in the argument "key", which a restored account had. An id that a user, a group or an alias has here is left to them. */
static int give_id(struct ph_operation *op, struct ph_bytes address)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_bytes key = {0};
    PH_TRY(ph_op_text_or(op, "key", PH_BYTES(""), &key));
    const struct ph_id id = ph_id_stored(key);
    if (key.len > PH_ID_MAX || ph_bytes_find(key, '\n') < key.len) {
        return ph_fail(op->err, PH_EINVALID, "key: expected the id of an account");
    }
    if (!ph_id_is_set(id) || ph_accounts_is_shared_with_james(accounts)) {
        return PH_OK;
    }
    PH_TRY(purge_if_ended(op, id));
    int found = ph_user_check(accounts, id, op->err);
    if (found == PH_ENOTFOUND && ph_user_is_current(accounts, id)) {
        found = ph_group_check(accounts, ph_op_address(op, id), op->err);
    }
    return found == PH_ENOTFOUND ? ph_id_rename(accounts, id, address, PH_NO_ID, op->err) : found;
}

/* The password of a backup logs in only if it did so there, and the account has had no lockdown since. */
static int restore_epoch(struct ph_operation *op, const struct ph_user_row *row)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_account_states *states = ph_accounts_states(accounts);
    const uint64_t epoch = (uint64_t)number_or(op, "epoch", 0);
    PH_TRY(ph_epoch_restore(states, row->id, epoch, op->err));
    if (ph_epoch_of(states, row->id) == epoch && !is_set(op, "is_held")) {
        PH_TRY(ph_user_approve_password(accounts, row, op->err));
    }
    if (!ph_valid_after_holds(accounts, row) || ph_user_is_suspended(accounts, row->id)) {
        return PH_OK;
    }
    json_array_append_new(json_object_get(op->result, "skipped"),
                          json_string("login: the account is locked down, and stays suspended"));
    return ph_user_set_suspended(accounts, row->id, true, op->err);
}

/* The settings come first, so that a suspended user never has a login and an interrupted run does not skip them. */
static int add_user(struct ph_operation *op, struct ph_bytes address, void *ctx)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_user_row *row = ctx;
    json_auto_t *older =
        json_pack("{s:O*, s:O*}", "display_name", json_object_get(op->request->arguments, "display-name"),
                  "suspended", json_object_get(op->request->arguments, "suspended"));
    const json_t *settings = json_object_get(op->request->arguments, "settings");
    json_t *skipped = json_array();
    json_object_set_new(op->result, "skipped", skipped);
    PH_TRY(ph_user_check_new(accounts, address, op->err));
    PH_TRY(ph_domain_check_free_place(accounts, address, op->err));
    PH_TRY(give_id(op, address));
    row->id = ph_op_resolve_again(op, address);
    const struct ph_account_job job = ph_op_account_job(op, row->id);
    PH_TRY(ph_account_restore_settings(&job, settings != NULL ? settings : older, skipped));
    PH_TRY(restore_epoch(op, row));
    return ph_user_add_row(accounts, row, op->err);
}

int ph_op_import_lease(struct ph_operation *op)
{
    struct ph_bytes address = {0};
    struct ph_bytes text = {0};
    struct ph_uuid holder;
    int result = ph_op_user_name(op, "user", &address);
    result = result == PH_OK ? ph_op_text(op, "holder", &text) : result;
    if (result == PH_OK && (ph_uuid_parse(text, &holder) != PH_OK || !ph_uuid_is_time(&holder))) {
        return ph_fail(op->err, PH_EINVALID, "holder: expected a TimeUUID");
    }
    return result == PH_OK ? ph_name_lease(op->admin, address, &holder, !is_set(op, "ends"), op->err)
                           : result;
}

int ph_op_import_user(struct ph_operation *op)
{
    struct ph_spool *content = op->request->content;
    if (content == NULL || content->size == 0 || content->size > PH_USER_RECORD_MAX) {
        return ph_fail(op->err, PH_EINVALID, "expected a user record of at most %d bytes",
                       PH_USER_RECORD_MAX);
    }
    const size_t len = (size_t)content->size;
    uint8_t *text = ph_arena_alloc(&op->arena, len);
    struct ph_user_row row = {0};
    struct ph_bytes name = {0};
    int result = ph_spool_read(content, 0, text, len, op->err);
    if (result == PH_OK) {
        result = ph_user_record_parse(ph_bytes_of(text, len), &op->arena, &row, op->err);
    }
    if (result == PH_OK) {
        result = ph_op_text(op, "user", &name);
    }
    if (result == PH_OK) {
        result = ph_address_canonical(name, &op->arena, &name, op->err);
    }
    if (result == PH_OK) {
        result = ph_op_find_user(op, name, &row.id);
    }
    json_object_set_new(op->result, "exists", json_boolean(result == PH_OK));
    if (result != PH_ENOTFOUND) {
        return result;
    }
    *op->err = (struct ph_error){0};
    return is_set(op, "dry_run") ? PH_OK : ph_op_adding(op, name, false, add_user, &row);
}
