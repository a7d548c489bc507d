/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/account/identity.h"

#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "account/deputies.h"
#include "account/epoch.h"
#include "account/user_name.h"
#include "base/array.h"
#include "base/local.h"
#include "delivery/intake/sender.h"
#include "delivery/policy/policy.h"
#include "jmap/core/refusal.h"
#include "jmap/core/set.h"
#include "jmap/methods.h"
#include "mailbox/tree/metadata.h"
#include "mailbox/user/identity_item.h"

#define OWN "self"
#define GRANTED "granted-" /* followed by a hash of the rule's subject, which a rename does not change */
#define FOLDER PH_METADATA_IDENTITIES

enum { IDENTITIES_MAX = 100, VALUE_MAX = 64 * 1024 };

static const struct ph_metadata_rules rules = {.entries_max = 1000, .value_max_bytes = VALUE_MAX};

/* ---- Properties ---- */

enum kind { TEXT, ADDRESSES };
static const struct {
    const char *name;
    enum kind kind;
} changeable[] = {
    {"name", TEXT},          {"replyTo", ADDRESSES},  {"bcc", ADDRESSES},
    {"textSignature", TEXT}, {"htmlSignature", TEXT},
};
enum { CHANGEABLE_COUNT = sizeof changeable / sizeof changeable[0] };

static json_t *own_address(const struct ph_jmap_request *request)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    json_t *address = ph_jmap_text(ph_user_address(request->jmap->accounts, request->access.user, &arena));
    ph_arena_fini(&arena);
    return address;
}

static bool is_granted(const char *id)
{
    return strncmp(id, GRANTED, sizeof GRANTED - 1) == 0;
}

/* Reports whether the identity exists without being created. Its address is not stored, and it cannot be destroyed. */
static bool is_provided(const char *id)
{
    return strcmp(id, OWN) == 0 || is_granted(id);
}

static const char *id_of(const json_t *identity)
{
    return json_string_value(json_object_get(identity, "id"));
}

static const char *email_of(const json_t *identity)
{
    return json_string_value(json_object_get(identity, "email"));
}

static json_t *fresh(const char *id, json_t *email)
{
    return json_pack("{s:s, s:s, s:o, s:n, s:n, s:s, s:s, s:b}", "id", id, "name", "", "email", email,
                     "replyTo", "bcc", "textSignature", "", "htmlSignature", "", "mayDelete",
                     !is_provided(id));
}

static bool are_addresses(const json_t *value)
{
    size_t index;
    json_t *address;
    json_array_foreach(value, index, address)
    {
        const json_t *name = json_object_get(address, "name");
        bool has_name = name == NULL || json_is_null(name) || json_is_string(name);
        if (!json_is_string(json_object_get(address, "email")) || !has_name) {
            return false;
        }
    }
    return json_is_null(value) || json_is_array(value);
}

/* Copies the valid properties of GIVEN into IDENTITY, and refuses the others. */
static void put_given(json_t *identity, const json_t *given, bool is_new, struct ph_jmap_refusal *refusal)
{
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)given, name, value)
    {
        unsigned i = 0;
        while (i < CHANGEABLE_COUNT && strcmp(changeable[i].name, name) != 0) {
            i++;
        }
        if (i < CHANGEABLE_COUNT && changeable[i].kind == TEXT && json_is_null(value)) {
            json_object_set_new(identity, name, json_string("")); /* the default (RFC 8620 section 5.3) */
            continue;
        }
        bool is_right = i < CHANGEABLE_COUNT && changeable[i].kind == TEXT ? json_is_string(value)
                        : i < CHANGEABLE_COUNT
                            ? are_addresses(value)
                            : is_new && strcmp(name, "email") == 0 && json_is_string(value);
        /* What is said as it is anyway is no change. */
        if (!is_right && !json_equal(json_object_get(identity, name), value)) {
            (void)ph_jmap_refuse_property(refusal, name,
                                          "this identity property cannot be set to this value");
        } else {
            json_object_set(identity, name, value);
        }
    }
}

/* ---- The store ---- */

static json_t *find(const json_t *all, const char *id, size_t *out_index)
{
    size_t index;
    json_t *identity;
    json_array_foreach(all, index, identity)
    {
        if (strcmp(id_of(identity), id) == 0) {
            *out_index = index;
            return identity;
        }
    }
    return NULL;
}

static bool has_email(const json_t *all, struct ph_bytes email)
{
    for (size_t i = 0; i < json_array_size(all); i++) {
        if (ph_bytes_eq(ph_bytes_str(email_of(json_array_get(all, i))), email)) {
            return true;
        }
    }
    return false;
}

