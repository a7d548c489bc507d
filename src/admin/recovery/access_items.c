/* SPDX-License-Identifier: Apache-2.0 */
/* States, rules and partitions are listed by their row of account/records.def. A kind with tables of its own needs a function here. */
#include "admin/recovery/access_items.h"

#include <stdlib.h>

#include "account/domain_settings.h"
#include "account/epoch.h"
#include "account/listing.h"
#include "account/records.h"
#include "account/subject.h"
#include "account/user_name.h"
#include "admin/account/account_data.h"
#include "admin/account/links.h"
#include "admin/account/rule_types.h"
#include "admin/account/withdrawn.h"
#include "admin/recovery/person.h"
#include "auth/credential/app_passwords.h"
#include "auth/credential/tokens.h"
#include "auth/credential/user_tokens.h"
#include "auth/credential/valid_after.h"
#include "auth/grant.h"
#include "auth/password/foreign_hash.h"
#include "base/json.h"
#include "base/local.h"
#include "base/rfc3339.h"
#include "db/account_index.h"
#include "delivery/policy/policy.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/separator.h"
#include "mailbox/user/devices.h"
#include "mailbox/user/scripts.h"
#include "store/account/admin_token.h"
#include "store/account/user.h"

static const struct ph_access administrator = {.is_administrator = true};

struct reading {
    const struct ph_admin *admin;
    const struct ph_access_job *job;
    struct ph_account_states *states;
    struct ph_access_items *items;
    json_t *users; /* their ids, as a set */
    const struct ph_record_kind *kind;
    struct ph_id user; /* whose records are being listed */
    PH_ARRAY(struct ph_record_entry) rows;
    struct ph_arena *arena;
    struct ph_error *err;
};

/* ---- Ids ---- */

const struct ph_record_access *ph_access_of(const struct ph_record_kind *kind)
{
    return kind->is_rule ? &ph_rule_type_of((enum ph_account_state)kind->id)->access : &kind->access;
}

/* The SUBJECT of a user is "u:" and the user's id. */
static const char *id_of(struct ph_arena *arena, int kind, const char *subject)
{
    return ph_arena_printf(arena, "%s %s", ph_record_kind(kind)->name, subject);
}

static int compare_items(const void *one, const void *other)
{
    return strcmp(((const struct ph_access_item *)one)->id, ((const struct ph_access_item *)other)->id);
}

const struct ph_access_item *ph_access_items_find(const struct ph_access_items *items, const char *id)
{
    const struct ph_access_item wanted = {.id = id};
    return id == NULL || items->list.count == 0
               ? NULL
               : bsearch(&wanted, items->list.items, items->list.count, sizeof wanted, compare_items);
}

static const char *text_of(const struct reading *r, struct ph_bytes bytes)
{
    return ph_arena_strdup(r->arena, bytes);
}

static const char *address_of(const struct reading *r, struct ph_id user)
{
    return text_of(r, ph_id_address(r->states, user));
}

static const char *subject_of(const struct reading *r, struct ph_id user)
{
    return ph_arena_printf(r->arena, "u:%s", text_of(r, user.text));
}

/* Returns the subject of a user, or any other ADDRESS as it is. */
static const char *subject_of_party(const struct reading *r, struct ph_id id, const char *address)
{
    return json_object_get(r->users, text_of(r, id.text)) == NULL ? address : subject_of(r, id);
}

/* Returns the id of the user that SUBJECT is, or NULL. */
static const char *owner_of(const struct reading *r, const char *subject)
{
    return strncmp(subject, "u:", 2) == 0 ? id_of(r->arena, PH_RECORD_USER, subject) : NULL;
}

/* The result is valid until the next call. */
static struct ph_access_item *add(struct reading *r, int kind, const char *subject, const char *name)
{
    ph_array_push(&r->items->list,
                  (struct ph_access_item){.id = id_of(r->arena, kind, subject),
                                          .kind = ph_record_kind(kind),
                                          .effect = ph_access_of(ph_record_kind(kind))->effect,
                                          .name = name,
                                          .value = PH_BYTES("")});
    return &r->items->list.items[r->items->list.count - 1];
}

