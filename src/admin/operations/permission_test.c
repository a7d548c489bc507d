/* SPDX-License-Identifier: Apache-2.0 */
/* The rights check of an argument that names a destination, for the administrator of example.org. */
#include "admin/operations/permission.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "auth/credential/tokens.h"
#include "auth/test_logins.h"
#include "db/test_engine.h"

static struct ph_test_logins t;

static int set_up(void **state)
{
    (void)state;
    ph_test_logins_open(&t);
    return ph_domain_add(t.accounts, PH_BYTES("rival.example"), &t.store.err);
}

static int tear_down(void **state)
{
    (void)state;
    ph_test_logins_close(&t);
    return 0;
}

static int check_poster(const char *who)
{
    const struct ph_admin admin = {.db = t.store.db, .accounts = t.accounts};
    const struct ph_grant grant = {PH_TOKEN_ACCOUNTS, PH_BYTES("example.org")};
    json_auto_t *arguments = json_pack("{s:s, s:s}", "group", "staff@example.org", "who", who);
    const struct ph_admin_request request = {"poster add", arguments, .grant = &grant};
    return ph_admin_check(&admin, &request, &(struct ph_error){0});
}

static void only_another_domain_of_the_site_is_denied(void **state)
{
    (void)state;
    assert_int_equal(check_poster("ann@example.org"), PH_OK);
    assert_int_equal(check_poster("ann@outside.example"), PH_OK);
    assert_int_equal(check_poster("ann@rival.example"), PH_EDENIED);
}

/* The API answers the first two with 503, and PH_EDENIED with 403. */
static void a_failed_lookup_is_no_denial(void **state)
{
    (void)state;
    static const int failures[] = {PH_EUNAVAILABLE, PH_EBUSY, PH_ECORRUPT};
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++) {
        ph_test_engine_change(t.store.db, (struct ph_test_engine_changes){.read_failure = failures[i]});
        assert_int_equal(check_poster("ann@outside.example"), failures[i]);
        assert_int_equal(check_poster("ann@rival.example"), failures[i]);
        assert_int_equal(check_poster("ann@example.org"), PH_OK);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_another_domain_of_the_site_is_denied, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_failed_lookup_is_no_denial, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
