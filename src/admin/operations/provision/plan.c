/* SPDX-License-Identifier: Apache-2.0 */
/* `apply plan`: checks the whole file against the state that its own steps lead to, and lists the errors, the warnings and the steps. */
#include "admin/operations/provision/provision-private.h"

#include <stdarg.h>
#include <stdio.h>

#include "admin/account/account_data.h"
#include "admin/operations/accounts/account_list-private.h"
#include "base/local.h"
#include <strings.h>

enum { NOTE_BYTES = 1024 };

/* ---- Notes and steps ---- */

PH_PRINTF(4, 0)
static void note(struct ph_provision_plan *plan, const json_t *node, const char *member, const char *format,
                 va_list args)
{
    char text[NOTE_BYTES];
    (void)vsnprintf(text, sizeof text, format, args);
    json_array_append_new(plan->notes, json_pack("{s:I, s:o}", "line", ph_json_number(node, "line"), member,
                                                 ph_op_string(ph_bytes_str(text))));
}

void ph_provision_error(struct ph_provision_plan *plan, const json_t *node, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    note(plan, node, "error", format, args);
    va_end(args);
}

void ph_provision_warn(struct ph_provision_plan *plan, const json_t *node, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    note(plan, node, "warning", format, args);
    va_end(args);
}

bool ph_provision_check(struct ph_provision_plan *plan, const json_t *node, const char *what, int result)
{
    if (ph_op_is_entry_error(result)) {
        ph_provision_error(plan, node, "%.320s%s%s", plan->is_import ? "" : what, plan->is_import ? "" : ": ",
                           plan->op->err->text);
    } else if (result != PH_OK && plan->result == PH_OK) {
        plan->result = result;
        plan->failure = *plan->op->err;
    }
    return result == PH_OK;
}

json_t *ph_provision_step(struct ph_provision_plan *plan, enum ph_provision_phase phase, const json_t *node,
                          const char *operation, json_t *arguments)
{
    json_t *step = json_pack("{s:I, s:s, s:o}", "line", ph_json_number(node, "line"), "operation", operation,
                             "arguments", arguments);
    json_array_append_new(plan->steps[phase], step);
    return step;
}

/* ---- Nodes ---- */

static const char *form_of(const json_t *node)
{
    if (ph_set_has(node, "entries")) {
        return "a mapping";
    }
    if (ph_set_has(node, "items")) {
        return "a list";
    }
    return ph_set_has(node, "text") ? "a text" : "no value";
}

const char *ph_provision_text(struct ph_provision_plan *plan, const json_t *node, const char *what)
{
    if (ph_json_text(node, "text") == NULL) {
        ph_provision_error(plan, node, "%.320s: expected a text, found %s", what, form_of(node));
    }
    return ph_json_text(node, "text");
}

const json_t *ph_provision_entries(struct ph_provision_plan *plan, const json_t *node, const char *what)
{
    if (ph_set_has(node, "text") || json_array_size(json_object_get(node, "items")) > 0) {
        ph_provision_error(plan, node, "%.320s: expected lines of the form \"key: value\", found %s", what,
                           form_of(node));
    }
    return json_object_get(node, "entries");
}

/* A quoted local part may have a comma. */
static void split(const json_t *node, json_t *list)
{
    for (struct ph_bytes rest = ph_json_bytes(node, "text"); rest.len > 0;) {
        const size_t end = rest.ptr[0] == '"' ? rest.len : ph_bytes_find(rest, ',');
        const struct ph_bytes word = ph_bytes_trim(ph_bytes_first(rest, end));
        rest = ph_bytes_from(rest, end + 1);
        if (word.len > 0) {
            json_array_append_new(list, json_pack("{s:I, s:o}", "line", ph_json_number(node, "line"), "text",
                                                  ph_op_string(word)));
        }
    }
}

json_t *ph_provision_list(struct ph_provision_plan *plan, const json_t *node, const char *what)
{
    const json_t *items = json_object_get(node, "items");
    json_t *list = json_array();
    if (json_array_size(json_object_get(node, "entries")) > 0) {
        ph_provision_error(plan, node, "%.320s: expected a list, found a mapping", what);
    }
    split(node, list);
    for (size_t i = 0; i < json_array_size(items); i++) {
        if (ph_provision_text(plan, json_array_get(items, i), what) != NULL) {
            json_array_append(list, json_array_get(items, i));
        }
    }
    return list;
}

void ph_provision_check_keys(struct ph_provision_plan *plan, const json_t *node, const char *what,
                             const char *const *keys, size_t count)
{
    const json_t *entries = ph_provision_entries(plan, node, what);
    json_auto_t *seen = json_object();
    for (size_t i = 0; i < json_array_size(entries); i++) {
        const json_t *entry = json_array_get(entries, i);
        size_t at = 0;
        while (at < count && !ph_node_has_key(entry, keys[at])) {
            at++;
        }
        if (at < count) {
            (void)ph_provision_is_first(plan, seen, keys[at], entry);
            continue;
        }
        PH_LOCAL_BUF(known, NOTE_BYTES);
        for (at = 0; at < count; at++) {
            ph_buf_printf(&known, "%s%s", at == 0 ? "" : ", ", keys[at]);
        }
        ph_provision_error(plan, entry, "%.320s: unknown key \"%.80s\"; the keys are %s", what,
                           ph_json_text_or_empty(entry, "key"), ph_buf_cstr(&known));
    }
}

bool ph_provision_is_first(struct ph_provision_plan *plan, json_t *seen, const char *name, const json_t *node)
{
    if (ph_set_has(seen, name)) {
        ph_provision_error(plan, node, "%.320s is already on line %lld", name,
                           (long long)ph_json_number(seen, name));
        return false;
    }
    json_object_set_new(seen, name, json_integer(ph_json_number(node, "line")));
    return true;
}

