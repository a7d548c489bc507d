/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/permission.h"

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/old_names.h"
#include "account/user_name.h"
#include "admin/core/declaration.h"
#include "admin/core/operations-private.h"
#include "admin/operations/accounts/address_pattern.h"
#include "admin/operations/permission_limits.h"
#include "auth/credential/second_factor.h"
#include "auth/credential/tokens.h"
#include "auth/roles.h"
#include "base/local.h"
#include "delivery/policy/policy.h"

/* ---- Domains ---- */

/* In a keyspace shared with James, a user's name may lack "@", and then only looks like a domain. */
static bool covers_name(const struct ph_grant *grant, const char *key, const json_t *value)
{
    const struct ph_bytes text = ph_op_bytes_of(value);
    return ph_grant_covers_text(grant, text) &&
           (strcmp(key, "user") != 0 || ph_bytes_find(text, '@') < text.len);
}

static int check_name(const struct ph_grant *grant, const char *operation, const char *key,
                      const json_t *value, struct ph_error *err)
{
    bool is_covered = json_array_size(value) > 0 || covers_name(grant, key, value);
    for (size_t i = 0; is_covered && i < json_array_size(value); i++) {
        is_covered = covers_name(grant, key, json_array_get(value, i));
    }
    return is_covered ? PH_OK
                      : ph_fail(err, PH_EDENIED, "%s: \"%s\" is not in one of your domains", operation, key);
}

/* Some operations remove brackets, spaces or a final dot, so a spelling with one could hide a domain of the site. */
static int check_destination(const struct ph_admin *admin, const struct ph_admin_request *request,
                             const char *key, const json_t *value, struct ph_error *err)
{
    const struct ph_bytes text = ph_op_bytes_of(value);
    const struct ph_bytes domain = ph_grant_domain_of(text);
    PH_LOCAL_ARENA(arena);
    struct ph_bytes canonical = {0};
    const bool is_plain =
        json_is_string(value) && ph_bytes_find(text, 0) == text.len &&
        (domain.len == text.len || (ph_domain_canonical(domain, &arena, &canonical, NULL) == PH_OK &&
                                    domain.ptr[domain.len - 1] != '.'));
    struct ph_error cause = {0};
    const int found = !is_plain ? PH_OK
                      : ph_grant_covers_text(request->grant, text)
                          ? PH_ENOTFOUND
                          : ph_domain_check(admin->accounts, domain, &cause);
    if (found != PH_OK && found != PH_ENOTFOUND) {
        return ph_fail(err, found, "%s", cause.text);
    }
    return found == PH_ENOTFOUND
               ? PH_OK
               : ph_fail(err, PH_EDENIED, "%s: \"%s\" must be in one of your domains, or outside this site",
                         request->operation, key);
}

static int refuse_site(const char *operation, struct ph_error *err)
{
    return ph_fail(err, PH_EDENIED, "%s: this request needs rights for all domains", operation);
}

bool ph_op_suits_domains(const struct ph_op_declaration *declaration)
{
    return (declaration->flags & PH_OP_NARROWS) != 0 || ph_op_first_with(declaration, PH_OP_NAME) != NULL;
}

int ph_admin_check_names(const struct ph_grant *grant, const char *operation, const json_t *arguments,
                         struct ph_error *err)
{
    if (!ph_grant_is_limited(grant)) {
        return PH_OK;
    }
    const struct ph_op_declaration *declaration = ph_op_declaration(operation);
    int result =
        declaration != NULL && ph_op_suits_domains(declaration) ? PH_OK : refuse_site(operation, err);
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)arguments, key, value)
    {
        if (result == PH_OK && ph_op_has_trait(declaration, key, PH_OP_NAME)) {
            result = check_name(grant, operation, key, value, err);
        }
    }
    return result;
}

static int check_domains(const struct ph_admin *admin, const struct ph_admin_request *request,
                         struct ph_error *err)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(request->operation);
    bool is_confined = (declaration->flags & PH_OP_NARROWS) != 0;
    int result = ph_admin_check_names(request->grant, request->operation, request->arguments, err);
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)request->arguments, key, value)
    {
        if (result == PH_OK && !ph_op_has_trait(declaration, key, PH_OP_ANY_ROLE)) {
            result = ph_fail(err, PH_EDENIED, "%s: \"%.60s\" needs rights for all domains", declaration->name,
                             key);
        } else if (result == PH_OK && ph_op_has_trait(declaration, key, PH_OP_DESTINATION)) {
            result = check_destination(admin, request, key, value, err);
        }
        is_confined = is_confined || ph_op_has_trait(declaration, key, PH_OP_NAME);
    }
    result = result == PH_OK && !is_confined ? refuse_site(declaration->name, err) : result;
    return result == PH_OK ? ph_admin_check_limits(admin, request, err) : result;
}

/* ---- The accounts of administrators ---- */

