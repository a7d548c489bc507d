/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "mime/base_subject.h"
#include "mime/fold.h"
#include "mime/search_form.h"

static bool finds(const char *needle, const char *text)
{
    struct ph_buf wanted = PH_BUF(4096);
    struct ph_buf scratch = PH_BUF(4096);
    struct ph_buf form = PH_BUF(4096);
    ph_search_needle(ph_bytes_str(needle), &wanted);
    ph_search_form_field(ph_bytes_str(text), &scratch, &form);
    const bool is_found = strstr(ph_buf_cstr(&form), ph_buf_cstr(&wanted)) != NULL;
    ph_buf_fini(&wanted);
    ph_buf_fini(&scratch);
    ph_buf_fini(&form);
    return is_found;
}

static void test_matches(void **state)
{
    (void)state;
    assert_true(finds("annual report", "the Annual\r\n \t REPORT is long enough for a block"));
    assert_true(finds("annual  report", "annual\u00a0report"));
    assert_true(finds("Jerome Dvorak O'Brien", "Jérôme Dvořák O’Brien"));
    assert_true(finds("STRASSE", "Straße"));
    assert_true(finds("istanbul ISPARTA", "İSTANBUL ısparta"));
    assert_true(finds("οδός", "ΟΔΟΣ"));
    assert_true(finds("discount", "dis\u00adco\u200bun\u200dt"));
    assert_true(finds("東京都", "東京\r\n 都"));
    assert_true(finds("ed@müller.example", "Ed <ed@xn--mller-kva.example>"));
    assert_true(finds("ed@xn--mller-kva.example", "Ed <ed@MÜLLER.example>"));
    assert_false(finds("annualreport", "annual report"));
    assert_false(finds("\u200b", "any text"));
    assert_false(finds("कि", "का"));
}

static void test_pieces_do_not_change_the_form(void **state)
{
    (void)state;
    const struct ph_bytes text =
        PH_BYTES("One  two\r\nthree Four five six seven eight \t nine ten eleven twelve  ");
    for (size_t size = 1; size <= text.len; size++) {
        struct ph_search_former former = {0};
        struct ph_buf out = PH_BUF(4096);
        for (size_t at = 0; at < text.len; at += size) {
            ph_search_form_feed(&former, ph_bytes_first(ph_bytes_from(text, at), size), at + size >= text.len,
                                &out);
        }
        assert_string_equal(ph_buf_cstr(&out),
                            "one two three four five six seven eight nine ten eleven twelve ");
        ph_buf_fini(&out);
    }
}

static bool has_topic(const char *subject, bool knows_all_languages, const char *topic)
{
    struct ph_buf folded = PH_BUF(4096);
    ph_fold(ph_bytes_str(subject), &folded);
    const bool has =
        ph_bytes_eq(ph_thread_topic(ph_buf_view(&folded), knows_all_languages), ph_bytes_str(topic));
    ph_buf_fini(&folded);
    return has;
}

static void test_reply_prefixes(void **state)
{
    (void)state;
    static const char *const replies[] = {"回复：plan",  "Отв: plan",      "ΑΠ: plan",        "Trả lời: plan",
                                          "Re[2]: plan", "Réf. : plan",    "AW: [list] plan", "YNT: plan",
                                          "Odp.: plan",  "RE : 답장: plan"};
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        assert_true(has_topic(replies[i], true, "plan"));
        assert_false(has_topic(replies[i], false, "plan"));
    }
    assert_true(has_topic("AW: WG:plan", false, "plan"));
    assert_true(has_topic("Invoice: 7", true, "invoice: 7"));
    assert_true(has_topic("[list]", true, "[list]"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_matches),
        cmocka_unit_test(test_pieces_do_not_change_the_form),
        cmocka_unit_test(test_reply_prefixes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
