/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/name.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "mailbox/acl/other_users.h"

#define DOT "\xE2\x80\xA4"
#define SLASH "\xE2\x88\x95"
#define ESCAPE "\xE2\x90\x9B"

typedef void conversion(struct ph_bytes name, char separator, struct ph_buf *out);

static void expect(conversion *convert, const char *from, char separator, const char *to)
{
    struct ph_buf out = PH_BUF(SIZE_MAX);
    convert(ph_bytes_str(from), separator, &out);
    assert_string_equal(ph_buf_cstr(&out), to);
    ph_buf_fini(&out);
}

static void expect_imap(const char *shown, const char *stored)
{
    expect(ph_other_users_from_client, shown, '/', stored);
    expect(ph_other_users_to_client, stored, '/', shown);
}

static void names_have_the_documented_spelling(void **state)
{
    (void)state;
    expect_imap("Shops/a.example", "Shops.a" DOT "example");
    expect_imap("in" SLASH "out/", "in/out.");
    expect_imap("a" DOT "b" ESCAPE, "a" ESCAPE DOT "b" ESCAPE);
    expect_imap("Other Users/a.b_c@example.org/x.y/z", "Other Users.a_b=5Fc@example_org.x" DOT "y.z");
    expect_imap("Other Users/a=25b@example.org", "Other Users.a=25b@example_org");
    expect_imap("Other Users/no.user_here", "Other Users.no" DOT "user_here");
    expect(ph_mailbox_name_parse, "a.b/c", '\0', "a" DOT "b/c");
    expect(ph_mailbox_name_parse, "a.b\\c", '\\', "a" DOT "b.c");
    expect(ph_mailbox_name_format, "a" DOT "b.c\\d", '\\', "a.b\\c_d");
}

static void expect_round_trip(conversion *there, conversion *back, const char *text)
{
    struct ph_buf out = PH_BUF(SIZE_MAX);
    there(ph_bytes_str(text), '/', &out);
    expect(back, ph_buf_cstr(&out), '/', text);
    ph_buf_fini(&out);
}

static void every_short_name_converts_back(void **state)
{
    static const char *const pieces[] = {"", "a", ".", "/", DOT, SLASH, ESCAPE};
    enum { PIECES = sizeof pieces / sizeof pieces[0], NAMES = PIECES * PIECES * PIECES * PIECES * PIECES };
    (void)state;
    for (unsigned number = 0; number < NAMES; number++) {
        struct ph_buf text = PH_BUF(SIZE_MAX);
        struct ph_buf level = PH_BUF(SIZE_MAX);
        struct ph_buf again = PH_BUF(SIZE_MAX);
        for (unsigned rest = number; rest > 0; rest /= PIECES) {
            ph_buf_str(&text, pieces[rest % PIECES]);
        }
        expect_round_trip(ph_mailbox_name_parse, ph_mailbox_name_format, ph_buf_cstr(&text));
        expect_round_trip(ph_mailbox_name_format, ph_mailbox_name_parse, ph_buf_cstr(&text));
        ph_mailbox_name_append(&level, ph_buf_view(&text));
        assert_int_equal(ph_bytes_find(ph_buf_view(&level), PH_MAILBOX_DELIMITER), level.len);
        ph_mailbox_name_folder(ph_buf_view(&level), &again);
        assert_string_equal(ph_buf_cstr(&again), ph_buf_cstr(&text));
        ph_buf_fini(&again);
        ph_buf_fini(&level);
        ph_buf_fini(&text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_have_the_documented_spelling),
        cmocka_unit_test(every_short_name_converts_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
