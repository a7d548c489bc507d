/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A user's Sieve scripts, of which at most one is active. ManageSieve, JMAP, the command line and delivery share this store.
 * It holds text and does not compile it: callers validate a script (sieve/script.h) before they store it.
 *
 * Every function that takes ACCESS returns PH_EDENIED unless it is the owner's or an
 * administrator's. Results are allocated in ARENA.
 *
 * In a cluster no conditional statement is used: of two concurrent writes to one name on different nodes, the later wins.
 * Threads: any. Blocking: reads and writes of the store.
 */
#ifndef PH_MAILBOX_SCRIPTS_H
#define PH_MAILBOX_SCRIPTS_H

#include "mailbox/mailbox.h"

enum {
    PH_SCRIPT_NAME_MAX = 512, /* bytes; RFC 5804 section 1.6 requires 128 characters */
    PH_SCRIPTS_DEFAULT_MAX_COUNT = 64,
    PH_SCRIPTS_DEFAULT_MAX_BYTES = 1024 * 1024,
    PH_SCRIPTS_CACHE_SECONDS = 60, /* how long another node may take to notice a user's first script */
};

struct ph_script_limits {
    unsigned max_count; /* scripts per user */
    size_t max_bytes;   /* of one script */
};
const struct ph_script_limits *ph_scripts_limits(const struct ph_mailboxes *mailboxes);
/* Replaces the defaults. Call it before other threads use MAILBOXES. */
void ph_scripts_set_limits(struct ph_mailboxes *mailboxes, const struct ph_script_limits *limits);

struct ph_script_info {
    struct ph_uuid id; /* survives renaming and new content */
    struct ph_bytes name;
    uint64_t version; /* changes with the content and the references */
    uint64_t size_bytes;
    bool is_active;
    bool is_held;       /* by a lockdown (account/epoch.h): it counts as inactive, and cannot be included */
    uint64_t stored_us; /* when its content was last stored; if that is not recorded, when it was created */
};

struct ph_script_list {
    struct ph_script_info *items; /* sorted by name */
    size_t count;
    uint64_t state; /* a hash of all ids, names and contents, and of which script is active */
};

int ph_scripts_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                    struct ph_arena *arena, struct ph_script_list *out_list,
                    struct ph_error *err) PH_MUST_USE;
/* Return the matching entry of LIST, or NULL. */
const struct ph_script_info *ph_script_list_find(const struct ph_script_list *list, struct ph_bytes name);
const struct ph_script_info *ph_script_list_find_id(const struct ph_script_list *list,
                                                    const struct ph_uuid *id);
const struct ph_script_info *ph_script_list_active(const struct ph_script_list *list);

/* Storing or activating a script approves its version. That does not cover the scripts that it includes. */
struct ph_bytes ph_script_item(uint64_t version, struct ph_arena *arena);
/* Reports whether a lockdown holds the script with that CONTENT and those REFERENCES. Does not block. */
bool ph_script_is_held(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes content,
                       struct ph_bytes references);

/* Reads the content of the script NAME. PH_ENOTFOUND. */
int ph_scripts_get(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                   struct ph_bytes name, struct ph_arena *arena, struct ph_bytes *out_content,
                   struct ph_error *err) PH_MUST_USE;

/* Also reads the references that were stored with that content, in the same statement. They are empty if there are none. */
int ph_scripts_get_with_references(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                                   struct ph_id user, struct ph_bytes name, struct ph_arena *arena,
                                   struct ph_bytes *out_content, struct ph_bytes *out_references,
                                   struct ph_error *err) PH_MUST_USE;

/* Checks that NAME is non-empty UTF-8 without control characters or line separators (RFC 5804 section 1.6). PH_EINVALID. */
int ph_script_name_check(struct ph_bytes name, struct ph_error *err) PH_MUST_USE;

/* Checks whether a script of SIZE_BYTES could be stored as NAME. PH_EINVALID: a bad name. PH_ELIMIT: the script is too large
 * (SIZE_BYTES exceeds max_bytes), the user has too many, or James's Sieve quota would be exceeded. */
int ph_scripts_check_space(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                           struct ph_bytes name, uint64_t size_bytes, struct ph_error *err) PH_MUST_USE;

/* Creates the script NAME, or replaces its content and keeps its id and whether it is active. OUT_INFO may be NULL; its name
 * is NAME. Fails like ph_scripts_check_space, and with PH_EINVALID for content that James's tables cannot hold (not UTF-8).
 * REFERENCES is the caller's record of the ids that the script names: text without a NUL, or empty. James's tables do not keep it. */
int ph_scripts_put(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                   struct ph_bytes name, struct ph_bytes content, struct ph_bytes references,
                   struct ph_script_info *out_info, struct ph_error *err) PH_MUST_USE;

/* Makes NAME the only active script. An empty NAME deactivates all. PH_ENOTFOUND. */
int ph_scripts_activate(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                        struct ph_bytes name, struct ph_error *err) PH_MUST_USE;

/* An active script stays active. PH_ENOTFOUND; PH_ECONFLICT: NEW_NAME exists; PH_EINVALID: NEW_NAME is not a valid name. */
int ph_scripts_rename(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_bytes new_name, struct ph_error *err) PH_MUST_USE;

/* PH_ENOTFOUND; PH_ECONFLICT: the script is active. */
int ph_scripts_delete(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, struct ph_error *err) PH_MUST_USE;

/* ---- For deliveries ---- */

struct ph_active_script {
    bool exists;
    uint64_t state; /* changes with any of the user's scripts, and with their epoch */
    uint64_t version;
    size_t name_len;
    uint8_t name[PH_SCRIPT_NAME_MAX];
};

/* Finds USER's active script. Cache the compiled script by USER and the state, and read it with ph_scripts_get on a miss.
 * A warm call costs no statement, except in a cluster for a user who has scripts: their changes apply immediately on every node.
 * A failure means that the answer is unknown, so the delivery must be deferred. */
int ph_scripts_active(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_active_script *out_active,
                      struct ph_error *err) PH_MUST_USE;

/* ---- For the mailbox layer ---- */

struct ph_scripts; /* limits, locks and the cache of active scripts */
struct ph_scripts *ph_scripts_new(struct ph_mailboxes *mailboxes);
void ph_scripts_free(struct ph_scripts **scripts);
/* Removes all of USER's scripts. */
int ph_scripts_remove_user(struct ph_mailboxes *mailboxes, struct ph_id user,
                           struct ph_error *err) PH_MUST_USE;

#endif
