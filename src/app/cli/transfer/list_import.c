/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/transfer/list_import.h"

#include <errno.h>
#include <stdlib.h>
#include <sysexits.h>

#include "account/address.h"
#include "app/cli/transfer/remote.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "base/json.h"
#include "base/mem.h"
#include "migrate/format/account_text.h"

/* A batch of users stays below the size at which the server would spool it, with its passwords, to disk. */
enum { BATCH_LINES = 250, BATCH_BYTES = 100 * 1024, CONTENT_BYTES_MAX = 16 * 1024 * 1024 };

json_t *ph_list_import_string(struct ph_bytes text)
{
    return json_stringn(text.len == 0 ? "" : (const char *)text.ptr, text.len);
}

int ph_list_import_address(const struct ph_list_import *import, struct ph_bytes name, struct ph_arena *arena,
                           struct ph_bytes *out_address, struct ph_error *err)
{
    if (ph_bytes_find(name, '@') == name.len) {
        if (import->domain == NULL) {
            return ph_fail(err, PH_EINVALID, "the name has no domain: use --domain or auth.default_domain");
        }
        name = ph_address_join(name, ph_bytes_str(import->domain), arena);
    }
    return ph_address_canonical(name, arena, out_address, err);
}

int ph_list_import_connect(struct ph_list_import *import)
{
    return import->channel != NULL
               ? PH_OK
               : ph_channel_open_for(import->call, import->config, &import->channel, &import->err);
}

unsigned ph_list_import_first_line(struct ph_list_import *import, struct ph_bytes address, unsigned line)
{
    const json_t *first = json_object_getn(import->first_lines, (const char *)address.ptr, address.len);
    if (first != NULL) {
        return (unsigned)json_integer_value(first);
    }
    json_object_setn_new_nocheck(import->first_lines, (const char *)address.ptr, address.len,
                                 json_integer(line));
    return line;
}

static void add_message(json_t *report, const char *message)
{
    const char *before = ph_json_text_or_empty(report, "message");
    if (message[0] != '\0') {
        json_object_set_new(report, "message",
                            json_sprintf("%s%s%s", before, before[0] == '\0' ? "" : "; ", message));
    }
}

/* Merges the operation's item into the report of its line. The reports are in the order of their lines. */
static int take_item(void *ctx, json_t *item, struct ph_error *err)
{
    struct ph_list_import *import = ctx;
    const json_int_t line = ph_json_number(item, "line");
    size_t first = 0;
    for (size_t end = json_array_size(import->reports); first < end;) {
        const size_t middle = first + ((end - first) / 2);
        if (ph_json_number(json_array_get(import->reports, middle), "line") < line) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    json_t *report = json_array_get(import->reports, first);
    if (report == NULL || ph_json_number(report, "line") != line) {
        return ph_fail(err, PH_EBUG, "the response names a line that was not sent");
    }
    if (json_object_get(report, "outcome") == NULL) {
        json_object_set(report, "outcome", json_object_get(item, "outcome"));
    }
    add_message(report, ph_json_text_or_empty(item, "message"));
    return PH_OK;
}

static int no_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    (void)ctx;
    (void)octets;
    return ph_fail(err, PH_EBUG, "the response has unexpected content");
}

static int send_batch(struct ph_list_import *import)
{
    const struct ph_cli_call *call = import->call;
    const struct ph_admin_sink sink = {import, take_item, no_octets};
    struct ph_spool content;
    json_t *answer = NULL;
    char *text = json_dumps(import->batch, JSON_COMPACT);
    ph_spool_init(&content, "/tmp", CONTENT_BYTES_MAX, CONTENT_BYTES_MAX);
    int result = ph_spool_write(&content, ph_bytes_str(text), &import->err);
    result = result == PH_OK ? ph_list_import_connect(import) : result;
    if (result == PH_OK) {
        json_t *arguments =
            json_pack("{s:o, s:b, s:b}", "source", ph_cli_text(import->file), "dry-run",
                      ph_cli_has(call, PH_CLI_DRY_RUN), "update", ph_cli_has(call, PH_CLI_UPDATE));
        result = ph_channel_ask(import->channel, call->command->name, arguments, &content, &sink, &answer,
                                &import->err);
    }
    if (result != PH_OK) {
        ph_fail(&import->err, result, "stopped at line %lld; the import can be repeated: %s",
                (long long)ph_json_number(json_array_get(import->batch, 0), "line"), import->err.text);
    }
    json_decref(answer);
    ph_wipe_free(&text);
    ph_wipe(content.memory.ptr, content.memory.cap);
    ph_spool_fini(&content);
    return result;
}

static void print_report(struct ph_list_import *import, json_t *report)
{
    const char *outcome = ph_json_text_or_empty(report, "outcome");
    if (outcome[0] != '\0') {
        json_object_set_new(import->totals, outcome,
                            json_integer(ph_json_number(import->totals, outcome) + 1));
    }
    if (json_object_get(report, "message") == NULL) {
        return;
    }
    if (import->problems != NULL) {
        json_array_append(import->problems, report);
        return;
    }
    const char *address = ph_json_text_or_empty(report, "address");
    const char *level = strcmp(outcome, "failed") == 0 ? "error" : "warning";
    ph_terminal_printf(stderr, "%s:%lld: %s: %s%s%s\n", import->file,
                       (long long)ph_json_number(report, "line"),
                       strcmp(outcome, "skipped") == 0 ? outcome : level, address,
                       address[0] == '\0' ? "" : ": ", ph_json_text_or_empty(report, "message"));
}

