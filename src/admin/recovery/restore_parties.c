/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out who has a name of the backup now, so that a restored item reaches the same people and links no two customers.
 *
 * Accounts, aliases and groups are followed by their ids. An alias or a group counts as the same while it has no other targets; a group
 * may also have gained members. Any other local address is unknown.
 */
#include "account/customers.h"
#include "account/domain_tenure.h"
#include "account/mapping/holders.h"
#include "admin/account/last_state.h"
#include "admin/recovery/person.h"
#include "admin/recovery/restore-private.h"
#include "store/account/user.h"

enum { DEPTH_MAX = 32 }; /* of nested aliases */

const char *ph_restore_domain_of(const char *name)
{
    const char *at = strrchr(name, '@');
    return at == NULL ? name : at + 1;
}

bool ph_restore_is_in_domain(const struct ph_restore *r, const char *name)
{
    return r->domain != NULL && strcmp(ph_restore_domain_of(name), r->domain) == 0;
}

bool ph_restore_is_user_at(const json_t *holder, const char *address)
{
    return ph_json_flag(holder, "is_user") && strcmp(ph_json_text(holder, "address"), address) == 0;
}

/* ---- Domains and customers ---- */

static struct ph_bytes domain_of(const char *name)
{
    return ph_bytes_str(ph_restore_domain_of(name));
}

int ph_restore_locate_domain(struct ph_restore *r, const char *name, json_t **out_answer)
{
    const char *key = ph_restore_text(r, "@@%s", ph_restore_domain_of(name));
    *out_answer = json_object_get(r->cache, key);
    if (*out_answer == NULL && domain_of(name).len > 0) {
        PH_TRY(ph_restore_ask(
            r, "user locate",
            json_pack("{s:s, s:I}", "domain", key + 2, "as_of", (json_int_t)r->options->as_of_us),
            out_answer));
        if ((uint64_t)ph_json_number(*out_answer, "tenure_start") >
            ph_domain_tenure_start_us(r->backup->accounts, domain_of(name))) {
            json_object_set_new(*out_answer, "has_changed_hands", json_true());
        }
        json_object_set(r->cache, key, *out_answer);
    }
    return PH_OK;
}

int ph_restore_follow_domain(struct ph_restore *r, const char **address)
{
    json_t *domain = NULL;
    PH_TRY(ph_restore_locate_domain(r, *address, &domain));
    *address = ph_restore_text(r, "%.*s%s", (int)(ph_restore_domain_of(*address) - *address), *address,
                               ph_json_text_or_empty(domain, "name"));
    return PH_OK;
}

/* A part of an item, with its domain in the backup and in the live store. */
struct side {
    struct ph_bytes then;
    const char *now;
    struct ph_bytes customer;
    bool has_changed_hands;
    bool is_taken; /* by another customer than the backup has */
};

/* A domain that stands alone and has no administrator was given to no one, as after an accidental removal. */
static int read_side(struct ph_restore *r, const struct ph_restore_item *item, unsigned part,
                     struct side *out)
{
    const char *names[] = {item->names[part],
                           item->live[part] != NULL ? item->live[part] : item->names[part]};
    *out = (struct side){domain_of(names[0]), ph_restore_domain_of(names[1])};
    for (size_t i = 0; i < 2; i++) {
        json_t *domain = NULL;
        PH_TRY(ph_restore_locate_domain(r, names[i], &domain));
        out->customer = ph_json_bytes(domain, "customer");
        if (ph_json_flag(domain, "has_changed_hands")) {
            out->has_changed_hands = true;
            out->is_taken |=
                ph_bytes_eq(out->customer, domain_of(names[i]))
                    ? ph_json_flag(domain, "has_administrators")
                    : !ph_bytes_eq(out->customer, ph_customer_of(r->backup->accounts, out->then, &r->arena));
        }
    }
    return PH_OK;
}

/* A domain that this run adds has no customer yet, and neither has one from another site. They get their links to the domains that have
 * not changed hands. */
