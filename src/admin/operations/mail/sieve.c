/* SPDX-License-Identifier: Apache-2.0 */
/* Stores, reads and activates a user's Sieve scripts. */
#include "account/account_state.h"
#include "admin/operations/mail/sieve-private.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"
#include "base/text/small_file.h"
#include "base/utf8.h"
#include "base/work/turnstile.h"
#include "delivery/filing/script_ids.h"
#include "mailbox/user/scripts.h"

/* A file may be larger than its script: UTF-16 and UTF-32 are converted. */
enum { FILE_BYTES_MAX = 4 * PH_SIEVE_SCRIPT_BYTES_MAX + 4 };

/* ---- From a file to a script ---- */

static struct ph_bytes normalize(struct ph_bytes file, struct ph_arena *arena)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_bytes(&text, file);
    ph_text_normalize(&text, PH_TEXT_KEEP_CRLF);
    file = text.len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, ph_buf_view(&text));
    return file;
}

/* Reads the first LEN bytes of the request's content as a script. */
static int read_file(struct ph_operation *op, uint64_t len, struct ph_bytes *out_text)
{
    if (len > FILE_BYTES_MAX) {
        return ph_fail(op->err, PH_ELIMIT, "the script is larger than %d bytes", PH_SIEVE_SCRIPT_BYTES_MAX);
    }
    uint8_t *file = ph_arena_alloc(&op->arena, (size_t)len + 1);
    PH_TRY(len == 0 ? PH_OK : ph_spool_read(op->request->content, 0, file, (size_t)len, op->err));
    *out_text = normalize(ph_bytes_of(file, (size_t)len), &op->arena);
    return PH_OK;
}

static uint64_t content_size(const struct ph_operation *op)
{
    return op->request->content == NULL ? 0 : op->request->content->size;
}

/* Returns a copy of NAME that is short enough for an error text, and not cut inside a character. */
static const char *short_name(struct ph_operation *op, struct ph_bytes name)
{
    size_t len = name.len < 60 ? name.len : 60;
    while (len > 0 && len < name.len && (name.ptr[len] & 0xC0) == 0x80) {
        len--;
    }
    return ph_arena_strdup(&op->arena, ph_bytes_first(name, len));
}

static int compile(struct ph_operation *op, struct ph_bytes name, struct ph_bytes text,
                   struct ph_sieve_script **out_script)
{
    struct ph_sieve_diagnostic diagnostic = {0};
    int result = ph_sieve_compile(text, out_script, &diagnostic);
    return result == PH_OK ? PH_OK
                           : ph_fail(op->err, result, "%s: line %u, column %u: %s", short_name(op, name),
                                     diagnostic.line, diagnostic.column, diagnostic.text);
}

/* Reads the arguments "user" and "name" and the content, and checks that the script compiles and can be stored. */
static int take_script(struct ph_operation *op, struct ph_id *out_user, struct ph_bytes *out_name,
                       struct ph_bytes *out_text)
{
    const struct ph_access access = ph_op_access(op);
    PH_LOCAL(ph_sieve_script_unref) struct ph_sieve_script *script = NULL;
    PH_TRY(ph_op_user(op, out_user));
    PH_TRY(ph_op_text(op, "name", out_name));
    PH_TRY(read_file(op, content_size(op), out_text));
    PH_TRY(
        ph_scripts_check_space(op->admin->mailboxes, &access, *out_user, *out_name, out_text->len, op->err));
    return compile(op, *out_name, *out_text, &script);
}

/* ---- Stored scripts ---- */

static bool has_flag(const struct ph_operation *op, const char *key)
{
    return json_is_true(json_object_get(op->request->arguments, key));
}

static int list_scripts(struct ph_operation *op, struct ph_id user, struct ph_script_list *out_list)
{
    const struct ph_access access = ph_op_access(op);
    return ph_scripts_list(op->admin->mailboxes, &access, user, &op->arena, out_list, op->err);
}

/* Finds the script that the argument "name" names, or the active one if there is no such argument. */
static int find_script(struct ph_operation *op, struct ph_id user, struct ph_script_info *out_info)
{
    struct ph_script_list list;
    struct ph_bytes name;
    PH_TRY(ph_op_text_or(op, "name", (struct ph_bytes){NULL, 0}, &name));
    PH_TRY(list_scripts(op, user, &list));
    const struct ph_script_info *info =
        name.ptr == NULL ? ph_script_list_active(&list) : ph_script_list_find(&list, name);
    if (info != NULL) {
        *out_info = *info;
        return PH_OK;
    }
    if (name.ptr == NULL) {
        (void)ph_fail(op->err, PH_ENOTFOUND, "%s has no active Sieve script",
                      short_name(op, ph_op_address(op, user)));
    } else {
        (void)ph_fail(op->err, PH_ENOTFOUND, "%s has no Sieve script named \"%s\"",
                      short_name(op, ph_op_address(op, user)), short_name(op, name));
    }
    return PH_ENOTFOUND;
}

