/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/canonical.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "mailauth/record.h"

static void append(void *ctx, struct ph_bytes bytes)
{
    ph_buf_bytes(ctx, bytes);
}

/* Tries every piece size. */
static void expect_body(const char *input, const char *expected)
{
    const struct ph_bytes text = ph_bytes_str(input);
    for (size_t piece_len = 1; piece_len <= text.len + 1; piece_len++) {
        struct ph_buf out = PH_BUF(4096);
        struct ph_dkim_body body = {.write = append, .ctx = &out};
        for (size_t at = 0; at < text.len; at += piece_len) {
            ph_dkim_body_feed(&body, ph_bytes_first(ph_bytes_from(text, at), piece_len));
        }
        ph_dkim_body_end(&body);
        assert_string_equal(ph_buf_cstr(&out), expected);
        ph_buf_fini(&out);
    }
}

static void bodies_lose_extra_white_space(void **state)
{
    (void)state;
    expect_body("", "");
    expect_body("\r\n \t\r\n\r\n ", "");
    expect_body("one", "one\r\n");
    expect_body("one \t", "one\r\n");
    expect_body("\r\n  one \t two \r\n\r\n \r\nthree\r\n\r\n\r\n", "\r\n one two\r\n\r\n\r\nthree\r\n");
    expect_body(
        "a line of more than two blocks of text \r\nand another line,\twith a tab and  two spaces\r\n\r\n",
        "a line of more than two blocks of text\r\nand another line, with a tab and two spaces\r\n");
}

static void bare_cr_and_lf_are_content(void **state)
{
    (void)state;
    expect_body("a \nb \r\r\n\n\r", "a \nb \r\r\n\n\r\r\n");
}

static void fields_are_unfolded(void **state)
{
    (void)state;
    struct ph_bytes rest = PH_BYTES("SUBJect \t:  Tea  \r\n\t at\tFive \r\nTo:\r\n \r\nCc: last");
    struct ph_buf out = PH_BUF(4096);
    struct ph_header_field field;
    while (ph_header_next(&rest, &field)) {
        ph_dkim_relaxed_field(&field, &out);
    }
    assert_string_equal(ph_buf_cstr(&out), "subject:Tea at Five\r\nto:\r\ncc:last\r\n");
    ph_buf_fini(&out);
}

static bool matches(const char *published)
{
    return ph_dkim_record_matches(ph_bytes_str(published), PH_BYTES("v=DKIM1; k=rsa; p=QUJD"));
}

static void records_match_in_any_valid_spelling(void **state)
{
    (void)state;
    assert_true(matches("p=QUJD"));
    assert_true(matches("v=DKIM1; h=sha1 : sha256; s=email; t=y;\tp = QU JD ;"));
    assert_false(matches(""));
    assert_false(matches("v=DKIM1; p="));
    assert_false(matches("v=DKIM1; p=qujd"));
    assert_false(matches("v=DKIM2; p=QUJD"));
    assert_false(matches("k=ed25519; p=QUJD"));
    assert_false(matches("h=sha1; p=QUJD"));
    assert_false(matches("s=tlsrpt; p=QUJD"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bodies_lose_extra_white_space),
        cmocka_unit_test(bare_cr_and_lf_are_content),
        cmocka_unit_test(fields_are_unfolded),
        cmocka_unit_test(records_match_in_any_valid_spelling),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
