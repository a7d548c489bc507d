/* SPDX-License-Identifier: Apache-2.0 */
/* `dump`. Every section is listed even if it is empty, so that pruning covers it. Settings without a value are left out. */
#include "admin/operations/provision/provision-private.h"

#include "account/customers.h"
#include "admin/account/account_data.h"
#include "auth/credential/second_factor.h"
#include "auth/credential/valid_after.h"
#include "auth/password/user_import.h"
#include "base/local.h"

struct dump {
    struct ph_operation *op;
    json_t *all_domains;
    json_t *domains; /* those to list */
    bool has_site;
};

/* Takes the reference to VALUE. NAME may be NULL. */
static int put(const struct dump *dump, const char *section, const char *name, const char *member,
               json_t *value)
{
    return ph_op_item(dump->op,
                      json_pack("{s:s, s:s*, s:o}", "section", section, "name", name, member, value));
}

static int add_author(struct ph_operation *op, const char *user, const struct ph_provision_setting *setting,
                      const char *text, json_t *authors)
{
    enum ph_rule_author author = PH_AUTHOR_SITE;
    if (ph_rules_exist(op->admin->accounts, PH_RULE_AUTHOR) || setting->source == PH_ACCOUNT_SUSPENDED) {
        PH_TRY(ph_provision_setting_author(op, user, setting, text, &author));
    }
    if (author == PH_AUTHOR_CUSTOMER) {
        json_object_set_new(authors, setting->key, json_string(ph_author_name(author)));
    }
    return PH_OK;
}

static int add_settings(struct ph_operation *op, enum ph_quota_scope scope, const char *name,
                        struct ph_provision_settings settings, json_t *out)
{
    json_auto_t *authors = json_object();
    for (size_t i = 0; i < settings.count; i++) {
        const struct ph_provision_setting *setting = &settings.items[i];
        const char *text = NULL;
        PH_TRY(ph_provision_setting_read(op, scope, name, setting, &text));
        if (strcmp(text, setting->unset) != 0) {
            json_object_set_new(out, setting->key,
                                setting->type == PH_OP_FLAG ? json_true() : ph_op_string(ph_bytes_str(text)));
            PH_TRY(scope == PH_QUOTA_USER ? add_author(op, name, setting, text, authors) : PH_OK);
        }
    }
    if (json_object_size(authors) > 0) {
        json_object_set(out, "authors", authors);
    }
    return PH_OK;
}

static int put_scope(const struct dump *dump, const char *domain)
{
    const enum ph_quota_scope scope = domain == NULL ? PH_QUOTA_GLOBAL : PH_QUOTA_DOMAIN;
    json_auto_t *value = json_object();
    PH_TRY(add_settings(dump->op, scope, domain == NULL ? "all" : domain,
                        ph_provision_settings_of(dump->op, scope), value));
    return put(dump, domain == NULL ? "site" : "domains", domain, "value", json_incref(value));
}

/* Such a domain comes last, because a new customer cannot take the name of a domain that exists. */
static bool names_other_customer(struct ph_operation *op, struct ph_bytes domain)
{
    const struct ph_bytes members = ph_customer_members(op->admin->accounts, domain, &op->arena);
    return members.len > 0 && !ph_bytes_has_word(members, domain);
}

static int put_domains(const struct dump *dump)
{
    int result = dump->has_site ? put_scope(dump, NULL) : PH_OK;
    result = result == PH_OK ? put(dump, "domains", NULL, "value", json_object()) : result;
    for (unsigned pass = 0; pass < 2; pass++) {
        for (const char **name = ph_provision_sorted_keys(dump->op, dump->domains);
             result == PH_OK && *name != NULL; name++) {
            result = names_other_customer(dump->op, ph_bytes_str(*name)) == (pass == 1)
                         ? put_scope(dump, *name)
                         : PH_OK;
        }
    }
    return result;
}

static int add_access(struct ph_operation *op, const char *user, const struct ph_user_row *row, json_t *out)
{
    json_auto_t *grantees = json_object();
    const int result = ph_provision_read_grantees(op, user, grantees);
    const struct ph_rule_job job = ph_op_rule_job(op);
    for (const char **name = ph_provision_sorted_keys(op, grantees); *name != NULL; name++) {
        struct ph_id grantee;
        if (ph_user_find(op->admin->accounts, ph_bytes_str(*name), &op->arena, &grantee, NULL) ==
                PH_ENOTFOUND &&
            ph_rule_check_group(&job, ph_bytes_str(*name)) == PH_ENOTFOUND) {
            json_object_del(grantees, *name); /* a group that has lost its members */
        }
    }
    if (ph_provision_has_state(op, PH_ACCOUNT_SHARED, user)) {
        json_t *list = json_array();
        for (const char **name = ph_provision_sorted_keys(op, grantees); *name != NULL; name++) {
            json_array_append_new(list, json_string(*name));
        }
        json_object_set_new(out, "shared_with", list);
        if (json_array_size(list) == 0) {
            ph_op_warn(op, ph_arena_printf(&op->arena, "the shared mailbox %s has no members", user));
        }
    } else if (ph_op_flag(op, "with-passwords")) {
        const struct ph_credential_text text = ph_credential_format(row, &op->arena);
        json_object_set_new(out, "password", ph_op_string(text.password));
        if (text.scram.len > 0) {
            json_object_set_new(out, "scram", ph_op_string(text.scram));
        }
        const enum ph_second_factor factor =
            ph_second_factor_of(op->admin->accounts, ph_provision_id(op, user));
        if (factor != PH_SECOND_FACTOR_NONE) {
            json_object_set_new(out, "second_factor", json_string(ph_second_factor_name(factor)));
        }
    }
    return result;
}

