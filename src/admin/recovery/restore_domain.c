/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `restore --domain`: the domain, its logins, and then its items. Rules precede mappings, so that a restored group is never open to
 * senders whom it excluded. `restore --user` uses the same step for the account's rules.
 */
#include "account/domain_settings.h"
#include "account/listing.h"
#include "account/withdrawn.h"
#include "admin/account/forward_author.h"
#include "admin/recovery/restore-private.h"
#include "mailauth/keys.h"
#include "store/account/quota_limit.h"

/* ---- The domain and its logins ---- */

static int refuse_new_name(struct ph_bytes domain, void *ctx)
{
    struct ph_restore *r = ctx;
    const char *old = ph_arena_strdup(&r->arena, domain);
    const char *name = old;
    PH_TRY(ph_restore_follow_domain(r, &name));
    return strcmp(name, r->domain) != 0
               ? PH_OK
               : ph_fail(r->err, PH_ENOTFOUND,
                         "generation %s is older than the domain's rename: use --domain %.120s",
                         r->options->generation, old);
}

static int restore_name(struct ph_restore *r)
{
    json_t *domain = NULL;
    const int found = ph_domain_check(r->backup->accounts, ph_bytes_str(r->domain), r->err);
    PH_TRY(found == PH_ENOTFOUND ? ph_domain_list(r->backup->accounts, refuse_new_name, r, r->err) : found);
    if (found == PH_ENOTFOUND) {
        return ph_fail(r->err, found, "generation %s has no domain %.120s; choose another with --at",
                       r->options->generation, r->domain);
    }
    PH_TRY(ph_restore_locate_domain(r, r->domain, &domain));
    const char *name = ph_json_text(domain, "name");
    ph_restore_report(
        r, PH_RESTORE_WARNING, r->domain,
        strcmp(name, r->domain) == 0
            ? NULL
            : ph_restore_text(
                  r,
                  "the domain was renamed to %s, which gets its users, aliases and groups, but no catch-all or "
                  "domain rules: add those that are missing by hand, or run `posthouse domain rename %s %s`, "
                  "restore again, and repeat the rename",
                  name, name, r->domain));
    r->returning[1] = ph_json_text(domain, "last_name");
    r->is_domain_missing = !ph_json_flag(domain, "exists");
    if (!r->is_domain_missing) {
        return ph_restore_check_customer(r, r->domain);
    }
    PH_TRY(r->options->is_dry
               ? PH_OK
               : ph_restore_ask(r, "domain add", json_pack("{s:s, s:b}", "domain", r->domain, "no-key", true),
                                &(json_t *){NULL}));
    (void)ph_restore_apply(r, NULL, (struct ph_restore_change){r->domain, "domain"});
    json_object_clear(r->cache);
    /* A domain that still exists may have been resumed since. */
    if (ph_json_flag(domain, "was_suspended") ||
        ph_domain_is_suspended(r->backup->accounts, ph_bytes_str(r->domain))) {
        (void)ph_restore_apply(
            r, "domain suspend",
            (struct ph_restore_change){r->domain, "suspension", json_pack("{s:s}", "domain", r->domain)});
    }
    return PH_OK;
}

static int add_name(struct ph_id user, void *ctx)
{
    struct ph_restore *r = ctx;
    return json_array_append_new(json_object_get(r->cache, "#users"),
                                 ph_json_string(ph_user_name(r->backup->accounts, user)));
}

static int restore_logins(struct ph_restore *r)
{
    json_t *names = json_array();
    json_object_set_new(r->cache, "#users", names);
    PH_TRY(ph_user_list(r->backup->accounts, ph_bytes_str(r->domain), add_name, r, r->err));
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (ph_restore_login(r, name) != PH_OK) {
            ph_restore_report(r, PH_RESTORE_PROBLEM, name, r->err->text);
        }
    }
    return PH_OK;
}

/* ---- Quotas and DKIM keys ---- */

static int restore_quota(struct ph_restore *r)
{
    static const char *const names[PH_QUOTA_TYPE_COUNT] = {
        [PH_QUOTA_MESSAGES] = "quota of messages", [PH_QUOTA_OCTETS] = "quota of bytes"};
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT] = {0};
    const struct ph_quota_limits *own = &limits[PH_QUOTA_DOMAIN];
    PH_TRY(ph_store_quota_limits_get(r->backup->db, PH_NO_ID, ph_bytes_str(r->domain), limits, r->err));
    for (int type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        if (own->is_set[type]) {
            json_t *arguments = json_pack("{s:s, s:s, s:i, s:I}", "type", "quota", "domain", r->domain, "key",
                                          type, "value", (json_int_t)own->max[type]);
            ph_restore_import(r, NULL, (struct ph_restore_change){r->domain, names[type], arguments});
        }
    }
    return PH_OK;
}

