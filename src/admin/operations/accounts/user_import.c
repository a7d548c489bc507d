/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One batch of `user import`: check each entry, hash plain passwords in parallel, then submit one plan per user so that they share a
 * sync. A user gets their suspension, login limits and second factor before being created, so no login can precede them.
 *
 * This is also the step with which `apply` adds users. The settings of existing users go through its plan.
 */
#include "auth/password/user_import.h"
#include "account/account_state.h"
#include "account/address.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/user_name.h"
#include "account/withdrawn.h"
#include "admin/account/user_adding.h"
#include "admin/audit/audit.h"
#include "admin/operations/accounts/account_list-private.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/provision/provision-private.h"
#include "auth/access.h"
#include "auth/credential/second_factor.h"
#include "auth/credential/valid_after.h"
#include "auth/password/foreign_hash.h"
#include "auth/password/user_password.h"
#include "base/crew.h"
#include "base/local.h"
#include "delivery/expand/recipient.h"
#include "mailbox/user/quota.h"
#include "store/account/james_limit.h"

enum { HASH_HELPERS = 3 };

static const char *const limit_keys[PH_QUOTA_TYPE_COUNT] = {
    [PH_QUOTA_MESSAGES] = "quota_messages", [PH_QUOTA_OCTETS] = "quota_bytes"};

struct user {
    const json_t *entry;
    struct ph_arena arena;
    struct ph_error error; /* code PH_OK: the entry is good so far */
    struct ph_bytes address;
    struct ph_user_row row; /* a new user gets the final id once the name is claimed */
    struct ph_user_row stored;
    struct ph_bytes plain;
    struct ph_login_limits login;
    enum ph_second_factor factor;
    bool exists;
    bool has_password;
    bool is_same_password;
    bool is_password_refused;
    struct ph_import_line *line;
    struct ph_quota_limits new_limits;
    struct ph_plan *plan; /* NULL: none was submitted */
};

struct batch {
    struct ph_operation *op;
    bool is_dry_run;
    bool is_update;
    struct user *users;
    struct ph_import_line *lines; /* from 1 on */
    size_t count;
    json_t *free_places; /* by domain, of those with a user limit */
};

static struct ph_bytes text_of(const struct user *user, const char *key)
{
    return ph_op_bytes_of(json_object_get(user->entry, key));
}

/* Reports whether the entry is to be carried out. */
static bool is_good(const struct user *user)
{
    return user->error.code == PH_OK && !user->line->is_skipped;
}

static void add_warning(struct user *user, const char *warning)
{
    ph_import_append(&user->arena, &user->line->warnings, "; ", warning);
}

static void refuse_password(struct user *user, const char *reason)
{
    user->is_password_refused = true;
    add_warning(user,
                ph_arena_printf(&user->arena,
                                "the password is not set, because %s: `posthouse user passwd` sets a new one",
                                reason));
}

/* Returns 1 if OFFER would undo a removal, and warns of that. */
static int skip(struct ph_operation *op, struct user *user, const char *what, const struct ph_offer *offer)
{
    struct ph_objection objection;
    PH_TRY(ph_removals_check(op->admin, offer, &user->arena, &objection, &user->error));
    add_warning(user, objection.reason == NULL ? NULL : ph_provision_describe(op, what, objection));
    return objection.reason != NULL;
}

