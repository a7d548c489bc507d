/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/import_setting.h"

#include "account/address.h"
#include "admin/account/account_data.h"
#include "admin/account/rule_types.h"
#include "admin/operations/functions.h"
#include "admin/operations/mail/expire.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailauth/keys.h"
#include "mailauth/signer.h"
#include "mailbox/name.h"
#include "mailbox/tree/uses.h"
#include "mailbox/user/quota.h"
#include "mailbox/view/view.h"
#include "store/account/dkim_key.h"

static int64_t number_of(const struct ph_operation *op, const char *name)
{
    return json_integer_value(json_object_get(op->request->arguments, name));
}

/* Reports that the setting is missing, and returns whether to store it. */
static bool note_missing(struct ph_operation *op)
{
    json_object_set_new(op->result, "added", json_true());
    return !ph_op_flag(op, "dry_run");
}

static int note_conflict(struct ph_operation *op, const char *reason)
{
    json_object_set_new(op->result, "conflict", json_string(reason));
    return PH_OK;
}

/* In a dry run the domain may not exist yet. */
static int read_domain(struct ph_operation *op, struct ph_bytes *out_domain)
{
    if (!ph_op_flag(op, "dry_run")) {
        return ph_op_domain(op, out_domain);
    }
    struct ph_bytes text = {0};
    PH_TRY(ph_op_text(op, "domain", &text));
    return ph_domain_canonical(text, &op->arena, out_domain, op->err);
}

/* ---- Rules and quotas ---- */

static int read_rule(struct ph_operation *op, enum ph_account_state *out_kind, struct ph_rule *out_rule)
{
    struct ph_bytes name = {0};
    PH_TRY(ph_op_text(op, "name", &name));
    PH_TRY(ph_op_text(op, "subject", &out_rule->subject));
    PH_TRY(ph_op_text(op, "key", &out_rule->key));
    PH_TRY(ph_op_text(op, "value", &out_rule->value));
    struct ph_bytes author = {0};
    PH_TRY(ph_op_text_or(op, "author", PH_BYTES(""), &author));
    out_rule->author = ph_author_parse(author);
    for (size_t i = 0; i < PH_RULE_TYPE_COUNT; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(ph_rule_types[i].command)) && out_rule->subject.len > 0) {
            *out_kind = ph_rule_types[i].kind;
            return ph_rule_types[i].needs_sending && !ph_accounts_can_send(op->admin->accounts)
                       ? ph_fail(op->err, PH_EDENIED, "this rule needs outbound.mode")
                       : PH_OK;
        }
    }
    return ph_fail(op->err, PH_EINVALID, "expected a kind of rule and a subject");
}

static int import_rule(struct ph_operation *op)
{
    struct ph_accounts *accounts = op->admin->accounts;
    enum ph_account_state kind = PH_RULE_SETTING;
    struct ph_rule rule = {0};
    PH_TRY(read_rule(op, &kind, &rule));
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    if (ph_op_flag(op, "if_first") && ph_rules_of(accounts, kind, rule.subject, &op->arena) != NULL) {
        return PH_OK;
    }
    const struct ph_bytes stored = ph_rule_get(accounts, kind, rule.subject, rule.key, &op->arena);
    if (stored.len > 0) {
        return ph_bytes_eq(stored, rule.value) ? PH_OK : note_conflict(op, "it has another value now");
    }
    struct ph_expire_counts counts;
    if (kind == PH_RULE_RETENTION && ph_retention_deletes(&rule) &&
        ph_op_retention_estimate(op, &rule, &counts) != PH_OK) {
        json_object_set_new(op->result, "notice",
                            json_string("The mail that this rule deletes could not be counted."));
        *op->err = (struct ph_error){0};
    }
    return note_missing(op) ? ph_rule_set(accounts, kind, &rule, op->err) : PH_OK;
}

static int import_quota(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    const uint64_t type = (uint64_t)number_of(op, "key");
    const uint64_t max = (uint64_t)number_of(op, "value");
    struct ph_quota_limits limits[PH_QUOTA_SCOPE_COUNT] = {0};
    struct ph_bytes domain = {0};
    if (type >= PH_QUOTA_TYPE_COUNT) {
        return ph_fail(op->err, PH_EINVALID, "expected a kind of quota");
    }
    PH_TRY(read_domain(op, &domain));
    PH_TRY(ph_store_quota_limits_get(op->admin->db, PH_NO_ID, domain, limits, op->err));
    if (limits[PH_QUOTA_DOMAIN].is_set[type]) {
        return limits[PH_QUOTA_DOMAIN].max[type] == max ? PH_OK
                                                        : note_conflict(op, "it has another value now");
    }
    return note_missing(op) ? ph_quota_set(op->admin->mailboxes, &access, PH_QUOTA_DOMAIN, domain,
                                           (enum ph_quota_type)type, &max, op->err)
                            : PH_OK;
}

/* ---- DKIM keys ---- */

