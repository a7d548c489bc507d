/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What users deleted, as far as the vault has it. A restoration names messages as James's does: by criteria of which all have to match.
 */

#include <stdlib.h>

#include "admin/operations/permission.h"
#include "api/api-private.h"
#include "base/rfc3339.h"

/* ---- Looking ---- */

static json_t *deleted(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_pack("{s:O, s:O, s:O, s:O, s:O, s:O}", "messageId", json_object_get(item, "id"),
                     "deletionDate", json_object_get(item, "deleted"), "originMailbox",
                     json_object_get(item, "mailbox"), "size", json_object_get(item, "bytes"), "sender",
                     json_object_get(item, "from"), "subject", json_object_get(item, "subject"));
}

static int keep_deleted(struct ph_api_call *call, const json_t *item, void *ctx)
{
    json_array_append_new(ctx, deleted(call, item));
    return PH_OK;
}

/* Breaks ties, so that consecutive pages neither repeat nor omit a message. */
static int compare_newest(const void *one, const void *other)
{
    static const char *const keys[] = {"deletionDate", "messageId", "originMailbox"};
    int order = 0;
    for (size_t i = 0; order == 0 && i < sizeof keys / sizeof keys[0]; i++) {
        order = strcmp(json_string_value(json_object_get(*(json_t *const *)other, keys[i])),
                       json_string_value(json_object_get(*(json_t *const *)one, keys[i])));
    }
    return order;
}

static int list_newest(struct ph_api_call *call)
{
    json_t *all = json_array();
    json_t *sorted = json_array();
    const int result = ph_api_run(call, "deleted list", keep_deleted, all, NULL);
    const size_t count = json_array_size(all);
    json_t **items = ph_arena_alloc(&call->arena, (count + 1) * sizeof(json_t *));
    for (size_t i = 0; i < count; i++) {
        items[i] = json_array_get(all, i);
    }
    qsort(items, count, sizeof(json_t *), compare_newest);
    for (size_t i = 0; i < count; i++) {
        json_array_append(sorted, items[i]);
    }
    json_decref(all);
    if (result != PH_OK) {
        json_decref(sorted);
        return result;
    }
    return ph_api_page(call, sorted);
}

int ph_api_deleted(struct ph_api_call *call)
{
    return ph_api_flag(call, PH_API_NEWEST) ? list_newest(call) : ph_api_list(call, "deleted list", deleted);
}

/* ---- Finding ---- */

struct picking {
    json_t *criteria;
    json_t *mailboxes; /* names by id: James's criteria and answers have ids */
    json_t *items;
    size_t limit;
    bool has_more;
};

static const struct {
    const char *field; /* James's */
    const char *item;  /* ours */
} fields[] = {{"subject", "subject"},       {"sender", "from"},
              {"recipients", "recipients"}, {"deliveryDate", "delivered"},
              {"deletionDate", "deleted"},  {"originMailboxes", "mailbox"},
              {"messageId", "id"}};

static const char *item_field(const json_t *criterion)
{
    const char *name = json_string_value(json_object_get(criterion, "fieldName"));
    for (size_t i = 0; name != NULL && i < sizeof fields / sizeof fields[0]; i++) {
        if (strcmp(fields[i].field, name) == 0) {
            return fields[i].item;
        }
    }
    return NULL;
}

static bool contains(const char *text, const char *part, bool in_any_case)
{
    return (in_any_case ? strcasestr(text, part) : strstr(text, part)) != NULL;
}

static bool is_equal(const char *text, const char *other, bool in_any_case)
{
    return in_any_case ? ph_bytes_ieq(ph_bytes_str(text), ph_bytes_str(other)) : strcmp(text, other) == 0;
}

static bool has_recipient(const json_t *recipients, const char *address)
{
    for (size_t i = 0; i < json_array_size(recipients); i++) {
        if (is_equal(json_string_value(json_array_get(recipients, i)), address, true)) {
            return true;
        }
    }
    return false;
}