static int check_new(struct ph_operation *op, struct user *user)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_offer offer = {PH_RECORD_USER, {ph_arena_strdup(&user->arena, user->address)}};
    struct ph_objection objection;
    PH_TRY(ph_removals_check(op->admin, &offer, &user->arena, &objection, &user->error));
    /* `apply`, which sets "audit-each", may reuse the address of a renamed user. */
    if (objection.reason != NULL && !ph_op_flag(op, "audit-each")) {
        add_warning(user, ph_provision_describe(op, "the user", objection));
        user->line->is_skipped = true;
        return PH_OK;
    }
    if (objection.reason != NULL && user->has_password) {
        refuse_password(user, "it may be that of an earlier user with this address");
        user->row = (struct ph_user_row){.id = user->row.id};
        user->plain = PH_BYTES("");
        user->has_password = false;
    }
    const int result = ph_user_check_new(accounts, user->address, &user->error);
    PH_TRY(result == PH_ENOTFOUND ? ph_import_check_domain(op, user->address, &user->error) : PH_OK);
    if (result != PH_OK || user->has_password) {
        return result;
    }
    if (!json_is_true(json_object_get(user->entry, "may_lack_password"))) {
        return ph_fail(&user->error, PH_EINVALID,
                       "the password is empty; write {NONE} for a user without one, or use --no-passwords");
    }
    const struct ph_credential_text none = {.password = PH_BYTES(PH_FOREIGN_HASH_NONE),
                                            .scheme = PH_BYTES("CRYPT")};
    user->has_password = true;
    return ph_credential_parse(accounts, &none, &user->arena, &user->row, &user->plain, &user->error);
}

static int check_restrictions(struct user *user)
{
    const struct ph_bytes factor = text_of(user, "second_factor");
    user->factor = ph_bytes_ieq(factor, PH_BYTES("totp"))   ? PH_SECOND_FACTOR_TOTP
                   : ph_bytes_ieq(factor, PH_BYTES("oidc")) ? PH_SECOND_FACTOR_OIDC
                                                            : PH_SECOND_FACTOR_NONE;
    if (factor.len > 0 && !ph_bytes_ieq(factor, ph_bytes_str(ph_second_factor_name(user->factor)))) {
        return ph_fail(&user->error, PH_EINVALID, "second_factor: expected totp, oidc or none");
    }
    user->login = (struct ph_login_limits){text_of(user, "protocols"), text_of(user, "networks")};
    return ph_access_parse_limits(&user->login, &user->arena, &user->error);
}

static int check_user(struct ph_operation *op, struct user *user)
{
    const struct ph_admin *admin = op->admin;
    const struct ph_credential_text text = {text_of(user, "password"), text_of(user, "scheme"),
                                            text_of(user, "scram")};
    struct ph_error *err = &user->error;
    user->has_password = text.password.len > 0;
    PH_TRY(ph_address_canonical(text_of(user, "user"), &user->arena, &user->address, err));
    PH_TRY(ph_address_respell(admin->accounts, &user->address, &user->arena, err));
    user->row.id = ph_user_id(admin->accounts, user->address);
    PH_TRY(ph_display_name_check(text_of(user, "display_name"), err));
    PH_TRY(check_restrictions(user));
    if (user->has_password) {
        PH_TRY(ph_credential_parse(admin->accounts, &text, &user->arena, &user->row, &user->plain, err));
    }
    const int result = ph_store_user_get(admin->db, user->row.id, &user->arena, &user->stored, err);
    user->exists = result == PH_OK;
    if (user->exists && ph_bytes_eq(user->stored.alg, PH_BYTES("ldap"))) {
        return ph_fail(err, PH_ECONFLICT, "the user comes from the LDAP directory: change it there");
    }
    return result == PH_ENOTFOUND ? check_new(op, user) : result;
}

/* Runs on any thread, and touches only its own user. */
static void hash_user(unsigned number, void *ctx)
{
    const struct batch *batch = ctx;
    struct user *user = &batch->users[number];
    if (!is_good(user) || !user->has_password) {
        return;
    }
    user->is_same_password = user->exists && ph_credential_matches(batch->op->admin->accounts, &user->stored,
                                                                   &user->row, user->plain);
    const bool is_needed = !user->exists || (batch->is_update && !user->is_same_password);
    if (user->plain.len > 0 && is_needed && !batch->is_dry_run) {
        user->error.code = ph_user_hash_password(batch->op->admin->accounts, user->plain, &user->arena,
                                                 &user->row, &user->error);
    }
}

