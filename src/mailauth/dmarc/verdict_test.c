/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/dmarc.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "dns/test_resolver.h"

enum { SUMMARY_MAX = 400 };

static int add_zone(void **state)
{
    static const char *const records[][2] = {
        {"_dmarc.shop.test", "v=DMARC1; p=reject; sp=quarantine; np=none"},
        {"_dmarc.shop.test", "unrelated"},
        {"_dmarc.own.shop.test", "v=DMARC1; p=none; sp=reject"},
        {"_dmarc.unit.shop.test", "v=DMARC1; p=reject; psd=n"},
        {"_dmarc.strict.test", "V = DMARC1 ; P=Reject; adkim=s; aspf=s;"},
        {"_dmarc.suffix.test", "v=DMARC1; p=none; sp=reject; psd=y"},
        {"_dmarc.member.suffix.test", "v=DMARC1; p=quarantine"},
        {"_dmarc.twice.test", "v=DMARC1; p=reject"},
        {"_dmarc.twice.test", "v=DMARC1; p=none"},
        {"_dmarc.testing.test", "v=DMARC1; p=reject; sp=quarantine; t=y"},
        {"_dmarc.pct42.test", "v=DMARC1; p=reject; pct=42"},
        {"_dmarc.pct43.test", "v=DMARC1; p=reject; pct=43"},
        {"_dmarc.new.test", "v=DMARC1; p=reject; pct=0; t=n"},
        {"_dmarc.typo.test", "v=DMARC1; p=reject; sp=rejct"},
        {"_dmarc.reports.test", "v=DMARC1; p=rejct; rua=mailto:d@reports.test"},
        {"_dmarc.xn--bcher-kva.test", "v=DMARC1; p=reject"},
        {"news.shop.test", "exists"},
        {"a.own.shop.test", "exists"},
    };
    struct ph_resolver *resolver = ph_test_resolver_new(false);
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        ph_test_resolver_add(resolver, records[i][0], PH_RR_TXT, records[i][1]);
    }
    ph_test_resolver_fail(resolver, "_dmarc.broken.test", PH_RR_TXT, PH_DNS_FAILED);
    ph_test_resolver_fail(resolver, "_dmarc.broken.shop.test", PH_RR_TXT, PH_DNS_BOGUS);
    ph_test_resolver_fail(resolver, "unknown.shop.test", PH_RR_A, PH_DNS_FAILED);
    *state = resolver;
    return 0;
}

static int free_zone(void **state)
{
    struct ph_resolver *resolver = *state;
    ph_resolver_free(&resolver);
    return 0;
}

static void summarize(void *ctx, const struct ph_dmarc_outcome *outcome)
{
    snprintf(ctx, SUMMARY_MAX, "%s %s %s%s%s", ph_dmarc_result_name(outcome->result),
             ph_dmarc_policy_name(outcome->disposition), outcome->policy_domain,
             outcome->is_spf_aligned ? " spf" : "", outcome->is_dkim_aligned ? " dkim" : "");
}

static void fill_with_42(void *ctx, void *out, size_t len)
{
    (void)ctx;
    memcpy(out, &(uint32_t){42}, len);
}

/* A question mark before a domain stands for `temperror`. */
static struct ph_dmarc_identifier identifier(const char *domain)
{
    const bool is_temperror = domain != NULL && domain[0] == '?';
    return (struct ph_dmarc_identifier){is_temperror ? domain + 1 : domain, is_temperror};
}

static void expect(void **state, const char *author, const char *spf, const char *dkim, const char *expected)
{
    const struct ph_dmarc_identifier signatures[] = {identifier("list.example"), identifier(dkim)};
    const struct ph_dmarc_request request = {.author_domain = author,
                                             .spf = identifier(spf),
                                             .dkim = signatures,
                                             .dkim_count = dkim != NULL ? 2 : 0,
                                             .rand = &(struct ph_rand){.fill = fill_with_42}};
    char summary[SUMMARY_MAX] = "";
    ph_dmarc_check(*state, &request, summarize, summary);
    assert_string_equal(summary, expected);
}

static void the_walk_finds_the_policy(void **state)
{
    expect(state, "Shop.Test", NULL, NULL, "fail reject shop.test");
    expect(state, "news.shop.test", NULL, NULL, "fail quarantine shop.test");
    expect(state, "gone.shop.test", NULL, NULL, "fail none shop.test");
    expect(state, "own.shop.test", NULL, NULL, "fail none own.shop.test");
    expect(state, "a.own.shop.test", NULL, NULL, "fail quarantine shop.test");
    expect(state, "a.unit.shop.test", NULL, NULL, "fail reject unit.shop.test");
    expect(state, "a.member.suffix.test", NULL, NULL, "fail quarantine member.suffix.test");
    expect(state, "a.other.suffix.test", NULL, NULL, "fail reject suffix.test");
    expect(state,
           "\xC3\x9C"
           "ber.b\xC3\xBC"
           "cher.test",
           NULL, NULL, "fail reject xn--bcher-kva.test");
    expect(state, "nothing.test", "nothing.test", NULL, "none none ");
    expect(state, "twice.test", NULL, NULL, "none none ");
    expect(state, "typo.test", NULL, NULL, "none none ");
    expect(state, "reports.test", NULL, NULL, "fail none reports.test");
    expect(state, "a..test", NULL, NULL, "permerror none ");
}

