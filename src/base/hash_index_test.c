/* SPDX-License-Identifier: Apache-2.0 */
#include "base/hash_index.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

enum { MAX = 600 };

static void check_hash(const struct ph_hash_index *index, const uint32_t *model, uint32_t count,
                       uint32_t hash)
{
    bool was_returned[MAX] = {false};
    struct ph_hash_probe probe = ph_hash_index_probe(index, hash);
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        assert_true(*at < count && !was_returned[*at]);
        was_returned[*at] = true;
    }
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(was_returned[i], model[i] == hash);
    }
}

static void probes_match_a_linear_search(void **state)
{
    (void)state;
    unsigned short seed[3] = {7, 8, 9};
    struct ph_hash_index index = {0};
    uint32_t model[MAX] = {0};
    for (unsigned round = 0; round < 6; round++) {
        check_hash(&index, model, 0, 0);
        for (uint32_t count = 0; count < MAX; count++) {
            /* Hashes around 0 repeat, and their runs wrap around the end of the table. */
            model[count] = (uint32_t)nrand48(seed) % 200 - 100;
            ph_hash_index_add(&index, model[count], count);
            assert_true(index.count == count + 1 && index.count * 2 <= index.slot_count);
            check_hash(&index, model, count + 1, model[count]);
            check_hash(&index, model, count + 1, (uint32_t)nrand48(seed) % 300 - 150);
        }
        if (round % 2 == 0) {
            ph_hash_index_clear(&index);
        } else {
            ph_hash_index_fini(&index);
        }
    }
}

static void a_reserved_index_does_not_grow(void **state)
{
    (void)state;
    struct ph_hash_index index = {0};
    ph_hash_index_reserve(&index, 64);
    for (uint32_t i = 0; i < 64; i++) {
        ph_hash_index_add(&index, i, i);
        assert_int_equal(index.slot_count, 128);
    }
    ph_hash_index_fini(&index);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(probes_match_a_linear_search),
        cmocka_unit_test(a_reserved_index_does_not_grow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
