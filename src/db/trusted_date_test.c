/* SPDX-License-Identifier: Apache-2.0 */
#include "db/trusted_date.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "db/statement_ids.h"
#include "db/test_store.h"

#define HOUR INT64_C(3600000)
#define DAY (24 * HOUR)
#define START (20000 * DAY)

struct fixture {
    struct ph_test_store store;
    struct ph_clock_manual manual;
    struct ph_clock clock;
    struct ph_error err;
};

static void jump(struct fixture *f, int64_t ms)
{
    f->manual.real_us += (uint64_t)(ms * 1000);
}

static void run_for(struct fixture *f, int64_t ms)
{
    jump(f, ms);
    f->manual.mono_us += (uint64_t)(ms * 1000);
}

static void start(struct fixture *f)
{
    assert_int_equal(ph_trusted_date_load(f->store.db, &f->clock, &f->err), PH_OK);
    assert_int_equal(ph_trusted_date_start(f->store.db, &f->store.log, &f->err), PH_OK);
}

static void restart_after(struct fixture *f, int64_t ms)
{
    ph_trusted_date_stop(f->store.db);
    ph_test_store_reopen(&f->store);
    jump(f, ms);
    start(f);
}

static void expect(struct fixture *f, enum ph_date_state state, int64_t trusted_ms)
{
    assert_int_equal(ph_trusted_ms(f->store.db, &f->clock), trusted_ms);
    assert_int_equal(ph_trusted_date_status(f->store.db).state, state);
}

static int64_t counted_from(struct fixture *f, int64_t stamp_ms)
{
    const struct ph_trusted_date date = ph_trusted_date(f->store.db, ph_real_ms(&f->clock));
    return ph_trusted_stamp_ms(&date, stamp_ms);
}

static int set_up(void **state)
{
    static struct fixture f;
    ph_test_store_init(&f.store, &ph_test_engines[0]);
    f.manual.real_us = START * 1000;
    f.clock = ph_clock_from_manual(&f.manual);
    start(&f);
    *state = &f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ph_trusted_date_stop(f->store.db);
    ph_test_store_fini(&f->store);
    return 0;
}

static void running_time_and_small_jumps_are_trusted(void **state)
{
    struct fixture *f = *state;
    run_for(f, 100 * DAY);
    expect(f, PH_DATE_TRUSTED, START + 100 * DAY);
    jump(f, 3 * DAY);
    expect(f, PH_DATE_TRUSTED, START + 103 * DAY);
    restart_after(f, -2 * DAY);
    expect(f, PH_DATE_TRUSTED, START + 101 * DAY);
}

static void a_restart_writes_nothing_while_the_record_is_recent(void **state)
{
    struct fixture *f = *state;
    restart_after(f, 5 * HOUR);
    assert_int_equal(ph_test_cost(f->store.db).writes, 0);
    restart_after(f, HOUR);
    assert_int_equal(ph_test_cost(f->store.db).writes, 1);
}

static void a_jump_waits_for_a_week_of_running_time_across_restarts(void **state)
{
    struct fixture *f = *state;
    jump(f, 366 * DAY);
    expect(f, PH_DATE_AHEAD, START);
    for (int day = 1; day < 7; day++) {
        run_for(f, DAY);
        restart_after(f, 10 * DAY);
        expect(f, PH_DATE_AHEAD, START + day * DAY);
    }
    run_for(f, DAY);
    expect(f, PH_DATE_TRUSTED, START + (366 + 60 + 7) * DAY);
}

static void a_second_jump_starts_the_wait_again(void **state)
{
    struct fixture *f = *state;
    restart_after(f, 366 * DAY);
    run_for(f, 6 * DAY);
    restart_after(f, 366 * DAY);
    run_for(f, 6 * DAY);
    expect(f, PH_DATE_AHEAD, START + 12 * DAY);
}