static int compare_subjects(const void *first, const void *second)
{
    return strcmp(*(const char *const *)first, *(const char *const *)second);
}

/* A group or an alias is known to clients by its first address, unless another one in ALL has that too. */
static const char *granted_id(const json_t *all, struct ph_bytes subject, struct ph_arena *arena)
{
    const struct ph_id id = ph_term_id(subject);
    const struct ph_bytes key =
        ph_bytes_eq(subject, ph_term_holder(id, arena)) ? ph_id_first_address(id.text) : subject;
    const char *text =
        ph_arena_printf(arena, GRANTED "%016llx", (unsigned long long)XXH3_64bits(key.ptr, key.len));
    size_t index = 0;
    return find(all, text, &index) == NULL
               ? text
               : ph_arena_printf(arena, GRANTED "%016llx",
                                 (unsigned long long)XXH3_64bits(subject.ptr, subject.len));
}

/* Appends the granted identities, in an order that is the same on every server. A group whose members cannot be read grants
 * nothing, so that users keep their other identities while the directory is down. */
static void add_granted(struct ph_jmap_call *call, json_t *all)
{
    struct ph_accounts *accounts = call->request->jmap->accounts;
    PH_ARRAY(const char *) subjects = {0};
    for (const struct ph_rule *rule = ph_rules_of(accounts, PH_RULE_SEND_AS, PH_BYTES(""), &call->arena);
         rule != NULL; rule = rule->next) {
        struct ph_error ignored = {0};
        if (ph_policy_check_grant(accounts, rule, call->request->access.user, &call->arena, &ignored) ==
            PH_OK) {
            ph_array_push(&subjects, ph_arena_strdup(&call->arena, rule->subject));
        }
    }
    for (const struct ph_deputation *item =
             ph_deputations_of(accounts, call->request->access.user, &call->arena);
         item != NULL; item = item->next) {
        if (item->access.may_send) {
            ph_array_push(&subjects,
                          ph_arena_strdup(&call->arena, ph_term_account(item->user, &call->arena)));
        }
    }
    if (subjects.count > 1) {
        qsort((void *)subjects.items, subjects.count, sizeof *subjects.items, compare_subjects);
    }
    for (size_t i = 0; i < subjects.count; i++) {
        const struct ph_bytes subject = ph_bytes_str(subjects.items[i]);
        const struct ph_id id = ph_term_id(subject);
        const struct ph_bytes email =
            ph_user_is_current(accounts, id) ? ph_user_address(accounts, id, &call->arena) : PH_BYTES("");
        if (email.len > 0 && !has_email(all, email)) {
            json_array_append_new(all, fresh(granted_id(all, subject, &call->arena), ph_jmap_text(email)));
        }
    }
    ph_array_fini(&subjects);
}

/* Applies a stored entry to ALL. An IMAP client may have written it, so an invalid one is ignored. */
static void take_entry(struct ph_jmap_call *call, const struct ph_metadata_entry *entry, json_t *all)
{
    const size_t skip = sizeof FOLDER; /* and the slash */
    if (entry->name.len <= skip) {
        return;
    }
    const char *id = ph_arena_strdup(&call->arena, ph_bytes_from(entry->name, skip));
    size_t index = 0;
    json_t *identity = is_provided(id) ? json_deep_copy(find(all, id, &index)) : fresh(id, json_string(""));
    json_t *given = json_loadb((const char *)entry->value.ptr, entry->value.len, 0, NULL);
    struct ph_jmap_refusal refusal = {0};
    if (!ph_epoch_allows(ph_accounts_states(call->request->jmap->accounts), call->request->access.user,
                         PH_RECORD_IDENTITIES, ph_identity_item(entry, &call->arena))) {
        json_object_del(given, "bcc");
        json_object_del(given, "replyTo");
    }
    put_given(identity, given, !is_provided(id), &refusal);
    if (identity != NULL && json_is_object(given) && refusal.type == NULL && email_of(identity)[0] != '\0') {
        (void)(is_provided(id) ? json_array_set(all, index, identity) : json_array_append(all, identity));
    }
    json_decref(given);
    json_decref(identity);
}

/* Reads the display name of the account that a provided identity stands for. */
static int read_default_name(struct ph_jmap_call *call, const json_t *identity, struct ph_bytes *out_name,
                             struct ph_error *err)
{
    const struct ph_id user = is_granted(id_of(identity)) ? ph_user_id(call->request->jmap->accounts,
                                                                       ph_bytes_str(email_of(identity)))
                                                          : call->request->access.user;
    return ph_user_display_name(call->request->jmap->accounts, user, &call->arena, out_name, err);
}

