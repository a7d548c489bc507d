/* SPDX-License-Identifier: Apache-2.0 */
/* The stored statistics on every engine, with a clock that the test moves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "delivery/statistics.h"
#include "delivery/test_delivery.h"
#include "store/task_progress.h"

enum { LAST_HOUR = PH_STATISTICS_HOURS - 1, LAST_DAY = PH_STATISTICS_DAYS - 1 };
static const uint64_t HOUR_US = UINT64_C(3600000000);

static struct ph_clock_manual now;
static struct ph_clock manual;

static int setup(void **state)
{
    now.real_us = HOUR_US * 24 * 21000; /* midnight */
    manual = ph_clock_from_manual(&now);
    return ph_test_delivery_setup(state);
}

static struct ph_statistics *open_server(struct ph_test_delivery *f, const char *server)
{
    return ph_statistics_new(ph_mailboxes_db(f->mail.mailboxes), &manual, ph_test_delivery_options(f).log,
                             server);
}

static struct ph_statistics_report read_report(struct ph_statistics *statistics, const char *domains)
{
    struct ph_statistics_report report;
    struct ph_error err = {0};
    assert_int_equal(ph_statistics_read(statistics, ph_bytes_str(domains), &report, &err), PH_OK);
    return report;
}

static uint64_t sent_in(const struct ph_statistics_period *periods, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += periods[i].counts[PH_STAT_SENT];
    }
    return sum;
}

/* Counts in a server that then stops. */
static void send_once(struct ph_test_delivery *f, const char *server, const char *domain, unsigned count)
{
    struct ph_statistics *statistics = open_server(f, server);
    ph_statistics_count(statistics, ph_bytes_str(domain), PH_STAT_SENT, count);
    ph_statistics_free(&statistics);
}

static bool has_row(struct ph_test_delivery *f, const char *name)
{
    struct ph_task_progress row;
    struct ph_error err = {0};
    return ph_store_task_progress_get(ph_mailboxes_db(f->mail.mailboxes), ph_bytes_str(name), &f->mail.arena,
                                      &row, &err) == PH_OK;
}

static void servers_and_restarts_add_up(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_statistics *reader = open_server(f, "c");
    struct ph_error err = {0};
    assert_int_equal(ph_statistics_write(reader, &err), PH_OK);
    assert_false(has_row(f, "statistics"));
    send_once(f, "a", "one.example", 1);
    send_once(f, "a", "one.example", 2);
    send_once(f, "b", "two.example", 4);
    send_once(f, "b", "", 8);
    ph_statistics_count(reader, PH_BYTES("one.example"), PH_STAT_SENT, 16);
    for (int i = 0; i < 3; i++) { /* before and after a write */
        assert_int_equal(read_report(reader, "").hours[LAST_HOUR].counts[PH_STAT_SENT], 31);
        assert_int_equal(read_report(reader, "one.example").days[LAST_DAY].counts[PH_STAT_SENT], 19);
        assert_int_equal(read_report(reader, "one.example two.example").days[LAST_DAY].counts[PH_STAT_SENT],
                         23);
        assert_int_equal(ph_statistics_write(reader, &err), PH_OK);
    }
    ph_statistics_free(&reader);
}

static void old_periods_and_servers_expire(void **state)
{
    struct ph_test_delivery *f = *state;
    send_once(f, "gone", "", 1);
    struct ph_statistics *statistics = open_server(f, "a");
    ph_statistics_count(statistics, PH_BYTES(""), PH_STAT_SENT, 2);
    now.real_us += 23 * HOUR_US;
    assert_int_equal(read_report(statistics, "").hours[0].counts[PH_STAT_SENT], 3);
    now.real_us += HOUR_US;
    ph_statistics_count(statistics, PH_BYTES(""), PH_STAT_SENT, 4);
    struct ph_statistics_report report = read_report(statistics, "");
    assert_int_equal(sent_in(report.hours, PH_STATISTICS_HOURS), 4);
    assert_int_equal(report.days[LAST_DAY - 1].counts[PH_STAT_SENT], 3);
    ph_statistics_free(&statistics);

    assert_true(has_row(f, "statistics gone day 0"));
    now.real_us += HOUR_US * 24 * PH_STATISTICS_DAYS;
    send_once(f, "a", "", 8);
    statistics = open_server(f, "b");
    report = read_report(statistics, "");
    assert_int_equal(sent_in(report.days, PH_STATISTICS_DAYS), 8);
    assert_false(has_row(f, "statistics gone day 0"));
    ph_statistics_free(&statistics);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(servers_and_restarts_add_up, setup, ph_test_delivery_teardown),
        cmocka_unit_test_setup_teardown(old_periods_and_servers_expire, setup, ph_test_delivery_teardown),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        ph_test_delivery_engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(ph_test_delivery_engine->name, tests, NULL, NULL);
    }
    return failed;
}