static void the_wait_ends_when_the_date_returns_or_is_confirmed(void **state)
{
    struct fixture *f = *state;
    restart_after(f, 366 * DAY);
    run_for(f, DAY);
    expect(f, PH_DATE_AHEAD, START + DAY);
    jump(f, -366 * DAY);
    expect(f, PH_DATE_TRUSTED, START + DAY);
    jump(f, 366 * DAY);
    assert_int_equal(ph_trusted_date_confirm(f->store.db, &f->err), PH_OK);
    restart_after(f, 0);
    expect(f, PH_DATE_TRUSTED, START + 367 * DAY);
}

static void holidays_wait_for_a_day_and_do_not_add_up(void **state)
{
    struct fixture *f = *state;
    restart_after(f, 30 * DAY);
    run_for(f, 12 * HOUR);
    restart_after(f, 30 * DAY);
    expect(f, PH_DATE_GAP, START + 12 * HOUR);
    run_for(f, 12 * HOUR);
    expect(f, PH_DATE_TRUSTED, START + 61 * DAY);
}

static void dates_of_a_clock_that_was_behind_count_from_its_correction(void **state)
{
    struct fixture *f = *state;
    const int64_t stamp_ms = START - 1000 * DAY + DAY;
    restart_after(f, -1000 * DAY);
    run_for(f, 2 * DAY);
    expect(f, PH_DATE_BEHIND, stamp_ms + DAY);
    restart_after(f, 1000 * DAY);
    run_for(f, DAY);
    restart_after(f, 0);
    expect(f, PH_DATE_TRUSTED, START + 3 * DAY);
    assert_int_equal(counted_from(f, stamp_ms), START + 2 * DAY);
    assert_int_equal(counted_from(f, stamp_ms - 2 * DAY), stamp_ms - 2 * DAY);
    assert_int_equal(counted_from(f, stamp_ms + 2 * DAY), stamp_ms + 2 * DAY);
}

static void a_confirmed_earlier_date_is_not_wrong(void **state)
{
    struct fixture *f = *state;
    const int64_t stamp_ms = START - 1000 * DAY;
    jump(f, -1000 * DAY);
    assert_int_equal(counted_from(f, stamp_ms), START);
    assert_int_equal(ph_trusted_date_confirm(f->store.db, &f->err), PH_OK);
    expect(f, PH_DATE_TRUSTED, stamp_ms);
    assert_int_equal(counted_from(f, stamp_ms), stamp_ms);
}

static void a_damaged_record_starts_a_new_wait(void **state)
{
    struct fixture *f = *state;
    const int64_t earliest_ms = 18262 * DAY;
    struct ph_arena arena;
    struct ph_plan plan;
    restart_after(f, 366 * DAY);
    ph_trusted_date_stop(f->store.db);
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_TASK_PROGRESS_PUT, ph_text_str("trusted date"),
                ph_blob(PH_BYTES("")), ph_text_str("17280 x"), ph_time_ms(START));
    assert_int_equal(ph_db_apply(f->store.db, &plan, &f->err), PH_OK);
    ph_arena_fini(&arena);
    for (int day = 0; day < 7; day++) {
        restart_after(f, 0);
        expect(f, PH_DATE_AHEAD, earliest_ms + day * DAY);
        assert_non_null(strstr(ph_trusted_date_status(f->store.db).text, "damaged"));
        run_for(f, DAY);
    }
    expect(f, PH_DATE_TRUSTED, START + (366 + 7) * DAY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(running_time_and_small_jumps_are_trusted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restart_writes_nothing_while_the_record_is_recent, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_jump_waits_for_a_week_of_running_time_across_restarts, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_second_jump_starts_the_wait_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_wait_ends_when_the_date_returns_or_is_confirmed, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(holidays_wait_for_a_day_and_do_not_add_up, set_up, tear_down),
        cmocka_unit_test_setup_teardown(dates_of_a_clock_that_was_behind_count_from_its_correction, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_confirmed_earlier_date_is_not_wrong, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_damaged_record_starts_a_new_wait, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