/* Returns the user's own identity first. The caller releases *OUT_ALL. */
static int read_identities(struct ph_jmap_call *call, bool wants_granted, json_t **out_all)
{
    const struct ph_bytes folder = PH_BYTES(FOLDER);
    const struct ph_metadata_names names = {&folder, 1, 1};
    struct ph_metadata_entry *entries;
    size_t count;
    int result = ph_metadata_get(call->request->jmap->mailboxes, &call->request->access, NULL, &names, &rules,
                                 &call->arena, &entries, &count, call->err);
    if (result != PH_OK) {
        return result;
    }
    json_t *all = json_pack("[o]", fresh(OWN, own_address(call->request)));
    if (wants_granted) {
        add_granted(call, all);
    }
    const size_t provided = json_array_size(all);
    for (size_t i = 0; i < count; i++) {
        take_entry(call, &entries[i], all);
    }
    for (size_t i = 0; result == PH_OK && i < provided; i++) {
        json_t *identity = json_array_get(all, i);
        struct ph_bytes name = {0};
        if (json_string_length(json_object_get(identity, "name")) == 0) {
            result = read_default_name(call, identity, &name, call->err);
            json_object_set_new(identity, "name", ph_jmap_text(name));
        }
    }
    if (result != PH_OK) {
        json_decref(all);
        return result;
    }
    *out_all = all;
    return PH_OK;
}

static int read_all(struct ph_jmap_call *call, json_t **out_all)
{
    return read_identities(call, true, out_all);
}

/* Approves ENTRY in the place of the stored one. */
static int approve(struct ph_jmap_call *call, const struct ph_metadata_entry *entry)
{
    struct ph_account_states *states = ph_accounts_states(call->request->jmap->accounts);
    const struct ph_id user = call->request->access.user;
    struct ph_metadata_entry *old = NULL;
    size_t count = 0;
    if (ph_epoch_of(states, user) == 0) {
        return PH_OK;
    }
    PH_TRY(ph_metadata_get(call->request->jmap->mailboxes, &call->request->access, NULL,
                           &(struct ph_metadata_names){&entry->name, 1, 0}, &rules, &call->arena, &old,
                           &count, call->err));
    if (count > 0) {
        PH_TRY(ph_epoch_withdraw(states, user, PH_RECORD_IDENTITIES, ph_identity_item(old, &call->arena),
                                 call->err));
    }
    return entry->has_value ? ph_epoch_approve(states, user, PH_RECORD_IDENTITIES,
                                               ph_identity_item(entry, &call->arena), call->err)
                            : PH_OK;
}

/* IDENTITY NULL: it goes. */
static int store(struct ph_jmap_call *call, const char *id, const json_t *identity)
{
    json_t *kept = json_object();
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)identity, name, value)
    {
        bool is_given = strcmp(name, "id") != 0 && strcmp(name, "mayDelete") != 0 &&
                        (strcmp(name, "email") != 0 || !is_provided(id));
        if (is_given) {
            json_object_set(kept, name, value);
        }
    }
    struct ph_bytes display_name = {0};
    /* A name that is only the default keeps following the account's display name. */
    if (is_provided(id) && read_default_name(call, identity, &display_name, NULL) == PH_OK &&
        ph_bytes_eq(display_name, ph_bytes_str(json_string_value(json_object_get(kept, "name"))))) {
        json_object_del(kept, "name");
    }
    char *text = json_dumps(kept, JSON_COMPACT);
    const struct ph_metadata_entry entry = {
        .name = ph_bytes_str(ph_arena_printf(&call->arena, FOLDER "/%s", id)),
        .value = ph_bytes_str(text),
        .has_value = identity != NULL,
    };
    enum ph_metadata_refusal refusal;
    int result = approve(call, &entry);
    result = result == PH_OK ? ph_metadata_set(call->request->jmap->mailboxes, &call->request->access, NULL,
                                               &entry, 1, &rules, &refusal, call->err)
                             : result;
    free(text);
    json_decref(kept);
    return result;
}

/* ---- States: "id:hash" of each, separated by commas ---- */

static uint64_t hash_of(const json_t *identity)
{
    char *text = json_dumps(identity, JSON_COMPACT | JSON_SORT_KEYS);
    uint64_t hash = XXH3_64bits(text, strlen(text));
    free(text);
    return hash;
}

