/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/notice/dsn.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/utf8.h"

#define HEADER "Message-ID: <1@example.org>\r\nSubject: one\r\n two\r\n"
#define CONTENT HEADER "\r\nthe body\r\n"

struct fixture {
    struct ph_queue_recipient recipients[2];
    struct ph_queue_message message;
    struct ph_dsn_entry entries[2];
    struct ph_dsn dsn;
    struct ph_buf out;
};

static int set_up(void **state)
{
    struct fixture *f = test_calloc(1, sizeof *f);
    f->recipients[0] = (struct ph_queue_recipient){
        "bob@example.com", "", 0, {PH_QUEUE_FAILED, "5.1.1", "mx.example.com", "550 5.1.1 unknown", true}};
    f->recipients[1] = (struct ph_queue_recipient){"eve@example.net",
                                                   "rfc822;old@example.net",
                                                   0,
                                                   {PH_QUEUE_PENDING, "", "", "connection refused", false}};
    f->message = (struct ph_queue_message){.sender = "alice@example.org",
                                           .user = "",
                                           .envelope_id = "",
                                           .size = sizeof CONTENT - 1,
                                           .recipients = f->recipients,
                                           .recipient_count = 2};
    f->entries[0] = (struct ph_dsn_entry){0, PH_DSN_FAILED, &f->recipients[0].result};
    f->entries[1] = (struct ph_dsn_entry){1, PH_DSN_DELAYED, &f->recipients[1].result};
    f->dsn = (struct ph_dsn){.hostname = "mail.example.org",
                             .expiry_us = UINT64_C(86400000000),
                             .message = &f->message,
                             .original = PH_BYTES(CONTENT),
                             .entries = f->entries,
                             .entry_count = 1};
    f->out = PH_BUF(1 << 20);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ph_buf_fini(&f->out);
    test_free(f);
    return 0;
}

static bool has(struct fixture *f, const char *text)
{
    ph_buf_clear(&f->out);
    ph_dsn_write(&f->dsn, &f->out);
    return strstr(ph_buf_cstr(&f->out), text) != NULL;
}

static void a_failure_returns_the_message(void **state)
{
    struct fixture *f = *state;
    assert_true(has(f,
                    "\r\n\r\nFinal-Recipient: rfc822; bob@example.com\r\nAction: failed\r\nStatus: 5.1.1\r\n"
                    "Remote-MTA: dns; mx.example.com\r\nDiagnostic-Code: smtp; 550 5.1.1 unknown\r\n"));
    assert_true(has(f, "Content-Type: message/rfc822\r\n\r\n" CONTENT "\r\n--"));
    assert_true(has(f, "In-Reply-To: <1@example.org>\r\n"));
    assert_false(has(f, "Original-"));
}

static void one_report_has_failures_and_delays(void **state)
{
    struct fixture *f = *state;
    f->dsn.entry_count = 2;
    f->message.envelope_id = "a b";
    assert_true(has(f, "Subject: Undelivered"));
    assert_true(has(f, "\r\n\r\nOriginal-Envelope-Id: a b\r\nReporting-MTA: dns; mail.example.org\r\n"));
    assert_true(
        has(f, "Original-Recipient: rfc822;old@example.net\r\nFinal-Recipient: rfc822; eve@example.net\r\n"
               "Action: delayed\r\nStatus: 4.0.0\r\nDiagnostic-Code: X-Posthouse; connection refused\r\n"));
    assert_true(has(f, "Will-Retry-Until: Fri, "));
}

static void only_the_header_is_returned_on_request_and_for_delays(void **state)
{
    struct fixture *f = *state;
    f->message.ret = PH_RETURN_HEADERS;
    assert_true(has(f, "text/rfc822-headers\r\n\r\n" HEADER "\r\n--"));
    f->message.ret = PH_RETURN_FULL;
    f->entries[0].action = PH_DSN_DELAYED;
    assert_true(has(f, "text/rfc822-headers\r\n\r\n" HEADER "\r\n--"));
}

static void a_truncated_original_ends_with_a_whole_field(void **state)
{
    struct fixture *f = *state;
    f->dsn.original.len--;
    assert_true(has(f, "text/rfc822-headers\r\n\r\n" HEADER "\r\n--"));
    f->dsn.original.len = sizeof HEADER - 5;
    assert_true(has(f, "text/rfc822-headers\r\n\r\nMessage-ID: <1@example.org>\r\n\r\n--"));
    f->dsn.original.len = 0;
    assert_false(has(f, "rfc822-headers"));
    assert_false(has(f, "attached"));
}

static void remote_text_cannot_start_a_line(void **state)
{
    struct fixture *f = *state;
    f->recipients[0].result.reply = "550 no\r\nAction: delivered\n--\x1b[2J \xff\xc3\xa9";
    f->recipients[0].result.remote_host = "mx\r\nX-Forged: 1";
    assert_true(has(f, "smtp; 550 no??Action: delivered?--?[2J ??\r\n"));
    assert_false(has(f, "\nX-Forged"));
    assert_true(ph_utf8_is_ascii(ph_buf_view(&f->out)));
}

static void long_replies_are_folded(void **state)
{
    struct fixture *f = *state;
    char reply[PH_QUEUE_REPLY_MAX] = "";
    for (size_t i = 0; i + 1 < sizeof reply; i++) {
        reply[i] = i % 8 == 7 ? ' ' : 'x';
    }
    f->recipients[0].result.reply = reply;
    assert_true(has(f, "xxxxxxx\r\n    xxxxxxx"));
    for (struct ph_bytes rest = ph_buf_view(&f->out); rest.len > 0;) {
        const size_t len = ph_bytes_find_crlf(rest);
        assert_in_range(len, 0, 78);
        rest = ph_bytes_from(rest, len + 2);
    }
}

static void utf8_addresses_use_the_global_types(void **state)
{
    struct fixture *f = *state;
    f->recipients[0].address = "j\xc3\xb6rg@example.com";
    assert_true(has(f, "report-type=global-delivery-status;"));
    assert_true(has(f, "message/global-delivery-status\r\nContent-Transfer-Encoding: 8bit\r\n"));
    assert_true(has(f, "Final-Recipient: utf-8; j\xc3\xb6rg@example.com\r\n"));
    assert_true(has(f, "Content-Type: message/global\r\n"));
}

static void notify_selects_the_actions(void **state)
{
    (void)state;
    assert_true(ph_dsn_is_requested(0, PH_DSN_EXPIRED));
    assert_true(ph_dsn_is_requested(0, PH_DSN_DELAYED));
    assert_false(ph_dsn_is_requested(0, PH_DSN_RELAYED));
    assert_false(ph_dsn_is_requested(PH_NOTIFY_NEVER, PH_DSN_FAILED));
    assert_false(ph_dsn_is_requested(PH_NOTIFY_FAILURE, PH_DSN_DELAYED));
    assert_false(ph_dsn_is_requested(PH_NOTIFY_SUCCESS, PH_DSN_FAILED));
    assert_true(ph_dsn_is_requested(PH_NOTIFY_SUCCESS, PH_DSN_RELAYED));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_failure_returns_the_message),
        TEST(one_report_has_failures_and_delays),
        TEST(only_the_header_is_returned_on_request_and_for_delays),
        TEST(a_truncated_original_ends_with_a_whole_field),
        TEST(remote_text_cannot_start_a_line),
        TEST(long_replies_are_folded),
        TEST(utf8_addresses_use_the_global_types),
        TEST(notify_selects_the_actions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
