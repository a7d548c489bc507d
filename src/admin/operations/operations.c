/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/operations.h"

#include "admin/audit.h"
#include "admin/operations/backup.h"
#include "admin/operations/empty_arguments.h"
#include "admin/operations/erase.h"
#include "admin/operations/expire.h"
#include "admin/operations/hold.h"
#include "admin/operations/import_setting.h"
#include "admin/operations/key.h"
#include "admin/operations/lifecycle.h"
#include "admin/operations/operations-private.h"
#include "admin/operations/recover.h"
#include "admin/operations/rules.h"
#include "admin/operations/search.h"
#include "admin/operations/store_read.h"
#include "auth/user_name.h"
#include "base/rfc3339.h"

enum { TELL_MS = 1000 };

static const struct operation {
    const char *name;
    ph_operation_run *run;
} operations[] = {
    {"domain add", ph_op_domain_add},
    {"domain remove", ph_op_domain_remove},
    {"domain list", ph_op_domain_list},
    {"domain describe", ph_op_domain_describe},
    {"certificate list", ph_op_certificate_list},
    {"certificate renew", ph_op_certificate_renew},
    {"certificate remove", ph_op_certificate_remove},
    {"dkim generate", ph_op_dkim_generate},
    {"dkim import", ph_op_dkim_import},
    {"dkim activate", ph_op_dkim_activate},
    {"dkim remove", ph_op_dkim_remove},
    {"dkim list", ph_op_dkim_list},
    {"reports", ph_op_reports},
    {"user add", ph_op_user_add},
    {"user remove", ph_op_user_remove},
    {"user list", ph_op_user_list},
    {"user passwd", ph_op_user_passwd},
    {"user verify", ph_op_user_verify},
    {"user show", ph_op_user_show},
    {"user set", ph_op_user_set},
    {"user suspend", ph_op_user_suspend},
    {"user resume", ph_op_user_resume},
    {"user rename", ph_op_user_rename},
    {"user revoke-tokens", ph_op_user_revoke_tokens},
    {"user leave", ph_op_user_leave},
    {"user lockdown", ph_op_user_lockdown},
    {"user locate", ph_op_user_locate},
    {"alias check", ph_op_check_mappings},
    {"junk check", ph_op_check_junk},
    {"route check", ph_op_unrouted_domains},
    {"ldap lookup", ph_op_ldap_lookup},
    {"ldap link", ph_op_ldap_link},
    {"alias add", ph_op_alias_add},
    {"alias remove", ph_op_alias_remove},
    {"alias list", ph_op_alias_list},
    {"alias import", ph_op_alias_import},
    {"user import", ph_op_user_import},
    {"user export", ph_op_user_export},
    {"quota set", ph_op_quota_set},
    {"quota list", ph_op_quota_list},
    {"quota show", ph_op_quota_show},
    {"quota limits", ph_op_quota_limits},
    {"send-as grant", ph_op_rule_add},
    {"send-as revoke", ph_op_rule_remove},
    {"send-as list", ph_op_rule_list},
    {"sender block", ph_op_rule_add},
    {"sender allow", ph_op_rule_add},
    {"sender remove", ph_op_rule_remove},
    {"sender list", ph_op_rule_list},
    {"poster add", ph_op_rule_add},
    {"poster remove", ph_op_rule_remove},
    {"poster list", ph_op_rule_list},
    {"policy set", ph_op_rule_add},
    {"policy unset", ph_op_rule_remove},
    {"policy list", ph_op_rule_list},
    {"forwarding allow", ph_op_rule_add},
    {"forwarding remove", ph_op_rule_remove},
    {"forwarding list", ph_op_rule_list},
    {"route add", ph_op_rule_add},
    {"route remove", ph_op_rule_remove},
    {"route list", ph_op_rule_list},
    {"route test", ph_op_route_test},
    {"relay-recipient add", ph_op_rule_add},
    {"relay-recipient remove", ph_op_rule_remove},
    {"relay-recipient list", ph_op_rule_list},
    {"vacation show", ph_op_vacation_show},
    {"vacation set", ph_op_vacation_set},
    {"vacation end", ph_op_vacation_end},
    {"sieve put", ph_op_sieve_put},
    {"sieve get", ph_op_sieve_get},
    {"sieve list", ph_op_sieve_list},
    {"sieve activate", ph_op_sieve_activate},
    {"sieve deactivate", ph_op_sieve_deactivate},
    {"sieve delete", ph_op_sieve_delete},
    {"sieve test", ph_op_sieve_test},
    {"sieve apply", ph_op_sieve_apply},
    {"mailbox list", ph_op_mailbox_list},
    {"mailbox create", ph_op_mailbox_create},
    {"mailbox delete", ph_op_mailbox_delete},
    {"mailbox clear", ph_op_mailbox_clear},
    {"mailbox subscribe-all", ph_op_mailbox_subscribe_all},
    {"mailbox status", ph_op_mailbox_status},
    {"mailbox rights", ph_op_mailbox_rights},
    {"mailbox grant", ph_op_mailbox_grant},
    {"mailbox revoke", ph_op_mailbox_revoke},
    {"shared-mailbox create", ph_op_shared_mailbox_create},
    {"message list", ph_op_message_list},
    {"message show", ph_op_message_show},
    {"message decrypt", ph_op_message_decrypt},
    {"import begin", ph_op_import_begin},
    {"import put", ph_op_import_put},
    {"import look", ph_op_import_look},
    {"import sweep", ph_op_import_sweep},
    {"import subscribe", ph_op_import_subscribe},
    {"import script", ph_op_import_script},
    {"import setting", ph_op_import_setting},
    {"import user", ph_op_import_user},
    {"export mailboxes", ph_op_export_mailboxes},
    {"export messages", ph_op_export_messages},
    {"mirror recover", ph_op_mirror_recover},
    {"message delete", ph_op_message_delete},
    {"deliver", ph_op_deliver},
    {"queue list", ph_op_queue_list},
    {"queue show", ph_op_queue_show},
    {"queue retry", ph_op_queue_retry},
    {"queue hold", ph_op_queue_hold},
    {"queue release", ph_op_queue_release},
    {"queue delete", ph_op_queue_delete},
    {"queue lanes", ph_op_queue_lanes},
    {"queue takeover", ph_op_queue_takeover},
    {"check", ph_op_check},
    {"expire", ph_op_expire},
    {"retention set", ph_op_retention_set},
    {"retention remove", ph_op_retention_remove},
    {"retention list", ph_op_rule_list},
    {"retention preview", ph_op_retention_preview},
    {"retention apply", ph_op_retention_apply},
    {"fix-pop3-inconsistencies", ph_op_repair},
    {"solve-mailbox-inconsistencies", ph_op_repair},
    {"solve-message-inconsistencies", ph_op_repair},
    {"recompute-counters", ph_op_repair},
    {"recompute-quotas", ph_op_recompute_quotas},
    {"denormalize-metadata", ph_op_denormalize},
    {"remove-orphaned-content", ph_op_repair},
    {"erase", ph_op_erase},
    {"index status", ph_op_index_status},
    {"index rebuild", ph_op_index_rebuild},
    {"history", ph_op_history},
    {"trace", ph_op_trace},
    {"trace matches", ph_op_trace_matches},
    {"trace events", ph_op_trace_events},
    {"search", ph_op_search},
    {"search account", ph_op_search_account},
    {"search show", ph_op_search_show},
    {"search export", ph_op_search_export},
    {"search delete", ph_op_search_delete},
    {"deleted list", ph_op_deleted_list},
    {"account export", ph_op_account_export},
    {"account import", ph_op_account_import},
    {"deleted restore", ph_op_deleted_restore},
    {"deleted purge", ph_op_deleted_purge},
    {"hold add", ph_op_hold_add},
    {"hold remove", ph_op_hold_remove},
    {"hold list", ph_op_hold_list},
    {"backup", ph_op_backup},
    {"backup record", ph_op_backup_record},
    {"backup state", ph_op_backup_state},
    {"store read", ph_op_store_read},
    {"metrics", ph_op_metrics},
    {"key list", ph_op_key_list},
    {"key rotate", ph_op_key_rotate},
    {"key retire", ph_op_key_retire},
    {"mirror status", ph_op_mirror_status},
    {"mirror stop", ph_op_mirror_stop},
    {"connection list", ph_op_connection_list},
    {"connection close", ph_op_connection_close},
    {"drain", ph_op_drain},
    {"reload", ph_op_reload},
    {"status", ph_op_status},
    {"health", ph_op_health},
    {"app-password create", ph_op_app_password_create},
    {"app-password list", ph_op_app_password_list},
    {"app-password revoke", ph_op_app_password_revoke},
    {"token create", ph_op_token_create},
    {"token list", ph_op_token_list},
    {"token revoke", ph_op_token_revoke},
    {"task submit", ph_op_task_submit},
    {"task list", ph_op_task_list},
    {"task show", ph_op_task_show},
    {"task await", ph_op_task_await},
    {"task cancel", ph_op_task_cancel},
    {"task forget", ph_op_task_forget},
    {"audit", ph_op_audit},
    {"lockout list", ph_op_lockout_list},
    {"lockout clear", ph_op_lockout_clear},
};

