/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A user has a key for each argument of `user set` that a kind of account/records.def stores, and a domain has one for each of its
 * settings. Values are compared as canonical texts, which the operations accept.
 */
#include "admin/operations/provision/provision-private.h"

#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/subject.h"
#include "admin/account/account_authors.h"
#include "admin/operations/accounts/customer.h"
#include "admin/operations/accounts/domain.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/accounts/quota.h"
#include "auth/access.h"

static bool is(const struct ph_provision_setting *setting, const char *key)
{
    return strcmp(setting->key, key) == 0;
}

/* ---- The keys ---- */

static void add(struct ph_provision_settings *settings, struct ph_provision_setting setting)
{
    settings->items[settings->count++] = setting;
}

static void add_user_argument(struct ph_operation *op, struct ph_provision_settings *settings,
                              const struct ph_op_argument *row)
{
    char *key = ph_arena_strdup(&op->arena, ph_bytes_str(row->key));
    for (char *at = strchr(key, '-'); at != NULL; at = strchr(at, '-')) {
        *at = '_';
    }
    for (const struct ph_record_kind *kind = ph_record_kinds; kind < ph_record_kinds + ph_record_kind_count;
         kind++) {
        if (ph_bytes_has_word(ph_bytes_str(kind->arguments), ph_bytes_str(row->key))) {
            add(settings, (struct ph_provision_setting){key, "user set", row->key, row->type,
                                                        kind->unset == NULL ? "" : kind->unset, kind->id});
            return;
        }
    }
}

struct ph_provision_settings ph_provision_settings_of(struct ph_operation *op, enum ph_quota_scope scope)
{
    enum { OTHERS_MAX = 4 };
    const struct ph_op_declaration *set =
        ph_op_declaration(scope == PH_QUOTA_USER ? "user set" : "domain set");
    struct ph_provision_settings all = {
        ph_arena_alloc(&op->arena, (set->argument_count + OTHERS_MAX) * sizeof *all.items), 0};
    for (size_t i = 0; scope == PH_QUOTA_USER && i < set->argument_count; i++) {
        const struct ph_op_argument *row = &set->arguments[i];
        if (row->key != NULL && (row->traits & PH_OP_WORD) == 0 && row->type != PH_OP_FLAG) {
            add_user_argument(op, &all, row);
        }
    }
    if (scope ==
        PH_QUOTA_DOMAIN) { /* first, because a domain gets the settings of the customer that it joins */
        add(&all, (struct ph_provision_setting){"customer", set->name, "customer", PH_OP_TEXT, "none", -1});
    }
    for (int i = 0; scope != PH_QUOTA_USER && i < PH_DOMAIN_SETTING_COUNT; i++) {
        const char *key = ph_op_domain_setting_name((unsigned)i);
        const enum ph_op_type type = ph_op_argument(set, key)->type;
        if (scope == PH_QUOTA_DOMAIN || i == PH_DOMAIN_ISOLATION) {
            add(&all, (struct ph_provision_setting){key, set->name, key, type,
                                                    type == PH_OP_TEXT ? "default" : "none", i});
        }
    }
    add(&all, (struct ph_provision_setting){"quota_bytes", "quota set", "bytes", PH_OP_SIZE, "default", -1});
    add(&all, (struct ph_provision_setting){"quota_messages", "quota set", "messages", PH_OP_NUMBER,
                                            "default", -1});
    if (scope == PH_QUOTA_USER) {
        add(&all, (struct ph_provision_setting){"suspended", "user suspend", "user resume", PH_OP_FLAG, "no",
                                                PH_ACCOUNT_SUSPENDED});
        add(&all,
            (struct ph_provision_setting){"closed", "user leave", NULL, PH_OP_FLAG, "no", PH_ACCOUNT_CLOSED});
    } else if (scope == PH_QUOTA_DOMAIN) {
        add(&all, (struct ph_provision_setting){"suspended", "domain suspend", "domain resume", PH_OP_FLAG,
                                                "no", -1});
    }
    return all;
}

/* ---- Stored values ---- */

