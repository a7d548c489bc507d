/* SPDX-License-Identifier: Apache-2.0 */
#include "base/metrics.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/metric_ids.h"
#include "base/metrics_text.h"

static const char *name_of_two(unsigned number)
{
    static const char *const names[] = {"GET", "PUT"};
    return number <= 2 ? names[number - 1] : NULL;
}

/* ---- The table ---- */

static unsigned words_in(const char *text)
{
    struct ph_bytes rest = ph_bytes_str(text);
    unsigned count = 0;
    while (ph_bytes_next_word(&rest).len > 0) {
        count++;
    }
    return count;
}

static bool ends_with(const char *text, const char *end)
{
    size_t len = strlen(text);
    return len > strlen(end) && strcmp(text + len - strlen(end), end) == 0;
}

/* https://prometheus.io/docs/practices/naming/ */
static void test_names_say_type_and_unit(void **state)
{
    (void)state;
    for (unsigned i = 0; i < PH_METRIC_COUNT; i++) {
        const struct ph_metric_info *info = &ph_metric_infos[i];
        bool is_total = info->type == PH_METRIC_TYPE_COUNTER;
        assert_int_equal(ends_with(info->name, "_total"), is_total);
        const char *unit = info->unit == PH_METRIC_UNIT_SECONDS ? "_seconds"
                           : info->unit == PH_METRIC_UNIT_BYTES ? "_bytes"
                                                                : "";
        char end[32];
        snprintf(end, sizeof end, "%s%s", unit, is_total ? "_total" : "");
        assert_true(end[0] == '\0' || ends_with(info->name, end));
        assert_true(ends_with(info->help, "."));
        assert_int_equal(strspn(info->name, "abcdefghijklmnopqrstuvwxyz0123456789_"), strlen(info->name));
        for (unsigned other = 0; other < i; other++) {
            assert_string_not_equal(info->name, ph_metric_infos[other].name);
        }
    }
}

static void test_each_value_has_a_slot(void **state)
{
    (void)state;
    for (unsigned i = 0; i < PH_METRIC_COUNT; i++) {
        const struct ph_metric_info *info = &ph_metric_infos[i];
        if (info->source == PH_METRIC_SOURCE_COUNTED && info->type != PH_METRIC_TYPE_HISTOGRAM) {
            unsigned values = words_in(info->values);
            assert_int_equal(info->slots, values == 0 ? 1 : values);
            assert_int_equal(words_in(info->labels), values == 0 ? 1 : 2);
        }
    }
}

/* ---- Counting ---- */

static void test_buckets_end_where_they_say(void **state)
{
    (void)state;
    assert_int_equal(ph_metrics_bucket(0), 0);
    for (unsigned i = 0; i + 1 < PH_METRICS_BUCKETS; i++) {
        assert_int_equal(ph_metrics_bucket(ph_metrics_bounds_us[i] - 1), i);
        assert_int_equal(ph_metrics_bucket(ph_metrics_bounds_us[i]), i + 1);
    }
    assert_int_equal(ph_metrics_bucket(UINT64_MAX), PH_METRICS_BUCKETS - 1);
}

enum { THREADS = 4, ROUNDS = 100000 };

static void *count(void *arg)
{
    ph_metrics_slot *shard = ph_metrics_shard_new(arg);
    for (unsigned i = 0; i < ROUNDS; i++) {
        ph_metrics_add(&shard[PH_COUNT_SESSIONS], 1);
        ph_metrics_observe(&shard[PH_COUNT_DELIVERY_DURATION], 700);
    }
    return NULL;
}

static void test_nothing_is_lost_between_threads(void **state)
{
    (void)state;
    struct ph_metrics *metrics = ph_metrics_new();
    pthread_t threads[THREADS];
    assert_int_equal(ph_metrics_add_protocol(metrics, "one", NULL), 0);
    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, count, metrics), 0);
    }
    free(ph_metrics_sums(metrics)); /* meanwhile */
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    uint64_t *sums = ph_metrics_sums(metrics);
    assert_int_equal(sums[PH_COUNT_SESSIONS], THREADS * ROUNDS);
    assert_int_equal(sums[PH_COUNT_DELIVERY_DURATION], (uint64_t)THREADS * ROUNDS * 700);
    assert_int_equal(sums[PH_COUNT_DELIVERY_DURATION + 1 + 2], THREADS * ROUNDS); /* below a millisecond */
    free(sums);
    ph_metrics_free(&metrics);
    assert_null(metrics);
}

