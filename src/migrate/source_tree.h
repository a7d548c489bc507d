/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The directories below the root of a source: a Maildir, or a directory of .eml files. Symbolic links are not followed.
 *
 * The walk reports what it cannot look into as left out, because mail can be there: symbolic links, directories that cannot be
 * read, and directories that are nested too deeply.
 */
#ifndef PH_TASK_SOURCE_TREE_H
#define PH_TASK_SOURCE_TREE_H

#include "migrate/files.h"
#include "migrate/source-private.h"

struct ph_tree_entry {
    int parent; /* the directory that holds the entry, open */
    const char *name;
    const char *path; /* relative to the root */
    mode_t mode;
};

enum ph_tree_step {
    PH_TREE_DEFAULT, /* descend into a directory, report a symbolic link */
    PH_TREE_SKIP,
    PH_TREE_FOLDER, /* as the default, and add the directory to the folders */
};

struct ph_tree {
    int root;
    char **folders; /* sorted paths; the first is "", the root */
    size_t count;
    size_t capacity;
};

/* Walks the directory TREE->root and calls VISIT for every entry. PH_ELIMIT: too many folders. */
int ph_tree_walk(struct ph_tree *tree, struct ph_source *source,
                 enum ph_tree_step (*visit)(struct ph_source *source, const struct ph_tree_entry *entry),
                 struct ph_error *err) PH_MUST_USE;
/* Closes the root too. */
void ph_tree_fini(struct ph_tree *tree);

/* Opens the directory at PATH. The caller closes *OUT_FD. */
int ph_tree_open(const struct ph_tree *tree, const char *path, int *out_fd, struct ph_error *err) PH_MUST_USE;

/* Registers the folder at PATH under the stored name NAME. */
void ph_tree_add_name(struct ph_source *source, const char *path, struct ph_bytes name, int64_t origin);

/* Returns the origin (migrate/source.h) of the folder at PATH; KIND tells the formats apart. */
int64_t ph_tree_origin(const struct ph_source *source, const char *kind, const char *path);

#endif
