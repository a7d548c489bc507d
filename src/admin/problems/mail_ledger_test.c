/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of digests, with a check every 300 seconds. */
#include "admin/problems/mail_ledger.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "admin/problems/watch.h"
#include "base/mem.h"

enum { CHECK_SECONDS = 300, PER_DAY = 4, CHECKS_A_DAY = 86400 / CHECK_SECONDS };

struct fixture {
    struct ph_ledger ledger;
    bool is_refused;
    bool is_partial;
    struct ph_buf counts;
    struct ph_buf text;
};

static int set_up(void **state)
{
    struct fixture *f = ph_zalloc(sizeof *f);
    f->ledger = (struct ph_ledger){ph_ledger_new(), json_object(), UINT64_C(1800000000000000),
                                   CHECK_SECONDS,   PER_DAY,       true};
    f->counts = PH_BUF(128);
    f->text = PH_BUF(SIZE_MAX / 2);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    json_decref(f->ledger.json);
    json_decref(f->ledger.items);
    ph_buf_fini(&f->counts);
    ph_buf_fini(&f->text);
    free(f);
    return 0;
}

static void add(struct fixture *f, struct ph_problem problem)
{
    json_t *item = ph_problem_item(ph_problem_completed(problem, f->ledger.now_us));
    json_object_set_new(f->ledger.items, json_string_value(json_object_get(item, "id")), item);
}

static void add_disk(struct fixture *f, enum ph_severity severity)
{
    add(f, (struct ph_problem){PH_PROBLEM_DISK, "little space", .severity = severity});
}

/* Runs COUNT checks. Returns the counts of their digests, each followed by ";". */
static const char *check(struct fixture *f, unsigned count)
{
    ph_buf_clear(&f->counts);
    for (unsigned i = 0; i < count; i++) {
        f->ledger.now_us += CHECK_SECONDS * UINT64_C(1000000);
        ph_ledger_update(&f->ledger, f->is_partial);
        if (ph_ledger_is_due(&f->ledger)) {
            struct ph_buf counts = PH_BUF(128);
            ph_buf_clear(&f->text);
            ph_ledger_put_digest(&f->ledger, false, &counts, &f->text);
            ph_ledger_note_attempt(&f->ledger, !f->is_refused);
            ph_buf_byte(&f->text, '\0');
            ph_buf_bytes(&f->counts, ph_buf_view(&counts));
            ph_buf_byte(&f->counts, ';');
            ph_buf_fini(&counts);
        }
    }
    ph_buf_byte(&f->counts, '\0');
    return (const char *)f->counts.ptr;
}

static bool has(const struct fixture *f, const char *text)
{
    return strstr((const char *)f->text.ptr, text) != NULL;
}

static void a_flapping_problem_is_mailed_once(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < 10; i++) {
        add_disk(f, PH_SEVERITY_WARNING);
        assert_string_equal(check(f, 1), i == 0 ? "1 new;" : "");
        json_object_clear(f->ledger.items);
        assert_string_equal(check(f, 3), "");
    }
    assert_string_equal(check(f, 1), "1 resolved;");
    assert_string_equal(check(f, CHECKS_A_DAY), "");
    assert_true(ph_ledger_is_empty(f->ledger.json));
}

static void a_problem_is_mailed_when_it_gets_worse_again(void **state)
{
    struct fixture *f = *state;
    add_disk(f, PH_SEVERITY_WARNING);
    assert_string_equal(check(f, 1), "1 new;");
    for (unsigned i = 0; i < 3; i++) {
        add_disk(f, PH_SEVERITY_CRITICAL);
        assert_string_equal(check(f, 1), i == 1 ? "" : "1 worse;");
        add_disk(f, PH_SEVERITY_WARNING);
        assert_string_equal(check(f, i == 0 ? 1 : 4), "");
    }
}

static void digests_are_spaced_and_limited(void **state)
{
    struct fixture *f = *state;
    char subject[16];
    for (unsigned i = 0; i < 20; i++) {
        (void)snprintf(subject, sizeof subject, "%u", i);
        add(f, (struct ph_problem){PH_PROBLEM_JOB, "a job fails", subject});
        assert_string_equal(check(f, 1), i == 0 ? "1 new;" : i % 3 == 0 && i < 3 * PER_DAY ? "3 new;" : "");
        assert_int_equal(has(f, "daily limit"), i >= 3 * (PER_DAY - 1));
    }
    assert_string_equal(check(f, CHECKS_A_DAY), "10 new;");
}

static void critical_problems_have_an_allowance_of_their_own(void **state)
{
    struct fixture *f = *state;
    char subject[16];
    for (unsigned i = 0; i < 20; i++) {
        (void)snprintf(subject, sizeof subject, "%u", i);
        add(f, (struct ph_problem){PH_PROBLEM_ACCEPT, "no connections", subject});
        assert_string_equal(check(f, 1), i < 2 * PER_DAY ? "1 new;" : "");
    }
}

static void what_could_not_be_sent_is_sent_later(void **state)
{
    struct fixture *f = *state;
    f->is_refused = true;
    add_disk(f, PH_SEVERITY_WARNING);
    assert_string_equal(check(f, 6), "1 new;1 new;");
    json_object_clear(f->ledger.items);
    f->is_refused = false;
    assert_string_equal(check(f, 10), "1 resolved;");
    assert_true(has(f, "little space") && has(f, "ended before it could be mailed"));
}

static void nothing_is_resolved_without_a_complete_check(void **state)
{
    struct fixture *f = *state;
    add_disk(f, PH_SEVERITY_WARNING);
    assert_string_equal(check(f, 1), "1 new;");
    json_object_clear(f->ledger.items);
    f->is_partial = true;
    assert_string_equal(check(f, 10), "");
    f->is_partial = f->ledger.can_settle = false;
    assert_string_equal(check(f, 10), "");
    f->ledger.can_settle = true;
    assert_string_equal(check(f, 1), "1 resolved;");
}

static void many_problems_make_a_small_digest_and_hide_no_other_kind(void **state)
{
    struct fixture *f = *state;
    char subject[16];
    char text[2000] = "one\r\ntwo\x1b";
    memset(text + strlen(text), 'x', 1900);
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(subject, sizeof subject, "%u", i);
        add(f, (struct ph_problem){PH_PROBLEM_JOB, text, subject});
    }
    assert_string_equal(check(f, 10), "100 new;");
    assert_true(has(f, "one  two x") && has(f, "and 80 more") && has(f, "Open problems: 1000."));
    assert_true(f->text.len < 16384);
    add_disk(f, PH_SEVERITY_WARNING);
    assert_string_equal(check(f, 10), "1 new;");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_flapping_problem_is_mailed_once),
        TEST(a_problem_is_mailed_when_it_gets_worse_again),
        TEST(digests_are_spaced_and_limited),
        TEST(critical_problems_have_an_allowance_of_their_own),
        TEST(what_could_not_be_sent_is_sent_later),
        TEST(nothing_is_resolved_without_a_complete_check),
        TEST(many_problems_make_a_small_digest_and_hide_no_other_kind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
