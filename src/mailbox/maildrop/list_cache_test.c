/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "mailbox/maildrop/list_cache.h"

enum { ENTRIES = 10, BYTES_MAX = 100 * 1000 };

static struct ph_uuid mailbox_of(unsigned number)
{
    struct ph_uuid id = {{0}};
    memcpy(id.b, &number, sizeof number);
    return id;
}

static void put(struct ph_list_cache *cache, unsigned mailbox, uint64_t version, size_t count)
{
    struct ph_uuid id = mailbox_of(mailbox);
    struct ph_pop3_entry *entries = calloc(count + 1, sizeof *entries);
    for (size_t i = 0; i < count; i++) {
        entries[i] = (struct ph_pop3_entry){mailbox_of((unsigned)i), mailbox + i};
    }
    ph_list_cache_put(cache, &id, version, entries, count);
    free(entries);
}

/* How many entries it has; -1: it is not known. */
static int find(struct ph_list_cache *cache, unsigned mailbox, uint64_t version)
{
    struct ph_uuid id = mailbox_of(mailbox);
    struct ph_pop3_entry *entries = NULL;
    size_t count = 0;
    if (!ph_list_cache_find(cache, &id, version, &entries, &count)) {
        return -1;
    }
    assert_true((entries == NULL) == (count == 0));
    for (size_t i = 0; i < count; i++) {
        struct ph_uuid expected = mailbox_of((unsigned)i);
        assert_true(ph_uuid_eq(&entries[i].message_id, &expected));
        assert_int_equal(entries[i].size, mailbox + i);
    }
    free(entries);
    return (int)count;
}

static void test_only_what_is_still_true(void **state)
{
    (void)state;
    struct ph_list_cache *cache = ph_list_cache_new(BYTES_MAX);
    assert_int_equal(find(cache, 1, 7), -1);
    put(cache, 1, 7, ENTRIES);
    put(cache, 2, 7, 0);
    assert_int_equal(find(cache, 1, 7), ENTRIES);
    assert_int_equal(find(cache, 1, 7), ENTRIES);
    assert_int_equal(find(cache, 2, 7), 0);
    assert_int_equal(find(cache, 1, 8), -1);
    put(cache, 1, 8, ENTRIES - 1);
    assert_int_equal(find(cache, 1, 8), ENTRIES - 1);
    ph_list_cache_free(&cache);
    assert_null(cache);
}

static void test_memory_has_an_end(void **state)
{
    (void)state;
    enum { MANY = 5000 };
    struct ph_list_cache *cache = ph_list_cache_new(BYTES_MAX);
    unsigned kept = 0;
    for (unsigned i = 0; i < MANY; i++) {
        put(cache, i, 1, ENTRIES);
        assert_int_equal(find(cache, i, 1), ENTRIES); /* the latest is there */
    }
    for (unsigned i = 0; i < MANY; i++) {
        kept += find(cache, i, 1) == ENTRIES;
    }
    assert_in_range(kept, BYTES_MAX / (ENTRIES * sizeof(struct ph_pop3_entry)) / 2,
                    BYTES_MAX / (ENTRIES * sizeof(struct ph_pop3_entry)));
    /* One that would take much of it is not kept, and takes nobody's place. */
    put(cache, MANY, 1, BYTES_MAX / sizeof(struct ph_pop3_entry) / 2);
    assert_int_equal(find(cache, MANY, 1), -1);
    ph_list_cache_free(&cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_what_is_still_true),
        cmocka_unit_test(test_memory_has_an_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
