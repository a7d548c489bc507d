/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the sections "site", "domains" and "users". A setting that the file leaves out stays as it is. */
#include "admin/operations/provision/provision-private.h"

#include "account/address.h"
#include "account/customers.h"
#include "account/directory/directory.h"
#include "account/domain_settings.h"
#include "account/user_name.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/mailbox.h"
#include "mailbox/separator.h"
#include "store/account/user.h"

static int stored_address(struct ph_operation *op, struct ph_bytes text, struct ph_bytes *out_address,
                          struct ph_error *err)
{
    PH_TRY(ph_address_canonical(text, &op->arena, out_address, err));
    return ph_address_respell(op->admin->accounts, out_address, &op->arena, err);
}

struct section {
    struct ph_provision_plan *plan;
    enum ph_quota_scope scope;
    struct ph_provision_settings settings;
    const char **keys;
    size_t key_count;
    json_t *of_customers; /* "CUSTOMER KEY" with the value that one of its domains has in the file */
};

struct owner {
    const json_t *node;
    const char *name;
    bool is_new;
    const char *customer; /* of a domain, after the steps; NULL: none */
    bool joins;           /* the domain gets the settings of that customer */
};

static struct section section_of(struct ph_provision_plan *plan, enum ph_quota_scope scope)
{
    static const char *const of_users[] = {"password", "scram", "second_factor", "shared_with", "authors"};
    enum { USER_KEYS = sizeof of_users / sizeof of_users[0] };
    struct section section = {plan, scope, ph_provision_settings_of(plan->op, scope)};
    section.keys =
        ph_arena_alloc(&plan->op->arena, (section.settings.count + USER_KEYS) * sizeof *section.keys);
    for (size_t i = 0; i < section.settings.count; i++) {
        section.keys[section.key_count++] = section.settings.items[i].key;
    }
    for (size_t i = 0; scope == PH_QUOTA_USER && i < USER_KEYS; i++) {
        section.keys[section.key_count++] = of_users[i];
    }
    return section;
}

/* Returns a new array of the entries of NODE, which may also be a list of names without settings. */
static json_t *named_entries(struct ph_provision_plan *plan, const json_t *node, const char *what)
{
    json_t *entries = json_array();
    if (json_object_get(node, "entries") != NULL) {
        json_array_extend(entries, json_object_get(node, "entries"));
        return entries;
    }
    json_auto_t *names = ph_provision_list(plan, node, what);
    for (size_t i = 0; i < json_array_size(names); i++) {
        const json_t *name = json_array_get(names, i);
        json_array_append_new(entries, json_pack("{s:I, s:O}", "line", ph_json_number(name, "line"), "key",
                                                 json_object_get(name, "text")));
    }
    return entries;
}

/* ---- Settings ---- */

static const char *text_of(struct ph_provision_plan *plan, const json_t *node,
                           const struct ph_provision_setting *setting)
{
    if (setting->source != PH_ACCOUNT_LIMITS || !ph_set_has(node, "items")) {
        return ph_provision_text(plan, node, setting->key);
    }
    json_auto_t *list = ph_provision_list(plan, node, setting->key);
    PH_LOCAL_BUF(words, SIZE_MAX);
    for (size_t i = 0; i < json_array_size(list); i++) {
        ph_buf_printf(&words, "%s%s", i == 0 ? "" : " ", ph_json_text(json_array_get(list, i), "text"));
    }
    return ph_arena_strdup(&plan->op->arena, ph_bytes_str(ph_buf_cstr(&words)));
}

/* The domains of a customer share these settings, so two values would replace each other in every run. */
static void check_customer(const struct section *section, const struct owner *owner, const json_t *node,
                           const char *key, const char *text)
{
    const char *name = ph_arena_printf(&section->plan->op->arena, "%s %s", owner->customer, key);
    const char *other = ph_json_text(section->of_customers, name);
    if (other != NULL && strcmp(other, text) != 0) {
        ph_provision_error(section->plan, node,
                           "%s: the domains of the customer %s share it, and another one has %s", key,
                           owner->customer, other);
    }
    json_object_set_new(section->of_customers, name, json_string(text));
}

