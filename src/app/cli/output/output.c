/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "app/cli/output/largest.h"
#include "app/cli/output/output_account.h"
#include "app/cli/output/output_overview.h"
#include "app/cli/output/output_queue.h"
#include "app/cli/output/output_reports.h"
#include "app/cli/output/output_sieve.h"
#include "app/cli/output/output_status.h"
#include "app/cli/output/output_trace.h"
#include "app/cli/output/readable.h"
#include "app/command/terminal.h"
#include "base/json.h"
#include "base/plural.h"

static bool is_list_of(const struct ph_op_declaration *command)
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
        .is_terminal = is_terminal,
        .is_table = is_for_people && !is_queue,
        .is_mailq = is_for_people && is_queue,
    };
    output->rows = output->is_table ? json_array() : NULL;
    output->largest = ph_cli_has(call, PH_CLI_LARGEST) ? json_array() : NULL;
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

/* ---- Names and values that a terminal shows in plainer words ---- */

const char *ph_output_label(const char *name)
{
    return strcmp(name, "made") == 0 ? "indexed" : name;
}

void ph_output_json(const json_t *value)
{
    json_dumpf(value, stdout, JSON_INDENT(2));
    putchar('\n');
}

static void reword_event(json_t *row)
{
    static const char *const events[][2] = {
        {"is there", "present"},
        {"is there, but POP3 does not show it", "present, but not listed in POP3"},
        {"is there, but IMAP does not show it", "present, but not listed in IMAP"},
        {"is not there", "not found"},
        {"server does not say", "no answer from server"},
    };
    for (size_t i = 0; i < sizeof events / sizeof events[0]; i++) {
        if (ph_bytes_eq(ph_bytes_str(json_string_value(json_object_get(row, "event"))),
                        ph_bytes_str(events[i][0]))) {
            json_object_set_new(row, "event", json_string(events[i][1]));
        }
    }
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
        const struct ph_bytes text = ph_bytes_str(cell(item, ph_bytes_next_word(&rest), number));
        fputs(before, output->out);
        if (rest.len == 0 && output->call->command->ends_with_text) {
            ph_terminal_put_lines(output->out, text);
        } else {
            ph_terminal_put(output->out, text);
        }
        before = "\t";
    }
    fputc('\n', output->out);
}

/* How far a long task is: for people, on one line that is written again and again. */
static void clear_progress(struct ph_output *output)
{
    if (output->has_progress) {
        ph_terminal_clear_line();
    }
    output->has_progress = false;
}

static int print_progress(void *ctx, json_t *report, struct ph_error *err)
{
    struct ph_output *output = ctx;
    (void)err;
    if (isatty(STDERR_FILENO) == 0) {
        return PH_OK;
    }
    const char *name = NULL;
    json_t *value = NULL;
    clear_progress(output);
    output->has_progress = true;
    json_object_foreach(json_object_get(report, "progress"), name, value)
    {
        fprintf(stderr, "%s %lld  ", ph_output_label(name), (long long)json_integer_value(value));
    }
    return PH_OK;
}

