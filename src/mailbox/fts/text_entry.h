/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One message's entry in the index of texts: made by the indexer, read by SEARCH.
 */
#ifndef PH_MAILBOX_TEXT_ENTRY_H
#define PH_MAILBOX_TEXT_ENTRY_H

#include "mailbox/fts/message_text.h"
#include "mailbox/fts/text_index.h"
#include "mailbox/message/content_ahead.h"

enum { PH_TEXT_ENTRY_MAX = 32 + 2 * PH_GRAMS_OCTETS_MAX };

/* Of one thread; large. */
struct ph_text_entry_maker {
    struct ph_mailboxes *mailboxes;
    struct ph_grams grams;
    struct ph_message_text text;
    struct ph_buf header;
    struct ph_buf scratch;
    struct ph_buf folded;
    struct ph_arena arena;
    struct ph_buf entry;
    struct ph_content_ahead ahead; /* the caller may fill it with the next messages */
};

void ph_text_entry_maker_init(struct ph_text_entry_maker *maker, struct ph_mailboxes *mailboxes);
void ph_text_entry_maker_fini(struct ph_text_entry_maker *maker);

/* Reads the message of ROW, which has its structure where there is one, and puts its entry into MAKER->entry. What has more text than is worth
 * indexing, or cannot be read, may have any words. PH_ENOTFOUND: it is gone; PH_EUNAVAILABLE: not now. */
int ph_text_entry_make(struct ph_text_entry_maker *maker, struct ph_message_row *row,
                       struct ph_error *err) PH_MUST_USE;

/* False where OCTETS are damaged. *OUT_KNOWN's signatures point into them. */
bool ph_text_entry_read(uint32_t uid, struct ph_bytes octets, struct ph_text_known *out_known);
/* Tests for an intact entry of an earlier release, which ph_text_entry_read refuses. */
bool ph_text_entry_is_outdated(uint32_t uid, struct ph_bytes octets);

#endif
