/* SPDX-License-Identifier: Apache-2.0 */
/* tests/outbound/test_dkim_verification.py compares the verifier with dkimpy. */
#include "mailauth/verifier.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/wait.h"
#include "dns/test_resolver.h"
#include "mailauth/record.h"
#include "mailauth/signature.h"

#define MESSAGE "From: ann@example.org\r\nSubject: a  test\r\n\r\nSome text. \r\n\r\n"
#define KEY_NAME "s1._domainkey.example.org"

struct fixture {
    struct ph_resolver *resolver;
    struct ph_dkim_verifier *verifier;
    struct ph_dkim_check *check;
    struct ph_buf field;
    struct ph_buf record;
};

static void sign(struct fixture *fixture, enum ph_dkim_algorithm algorithm)
{
    struct ph_dkim_key *key = NULL;
    struct ph_buf private_key = PH_BUF(PH_DKIM_KEY_BYTES_MAX);
    struct ph_buf public_key = PH_BUF(PH_DKIM_KEY_BYTES_MAX);
    struct ph_dkim_message *message = ph_dkim_message_new(1000);
    assert_int_equal(ph_dkim_key_generate(algorithm, &key, NULL), PH_OK);
    assert_int_equal(ph_dkim_key_export(key, &private_key, &public_key, NULL), PH_OK);
    ph_buf_clear(&fixture->record);
    ph_buf_clear(&fixture->field);
    ph_dkim_record(algorithm, ph_buf_view(&public_key), &fixture->record);
    ph_dkim_message_feed(message, PH_BYTES(MESSAGE));
    assert_int_equal(ph_dkim_message_end(message, NULL), PH_OK);
    const struct ph_dkim_identity identity = {"example.org", "s1", key};
    assert_int_equal(ph_dkim_message_sign(message, &identity, 1, &fixture->field, NULL), PH_OK);
    ph_dkim_message_free(&message);
    ph_buf_fini(&public_key);
    ph_buf_wipe(&private_key);
    ph_dkim_key_free(&key);
}

static int set_up(void **state)
{
    struct fixture *fixture = test_calloc(1, sizeof *fixture);
    fixture->resolver = ph_test_resolver_new(false);
    fixture->verifier = ph_dkim_verifier_new(fixture->resolver, &ph_clock_system);
    fixture->field = PH_BUF(PH_DKIM_FIELD_MAX);
    fixture->record = PH_BUF(PH_DKIM_RECORD_MAX);
    sign(fixture, PH_DKIM_ED25519);
    *state = fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    ph_dkim_check_free(&fixture->check);
    ph_dkim_verifier_free(&fixture->verifier);
    ph_resolver_free(&fixture->resolver);
    ph_buf_fini(&fixture->field);
    ph_buf_fini(&fixture->record);
    test_free(fixture);
    return 0;
}

static void publish(struct fixture *fixture)
{
    ph_test_resolver_add(fixture->resolver, KEY_NAME, PH_RR_TXT, ph_buf_cstr(&fixture->record));
}

static void on_done(void *ctx)
{
    ph_wait_done(ctx, PH_OK);
}

/* Feeds COPIES of the signature, and then MESSAGE byte by byte. */
static void start(struct fixture *fixture, unsigned copies, const char *message, struct ph_wait *wait)
{
    ph_dkim_check_free(&fixture->check);
    fixture->check = ph_dkim_check_new(fixture->verifier, 100000);
    for (unsigned i = 0; i < copies; i++) {
        ph_dkim_check_feed(fixture->check, ph_buf_view(&fixture->field));
    }
    for (const char *at = message; *at != '\0'; at++) {
        ph_dkim_check_feed(fixture->check, ph_bytes_of(at, 1));
    }
    ph_wait_init(wait);
    ph_dkim_check_finish(fixture->check, on_done, wait);
}

static struct ph_dkim_results verify(struct fixture *fixture, unsigned copies, const char *message)
{
    struct ph_wait wait;
    start(fixture, copies, message, &wait);
    ph_wait_end(&wait);
    return ph_dkim_check_results(fixture->check);
}

static void expect(struct fixture *fixture, const char *message, enum ph_dkim_status status,
                   const char *reason)
{
    const struct ph_dkim_results results = verify(fixture, 1, message);
    assert_int_equal(results.count, 1);
    assert_string_equal(results.items[0].reason, reason);
    assert_int_equal(results.items[0].status, status);
}

