/* SPDX-License-Identifier: Apache-2.0 */
/* Each run waits until the test releases it. A run that is lost makes a test hang, and no test has an upper limit on time. */
#include "base/periodic.h"

#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

enum { YEAR_SECONDS = 365 * 86400 };
static const uint64_t YEAR_MS = YEAR_SECONDS * UINT64_C(1000);

struct probe {
    struct ph_periodic *job;
    sem_t has_begun;
    sem_t may_end;
    int result;        /* of the run that is released */
    uint64_t next_us;  /* 0: the run keeps the interval */
    uint64_t pause_us; /* 0: the run does not pause */
    bool has_paused;   /* until the end */
    unsigned runs;
    unsigned finishes;
    bool is_overdue; /* at the end of `finish` */
};

static int run(void *ctx, struct ph_error *err)
{
    struct probe *probe = ctx;
    probe->runs++;
    sem_post(&probe->has_begun);
    sem_wait(&probe->may_end);
    if (probe->next_us != 0) {
        ph_periodic_set_next(probe->job, probe->next_us);
    }
    if (probe->pause_us != 0) {
        probe->has_paused = ph_periodic_pause(probe->job, probe->pause_us);
    }
    return probe->result == PH_EFULL ? ph_fail(err, PH_EFULL, "run %u", probe->runs) : probe->result;
}

static void finish(void *ctx)
{
    struct probe *probe = ctx;
    probe->finishes++;
    ph_sleep_ms(2);
    probe->is_overdue = ph_periodic_is_overdue(probe->job);
}

static void create(struct probe *probe, struct ph_periodic_options options)
{
    *probe = (struct probe){0};
    sem_init(&probe->has_begun, 0, 0);
    sem_init(&probe->may_end, 0, 0);
    options.name = options.name == NULL ? "probe" : options.name;
    options.run = run;
    options.finish = finish;
    options.ctx = probe;
    probe->job = ph_periodic_new(&options);
}

static void start(struct probe *probe, struct ph_periodic_options options)
{
    create(probe, options);
    assert_int_equal(ph_periodic_start(probe->job, NULL), PH_OK);
}

/* Ends the run in progress with RESULT, and waits until the next has begun. */
static void step(struct probe *probe, int result)
{
    probe->result = result;
    sem_post(&probe->may_end);
    sem_wait(&probe->has_begun);
}

/* Ends the run in progress as the last one. */
static void end(struct probe *probe)
{
    ph_periodic_stop(probe->job);
    sem_post(&probe->may_end);
    ph_periodic_free(&probe->job);
    assert_null(probe->job);
    assert_int_equal(probe->finishes, 1);
}

static void test_the_first_run_waits_for_the_interval(void **state)
{
    (void)state;
    struct probe probe;
    const uint64_t due_us = ph_after_ms(20);
    start(&probe, (struct ph_periodic_options){.interval_ms = 20});
    sem_wait(&probe.has_begun);
    assert_true(ph_now_us() >= due_us);
    const uint64_t next_us = ph_after_ms(20);
    step(&probe, PH_EFULL);
    assert_true(ph_now_us() >= next_us);
    end(&probe);
    assert_int_equal(probe.runs, 2);
}

static void test_a_job_without_an_interval_needs_a_wake(void **state)
{
    (void)state;
    struct probe probe;
    start(&probe, (struct ph_periodic_options){0});
    ph_sleep_ms(10);
    end(&probe);
    assert_int_equal(probe.runs, 0);
}

static void test_wakes_are_not_lost(void **state)
{
    (void)state;
    struct probe probe;
    create(&probe, (struct ph_periodic_options){.interval_ms = YEAR_MS});
    ph_periodic_wake(probe.job);
    assert_int_equal(ph_periodic_start(probe.job, NULL), PH_OK);
    sem_wait(&probe.has_begun);
    probe.next_us = PH_NEVER;
    ph_periodic_wake(probe.job);
    ph_periodic_wake_at(probe.job, ph_after_ms(YEAR_MS));
    step(&probe, PH_OK);
    const uint64_t due_us = ph_after_ms(20);
    ph_periodic_wake_at(probe.job, due_us);
    step(&probe, PH_OK);
    assert_true(ph_now_us() >= due_us);
    end(&probe);
    assert_int_equal(probe.runs, 3);
}

static void test_a_run_chooses_the_next_once(void **state)
{
    (void)state;
    struct probe probe;
    start(&probe, (struct ph_periodic_options){.interval_ms = YEAR_MS, .runs_at_start = true});
    sem_wait(&probe.has_begun);
    probe.next_us = ph_now_us();
    step(&probe, PH_OK);
    probe.next_us = 0;
    sem_post(&probe.may_end);
    ph_sleep_ms(10);
    end(&probe);
    assert_int_equal(probe.runs, 2);
}

static void test_only_a_stop_ends_a_pause(void **state)
{
    (void)state;
    struct probe probe;
    start(&probe, (struct ph_periodic_options){.runs_at_start = true});
    sem_wait(&probe.has_begun);
    probe.pause_us = ph_after_ms(20);
    sem_post(&probe.may_end);
    ph_periodic_wake(probe.job);
    sem_wait(&probe.has_begun);
    assert_true(probe.has_paused && ph_now_us() >= probe.pause_us);
    probe.pause_us = PH_NEVER;
    sem_post(&probe.may_end);
    ph_sleep_ms(10);
    end(&probe);
    assert_false(probe.has_paused);
}

