/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse alias import`: turns a virtual map or /etc/aliases into entries for the operation of the same name. */
#include "account/accounts.h"
#include "account/address.h"
#include "app/cli/transfer/list_import.h"
#include "base/local.h"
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

/* Makes the source canonical and refuses one that an earlier line has. */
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

/* The names that stand for this host in a target, as they do for sendmail. */
struct host_names {
    struct ph_bytes hostname;         /* empty if it is a local domain, whose addresses stay as they are */
    struct ph_bytes localhost_domain; /* "localhost.DOMAIN", of Postfix's default mydestination; likewise */
};

static int drop_local_domain(void *ctx, json_t *item, struct ph_error *err)
{
    struct host_names *names = ctx;
    const struct ph_bytes domain = ph_bytes_str(json_string_value(json_object_get(item, "domain")));
    (void)err;
    names->hostname.len = ph_bytes_ieq(domain, names->hostname) ? 0 : names->hostname.len;
    names->localhost_domain.len =
        ph_bytes_ieq(domain, names->localhost_domain) ? 0 : names->localhost_domain.len;
    return PH_OK;
}

static struct ph_bytes without_host(struct ph_bytes target, const struct host_names *names)
{
    struct ph_bytes local;
    struct ph_bytes host;
    if (!ph_address_split(target, &local, &host) || local.len == 0 || host.len == 0) {
        return target;
    }
    host.len -= host.len > 1 && host.ptr[host.len - 1] == '.' ? 1 : 0;
    const bool is_this_host =
        ph_bytes_has_word(PH_BYTES("localhost localhost.localdomain [127.0.0.1] [IPv6:::1]"), host) ||
        ph_bytes_ieq(host, names->hostname) || ph_bytes_ieq(host, names->localhost_domain);
    return is_this_host ? local : target;
}

static bool has_target_at(const ph_alias_entries *entries, const struct host_names *names)
{
    const struct host_names none = {0};
    for (size_t i = 0; i < entries->count; i++) {
        for (size_t at = 0; at < entries->items[i].target_count; at++) {
            const struct ph_bytes target = entries->items[i].targets[at];
            if (without_host(target, names).len != without_host(target, &none).len) {
                return true;
            }
        }
    }
    return false;
}

/* Reads the local domains only if one of ENTRIES depends on them. */
static int read_host_names(struct ph_list_import *import, const ph_alias_entries *entries,
                           struct ph_arena *arena, struct host_names *out_names)
{
    const struct ph_admin_sink sink = {.ctx = out_names, .item = drop_local_domain};
    json_auto_t *answer = NULL;
    *out_names = (struct host_names){.hostname = ph_bytes_str(import->config->root->hostname)};
    if (import->domain != NULL) {
        out_names->localhost_domain = ph_bytes_str(ph_arena_printf(arena, "localhost.%s", import->domain));
    }
    if (!has_target_at(entries, out_names)) {
        return PH_OK;
    }
    PH_TRY(ph_list_import_connect(import));
    return ph_channel_ask(import->channel, "domain list", json_object(), NULL, &sink, &answer, &import->err);
}

static int take_entry(struct ph_list_import *import, const struct ph_alias_entry *entry,
                      const struct host_names *names)
{
    PH_LOCAL_ARENA(arena);
    struct ph_list_line line = {.number = entry->line, .message = entry->error};
    json_auto_t *targets = json_array();
    line.address = ph_bytes_str(ph_account_text_quote(entry->source, &arena));
    for (size_t i = 0; i < entry->target_count; i++) {
        struct ph_error err = {0};
        struct ph_bytes target = {0};
        if (ph_bytes_eq(entry->targets[i], PH_BYTES(PH_MAPPING_DISCARD))) {
            if (entry->target_count == 1) {
                json_array_append_new(targets, json_string(PH_MAPPING_DISCARD));
            }
        } else if (canonical(import, without_host(entry->targets[i], names), &arena, &target, &err) ==
                   PH_OK) {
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
    return ph_list_import_line(import, &line);
}

static int read_aliases(struct ph_list_import *import, struct ph_bytes text)
{
    PH_LOCAL_ARENA(arena);
    PH_LOCAL_HEAP ph_alias_entries entries = {0};
    struct host_names names;
    ph_alias_list_read(text, &arena, &entries);
    int result = read_host_names(import, &entries, &arena, &names);
    for (size_t i = 0; i < entries.count; i++) {
        check_source(import, &entries.items[i], &arena);
    }
    import->is_ordered = true;
    for (size_t i = 0; result == PH_OK && i < entries.count; i++) {
        result = take_entry(import, &entries.items[i], &names);
    }
    return result;
}

int ph_cli_alias_import(const struct ph_cli_call *call)
{
    return ph_list_import_run(call, read_aliases);
}
