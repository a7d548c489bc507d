/* SPDX-License-Identifier: Apache-2.0 */
/* The state, limits and usage of domains. */
#include "admin/operations/accounts/domain.h"

#include "account/customers.h"
#include "account/domain_settings.h"
#include "admin/account/account_data.h"
#include "admin/core/narrowing.h"
#include "admin/operations/accounts/customer.h"
#include "admin/operations/accounts/quota.h"
#include "admin/operations/permission.h"
#include "base/json.h"
#include "base/local.h"
#include "mailbox/counts/counts.h"

static const struct {
    const char *member;
    const char *expected;
} settings[PH_DOMAIN_SETTING_COUNT] = {
    [PH_DOMAIN_ISOLATION] = {"isolation", "isolation: expected on, off or default"},
    [PH_DOMAIN_USER_LIMIT] = {"user_limit", "user limit: expected a number or none"},
    [PH_DOMAIN_MESSAGES_LIMIT] = {"messages_limit", "total messages: expected a number or none"},
    [PH_DOMAIN_BYTES_LIMIT] = {"bytes_limit", "total bytes: expected a size such as 500M or 10G, or none"},
};

const char *ph_op_domain_setting_name(unsigned setting)
{
    return settings[setting].member;
}

/* ---- show, totals ---- */

static json_t *limit_of(struct ph_operation *op, struct ph_bytes domain, enum ph_domain_setting setting)
{
    const uint64_t value = ph_domain_setting_get(op->admin->accounts, domain, setting);
    return value == PH_DOMAIN_UNSET ? json_null() : json_integer((json_int_t)value);
}

/* Adds an array to USERS for each domain of DOMAIN's customer. */
static void want_users(struct ph_operation *op, struct ph_bytes domain, json_t *users)
{
    for (struct ph_bytes rest = ph_customer_domains(op->admin->accounts, domain, &op->arena); rest.len > 0;) {
        json_object_set_new(users, ph_arena_strdup(&op->arena, ph_bytes_next_word(&rest)), json_array());
    }
}

/* Replaces each array of users in DOMAINS by an object with their number and usage. */
static int sum_usage(struct ph_operation *op, json_t *domains)
{
    int result = PH_OK;
    for (void *at = json_object_iter(domains); result == PH_OK && at != NULL;
         at = json_object_iter_next(domains, at)) {
        const json_t *users = json_object_iter_value(at);
        struct ph_usage sum = {0};
        for (size_t i = 0; result == PH_OK && i < json_array_size(users); i++) {
            struct ph_usage usage = {0};
            result =
                ph_counts_usage(op->admin->mailboxes, ph_id_stored(ph_op_bytes_of(json_array_get(users, i))),
                                &usage, NULL, op->err);
            sum.messages += usage.messages;
            sum.octets += usage.octets;
        }
        json_object_iter_set_new(domains, at,
                                 json_pack("{s:I, s:I, s:I}", "users", (json_int_t)json_array_size(users),
                                           "messages", (json_int_t)sum.messages, "bytes",
                                           (json_int_t)sum.octets));
    }
    return result;
}

/* Adds up the member KEY of those SUMS that DOMAINS lists. */
static json_int_t total_of(const json_t *sums, struct ph_bytes domains, const char *key)
{
    json_int_t total = 0;
    while (domains.len > 0) {
        const struct ph_bytes domain = ph_bytes_next_word(&domains);
        total += json_integer_value(
            json_object_get(json_object_getn(sums, (const char *)domain.ptr, domain.len), key));
    }
    return total;
}

static void describe_customer(struct ph_operation *op, struct ph_bytes domain, const json_t *sums,
                              json_t *out)
{
    const struct ph_bytes name = ph_customer_name(op->admin->accounts, domain, &op->arena);
    const struct ph_bytes domains = ph_customer_domains(op->admin->accounts, domain, &op->arena);
    json_object_set_new(out, "customer", name.len == 0 ? json_null() : ph_op_string(name));
    if (name.len == 0) {
        return;
    }
    json_t *list = json_array();
    for (struct ph_bytes rest = domains; rest.len > 0;) {
        json_array_append_new(list, ph_op_string(ph_bytes_next_word(&rest)));
    }
    json_object_update_new(out, json_pack("{s:o, s:I, s:I, s:I}", "customer_domains", list, "customer_users",
                                          total_of(sums, domains, "users"), "customer_messages",
                                          total_of(sums, domains, "messages"), "customer_bytes",
                                          total_of(sums, domains, "bytes")));
}