static void both_algorithms_pass_and_detect_changes(void **state)
{
    struct fixture *fixture = *state;
    for (enum ph_dkim_algorithm i = PH_DKIM_RSA; i < PH_DKIM_ALGORITHM_COUNT; i++) {
        sign(fixture, i);
        publish(fixture);
        expect(fixture, MESSAGE, PH_DKIM_PASS, "");
        expect(fixture, "Received: x\r\n" MESSAGE "\r\n", PH_DKIM_PASS, "");
        expect(fixture, MESSAGE "More.\r\n", PH_DKIM_FAIL, "the body hash does not match");
        expect(fixture, "From: eve@example.net\r\n" MESSAGE, PH_DKIM_FAIL, "the signature does not match");
    }
}

static void unsigned_mail_needs_no_lookup(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(ph_dkim_results_summary(verify(fixture, 0, MESSAGE)), PH_DKIM_NONE);
    assert_int_equal(verify(fixture, 0, "").count, 0);
    assert_int_equal(ph_test_resolver_count(fixture->resolver), 0);
}

static void signatures_are_limited(void **state)
{
    struct fixture *fixture = *state;
    publish(fixture);
    const struct ph_dkim_results results = verify(fixture, 100, MESSAGE);
    assert_int_equal(results.count, PH_DKIM_SIGNATURES_MAX);
    assert_int_equal(results.items[PH_DKIM_SIGNATURES_MAX - 1].status, PH_DKIM_PASS);
    assert_int_equal(ph_test_resolver_count(fixture->resolver), PH_DKIM_SIGNATURES_MAX);
}

static void other_records_are_skipped(void **state)
{
    struct fixture *fixture = *state;
    expect(fixture, MESSAGE, PH_DKIM_PERMERROR, "no key is published");
    ph_test_resolver_add(fixture->resolver, KEY_NAME, PH_RR_TXT, "v=spf1 -all");
    expect(fixture, MESSAGE, PH_DKIM_PERMERROR, "no key is published");
    ph_test_resolver_add(fixture->resolver, KEY_NAME, PH_RR_TXT, "v=DKIM1; p=");
    expect(fixture, MESSAGE, PH_DKIM_PERMERROR, "the key is revoked");
    publish(fixture);
    sign(fixture, PH_DKIM_ED25519);
    publish(fixture);
    expect(fixture, MESSAGE, PH_DKIM_PASS, "");
}

static void failure_in_testing_mode_counts_as_unsigned(void **state)
{
    struct fixture *fixture = *state;
    ph_buf_str(&fixture->record, "; t=y");
    publish(fixture);
    assert_int_equal(ph_dkim_results_summary(verify(fixture, 1, MESSAGE)), PH_DKIM_PASS);
    assert_int_equal(ph_dkim_results_summary(verify(fixture, 1, MESSAGE "More.\r\n")), PH_DKIM_NONE);
}

static void dns_failure_is_temporary(void **state)
{
    struct fixture *fixture = *state;
    ph_test_resolver_fail(fixture->resolver, KEY_NAME, PH_RR_TXT, PH_DNS_FAILED);
    expect(fixture, MESSAGE, PH_DKIM_TEMPERROR, "the key lookup failed");
}

static void stopping_the_resolver_completes_a_check(void **state)
{
    struct fixture *fixture = *state;
    struct ph_wait wait;
    ph_test_resolver_stall(fixture->resolver, KEY_NAME);
    start(fixture, 2, MESSAGE, &wait);
    ph_resolver_stop(fixture->resolver);
    ph_wait_end(&wait);
    assert_int_equal(ph_dkim_results_summary(ph_dkim_check_results(fixture->check)), PH_DKIM_TEMPERROR);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(both_algorithms_pass_and_detect_changes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unsigned_mail_needs_no_lookup, set_up, tear_down),
        cmocka_unit_test_setup_teardown(signatures_are_limited, set_up, tear_down),
        cmocka_unit_test_setup_teardown(other_records_are_skipped, set_up, tear_down),
        cmocka_unit_test_setup_teardown(failure_in_testing_mode_counts_as_unsigned, set_up, tear_down),
        cmocka_unit_test_setup_teardown(dns_failure_is_temporary, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stopping_the_resolver_completes_a_check, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