static bool matches(const struct picking *picking, const json_t *criterion, const json_t *item)
{
    const char *how = json_string_value(json_object_get(criterion, "operator"));
    const char *value = json_string_value(json_object_get(criterion, "value"));
    const json_t *found = json_object_get(item, item_field(criterion));
    const json_t *mailbox = json_object_get(picking->mailboxes, value);
    if (json_is_array(found)) {
        return has_recipient(found, value);
    }
    if (mailbox != NULL && strcmp(item_field(criterion), "mailbox") == 0) {
        return json_equal(mailbox, found);
    }
    const char *text = json_string_value(found);
    bool in_any_case = ph_bytes_find(ph_bytes_str(how), 'I') < strlen(how); /* containsIgnoreCase */
    if (strncmp(how, "contains", 8) == 0) {
        return contains(text, value, in_any_case);
    }
    if (strcmp(how, "beforeOrEquals") == 0 || strcmp(how, "afterOrEquals") == 0) {
        int64_t date = 0;
        int64_t limit = 0;
        bool are_dates = ph_rfc3339_parse(text, &date, NULL) && ph_rfc3339_parse(value, &limit, NULL);
        return are_dates && (how[0] == 'b' ? date <= limit : date >= limit);
    }
    return is_equal(text, value, in_any_case) ||
           /* "Bob <bob@example.org>" */
           (strcmp(item_field(criterion), "from") == 0 && contains(text, value, true));
}

static int pick(struct ph_api_call *call, const json_t *item, void *ctx)
{
    struct picking *picking = ctx;
    size_t index;
    json_t *criterion;
    (void)call;
    json_array_foreach(picking->criteria, index, criterion)
    {
        if (!matches(picking, criterion, item)) {
            return PH_OK;
        }
    }
    if (json_array_size(picking->items) < picking->limit) {
        json_array_append_new(picking->items, json_deep_copy(item));
    } else {
        picking->has_more = true;
    }
    return PH_OK;
}

static bool is_word(const json_t *value, const char *word)
{
    return json_is_string(value) && strcmp(json_string_value(value), word) == 0;
}

static int check_criteria(struct ph_api_call *call, const json_t *criteria)
{
    static const char *const operators[] = {"contains",         "containsIgnoreCase", "equals",
                                            "equalsIgnoreCase", "beforeOrEquals",     "afterOrEquals"};
    const json_t *combinator = json_object_get(call->content, "combinator");
    size_t index;
    json_t *criterion;
    if (!json_is_array(criteria) || (combinator != NULL && !is_word(combinator, "and"))) {
        return ph_fail(call->err, PH_EINVALID, "expected {\"combinator\": \"and\", \"criteria\": [...]}");
    }
    json_array_foreach(criteria, index, criterion)
    {
        const char *how = json_string_value(json_object_get(criterion, "operator"));
        bool is_known = false;
        for (size_t i = 0; how != NULL && i < sizeof operators / sizeof operators[0]; i++) {
            is_known |= strcmp(operators[i], how) == 0;
        }
        if (!is_known || item_field(criterion) == NULL ||
            !json_is_string(json_object_get(criterion, "value"))) {
            return ph_fail(
                call->err, PH_EINVALID,
                "criteria: expected fieldName (subject, sender, recipients, deliveryDate, deletionDate, originMailboxes, messageId), operator and value");
        }
        const bool is_date =
            strcmp(item_field(criterion), "deleted") == 0 || strcmp(item_field(criterion), "delivered") == 0;
        /* Whether any message matches would reveal the text of mail. */
        if (!is_date && ph_admin_check_scopes(&call->grant, "deleted list", NULL) != PH_OK) {
            return ph_fail(
                call->err, PH_EDENIED,
                "criteria: without the right to read mail, use only deletionDate and deliveryDate");
        }
        int64_t ignored;
        if (strstr(how, "OrEquals") != NULL &&
            (!is_date ||
             !ph_rfc3339_parse(json_string_value(json_object_get(criterion, "value")), &ignored, NULL))) {
            return ph_fail(
                call->err, PH_EINVALID,
                "criteria: expected deletionDate or deliveryDate and a date such as 2026-12-31T12:00:00Z");
        }
    }
    return PH_OK;
}

static int keep_mailbox(struct ph_api_call *call, const json_t *item, void *ctx)
{
    (void)call;
    json_object_set(ctx, json_string_value(json_object_get(item, "id")), json_object_get(item, "name"));
    return PH_OK;
}

