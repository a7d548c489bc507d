/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out who has an address of the backup now, so that a restored mapping, rule or share reaches the same people.
 *
 * Accounts, aliases and groups are followed by their ids. An alias or a group counts as the same while it has no other targets; a group
 * may also have gained members. Any other local address is unknown.
 */
#include "admin/recovery/person.h"
#include "admin/recovery/restore-private.h"
#include "auth/credential/valid_after.h"
#include "base/json.h"
#include "base/local.h"
#include "store/account/user.h"

/* Deeper nesting than this is not followed. */
enum { DEPTH_MAX = 32 };

static int follow(struct ph_restore *r, const char *address, unsigned depth, struct ph_restore_party *out);

static const char *copy_of(struct ph_restore *r, const char *text)
{
    return text == NULL ? NULL : ph_arena_strdup(&r->arena, ph_bytes_str(text));
}

static const char *domain_of(const char *address)
{
    const char *at = strrchr(address, '@');
    return at == NULL ? "" : at + 1;
}

bool ph_restore_is_in_domain(const struct ph_restore *r, const char *address)
{
    return r->domain != NULL && strcmp(domain_of(address), r->domain) == 0;
}

/* ---- The live store ---- */

static int ask_holder(struct ph_restore *r, const char *by, const char *value,
                      struct ph_restore_holder *out_holder)
{
    json_auto_t *answer = NULL;
    const int result =
        r->live->ask(r->live->ctx, "user locate", json_pack("{s:s}", by, value), NULL, NULL, &answer, r->err);
    *out_holder = (struct ph_restore_holder){
        .user = copy_of(r, ph_json_text(answer, "user")),
        .key = ph_arena_strdup(&r->arena, ph_bytes_str(ph_json_text(answer, "key"))),
        .address = copy_of(r, ph_json_text(answer, "address")),
        .due = copy_of(r, ph_json_text(answer, "due")),
        .entry = ph_bytes_str(copy_of(r, ph_json_text(answer, "entry"))),
        .is_suspended = json_is_true(json_object_get(answer, "suspended")),
        .has_history = ph_json_flag(answer, "has_history"),
        .lockdown_s = (uint64_t)json_integer_value(json_object_get(answer, "valid_after")),
    };
    return result;
}

/* The first id of an address is the same on every site. If the backup has renamed an id and the live store has no trace of that,
 * the id stands for something else there. */
int ph_restore_locate(struct ph_restore *r, const char *by, const char *value,
                      struct ph_restore_holder *out_holder)
{
    struct ph_account_states *states = ph_accounts_states(r->backup->accounts);
    const struct ph_id id = ph_id_stored(ph_bytes_str(value));
    struct ph_restore_holder namesake = {0};
    PH_TRY(ask_holder(r, by, value, out_holder));
    if (strcmp(by, "key") != 0 || out_holder->address == NULL || !ph_id_is_renamed(states, id)) {
        return PH_OK;
    }
    const char *name = ph_arena_strdup(&r->arena, ph_id_address(states, id));
    PH_TRY(ask_holder(r, "user", name, &namesake));
    if (!namesake.has_history) {
        *out_holder =
            (struct ph_restore_holder){.key = out_holder->key, .is_foreign = out_holder->user != NULL};
    }
    return PH_OK;
}

int ph_restore_find_in_backup(struct ph_restore *r, const struct ph_restore_holder *holder,
                              struct ph_bytes *out_name)
{
    const struct ph_person person = {ph_id_stored(ph_bytes_str(holder->key)), ph_bytes_str(holder->user),
                                     holder->entry};
    struct ph_person_match match = {0};
    const int result = ph_person_find(r->backup, &person, &r->arena, &match, r->err);
    *out_name = ph_id_is_set(match.user) ? ph_user_name(r->backup->accounts, match.user) : PH_BYTES("");
    return result;
}

