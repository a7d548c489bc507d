/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/spf.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "dns/endpoint.h"
#include "dns/test_resolver.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define V4 "192.0.2.10"
#define V6 "2001:db8::a"
#define LABEL60 "llllllllllllllllllllllllllllllllllllllllllllllllllllllllllll"
#define NINE_LOOKUPS "a a a a a a a a a "

struct seen {
    unsigned calls;
    enum ph_spf_result result;
    bool is_helo;
    bool has_ignored_dns_failure;
    char domain[256];
    char explanation[PH_SPF_EXPLANATION_MAX + 1];
};

static void remember(void *ctx, const struct ph_spf_outcome *outcome)
{
    struct seen *seen = ctx;
    seen->calls++;
    seen->result = outcome->result;
    seen->is_helo = outcome->is_helo;
    seen->has_ignored_dns_failure = outcome->has_ignored_dns_failure;
    snprintf(seen->domain, sizeof seen->domain, "%s", outcome->domain);
    snprintf(seen->explanation, sizeof seen->explanation, "%s", outcome->explanation);
    assert_true(outcome->reason[0] != '\0');
}

static void add_hosts(struct ph_resolver *resolver, const char *name, enum ph_rr_type type, unsigned count)
{
    for (unsigned i = 1; i <= count; i++) {
        char value[64];
        snprintf(value, sizeof value, "%s%s%u.test", type == PH_RR_MX ? "1 " : "",
                 i < count ? "gone" : "last", i < count ? i : 0);
        ph_test_resolver_add(resolver, name, type, value);
    }
}

/* Returns a resolver in which shop.test has RECORD. */
static struct ph_resolver *zone_with(const char *record)
{
    static const struct {
        const char *name;
        enum ph_rr_type type;
        const char *value;
    } records[] = {
        {"shop.test", PH_RR_TXT, "verification=\xC3\xA4"},
        {"shop.test", PH_RR_A, "192.0.2.200"},
        {"shop.test", PH_RR_MX, "5 broken.test"},
        {"shop.test", PH_RR_MX, "10 out.shop.test"},
        {"out.shop.test", PH_RR_A, V4},
        {"out.shop.test", PH_RR_AAAA, V6},
        {"10.2.0.192.in-addr.arpa", PH_RR_PTR, "forged.bank.test"},
        {"10.2.0.192.in-addr.arpa", PH_RR_PTR, "OUT.Shop.test"},
        {"a.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa", PH_RR_PTR,
         "out.shop.test"},
        {"forged.bank.test", PH_RR_A, "192.0.2.99"},
        {"x:y/z.test", PH_RR_A, V4},
        {"x:y/z.test", PH_RR_MX, "1 x:y/z.test"},
        {"a%b\\032c%20d\\092.test", PH_RR_A, V4},
        {"nullmx.test", PH_RR_MX, "0 ."},
        {"last0.test", PH_RR_A, V4},
        {"last0.test", PH_RR_A, "192.0.2.12"},
        {"last0.test", PH_RR_A, "192.0.2.13"},
        {LABEL60 "." LABEL60 "." LABEL60 "." LABEL60 ".test", PH_RR_A, V4},
        {"pass.test", PH_RR_TXT, "v=spf1 +all"},
        {"fail.test", PH_RR_TXT, "v=spf1 -all exp=other.test"},
        {"plain.test", PH_RR_TXT, "v=spf1 -all"},
        {"soft.test", PH_RR_TXT, "v=spf1 ~all"},
        {"bad.test", PH_RR_TXT, "v=spf1 +all nonsense"},
        {"twice.test", PH_RR_TXT, "v=spf1 +all"},
        {"twice.test", PH_RR_TXT, "V=SPF1 +all"},
        {"other.test", PH_RR_TXT, "%{d} for %{o}"},
        {"xn--bcher-kva.test", PH_RR_TXT, "v=spf1 +all"},
    };
    struct ph_resolver *resolver = ph_test_resolver_new(false);
    ph_test_resolver_add(resolver, "shop.test", PH_RR_TXT, record);
    for (size_t i = 0; i < COUNT(records); i++) {
        ph_test_resolver_add(resolver, records[i].name, records[i].type, records[i].value);
    }
    add_hosts(resolver, "ten.test", PH_RR_MX, 10);
    add_hosts(resolver, "eleven.test", PH_RR_MX, 11);
    add_hosts(resolver, "12.2.0.192.in-addr.arpa", PH_RR_PTR, 10);
    add_hosts(resolver, "13.2.0.192.in-addr.arpa", PH_RR_PTR, 11);
    ph_test_resolver_fail(resolver, "broken.test", PH_RR_TXT, PH_DNS_FAILED);
    ph_test_resolver_fail(resolver, "broken.test", PH_RR_A, PH_DNS_BOGUS);
    ph_test_resolver_fail(resolver, "broken.test", PH_RR_MX, PH_DNS_FAILED);
    ph_test_resolver_fail(resolver, "11.2.0.192.in-addr.arpa", PH_RR_PTR, PH_DNS_FAILED);
    return resolver;
}

