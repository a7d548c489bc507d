/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/transfer/import_compare.h"

#include <inttypes.h>

#include <openssl/evp.h>

#include "app/cli/output/output.h"
#include "app/command/terminal.h"
#include "base/date_split.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/plural.h"
#include "mailbox/name.h"
#include "mailbox/tree/defaults.h"
#include "mailbox/tree/uses.h"
#include "migrate/compare.h"

/* A folder of the source. Several files of a Takeout can add to the same one. */
struct folder {
    bool is_read;
    bool is_incomplete;
    bool is_from_gmail;
    uint32_t uid_validity;
    unsigned use;
    struct ph_compare_side side;
};

struct run {
    struct ph_cli_comparison *comparison;
    struct ph_source *source;
    const struct ph_folder_names *names;
    const char *parent;
    struct ph_import_counts *counts;
    struct folder *folders; /* one for each of NAMES */
    json_t *mailboxes;      /* the items of "export mailboxes", by name */
    json_t *read;           /* as keys: the mailboxes of the folders that were read */
    json_t *ignored;        /* as keys: the mailboxes that are not compared */
    struct ph_arena arena;
    const char *mailbox; /* the current one */
    struct ph_compare_side here;
    EVP_MD_CTX *digest;               /* of the last message in HERE */
    struct ph_content_hasher takeout; /* likewise */
    bool is_hashing;
    bool expects_takeout; /* the current folder has mail from Gmail */
};

/* ---- Reports ---- */

/* Adds ENTRY, which it releases, to the result's array LIST, or prints it with LABEL. MAILBOX may be NULL. */
static void emit(const struct ph_cli_comparison *comparison, const char *list, const char *label,
                 const char *mailbox, json_t *entry, const char *text)
{
    PH_LOCAL_BUF(shown, SIZE_MAX);
    json_auto_t *owned = entry;
    if (mailbox != NULL) {
        ph_mailbox_name_format(ph_bytes_str(mailbox), comparison->store->separator, &shown);
        json_object_set_new(owned, "mailbox", ph_cli_text(ph_buf_cstr(&shown)));
    }
    if (comparison->result != NULL) {
        json_object_set_new(owned, "text", ph_cli_text(text));
        json_array_append(json_object_get(comparison->result, list), owned);
        return;
    }
    if (comparison->progress != NULL) {
        ph_progress_clear(comparison->progress);
    }
    ph_terminal_printf(stdout, "%s%s%s: %s%s%s\n", comparison->store->user, mailbox == NULL ? "" : " ",
                       ph_buf_cstr(&shown), label, text[0] == '\0' ? "" : ": ", text);
}

void ph_cli_compare_note(void *ctx, const char *kind, const char *mailbox, const char *text)
{
    char label[64];
    (void)snprintf(label, sizeof label, "note on %s", kind);
    emit(ctx, "notes", label, mailbox, json_pack("{s:s}", "kind", kind), text);
}

/* Reports a difference, such as a "missing" "folder". It releases DETAILS, which may be NULL. */
static void report(struct ph_cli_comparison *comparison, const char *state, const char *kind,
                   const char *mailbox, json_t *details, const char *text)
{
    char label[64];
    json_t *entry = json_pack("{s:s, s:s}", "state", state, "kind", kind);
    (void)json_object_update_new(entry, details);
    (void)snprintf(label, sizeof label, "%s %s", state, kind);
    comparison->differences++;
    emit(comparison, "differences", label, mailbox, entry, text);
}