static int read_script(struct ph_operation *op, struct ph_id user, struct ph_script_info *out_info,
                       struct ph_bytes *out_text)
{
    const struct ph_access access = ph_op_access(op);
    PH_TRY(find_script(op, user, out_info));
    return ph_scripts_get(op->admin->mailboxes, &access, user, out_info->name, &op->arena, out_text, op->err);
}

static json_t *describe(const struct ph_script_info *info)
{
    return json_pack("{s:o, s:b, s:I}", "name", ph_op_string(info->name), "active", info->is_active, "bytes",
                     (json_int_t)info->size_bytes);
}

int ph_op_script_load(struct ph_operation *op, struct ph_id user, struct ph_op_script *out_script)
{
    const json_t *given = json_object_get(op->request->arguments, "script_bytes");
    struct ph_script_info info = {0};
    struct ph_bytes text = {0};
    *out_script = (struct ph_op_script){.content_bytes = (uint64_t)json_integer_value(given)};
    int result = PH_OK;
    if (given == NULL) {
        result = read_script(op, user, &info, &text);
    } else if (json_object_get(op->request->arguments, "name") != NULL) {
        result = ph_fail(op->err, PH_EINVALID, "expected either the name of a stored script or --script");
    } else if (out_script->content_bytes > content_size(op)) {
        result = ph_fail(op->err, PH_EINVALID, "script_bytes exceeds the content of the request");
    } else {
        result = ph_op_text_or(op, "script", PH_BYTES("script"), &info.name);
        result = result == PH_OK ? read_file(op, out_script->content_bytes, &text) : result;
    }
    out_script->name = ph_arena_strdup(&op->arena, info.name);
    return result == PH_OK ? compile(op, info.name, text, &out_script->compiled) : result;
}

/* ---- Operations ---- */

/* Without REFERENCES, the script means the present holders of its addresses. */
static int store(struct ph_operation *op, struct ph_id user, struct ph_bytes name, struct ph_bytes text,
                 struct ph_bytes references, bool activates, bool is_copy)
{
    struct ph_access access = ph_op_access(op);
    access.is_copy = is_copy;
    struct ph_script_info info = {.name = name, .size_bytes = text.len};
    int result = PH_OK;
    if (!has_flag(op, "dry-run")) {
        references = references.len > 0 ? references
                                        : ph_script_ids_of_source(op->admin->deliveries, text, &op->arena);
        result = ph_scripts_put(op->admin->mailboxes, &access, user, name, text, references, &info, op->err);
        if (result == PH_OK && activates) {
            result = ph_scripts_activate(op->admin->mailboxes, &access, user, name, op->err);
        }
    }
    info.is_active |=
        activates && (!is_copy || !ph_script_is_held(op->admin->mailboxes, user, text, references));
    json_object_update_new(op->result, describe(&info));
    return result;
}

/* A string in a legacy charset compiles, but would never match. Comment lines do no harm. */
static int check_encoding(struct ph_operation *op, struct ph_bytes name, struct ph_bytes rest)
{
    for (unsigned number = 1; rest.len > 0; number++) {
        const struct ph_bytes line = ph_bytes_first(rest, ph_bytes_find(rest, '\n'));
        if (!ph_utf8_is_valid(line) && !ph_bytes_starts(ph_bytes_trim(line), PH_BYTES("#"))) {
            return ph_fail(op->err, PH_EINVALID, "%s: line %u is not valid UTF-8; save the script as UTF-8",
                           short_name(op, name), number);
        }
        rest = ph_bytes_from(rest, line.len + 1);
    }
    return PH_OK;
}

int ph_op_sieve_put(struct ph_operation *op)
{
    struct ph_id user = {0};
    struct ph_bytes name = {0};
    struct ph_bytes text = {0};
    PH_TRY(take_script(op, &user, &name, &text));
    PH_TRY(check_encoding(op, name, text));
    return store(op, user, name, text, PH_BYTES(""), has_flag(op, "activate"), false);
}

/* Tests whether USER has left or is locked down. The old server may still have a script that those commands deactivated. */
static bool has_lost_access(struct ph_operation *op, struct ph_id user)
{
    struct ph_account_states *states = ph_accounts_states(op->admin->accounts);
    return ph_account_state_get(states, PH_ACCOUNT_CLOSED, user.text, NULL, NULL) ||
           (ph_account_state_get(states, PH_ACCOUNT_SUSPENDED, user.text, NULL, NULL) &&
            ph_valid_after_get(op->admin->accounts, user) != 0);
}