static void hash_all(struct batch *batch)
{
    bool has_plain = false;
    for (size_t i = 0; i < batch->count; i++) {
        has_plain = has_plain || batch->users[i].plain.len > 0;
    }
    if (!has_plain) {
        for (unsigned i = 0; i < batch->count; i++) {
            hash_user(i, batch);
        }
        return;
    }
    struct ph_crew *crew = ph_crew_new(HASH_HELPERS, "ph-import");
    ph_crew_run(crew, HASH_HELPERS, (unsigned)batch->count, hash_user, batch);
    ph_crew_free(&crew);
}

/* Records that the credential WHAT of an existing user differs from the file, and returns whether to write it. */
static bool may_replace(const struct batch *batch, struct user *user, const char *what)
{
    ph_import_append(&user->arena, &user->line->kept, ", ", batch->is_update ? NULL : what);
    user->line->is_changed |= batch->is_update;
    return batch->is_update && !batch->is_dry_run;
}

/* The file's password differs from the stored one. That proves it new only if it is plain, and the stored one is the stolen one:
 * two hashes of one password can differ, and a replaced hash is gone. */
static bool may_be_stolen_password(struct ph_accounts *accounts, const struct user *user)
{
    return ph_valid_after_get(accounts, user->row.id) != 0 &&
           !(user->plain.len > 0 && ph_valid_after_has_old_password(accounts, user->row.id));
}

/* Returns the note that a file has replaced the hash in ROW. Its value is empty if ROW has no hash. */
static struct ph_granted replacement_of(struct user *user, const struct ph_user_row *row)
{
    const struct ph_bytes hash = ph_credential_format(row, &user->arena).password;
    return (struct ph_granted){PH_RECORD_USER, user->address, PH_WITHDRAWN_PASSWORD,
                               .value =
                                   ph_bytes_eq(hash, PH_BYTES(PH_FOREIGN_HASH_NONE)) ? PH_BYTES("") : hash};
}

static int refuse_former_password(struct ph_accounts *accounts, struct user *user)
{
    const struct ph_granted notes[] = {{PH_RECORD_USER, user->address, PH_WITHDRAWN_PASSWORD},
                                       replacement_of(user, &user->row)};
    bool is_changed = false;
    for (size_t i = 0; !is_changed && i < sizeof notes / sizeof notes[0]; i++) {
        PH_TRY(ph_withdrawn_find(accounts, &notes[i], PH_BYTES(""), &is_changed, &user->error));
    }
    if (ph_valid_after_is_old_hash(accounts, user->row.id, user->row.password) ||
        may_be_stolen_password(accounts, user)) {
        refuse_password(user, "it may be the one from before the lockdown");
    } else if (is_changed) {
        refuse_password(user, "it may be from before the last change");
    }
    return PH_OK;
}

/* Only the present password shows that a line is not that of an earlier holder of the address. */
static int check_other_password(const struct batch *batch, struct user *user)
{
    const struct ph_offer offer = {
        PH_RECORD_USER, {ph_arena_strdup(&user->arena, user->address)}, .is_stored = true};
    const int skipped = skip(batch->op, user, "the user", &offer);
    user->line->is_skipped = skipped == 1;
    return skipped == 0   ? refuse_former_password(batch->op->admin->accounts, user)
           : skipped == 1 ? PH_OK
                          : skipped;
}

static int put_password(const struct batch *batch, struct user *user)
{
    const struct ph_admin *admin = batch->op->admin;
    if (!may_replace(batch, user, "password (changed, or upgraded at a login)")) {
        return PH_OK;
    }
    const struct ph_granted replaced = replacement_of(user, &user->stored);
    PH_TRY(ph_user_check_local_password(admin->accounts, user->row.id, &user->error));
    PH_TRY(replaced.value.len > 0 ? ph_withdrawn_note(admin->accounts, &replaced, &user->error) : PH_OK);
    PH_TRY(ph_user_approve_password(admin->accounts, &user->row, &user->error));
    const int result = ph_store_user_set_password(admin->db, &user->row, &user->arena, &user->error);
    ph_auth_forget(admin->auth, user->row.id);
    return result == PH_OK
               ? ph_access_end_sessions(admin->auth, user->row.id, PH_SESSIONS_EXCEPT_HTTP, &user->error)
               : result;
}

