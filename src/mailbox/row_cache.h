/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows of messages that were listed again and again: a web mail asks for the same page with each click, a program without a
 * store of its own for all of a mailbox whenever it is opened. What a row says of a message (where it lies, its listed fields, its
 * structure) never changes, so nothing has to be kept true here; whether the message is still there, the view says.
 *
 * Rows are kept in runs: messages that were next to each other in their mailbox, by their keys. A run is taken in when it is asked
 * for the second time, so that who reads a large mailbox once takes no room. Memory: as much as was said at the beginning; the
 * mailbox that was asked for longest ago goes first. Threads: any.
 */
#ifndef PH_MAILBOX_ROW_CACHE_H
#define PH_MAILBOX_ROW_CACHE_H

#include <stdatomic.h>

#include "mailbox/view.h"
#include "mime/summary.h"

struct ph_row_cache;

struct ph_row_cache *ph_row_cache_new(size_t bytes_max);
void ph_row_cache_free(struct ph_row_cache **cache);

struct ph_kept_row {
    struct ph_uuid id;
    struct ph_uuid header_blob;
    struct ph_uuid body_blob;
    uint64_t key;
    uint64_t size;
    uint64_t header_bytes;
    int64_t internal_date_ms;
    int64_t save_date_ms;
    struct ph_bytes envelope;            /* ptr NULL: was not asked for */
    const struct ph_listed_field *index; /* ph_summary_index */
    unsigned field_count;
    struct ph_bytes structure;
    bool has_save_date;
    bool has_body; /* body_blob is known */
};

struct ph_row_run {
    atomic_uint refs;
    unsigned wants; /* of enum ph_view_want */
    unsigned count; /* never 0 */
    size_t bytes;
    struct ph_kept_row rows[];
};

/* The run of MAILBOX around KEY whose rows have all that WANTS asks for, to be released. NULL: there is none, and the next begins at
 * *OUT_NEXT (UINT64_MAX: nowhere). */
struct ph_row_run *ph_row_cache_find(struct ph_row_cache *cache, const struct ph_uuid *mailbox, uint64_t key,
                                     unsigned wants, uint64_t *out_next);
void ph_row_run_release(struct ph_row_run **run);

/* Whether a run that begins at KEY is to be kept: it was asked for lately. */
bool ph_row_cache_is_due(struct ph_row_cache *cache, const struct ph_uuid *mailbox, uint64_t key,
                         unsigned wants);
/* ROWS, by key, with no message of the mailbox between them; what they point to is copied. */
void ph_row_cache_put(struct ph_row_cache *cache, const struct ph_uuid *mailbox, unsigned wants,
                      const struct ph_kept_row *rows, unsigned count);
/* RUN was found not to be what the mailbox has. */
void ph_row_cache_drop(struct ph_row_cache *cache, const struct ph_uuid *mailbox,
                       const struct ph_row_run *run);

#endif
