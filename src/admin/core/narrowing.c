/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/core/narrowing.h"

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/listing.h"
#include "auth/grant.h"
#include "base/local.h"
#include "store/account/account_index.h"

int ph_op_each_domain(struct ph_operation *op, int (*each)(struct ph_bytes domain, void *ctx))
{
    if (!ph_grant_is_limited(op->request->grant)) {
        return ph_domain_list(op->admin->accounts, each, op, op->err);
    }
    for (struct ph_bytes rest = op->request->grant->domains; rest.len > 0;) {
        const struct ph_bytes domain = ph_bytes_next_word(&rest);
        struct ph_error failure = {0};
        const int found = ph_domain_check(op->admin->accounts, domain, &failure);
        if (found == PH_OK) {
            PH_TRY(each(domain, op));
        } else if (found != PH_ENOTFOUND) {
            PH_TRY(ph_fail(op->err, found, "%s", failure.text));
        }
    }
    return PH_OK;
}

struct filter {
    struct ph_operation *op;
    int (*each)(struct ph_id user, void *ctx);
};

static int pass_covered(struct ph_id user, void *ctx)
{
    const struct filter *filter = ctx;
    const struct ph_bytes address = ph_op_address(filter->op, user);
    return ph_bytes_find(address, '@') < address.len && ph_grant_covers(filter->op->request->grant, address)
               ? filter->each(user, filter->op)
               : PH_OK;
}

int ph_op_each_user(struct ph_operation *op, struct ph_bytes domain, struct ph_bytes after,
                    int (*each)(struct ph_id user, void *ctx))
{
    if (domain.len > 0 || !ph_grant_is_limited(op->request->grant)) {
        return ph_user_list_after(op->admin->accounts, domain, after, each, op, op->err);
    }
    bool has_index = ph_db_traits(op->admin->db)->is_local;
    PH_TRY(has_index ? PH_OK : ph_store_index_is_complete(op->admin->db, &has_index, op->err));
    /* Without an index of each domain's users, one scan serves all the domains. */
    if (!has_index) {
        return ph_user_list_after(op->admin->accounts, domain, after, pass_covered,
                                  &(struct filter){op, each}, op->err);
    }
    for (struct ph_bytes rest = op->request->grant->domains; rest.len > 0;) {
        domain = ph_bytes_next_word(&rest);
        if (after.len == 0 || ph_bytes_eq(ph_grant_domain_of(after), domain)) {
            PH_TRY(ph_user_list_after(op->admin->accounts, domain, after, each, op, op->err));
            after = PH_BYTES("");
        }
    }
    return PH_OK;
}

int ph_op_each_selected_user(struct ph_operation *op, int (*each)(struct ph_id user, void *ctx))
{
    struct ph_bytes domain;
    struct ph_bytes after = {0};
    PH_TRY(ph_op_text_or(op, "domain", PH_BYTES(""), &domain));
    PH_TRY(ph_op_text_or(op, "after", PH_BYTES(""), &after));
    if (domain.len > 0) {
        PH_TRY(ph_domain_check(op->admin->accounts, domain, op->err));
    }
    return ph_op_each_user(op, domain, after, each);
}

struct selection {
    const struct ph_admin_sink *sink;
    const char *member;
    struct ph_bytes domain;
};

static int pass_selected(void *ctx, json_t *item, struct ph_error *err)
{
    const struct selection *selection = ctx;
    const struct ph_bytes name = ph_op_bytes_of(json_object_get(item, selection->member));
    return ph_bytes_eq(ph_grant_domain_of(name), selection->domain)
               ? selection->sink->item(selection->sink->ctx, item, err)
               : PH_OK;
}

int ph_op_run_selecting(struct ph_operation *op, const struct ph_op_declaration *declaration,
                        int (*run)(struct ph_operation *op))
{
    const struct ph_op_argument *row = ph_op_argument(declaration, "of-domain");
    if (row == NULL || json_object_get(op->request->arguments, row->key) == NULL) {
        return run(op);
    }
    struct selection selection = {op->sink, row->selects_by};
    PH_TRY(ph_op_text(op, row->key, &selection.domain));
    PH_TRY(ph_domain_canonical(selection.domain, &op->arena, &selection.domain, op->err));
    PH_TRY(op->admin->accounts == NULL ? PH_OK
                                       : ph_domain_check(op->admin->accounts, selection.domain, op->err));
    const struct ph_admin_sink sink = {.ctx = &selection, .item = pass_selected};
    op->sink = &sink;
    const int result = run(op);
    op->sink = selection.sink;
    return result;
}

struct grouping {
    struct ph_accounts *accounts;
    json_t *groups;
};

static int group_user(struct ph_id user, void *ctx)
{
    const struct grouping *grouping = ctx;
    const struct ph_bytes domain = ph_domain_of(ph_user_name(grouping->accounts, user));
    json_t *users =
        domain.len == 0 ? NULL : json_object_getn(grouping->groups, (const char *)domain.ptr, domain.len);
    if (users != NULL) {
        json_array_append_new(users, ph_op_string(user.text));
    }
    return PH_OK;
}

/* Without the account index, listing the users of one domain reads them all. So several domains share one list. */
int ph_op_group_users(struct ph_accounts *accounts, json_t *groups, struct ph_error *err)
{
    const size_t count = json_object_size(groups);
    const char *domain = count == 1 ? json_object_iter_key(json_object_iter(groups)) : "";
    return count == 0 ? PH_OK
                      : ph_user_list(accounts, ph_bytes_str(domain), group_user,
                                     &(struct grouping){accounts, groups}, err);
}
