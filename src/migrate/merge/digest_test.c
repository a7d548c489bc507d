/* SPDX-License-Identifier: Apache-2.0 */
/* Digests are stored, so these values must never change. */
#include "migrate/merge/digest.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static const uint8_t WANTED[] = {0xb0, 0x88, 0x80, 0x29, 0x8c, 0x02, 0xfa, 0x69,
                                 0x2d, 0x31, 0x89, 0x23, 0x34, 0x67, 0x54, 0xf7};

static bool has_wanted_digest(struct ph_bytes text, size_t piece_len)
{
    struct ph_content_hasher hasher;
    ph_content_hasher_begin(&hasher);
    for (; text.len > 0; text = ph_bytes_from(text, piece_len)) {
        ph_content_hasher_write(&hasher, ph_bytes_first(text, piece_len));
    }
    const struct ph_content_hash hash = ph_content_hasher_end(&hasher);
    return memcmp(hash.digest.b, WANTED, sizeof WANTED) == 0;
}

static void test_every_form_has_one_digest(void **state)
{
    (void)state;
    const struct ph_bytes forms[] = {
        PH_BYTES("Subject: a\n\nFrom b\n\x80\n--boundary-LibPST-iamunique-_-_-"),
        PH_BYTES("Subject: a\r\n\r\nFrom b\r\n\0\r\n--boundary-LibPST-iamunique-17_-_-\r\n\r\n"),
        PH_BYTES(
            "X-GM-THRID: 1\r\nX-Gmail-Labels: a,\r\n b\r\nX-Mozilla-Status: 0001\r\nSubject: a\r\nStatus: RO\r\n"
            "Lines: 3\r\n\r\n>>From b\r\n\x80\r\n--boundary-LibPST-iamunique-2_-_-\r\n"),
    };
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        for (size_t piece_len = 1; piece_len <= forms[i].len; piece_len++) {
            assert_true(has_wanted_digest(forms[i], piece_len));
        }
    }
}

static void test_a_field_in_the_body_counts(void **state)
{
    (void)state;
    assert_false(has_wanted_digest(
        PH_BYTES("Subject: a\n\nStatus: RO\nFrom b\n\x80\n--boundary-LibPST-iamunique-_-_-"), 100));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_form_has_one_digest),
                                       cmocka_unit_test(test_a_field_in_the_body_counts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
