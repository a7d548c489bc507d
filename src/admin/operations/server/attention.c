/* SPDX-License-Identifier: Apache-2.0 */
/* `attention`: what an operator should look at. A part that cannot be read becomes an item, so the others are still reported. */
#include "account/domain_settings.h"
#include "account/identity.h"
#include "admin/health/backup_state.h"
#include "admin/health/disk_holders.h"
#include "admin/health/dns_watch.h"
#include "admin/health/health.h"
#include "admin/health/held_mail.h"
#include "admin/operations/permission.h"
#include "admin/operations/server/attention-private.h"
#include "auth/grant.h"
#include "base/array.h"
#include "base/json.h"
#include "delivery/expand/postmaster.h"

void ph_attention_add(struct ph_attention *attention, struct ph_attention_item item)
{
    static const char *const names[] = {[PH_SEVERITY_CRITICAL] = "critical",
                                        [PH_SEVERITY_WARNING] = "warning",
                                        [PH_SEVERITY_NOTICE] = "notice"};
    json_array_append_new(attention->items[item.severity],
                          json_pack("{s:s, s:s, s:o, s:s, s:s, s:s?}", "kind", item.kind, "severity",
                                    names[item.severity], "text", ph_op_string(ph_bytes_str(item.text)),
                                    "command", item.command, "page", item.page, "domain", item.domain));
}

void ph_attention_add_failure(struct ph_attention *attention, const char *kind, const char *what,
                              const struct ph_error *reason)
{
    const bool is_limited = ph_grant_is_limited(attention->op->request->grant);
    const char *text = ph_arena_printf(&attention->op->arena, "cannot read %s%s%s", what,
                                       is_limited ? "" : ": ", is_limited ? "" : reason->text);
    ph_attention_add(attention,
                     (struct ph_attention_item){kind, PH_SEVERITY_WARNING, text, "posthouse health", ""});
}

/* ---- The server ---- */

static void add_finding(struct ph_attention *attention, const struct ph_health_finding *finding)
{
    static const struct {
        const char *component;
        const char *command;
        const char *page;
    } remedies[] = {
        {"content", "posthouse check", "#/store"},
        {"disk", "posthouse status", "#/store"},
        {"cassandra", "posthouse status", "#/store"},
        {"writes", "posthouse status", "#/store"},
        {"mirror", "posthouse mirror status", "#/store"},
        {"erasure", "posthouse erase", "#/tasks"},
        {"clock", "posthouse clock show", ""},
        {"queue", "posthouse queue list", "#/queue"},
        {"passwords", "posthouse lockout list", "#/lockouts"},
        {"connections", "posthouse connection list", "#/connections"},
    };
    struct ph_attention_item item = {
        .kind = finding->component,
        .severity = finding->status == PH_UNHEALTHY ? PH_SEVERITY_CRITICAL : PH_SEVERITY_WARNING,
        .text = ph_arena_printf(&attention->op->arena, "%s: %s", finding->component, finding->cause),
        .command = "posthouse doctor",
        .page = "",
    };
    for (size_t i = 0; i < sizeof remedies / sizeof remedies[0]; i++) {
        if (strcmp(remedies[i].component, finding->component) == 0) {
            item.command = remedies[i].command;
            item.page = remedies[i].page;
        }
    }
    if (strcmp(finding->component, "certificates") == 0 && attention->op->admin->acme != NULL) {
        item.command = "posthouse certificate list";
        item.page = "#/certificates";
    }
    ph_attention_add(attention, item);
}

/* The health check names no user, because monitoring may not know who is held. */
static void add_held_mail(struct ph_attention *attention)
{
    struct ph_operation *op = attention->op;
    const struct ph_held_mail held = ph_held_mail_get(op->admin);
    struct ph_error ignored = {0};
    if (held.fills_disk && ph_admin_check_scopes(op->request->grant, "hold list", &ignored) == PH_OK) {
        const char *text =
            ph_arena_printf(&op->arena, "%s has the most deleted mail under a legal hold: %llu MiB",
                            held.largest, (unsigned long long)((held.largest_bytes + (1 << 20) - 1) >> 20));
        ph_attention_add(attention, (struct ph_attention_item){"disk", PH_SEVERITY_WARNING, text,
                                                               "posthouse hold list", "#/store"});
    }
}