static void put_value(struct ph_buf *out, unsigned field, const struct ph_compare_message *message)
{
    static const char *const flags[] = {"\\Answered", "\\Deleted", "\\Draft", "\\Flagged", NULL, "\\Seen"};
    const size_t start = out->len;
    if (field == PH_COMPARE_UID || field == PH_COMPARE_SIZE) {
        ph_buf_printf(out, "%" PRIu64, field == PH_COMPARE_UID ? message->uid : message->octets);
    } else if (field == PH_COMPARE_DATE) {
        struct tm date;
        (void)ph_date_split(message->date_s * 1000, &date);
        ph_buf_printf(out, "%04d-%02d-%02dT%02d:%02d:%02dZ", date.tm_year + 1900, date.tm_mon + 1,
                      date.tm_mday, date.tm_hour, date.tm_min, date.tm_sec);
    } else if (field != PH_COMPARE_FLAGS) {
        ph_buf_bytes(out, field == PH_COMPARE_UIDL ? message->kept.uidl : message->kept.keywords);
    }
    for (unsigned i = 0; field == PH_COMPARE_FLAGS && i < sizeof flags / sizeof flags[0]; i++) {
        if (flags[i] != NULL && (message->kept.flags >> i & 1) != 0) {
            ph_buf_printf(out, "%s%s", out->len > start ? " " : "", flags[i]);
        }
    }
    ph_buf_str(out, out->len == start ? "none" : "");
}

/* Reports how THERE and HERE differ, if they do. One of them may be NULL; the other is then in the state UNPAIRED. */
static void report_message(const struct run *run, const char *unpaired,
                           const struct ph_compare_message *there, const struct ph_compare_message *here)
{
    static const char *const names[] = {"uid", "flags", "keywords", "date", "size", "content", "uidl"};
    const bool is_unreadable = here != NULL && here->error != NULL;
    const unsigned fields =
        there == NULL || here == NULL || is_unreadable ? 0 : ph_compare_fields(there, here);
    const char *state = is_unreadable ? "unreadable" : there == NULL || here == NULL ? unpaired : "different";
    if (fields == 0 && strcmp(state, "different") == 0) {
        return;
    }
    PH_LOCAL_BUF(text, SIZE_MAX);
    json_t *details = fields == 0 ? json_object() : json_pack("{s:[]}", "fields");
    if (there != NULL) {
        json_object_set_new(details, "source", ph_cli_text(there->where));
        ph_buf_printf(&text, "%s at the source%s", there->where, here == NULL ? "" : ", ");
    }
    if (here != NULL) {
        json_object_set_new(details, "uid", json_integer((json_int_t)here->uid));
        ph_buf_printf(&text, "UID %" PRIu64 " here%s%s", here->uid, is_unreadable ? "; " : "",
                      is_unreadable ? here->error : "");
    }
    for (unsigned i = 0; fields >> i != 0; i++) {
        if ((fields >> i & 1) == 0) {
            continue;
        }
        json_array_append_new(json_object_get(details, "fields"), json_string(names[i]));
        ph_buf_printf(&text, "; %s", names[i]);
        if (1U << i != PH_COMPARE_CONTENT) {
            ph_buf_byte(&text, ' ');
            put_value(&text, 1U << i, there);
            ph_buf_str(&text, ", here ");
            put_value(&text, 1U << i, here);
        }
    }
    report(run->comparison, state, "message", run->mailbox, details, ph_buf_cstr(&text));
}

/* ---- Reading a folder ---- */

static void add(struct run *run, struct ph_compare_side *side, struct ph_compare_message message)
{
    message.kept.keywords = ph_arena_bytes(&run->arena, message.kept.keywords);
    message.kept.uidl = ph_arena_bytes(&run->arena, message.kept.uidl);
    ph_array_push(&side->messages, message);
}

/* Completes the digests of the last stored message, and starts new ones. */
static void next_digest(struct run *run)
{
    struct ph_compare_message *last =
        run->is_hashing ? &run->here.messages.items[run->here.messages.count - 1] : NULL;
    if ((last != NULL && run->comparison->store->wants_verify &&
         EVP_DigestFinal_ex(run->digest, last->digest, NULL) != 1) ||
        run->digest == NULL || EVP_DigestInit_ex(run->digest, EVP_sha256(), NULL) != 1) {
        ph_out_of_memory();
    }
    if (last != NULL && run->expects_takeout) {
        last->takeout = ph_content_hasher_end(&run->takeout);
    }
    run->is_hashing = false;
}