static bool may_resume(struct ph_provision_plan *plan, const json_t *node, const char *user)
{
    const char *objection =
        ph_valid_after_resume_objection(plan->op->admin->accounts, ph_provision_id(plan->op, user));
    if (objection != NULL) {
        ph_provision_warn(plan, node, "%s stays suspended, because %s", user, objection);
    }
    return objection == NULL;
}

/* `user leave` suspends too. */
static enum ph_rule_author author_of(const struct section *section, const struct owner *owner,
                                     const struct ph_provision_setting *setting)
{
    const char *key = setting->source == PH_ACCOUNT_CLOSED ? "suspended" : setting->key;
    return ph_provision_author(section->plan, ph_node_get(ph_node_get(owner->node, "authors"), key));
}

/* Warns if a restriction or a customer is replaced, because a command may have set it. A customer's setting never replaces the site's. */
static bool may_replace(const struct section *section, const struct owner *owner, const json_t *node,
                        const struct ph_provision_setting *setting, const char *stored,
                        enum ph_rule_author author)
{
    struct ph_provision_plan *plan = section->plan;
    enum ph_rule_author present = author;
    if (plan->is_import && !plan->updates &&
        (setting->type == PH_OP_FLAG || strcmp(stored, setting->unset) != 0)) {
        const char *name = setting->type == PH_OP_FLAG ? "suspended state" : setting->key;
        json_array_append_new(plan->notes,
                              json_pack("{s:I, s:s}", "line", ph_json_number(node, "line"), "kept", name));
        return false;
    }
    if (plan->is_import || strcmp(stored, setting->unset) == 0) {
        return true;
    }
    if (setting->type == PH_OP_FLAG && !plan->updates) {
        ph_provision_warn(plan, node, "%s stays suspended: run `posthouse %s`, or use --update", owner->name,
                          setting->argument);
        return false;
    }
    if (author != PH_AUTHOR_SITE &&
        (!ph_provision_check(plan, node, setting->key,
                             ph_provision_setting_author(plan->op, owner->name, setting, stored, &present)) ||
         ph_author_binds(present, author))) {
        ph_provision_warn(plan, node, "%s of %s stays %s, because the site has set it", setting->key,
                          owner->name, stored);
        return false;
    }
    if (setting->type != PH_OP_SIZE && setting->type != PH_OP_NUMBER &&
        setting->source != PH_RECORD_DISPLAY_NAME) {
        ph_provision_warn(plan, node, "%s of %s was %s, and the file replaces that", setting->key,
                          owner->name, stored);
    }
    return true;
}

static void add_setting_step(const struct section *section, const struct owner *owner, const json_t *node,
                             const struct ph_provision_setting *setting, const char *text, const char *stored)
{
    const bool is_flag = setting->type == PH_OP_FLAG;
    const bool is_cleared = is_flag && strcmp(text, setting->unset) == 0;
    const char *operation = is_cleared ? setting->argument : setting->operation;
    enum ph_provision_phase phase =
        setting->source == PH_ACCOUNT_CLOSED && !ph_set_has(section->plan->new_shared, owner->name)
            ? PH_PHASE_LEAVERS
            : PH_PHASE_SETTINGS;
    if (section->scope != PH_QUOTA_USER) {
        const bool is_late = (owner->is_new && !owner->joins) || (is_flag && !is_cleared) ||
                             (setting->source == PH_DOMAIN_ISOLATION && strcmp(text, "on") == 0);
        section->plan->isolates |= setting->source == PH_DOMAIN_ISOLATION && strcmp(text, "on") == 0;
        phase = is_late && strcmp(setting->key, "customer") != 0 ? PH_PHASE_RESTRICTIONS : PH_PHASE_DOMAINS;
    } else if (is_cleared && !may_resume(section->plan, node, owner->name)) {
        return;
    }
    const enum ph_rule_author author = author_of(section, owner, setting);
    if (!may_replace(section, owner, node, setting, stored, author)) {
        return;
    }
    json_t *arguments =
        json_pack("{s:s}", ph_op_first_with(ph_op_declaration(operation), PH_OP_WORD)->key, owner->name);
    if (!is_flag) {
        json_object_set_new(arguments, setting->argument, json_string(text));
    }
    if (author != PH_AUTHOR_SITE) {
        json_object_set_new(arguments, "author", json_string(ph_author_name(author)));
    }
    (void)ph_provision_step(section->plan, phase, node, operation, arguments);
}