static struct ph_spf_request request_from(const char *client, const char *sender)
{
    struct ph_spf_request request = {.helo = "out.shop.test", .sender = sender, .receiver = "mx.test"};
    assert_true(ph_ip_parse(ph_bytes_str(client), &request.client));
    return request;
}

static struct seen check(struct ph_resolver *resolver, struct ph_spf_request request)
{
    struct seen seen = {0};
    ph_spf_check(resolver, &request, remember, &seen);
    ph_resolver_free(&resolver);
    assert_int_equal(seen.calls, 1);
    return seen;
}

static void expect(enum ph_spf_result result, const char *client, const char *const *terms)
{
    for (; *terms != NULL; terms++) {
        char record[256];
        snprintf(record, sizeof record, "v=spf1 %s", *terms);
        const struct seen seen = check(zone_with(record), request_from(client, "ann@shop.test"));
        if (seen.result != result) {
            fail_msg("\"%s\" gives %s for %s", record, ph_spf_result_name(seen.result), client);
        }
    }
}

#define EXPECT(result, client, ...) expect(PH_SPF_##result, client, (const char *const[]){__VA_ARGS__, NULL})

static void mechanisms_match(void **state)
{
    (void)state;
    EXPECT(PASS, V4, "all", "  +ALL  ", "ip4:" V4, "ip4:192.0.2.15/29", "ip4:9.9.9.9/0", "a/24", "a/24//0",
           "a:OUT.shop.test.", "mx", "mx:ten.test", "ptr", "ptr:Test.test ptr:SHOP.test", "a:x:y/z.test",
           "mx:x:y/z.test/32", "exists:shop.test", "include:pass.test", "redirect=pass.test",
           "x-1._y=%{t}/= x-1._y= all", "redirect=fail.test all", "all a:broken.test");
    EXPECT(NEUTRAL, V4, "", "?all", "ip4:192.0.2.16/28", "ip6:::/0", "ip6:::ffff:" V4, "a", "a//0", "a/25",
           "mx:nullmx.test", "mx:out.shop.test", "ptr:bank.test", "ptr:hop.test", "include:fail.test",
           "include:soft.test", "a:a..test", "a:" LABEL60 "1234.test", "a:a.1-2", "default=-");
    EXPECT(FAIL, V4, "-all", "-include:pass.test all", "redirect=fail.test");
    EXPECT(SOFTFAIL, V4, "~mx all");
    EXPECT(PASS, V6, "ip6:2001:DB8::/33", "ip6:::/0", "a:out.shop.test/0", "mx//64", "ptr",
           "exists:shop.test");
    EXPECT(NEUTRAL, V6, "ip4:0.0.0.0/0", "ip6:2001:db8:8000::/33", "a/0//0", "mx:ten.test");
    EXPECT(PASS, "::ffff:" V4, "-ip6:::/0 ip4:" V4);
}

