/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two layouts of the script store. scripts.c checks rights, names and limits, and calls one of them.
 */
#ifndef PH_MAILBOX_SCRIPT_LAYOUT_H
#define PH_MAILBOX_SCRIPT_LAYOUT_H

#include "base/array.h"
#include "mailbox/user/scripts.h"

/* One user's scripts as they were read, and the plan that changes them. */
struct ph_script_catalog {
    struct ph_mailboxes *mailboxes;
    struct ph_id user;
    struct ph_arena *arena;
    PH_ARRAY(struct ph_script_info) scripts; /* sorted by name; read() leaves is_active unset */
    struct ph_bytes active;                  /* empty: none; it may name a script that no longer exists */
    struct ph_plan plan;
    const struct ph_script_layout *layout;
};

struct ph_script_text {
    struct ph_bytes content;
    struct ph_bytes references; /* see ph_scripts_put */
};

struct ph_script_layout {
    unsigned usage_check_seconds; /* how long "no user has a script" is trusted in a cluster */
    bool needs_utf8;
    int (*is_in_use)(struct ph_db *db, bool *out_is_in_use, struct ph_error *err);
    /* Fills the catalog's scripts and active. */
    int (*read)(struct ph_script_catalog *catalog, struct ph_error *err);
    /* Does not need read(). PH_ENOTFOUND, without a text. */
    int (*get)(struct ph_script_catalog *catalog, struct ph_bytes name, struct ph_script_text *out_text,
               struct ph_error *err);
    /* Reads the limit on the total size of the user's scripts. NULL: there is none. */
    int (*quota)(struct ph_script_catalog *catalog, uint64_t *out_bytes, struct ph_error *err);

    /* Returns the version that put() gives TEXT. NULL beside James, which runs and activates scripts without an approval. */
    uint64_t (*version_of)(struct ph_script_text text, struct ph_arena *arena);
    /* These add to the catalog's plan. put() replaces OLD_BYTES of content; SCRIPT's version is ignored. */
    void (*put)(struct ph_script_catalog *catalog, const struct ph_script_info *script,
                struct ph_script_text text, uint64_t old_bytes);
    void (*remove)(struct ph_script_catalog *catalog, const struct ph_script_info *script);
    /* Either may be NULL. */
    void (*activate)(struct ph_script_catalog *catalog, const struct ph_script_info *old,
                     const struct ph_script_info *script);
    void (*remove_all)(struct ph_script_catalog *catalog);
};

extern const struct ph_script_layout ph_script_layout_annotations;
extern const struct ph_script_layout ph_script_layout_james;

#endif
