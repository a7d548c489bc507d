/* SPDX-License-Identifier: Apache-2.0 */
/* `audit`: lists the records of the audit log that match all filters, newest first. */
#include <limits.h>
#include <stdio.h>

#include "admin/audit/audit.h"
#include "admin/core/declaration.h"
#include "admin/core/subject.h"
#include "admin/core/time_range.h"
#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "base/local.h"
#include "db/trusted_date.h"
#include "store/audit_record.h"

static const uint64_t DAY_US = UINT64_C(86400) * 1000000;

/* An empty text matches every record. */
struct query {
    struct ph_operation *op;
    struct ph_bytes user;
    struct ph_op_subject subject;
    struct ph_bytes actor;
    struct ph_bytes operation;
    struct ph_bytes type;
    unsigned left;
};

static struct ph_bytes bytes_of(const json_t *value)
{
    return json_is_string(value) ? ph_bytes_of(json_string_value(value), json_string_length(value))
                                 : PH_BYTES("");
}

/* Not every record that gives access has the member "access", so the operation decides. */
static bool gives_access(const json_t *record)
{
    const char *operation = json_string_value(json_object_get(record, "operation"));
    return operation != NULL && ph_audit_gives_access(operation, json_object_get(record, "arguments"));
}

/* Reports whether RECORD sets a journal for all users, or for the domain of USER. */
static bool is_wider_journal(const json_t *record, struct ph_bytes user)
{
    struct ph_bytes target = bytes_of(json_object_get(record, "target"));
    target = ph_bytes_from(target, ph_bytes_starts(target, PH_BYTES("@")) ? 1 : 0);
    return gives_access(record) &&
           ph_bytes_eq(bytes_of(json_object_get(record, "operation")), PH_BYTES("policy set")) &&
           (ph_bytes_ieq(target, PH_BYTES("all")) || ph_bytes_ieq(target, ph_grant_domain_of(user)));
}

static uint64_t time_of(const json_t *record)
{
    struct ph_uuid id;
    return ph_uuid_parse(bytes_of(json_object_get(record, "id")), &id) == PH_OK ? ph_uuid_unix_us(&id) : 0;
}

static bool covers_user(const struct ph_operation *op, const json_t *record, struct ph_bytes name)
{
    return ph_grant_covers_user_at(op->request->grant, op->admin->accounts, name, ph_audit_id(record, name),
                                   time_of(record));
}

/* A caller with limited domains sees what was done to a name of those domains, and who opened the mail of one of their users. */
static bool is_visible(const struct ph_operation *op, const json_t *record)
{
    const struct ph_grant *grant = op->request->grant;
    struct ph_accounts *accounts = op->admin->accounts;
    if (!ph_grant_is_limited(grant)) {
        return true;
    }
    const char *operation = json_string_value(json_object_get(record, "operation"));
    const struct ph_op_declaration *declaration = operation == NULL ? NULL : ph_op_declaration(operation);
    const struct ph_bytes target = bytes_of(json_object_get(record, "target"));
    const json_t *users = json_object_get(record, "users");
    const uint64_t at_us = time_of(record);
    const bool opens_mail =
        gives_access(record) || ph_bytes_eq(bytes_of(json_object_get(record, "type")), PH_BYTES("read"));
    bool is_own = opens_mail && ph_bytes_find(target, '@') < target.len && covers_user(op, record, target);
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach(json_object_get(record, "arguments"), key, value)
    {
        is_own = is_own ||
                 (declaration != NULL && ph_op_has_trait(declaration, key, PH_OP_NAME) &&
                  (strcmp(key, "user") == 0 ? covers_user(op, record, bytes_of(value))
                                            : ph_grant_covers_at(grant, accounts, bytes_of(value), at_us)));
    }
    for (size_t i = 0; !is_own && i < json_array_size(users); i++) {
        is_own = covers_user(op, record, bytes_of(json_array_get(users, i)));
    }
    return is_own;
}

static bool means(const json_t *record, const json_t *name, const struct ph_op_subject *subject)
{
    return json_is_string(name) &&
           ph_op_subject_had(subject, bytes_of(name), ph_audit_id(record, bytes_of(name)), time_of(record));
}

static bool is_about(const json_t *record, const struct ph_op_subject *subject)
{
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(record, "arguments"), name, value)
    {
        if (means(record, value, subject)) {
            return true;
        }
    }
    const json_t *users = json_object_get(record, "users");
    for (size_t i = 0; i < json_array_size(users); i++) {
        if (means(record, json_array_get(users, i), subject)) {
            return true;
        }
    }
    return means(record, json_object_get(record, "target"), subject) ||
           is_wider_journal(record, subject->name);
}