/* Adds one of the current user's records of the current kind. */
static struct ph_access_item *add_own(struct reading *r, const char *part, const char *name)
{
    const char *subject = subject_of(r, r->user);
    struct ph_access_item *item =
        add(r, r->kind->id, ph_arena_printf(r->arena, "%s\t%s", subject, part), name);
    item->owner = owner_of(r, subject);
    item->of = address_of(r, r->user);
    item->user = r->user;
    return item;
}

/* ---- Users ---- */

static int note_user(struct ph_id user, void *ctx)
{
    struct reading *r = ctx;
    ph_array_push(&r->rows, (struct ph_record_entry){ph_arena_bytes(r->arena, user.text), {0}});
    return PH_OK;
}

static void note_state(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct reading *r = ctx;
    ph_array_push(&r->rows,
                  (struct ph_record_entry){ph_arena_bytes(r->arena, name), ph_arena_bytes(r->arena, value)});
}

static int add_user(struct reading *r, struct ph_id id)
{
    struct ph_user_row row = {0};
    PH_TRY(ph_store_user_get(r->admin->db, id, r->arena, &row, r->err));
    const char *user = address_of(r, id);
    json_object_set_new_nocheck(r->users, text_of(r, id.text), json_true());
    struct ph_access_item *item = add(r, PH_RECORD_USER, subject_of(r, id), user);
    item->of = user;
    item->user = id;
    const bool has_password =
        row.password.len > 0 && !ph_bytes_starts(row.password, PH_BYTES(PH_FOREIGN_HASH_NONE));
    item->detail = ph_person_entry(&row).len > 0 ? "in the directory" : has_password ? "" : NULL;
    item->detail = ph_valid_after_holds(r->admin->accounts, &row) ? NULL : item->detail;
    return PH_OK;
}

static bool is_partial(const struct reading *r)
{
    return ph_id_is_set(r->job->user) || r->job->domains.len > 0;
}

static int list_users(struct reading *r)
{
    struct ph_bytes domains = r->job->domains;
    int result = ph_id_is_set(r->job->user) ? note_user(r->job->user, r) : PH_OK;
    while (result == PH_OK && domains.len > 0) {
        result = ph_user_list(r->admin->accounts, ph_bytes_next_word(&domains), note_user, r, r->err);
    }
    result = result == PH_OK && !is_partial(r)
                 ? ph_user_list(r->admin->accounts, PH_BYTES(""), note_user, r, r->err)
                 : result;
    for (size_t i = 0; result == PH_OK && i < r->rows.count; i++) {
        result = add_user(r, ph_id_stored(r->rows.items[i].key));
        result = result == PH_ENOTFOUND && is_partial(r)
                     ? PH_OK
                     : result; /* a live store can have lost the user since */
    }
    return result;
}

/* ---- States and rules ---- */

/* Returns one of the parts of a state's name as a subject. */
static const char *subject_of_term(const struct reading *r, struct ph_bytes term)
{
    return r->kind->is_rule ? text_of(r, term) : subject_of(r, ph_id_stored(term));
}

static const char *name_of_term(const struct reading *r, struct ph_bytes term)
{
    const struct ph_rule_job job = {r->admin, r->arena, r->err};
    return text_of(r, r->kind->is_rule ? ph_rule_name_of(&job, term)
                                       : ph_id_address(r->states, ph_id_stored(term)));
}

static bool has_ended(const struct reading *r, struct ph_bytes subject, struct ph_bytes value)
{
    uint64_t until_ms = 0;
    return r->kind->id == PH_RULE_SUPPORT &&
           (!ph_epoch_allows(r->states, ph_id_stored(subject), r->kind->id, value) ||
            (ph_bytes_to_u64(ph_bytes_next_word(&value), &until_ms) &&
             until_ms <= ph_real_us(r->admin->clock) / 1000));
}

