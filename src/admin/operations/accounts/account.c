/* SPDX-License-Identifier: Apache-2.0 */
/* Domains, users and aliases. */
#include "account/address.h"
#include "account/domain_settings.h"
#include "account/listing.h"
#include "account/mapping/references.h"
#include "admin/account/account_data.h"
#include "admin/account/forward_author.h"
#include "admin/account/withdrawn.h"
#include "admin/core/narrowing.h"
#include "admin/operations/accounts/customer.h"
#include "admin/operations/accounts/domain.h"
#include "admin/operations/accounts/invitation.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/accounts/missing_target.h"
#include "admin/operations/functions.h"
#include "admin/operations/permission.h"
#include "admin/operations/policy/journal_address.h"
#include "admin/operations/policy/rules.h"
#include "auth/access.h"
#include "auth/password/user_password.h"
#include "base/local.h"
#include "base/mem.h"

enum { PASSWORD_MAX = 4096 };

/* ---- Domains ---- */

int ph_op_domain_add(struct ph_operation *op)
{
    struct ph_bytes domain;
    int result = ph_op_text(op, "domain", &domain);
    result = result == PH_OK ? ph_domain_canonical(domain, &op->arena, &domain, op->err) : result;
    result = result == PH_OK ? ph_account_learn_changes(op->admin, op->err) : result;
    result = result == PH_OK ? ph_op_domain_prepare_addition(op, domain) : result;
    result = result == PH_OK ? ph_domain_add(op->admin->accounts, domain, op->err) : result;
    const bool has_key = !ph_op_flag(op, "no-key");
    return has_key && (result == PH_OK || result == PH_ECONFLICT) ? ph_op_dkim_provide(op) : result;
}

static int each_domain(struct ph_bytes domain, void *ctx)
{
    return ph_op_item(ctx, json_pack("{s:o}", "domain", ph_op_string(domain)));
}

int ph_op_domain_list(struct ph_operation *op)
{
    return ph_op_each_domain(op, each_domain);
}

/* ---- Users ---- */

static int verify(struct ph_operation *op, struct ph_bytes password);

/* The password is the request's content, so that it stands in no JSON and in no argument. */
static int with_password(struct ph_operation *op,
                         int (*use)(struct ph_operation *op, struct ph_bytes password))
{
    struct ph_spool *content = op->request->content;
    if (content == NULL || content->size == 0) {
        return ph_fail(op->err, PH_EINVALID, "expected a password, found none");
    }
    if (content->size > PASSWORD_MAX) {
        return ph_fail(op->err, PH_EINVALID, "the password is longer than %d bytes", PASSWORD_MAX);
    }
    uint8_t password[PASSWORD_MAX];
    size_t len = (size_t)content->size;
    int result = ph_spool_read(content, 0, password, len, op->err);
    if (result == PH_OK) {
        result = use(op, ph_bytes_of(password, len));
    }
    if (result == PH_OK && use != verify) {
        ph_op_warn(op, ph_op_password_warning(op, ph_bytes_of(password, len)));
    }
    ph_wipe(password, len);
    return result;
}

static int insert_user(struct ph_operation *op, struct ph_bytes address, void *password)
{
    return ph_user_add(op->admin->accounts, address, *(const struct ph_bytes *)password, op->err);
}

static int add_user(struct ph_operation *op, struct ph_bytes password)
{
    struct ph_bytes user = {0};
    int result = ph_op_text(op, "user", &user);
    result = result == PH_OK ? ph_address_canonical(user, &op->arena, &user, op->err) : result;
    result =
        result == PH_OK ? ph_op_adding(op, user, ph_op_flag(op, "force"), insert_user, &password) : result;
    ph_op_warn(op, result == PH_OK ? ph_op_inheritance_warning(op, user) : NULL);
    return result;
}

int ph_op_user_add(struct ph_operation *op)
{
    return ph_op_flag(op, "invite") ? ph_op_add_invited(op, add_user) : with_password(op, add_user);
}

static int set_password(struct ph_operation *op, struct ph_bytes password)
{
    struct ph_id user;
    PH_TRY(ph_account_learn_changes(op->admin, op->err)); /* another server may just have started an epoch */
    int result = ph_op_settled_user(op, &user);
    if (result == PH_OK) {
        result = ph_user_set_password(op->admin->accounts, user, password, op->err);
        /* Whatever the result says: of an unknown outcome the old password is the one to forget. */
        ph_auth_forget(op->admin->auth, user);
    }
    result = result == PH_OK ? ph_access_end_sessions(op->admin->auth, user, PH_SESSIONS_EXCEPT_HTTP, op->err)
                             : result;
    return result == PH_OK ? ph_op_after_new_password(op, user) : result;
}

