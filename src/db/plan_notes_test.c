/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/local.h"
#include "db/plan_notes.h"

static void count_run(struct ph_plan *plan, struct ph_plan_hook *hook)
{
    (void)hook;
    plan->count++;
}

static void test_notes_are_found_by_kind_and_key(void **state)
{
    (void)state;
    static char values[3000];
    static const char kinds[2] = {0};
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (size_t i = 0; i < sizeof values; i++) {
        assert_null(ph_plan_note_get(&plan, &kinds[0], ph_bytes_of(&i, sizeof i)));
        ph_plan_note_set(&plan, &kinds[0], ph_bytes_of(&i, sizeof i), values);
        ph_plan_note_set(&plan, &kinds[0], ph_bytes_of(&i, sizeof i), &values[i]);
    }
    for (size_t i = 0; i < sizeof values; i++) {
        assert_ptr_equal(ph_plan_note_get(&plan, &kinds[0], ph_bytes_of(&i, sizeof i)), &values[i]);
        assert_null(ph_plan_note_get(&plan, &kinds[1], ph_bytes_of(&i, sizeof i)));
    }
    assert_false(ph_plan_has_hooks(&plan));
}

static void test_other_hooks_run_whenever_the_first_note_is_added(void **state)
{
    for (unsigned before = 0; before < 2; before++) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan_hook hooks[2] = {{.run = count_run}, {.run = count_run}};
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        for (unsigned i = 0; i < 2; i++) {
            if (i == before) {
                ph_plan_note_set(&plan, state, PH_BYTES(""), &plan);
            }
            ph_plan_hook_add(&plan, &hooks[i]);
        }
        ph_plan_run_hooks(&plan);
        assert_int_equal(plan.count, 2);
        assert_true(ph_plan_has_hooks(&plan));
        assert_ptr_equal(ph_plan_note_get(&plan, state, PH_BYTES("")), &plan);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_notes_are_found_by_kind_and_key),
        cmocka_unit_test(test_other_hooks_run_whenever_the_first_note_is_added),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