static void test_threads_without_a_shard_share_one(void **state)
{
    (void)state;
    struct ph_metrics *metrics = ph_metrics_new();
    (void)ph_metrics_add_protocol(metrics, "one", NULL);
    size_t at = ph_metrics_add_protocol(metrics, "other", name_of_two);
    for (unsigned i = 0; i < 2; i++) {
        ph_metrics_count(metrics, "other", PH_COUNT_LOGINS + 1, 3);
        ph_metrics_count_command(metrics, "other", 2, true, 99);
    }
    ph_metrics_count(NULL, "other", PH_COUNT_LOGINS, 1);
    ph_metrics_count_command(NULL, "other", 1, false, 1);
    uint64_t *sums = ph_metrics_sums(metrics);
    const uint64_t *command = sums + at + PH_COUNT_COMMANDS + (size_t)2 * PH_COUNT_COMMAND_SLOTS;
    assert_int_equal(sums[at + PH_COUNT_LOGINS + 1], 6);
    assert_int_equal(command[PH_COUNT_COMMAND_ERROR], 2);
    assert_int_equal(command[PH_COUNT_COMMAND_DURATION], 198);
    uint64_t all = 0;
    for (size_t i = 0; i < at; i++) {
        all += sums[i];
    }
    assert_int_equal(all, 0); /* of the other protocol */
    free(sums);
    ph_metrics_free(&metrics);
}

static void test_protocols_have_cache_lines_of_their_own(void **state)
{
    (void)state;
    struct ph_metrics *metrics = ph_metrics_new();
    size_t one = ph_metrics_add_protocol(metrics, "one", name_of_two);
    size_t other = ph_metrics_add_protocol(metrics, "other", NULL);
    assert_int_equal(ph_metrics_add_protocol(metrics, "one", name_of_two), one);
    assert_int_equal(other, PH_COUNT_COMMANDS + 3 * PH_COUNT_COMMAND_SLOTS);
    assert_int_equal(other % 8, 0);
    assert_int_equal((uintptr_t)ph_metrics_shard_new(metrics) % 64, 0);
    assert_int_equal(ph_metrics_protocol_at(metrics, 0)->command_count, 3);
    assert_string_equal(ph_metrics_protocol_at(metrics, 1)->name, "other");
    assert_null(ph_metrics_protocol_at(metrics, 2));
    ph_metrics_free(&metrics);
}

/* ---- Text ---- */

static void expect_text(struct ph_buf *out, const char *expected)
{
    assert_string_equal(ph_buf_cstr(out), expected);
    ph_buf_fini(out);
}

static void test_text_is_escaped(void **state)
{
    (void)state;
    struct ph_buf out = PH_BUF(10000);
    struct ph_metrics_text text = {.out = &out};
    ph_metrics_put(&text, PH_METRIC_INFO, (const char *const[]){"a\"b\\c\nd", "sqlite"}, 1);
    ph_metrics_put(&text, PH_METRIC_START_TIME, NULL, 1700000000000042);
    expect_text(&out, "# HELP posthouse_info Always 1. The labels give the version and the storage engine.\n"
                      "# TYPE posthouse_info gauge\n"
                      "posthouse_info{version=\"a\\\"b\\\\c\\nd\",engine=\"sqlite\"} 1\n"
                      "# HELP process_start_time_seconds Start time of the server, in Unix seconds.\n"
                      "# TYPE process_start_time_seconds gauge\n"
                      "process_start_time_seconds 1700000000.000042\n");
}

