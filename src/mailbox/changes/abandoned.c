/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An entry that is not marked as done is the only trace of a writer that was killed in the middle of a plan. The reader that
 * finds one settles its messages before it reads their rows (mailbox/message/unfinished.h).
 */
#include "base/array.h"
#include "mailbox/changes/log-private.h"

enum { PLAN_US = 10 * 1000 * 1000 }; /* time for a running plan to end */

void ph_change_write_settle(struct ph_change_log *log, uint64_t time_us, const struct ph_unfinished *write)
{
    const uint64_t due_us = time_us + PLAN_US;
    const uint64_t now_us = ph_change_log_now_us(log);
    if (now_us < due_us) {
        ph_unfinished_queue(log->mailboxes, write, (unsigned)((due_us - now_us) / 1000));
    } else {
        ph_unfinished_settle(log->mailboxes, write);
    }
}

void ph_change_row_settle(struct ph_change_log *log, const struct ph_change_row *row)
{
    PH_ARRAY(struct ph_news_item) items = {0};
    struct ph_unfinished write = {0};
    struct ph_change change = {0};
    struct ph_bytes rest = row->items;
    for (bool has_more = true; has_more;) {
        has_more = ph_changes_decode_next(&rest, &change);
        const uint64_t expunged_us = change.kind == PH_CHANGE_EXPUNGED ? row->time_us : 0;
        if (!has_more || !ph_uuid_eq(&change.mailbox, &write.mailbox) || expunged_us != write.expunged_us) {
            write.items = items.items;
            write.count = items.count;
            ph_change_write_settle(log, row->time_us, &write);
            items.count = 0;
            write = (struct ph_unfinished){.mailbox = change.mailbox, .expunged_us = expunged_us};
        }
        /* In profile lwt, only an intent (intent.h), which is a repeated flag change, precedes the primary row. */
        if (has_more && (change.kind == PH_CHANGE_ADDED || change.kind == PH_CHANGE_EXPUNGED ||
                         (change.kind == PH_CHANGE_FLAGGED &&
                          (change.is_repeat || !log->mailboxes->caps.has_conditional_copies)))) {
            ph_array_push(&items, (struct ph_news_item){.id = change.message});
        }
    }
    ph_array_fini(&items);
}

/* A window has the rows without their items. */
struct lookup {
    struct ph_change_row row;
    struct ph_arena arena;
};

static bool take_items(const struct ph_change_row *row, void *ctx)
{
    struct lookup *lookup = ctx;
    if (row->writer == lookup->row.writer) {
        lookup->row.items = ph_arena_bytes(&lookup->arena, row->items);
    }
    return true;
}

int ph_change_window_settle(struct ph_change_log *log, const struct ph_uuid *account,
                            const struct ph_change_window *window, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < window->count; i++) {
        struct lookup lookup = {.row = window->rows[i]};
        if (lookup.row.item_count > 0 && !ph_change_row_is_done(log, &lookup.row)) {
            ph_arena_init(&lookup.arena, 0);
            result = ph_store_change_log_range(log->mailboxes->db, account, window->lane, lookup.row.time_us,
                                               lookup.row.time_us, take_items, &lookup, err);
            ph_change_row_settle(log, &lookup.row);
            ph_arena_fini(&lookup.arena);
        }
    }
    return result;
}

static bool settle_row(const struct ph_change_row *row, void *ctx)
{
    if (row->item_count > 0 && !ph_change_row_is_done(ctx, row)) {
        const bool was_everywhere = ph_db_set_everywhere(false);
        ph_change_row_settle(ctx, row);
        (void)ph_db_set_everywhere(was_everywhere);
    }
    return true;
}

int ph_change_log_settle(struct ph_mailboxes *mailboxes, struct ph_id owner, struct ph_error *err)
{
    struct ph_change_log *log = mailboxes->change_log;
    if (!ph_change_log_is_written(mailboxes)) {
        return PH_OK;
    }
    const struct ph_uuid account = ph_change_log_account(owner);
    const uint64_t from_us = ph_change_log_now_us(log) - (PH_CHANGE_LOG_TTL_DAYS * UINT64_C(86400000000));
    uint32_t lanes[PH_CHANGE_LANES_MAX];
    pthread_mutex_lock(&log->lock);
    const size_t count = log->lane_count;
    memcpy(lanes, log->lanes, sizeof lanes);
    pthread_mutex_unlock(&log->lock);
    const bool was_everywhere = ph_db_set_everywhere(ph_db_may_lag(mailboxes->db));
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = ph_store_change_log_range(mailboxes->db, &account, lanes[i], from_us, INT64_MAX, settle_row,
                                           log, err);
    }
    (void)ph_db_set_everywhere(was_everywhere);
    return result;
}