int ph_restore_check_link(struct ph_restore *r, struct ph_restore_item *item, unsigned owner, unsigned other)
{
    struct side from;
    struct side to;
    PH_TRY(read_side(r, item, owner, &from));
    PH_TRY(read_side(r, item, other, &to));
    const bool has_left = !r->is_domain_missing && (!r->is_foreign || from.has_changed_hands) &&
                          ph_domains_have_same_customer(r->backup->accounts, from.then, to.then);
    if (item->reason == NULL && from.is_taken && !r->options->is_forced) {
        item->reason =
            "the domain has another customer than in the backup; if it is the same one, use --force";
    } else if (item->reason == NULL && (has_left || to.has_changed_hands) &&
               !ph_bytes_eq(from.customer, to.customer)) {
        item->reason =
            ph_restore_text(r, "%s and %s have different customers, and one of them has changed hands since",
                            from.now, to.now);
    }
    return PH_OK;
}

int ph_restore_find_in_backup(struct ph_restore *r, const char *address, const char **out_name)
{
    json_t *holder = NULL;
    struct ph_person_match match = {0};
    PH_TRY(ph_restore_locate(r, "user", address, &holder));
    const struct ph_person person = {ph_id_stored(ph_json_bytes(holder, "key")),
                                     ph_json_bytes(holder, "address"), ph_json_bytes(holder, "entry")};
    PH_TRY(ph_person_find(r->backup, &person, &r->arena, &match, r->err));
    *out_name = ph_id_is_set(match.user)
                    ? ph_arena_strdup(&r->arena, ph_user_name(r->backup->accounts, match.user))
                    : NULL;
    return PH_OK;
}

int ph_restore_check_customer(struct ph_restore *r, const char *name)
{
    json_t *domain = NULL;
    json_t *list = NULL;
    PH_TRY(ph_restore_locate_domain(r, name, &domain));
    if (r->options->is_forced || !ph_json_flag(domain, "has_changed_hands") ||
        !ph_json_flag(domain, "exists")) {
        return PH_OK;
    }
    PH_TRY(ph_restore_ask(r, "user list", json_pack("{s:s}", "domain", ph_restore_domain_of(name)), &list));
    for (size_t i = 0; i < json_array_size(json_object_get(list, "items")); i++) {
        const char *user = ph_json_text(json_array_get(json_object_get(list, "items"), i), "user");
        const char *known = NULL;
        PH_TRY(ph_restore_find_in_backup(r, user, &known));
        if (known == NULL) {
            return ph_fail(
                r->err, PH_ECONFLICT,
                "the domain may have another customer: after this backup, it was added again or given away, "
                "and has other users, such as %.60s; if it is the same customer, use --force",
                user);
        }
    }
    return PH_OK;
}

/* ---- Accounts ---- */

int ph_restore_locate_user(struct ph_restore *r, const char *name, json_t **out_answer)
{
    const struct ph_account_job job = {.admin = r->backup,
                                       .user = ph_user_id(r->backup->accounts, ph_bytes_str(name)),
                                       .arena = &r->arena,
                                       .err = r->err};
    struct ph_user_row row = {0};
    json_auto_t *state = NULL;
    PH_TRY(ph_store_user_get(r->backup->db, job.user, &r->arena, &row, r->err));
    PH_TRY(ph_last_state_read(&job, &state));
    PH_TRY(ph_restore_ask(
        r, "user locate",
        json_pack("{s:s, s:o, s:o, s:O, s:s*}", "user", name, "key", ph_json_string(job.user.text), "entry",
                  ph_json_string(ph_person_entry(&row)), "password", json_object_get(state, "password"),
                  "store", r->is_foreign ? r->options->store : NULL),
        out_answer));
    json_object_set(*out_answer, "backup", state);
    return PH_OK;
}

/* A leaver or a stolen account must not get its rights back. After a lockdown, the thief may have made what the account owns. */
static void judge_user(struct ph_restore *r, const json_t *found, struct ph_restore_party *party)
{
    const json_t *then = json_object_get(found, "backup");
    const json_t *now = json_object_get(found, "state");
    if (!party->was_missing && ph_json_flag(now, "suspended") && !ph_json_flag(then, "suspended")) {
        party->reason = party->owner_reason =
            ph_restore_text(r, "%s has been suspended since", party->address);
    } else if (ph_json_number(now, "valid_after") > ph_json_number(then, "valid_after")) {
        party->owner_reason = ph_restore_text(r, "%s has been locked down since", party->address);
    }
}

