/* SPDX-License-Identifier: Apache-2.0 */
#include "base/window.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static const struct ph_window BEGINNING = {.min = 4, .max = 20, .harmless_us = 100, .size = 16};

static void it_grows_to_its_bound_where_the_service_is_far(void **state)
{
    (void)state;
    struct ph_window window = BEGINNING;
    for (uint64_t i = 0; i < 10; i++) {
        ph_window_answered(&window, i * 2000, i * 2000 + 1000 + i * 100, false);
    }
    assert_int_equal(window.size, 20);
}

static void it_is_halved_once_by_those_that_were_slow_together(void **state)
{
    (void)state;
    struct ph_window window = BEGINNING;
    ph_window_answered(&window, 0, 10, false);
    ph_window_answered(&window, 10, 110, false);
    assert_int_equal(window.size, 18);
    ph_window_answered(&window, 200, 400, false);
    ph_window_answered(&window, 210, 410, false);
    assert_int_equal(window.size, 9);
    ph_window_answered(&window, 400, 600, false);
    ph_window_answered(&window, 600, 800, true);
    assert_int_equal(window.size, 4);
}

static void one_quick_answer_does_not_keep_it_small(void **state)
{
    (void)state;
    struct ph_window window = BEGINNING;
    ph_window_answered(&window, 0, 5, false);
    for (uint64_t i = 1; i < 30; i++) {
        ph_window_answered(&window, i * 1000, i * 1000 + 1000, false);
    }
    assert_int_equal(window.size, 20);
}

static void a_quick_failure_is_no_measure(void **state)
{
    (void)state;
    struct ph_window window = BEGINNING;
    ph_window_answered(&window, 0, 1, true);
    assert_int_equal(window.size, 8);
    ph_window_answered(&window, 1, 1000, false);
    assert_int_equal(window.size, 9);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_grows_to_its_bound_where_the_service_is_far),
        cmocka_unit_test(it_is_halved_once_by_those_that_were_slow_together),
        cmocka_unit_test(one_quick_answer_does_not_keep_it_small),
        cmocka_unit_test(a_quick_failure_is_no_measure),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
