/* SPDX-License-Identifier: Apache-2.0 */
#include "store/account/submission.h"

#include "base/local.h"
#include "db/statement_ids.h"
#include "db/trusted_date.h"

static const uint64_t KEPT_US = UINT64_C(86400000000) * PH_SUBMISSION_KEPT_DAYS;

/* The log's topic is a TimeUUID that no submission has. */
static struct ph_value topic_of(const struct ph_uuid *submission)
{
    const struct ph_uuid topic = submission == NULL ? ph_uuid_first_of_us(0) : *submission;
    return ph_uuid_value(&topic);
}

void ph_store_submission_add(struct ph_db *db, struct ph_plan *plan, struct ph_id user,
                             const struct ph_submission_event *event)
{
    const struct ph_uuid *const topics[] = {&event->submission, NULL};
    for (size_t i = 0; i < sizeof topics / sizeof topics[0]; i++) {
        ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_SUBMISSION_PUT, ph_text(user.text), topic_of(topics[i]),
                    ph_uuid_value(&event->id), ph_uuid_value(&event->submission), ph_text(event->data));
    }
    const uint64_t now_us = ph_trusted_us(db, ph_uuid_unix_us(&event->id));
    const struct ph_uuid oldest = ph_uuid_first_of_us(now_us > KEPT_US ? now_us - KEPT_US : 0);
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_SUBMISSION_PRUNE, ph_uuid_value(&oldest));
}

int ph_store_submission_expire(struct ph_db *db, uint64_t now_us, struct ph_error *err)
{
    const struct ph_uuid oldest = ph_uuid_first_of_us(now_us > KEPT_US ? now_us - KEPT_US : 0);
    struct ph_error failure = {0};
    int result = PH_OK;
    while (result == PH_OK) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_plan_require(&plan, PH_ENOTFOUND, PH_STAGE_TRUTH, PH_STMT_SUBMISSION_PRUNE,
                        ph_uuid_value(&oldest));
        result = ph_db_apply(db, &plan, &failure);
    }
    return result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", failure.text);
}

void ph_store_submission_remove_user(struct ph_plan *plan, struct ph_id user)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_SUBMISSION_DELETE_USER, ph_text(user.text));
}

int ph_store_submission_events(struct ph_db *db, struct ph_id user, const struct ph_uuid *submission,
                               const struct ph_uuid *after,
                               bool (*each)(const struct ph_submission_event *event, void *ctx), void *ctx,
                               struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    int result = ph_db_query(db, &rows, err, PH_STMT_SUBMISSION_EVENTS, ph_text(user.text),
                             topic_of(submission), ph_uuid_value(after));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_submission_event event;
        if (ph_row_uuid(rows, 0, &event.id) && ph_row_uuid(rows, 1, &event.submission) &&
            ph_row_bytes(rows, 2, &event.data) && !each(&event, ctx)) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

int ph_store_submission_newest(struct ph_db *db, struct ph_id user, const struct ph_uuid *after,
                               const struct ph_uuid *last, struct ph_uuid out_ids[PH_SUBMISSION_NEWEST_MAX],
                               size_t *out_count, struct ph_error *err)
{
    struct ph_rows *rows = NULL;
    *out_count = 0;
    int result = ph_db_query(db, &rows, err, PH_STMT_SUBMISSION_NEWEST, ph_text(user.text), topic_of(NULL),
                             ph_uuid_value(after), ph_uuid_value(last));
    if (result != PH_OK) {
        return result;
    }
    while (*out_count < PH_SUBMISSION_NEWEST_MAX && (result = ph_rows_next(rows, err)) == 1) {
        *out_count += ph_row_uuid(rows, 0, &out_ids[*out_count]);
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}
