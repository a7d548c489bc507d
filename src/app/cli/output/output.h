/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an operation answers, on standard output: for people on a terminal as a table, for pipes as lines with tabs,
 * with --json as JSON.
 */
#ifndef PH_APP_OUTPUT_H
#define PH_APP_OUTPUT_H

#include "admin/core/operations.h"
#include "app/cli/cli.h"

struct ph_output {
    const struct ph_cli_call *call;
    FILE *out;
    bool is_terminal;
    bool is_table; /* a list for people: held until the widths are known */
    bool is_mailq; /* the queue, on a terminal */
    json_t *rows;
    json_t *largest; /* with --largest: the items that are printed at the end */
    size_t count;
    bool has_progress; /* a line of it stands on the terminal */
};

void ph_output_begin(struct ph_output *output, const struct ph_cli_call *call, FILE *out, bool is_terminal);
struct ph_admin_sink ph_output_sink(struct ph_output *output);
/* RESULT NULL: it failed; what was printed is closed. */
void ph_output_end(struct ph_output *output, const json_t *result);

/* Prints the members KEYS (separated by spaces) of each object in ROWS, in aligned columns under a heading. */
void ph_output_table(FILE *out, const char *keys, const json_t *rows);
/* The same with the headings and sizes of app/cli/output/readable.h. */
void ph_output_readable_table(FILE *out, const char *keys, const json_t *rows);

/* Prints VALUE on standard output. */
void ph_output_json(const json_t *value);
/* Prints TEXT, and unless IS_LAST pads it to WIDTH and adds the gap to the next column. */
void ph_output_cell(FILE *out, const char *text, int width, bool is_last);

/* Returns the member NAME as a terminal shows it. */
const char *ph_output_label(const char *name);

#endif