enum ph_rule_author ph_provision_author(struct ph_provision_plan *plan, const json_t *node)
{
    const char *text = node == NULL ? NULL : ph_provision_text(plan, node, "author");
    if (text != NULL && strcasecmp(text, ph_author_name(PH_AUTHOR_CUSTOMER)) == 0) {
        return PH_AUTHOR_CUSTOMER;
    }
    if (text != NULL && strcasecmp(text, ph_author_name(PH_AUTHOR_SITE)) != 0) {
        ph_provision_error(plan, node, "author: expected site or customer, found \"%.60s\"", text);
    }
    return PH_AUTHOR_SITE;
}

/* ---- The state after the steps ---- */

bool ph_provision_has_user(struct ph_provision_plan *plan, const char *name)
{
    struct ph_operation *op = plan->op;
    struct ph_id user;
    const int result = ph_set_has(plan->users, name) ? PH_OK
                                                     : ph_user_find(op->admin->accounts, ph_bytes_str(name),
                                                                    &op->arena, &user, op->err);
    return result != PH_ENOTFOUND && ph_provision_check(plan, NULL, name, result);
}

bool ph_provision_has_domain(const struct ph_provision_plan *plan, const char *domain)
{
    return ph_set_has(plan->domains, domain) || ph_set_has(plan->stored_domains, domain);
}

/* ---- The operation ---- */

static int read_tree(struct ph_operation *op, json_t **out_root)
{
    struct ph_spool *content = op->request->content;
    if (content == NULL || content->size == 0 || content->size > PH_PROVISION_TREE_BYTES_MAX) {
        return ph_fail(op->err, PH_EINVALID, "expected a file of up to %d bytes",
                       PH_PROVISION_TREE_BYTES_MAX);
    }
    const size_t len = (size_t)content->size;
    char *text = ph_arena_alloc(&op->arena, len);
    const int result = ph_spool_read(content, 0, text, len, op->err);
    *out_root = result == PH_OK ? json_loadb(text, len, 0, NULL) : NULL;
    return result == PH_OK && !json_is_object(*out_root)
               ? ph_fail(op->err, PH_EINVALID, "expected a JSON object")
               : result;
}

static void plan_sections(struct ph_provision_plan *plan, const json_t *root)
{
    static const char *const sections[] = {"site",   "domains",  "users", "aliases",
                                           "groups", "forwards", "rules"};
    static void (*const parts[])(struct ph_provision_plan * plan, const json_t *root) = {
        ph_provision_plan_domains,          ph_provision_plan_users, ph_provision_plan_mappings,
        ph_provision_plan_shared_mailboxes, ph_provision_plan_rules, ph_provision_order_links};
    ph_provision_check_keys(plan, root, "the file", sections, sizeof sections / sizeof sections[0]);
    for (size_t i = 0; plan->result == PH_OK && i < sizeof parts / sizeof parts[0]; i++) {
        parts[i](plan, root);
    }
    if (plan->prunes && !plan->has_site && ph_node_get(root, "domains") == NULL) {
        ph_provision_error(
            plan, root, "--prune applies to the domains in the section \"domains\", but the file lacks it");
    }
}

int ph_provision_make_plan(struct ph_operation *op, const json_t *root, bool is_import, bool prunes,
                           json_t *out)
{
    struct ph_provision_plan plan = {op, prunes, ph_op_flag(op, "update"), is_import, .notes = json_array()};
    json_t **const objects[] = {&plan.stored_domains,
                                &plan.stored_mappings[PH_MAPPING_ALIAS],
                                &plan.stored_mappings[PH_MAPPING_GROUP],
                                &plan.stored_mappings[PH_MAPPING_FORWARD],
                                &plan.domains,
                                &plan.users,
                                &plan.addresses,
                                &plan.new_shared,
                                &plan.implied,
                                &plan.customers,
                                &plan.leavers,
                                &plan.empty_groups,
                                &plan.skipped,
                                &plan.unreplaced,
                                &plan.emptied,
                                &plan.routes};
    for (size_t i = 0; i < sizeof objects / sizeof objects[0]; i++) {
        *objects[i] = json_object();
    }
    for (unsigned phase = 0; phase < PH_PHASE_COUNT; phase++) {
        plan.steps[phase] = json_array();
    }
    int result = ph_account_learn_changes(op->admin, op->err);
    result = result == PH_OK ? ph_provision_read_domains(op, plan.stored_domains) : result;
    result =
        result == PH_OK && !is_import ? ph_provision_read_mappings(op, "", plan.stored_mappings) : result;
    if (result == PH_OK) {
        plan_sections(&plan, root);
        result = plan.result;
        *op->err = plan.failure;
    }
    json_array_extend(out, plan.notes);
    json_decref(plan.notes);
    for (unsigned phase = 0; phase < PH_PHASE_COUNT; phase++) {
        json_array_extend(out, plan.steps[phase]);
        json_decref(plan.steps[phase]);
    }
    for (size_t i = 0; i < sizeof objects / sizeof objects[0]; i++) {
        json_decref(*objects[i]);
    }
    ph_array_fini(&plan.additions.list);
    ph_array_fini(&plan.removals.list);
    return result;
}

int ph_op_apply_plan(struct ph_operation *op)
{
    json_auto_t *root = NULL;
    json_auto_t *items = json_array();
    json_object_set_new(op->result, "unlisted_users", json_array());
    PH_TRY(read_tree(op, &root));
    PH_TRY(ph_provision_make_plan(op, root, false, ph_op_flag(op, "prune"), items));
    for (size_t i = 0; i < json_array_size(items); i++) {
        PH_TRY(ph_op_item(op, json_incref(json_array_get(items, i))));
    }
    return PH_OK;
}