/* Notes the states of the current kind. For one user, those are the ones about the account, its address, its domain and the site. */
static void note_states(struct reading *r)
{
    const struct ph_id user = r->job->user;
    const enum ph_account_state kind = (enum ph_account_state)r->kind->id;
    if (!ph_id_is_set(user)) {
        ph_account_state_each(r->states, kind, PH_BYTES(""), note_state, r);
        return;
    }
    const struct ph_scope scope =
        ph_scope_of(r->admin->accounts, user, ph_id_address(r->states, user), r->arena);
    const struct ph_bytes subjects[] = {r->kind->is_rule ? ph_term_holder(user, r->arena) : user.text,
                                        scope.terms[PH_SCOPE_USER], scope.terms[PH_SCOPE_DOMAIN],
                                        scope.terms[PH_SCOPE_SITE]};
    for (size_t i = 0; i < sizeof subjects / sizeof subjects[0]; i++) {
        if (subjects[i].len > 0) {
            ph_account_state_each(r->states, kind, subjects[i], note_state, r);
        }
    }
}

/* A right to send as an alias of the user is a right to write in their name. */
static int note_states_of_aliases(struct reading *r)
{
    const struct ph_account_job job = {
        .admin = r->admin, .user = r->job->user, .arena = r->arena, .err = r->err};
    json_auto_t *aliases = NULL;
    if (!ph_account_state_is_used(r->states, PH_RULE_SEND_AS)) {
        return PH_OK;
    }
    PH_TRY(ph_account_show_kind(&job, PH_RECORD_ALIASES, &aliases));
    for (size_t i = 0; i < json_array_size(aliases); i++) {
        const struct ph_bytes alias = ph_json_bytes_of(json_array_get(aliases, i));
        if (alias.len > 0) {
            ph_account_state_each(r->states, PH_RULE_SEND_AS,
                                  ph_term_holder(ph_id_of(r->states, alias), r->arena), note_state, r);
        }
    }
    return PH_OK;
}

/* Every rule is listed, but only some give or restrict access. A party is a name that the rule gives something to, or takes it from. */
static void complete_rule(const struct reading *r, struct ph_rule rule, struct ph_access_item *item)
{
    const struct ph_rule_type *type = ph_rule_type_of((enum ph_account_state)r->kind->id);
    const struct ph_record_access *access = &type->access;
    item->author = rule.author;
    if ((type->fields[PH_RULE_KEY].forms & (PH_FORM_USER | PH_FORM_GROUP)) == 0 ||
        r->kind->owner == PH_OWNER_RULE_KEY) {
        item->party = NULL;
    }
    item->detail = type->fields[PH_RULE_VALUE].name == NULL ? NULL : name_of_term(r, rule.value);
    if (access->granting_key != NULL && ph_bytes_eq(rule.key, ph_bytes_str(access->granting_key))) {
        item->effect = ph_policy_is_weakest(&rule) ? PH_GRANTS | PH_IS_INDIRECT : PH_GRANTS;
        item->party = item->effect == PH_GRANTS ? item->detail : NULL;
        item->detail = NULL;
    } else if (r->kind->id == PH_RULE_POSTER &&
               !ph_rule_is_removed(&(struct ph_rule_job){r->admin, r->arena, r->err}, rule.key) &&
               !ph_bytes_eq(ph_grant_domain_of(ph_bytes_str(item->of)),
                            ph_grant_domain_of(ph_bytes_str(item->party)))) {
        item->effect =
            PH_GRANTS | PH_IS_INDIRECT; /* a poster from another domain may be another customer's by now */
    } else if (access->only_key != NULL && !ph_bytes_eq(rule.key, ph_bytes_str(access->only_key))) {
        item->effect = 0;
    }
}

