/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "app/cli/output_account.h"
#include "app/cli/output_overview.h"
#include "app/cli/output_queue.h"
#include "app/cli/output_reports.h"
#include "app/cli/output_sieve.h"
#include "app/cli/output_trace.h"
#include "base/bytes.h"

static bool is_list_of(const struct ph_cli_command *command)
{
    return command->output == PH_CLI_OUTPUT_LIST || command->output == PH_CLI_OUTPUT_FINDINGS ||
           command->output == PH_CLI_OUTPUT_HEALTH || command->output == PH_CLI_OUTPUT_QUEUE ||
           command->output == PH_CLI_OUTPUT_FILTERED;
}

void ph_output_begin(struct ph_output *output, const struct ph_cli_call *call, FILE *out, bool is_terminal)
{
    bool is_queue = call->command->output == PH_CLI_OUTPUT_QUEUE;
    bool is_for_people = is_list_of(call->command) && is_terminal && !ph_cli_has(call, PH_CLI_JSON);
    *output = (struct ph_output){
        .call = call,
        .out = out,
        .is_table = is_for_people && !is_queue,
        .is_mailq = is_for_people && is_queue,
    };
    output->rows = output->is_table ? json_array() : NULL;
}

static bool is_json(const struct ph_output *output)
{
    return ph_cli_has(output->call, PH_CLI_JSON);
}

/* Queued mail has text from strangers. Escaping keeps its C1 controls from a terminal. */
static size_t json_flags(const struct ph_output *output)
{
    enum ph_cli_output kind = output->call->command->output;
    return kind == PH_CLI_OUTPUT_QUEUE || kind == PH_CLI_OUTPUT_QUEUED || kind == PH_CLI_OUTPUT_TRACE ||
                   kind == PH_CLI_OUTPUT_EVENTS || kind == PH_CLI_OUTPUT_REPORTS
               ? JSON_ENSURE_ASCII
               : 0;
}

/* ---- Lists ---- */

/* The cell of COLUMN as text; NUMBER has room for a number. */
static const char *cell(const json_t *item, struct ph_bytes column, char number[24])
{
    const json_t *value = json_object_getn(item, (const char *)column.ptr, column.len);
    if (json_is_integer(value)) {
        snprintf(number, 24, "%lld", (long long)json_integer_value(value));
        return number;
    }
    if (json_is_boolean(value)) {
        return json_is_true(value) ? "yes" : "no";
    }
    const char *text = json_string_value(value);
    return text == NULL ? "" : text;
}

static void print_line(const struct ph_output *output, const json_t *item)
{
    struct ph_bytes rest = ph_bytes_str(output->call->command->columns);
    const char *before = "";
    while (rest.len > 0) {
        char number[24];
        fprintf(output->out, "%s%s", before, cell(item, ph_bytes_next_word(&rest), number));
        before = "\t";
    }
    fputc('\n', output->out);
}

/* How far a long task is: for people, on one line that is written again and again. */
static void clear_progress(struct ph_output *output)
{
    if (output->has_progress) {
        fputs("\r\033[K", stderr);
    }
    output->has_progress = false;
}

static int print_progress(struct ph_output *output, const json_t *progress)
{
    if (isatty(STDERR_FILENO) == 0) {
        return PH_OK;
    }
    const char *name = NULL;
    json_t *value = NULL;
    clear_progress(output);
    output->has_progress = true;
    json_object_foreach((json_t *)progress, name, value)
    {
        fprintf(stderr, "%s %lld  ", name, (long long)json_integer_value(value));
    }
    return PH_OK;
}

static int print_item(void *ctx, json_t *item, struct ph_error *err)
{
    struct ph_output *output = ctx;
    const json_t *progress = json_object_get(item, "progress");
    if (progress != NULL) {
        return print_progress(output, progress);
    }
    clear_progress(output);
    if (output->is_table) {
        json_array_append(output->rows, item);
        return PH_OK;
    }
    if (is_json(output)) {
        fputs(output->count == 0 ? "[\n" : ",\n", output->out);
        json_dumpf(item, output->out, JSON_COMPACT | json_flags(output));
    } else if (output->is_mailq) {
        ph_output_queue_entry(output->out, item, output->count == 0);
    } else if (output->call->command->output == PH_CLI_OUTPUT_QUEUE) {
        ph_output_queue_line(output->out, item);
    } else {
        print_line(output, item);
    }
    output->count++;
    return ferror(output->out) == 0
               ? PH_OK
               : ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot write to standard output");
}

