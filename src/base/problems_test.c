/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/problems.h"

static const uint64_t SECOND_US = 1000000;

struct fixture {
    struct ph_clock_manual manual;
    struct ph_clock clock;
    struct ph_log log;
    struct ph_arena arena;
    const struct ph_problem *list;
    unsigned wakes;
};

static void count_wake(void *ctx)
{
    ((struct fixture *)ctx)->wakes++;
}

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    assert_non_null(f);
    f->manual.real_us = 1800000000 * SECOND_US;
    f->clock = ph_clock_from_manual(&f->manual);
    ph_log_init(&f->log, -1, PH_LOG_KV, PH_LOG_ERROR, &f->clock);
    ph_arena_init(&f->arena, 0);
    f->log.problems = ph_problems_new();
    ph_problems_set_wake(&f->log, count_wake, f);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ph_problems_free(&f->log.problems);
    ph_arena_fini(&f->arena);
    free(f);
    return 0;
}

static size_t count(struct fixture *f)
{
    size_t found = 0;
    f->list = ph_problems_list(&f->log, &f->arena, &found);
    return found;
}

static void test_a_problem_keeps_its_beginning_until_it_is_cleared(void **state)
{
    struct fixture *f = *state;
    const uint64_t start_us = f->manual.real_us;
    ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_RESTART, "first", "a"});
    f->manual.real_us += 1000000 * SECOND_US;
    ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_RESTART, "second", "a"});
    ph_problem_raise(
        &f->log, &(struct ph_problem){PH_PROBLEM_RESTART, "worse", "b", .severity = PH_SEVERITY_CRITICAL});
    assert_int_equal(count(f), 2);
    assert_string_equal(f->list[0].text, "worse");
    assert_string_equal(f->list[1].text, "second");
    assert_int_equal(f->list[1].since_us, start_us);
    ph_problem_clear(&f->log, PH_PROBLEM_RESTART, "a");
    assert_int_equal(count(f), 1);
    ph_problem_clear(&f->log, PH_PROBLEM_RESTART, NULL);
    assert_int_equal(count(f), 0);
    assert_int_equal(f->wakes, 4);
}

static void test_an_older_record_does_not_end_a_problem(void **state)
{
    struct fixture *f = *state;
    const uint64_t old_us = f->manual.real_us;
    f->manual.real_us += ph_problem_kinds[PH_PROBLEM_CLEANUP].quiet_s * SECOND_US;
    ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_CLEANUP, "new"});
    ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_CLEANUP, "old", .last_us = old_us});
    assert_int_equal(count(f), 1);
}

static void test_rare_failures_are_no_problem(void **state)
{
    struct fixture *f = *state;
    const uint64_t quiet_us = ph_problem_kinds[PH_PROBLEM_COMMANDS].quiet_s * SECOND_US;
    for (int i = 0; i < 5; i++) {
        f->manual.real_us += quiet_us;
        ph_log_event(&f->log, PH_LOG_ERROR, "trouble", "timeout");
    }
    assert_int_equal(count(f), 0);
    ph_log_event(&f->log, PH_LOG_ERROR, "trouble", "timeout");
    ph_log_event(&f->log, PH_LOG_ERROR, "trouble", "no quorum");
    assert_int_equal(count(f), 1);
    assert_string_equal(f->list[0].text, "clients get temporary errors: no quorum");
    f->manual.real_us += quiet_us;
    assert_int_equal(count(f), 0);
}

static void test_log_events_follow_their_rules_at_any_log_level(void **state)
{
    struct fixture *f = *state;
    struct ph_log_line line;
    ph_log_event(&f->log, PH_LOG_ERROR, "config-problem", "declared as none");
    ph_log_event(&f->log, PH_LOG_WARNING, "refused", "a warning without a rule");
    ph_log_event(&f->log, PH_LOG_INFO, "task", "not at level error");
    assert_false(ph_problems_take_wanted_check(&f->log));
    ph_log_event(&f->log, PH_LOG_ERROR, "task", "failed");
    assert_true(ph_problems_take_wanted_check(&f->log));
    assert_int_equal(count(f), 0);
    ph_log_begin(&line, &f->log, PH_LOG_WARNING, "needs-restart");
    ph_log_str(&line, "key", "hostname");
    ph_log_end(&line);
    ph_log_event(&f->log, PH_LOG_ERROR, "undeclared", "why");
    assert_int_equal(count(f), 2);
    assert_string_equal(f->list[0].text, "an internal error has occurred: undeclared: why");
    assert_string_equal(f->list[1].subject, "hostname");
}

static bool is_of_domain(const struct ph_problem *problem, void *domain)
{
    return strcmp(problem->domain, domain) == 0;
}

static void test_a_check_ends_only_what_it_covers_and_no_longer_finds(void **state)
{
    struct fixture *f = *state;
    char domain[] = "a.example";
    ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_HELD, "found again", .domain = domain});
    ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_DEFERRED, "ended", .domain = domain});
    ph_problem_raise(&f->log,
                     &(struct ph_problem){PH_PROBLEM_DEFERRED, "not covered", .domain = "b.example"});
    const uint64_t mark = ph_problems_mark(&f->log);
    ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_HELD, "found again", .domain = domain});
    ph_problems_sweep(&f->log, mark, is_of_domain, domain);
    assert_int_equal(count(f), 2);
    assert_string_equal(f->list[0].text, "found again");
    assert_string_equal(f->list[1].text, "not covered");
}

static void test_one_domain_cannot_fill_the_record_or_hide_another(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 3000; i++) {
        char subject[16];
        (void)snprintf(subject, sizeof subject, "%d", i);
        ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_RESTART, "many", subject, "a.example"});
    }
    ph_problem_raise(&f->log, &(struct ph_problem){PH_PROBLEM_RESTART, "one", "x", "b.example"});
    assert_int_equal(count(f), 1002);
    assert_string_equal(f->list[1001].text, "one");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_problem_keeps_its_beginning_until_it_is_cleared, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_an_older_record_does_not_end_a_problem, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_rare_failures_are_no_problem, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_log_events_follow_their_rules_at_any_log_level, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_check_ends_only_what_it_covers_and_no_longer_finds, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_one_domain_cannot_fill_the_record_or_hide_another, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