static int restore_keys(struct ph_restore *r)
{
    PH_LOCAL(ph_dkim_keys_fini) struct ph_dkim_keys keys = {0};
    PH_TRY(ph_dkim_keys_read(r->backup->db, ph_bytes_str(r->domain), &keys, r->err));
    for (const struct ph_dkim_entry *key = keys.first; key != NULL; key = key->next) {
        struct ph_restore_item item = {PH_RECORD_DOMAINS,
                                       {r->domain, ph_restore_text(r, "dkim %s", key->selector)},
                                       .command = "dkim import"};
        PH_TRY(ph_restore_check_link(r, &item, 0, 0));
        json_t *arguments =
            json_pack("{s:s, s:s, s:s, s:i, s:I}", "type", "dkim", "domain", r->domain, "selector",
                      key->selector, "state", (int)key->state, "created", (json_int_t)key->created_ms);
        ph_restore_import(r, &item,
                          (struct ph_restore_change){r->domain,
                                                     ph_restore_text(r, "DKIM key %s", key->selector),
                                                     arguments, ph_buf_view(&key->private_key)});
    }
    return PH_OK;
}

/* ---- Rules ---- */

static unsigned owner_of(const struct ph_rule_type *type)
{
    return ph_record_kind((int)type->kind)->owner == PH_OWNER_RULE_KEY ? PH_RULE_KEY : PH_RULE_SUBJECT;
}

/* Sets *TERM to what means the same people in the live store as the part of RULE, or gives ITEM a reason. */
static int follow_term(struct ph_restore *r, const struct ph_rule *rule, enum ph_rule_part part,
                       struct ph_restore_item *item, const char **term)
{
    const struct ph_rule_type *type = ph_rule_type_of((enum ph_account_state)item->kind);
    const struct ph_bytes stored = ph_rule_term(rule, part);
    const struct ph_bytes reference = ph_term_id(stored).text;
    struct ph_restore_party *party = NULL;
    if (ph_rule_is_removed(&(struct ph_rule_job){r->backup, &r->arena, r->err}, stored)) {
        item->reason = ph_restore_text(r, "%s was removed before the backup", item->names[part]);
    }
    if (item->reason != NULL || (part == PH_RULE_VALUE && type->kind != PH_RULE_SETTING) ||
        (type->fields[part].forms & PH_FORM_FOREIGN) != 0 || ph_bytes_find(stored, '@') == stored.len) {
        return PH_OK;
    }
    PH_TRY(ph_restore_follow(r, item->names[part], &party));
    item->reason = party->is_unused && part == PH_RULE_SUBJECT ? NULL : ph_restore_objection(r, party);
    item->live[part] = party->is_unused && part == PH_RULE_SUBJECT ? NULL : party->address;
    const struct ph_id id = ph_reference_id(reference, &r->arena);
    json_t *journal = NULL; /* it may be outside a partial backup */
    PH_TRY(part == PH_RULE_VALUE && item->reason != NULL && !r->is_foreign && !party->is_gone
               ? ph_restore_locate(r, "key", ph_arena_strdup(&r->arena, id.text), &journal)
               : PH_OK);
    if (ph_json_flag(journal, "is_user")) {
        item->reason = NULL;
        item->live[part] = ph_json_text(journal, "address");
    } else if (!ph_bytes_eq(id.text, reference)) { /* a journal with a subaddress */
        const bool is_kept = party->base != NULL && ph_bytes_eq(ph_bytes_str(party->base->key), id.text);
        item->reason = item->reason != NULL || is_kept
                           ? item->reason
                           : ph_restore_text(r, "%s was removed since", item->names[part]);
    } else if (ph_id_is_set(id) && party->key != NULL) {
        *term = ph_restore_text(r, "%.*s%s", (int)(stored.len - reference.len), *term, party->key);
    }
    return ph_restore_check_link(r, item, owner_of(type), part);
}