static void test_a_stopped_job_does_not_start(void **state)
{
    (void)state;
    struct probe probe;
    create(&probe, (struct ph_periodic_options){.runs_at_start = true});
    ph_periodic_join(probe.job);
    ph_periodic_wake(probe.job);
    assert_int_equal(ph_periodic_start(probe.job, NULL), PH_OK);
    assert_false(ph_periodic_is_started(probe.job));
    ph_periodic_free(&probe.job);
    assert_int_equal(probe.runs + probe.finishes, 0);
}

static struct ph_periodic_status status_at(const struct ph_log *log, size_t at, size_t expected_count)
{
    size_t count = 0;
    struct ph_periodic_status *list = ph_periodics_list(log->jobs, &count);
    assert_int_equal(count, expected_count);
    const struct ph_periodic_status status = list[at];
    free(list);
    return status;
}

static void test_the_record_of_runs(void **state)
{
    (void)state;
    struct ph_log log = {.jobs = ph_periodics_new()};
    struct probe probe;
    start(&probe, (struct ph_periodic_options){.interval_ms = 1, .log = &log});
    sem_wait(&probe.has_begun);
    assert_int_equal(status_at(&log, 0, 1).last_run_us, 0);
    step(&probe, PH_EBUSY);
    assert_string_equal(status_at(&log, 0, 1).last_error.text, "busy");
    step(&probe, PH_EFULL);
    step(&probe, PH_PERIODIC_IDLE);
    struct ph_periodic_status status = status_at(&log, 0, 1);
    assert_true(status.is_failing && status.last_success_us == 0 && status.last_error_us != 0);
    assert_true(status.runs == 3 && status.failures == 2 && status.interval_ms == 1);
    step(&probe, PH_OK);
    step(&probe, PH_PERIODIC_IDLE);
    status = status_at(&log, 0, 1);
    assert_true(!status.is_failing && status.last_success_us == status.last_run_us && status.failures == 2);
    assert_int_equal(status.last_error.code, PH_EFULL);
    assert_string_equal(status.last_error.text, "run 2");
    end(&probe);
    ph_periodics_free(&log.jobs);
}

static void test_each_server_lists_its_started_jobs(void **state)
{
    (void)state;
    struct ph_log logs[] = {{.jobs = ph_periodics_new()}, {.jobs = ph_periodics_new()}};
    const char *const names[] = {"b", "a", "b", "other"};
    struct probe probes[4];
    struct probe unstarted;
    create(&unstarted, (struct ph_periodic_options){.log = &logs[0]});
    for (size_t i = 0; i < 4; i++) {
        start(&probes[i],
              (struct ph_periodic_options){.name = names[i], .interval_ms = 1, .log = &logs[i / 3]});
        sem_wait(&probes[i].has_begun);
        step(&probes[i], i == 0 ? PH_EFULL : PH_OK);
    }
    assert_string_equal(status_at(&logs[0], 0, 2).name, "a");
    assert_string_equal(status_at(&logs[1], 0, 1).name, "other");
    const struct ph_periodic_status both = status_at(&logs[0], 1, 2);
    assert_true(both.runs == 2 && both.failures == 1 && both.is_failing && both.last_success_us != 0);
    assert_string_equal(both.last_error.text, "run 1");
    end(&probes[0]);
    assert_false(status_at(&logs[0], 1, 2).is_failing);
    for (size_t i = 1; i < 4; i++) {
        end(&probes[i]);
    }
    ph_periodic_free(&unstarted.job);
    ph_periodics_free(&logs[0].jobs);
    ph_periodics_free(&logs[1].jobs);
}

static void test_only_a_limit_makes_a_job_overdue(void **state)
{
    (void)state;
    const unsigned limits_ms[] = {0, 1, 3600 * 1000};
    for (size_t i = 0; i < 3; i++) {
        struct ph_log log = {.jobs = ph_periodics_new()};
        struct probe probe;
        start(&probe, (struct ph_periodic_options){.log = &log});
        if (limits_ms[i] != 0) {
            ph_periodics_limit_finish(log.jobs, limits_ms[i]);
        }
        end(&probe);
        assert_int_equal(probe.is_overdue, limits_ms[i] == 1);
        ph_periodics_free(&log.jobs);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_first_run_waits_for_the_interval),
        cmocka_unit_test(test_a_job_without_an_interval_needs_a_wake),
        cmocka_unit_test(test_wakes_are_not_lost),
        cmocka_unit_test(test_a_run_chooses_the_next_once),
        cmocka_unit_test(test_only_a_stop_ends_a_pause),
        cmocka_unit_test(test_a_stopped_job_does_not_start),
        cmocka_unit_test(test_the_record_of_runs),
        cmocka_unit_test(test_each_server_lists_its_started_jobs),
        cmocka_unit_test(test_only_a_limit_makes_a_job_overdue),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
