/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replaced stores that know what happened after a backup, and how each is related to it.
 *
 * A replaced store may itself come from a restore that dropped something, and what it lacks then proves nothing. So each restore
 * records where it came from, and the search continues with older stores until one continues the backup. Threads: one. Blocking.
 */
#ifndef PH_APP_CLI_RESTORE_LINEAGE_H
#define PH_APP_CLI_RESTORE_LINEAGE_H

#include "app/cli/restore/replaced.h"
#include "app/cli/transfer/old_store.h"
#include "base/array.h"

/* Unix times; all 0 in a store that was never restored. */
struct ph_restore_record {
    uint64_t restored_us;
    uint64_t since_us; /* the store continues every backup from this time on */
    /* It also continues those between these two. */
    uint64_t backup_since_us;
    uint64_t backup_us;
    bool
        is_final; /* a restore of one of those needs no older store: this one is a rollback, or has kept what it could */
    bool is_rollback; /* the last restore was one */
};

struct ph_replaced_store {
    const char *directory;
    struct ph_old_store store;
    struct ph_restore_record record;
    bool is_same;       /* it has the backup's identity */
    bool is_origin;     /* it had all that the backup has */
    bool has_lagged;    /* it is a promoted mirror of the backup's store, and may lack some of that */
    bool has_gone_back; /* to a state from before the backup */
    bool is_whole;      /* it has lost no rows, and is no unfinished copy */
    const struct ph_buf *present; /* as in struct ph_recovery: set if a rollback has dropped this store */
};

/* Set the first two members, and zero the others. */
struct ph_lineage {
    const struct ph_restore_end *end;
    const struct ph_config *config;              /* with the generation's key */
    PH_ARRAY(const char *) directories;          /* the candidates, the newest first */
    PH_ARRAY(struct ph_replaced_store *) stores; /* those of them that are of this site; open */
    PH_ARRAY(const char *) unreadable;           /* in whole or in part */
    struct ph_buf present;                       /* ph_recovery_list of the newest store, if one is dropped */
    bool is_complete;                            /* the stores cover all the time since the backup */
    struct ph_arena arena;
};

void ph_lineage_find(struct ph_lineage *lineage);
/* Opens the directories. BACKUP has the state of the generation. It fails only for what the operator can remedy, such as a lack of space. */
int ph_lineage_open(struct ph_lineage *lineage, const struct ph_side_store *backup,
                    struct ph_error *err) PH_MUST_USE;
void ph_lineage_fini(struct ph_lineage *lineage);

/* Reports whether one of the directories has a store of the backup's site, or one that cannot be read. */
bool ph_lineage_has_site(struct ph_lineage *lineage);

/* PH_ECONFLICT: the present store has people whose accounts the restore cannot keep. With KEEPS_SETTINGS, that includes a user whose
 * address belongs to another person in the backup. It changes nothing, and accepts a store that cannot be read. */
int ph_lineage_check_present(struct ph_lineage *lineage, bool keeps_settings,
                             struct ph_error *err) PH_MUST_USE;

/* Notes in RESTORED, which has just skipped its numbers, the adopted mailboxes that had issued no UID (mailbox/tree/adopt_skip.h). */
int ph_lineage_note_unissued(const struct ph_lineage *lineage, const struct ph_side_store *restored,
                             struct ph_error *err) PH_MUST_USE;
/* Records the restore in DB. CONTINUED is the store that DB now continues, or NULL. */
int ph_lineage_record(const struct ph_lineage *lineage, struct ph_db *db,
                      const struct ph_replaced_store *continued, struct ph_error *err) PH_MUST_USE;

#endif
