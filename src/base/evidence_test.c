/* SPDX-License-Identifier: Apache-2.0 */
#include "base/evidence.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/local.h"

static size_t count_problems(const struct ph_log *log)
{
    PH_LOCAL_ARENA(arena);
    size_t count = 0;
    (void)ph_problems_list(log, &arena, &count);
    return count;
}

static void an_absence_is_temporary_until_every_doubt_has_ended(void **state)
{
    (void)state;
    struct ph_log log;
    struct ph_error err = {0};
    ph_log_init(&log, 2, PH_LOG_KV, PH_LOG_ERROR, &ph_clock_system);
    log.problems = ph_problems_new();
    struct ph_evidence *evidence = ph_evidence_new(&log, "source");
    assert_int_equal(ph_evidence_lookup(evidence, PH_ENOTFOUND, &err), PH_ENOTFOUND);

    ph_evidence_doubt(evidence, PH_PROBLEM_RELOAD, "first");
    ph_evidence_doubt(evidence, PH_PROBLEM_RELOAD, "%d users", 0);
    ph_evidence_doubt(evidence, PH_PROBLEM_TEXT_INDEX, "other");
    assert_int_equal(count_problems(&log), 2);
    assert_int_equal(ph_evidence_lookup(evidence, PH_OK, &err), PH_OK);
    assert_int_equal(ph_evidence_lookup(evidence, PH_ECORRUPT, &err), PH_ECORRUPT);

    ph_evidence_confirm(evidence, PH_PROBLEM_TEXT_INDEX);
    ph_evidence_confirm(evidence, PH_PROBLEM_TEXT_INDEX);
    assert_int_equal(ph_evidence_check_kind(evidence, PH_PROBLEM_TEXT_INDEX, &err), PH_OK);
    assert_int_equal(ph_evidence_lookup(evidence, PH_ENOTFOUND, &err), PH_EUNAVAILABLE);
    assert_string_equal(err.text, "0 users");

    ph_evidence_confirm(evidence, PH_PROBLEM_RELOAD);
    assert_int_equal(ph_evidence_lookup(evidence, PH_ENOTFOUND, &err), PH_ENOTFOUND);
    assert_int_equal(count_problems(&log), 0);
    ph_evidence_free(&evidence);
    ph_problems_free(&log.problems);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_absence_is_temporary_until_every_doubt_has_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
