/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/arrivals.h"

#include "base/local.h"
#include "db/statement_ids.h"

/* It follows the message's primary row. A row whose message was never stored would make that count as deleted. */
void ph_store_arrival_put(struct ph_plan *plan, struct ph_id account, const struct ph_arrival *arrival)
{
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_ARRIVAL_PUT, ph_text(account.text),
                ph_uuid_value(&arrival->message_id), ph_uuid_value(&arrival->origin),
                ph_blob(ph_bytes_of(arrival->digest.b, sizeof arrival->digest.b)));
}

static int take_rows(struct ph_rows *rows, int (*each)(const struct ph_arrival *arrival, void *ctx),
                     void *ctx, struct ph_error *err)
{
    int result = PH_OK;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_arrival arrival = {0};
        struct ph_bytes digest = {0};
        if (ph_row_bytes(rows, 2, &digest) && digest.len == sizeof arrival.digest.b) {
            memcpy(arrival.digest.b, digest.ptr, digest.len);
        }
        if (ph_row_uuid(rows, 0, &arrival.message_id) && ph_row_uuid(rows, 1, &arrival.origin)) {
            PH_TRY(each(&arrival, ctx));
        }
    }
    return result;
}

int ph_store_arrivals_list(struct ph_db *db, struct ph_id account,
                           int (*each)(const struct ph_arrival *arrival, void *ctx), void *ctx,
                           struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    PH_TRY(ph_db_query(db, &rows, err, PH_STMT_ARRIVAL_LIST, ph_text(account.text)));
    return take_rows(rows, each, ctx, err);
}

int ph_store_arrival_get(struct ph_db *db, struct ph_id account, const struct ph_uuid *id,
                         int (*each)(const struct ph_arrival *arrival, void *ctx), void *ctx,
                         struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    PH_TRY(ph_db_query(db, &rows, err, PH_STMT_ARRIVAL_GET, ph_text(account.text), ph_uuid_value(id)));
    return take_rows(rows, each, ctx, err);
}

void ph_store_arrivals_remove(struct ph_plan *plan, struct ph_id account)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ARRIVAL_DELETE_USER, ph_text(account.text));
}