static void a_syntax_error_anywhere_is_permanent(void **state)
{
    (void)state;
    EXPECT(PERMERROR, V4, "all what", "all.", "all:x.test", "all/8", "+", "+-all", "all\t",
           "all a:\xC3\xA4.test", "ip4", "ip4:", "ip4:1.2.3", "ip4:1.2.3.04", "ip4:1.2.3.4:25",
           "ip4:1.2.3.4/33", "ip4:1.2.3.4/032", "ip4:1.2.3.4/", "ip4:1.2.3.4//32", "ip4:::1", "ip6:1.2.3.4",
           "ip6:::1/129", "ip6:::1//64", "ip6::A::B", "a:", "a/33", "a//129", "a/24/64", "a//64/24", "a:test",
           "a:test.", "a:x.123", "a:1.2.3.4", "a:x.-y", "a:x.y-", "a:x.test..", "a:x\r.test",
           "mx:", "ptr:", "ptr/8", "exists", "exists:x.test/8", "include", "include:pass.test/8",
           "redirect:pass.test", "all redirect=", "all redirect=-all",
           "all exp=", "all exp=a.test EXP=a.test", "all redirect=a.test redirect=a.test", "all =x",
           "all 1x=y", "all x/y=z", "all -x=y", "all x=%y", "all a:%{z}.test", "all a:%{d0}", "all a:%{d",
           "all a:%{}", "all a:%{dr2}", "all a:x.test%", "all exp=%{r}.test", "all a:%{C}");
}

static void errors_propagate(void **state)
{
    (void)state;
    EXPECT(PERMERROR, V4, "include:bad.test", "include:twice.test", "include:gone.test", "include:a..test",
           "redirect=out.shop.test", "include:shop.test", "redirect=shop.test");
    EXPECT(TEMPERROR, V4, "a:broken.test -all", "mx:broken.test -all", "exists:broken.test -all",
           "include:broken.test -all", "redirect=broken.test");
    EXPECT(TEMPERROR, "192.0.2.77", "mx -all");
    const struct seen seen = check(zone_with("v=spf1 ptr -all"), request_from("192.0.2.11", "a@shop.test"));
    assert_int_equal(seen.result, PH_SPF_FAIL);
    assert_true(seen.has_ignored_dns_failure);
}

static void lookups_are_limited(void **state)
{
    (void)state;
    EXPECT(PASS, V4, NINE_LOOKUPS "a all", NINE_LOOKUPS "mx a a a", NINE_LOOKUPS "redirect=pass.test",
           "a:1.test mx:2.test all", "redirect=fail.test " NINE_LOOKUPS "mx");
    EXPECT(PERMERROR, V4, NINE_LOOKUPS "a mx", NINE_LOOKUPS "a redirect=pass.test",
           NINE_LOOKUPS "include:soft.test ptr", "a:1.test mx:2.test exists:3.test all", "mx:eleven.test");
    EXPECT(PASS, "192.0.2.12", "ptr:last0.test");
    EXPECT(NEUTRAL, "192.0.2.13", "ptr:last0.test");
}

static void macros_expand_in_names(void **state)
{
    (void)state;
    EXPECT(PASS, V4, "a:%{h}", "a:out.%{d}", "a:%{p}", "a:a%%b%_c%-d\\.test");
    char sender[80];
    snprintf(sender, sizeof sender, "%s@shop.test", LABEL60);
    assert_int_equal(
        check(zone_with("v=spf1 a:x.%{l}.%{l}.%{l}.%{l}.%{l}.test"), request_from(V4, sender)).result,
        PH_SPF_PASS);
}

static void explanations_expand_macros(void **state)
{
    (void)state;
    static const char *const cases[][4] = {
        {V4, "a-b+c@shop.test", "%{s} %{l} %{o} %{h} %{r}.",
         "a-b+c@shop.test a-b+c shop.test out.shop.test mx.test."},
        {V4, "a-b+c@shop.test", "%{l-} %{lr+-} %{l2R+-} %{l1+} %{d99999999999999999999}",
         "a.b+c c.b.a b.a c shop.test"},
        {V4, "~a&b=@shop.test", "%{S} %{ir}.%{v} %{p}",
         "~a%26b%3D%40shop.test 10.2.0.192.in-addr out.shop.test"},
        {V6, "@shop.test", "%{l} %{c} %{i2} %{v}", "postmaster 2001:db8::a 0.A ip6"},
        {"192.0.2.77", "\"a \\\"b\"@shop.test", "%{l} %{p}", "a \"b unknown"},
        {V4, "\xC3\xA4@shop.test", "%{l} %{L}", "?? %C3%A4"},
        {V4, "a@shop.test", "100%", ""},
        {V4, "a@shop.test", "line\r\n250 ok", ""},
        {V4, "a@shop.test", "\xC3\xA4", ""},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct ph_resolver *resolver = zone_with("v=spf1 exp=why.%{d} -all");
        ph_test_resolver_add(resolver, "why.shop.test", PH_RR_TXT, cases[i][2]);
        const struct seen seen = check(resolver, request_from(cases[i][0], cases[i][1]));
        assert_int_equal(seen.result, PH_SPF_FAIL);
        assert_string_equal(seen.explanation, cases[i][3]);
    }
}