/* A file has no secret, so no code works until `second-factor reset`. It never replaces or removes a second factor. */
static int put_second_factor(const struct batch *batch, struct user *user)
{
    const struct ph_admin *admin = batch->op->admin;
    if (user->factor == PH_SECOND_FACTOR_NONE ||
        ph_second_factor_of(admin->accounts, user->row.id) != PH_SECOND_FACTOR_NONE ||
        !may_replace(batch, user, "lack of a second factor")) {
        return PH_OK;
    }
    PH_TRY(ph_second_factor_set(admin->accounts, user->row.id, user->factor, &user->error));
    return ph_second_factor_end_sessions(admin->auth, user->row.id, &user->error);
}

static int plan_user(const struct batch *batch, struct user *user, struct ph_plan *plan)
{
    const struct ph_admin *admin = batch->op->admin;
    struct ph_error *err = &user->error;
    ph_plan_init(plan, &user->arena);
    if (user->exists) {
        const bool differs = user->has_password && !user->is_same_password;
        PH_TRY(differs ? check_other_password(batch, user) : PH_OK);
        PH_TRY(is_good(user) ? put_second_factor(batch, user) : PH_OK);
        return differs && is_good(user) && !user->is_password_refused ? put_password(batch, user) : PH_OK;
    }
    const struct ph_id id = ph_user_id(admin->accounts, user->address);
    const bool is_suspended = ph_json_flag(user->entry, "suspended");
    const struct ph_bytes name = ph_bytes_trim(text_of(user, "display_name"));
    user->row.id = id;
    user->line->is_changed = true;
    if (batch->is_dry_run) {
        return PH_OK;
    }
    if (user->login.protocols.len > 0 || user->login.networks.len > 0) {
        PH_TRY(ph_access_set_limits(admin->accounts, id, &user->login, err));
    }
    if (user->factor != PH_SECOND_FACTOR_NONE) {
        PH_TRY(ph_second_factor_set(admin->accounts, id, user->factor, err));
    }
    PH_TRY(ph_user_plan_add(admin->accounts, &user->row, plan, err));
    if (is_suspended != ph_user_is_suspended(admin->accounts, id)) {
        PH_TRY(ph_user_set_suspended(admin->accounts, id, is_suspended, err));
    }
    if (name.len > 0) {
        ph_user_plan_display_name(plan, id, name);
    }
    for (unsigned type = 0; type < PH_QUOTA_TYPE_COUNT; type++) {
        const json_int_t max = ph_json_number(user->entry, limit_keys[type]);
        user->new_limits.is_set[type] = json_is_integer(json_object_get(user->entry, limit_keys[type]));
        user->new_limits.max[type] = max < 0 ? PH_QUOTA_UNLIMITED : (uint64_t)max;
        if (user->new_limits.is_set[type]) {
            ph_store_limit_set(admin->db, plan, PH_QUOTA_USER, id.text, type, &user->new_limits.max[type]);
        }
    }
    return PH_OK;
}