static void add_health(struct ph_attention *attention)
{
    struct ph_health_finding findings[PH_HEALTH_MAX];
    const unsigned count = ph_health_look(attention->op->admin->health, NULL, findings);
    for (unsigned i = 0; i < count; i++) {
        if (findings[i].status != PH_HEALTHY) {
            add_finding(attention, &findings[i]);
        }
    }
    add_held_mail(attention);
}

static void add_disk_holders(struct ph_attention *attention, const json_t *state)
{
    const struct ph_admin *admin = attention->op->admin;
    struct ph_health_finding disk = {0};
    ph_health_disk(admin->data_dir, admin->message_max_bytes, &disk);
    json_t *holders = disk.status == PH_HEALTHY ? NULL : ph_disk_holders(admin->data_dir, state);
    for (size_t i = 0; i < json_array_size(holders); i++) {
        const json_t *holder = json_array_get(holders, i);
        ph_attention_add(attention, (struct ph_attention_item){
                                        "disk", PH_SEVERITY_WARNING, ph_json_text_or_empty(holder, "text"),
                                        ph_json_text_or_empty(holder, "command"), "#/store"});
    }
    json_decref(holders);
}

static void add_backup(struct ph_attention *attention)
{
    const struct ph_admin *admin = attention->op->admin;
    struct ph_error problem = {0};
    json_t *state = NULL;
    if (ph_backup_state_read(admin, &state, &problem) != PH_OK) {
        ph_attention_add_failure(attention, "backup", "the state of backups", &problem);
        return;
    }
    const int result = ph_backup_state_check(state, (int64_t)(ph_real_us(admin->clock) / 1000U), &problem);
    if (result != PH_OK) {
        ph_attention_add(attention,
                         (struct ph_attention_item){
                             "backup", result == PH_ENOTFOUND ? PH_SEVERITY_NOTICE : PH_SEVERITY_WARNING,
                             problem.text, "posthouse backup DIRECTORY --keep 14", ""});
    }
    add_disk_holders(attention, state);
    json_decref(state);
}

/* ---- Accounts ---- */

struct account_states {
    struct ph_attention *attention;
    PH_ARRAY(struct ph_bytes) texts; /* a name, then its value */
};

static void copy_state(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct account_states *found = ctx;
    struct ph_arena *arena = &found->attention->op->arena;
    ph_array_push(&found->texts, ph_arena_bytes(arena, ph_bytes_first(name, ph_bytes_find(name, '\t'))));
    ph_array_push(&found->texts, ph_arena_bytes(arena, value));
}

