/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "mime/opening.h"

static void check(struct ph_bytes file, const char *expected)
{
    struct ph_buf out = PH_BUF(4096);
    ph_message_open_bytes(file, &out);
    assert_string_equal(ph_buf_cstr(&out), expected);
    ph_buf_fini(&out);
}

static void test_every_spelling_gives_one_message(void **state)
{
    (void)state;
    static const char message[] = "A: b\r\n\r\nc\r\n";
    check(PH_BYTES("A: b\r\n\r\nc\r\n"), message);
    check(PH_BYTES("A: b\n\nc\n"), message);
    check(PH_BYTES("A: b\r\rc\r"), message);
    check(PH_BYTES("A: b\r\r\n\r\r\nc\r\r\n"), message);
    check(PH_BYTES("A: b\r\n\nc\n"), message);
    check(PH_BYTES("\xEF\xBB\xBF"
                   "From ann Mon Jan  1 00:00:00 2024\nA: b\n\nc\n"),
          message);
    check(PH_BYTES("\xFF\xFE"
                   "A\0:\0 \0b\0\n\0\n\0c\0\n\0"),
          message);
    check(PH_BYTES("\0A\0:\0 \0b\0\r\0\r\0c\0\r"), message);
}

static void test_a_correct_header_protects_binary_content(void **state)
{
    (void)state;
    const struct ph_bytes text = PH_BYTES("A: b\r\n\r\n\n\x01\n");
    for (size_t size = 1; size <= text.len; size++) {
        struct ph_line_repair repair = {0};
        struct ph_buf space = PH_BUF(4096);
        for (size_t at = 0; at < text.len; at += size) {
            const struct ph_bytes piece = ph_bytes_first(ph_bytes_from(text, at), size);
            assert_true(ph_bytes_eq(ph_line_repair(&repair, piece, &space), piece));
        }
        ph_buf_fini(&space);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_spelling_gives_one_message),
        cmocka_unit_test(test_a_correct_header_protects_binary_content),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