/* The members of an entry are named like the keys of `apply`. */
static int apply_settings(const struct batch *batch)
{
    static const char *const keys[] = {"display_name", "protocols",      "networks",
                                       "quota_bytes",  "quota_messages", "suspended"};
    json_auto_t *root = json_object();
    json_t *users = ph_node_add(root, 0, "users");
    for (size_t i = 0; i < batch->count; i++) {
        struct user *user = &batch->users[i];
        json_t *node = NULL;
        for (size_t k = 0; is_good(user) && user->exists && k < sizeof keys / sizeof keys[0]; k++) {
            const json_t *value = json_object_get(user->entry, keys[k]);
            const long long number = json_integer_value(value);
            const char *text = json_is_boolean(value) ? (json_is_true(value) ? "yes" : "no")
                               : number < 0           ? "none"
                               : json_is_integer(value)
                                   ? ph_arena_printf(&user->arena, "%lld", number)
                                   : ph_arena_strdup(&user->arena, ph_bytes_trim(text_of(user, keys[k])));
            if (text[0] != '\0') {
                node = node != NULL ? node
                                    : ph_node_add(users, i + 1, ph_arena_strdup(&user->arena, user->address));
                json_object_set_new(ph_node_add(node, i + 1, keys[k]), "text", json_string(text));
            }
        }
    }
    return ph_set_has(users, "entries") ? ph_import_apply(batch->op, root, batch->lines) : PH_OK;
}

/* Sets one of the new limits again through the mailbox layer, which then drops all the limits that it has cached. */
static int announce_limits(const struct batch *batch)
{
    const struct ph_access access = ph_op_access(batch->op);
    for (size_t i = 0; i < batch->count; i++) {
        const struct user *user = &batch->users[i];
        for (unsigned type = 0; user->error.code == PH_OK && type < PH_QUOTA_TYPE_COUNT; type++) {
            if (user->new_limits.is_set[type]) {
                return ph_quota_set(batch->op->admin->mailboxes, &access, PH_QUOTA_USER, user->row.id.text,
                                    type, &user->new_limits.max[type], batch->op->err);
            }
        }
    }
    return PH_OK;
}

static bool has_store_failed(const struct user *user)
{
    return user->error.code != PH_OK && !ph_op_is_entry_error(user->error.code);
}

static int write_all(struct batch *batch)
{
    struct ph_operation *op = batch->op;
    struct ph_plan *plans = ph_arena_zalloc(&op->arena, (batch->count + 1) * sizeof *plans);
    int *results = ph_arena_zalloc(&op->arena, (batch->count + 1) * sizeof *results);
    size_t count = 0;
    for (size_t i = 0; i < batch->count; i++) {
        struct user *user = &batch->users[i];
        if (is_good(user)) {
            user->error.code = plan_user(batch, user, &plans[count]);
        }
        if (has_store_failed(user)) {
            return ph_fail(op->err, user->error.code, "%s", user->error.text);
        }
        if (is_good(user) && plans[count].count > 0) {
            user->plan = &plans[count++];
        }
    }
    if (count > 0) {
        ph_db_apply_each(op->admin->db, plans, count, results);
    }
    for (size_t i = 0; i < batch->count; i++) {
        struct user *user = &batch->users[i];
        if (user->plan != NULL) {
            const int result = results[user->plan - plans];
            ph_user_added(op->admin->accounts, user->row.id);
            ph_fail(&user->error, result, "%s",
                    result == PH_ECONFLICT ? "the user or its domain was changed during the import"
                                           : user->plan->error.text);
        }
    }
    return announce_limits(batch);
}