static void test_text_of_what_was_counted(void **state)
{
    (void)state;
    struct ph_metrics *metrics = ph_metrics_new();
    struct ph_buf out = PH_BUF(10000);
    struct ph_metrics_text text = {.out = &out};
    size_t at = ph_metrics_add_protocol(metrics, "one", name_of_two);
    (void)ph_metrics_add_protocol(metrics, "idle", NULL);
    ph_metrics_slot *shard = ph_metrics_shard_new(metrics) + at;
    ph_metrics_add(&shard[PH_COUNT_DELIVERIES + 1], 7);
    ph_metrics_slot *put = shard + PH_COUNT_COMMANDS + (size_t)2 * PH_COUNT_COMMAND_SLOTS;
    ph_metrics_add(&put[PH_COUNT_COMMAND_OK], 2);
    ph_metrics_observe(&put[PH_COUNT_COMMAND_DURATION], 99);
    ph_metrics_observe(&put[PH_COUNT_COMMAND_DURATION], 90000000);
    uint64_t *sums = ph_metrics_sums(metrics);
    ph_metrics_put_counted(&text, PH_METRIC_SESSIONS, metrics, sums); /* nothing to say */
    ph_metrics_put_counted(&text, PH_METRIC_COMMANDS, metrics, sums);
    ph_metrics_put_counted(&text, PH_METRIC_COMMAND_DURATION, metrics, sums);
    ph_metrics_put_counted(&text, PH_METRIC_DELIVERIES, metrics, sums);
#define COMMAND "posthouse_command_duration_seconds"
#define BUCKET COMMAND "_bucket{protocol=\"one\",command=\"PUT\",le="
    expect_text(
        &out,
        "# HELP posthouse_commands_total Commands answered. Unknown commands are counted as other.\n"
        "# TYPE posthouse_commands_total counter\n"
        "posthouse_commands_total{protocol=\"one\",command=\"PUT\",result=\"ok\"} 2\n"
        "posthouse_commands_total{protocol=\"one\",command=\"PUT\",result=\"error\"} 0\n"
        "# HELP " COMMAND
        " Time from the last byte of a command to the end of its response. IDLE lasts as long as the client idles.\n"
        "# TYPE " COMMAND " histogram\n" BUCKET "\"0.0001\"} 1\n" BUCKET "\"0.0005\"} 1\n" BUCKET
        "\"0.001\"} 1\n" BUCKET "\"0.005\"} 1\n" BUCKET "\"0.01\"} 1\n" BUCKET "\"0.05\"} 1\n" BUCKET
        "\"0.1\"} 1\n" BUCKET "\"0.5\"} 1\n" BUCKET "\"1\"} 1\n" BUCKET "\"5\"} 1\n" BUCKET
        "\"10\"} 1\n" BUCKET "\"60\"} 1\n" BUCKET "\"+Inf\"} 2\n" COMMAND
        "_sum{protocol=\"one\",command=\"PUT\"} 90.000099\n" COMMAND
        "_count{protocol=\"one\",command=\"PUT\"} 2\n"
        "# HELP posthouse_deliveries_total Completed delivery attempts: stored on disk, deferred (the sender "
        "retries) or refused permanently.\n"
        "# TYPE posthouse_deliveries_total counter\n"
        "posthouse_deliveries_total{protocol=\"one\",result=\"stored\"} 0\n"
        "posthouse_deliveries_total{protocol=\"one\",result=\"deferred\"} 7\n"
        "posthouse_deliveries_total{protocol=\"one\",result=\"refused\"} 0\n");
    free(sums);
    ph_metrics_free(&metrics);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names_say_type_and_unit),
        cmocka_unit_test(test_each_value_has_a_slot),
        cmocka_unit_test(test_buckets_end_where_they_say),
        cmocka_unit_test(test_nothing_is_lost_between_threads),
        cmocka_unit_test(test_threads_without_a_shard_share_one),
        cmocka_unit_test(test_protocols_have_cache_lines_of_their_own),
        cmocka_unit_test(test_text_is_escaped),
        cmocka_unit_test(test_text_of_what_was_counted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