static void describe(struct ph_operation *op, struct ph_bytes domain, const json_t *sums, json_t *out)
{
    struct ph_accounts *accounts = op->admin->accounts;
    json_object_update_new(
        out,
        json_pack("{s:o, s:b, s:b, s:s, s:I, s:o, s:I, s:o, s:I, s:o}", "domain", ph_op_string(domain),
                  "suspended", ph_domain_is_suspended(accounts, domain), "isolated",
                  ph_domain_is_isolated(accounts, domain), "isolation",
                  ph_domain_isolation_text(accounts, domain), "users", total_of(sums, domain, "users"),
                  "user_limit", limit_of(op, domain, PH_DOMAIN_USER_LIMIT), "messages",
                  total_of(sums, domain, "messages"), "messages_limit",
                  limit_of(op, domain, PH_DOMAIN_MESSAGES_LIMIT), "bytes", total_of(sums, domain, "bytes"),
                  "bytes_limit", limit_of(op, domain, PH_DOMAIN_BYTES_LIMIT)));
    describe_customer(op, domain, sums, out);
}

int ph_op_domain_show(struct ph_operation *op)
{
    struct ph_bytes domain = {0};
    PH_TRY(ph_op_domain(op, &domain));
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    json_auto_t *domains = json_object();
    want_users(op, domain, domains);
    int result = ph_op_group_users(op->admin->accounts, domains, op->err);
    result = result == PH_OK ? sum_usage(op, domains) : result;
    describe(op, domain, domains, op->result);
    return result;
}

struct selecting {
    struct ph_operation *op;
    const char *search;
    json_t *names;
    json_t *domains; /* those, and the others of their customers */
};

static int select_domain(struct ph_bytes domain, void *ctx)
{
    const struct selecting *s = ctx;
    const char *name = ph_arena_strdup(&s->op->arena, domain);
    if (ph_op_covers(s->op->request, domain) && strcasestr(name, s->search) != NULL) {
        json_array_append_new(s->names, ph_op_string(domain));
        if (json_object_get(s->domains, name) == NULL) {
            want_users(s->op, domain, s->domains);
        }
    }
    return PH_OK;
}

int ph_op_domain_totals(struct ph_operation *op)
{
    struct ph_bytes search = PH_BYTES("");
    PH_TRY(ph_op_text_or(op, "search", search, &search));
    json_auto_t *names = json_array();
    json_auto_t *domains = json_object();
    struct selecting s = {op, ph_arena_strdup(&op->arena, search), names, domains};
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(ph_domain_list(op->admin->accounts, select_domain, &s, op->err));
    PH_TRY(ph_op_group_users(op->admin->accounts, domains, op->err));
    PH_TRY(sum_usage(op, domains));
    for (size_t i = 0; i < json_array_size(names); i++) {
        json_t *item = json_object();
        describe(op, ph_bytes_str(json_string_value(json_array_get(names, i))), domains, item);
        PH_TRY(ph_op_item(op, item));
    }
    return PH_OK;
}

/* ---- set ---- */

static bool parse_value(enum ph_domain_setting setting, struct ph_bytes text, uint64_t *out_value)
{
    *out_value = PH_DOMAIN_UNSET;
    if (ph_bytes_eq(text, PH_BYTES("default"))) {
        return true;
    }
    if (setting == PH_DOMAIN_ISOLATION) {
        *out_value = ph_bytes_eq(text, PH_BYTES("on")) ? 1 : 0;
        return *out_value == 1 || ph_bytes_eq(text, PH_BYTES("off"));
    }
    _Static_assert(PH_QUOTA_UNLIMITED == PH_DOMAIN_UNSET, "none removes the setting");
    return ph_op_quota_parse(text, setting == PH_DOMAIN_BYTES_LIMIT ? PH_QUOTA_OCTETS : PH_QUOTA_MESSAGES,
                             out_value);
}

