/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows of messages as a run (run_cache.h) has them: a web mail asks for the same page with each click, a program without a
 * store of its own for all of a mailbox whenever it is opened.
 */
#ifndef PH_MAILBOX_KEPT_ROWS_H
#define PH_MAILBOX_KEPT_ROWS_H

#include "mailbox/view/run_cache.h"
#include "mime/summary.h"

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
    uint16_t body_copies; /* as struct ph_blob_id has them */
    bool has_save_date;
    bool has_body; /* body_blob is known */
};

struct ph_kept_rows {
    struct ph_run run; /* has: of enum ph_view_want */
    unsigned count;    /* never 0 */
    struct ph_kept_row rows[];
};

/* ROWS, by key, with no message of the mailbox between them; what they point to is copied. */
struct ph_run *ph_kept_rows_new(unsigned wants, const struct ph_kept_row *rows, unsigned count);

#endif
