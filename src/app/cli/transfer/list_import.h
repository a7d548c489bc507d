/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What `user import` and `alias import` share: reading the file, sending its entries in batches, and reporting on each line in order.
 * Threads: one.
 */
#ifndef PH_APP_LIST_IMPORT_H
#define PH_APP_LIST_IMPORT_H

#include "app/cli/cli.h"
#include "app/storage/channel.h"

struct ph_list_import {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    const char *file;   /* for messages */
    const char *domain; /* of names without one; NULL: none */
    struct ph_channel *channel;
    json_t *first_lines; /* the line of each address in the file */
    json_t *batch;       /* entries to send */
    size_t batch_bytes;
    bool is_ordered; /* the operation orders the entries of a batch, so a batch is as large as possible */
    json_t *reports; /* one for each line since the last batch */
    json_t *totals;
    json_t *problems; /* with --json: all reports that have a message */
    struct ph_error err;
};

/* Runs the command of CALL and returns its exit code. READ gets the decoded file and calls ph_list_import_line for each entry. */
int ph_list_import_run(const struct ph_cli_call *call,
                       int (*read)(struct ph_list_import *import, struct ph_bytes text));

/* Reads PATH, or standard input for "-", as UTF-8 with LF line ends. The caller wipes *OUT_TEXT.
 * PH_ELIMIT: it has more than MAX_BYTES, and the rest was not read. */
int ph_list_import_read_file(const char *path, size_t max_bytes, struct ph_buf *out_text,
                             struct ph_error *err) PH_MUST_USE;

/* Opens the channel unless it is open. */
int ph_list_import_connect(struct ph_list_import *import) PH_MUST_USE;
/* Completes NAME with the domain and returns its canonical form. */
int ph_list_import_address(const struct ph_list_import *import, struct ph_bytes name, struct ph_arena *arena,
                           struct ph_bytes *out_address, struct ph_error *err) PH_MUST_USE;
/* Returns the first line that has ADDRESS, which is LINE if there was none before. */
unsigned ph_list_import_first_line(struct ph_list_import *import, struct ph_bytes address, unsigned line);

struct ph_list_line {
    unsigned number;
    struct ph_bytes address; /* may be empty */
    const char *outcome;     /* "failed" or "skipped"; NULL: the operation decides */
    const char *message;     /* may be NULL */
    json_t *entry;           /* to send, or NULL; the reference is taken */
};
int ph_list_import_line(struct ph_list_import *import, const struct ph_list_line *line) PH_MUST_USE;
/* Returns valid UTF-8 TEXT as a JSON string. */
json_t *ph_list_import_string(struct ph_bytes text);

#endif
