/* SPDX-License-Identifier: Apache-2.0 */
#include "base/array.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

static void random_edits_match_a_fixed_array(void **state)
{
    (void)state;
    enum { MAX = 300, STEPS = 20000 };
    unsigned short seed[3] = {1, 2, 3};
    PH_ARRAY(long) array = {0};
    long model[MAX];
    size_t count = 0;
    for (long step = 0; step < STEPS; step++) {
        const long action = nrand48(seed) % 100;
        const size_t at = (size_t)nrand48(seed) % (count + 1);
        if (action < 40 && count < MAX) {
            ph_array_push(&array, step);
            model[count++] = step;
        } else if (action < 80 && count < MAX) {
            ph_array_insert(&array, at, step);
            for (size_t i = count++; i > at; i--) {
                model[i] = model[i - 1];
            }
            model[at] = step;
        } else if (action < 99) {
            const size_t removed = (size_t)nrand48(seed) % (count - at + 1) % 4;
            ph_array_remove(&array, at, at + removed);
            count -= removed;
            for (size_t i = at; i < count; i++) {
                model[i] = model[i + removed];
            }
        } else if (at % 4 == 0) {
            ph_array_fini(&array);
            count = 0;
        }
        assert_int_equal(array.count, count);
        assert_true(array.capacity >= count);
        assert_true(count == 0 || memcmp(array.items, model, count * sizeof model[0]) == 0);
    }
    ph_array_fini(&array);
}

static void capacity_doubles_and_an_own_item_can_be_pushed(void **state)
{
    (void)state;
    PH_ARRAY(int) array = {0};
    ph_array_push(&array, 7);
    unsigned growths = 0;
    while (array.count < 4096) {
        const size_t before = array.capacity;
        ph_array_push(&array, array.items[0]);
        growths += array.capacity != before ? 1 : 0;
    }
    assert_int_equal(growths, 10);
    assert_int_equal(array.items[4095], 7);
    ph_array_reserve(&array, 10);
    assert_int_equal(array.capacity, 4096);
    ph_array_reserve(&array, 10000);
    assert_int_equal(array.capacity, 10000);
    ph_array_fini(&array);
    assert_null(array.items);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_edits_match_a_fixed_array),
        cmocka_unit_test(capacity_doubles_and_an_own_item_can_be_pushed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
