/* SPDX-License-Identifier: Apache-2.0 */
/* Mailboxes of a user, and what is in them. */
#include "api/api-private.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"

int ph_api_mailbox_get(struct ph_api_call *call)
{
    const struct ph_access administrator = {.is_administrator = true};
    struct ph_id user = PH_NO_ID;
    struct ph_mailbox mailbox;
    int result = ph_api_path_user(call, &user);
    if (result == PH_OK) {
        struct ph_mailboxes *mailboxes = call->api->admin->mailboxes;
        struct ph_bytes name = ph_mailbox_name_stored(ph_api_path_value(call, "mailbox"),
                                                      ph_mailboxes_separator(mailboxes), &call->arena);
        result = ph_mailbox_open(mailboxes, &administrator, user, name, &call->arena, &mailbox, call->err);
    }
    return result == PH_OK ? ph_api_no_content(call) : result;
}

static int change_mailbox(struct ph_api_call *call, const char *operation, int harmless)
{
    ph_api_put_bytes(call, "name", ph_api_path_value(call, "mailbox"));
    int result = ph_api_run(call, operation, NULL, NULL, NULL);
    if (result != harmless) {
        return result == PH_OK ? ph_api_no_content(call) : result;
    }
    /* Not there may be the mailbox, or the user. */
    *call->err = (struct ph_error){0};
    struct ph_id user = PH_NO_ID;
    result = ph_api_path_user(call, &user);
    return result == PH_OK ? ph_api_no_content(call) : result;
}

int ph_api_mailbox_put(struct ph_api_call *call)
{
    return change_mailbox(call, "mailbox create", PH_ECONFLICT);
}

struct below {
    struct ph_bytes name;
    json_t *names;
};

static int keep_below(struct ph_api_call *call, const json_t *item, void *ctx)
{
    const struct below *below = ctx;
    struct ph_bytes name = ph_bytes_str(json_string_value(json_object_get(item, "name")));
    if (name.len > below->name.len && ph_bytes_starts(name, below->name) &&
        name.ptr[below->name.len] == (uint8_t)ph_mailboxes_separator(call->api->admin->mailboxes)) {
        json_array_append(below->names, json_object_get(item, "name"));
    }
    return PH_OK;
}

/* As James does it: with those in it. */
int ph_api_mailbox_delete(struct ph_api_call *call)
{
    struct below below = {ph_api_path_value(call, "mailbox"), json_array()};
    size_t index;
    json_t *name;
    int result = ph_mailbox_name_is_inbox(below.name)
                     ? PH_OK
                     : ph_api_run(call, "mailbox list", keep_below, &below, NULL);
    json_array_foreach(below.names, index, name)
    {
        if (result == PH_OK) {
            ph_api_put(call, "name", json_string_value(name));
            result = ph_api_run(call, "mailbox delete", NULL, NULL, NULL);
            result = result == PH_ENOTFOUND ? PH_OK : result;
        }
    }
    json_decref(below.names);
    if (result != PH_OK) {
        return result;
    }
    return change_mailbox(call, "mailbox delete", PH_ENOTFOUND);
}

static int keep_name(struct ph_api_call *call, const json_t *item, void *ctx)
{
    (void)call;
    json_array_append(ctx, json_object_get(item, "name"));
    return PH_OK;
}

int ph_api_mailboxes_delete(struct ph_api_call *call)
{
    json_t *names = json_array();
    size_t index;
    json_t *name;
    json_object_set_new(call->arguments, "names", json_true());
    int result = ph_api_run(call, "mailbox list", keep_name, names, NULL);
    json_object_del(call->arguments, "names");
    json_array_foreach(names, index, name)
    {
        if (result == PH_OK) {
            bool is_inbox = ph_mailbox_name_is_inbox(ph_bytes_str(json_string_value(name)));
            ph_api_put(call, "name", json_string_value(name));
            result = ph_api_run(call, is_inbox ? "mailbox clear" : "mailbox delete", NULL, NULL, NULL);
            result = result == PH_ENOTFOUND ? PH_OK : result;
        }
    }
    json_decref(names);
    return result == PH_OK ? ph_api_no_content(call) : result;
}

static int answer_count(struct ph_api_call *call, const char *key)
{
    json_t *status = NULL;
    int result = ph_api_run(call, "mailbox status", NULL, NULL, &status);
    if (result == PH_OK) {
        result = ph_api_json(call, PH_HTTP_OK, json_incref(json_object_get(status, key)));
    }
    json_decref(status);
    return result;
}

int ph_api_message_count(struct ph_api_call *call)
{
    return answer_count(call, "messages");
}

int ph_api_unseen_count(struct ph_api_call *call)
{
    return answer_count(call, "unseen");
}

/* ---- Messages ---- */

static json_t *message(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_pack("{s:O, s:O, s:O}", "messageId", json_object_get(item, "id"), "size",
                     json_object_get(item, "bytes"), "date", json_object_get(item, "date"));
}

int ph_api_messages(struct ph_api_call *call)
{
    return ph_api_list(call, "message list", message);
}

/* Never shown by a browser, whatever is in it. */
int ph_api_message_get(struct ph_api_call *call)
{
    int result = ph_api_run(call, "message show", NULL, NULL, NULL);
    if (result == PH_OK) {
        call->response->status = PH_HTTP_OK;
        call->response->type = "message/rfc822";
        ph_http_response_add(call->response, "Content-Disposition", "attachment; filename=\"message.eml\"");
    }
    return result;
}

int ph_api_transfer(struct ph_api_call *call)
{
    const char *action = call->parameters[PH_API_ACTION];
    const char *from = call->parameters[PH_API_FROM];
    action = action == NULL ? call->parameters[PH_API_TASK] : action; /* James's word */
    if (action != NULL && strcmp(action, "reIndex") == 0) {
        call->parameters[PH_API_RATE] = NULL; /* the index has its own pace */
        return ph_api_submit(call, "index rebuild");
    }
    if (action != NULL && strcmp(action, "subscribeAll") == 0) {
        return ph_api_submit(call, "mailbox subscribe-all");
    }
    bool is_import = action != NULL && strcmp(action, "import") == 0 && from != NULL;
    if (!is_import && (action == NULL || strcmp(action, "export") != 0)) {
        return ph_fail(
            call->err, PH_EINVALID,
            "expected ?action=export, ?action=import&from=NAME, ?task=reIndex or ?task=subscribeAll");
    }
    int result = ph_api_run(call, "mailbox list", NULL, NULL, NULL); /* whether there is such a user */
    if (result != PH_OK) {
        return result;
    }
    if (is_import) {
        ph_api_put(call, "name", from);
    }
    return ph_api_submit(call, is_import ? "account import" : "account export");
}