/* Returns "" for none, and for an implied one. */
static const char *planned_customer(struct ph_provision_plan *plan, struct ph_bytes domain)
{
    struct ph_operation *op = plan->op;
    const char *name = ph_json_text(plan->customers, ph_arena_strdup(&op->arena, domain));
    return name != NULL ? name
           : ph_domain_has_customer(op->admin->accounts, domain)
               ? ph_arena_strdup(&op->arena, ph_customer_name(op->admin->accounts, domain, &op->arena))
               : "";
}

int ph_provision_check_together(struct ph_provision_plan *plan, const char *name, const char *other)
{
    const struct ph_bytes first = ph_domain_of(ph_bytes_str(name));
    const struct ph_bytes second = ph_domain_of(ph_bytes_str(other));
    return first.len == 0 || second.len == 0 ||
                   strcmp(planned_customer(plan, first), planned_customer(plan, second)) == 0
               ? PH_OK
               : ph_fail(plan->op->err, PH_EDENIED,
                         "the domains of %.100s and %.100s are isolated from each other", name, other);
}

static void plan_setting(const struct section *section, struct owner *owner,
                         const struct ph_provision_setting *setting)
{
    struct ph_provision_plan *plan = section->plan;
    const json_t *node = ph_node_get(owner->node, setting->key);
    const char *text = node == NULL ? NULL : text_of(plan, node, setting);
    const char *stored = setting->unset;
    if (text == NULL ||
        !ph_provision_check(plan, node, setting->key,
                            ph_provision_setting_parse(plan->op, owner->name, setting, &text)) ||
        (!owner->is_new && !ph_provision_check(plan, node, setting->key,
                                               ph_provision_setting_read(plan->op, section->scope,
                                                                         owner->name, setting, &stored)))) {
        return;
    }
    const bool is_shared = owner->customer != NULL && setting->source >= 0;
    if (is_shared) {
        check_customer(section, owner, node, setting->key, text);
    }
    if (strcmp(setting->key, "customer") == 0 && strcmp(text, stored) != 0) {
        owner->customer = strcmp(text, setting->unset) == 0 ? NULL : text;
        json_object_set_new(plan->customers, owner->name, ph_json_cstring(owner->customer));
        plan->isolates |= owner->customer != NULL;
        owner->joins =
            owner->customer != NULL &&
            ph_customer_members(plan->op->admin->accounts, ph_bytes_str(text), &plan->op->arena).len > 0;
    }
    if (section->scope == PH_QUOTA_DOMAIN && setting->source == PH_DOMAIN_ISOLATION &&
        strcmp(text, "off") == 0 && planned_customer(plan, ph_bytes_str(owner->name))[0] != '\0') {
        ph_provision_error(plan, node, "isolation: %s", PH_CUSTOMERS_ARE_ISOLATED);
    }
    if (strcmp(setting->key, "oidc_subject") == 0 && strcmp(text, stored) != 0 &&
        ph_provision_skips_grant(plan,
                                 &(struct ph_provision_grant){
                                     node,
                                     ph_arena_printf(&plan->op->arena, "the OIDC subject of %s", owner->name),
                                     {PH_RECORD_OIDC_SUBJECT, {owner->name, text}}})) {
        return;
    }
    if (strcmp(text, stored) != 0 || (is_shared && owner->joins)) {
        add_setting_step(section, owner, node, setting, text,
                         strcmp(text, stored) == 0 ? setting->unset : stored);
    }
}

static void plan_settings(const struct section *section, struct owner *owner)
{
    for (size_t i = 0; i < section->settings.count; i++) {
        plan_setting(section, owner, &section->settings.items[i]);
    }
}

/* ---- The site and its domains ---- */

