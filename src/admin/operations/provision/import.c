/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the plan of `apply` for a batch of `alias import` or `user import`. Unlike `apply`, an import continues after a bad line.
 *
 * An entry of `alias import` for a user becomes a forward, one with several targets a group, and any other an alias.
 */
#include "admin/operations/provision/provision-private.h"

#include "admin/operations/accounts/account_list-private.h"
#include "admin/operations/run.h"
#include "base/local.h"

void ph_import_append(struct ph_arena *arena, const char **texts, const char *separator, const char *text)
{
    enum { BYTES_MAX = 1000 };
    if (text != NULL && (*texts == NULL || (strlen(*texts) < BYTES_MAX && strstr(*texts, text) == NULL))) {
        *texts = ph_arena_printf(arena, "%s%s%s", *texts == NULL ? "" : *texts,
                                 *texts == NULL ? "" : separator, text);
    }
}

int ph_import_check_domain(struct ph_operation *op, struct ph_bytes address, struct ph_error *err)
{
    const char *domain = ph_provision_domain_of(ph_arena_strdup(&op->arena, address));
    const int result = ph_domain_check(op->admin->accounts, ph_bytes_str(domain), err);
    return result == PH_ENOTFOUND
               ? ph_fail(err, result, "domain %s does not exist: run posthouse domain add %s", domain, domain)
               : result;
}

static int run_step(struct ph_operation *op, const json_t *step, struct ph_error *err)
{
    json_auto_t *answer = NULL;
    struct ph_admin_request request = *op->request;
    request.operation = ph_json_text(step, "operation");
    request.arguments = json_object_get(step, "arguments");
    request.content = NULL;
    request.account = (struct ph_request_account){0};
    return ph_op_flag(op, "dry-run") ? PH_OK : ph_admin_run(op->admin, &request, op->sink, &answer, err);
}

int ph_import_apply(struct ph_operation *op, const json_t *root, struct ph_import_line *lines)
{
    json_auto_t *items = json_array();
    PH_TRY(ph_provision_make_plan(op, root, true, false, items));
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        struct ph_import_line *line = &lines[ph_json_number(item, "line")];
        struct ph_error err = {0};
        const int result = ph_set_has(item, "operation") ? run_step(op, item, &err) : PH_OK;
        if (result != PH_OK && !ph_op_is_entry_error(result)) {
            return ph_fail(op->err, result, "%s", err.text);
        }
        line->is_changed |= ph_set_has(item, "operation") && result == PH_OK;
        line->is_skipped |= ph_json_flag(item, "skipped");
        ph_import_append(&op->arena, &line->errors, "; ",
                         result == PH_OK ? ph_json_text(item, "error") : err.text);
        ph_import_append(&op->arena, &line->warnings, "; ", ph_json_text(item, "warning"));
        ph_import_append(&op->arena, &line->kept, ", ", ph_json_text(item, "kept"));
    }
    return PH_OK;
}

/* ---- Aliases ---- */

static int read_alias(struct ph_operation *op, const json_t *entry, size_t line, const json_t *root)
{
    const struct ph_bytes source = ph_json_bytes(entry, "address");
    const json_t *targets = json_object_get(entry, "targets");
    const bool is_catch_all = ph_bytes_starts(source, PH_BYTES("@"));
    struct ph_id user;
    PH_TRY(ph_import_check_domain(op, source, op->err));
    const int found =
        is_catch_all ? PH_ENOTFOUND : ph_user_find(op->admin->accounts, source, &op->arena, &user, op->err);
    PH_TRY(found == PH_ENOTFOUND ? PH_OK : found);
    const unsigned type = found == PH_OK                                  ? PH_MAPPING_FORWARD
                          : json_array_size(targets) > 1 && !is_catch_all ? PH_MAPPING_GROUP
                                                                          : PH_MAPPING_ALIAS;
    json_t *items = json_array();
    for (size_t i = 0; i < json_array_size(targets); i++) {
        json_array_append_new(
            items, json_pack("{s:I, s:O}", "line", (json_int_t)line, "text", json_array_get(targets, i)));
    }
    json_object_set_new(ph_node_add(ph_node_get(root, ph_provision_mapping_types[type].section), line,
                                    ph_json_text_or_empty(entry, "address")),
                        "items", items);
    return PH_OK;
}

int ph_op_alias_import(struct ph_operation *op)
{
    json_auto_t *entries = NULL;
    json_auto_t *root = json_object();
    PH_TRY(ph_op_read_batch(op, SIZE_MAX, &entries));
    const size_t count = json_array_size(entries);
    struct ph_import_line *lines = ph_arena_zalloc(&op->arena, (count + 1) * sizeof *lines);
    for (unsigned type = 0; type < PH_PROVISION_MAPPING_TYPES; type++) {
        (void)ph_node_add(root, 0, ph_provision_mapping_types[type].section);
    }
    for (size_t i = 1; i <= count; i++) {
        const int result = read_alias(op, json_array_get(entries, i - 1), i, root);
        PH_TRY(ph_op_is_entry_error(result) ? PH_OK : result);
        ph_import_append(&op->arena, &lines[i].errors, "", result == PH_OK ? NULL : op->err->text);
    }
    PH_TRY(ph_import_apply(op, root, lines));
    for (size_t i = 1; i <= count; i++) {
        struct ph_import_line *line = &lines[i];
        const char *outcome = line->errors != NULL ? "failed"
                              : line->is_changed   ? "added"
                              : line->is_skipped   ? "skipped"
                                                   : "unchanged";
        ph_import_append(&op->arena, &line->errors, "; ", line->warnings);
        PH_TRY(ph_op_item(op, ph_op_outcome(json_array_get(entries, i - 1), outcome, line->errors)));
    }
    return PH_OK;
}
