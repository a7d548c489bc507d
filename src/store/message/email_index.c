/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/email_index.h"

#include "db/statement_ids.h"

/* The lowest TimeUUID. No message has it. */
static const struct ph_uuid lowest_id = {.b = {[6] = 0x10, [8] = 0x80}};

struct ph_index_entry ph_index_position(const struct ph_uuid *mailbox, int64_t date_ms)
{
    return (struct ph_index_entry){.mailbox = *mailbox, .date_ms = date_ms, .id = lowest_id};
}

struct ph_db_read ph_store_email_index_page(const struct ph_index_entry *from, bool is_descending,
                                            size_t limit, struct ph_value params[4])
{
    params[0] = ph_uuid_value(&from->mailbox);
    params[1] = ph_i64(from->date_ms);
    params[2] = ph_uuid_value(&from->id);
    params[3] = ph_i64((int64_t)limit);
    return (struct ph_db_read){is_descending ? PH_STMT_EMAIL_INDEX_BEFORE : PH_STMT_EMAIL_INDEX_AFTER, 4,
                               params};
}

struct ph_db_read ph_store_email_index_threads(const struct ph_uuid *mailbox, struct ph_value threads,
                                               struct ph_value params[2])
{
    params[0] = ph_uuid_value(mailbox);
    params[1] = threads;
    return (struct ph_db_read){PH_STMT_EMAIL_INDEX_THREADS, 2, params};
}

int ph_store_email_index_take(struct ph_rows *rows, const struct ph_uuid *mailbox,
                              struct ph_index_entries *entries, struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_index_entry entry = {.mailbox = *mailbox};
        struct ph_bytes thread = {NULL, 0};
        int64_t written_us = 0;
        if (!ph_row_i64(rows, 0, &entry.date_ms) || !ph_row_uuid(rows, 1, &entry.id)) {
            return ph_fail(err, PH_ECORRUPT, "email index: a row has no date or message id");
        }
        entry.is_removed = !ph_row_bytes(rows, 2, &thread) || thread.len != PH_UUID_BYTES;
        if (!entry.is_removed) {
            memcpy(entry.thread.b, thread.ptr, PH_UUID_BYTES);
        }
        entry.written_us = ph_row_i64(rows, 3, &written_us) ? (uint64_t)written_us : 0;
        ph_array_push(&entries->list, entry);
    }
    return result;
}

struct ph_db_read ph_store_email_index_state(const struct ph_uuid *mailbox, struct ph_value params[1])
{
    params[0] = ph_uuid_value(mailbox);
    return (struct ph_db_read){PH_STMT_EMAIL_INDEX_STATE_GET, 1, params};
}

int ph_store_email_index_take_state(struct ph_rows *rows, enum ph_index_state *out_state,
                                    struct ph_error *err)
{
    bool is_complete = false;
    int result = ph_rows_next(rows, err);
    *out_state = PH_INDEX_NO_STATE;
    if (result == 1) {
        *out_state =
            ph_row_bool(rows, 0, &is_complete) && is_complete ? PH_INDEX_COMPLETE : PH_INDEX_INCOMPLETE;
    }
    return result < 0 ? result : PH_OK;
}

void ph_store_email_index_begin(struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_EMAIL_INDEX_BEGIN, ph_uuid_value(mailbox));
}

void ph_store_email_index_set_complete(struct ph_plan *plan, const struct ph_uuid *mailbox, bool is_complete)
{
    ph_plan_add(plan, PH_STAGE_END, PH_STMT_EMAIL_INDEX_STATE_SET, ph_uuid_value(mailbox),
                ph_bool(is_complete));
}

static void add_write(struct ph_plan *plan, enum ph_plan_stage stage, ph_stmt_id stmt,
                      const struct ph_index_entry *entry)
{
    const struct ph_value values[] = {
        ph_uuid_value(&entry->mailbox),
        ph_i64(entry->date_ms),
        ph_uuid_value(&entry->id),
        ph_blob(ph_bytes_of(entry->thread.b, PH_UUID_BYTES)),
        ph_i64((int64_t)entry->written_us + 1),
    };
    (void)ph_plan_add_values(plan, stage, stmt, 0, values, stmt == PH_STMT_EMAIL_INDEX_REMOVE_SEEN ? 5 : 4);
}

void ph_store_email_index_put(struct ph_plan *plan, const struct ph_index_entry *entry)
{
    add_write(plan, PH_STAGE_PROJECTION, PH_STMT_EMAIL_INDEX_PUT, entry);
}

void ph_store_email_index_set_thread(struct ph_plan *plan, const struct ph_index_entry *entry)
{
    struct ph_index_entry stored = *entry;
    stored.thread = (struct ph_uuid){{0}};
    ph_store_email_index_put(plan, entry);
    add_write(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_EMAIL_INDEX_REMOVE_FROM_THREAD, &stored);
}

void ph_store_email_index_remove(struct ph_plan *plan, const struct ph_index_entry *entry)
{
    add_write(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_EMAIL_INDEX_REMOVE, entry);
}

void ph_store_email_index_remove_seen(struct ph_plan *plan, const struct ph_index_entry *entry)
{
    add_write(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_EMAIL_INDEX_REMOVE_SEEN, entry);
}

void ph_store_email_index_purge(struct ph_plan *plan, const struct ph_index_entry *first,
                                const struct ph_index_entry *last, uint64_t until_us)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_EMAIL_INDEX_PURGE, ph_uuid_value(&first->mailbox),
                ph_uuid_value(&lowest_id), ph_i64(first->date_ms), ph_uuid_value(&first->id),
                ph_i64(last->date_ms), ph_uuid_value(&last->id), ph_i64((int64_t)until_us));
}

void ph_store_email_index_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_EMAIL_INDEX_REMOVE_MAILBOX, ph_uuid_value(mailbox));
}
