/* SPDX-License-Identifier: Apache-2.0 */
/* The description of a write in the change feed: no crash, and at most one repetition, whose last parameter is a time. */
#include "account/feed_writes.h"
#include "base/local.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    PH_LOCAL_ARENA(arena);
    struct ph_db_read reads[PH_FEED_WRITE_READS_MAX];
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_feed_write_repeat(ph_bytes_of(data, size), &plan);
    const struct ph_value *time =
        plan.first == NULL ? NULL : &plan.first->params[plan.first->param_count - 1];
    if (ph_feed_write_reads(true, ph_bytes_of(data, size), &arena, reads) > PH_FEED_WRITE_READS_MAX ||
        plan.count > 1 || (time != NULL && (time->type != PH_VALUE_I64 || time->i64 < 0))) {
        abort();
    }
    return 0;
}