/* Characters, as far as a terminal is concerned: octets that do not continue one in UTF-8. */
static int width_of(const char *text)
{
    int width = 0;
    for (; *text != '\0'; text++) {
        width += ((unsigned char)*text & 0xC0) != 0x80;
    }
    return width;
}

static void print_padded(FILE *out, const char *text, int width, bool is_last)
{
    ph_output_safely(out, ph_bytes_str(text), false);
    if (!is_last) {
        fprintf(out, "%*s", width - width_of(text) + 2, "");
    }
}

void ph_output_table(FILE *out, const char *keys, const json_t *rows)
{
    enum { COLUMNS_MAX = 12 };
    struct ph_bytes names[COLUMNS_MAX];
    int widths[COLUMNS_MAX];
    size_t columns = 0;
    struct ph_bytes rest = ph_bytes_str(keys);
    while (rest.len > 0 && columns < COLUMNS_MAX) {
        names[columns] = ph_bytes_next_word(&rest);
        widths[columns] = (int)names[columns].len;
        columns++;
    }
    size_t index = 0;
    const json_t *item = NULL;
    char number[24];
    json_array_foreach(rows, index, item)
    {
        for (size_t i = 0; i < columns; i++) {
            int width = width_of(cell(item, names[i], number));
            widths[i] = width > widths[i] ? width : widths[i];
        }
    }
    for (size_t i = 0; i < columns; i++) {
        char title[32];
        snprintf(title, sizeof title, "%.*s", (int)names[i].len, (const char *)names[i].ptr);
        for (char *at = title; *at != '\0'; at++) {
            *at = (char)(*at >= 'a' && *at <= 'z' ? *at - ('a' - 'A') : *at);
        }
        print_padded(out, title, widths[i], i + 1 == columns);
    }
    fputc('\n', out);
    json_array_foreach(rows, index, item)
    {
        for (size_t i = 0; i < columns; i++) {
            print_padded(out, cell(item, names[i], number), widths[i], i + 1 == columns);
        }
        fputc('\n', out);
    }
}

/* ---- Octets ---- */

static int print_octets(void *ctx, struct ph_bytes octets, struct ph_error *err)
{
    const struct ph_output *output = ctx;
    if (fwrite(octets.ptr, 1, octets.len, output->out) != octets.len) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot write to standard output");
    }
    return PH_OK;
}

/* ---- Status ---- */

