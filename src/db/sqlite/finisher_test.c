/* SPDX-License-Identifier: Apache-2.0 */
#include "db/sqlite/finisher.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "db/test_store.h"

enum { LARGE = PH_SQLITE_LARGE_BATCH, PLANS = 8 * PH_SQLITE_BATCH_MAX };

struct fixture {
    struct ph_test_store store;
    struct ph_arena arena;
    pthread_t writer;
    unsigned count;
    struct {
        int result;
        bool is_on_writer;
    } completed[PLANS];
};

static void note(struct ph_plan *plan, int result, void *ctx)
{
    (void)plan;
    struct fixture *f = ctx;
    f->completed[f->count].result = result;
    f->completed[f->count++].is_on_writer = pthread_equal(pthread_self(), f->writer) != 0;
}

static struct ph_plan *make_plan(struct fixture *f, bool is_empty)
{
    struct ph_plan *plan = ph_arena_alloc(&f->arena, sizeof *plan);
    ph_plan_init(plan, &f->arena);
    if (!is_empty) {
        ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_SUBSCRIPTION_DELETE_USER, ph_text_str("nobody"));
    }
    plan->done = note;
    plan->done_ctx = f;
    return plan;
}

/* Each plan's result is its number, which shows both the order and that the results were copied. */
static void plans_complete_in_order_and_on_the_right_thread(void **state)
{
    static const struct {
        unsigned count;
        unsigned waiting;
        bool has_empty_plan;
        bool is_on_writer;
    } batches[] = {
        {1, LARGE, false, true},
        {PH_SQLITE_BATCH_MAX, LARGE, false, false},
        {LARGE - 1, LARGE, false, true},
        {LARGE, LARGE, false, false},
        {LARGE, LARGE, true, true},
        {LARGE, LARGE - 1, false, true},
        {PH_SQLITE_BATCH_MAX, LARGE, false, false},
        {LARGE, LARGE, false, false},
    };
    enum { BATCHES = sizeof batches / sizeof batches[0] };
    static struct fixture f;
    struct ph_plan *plans[PH_SQLITE_BATCH_MAX];
    int results[PH_SQLITE_BATCH_MAX];
    bool is_on_writer[PLANS] = {false};
    unsigned total = 0;
    (void)state;
    ph_test_store_init(&f.store, &ph_test_engines[0]);
    ph_arena_init(&f.arena, 0);
    f.writer = pthread_self();
    struct ph_sqlite_finisher *finisher = ph_sqlite_finisher_new(f.store.db);
    for (unsigned batch = 0; batch < BATCHES; batch++) {
        for (unsigned i = 0; i < batches[batch].count; i++) {
            plans[i] = make_plan(&f, batches[batch].has_empty_plan && i == 3);
            is_on_writer[total] = batches[batch].is_on_writer;
            results[i] = (int)total++;
        }
        ph_sqlite_finish(finisher, plans, results, batches[batch].count, batches[batch].waiting);
    }
    ph_sqlite_finisher_free(&finisher);
    assert_int_equal(f.count, total);
    for (unsigned i = 0; i < total; i++) {
        assert_int_equal(f.completed[i].result, i);
        assert_int_equal(f.completed[i].is_on_writer, is_on_writer[i]);
    }
    ph_arena_fini(&f.arena);
    ph_test_store_fini(&f.store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(plans_complete_in_order_and_on_the_right_thread)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
