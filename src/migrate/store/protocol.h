/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The request for a source's changes, and the decoders of responses, which may come from another machine. Pure functions.
 *
 * Both sides must have the same format (db/format.h). Each checks that at the start of every round.
 */
#ifndef PH_MIGRATE_STORE_PROTOCOL_H
#define PH_MIGRATE_STORE_PROTOCOL_H

#include "migrate/store/records.h"

/* A message in a mailbox. A message of zeros means the whole mailbox. Requests carry arrays of these. */
struct ph_place {
    struct ph_uuid mailbox;
    struct ph_uuid message;
};
struct ph_places {
    PH_ARRAY(struct ph_place) list;
};
enum { PH_RETRIES_MAX = 1024 };

static inline bool ph_place_is_mailbox(const struct ph_place *place)
{
    return ph_uuid_eq(&place->message, &(struct ph_uuid){0});
}

/* Sorts by mailbox, or else by message, and removes duplicates. */
void ph_places_sort(struct ph_places *places, bool is_by_mailbox);

/* ---- PH_REQUEST_CHANGES: the number is PH_DB_FORMAT, and the bytes are this record ---- */

/* The retries are places to be reported as changed. A mirror adds its store's identity, and the last PH_CHANGES_SERIAL that it got. */
#define PH_ASK_TYPES "bbibi"
enum { PH_ASK_POSITION, PH_ASK_RETRIES, PH_ASK_FLAGS, PH_ASK_COPY, PH_ASK_SERIAL };
enum { PH_WANTS_POSITION = 1, PH_WANTS_CHANGES = 2, PH_WANTS_PART = 4 /* only some accounts */ };

/* The response is the description, followed by this record. The position was taken before anything else was read. */
#define PH_CHANGES_TYPES "ibbibbi"
enum {
    PH_CHANGES_FORMAT,
    PH_CHANGES_RESTORED, /* PH_RESTORED_MARKER */
    PH_CHANGES_POSITION,
    PH_CHANGES_FLAGS,
    PH_CHANGES_TABLES,    /* a list of all tables */
    PH_CHANGES_MAILBOXES, /* a list of those that changed */
    PH_CHANGES_SERIAL,    /* how many positions this copy was given; see changes_journal.c */
};
enum {
    PH_CHANGES_ARE_KNOWN = 1, /* otherwise everything must be compared */
    PH_CHANGES_WENT_BACK = 2, /* the position is in the source's future */
    PH_CHANGES_HAVE_MORE = 4,
    PH_CHANGES_HAVE_NAMES = 8,  /* the list of mailboxes changed */
    PH_CHANGES_HAVE_QUEUE = 16, /* the queue may have changed */
};

/* Name, types, and null if the table is unchanged. Otherwise the time of its oldest changed row, or 0. */
#define PH_CHANGED_TABLE_TYPES "tti"
enum { PH_CHANGED_TABLES_MAX = 256 };

/* The messages are a list of PH_LISTED_TYPES, and those that are gone a list of ids. Both are null if the source can only tell
 * that the mailbox changed. A message is listed in all of its mailboxes, as of one instant. */
#define PH_DELTA_TYPES "uiiibb"
enum {
    PH_DELTA_ID,
    PH_DELTA_UID_NEXT,
    PH_DELTA_MODSEQ,
    PH_DELTA_NEEDS_LISTING,
    PH_DELTA_MESSAGES,
    PH_DELTA_GONE
};

struct ph_source_changes {
    struct ph_flat_row description;
    struct ph_flat_row header;
    struct ph_flat_rows tables;
    struct ph_flat_rows mailboxes;
};

/* Returns PH_EINVALID unless the two formats are equal. */
int ph_formats_check(int64_t source, int64_t copy, struct ph_error *err) PH_MUST_USE;

/* The result borrows BYTES. Call ph_source_changes_fini after an error too. PH_EINVALID: the source has another format. */
int ph_source_changes_decode(struct ph_bytes bytes, struct ph_source_changes *out_changes,
                             struct ph_error *err) PH_MUST_USE;
void ph_source_changes_fini(struct ph_source_changes *changes);

/* ---- Other responses. All fail with PH_ECORRUPT ---- */

/* Indexes a list of PH_LISTED_TYPES, and checks its values. Call ph_flat_rows_fini after an error too. */
int ph_listed_decode(struct ph_bytes list, struct ph_flat_rows *out_messages,
                     struct ph_error *err) PH_MUST_USE;
int ph_snapshot_decode(struct ph_bytes bytes, struct ph_flat_row *out_snapshot,
                       struct ph_error *err) PH_MUST_USE;
int ph_content_decode(struct ph_bytes bytes, struct ph_flat_row *out_content,
                      struct ph_error *err) PH_MUST_USE;

#endif