/* Those that a server may do by itself, with the arguments that each knows. What one would not heed is refused: a dry run
 * that is none deletes mail. */
static const struct task {
    const char *operation;
    const char *arguments;
} tasks[] = {
    {"account export", "user"},
    {"account import", "user name dry-run"},
    {"check", "full repair scrub rate wait dry-run"},
    {"expire", "name mailbox age rate dry-run"},
    {"retention apply", "name rate anew dry-run"},
    {"deleted purge", "user id days dry-run"},
    {"deleted restore", "user id origins mailbox"},
    {"mailbox clear", "user name rate dry-run"},
    {"mailbox subscribe-all", "user"},
    {"sieve apply", "user name mailbox discard dry-run"},
    {"task forget", "seconds"},
    {"fix-pop3-inconsistencies", "rate scrub wait anew dry-run part parts round"},
    {"solve-mailbox-inconsistencies", "rate scrub wait dry-run"},
    {"solve-message-inconsistencies", "rate scrub wait anew dry-run part parts round"},
    {"recompute-counters", "rate scrub dry-run"},
    {"recompute-quotas", "name rate dry-run"},
    {"denormalize-metadata", "rate anew dry-run"},
    {"remove-orphaned-content", "rate age anew dry-run"},
    {"erase", "rate age force dry-run"},
    {"index rebuild", "user"},
    {"queue retry", "id all user sender recipient domain state"},
    {"queue hold", "id all user sender recipient domain state"},
    {"queue release", "id all user sender recipient domain state"},
    {"queue delete", "id all user sender recipient domain state"},
};

