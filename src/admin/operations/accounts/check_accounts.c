/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds mappings whose target does not exist, the rows and mailboxes of ids that have ended, mailboxes without a user, and two spellings
 * of one name. A repair deletes only what belongs to an id whose end is on record.
 */
#include "account/mapping/james_mappings.h"
#include "admin/operations/accounts/lifecycle.h"
#include "admin/operations/accounts/missing_target.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "base/utf8.h"
#include "db/statement_ids.h"
#include "mailbox/hidden.h"
#include "mailbox/name.h"
#include "mailbox/separator.h"
#include "store/account/user.h"

static void count(struct ph_operation *op, const char *key)
{
    json_object_set_new(op->result, key,
                        json_integer(json_integer_value(json_object_get(op->result, key)) + 1));
}

/* REPAIR is NULL if it was repaired. */
static int report(struct ph_operation *op, const char *kind, struct ph_bytes address, struct ph_bytes name,
                  const char *text, const char *repair)
{
    const char *state = repair == NULL ? "repaired" : "found";
    struct ph_log_line line;
    count(op, "found");
    if (repair == NULL) {
        count(op, "repaired");
    }
    ph_log_begin(&line, op->admin->log, PH_LOG_WARNING, "check-found");
    ph_log_str(&line, "kind", kind);
    ph_log_str(&line, "state", state);
    ph_log_bytes(&line, "user", address);
    ph_log_str(&line, "reason", text);
    ph_log_end(&line);
    return ph_op_item(op,
                      json_pack("{s:s, s:s, s:o, s:o, s:s, s:s, s:s, s:o, s:o*}", "kind", kind, "state",
                                state, "user", ph_op_string(address), "name", ph_op_string(name), "mailbox",
                                "", "message", "", "content", "", "text", ph_op_string(ph_bytes_str(text)),
                                "repair", repair == NULL ? NULL : ph_op_string(ph_bytes_str(repair))));
}

static int check_mapping(const struct ph_mapping *mapping, void *ctx)
{
    static const char *const types[] = {
        [PH_MAPPING_ALIAS] = "alias", [PH_MAPPING_GROUP] = "group", [PH_MAPPING_FORWARD] = "forward"};
    struct ph_operation *op = ctx;
    const char *effect = NULL;
    if (!ph_op_find_missing_target(op, mapping, &effect)) {
        return PH_OK;
    }
    const char *source = ph_arena_strdup(&op->arena, mapping->source);
    const char *target = ph_arena_strdup(&op->arena, mapping->target);
    return report(op, "dangling-mapping", mapping->target, mapping->source,
                  ph_arena_printf(&op->arena, "the %s %s leads to %s, which does not exist%s",
                                  types[mapping->type], source, target, effect),
                  ph_arena_printf(&op->arena, "posthouse alias remove --type %s %s %s", types[mapping->type],
                                  source, target));
}

int ph_op_check_mappings(struct ph_operation *op)
{
    return ph_mapping_list(op->admin->accounts, PH_BYTES(""), check_mapping, op, op->err);
}

struct spellings {
    struct ph_operation *op;
    json_t *first; /* by the form in which the spellings are equal */
};

/* Returns another spelling with this KEY, or else NULL, and remembers NAME. */
static const char *find_rival(const struct spellings *spellings, const char *key, const char *name)
{
    const char *rival = json_string_value(json_object_get(spellings->first, key));
    if (rival == NULL) {
        json_object_set_new_nocheck(spellings->first, key, json_string_nocheck(name));
    }
    return rival != NULL && strcmp(rival, name) != 0 ? rival : NULL;
}

static int check_spelling(struct ph_bytes address, void *ctx)
{
    const struct spellings *spellings = ctx;
    struct ph_arena *arena = &spellings->op->arena;
    if (ph_utf8_is_ascii(ph_bytes_first(address, ph_bytes_find(address, '@')))) {
        return PH_OK;
    }
    const char *name = ph_arena_strdup(arena, address);
    const char *rival = find_rival(spellings, ph_arena_strdup(arena, ph_address_key(address, arena)), name);
    return rival == NULL
               ? PH_OK
               : report(spellings->op, "address-collision", address, PH_BYTES(""),
                        ph_arena_printf(
                            arena, "%s and %s differ only in case; each is reached by its exact spelling",
                            rival, name),
                        "rename or remove one of them");
}

static int check_user_spelling(struct ph_id user, void *ctx)
{
    const struct spellings *spellings = ctx;
    return check_spelling(ph_op_address(spellings->op, user), ctx);
}

static int check_source_spelling(const struct ph_mapping *mapping, void *ctx)
{
    return mapping->type == PH_MAPPING_FORWARD ? PH_OK : check_spelling(mapping->source, ctx);
}