static int print_item(void *ctx, json_t *item, struct ph_error *err)
{
    struct ph_output *output = ctx;
    clear_progress(output);
    if (output->largest != NULL) {
        ph_largest_add(output->largest, ph_largest_count(output->call), item);
        return PH_OK;
    }
    if (output->is_table) {
        json_t *row = json_copy(item);
        reword_event(row);
        json_array_append_new(output->rows, row);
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

/* After a failure, the largest items so far would mislead. */
static void print_largest(struct ph_output *output, bool is_complete)
{
    json_t *items = output->largest;
    output->largest = NULL;
    for (size_t i = 0; is_complete && i < json_array_size(items); i++) {
        (void)print_item(output, json_array_get(items, i), &(struct ph_error){0});
    }
    json_decref(items);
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

void ph_output_cell(FILE *out, const char *text, int width, bool is_last)
{
    ph_terminal_put(out, ph_bytes_str(text));
    if (!is_last) {
        fprintf(out, "%*s", (width > width_of(text) ? width - width_of(text) : 0) + 2, "");
    }
}

enum { TITLE_BYTES = 48 };

static void write_title(struct ph_bytes key, char out[TITLE_BYTES])
{
    char name[TITLE_BYTES];
    (void)snprintf(name, sizeof name, "%.*s", (int)key.len, (const char *)key.ptr);
    (void)snprintf(out, TITLE_BYTES, "%s", ph_output_label(name));
    for (char *at = out; *at != '\0'; at++) {
        *at = (char)(*at >= 'a' && *at <= 'z' ? *at - ('a' - 'A') : *at);
    }
}

static const char *table_cell(const json_t *item, struct ph_bytes column, bool is_readable,
                              struct ph_readable *space)
{
    uint64_t bytes = 0;
    if (is_readable &&
        ph_readable_is_size(column, json_object_getn(item, (const char *)column.ptr, column.len), &bytes)) {
        *space = ph_readable_size(bytes);
        return space->text;
    }
    return cell(item, column, space->text);
}

/* Returns the columns of the terminal, or INT_MAX if they are not known. */
static int terminal_width(void)
{
    struct winsize size;
    return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : INT_MAX;
}

/* Prints the cells of the COUNT columns NAMES below their row, each with its heading. Empty ones are left out. */
static void print_overflow(FILE *out, const json_t *item, const struct ph_bytes *names, size_t count,
                           int line_width)
{
    enum { INDENT = 4, GAP = 2 };
    int used = 0;
    for (size_t i = 0; i < count; i++) {
        struct ph_readable space;
        const char *text = table_cell(item, names[i], true, &space);
        const struct ph_readable heading = ph_readable_heading(names[i]);
        const int width = width_of(heading.text) + (int)strlen(": ") + width_of(text);
        if (text[0] == '\0') {
            continue;
        }
        const bool starts_line = used == 0 || used + GAP + width > line_width;
        fprintf(out, "%s%*s", starts_line ? "\n" : "", starts_line ? INDENT : GAP, "");
        ph_terminal_printf(out, "%s: %s", heading.text, text);
        used = (starts_line ? INDENT : used + GAP) + width;
    }
}

static void print_table(FILE *out, const char *keys, const json_t *rows, bool is_readable)
{
    enum { COLUMNS_MAX = 16 };
    struct ph_bytes names[COLUMNS_MAX];
    char titles[COLUMNS_MAX][TITLE_BYTES];
    int widths[COLUMNS_MAX];
    size_t columns = 0;
    struct ph_bytes rest = ph_bytes_str(keys);
    while (rest.len > 0 && columns < COLUMNS_MAX) {
        names[columns] = ph_bytes_next_word(&rest);
        const struct ph_readable heading = ph_readable_heading(names[columns]);
        write_title(is_readable ? ph_bytes_str(heading.text) : names[columns], titles[columns]);
        widths[columns] = width_of(titles[columns]);
        columns++;
    }
    size_t index = 0;
    const json_t *item = NULL;
    struct ph_readable space;
    json_array_foreach(rows, index, item)
    {
        for (size_t i = 0; i < columns; i++) {
            int width = width_of(table_cell(item, names[i], is_readable, &space));
            widths[i] = width > widths[i] ? width : widths[i];
        }
    }
    const int line_width = is_readable ? terminal_width() : INT_MAX;
    size_t fitting = 0;
    for (int used = 0; fitting < columns && (fitting == 0 || used + widths[fitting] <= line_width);
         fitting++) {
        used += widths[fitting] + 2;
    }
    for (size_t i = 0; i < fitting; i++) {
        ph_output_cell(out, titles[i], widths[i], i + 1 == fitting);
    }
    fputc('\n', out);
    json_array_foreach(rows, index, item)
    {
        for (size_t i = 0; i < fitting; i++) {
            ph_output_cell(out, table_cell(item, names[i], is_readable, &space), widths[i], i + 1 == fitting);
        }
        print_overflow(out, item, names + fitting, columns - fitting, line_width);
        fputc('\n', out);
    }
}

void ph_output_table(FILE *out, const char *keys, const json_t *rows)
{
    print_table(out, keys, rows, false);
}

void ph_output_readable_table(FILE *out, const char *keys, const json_t *rows)
{
    print_table(out, keys, rows, true);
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

/* ---- Findings ---- */

static void print_counts(const json_t *result, const char *key, const char *noun, const char *next_key,
                         const char *next_noun)
{
    fprintf(stderr, "%s, %s", PH_PLURAL(ph_json_number(result, key), noun),
            PH_PLURAL(ph_json_number(result, next_key), next_noun));
}

/* Prints the totals of a check on standard error, so that the list alone goes to a pipe. */
static void print_sum(const json_t *result)
{
    if (json_is_string(json_object_get(result, "summary"))) {
        fprintf(stderr, "%s\n", json_string_value(json_object_get(result, "summary")));
        return;
    }
    const char *resumed =
        json_is_true(json_object_get(result, "resumed")) ? ", resumed from an interrupted run" : "";
    const long long repaired = ph_json_number(result, "repaired");
    if (json_object_get(result, "maildrop_rows") != NULL) {
        print_counts(result, "maildrop_rows", "maildrop row", "message_rows", "message");
    } else if (json_object_get(result, "names") != NULL) {
        print_counts(result, "names", "name", "mailboxes", "mailbox");
    } else if (json_object_get(result, "listed") != NULL) {
        print_counts(result, "listed", "list row", "messages", "message");
    } else if (json_object_get(result, "blobs") != NULL) {
        print_counts(result, "message_rows", "message row", "blobs", "blob");
        fprintf(stderr, "%s: %lld orphaned, %lld removed\n", resumed,
                (long long)ph_json_number(result, "found"), repaired);
        return;
    } else {
        print_counts(result, "mailboxes", "mailbox", "messages", "message");
        if (json_object_get(result, "contents") != NULL) {
            fprintf(stderr, ", %s", PH_PLURAL(ph_json_number(result, "contents"), "blob"));
        }
    }
    fprintf(stderr, "%s: %s, %lld repaired\n", resumed, PH_PLURAL(ph_json_number(result, "found"), "finding"),
            repaired);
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
            fprintf(output->out, "%-13s ", output->is_terminal ? ph_output_label(name) : name);
        }
        for (size_t i = 0; json_is_string(json_array_get(value, i)); i++) {
            ph_terminal_printf(output->out, "%s%s", i == 0 ? "" : " ",
                               json_string_value(json_array_get(value, i)));
        }
        ph_terminal_printf(output->out, "%s%s\n", cell(result, ph_bytes_str(name), number),
                           output->is_terminal && is_named ? ph_readable_suffix(name, value).text : "");
    }
}

static void print_status(const struct ph_output *output, const json_t *status)
{
    const bool is_full = ph_cli_has(output->call, PH_CLI_FULL);
    if (output->is_terminal && !is_full) {
        ph_output_status_summary(output->out, status);
    } else {
        ph_output_status_details(output->out, status, is_full);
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
    return (struct ph_admin_sink){output, print_item, print_octets, print_progress};
}

void ph_output_end(struct ph_output *output, const json_t *result)
{
    enum ph_cli_output kind = output->call->command->output;
    clear_progress(output);
    print_largest(output, result != NULL);
    if (is_list_of(output->call->command) && is_json(output)) {
        fputs(output->count > 0 ? "\n]\n" : result != NULL ? "[]\n" : "", output->out);
    } else if (output->is_table && json_array_size(output->rows) > 0) {
        const struct ph_op_declaration *command = output->call->command;
        struct ph_buf columns = PH_BUF(SIZE_MAX);
        ph_buf_printf(&columns, "%s%s", command->columns, command->shows_author ? " author" : "");
        ph_output_readable_table(output->out, ph_buf_cstr(&columns), output->rows);
        ph_buf_fini(&columns);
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
        ph_output_statistics(output->out, output->is_terminal, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_DKIM_KEY) {
        print_dkim_key(output->out, result);
    } else if (result != NULL && kind == PH_CLI_OUTPUT_TRACE) {
        ph_output_sieve_trace(output->out, result);
    } else if (result != NULL && (kind == PH_CLI_OUTPUT_ACCOUNT || kind == PH_CLI_OUTPUT_REMOVED)) {
        ph_output_account(output->out, output->is_terminal, result,
                          kind == PH_CLI_OUTPUT_REMOVED ? "Removed from the account:\n" : "");
    } else if (result != NULL && kind == PH_CLI_OUTPUT_STATUS) {
        print_status(output, result);
    } else if (result != NULL && (kind == PH_CLI_OUTPUT_RESULT || kind == PH_CLI_OUTPUT_VALUE)) {
        print_result(output, result);
    } else if (json_is_string(json_object_get(result, "notice"))) {
        ph_terminal_put_lines(output->out,
                              ph_bytes_str(json_string_value(json_object_get(result, "notice"))));
        fputc('\n', output->out);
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
