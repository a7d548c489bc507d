/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/pop3_metadata.h"

#include "db/ahead.h"
#include "db/statement_ids.h"
#include "store/message/row.h"

void ph_store_pop3_metadata_add(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                const struct ph_uuid *message_id, uint64_t size)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_POP3_METADATA_INSERT, ph_uuid_value(mailbox_id),
                ph_uuid_value(message_id), ph_i64((int64_t)size));
}

void ph_store_pop3_metadata_add_again(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                      const struct ph_uuid *message_id, uint64_t size)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_POP3_METADATA_INSERT_KEPT, ph_uuid_value(mailbox_id),
                ph_uuid_value(message_id), ph_i64((int64_t)size));
}

static void add_uidl(struct ph_plan *plan, ph_stmt_id stmt, const struct ph_uuid *mailbox_id,
                     const struct ph_uuid *message_id, uint64_t size, struct ph_bytes uidl)
{
    struct ph_uuid id;
    bool is_id = ph_uuid_parse(uidl, &id) == PH_OK;
    ph_plan_add(plan, PH_STAGE_PROJECTION, stmt, ph_uuid_value(mailbox_id), ph_uuid_value(message_id),
                ph_i64((int64_t)size), ph_text(uidl), is_id ? ph_uuid_value(&id) : ph_null());
}

void ph_store_pop3_metadata_add_at(struct ph_plan *plan, const struct ph_message_row *row,
                                   struct ph_bytes uidl)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_POP3_METADATA_INSERT_AT, ph_uuid_value(&row->mailbox_id),
                ph_uuid_value(&row->message_id), ph_i64((int64_t)row->full_content_octets),
                ph_i64((int64_t)row->written_us), uidl.len > 0 ? ph_text(uidl) : ph_null());
}

void ph_store_pop3_metadata_add_uidl(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                     const struct ph_uuid *message_id, uint64_t size, struct ph_bytes uidl)
{
    add_uidl(plan, PH_STMT_POP3_METADATA_INSERT_UIDL, mailbox_id, message_id, size, uidl);
}

void ph_store_pop3_metadata_add_checked_uidl(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                             const struct ph_uuid *message_id, uint64_t size,
                                             struct ph_bytes uidl)
{
    add_uidl(plan, PH_STMT_POP3_METADATA_INSERT_CHECKED, mailbox_id, message_id, size, uidl);
}

void ph_store_pop3_metadata_uidl_read_ahead(struct ph_db *db, const struct ph_uuid *mailbox_id,
                                            const struct ph_uuid *message_id)
{
    const struct ph_value params[] = {ph_uuid_value(mailbox_id), ph_uuid_value(message_id)};
    ph_db_ahead_add(db, (struct ph_db_read){PH_STMT_POP3_METADATA_UIDL_GET, 2, params});
}

int ph_store_pop3_metadata_uidl(struct ph_db *db, const struct ph_uuid *mailbox_id,
                                const struct ph_uuid *message_id, struct ph_arena *arena,
                                struct ph_bytes *out_uidl, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_POP3_METADATA_UIDL_GET, ph_uuid_value(mailbox_id),
                             ph_uuid_value(message_id));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        struct ph_bytes uidl;
        *out_uidl = ph_row_bytes(rows, 0, &uidl) ? ph_arena_bytes(arena, uidl) : (struct ph_bytes){NULL, 0};
        result = PH_OK;
    } else if (result == 0) {
        result = ph_fail(err, PH_ENOTFOUND, "pop3metadata: no such message in this mailbox");
    }
    ph_rows_end(&rows);
    return result;
}

void ph_store_pop3_metadata_remove(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                   const struct ph_uuid *message_id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_POP3_METADATA_DELETE, ph_uuid_value(mailbox_id),
                ph_uuid_value(message_id));
}

void ph_store_pop3_metadata_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox_id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_POP3_METADATA_DELETE_MAILBOX,
                ph_uuid_value(mailbox_id));
}

struct ph_db_read ph_store_pop3_size_read(bool is_late, const struct ph_uuid *mailbox_id,
                                          const struct ph_uuid *message_id, struct ph_value params[2])
{
    params[0] = ph_uuid_value(mailbox_id);
    params[1] = ph_uuid_value(message_id);
    return (struct ph_db_read){is_late ? PH_STMT_POP3_LATE_GET : PH_STMT_POP3_METADATA_GET, 2, params};
}

int ph_store_pop3_size_take(struct ph_rows *rows, uint64_t *out_size, struct ph_error *err)
{
    int64_t size = 0;
    int result = ph_rows_next(rows, err);
    if (result == 1) {
        (void)ph_row_i64(rows, 0, &size);
        *out_size = size < 0 ? 0 : (uint64_t)size;
    }
    return result;
}

int ph_store_pop3_remove_as_seen(struct ph_db *db, bool is_late, const struct ph_uuid *mailbox_id,
                                 const struct ph_uuid *message_id, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, is_late ? PH_STMT_POP3_LATE_GET : PH_STMT_POP3_METADATA_GET,
                             ph_uuid_value(mailbox_id), ph_uuid_value(message_id));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        int64_t written_us;
        if (ph_row_i64(rows, 1, &written_us)) {
            ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION,
                        is_late ? PH_STMT_POP3_LATE_DELETE_SEEN : PH_STMT_POP3_METADATA_DELETE_SEEN,
                        ph_uuid_value(mailbox_id), ph_uuid_value(message_id), ph_i64(written_us));
        } else if (!is_late) {
            /* A row without a size has no time. */
            ph_store_pop3_metadata_remove(plan, mailbox_id, message_id);
        }
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

/* ---- Lists ---- */

int ph_store_pop3_metadata_list(struct ph_db *db, const struct ph_uuid *mailbox_id, size_t max,
                                struct ph_pop3_entry **out_entries, size_t *out_count, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_entries = NULL;
    *out_count = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_POP3_METADATA_LIST, ph_uuid_value(mailbox_id));
    if (result != PH_OK) {
        return result;
    }
    struct ph_pop3_listing listing;
    ph_pop3_listing_init(&listing, max, false);
    result = ph_pop3_listing_take(&listing, rows, err);
    ph_rows_end(&rows);
    if (result == PH_OK) {
        ph_pop3_listing_give(&listing, out_entries, out_count, NULL);
    } else {
        ph_pop3_listing_fini(&listing);
    }
    return result;
}