int ph_op_user_passwd(struct ph_operation *op)
{
    return with_password(op, set_password);
}

static int verify(struct ph_operation *op, struct ph_bytes password)
{
    struct ph_id user;
    int result = ph_op_user(op, &user);
    if (result != PH_OK) {
        return result;
    }
    struct ph_address nobody = {.family = PH_ADDRESS_UNIX};
    struct ph_login *login = ph_login_new(op->admin->auth, &nobody, "admin");
    struct ph_wait wait;
    ph_wait_init(&wait);
    ph_login_password(login, ph_op_address(op, user), password, ph_wait_wake, &wait);
    (void)ph_wait_end(&wait);
    if (ph_login_state(login) != PH_LOGIN_OK) {
        const struct ph_error *err = ph_login_error(login);
        result = err->code == PH_EDENIED && !ph_user_is_blocked(op->admin->accounts, user)
                     ? ph_fail(op->err, PH_EDENIED, "the password is wrong")
                     : ph_fail(op->err, err->code, "%s", err->text);
    }
    ph_login_free(&login);
    return result;
}

int ph_op_user_verify(struct ph_operation *op)
{
    return with_password(op, verify);
}

static int each_user(struct ph_id user, void *ctx)
{
    return ph_op_item(ctx, json_pack("{s:o}", "user", ph_op_address_json(ctx, user)));
}

int ph_op_user_list(struct ph_operation *op)
{
    return ph_op_each_selected_user(op, each_user);
}

/* ---- Aliases ---- */

static const char *const type_names[] = {
    [PH_MAPPING_ALIAS] = "alias",
    [PH_MAPPING_GROUP] = "group",
    [PH_MAPPING_FORWARD] = "forward",
};

static int read_mapping(struct ph_operation *op, struct ph_mapping *out_mapping)
{
    struct ph_bytes type = {0};
    int result = ph_op_text(op, "address", &out_mapping->source);
    if (result == PH_OK) {
        result = ph_op_text(op, "target", &out_mapping->target);
    }
    if (result == PH_OK) {
        result = ph_op_text_or(op, "type", PH_BYTES("alias"), &type);
    }
    if (result != PH_OK) {
        return result;
    }
    for (unsigned i = 0; i < sizeof type_names / sizeof type_names[0]; i++) {
        if (ph_bytes_eq(type, ph_bytes_str(type_names[i]))) {
            out_mapping->type = i;
            return PH_OK;
        }
    }
    return ph_fail(op->err, PH_EINVALID, "type: expected alias, group or forward, found \"%.*s\"",
                   (int)(type.len > 60 ? 60 : type.len), (const char *)type.ptr);
}

/* The forward of a user who has left belongs to their domain, so their suspension would not stop it. */
static int check_leaver(struct ph_operation *op, const struct ph_mapping *mapping)
{
    struct ph_bytes address = {0};
    if (mapping->type != PH_MAPPING_FORWARD ||
        ph_address_canonical(mapping->source, &op->arena, &address, NULL) != PH_OK) {
        return PH_OK;
    }
    const struct ph_id user = ph_op_id_of(op, address);
    return ph_account_state_get(ph_accounts_states(op->admin->accounts), PH_ACCOUNT_CLOSED, user.text, NULL,
                                NULL)
               ? ph_op_check_site_suspension(op, user)
               : PH_OK;
}

/* Any other fault of MAPPING is the better error. */
static int check_target(struct ph_operation *op, struct ph_mapping *mapping)
{
    if (ph_op_check_target(op, mapping) == PH_OK) {
        return PH_OK;
    }
    const struct ph_error missing = *op->err;
    PH_TRY(ph_mapping_check(op->admin->accounts, mapping, op->err));
    *op->err = missing;
    return missing.code;
}

int ph_op_alias_add(struct ph_operation *op)
{
    struct ph_mapping mapping = {0};
    int result = read_mapping(op, &mapping);
    result = result == PH_OK ? ph_op_journal_check_caller(op, mapping.source) : result;
    result = result == PH_OK ? check_leaver(op, &mapping) : result;
    result = result == PH_OK ? check_target(op, &mapping) : result;
    mapping.is_copy = ph_op_flag(op, "restores");
    result = result == PH_OK ? ph_mapping_add(op->admin->accounts, &mapping, op->err) : result;
    if (result == PH_OK) {
        ph_op_warn_of_isolated_alias(op, &mapping);
        result = ph_forward_note_author(op->admin->accounts, &mapping,
                                        ph_op_recorded_author(op->request, ph_op_author(op->request)),
                                        &op->arena, op->err);
    }
    return result;
}

