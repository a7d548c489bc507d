/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides what `import --delete` deletes; import_sweep.h is the store's half.
 *
 * Deletions come after all folders are imported, so moved mail has arrived by then. There are none at all unless the source was read
 * completely, is the store that earlier imports saw, has not gone back, and has received nothing during the pass. A folder that was
 * created again is imported after its earlier messages are deleted, so that it can keep its UIDs. Without --delete, it
 * only lists the mailboxes.
 *
 * Threads: one. Blocking: yes.
 */
#ifndef PH_MIGRATE_IMPORT_DELETIONS_H
#define PH_MIGRATE_IMPORT_DELETIONS_H

#include "migrate/import.h"

struct ph_import_deletions {
    struct ph_source *source;
    const struct ph_import_options *options;
    const struct ph_import_target *target;
    const struct ph_import_listener *listener;
    struct ph_import_counts *total;
    int64_t identity;                     /* for ph_import_folder.source */
    struct ph_spool keys;                 /* the importer appends those of each folder */
    struct ph_import_mailboxes mailboxes; /* sorted by name */
    PH_ARRAY(struct ph_import_pending) pending;
    bool is_incomplete; /* a folder was not imported completely */
    bool has_same_inbox;
    bool has_other_inbox;
    bool has_found_gone; /* the folders that are gone are among the pending ones */
    bool has_run;
};

void ph_import_deletions_init(struct ph_import_deletions *deletions, struct ph_source *source,
                              const struct ph_import_options *options, const struct ph_import_target *target,
                              const struct ph_import_listener *listener, struct ph_import_counts *total);
void ph_import_deletions_fini(struct ph_import_deletions *deletions);

/* Lists the mailboxes. With deletions, marks the folders that have the stamp of their last sweep as done and present. */
int ph_import_deletions_skip_unchanged(struct ph_import_deletions *deletions,
                                       struct ph_error *err) PH_MUST_USE;
/* Registers an imported folder, whose keys start at KEYS_OFFSET. */
void ph_import_deletions_add(struct ph_import_deletions *deletions, const struct ph_import_folder *into,
                             const struct ph_source_folder *folder, uint64_t keys_offset);
/* Registers a folder that was not imported because it has a new UIDVALIDITY. */
void ph_import_deletions_add_recreated(struct ph_import_deletions *deletions,
                                       const struct ph_import_folder *into,
                                       const struct ph_source_folder *folder);
/* Deletes, or reports why not. With *OUT_HAS_MORE, it has rewound the source: import the folders that are not done, and call it again.
 * Those are the skipped folders before a deletion, and the folders that were created again after it. */
int ph_import_deletions_run(struct ph_import_deletions *deletions, bool *out_has_more,
                            struct ph_error *err) PH_MUST_USE;
/* Removes the subscriptions that the source's folders do not have. Call it after the others are imported. */
int ph_import_deletions_finish(struct ph_import_deletions *deletions, struct ph_error *err) PH_MUST_USE;

#endif
