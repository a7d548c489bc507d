/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one rule that decides whether an account has a message: a merge adds the source's count minus the account's. Two copies are
 * the same message if they have the same origin or the same digest, and each copy of the account stands for at most one of the source.
 *
 * It does no I/O. Threads: one.
 */
#ifndef PH_MIGRATE_MERGE_TALLY_H
#define PH_MIGRATE_MERGE_TALLY_H

#include "store/account/arrivals.h"

/* A message in a mailbox. Members that are all zeros are not known, and match nothing. */
struct ph_copy {
    struct ph_uuid id;
    struct ph_uuid origin;
    struct ph_content_digest digest;
    uint32_t
        mailbox; /* for the account, an index into its inventory; for a source, the same of the mailbox that it goes to */
    uint64_t uid;
    bool is_paired;   /* a caller sets it for a copy that must not be taken */
    int64_t saved_ms; /* in the vault, when it was deleted; see PH_INVENTORY_DELETION_TIMES */
};

enum { PH_NO_MAILBOX = INT32_MAX };

/* PH_BY_ORIGIN or PH_BY_DIGEST, with any of the others. */
enum ph_tally_rule {
    PH_BY_ORIGIN = 0,
    PH_BY_DIGEST = 1,
    PH_BY_MAILBOX = 2,
    PH_BY_UID = 4,
    PH_TALLY_RULES = 8,
};

/* Set COPIES and COUNT, and zero the rest. COPIES are borrowed, and their digests must be set before the first use of PH_BY_DIGEST. */
struct ph_tally {
    struct ph_copy *copies;
    size_t count;
    struct ph_tally_index *indexes[PH_TALLY_RULES];
};

void ph_tally_fini(struct ph_tally *tally);

/* Returns an unpaired copy that equals WANTED by RULE, or NULL. */
struct ph_copy *ph_tally_find(struct ph_tally *tally, const struct ph_copy *wanted, unsigned rule);
/* Pairs the unpaired copies of SOURCE by IDENTITY, which is PH_BY_ORIGIN or PH_BY_DIGEST. It prefers a copy in the same mailbox, and
 * there the one with the same UID. OUT_PAIRS gets the partner of each copy that it pairs, at that copy's index. */
void ph_tally_subtract(struct ph_tally *tally, unsigned identity, struct ph_copy *source, size_t count,
                       struct ph_copy **out_pairs);

#endif
