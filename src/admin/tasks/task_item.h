/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A task as it is told to others: the JSON of Apache James's webadmin, so that what reads the one reads the other.
 *
 *     {"taskId":"...", "type":"expire", "status":"inProgress", "submitDate":"2026-01-01T00:00:00.000Z",
 *      "submittedFrom":"mx1", "startedDate":"...", "executedOn":"mx1",
 *      "additionalInformation":{"type":"expire", "arguments":{...}, "timestamp":"...",
 *          "progress":{"done":1200, "of":null, "rate":400, "secondsLeft":null, ...},
 *          "findingCount":0, "findings":[], "result":{...}, "error":{"class":"...", "text":"..."}}}
 *
 * What is not (yet) so is left out, but for `of` and `secondsLeft`, which are null where nobody knows them.
 */
#ifndef PH_ADMIN_TASK_ITEM_H
#define PH_ADMIN_TASK_ITEM_H

#include <jansson.h>

#include "store/task_row.h"

/* "2026-01-01T00:00:00.000Z" */
enum { PH_TASK_TIME_BYTES = 32 };
void ph_task_time(uint64_t unix_ms, char out[PH_TASK_TIME_BYTES]);

/* One of "waiting", "inProgress", "cancelRequested", "canceled", "completed", "failed". */
const char *ph_task_status(const struct ph_task_row *row);

/* INFORMATION: newer than the row's; NULL: the row's. */
json_t *ph_task_item(const struct ph_task_row *row, const char *information);

/* {"class", "text"} */
json_t *ph_task_error(const struct ph_error *err);

#endif
