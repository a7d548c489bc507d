/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `restore --domain`: the domain, its accounts, and then its settings. Rules precede mappings, so that a restored group is never
 * open to senders whom it excluded.
 */
#include "account/domain_settings.h"
#include "admin/account/forward_author.h"
#include "admin/recovery/restore-private.h"
#include "base/json.h"
#include "base/local.h"
#include "mailauth/keys.h"
#include "store/account/quota_limit.h"

/* Explains what to do if the domain has been renamed since the backup. Only what has an id is followed to the new name. */
static int check_rename(struct ph_restore *r, bool is_in_backup)
{
    const char *from = NULL;
    const char *to = NULL;
    PH_TRY(ph_restore_find_rename(r, r->domain, &from, &to));
    const bool is_newer =
        from != NULL && ph_domain_check(r->backup->accounts, ph_bytes_str(from), NULL) == PH_OK;
    if (is_newer && is_in_backup && strcmp(from, r->domain) == 0) {
        ph_restore_warn(
            r, r->domain,
            ph_arena_printf(
                &r->arena,
                "the domain was renamed to %s, which gets its users, aliases and groups, but no catch-all or "
                "domain rules: add those that are missing by hand, or run `posthouse domain rename %s %s`, "
                "restore again, and repeat the rename",
                to, to, from));
    } else if (is_newer && !is_in_backup) {
        return ph_fail(r->err, PH_ENOTFOUND,
                       "generation %s is older than the domain's rename: use --domain %.120s",
                       r->options->generation, from);
    }
    return PH_OK;
}

static int restore_name(struct ph_restore *r)
{
    json_t *domains = NULL;
    int result = ph_domain_check(r->backup->accounts, ph_bytes_str(r->domain), r->err);
    const int checked = result == PH_OK || result == PH_ENOTFOUND ? check_rename(r, result == PH_OK) : PH_OK;
    if (checked != PH_OK) {
        return checked;
    }
    if (result == PH_ENOTFOUND) {
        return ph_fail(r->err, result, "generation %s has no domain %.120s; choose another with --at",
                       r->options->generation, r->domain);
    }
    result = result == PH_OK ? ph_restore_list(r, r->live, "domain list", json_object(), &domains) : result;
    for (size_t i = 0; i < json_array_size(domains); i++) {
        json_object_set_new(r->local_domains, ph_json_text(json_array_get(domains, i), "domain"),
                            json_true());
    }
    json_decref(domains);
    r->is_domain_missing = json_object_get(r->local_domains, r->domain) == NULL;
    result = result == PH_OK && !r->is_domain_missing ? ph_restore_check_customer(r, r->domain) : result;
    if (result == PH_OK && r->is_domain_missing && !r->is_dry) {
        json_t *answer = NULL;
        result = r->live->ask(r->live->ctx, "domain add",
                              json_pack("{s:s, s:b}", "domain", r->domain, "no-key", true), NULL, NULL,
                              &answer, r->err);
        json_decref(answer);
        json_object_clear(r->tenures);
    }
    if (result == PH_OK && r->is_domain_missing) {
        ph_restore_report_added(r, r->domain, "domain");
    }
    /* A domain that still exists may have been resumed since. */
    if (result == PH_OK && r->is_domain_missing &&
        ph_domain_is_suspended(r->backup->accounts, ph_bytes_str(r->domain))) {
        const struct ph_restore_change change = {
            r->domain, "suspension", json_pack("{s:s}", "domain", r->domain), {0}};
        (void)ph_restore_apply(r, "domain suspend", &change);
    }
    return result;
}

static int add_id(struct ph_id user, void *ctx)
{
    return json_array_append_new(ctx, json_stringn_nocheck((const char *)user.text.ptr, user.text.len));
}

static int restore_accounts(struct ph_restore *r)
{
    json_auto_t *ids = json_array();
    PH_TRY(ph_user_list(r->backup->accounts, ph_bytes_str(r->domain), add_id, ids, r->err));
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const struct ph_id user = ph_id_stored(ph_json_bytes_of(json_array_get(ids, i)));
        const char *name = ph_arena_strdup(&r->arena, ph_user_name(r->backup->accounts, user));
        if (ph_restore_account(r, name) != PH_OK) {
            ph_restore_report_problem(r, name, r->err->text);
            *r->err = (struct ph_error){0};
        }
    }
    return PH_OK;
}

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
            (void)ph_restore_import(r, &(struct ph_restore_change){r->domain, names[type], arguments, {0}});
        }
    }
    return PH_OK;
}

static int restore_keys(struct ph_restore *r)
{
    const char *reason = NULL;
    PH_TRY(ph_restore_check_tenure(r, r->domain, &reason));
    if (reason != NULL) {
        ph_restore_report_skipped(r, r->domain, "DKIM keys", reason);
        return PH_OK;
    }
    PH_LOCAL(ph_dkim_keys_fini) struct ph_dkim_keys keys = {0};
    const int result = ph_dkim_keys_read(r->backup->db, ph_bytes_str(r->domain), &keys, r->err);
    for (const struct ph_dkim_entry *key = keys.first; result == PH_OK && key != NULL; key = key->next) {
        const struct ph_restore_change change = {
            r->domain, ph_arena_printf(&r->arena, "DKIM key %s", key->selector),
            json_pack("{s:s, s:s, s:s, s:i, s:I}", "type", "dkim", "domain", r->domain, "selector",
                      key->selector, "state", (int)key->state, "created", (json_int_t)key->created_ms),
            ph_buf_view(&key->private_key)};
        (void)ph_restore_import(r, &change);
    }
    return result;
}