enum { OPERATION_COUNT = sizeof operations / sizeof operations[0] };

/* From 1; 0: there is none. */
static unsigned number_of(const char *operation)
{
    for (unsigned i = 0; i < OPERATION_COUNT; i++) {
        if (strcmp(operations[i].name, operation) == 0) {
            return i + 1;
        }
    }
    return 0;
}

const char *ph_admin_name(unsigned number)
{
    return number <= OPERATION_COUNT ? operations[number - 1].name : NULL;
}

bool ph_admin_has(const char *operation)
{
    return number_of(operation) != 0;
}

static const struct task *find_task(const char *operation)
{
    for (size_t i = 0; i < sizeof tasks / sizeof tasks[0]; i++) {
        if (strcmp(tasks[i].operation, operation) == 0) {
            return &tasks[i];
        }
    }
    return NULL;
}

bool ph_admin_is_bound(struct ph_bytes operation)
{
    return ph_bytes_starts(operation, PH_BYTES("account "));
}

int ph_admin_run(struct ph_admin *admin, const struct ph_admin_request *request,
                 const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    *out_result = NULL;
    unsigned number = number_of(request->operation);
    if (number == 0) {
        return ph_fail(err, PH_EINVALID, "no such operation: %.60s", request->operation);
    }
    struct ph_operation op = {
        .admin = admin,
        .request = request,
        .sink = sink,
        .result = json_object(),
        .err = err,
        .told_ms = ph_mono_ms(admin->clock),
    };
    ph_arena_init(&op.arena, 0);
    uint64_t began_us = ph_mono_us(admin->clock);
    struct ph_span_scope scope;
    ph_span_enter(&scope, admin->log);
    struct ph_audit_entry entry;
    ph_audit_begin(admin, request, &entry);
    int result = ph_op_check_standby(&op);
    result = result == PH_OK ? ph_op_check_empty_arguments(&op) : result;
    result = result == PH_OK ? operations[number - 1].run(&op) : result;
    ph_audit_end(admin, &entry, result, op.result);
    ph_span_leave(&scope, "admin", request->operation, result != PH_OK);
    /* Whoever asked: by the admin socket, by HTTP, or the server itself. */
    ph_metrics_count_command(admin->pool == NULL ? NULL : ph_pool_metrics(admin->pool), "admin", number,
                             result != PH_OK, ph_mono_us(admin->clock) - began_us);
    ph_arena_fini(&op.arena);
    if (result == PH_OK) {
        *out_result = op.result;
    } else {
        json_decref(op.result);
    }
    return result;
}

