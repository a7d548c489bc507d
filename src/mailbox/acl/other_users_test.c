/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/acl/other_users.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#define SELF "anna@example.org"

static uint64_t seed = 4;

static unsigned pick(unsigned below)
{
    seed = seed * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(seed >> 33) % below;
}

static void expect(struct ph_arena *arena, const char *name, const char *user, const char *there)
{
    struct ph_bytes out_user;
    struct ph_bytes out_name;
    ph_other_users_parse(PH_BYTES(SELF), ph_bytes_str(name), arena, &out_user, &out_name);
    if (!ph_bytes_eq(out_user, ph_bytes_str(user)) || !ph_bytes_eq(out_name, ph_bytes_str(there))) {
        fail_msg("%s: %.*s, %.*s", name, (int)out_user.len, (const char *)out_user.ptr, (int)out_name.len,
                 out_name.len == 0 ? "" : (const char *)out_name.ptr);
    }
}

static void names_say_whose_mailbox_it_is(void **state)
{
    (void)state;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    expect(&arena, "INBOX", SELF, "INBOX");
    expect(&arena, "Other Users.bob@example_org.Work.Old", "bob@example.org", "Work.Old");
    expect(&arena, "Other Users.john=5Fdoe@example_org.a_b=", "john_doe@example.org", "a_b=");
    expect(&arena, "Other Users.bob@example_org", "bob@example.org", "");
    expect(&arena, "Other Users.bob@example_org.", "bob@example.org", "");
    expect(&arena, "Other Users.bob@example.org.INBOX", "bob@example", "org.INBOX");
    /* What is no user's name, or not written as it is, is one's own. */
    static const char *const own[] = {"Other Users",
                                      "Other Users.bob",
                                      "Other Users.bob=@example_org.INBOX",
                                      "Other Users.bo=62@example_org.INBOX",
                                      "Other Users.bo=5f@example_org.INBOX",
                                      "Other Users.bob@example_org=5",
                                      "Other Users.b%b@example_org.INBOX",
                                      "other users.bob@example_org.INBOX",
                                      "Other Usersbob@example_org.INBOX"};
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        expect(&arena, own[i], SELF, own[i]);
    }
    ph_arena_fini(&arena);
}

/* Every name comes back, and two names are never written alike. */
static void every_name_has_one_spelling(void **state)
{
    (void)state;
    static const char octets[] = "ab._=%*@5FD";
    struct ph_arena arena;
    struct ph_buf written = PH_BUF(1024);
    ph_arena_init(&arena, 0);
    for (unsigned round = 0; round < 20000; round++) {
        char user[16];
        char name[8];
        size_t len = 1 + pick(10);
        for (size_t i = 0; i < len; i++) {
            user[i] = octets[pick(sizeof octets - 1)];
        }
        user[len] = '@';
        user[len + 1] = 'x';
        user[len + 2] = '\0';
        snprintf(name, sizeof name, "%d", (int)pick(1000));
        ph_buf_clear(&written);
        ph_other_users_put(&written, ph_bytes_str(user), ph_bytes_str(name));
        expect(&arena, ph_buf_cstr(&written), user, name);
        ph_arena_reset(&arena);
    }
    ph_buf_fini(&written);
    ph_arena_fini(&arena);
}

/* Whatever is read as another's name is written back as it was. */
static void what_is_read_is_written_so(void **state)
{
    (void)state;
    static const char octets[] = "a._=%*@5FD2";
    struct ph_arena arena;
    struct ph_buf written = PH_BUF(1024);
    unsigned others = 0;
    ph_arena_init(&arena, 0);
    for (unsigned round = 0; round < 50000; round++) {
        char name[40] = PH_OTHER_USERS ".";
        size_t start = strlen(name);
        size_t len = start + 1 + pick(14);
        for (size_t i = start; i < len; i++) {
            name[i] = octets[pick(sizeof octets - 1)];
        }
        name[len] = '\0';
        struct ph_bytes user;
        struct ph_bytes there;
        ph_other_users_parse(PH_BYTES(SELF), ph_bytes_str(name), &arena, &user, &there);
        if (!ph_bytes_eq(user, PH_BYTES(SELF)) && there.len > 0) {
            ph_buf_clear(&written);
            ph_other_users_put(&written, user, there);
            assert_string_equal(ph_buf_cstr(&written), name);
            others++;
        }
        ph_arena_reset(&arena);
    }
    assert_true(others > 1000);
    ph_buf_fini(&written);
    ph_arena_fini(&arena);
}

static void only_the_owner_is_replaced(void **state)
{
    static const char *const cases[][2] = {
        {"Other Users.bo@b_test.Work.Old", "Other Users.al@a_test#17.Work.Old"},
        {"Other Users.bo@b_test", "Other Users.al@a_test#17"},
    };
    struct ph_arena arena;
    (void)state;
    ph_arena_init(&arena, 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct ph_bytes name =
            ph_other_users_replace(ph_bytes_str(cases[i][0]), PH_BYTES("al@a.test#17"), &arena);
        assert_string_equal(ph_arena_strdup(&arena, name), cases[i][1]);
    }
    ph_arena_fini(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_say_whose_mailbox_it_is),
        cmocka_unit_test(every_name_has_one_spelling),
        cmocka_unit_test(what_is_read_is_written_so),
        cmocka_unit_test(only_the_owner_is_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