static bool is_wider(const struct ph_admin *admin, const struct ph_admin_request *request,
                     struct ph_bytes user, struct ph_arena *arena)
{
    struct ph_role role;
    /* Rules accept an address in angle brackets, and with a final dot. */
    user = ph_without_brackets(ph_bytes_trim(user));
    user.len -= user.len > 0 && user.ptr[user.len - 1] == '.' ? 1 : 0;
    return ph_user_canonical(admin->accounts, user, arena, &user, NULL) == PH_OK &&
           ph_role_get(admin->accounts, ph_request_id(admin, request, user), arena, &role) &&
           !ph_grant_includes(request->grant, &role.grant);
}

static bool has_wider_user(const struct ph_admin *admin, const struct ph_grant *grant, struct ph_bytes domain,
                           struct ph_arena *arena)
{
    const struct ph_administrator *one = ph_domain_canonical(domain, arena, &domain, NULL) == PH_OK
                                             ? ph_roles_list(admin->accounts, arena)
                                             : NULL;
    while (one != NULL && (!ph_bytes_eq(ph_grant_domain_of(one->address), domain) ||
                           ph_grant_includes(grant, &one->role.grant))) {
        one = one->next;
    }
    return one != NULL;
}

static int check_role(const struct ph_admin *admin, const struct ph_admin_request *request,
                      struct ph_error *err)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(request->operation);
    if ((declaration->flags & (PH_OP_ACCESS | PH_OP_CONTROLS | PH_OP_REPLIES)) == 0) {
        return PH_OK;
    }
    const json_t *user = ph_op_first_name(declaration, request->arguments);
    const json_t *domain = json_object_get(request->arguments, "domain");
    PH_LOCAL_ARENA(arena);
    const bool is_refused = user != NULL
                                ? is_wider(admin, request, ph_op_bytes_of(user), &arena)
                                : has_wider_user(admin, request->grant, ph_op_bytes_of(domain), &arena);
    return is_refused ? ph_fail(err, PH_EDENIED, "%s: %s an administrator with rights that you lack",
                                request->operation, user != NULL ? "the user is" : "the domain has")
                      : PH_OK;
}

/* A session alone must not remove its own second factor, set the password that the pages ask for before they do, or choose
 * the OIDC subject that signs in without either. */
static int check_own_factor(const struct ph_admin *admin, const struct ph_admin_request *request,
                            struct ph_error *err)
{
    const struct ph_bytes prefix = PH_BYTES("admin:");
    const struct ph_bytes actor = ph_bytes_str(request->actor == NULL ? "" : request->actor);
    const bool is_guarded = ph_op_has_flag(request->operation, PH_OP_NOT_OWN) ||
                            json_object_get(request->arguments, "oidc-subject") != NULL;
    if (!is_guarded || !ph_bytes_starts(actor, prefix)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_bytes user = ph_op_bytes_of(json_object_get(request->arguments, "user"));
    const bool is_refused =
        ph_user_canonical(admin->accounts, user, &arena, &user, NULL) == PH_OK &&
        ph_bytes_eq(user, ph_bytes_from(actor, prefix.len)) &&
        ph_second_factor_of(admin->accounts, ph_request_id(admin, request, user)) != PH_SECOND_FACTOR_NONE;
    return is_refused ? ph_fail(err, PH_EDENIED,
                                "%s: your own account has a second factor; use the form that asks for your "
                                "current password, or ask another administrator",
                                request->operation)
                      : PH_OK;
}

/* ---- What is closed to a caller within their own domains ---- */

static bool is_suspended(const struct ph_admin *admin, struct ph_bytes name, struct ph_arena *arena)
{
    struct ph_bytes domain = {0};
    return ph_domain_canonical(ph_grant_domain_of(name), arena, &domain, NULL) == PH_OK &&
           ph_domain_is_suspended(admin->accounts, domain);
}

/* A user or an alias with the name of a subaddress would get that part of the administrator's mail. */
static bool is_subaddress_of_wider(const struct ph_admin *admin, const struct ph_admin_request *request,
                                   struct ph_bytes name, struct ph_arena *arena)
{
    const size_t tag = ph_bytes_find(name, (uint8_t)admin->subaddress_separator);
    return tag < ph_bytes_find(name, '@') &&
           is_wider(admin, request,
                    ph_address_join(ph_bytes_first(name, tag), ph_grant_domain_of(name), arena), arena);
}

/* The alias that a rename has left still gets the administrator's mail, such as that which resets a password elsewhere. */
static bool is_old_name_of_wider(const struct ph_admin *admin, const struct ph_admin_request *request,
                                 struct ph_bytes name, struct ph_arena *arena)
{
    if (ph_address_canonical(ph_without_brackets(ph_bytes_trim(name)), arena, &name, NULL) != PH_OK) {
        return false;
    }
    name = ph_policy_base_address(name, admin->subaddress_separator, arena);
    return ph_user_follow_rename(admin->accounts, &name, arena, &(struct ph_error){0}) != PH_OK ||
           is_wider(admin, request, name, arena);
}

/* How much mail an operation reaches through one of its names. */
enum reach { REACHES_NOBODY, REACHES_THE_USER, REACHES_EVERY_USER };

static const char *refusal_of(const struct ph_admin *admin, const struct ph_admin_request *request,
                              struct ph_bytes name, enum reach reach)
{
    const char *refusal = NULL;
    PH_LOCAL_ARENA(arena);
    const size_t at = ph_bytes_find(ph_bytes_trim(name), '@');
    const bool is_domain = at == 0 || at == ph_bytes_trim(name).len;
    if (is_suspended(admin, name, &arena)) {
        refusal = "the domain is suspended";
    } else if (reach != REACHES_NOBODY && (is_wider(admin, request, name, &arena) ||
                                           is_subaddress_of_wider(admin, request, name, &arena) ||
                                           is_old_name_of_wider(admin, request, name, &arena))) {
        refusal = "the user is an administrator with rights that you lack";
    } else if (reach == REACHES_EVERY_USER && is_domain &&
               has_wider_user(admin, request->grant, ph_grant_domain_of(name), &arena)) {
        refusal = "the domain has an administrator with rights that you lack, whose mail this would include";
    }
    return refusal;
}

const char *ph_admin_mail_refusal(const struct ph_admin *admin, const struct ph_grant *grant,
                                  struct ph_bytes address)
{
    return ph_grant_is_limited(grant)
               ? refusal_of(admin, &(struct ph_admin_request){.grant = grant}, address, REACHES_THE_USER)
               : NULL;
}

static struct ph_bytes argument(const struct ph_admin_request *request, const char *key)
{
    return ph_op_bytes_of(json_object_get(request->arguments, key));
}

static enum reach reach_of(const struct ph_admin_request *request, const json_t *name)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(request->operation);
    const json_t *first = ph_op_first_name(declaration, request->arguments);
    /* The other names are those who get or lose an access. */
    if (first != NULL && name != first) {
        return REACHES_NOBODY;
    }
    const bool starts_journal =
        strcmp(request->operation, "policy set") == 0 &&
        ph_bytes_ieq(argument(request, "key"), ph_bytes_str(ph_settings[PH_SETTING_JOURNAL].name)) &&
        !ph_bytes_ieq(argument(request, "value"), PH_BYTES("none"));
    const bool maps_domain = strcmp(request->operation, "alias add") == 0 &&
                             ph_bytes_starts(argument(request, "target"), PH_BYTES("@"));
    return (declaration->flags & PH_OP_EVERY_USER) != 0 || starts_journal || maps_domain ? REACHES_EVERY_USER
                                                                                         : REACHES_THE_USER;
}

