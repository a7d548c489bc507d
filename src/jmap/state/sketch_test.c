/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/state/sketch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

enum { MESSAGES = 300 };

/* The same at every run. */
static uint64_t next(uint64_t *state)
{
    *state = *state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return *state ^ *state >> 29;
}

static struct ph_jmap_seen any_message(uint64_t *state)
{
    struct ph_jmap_seen message;
    const uint64_t id[] = {next(state), next(state)};
    memcpy(message.id.b, id, sizeof id);
    message.what = next(state);
    return message;
}

/* How often of a thousand times it is told how CHANGED messages of many differ. */
static unsigned times_found(unsigned changed, uint64_t *state)
{
    static struct ph_jmap_seen before[MESSAGES];
    static struct ph_jmap_seen after[MESSAGES];
    struct ph_jmap_sketch left;
    struct ph_jmap_sketch right;
    struct ph_jmap_seen found[PH_JMAP_SKETCH_MAX];
    unsigned times = 0;
    for (unsigned i = 0; i < MESSAGES; i++) {
        before[i] = any_message(state);
    }
    memcpy(after, before, sizeof after);
    ph_jmap_sketch_make(before, MESSAGES, &left);
    for (unsigned round = 0; round < 1000; round++) {
        size_t count;
        for (unsigned i = 0; i < changed; i++) {
            after[i].what = next(state);
        }
        ph_jmap_sketch_make(after, MESSAGES, &right);
        if (!ph_jmap_sketch_compare(&left, &right, found, &count)) {
            continue;
        }
        times++;
        assert_int_equal(count, 2 * changed);
        for (unsigned i = 0; i < changed; i++) {
            unsigned seen = 0;
            for (size_t at = 0; at < count; at++) {
                seen += ph_jmap_sketch_has_same(&found[at], &before[i]) ||
                        ph_jmap_sketch_has_same(&found[at], &after[i]);
            }
            assert_int_equal(seen, 2);
        }
    }
    return times;
}

static void test_few_changes_of_many_messages_are_found(void **state)
{
    (void)state;
    uint64_t random = 1;
    assert_int_equal(times_found(0, &random), 1000);
    assert_true(times_found(1, &random) >= 998);
    assert_true(times_found(5, &random) >= 990);
    assert_true(times_found(15, &random) >= 970);
    assert_int_equal(times_found(200, &random), 0);
}

static void test_whatever_a_client_says_comes_to_an_end(void **state)
{
    (void)state;
    uint64_t random = 2;
    struct ph_jmap_sketch left = {0};
    struct ph_jmap_sketch right;
    struct ph_jmap_seen found[PH_JMAP_SKETCH_MAX];
    size_t count;
    for (unsigned round = 0; round < 1000; round++) {
        for (size_t i = 0; i < sizeof right; i++) {
            ((uint8_t *)&right)[i] = (uint8_t)next(&random);
        }
        assert_false(ph_jmap_sketch_compare(&left, &right, found, &count));
        assert_true(count <= PH_JMAP_SKETCH_MAX);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_few_changes_of_many_messages_are_found),
        cmocka_unit_test(test_whatever_a_client_says_comes_to_an_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