static int take_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    struct run *run = ctx;
    if (run->is_hashing && run->expects_takeout) {
        ph_content_hasher_write(&run->takeout, octets);
    }
    return EVP_DigestUpdate(run->digest, octets.ptr, octets.len) == 1
               ? PH_OK
               : ph_fail(err, PH_EBUG, "SHA-256 failed");
}

static int take_message(void *ctx, json_t *item, struct ph_error *err)
{
    struct run *run = ctx;
    const bool was_hashing = run->is_hashing;
    next_digest(run);
    if (json_object_get(item, "is_taken_back") != NULL) {
        run->here.messages.count -= was_hashing ? 1 : 0;
    } else if (json_object_get(item, "error") != NULL) {
        add(run, &run->here,
            (struct ph_compare_message){.uid = (uint64_t)ph_json_number(item, "uid"),
                                        .error = ph_arena_strdup(&run->arena, ph_json_bytes(item, "error"))});
    } else {
        struct ph_export_message message;
        PH_TRY(ph_account_export_message(item, &message, err));
        add(run, &run->here,
            (struct ph_compare_message){.uid = message.uid,
                                        .octets = message.octets,
                                        .date_s = ph_date_seconds(message.internal_date_ms),
                                        .kept = message.kept,
                                        .has_own_uidl =
                                            ph_bytes_eq(message.kept.uidl, ph_json_bytes(item, "id"))});
        run->is_hashing = run->comparison->store->wants_verify || run->expects_takeout;
        if (run->expects_takeout) {
            ph_content_hasher_begin(&run->takeout);
        }
    }
    return PH_OK;
}

static int read_stored(struct run *run, struct ph_error *err)
{
    const struct ph_account_import *store = run->comparison->store;
    const struct ph_admin_sink sink = {.ctx = run, .item = take_message, .octets = take_octets};
    json_int_t after = 0;
    for (bool has_more = true; has_more;) {
        json_auto_t *answer = NULL;
        json_t *arguments = json_pack("{s:s, s:s, s:I, s:b}", "user", store->user, "mailbox", run->mailbox,
                                      "after", after, "heads", !store->wants_verify && !run->expects_takeout);
        PH_TRY(store->ask(store->ask_ctx, "export messages", arguments, NULL, &sink, &answer, err));
        has_more = json_is_true(json_object_get(answer, "more"));
        after = ph_json_number(answer, "last");
    }
    next_digest(run);
    return PH_OK;
}

static int add_source(struct run *run, struct folder *folder, const struct ph_source_message *message,
                      struct ph_error *err)
{
    struct ph_compare_message one = {.where = ph_arena_strdup(&run->arena, ph_bytes_str(message->where)),
                                     .uid = message->uid,
                                     .octets =
                                         message->content == NULL ? message->octets : message->content->size,
                                     .date_s = ph_date_seconds(message->internal_date_ms),
                                     .kept = message->kept,
                                     .lacks_content = message->is_from_gmail && message->content == NULL};
    if (message->is_from_gmail && message->content != NULL) {
        PH_TRY(ph_content_hash_spool(message->content, 0, message->content->size, &one.takeout, err));
    }
    folder->is_from_gmail |= message->is_from_gmail;
    memcpy(one.key, message->key, sizeof one.key);
    memcpy(one.digest, message->digest, run->comparison->store->wants_verify ? sizeof one.digest : 0);
    add(run, &folder->side, one);
    run->counts->found++;
    run->counts->octets += one.octets;
    ph_progress_update(run->comparison->progress, run->counts->found, run->counts->octets);
    return PH_OK;
}