/* A suspended domain, and the account of a wider administrator, allow only what changes nothing and shows no mail. */
static int check_closed(const struct ph_admin *admin, const struct ph_admin_request *request,
                        struct ph_error *err)
{
    const struct ph_op_declaration *declaration = ph_op_declaration(request->operation);
    if (!ph_grant_is_limited(request->grant) || (declaration->flags & PH_OP_EXEMPT) != 0) {
        return PH_OK;
    }
    const char *refusal = NULL;
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)request->arguments, key, value)
    {
        const size_t count = json_is_array(value) ? json_array_size(value) : 1;
        const bool is_name = ph_op_has_trait(declaration, key, PH_OP_NAME);
        for (size_t i = 0; is_name && refusal == NULL && i < count; i++) {
            const json_t *name = json_is_array(value) ? json_array_get(value, i) : value;
            refusal = refusal_of(admin, request, ph_op_bytes_of(name), reach_of(request, value));
        }
    }
    return refusal == NULL ? PH_OK : ph_fail(err, PH_EDENIED, "%s: %s", request->operation, refusal);
}

/* ---- The check ---- */

int ph_admin_check(const struct ph_admin *admin, const struct ph_admin_request *request, struct ph_error *err)
{
    if (request->grant == NULL) {
        return PH_OK;
    }
    struct ph_admin_request checked = *request;
    const char *submitted = strcmp(request->operation, "task submit") == 0
                                ? json_string_value(json_object_get(request->arguments, "operation"))
                                : NULL;
    const bool is_task = submitted != NULL && ph_op_has_flag(submitted, PH_OP_TASK);
    if (is_task) {
        checked.operation = submitted;
        checked.arguments = json_object_get(request->arguments, "arguments");
    }
    PH_TRY(ph_admin_check_scopes(request->grant, checked.operation, err));
    if (ph_grant_is_limited(request->grant)) {
        PH_TRY(check_domains(admin, &checked, err));
    }
    PH_TRY(check_closed(admin, &checked, err));
    PH_TRY(check_own_factor(admin, &checked, err));
    return check_role(admin, &checked, err);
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
        if (result == PH_OK && !ph_bytes_has_word(ph_bytes_str(list), domain)) {
            list = ph_arena_printf(&op->arena, "%s%s%s", list, list[0] == '\0' ? "" : " ",
                                   ph_arena_strdup(&op->arena, domain));
        }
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
        if ((grant == NULL || (one->scopes & grant->scopes) != 0) &&
            (ph_op_suits_domains(one) || !ph_grant_is_limited(grant))) {
            json_array_append_new(operations, json_string(one->name));
        }
    }
    json_object_update_new(op->result, json_pack("{s:s?, s:o, s:o}", "actor", op->request->actor, "domains",
                                                 domains, "operations", operations));
    return PH_OK;
}
