/* SPDX-License-Identifier: Apache-2.0 */
/* The quota, and the deleted messages that the vault keeps. */
#include <unicase.h>

#include "api/account/call-private.h"
#include "base/local.h"
#include "base/rfc3339.h"
#include "mailbox/message/vault.h"
#include "mailbox/separator.h"
#include "mailbox/user/quota_total.h"

enum { LISTED_MAX = 200, SEARCH_BYTES_MAX = 1000 };

/* A total that the domain does not limit is left out. */
static int add_domain_quota(struct ph_account_call *call)
{
    static const char *const names[] = {
        [PH_QUOTA_MESSAGES] = "domain_messages", [PH_QUOTA_OCTETS] = "domain_bytes"};
    struct ph_quota total;
    PH_TRY(ph_quota_get_total(call->admin->mailboxes, call->session.user, &total, call->err));
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        const uint64_t used = type == PH_QUOTA_OCTETS ? total.usage.octets : total.usage.messages;
        if (total.max[type] != PH_QUOTA_UNLIMITED) {
            json_object_set_new(
                call->answer, names[type],
                json_pack("{s:I, s:I}", "used", (json_int_t)used, "max", (json_int_t)total.max[type]));
        }
    }
    return PH_OK;
}

int ph_account_quota(struct ph_account_call *call)
{
    json_auto_t *items = json_array();
    const int result = ph_account_run(
        call, &(struct ph_account_operation){.name = "quota show", .user_key = "name", .items = items});
    json_object_update(call->answer, json_array_get(items, 0));
    return result == PH_OK ? add_domain_quota(call) : result;
}

/* ---- Searching ---- */

struct search {
    struct ph_account_call *call;
    struct ph_bytes text; /* case-folded */
    json_t *messages;     /* the most recently deleted first */
    int64_t deleted_ms[LISTED_MAX + 1];
    size_t total;
};

/* Returns TEXT case-folded, or NULL if it is empty. The caller frees it. */
static uint8_t *fold(struct ph_bytes text, size_t *out_len)
{
    *out_len = 0;
    return text.len == 0 ? NULL : u8_casefold(text.ptr, text.len, NULL, UNINORM_NFC, NULL, out_len);
}

static bool contains(struct ph_bytes where, struct ph_bytes folded_part)
{
    size_t len;
    PH_LOCAL_HEAP uint8_t *folded = fold(where, &len);
    return folded != NULL && memmem(folded, len, folded_part.ptr, folded_part.len) != NULL;
}

static json_t *describe(struct ph_account_call *call, const struct ph_vault_item *item)
{
    char id[PH_UUID_TEXT_LEN + 1];
    char date[PH_RFC3339_BYTES];
    PH_LOCAL_ARENA(arena);
    ph_uuid_format(&item->id, id);
    ph_rfc3339_format(item->deleted_ms, 0, date);
    const struct ph_bytes mailbox =
        ph_mailbox_name_shown(item->mailbox, ph_mailboxes_separator(call->admin->mailboxes), &arena);
    return json_pack("{s:s, s:s, s:o, s:I, s:o, s:o}", "id", id, "deleted", date, "mailbox",
                     ph_account_string(mailbox), "bytes", (json_int_t)item->size, "from",
                     ph_account_string(item->from), "subject", ph_account_string(item->subject));
}

/* Keeps the LISTED_MAX most recent matches, so memory does not grow with the vault. */
static int consider(const struct ph_vault_item *item, void *ctx)
{
    struct search *search = ctx;
    if (search->text.len > 0 && !contains(item->subject, search->text) &&
        !contains(item->from, search->text)) {
        return PH_OK;
    }
    search->total++;
    size_t at = json_array_size(search->messages);
    for (; at > 0 && search->deleted_ms[at - 1] < item->deleted_ms; at--) {
        search->deleted_ms[at] = search->deleted_ms[at - 1];
    }
    if (at < LISTED_MAX) {
        search->deleted_ms[at] = item->deleted_ms;
        json_array_insert_new(search->messages, at, describe(search->call, item));
        json_array_remove(search->messages, LISTED_MAX);
    }
    return PH_OK;
}

static int check_vault(struct ph_account_call *call)
{
    return call->admin->vault_days > 0
               ? PH_OK
               : ph_fail(call->err, PH_EDENIED, "this server does not keep deleted mail");
}