static bool has_word(const char *words, const char *word)
{
    struct ph_bytes rest = ph_bytes_str(words);
    struct ph_bytes one = ph_bytes_next_word(&rest);
    while (one.len > 0 && !ph_bytes_eq(one, ph_bytes_str(word))) {
        one = ph_bytes_next_word(&rest);
    }
    return one.len > 0;
}

static int no_item(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    (void)item;
    return ph_fail(err, PH_EBUG, "unexpected output while validating a task");
}

int ph_admin_rehearse(struct ph_admin *admin, const char *operation, const json_t *arguments,
                      struct ph_error *err)
{
    const struct task *task = find_task(operation);
    if (task == NULL) {
        return ph_fail(err, PH_EINVALID, "this operation cannot run as a task: %.60s", operation);
    }
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)arguments, name, value)
    {
        if (!has_word(task->arguments, name)) {
            return ph_fail(err, PH_EINVALID, "%s does not accept \"%.60s\"", operation, name);
        }
    }
    const struct ph_admin_request request = {.operation = operation, .arguments = arguments};
    const struct ph_admin_sink sink = {.item = no_item};
    struct ph_operation op = {.admin = admin,
                              .request = &request,
                              .sink = &sink,
                              .result = json_object(),
                              .err = err,
                              .is_rehearsal = true};
    ph_arena_init(&op.arena, 0);
    int result = ph_op_check_empty_arguments(&op);
    result = result == PH_OK ? operations[number_of(operation) - 1].run(&op) : result;
    ph_arena_fini(&op.arena);
    json_decref(op.result);
    return result;
}

/* ---- For the files of operations ---- */

struct ph_access ph_op_access(const struct ph_operation *op)
{
    return (struct ph_access){.is_administrator = true, .by = op->request->by};
}

int ph_op_text(struct ph_operation *op, const char *key, struct ph_bytes *out_text)
{
    const json_t *value = json_object_get(op->request->arguments, key);
    if (!json_is_string(value)) {
        return ph_fail(op->err, PH_EINVALID, "%s: expected the argument \"%s\"", op->request->operation, key);
    }
    *out_text = ph_bytes_of(json_string_value(value), json_string_length(value));
    return PH_OK;
}

int ph_op_text_or(struct ph_operation *op, const char *key, struct ph_bytes fallback,
                  struct ph_bytes *out_text)
{
    if (json_object_get(op->request->arguments, key) == NULL) {
        *out_text = fallback;
        return PH_OK;
    }
    return ph_op_text(op, key, out_text);
}

int ph_op_number_or(struct ph_operation *op, const char *key, unsigned fallback, unsigned max,
                    unsigned *out_number)
{
    struct ph_bytes text;
    int result = ph_op_text_or(op, key, PH_BYTES(""), &text);
    uint64_t number = 0;
    *out_number = fallback;
    if (result != PH_OK || text.len == 0) {
        return result;
    }
    for (size_t i = 0; i < text.len; i++) {
        number = number * 10 + (uint64_t)(text.ptr[i] - '0');
        if (text.ptr[i] < '0' || text.ptr[i] > '9' || number > max) {
            return ph_fail(op->err, PH_EINVALID, "--%s: expected a number from 0 to %u", key, max);
        }
    }
    *out_number = (unsigned)number;
    return PH_OK;
}