static const char *amount_text(struct ph_operation *op, const struct ph_provision_setting *setting,
                               uint64_t amount)
{
    static const char *const units[] = {"", "K", "M", "G", "T", NULL};
    unsigned unit = 0;
    if (amount == PH_QUOTA_UNLIMITED) {
        return "none";
    }
    for (; setting->type == PH_OP_SIZE && amount > 0 && amount % 1024 == 0 && units[unit + 1] != NULL;
         unit++) {
        amount /= 1024;
    }
    return ph_arena_printf(&op->arena, "%llu%s", (unsigned long long)amount, units[unit]);
}

static enum ph_quota_type quota_type(const struct ph_provision_setting *setting)
{
    return setting->type == PH_OP_SIZE ? PH_QUOTA_OCTETS : PH_QUOTA_MESSAGES;
}

static int read_quota(struct ph_operation *op, enum ph_quota_scope scope, const char *name,
                      const struct ph_provision_setting *setting, const char **out_text)
{
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT] = {0};
    const struct ph_id user = scope == PH_QUOTA_USER ? ph_provision_id(op, name) : PH_NO_ID;
    const struct ph_bytes domain = ph_bytes_str(scope == PH_QUOTA_DOMAIN ? name : "");
    const int result = ph_store_quota_limits_get(op->admin->db, user, domain, limits, op->err);
    if (limits[scope].is_set[quota_type(setting)]) {
        *out_text = amount_text(op, setting, limits[scope].max[quota_type(setting)]);
    }
    return result;
}

/* In an object, the setting is the member that is named like its key, or like the last word of that. */
static int read_record(struct ph_operation *op, const char *user, const struct ph_provision_setting *setting,
                       const char **out_text)
{
    const struct ph_account_job job = ph_op_account_job(op, ph_provision_id(op, user));
    json_auto_t *shown = NULL;
    const int result = ph_account_show_kind(&job, setting->source, &shown);
    const char *last = strrchr(setting->key, '_');
    const json_t *value = json_is_object(shown) ? json_object_get(shown, setting->key) : shown;
    value = value == NULL && last != NULL ? json_object_get(shown, last + 1) : value;
    if (json_is_string(value)) {
        *out_text = ph_arena_strdup(&op->arena, ph_json_bytes_of(value));
    } else if (json_is_integer(value)) {
        *out_text = amount_text(op, setting, (uint64_t)json_integer_value(value));
    } else if (json_is_true(value)) {
        *out_text = "yes";
    }
    return result;
}

struct ph_bytes ph_provision_stored_customer(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_accounts *accounts = op->admin->accounts;
    return ph_domain_is_isolated(accounts, domain) ? ph_customer_name(accounts, domain, &op->arena)
                                                   : PH_BYTES("");
}

static const char *read_domain(struct ph_operation *op, struct ph_bytes domain,
                               const struct ph_provision_setting *setting)
{
    struct ph_accounts *accounts = op->admin->accounts;
    if (is(setting, "suspended")) {
        return ph_domain_is_suspended(accounts, domain) ? "yes" : "no";
    }
    if (is(setting, "customer")) {
        const struct ph_bytes name = ph_provision_stored_customer(op, domain);
        return name.len == 0 ? setting->unset : ph_arena_strdup(&op->arena, name);
    }
    if (setting->source == PH_DOMAIN_ISOLATION) {
        return ph_domain_isolation_text(accounts, domain);
    }
    const uint64_t value = ph_domain_setting_get(accounts, domain, (enum ph_domain_setting)setting->source);
    return value == PH_DOMAIN_UNSET ? setting->unset : amount_text(op, setting, value);
}

int ph_provision_setting_read(struct ph_operation *op, enum ph_quota_scope scope, const char *name,
                              const struct ph_provision_setting *setting, const char **out_text)
{
    *out_text = setting->unset;
    if (strcmp(setting->operation, "quota set") == 0) {
        return read_quota(op, scope, name, setting, out_text);
    }
    if (scope == PH_QUOTA_USER) {
        return read_record(op, name, setting, out_text);
    }
    *out_text = read_domain(op, ph_bytes_str(scope == PH_QUOTA_DOMAIN ? name : ""), setting);
    return PH_OK;
}

