/* SPDX-License-Identifier: Apache-2.0 */
#include "dns/answer_cache.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "dns/test_resolver.h"

static void expect(struct ph_resolver *resolver, const char *name, enum ph_rr_type type,
                   enum ph_dns_status status, uint32_t ttl_seconds)
{
    struct ph_arena arena;
    struct ph_dns_answer answer;
    ph_arena_init(&arena, 0);
    ph_resolver_wait(resolver, name, type, &arena, &answer);
    assert_int_equal(answer.status, status);
    if (status == PH_DNS_FOUND) {
        assert_int_equal(answer.ttl_seconds, ttl_seconds);
        assert_int_equal(answer.record_count, 1);
        assert_memory_equal(answer.records[0].ptr, "\xC0\x00\x02\x01", 4);
    }
    ph_arena_fini(&arena);
}

static void an_answer_is_repeated_until_its_ttl_ends(void **state)
{
    (void)state;
    struct ph_clock_manual time = {0};
    const struct ph_clock clock = ph_clock_from_manual(&time);
    struct ph_resolver *next = ph_test_resolver_new(false);
    struct ph_resolver *cache = ph_answer_cache_new(next, &clock);
    ph_test_resolver_add(next, "a.test", PH_RR_A, "192.0.2.1");
    expect(cache, "a.test", PH_RR_A, PH_DNS_FOUND, PH_TEST_RESOLVER_TTL);
    time.mono_us += (PH_TEST_RESOLVER_TTL - 1) * 1000000ULL;
    expect(cache, "a.test", PH_RR_A, PH_DNS_FOUND, 1);
    assert_int_equal(ph_test_resolver_count(next), 1);
    expect(cache, "a.test", PH_RR_TXT, PH_DNS_NO_DATA, 0);
    expect(cache, "b.test", PH_RR_A, PH_DNS_NO_DOMAIN, 0);
    time.mono_us += 1000000;
    expect(cache, "a.test", PH_RR_A, PH_DNS_FOUND, PH_TEST_RESOLVER_TTL);
    assert_int_equal(ph_test_resolver_count(next), 4);
    ph_resolver_free(&cache);
}

static void a_failure_is_not_kept(void **state)
{
    (void)state;
    struct ph_resolver *next = ph_test_resolver_new(false);
    struct ph_resolver *cache = ph_answer_cache_new(next, &ph_clock_system);
    ph_test_resolver_fail(next, "failed.test", PH_RR_A, PH_DNS_FAILED);
    ph_test_resolver_fail(next, "bogus.test", PH_RR_A, PH_DNS_BOGUS);
    for (int i = 0; i < 2; i++) {
        expect(cache, "failed.test", PH_RR_A, PH_DNS_FAILED, 0);
        expect(cache, "bogus.test", PH_RR_A, PH_DNS_BOGUS, 0);
    }
    assert_int_equal(ph_test_resolver_count(next), 4);
    ph_resolver_free(&cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_answer_is_repeated_until_its_ttl_ends),
        cmocka_unit_test(a_failure_is_not_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
