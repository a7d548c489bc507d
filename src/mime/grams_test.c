/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "mime/fold.h"
#include "mime/grams.h"

static uint64_t seed;

/* The same numbers in each run. */
static unsigned chance(unsigned below)
{
    seed = seed * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(seed >> 33) % below;
}

struct text {
    struct ph_grams grams;
    struct ph_buf signature;
};

static int set_up(void **state)
{
    struct text *text = calloc(1, sizeof *text);
    ph_buf_init(&text->signature, PH_GRAMS_OCTETS_MAX);
    *state = text;
    return 0;
}

static int tear_down(void **state)
{
    struct text *text = *state;
    ph_buf_fini(&text->signature);
    free(text);
    return 0;
}

static void sign(struct text *text)
{
    ph_buf_clear(&text->signature);
    ph_grams_put(&text->grams, &text->signature);
    assert_false(text->signature.has_overflowed);
}

static void make(struct text *text, struct ph_bytes folded, size_t piece_bytes)
{
    ph_grams_clear(&text->grams);
    while (folded.len > 0) {
        struct ph_bytes piece = ph_bytes_first(folded, piece_bytes);
        while (piece.len < folded.len && (folded.ptr[piece.len] & 0xC0) == 0x80) {
            piece.len++; /* pieces are cut between characters */
        }
        ph_grams_add(&text->grams, piece);
        folded = ph_bytes_from(folded, piece.len);
    }
    sign(text);
}

static bool may_have(const struct text *text, struct ph_bytes needle)
{
    struct ph_grams_asked asked;
    struct ph_grams_signature signature;
    struct ph_bytes rest = ph_buf_view(&text->signature);
    ph_grams_ask(needle, &asked);
    assert_true(ph_grams_next(&rest, &signature));
    assert_int_equal(rest.len, 0);
    return ph_grams_may_have(&signature, &asked);
}

static void test_words(void **state)
{
    struct text *text = *state;
    make(text, PH_BYTES("the quick brown fox jumps over the lazy dog"), SIZE_MAX);
    assert_true(may_have(text, PH_BYTES("quick")));
    assert_true(may_have(text, PH_BYTES("x jump")));
    assert_false(may_have(text, PH_BYTES("quicker")));
    assert_false(may_have(text, PH_BYTES("elephant")));
    assert_true(may_have(text, PH_BYTES("zz"))); /* too short to be known */
    assert_true(may_have(text, PH_BYTES("")));
}

static void test_few_grams_pass_that_are_not_there(void **state)
{
    enum { ASKED = 2000 };
    struct text *text = *state;
    uint8_t letters[1000];
    for (size_t i = 0; i < sizeof letters; i++) {
        letters[i] = (uint8_t)('a' + chance(26));
    }
    make(text, ph_bytes_of(letters, sizeof letters), SIZE_MAX);
    unsigned passed = 0;
    for (unsigned i = 0; i < ASKED; i++) {
        const uint8_t gram[] = {(uint8_t)('a' + i % 26), (uint8_t)('0' + i / 26 % 10),
                                (uint8_t)('a' + i / 260)};
        passed += may_have(text, ph_bytes_of(gram, sizeof gram)) ? 1 : 0;
    }
    assert_in_range(passed, 0, ASKED / 10);
}

static void test_other_scripts(void **state)
{
    struct text *text = *state;
    make(text,
         PH_BYTES("\xE6\x9D\xB1\xE4\xBA\xAC\xE9\x83\xBD \xD0\xBF\xD1\x80\xD0\xB8\xD0\xB2\xD0\xB5\xD1\x82"),
         SIZE_MAX);
    assert_true(may_have(text, PH_BYTES("\xE4\xBA\xAC\xE9\x83\xBD")));
    assert_false(may_have(text, PH_BYTES("\xE4\xBA\xAC\xE6\x9D\xB1"))); /* two characters are enough */
    assert_true(may_have(text, PH_BYTES("\xD1\x80\xD0\xB8\xD0\xB2")));
    assert_false(may_have(text, PH_BYTES("\xD1\x80\xD0\xB8\xD0\xB5\xD1\x82")));
}

