/* SPDX-License-Identifier: Apache-2.0 */
#include "account/mapping/james_regex.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void assert_applied(struct ph_bytes rule, const char *address, int wanted_result, const char *wanted)
{
    struct ph_arena arena;
    struct ph_error err = {0};
    struct ph_bytes found = PH_BYTES("");
    ph_arena_init(&arena, 0);
    assert_int_equal(ph_james_regex_apply(rule, ph_bytes_str(address), &arena, &found, &err), wanted_result);
    assert_string_equal(ph_arena_strdup(&arena, found), wanted);
    ph_arena_fini(&arena);
}

static void assert_rewritten(const char *rule, const char *address, const char *wanted)
{
    assert_applied(ph_bytes_str(rule), address, PH_OK, wanted);
}

static void assert_fails(const char *rule, const char *address, int wanted)
{
    assert_applied(ph_bytes_str(rule), address, wanted, "");
}

static void groups_are_inserted(void **state)
{
    (void)state;
    assert_rewritten("(.*)\\.(.*)@old:${2}-${1}@new", "ann.lee@old", "lee-ann@new");
    assert_rewritten("(x)?(.*)@old:${1}${2}@new", "ann@old", "ann@new");
    assert_rewritten("(a)(b)(c)(d)(e)(f)(g)(h)(i)(j)@old:${10}${1}@new", "abcdefghij@old", "ja@new");
}

static void what_names_no_group_is_text(void **state)
{
    (void)state;
    assert_rewritten("(a)@old:${0}${2}${11}${x}${ }${1x}$1${1", "a@old", "${0}${2}${11}${x}${ }${1x}$1${1");
    const struct ph_bytes rule = PH_BYTES("(a)(b)(c)(d)(e)(f)(g)(h)(i)(j):${10}");
    assert_applied(ph_bytes_first(rule, rule.len - 1), "abcdefghij", PH_OK, "${10");
}

static void a_result_that_is_too_long_is_empty(void **state)
{
    (void)state;
    char address[200] = {0};
    memset(address, 'a', sizeof address - 1);
    assert_rewritten("(.*):${1}${1}${1}${1}${1}${1}${1}${1}", address, "");
    assert_rewritten("a:", "a", "");
}

static void the_whole_address_must_match(void **state)
{
    (void)state;
    assert_fails("ann:bob@new", "ann@old", PH_ENOTFOUND);
    assert_fails("nn@old:bob@new", "ann@old", PH_ENOTFOUND);
    assert_rewritten("a|ann@old:bob@new", "ann@old", "bob@new");
}

static void the_syntax_is_that_of_java(void **state)
{
    (void)state;
    assert_rewritten("\\p{Lower}+\\P{Alpha}:ok", "ann1", "ok");
    assert_fails("\\p{Lower}+:ok", "Ann", PH_ENOTFOUND);
    assert_rewritten("[\\p{Digit}-z]+:ok", "1-z", "ok");
    assert_rewritten("[\\w-.]+[\\d-.][\\s-.][a-c]:ok", "a-b.1-b", "ok");
    assert_rewritten("\\u0061\\Q[+\\E:ok", "a[+", "ok");
    assert_rewritten("[]a][^]a]:ok", "]b", "ok");
}

static void rules_that_cannot_be_applied(void **state)
{
    (void)state;
    assert_fails("a", "a", PH_EINVALID);
    assert_fails("(?:a):b", "a", PH_EINVALID);
    assert_fails("[a[b]]:c", "a", PH_EUNAVAILABLE);
    assert_fails("[a-z&&b]:c", "b", PH_EUNAVAILABLE);
    assert_fails("(a:c", "a", PH_EUNAVAILABLE);
    assert_fails("a\\:c", "a", PH_EUNAVAILABLE);
    assert_fails("(a|aa)+\\d:c", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
                 PH_EUNAVAILABLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(groups_are_inserted),
        cmocka_unit_test(what_names_no_group_is_text),
        cmocka_unit_test(a_result_that_is_too_long_is_empty),
        cmocka_unit_test(the_whole_address_must_match),
        cmocka_unit_test(the_syntax_is_that_of_java),
        cmocka_unit_test(rules_that_cannot_be_applied),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