static int put_user(const struct dump *dump, const char *user, struct ph_provision_settings settings)
{
    struct ph_operation *op = dump->op;
    struct ph_user_row row = {0};
    const int result = ph_store_user_get(op->admin->db, ph_provision_id(op, user), &op->arena, &row, op->err);
    if (result != PH_OK || ph_provision_is_in_directory(&row)) {
        return result == PH_ENOTFOUND ? PH_OK : result; /* removed since it was listed */
    }
    if (ph_valid_after_has_old_password(op->admin->accounts, ph_provision_id(op, user))) {
        row.password = PH_BYTES(""); /* the file has no lockdowns */
    }
    json_auto_t *value = json_object();
    PH_TRY(add_settings(op, PH_QUOTA_USER, user, settings, value));
    PH_TRY(add_access(op, user, &row, value));
    return put(dump, "users", user, "value", json_incref(value));
}

static int put_users(const struct dump *dump)
{
    const struct ph_provision_settings settings = ph_provision_settings_of(dump->op, PH_QUOTA_USER);
    json_auto_t *users = json_object();
    int result = ph_provision_read_users(dump->op, dump->domains, users);
    result = result == PH_OK ? put(dump, "users", NULL, "value", json_object()) : result;
    for (const char **name = ph_provision_sorted_keys(dump->op, users); result == PH_OK && *name != NULL;
         name++) {
        result = put_user(dump, *name, settings);
    }
    return result;
}

static int put_sources(const struct dump *dump, const char *section, json_t *sources)
{
    const int result = put(dump, section, NULL, "value", json_object());
    for (const char **source = ph_provision_sorted_keys(dump->op, sources);
         result == PH_OK && *source != NULL; source++) {
        json_t *targets = ph_set_has(dump->domains, ph_provision_domain_of(*source))
                              ? json_object_get(sources, *source)
                              : NULL;
        for (const char **target = ph_provision_sorted_keys(dump->op, targets); *target != NULL; target++) {
            if (!ph_json_flag(targets, *target)) {
                PH_TRY(put(dump, section, *source, "item", json_string(*target)));
            }
        }
    }
    return result;
}

static int put_mappings(const struct dump *dump)
{
    json_t *const types[PH_PROVISION_MAPPING_TYPES] = {json_object(), json_object(), json_object()};
    int result = ph_provision_read_mappings(dump->op, "", types);
    for (unsigned type = 0; type < PH_PROVISION_MAPPING_TYPES; type++) {
        result = result == PH_OK ? put_sources(dump, ph_provision_mapping_types[type].section, types[type])
                                 : result;
        json_decref(types[type]);
    }
    return result;
}

/* A group can have posters before it has members, which `apply` accepts only if the group is listed. */
static int put_empty_groups(const struct dump *dump)
{
    const struct ph_rule_job job = ph_op_rule_job(dump->op);
    const struct ph_provision_rules rules =
        ph_provision_read_rules(dump->op, ph_rule_type_of(PH_RULE_POSTER), dump->all_domains);
    for (const struct ph_provision_rule *rule = rules.items; rule < rules.items + rules.count; rule++) {
        const char *group = rule->names[PH_RULE_SUBJECT];
        const int result = ph_set_has(dump->domains, ph_provision_domain_of(group))
                               ? ph_rule_check_group(&job, ph_bytes_str(group))
                               : PH_OK;
        PH_TRY(result == PH_ENOTFOUND ? put(dump, ph_provision_mapping_types[PH_MAPPING_GROUP].section, group,
                                            "value", json_array())
                                      : result);
    }
    return PH_OK;
}

static int put_rules(const struct dump *dump, const struct ph_rule_type *type)
{
    const struct ph_provision_rules rules = ph_provision_read_rules(dump->op, type, dump->all_domains);
    PH_TRY(put(dump, "rules", type->command, "value", json_array()));
    for (const struct ph_provision_rule *rule = rules.items; rule < rules.items + rules.count; rule++) {
        if (rule->author == PH_AUTHOR_USER || rule->is_held ||
            !(rule->domain == NULL ? dump->has_site : ph_set_has(dump->domains, rule->domain))) {
            continue;
        }
        json_t *item = json_object();
        for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
            if (type->fields[part].name != NULL) {
                json_object_set_new(item, type->fields[part].name,
                                    ph_op_string(ph_bytes_str(rule->names[part])));
            }
        }
        if (rule->author != PH_AUTHOR_SITE) {
            json_object_set_new(item, "author", json_string(ph_author_name(rule->author)));
        }
        if (rule->is_removed) {
            json_object_set_new(item, "removed", json_true());
        }
        PH_TRY(put(dump, "rules", type->command, "item", item));
    }
    return PH_OK;
}

int ph_op_dump(struct ph_operation *op)
{
    json_auto_t *all_domains = json_object();
    json_auto_t *domains = json_object();
    const struct dump dump = {op, all_domains, domains,
                              json_object_get(op->request->arguments, "domain") == NULL};
    struct ph_bytes domain = {0};
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(ph_provision_read_domains(op, all_domains));
    PH_TRY(!dump.has_site ? ph_op_domain(op, &domain) : PH_OK);
    if (dump.has_site) {
        json_object_update(domains, all_domains);
    } else {
        json_object_set_new(domains, ph_arena_strdup(&op->arena, domain), json_true());
    }
    PH_TRY(put_domains(&dump));
    PH_TRY(put_users(&dump));
    PH_TRY(put_mappings(&dump));
    PH_TRY(put_empty_groups(&dump));
    PH_TRY(put(&dump, "rules", NULL, "value", json_object()));
    for (size_t i = 0; i < PH_RULE_TYPE_COUNT; i++) {
        PH_TRY(put_rules(&dump, &ph_rule_types[i]));
    }
    return PH_OK;
}
