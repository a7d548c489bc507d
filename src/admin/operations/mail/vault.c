/* SPDX-License-Identifier: Apache-2.0 */
/* Messages that users deleted, for as long as the vault keeps them. */
#include "mailbox/message/vault.h"
#include "account/deputies.h"
#include "admin/account/lifetimes.h"
#include "admin/core/time_range.h"
#include "admin/operations/functions.h"
#include "admin/operations/mail/search_match.h"
#include "base/local.h"
#include "db/evidence.h"
#include "db/trusted_date.h"
#include "mailbox/separator.h"
#include "migrate/merge/removed.h"
#include "migrate/merge/returned.h"
#include "mime/address.h"
#include "mime/header.h"

enum { IDS_MAX = 4096, DAYS_MAX = 36500 };
static const int64_t DAY_MS = INT64_C(24) * 60 * 60 * 1000;

struct search {
    struct ph_operation *op;
    struct ph_bytes text;
    struct ph_bytes mailbox;    /* that a message was deleted from */
    struct ph_time_range range; /* of its deletion */
    /* Instead of those, if there are any. */
    struct ph_uuid *ids;
    struct ph_bytes *origins; /* the mailbox of each; NULL: any */
    size_t id_count;
    const struct ph_returned *returned;
};

static bool has_argument(const struct ph_operation *op, const char *key)
{
    return json_object_get(op->request->arguments, key) != NULL;
}

/* An empty value is an error, so that an unset shell variable does not widen the selection. */
static int read_selection(struct ph_operation *op, struct search *search)
{
    static const char *const keys[] = {"since", "until", "mailbox"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (has_argument(op, keys[i]) &&
            json_string_length(json_object_get(op->request->arguments, keys[i])) == 0) {
            return ph_fail(op->err, PH_EINVALID, "%s: expected a value, found an empty text", keys[i]);
        }
    }
    int result = ph_search_read_mailbox(op, &search->mailbox);
    result = result == PH_OK ? ph_op_time_range(op, &search->range) : result;
    return result == PH_OK && search->range.since_us >= search->range.until_us
               ? ph_fail(op->err, PH_EINVALID, "since: expected a time before that of until")
               : result;
}

static bool is_selected(const struct ph_vault_item *item, const void *ctx)
{
    const struct search *search = ctx;
    for (size_t i = 0; i < search->id_count; i++) {
        if (ph_uuid_eq(&search->ids[i], &item->id) &&
            (search->origins == NULL || ph_bytes_eq(search->origins[i], item->mailbox))) {
            return true;
        }
    }
    const uint64_t deleted_us = item->deleted_ms > 0 ? (uint64_t)item->deleted_ms * 1000 : 0;
    return search->ids == NULL && deleted_us >= search->range.since_us &&
           deleted_us < search->range.until_us && ph_search_is_in_mailbox(search->mailbox, item->mailbox);
}

static bool has_text(struct ph_bytes where, struct ph_bytes text)
{
    for (size_t at = 0; at + text.len <= where.len; at++) {
        if (ph_bytes_ieq(ph_bytes_of(where.ptr + at, text.len), text)) {
            return true;
        }
    }
    return false;
}

/* The addresses in the fields of this name, for those who do not want names. */
static void add_addresses(struct ph_bytes fields, struct ph_bytes name, json_t *list)
{
    struct ph_arena arena;
    struct ph_header_field field;
    ph_arena_init(&arena, 0);
    while (ph_header_next(&fields, &field)) {
        struct ph_mime_address_reader reader = ph_mime_addresses(field.value);
        struct ph_mime_address address;
        while (ph_header_is(&field, name) && ph_mime_address_next(&reader, &arena, &address)) {
            if (address.kind == PH_MIME_ADDRESS_MAILBOX && address.host.len > 0) {
                const char *text = ph_arena_printf(&arena, "%.*s@%.*s", (int)address.mailbox.len,
                                                   (const char *)address.mailbox.ptr, (int)address.host.len,
                                                   (const char *)address.host.ptr);
                json_array_append_new(list, ph_op_string(ph_bytes_str(text)));
            }
        }
    }
    ph_arena_fini(&arena);
}

