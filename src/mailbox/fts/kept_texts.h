/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Entries of the index of texts as runs (run_cache.h) have them: who searches mostly searches again. From the file a search copies and
 * checks every octet of every entry; in memory it looks at some bits of each.
 */
#ifndef PH_MAILBOX_KEPT_TEXTS_H
#define PH_MAILBOX_KEPT_TEXTS_H

#include "db/text_index.h"
#include "mailbox/fts/text_index.h"
#include "mailbox/view/run_cache.h"

/* Calls EACH for the sound entries of MAILBOX from UID FIRST to LAST, in order: from CACHE, and from ENTRIES where that has no run. An entry
 * that is written between others is not seen before the cache has forgotten its mailbox. Errors: those of ENTRIES. Threads: any. */
int ph_kept_texts_each(struct ph_run_cache *cache, struct ph_text_entries *entries,
                       const struct ph_uuid *mailbox, uint32_t first, uint32_t last,
                       void (*each)(const struct ph_text_known *known, void *ctx), void *ctx,
                       struct ph_error *err) PH_MUST_USE;

#endif
