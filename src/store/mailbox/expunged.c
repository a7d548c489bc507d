/* SPDX-License-Identifier: Apache-2.0 */
/*
 * UIDs are written as IMAP writes them, "3:7,9": short for who deletes all that came, and to be read by people.
 *
 * The column `messages` may end in a trailer, which is shorter than an id. It is IN_ORDER if the ids
 * are in the order of the UIDs, followed by a MODSEQ in a row of messages that lose \Deleted.
 */
#include "store/mailbox/expunged.h"

#include <stdlib.h>

#include "db/statement_ids.h"

/* The column `uids` of a start row. No message has this UID. */
#define START_UIDS "0"

enum { IN_ORDER = 1, MODSEQ_BYTES = 8, TRAILER_MAX = 1 + MODSEQ_BYTES };

int ph_imap_uid_compare(const void *a, const void *b)
{
    uint32_t left = *(const uint32_t *)a;
    uint32_t right = *(const uint32_t *)b;
    return left < right ? -1 : left > right;
}

static struct ph_bytes text_of(struct ph_arena *arena, uint32_t *uids, size_t count)
{
    enum { RANGE_MAX = sizeof "4294967295:4294967295," - 1 };
    char *text = ph_arena_alloc(arena, count * RANGE_MAX + 1);
    size_t len = 0;
    qsort(uids, count, sizeof uids[0], ph_imap_uid_compare);
    for (size_t i = 0; i < count;) {
        uint32_t first = uids[i];
        uint32_t last = first;
        while (i < count && uids[i] - last <= 1) {
            last = uids[i++];
        }
        const char *separator = len == 0 ? "" : ",";
        len +=
            (size_t)(first == last ? snprintf(text + len, RANGE_MAX + 1, "%s%u", separator, first)
                                   : snprintf(text + len, RANGE_MAX + 1, "%s%u:%u", separator, first, last));
    }
    return ph_bytes_of(text, len);
}

/* As the columns have them: one that is a parameter of its own is turned by the engine. */
static struct ph_value ids_value(struct ph_arena *arena, const struct ph_uuid *ids, size_t count)
{
    uint8_t *octets = ph_arena_alloc(arena, count * PH_UUID_BYTES + 1);
    for (size_t i = 0; i < count; i++) {
        ph_uuid_to_sortable(&ids[i], octets + i * PH_UUID_BYTES);
    }
    return ph_blob(ph_bytes_of(octets, count * PH_UUID_BYTES));
}

struct numbered {
    uint32_t uid;
    struct ph_uuid id;
};

/* Returns IDS in the order of their UIDS, and the trailer. */
static struct ph_value ordered_ids_value(struct ph_arena *arena, const uint32_t *uids,
                                         const struct ph_uuid *ids, size_t count, uint64_t hidden_modseq)
{
    _Static_assert(offsetof(struct numbered, uid) == 0, "sorted as UIDs");
    struct numbered *sorted = ph_arena_alloc(arena, (count + 1) * sizeof *sorted);
    uint8_t *bytes = ph_arena_alloc(arena, (count * PH_UUID_BYTES) + TRAILER_MAX);
    size_t len = 0;
    for (size_t i = 0; i < count; i++) {
        sorted[i] = (struct numbered){uids[i], ids[i]};
    }
    qsort(sorted, count, sizeof *sorted, ph_imap_uid_compare);
    for (size_t i = 0; i < count; i++, len += PH_UUID_BYTES) {
        ph_uuid_to_sortable(&sorted[i].id, bytes + len);
    }
    bytes[len++] = IN_ORDER;
    for (unsigned left = MODSEQ_BYTES; hidden_modseq > 0 && left > 0; left--) {
        bytes[len++] = (uint8_t)(hidden_modseq >> (8 * (left - 1)));
    }
    return ph_blob(ph_bytes_of(bytes, len));
}

struct ph_value *ph_store_expunged_add_undeleted(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                                 uint32_t *uids, const struct ph_uuid *ids, size_t count,
                                                 uint64_t hidden_modseq)
{
    /* Before text_of, which sorts UIDS. */
    const struct ph_value messages = ids == NULL
                                         ? ids_value(plan->arena, NULL, 0)
                                         : ordered_ids_value(plan->arena, uids, ids, count, hidden_modseq);
    const struct ph_value values[] = {ph_uuid_value(mailbox_id), ph_null(),
                                      ph_text(text_of(plan->arena, uids, count)), messages};
    return &ph_plan_add_values(plan, PH_STAGE_PROJECTION, PH_STMT_EXPUNGED_INSERT, 0, values, 4)->params[1];
}