static json_t *recipients_of(const struct ph_vault_item *item)
{
    json_t *list = json_array();
    add_addresses(item->fields, PH_BYTES("To"), list);
    add_addresses(item->fields, PH_BYTES("Cc"), list);
    add_addresses(item->fields, PH_BYTES("Bcc"), list);
    return list;
}

/* The first address of From; null where there is none. */
static json_t *sender_of(const struct ph_vault_item *item)
{
    json_t *list = json_array();
    add_addresses(item->fields, PH_BYTES("From"), list);
    json_t *sender = json_array_size(list) == 0 ? json_null() : json_incref(json_array_get(list, 0));
    json_decref(list);
    return sender;
}

static int each_item(const struct ph_vault_item *item, void *ctx)
{
    const struct search *search = ctx;
    char id[PH_UUID_TEXT_LEN + 1];
    if (!is_selected(item, search) ||
        (!has_text(item->from, search->text) && !has_text(item->subject, search->text))) {
        return PH_OK;
    }
    ph_uuid_format(&item->id, id);
    return ph_op_item(search->op,
                      json_pack("{s:s, s:o, s:o, s:o, s:I, s:o, s:o, s:o, s:o}", "id", id, "deleted",
                                ph_op_date(item->deleted_ms), "delivered", ph_op_date(item->internal_date_ms),
                                "mailbox", ph_op_mailbox_string(search->op, item->mailbox), "bytes",
                                (json_int_t)item->size, "from", ph_op_string(item->from), "sender",
                                sender_of(item), "recipients", recipients_of(item), "subject",
                                ph_op_string(item->subject)));
}

int ph_op_deleted_list(struct ph_operation *op)
{
    struct ph_id user;
    struct search search = {.op = op};
    int result = ph_op_user(op, &user);
    if (result == PH_OK) {
        result = ph_op_text_or(op, "text", PH_BYTES(""), &search.text);
    }
    result = result == PH_OK ? read_selection(op, &search) : result;
    return result == PH_OK ? ph_vault_list(op->admin->mailboxes, user, each_item, &search, op->err) : result;
}

/* One message may have been deleted from several mailboxes: "origins" names one for each id. *OUT_NAMES stays where it is not given. */
static int take_origins(struct ph_operation *op, size_t count, struct ph_bytes **out_names)
{
    const json_t *list = json_object_get(op->request->arguments, "origins");
    if (list == NULL) {
        return PH_OK;
    }
    *out_names = ph_arena_alloc(&op->arena, count * sizeof **out_names);
    for (size_t i = 0; i < count; i++) {
        const char *name = json_string_value(json_array_get(list, i));
        if (name == NULL || json_array_size(list) != count) {
            return ph_fail(op->err, PH_EINVALID, "\"origins\" must have one mailbox name for each id");
        }
        (*out_names)[i] = ph_mailbox_name_stored(ph_bytes_str(name),
                                                 ph_mailboxes_separator(op->admin->mailboxes), &op->arena);
    }
    return PH_OK;
}

static bool is_missing(const struct ph_vault_item *item, const void *ctx)
{
    const struct search *search = ctx;
    return is_selected(item, search) && !ph_returned_has(search->returned, item);
}