/* What matches the content; PICKING's references are the caller's, whatever comes of it. */
static int find(struct ph_api_call *call, struct picking *picking)
{
    enum { AT_ONCE_MAX = 4096 };
    json_int_t limit = json_integer_value(json_object_get(call->content, "limit"));
    /* One criterion may stand alone. */
    bool is_alone = json_object_get(call->content, "fieldName") != NULL;
    *picking = (struct picking){
        .criteria = is_alone ? json_pack("[O]", call->content)
                             : json_incref(json_object_get(call->content, "criteria")),
        .mailboxes = json_object(),
        .items = json_array(),
        .limit = limit > 0 && limit < AT_ONCE_MAX ? (size_t)limit : AT_ONCE_MAX,
    };
    int result = check_criteria(call, picking->criteria);
    if (result == PH_OK) {
        json_object_set_new(call->arguments, "names", json_true());
        result = ph_api_run(call, "mailbox list", keep_mailbox, picking->mailboxes, NULL);
        json_object_del(call->arguments, "names");
    }
    return result == PH_OK ? ph_api_run(call, "deleted list", pick, picking, NULL) : result;
}

static void end(struct picking *picking)
{
    json_decref(picking->criteria);
    json_decref(picking->mailboxes);
    json_decref(picking->items);
}

/* The mailbox's id, or its name where it went too. */
static const char *mailbox_of(const struct picking *picking, const json_t *item)
{
    const json_t *name = json_object_get(item, "mailbox");
    const char *id;
    json_t *other;
    json_object_foreach(picking->mailboxes, id, other)
    {
        if (json_equal(name, other)) {
            return id;
        }
    }
    return json_string_value(name);
}

int ph_api_deleted_find(struct ph_api_call *call)
{
    struct picking picking;
    json_t *list = json_array();
    int result = find(call, &picking);
    for (size_t i = 0; i < json_array_size(picking.items); i++) {
        const json_t *item = json_array_get(picking.items, i);
        json_array_append_new(
            list, json_pack("{s:O, s:[s], s:O, s:O, s:O, s:O, s:O, s:O, s:O}", "messageId",
                            json_object_get(item, "id"), "originMailboxes", mailbox_of(&picking, item),
                            "owner", json_object_get(call->arguments, "user"), "deliveryDate",
                            json_object_get(item, "delivered"), "deletionDate",
                            json_object_get(item, "deleted"), "sender", json_object_get(item, "sender"),
                            "recipients", json_object_get(item, "recipients"), "subject",
                            json_object_get(item, "subject"), "size", json_object_get(item, "bytes")));
    }
    end(&picking);
    if (result != PH_OK) {
        json_decref(list);
        return result;
    }
    return ph_api_json(call, PH_HTTP_OK, list);
}

/* ---- Restoring ---- */

int ph_api_deleted_restore(struct ph_api_call *call)
{
    const char *action = call->parameters[PH_API_ACTION];
    struct picking picking;
    if (action == NULL || strcmp(action, "restore") != 0) {
        return ph_fail(call->err, PH_EINVALID, "expected ?action=restore");
    }
    json_t *ids = json_array();
    json_t *origins = json_array();
    int result = find(call, &picking);
    for (size_t i = 0; i < json_array_size(picking.items); i++) {
        json_array_append(ids, json_object_get(json_array_get(picking.items, i), "id"));
        json_array_append(origins, json_object_get(json_array_get(picking.items, i), "mailbox"));
    }
    if (result == PH_OK && picking.has_more &&
        json_integer_value(json_object_get(call->content, "limit")) != (json_int_t)picking.limit) {
        result = ph_fail(call->err, PH_EINVALID,
                         "more than %zu messages match: pass that number as \"limit\", and repeat the "
                         "request until none match",
                         picking.limit);
    }
    end(&picking);
    if (result == PH_OK && json_array_size(ids) == 0) {
        result = ph_fail(call->err, PH_ENOTFOUND, "no deleted message matches");
    }
    if (result != PH_OK) {
        json_decref(ids);
        json_decref(origins);
        return result;
    }
    json_object_set_new(call->arguments, "id", ids);
    json_object_set_new(call->arguments, "origins", origins);
    return ph_api_submit(call, "deleted restore");
}

/* ---- Deleting for good ---- */

int ph_api_deleted_purge(struct ph_api_call *call)
{
    const char *scope = call->parameters[PH_API_SCOPE];
    return scope != NULL && strcmp(scope, "expired") == 0
               ? ph_api_submit(call, "deleted purge")
               : ph_fail(call->err, PH_EINVALID, "expected ?scope=expired");
}