/* Reads the source's current folder. From a server, it downloads messages only with --verify or if the listing is not enough. */
static int read_folder(struct run *run, const struct ph_source_folder *current, struct ph_error *err)
{
    enum { FETCH_MESSAGES = 512 };
    const struct ph_folder_name *name = ph_folder_names_get(run->names, current->path);
    struct folder *folder = &run->folders[name - run->names->list];
    const size_t before = folder->side.messages.count;
    struct ph_source_message message;
    int more = 0;
    size_t listed = 0;
    do {
        for (listed = 0; ph_source_is_listed(run->source) && listed < FETCH_MESSAGES &&
                         (more = ph_source_next_listed(run->source, &message, err)) == 1;
             listed++) {
            if (run->comparison->store->wants_verify || message.needs_download) {
                ph_source_want(run->source, listed);
            } else {
                PH_TRY(add_source(run, folder, &message, err));
            }
        }
        while (more >= 0 && (more = ph_source_next_message(run->source, &message, err)) == 1) {
            PH_TRY(add_source(run, folder, &message, err));
        }
    } while (more == 0 && listed > 0);
    folder->is_read = true;
    folder->is_incomplete |= folder->side.messages.count - before < current->messages;
    folder->uid_validity = current->uid_validity;
    folder->use = ph_use_find(current->use);
    json_object_set_new_nocheck(run->read, name->mailbox, json_true());
    return more;
}

/* ---- Comparing ---- */

static void compare_use(struct run *run, unsigned wanted, const json_t *stored)
{
    const unsigned uses = (unsigned)ph_json_number(stored, "uses");
    if (wanted == 0 || (uses & wanted) != 0 || run->parent != NULL) {
        return;
    }
    bool is_carried = ph_uses_are_possible(wanted) && strcmp(run->mailbox, "INBOX") != 0;
    for (size_t i = 0; is_carried && i < run->names->count; i++) {
        is_carried =
            run->folders[i].use != wanted ||
            ((unsigned)ph_json_number(json_object_get(run->mailboxes, run->names->list[i].mailbox), "uses") &
             wanted) == 0;
    }
    const char *text = ph_arena_printf(&run->arena, "\\%s%s", ph_use_name(wanted),
                                       is_carried ? "" : " is not imported for this folder");
    if (is_carried) {
        report(run->comparison, "missing", "special use", run->mailbox, NULL, text);
    } else {
        ph_cli_compare_note(run->comparison, "special use", run->mailbox, text);
    }
}

/* Notes what the source's listing cannot show about paired messages, and excludes the UIDLs among that from the comparison. */
static void note_unknown(struct run *run, struct folder *folder)
{
    size_t uidls = 0;
    size_t copies = 0;
    for (size_t i = 0; ph_source_is_listed(run->source) && i < folder->side.messages.count; i++) {
        struct ph_compare_message *there = &folder->side.messages.items[i];
        const struct ph_compare_message *here = there->partner;
        if (here != NULL && here->has_own_uidl && here->uid == there->uid && there->kept.uidl.len > 0) {
            there->kept.uidl = PH_BYTES("");
            uidls++;
        }
        copies += here != NULL && there->lacks_content && ph_compare_is_copy(there, here) ? 1 : 0;
    }
    if (uidls > 0) {
        ph_cli_compare_note(
            run->comparison, "uidls", run->mailbox,
            ph_arena_printf(
                &run->arena,
                "not compared for %s whose UIDL Posthouse assigned, because IMAP does not show UIDLs",
                PH_PLURAL(uidls, "message")));
    }
    if (copies > 0) {
        ph_cli_compare_note(
            run->comparison, "takeout", run->mailbox,
            ph_arena_printf(&run->arena,
                            "%s from a Takeout matched only by date and similar size; add --verify",
                            PH_PLURAL(copies, "message")));
    }
}

static bool has_takeout(const struct ph_compare_side *side)
{
    for (size_t i = 0; i < side->messages.count; i++) {
        if (side->messages.items[i].takeout.is_takeout) {
            return true;
        }
    }
    return false;
}