static json_int_t number_of(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

static void print_content(FILE *out, const json_t *content)
{
    json_int_t away = number_of(content, "away_segments");
    fprintf(out, "content       %lld segments, %lld bytes, %lld of them live%s\n",
            (long long)number_of(content, "segments"), (long long)number_of(content, "octets"),
            (long long)number_of(content, "live_octets"),
            json_is_true(json_object_get(content, "is_broken")) ? "; WRITES ARE REFUSED because a sync failed"
                                                                : "");
    if (away > 0) {
        fprintf(out,
                "missing       %lld segments: their content cannot be read until the files are restored\n",
                (long long)away);
    }
}

static void print_cassandra(FILE *out, const json_t *cassandra)
{
    fprintf(out, "keyspace      %s, profile %s%s\n",
            json_string_value(json_object_get(cassandra, "keyspace")),
            json_string_value(json_object_get(cassandra, "profile")),
            json_is_true(json_object_get(cassandra, "shared_with_james")) ? ", shared with James" : "");
    fprintf(out,
            "requests      %lld, %lld in flight, %lld waiting, %lld refused, %lld timeouts, "
            "%lld LWT timeouts\n",
            (long long)number_of(cassandra, "requests"), (long long)number_of(cassandra, "under_way"),
            (long long)number_of(cassandra, "queued"), (long long)number_of(cassandra, "refused"),
            (long long)number_of(cassandra, "timeouts"), (long long)number_of(cassandra, "serial_timeouts"));
    size_t index = 0;
    json_t *node = NULL;
    json_array_foreach(json_object_get(cassandra, "nodes"), index, node)
    {
        const json_t *is_up = json_object_get(node, "up");
        if (json_is_null(is_up)) {
            continue; /* of another datacenter: nobody here asks it */
        }
        fprintf(out, "node          %s in %s, %s: %lld requests, %lld errors, mean %lld us",
                json_string_value(json_object_get(node, "address")),
                json_string_value(json_object_get(node, "datacenter")), json_is_true(is_up) ? "up" : "DOWN",
                (long long)number_of(node, "requests"), (long long)number_of(node, "errors"),
                (long long)number_of(node, "mean_us"));
        if (json_object_get(node, "disk_octets") != NULL) {
            fprintf(out, ", %lld MiB on disk", (long long)(number_of(node, "disk_octets") >> 20));
        }
        fputc('\n', out);
    }
}

static void print_status(const struct ph_output *output, const json_t *status)
{
    FILE *out = output->out;
    const json_t *server = json_object_get(status, "server");
    fprintf(out, "version       %s\n", json_string_value(json_object_get(status, "version")));
    fprintf(out, "engine        %s\n", json_string_value(json_object_get(status, "engine")));
    fprintf(out, "data_dir      %s\n", json_string_value(json_object_get(status, "data_dir")));
    if (json_object_get(status, "cassandra") == NULL) {
        fprintf(out, "store         %lld bytes\n", (long long)number_of(status, "store_octets"));
    }
    const char *key = json_string_value(json_object_get(status, "encryption_key"));
    if (key != NULL) {
        fprintf(out, "encryption    on, with the key %s\n", key);
    }
    if (server == NULL) {
        fprintf(out, "server        not running\n");
        return;
    }
    fprintf(out, "server        running, process %lld, for %lld s\n", (long long)number_of(server, "pid"),
            (long long)number_of(server, "uptime_seconds"));
    fprintf(out, "connections   %lld now, %lld accepted, %lld refused\n",
            (long long)number_of(server, "connections"), (long long)number_of(server, "accepted"),
            (long long)number_of(server, "refused"));
    fprintf(out, "threads       %lld\n", (long long)number_of(server, "threads"));
    const json_t *waiting = json_object_get(status, "waiting");
    fprintf(out, "waiting       %lld writes, %lld password checks\n", (long long)number_of(waiting, "plans"),
            (long long)number_of(waiting, "hashes"));
    const json_t *cassandra = json_object_get(status, "cassandra");
    if (cassandra != NULL) {
        print_cassandra(out, cassandra);
    } else {
        print_content(out, json_object_get(status, "content"));
    }
    fprintf(out, "\n%-40s %12s %10s %12s\n", "STATEMENT", "COUNT", "FAILURES", "MEAN US");
    const char *name = NULL;
    json_t *stats = NULL;
    json_object_foreach(json_object_get(status, "statements"), name, stats)
    {
        json_int_t count = number_of(stats, "count");
        fprintf(out, "%-40s %12lld %10lld %12lld\n", name, (long long)count,
                (long long)number_of(stats, "failures"),
                (long long)(count == 0 ? 0 : number_of(stats, "total_us") / count));
    }
}

/* ---- Findings ---- */

/* Beside the list, for people; the list alone is for programs. */
static void print_sum(const json_t *result)
{
    if (json_is_string(json_object_get(result, "summary"))) {
        fprintf(stderr, "%s\n", json_string_value(json_object_get(result, "summary")));
        return;
    }
    if (json_object_get(result, "maildrop_rows") != NULL) {
        fprintf(stderr, "%lld maildrop rows, %lld messages%s: %lld findings, %lld repaired\n",
                (long long)number_of(result, "maildrop_rows"), (long long)number_of(result, "message_rows"),
                json_is_true(json_object_get(result, "resumed")) ? ", resumed from an interrupted run" : "",
                (long long)number_of(result, "found"), (long long)number_of(result, "repaired"));
        return;
    }
    if (json_object_get(result, "names") != NULL) {
        fprintf(stderr, "%lld names, %lld mailboxes: %lld findings, %lld repaired\n",
                (long long)number_of(result, "names"), (long long)number_of(result, "mailboxes"),
                (long long)number_of(result, "found"), (long long)number_of(result, "repaired"));
        return;
    }
    if (json_object_get(result, "listed") != NULL) {
        fprintf(stderr, "%lld list rows, %lld messages%s: %lld findings, %lld repaired\n",
                (long long)number_of(result, "listed"), (long long)number_of(result, "messages"),
                json_is_true(json_object_get(result, "resumed")) ? ", resumed from an interrupted run" : "",
                (long long)number_of(result, "found"), (long long)number_of(result, "repaired"));
        return;
    }
    if (json_object_get(result, "blobs") != NULL) {
        fprintf(stderr, "%lld message rows, %lld blobs%s: %lld orphaned, %lld removed\n",
                (long long)number_of(result, "message_rows"), (long long)number_of(result, "blobs"),
                json_is_true(json_object_get(result, "resumed")) ? ", resumed from an interrupted run" : "",
                (long long)number_of(result, "found"), (long long)number_of(result, "repaired"));
        return;
    }
    fprintf(stderr, "%lld mailboxes, %lld messages", (long long)number_of(result, "mailboxes"),
            (long long)number_of(result, "messages"));
    if (json_object_get(result, "contents") != NULL) {
        fprintf(stderr, ", %lld blobs", (long long)number_of(result, "contents"));
    }
    fprintf(stderr, ": %lld findings, %lld repaired\n", (long long)number_of(result, "found"),
            (long long)number_of(result, "repaired"));
}

/* ---- What was done ---- */

static void print_result(const struct ph_output *output, const json_t *result)
{
    bool is_named = output->call->command->output != PH_CLI_OUTPUT_VALUE;
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)result, name, value)
    {
        char number[24];
        if (is_named) {
            fprintf(output->out, "%-13s ", name);
        }
        for (size_t i = 0; json_is_string(json_array_get(value, i)); i++) {
            fprintf(output->out, "%s%s", i == 0 ? "" : " ", json_string_value(json_array_get(value, i)));
        }
        fprintf(output->out, "%s\n", cell(result, ph_bytes_str(name), number));
    }
}

