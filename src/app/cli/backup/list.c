/* SPDX-License-Identifier: Apache-2.0 */
/* `backup --list`, and the output of the other forms of `backup` and `restore`. */
#include <sysexits.h>
#include <unistd.h>

#include "app/cli/backup/backup.h"
#include "app/cli/output/output.h"
#include "app/cli/output/readable.h"
#include "app/command/terminal.h"
#include "base/json.h"
#include "base/local.h"
#include "base/plural.h"
#include "base/rfc3339.h"

/* The texts of a manifest are untrusted, and must not control the terminal. */
static void print_text(const char *before, const char *text)
{
    ph_terminal_printf(stdout, "%s%s", before, text);
}

void ph_cli_backup_print_omitted(const json_t *omitted, const char *indent)
{
    for (size_t i = 0; i < json_array_size(omitted); i++) {
        const json_t *entry = json_array_get(omitted, i);
        const char *key = ph_json_text_or_empty(entry, "key");
        fputs(indent, stdout);
        print_text("left out      ", ph_json_text_or_empty(entry, "path"));
        print_text(" (", key[0] == '\0' ? "configuration" : key);
        print_text("): ", ph_json_text_or_empty(entry, "reason"));
        putchar('\n');
    }
}

void ph_cli_backup_print_counts(const struct ph_cli_call *call, const struct ph_backup_counts *counts,
                                json_t *more)
{
    if (ph_cli_has(call, PH_CLI_JSON)) {
        json_auto_t *all = json_pack("{s:s, s:I, s:I, s:I}", "generation", counts->generation, "files",
                                     (json_int_t)counts->files, "bytes", (json_int_t)counts->octets,
                                     "missing", (json_int_t)counts->missing);
        json_object_update(all, more);
        ph_output_json(all);
        return;
    }
    printf("%s: %s, %llu bytes\n", counts->generation, PH_PLURAL(counts->files, "file"),
           (unsigned long long)counts->octets);
    if (counts->missing > 0) {
        printf("%llu segments or messages were missing when this backup was made: see its manifest\n",
               (unsigned long long)counts->missing);
    }
    if (counts->damaged > 0) {
        printf("%s had damaged content when this backup was made: see its manifest\n",
               PH_PLURAL(counts->damaged, "message"));
    }
}

void ph_cli_backup_print(const struct ph_cli_call *call, const json_t *result)
{
    if (ph_cli_has(call, PH_CLI_JSON)) {
        ph_output_json(result);
        return;
    }
    json_t *figures = json_deep_copy(result);
    const char *name = NULL;
    const json_t *value = NULL;
    json_object_foreach(figures, name, value)
    {
        if (json_is_integer(value)) {
            const bool is_terminal = isatty(STDOUT_FILENO) != 0;
            printf("%-13s %lld%s\n", is_terminal ? ph_output_label(name) : name, json_integer_value(value),
                   is_terminal ? ph_readable_suffix(name, value).text : "");
        } else if (strcmp(name, "generation") == 0) {
            printf("%-13s %s\n", name, ph_json_text_or_empty(figures, name));
        }
    }
    json_decref(figures);
    ph_cli_backup_print_omitted(json_object_get(result, "omitted"), "");
    if (ph_json_text(result, "gone") != NULL) {
        ph_terminal_printf(stderr, "posthouse: warning: " PH_BACKUP_GONE ": check that its disk is mounted\n",
                           ph_json_text(result, "gone"));
    }
    if (ph_json_text(result, "newer") != NULL && json_object_get(result, "not_pruned") == NULL) {
        ph_terminal_printf(stderr, "posthouse: warning: " PH_BACKUP_WENT_BACK "\n",
                           ph_json_text(result, "newer"));
    }
    if (json_object_get(result, "not_pruned") != NULL) {
        ph_terminal_printf(stderr, "posthouse: warning: old generations were not removed: %s\n",
                           ph_json_text_or_empty(result, "not_pruned"));
    }
    if (ph_json_text(result, "unreadable") != NULL) {
        ph_terminal_printf(stderr, "posthouse: warning: " PH_BACKUP_UNREADABLE "\n",
                           ph_json_text(result, "unreadable"));
    }
}

void ph_cli_backup_print_made(const struct ph_cli_call *call, const char *directory, json_t *result)
{
    json_auto_t *manifest = NULL;
    json_t *damaged = NULL;
    if (ph_json_number(result, "damaged") > 0 &&
        ph_backup_read_manifest(directory, ph_json_text_or_empty(result, "generation"), &manifest, NULL) ==
            PH_OK) {
        damaged = json_object_get(manifest, "damaged");
        json_object_set(result, "damaged_messages", damaged);
    }
    ph_cli_backup_print(call, result);
    for (size_t i = 0; i < json_array_size(damaged) && !ph_cli_has(call, PH_CLI_JSON); i++) {
        char text[PH_BACKUP_DAMAGE_TEXT_BYTES];
        ph_backup_describe_damage(json_array_get(damaged, i), text);
        ph_terminal_printf(stderr, "posthouse: damaged: %s\n", text);
    }
    ph_cli_backup_warn_of_future(directory);
}

static int warn_if_future(const char *generation, void *directory)
{
    if (ph_backup_is_future(generation)) {
        ph_terminal_printf(
            stderr,
            "posthouse: warning: generation %s is dated in the future, and is ignored: check the clock. "
            "Only if it is right, remove that generation from %s/generations\n",
            generation, *(const char **)directory);
    }
    return 0;
}