int ph_restore_follow_domain(struct ph_restore *r, const char **address)
{
    for (unsigned i = 0; i < DEPTH_MAX && domain_of(*address)[0] != '\0'; i++) {
        const char *domain = domain_of(*address);
        const char *from = NULL;
        const char *to = NULL;
        PH_TRY(ph_restore_find_rename(r, domain, &from, &to));
        if (from == NULL || strcmp(from, domain) != 0) {
            break;
        }
        *address = ph_arena_printf(&r->arena, "%.*s%s", (int)(domain - *address), *address, to);
    }
    return PH_OK;
}

static int check_user(struct ph_restore *r, const char *address, bool *out_is_user)
{
    struct ph_restore_holder holder = {0};
    const int result = address[0] == '@' ? PH_OK : ph_restore_locate(r, "user", address, &holder);
    *out_is_user = holder.user != NULL && strcmp(holder.user, address) == 0;
    return result;
}

static int list_mappings(struct ph_restore *r, const struct ph_admin_peer *store, const char *source,
                         json_t **out_items)
{
    return ph_restore_list(r, store, "alias list", json_pack("{s:s}", "address", source), out_items);
}

/* ---- Accounts ---- */

/* A leaver or a stolen account must not get its rights back. After a lockdown, the thief may have made what the account IS_OWNER of. */
static int follow_account(struct ph_restore *r, const char *name, bool is_owner, struct ph_restore_party *out)
{
    const struct ph_id user = ph_restore_backup_id(r, name);
    const json_t *restored = json_object_get(r->accounts, name);
    struct ph_restore_holder holder = {0};
    int result = ph_store_user_check(r->backup->db, user, r->err);
    if (result == PH_OK && restored != NULL) {
        result = ph_restore_locate(r, "user", ph_json_text(restored, "user"), &holder);
        holder.user = ph_json_text(restored, "user");
    } else if (result == PH_OK) {
        result = ph_restore_locate(r, "key", ph_arena_strdup(&r->arena, user.text), &holder);
    }
    *out = (struct ph_restore_party){.address = holder.user};
    if (holder.user == NULL) {
        out->reason = ph_arena_printf(&r->arena, "the account that was %s no longer exists", name);
    } else if (holder.is_suspended && !json_is_true(json_object_get(restored, "was_missing")) &&
               !ph_user_is_suspended(r->backup->accounts, user)) {
        out->reason = ph_arena_printf(&r->arena, "%s has been suspended since", holder.user);
    } else if (is_owner && holder.lockdown_s > ph_valid_after_get(r->backup->accounts, user)) {
        out->reason = ph_arena_printf(&r->arena, "%s has been locked down since", holder.user);
    } else if (is_owner && result == PH_OK) {
        result = ph_restore_check_tenure(r, holder.user, &out->reason);
    }
    return result;
}

int ph_restore_follow_account(struct ph_restore *r, const char *name, struct ph_restore_party *out)
{
    return follow_account(r, name, true, out);
}

/* ---- Mappings ---- */