/* The places are the two parts of the state's name. */
static int list_states(struct reading *r)
{
    note_states(r);
    PH_TRY(r->kind->id == PH_RULE_SEND_AS && ph_id_is_set(r->job->user) ? note_states_of_aliases(r) : PH_OK);
    for (size_t i = 0; i < r->rows.count; i++) {
        const struct ph_record_entry *row = &r->rows.items[i];
        const struct ph_bytes first = ph_bytes_first(row->key, ph_bytes_find(row->key, '\t'));
        const struct ph_bytes second = ph_bytes_from(row->key, first.len + 1);
        const char *subject = subject_of_term(r, first);
        const char *other = first.len < row->key.len ? subject_of_term(r, second) : NULL;
        const char *name = name_of_term(r, first);
        if (has_ended(r, first, row->value)) {
            continue;
        }
        struct ph_access_item *item = add(
            r, r->kind->id, other == NULL ? subject : ph_arena_printf(r->arena, "%s\t%s", subject, other),
            second.len == 0 ? name : ph_arena_printf(r->arena, "%s for %s", name, name_of_term(r, second)));
        item->owner = owner_of(r, subject);
        item->value = row->value;
        item->place[0] = subject;
        item->place[1] = other;
        item->of = name;
        item->party = second.len == 0 ? NULL : name_of_term(r, second);
        if (r->kind->is_rule) {
            complete_rule(
                r,
                ph_rule_find(r->admin->accounts, (enum ph_account_state)r->kind->id, first, second, r->arena),
                item);
        }
    }
    return PH_OK;
}

static int list_links(struct reading *r)
{
    const struct ph_account_job job = {
        .admin = r->admin, .user = r->job->user, .arena = r->arena, .err = r->err};
    struct ph_link *link = NULL;
    PH_TRY(ph_links_list(&job, ph_id_is_set(job.user) ? PH_LINKS_FOR_USER : PH_LINKS_ALL, &link));
    for (; link != NULL; link = link->next) {
        const size_t tab = ph_bytes_find(link->name, '\t');
        char until[PH_RFC3339_BYTES];
        if (!ph_id_is_set(link->user)) {
            continue;
        }
        r->user = link->user;
        struct ph_access_item *item =
            add_own(r, text_of(r, ph_bytes_from(link->name, tab + 1)), text_of(r, link->address));
        ph_rfc3339_format((int64_t)link->until_ms, 0, until);
        item->detail = ph_arena_printf(r->arena, "made by %s, until %s", text_of(r, link->maker), until);
    }
    return PH_OK;
}

/* ---- Credentials ---- */

static int add_entry(const struct ph_record_entry *entry, void *ctx)
{
    struct reading *r = ctx;
    const char *ignored = r->kind->access.ignored_keys;
    struct ph_bytes device = entry->value;
    if (r->kind->id == PH_RECORD_PUSH && !ph_device_unwrap(r->admin->mailboxes, r->user, &device)) {
        return PH_OK;
    }
    if (ignored == NULL || !ph_bytes_starts(entry->key, ph_bytes_str(ignored))) {
        (void)add_own(r, text_of(r, entry->key), address_of(r, r->user));
    }
    return PH_OK;
}

static int list_partition(struct reading *r)
{
    return ph_records_list(r->admin->db, (enum ph_record_id)r->kind->id, r->user, PH_BYTES(""), add_entry, r,
                           r->err);
}

static int list_subject(struct reading *r)
{
    struct ph_subject bound = {0};
    PH_TRY(ph_subject_get(r->admin->accounts, r->user, r->arena, &bound, r->err));
    if (bound.subject.len > 0) {
        struct ph_access_item *item = add_own(r, "", address_of(r, r->user));
        item->detail = text_of(r, bound.subject);
    }
    return PH_OK;
}

/* The scopes of a user's token are the user's id. */
static int add_token(const struct ph_admin_token_row *row, void *ctx)
{
    struct reading *r = ctx;
    const struct ph_id user = ph_id_copy(r->arena, ph_token_user(row->scopes));
    if ((row->expires_ms != 0 && row->expires_ms <= (int64_t)(ph_real_us(r->admin->clock) / 1000)) ||
        ph_token_check_owner(r->admin->accounts, row, NULL) != PH_OK) {
        return PH_OK;
    }
    struct ph_access_item *item = add(r, PH_RECORD_TOKENS, text_of(r, row->name), text_of(r, row->name));
    if (ph_id_is_set(user)) {
        item->of = address_of(r, user);
        item->owner = owner_of(r, subject_of(r, user));
        item->detail = item->name;
    }
    return PH_OK;
}