static void plan_domain(const struct section *section, const json_t *node)
{
    struct ph_provision_plan *plan = section->plan;
    struct ph_operation *op = plan->op;
    const char *key = ph_json_text_or_empty(node, "key");
    struct ph_bytes domain = {0};
    ph_provision_check_keys(plan, node, key, section->keys, section->key_count);
    if (!ph_provision_check(plan, node, key,
                            ph_domain_canonical(ph_bytes_str(key), &op->arena, &domain, op->err))) {
        return;
    }
    struct owner owner = {node, ph_arena_strdup(&op->arena, domain)};
    if (strcmp(owner.name, "all") == 0) {
        ph_provision_error(plan, node, "all is no domain: its settings belong in the section \"site\"");
        return;
    }
    char *wanted = ph_arena_strdup(&op->arena, ph_json_bytes(ph_node_get(node, "customer"), "text"));
    for (char *at = wanted; *at != '\0'; at++) {
        *at = ph_ascii_lower(*at);
    }
    if (ph_provision_skips_domain(plan, node, owner.name, wanted[0] == '\0' ? NULL : wanted) ||
        !ph_provision_is_first(plan, plan->domains, owner.name, node)) {
        return;
    }
    const struct ph_bytes customer = ph_customer_name(op->admin->accounts, domain, &op->arena);
    owner.customer = customer.len == 0 ? NULL : ph_arena_strdup(&op->arena, customer);
    owner.is_new = !ph_set_has(plan->stored_domains, owner.name);
    if (owner.is_new) {
        (void)ph_provision_step(plan, PH_PHASE_DOMAINS, node, "domain add",
                                json_pack("{s:s}", "domain", owner.name));
    }
    plan_settings(section, &owner);
}

void ph_provision_plan_domains(struct ph_provision_plan *plan, const json_t *root)
{
    const struct section site = section_of(plan, PH_QUOTA_GLOBAL);
    struct owner all = {ph_node_get(root, "site"), "all"};
    plan->has_site = all.node != NULL;
    ph_provision_check_keys(plan, all.node, "site", site.keys, site.key_count);
    plan_settings(&site, &all);

    struct section domains = section_of(plan, PH_QUOTA_DOMAIN);
    json_t *entries = named_entries(plan, ph_node_get(root, "domains"), "domains");
    domains.of_customers = json_object();
    for (size_t i = 0; plan->result == PH_OK && i < json_array_size(entries); i++) {
        plan_domain(&domains, json_array_get(entries, i));
    }
    json_decref(domains.of_customers);
    json_decref(entries);
}

/* ---- Users ---- */

static int refuse_directory_user(struct ph_operation *op)
{
    return ph_fail(op->err, PH_ECONFLICT, "the user comes from the LDAP directory: change it there");
}

/* An entry gets its account only when it is first used. A local user would hide it. */
static int check_not_in_directory(struct ph_operation *op, const char *name)
{
    struct ph_directory_report report = {0};
    if (ph_directory_client(op->admin->accounts) == NULL) {
        return PH_OK;
    }
    const int result =
        ph_directory_describe(op->admin->accounts, ph_bytes_str(name), &op->arena, &report, op->err);
    PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    return report.is_used && report.user.id.len > 0 ? refuse_directory_user(op) : PH_OK;
}

static int check_new_user(struct ph_provision_plan *plan, const char *name)
{
    struct ph_operation *op = plan->op;
    const char *domain = ph_provision_domain_of(name);
    if (!ph_provision_has_domain(plan, domain)) {
        return ph_fail(op->err, PH_ENOTFOUND,
                       "the domain %.160s does not exist: add it to the section \"domains\"", domain);
    }
    PH_TRY(check_not_in_directory(op, name));
    const int result = ph_user_check_new(op->admin->accounts, ph_bytes_str(name), op->err);
    return result == PH_ENOTFOUND ? PH_OK : result; /* a step adds the domain */
}

static bool is_true(const json_t *node, const char *key)
{
    return ph_provision_boolean(ph_json_text_or_empty(ph_node_get(node, key), "text")) == 1;
}