bool ph_op_flag(const struct ph_operation *op, const char *key)
{
    return json_is_true(json_object_get(op->request->arguments, key));
}

int ph_op_user_name(struct ph_operation *op, const char *key, struct ph_bytes *out_name)
{
    struct ph_bytes text = {0};
    const int result = ph_op_text(op, key, &text);
    return result == PH_OK ? ph_user_canonical(op->admin->accounts, text, &op->arena, out_name, op->err)
                           : result;
}

int ph_op_user(struct ph_operation *op, struct ph_bytes *out_user)
{
    const int result = ph_op_user_name(op, "user", out_user);
    return result == PH_OK ? ph_user_check(op->admin->accounts, *out_user, op->err) : result;
}

int ph_op_item(struct ph_operation *op, json_t *item)
{
    int result = op->sink->item(op->sink->ctx, item, op->err);
    json_decref(item);
    return result;
}

bool ph_op_is_time_to_tell(struct ph_operation *op)
{
    uint64_t now_ms = ph_mono_ms(op->admin->clock);
    if (now_ms - op->told_ms < TELL_MS) {
        return false;
    }
    op->told_ms = now_ms;
    return true;
}

int ph_op_went_on(struct ph_operation *op, const struct ph_op_progress *progress)
{
    json_t *item = json_pack("{s:o, s:I}", "progress", progress->figures, "done", (json_int_t)progress->done);
    if (progress->of > 0) {
        json_object_set_new(item, "of", json_integer((json_int_t)progress->of));
    }
    if (progress->part > 0 || progress->of > 0) {
        double part = progress->of > 0 ? (double)progress->done / (double)progress->of : progress->part;
        json_object_set_new(item, "part", json_real(part));
    }
    return ph_op_item(op, item);
}

void ph_op_arrived(struct ph_operation *op, const struct ph_op_progress *progress)
{
    struct ph_error *err = op->err;
    struct ph_error ignored = {0};
    op->err = &ignored;
    int result = ph_op_went_on(op, progress);
    op->err = err;
    (void)result;
}

json_t *ph_op_string(struct ph_bytes text)
{
    json_t *value = text.len == 0 ? json_string("") : json_stringn((const char *)text.ptr, text.len);
    if (value != NULL) {
        return value;
    }
    struct ph_buf plain = PH_BUF(text.len + 1);
    for (size_t i = 0; i < text.len; i++) {
        ph_buf_byte(&plain, text.ptr[i] < 0x80 ? text.ptr[i] : '?');
    }
    value = json_stringn((const char *)plain.ptr, plain.len);
    ph_buf_fini(&plain);
    return value;
}

int ph_op_id(struct ph_operation *op, const json_t *value, struct ph_uuid *out_id)
{
    if (!json_is_string(value)) {
        return ph_fail(op->err, PH_EINVALID, "expected a message id");
    }
    struct ph_bytes text = ph_bytes_of(json_string_value(value), json_string_length(value));
    if (ph_uuid_parse(text, out_id) != PH_OK) {
        return ph_fail(op->err, PH_EINVALID, "expected a message id, found \"%.*s\"",
                       (int)(text.len > 60 ? 60 : text.len), (const char *)text.ptr);
    }
    return PH_OK;
}

int ph_op_ids(struct ph_operation *op, const char *key, size_t max, struct ph_uuid **out_ids,
              size_t *out_count)
{
    const json_t *list = json_object_get(op->request->arguments, key);
    *out_count = json_array_size(list);
    if (*out_count == 0 || *out_count > max) {
        return ph_fail(op->err, PH_EINVALID, "expected 1 to %zu message ids", max);
    }
    *out_ids = ph_arena_alloc(&op->arena, *out_count * sizeof **out_ids);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < *out_count; i++) {
        result = ph_op_id(op, json_array_get(list, i), &(*out_ids)[i]);
    }
    return result;
}

json_t *ph_op_date(int64_t unix_ms)
{
    char date[PH_RFC3339_BYTES];
    ph_rfc3339_format(unix_ms, 0, date);
    return json_string(date);
}
