/* SPDX-License-Identifier: Apache-2.0 */
/* An entry that is due in hours runs only when the queue stops. A lost attempt makes a test hang, and no test has an upper limit on time. */
#include "base/work/retries.h"

#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "base/problems.h"

enum { HOUR_MS = 3600 * 1000, ATTEMPTS_MAX = 128, THREADS = 4 };

struct attempt {
    unsigned number;
    unsigned pause_ms;
    uint64_t at_us;
};

static struct {
    struct ph_log log;
    sem_t has_attempted;
    sem_t may_end; /* for an entry that blocks */
    struct attempt attempts[ATTEMPTS_MAX];
    unsigned attempt_count;
    unsigned drops;
    int drop_cause; /* of the last */
} seen;
static pthread_mutex_t attempts_lock = PTHREAD_MUTEX_INITIALIZER;

struct entry {
    struct ph_retry retry;
    unsigned number;
    unsigned failures; /* before it succeeds */
    int failure;
    unsigned sleep_ms;
    bool blocks;
};

static int set_up(void **state)
{
    (void)state;
    memset(&seen, 0, sizeof seen);
    sem_init(&seen.has_attempted, 0, 0);
    sem_init(&seen.may_end, 0, 0);
    ph_log_init(&seen.log, -1, PH_LOG_KV, PH_LOG_ERROR, &ph_clock_system);
    seen.log.jobs = ph_periodics_new();
    seen.log.problems = ph_problems_new();
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    ph_periodics_free(&seen.log.jobs);
    ph_problems_free(&seen.log.problems);
    sem_destroy(&seen.has_attempted);
    sem_destroy(&seen.may_end);
    return 0;
}

static int attempt(struct ph_retry *retry, struct ph_error *err)
{
    struct entry *entry = (struct entry *)retry;
    pthread_mutex_lock(&attempts_lock);
    seen.attempts[seen.attempt_count++ % ATTEMPTS_MAX] =
        (struct attempt){entry->number, retry->pause_ms, ph_now_us()};
    pthread_mutex_unlock(&attempts_lock);
    sem_post(&seen.has_attempted);
    ph_sleep_ms(entry->sleep_ms);
    if (entry->blocks) {
        sem_wait(&seen.may_end);
    }
    if (entry->failures == 0) {
        return PH_OK;
    }
    entry->failures--;
    return ph_fail(err, entry->failure, "not now");
}

static void count_drop(const struct ph_retry *retry, const struct ph_error *cause)
{
    (void)retry;
    seen.drops++;
    seen.drop_cause = cause->code;
}

static struct ph_retries *make(struct ph_retries_options options)
{
    options.log = &seen.log;
    options.drop = count_drop;
    return ph_retries_new(&options);
}

static struct ph_retry *retry_of(struct entry entry)
{
    struct entry *copy = ph_alloc(sizeof *copy);
    *copy = entry;
    copy->retry.attempt = attempt;
    copy->retry.what = "test";
    copy->retry.bytes = sizeof *copy;
    return &copy->retry;
}

static void await_attempts(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        sem_wait(&seen.has_attempted);
    }
}

static void entries_run_by_due_time_and_then_by_arrival(void **state)
{
    (void)state;
    enum { HOURS = 31, STRIDE = 12, EACH = 3 };
    struct ph_retries *retries = make((struct ph_retries_options){0});
    for (unsigned i = 0; i < HOURS * EACH; i++) {
        const unsigned hour = i * STRIDE % HOURS;
        ph_retries_add(retries, retry_of((struct entry){.number = (hour * EACH) + (i / HOURS)}),
                       (1 + hour) * HOUR_MS);
    }
    assert_int_equal(ph_retries_waiting(retries), HOURS * EACH);
    ph_retries_free(&retries);
    assert_int_equal(seen.attempt_count, HOURS * EACH);
    for (unsigned i = 0; i < HOURS * EACH; i++) {
        assert_int_equal(seen.attempts[i].number, i);
    }
}

static void a_later_entry_does_not_delay_one_that_is_due(void **state)
{
    (void)state;
    struct ph_retries *retries = make((struct ph_retries_options){0});
    ph_retries_add(retries, retry_of((struct entry){.number = 1}), HOUR_MS);
    ph_retries_add(retries, retry_of((struct entry){.number = 2}), 1);
    await_attempts(1);
    assert_int_equal(seen.attempts[0].number, 2);
    assert_int_equal(ph_retries_waiting(retries), 1);
    ph_retries_free(&retries);
}

static void the_pause_doubles_up_to_its_limit(void **state)
{
    (void)state;
    static const unsigned pauses_ms[] = {0, 2, 4, 8, 10, 10};
    enum { COUNT = sizeof pauses_ms / sizeof pauses_ms[0] };
    struct ph_retries *retries = make((struct ph_retries_options){.pause_ms = 2, .pause_max_ms = 10});
    ph_retries_add(retries, retry_of((struct entry){.failures = COUNT - 1, .failure = PH_EUNAVAILABLE}), 0);
    await_attempts(COUNT);
    ph_retries_free(&retries);
    assert_int_equal(seen.attempt_count, COUNT);
    assert_int_equal(seen.drops, 0);
    for (unsigned i = 1; i < COUNT; i++) {
        assert_int_equal(seen.attempts[i].pause_ms, pauses_ms[i]);
        assert_true(seen.attempts[i].at_us >= seen.attempts[i - 1].at_us + (pauses_ms[i] * UINT64_C(1000)));
    }
}

