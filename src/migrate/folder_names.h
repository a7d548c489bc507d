/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Assigns a mailbox to each folder of an import's source, so that no two folders share one.
 *
 * Several folders can ask for the same name: ".Work" and "Work" in a Maildir, "INBOX" and ".Inbox", or
 * a name in UTF-8 and in modified UTF-7. One of them gets it. Each of the others gets the name with a suffix, "-" and eight
 * hex digits, that depends only on the folder's path in the source.
 *
 * The assignment survives folders that appear or vanish between two runs. A folder keeps its suffixed mailbox if that exists.
 * The plain name goes to the folder whose messages are already there, else to the first path in byte order.
 *
 * Life: zeroed; ph_folder_names_add for each folder; ph_folder_names_assign once; lookups; ph_folder_names_fini. Threads: one.
 */
#ifndef PH_TASK_FOLDER_NAMES_H
#define PH_TASK_FOLDER_NAMES_H

#include "base/buf.h"

struct ph_folder_name {
    char *path;    /* identifies the folder in its source */
    char *wanted;  /* UTF-8, levels separated by '.' */
    char *former;  /* another mailbox that may hold its imported mail; NULL: none */
    char *key;     /* the wanted mailbox in canonical form */
    char *mailbox; /* the assigned mailbox */
    bool has_suffix;
    bool is_excluded; /* by --exclude */
    int64_t origin;   /* migrate/source.h; only the upper half is used */
    /* Set by the source when it is opened: */
    uint64_t messages;
    uint64_t arrivals; /* changes when a message is added */
    /* Set by ph_source_read_stamps: */
    int64_t
        stamp; /* a hash of the folder's counters and newest message; 0: the source has no such counters */
    /* Set by the import: */
    bool is_done;       /* the source need not read the folder, or not again */
    bool is_read;       /* completely, since the inventory was last discarded */
    uint64_t new_keys;  /* messages that were imported from it under another key */
    bool needs_sweep;   /* it was imported before, so the source returns it even if it is an empty view */
    bool is_subscribed; /* at the source */
    bool is_subscribed_here; /* known only with --delete */
};

struct ph_folder_names {
    struct ph_folder_name *list; /* sorted by key, once assigned */
    size_t count;
    size_t capacity;
    struct ph_folder_name **by_path;
};

/* Reports whether MAILBOX exists and, for an ORIGIN other than 0, whether messages were imported into it from there. */
struct ph_folder_probe {
    int (*call)(void *ctx, struct ph_bytes mailbox, int64_t origin, bool *out_exists, bool *out_has_origin,
                struct ph_error *err);
    void *ctx;
};

void ph_folder_names_add(struct ph_folder_names *names, const char *path, struct ph_bytes wanted,
                         int64_t origin);
/* Names another mailbox that the folder added last may have been imported into. If that mailbox has messages from the folder, the folder
 * keeps it, so that a repeated import adds no duplicates. FORMER may be NULL. */
void ph_folder_names_set_former(struct ph_folder_names *names, const char *former);
void ph_folder_names_fini(struct ph_folder_names *names);

/* PARENT is the mailbox for INBOX and the parent of all other folders; NULL: none. Errors are those of the probe. */
int ph_folder_names_assign(struct ph_folder_names *names, const char *parent,
                           const struct ph_folder_probe *probe, struct ph_error *err) PH_MUST_USE;

/* Returns the folder with PATH, which was added. */
const struct ph_folder_name *ph_folder_names_get(const struct ph_folder_names *names, const char *path);
/* Returns the first of the *OUT_COUNT consecutive folders that asked for the mailbox KEY. */
const struct ph_folder_name *ph_folder_names_with_key(const struct ph_folder_names *names, const char *key,
                                                      size_t *out_count);
/* Returns the canonical name of the mailbox that a folder named WANTED asks for. The caller frees it. */
char *ph_folder_key(const char *parent, struct ph_bytes wanted);

#endif