/* Compares FOLDER, which may be empty, with the mailbox NAME, which need not exist. */
static int compare_folder(struct run *run, struct folder *folder, const char *name, struct ph_error *err)
{
    const json_t *stored = json_object_get(run->mailboxes, name);
    const uint32_t uid_validity = (uint32_t)ph_json_number(stored, "uid_validity");
    run->mailbox = name;
    run->expects_takeout = folder->is_from_gmail;
    run->here.messages.count = 0;
    if (stored == NULL) {
        report(run->comparison, "missing", "folder", name, NULL, "");
    } else {
        PH_TRY(read_stored(run, err));
        compare_use(run, folder->use, stored);
    }
    const bool has_uids = json_is_true(json_object_get(stored, "has_uids"));
    const bool has_other_uids = has_uids && folder->uid_validity != 0 && folder->uid_validity != uid_validity;
    if (stored != NULL && folder->uid_validity != 0 && !has_uids) {
        ph_cli_compare_note(run->comparison, "uids", name, "not compared, because this store has no UIDs");
    } else if (has_other_uids && has_takeout(&run->here)) {
        ph_cli_compare_note(run->comparison, "uids", name, "not compared, because a Takeout has no UIDs");
    } else if (has_other_uids) {
        report(run->comparison, "different", "folder", name, json_pack("{s:[s]}", "fields", "uid_validity"),
               ph_arena_printf(&run->arena, "UIDVALIDITY %" PRIu32 ", here %" PRIu32, folder->uid_validity,
                               uid_validity));
    }
    if (run->here.messages.count < (uint64_t)ph_json_number(stored, "messages")) {
        report(run->comparison, "unreadable", "folder", name, NULL,
               "some of the messages that it lists here could not be read");
    }
    if (folder->is_incomplete) {
        report(run->comparison, "unreadable", "folder", name, NULL,
               "some of the messages that the source counts could not be read");
    }
    ph_compare_pair(&folder->side, &run->here, has_uids && folder->uid_validity == uid_validity);
    note_unknown(run, folder);
    for (size_t i = 0; i < folder->side.messages.count; i++) {
        report_message(run, "missing", &folder->side.messages.items[i],
                       folder->side.messages.items[i].partner);
    }
    for (size_t i = 0; i < run->here.messages.count; i++) {
        if (run->here.messages.items[i].partner == NULL) {
            report_message(run, folder->is_incomplete ? "unchecked" : "extra", NULL,
                           &run->here.messages.items[i]);
        }
    }
    return PH_OK;
}

static bool is_below(const char *name, const char *parent)
{
    const size_t len = strlen(parent);
    return strncmp(name, parent, len) == 0 && name[len] == PH_MAILBOX_DELIMITER;
}

/* Tests whether the mailbox NAME is in the part of the account that is compared. */
static bool is_compared(const struct run *run, const char *name)
{
    const bool is_root = run->parent != NULL && strcmp(name, run->parent) == 0;
    if (json_object_get(run->ignored, name) != NULL ||
        (run->parent != NULL && !is_root && !is_below(name, run->parent))) {
        return false;
    }
    const char *at_source = is_root ? "INBOX" : name + (run->parent == NULL ? 0 : strlen(run->parent) + 1);
    return !ph_source_excludes(run->source, ph_bytes_str(at_source));
}

/* Tests whether an import creates the mailbox NAME although it is no folder of the source. */
static bool is_implied(const struct run *run, const char *name)
{
    for (size_t i = 0; i < run->names->count; i++) {
        if (is_below(run->names->list[i].mailbox, name)) {
            return true;
        }
    }
    return strcmp(name, "INBOX") == 0;
}

static bool is_default(struct run *run, const char *name)
{
    const struct ph_cli_comparison *comparison = run->comparison;
    struct ph_default_mailbox one;
    bool is_found = false;
    for (size_t i = 0; !is_found && i < comparison->default_count; i++) {
        is_found = ph_default_mailbox_parse(ph_bytes_str(comparison->defaults[i]),
                                            comparison->store->separator, &run->arena, &one, NULL) == PH_OK &&
                   ph_bytes_eq(one.name, ph_bytes_str(name));
    }
    return is_found;
}

