/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse alias import`: turns a virtual map or /etc/aliases into entries for the operation of the same name. */
#include "app/cli/list_import.h"
#include "auth/accounts.h"
#include "auth/address.h"
#include "migrate/format/account_text.h"
#include "migrate/format/alias_list.h"

/* Returns the canonical form of an address or "@domain". */
static int canonical(const struct ph_list_import *import, struct ph_bytes name, struct ph_arena *arena,
                     struct ph_bytes *out_name, struct ph_error *err)
{
    struct ph_bytes found = {0};
    const bool is_domain = ph_bytes_starts(name, PH_BYTES("@"));
    const int result = is_domain ? ph_domain_canonical(ph_bytes_from(name, 1), arena, &found, err)
                                 : ph_list_import_address(import, name, arena, &found, err);
    if (result != PH_OK) {
        return ph_fail(err, result, "%s: %s", ph_account_text_quote(name, arena), err->text);
    }
    *out_name = is_domain ? ph_address_join(PH_BYTES(""), found, arena) : found;
    return PH_OK;
}

/* Makes the source canonical and registers it, so that a target which a later line defines does not count as missing. */
static void check_source(struct ph_list_import *import, struct ph_alias_entry *entry, struct ph_arena *arena)
{
    struct ph_error err = {0};
    if (entry->target_count == 0) {
        return;
    }
    if (canonical(import, entry->source, arena, &entry->source, &err) != PH_OK) {
        entry->error = ph_arena_printf(arena, "%s", err.text);
        entry->source.len = 0;
        entry->target_count = 0;
        return;
    }
    const unsigned first = ph_list_import_first_line(import, entry->source, entry->line);
    if (first != entry->line) {
        entry->error = ph_arena_printf(arena, "duplicate of line %u, which Postfix uses too", first);
        entry->target_count = 0;
    }
}

/* A target on this host is a local name, as it is for sendmail. */
static struct ph_bytes without_host(struct ph_bytes target)
{
    struct ph_bytes local;
    struct ph_bytes host;
    return ph_address_split(target, &local, &host) && local.len > 0 &&
                   ph_bytes_has_word(PH_BYTES("localhost localhost.localdomain"), host)
               ? local
               : target;
}

static int take_entry(struct ph_list_import *import, const struct ph_alias_entry *entry)
{
    struct ph_arena arena;
    struct ph_list_line line = {.number = entry->line, .message = entry->error};
    json_t *targets = json_array();
    ph_arena_init(&arena, 0);
    line.address = ph_bytes_str(ph_account_text_quote(entry->source, &arena));
    for (size_t i = 0; i < entry->target_count; i++) {
        struct ph_error err = {0};
        struct ph_bytes target = {0};
        if (ph_bytes_eq(entry->targets[i], PH_BYTES(PH_MAPPING_DISCARD))) {
            if (entry->target_count == 1) {
                json_array_append_new(targets, json_string(PH_MAPPING_DISCARD));
            }
        } else if (canonical(import, without_host(entry->targets[i]), &arena, &target, &err) == PH_OK) {
            json_array_append_new(targets, ph_list_import_string(target));
        } else if (line.message == NULL) {
            line.message = ph_arena_printf(&arena, "%s", err.text);
        } else if (strlen(line.message) < 1000) {
            line.message = ph_arena_printf(&arena, "%s; %s", line.message, err.text);
        }
    }
    line.outcome = line.message != NULL ? "failed" : NULL;
    if (entry->skipped != NULL) {
        line.outcome = "skipped";
        line.message = entry->skipped;
    }
    if (json_array_size(targets) > 0) {
        line.entry =
            json_pack("{s:o, s:O}", "address", ph_list_import_string(entry->source), "targets", targets);
    }
    const int result = ph_list_import_line(import, &line);
    json_decref(targets);
    ph_arena_fini(&arena);
    return result;
}

static int read_aliases(struct ph_list_import *import, struct ph_bytes text)
{
    struct ph_arena arena;
    ph_alias_entries entries = {0};
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    ph_alias_list_read(text, &arena, &entries);
    for (size_t i = 0; i < entries.count; i++) {
        check_source(import, &entries.items[i], &arena);
    }
    for (size_t i = 0; result == PH_OK && i < entries.count; i++) {
        result = take_entry(import, &entries.items[i]);
    }
    ph_array_fini(&entries);
    ph_arena_fini(&arena);
    return result;
}

int ph_cli_alias_import(const struct ph_cli_call *call)
{
    return ph_list_import_run(call, read_aliases);
}
