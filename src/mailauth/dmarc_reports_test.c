/* SPDX-License-Identifier: Apache-2.0 */
/* Destinations, the memory limit and the file. tests/outbound/test_dmarc_reports.py checks whole reports. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "dns/test_resolver.h"
#include "mailauth/report_counts.h"
#include "mailauth/report_destination.h"

/* ADDRESS is the first recipient, if RESULT is PH_OK. */
static void expect(struct ph_resolver *resolver, const char *uri, int result, const char *address)
{
    struct ph_arena arena;
    struct ph_report_recipients recipients;
    ph_arena_init(&arena, 0);
    assert_int_equal(
        ph_report_recipients_find(resolver, "example.com", ph_bytes_str(uri), &arena, &recipients, NULL),
        result);
    if (result == PH_OK) {
        assert_string_equal(recipients.addresses[0], address);
    }
    ph_arena_fini(&arena);
}

static void uris_are_decoded_and_checked(void **state)
{
    (void)state;
    static const char *const unusable[] = {
        "https://example.com/reports",        "mailto:",
        "mailto:a@example.com%0D%0ABcc:%20x", "mailto:a@example.net%2Cb@example.com",
        "mailto:a%25example.net@example.com", "mailto:a@[192.0.2.1]",
        "mailto:a@example.com%00.net",        "mailto:a@example.com%2",
    };
    struct ph_resolver *resolver = ph_test_resolver_new(false);
    expect(resolver, "MAILTO:Re%2Bports@Example.COM?subject=x", PH_OK, "Re+ports@example.com");
    for (size_t i = 0; i < sizeof unusable / sizeof unusable[0]; i++) {
        expect(resolver, unusable[i], PH_EINVALID, NULL);
    }
    assert_int_equal(ph_test_resolver_count(resolver), 0);
    ph_resolver_free(&resolver);
}

static void external_destinations_must_agree(void **state)
{
    (void)state;
    static const char *const records[][2] = {
        {"_dmarc.example.com", "v=DMARC1; p=none"},
        {"example.com._report._dmarc.yes.test", "v=DMARC1"},
        {"example.com._report._dmarc.spf.test", "v=spf1 -all"},
        {"example.com._report._dmarc.moved.test", "v=DMARC1; rua=mailto:new@moved.test"},
        {"example.com._report._dmarc.away.test", "v=DMARC1; rua=mailto:a@away.test,mailto:a@yes.test"},
    };
    struct ph_resolver *resolver = ph_test_resolver_new(false);
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        ph_test_resolver_add(resolver, records[i][0], PH_RR_TXT, records[i][1]);
    }
    ph_test_resolver_fail(resolver, "example.com._report._dmarc.down.test", PH_RR_TXT, PH_DNS_FAILED);
    expect(resolver, "mailto:a@reports.example.com", PH_OK, "a@reports.example.com");
    expect(resolver, "mailto:a@yes.test", PH_OK, "a@yes.test");
    expect(resolver, "mailto:a@moved.test", PH_OK, "new@moved.test");
    expect(resolver, "mailto:a@no.test", PH_EDENIED, NULL);
    expect(resolver, "mailto:a@spf.test", PH_EDENIED, NULL);
    expect(resolver, "mailto:a@away.test", PH_EDENIED, NULL);
    expect(resolver, "mailto:a@down.test", PH_EUNAVAILABLE, NULL);
    ph_resolver_free(&resolver);
}

static void add(struct ph_report_counts *counts, const char *domain, unsigned row)
{
    char text[32];
    snprintf(text, sizeof text, "row %u", row);
    const struct ph_report_entry entry = {domain, 0, 9, NULL, "policy", "mailto:a@example.com", text, 1};
    ph_report_counts_add(counts, &entry);
}

static uint64_t total(const struct ph_report *report)
{
    uint64_t sum = 0;
    for (const struct ph_report_row *row = report->rows; row != NULL; row = row->next) {
        sum += row->count;
    }
    return sum;
}

static void memory_is_bounded_and_shared(void **state)
{
    (void)state;
    enum { MAX_BYTES = 8192, MESSAGES = 1000 };
    struct ph_report_counts counts;
    ph_report_counts_init(&counts, MAX_BYTES);
    for (unsigned i = 0; i < MESSAGES; i++) {
        add(&counts, "flood.test", i);
    }
    struct ph_report *flood = ph_report_counts_first(&counts);
    assert_true(flood->bytes <= MAX_BYTES / 4);
    assert_int_equal(total(flood) + flood->uncounted, MESSAGES);
    assert_int_equal(ph_report_counts_take_uncounted(&counts), flood->uncounted);
    add(&counts, "flood.test", 0);
    add(&counts, "other.test", 0);
    assert_int_equal(ph_report_counts_take_uncounted(&counts), 0);
    for (unsigned i = 0; i < MESSAGES; i++) {
        char domain[32];
        snprintf(domain, sizeof domain, "d%u.test", i);
        add(&counts, domain, 0);
    }
    assert_true(counts.bytes <= MAX_BYTES && ph_report_counts_take_uncounted(&counts) > 0);
    for (struct ph_report *report = ph_report_counts_first(&counts); report != NULL; report = report->next) {
        ph_report_counts_close(&counts, report);
        report->uris[0] = '\0';
    }
    ph_report_counts_sweep(&counts);
    assert_int_equal(counts.bytes, 0);
    ph_report_counts_fini(&counts);
}

static void intact_reports_survive_a_damaged_file(void **state)
{
    (void)state;
    char path[] = "/tmp/posthouse-reports-XXXXXX";
    assert_int_equal(close(mkstemp(path)), 0);
    struct ph_report_counts saved;
    struct ph_report_counts loaded;
    ph_report_counts_init(&saved, 65536);
    ph_report_counts_init(&loaded, 65536);
    add(&saved, "example.com", 1);
    add(&saved, "example.com", 1);
    add(&saved, "example.com", 2);
    assert_int_equal(ph_report_counts_save(&saved, path, NULL), PH_OK);
    FILE *file = fopen(path, "ae");
    assert_non_null(file);
    fputs("{\"domain\": 1}\n{\"dom", file);
    fclose(file);
    assert_int_equal(ph_report_counts_load(&loaded, path, NULL), PH_ECORRUPT);
    add(&loaded, "example.com", 1);
    assert_null(loaded.reports->next);
    assert_string_equal(loaded.reports->id, saved.reports->id);
    assert_int_equal(total(loaded.reports), 4);
    assert_int_equal(loaded.bytes, saved.bytes);
    unlink(path);
    ph_report_counts_fini(&loaded);
    ph_report_counts_fini(&saved);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(uris_are_decoded_and_checked),
        cmocka_unit_test(external_destinations_must_agree),
        cmocka_unit_test(memory_is_bounded_and_shared),
        cmocka_unit_test(intact_reports_survive_a_damaged_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