/* An address that is in use, or in a domain that is not ours, gets a warning. */
static int add_alias(const struct batch *batch, struct user *user, struct ph_bytes address)
{
    struct ph_accounts *accounts = batch->op->admin->accounts;
    struct ph_mapping alias = {.target = user->address, .type = PH_MAPPING_ALIAS, .target_id = user->row.id};
    struct ph_targets targets;
    struct ph_error err = {0};
    int result = ph_address_canonical(address, &user->arena, &alias.source, &err);
    if (result == PH_OK && ph_bytes_eq(alias.source, alias.target)) {
        return PH_OK;
    }
    if (result == PH_OK && !ph_op_is_missing_target(batch->op, alias.source)) {
        result = ph_recipient_expand(accounts, '\0', alias.source, &user->arena, &targets, &err);
        if (result == PH_OK && targets.count == 1 && ph_id_eq(targets.list[0].user, user->row.id)) {
            return PH_OK;
        }
        result = result == PH_OK ? ph_fail(&err, PH_ECONFLICT, "the address is in use") : result;
    }
    const struct ph_offer offer = {
        PH_RECORD_ALIASES,
        {ph_arena_strdup(&user->arena, alias.source), ph_arena_strdup(&user->arena, alias.target)}};
    const int skipped = result == PH_OK ? skip(batch->op, user, offer.names[0], &offer) : 0;
    if (skipped != 0) {
        return skipped == 1 ? PH_OK : ph_fail(batch->op->err, skipped, "%s", user->error.text);
    }
    result = result == PH_OK && !batch->is_dry_run ? ph_mapping_add(accounts, &alias, &err) : result;
    user->line->is_changed |= result == PH_OK;
    if (result != PH_OK && ph_op_is_entry_error(result)) {
        add_warning(user, ph_arena_printf(&user->arena, "no alias %.120s: %s",
                                          ph_arena_strdup(&user->arena, address), err.text));
        return PH_OK;
    }
    return result == PH_OK ? PH_OK : ph_fail(batch->op->err, result, "%s", err.text);
}

static int add_aliases(const struct batch *batch, struct user *user)
{
    for (struct ph_bytes rest = ph_bytes_trim(text_of(user, "aliases")); is_good(user) && rest.len > 0;) {
        PH_TRY(add_alias(batch, user, ph_bytes_next_word(&rest)));
    }
    return PH_OK;
}

static int report(struct ph_operation *op, struct user *user)
{
    if (has_store_failed(user)) {
        return ph_fail(op->err, user->error.code, "%s", user->error.text);
    }
    const struct ph_import_line *line = user->line;
    if (user->error.code == PH_OK && line->errors != NULL) {
        (void)ph_fail(&user->error, PH_EINVALID, "%s", line->errors);
    }
    if (user->error.code != PH_OK) {
        json_t *item = ph_op_outcome(user->entry, "failed", user->error.text);
        json_object_set_new(item, "code", json_integer(user->error.code));
        return ph_op_item(op, item);
    }
    const char *outcome = line->is_skipped    ? "skipped"
                          : !line->is_changed ? (user->is_password_refused ? "kept" : "unchanged")
                          : user->exists      ? "updated"
                                              : "added";
    if (line->kept != NULL) {
        outcome = "kept";
        add_warning(user,
                    ph_arena_printf(&user->arena,
                                    "the user exists; kept their %s; --update takes the values of the file",
                                    line->kept));
    } else if (line->is_changed && !user->is_same_password && !user->is_password_refused &&
               user->plain.len > 0) {
        add_warning(user, ph_op_password_warning(op, user->plain));
    }
    return ph_op_item(op, ph_op_outcome(user->entry, outcome, line->warnings));
}

/* Gives the new USER a place within the limit of their domain. A customer's users are counted once for each batch. */
static int take_place(const struct batch *batch, struct user *user)
{
    struct ph_accounts *accounts = batch->op->admin->accounts;
    const struct ph_bytes domain = ph_domain_of(user->address);
    const char *key = ph_arena_strdup(&user->arena, ph_customer_of(accounts, domain, &user->arena));
    const json_t *known = json_object_get(batch->free_places, key);
    uint64_t count = (uint64_t)json_integer_value(known);
    PH_TRY(known == NULL ? ph_domain_count_free_places(accounts, domain, &count, &user->error) : PH_OK);
    if (count == PH_DOMAIN_UNSET) {
        return PH_OK;
    }
    json_object_set_new(batch->free_places, key, json_integer(count == 0 ? 0 : (json_int_t)count - 1));
    return count == 0 ? ph_domain_refuse_user(accounts, domain, &user->error) : PH_OK;
}

