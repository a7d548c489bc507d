/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/text/idna.h"
#include "base/text/small_file.h"
#include "base/text/spelling.h"

static void check_text(struct ph_bytes file, enum ph_text_form form, const char *expected)
{
    struct ph_buf text = PH_BUF(4096);
    ph_buf_bytes(&text, file);
    ph_text_normalize(&text, form);
    assert_string_equal(ph_buf_cstr(&text), expected);
    ph_buf_fini(&text);
}

static void test_saved_text(void **state)
{
    (void)state;
    check_text(PH_BYTES("\xEF\xBB\xBFx\r\ny\rz\r\r\n\x1A"), PH_TEXT_LINES, "x\ny\nz\n");
    check_text(PH_BYTES("\xFF\xFEx\0\xFC\0\x3D\xD8\0\xDE\r\0\n\0"), PH_TEXT_LINES, "xü😀\n");
    check_text(PH_BYTES("\0x\0y\0"), PH_TEXT_LINES, "xy");
    check_text(PH_BYTES("x\xFC"), PH_TEXT_LINES, "x\xFC");
    check_text(PH_BYTES("\xEF\xBB\xBFx\r\ny\r"), PH_TEXT_KEEP_CRLF, "x\r\ny\r");
    check_text(PH_BYTES("x\ry"), PH_TEXT_KEEP_CRLF, "x\ny");
}

static void test_addresses(void **state)
{
    (void)state;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    assert_true(ph_address_eq(PH_BYTES("ÜLLA@Müller.example"), PH_BYTES("u\u0308lla@XN--mller-kva.example")));
    assert_false(ph_address_eq(PH_BYTES("ülla@example.org"), PH_BYTES("ulla@example.org")));
    assert_string_equal((const char *)ph_idna_address(PH_BYTES("ed@müller.example"), &arena).ptr,
                        "ed@xn--mller-kva.example");
    assert_string_equal((const char *)ph_idna_address(PH_BYTES("ü@müller.example"), &arena).ptr,
                        "ü@müller.example");
    ph_arena_fini(&arena);
}

/* Whatever spelling a name was first given in, every other one must find the stored one. */
static void test_every_spelling_leads_to_the_stored_one(void **state)
{
    (void)state;
    static const char *const names[] = {"иван.мак@x", "Иван.мак@x", "Иван.Мак@x", "ИВАН.МАК@x", "иВан.маК@x"};
    enum { COUNT = sizeof names / sizeof names[0] };
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    for (unsigned i = 0; i < COUNT * COUNT; i++) {
        const struct ph_bytes stored = ph_address_spellings(ph_bytes_str(names[i / COUNT]), &arena).usual;
        const struct ph_spellings tried = ph_address_spellings(ph_bytes_str(names[i % COUNT]), &arena);
        unsigned found = 0;
        for (unsigned k = 0; k < tried.count; k++) {
            found += ph_bytes_eq(tried.list[k], stored);
        }
        assert_int_equal(found, 1);
    }
    assert_int_equal(ph_address_spellings(PH_BYTES("ed@müller.example"), &arena).count, 1);
    ph_arena_fini(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_saved_text),
        cmocka_unit_test(test_addresses),
        cmocka_unit_test(test_every_spelling_leads_to_the_stored_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
