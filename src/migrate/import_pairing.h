/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides by the tally (merge/tally.h) whether the account has a source message whose key is not known.
 *
 * - A stored copy stands for one source message. A known key claims its copy, so most decisions wait until all keys have been seen.
 * - Imported mail that was deleted here still counts, so it does not return. Only an export of Posthouse brings it back.
 * - With a parent mailbox, only the mail in and below it counts, and what was imported there.
 * - With deletions, mail that follows a source folder counts only in its mailbox and under its UID, because it is deleted otherwise.
 *
 * The inventory is read when the first message is offered. Life: set the first members, and zero the rest; fini. Threads: one.
 */
#ifndef PH_MIGRATE_IMPORT_PAIRING_H
#define PH_MIGRATE_IMPORT_PAIRING_H

#include "migrate/import.h"

struct ph_import_claim {
    struct ph_uuid id;
    const char *mailbox;
};

struct ph_import_pairing {
    struct ph_source *source;
    const struct ph_import_options *options;
    const struct ph_import_target *target;
    bool deletes;
    PH_ARRAY(struct ph_import_claim) claims; /* not yet applied */
    struct ph_import_stock *stock;           /* NULL until the first offer */
};

/* A source message whose key is not known. */
struct ph_import_offer {
    struct ph_source_message message; /* gets its partner, or the copy that leaves the vault */
    struct ph_folder_name *name;
    int64_t origin; /* of its folder */
    bool keeps_uids;
    struct ph_copy wanted;
};

/* PAIRING can be used again afterwards, and then reads a new inventory. */
void ph_import_pairing_fini(struct ph_import_pairing *pairing);

/* Notes that the source still has the message that was imported into MAILBOX as ID. MAILBOX is borrowed. */
void ph_import_pairing_claim(struct ph_import_pairing *pairing, const char *mailbox,
                             const struct ph_uuid *id);
/* Decides on OFFER, whose content is at OFFSET of CONTENT, or sets *OUT_WAITS. A message that gets no partner is to be added. */
int ph_import_pairing_offer(struct ph_import_pairing *pairing, struct ph_import_offer *offer,
                            struct ph_spool *content, uint64_t offset, bool *out_waits,
                            struct ph_error *err) PH_MUST_USE;
/* Decides on the OFFERS that have waited. A folder that was not read completely claims all that was imported from it. */
void ph_import_pairing_settle(struct ph_import_pairing *pairing, struct ph_import_offer *offers,
                              size_t count);

#endif