int ph_account_deleted_search(struct ph_account_call *call)
{
    struct ph_bytes text = {0};
    PH_TRY(check_vault(call));
    PH_TRY(ph_account_text(call, "text", &text));
    if (text.len > SEARCH_BYTES_MAX) {
        return ph_fail(call->err, PH_EINVALID, "the search text is longer than %d bytes", SEARCH_BYTES_MAX);
    }
    size_t len;
    PH_LOCAL_HEAP uint8_t *folded = fold(text, &len);
    struct search search = {.call = call, .text = {folded, len}, .messages = json_array()};
    const int result = ph_vault_list_for_user(call->admin->mailboxes, call->session.user,
                                              call->admin->vault_days, consider, &search, call->err);
    json_object_set_new(call->answer, "messages", search.messages);
    json_object_set_new(call->answer, "total", json_integer((json_int_t)search.total));
    return result;
}

/* ---- Restoring ---- */

struct selection {
    struct ph_uuid ids[LISTED_MAX];
    struct ph_bytes mailboxes[LISTED_MAX]; /* as stored */
    size_t count;
    json_t *found_ids; /* these two list the selected messages that are in the vault */
    json_t *found_mailboxes;
    const json_t *messages; /* of the request */
    struct ph_usage usage;
};

static int read_selection(struct ph_account_call *call, struct selection *selection)
{
    selection->messages = json_object_get(call->body, "messages");
    selection->count = json_array_size(selection->messages);
    if (selection->count == 0 || selection->count > LISTED_MAX) {
        return ph_fail(call->err, PH_EINVALID, "select 1 to %d messages", LISTED_MAX);
    }
    for (size_t i = 0; i < selection->count; i++) {
        const json_t *message = json_array_get(selection->messages, i);
        const char *id = json_string_value(json_object_get(message, "id"));
        const char *mailbox = json_string_value(json_object_get(message, "mailbox"));
        if (id == NULL || mailbox == NULL || ph_uuid_parse(ph_bytes_str(id), &selection->ids[i]) != PH_OK) {
            return ph_fail(call->err, PH_EINVALID, "messages: expected an id and a mailbox for each");
        }
        selection->mailboxes[i] = ph_mailbox_name_stored(
            ph_bytes_str(mailbox), ph_mailboxes_separator(call->admin->mailboxes), &call->arena);
    }
    return PH_OK;
}

static int measure(const struct ph_vault_item *item, void *ctx)
{
    struct selection *selection = ctx;
    for (size_t i = 0; i < selection->count; i++) {
        if (memcmp(&selection->ids[i], &item->id, sizeof item->id) == 0 &&
            ph_bytes_eq(selection->mailboxes[i], item->mailbox)) {
            const json_t *message = json_array_get(selection->messages, i);
            json_array_append(selection->found_ids, json_object_get(message, "id"));
            json_array_append(selection->found_mailboxes, json_object_get(message, "mailbox"));
            selection->usage.messages++;
            selection->usage.octets += item->size;
            break;
        }
    }
    return PH_OK;
}

/* An administrator's restore ignores the quota. A user's must not, or the vault would be free storage. */
static int check_selection(struct ph_account_call *call, struct selection *selection)
{
    struct ph_mailboxes *mailboxes = call->admin->mailboxes;
    int result = ph_vault_list_for_user(mailboxes, call->session.user, call->admin->vault_days, measure,
                                        selection, call->err);
    if (result == PH_OK && selection->usage.messages == 0) {
        return ph_fail(call->err, PH_ENOTFOUND, "these messages have been restored already or have expired");
    }
    result =
        result == PH_OK ? ph_quota_look(mailboxes, call->session.user, &selection->usage, call->err) : result;
    return result == PH_EOVERQUOTA
               ? ph_fail(call->err, result,
                         "these messages do not fit in your quota; delete other mail first")
               : result;
}

int ph_account_deleted_restore(struct ph_account_call *call)
{
    json_auto_t *ids = json_array();
    json_auto_t *mailboxes = json_array();
    struct selection selection = {.found_ids = ids, .found_mailboxes = mailboxes};
    PH_TRY(check_vault(call));
    PH_TRY(read_selection(call, &selection));
    PH_TRY(check_selection(call, &selection));
    json_t *arguments = json_pack("{s:O, s:O}", "id", ids, "origins", mailboxes);
    return ph_account_run(call, &(struct ph_account_operation){.name = "deleted restore",
                                                               .arguments = arguments,
                                                               .result = call->answer});
}