static void add_account(struct ph_attention *attention, enum ph_account_state state, struct ph_bytes user,
                        const char *value)
{
    struct ph_arena *arena = &attention->op->arena;
    struct ph_accounts *accounts = attention->op->admin->accounts;
    const bool is_by_key = state == PH_ACCOUNT_CONTESTED || state == PH_ACCOUNT_ACCESS_LEFT;
    if ((is_by_key && !ph_identity_find(ph_accounts_states(accounts), user, arena, &user)) ||
        (state == PH_ACCOUNT_CONTESTED && !ph_user_is_suspended(accounts, user))) {
        return;
    }
    const char *name = ph_arena_strdup(arena, user);
    struct ph_attention_item item = {.kind = "account",
                                     .severity = PH_SEVERITY_WARNING,
                                     .page = "",
                                     .domain = ph_arena_strdup(arena, ph_domain_of(user))};
    if (state == PH_ACCOUNT_MOVING_TO) {
        item.text = ph_arena_printf(
            arena, "the rename of %s to %s has not ended; neither name can log in or receive mail", name,
            value);
        item.command = ph_arena_printf(arena, "posthouse user rename %s %s", name, value);
    } else if (state == PH_ACCOUNT_REMOVING) {
        item.text = ph_arena_printf(arena, "the removal of %s has not ended", name);
        item.command = ph_arena_printf(arena, "posthouse user remove %s", name);
    } else if (state == PH_ACCOUNT_ACCESS_LEFT) {
        item.text = ph_arena_printf(
            arena, "`user %s` for %s did not reach every datacenter; forwards and credentials may be left",
            value, name);
        item.command = ph_arena_printf(arena, "posthouse user %s %s", value, name);
    } else if (state == PH_ACCOUNT_UNCLAIMED) {
        item.text = ph_arena_printf(
            arena, "%s was added while a datacenter was unreachable, and works only where it was added",
            name);
        item.command = "posthouse status";
    } else {
        item.text = ph_arena_printf(
            arena,
            "%s was given to two people, and is free again; %s has the mail of one: rename it, set its password and resume it",
            value, name);
        item.command = ph_arena_printf(arena, "posthouse user show %s", name);
    }
    if (json_object_get(attention->domains, item.domain) != NULL) {
        ph_attention_add(attention, item);
    }
}

static void add_accounts(struct ph_attention *attention)
{
    static const enum ph_account_state states[] = {PH_ACCOUNT_MOVING_TO, PH_ACCOUNT_REMOVING,
                                                   PH_ACCOUNT_UNCLAIMED, PH_ACCOUNT_CONTESTED,
                                                   PH_ACCOUNT_ACCESS_LEFT};
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        struct account_states found = {.attention = attention};
        ph_account_state_each(ph_accounts_states(attention->op->admin->accounts), states[i], PH_BYTES(""),
                              copy_state, &found);
        for (size_t at = 0; at < found.texts.count; at += 2) {
            add_account(attention, states[i], found.texts.items[at],
                        ph_arena_strdup(&attention->op->arena, found.texts.items[at + 1]));
        }
        ph_array_fini(&found.texts);
    }
}

/* ---- DNS ---- */

struct survey {
    size_t checked; /* domains */
    int64_t oldest_ms;
    bool is_running;
    const char *failure;
};

/* Adds the problems of the domain NAME, or of the host for "". */
static void add_name(struct ph_attention *attention, const char *name, struct survey *survey)
{
    struct ph_arena *arena = &attention->op->arena;
    json_t *state = ph_dns_watch_get(attention->op->admin->dns_watch, name, &survey->is_running);
    const json_t *problems = json_object_get(state, "problems");
    const char *text = "";
    for (size_t i = 0; i < json_array_size(problems); i++) {
        text = ph_arena_printf(arena, "%s%s%s", text, i == 0 ? "" : "; ",
                               json_string_value(json_array_get(problems, i)));
    }
    if (text[0] != '\0' && name[0] == '\0') {
        ph_attention_add(
            attention, (struct ph_attention_item){"dns", PH_SEVERITY_WARNING, text, "posthouse doctor", ""});
    } else if (text[0] != '\0') {
        ph_attention_add(attention,
                         (struct ph_attention_item){"dns", PH_SEVERITY_WARNING, text,
                                                    ph_arena_printf(arena, "posthouse doctor %s", name),
                                                    ph_arena_printf(arena, "#/domains/%s/dns", name), name});
    }
    const json_t *failure = json_object_get(state, "failure");
    const int64_t time_ms = json_integer_value(json_object_get(state, "time_ms"));
    if (json_string_length(failure) > 0) {
        survey->failure = survey->failure == NULL ? ph_arena_printf(arena, "%s", json_string_value(failure))
                                                  : survey->failure;
    } else if (state != NULL && name[0] != '\0') {
        survey->oldest_ms =
            survey->checked++ == 0 || time_ms < survey->oldest_ms ? time_ms : survey->oldest_ms;
    }
    json_decref(state);
}

