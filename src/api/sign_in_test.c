/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>

#include "api/sign_in.h"

/* A mirror refuses every password, and needs no store for that. */
static bool needs_https(const char *peer, bool has_tls)
{
    struct ph_admin admin = {.is_mirror = true};
    struct ph_http_request request = {.has_tls = has_tls};
    struct ph_web_session session = {.user = ph_id_stored(PH_BYTES("ann@example.org"))};
    struct ph_error err = {0};
    const struct ph_page_call call = {
        .admin = &admin, .request = &request, .page = PH_WEB_CONSOLE, .session = &session, .err = &err};
    struct sockaddr_in address = {.sin_family = AF_INET};
    assert_int_equal(inet_pton(AF_INET, peer, &address.sin_addr), 1);
    ph_address_from_sockaddr((const struct sockaddr *)&address, &request.peer);
    assert_int_equal(ph_page_check_password(&call, PH_BYTES("secret"), "wrong"), PH_EDENIED);
    return strstr(err.text, "mirror") == NULL && strstr(err.text, "HTTPS") != NULL;
}

static void test_a_password_from_another_machine_needs_https(void **state)
{
    (void)state;
    assert_true(needs_https("192.0.2.1", false));
    assert_false(needs_https("192.0.2.1", true));
    assert_false(needs_https("127.0.0.1", false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_password_from_another_machine_needs_https)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