/* A group without posters is open to all, so in a second round, one whose posters are all gone gets a poster that matches no sender. */
static int restore_rule(struct ph_restore *r, const char *where, const struct ph_rule_type *type,
                        const struct ph_rule *rule, bool closes_groups)
{
    const struct ph_rule_job job = {r->backup, &r->arena, r->err};
    struct ph_restore_item item = {(int)type->kind};
    const char *terms[PH_RULE_PARTS] = {0};
    const char *what = type->command;
    struct ph_restore_party *group = &(struct ph_restore_party){0};
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        terms[part] = ph_arena_strdup(&r->arena, ph_rule_term(rule, part));
        item.names[part] = type->fields[part].name == NULL
                               ? NULL
                               : ph_arena_strdup(&r->arena, ph_rule_name_of(&job, ph_rule_term(rule, part)));
    }
    for (unsigned part = 0; part < PH_RULE_PARTS; part++) {
        PH_TRY(closes_groups && part > PH_RULE_SUBJECT ? PH_OK
                                                       : follow_term(r, rule, part, &item, &terms[part]));
        what = type->fields[part].name == NULL
                   ? what
                   : ph_restore_text(r, "%s %s", what,
                                     item.live[part] != NULL ? item.live[part] : item.names[part]);
    }
    PH_TRY(type->kind == PH_RULE_POSTER ? ph_restore_follow(r, item.names[PH_RULE_SUBJECT], &group) : PH_OK);
    /* A group that still has its members has lost its posters by a command. */
    if (closes_groups ? item.reason != NULL || group->has_poster || json_object_size(group->targets) > 0
                      : ph_rule_is_removed(&job, rule->key)) {
        return PH_OK;
    }
    if (closes_groups) {
        terms[PH_RULE_KEY] =
            ph_arena_strdup(&r->arena, ph_rule_removed_term(&job, ph_bytes_str(item.names[PH_RULE_KEY])));
        what = ph_restore_text(r, "%s (removed)", what);
    }
    /* The entries that kept mailboxes from the deputy are not restored. */
    if (type->kind == PH_RULE_DEPUTY && item.reason == NULL) {
        item.reason = "a restore adds no deputy; see `posthouse deputy list`";
    }
    json_t *arguments =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:b, s:s}", "type", "rule", "name", type->command, "subject",
                  terms[PH_RULE_SUBJECT], "key", terms[PH_RULE_KEY], "value", terms[PH_RULE_VALUE],
                  "if_first", closes_groups, "author", ph_author_name(rule->author));
    ph_restore_import(r, closes_groups ? NULL : &item, (struct ph_restore_change){where, what, arguments});
    group->has_poster |= item.reason == NULL;
    return PH_OK;
}

int ph_restore_rules(struct ph_restore *r, struct ph_restore_account *only)
{
    struct ph_accounts *accounts = r->backup->accounts;
    for (size_t i = 0; i <= PH_RULE_TYPE_COUNT; i++) {
        const struct ph_rule_type *type =
            i < PH_RULE_TYPE_COUNT ? &ph_rule_types[i] : ph_rule_type_of(PH_RULE_POSTER);
        const bool is_setting = type->fields[owner_of(type)].restore == PH_RESTORE_SETTING;
        for (const struct ph_rule *rule = ph_rules_of(accounts, type->kind, PH_BYTES(""), &r->arena);
             rule != NULL; rule = rule->next) {
            const struct ph_bytes owner = ph_rule_owner(type->kind, rule);
            const bool is_wanted = only != NULL
                                       ? is_setting && ph_id_eq(ph_term_id(owner), only->id)
                                       : ph_bytes_eq(ph_domain_of(ph_term_name(accounts, owner, &r->arena)),
                                                     ph_bytes_str(r->domain));
            PH_TRY(is_wanted ? restore_rule(r, only != NULL ? only->user : r->domain, type, rule,
                                            i == PH_RULE_TYPE_COUNT)
                             : PH_OK);
        }
    }
    return PH_OK;
}

/* ---- Mappings ---- */

static const char *const type_names[] = {
    [PH_MAPPING_ALIAS] = "alias", [PH_MAPPING_GROUP] = "group", [PH_MAPPING_FORWARD] = "forward"};

struct mapping {
    struct ph_restore_item item;
    enum ph_mapping_type type;
    bool is_decided;
};

struct mappings {
    struct ph_restore *r;
    PH_ARRAY(struct mapping) all;
    PH_ARRAY(struct mapping) missing; /* each follows the alias or the group that it leads to */
};

static void mappings_fini(struct mappings *m)
{
    ph_array_fini(&m->all);
    ph_array_fini(&m->missing);
}

