/* SPDX-License-Identifier: Apache-2.0 */
#include "task/long_walk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { ROWS = 20, ROWS_PER_SECOND = 20, HOUR_MS = 3600 * 1000 };

static int say_nothing(void *ctx, struct ph_error *err)
{
    (void)ctx;
    (void)err;
    return PH_OK;
}

/* How long ROWS take of which each is PART of all. */
static uint64_t walk_ms(uint64_t within_ms, double part)
{
    struct ph_long_walk walk = {.clock = &ph_clock_system,
                                .rows_per_second = ROWS_PER_SECOND,
                                .within_ms = within_ms,
                                .tell = say_nothing};
    struct ph_error err = {0};
    uint64_t began_ms = ph_mono_ms(&ph_clock_system);
    ph_long_walk_begin(&walk);
    for (unsigned i = 0; i < ROWS; i++) {
        walk.part = part * i;
        assert_int_equal(ph_long_walk_pace(&walk, 1, &err), PH_OK);
    }
    return ph_mono_ms(&ph_clock_system) - began_ms;
}

static void it_keeps_to_its_rate(void **state)
{
    (void)state;
    assert_true(walk_ms(0, 0) >= 950);
}

static void it_is_slow_where_there_is_time(void **state)
{
    (void)state;
    assert_true(walk_ms(HOUR_MS, 1.0 / ROWS) >= 900);
}

static void it_hurries_where_it_would_not_be_through(void **state)
{
    (void)state;
    assert_true(walk_ms(HOUR_MS, 1e-9) < 700);
}

struct troubled {
    struct ph_long_walk walk;
    unsigned runs;
    unsigned runs_with_headway;
};

/* Each look at it takes ten seconds. */
static uint64_t racing_us(void *ctx)
{
    return *(uint64_t *)ctx += 10 * 1000 * 1000;
}

static int run_into_trouble(void *ctx, struct ph_error *err)
{
    struct troubled *troubled = ctx;
    troubled->walk.headway += troubled->runs++ < troubled->runs_with_headway ? 1 : 0;
    return ph_fail(err, PH_EUNAVAILABLE, "trouble");
}

static void it_gives_up_only_without_headway(void **state)
{
    (void)state;
    static const char *const passes[] = {"one", NULL};
    uint64_t now_us = 0;
    const struct ph_clock clock = {racing_us, racing_us, &now_us};
    struct troubled troubled = {.walk = {.clock = &clock,
                                         .tell = say_nothing,
                                         .ctx = &troubled,
                                         .passes = passes,
                                         .is_dry_run = true},
                                .runs_with_headway = 50};
    struct ph_error err = {0};
    assert_int_equal(ph_long_walk_run(&troubled.walk, run_into_trouble, &err), PH_EUNAVAILABLE);
    assert_in_range(troubled.runs, 51, 56);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_keeps_to_its_rate),
        cmocka_unit_test(it_is_slow_where_there_is_time),
        cmocka_unit_test(it_hurries_where_it_would_not_be_through),
        cmocka_unit_test(it_gives_up_only_without_headway),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