static int list_tokens(struct reading *r)
{
    return ph_id_is_set(r->job->user) ? ph_user_tokens_list(r->admin->db, r->job->user, add_token, r, r->err)
                                      : ph_store_admin_token_list(r->admin->db, add_token, r, r->err);
}

static int add_app_password(const struct ph_app_password_row *row, void *ctx)
{
    struct reading *r = ctx;
    if (!ph_app_password_is_valid(r->admin->accounts, r->user, row)) {
        return PH_OK;
    }
    const char *name = text_of(r, row->name);
    struct ph_access_item *item =
        add_own(r, name, ph_arena_printf(r->arena, "%s of %s", name, address_of(r, r->user)));
    item->detail = name;
    return PH_OK;
}

static int list_app_passwords(struct reading *r)
{
    return ph_app_password_list(r->admin->db, r->user, add_app_password, r, r->err);
}

/* ---- Routing of mail, and access to it ---- */

static int add_mapping(const struct ph_mapping *mapping, void *ctx)
{
    struct reading *r = ctx;
    const char *source = text_of(r, mapping->source);
    const char *target = text_of(r, mapping->target);
    const char *subject = subject_of_party(r, mapping->source_id, source);
    if (strcmp(source, target) != 0) {
        const char *both = ph_arena_printf(r->arena, "%s\t%s\t%s", subject,
                                           subject_of_party(r, mapping->target_id, target), target);
        struct ph_access_item *item = add(r, ph_kind_of_mapping(mapping->type), both,
                                          ph_arena_printf(r->arena, "%s to %s", source, target));
        item->owner = mapping->type == PH_MAPPING_FORWARD ? owner_of(r, subject) : NULL;
        item->place[0] = item->of = source;
        item->place[1] = item->party = target;
        item->number = mapping->type;
    }
    return PH_OK;
}

static int list_mappings(struct reading *r)
{
    struct ph_accounts *accounts = r->admin->accounts;
    for (struct ph_bytes rest = r->job->domains; rest.len > 0;) {
        const struct ph_mapping_search own = {.from_domain = ph_bytes_next_word(&rest)};
        PH_TRY(ph_mapping_search(accounts, &own, add_mapping, r, r->err));
    }
    const struct ph_bytes source =
        ph_id_is_set(r->job->user) ? ph_user_address(accounts, r->job->user, r->arena) : PH_BYTES("");
    return is_partial(r) && ph_domain_of(source).len == 0
               ? PH_OK
               : ph_mapping_list(accounts, source, add_mapping, r, r->err);
}

/* Each right is an item. A negative one belongs to the mailbox, and the others to its user, so that they end with the mailbox. */
static void add_rights(struct reading *r, const struct ph_record_entry *mailbox, const char *mailbox_id,
                       const struct ph_acl_entry *entry)
{
    const bool is_negative = ph_bytes_starts(entry->identifier, PH_BYTES("-"));
    const struct ph_bytes stored = ph_bytes_from(entry->stored, is_negative ? 1 : 0);
    const char *name = ph_arena_printf(r->arena, "%s of %s with %s", text_of(r, mailbox->key),
                                       address_of(r, r->user), text_of(r, entry->identifier));
    struct ph_bytes party = ph_bytes_from(entry->identifier, is_negative ? 1 : 0);
    const bool is_user = !ph_acl_is_group(party, &party) && ph_id_is_set(entry->id);
    const char *subject = is_user ? subject_of(r, entry->id) : text_of(r, stored);
    for (unsigned right = 1; right <= PH_RIGHTS_ALL; right <<= 1) {
        if ((entry->rights & right) != 0) {
            struct ph_access_item *item =
                add_own(r,
                        ph_arena_printf(r->arena, "%s\t%d%s\t%u", text_of(r, mailbox->value), is_negative,
                                        subject, right),
                        name);
            item->effect = is_negative ? PH_RESTRICTS : item->effect;
            item->owner = is_negative ? mailbox_id : item->owner;
            item->place[0] = mailbox_id;
            item->place[1] = subject;
            item->number = right;
            item->party = text_of(r, party);
            item->detail =
                text_of(r, ph_mailbox_name_shown(mailbox->key, ph_mailboxes_separator(r->admin->mailboxes),
                                                 r->arena));
        }
    }
}

