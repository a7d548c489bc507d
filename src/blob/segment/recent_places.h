/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where messages lie that came lately, of those whose header and body are one blob: most mail is fetched minutes after it came, and
 * then needs no row to be read.
 *
 * A place says nothing of whether the message was ever committed, or is still there: that is for who has its list. Where the
 * compactor has moved the blob, a reader finds it by its row.
 *
 * Memory: 5 MB once as many messages have come as there is room for. Threads: any.
 */
#ifndef PH_BLOB_RECENT_PLACES_H
#define PH_BLOB_RECENT_PLACES_H

#include "blob/blob.h"

struct ph_recent_places;

struct ph_recent_places *ph_recent_places_new(void);
void ph_recent_places_free(struct ph_recent_places **places);

/* BODY: as ph_blob_find_recent gives it. */
void ph_recent_places_put(struct ph_recent_places *places, const struct ph_uuid *message,
                          const struct ph_blob_note *body);
bool ph_recent_places_find(struct ph_recent_places *places, const struct ph_uuid *message,
                           struct ph_blob_note *out_header, struct ph_blob_note *out_body);

#endif