/* Returns the member "dns" of the result. */
static json_t *add_dns(struct ph_attention *attention)
{
    const struct ph_admin *admin = attention->op->admin;
    json_t *domains = attention->domains;
    struct survey survey = {0};
    if (admin->dns_watch != NULL) {
        if (attention->is_of_site) {
            add_name(attention, "", &survey);
        }
        for (void *at = json_object_iter(domains); at != NULL; at = json_object_iter_next(domains, at)) {
            add_name(attention, json_object_iter_key(at), &survey);
        }
    }
    if (survey.failure != NULL) {
        const char *text =
            ph_arena_printf(&attention->op->arena, "the DNS check is incomplete: %s", survey.failure);
        ph_attention_add(attention,
                         (struct ph_attention_item){"dns", PH_SEVERITY_NOTICE, text, "posthouse doctor", ""});
    }
    return json_pack("{s:I, s:I, s:b, s:o}", "domains", (json_int_t)json_object_size(domains), "checked",
                     (json_int_t)survey.checked, "running", survey.is_running, "oldest",
                     survey.checked == 0 ? json_null() : ph_op_date(survey.oldest_ms));
}

/* ---- The operation ---- */

static int keep_domain(struct ph_bytes domain, void *ctx)
{
    struct ph_attention *attention = ctx;
    if (ph_op_covers(attention->op->request, domain)) {
        json_object_setn_new(attention->domains, (const char *)domain.ptr, domain.len, json_true());
    }
    return PH_OK;
}

/* If the site has a domain of its own, the DNS check reports a missing postmaster there. */
static void add_postmaster(struct ph_attention *attention)
{
    struct ph_operation *op = attention->op;
    struct ph_bytes domain = {0};
    struct ph_error err = {0};
    if (attention->is_of_site && json_object_size(attention->domains) > 0 && op->admin->deliveries != NULL &&
        ph_site_domain(op->admin->deliveries, &op->arena, &domain, &err) == PH_ENOTFOUND) {
        ph_attention_add(attention, (struct ph_attention_item){"postmaster", PH_SEVERITY_WARNING,
                                                               ph_arena_printf(&op->arena, "%s", err.text),
                                                               "posthouse doctor", ""});
    }
}

static void add_all(struct ph_attention *attention, struct ph_bytes only_domain)
{
    struct ph_operation *op = attention->op;
    struct ph_error err = {0};
    if (attention->is_of_site) {
        add_health(attention);
        add_backup(attention);
    }
    const int result = only_domain.len > 0
                           ? keep_domain(only_domain, attention)
                           : ph_domain_list(op->admin->accounts, keep_domain, attention, &err);
    if (result != PH_OK) {
        ph_attention_add_failure(attention, "store", "the domains", &err);
    }
    add_postmaster(attention);
    add_accounts(attention);
    ph_attention_of_queue(attention);
    ph_attention_of_limits(attention);
    ph_attention_of_journals(attention);
    json_object_set_new(op->result, "dns", add_dns(attention));
}

int ph_op_attention(struct ph_operation *op)
{
    if (op->admin->health == NULL) {
        return ph_fail(op->err, PH_EUNAVAILABLE, "the server is not running");
    }
    struct ph_bytes domain = {0};
    const int result =
        json_object_get(op->request->arguments, "domain") == NULL ? PH_OK : ph_op_domain(op, &domain);
    if (result != PH_OK) {
        return result;
    }
    struct ph_attention attention = {
        .op = op,
        .is_of_site = domain.len == 0 && !ph_grant_is_limited(op->request->grant),
        .domains = json_object(),
        .items = {json_array(), json_array(), json_array()},
    };
    json_t *items = json_array();
    json_object_set_new(op->result, "items", items);
    add_all(&attention, domain);
    for (size_t i = 0; i < PH_SEVERITY_COUNT; i++) {
        json_array_extend(items, attention.items[i]);
        json_decref(attention.items[i]);
    }
    json_decref(attention.domains);
    return PH_OK;
}
