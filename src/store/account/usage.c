/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/usage.h"

#include "db/statement_ids.h"

int ph_store_usage_of_user(struct ph_db *db, struct ph_id user, struct ph_usage *out_usage,
                           struct ph_error *err)
{
    struct ph_rows *rows;
    *out_usage = (struct ph_usage){0, 0};
    int result = ph_db_query(db, &rows, err, PH_STMT_USAGE_OF_USER, ph_text(user.text));
    if (result == PH_OK) {
        result = ph_store_usage_take(rows, out_usage, err);
        ph_rows_end(&rows);
    }
    return result;
}

struct ph_db_read ph_store_usage_read(const struct ph_uuid *mailbox, const struct ph_uuid *floor,
                                      struct ph_value params[2])
{
    params[0] = ph_uuid_value(mailbox);
    if (floor == NULL) {
        return (struct ph_db_read){PH_STMT_USAGE_OF_MAILBOX, 1, params};
    }
    params[1] = ph_uuid_value(floor);
    return (struct ph_db_read){PH_STMT_USAGE_ABOVE, 2, params};
}

int ph_store_usage_take(struct ph_rows *rows, struct ph_usage *usage, struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) { /* one for each slice */
        int64_t messages = 0;
        int64_t octets = 0;
        (void)ph_row_i64(rows, 0, &messages);
        (void)ph_row_i64(rows, 1, &octets); /* the sum of nothing is null */
        usage->messages += (uint64_t)messages;
        usage->octets += (uint64_t)octets;
    }
    return result;
}