static bool has_mapping(const json_t *mappings, const char *type, const char *member, const char *target)
{
    for (size_t i = 0; target != NULL && i < json_array_size(mappings); i++) {
        const json_t *one = json_array_get(mappings, i);
        const char *text = ph_json_text(one, member);
        if (text != NULL && strcmp(text, target) == 0 && strcmp(ph_json_text(one, "type"), type) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_other_purpose(const json_t *live, const json_t *mappings)
{
    size_t known = 0;
    bool is_group = true;
    for (size_t i = 0; i < json_array_size(live); i++) {
        const json_t *one = json_array_get(live, i);
        const char *type = ph_json_text(one, "type");
        known += has_mapping(mappings, type, "to", ph_json_text(one, "target")) ? 1 : 0;
        is_group = is_group && strcmp(type, "group") == 0;
    }
    return known < json_array_size(live) && !(is_group && known > 0);
}

/* Returns the subaddress in ADDRESS, or NULL. */
static const char *tag_of(const struct ph_restore *r, const char *address)
{
    const char separator = r->backup->subaddress_separator;
    const char *tag = separator == '\0' ? NULL : strchr(address, separator);
    return tag != NULL && tag > address && tag < domain_of(address) ? tag : NULL;
}

static const char *base_of(struct ph_restore *r, const char *address, const char *tag)
{
    return ph_arena_printf(&r->arena, "%.*s@%s", (int)(tag - address), address, domain_of(address));
}

/* An alias or a group that has ended gets its address again, unless that is a subaddress of a user who is gone. */
static int find_alias(struct ph_restore *r, const char *source, struct ph_restore_party *out)
{
    struct ph_restore_holder holder = {0};
    struct ph_restore_party owner = {0};
    const char *tag = tag_of(r, source);
    PH_TRY(ph_restore_locate(r, "key", ph_arena_strdup(&r->arena, ph_restore_backup_id(r, source).text),
                             &holder));
    *out = (struct ph_restore_party){.address = holder.address != NULL ? holder.address : source};
    if (holder.address != NULL) {
        return PH_OK;
    }
    const int result = tag == NULL ? PH_ENOTFOUND : follow_account(r, base_of(r, source, tag), false, &owner);
    if (result == PH_OK && owner.address == NULL) {
        *out = owner;
        return PH_OK;
    }
    return result == PH_OK || result == PH_ENOTFOUND ? ph_restore_follow_domain(r, &out->address) : result;
}

static int find_source(struct ph_restore *r, const char *source, struct ph_restore_party *out)
{
    bool is_user = false;
    const int result = ph_restore_follow_account(r, source, out);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    *out = (struct ph_restore_party){.address = source};
    PH_TRY(source[0] == '@' ? PH_OK : find_alias(r, source, out));
    PH_TRY(out->address == NULL ? PH_OK : check_user(r, out->address, &is_user));
    if (is_user) {
        *out =
            (struct ph_restore_party){.reason = ph_arena_printf(&r->arena, "%s is a user now", out->address)};
    }
    return PH_OK;
}

/* NOLINTBEGIN(misc-no-recursion): DEPTH_MAX limits it */

static int compare(struct ph_restore *r, const char *source, unsigned depth, struct ph_restore_party *out,
                   json_t **out_mappings)
{
    json_auto_t *live = NULL;
    PH_TRY(list_mappings(r, r->backup_peer, source, out_mappings));
    PH_TRY(find_source(r, source, out));
    if (out->address != NULL) {
        PH_TRY(list_mappings(r, r->live, out->address, &live));
    }
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < json_array_size(*out_mappings); i++) {
        json_t *one = json_array_get(*out_mappings, i);
        const char *type = ph_json_text(one, "type");
        const char *target = ph_json_text(one, "target");
        struct ph_restore_party party = {0};
        result = follow(r, target, depth + 1, &party);
        if (result == PH_OK && party.reason == NULL) {
            result = ph_restore_check_link(r, source, party.address != NULL ? party.address : target,
                                           &party.reason);
        }
        if (result == PH_OK && party.reason == NULL && out->address != NULL &&
            strcmp(out->address, source) != 0) { /* it was renamed */
            result = ph_restore_check_link(r, out->address, party.address != NULL ? party.address : target,
                                           &party.reason);
        }
        const bool is_present =
            has_mapping(live, type, "target", party.address != NULL ? party.address : target);
        json_object_update_new(one, json_pack("{s:s?, s:s?, s:b}", "to", party.address, "reason",
                                              party.reason, "present", is_present));
    }
    if (result == PH_OK && has_other_purpose(live, *out_mappings)) {
        out->reason = ph_arena_printf(&r->arena, "%s has other targets now", out->address);
    }
    return result;
}

/* An alias without targets would leave its mail to the catch-all. Only those of the restored domain get targets again. */
static int follow_alias(struct ph_restore *r, const char *address, unsigned depth,
                        struct ph_restore_party *out)
{
    json_auto_t *mappings = NULL;
    bool has_target = false;
    const int result = compare(r, address, depth, out, &mappings);
    for (size_t i = 0; i < json_array_size(mappings); i++) {
        const json_t *one = json_array_get(mappings, i);
        has_target = has_target || json_is_true(json_object_get(one, "present")) ||
                     (ph_restore_is_in_domain(r, address) && ph_json_text(one, "reason") == NULL);
    }
    if (result == PH_OK && out->reason == NULL && !has_target) {
        out->reason = ph_arena_printf(&r->arena, "%s has none of its targets", address);
    }
    return result;
}

/* ---- Other addresses ---- */

static int follow_subaddress(struct ph_restore *r, const char *address, const char *tag, unsigned depth,
                             struct ph_restore_party *out)
{
    const char *domain = domain_of(address);
    PH_TRY(follow(r, base_of(r, address, tag), depth + 1, out));
    if (out->address != NULL) {
        const char *now = domain_of(out->address);
        out->address = ph_arena_printf(&r->arena, "%.*s%.*s%s", (int)(now - 1 - out->address), out->address,
                                       (int)(domain - tag), tag, now);
    }
    return PH_OK;
}

/* ADDRESS is local, and has no user or mapping in the backup. */
static int follow_unknown(struct ph_restore *r, const char *address, unsigned depth,
                          struct ph_restore_party *out)
{
    const char *tag = tag_of(r, address);
    json_auto_t *live = NULL;
    bool is_user = false;
    int result = check_user(r, address, &is_user);
    result = result == PH_OK ? list_mappings(r, r->live, address, &live) : result;
    *out = (struct ph_restore_party){
        .reason = ph_arena_printf(&r->arena, "the backup does not show who had %s", address),
        .is_unused = !is_user && json_array_size(live) == 0};
    return result == PH_OK && out->is_unused && tag != NULL ? follow_subaddress(r, address, tag, depth, out)
                                                            : result;
}

static int find_party(struct ph_restore *r, const char *address, unsigned depth, struct ph_restore_party *out)
{
    const char *domain = domain_of(address);
    const bool is_local = json_object_get(r->local_domains, domain) != NULL ||
                          ph_domain_check(r->backup->accounts, ph_bytes_str(domain), NULL) == PH_OK;
    *out = (struct ph_restore_party){.address = address};
    if (!is_local || address[0] == '@') {
        return PH_OK;
    }
    const int result = follow_account(r, address, false, out);
    if (result != PH_ENOTFOUND) {
        return result;
    }
    json_auto_t *mappings = NULL;
    PH_TRY(list_mappings(r, r->backup_peer, address, &mappings));
    const bool is_alias = json_array_size(mappings) > 0;
    return is_alias ? follow_alias(r, address, depth, out) : follow_unknown(r, address, depth, out);
}

static int follow(struct ph_restore *r, const char *address, unsigned depth, struct ph_restore_party *out)
{
    const json_t *known = json_object_get(r->parties, address);
    if (known != NULL) {
        *out = (struct ph_restore_party){copy_of(r, ph_json_text(known, "address")),
                                         copy_of(r, ph_json_text(known, "reason")),
                                         json_is_true(json_object_get(known, "unused"))};
        return PH_OK;
    }
    if (depth > DEPTH_MAX) {
        *out = (struct ph_restore_party){.reason = "the aliases are nested too deeply"};
        return PH_OK;
    }
    /* Groups that contain each other find this entry. */
    json_object_set_new(r->parties, address, json_pack("{s:s}", "address", address));
    const int result = find_party(r, copy_of(r, address), depth, out);
    json_object_set_new(r->parties, address,
                        json_pack("{s:s?, s:s?, s:b}", "address", out->address, "reason", out->reason,
                                  "unused", out->is_unused));
    return result;
}

/* NOLINTEND(misc-no-recursion) */

int ph_restore_follow(struct ph_restore *r, const char *address, struct ph_restore_party *out_party)
{
    return follow(r, address, 0, out_party);
}

int ph_restore_compare_mappings(struct ph_restore *r, const char *source, struct ph_restore_party *out_source,
                                json_t **out_mappings)
{
    return compare(r, source, 0, out_source, out_mappings);
}