struct ph_value *ph_store_expunged_add(struct ph_plan *plan, const struct ph_uuid *mailbox_id, uint32_t *uids,
                                       const struct ph_uuid *ids, size_t count)
{
    return ph_store_expunged_add_undeleted(plan, mailbox_id, uids, ids, count, 0);
}

struct ph_value *ph_store_expunged_add_of(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                          const struct ph_uuid *message_ids, size_t count)
{
    const struct ph_value values[] = {ph_uuid_value(mailbox_id), ph_null(),
                                      ids_value(plan->arena, message_ids, count)};
    return &ph_plan_add_values(plan, PH_STAGE_PROJECTION, PH_STMT_EXPUNGED_INSERT_OF, 0, values, 3)
                ->params[1];
}

void ph_store_expunged_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox_id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_EXPUNGED_DELETE_MAILBOX, ph_uuid_value(mailbox_id));
}

void ph_store_expunged_add_start(struct ph_plan *plan, const struct ph_uuid *mailbox_id, uint64_t modseq)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_EXPUNGED_INSERT, ph_uuid_value(mailbox_id),
                ph_i64((int64_t)modseq), ph_text(PH_BYTES(START_UIDS)), ph_null());
}

static void take_trailer(struct ph_expunged *row)
{
    const size_t len = row->messages.len % PH_UUID_BYTES;
    row->messages.len -= len;
    row->is_in_order = len > 0 && row->messages.ptr[row->messages.len] == IN_ORDER;
    for (size_t i = 1; row->is_in_order && len == TRAILER_MAX && i < len; i++) {
        row->hidden_modseq = (row->hidden_modseq << 8) | row->messages.ptr[row->messages.len + i];
    }
}

int ph_store_expunged_list(struct ph_db *db, const struct ph_uuid *mailbox_id,
                           bool (*each)(const struct ph_expunged *row, void *ctx), void *ctx,
                           struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_EXPUNGED_LIST, ph_uuid_value(mailbox_id));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        int64_t modseq = 0;
        int64_t written_us = 0;
        struct ph_expunged row = {0};
        if (!ph_row_i64(rows, 0, &modseq) || !ph_row_bytes(rows, 1, &row.uids)) {
            result = ph_fail(err, PH_ECORRUPT, "expunged: a row is incomplete");
            break;
        }
        (void)ph_row_i64(rows, 2, &written_us);
        row.has_messages = ph_row_bytes(rows, 3, &row.messages);
        take_trailer(&row);
        row.is_start = ph_bytes_eq(row.uids, PH_BYTES(START_UIDS));
        row.modseq = (uint64_t)modseq;
        row.written_us = (uint64_t)written_us;
        if (!each(&row, ctx)) {
            result = PH_OK;
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}

static bool take_number(struct ph_bytes *text, uint32_t *out_number)
{
    uint64_t number = 0;
    size_t len = 0;
    while (len < text->len && text->ptr[len] >= '0' && text->ptr[len] <= '9' && number <= UINT32_MAX) {
        number = number * 10 + (uint64_t)(text->ptr[len++] - '0');
    }
    *text = ph_bytes_from(*text, len);
    *out_number = (uint32_t)number;
    return number > 0 && number <= UINT32_MAX;
}

bool ph_expunged_next(struct ph_bytes *uids, uint32_t *out_first, uint32_t *out_last)
{
    if (!take_number(uids, out_first)) {
        return false;
    }
    *out_last = *out_first;
    if (uids->len > 0 && uids->ptr[0] == ':') {
        *uids = ph_bytes_from(*uids, 1);
        if (!take_number(uids, out_last) || *out_last < *out_first) {
            return false;
        }
    }
    if (uids->len > 0 && uids->ptr[0] == ',') {
        *uids = ph_bytes_from(*uids, 1);
        return true;
    }
    return uids->len == 0;
}