static int adopt_type(const struct ph_mapping *stored, void *ctx)
{
    struct ph_mapping *wanted = ctx;
    if (ph_bytes_ieq(stored->target, wanted->target)) {
        wanted->type = stored->type;
    }
    return PH_OK;
}

/* Names the type of a mapping that differs from MISSING only in that. */
static void explain_missing(struct ph_operation *op, const struct ph_mapping *missing)
{
    struct ph_mapping other = *missing;
    if (ph_mapping_list(op->admin->accounts, missing->source, adopt_type, &other, NULL) == PH_OK &&
        other.type != missing->type) {
        (void)ph_fail(op->err, PH_ENOTFOUND, "no such mapping of type %s, but one of type %s: use --type %s",
                      type_names[missing->type], type_names[other.type], type_names[other.type]);
    }
}

/* Names the mappings at FIRST, which have ended with their target. */
static void warn_of_ended(struct ph_operation *op, const struct ph_reference *first)
{
    enum { NAMED_MAX = 10 };
    const char *names = "";
    unsigned count = 0;
    for (const struct ph_reference *at = first; at != NULL; at = at->next) {
        if (ph_op_covers(op->request, at->mapping.source) && count++ < NAMED_MAX) {
            names =
                ph_arena_printf(&op->arena, "%s %s", names, ph_arena_strdup(&op->arena, at->mapping.source));
        }
    }
    if (count > 0) {
        ph_op_warn(op, ph_arena_printf(&op->arena, "%s has ended, and is no longer a target of%s%s",
                                       ph_arena_strdup(&op->arena, first->mapping.target), names,
                                       count > NAMED_MAX ? " and more" : ""));
    }
}

int ph_op_alias_remove(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    struct ph_mapping mapping = {0};
    struct ph_reference *references = NULL;
    struct ph_bytes address = {0};
    PH_TRY(read_mapping(op, &mapping));
    PH_TRY(ph_op_journal_check_caller(op, mapping.source));
    PH_TRY(ph_op_journal_check_mapping(op, &mapping));
    const bool may_end = mapping.type != PH_MAPPING_FORWARD &&
                         ph_address_canonical(mapping.source, &op->arena, &address, NULL) == PH_OK;
    const struct ph_id source = may_end ? ph_user_id(accounts, address) : PH_NO_ID;
    PH_TRY(may_end ? ph_references_find_exact(accounts, source, &op->arena, &references, op->err) : PH_OK);
    const int result = ph_mapping_remove(accounts, &mapping, op->err);
    if (result == PH_ENOTFOUND) {
        explain_missing(op, &mapping);
    }
    PH_TRY(result);
    PH_TRY(ph_withdrawn_note_mapping(accounts, &mapping, op->err));
    PH_TRY(ph_forward_note_author(accounts, &mapping, PH_AUTHOR_SITE, &op->arena, op->err));
    warn_of_ended(op, ph_user_is_current(accounts, source) ? NULL : references);
    return may_end ? ph_op_forget_rules(op, ph_rules_forget_group, address) : PH_OK;
}

static int each_mapping(const struct ph_mapping *mapping, void *ctx)
{
    struct ph_operation *op = ctx;
    if (!ph_op_covers(op->request, mapping->source)) {
        return PH_OK;
    }
    return ph_op_item(op, json_pack("{s:o, s:o, s:s}", "address", ph_op_string(mapping->source), "target",
                                    ph_op_string(mapping->target), "type", type_names[mapping->type]));
}

int ph_op_alias_list(struct ph_operation *op)
{
    struct ph_bytes address;
    struct ph_bytes after = {0};
    int result = ph_op_text_or(op, "address", PH_BYTES(""), &address);
    result = result == PH_OK ? ph_op_text_or(op, "after", PH_BYTES(""), &after) : result;
    if (result == PH_OK && address.len == 0) {
        return ph_mapping_list_after(op->admin->accounts, after, each_mapping, op, op->err);
    }
    return result == PH_OK ? ph_mapping_list(op->admin->accounts, address, each_mapping, op, op->err)
                           : result;
}