static void the_deciding_record_explains(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"v=spf1 exp=pass.test redirect=fail.test", "fail.test for shop.test"},
        {"v=spf1 exp=other.test redirect=plain.test", ""},
        {"v=spf1 include:fail.test -all", ""},
        {"v=spf1 -include:pass.test exp=other.test", "shop.test for shop.test"},
        {"v=spf1 -all exp=twice.test", ""},
        {"v=spf1 -all exp=broken.test", ""},
        {"v=spf1 a:1.test a:2.test -all exp=3.test", ""},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct seen seen = check(zone_with(cases[i][0]), request_from(V4, "a@shop.test"));
        assert_int_equal(seen.result, PH_SPF_FAIL);
        assert_string_equal(seen.explanation, cases[i][1]);
    }
}

static void identities_are_selected(void **state)
{
    (void)state;
    static const char *const without_policy[] = {
        "a@shop.test", "a@gone.test", "a@test", "a@[192.0.2.10]", "a@192.0.2.10", "a@pass..test", "a@", "",
    };
    for (size_t i = 0; i < COUNT(without_policy); i++) {
        assert_int_equal(check(zone_with("v=spf10 all"), request_from(V4, without_policy[i])).result,
                         PH_SPF_NONE);
    }
    struct ph_spf_request request = request_from(V4, "");
    request.helo = "Shop.Test.";
    struct seen seen = check(zone_with("v=spf1 -all"), request);
    assert_true(seen.is_helo && seen.result == PH_SPF_FAIL);
    assert_string_equal(seen.domain, "shop.test");
    seen = check(zone_with(""), request_from(V4, "\"a@b\"@b\xC3\xBC"
                                                 "cher.test"));
    assert_true(!seen.is_helo && seen.result == PH_SPF_PASS);
    assert_string_equal(seen.domain, "xn--bcher-kva.test");
}

static uint64_t advance_a_second(void *ctx)
{
    uint64_t *now_us = ctx;
    return *now_us += 1000000;
}

static void the_time_limit_gives_temperror(void **state)
{
    (void)state;
    uint64_t now_us = 0;
    struct ph_spf_request request = request_from(V4, "a@shop.test");
    request.clock =
        &(struct ph_clock){.real_us = advance_a_second, .mono_us = advance_a_second, .ctx = &now_us};
    request.timeout_ms = 2500;
    assert_int_equal(check(zone_with("v=spf1 ptr -all"), request).result, PH_SPF_TEMPERROR);
}

static void stopping_the_resolver_ends_a_check(void **state)
{
    (void)state;
    struct ph_resolver *resolver = zone_with("v=spf1 include:pass.test -all");
    ph_test_resolver_stall(resolver, "pass.test");
    assert_int_equal(check(resolver, request_from(V4, "a@shop.test")).result, PH_SPF_TEMPERROR);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(mechanisms_match),
        cmocka_unit_test(a_syntax_error_anywhere_is_permanent),
        cmocka_unit_test(errors_propagate),
        cmocka_unit_test(lookups_are_limited),
        cmocka_unit_test(macros_expand_in_names),
        cmocka_unit_test(explanations_expand_macros),
        cmocka_unit_test(the_deciding_record_explains),
        cmocka_unit_test(identities_are_selected),
        cmocka_unit_test(the_time_limit_gives_temperror),
        cmocka_unit_test(stopping_the_resolver_ends_a_check),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