static int note_mapping(const struct ph_mapping *mapping, void *ctx)
{
    struct mappings *m = ctx;
    const struct ph_restore_item item = {
        ph_kind_of_mapping(mapping->type),
        {ph_arena_strdup(&m->r->arena, mapping->source), ph_arena_strdup(&m->r->arena, mapping->target)}};
    ph_array_push(&m->all, (struct mapping){item, mapping->type});
    return PH_OK;
}

/* Until IS_LAST, it leaves undecided what waits for another mapping: one to an empty alias, and a user's own copy of forwarded mail. */
static int decide(struct mappings *m, struct mapping *one, bool is_last)
{
    struct ph_restore *r = m->r;
    struct ph_restore_item *item = &one->item;
    struct ph_restore_party *source = NULL;
    struct ph_restore_party *target = NULL;
    PH_TRY(ph_restore_follow(r, item->names[0], &source));
    PH_TRY(ph_restore_follow(r, item->names[1], &target));
    PH_TRY(source->targets == NULL && !source->is_gone ? ph_restore_read_targets(r, item->names[0], source)
                                                       : PH_OK);
    const bool is_lone_copy =
        source == target && !source->gets_target && json_object_size(source->targets) == 0;
    const bool is_catch_all = item->names[1][0] == '@';
    if (!is_last &&
        (is_lone_copy || (!is_catch_all && (target->base != NULL ? target->base : target)->is_empty))) {
        return PH_OK;
    }
    one->is_decided = true;
    if (is_lone_copy || ph_restore_has_target(r, source, type_names[one->type], target)) {
        return PH_OK;
    }
    item->live[0] = source->address;
    item->live[1] = target->address;
    item->reason = source->owner_reason != NULL ? source->owner_reason : source->other_targets;
    item->reason = item->reason != NULL || is_catch_all ? item->reason : ph_restore_objection(r, target);
    PH_TRY(ph_restore_check_link(r, item, 0, 1));
    PH_TRY(ph_restore_compare(r, item));
    source->gets_target |= item->reason == NULL;
    source->is_empty &= item->reason != NULL;
    ph_array_push(&m->missing, *one);
    return PH_OK;
}

static int plan_mappings(struct mappings *m)
{
    struct ph_restore *r = m->r;
    PH_TRY(ph_mapping_search(r->backup->accounts,
                             &(struct ph_mapping_search){.from_domain = ph_bytes_str(r->domain)},
                             note_mapping, m, r->err));
    for (bool is_last = false, is_done = false; !is_done;) {
        const size_t before = m->missing.count;
        for (size_t i = 0; i < m->all.count; i++) {
            PH_TRY(m->all.items[i].is_decided ? PH_OK : decide(m, &m->all.items[i], is_last));
        }
        is_done = is_last;
        is_last = m->missing.count == before;
    }
    return PH_OK;
}

static void restore_mapping(struct ph_restore *r, const struct mapping *one)
{
    const struct ph_restore_item *item = &one->item;
    const char *const *names = item->reason == NULL ? item->live : item->names;
    const char *what = ph_restore_text(r, "%s to %s", type_names[one->type], names[1]);
    if (item->reason != NULL) {
        ph_restore_skip(r, names[0], what, item->reason);
        return;
    }
    const struct ph_mapping stored = {ph_bytes_str(item->names[0]), ph_bytes_str(item->names[1]), one->type};
    const bool is_users =
        one->type == PH_MAPPING_FORWARD && ph_forward_is_by_user(r->backup->accounts, &stored, &r->arena);
    json_t *arguments = json_pack("{s:s, s:s, s:s, s:b, s:s*}", "address", names[0], "target", names[1],
                                  "type", type_names[one->type], "restores", true, "author",
                                  is_users ? ph_author_name(PH_AUTHOR_USER) : NULL);
    (void)ph_restore_apply(r, "alias add", (struct ph_restore_change){names[0], what, arguments});
}

int ph_restore_domain(struct ph_restore *r)
{
    PH_LOCAL(mappings_fini) struct mappings m = {r};
    PH_TRY(restore_name(r));
    PH_TRY(restore_logins(r));
    PH_TRY(restore_quota(r));
    PH_TRY(restore_keys(r));
    PH_TRY(plan_mappings(&m));
    PH_TRY(ph_restore_rules(r, NULL));
    for (size_t i = 0; i < m.missing.count; i++) {
        restore_mapping(r, &m.missing.items[i]);
    }
    return PH_OK;
}