/* The cache has the index of each party. */
static struct ph_restore_party *new_party(struct ph_restore *r, const char *address)
{
    struct ph_restore_party *party = ph_arena_zalloc(&r->arena, sizeof *party);
    party->address = ph_arena_strdup(&r->arena, ph_bytes_str(address));
    json_object_set_new_nocheck(r->cache, address, json_integer((json_int_t)r->parties.count));
    ph_array_push(&r->parties, party);
    return party;
}

void ph_restore_settle(struct ph_restore *r, const struct ph_restore_account *account, const json_t *found,
                       const char *key)
{
    struct ph_restore_party *party = new_party(r, account->backup_user);
    *party = (struct ph_restore_party){account->user, key, .was_missing = account->is_missing};
    judge_user(r, found, party);
}

/* ---- Aliases, groups and other addresses ---- */

static int list_mappings(struct ph_restore *r, const struct ph_admin_peer *store, const char *source,
                         json_t **out_items)
{
    PH_TRY(ph_restore_ask_store(r, store, "alias list", json_pack("{s:s}", "address", source), PH_BYTES(""),
                                out_items));
    *out_items = json_object_get(*out_items, "items");
    return PH_OK;
}

bool ph_restore_has_target(struct ph_restore *r, const struct ph_restore_party *source, const char *type,
                           const struct ph_restore_party *target)
{
    return !target->is_gone &&
           ph_json_flag(source->targets, ph_restore_text(r, "%s %s", type, target->address));
}

/* NOLINTBEGIN(misc-no-recursion): DEPTH_MAX limits it */

int ph_restore_read_targets(struct ph_restore *r, const char *address, struct ph_restore_party *party)
{
    json_t *list = NULL;
    size_t known = 0;
    bool is_group = true;
    party->targets = ph_restore_own(r, json_object());
    PH_TRY(list_mappings(r, &r->options->live, party->address, &list));
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *type = ph_json_text(json_array_get(list, i), "type");
        json_object_set_new(
            party->targets,
            ph_restore_text(r, "%s %s", type, ph_json_text(json_array_get(list, i), "target")), json_true());
        is_group = is_group && strcmp(type, "group") == 0;
    }
    PH_TRY(json_array_size(list) == 0 ? PH_OK : list_mappings(r, &r->options->backup_peer, address, &list));
    for (size_t i = 0; i < json_array_size(list) && r->depth < DEPTH_MAX; i++) {
        struct ph_restore_party *target = NULL;
        PH_TRY(ph_restore_follow(r, ph_json_text(json_array_get(list, i), "target"), &target));
        known +=
            ph_restore_has_target(r, party, ph_json_text(json_array_get(list, i), "type"), target) ? 1 : 0;
    }
    if (known < json_object_size(party->targets) && !(is_group && known > 0)) {
        party->other_targets = ph_restore_text(r, "%s has other targets now", party->address);
    }
    return PH_OK;
}

static void lose(struct ph_restore_party *party, const char *reason)
{
    party->is_gone = true;
    party->reason = party->owner_reason = reason;
}

/* An alias or a group that has ended gets its address again, unless that is a subaddress of a user who is gone. */
static int follow_alias(struct ph_restore *r, const char *address, const char *base,
                        struct ph_restore_party *party)
{
    struct ph_restore_party *owner = NULL;
    json_t *holder = NULL;
    const struct ph_id id = ph_user_id(r->backup->accounts, ph_bytes_str(address));
    PH_TRY(r->is_foreign || address[0] == '@'
               ? PH_OK
               : ph_restore_locate(r, "key", ph_arena_strdup(&r->arena, id.text), &holder));
    if (ph_json_flag(holder, "is_current")) {
        party->address = ph_json_text(holder, "address");
    } else if (address[0] != '@') {
        PH_TRY(ph_restore_follow_domain(r, &party->address));
        const int found =
            ph_store_user_check(r->backup->db, ph_user_id(r->backup->accounts, ph_bytes_str(base)), r->err);
        PH_TRY(found == PH_OK ? ph_restore_follow(r, base, &owner) : found == PH_ENOTFOUND ? PH_OK : found);
    }
    PH_TRY(address[0] == '@' ? PH_OK : ph_restore_locate(r, "user", party->address, &holder));
    if (owner != NULL && owner->is_gone) {
        lose(party, owner->reason);
    } else if (ph_restore_is_user_at(holder, party->address)) {
        lose(party, ph_restore_text(r, "%s is a user now", party->address));
    } else {
        PH_TRY(ph_restore_read_targets(r, address, party));
        party->reason = party->other_targets;
        party->key = party->reason == NULL ? ph_json_text(holder, "due") : NULL;
        party->is_empty = json_object_size(party->targets) == 0;
    }
    return PH_OK;
}