static void check_user_keys(struct ph_provision_plan *plan, const json_t *node)
{
    static const char *const secrets[] = {"password", "scram", "second_factor"};
    for (size_t i = 0; i < sizeof secrets / sizeof secrets[0]; i++) {
        const json_t *secret = ph_node_get(node, secrets[i]);
        const char *text = secret == NULL ? NULL : ph_provision_text(plan, secret, secrets[i]);
        if (text != NULL && text[0] == '\0') {
            ph_provision_error(
                plan, secret, "%s: the value is empty; leave the key out for a user without one", secrets[i]);
        } else if (text != NULL && ph_node_get(node, "shared_with") != NULL) {
            ph_provision_error(plan, secret, "%s: a shared mailbox has none", secrets[i]);
        }
    }
    const json_t *suspended = ph_node_get(node, "suspended");
    if (is_true(node, "closed") && ph_provision_boolean(ph_json_text_or_empty(suspended, "text")) == 0) {
        ph_provision_error(plan, suspended, "suspended: a closed account is always suspended");
    }
}

static bool is_empty_list(const json_t *node)
{
    const json_t *items = json_object_get(node, "items");
    return items != NULL && json_array_size(items) == 0;
}

static void plan_user(const struct section *section, struct owner *user, size_t index)
{
    struct ph_provision_plan *plan = section->plan;
    struct ph_operation *op = plan->op;
    const json_t *node = user->node;
    struct ph_user_row row = {0};
    int result = ph_store_user_get(op->admin->db, ph_provision_id(op, user->name), &op->arena, &row, op->err);
    user->is_new = result == PH_ENOTFOUND;
    if (ph_provision_skips_user(plan, node, user->name, user->is_new)) {
        return;
    }
    if (is_true(node, "closed")) {
        json_object_set_new(plan->leavers, user->name, json_true());
    }
    result = user->is_new ? check_new_user(plan, user->name) : result;
    if (result == PH_OK && ph_provision_is_in_directory(&row)) {
        result = refuse_directory_user(op);
    }
    (void)ph_provision_check(plan, node, user->name, result);
    if (ph_node_get(node, "shared_with") != NULL) {
        if (user->is_new && is_empty_list(ph_node_get(node, "shared_with"))) {
            (void)ph_provision_step(plan, PH_PHASE_USERS, node, "shared-mailbox create",
                                    json_pack("{s:s}", "address", user->name));
        }
        if (user->is_new) {
            json_object_set_new(plan->new_shared, user->name,
                                json_boolean(!is_empty_list(ph_node_get(node, "shared_with"))));
        }
    } else if (user->is_new) {
        json_t *step = ph_provision_step(plan, PH_PHASE_USERS, node, "user import",
                                         json_pack("{s:s}", "user", user->name));
        json_object_set_new(step, "index", json_integer((json_int_t)index));
        json_object_set_new(step, "suspended",
                            json_boolean(is_true(node, "suspended") || is_true(node, "closed")));
    }
    if (!user->is_new && !plan->is_import && ph_node_get(node, "suspended") == NULL &&
        !is_true(node, "closed") && ph_provision_has_state(op, PH_ACCOUNT_SUSPENDED, user->name) &&
        may_resume(plan, node, user->name)) {
        ph_provision_warn(plan, node, "%s is suspended; `posthouse user resume` resumes the user",
                          user->name);
    }
    plan_settings(section, user);
}

static void prune_users(struct ph_provision_plan *plan)
{
    struct ph_operation *op = plan->op;
    json_auto_t *stored = json_object();
    (void)ph_provision_check(plan, NULL, "users", ph_provision_read_users(op, plan->domains, stored));
    for (const char **name = ph_provision_sorted_keys(op, stored); plan->result == PH_OK && *name != NULL;
         name++) {
        struct ph_user_row row = {0};
        if (ph_set_has(plan->users, *name) || ph_provision_has_state(op, PH_ACCOUNT_SHARED, *name)) {
            continue;
        }
        const int result =
            ph_store_user_get(op->admin->db, ph_provision_id(op, *name), &op->arena, &row, op->err);
        if (result == PH_ENOTFOUND || !ph_provision_check(plan, NULL, *name, result) ||
            ph_provision_is_in_directory(&row)) {
            continue;
        }
        json_array_append_new(json_object_get(op->result, "unlisted_users"), json_string(*name));
        if (!ph_provision_has_state(op, PH_ACCOUNT_SUSPENDED, *name)) {
            (void)ph_provision_step(plan, PH_PHASE_PRUNED_ADDRESSES, NULL, "user suspend",
                                    json_pack("{s:s}", "user", *name));
        }
    }
}

