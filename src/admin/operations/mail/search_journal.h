/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the journal copies that delivery/outgoing/journal_copy.c writes. A copy is recognized by its header, not by its account,
 * because it stays evidence after the setting has changed. Views are valid until the scan's next selection.
 */
#ifndef PH_ADMIN_OPERATIONS_SEARCH_JOURNAL_H
#define PH_ADMIN_OPERATIONS_SEARCH_JOURNAL_H

#include "mailbox/email/scan.h"

/* What a copy says about the journaled message. Both are header fields. */
struct ph_journaled {
    struct ph_bytes envelope; /* Sender, and a Recipient for each */
    struct ph_bytes header;
};

/* FIELDS are those of the selected message. Its header is opened only if they name the server as the sender. */
int ph_search_is_journal_copy(struct ph_mail_scan *scan, struct ph_bytes fields, bool *out_is_copy,
                              struct ph_error *err) PH_MUST_USE;
/* A part that the copy lacks is empty. PH_ELIMIT: they are too large. */
int ph_search_read_journaled(struct ph_mail_scan *scan, struct ph_journaled *out_journaled,
                             struct ph_error *err) PH_MUST_USE;

#endif