static int note_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct ph_bytes only = ((const struct reading *)ctx)->job->mailbox;
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&mailbox->id, id);
    if (only.len == 0 || ph_bytes_ieq(only, mailbox->name)) {
        note_state(mailbox->name, ph_bytes_str(id), ctx);
    }
    return PH_OK;
}

static int list_shares(struct reading *r)
{
    const struct ph_id user = r->user;
    int result = ph_mailbox_list(r->admin->mailboxes, &administrator, user, note_mailbox, r, r->err);
    for (size_t i = 0; result == PH_OK && i < r->rows.count; i++) {
        const struct ph_record_entry *mailbox = &r->rows.items[i];
        struct ph_acl_entry *entries = NULL;
        size_t count = 0;
        struct ph_access_item *item =
            add(r, PH_RECORD_MAILBOXES,
                ph_arena_printf(r->arena, "%s\t%s", subject_of(r, r->user), text_of(r, mailbox->value)),
                text_of(r, mailbox->key));
        const char *id = item->id;
        item->user = user;
        result = ph_acl_get(r->admin->mailboxes, &administrator, user, mailbox->key, r->arena, &entries,
                            &count, r->err);
        for (size_t k = 1; result == PH_OK && k < count; k++) { /* the first is the owner */
            add_rights(r, mailbox, id, &entries[k]);
        }
        result = result == PH_ENOTFOUND ? PH_OK : result;
    }
    return result;
}

bool ph_access_destination(struct ph_bytes to, struct ph_arena *arena, struct ph_bytes *out_address)
{
    to = ph_bytes_istarts(to, PH_BYTES("mailto:"))
             ? ph_bytes_from(ph_bytes_first(to, ph_bytes_find(to, '?')), strlen("mailto:"))
             : to;
    to = ph_bytes_from(to, ph_bytes_find(to, '<') < to.len ? ph_bytes_find(to, '<') + 1 : 0);
    return ph_address_canonical(ph_bytes_first(to, ph_bytes_find(to, '>')), arena, out_address, NULL) ==
           PH_OK;
}

/* TO is as the user wrote it. */
static void add_destination(struct reading *r, const char *to, const char *detail)
{
    struct ph_access_item *item =
        add_own(r, to, ph_arena_printf(r->arena, "%s to %s", address_of(r, r->user), to));
    struct ph_bytes address = {0};
    item->party =
        text_of(r, ph_access_destination(ph_bytes_str(to), r->arena, &address) ? address : ph_bytes_str(to));
    item->detail = text_of(r, ph_bytes_str(detail));
}

/* The other scripts count if the active one may include them. */
static int list_redirects(struct reading *r)
{
    const struct ph_account_job job = {.admin = r->admin, .user = r->user, .arena = r->arena, .err = r->err};
    struct ph_script_list scripts = {0};
    struct ph_bytes active = {0};
    json_auto_t *found = NULL;
    int result = ph_scripts_list(r->admin->mailboxes, &administrator, job.user, r->arena, &scripts, r->err);
    for (size_t i = 0; result == PH_OK && i < scripts.count; i++) {
        if (scripts.items[i].is_active) {
            result = ph_scripts_get(r->admin->mailboxes, &administrator, job.user, scripts.items[i].name,
                                    r->arena, &active, r->err);
        }
    }
    result = result == PH_OK && active.len > 0 ? ph_account_show_kind(&job, r->kind->id, &found) : result;
    const bool includes = strcasestr(text_of(r, active), "include") != NULL;
    for (size_t i = 0; i < json_array_size(found); i++) {
        const json_t *one = json_array_get(found, i);
        const char *to = ph_json_text_or_empty(one, "to");
        if (includes || json_is_true(json_object_get(one, "active"))) {
            add_destination(r, to, ph_json_text_or_empty(one, "script"));
        }
    }
    return result;
}