static int read_value(struct ph_operation *op, enum ph_domain_setting setting, bool is_site,
                      uint64_t *out_value)
{
    struct ph_bytes text = {0};
    if (is_site && setting != PH_DOMAIN_ISOLATION) {
        return ph_fail(op->err, PH_EINVALID, "only isolation can be set for all domains: name a domain");
    }
    if (ph_op_text(op, settings[setting].member, &text) != PH_OK || !parse_value(setting, text, out_value)) {
        return ph_fail(op->err, PH_EINVALID, "%s, found \"%.60s\"", settings[setting].expected,
                       ph_arena_strdup(&op->arena, text));
    }
    return PH_OK;
}

static bool is_given(const struct ph_operation *op, unsigned setting)
{
    return json_object_get(op->request->arguments, settings[setting].member) != NULL;
}

struct lone_search {
    struct ph_accounts *accounts;
    bool is_found;
};

static int note_lone(struct ph_bytes domain, void *ctx)
{
    struct lone_search *search = ctx;
    search->is_found = search->is_found || !ph_domain_has_customer(search->accounts, domain);
    return PH_OK;
}

/* Refuses `--isolation off` unless DOMAIN, or for the site any domain, will be without a customer. */
static int check_may_end_isolation(struct ph_operation *op, struct ph_bytes domain)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const char *next = ph_json_text(op->request->arguments, "customer");
    struct lone_search search = {accounts, next != NULL ? strcmp(next, "none") == 0
                                                        : !ph_domain_has_customer(accounts, domain)};
    PH_TRY(domain.len == 0 && !search.is_found ? ph_domain_list(accounts, note_lone, &search, op->err)
                                               : PH_OK);
    return search.is_found ? PH_OK
                           : ph_fail(op->err, PH_ECONFLICT, "isolation: %s", PH_CUSTOMERS_ARE_ISOLATED);
}

int ph_op_domain_set(struct ph_operation *op)
{
    uint64_t values[PH_DOMAIN_SETTING_COUNT] = {0};
    struct ph_bytes domain = {0};
    const bool has_customer = json_object_get(op->request->arguments, "customer") != NULL;
    bool has_value = false;
    PH_TRY(ph_op_text(op, "domain", &domain));
    const bool is_site = ph_bytes_eq(domain, PH_BYTES("all"));
    domain = PH_BYTES("");
    PH_TRY(!is_site ? ph_op_domain(op, &domain) : PH_OK);
    for (unsigned i = 0; i < PH_DOMAIN_SETTING_COUNT; i++) {
        has_value = has_value || is_given(op, i);
        PH_TRY(is_given(op, i) ? read_value(op, i, is_site, &values[i]) : PH_OK);
    }
    if (!has_value && !has_customer) {
        return ph_fail(op->err, PH_EINVALID,
                       "nothing to set: give a customer, a user limit, a total quota or isolation");
    }
    if (has_customer && is_site) {
        return ph_fail(op->err, PH_EINVALID, "only isolation can be set for all domains: name a domain");
    }
    if (has_value && ph_op_flag(op, "dry-run")) {
        return ph_fail(op->err, PH_EINVALID, "a dry run is possible only for a change of the customer alone");
    }
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(is_given(op, PH_DOMAIN_ISOLATION) && values[PH_DOMAIN_ISOLATION] == 0
               ? check_may_end_isolation(op, domain)
               : PH_OK);
    PH_TRY(has_customer ? ph_op_customer_set(op, domain) : PH_OK);
    for (unsigned i = 0; i < PH_DOMAIN_SETTING_COUNT; i++) {
        if (is_given(op, i)) {
            PH_TRY(ph_domain_setting_set(op->admin->accounts, domain, i, values[i], op->err));
        }
    }
    const bool may_isolate = is_given(op, PH_DOMAIN_ISOLATION) && values[PH_DOMAIN_ISOLATION] != 0;
    return may_isolate ? ph_op_warn_of_isolated_aliases(op, domain) : PH_OK;
}

/* ---- suspend, resume ---- */

static int set_suspended(struct ph_operation *op, bool is_suspended)
{
    struct ph_bytes domain = {0};
    PH_TRY(ph_op_domain(op, &domain));
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    return ph_domain_set_suspended(op->admin->accounts, domain, is_suspended, op->err);
}

int ph_op_domain_suspend(struct ph_operation *op)
{
    return set_suspended(op, true);
}

int ph_op_domain_resume(struct ph_operation *op)
{
    return set_suspended(op, false);
}