static int restore(struct ph_operation *op, struct ph_id user, struct search *search, struct ph_bytes to)
{
    struct ph_mailboxes *mailboxes = op->admin->mailboxes;
    const size_t count = search->id_count;
    size_t restored = 0;
    PH_LOCAL(ph_returned_fini) struct ph_returned returned = {0};
    search->returned = &returned;
    PH_TRY(ph_returned_find(mailboxes, user, is_selected, search, &returned, op->err));
    size_t present = returned.count;
    for (size_t i = 0; i < count; i++) {
        present += ph_returned_has_left(&returned, &search->ids[i]) ? 1 : 0;
    }
    const int result = ph_vault_restore(mailboxes, op->request->by, user, is_missing, search, count > 0, to,
                                        &restored, op->err);
    json_object_set_new(op->result, "restored", json_integer((json_int_t)restored));
    PH_TRY(result);
    ph_op_arrived(op,
                  &(struct ph_op_progress){.done = restored,
                                           .of = count > 0 ? count : restored,
                                           .figures = json_pack("{s:I}", "restored", (json_int_t)restored)});
    if (present > 0) {
        json_object_set_new(op->result, "present", json_integer((json_int_t)present));
        ph_op_warn(op, ph_arena_printf(&op->arena,
                                       "skipped %zu message%s that a restore or an import has brought back",
                                       present, present == 1 ? "" : "s"));
    }
    if (restored + present < count) {
        return ph_fail(op->err, PH_ENOTFOUND, "%zu of %zu messages are no longer in the vault",
                       count - restored - present, count);
    }
    if (restored + present == 0 && returned.newest_us <= search->range.since_us) {
        return ph_fail(op->err, PH_ENOTFOUND, "no deleted message matches");
    }
    if (restored + present == 0) {
        ph_op_warn(
            op,
            "no deleted message matches: mail that a restore or an import has brought back has left the vault");
    }
    return PH_OK;
}

static int read_and_restore(struct ph_operation *op, bool has_ids)
{
    struct ph_id user;
    struct ph_bytes to = {0};
    struct search search = {.op = op};
    PH_TRY(ph_op_user(op, &user));
    PH_TRY(has_ids ? PH_OK : read_selection(op, &search));
    PH_TRY(ph_op_mailbox_name(op, has_ids && !has_argument(op, "into") ? "mailbox" : "into", "", &to));
    PH_TRY(has_ids ? ph_op_ids(op, "id", IDS_MAX, &search.ids, &search.id_count) : PH_OK);
    PH_TRY(has_ids ? take_origins(op, search.id_count, &search.origins) : PH_OK);
    return op->is_rehearsal ? PH_OK : restore(op, user, &search, to);
}

int ph_op_deleted_restore(struct ph_operation *op)
{
    const bool has_ids = has_argument(op, "id");
    if (has_ids == has_argument(op, "since") || (has_ids && has_argument(op, "until"))) {
        return ph_fail(op->err, PH_EINVALID, "deleted restore: expected either message ids or --since");
    }
    if (has_ids && has_argument(op, "mailbox") && has_argument(op, "into")) {
        return ph_fail(op->err, PH_EINVALID,
                       "deleted restore: with ids, --mailbox is the same as --into; give only one");
    }
    struct ph_accounts *accounts = op->admin->accounts;
    const int result = read_and_restore(op, has_ids);
    if (result == PH_OK && ph_deputies_of(accounts, op->user, &op->arena) != NULL) {
        ph_op_warn(
            op, "a mailbox that was created again is hidden from the user's deputies: see `mailbox rights`");
    }
    return result;
}

/* ---- Purging ---- */

struct purging {
    struct ph_operation *op;
    int64_t before_ms;
    bool is_dry_run;
    uint64_t users;
    uint64_t users_all;
    uint64_t users_held; /* skipped by a purge of all users */
    size_t count;
};

static struct ph_op_progress progress_of(const struct purging *purging)
{
    return (struct ph_op_progress){
        .done = purging->users,
        .of = purging->users_all,
        .figures = json_pack("{s:I, s:I}", "users", (json_int_t)purging->users, "messages",
                             (json_int_t)purging->count),
    };
}

static int count_user(struct ph_id user, void *ctx)
{
    (void)user;
    ((struct purging *)ctx)->users_all++;
    return PH_OK;
}

static int purge_user(struct ph_id user, void *ctx)
{
    struct purging *purging = ctx;
    struct ph_operation *op = purging->op;
    size_t count = 0;
    int result =
        ph_vault_purge(op->admin->mailboxes, user, purging->before_ms, purging->is_dry_run, &count, op->err);
    purging->count += count;
    purging->users++;
    if (result == PH_EDENIED && json_object_get(op->request->arguments, "user") == NULL) {
        purging->users_held++;
        result = PH_OK;
    }
    if (result != PH_OK || !ph_op_is_time_to_tell(op)) {
        return result;
    }
    const struct ph_op_progress progress = progress_of(purging);
    return ph_op_went_on(op, &progress);
}