/* ---- Mappings ---- */

static void restore_mapping(struct ph_restore *r, const struct ph_restore_party *source,
                            const json_t *mapping)
{
    const char *where = ph_json_text(mapping, "address");
    const char *type = ph_json_text(mapping, "type");
    const char *to = ph_json_text(mapping, "to");
    const char *reason = source->reason != NULL ? source->reason : ph_json_text(mapping, "reason");
    if (json_is_true(json_object_get(mapping, "present"))) {
        return;
    }
    const char *what =
        ph_arena_printf(&r->arena, "%s to %s", type, reason == NULL ? to : ph_json_text(mapping, "target"));
    if (reason != NULL) {
        ph_restore_report_skipped(r, where, what, reason);
        return;
    }
    json_t *arguments = json_pack("{s:s, s:s, s:s, s:b}", "address", source->address, "target", to, "type",
                                  type, "restores", true);
    const struct ph_mapping stored = {ph_bytes_str(where), ph_json_bytes(mapping, "target"),
                                      PH_MAPPING_FORWARD};
    if (strcmp(type, "forward") == 0 && ph_forward_is_by_user(r->backup->accounts, &stored, &r->arena)) {
        json_object_set_new(arguments, "author", json_string(ph_author_name(PH_AUTHOR_USER)));
    }
    (void)ph_restore_apply(r, "alias add",
                           &(struct ph_restore_change){source->address, what, arguments, {0}});
}

struct pending {
    struct ph_restore_party source;
    const json_t *mapping; /* NULL: done */
    bool is_own_copy;
};

struct mappings {
    PH_ARRAY(struct pending) list;
    json_t *sources; /* owns the mappings */
    json_t *empty;   /* the backup's aliases and groups that have no target in the live store yet, as a set */
};

/* The user's own copy of forwarded mail is valid only with another target. */
static int note_source(struct ph_restore *r, const char *address, struct mappings *all)
{
    struct ph_restore_party source = {0};
    json_auto_t *mappings = NULL;
    const json_t *own_copy = NULL;
    bool has_other = false;
    bool exists = false;
    PH_TRY(ph_restore_compare_mappings(r, address, &source, &mappings));
    json_array_append(all->sources, mappings);
    for (size_t i = 0; i < json_array_size(mappings); i++) {
        const json_t *one = json_array_get(mappings, i);
        exists = exists || ph_json_flag(one, "present") || strcmp(ph_json_text(one, "type"), "forward") == 0;
        if (strcmp(ph_json_text(one, "target"), address) == 0) {
            own_copy = one;
        } else {
            has_other = has_other || ph_json_text(one, "reason") == NULL;
            ph_array_push(&all->list, (struct pending){source, one});
        }
    }
    if (own_copy != NULL && has_other) {
        ph_array_push(&all->list, (struct pending){source, own_copy, true});
    }
    if (!exists) {
        json_object_set_new(all->empty, address, json_true());
    }
    return PH_OK;
}

/* A local target must exist, so a mapping waits for the alias or the group that it leads to. Returns whether any was done. */
static bool restore_round(struct ph_restore *r, struct mappings *all, bool is_last)
{
    bool has_progress = false;
    for (size_t i = 0; i < all->list.count; i++) {
        struct pending *one = &all->list.items[i];
        if (one->mapping != NULL &&
            (is_last || (!one->is_own_copy &&
                         json_object_get(all->empty, ph_json_text(one->mapping, "target")) == NULL))) {
            restore_mapping(r, &one->source, one->mapping);
            if (ph_json_text(one->mapping, "reason") == NULL) {
                json_object_del(all->empty, ph_json_text(one->mapping, "address"));
            }
            one->mapping = NULL;
            has_progress = true;
        }
    }
    return has_progress;
}

static int restore_mappings(struct ph_restore *r)
{
    json_auto_t *listed = NULL;
    json_auto_t *sources = json_array();
    json_auto_t *empty = json_object();
    struct mappings all = {.sources = sources, .empty = empty};
    const char *previous = "";
    int result = ph_restore_list(r, r->backup_peer, "alias list", json_object(), &listed);
    for (size_t i = 0; result == PH_OK && i < json_array_size(listed); i++) {
        const char *address = ph_json_text(json_array_get(listed, i), "address");
        if (strcmp(address, previous) != 0 && ph_restore_is_in_domain(r, address)) {
            result = note_source(r, address, &all);
        }
        previous = address;
    }
    for (bool goes_on = result == PH_OK; goes_on;) {
        goes_on = restore_round(r, &all, false) || restore_round(r, &all, true);
    }
    ph_array_fini(&all.list);
    return result;
}

int ph_restore_domain(struct ph_restore *r)
{
    int (*const steps[])(struct ph_restore *) = {restore_name, restore_accounts, restore_quota,
                                                 restore_keys, ph_restore_rules, restore_mappings};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        PH_TRY(steps[i](r));
    }
    return PH_OK;
}