/* Stores a script of another server. Without "replace", neither an existing script nor the choice of the active one changes. */
int ph_op_import_script(struct ph_operation *op)
{
    struct ph_id user = {0};
    struct ph_bytes name = {0};
    struct ph_bytes text = {0};
    struct ph_script_list list = {0};
    int result = take_script(op, &user, &name, &text);
    if (result == PH_ELIMIT) {
        /* An import takes PH_ELIMIT for a fault of the store, and would stop for all users. */
        return ph_fail(op->err, PH_EINVALID, "%s", op->err->text);
    }
    PH_TRY(result);
    PH_TRY(list_scripts(op, user, &list));
    const bool is_frozen = !has_flag(op, "restores") && has_lost_access(op, user);
    const bool replaces = has_flag(op, "replace") && !is_frozen;
    struct ph_script_info ours = {0};
    struct ph_bytes our_text = {0};
    const bool exists = ph_script_list_find(&list, name) != NULL;
    result = exists ? read_script(op, user, &ours, &our_text) : PH_OK;
    const bool is_same = exists && ph_bytes_eq(text, our_text);
    const bool is_kept = exists && !replaces;
    json_object_set_new(op->result, "state",
                        json_string(is_same   ? "present"
                                    : is_kept ? "kept"
                                              : "imported"));
    if (result != PH_OK || is_kept) {
        json_object_update_new(op->result, describe(&ours));
        return result;
    }
    struct ph_bytes references;
    PH_TRY(ph_op_text_or(op, "references", PH_BYTES(""), &references));
    return store(op, user, name, text, references,
                 has_flag(op, "activate") && !is_frozen && (replaces || ph_script_list_active(&list) == NULL),
                 true);
}

int ph_op_sieve_get(struct ph_operation *op)
{
    struct ph_script_info info;
    struct ph_id user;
    struct ph_bytes text;
    PH_TRY(ph_op_user(op, &user));
    PH_TRY(read_script(op, user, &info, &text));
    json_object_update_new(op->result, describe(&info));
    if (has_flag(op, "inline")) {
        json_object_set_new(op->result, "script", ph_op_string(text));
        return PH_OK;
    }
    enum { PIECE_BYTES = 32768 };
    for (; text.len > 0; text = ph_bytes_from(text, PIECE_BYTES)) {
        PH_TRY(op->sink->octets(op->sink->ctx, ph_bytes_first(text, PIECE_BYTES), op->err));
    }
    return PH_OK;
}

int ph_op_sieve_list(struct ph_operation *op)
{
    struct ph_script_list list = {0};
    struct ph_id user;
    PH_TRY(ph_op_user(op, &user));
    PH_TRY(list_scripts(op, user, &list));
    for (size_t i = 0; i < list.count; i++) {
        PH_TRY(ph_op_item(op, describe(&list.items[i])));
    }
    return PH_OK;
}

/* Finds the script that the required argument "name" names. */
static int find_named(struct ph_operation *op, struct ph_id *out_user, struct ph_script_info *out_info)
{
    struct ph_bytes name;
    PH_TRY(ph_op_user(op, out_user));
    PH_TRY(ph_op_text(op, "name", &name));
    return find_script(op, *out_user, out_info);
}

int ph_op_sieve_activate(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    struct ph_script_info info;
    struct ph_id user;
    PH_TRY(find_named(op, &user, &info));
    return ph_scripts_activate(op->admin->mailboxes, &access, user, info.name, op->err);
}

int ph_op_sieve_deactivate(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    struct ph_id user;
    PH_TRY(ph_op_user(op, &user));
    return ph_scripts_activate(op->admin->mailboxes, &access, user, PH_BYTES(""), op->err);
}

int ph_op_sieve_delete(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    struct ph_script_info info;
    struct ph_id user;
    PH_TRY(find_named(op, &user, &info));
    if (info.is_active) {
        return ph_fail(op->err, PH_ECONFLICT,
                       "the script \"%s\" is active: deactivate it or activate another one first",
                       short_name(op, info.name));
    }
    return ph_scripts_delete(op->admin->mailboxes, &access, user, info.name, op->err);
}

int ph_op_run_script(struct ph_operation *op, struct ph_id user, struct ph_filter *filter,
                     const struct ph_op_script *script, const struct ph_filter_message *message,
                     struct ph_filter_result *out_result)
{
    static struct ph_turnstile scripts = PH_TURNSTILE(2);
    struct ph_owners owners = ph_owners_of_user(ph_op_address(op, user));
    owners.held = 1;
    ph_turnstile_enter(&scripts, &owners);
    const int result = ph_filter_run(filter, script->compiled, script->name, message, out_result, op->err);
    ph_turnstile_leave(&scripts, &owners);
    return result;
}
