/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/permission.h"

#include "admin/operations/declaration.h"
#include "admin/operations/operations-private.h"
#include "auth/address.h"

int ph_admin_check_scopes(const struct ph_grant *grant, const char *operation, struct ph_error *err)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(operation);
    return grant == NULL || (declaration != NULL && (declaration->scopes & grant->scopes) != 0)
               ? PH_OK
               : ph_fail(err, PH_EDENIED, "the token's scopes do not allow this request");
}

static bool covers_name(const struct ph_grant *grant, const json_t *value)
{
    if (!json_is_string(value)) {
        return false;
    }
    struct ph_arena arena;
    struct ph_error ignored = {0};
    struct ph_bytes domain =
        ph_grant_domain_of(ph_bytes_of(json_string_value(value), json_string_length(value)));
    ph_arena_init(&arena, 0);
    const bool is_covered =
        ph_domain_canonical(domain, &arena, &domain, &ignored) == PH_OK && ph_grant_covers(grant, domain);
    ph_arena_fini(&arena);
    return is_covered;
}

static bool covers_names(const struct ph_grant *grant, const json_t *value)
{
    for (size_t i = 0; i < json_array_size(value); i++) {
        if (!covers_name(grant, json_array_get(value, i))) {
            return false;
        }
    }
    return json_array_size(value) > 0 || covers_name(grant, value);
}

static int check_domains(const struct ph_grant *grant, const struct ph_op_declaration *declaration,
                         const json_t *arguments, bool can_narrow, struct ph_error *err)
{
    bool is_confined = can_narrow && (declaration->flags & PH_OP_NARROWS) != 0;
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)arguments, key, value)
    {
        const enum ph_op_argument kind = ph_op_argument(declaration, key);
        if (kind == PH_OP_ARGUMENT_UNDECLARED) {
            return ph_fail(err, PH_EDENIED, "%s: \"%.60s\" needs rights for all domains", declaration->name,
                           key);
        }
        if (kind == PH_OP_ARGUMENT_NAME && !covers_names(grant, value)) {
            return ph_fail(err, PH_EDENIED, "%s: the %s is not in one of your domains", declaration->name,
                           key);
        }
        is_confined = is_confined || kind == PH_OP_ARGUMENT_NAME;
    }
    return is_confined
               ? PH_OK
               : ph_fail(err, PH_EDENIED, "%s: this request needs rights for all domains", declaration->name);
}

int ph_admin_check(const struct ph_admin *admin, const struct ph_admin_request *request, struct ph_error *err)
{
    (void)admin;
    if (request->grant == NULL) {
        return PH_OK;
    }
    const char *submitted = strcmp(request->operation, "task submit") == 0
                                ? json_string_value(json_object_get(request->arguments, "operation"))
                                : NULL;
    const bool is_task = submitted != NULL && ph_op_has_flag(submitted, PH_OP_TASK);
    const char *operation = is_task ? submitted : request->operation;
    const int result = ph_admin_check_scopes(request->grant, operation, err);
    if (result != PH_OK || !ph_grant_is_limited(request->grant)) {
        return result;
    }
    /* A task runs without its submitter's grant, so its arguments alone must confine it. */
    return check_domains(request->grant, ph_op_declaration(operation),
                         is_task ? json_object_get(request->arguments, "arguments") : request->arguments,
                         !is_task, err);
}

bool ph_op_covers(const struct ph_admin_request *request, struct ph_bytes name)
{
    return ph_grant_covers(request->grant, name);
}

int ph_op_granted_domains(struct ph_operation *op, struct ph_bytes *out_domains)
{
    *out_domains = PH_BYTES("");
    if (json_object_get(op->request->arguments, "domain") == NULL) {
        return PH_OK;
    }
    struct ph_bytes rest = {0};
    const char *list = "";
    int result = ph_op_text(op, "domain", &rest);
    for (bool has_more = true; result == PH_OK && has_more;) {
        const size_t end = ph_bytes_find(rest, ',');
        struct ph_bytes domain = {0};
        result = ph_domain_canonical(ph_bytes_trim(ph_bytes_first(rest, end)), &op->arena, &domain, op->err);
        result = result == PH_OK ? ph_domain_check(op->admin->accounts, domain, op->err) : result;
        list = ph_arena_printf(&op->arena, "%s%s%s", list, list[0] == '\0' ? "" : " ",
                               ph_arena_strdup(&op->arena, domain));
        has_more = end < rest.len;
        rest = ph_bytes_from(rest, end + 1);
    }
    *out_domains = ph_bytes_str(list);
    return result;
}

int ph_op_session_show(struct ph_operation *op)
{
    const struct ph_grant *grant = op->request->grant;
    json_t *domains = json_array();
    json_t *operations = json_array();
    for (struct ph_bytes rest = grant == NULL ? PH_BYTES("") : grant->domains; rest.len > 0;) {
        json_array_append_new(domains, ph_op_string(ph_bytes_next_word(&rest)));
    }
    for (unsigned number = 1; ph_admin_name(number) != NULL; number++) {
        const struct ph_op_declaration *one = ph_op_declaration(ph_admin_name(number));
        const bool suits_domains = (one->flags & PH_OP_NARROWS) != 0 || strchr(one->arguments, '@') != NULL;
        if ((grant == NULL || (one->scopes & grant->scopes) != 0) &&
            (suits_domains || !ph_grant_is_limited(grant))) {
            json_array_append_new(operations, json_string(one->name));
        }
    }
    json_object_update_new(op->result, json_pack("{s:s?, s:o, s:o}", "actor", op->request->actor, "domains",
                                                 domains, "operations", operations));
    return PH_OK;
}