/* Accepts "token:deploy" as well as "deploy". */
static bool is_by(const json_t *record, struct ph_bytes wanted)
{
    const struct ph_bytes actor = bytes_of(json_object_get(record, "actor"));
    const size_t colon = ph_bytes_find(actor, ':');
    return ph_bytes_ieq(actor, wanted) ||
           (colon < actor.len && ph_bytes_ieq(ph_bytes_from(actor, colon + 1), wanted)) ||
           ph_bytes_ieq(bytes_of(json_object_get(record, "sudo_user")), wanted);
}

/* Accepts "user remove" as well as "user". */
static bool is_operation(const json_t *record, struct ph_bytes wanted)
{
    const struct ph_bytes operation = bytes_of(json_object_get(record, "operation"));
    return ph_bytes_istarts(operation, wanted) &&
           (operation.len == wanted.len || operation.ptr[wanted.len] == ' ');
}

static bool matches(const struct query *query, const json_t *record)
{
    return (query->user.len == 0 || is_about(record, &query->subject)) &&
           (query->actor.len == 0 || is_by(record, query->actor)) &&
           (query->operation.len == 0 || is_operation(record, query->operation)) &&
           (query->type.len == 0 || ph_bytes_eq(bytes_of(json_object_get(record, "type")), query->type) ||
            (ph_bytes_eq(query->type, PH_BYTES("access")) && gives_access(record))) &&
           is_visible(query->op, record);
}

static int take_record(struct ph_bytes text, void *ctx)
{
    struct query *query = ctx;
    json_t *record = json_loadb((const char *)text.ptr, text.len, JSON_ALLOW_NUL, NULL);
    if (record == NULL) {
        return ph_fail(query->op->err, PH_ECORRUPT, "a record of the audit log is not valid JSON");
    }
    if (!matches(query, record)) {
        json_decref(record);
        return PH_OK;
    }
    ph_audit_hide_ids(record);
    const int result = ph_op_item(query->op, record);
    return result == PH_OK && --query->left == 0 ? 1 : result;
}

/* ---- Arguments ---- */

static int read_range(struct ph_operation *op, struct ph_audit_walk *walk)
{
    const uint64_t now_us = ph_real_us(op->admin->clock);
    const uint64_t retention_us = ph_audit_days(op->admin->audit) * DAY_US;
    const uint64_t trusted_us = ph_trusted_us(op->admin->db, now_us);
    const uint64_t oldest_us = trusted_us > retention_us ? trusted_us - retention_us : 0;
    const uint64_t newest_us = now_us + DAY_US; /* the clock of another server may be ahead */
    struct ph_time_range range;
    struct ph_bytes after = {0};
    int result = ph_op_time_range(op, &range);
    if (result == PH_OK) {
        result = ph_op_text_or(op, "after", PH_BYTES(""), &after);
    }
    walk->since_us = range.since_us < oldest_us ? oldest_us : range.since_us;
    walk->before = ph_uuid_first_of_us(range.until_us < newest_us ? range.until_us : newest_us);
    if (result != PH_OK || after.len == 0) {
        return result;
    }
    struct ph_uuid id;
    const struct ph_uuid epoch = ph_uuid_first_of_us(0);
    if (ph_uuid_parse(after, &id) != PH_OK || !ph_uuid_is_time(&id) || ph_uuid_compare(&id, &epoch) < 0) {
        return ph_fail(op->err, PH_EINVALID, "after: expected the id of an audit record");
    }
    if (ph_uuid_compare(&id, &walk->before) < 0) {
        walk->before = id;
    }
    return PH_OK;
}

static int read_filters(struct ph_operation *op, struct query *query)
{
    const int result = ph_op_text_or(op, "user", PH_BYTES(""), &query->user);
    query->subject = ph_op_subject_of(op->admin, query->user, &op->arena);
    PH_TRY(result);
    PH_TRY(ph_op_text_or(op, "actor", PH_BYTES(""), &query->actor));
    PH_TRY(ph_op_text_or(op, "operation", PH_BYTES(""), &query->operation));
    PH_TRY(ph_op_text_or(op, "type", PH_BYTES(""), &query->type));
    if (query->type.len > 0 && !ph_bytes_has_word(PH_BYTES("change read access"), query->type)) {
        return ph_fail(op->err, PH_EINVALID, "type: expected change, read or access");
    }
    return ph_op_number_or(op, "limit", UINT_MAX, UINT_MAX, &query->left);
}

int ph_op_audit(struct ph_operation *op)
{
    if (op->admin->audit == NULL || ph_audit_days(op->admin->audit) == 0) {
        return ph_fail(op->err, PH_EINVALID, "the audit log is not stored: set audit.days");
    }
    struct query query = {.op = op};
    struct ph_audit_walk walk = {.each = take_record, .ctx = &query};
    PH_TRY(read_filters(op, &query));
    PH_TRY(read_range(op, &walk));
    return query.left > 0 ? ph_store_audit_walk(op->admin->db, &walk, op->err) : PH_OK;
}