static void test_nothing_is_joined_across_a_break(void **state)
{
    struct text *text = *state;
    ph_grams_clear(&text->grams);
    ph_grams_add(&text->grams, PH_BYTES("ab"));
    ph_grams_break(&text->grams);
    ph_grams_add(&text->grams, PH_BYTES("cd"));
    sign(text);
    assert_false(may_have(text, PH_BYTES("abc")));
}

static void test_an_empty_text_has_nothing(void **state)
{
    struct text *text = *state;
    make(text, PH_BYTES(""), SIZE_MAX);
    assert_false(may_have(text, PH_BYTES("abc")));
}

static void test_what_was_not_looked_at_may_have_anything(void **state)
{
    struct text *text = *state;
    ph_buf_clear(&text->signature);
    ph_grams_put_unknown(&text->signature);
    assert_true(may_have(text, PH_BYTES("abc")));
}

/* Of letters, Cyrillic, Chinese and emoji, few of each, so that grams repeat. */
static void put_random(struct ph_buf *out, unsigned characters)
{
    static const char *const list[] = {
        "a", "b", "c", " ", "e", "n", "\xD0\xB0", "\xD0\xB1", "\xE6\x9D\xB1", "\xF0\x9F\x98\x80"};
    for (unsigned i = 0; i < characters; i++) {
        ph_buf_str(out, list[chance(sizeof list / sizeof list[0])]);
    }
}

static void test_never_denies_what_is_there(void **state)
{
    struct text *text = *state;
    struct ph_buf folded = PH_BUF(1 << 16);
    seed = 7;
    for (unsigned round = 0; round < 3000; round++) {
        ph_buf_clear(&folded);
        put_random(&folded, chance(300) + 1);
        make(text, ph_buf_view(&folded), chance(40) + 1);
        size_t from = chance((unsigned)folded.len);
        size_t to = from + chance((unsigned)(folded.len - from)) + 1;
        while ((folded.ptr[from] & 0xC0) == 0x80) {
            from--;
        }
        while (to < folded.len && (folded.ptr[to] & 0xC0) == 0x80) {
            to++;
        }
        assert_true(may_have(text, ph_bytes_of(folded.ptr + from, to - from)));
    }
    ph_buf_fini(&folded);
}

/* A text of letters by chance, as a mail that is to blow up the index: the signature keeps its bounds, and says something still. */
static void test_a_hostile_text(void **state)
{
    struct text *text = *state;
    struct ph_buf folded = PH_BUF(1 << 23);
    seed = 8;
    for (unsigned i = 0; i < 1 << 22; i++) {
        ph_buf_byte(&folded, (uint8_t)('!' + chance(90)));
    }
    make(text, ph_buf_view(&folded), 16384);
    assert_int_equal(text->signature.len, PH_GRAMS_OCTETS_MAX);
    assert_true(may_have(text, ph_bytes_of(folded.ptr + 12345, 50)));
    ph_buf_fini(&folded);
}

static void test_signatures_that_are_none(void **state)
{
    (void)state;
    struct ph_grams_signature signature;
    struct ph_bytes rest = PH_BYTES("\x01");
    assert_false(ph_grams_next(&rest, &signature));
    rest = PH_BYTES("\x02\x00"
                    "12345678");
    assert_false(ph_grams_next(&rest, &signature));
    rest = PH_BYTES("\xFF\xFF"
                    "12345678");
    assert_false(ph_grams_next(&rest, &signature));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_words, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_few_grams_pass_that_are_not_there, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_other_scripts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_nothing_is_joined_across_a_break, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_an_empty_text_has_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_what_was_not_looked_at_may_have_anything, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_never_denies_what_is_there, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_hostile_text, set_up, tear_down),
        cmocka_unit_test(test_signatures_that_are_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