static int read_key(struct ph_operation *op, struct ph_dkim_key **out_key)
{
    struct ph_spool *content = op->request->content;
    if (content == NULL || content->size == 0 || content->size > PH_DKIM_KEY_BYTES_MAX) {
        return ph_fail(op->err, PH_EINVALID, "expected a private key of at most %d bytes",
                       PH_DKIM_KEY_BYTES_MAX);
    }
    const size_t len = (size_t)content->size;
    uint8_t *stored = ph_arena_alloc(&op->arena, len);
    int result = ph_spool_read(content, 0, stored, len, op->err);
    result = result == PH_OK ? ph_dkim_key_load(ph_bytes_of(stored, len), out_key, op->err) : result;
    ph_wipe(stored, len);
    return result;
}

/* A key that was active comes back as retired if another one signs in its place. */
static int add_key(struct ph_operation *op, const struct ph_dkim_keys *keys, enum ph_dkim_algorithm algorithm,
                   struct ph_dkim_key_row *row)
{
    const struct ph_dkim_entry *stored = ph_dkim_keys_find(keys, row->selector);
    const int64_t state = number_of(op, "state");
    if (stored != NULL) {
        return ph_bytes_eq(stored->public_key, row->public_key)
                   ? PH_OK
                   : note_conflict(op, "another key has this selector now");
    }
    if (keys->count >= PH_DKIM_KEYS_MAX) {
        return note_conflict(op, "the domain has too many keys");
    }
    const bool is_kept =
        state == PH_DKIM_PENDING || (state == PH_DKIM_ACTIVE && ph_dkim_keys_active(keys, algorithm) == NULL);
    struct ph_plan plan;
    row->algorithm = ph_bytes_str(ph_dkim_algorithm_name(algorithm));
    row->state = ph_bytes_str(ph_dkim_state_name(is_kept ? (enum ph_dkim_state)state : PH_DKIM_RETIRED));
    ph_plan_init(&plan, &op->arena);
    ph_store_dkim_key_put(&plan, row);
    return note_missing(op) ? ph_db_apply(op->admin->db, &plan, op->err) : PH_OK;
}

static int import_dkim(struct ph_operation *op)
{
    struct ph_dkim_key_row row = {.created_ms = number_of(op, "created")};
    struct ph_dkim_key *key = NULL;
    struct ph_buf private_key = PH_BUF(PH_DKIM_KEY_BYTES_MAX);
    struct ph_buf public_key = PH_BUF(PH_DKIM_KEY_BYTES_MAX);
    int result = read_domain(op, &row.domain);
    result = result == PH_OK ? ph_op_text(op, "selector", &row.selector) : result;
    result = result == PH_OK ? read_key(op, &key) : result;
    result = result == PH_OK ? ph_dkim_key_export(key, &private_key, &public_key, op->err) : result;
    if (result == PH_OK) {
        struct ph_dkim_keys keys;
        row.private_key = ph_buf_view(&private_key);
        row.public_key = ph_buf_view(&public_key);
        ph_signer_begin_change(op->admin->signer);
        result = ph_dkim_keys_read(op->admin->db, row.domain, &keys, op->err);
        result = result == PH_OK ? add_key(op, &keys, ph_dkim_key_algorithm(key), &row) : result;
        ph_signer_end_change(op->admin->signer);
        ph_dkim_keys_fini(&keys);
    }
    ph_dkim_key_free(&key);
    ph_buf_wipe(&private_key);
    ph_buf_fini(&public_key);
    return result;
}

/* ---- Special-use attributes ---- */

struct use_search {
    struct ph_uses uses;
    struct ph_mailbox wanted;
    bool is_found;
};

static int see_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    struct use_search *search = ctx;
    ph_uses_see(&search->uses, mailbox);
    if (ph_bytes_eq(mailbox->name, search->wanted.name)) {
        search->wanted.id = mailbox->id;
        search->is_found = true;
    }
    return PH_OK;
}

/* In a dry run the user may not exist yet. */
static int read_user(struct ph_operation *op, struct ph_id *out_user)
{
    struct ph_bytes address = {0};
    PH_TRY(ph_op_user_name(op, "user", &address));
    *out_user = ph_op_id_of(op, address);
    return PH_OK;
}

static int import_use(struct ph_operation *op)
{
    struct ph_mailboxes *mailboxes = op->admin->mailboxes;
    struct ph_access access = ph_op_access(op);
    struct use_search search = {0};
    const unsigned use = (unsigned)number_of(op, "value");
    if (ph_use_name(use) == NULL) {
        return ph_fail(op->err, PH_EINVALID, "expected a special-use attribute");
    }
    PH_TRY(read_user(op, &access.user));
    search.wanted.user = access.user;
    PH_TRY(ph_op_text(op, "mailbox", &search.wanted.name));
    PH_TRY(ph_uses_read(mailboxes, &access, &search.uses, op->err));
    PH_TRY(ph_mailbox_list(mailboxes, &access, access.user, see_mailbox, &search, op->err));
    const unsigned present = search.is_found ? ph_uses_of(&search.uses, &search.wanted.id) : 0;
    if ((present & use) != 0) {
        return PH_OK;
    }
    if (ph_uses_is_settled(&search.uses, use)) {
        return note_conflict(op, "the user has moved or removed it");
    }
    if (!search.is_found && !ph_op_flag(op, "dry_run")) {
        return note_conflict(op, "the mailbox no longer has this name");
    }
    if (!note_missing(op)) {
        return PH_OK;
    }
    struct ph_plan plan;
    ph_plan_init(&plan, &op->arena);
    PH_TRY(ph_uses_set(mailboxes, &access, &search.wanted, present | use, &plan, op->err));
    return ph_db_apply(op->admin->db, &plan, op->err);
}