static int list_identities(struct reading *r)
{
    const struct ph_account_job job = {.admin = r->admin, .user = r->user, .arena = r->arena, .err = r->err};
    json_auto_t *found = NULL;
    const int result = ph_account_show_kind(&job, r->kind->id, &found);
    for (size_t i = 0; i < json_array_size(found); i++) {
        const json_t *one = json_array_get(found, i);
        add_destination(r, ph_json_text_or_empty(one, "to"), ph_json_text_or_empty(one, "field"));
    }
    return result;
}

/* ---- All kinds ---- */

static int list_nothing(struct reading *r)
{
    (void)r;
    return PH_OK;
}

static int list_kind(struct reading *r)
{
    static const struct lister {
        int kind;
        int (*list)(struct reading *r);
        bool is_per_user;
    } listers[] = {
        {PH_RECORD_USER, list_nothing},
        {PH_RECORD_TOKENS, list_tokens},
        {PH_RECORD_FORWARDS, list_mappings},
        {PH_RECORD_ALIASES, list_nothing},
        {PH_RECORD_GROUPS, list_nothing},
        {PH_RECORD_OIDC_SUBJECT, list_subject, true},
        {PH_RECORD_SHARES, list_shares, true},
        {PH_RECORD_APP_PASSWORDS, list_app_passwords, true},
        {PH_RECORD_REDIRECTS, list_redirects, true},
        {PH_RECORD_FILINGS, list_redirects, true},
        {PH_RECORD_IDENTITIES, list_identities, true},
        {PH_ACCOUNT_LINK, list_links},
    };
    struct lister lister = {0, r->kind->tables == NULL ? list_partition : NULL, true};
    lister = ph_record_is_state(r->kind) ? (struct lister){0, list_states} : lister;
    for (size_t i = 0; i < sizeof listers / sizeof listers[0]; i++) {
        lister = listers[i].kind == r->kind->id ? listers[i] : lister;
    }
    if (lister.list == NULL) {
        return ph_fail(r->err, PH_EBUG, "the kind %s cannot be compared", r->kind->name);
    }
    r->rows.count = 0;
    PH_TRY(lister.is_per_user ? PH_OK : lister.list(r));
    for (void *at = json_object_iter(r->users); lister.is_per_user && at != NULL;
         at = json_object_iter_next(r->users, at)) {
        r->user = ph_id_copy(r->arena, ph_id_stored(ph_bytes_str(json_object_iter_key(at))));
        r->rows.count = 0;
        PH_TRY(lister.list(r));
    }
    return PH_OK;
}

/* One account needs only what opens it, which spares it the site's other states and rules. */
static bool is_listed(const struct reading *r)
{
    const struct ph_record_access *access = ph_access_of(r->kind);
    return (access->effect & (PH_GRANTS | PH_IS_INDIRECT)) == PH_GRANTS || access->granting_key != NULL ||
           (r->kind->is_rule && !ph_id_is_set(r->job->user));
}

int ph_access_items_read(const struct ph_access_job *job, struct ph_access_items *items)
{
    struct reading r = {.admin = job->admin,
                        .job = job,
                        .states = ph_accounts_states(job->admin->accounts),
                        .items = items,
                        .users = json_object(),
                        .arena = job->arena,
                        .err = job->err};
    int result = list_users(&r);
    for (size_t i = 0; result == PH_OK && i < ph_record_kind_count; i++) {
        r.kind = &ph_record_kinds[i];
        result = is_listed(&r) ? list_kind(&r) : PH_OK;
    }
    if (items->list.count > 0) {
        qsort(items->list.items, items->list.count, sizeof items->list.items[0], compare_items);
    }
    ph_array_fini(&r.rows);
    json_decref(r.users);
    return result;
}