static int check_folder_spelling(const struct spellings *spellings, struct ph_id owner, struct ph_bytes name)
{
    struct ph_arena *arena = &spellings->op->arena;
    if (!ph_unicode_has_other_form(name)) {
        return PH_OK;
    }
    const char *key = ph_arena_printf(arena, "%s\n%s", ph_arena_strdup(arena, owner.text),
                                      ph_arena_strdup(arena, ph_unicode_nfc(name, arena)));
    if (find_rival(spellings, key, ph_arena_strdup(arena, name)) == NULL) {
        return PH_OK;
    }
    PH_LOCAL_BUF(shown, SIZE_MAX);
    ph_mailbox_name_format(name, ph_mailboxes_separator(spellings->op->admin->mailboxes), &shown);
    return report(spellings->op, "mailbox-name-collision",
                  ph_op_address(spellings->op, ph_hidden_account(owner)), ph_buf_view(&shown),
                  "two mailboxes have this name in different Unicode normalization forms; both can be used",
                  "rename one of them in a mail program");
}

static int list_owners(const struct spellings *spellings, json_t *owners)
{
    struct ph_operation *op = spellings->op;
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    int result = ph_db_query_values(op->admin->db, PH_STMT_MIGRATE_MAILBOXES, NULL, 0, &rows, op->err);
    while (result >= 0 && (result = ph_rows_next(rows, op->err)) == 1) {
        struct ph_id owner;
        struct ph_bytes name;
        if (ph_row_bytes(rows, 1, &owner.text)) {
            result = ph_row_bytes(rows, 2, &name) ? check_folder_spelling(spellings, owner, name) : PH_OK;
            owner = ph_hidden_account(owner);
            json_object_setn_new_nocheck(owners, (const char *)owner.text.ptr, owner.text.len, json_true());
        }
    }
    return result;
}

struct owners {
    struct ph_operation *op;
    json_t *ids; /* by the text of each id: whether it has mailboxes */
};

/* Adds USER to the owners, as one without mailboxes, if the row has outlived its id. */
static int note_ended_user(struct ph_id user, void *ctx)
{
    const struct owners *owners = ctx;
    const char *key = (const char *)user.text.ptr;
    if (ph_account_has_ended(owners->op->admin, user) &&
        json_object_getn(owners->ids, key, user.text.len) == NULL) {
        json_object_setn_new_nocheck(owners->ids, key, user.text.len, json_false());
    }
    return PH_OK;
}

static int check_owner(struct ph_operation *op, struct ph_id owner, bool has_mailboxes)
{
    struct ph_accounts *accounts = op->admin->accounts;
    const struct ph_account_job job = ph_op_account_job(op, owner);
    const char *repair = "posthouse check --repair deletes what is left";
    if (ph_account_has_ended(op->admin, owner)) {
        if (ph_op_flag(op, "repair") && !job.is_dry_run) {
            /* Another datacenter may have restored the account. */
            PH_TRY(ph_account_states_confirm(ph_accounts_states(accounts), op->err));
            PH_TRY(ph_account_has_ended(op->admin, owner) ? ph_account_purge(&job) : PH_OK);
            repair = NULL;
        }
    } else if (ph_user_is_current(accounts, owner)) {
        const int result = ph_store_user_check(op->admin->db, owner, op->err);
        if (result != PH_ENOTFOUND) {
            return result;
        }
        repair = ph_arena_printf(&op->arena, "posthouse user add %s, to read or remove them",
                                 ph_op_address_text(op, owner));
    } else if (ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_REMOVING, owner.text, NULL,
                                    NULL)) {
        repair = ph_arena_printf(&op->arena, "posthouse user remove %s, unless it is still running",
                                 ph_op_address_text(op, owner));
    } else {
        repair = "repeat the check when every datacenter responds, or restore the user from a backup";
    }
    return report(op, has_mailboxes ? "ownerless-mailboxes" : "removed-user", ph_op_address(op, owner),
                  PH_BYTES(""),
                  has_mailboxes ? "there are mailboxes, but no such user"
                                : "the row of a removed user remains; nobody can use it",
                  repair);
}

/* James keeps no row for its users from LDAP. */
int ph_op_check_accounts(struct ph_operation *op)
{
    if (ph_accounts_is_shared_with_james(op->admin->accounts)) {
        return PH_OK;
    }
    json_auto_t *owners = json_object();
    PH_TRY(ph_op_check_mappings(op));
    json_auto_t *first = json_object();
    struct spellings spellings = {op, first};
    PH_TRY(ph_user_list(op->admin->accounts, PH_BYTES(""), check_user_spelling, &spellings, op->err));
    PH_TRY(ph_mapping_list(op->admin->accounts, PH_BYTES(""), check_source_spelling, &spellings, op->err));
    PH_TRY(list_owners(&spellings, owners));
    PH_TRY(ph_account_learn_changes(op->admin, op->err));
    PH_TRY(ph_store_user_each(op->admin->db, PH_BYTES(""), PH_BYTES(""), note_ended_user,
                              &(struct owners){op, owners}, op->err));
    for (void *at = json_object_iter(owners); at != NULL; at = json_object_iter_next(owners, at)) {
        PH_TRY(check_owner(op,
                           ph_id_stored(ph_bytes_of(json_object_iter_key(at), json_object_iter_key_len(at))),
                           json_is_true(json_object_iter_value(at))));
    }
    return PH_OK;
}