/* ADDRESS is local, and has no user or mapping in the backup. */
static int follow_unknown(struct ph_restore *r, const char *address, const char *base,
                          struct ph_restore_party *party)
{
    json_t *holder = NULL;
    PH_TRY(ph_restore_locate(r, "user", address, &holder));
    PH_TRY(ph_restore_read_targets(r, address, party));
    party->is_unused = !ph_restore_is_user_at(holder, address) && json_object_size(party->targets) == 0;
    party->key = party->is_unused ? ph_json_text(holder, "due") : NULL;
    party->reason = ph_restore_text(r, "the backup does not show who had %s", address);
    if (party->is_unused && strcmp(base, address) != 0) {
        const size_t own = (size_t)(ph_restore_domain_of(base) - 1 - base);
        PH_TRY(ph_restore_follow(r, base, &party->base));
        const char *now = party->base->address;
        const char *domain = ph_restore_domain_of(now);
        party->address = ph_restore_text(r, "%.*s%.*s%s", (int)(domain - 1 - now), now,
                                         (int)(ph_restore_domain_of(address) - address - (ptrdiff_t)own),
                                         address + own, domain);
        party->is_gone = party->base->is_gone;
    }
    return PH_OK;
}

static int find_party(struct ph_restore *r, const char *address, struct ph_restore_party *party)
{
    json_t *found = NULL;
    const int result = ph_restore_locate_user(r, address, &found);
    if (result == PH_OK && ph_json_flag(found, "is_user") && ph_json_flag(found, "is_same")) {
        *party = (struct ph_restore_party){ph_json_text(found, "address"), ph_json_text(found, "key")};
        judge_user(r, found, party);
    } else if (result == PH_OK) {
        lose(party, ph_restore_text(r, "the account that was %s no longer exists", address));
    }
    if (result != PH_ENOTFOUND) {
        return result;
    }
    const char *base = ph_arena_strdup(
        &r->arena, ph_address_base(ph_bytes_str(address), r->backup->subaddress_separator, &r->arena));
    PH_TRY(list_mappings(r, &r->options->backup_peer, address, &found));
    return json_array_size(found) > 0 ? follow_alias(r, address, base, party)
           : address[0] == '@'        ? PH_OK
                                      : follow_unknown(r, address, base, party);
}

int ph_restore_follow(struct ph_restore *r, const char *address, struct ph_restore_party **out_party)
{
    json_t *domain = NULL;
    if (json_object_get(r->cache, address) != NULL) {
        *out_party = r->parties.items[ph_json_number(r->cache, address)];
        return PH_OK;
    }
    struct ph_restore_party *party = *out_party = new_party(r, address);
    int result = strchr(address, '@') == NULL ? PH_OK : ph_restore_locate_domain(r, address, &domain);
    if (domain != NULL && result == PH_OK &&
        (ph_json_flag(domain, "exists") ||
         ph_domain_check(r->backup->accounts, domain_of(address), NULL) == PH_OK)) {
        r->depth++;
        result = find_party(r, address, party);
        r->depth--;
    }
    if (result != PH_OK) {
        lose(party, ph_restore_text(r, "%s: %s", address, r->err->text));
    }
    return result;
}

/* NOLINTEND(misc-no-recursion) */

const char *ph_restore_objection(struct ph_restore *r, const struct ph_restore_party *party)
{
    party = party->base != NULL ? party->base : party;
    return party->reason == NULL && party->is_empty
               ? ph_restore_text(r, "%s has none of its targets", party->address)
               : party->reason;
}