static int import_ordinary(struct ph_operation *op)
{
    struct ph_mailboxes *mailboxes = op->admin->mailboxes;
    struct ph_access access = ph_op_access(op);
    struct use_search search = {0};
    struct ph_plan plan;
    ph_plan_init(&plan, &op->arena);
    PH_TRY(read_user(op, &access.user));
    search.wanted.user = access.user;
    PH_TRY(ph_op_text(op, "mailbox", &search.wanted.name));
    PH_TRY(ph_mailbox_list(mailboxes, &access, access.user, see_mailbox, &search, op->err));
    PH_TRY(search.is_found ? ph_uses_make_ordinary(mailboxes, &search.wanted, &plan, op->err) : PH_OK);
    const bool is_missing = search.is_found ? plan.count > 0 : ph_op_flag(op, "dry_run");
    return is_missing && note_missing(op) ? ph_db_apply(op->admin->db, &plan, op->err) : PH_OK;
}

struct holder_search {
    struct ph_uses uses;
    unsigned use;
    struct ph_arena *arena;
    struct ph_mailbox holder;
};

static int see_uses(const struct ph_mailbox *mailbox, void *ctx)
{
    ph_uses_see(&((struct holder_search *)ctx)->uses, mailbox);
    return PH_OK;
}

static int find_holder(const struct ph_mailbox *mailbox, void *ctx)
{
    struct holder_search *search = ctx;
    if ((ph_uses_of(&search->uses, &mailbox->id) & search->use) != 0) {
        search->holder =
            (struct ph_mailbox){mailbox->id, ph_id_copy(search->arena, mailbox->user),
                                ph_arena_bytes(search->arena, mailbox->name), mailbox->uid_validity};
    }
    return PH_OK;
}

static int check_empty(struct ph_operation *op, const struct ph_access *access,
                       const struct ph_mailbox *mailbox, bool *out_is_empty)
{
    struct ph_view_status status = {0};
    const int result = ph_mailbox_status(op->admin->mailboxes, access, mailbox, false, &status, op->err);
    *out_is_empty = result == PH_OK && status.messages == 0;
    return result;
}

int ph_op_import_folder_use(struct ph_operation *op, const struct ph_mailbox *mailbox, unsigned use)
{
    struct ph_mailboxes *mailboxes = op->admin->mailboxes;
    struct ph_access access = ph_op_access(op);
    struct holder_search search = {.use = use, .arena = &op->arena};
    bool is_empty = false;
    access.user = mailbox->user;
    if (!ph_uses_are_possible(use) || ph_mailbox_name_is_inbox(mailbox->name)) {
        return PH_OK;
    }
    PH_TRY(ph_uses_read(mailboxes, &access, &search.uses, op->err));
    PH_TRY(ph_mailbox_list(mailboxes, &access, access.user, see_uses, &search, op->err));
    PH_TRY(ph_mailbox_list(mailboxes, &access, access.user, find_holder, &search, op->err));
    PH_TRY(check_empty(op, &access, mailbox, &is_empty));
    const bool has_holder = search.holder.name.len > 0;
    bool is_free = is_empty || !ph_uses_is_settled(&search.uses, use);
    if (is_free && has_holder && ph_uses_is_settled(&search.uses, use)) {
        PH_TRY(check_empty(op, &access, &search.holder, &is_free));
    }
    const unsigned present = ph_uses_of(&search.uses, &mailbox->id);
    /* An empty mailbox also loses the use that it had, so that imported mail does not become trash. */
    const unsigned uses = (is_empty ? present & use : present) | (is_free ? use : 0);
    struct ph_plan plan;
    ph_plan_init(&plan, &op->arena);
    PH_TRY(uses == present && !is_free ? PH_OK
                                       : ph_uses_set(mailboxes, &access, mailbox, uses, &plan, op->err));
    return plan.count > 0 ? ph_db_apply(op->admin->db, &plan, op->err) : PH_OK;
}

int ph_op_import_setting(struct ph_operation *op)
{
    static const struct {
        const char *type;
        ph_operation_run *run;
    } types[] = {{"rule", import_rule}, {"quota", import_quota},       {"dkim", import_dkim},
                 {"use", import_use},   {"ordinary", import_ordinary}, {"origin", ph_op_import_origin}};
    struct ph_bytes type = {0};
    PH_TRY(ph_op_text(op, "type", &type));
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (ph_bytes_eq(type, ph_bytes_str(types[i].type))) {
            return types[i].run(op);
        }
    }
    return ph_fail(op->err, PH_EINVALID, "type: expected rule, quota, dkim or use");
}