static const char *state_of(struct ph_jmap_call *call, const json_t *all)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    size_t index;
    json_t *identity;
    json_array_foreach(all, index, identity)
    {
        ph_buf_printf(&text, "%s%s:%016llx", index == 0 ? "" : ",", id_of(identity),
                      (unsigned long long)hash_of(identity));
    }
    const char *state = ph_arena_strdup(&call->arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    return state;
}

/* {id: "hash"}; NULL for what is no state. */
static json_t *parse_state(struct ph_jmap_call *call, const char *state)
{
    json_t *found = json_object();
    char *text = ph_arena_strdup(&call->arena, ph_bytes_str(state));
    char *rest = text;
    for (char *one; (one = strsep(&rest, ",")) != NULL;) {
        char *colon = strchr(one, ':');
        if (colon == NULL || strlen(colon + 1) != 16) {
            json_decref(found);
            return NULL;
        }
        *colon = '\0';
        json_object_set_new(found, one, json_string(colon + 1));
    }
    return found;
}

/* ---- Methods ---- */

int ph_jmap_identity_get(struct ph_jmap_call *call)
{
    json_t *all;
    int result = read_all(call, &all);
    return result == PH_OK ? ph_jmap_answer_get(call, state_of(call, all), all) : result;
}

int ph_jmap_identity_changes(struct ph_jmap_call *call)
{
    const char *since;
    json_int_t max;
    json_t *all;
    int result = ph_jmap_string(call, "sinceState", &since);
    if (result == PH_OK) {
        result = ph_jmap_int(call, "maxChanges", 1, INT32_MAX, &max);
    }
    if (result == PH_OK) {
        result = read_all(call, &all);
    }
    if (result != PH_OK) {
        return result;
    }
    json_t *then = since == NULL ? NULL : parse_state(call, since);
    json_t *created = json_array();
    json_t *updated = json_array();
    json_t *destroyed = json_array();
    size_t index;
    json_t *identity;
    json_array_foreach(all, index, identity)
    {
        const char *before = json_string_value(json_object_get(then, id_of(identity)));
        char now[17];
        snprintf(now, sizeof now, "%016llx", (unsigned long long)hash_of(identity));
        if (before == NULL) {
            json_array_append(created, json_object_get(identity, "id"));
        } else if (strcmp(before, now) != 0) {
            json_array_append(updated, json_object_get(identity, "id"));
        }
        json_object_del(then, id_of(identity));
    }
    const char *gone;
    json_object_foreach(then, gone, identity)
    {
        json_array_append_new(destroyed, json_string(gone));
    }
    size_t count = json_array_size(created) + json_array_size(updated) + json_array_size(destroyed);
    json_object_set_new(call->answer, "oldState", json_string(since));
    json_object_set_new(call->answer, "newState", json_string(state_of(call, all)));
    json_object_set_new(call->answer, "hasMoreChanges", json_false());
    json_object_set_new(call->answer, "created", created);
    json_object_set_new(call->answer, "updated", updated);
    json_object_set_new(call->answer, "destroyed", destroyed);
    json_decref(all);
    result = then == NULL
                 ? ph_jmap_refuse(call, "cannotCalculateChanges", "sinceState is not a valid Identity state")
             : count > (size_t)max
                 ? ph_jmap_refuse(call, "cannotCalculateChanges", "there are more changes than maxChanges")
                 : PH_OK;
    json_decref(then);
    return result;
}

int ph_jmap_check_sender(struct ph_jmap_call *call, const char *email)
{
    const struct ph_jmap *jmap = call->request->jmap;
    struct ph_id user = call->request->access.user;
    struct ph_bytes canonical;
    /* It goes into fields of the message: nothing but an address may. */
    if (strpbrk(email, "<>\r\n\t\"") != NULL ||
        ph_address_canonical(ph_bytes_str(email), &call->arena, &canonical, call->err) != PH_OK) {
        return ph_fail(call->err, PH_EDENIED, "invalid email address");
    }
    return ph_bytes_ieq(ph_bytes_str(email), ph_jmap_user_name(call->request))
               ? PH_OK
               : ph_deliveries_check_sender(jmap->deliveries, user, ph_bytes_str(email), &call->arena,
                                            call->err);
}

int ph_jmap_identity_address(struct ph_jmap_call *call, const char *id, const char **out_email)
{
    json_t *all;
    size_t index;
    int result = read_identities(call, is_granted(id), &all);
    if (result != PH_OK) {
        return result;
    }
    const json_t *identity = find(all, id, &index);
    if (identity != NULL) {
        *out_email = ph_arena_strdup(&call->arena,
                                     ph_bytes_str(json_string_value(json_object_get(identity, "email"))));
    }
    json_decref(all);
    return identity == NULL ? PH_ENOTFOUND : PH_OK;
}