/* Reports the mailboxes for which the source has no folder. */
static int find_extra_mailboxes(struct run *run, struct ph_error *err)
{
    const char *name = NULL;
    json_t *stored = NULL;
    json_object_foreach(run->mailboxes, name, stored)
    {
        const bool is_empty = ph_json_number(stored, "messages") == 0;
        if (json_object_get(run->read, name) != NULL || !is_compared(run, name) ||
            (is_empty && is_implied(run, name))) {
            continue;
        }
        if (is_empty && is_default(run, name)) {
            ph_cli_compare_note(run->comparison, "default mailbox", name,
                                "it is empty, and not at the source");
            json_object_set_new_nocheck(run->ignored, name, json_true());
            continue;
        }
        report(run->comparison, "extra", "folder", name, NULL, "");
        PH_TRY(compare_folder(run, &(struct folder){0}, name, err));
    }
    return PH_OK;
}

/* Tests whether NAME is no mailbox here, or only an empty parent. --delete does not unsubscribe from such a name. */
static bool is_unused(const struct run *run, const char *name)
{
    const json_t *stored = json_object_get(run->mailboxes, name);
    return stored == NULL || (ph_json_number(stored, "messages") == 0 && is_implied(run, name));
}

/* SUBSCRIBED has the stored names as keys. */
static int compare_subscriptions(const struct run *run, json_t *subscribed, struct ph_error *err)
{
    if (!ph_source_has_subscriptions(run->source)) {
        ph_cli_compare_note(run->comparison, "subscriptions", NULL,
                            "not compared, because the source lists none");
        return PH_OK;
    }
    json_auto_t *wanted = json_object();
    struct ph_bytes next;
    int more = 0;
    while ((more = ph_source_next_subscription(run->source, &next, err)) == 1) {
        PH_LOCAL_HEAP char *key = ph_folder_key(run->parent, next);
        size_t count = 0;
        const struct ph_folder_name *folders = ph_folder_names_with_key(run->names, key, &count);
        for (size_t i = 0; i == 0 || i < count; i++) {
            json_object_set_new_nocheck(wanted, count == 0 ? key : folders[i].mailbox, json_true());
        }
    }
    json_t *sides[] = {wanted, subscribed};
    for (unsigned i = 0; more == 0 && i < 2; i++) {
        const char *name = NULL;
        json_t *value = NULL;
        json_object_foreach(sides[i], name, value)
        {
            if (json_object_get(sides[1 - i], name) != NULL || !is_compared(run, name)) {
                continue;
            }
            if (i == 1 && json_object_get(run->read, name) == NULL && is_unused(run, name)) {
                ph_cli_compare_note(run->comparison, "subscription", name,
                                    "only Posthouse has it, and it names no folder");
            } else {
                report(run->comparison, i == 0 ? "missing" : "extra", "subscription", name, NULL, "");
            }
        }
    }
    return more;
}

static int take_mailbox(void *ctx, json_t *item, struct ph_error *err)
{
    return json_object_set(ctx, json_string_value(json_object_get(item, "name")), item) == 0
               ? PH_OK
               : ph_fail(err, PH_EBUG, "the server listed a mailbox without a name");
}

static int compare_account(struct run *run, struct ph_error *err)
{
    struct ph_account_import *store = run->comparison->store;
    const struct ph_folder_probe probe = {ph_account_import_target(store).probe, store};
    const struct ph_admin_sink sink = {.ctx = run->mailboxes, .item = take_mailbox};
    struct ph_source_folder folder;
    int more = 0;
    PH_TRY(ph_folder_names_assign(ph_source_folder_names(run->source), run->parent, &probe, err));
    while ((more = ph_source_next_folder(run->source, &folder, err)) == 1) {
        PH_TRY(read_folder(run, &folder, err));
    }
    PH_TRY(more);
    /* This precedes the reading of the store, so that the source does not close an idle connection. */
    PH_TRY(ph_source_report_uncopied(run->source, false,
                                     &(struct ph_source_notes){ph_cli_compare_note, run->comparison}, err));
    json_auto_t *answer = NULL;
    PH_TRY(store->ask(store->ask_ctx, "export mailboxes",
                      json_pack("{s:s, s:b}", "user", store->user, "settings", 1), NULL, &sink, &answer,
                      err));
    for (size_t i = 0; i < run->names->count; i++) {
        const struct ph_folder_name *name = &run->names->list[i];
        if (run->folders[i].is_read) {
            PH_TRY(compare_folder(run, &run->folders[i], name->mailbox, err));
        } else if (name->is_excluded || ph_source_has_left_out(run->source)) {
            json_object_set_new_nocheck(run->ignored, name->mailbox, json_true());
        }
    }
    PH_TRY(find_extra_mailboxes(run, err));
    return compare_subscriptions(run, json_object_get(answer, "subscriptions"), err);
}

