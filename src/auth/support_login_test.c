/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/support_login.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void a_name_is_split_at_the_first_star_of_its_domain(void **state)
{
    (void)state;
    struct ph_bytes user;
    struct ph_bytes administrator;
    assert_true(ph_support_split_name(PH_BYTES("a*n@example.org*b*b@example.org"), &user, &administrator));
    assert_true(ph_bytes_eq(user, PH_BYTES("a*n@example.org")));
    assert_true(ph_bytes_eq(administrator, PH_BYTES("b*b@example.org")));
}

static void other_names_stay_whole(void **state)
{
    (void)state;
    static const char *const names[] = {"ann*bob",
                                        "a*n@example.org",
                                        "ann@example.org*",
                                        "ann@*bob@example.org",
                                        "a n@example.org*bob@example.org",
                                        "\"ann@example.org*bob\"@example.org"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct ph_bytes user;
        struct ph_bytes administrator;
        if (ph_support_split_name(ph_bytes_str(names[i]), &user, &administrator)) {
            fail_msg("%s was split", names[i]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_is_split_at_the_first_star_of_its_domain),
        cmocka_unit_test(other_names_stay_whole),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