static int flush(struct ph_list_import *import)
{
    const int result = json_array_size(import->batch) > 0 ? send_batch(import) : PH_OK;
    for (size_t i = 0; i < json_array_size(import->reports); i++) {
        print_report(import, json_array_get(import->reports, i));
    }
    json_array_clear(import->batch);
    json_array_clear(import->reports);
    import->batch_bytes = 0;
    return result;
}

int ph_list_import_line(struct ph_list_import *import, const struct ph_list_line *line)
{
    json_array_append_new(import->reports,
                          json_pack("{s:I, s:o*, s:s*, s:o*}", "line", (json_int_t)line->number, "address",
                                    line->address.len > 0 ? ph_list_import_string(line->address) : NULL,
                                    "outcome", line->outcome, "message",
                                    line->message != NULL ? ph_cli_text(line->message) : NULL));
    if (line->entry != NULL) {
        json_object_set_new(line->entry, "line", json_integer(line->number));
        import->batch_bytes += json_dumpb(line->entry, NULL, 0, JSON_COMPACT);
        json_array_append_new(import->batch, line->entry);
    }
    const bool has_room = import->is_ordered ? import->batch_bytes < CONTENT_BYTES_MAX / 2
                                             : json_array_size(import->reports) < BATCH_LINES &&
                                                   import->batch_bytes < BATCH_BYTES;
    return has_room ? PH_OK : flush(import);
}

int ph_list_import_read_file(const char *path, size_t max_bytes, struct ph_buf *out_text,
                             struct ph_error *err)
{
    FILE *in = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (in == NULL) {
        return ph_fail_errno(err, PH_EINVALID, errno, "cannot open the file");
    }
    struct ph_buf file = PH_BUF(max_bytes);
    uint8_t piece[32 * 1024];
    while (!file.has_overflowed && feof(in) == 0 && ferror(in) == 0) {
        ph_buf_append(&file, piece, fread(piece, 1, sizeof piece, in));
    }
    int result = PH_OK;
    if (ferror(in) != 0) {
        result = ph_fail_errno(err, PH_EINVALID, errno, "cannot read the file");
    } else if (file.has_overflowed) {
        result = ph_fail(err, PH_ELIMIT, "the file is larger than %zu MiB: split it", max_bytes >> 20);
    } else {
        result = ph_account_text_decode(ph_buf_view(&file), out_text, err);
    }
    if (in != stdin) {
        (void)fclose(in);
    }
    ph_buf_wipe(&file);
    return result;
}

static void print_totals(struct ph_list_import *import)
{
    const bool is_dry_run = ph_cli_has(import->call, PH_CLI_DRY_RUN);
    if (import->problems != NULL) {
        json_object_set_new(import->totals, "dry_run", json_boolean(is_dry_run));
        json_object_set(import->totals, "lines", import->problems);
        json_dumpf(import->totals, stdout, JSON_INDENT(2));
    } else {
        const char *before = is_dry_run ? "dry run, nothing was changed: " : "";
        for (void *at = json_object_iter(import->totals); at != NULL;
             at = json_object_iter_next(import->totals, at)) {
            printf("%s%lld %s", before, (long long)json_integer_value(json_object_iter_value(at)),
                   json_object_iter_key(at));
            before = ", ";
        }
    }
    putchar('\n');
}

static int run(struct ph_list_import *import,
               int (*read)(struct ph_list_import *import, struct ph_bytes text))
{
    struct ph_buf text = PH_BUF(0);
    int result =
        ph_list_import_read_file(import->call->words[0], PH_ACCOUNT_FILE_BYTES_MAX, &text, &import->err);
    if (result == PH_OK) {
        result = read(import, ph_buf_view(&text));
    }
    if (result == PH_OK) {
        result = flush(import);
    }
    ph_buf_wipe(&text);
    if (result == PH_OK || import->channel != NULL) {
        print_totals(import);
    }
    if (result != PH_OK) {
        ph_fail(&import->err, result, "%s: %s", import->file, import->err.text);
        return ph_cli_report(import->call, &import->err);
    }
    const json_int_t failed = ph_json_number(import->totals, "failed");
    if (import->channel == NULL && failed == 0 && import->problems == NULL) {
        ph_terminal_printf(stderr, "posthouse: warning: %s has nothing to import\n", import->file);
    }
    return failed > 0 ? EX_DATAERR : EX_OK;
}

int ph_list_import_run(const struct ph_cli_call *call,
                       int (*read)(struct ph_list_import *import, struct ph_bytes text))
{
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    const char *domain =
        ph_cli_has(call, PH_CLI_DOMAIN) ? call->values[PH_CLI_DOMAIN] : config->root->auth.default_domain;
    struct ph_list_import import = {
        .call = call,
        .config = config,
        .file = strcmp(call->words[0], "-") == 0 ? "standard input" : call->words[0],
        .domain = domain != NULL && domain[0] != '\0' ? domain : NULL,
        .first_lines = json_object(),
        .batch = json_array(),
        .reports = json_array(),
        .totals = json_pack("{s:i, s:i, s:i, s:i, s:i, s:i}", "added", 0, "updated", 0, "unchanged", 0,
                            "kept", 0, "skipped", 0, "failed", 0),
        .problems = ph_cli_has(call, PH_CLI_JSON) ? json_array() : NULL,
    };
    code = run(&import, read);
    ph_channel_close(&import.channel);
    json_decref(import.first_lines);
    json_decref(import.batch);
    json_decref(import.reports);
    json_decref(import.totals);
    json_decref(import.problems);
    ph_config_free(&config);
    return code;
}
