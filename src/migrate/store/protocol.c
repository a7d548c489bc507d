/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/store/protocol.h"

#include <stdlib.h>

#include "base/local.h"
#include "db/format.h"
#include "mailbox/view/view.h"
#include "migrate/store/migration-private.h"

enum { POSITION_BYTES_MAX = 80 * 1024, MARKER_BYTES_MAX = 64 };

static int compare_by_mailbox(const void *one, const void *other)
{
    return memcmp(one, other, sizeof(struct ph_place));
}

static int compare_by_message(const void *one, const void *other)
{
    const struct ph_place *a = one;
    const struct ph_place *b = other;
    const int order = memcmp(&a->message, &b->message, sizeof a->message);
    return order != 0 ? order : compare_by_mailbox(one, other);
}

void ph_places_sort(struct ph_places *places, bool is_by_mailbox)
{
    if (places->list.count < 2) {
        return;
    }
    struct ph_place *items = places->list.items;
    size_t kept = 1;
    qsort(items, places->list.count, sizeof *items, is_by_mailbox ? compare_by_mailbox : compare_by_message);
    for (size_t i = 1; i < places->list.count; i++) {
        if (compare_by_mailbox(&items[i], &items[kept - 1]) != 0) {
            items[kept++] = items[i];
        }
    }
    places->list.count = kept;
}

static int check(bool is_valid, const char *what, struct ph_error *err)
{
    return is_valid ? PH_OK : ph_fail(err, PH_ECORRUPT, "the source sent an invalid %s", what);
}

static bool is_within(const struct ph_value *value, uint64_t max)
{
    return (uint64_t)value->i64 <= max;
}

/* The limit of the MODSEQ leaves room to count on. */
static int check_counters(const struct ph_value *uid_next, const struct ph_value *modseq,
                          struct ph_error *err)
{
    return check(uid_next->i64 > 0 && is_within(uid_next, INT64_MAX / 2) && modseq->i64 > 0 &&
                     is_within(modseq, INT64_MAX / 2),
                 "UID or MODSEQ counter", err);
}

int ph_listed_decode(struct ph_bytes list, struct ph_flat_rows *out_messages, struct ph_error *err)
{
    PH_TRY(ph_flat_rows_index(out_messages, list, PH_LISTED_TYPES, 1, err));
    for (size_t i = 0; i < out_messages->list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(out_messages, i);
        PH_TRY(check(row.at[PH_LISTED_ID].type != PH_VALUE_NULL &&
                         is_within(&row.at[PH_LISTED_UID], UINT32_MAX) &&
                         is_within(&row.at[PH_LISTED_MODSEQ], PH_VIEW_MODSEQ_MAX) &&
                         ((uint64_t)row.at[PH_LISTED_FLAGS].i64 & ~(uint64_t)PH_VIEW_FLAGS) == 0,
                     "list of messages", err));
    }
    return PH_OK;
}

int ph_snapshot_decode(struct ph_bytes bytes, struct ph_flat_row *out_snapshot, struct ph_error *err)
{
    PH_TRY(ph_flat_row_decode(bytes, PH_SNAPSHOT_TYPES, out_snapshot, err));
    if (out_snapshot->at[PH_SNAP_MESSAGES].type == PH_VALUE_NULL) {
        return check(out_snapshot->at[PH_SNAP_DIGEST].bytes.len == PH_DIGEST_BYTES, "digest", err);
    }
    return check_counters(&out_snapshot->at[PH_SNAP_UID_NEXT], &out_snapshot->at[PH_SNAP_MODSEQ], err);
}

int ph_content_decode(struct ph_bytes bytes, struct ph_flat_row *out_content, struct ph_error *err)
{
    PH_TRY(ph_flat_row_decode(bytes, PH_CONTENT_TYPES, out_content, err));
    const struct ph_value *at = out_content->at;
    return check(at[PH_CONTENT_SIZE].i64 >= 0 &&
                     is_within(&at[PH_CONTENT_HEADER_SIZE], (uint64_t)at[PH_CONTENT_SIZE].i64) &&
                     (at[PH_CONTENT_DIGEST].type == PH_VALUE_NULL ||
                      at[PH_CONTENT_DIGEST].bytes.len == PH_DIGEST_BYTES),
                 "description of a message", err);
}

int ph_formats_check(int64_t source, int64_t copy, struct ph_error *err)
{
    return source == copy
               ? PH_OK
               : ph_fail(
                     err, PH_EINVALID,
                     "the source has format %lld and the copy has format %lld, so nothing is copied: install "
                     "the same version on the machine of the %s, and " PH_DB_UPGRADE_ADVICE " there",
                     (long long)source, (long long)copy, source < copy ? "source" : "copy");
}

/* The format comes first, because it decides the types of the other fields. */
static int decode_header(struct ph_bytes bytes, struct ph_flat_row *out_header, struct ph_error *err)
{
    const struct ph_value *at = out_header->at;
    PH_TRY(ph_flat_row_decode(bytes, "i", out_header, err));
    PH_TRY(ph_formats_check(at[PH_CHANGES_FORMAT].i64, PH_DB_FORMAT, err));
    PH_TRY(ph_flat_row_decode(bytes, PH_CHANGES_TYPES, out_header, err));
    return check(at[PH_CHANGES_POSITION].bytes.len <= POSITION_BYTES_MAX &&
                     at[PH_CHANGES_RESTORED].bytes.len <= MARKER_BYTES_MAX,
                 "position", err);
}

int ph_source_changes_decode(struct ph_bytes bytes, struct ph_source_changes *out_changes,
                             struct ph_error *err)
{
    struct ph_source_changes *c = out_changes;
    const struct ph_value *at = c->header.at;
    *c = (struct ph_source_changes){0};
    PH_TRY(ph_flat_row_decode(ph_flat_row_take(&bytes), PH_DESCRIPTION_TYPES, &c->description, err));
    PH_TRY(decode_header(ph_flat_row_take(&bytes), &c->header, err));
    PH_TRY(check(c->description.at[PH_IS_IDENTITY].bytes.len == PH_DIGEST_BYTES &&
                     is_within(&c->description.at[PH_IS_UID_VALIDITY], UINT32_MAX),
                 "description", err));
    PH_TRY(ph_flat_rows_index(&c->tables, at[PH_CHANGES_TABLES].bytes, PH_CHANGED_TABLE_TYPES, 1, err));
    PH_TRY(check(c->tables.list.count <= PH_CHANGED_TABLES_MAX, "list of tables", err));
    PH_TRY(ph_flat_rows_index(&c->mailboxes, at[PH_CHANGES_MAILBOXES].bytes, PH_DELTA_TYPES, 1, err));
    for (size_t i = 0; i < c->mailboxes.list.count; i++) {
        const struct ph_flat_row delta = ph_flat_rows_at(&c->mailboxes, i);
        if (delta.at[PH_DELTA_MESSAGES].type != PH_VALUE_NULL) {
            PH_TRY(check_counters(&delta.at[PH_DELTA_UID_NEXT], &delta.at[PH_DELTA_MODSEQ], err));
        }
    }
    return PH_OK;
}

void ph_source_changes_fini(struct ph_source_changes *changes)
{
    ph_flat_rows_fini(&changes->tables);
    ph_flat_rows_fini(&changes->mailboxes);
}