/* The members of "authors" in `user show` are named like the key, or like the kind and the key. */
int ph_provision_setting_author(struct ph_operation *op, const char *user,
                                const struct ph_provision_setting *setting, const char *text,
                                enum ph_rule_author *out_author)
{
    const struct ph_account_job job = ph_op_account_job(op, ph_provision_id(op, user));
    const struct ph_record_kind *kind =
        ph_record_kind(setting->source < 0 ? PH_RECORD_QUOTA : setting->source);
    if (!kind->has_author) {
        *out_author = ph_account_author(&job, kind->name, text);
        return PH_OK;
    }
    json_t *value = NULL;
    const int result = ph_account_show_kind(&job, kind->id, &value);
    json_auto_t *shown = json_pack("{s:o}", kind->name, value);
    ph_account_show_authors(&job, shown);
    const json_t *authors = json_object_get(shown, ph_record_kind(PH_RULE_AUTHOR)->name);
    const char *member = ph_set_has(authors, setting->key)
                             ? setting->key
                             : ph_arena_printf(&op->arena, "%s_%s", kind->name, setting->key);
    *out_author = ph_author_parse(ph_json_bytes(authors, member));
    return result;
}

/* ---- Written values ---- */

int ph_provision_boolean(const char *text)
{
    static const char *const words[] = {"no", "yes", "false", "true", "off", "on", "n", "y", "0", "1"};
    for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasecmp(text, words[i]) == 0) {
            return (int)(i % 2);
        }
    }
    return -1;
}

static int refuse(struct ph_operation *op, const char *expected, const char *text)
{
    return ph_fail(op->err, PH_EINVALID, "expected %s, found \"%.60s\"", expected, text);
}

static int parse_amount(struct ph_operation *op, const struct ph_provision_setting *setting,
                        const char **text)
{
    uint64_t amount = PH_QUOTA_UNLIMITED;
    if (strcasecmp(*text, "none") != 0 &&
        !ph_op_quota_parse(ph_bytes_str(*text), quota_type(setting), &amount)) {
        return refuse(op,
                      setting->type == PH_OP_SIZE ? "a size such as 500M or 10G, none or default"
                                                  : "a number, none or default",
                      *text);
    }
    *text = amount_text(op, setting, amount);
    return PH_OK;
}

static int parse_login_limit(struct ph_operation *op, const struct ph_provision_setting *setting,
                             const char **text)
{
    struct ph_login_limits limits = {PH_BYTES(""), PH_BYTES("")};
    struct ph_bytes *list = is(setting, "protocols") ? &limits.protocols : &limits.networks;
    *list = ph_bytes_str(*text);
    const int result = list->len == 0 ? refuse(op, "a list, or all", "")
                                      : ph_access_parse_limits(&limits, &op->arena, op->err);
    *text = list->len == 0 ? setting->unset : ph_arena_strdup(&op->arena, *list);
    return result;
}

static int parse_customer(struct ph_operation *op, const char *domain, const char **text)
{
    char *name = ph_arena_strdup(&op->arena, ph_bytes_str(*text));
    for (char *at = name; *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    *text = name;
    return ph_op_customer_check_name(op, ph_bytes_str(domain), ph_bytes_str(name));
}

int ph_provision_setting_parse(struct ph_operation *op, const char *name,
                               const struct ph_provision_setting *setting, const char **text)
{
    const bool is_amount = setting->type == PH_OP_SIZE || setting->type == PH_OP_NUMBER;
    const int boolean = ph_provision_boolean(*text);
    if (strcasecmp(*text, setting->unset) == 0 || (is_amount && strcasecmp(*text, "default") == 0)) {
        *text = setting->unset;
        return PH_OK;
    }
    if (is_amount) {
        return parse_amount(op, setting, text);
    }
    if (setting->type == PH_OP_FLAG || is(setting, "isolation")) {
        static const char *const words[2][2] = {{"off", "on"}, {"no", "yes"}};
        if (boolean < 0) {
            return refuse(op, setting->type == PH_OP_FLAG ? "true or false" : "on, off or default", *text);
        }
        *text = words[setting->type == PH_OP_FLAG][boolean];
        return PH_OK;
    }
    if (is(setting, "protocols") || is(setting, "networks")) {
        return parse_login_limit(op, setting, text);
    }
    if (is(setting, "oidc_subject") && strlen(*text) > PH_OIDC_SUBJECT_MAX) {
        return ph_fail(op->err, PH_EINVALID, "expected at most %d bytes", PH_OIDC_SUBJECT_MAX);
    }
    if (is(setting, "display_name")) {
        return ph_display_name_check(ph_bytes_str(*text), op->err);
    }
    return is(setting, "customer") ? parse_customer(op, name, text) : PH_OK;
}