void ph_cli_backup_warn_of_future(const char *directory)
{
    (void)!ph_backup_list(directory, warn_if_future, (void *)&directory, NULL);
}

/* ---- The list ---- */

struct listing {
    const char *directory;
    json_t *items;
    size_t future; /* items */
    bool has_damage;
};

static void add_summary(json_t *item, json_t *manifest)
{
    static const char *const lists[] = {"files", "extra"};
    static const char *const copied[] = {"version",         "engine",     "selection",
                                         "encryption_keys", "site_files", "omitted"};
    json_int_t files = 0;
    json_int_t bytes = 0;
    json_int_t days = 0;
    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        const json_t *list = json_object_get(manifest, lists[k]);
        for (size_t i = 0; i < json_array_size(list); i++) {
            const json_t *entry = json_array_get(list, i);
            files++;
            (void)__builtin_add_overflow(bytes, ph_json_number(entry, "octets"), &bytes);
            days += ph_bytes_starts(ph_bytes_str(ph_json_text_or_empty(entry, "as")), PH_BYTES("history/"));
        }
    }
    json_object_update_new(item, json_pack("{s:I, s:I, s:I, s:I, s:b, s:[], s:[]}", "files", files, "bytes",
                                           bytes, "history_days", days, "missing",
                                           (json_int_t)json_array_size(json_object_get(manifest, "missing")),
                                           "copy", json_is_true(json_object_get(manifest, "copy")),
                                           "site_files", "omitted"));
    json_object_set_new(item, "damaged",
                        json_integer((json_int_t)json_array_size(json_object_get(manifest, "damaged"))));
    for (size_t k = 0; k < sizeof copied / sizeof copied[0]; k++) {
        json_t *value = json_object_get(manifest, copied[k]);
        if (value != NULL) {
            json_object_set(item, copied[k], value);
        }
    }
}

static int add_item(const char *generation, void *ctx)
{
    struct listing *listing = ctx;
    char time[PH_RFC3339_BYTES];
    ph_rfc3339_format((int64_t)(ph_backup_time_us(generation) / 1000), 0, time);
    json_t *item = json_pack("{s:s, s:s, s:b}", "generation", generation, "time", time, "future",
                             ph_backup_is_future(generation));
    json_auto_t *manifest = NULL;
    struct ph_error reason = {0};
    if (ph_backup_read_manifest(listing->directory, generation, &manifest, &reason) == PH_OK) {
        add_summary(item, manifest);
    } else {
        json_object_set_new(item, "error", ph_json_cstring(reason.text));
        listing->has_damage = true;
    }
    /* The last item is the one that a restore chooses. */
    json_array_insert_new(listing->items,
                          ph_json_flag(item, "future") ? listing->future++ : json_array_size(listing->items),
                          item);
    return 0;
}

static void print_item(const json_t *item)
{
    ph_terminal_printf(stdout, "%s  %s  ", ph_json_text_or_empty(item, "generation"),
                       ph_json_text_or_empty(item, "time"));
    fputs(ph_json_flag(item, "future") ? "dated in the future  " : "", stdout);
    if (json_object_get(item, "error") != NULL) {
        print_text("unusable: ", ph_json_text_or_empty(item, "error"));
        putchar('\n');
        return;
    }
    const json_t *selection = json_object_get(item, "selection");
    PH_LOCAL_HEAP char *names = json_dumps(selection, JSON_COMPACT);
    printf("%lld bytes  ", ph_json_number(item, "bytes"));
    print_text(names == NULL ? "whole store" : "only ", names == NULL ? "" : names);
    printf(", site files: %zu, days of history: %lld", json_array_size(json_object_get(item, "site_files")),
           ph_json_number(item, "history_days"));
    const json_t *keys = json_object_get(item, "encryption_keys");
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const char *key = json_string_value(json_array_get(keys, i));
        print_text(i == 0 ? ", encrypted with the key " : " or ", key == NULL ? "?" : key);
    }
    if (ph_json_number(item, "missing") > 0) {
        printf(", missing segments or messages: %lld", ph_json_number(item, "missing"));
    }
    if (ph_json_number(item, "damaged") > 0) {
        printf(", damaged messages: %lld", ph_json_number(item, "damaged"));
    }
    putchar('\n');
    ph_cli_backup_print_omitted(json_object_get(item, "omitted"), "    ");
}

int ph_cli_backup_list(const struct ph_cli_call *call)
{
    struct listing listing = {.directory = call->words[0], .items = json_array()};
    struct ph_error err = {0};
    const int hold = ph_backup_hold(listing.directory);
    int result = ph_backup_list(listing.directory, add_item, &listing, &err);
    if (result == PH_OK && json_array_size(listing.items) == 0) {
        result = ph_fail(&err, PH_ENOTFOUND, "%.180s has no backups", listing.directory);
    }
    ph_backup_unhold(hold);
    if (result == PH_OK && ph_cli_has(call, PH_CLI_JSON)) {
        ph_output_json(listing.items);
    } else if (result == PH_OK) {
        for (size_t i = 0; i < json_array_size(listing.items); i++) {
            print_item(json_array_get(listing.items, i));
        }
    }
    json_decref(listing.items);
    if (result != PH_OK) {
        return ph_cli_report(call, &err);
    }
    return listing.has_damage ? EX_DATAERR : EX_OK;
}