/* A user whom another server has just added fails the condition of the plan. */
static int write_claimed(struct batch *batch)
{
    struct ph_operation *op = batch->op;
    struct ph_bytes *names = ph_arena_alloc(&op->arena, (batch->count + 1) * sizeof *names);
    struct ph_user_adding adding = {.job = ph_op_account_job(op, PH_NO_ID), .names = names};
    for (size_t i = 0; i < batch->count; i++) {
        if (is_good(&batch->users[i]) && !batch->users[i].exists) {
            names[adding.count++] = batch->users[i].address;
        }
    }
    int result = ph_user_adding_begin(&adding);
    result = ph_user_adding_end(&adding, result == PH_OK ? write_all(batch) : result);
    for (size_t i = 0; adding.is_unclaimed && i < batch->count; i++) {
        add_warning(&batch->users[i], batch->users[i].exists ? NULL : PH_UNCLAIMED_WARNING);
    }
    return result;
}

/* The record of the batch names no user, so for `apply` each new user gets one of `user add`. */
static void audit(const struct batch *batch, const struct user *user)
{
    if (is_good(user) && user->line->is_changed && !batch->is_dry_run &&
        ph_op_flag(batch->op, "audit-each")) {
        json_auto_t *arguments = json_pack("{s:o}", "user", ph_op_string(user->address));
        struct ph_admin_request request = *batch->op->request;
        request.operation = "user add";
        request.arguments = arguments;
        request.account = (struct ph_request_account){user->address, user->row.id};
        ph_audit_record(batch->op->admin, &request, PH_AUDIT_CHANGE, PH_OK);
    }
}

static int run_batch(struct batch *batch)
{
    for (size_t i = 0; i < batch->count; i++) {
        struct user *user = &batch->users[i];
        user->error.code = check_user(batch->op, user);
        if (is_good(user) && !user->exists) {
            user->error.code = take_place(batch, user);
        }
        if (has_store_failed(user)) {
            return ph_fail(batch->op->err, user->error.code, "%s", user->error.text);
        }
    }
    hash_all(batch);
    PH_TRY(write_claimed(batch));
    PH_TRY(ph_op_flag(batch->op, "audit-each") ? PH_OK : apply_settings(batch));
    for (size_t i = 0; i < batch->count; i++) {
        PH_TRY(add_aliases(batch, &batch->users[i]));
        audit(batch, &batch->users[i]);
        PH_TRY(report(batch->op, &batch->users[i]));
    }
    return PH_OK;
}

int ph_op_user_import(struct ph_operation *op)
{
    enum { ENTRIES_MAX = 1000 };
    json_t *entries = NULL;
    int result = ph_op_read_batch(op, ENTRIES_MAX, &entries);
    struct batch batch = {
        .op = op,
        .is_dry_run = json_is_true(json_object_get(op->request->arguments, "dry-run")),
        .is_update = json_is_true(json_object_get(op->request->arguments, "update")),
        .count = result == PH_OK ? json_array_size(entries) : 0,
        .free_places = json_object(),
    };
    batch.users = ph_arena_zalloc(&op->arena, (batch.count + 1) * sizeof *batch.users);
    batch.lines = ph_arena_zalloc(&op->arena, (batch.count + 1) * sizeof *batch.lines);
    for (size_t i = 0; i < batch.count; i++) {
        batch.users[i].line = &batch.lines[i + 1];
        batch.users[i].entry = json_array_get(entries, i);
        ph_arena_init(&batch.users[i].arena, 0);
    }
    if (result == PH_OK && !ph_db_traits(op->admin->db)->is_local) { /* to know of the latest removals */
        result = ph_account_states_poll(ph_accounts_states(op->admin->accounts), op->err);
    }
    if (result == PH_OK) {
        result = run_batch(&batch);
    }
    for (size_t i = 0; i < batch.count; i++) {
        ph_arena_fini(&batch.users[i].arena);
    }
    json_decref(batch.free_places);
    json_decref(entries);
    return result;
}