int ph_cli_compare(struct ph_cli_comparison *comparison, struct ph_source *source, const char *parent,
                   struct ph_import_counts *counts, struct ph_error *err)
{
    const struct ph_folder_names *names = ph_source_folder_names(source);
    PH_LOCAL_HEAP char *root = parent == NULL ? NULL : ph_folder_key(parent, PH_BYTES("INBOX"));
    PH_LOCAL_HEAP struct folder *folders = ph_zalloc((names->count + 1) * sizeof *folders);
    json_auto_t *mailboxes = json_object();
    json_auto_t *read = json_object();
    json_auto_t *ignored = json_object();
    struct run run = {comparison, source,    names, root,    counts,
                      folders,    mailboxes, read,  ignored, .digest = EVP_MD_CTX_new()};
    ph_arena_init(&run.arena, 0);
    const int result = compare_account(&run, err);
    for (size_t i = 0; i < names->count; i++) {
        ph_array_fini(&folders[i].side.messages);
    }
    next_digest(&run); /* releases the hasher after an error */
    EVP_MD_CTX_free(run.digest);
    ph_arena_fini(&run.arena);
    ph_array_fini(&run.here.messages);
    return result;
}

struct ph_cli_comparison ph_cli_compare_begin(struct ph_account_import *store, json_t *result,
                                              bool is_comparing)
{
    (void)json_object_update_new(result, is_comparing
                                             ? json_pack("{s:b, s:b, s:[], s:[]}", "equal", 0, "verified",
                                                         store->wants_verify, "differences", "notes")
                                             : json_pack("{s:[]}", "notes"));
    return (struct ph_cli_comparison){.store = store, .result = result};
}

void ph_cli_compare_end(struct ph_cli_comparison *comparison, const json_t *scripts, size_t problems,
                        uint64_t messages)
{
    if (json_is_null(scripts)) {
        ph_cli_compare_note(comparison, "scripts", NULL, "not compared; add --sieve-port 4190");
    }
    for (size_t i = 0; i < json_array_size(scripts); i++) {
        const json_t *script = json_array_get(scripts, i);
        const struct ph_bytes state = ph_json_bytes(script, "state");
        const bool is_present = ph_bytes_eq(state, PH_BYTES("present"));
        const bool is_off_here = is_present && json_is_true(json_object_get(script, "active_at_source")) &&
                                 !json_is_true(json_object_get(script, "active"));
        char text[600];
        (void)snprintf(text, sizeof text, "%.500s%s", json_string_value(json_object_get(script, "name")),
                       is_off_here                                   ? ", active only at the source"
                       : ph_bytes_eq(state, PH_BYTES("deactivated")) ? ", active only here"
                                                                     : "");
        if (!is_present || is_off_here) {
            report(comparison, ph_bytes_eq(state, PH_BYTES("imported")) ? "missing" : "different", "script",
                   NULL, NULL, text);
        }
    }
    const bool is_equal = comparison->differences == 0 && problems == 0;
    if (comparison->result != NULL) {
        json_object_set_new(comparison->result, "equal", json_boolean(is_equal));
        return;
    }
    ph_terminal_printf(
        stdout,
        "%s: %s; messages: %" PRIu64 " (content compared by %s), differences: %" PRIu64 ", problems: %zu\n",
        comparison->store->user,
        is_equal                      ? "equal"
        : comparison->differences > 0 ? "DIFFERENT"
                                      : "INCOMPLETE",
        messages, comparison->store->wants_verify ? "SHA-256" : "size", comparison->differences, problems);
}