static void only_a_temporary_failure_is_tried_again(void **state)
{
    (void)state;
    static const int failures[] = {PH_EUNAVAILABLE, PH_EUNKNOWN_OUTCOME, PH_EBUSY, PH_EDENIED};
    struct ph_retries *retries = make((struct ph_retries_options){.pause_ms = 1});
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++) {
        ph_retries_add(retries, retry_of((struct entry){.failures = 1, .failure = failures[i]}), 0);
    }
    await_attempts(7);
    ph_retries_free(&retries);
    assert_int_equal(seen.attempt_count, 7);
    assert_int_equal(seen.drops, 1);
    assert_int_equal(seen.drop_cause, PH_EDENIED);
}

static void an_entry_can_run_once_more_after_its_success(void **state)
{
    (void)state;
    struct ph_retries *retries = make((struct ph_retries_options){0});
    ph_retries_add(retries, retry_of((struct entry){.retry.again_ms = 1}), 0);
    await_attempts(2);
    ph_retries_free(&retries);
    assert_int_equal(seen.attempt_count, 2);
}

static void threads_run_entries_in_parallel(void **state)
{
    (void)state;
    struct ph_retries *retries = make((struct ph_retries_options){.threads = THREADS});
    for (unsigned i = 0; i <= THREADS; i++) {
        ph_retries_add(retries, retry_of((struct entry){.blocks = true}), 0);
    }
    await_attempts(THREADS);
    assert_int_equal(ph_retries_waiting(retries), 1);
    for (unsigned i = 0; i <= THREADS; i++) {
        sem_post(&seen.may_end);
    }
    await_attempts(1);
    ph_retries_free(&retries);
}

static void a_full_queue_drops_the_new_entry(void **state)
{
    (void)state;
    struct ph_retries *retries = make((struct ph_retries_options){.bytes_max = 2 * sizeof(struct entry)});
    ph_retries_add(retries, retry_of((struct entry){.number = 0}), 0);
    await_attempts(1); /* its bytes are free again */
    for (unsigned i = 1; i <= 3; i++) {
        ph_retries_add(retries, retry_of((struct entry){.number = i}), HOUR_MS);
    }
    assert_int_equal(seen.drops, 1);
    assert_int_equal(seen.drop_cause, PH_EBUSY);
    ph_retries_free(&retries);
    assert_int_equal(seen.attempt_count, 3);
    assert_int_equal(seen.attempts[2].number, 2);
}

static void a_dropped_entry_is_a_problem_by_default(void **state)
{
    (void)state;
    PH_LOCAL_ARENA(arena);
    size_t count = 0;
    struct ph_retries *retries = ph_retries_new(&(struct ph_retries_options){&seen.log});
    ph_retries_add(retries, retry_of((struct entry){.failures = 1, .failure = PH_EDENIED}), 0);
    ph_retries_free(&retries);
    const struct ph_problem *problems = ph_problems_list(&seen.log, &arena, &count);
    assert_int_equal(count, 1);
    assert_int_equal(problems[0].id, PH_PROBLEM_CLEANUP);
}

static void a_reported_first_attempt_is_repeated_if_it_failed(void **state)
{
    (void)state;
    struct ph_retries *retries = make((struct ph_retries_options){0});
    ph_retries_expect(retries);
    ph_retries_expect(retries);
    ph_retries_report(retries, retry_of((struct entry){.number = 1}), PH_OK);
    ph_retries_report(retries, retry_of((struct entry){.number = 2}), PH_EUNKNOWN_OUTCOME);
    ph_retries_free(&retries);
    assert_int_equal(seen.attempt_count, 1);
    assert_int_equal(seen.attempts[0].number, 2);
}

static void stopping_ends_at_the_first_failure(void **state)
{
    (void)state;
    struct ph_retries *retries = make((struct ph_retries_options){0});
    for (unsigned i = 0; i < 5; i++) {
        ph_retries_add(retries, retry_of((struct entry){.failures = i == 1, .failure = PH_EUNAVAILABLE}),
                       HOUR_MS);
    }
    ph_retries_stop(retries);
    assert_int_equal(seen.attempt_count, 2);
    assert_int_equal(seen.drops, 4);
    ph_retries_add(retries, retry_of((struct entry){0}), 0);
    assert_int_equal(seen.drops, 5);
    ph_retries_free(&retries);
    assert_int_equal(seen.attempt_count, 2);
}

/* Either the first attempt uses up the time, or the machine was so busy that none began. */
static void all_queues_share_one_deadline(void **state)
{
    (void)state;
    enum { LIMIT_MS = 20, EACH = 3 };
    struct ph_retries *first = make((struct ph_retries_options){0});
    struct ph_retries *second = make((struct ph_retries_options){0});
    for (unsigned i = 0; i < 2 * EACH; i++) {
        ph_retries_add(i < EACH ? first : second, retry_of((struct entry){.sleep_ms = LIMIT_MS + 1}),
                       HOUR_MS);
    }
    ph_periodics_limit_finish(seen.log.jobs, LIMIT_MS);
    ph_retries_free(&first);
    ph_retries_free(&second);
    assert_true(seen.attempt_count <= 1);
    assert_int_equal(seen.attempt_count + seen.drops, 2 * EACH);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(entries_run_by_due_time_and_then_by_arrival),
        TEST(a_later_entry_does_not_delay_one_that_is_due),
        TEST(the_pause_doubles_up_to_its_limit),
        TEST(only_a_temporary_failure_is_tried_again),
        TEST(an_entry_can_run_once_more_after_its_success),
        TEST(threads_run_entries_in_parallel),
        TEST(a_full_queue_drops_the_new_entry),
        TEST(a_dropped_entry_is_a_problem_by_default),
        TEST(a_reported_first_attempt_is_repeated_if_it_failed),
        TEST(stopping_ends_at_the_first_failure),
        TEST(all_queues_share_one_deadline),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