void ph_provision_plan_users(struct ph_provision_plan *plan, const json_t *root)
{
    struct ph_operation *op = plan->op;
    const struct section section = section_of(plan, PH_QUOTA_USER);
    json_auto_t *entries = named_entries(plan, ph_node_get(root, "users"), "users");
    const size_t count = json_array_size(entries);
    struct owner *users = ph_arena_zalloc(&op->arena, (count + 1) * sizeof *users);
    for (size_t i = 0; i < count; i++) {
        const json_t *node = json_array_get(entries, i);
        const char *key = ph_json_text_or_empty(node, "key");
        struct ph_bytes address = {0};
        ph_provision_check_keys(plan, node, key, section.keys, section.key_count);
        check_user_keys(plan, node);
        if (ph_provision_check(plan, node, key, stored_address(op, ph_bytes_str(key), &address, op->err))) {
            const char *name = ph_arena_strdup(&op->arena, address);
            users[i] =
                (struct owner){ph_provision_is_first(plan, plan->users, name, node) ? node : NULL, name};
        }
    }
    for (size_t i = 0; plan->result == PH_OK && i < count; i++) {
        if (users[i].node != NULL) {
            plan_user(&section, &users[i], i);
        }
    }
    if (plan->prunes && ph_node_get(root, "users") != NULL && json_object_size(plan->domains) > 0) {
        prune_users(plan);
    }
}

/* ---- Shared mailboxes ---- */

static int check_grantee(struct ph_provision_plan *plan, const char *mailbox, const char *name)
{
    struct ph_operation *op = plan->op;
    const struct ph_rule_job job = ph_op_rule_job(op);
    if (strcmp(mailbox, name) == 0) {
        return ph_fail(op->err, PH_EINVALID, "the shared mailbox and its group need different addresses");
    }
    if (ph_set_has(plan->emptied, name)) {
        return ph_fail(op->err, PH_ENOTFOUND, "--prune would remove %.160s", name);
    }
    PH_TRY(ph_provision_check_together(plan, mailbox, name));
    return ph_set_has(plan->addresses, name) || ph_provision_has_user(plan, name)
               ? PH_OK
               : ph_rule_check_group(&job, ph_bytes_str(name));
}

struct unsharing {
    struct ph_provision_plan *plan;
    const char *identifier;
};

static int add_revocation(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct unsharing *unsharing = ctx;
    struct ph_operation *op = unsharing->plan->op;
    const struct ph_bytes name =
        ph_mailbox_name_shown(mailbox->name, ph_mailboxes_separator(op->admin->mailboxes), &op->arena);
    json_t *arguments = json_pack("{s:o, s:o, s:s}", "user", ph_op_address_json(op, mailbox->user), "name",
                                  ph_op_string(name), "identifier", unsharing->identifier);
    /* INBOX shows who has the mailbox, so it comes last. */
    (void)ph_provision_step(unsharing->plan,
                            ph_bytes_eq(name, PH_BYTES("INBOX")) ? PH_PHASE_PRUNED_ADDRESSES
                                                                 : PH_PHASE_PRUNED_RULES,
                            NULL, "mailbox revoke", arguments);
    return PH_OK;
}

/* NAME has the shared MAILBOX, but the file does not list them. */
static void prune_grantee(struct ph_provision_plan *plan, const json_t *node, const char *mailbox,
                          const char *name)
{
    struct ph_operation *op = plan->op;
    struct ph_accounts *accounts = op->admin->accounts;
    if (!plan->prunes || !ph_set_has(plan->domains, ph_provision_domain_of(mailbox))) {
        ph_provision_warn(plan, node,
                          "%s still has access to %s: `shared-mailbox revoke` ends it, and so does --prune",
                          name, mailbox);
        return;
    }
    const bool is_user = ph_provision_has_user(plan, name);
    const struct ph_id owner = ph_provision_id(op, mailbox);
    const struct ph_bytes term =
        (is_user ? ph_term_account : ph_term_group)(ph_provision_id(op, name), &op->arena);
    if (ph_rule_get(accounts, PH_RULE_SEND_AS, ph_term_account(owner, &op->arena), term, &op->arena).len >
        0) {
        json_object_set_new(plan->implied, ph_arena_printf(&op->arena, "%s\t%s", mailbox, name),
                            json_true()); /* not pruned twice */
        (void)ph_provision_step(plan, PH_PHASE_PRUNED_RULES, NULL, "send-as revoke",
                                json_pack("{s:s, s:s}", "address", mailbox, "user", name));
    }
    struct unsharing unsharing = {plan,
                                  is_user ? name : ph_arena_printf(&op->arena, PH_ACL_GROUP "%s", name)};
    (void)ph_provision_check(plan, node, mailbox,
                             ph_mailbox_list(op->admin->mailboxes,
                                             &(struct ph_access){.is_administrator = true}, owner,
                                             add_revocation, &unsharing, op->err));
}

