/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse user import`: turns the lines of a list of users into entries for the operation of the same name. */
#include "app/cli/transfer/list_import.h"
#include "auth/password/foreign_hash.h"
#include "base/local.h"
#include "migrate/format/account_text.h"
#include "migrate/format/user_list.h"

static json_t *limit_of(const struct ph_quota_limits *quota, enum ph_quota_type type)
{
    if (!quota->is_set[type]) {
        return NULL;
    }
    return json_integer(quota->max[type] == PH_QUOTA_UNLIMITED ? -1 : (json_int_t)quota->max[type]);
}

static json_t *entry_of(const struct ph_user_entry *entry, struct ph_bytes user)
{
    return json_pack(
        "{s:o, s:o, s:s, s:o, s:o, s:o*, s:o*, s:o*, s:o, s:o, s:o}", "user", ph_list_import_string(user),
        "password", ph_list_import_string(entry->password), "scheme", entry->scheme, "scram",
        ph_list_import_string(entry->scram), "display_name", ph_list_import_string(entry->display_name),
        "suspended", entry->has_suspended ? json_boolean(entry->is_suspended) : NULL, "quota_bytes",
        limit_of(&entry->quota, PH_QUOTA_OCTETS), "quota_messages",
        limit_of(&entry->quota, PH_QUOTA_MESSAGES), "networks", ph_list_import_string(entry->networks),
        "protocols", ph_list_import_string(entry->protocols), "second_factor",
        ph_list_import_string(entry->second_factor));
}

/* A name that is no address is not shown: in a malformed line it may contain the password. */
static void check_entry(struct ph_list_import *import, const struct ph_user_entry *entry,
                        struct ph_arena *arena, struct ph_list_line *line)
{
    struct ph_error err = {0};
    struct ph_bytes address = {0};
    const int result = ph_list_import_address(import, entry->user, arena, &address, &err);
    line->address = result == PH_OK ? address : (struct ph_bytes){0};
    if (entry->error != NULL || result != PH_OK) {
        line->outcome = "failed";
        line->message =
            entry->error != NULL ? entry->error : ph_arena_printf(arena, "invalid user: %s", err.text);
        return;
    }
    const unsigned first = ph_list_import_first_line(import, address, entry->line);
    if (first != entry->line) {
        line->outcome = "failed";
        line->message = ph_arena_printf(arena, "duplicate of line %u", first);
        return;
    }
    line->entry = entry_of(entry, address);
    if (line->entry != NULL && entry->aliases.len > 0) {
        json_object_set_new(line->entry, "aliases", ph_list_import_string(entry->aliases));
    }
    if (line->entry != NULL && ph_cli_has(import->call, PH_CLI_NO_PASSWORDS)) {
        json_object_set_new(line->entry, "may_lack_password", json_true());
    }
    if (line->entry == NULL) {
        line->outcome = "failed";
        line->message = "the line is not valid text";
    } else if (line->message == NULL && ph_bytes_eq(entry->password, PH_BYTES(PH_FOREIGN_HASH_NONE))) {
        line->message = "no password: the user receives mail but cannot log in";
    }
}

static int take_entry(const struct ph_user_entry *entry, void *ctx)
{
    PH_LOCAL_ARENA(arena);
    struct ph_list_line line = {.number = entry->line, .message = entry->warning};
    if (entry->skipped != NULL) {
        line.address = ph_bytes_str(ph_account_text_quote(entry->user, &arena));
        line.outcome = "skipped";
        line.message = entry->skipped;
    } else if (entry->error != NULL || entry->scheme != NULL) { /* otherwise a warning about the header */
        check_entry(ctx, entry, &arena, &line);
    }
    return ph_list_import_line(ctx, &line);
}

static int read_users(struct ph_list_import *import, struct ph_bytes text)
{
    const struct ph_bytes format = ph_bytes_str(import->call->values[PH_CLI_FORMAT]);
    const struct ph_user_reader reader = {
        .scheme = import->call->values[PH_CLI_SCHEME],
        .today = ph_real_us(&ph_clock_system) / (UINT64_C(86400) * 1000000),
        .each = take_entry,
        .ctx = import,
    };
    if (format.len > 0 && !ph_bytes_has_word(PH_BYTES("csv passwd passwd-file shadow"), format)) {
        return ph_fail(&import->err, PH_EINVALID, "--format: expected csv, passwd or shadow");
    }
    if (reader.scheme != NULL && ph_foreign_hash_check_scheme(ph_bytes_str(reader.scheme), NULL) != PH_OK) {
        return ph_fail(&import->err, PH_EINVALID,
                       "--scheme: expected a scheme such as PLAIN, CRYPT or SSHA, found \"%s\"",
                       reader.scheme);
    }
    const bool is_csv = format.len > 0 ? ph_bytes_ieq(format, PH_BYTES("csv")) : ph_user_list_is_csv(text);
    return is_csv ? ph_user_list_read_csv(text, &reader, &import->err)
                  : ph_user_list_read_passwd(text, &reader);
}

int ph_cli_user_import(const struct ph_cli_call *call)
{
    return ph_list_import_run(call, read_users);
}