static void identifiers_align(void **state)
{
    expect(state, "shop.test", "SHOP.test", "shop.test.", "pass none shop.test spf dkim");
    expect(state, "own.shop.test", "news.shop.test", NULL, "pass none own.shop.test spf");
    expect(state, "shop.test", "myshop.test", "a.own.shop.test", "pass none shop.test dkim");
    expect(state, "shop.test", "unit.shop.test", "test", "fail reject shop.test");
    expect(state, "strict.test", "a.strict.test", "a.strict.test", "fail reject strict.test");
    expect(state, "a.suffix.test", "b.suffix.test", "suffix.test", "fail reject suffix.test");
    expect(state, "a.suffix.test", "b.a.suffix.test", NULL, "pass none suffix.test spf");
}

static void only_relevant_dns_failures_give_temperror(void **state)
{
    expect(state, "a.broken.test", NULL, NULL, "temperror none ");
    expect(state, "shop.test", "broken.shop.test", NULL, "temperror none shop.test");
    expect(state, "shop.test", "?shop.test", NULL, "temperror none shop.test");
    expect(state, "shop.test", NULL, "?news.shop.test", "temperror none shop.test");
    expect(state, "unknown.shop.test", NULL, NULL, "temperror none shop.test");
    expect(state, "shop.test", "?shop.test", "shop.test", "pass none shop.test dkim");
    expect(state, "shop.test", "broken.test", "?broken.test", "fail reject shop.test");
}

static void testing_lowers_the_policy(void **state)
{
    expect(state, "testing.test", NULL, NULL, "fail quarantine testing.test");
    expect(state, "a.testing.test", NULL, NULL, "fail none testing.test");
    expect(state, "pct42.test", NULL, NULL, "fail quarantine pct42.test");
    expect(state, "pct43.test", NULL, NULL, "fail reject pct43.test");
    expect(state, "new.test", NULL, NULL, "fail reject new.test");
}

static void copy_organization(void *ctx, const char *organization)
{
    snprintf(ctx, SUMMARY_MAX, "%s", organization != NULL ? organization : "unknown");
}

static void lookups_are_bounded(void **state)
{
    unsigned before = ph_test_resolver_count(*state);
    expect(state, "shop.test", "shop.test", NULL, "pass none shop.test spf");
    assert_int_equal(ph_test_resolver_count(*state) - before, 1);
    char organization[SUMMARY_MAX] = "";
    before = ph_test_resolver_count(*state);
    ph_dmarc_find_organization(*state, "a.b.c.d.e.f.g.h.i.j.shop.test", copy_organization, organization);
    assert_string_equal(organization, "shop.test");
    assert_int_equal(ph_test_resolver_count(*state) - before, 8);
    ph_dmarc_find_organization(*state, "broken.test", copy_organization, organization);
    assert_string_equal(organization, "unknown");
}

static void records_are_parsed(void **state)
{
    (void)state;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_dmarc_record record;
    assert_false(ph_dmarc_record_parse(PH_BYTES("v=dmarc1; p=none"), &arena, &record));
    assert_false(ph_dmarc_record_parse(PH_BYTES("v=DMARC10; p=none"), &arena, &record));
    assert_false(ph_dmarc_record_parse(PH_BYTES("p=none; v=DMARC1"), &arena, &record));
    assert_true(ph_dmarc_record_parse(
        PH_BYTES("v=DMARC1;;junk;x=y; rua=a@b.test, mailto:a@b.test!10m ,https://c.test/;p=quarantine;"
                 "adkim=x;pct=101;fo=1:d"),
        &arena, &record));
    assert_true(record.has_policy && record.np == PH_DMARC_POLICY_QUARANTINE && !record.is_dkim_strict);
    assert_int_equal(record.percent, 100);
    assert_string_equal(record.failure_options, "1:d");
    assert_int_equal(record.rua_count, 2);
    assert_string_equal(record.rua[0], "mailto:a@b.test");
    ph_arena_fini(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_walk_finds_the_policy),
        cmocka_unit_test(identifiers_align),
        cmocka_unit_test(only_relevant_dns_failures_give_temperror),
        cmocka_unit_test(testing_lowers_the_policy),
        cmocka_unit_test(lookups_are_bounded),
        cmocka_unit_test(records_are_parsed),
    };
    return cmocka_run_group_tests(tests, add_zone, free_zone);
}
