/* SPDX-License-Identifier: Apache-2.0 */
/* The commands and metrics of the directory. */
#include "account/directory/directory.h"
#include "admin/operations/metrics-private.h"
#include "base/local.h"
#include "base/metric_ids.h"
#include "store/account/user.h"

void ph_scrape_ldap(struct ph_scrape *scrape, enum ph_metric metric)
{
    struct ph_ldap_client *client = ph_directory_client(scrape->admin->accounts);
    struct ph_ldap_server_status status;
    for (unsigned i = 0; client != NULL && ph_ldap_server_status(client, i, &status); i++) {
        const uint64_t count = metric == PH_METRIC_LDAP_REQUESTS ? status.requests : status.errors;
        const uint64_t is_up = status.error.code == PH_OK ? 1 : 0;
        ph_scrape_value(scrape, metric, status.url, metric == PH_METRIC_LDAP_UP ? is_up : count);
    }
}

static int check_configured(struct ph_operation *op)
{
    return ph_directory_client(op->admin->accounts) != NULL
               ? PH_OK
               : ph_fail(op->err, PH_EINVALID, "no directory is configured: set ldap.urls");
}

static int put_field(struct ph_operation *op, const char *field, struct ph_bytes value)
{
    return value.len == 0
               ? PH_OK
               : ph_op_item(op, json_pack("{s:s, s:o}", "field", field, "value", ph_op_string(value)));
}

static int put_report(struct ph_operation *op, const struct ph_directory_report *report)
{
    const struct ph_directory_user *user = &report->user;
    const char *type = report->is_group ? "group" : "alias";
    const struct {
        const char *name;
        struct ph_bytes value;
    } fields[] = {
        {"type", ph_bytes_str(user->id.len > 0 ? "user" : type)},
        {"address", user->address},
        {"dn", user->dn},
        {"id", user->id},
        {"display_name", user->display_name},
        {"quota", user->quota},
        {"disabled", ph_bytes_str(user->is_disabled ? "true" : "")},
        {"ignored", ph_bytes_str(report->is_used
                                     ? ""
                                     : "the domain is not served, or a local user or alias has the address")},
    };
    struct ph_bytes rows = report->targets;
    struct ph_bytes target;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        PH_TRY(put_field(op, fields[i].name, fields[i].value));
    }
    while (ph_directory_next_target(&rows, &target)) {
        PH_TRY(put_field(op, "target", target));
    }
    return PH_OK;
}

int ph_op_ldap_lookup(struct ph_operation *op)
{
    struct ph_directory_report report = {0};
    struct ph_bytes name = {0};
    PH_TRY(check_configured(op));
    PH_TRY(ph_op_text(op, "name", &name));
    PH_TRY(ph_directory_describe(op->admin->accounts, name, &op->arena, &report, op->err));
    if (report.user.id.len == 0 && report.targets.len == 0) {
        return ph_fail(op->err, PH_ENOTFOUND,
                       "the directory has no user, alias or group with members named %.120s",
                       ph_arena_strdup(&op->arena, name));
    }
    return put_report(op, &report);
}

int ph_op_ldap_link(struct ph_operation *op)
{
    struct ph_bytes address = {0};
    PH_TRY(check_configured(op));
    /* ph_op_user would retire an account whose address has a new entry, which is the account to link. */
    PH_TRY(ph_op_user_name(op, "user", &address));
    struct ph_id user = ph_op_id_of(op, address);
    if (ph_store_user_check(op->admin->db, user, NULL) != PH_OK) {
        PH_TRY(ph_op_user(op, &user));
    }
    const int result = ph_directory_link(op->admin->accounts, user, op->err);
    ph_auth_forget(op->admin->auth, user);
    return result;
}
