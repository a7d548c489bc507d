/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a request's body, and runs operations for the signed-in user. */
#include "account/ids.h"
#include "admin/operations/run.h"
#include "api/account/call-private.h"
#include "base/json.h"
#include "base/mem.h"

int ph_account_text(struct ph_account_call *call, const char *name, struct ph_bytes *out_text)
{
    const struct ph_page_call page = ph_account_page_call(call);
    return ph_page_text(&page, name, out_text);
}

int ph_account_flag(struct ph_account_call *call, const char *name, bool *out_flag)
{
    const json_t *value = json_object_get(call->body, name);
    *out_flag = json_is_true(value);
    return json_is_boolean(value) ? PH_OK
                                  : ph_fail(call->err, PH_EINVALID, "%s: expected true or false", name);
}

struct ph_bytes ph_account_user_name(const struct ph_account_call *call)
{
    return ph_user_name(call->admin->accounts, call->session.user);
}

json_t *ph_account_string(struct ph_bytes text)
{
    return ph_json_string(text);
}

static int collect_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    if (ctx != NULL) {
        json_array_append(ctx, item);
    }
    return PH_OK;
}

int ph_account_run(struct ph_account_call *call, const struct ph_account_operation *operation)
{
    const struct ph_bytes secret = operation->secret;
    const struct ph_bytes name = ph_account_user_name(call);
    json_t *arguments = operation->arguments != NULL ? operation->arguments : json_object();
    json_t *done = NULL;
    struct ph_spool content;
    const struct ph_by by = {.protocol = PH_WEB_PROTOCOL, .peer = &call->request->peer};
    const struct ph_admin_sink sink = {.ctx = operation->items, .item = collect_item};
    const struct ph_admin_request request = {
        .operation = operation->name,
        .arguments = arguments,
        .content = secret.len > 0 ? &content : NULL,
        .by = &by,
        .actor = ph_arena_printf(&call->arena, "user:%.*s", (int)name.len, (const char *)name.ptr),
        .account = {name, call->session.user},
    };
    json_object_set_new(arguments, operation->user_key != NULL ? operation->user_key : "user",
                        ph_account_string(name));
    ph_spool_init(&content, call->service->spool_directory, secret.len + 1, secret.len + 1);
    int result = secret.len > 0 ? ph_spool_write(&content, secret, call->err) : PH_OK;
    result = result == PH_OK ? ph_admin_run(call->admin, &request, &sink, &done, call->err) : result;
    if (result == PH_OK && operation->result != NULL) {
        json_object_update(operation->result, done);
    }
    ph_wipe(content.memory.ptr, content.memory.cap);
    ph_spool_fini(&content);
    json_decref(done);
    json_decref(arguments);
    return result;
}