static void refuse(struct ph_jmap_call *call, const char *where, const char *id, int result)
{
    ph_jmap_set_error(call, where, id, ph_jmap_set_error_type(call, result), NULL, "cannot store the object");
    *call->err = (struct ph_error){0};
}

static size_t count_created(const json_t *all)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(all); i++) {
        count += is_provided(id_of(json_array_get(all, i))) ? 0 : 1;
    }
    return count;
}

static int create(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    json_t *all = ctx;
    char id[PH_UUID_TEXT_LEN + 1];
    struct ph_uuid uuid = ph_uuid_gen_next(ph_mailboxes_ids(call->request->jmap->mailboxes));
    ph_jmap_uuid(&uuid, id);
    json_t *identity = fresh(id, json_string(""));
    struct ph_jmap_refusal refusal = {0};
    put_given(identity, record->value, true, &refusal);
    const char *email = json_string_value(json_object_get(identity, "email"));
    int result;
    if (email == NULL || email[0] == '\0') {
        (void)ph_jmap_refuse_property(&refusal, "email", "an identity needs an email address");
    }
    if (refusal.type != NULL) {
        (void)ph_jmap_refusal_report(call, "notCreated", record->id, &refusal, PH_EINVALID, "");
    } else if (count_created(all) >= IDENTITIES_MAX) {
        ph_jmap_set_error(call, "notCreated", record->id, "overQuota", NULL,
                          "the maximum number of objects of this type has been reached");
    } else if ((result = ph_jmap_check_sender(call, email)) == PH_EDENIED) {
        *call->err = (struct ph_error){0};
        ph_jmap_set_error(call, "notCreated", record->id, "forbiddenFrom", "email",
                          "the sender address does not belong to this user");
    } else if (result != PH_OK || (result = store(call, id, identity)) != PH_OK) {
        refuse(call, "notCreated", record->id, result);
    } else {
        ph_jmap_created(call, record->id, id);
        ph_jmap_set_done(call, "created", record->id, json_incref(identity));
        json_array_append(all, identity);
    }
    json_decref(identity);
    return PH_OK;
}

static int update(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    json_t *all = ctx;
    size_t index;
    const char *id = ph_jmap_real_id(call, record->id);
    json_t *identity = id == NULL ? NULL : find(all, id, &index);
    if (identity == NULL) {
        ph_jmap_set_error(call, "notUpdated", record->id, "notFound", NULL, "no such identity");
        return PH_OK;
    }
    json_t *changed = json_deep_copy(identity);
    struct ph_jmap_refusal refusal = {0};
    put_given(changed, record->value, false, &refusal);
    int result = PH_OK;
    if (refusal.type != NULL) {
        (void)ph_jmap_refusal_report(call, "notUpdated", record->id, &refusal, PH_EINVALID, "");
    } else if ((result = store(call, id, changed)) != PH_OK) {
        refuse(call, "notUpdated", record->id, result);
    } else {
        ph_jmap_set_done(call, "updated", record->id, json_null());
        json_array_set(all, index, changed);
    }
    json_decref(changed);
    return PH_OK;
}

static int destroy(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    json_t *all = ctx;
    size_t index;
    const char *id = ph_jmap_real_id(call, record->id);
    const json_t *identity = id == NULL ? NULL : find(all, id, &index);
    int result;
    if (identity == NULL) {
        ph_jmap_set_error(call, "notDestroyed", record->id, "notFound", NULL, "no such identity");
    } else if (is_provided(id)) {
        ph_jmap_set_error(call, "notDestroyed", record->id, "forbidden", NULL,
                          is_granted(id) ? "a granted identity cannot be destroyed"
                                         : "the default identity cannot be destroyed");
    } else if ((result = store(call, id, NULL)) != PH_OK) {
        refuse(call, "notDestroyed", record->id, result);
    } else {
        ph_jmap_destroyed(call, id);
        json_array_remove(all, index);
    }
    return PH_OK;
}

int ph_jmap_identity_set(struct ph_jmap_call *call)
{
    static const struct ph_jmap_set_type type = {.create = create, .update = update, .destroy = destroy};
    json_t *all;
    int result = read_all(call, &all);
    if (result != PH_OK) {
        return result;
    }
    result = ph_jmap_set_begin(call, state_of(call, all));
    result = result == PH_OK ? ph_jmap_set_run(call, &type, all) : result;
    if (result == PH_OK) {
        json_object_set_new(call->answer, "newState", json_string(state_of(call, all)));
    }
    json_decref(all);
    return result;
}