/* The first FOUND of the ids are in the vault. */
struct named {
    struct ph_uuid *ids;
    size_t count;
    size_t found;
};

static int find_named(const struct ph_vault_item *item, void *ctx)
{
    struct named *named = ctx;
    for (size_t i = named->found; i < named->count; i++) {
        if (ph_uuid_eq(&named->ids[i], &item->id)) {
            named->ids[i] = named->ids[named->found];
            named->ids[named->found++] = item->id;
        }
    }
    return PH_OK;
}

static int purge_some(struct ph_operation *op)
{
    struct ph_id user;
    struct ph_uuid *ids = NULL;
    size_t count = 0;
    size_t deleted = 0;
    if (json_object_get(op->request->arguments, "days") != NULL ||
        json_object_get(op->request->arguments, "dry-run") != NULL) {
        return ph_fail(op->err, PH_EINVALID, "deleted purge: expected message ids or --days");
    }
    int result = ph_op_user(op, &user);
    result = result == PH_OK ? ph_op_ids(op, "id", IDS_MAX, &ids, &count) : result;
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    struct named named = {ids, count};
    PH_TRY(ph_vault_list(op->admin->mailboxes, user, find_named, &named, op->err));
    result = ph_vault_remove(op->admin->mailboxes, user, ids, count, &deleted, op->err);
    json_object_set_new(op->result, "deleted", json_integer((json_int_t)deleted));
    return result == PH_OK ? ph_removed_note(op->admin->mailboxes, user, ids, named.found, op->err) : result;
}

int ph_op_deleted_purge(struct ph_operation *op)
{
    if (json_object_get(op->request->arguments, "id") != NULL) {
        return purge_some(op);
    }
    struct purging purging = {
        .op = op,
        .is_dry_run = json_is_true(json_object_get(op->request->arguments, "dry-run")),
    };
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_id user = {0};
    unsigned days = 0;
    int result = ph_op_days_or(op, op->admin->vault_days, DAYS_MAX, &days);
    if (result == PH_OK && json_object_get(op->request->arguments, "user") != NULL) {
        result = ph_op_user(op, &user);
    }
    if (result != PH_OK || op->is_rehearsal) {
        return result;
    }
    /* Damage can hide a hold, or the messages of a folder. */
    PH_TRY(purging.is_dry_run
               ? PH_OK
               : ph_evidence_check_kind(ph_db_evidence(op->admin->db), PH_PROBLEM_DAMAGE, op->err));
    /* Emptying the vault includes the copies that the purge itself makes for unfinished deletions. */
    purging.before_ms =
        days == 0 ? INT64_MAX : ph_trusted_ms(op->admin->db, op->admin->clock) - (days * DAY_MS);
    if (days > 0) {
        ph_op_warn_of_clock(op);
    }
    if (ph_id_is_set(user)) {
        purging.users_all = 1;
        result = purge_user(user, &purging);
    } else {
        result = ph_user_list(accounts, PH_BYTES(""), count_user, &purging, op->err);
        result =
            result == PH_OK ? ph_user_list(accounts, PH_BYTES(""), purge_user, &purging, op->err) : result;
    }
    if (result == PH_OK && !purging.is_dry_run) {
        result = ph_lifetimes_apply(op->admin, user, op->err);
    }
    if (result == PH_OK) {
        const struct ph_op_progress progress = progress_of(&purging);
        ph_op_arrived(op, &progress);
    }
    json_object_set_new(op->result, purging.is_dry_run ? "expired" : "deleted",
                        json_integer((json_int_t)purging.count));
    if (purging.users_held > 0) {
        json_object_set_new(op->result, "held_users", json_integer((json_int_t)purging.users_held));
    }
    return result;
}
