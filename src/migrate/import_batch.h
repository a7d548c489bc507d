/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Takes the messages of an import to the store. It first asks which keys are known, and offers the other messages to import_pairing.h.
 * A message that must wait is remembered without its content. If it then has no partner, its folder is read a second time.
 *
 * Only import.c, which handles the folders, uses it. Threads: one. Blocking: yes.
 */
#ifndef PH_MIGRATE_IMPORT_BATCH_H
#define PH_MIGRATE_IMPORT_BATCH_H

#include "migrate/import_pairing.h"

/* A folder of the source. */
struct ph_import_progress {
    struct ph_import_folder folder;
    struct ph_import_counts counts; /* not yet reported */
    bool keeps_uids;
    bool is_waiting; /* some of its messages are */
};

struct ph_import_batches {
    struct ph_import_pairing pairing; /* also has the source, the options and the target */
    const struct ph_import_listener *listener;
    struct ph_import_counts *total;
    struct ph_spool *keys;              /* gets those of each folder that takes deletions */
    struct ph_import_progress *folders; /* one for each of ph_source_folder_names */
    struct ph_folder_name *name;        /* of the current folder */
    PH_ARRAY(struct ph_import_offer) read;
    struct ph_spool content; /* of those */
    struct ph_spool batch;
    struct ph_arena arena; /* of the batch */
    PH_ARRAY(struct ph_import_offer) waiting;
    struct ph_arena waiting_arena;
    bool is_second_reading; /* WAITING is sorted, and has only messages to add */
};

/* The caller has set the members up to KEYS. */
void ph_import_batches_init(struct ph_import_batches *batches);
void ph_import_batches_fini(struct ph_import_batches *batches);

/* Makes the folder NAME the current one. */
struct ph_import_progress *ph_import_batches_select(struct ph_import_batches *batches,
                                                    const struct ph_folder_name *name);
/* Adds COUNTS to those of the current folder, and to the total. */
void ph_import_batches_count(struct ph_import_batches *batches, const struct ph_import_counts *counts);
/* Takes all messages of the current folder. What was read is stored even if the source then fails. */
int ph_import_batches_take(struct ph_import_batches *batches, struct ph_error *err) PH_MUST_USE;
/* Completes the waiting messages. Call it after the last folder. */
int ph_import_batches_settle(struct ph_import_batches *batches, struct ph_error *err) PH_MUST_USE;

#endif
