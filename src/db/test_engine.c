/* SPDX-License-Identifier: Apache-2.0 */
#include "db/test_engine.h"

#include "db/db-private.h"

static const struct ph_db_engine *original;
static struct ph_db_engine changed;
static struct ph_test_engine_changes current;
static unsigned write_count;

static size_t list_datacenters(struct ph_db *db, uint32_t *out_ids, size_t max)
{
    (void)db;
    size_t count = 0;
    for (; count < current.datacenters && count < max; count++) {
        out_ids[count] = (uint32_t)count + 1;
    }
    return count;
}

static int query(struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned param_count,
                 struct ph_rows **out_rows, struct ph_error *err)
{
    return current.read_failure == PH_OK ? original->query(db, stmt, params, param_count, out_rows, err)
                                         : ph_fail(err, current.read_failure, "the test fails every read");
}

static void submit(struct ph_db *db, struct ph_plan *plan)
{
    if (current.failing_write == 0 || ++write_count < current.failing_write) {
        original->submit(db, plan);
    } else {
        ph_plan_finish(plan, ph_fail(&plan->error, PH_EUNAVAILABLE, "the test fails this write"));
    }
}

void ph_test_engine_change(struct ph_db *db, struct ph_test_engine_changes changes)
{
    current = changes;
    write_count = 0;
    if (db->engine != &changed) {
        original = db->engine;
        changed = *original;
        changed.submit = submit;
        changed.query = query;
        db->engine = &changed;
    }
    changed.datacenters = changes.datacenters > 0 ? list_datacenters : original->datacenters;
}