static void plan_grantees(struct ph_provision_plan *plan, const char *mailbox, const json_t *node)
{
    struct ph_operation *op = plan->op;
    json_auto_t *wanted = ph_provision_list(plan, node, "shared_with");
    json_auto_t *stored = json_object();
    const bool is_valid = json_array_size(wanted) > 0 || is_empty_list(node);
    if (!is_valid) {
        ph_provision_error(plan, node, "shared_with: expected a group or a user");
    } else if (!ph_set_has(plan->new_shared, mailbox) &&
               !ph_provision_has_state(op, PH_ACCOUNT_SHARED, mailbox)) {
        ph_provision_error(plan, node, "%s is an ordinary user: share their mailboxes with `mailbox grant`",
                           mailbox);
    }
    (void)ph_provision_check(plan, node, mailbox, ph_provision_read_grantees(op, mailbox, stored));
    for (size_t i = 0; i < json_array_size(wanted); i++) {
        const json_t *item = json_array_get(wanted, i);
        struct ph_bytes address = {0};
        if (!ph_provision_check(plan, item, "shared_with",
                                stored_address(op, ph_json_bytes(item, "text"), &address, op->err))) {
            continue;
        }
        const char *name = ph_arena_strdup(&op->arena, address);
        json_object_set_new(plan->implied, ph_arena_printf(&op->arena, "%s\t%s", mailbox, name), json_true());
        const struct ph_provision_grant grant = {
            item,
            ph_arena_printf(&op->arena, "the share of %s with %s", mailbox, name),
            {PH_RECORD_SHARES, {mailbox, name}},
            {0, PH_ACCOUNT_LEAVE | PH_ACCOUNT_LOCKDOWN}};
        if (!ph_set_has(stored, name) && !ph_provision_skips_grant(plan, &grant) &&
            ph_provision_check(plan, item, "shared_with", check_grantee(plan, mailbox, name))) {
            const struct ph_provision_link link = {
                {ph_bytes_str(mailbox), ph_bytes_str(name), PH_MAPPING_ALIAS},
                PH_PHASE_MAPPINGS,
                "shared-mailbox create",
                ph_json_number(item, "line")};
            ph_array_push(&plan->additions.list, link);
        }
    }
    for (const char **name = ph_provision_sorted_keys(op, stored); is_valid && *name != NULL; name++) {
        if (!ph_set_has(plan->implied, ph_arena_printf(&op->arena, "%s\t%s", mailbox, *name))) {
            prune_grantee(plan, node, mailbox, *name);
        }
    }
}

void ph_provision_plan_shared_mailboxes(struct ph_provision_plan *plan, const json_t *root)
{
    const json_t *entries = json_object_get(ph_node_get(root, "users"), "entries");
    for (size_t i = 0; plan->result == PH_OK && i < json_array_size(entries); i++) {
        const json_t *user = json_array_get(entries, i);
        const json_t *node = ph_node_get(user, "shared_with");
        struct ph_bytes address = {0};
        if (node != NULL &&
            stored_address(plan->op, ph_bytes_str(ph_json_text_or_empty(user, "key")), &address, NULL) ==
                PH_OK &&
            !ph_provision_is_skipped(plan, ph_arena_strdup(&plan->op->arena, address))) {
            plan_grantees(plan, ph_arena_strdup(&plan->op->arena, address), node);
        }
    }
}