static void print_dkim_key(FILE *out, const json_t *key)
{
    const char *state = json_string_value(json_object_get(key, "state"));
    fprintf(out, "%s\n", json_string_value(json_object_get(key, "record")));
    if (state != NULL && strcmp(state, "active") == 0) {
        fputs("; This key is active. Receivers need the record above to verify its signatures.\n", out);
        return;
    }
    fprintf(out,
            "; This key is pending, and the previous key still signs.\n"
            "; Publish the record above, then run: posthouse dkim activate %s %s\n",
            json_string_value(json_object_get(key, "domain")),
            json_string_value(json_object_get(key, "selector")));
}

/* ---- The end ---- */

struct ph_admin_sink ph_output_sink(struct ph_output *output)
{
    return (struct ph_admin_sink){output, print_item, print_octets};
}

void ph_output_end(struct ph_output *output, const json_t *result)
{
    enum ph_cli_output kind = output->call->command->output;
    clear_progress(output);
    if (is_list_of(output->call->command) && is_json(output)) {
        fputs(output->count > 0 ? "\n]\n" : result != NULL ? "[]\n" : "", output->out);
    } else if (output->is_table && json_array_size(output->rows) > 0) {
        ph_output_table(output->out, output->call->command->columns, output->rows);
    } else if (result != NULL && is_json(output) && kind != PH_CLI_OUTPUT_OCTETS) {
        json_dumpf(result, output->out, JSON_INDENT(2) | json_flags(output));
        fputc('\n', output->out);
    } else if (result != NULL && output->is_mailq) {
        ph_output_queue_total(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_QUEUED) {
        ph_output_queue_message(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_EVENTS) {
        ph_output_trace(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_REPORTS) {
        ph_output_reports(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_REMEDIES) {
        ph_output_attention(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_PERIODS) {
        ph_output_statistics(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_DKIM_KEY) {
        print_dkim_key(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_TRACE) {
        ph_output_sieve_trace(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_ACCOUNT) {
        ph_output_account(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_STATUS) {
        print_status(output, result);
    } else if (result != NULL && (kind == PH_CLI_OUTPUT_RESULT || kind == PH_CLI_OUTPUT_VALUE)) {
        print_result(output, result);
    } else if (json_is_string(json_object_get(result, "notice"))) {
        fprintf(output->out, "%s\n", json_string_value(json_object_get(result, "notice")));
    }
    if (result != NULL && kind == PH_CLI_OUTPUT_FINDINGS && !is_json(output)) {
        print_sum(result);
    }
    if (result != NULL && kind == PH_CLI_OUTPUT_FILTERED && !is_json(output)) {
        (void)fflush(output->out);
        ph_output_sieve_totals(stderr, result);
    }
    json_decref(output->rows);
    output->rows = NULL;
}
