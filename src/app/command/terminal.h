/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps text from controlling a terminal. Subjects, names and replies come from strangers, and a command prints them for root.
 *
 * Each C0 or C1 control, DEL, line separator, bidirectional embedding, override or isolate, and each byte that is not UTF-8
 * becomes "?". That happens in two places:
 *
 *   - ph_terminal_guard covers everything that a command writes to a terminal, apart from line breaks and tabs.
 *   - The other functions print one field or line, to a pipe too. They also replace line breaks and tabs, so that text cannot
 *     forge a row or a column.
 *
 * JSON and messages in a pipe or a file are never changed.
 */
#ifndef PH_APP_COMMAND_TERMINAL_H
#define PH_APP_COMMAND_TERMINAL_H

#include <stdio.h>

#include "base/buf.h"

/* Appends TEXT to OUT, escaped. The number of characters stays the same. */
void ph_terminal_escape(struct ph_bytes text, struct ph_buf *out);

/* Prints TEXT, escaped. */
void ph_terminal_put(FILE *out, struct ph_bytes text);
/* Like ph_terminal_put, but keeps tabs and line breaks. */
void ph_terminal_put_lines(FILE *out, struct ph_bytes text);
/* Like fprintf, but escapes the result, apart from a line break at the end of FORMAT. */
void ph_terminal_printf(FILE *out, const char *format, ...) PH_PRINTF(2, 3);

/* Replaces stdout and stderr, where they are terminals, by streams that escape. These also replace the directional marks, and
 * have no fileno. With IS_JSON they write \uXXXX instead of "?", which keeps the value. Call it once, before any output. */
void ph_terminal_guard(bool is_json);
/* Erases the current line, if standard error is a terminal. */
void ph_terminal_clear_line(void);

#endif
