/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of `posthouse search` share. The command drives the operations of admin/operations/mail/search.h, and writes
 * its files with the rights of whoever runs it.
 */
#ifndef PH_APP_CLI_SEARCH_H
#define PH_APP_CLI_SEARCH_H

#include "app/cli/cli.h"
#include "app/storage/channel.h"

struct ph_search_state;
struct ph_search_export;

/* One run of the command. */
struct ph_search_run {
    const struct ph_cli_call *call;
    struct ph_channel *channel;
    json_t *criteria;                /* with "search", the id; "since" and "until" are fixed times */
    struct ph_search_state *state;   /* NULL: progress cannot be saved */
    struct ph_search_export *export; /* NULL without --export */
    json_t *batches;                 /* what is to be deleted, as ph_search_batches returns it */
    json_t *named;                   /* the accounts that --user names, as keys */
    json_t *spared;                  /* the journal copies that --delete leaves */
    json_t *unreadable;              /* items with "error" */
    json_t *summary;                 /* further members of the JSON output */
    uint64_t accounts;
    uint64_t accounts_done;
    uint64_t searched;
    uint64_t matches;
    uint64_t vault_matches;
    uint64_t not_exported;
    uint64_t deleted;
    uint64_t progress_ms; /* when progress was last printed */
    bool has_progress;    /* a line of it is on the terminal */
};

/* ---- request.c ---- */

/* Returns the string KEY of OBJECT, or "". */
const char *ph_search_text(const json_t *object, const char *key);
/* Runs OPERATION with a copy of ARGUMENTS and the id of the search. Appends its items to ITEMS. OUT_RESULT may be NULL. */
int ph_search_ask(const struct ph_search_run *run, const char *operation, const json_t *arguments,
                  json_t *items, json_t **out_result, struct ph_error *err) PH_MUST_USE;
/* The same, with a sink of the caller's. */
int ph_search_ask_sink(const struct ph_search_run *run, const char *operation, const json_t *arguments,
                       const struct ph_admin_sink *sink, json_t **out_result,
                       struct ph_error *err) PH_MUST_USE;
/* Groups the matches among ITEMS into requests {user, mailbox, vault, id} of up to MAX ids and a few megabytes. The caller
 * releases the array. */
json_t *ph_search_batches(const json_t *items, size_t max);
/* Returns a new item {user, mailbox, vault, id} for the message ID of BATCH. */
json_t *ph_search_name(const json_t *batch, const char *id);
/* Returns a new object with the numbers of quarantined and of other queued messages. They are null if the queue cannot be read. */
json_t *ph_search_count_not_searched(const struct ph_search_run *run);

enum { PH_SEARCH_DIGEST_LEN = 64 };
/* Writes the SHA-256 digest of TEXT, or of the rest of the file FD, in hexadecimal. The second fails with errno set. */
void ph_search_digest(const char *text, char out_hex[PH_SEARCH_DIGEST_LEN + 1]);
bool ph_search_digest_file(int fd, char out_hex[PH_SEARCH_DIGEST_LEN + 1]);

/* ---- state.c ---- */

/* Opens and locks the state file of the search that QUERY describes, in DATA_DIR. With RESTARTS its content is discarded.
 * PH_EBUSY: the same search is running. */
int ph_search_state_open(const char *data_dir, const json_t *query, bool restarts,
                         struct ph_search_state **out_state, struct ph_error *err) PH_MUST_USE;
/* Returns the next saved record, which the caller releases, or NULL. Read all records before adding one. */
json_t *ph_search_state_next(struct ph_search_state *state);
int ph_search_state_add(struct ph_search_state *state, const json_t *record,
                        struct ph_error *err) PH_MUST_USE;
/* Keeps the file only if the search IS_UNFINISHED and the file has records. Returns whether it did. */
bool ph_search_state_close(struct ph_search_state **state, bool is_unfinished);

/* ---- export.c ---- */

/* Creates DIRECTORY. PH_ECONFLICT: it is not empty, and the search is not RESUMED. */
int ph_search_export_open(const char *directory, bool is_resumed, struct ph_search_export **out_export,
                          struct ph_error *err) PH_MUST_USE;
/* Writes the matches among ITEMS, which are of one account. Adds "file" and "sha256" to each, or else "error". Lists all ITEMS in
 * the manifest. */
int ph_search_export_add(struct ph_search_run *run, json_t *items, struct ph_error *err) PH_MUST_USE;
/* Lists the file of ITEM in the manifest, if there is one: its message was deleted after an interruption. */
int ph_search_export_keep(struct ph_search_export *export, json_t *item, struct ph_error *err) PH_MUST_USE;
/* Writes DESCRIPTION and completes the manifest. Everything is durable then. */
int ph_search_export_finish(struct ph_search_export *export, const json_t *description,
                            struct ph_error *err) PH_MUST_USE;
void ph_search_export_free(struct ph_search_export **export);

/* ---- delete.c ---- */

/* Notes the matches among ITEMS for the deletion, except for journal copies in accounts that were not named. */
void ph_search_select(struct ph_search_run *run, const json_t *items);
/* Asks for confirmation, deletes the listed messages, and reports the outcome. */
int ph_search_delete(struct ph_search_run *run, struct ph_error *err) PH_MUST_USE;

/* ---- output.c ---- */

/* Prints and counts ITEMS. */
int ph_search_print_items(struct ph_search_run *run, const json_t *items, struct ph_error *err) PH_MUST_USE;
/* Prints ITEM's user, mailbox and id, and then TEXT, on standard error. */
void ph_search_print_remark(const json_t *item, const char *text);
void ph_search_print_progress(struct ph_search_run *run);
void ph_search_clear_progress(struct ph_search_run *run);
void ph_search_print_totals(struct ph_search_run *run);
void ph_search_print_not_searched(const struct ph_search_run *run, bool has_deleted);
/* Ends the JSON output, if there is any. */
void ph_search_print_end(struct ph_search_run *run, bool is_complete);

#endif
