/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/user/james_vacation.h"

#include "db/statement_ids.h"

enum { COLUMN_ENABLED, COLUMN_FROM, COLUMN_TO, COLUMN_SUBJECT, COLUMN_TEXT, COLUMN_HTML, COLUMN_WRITTEN };
enum { COLUMN_USER = COLUMN_SUBJECT, WRITTEN_COLUMNS = 4 };

static void take_period(const struct ph_rows *rows, struct ph_vacation *vacation)
{
    (void)ph_row_bool(rows, COLUMN_ENABLED, &vacation->is_enabled);
    if (ph_row_i64(rows, COLUMN_FROM, &vacation->from_ms) && vacation->from_ms < 0) {
        vacation->from_ms = 0;
    }
    if (ph_row_i64(rows, COLUMN_TO, &vacation->to_ms) && vacation->to_ms <= 0) {
        vacation->to_ms = 1; /* 0 would mean no end */
    }
}

/* James allows line breaks in a subject. IS_LINE replaces them with spaces. */
static struct ph_bytes take_text(const struct ph_rows *rows, unsigned column, bool is_line,
                                 struct ph_arena *arena)
{
    struct ph_bytes text;
    if (!ph_row_bytes(rows, column, &text)) {
        return (struct ph_bytes){NULL, 0};
    }
    uint8_t *copy = ph_arena_alloc(arena, text.len + 1);
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        copy[i] = c == '\0' || (is_line && (c == '\r' || c == '\n')) ? ' ' : c;
    }
    return ph_bytes_of(copy, text.len);
}

static void take_newest(const struct ph_rows *rows, unsigned first, unsigned count, int64_t *newest_us)
{
    for (unsigned column = first; column < first + count; column++) {
        int64_t written_us;
        if (ph_row_i64(rows, column, &written_us) && written_us > *newest_us) {
            *newest_us = written_us;
        }
    }
}

int ph_james_vacation_get(struct ph_db *db, struct ph_id user, struct ph_arena *arena,
                          struct ph_vacation *out_vacation, int64_t *out_written_us, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_vacation = (struct ph_vacation){0};
    *out_written_us = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_VACATION_GET, ph_text(user.text));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        take_period(rows, out_vacation);
        out_vacation->subject = take_text(rows, COLUMN_SUBJECT, true, arena);
        out_vacation->text = take_text(rows, COLUMN_TEXT, false, arena);
        out_vacation->html = take_text(rows, COLUMN_HTML, false, arena);
        take_newest(rows, COLUMN_WRITTEN, WRITTEN_COLUMNS, out_written_us);
    }
    ph_rows_end(&rows);
    return result;
}

int ph_james_vacation_list(struct ph_db *db,
                           void (*each)(struct ph_id user, const struct ph_vacation *vacation, void *ctx),
                           void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query_values(db, PH_STMT_VACATION_LIST, NULL, 0, &rows, err);
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_vacation vacation = {0};
        struct ph_id user;
        take_period(rows, &vacation);
        if (vacation.is_enabled && ph_row_bytes(rows, COLUMN_USER, &user.text)) {
            each(user, &vacation, ctx);
        }
    }
    ph_rows_end(&rows);
    return result;
}

static struct ph_value text_or_null(struct ph_bytes text)
{
    return text.ptr == NULL ? ph_null() : ph_text(text);
}

void ph_james_vacation_put(struct ph_plan *plan, struct ph_id user, const struct ph_vacation *vacation)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_VACATION_PUT, ph_text(user.text), ph_bool(vacation->is_enabled),
                text_or_null(vacation->subject), text_or_null(vacation->text), text_or_null(vacation->html),
                ph_bool(vacation->from_ms != 0), ph_time_ms(vacation->from_ms), ph_bool(vacation->to_ms != 0),
                ph_time_ms(vacation->to_ms));
}

void ph_james_vacation_remove(struct ph_plan *plan, struct ph_id user)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_VACATION_DELETE, ph_text(user.text));
}

void ph_james_vacation_clear_replies(struct ph_plan *plan, struct ph_id user)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_VACATION_REPLY_DELETE_ALL, ph_text(user.text));
}

int ph_james_vacation_has_replied(struct ph_db *db, struct ph_id user, struct ph_bytes sender,
                                  bool *out_has_replied, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_VACATION_REPLY_GET, ph_text(user.text), ph_text(sender));
    if (result == PH_OK) {
        result = ph_rows_next(rows, err);
        *out_has_replied = result == 1;
        ph_rows_end(&rows);
    }
    return result < 0 ? result : PH_OK;
}

void ph_james_vacation_record_reply(struct ph_plan *plan, struct ph_id user, struct ph_bytes sender,
                                    int64_t seconds)
{
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_VACATION_REPLY_PUT, ph_text(user.text), ph_text(sender),
                ph_i64(seconds));
}
