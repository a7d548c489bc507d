/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/acl/rights.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

static void expect_letters(const char *read, const char *written, const char *with_obsolete)
{
    unsigned rights;
    char text[PH_RIGHTS_TEXT_MAX];
    assert_true(ph_rights_parse(ph_bytes_str(read), &rights));
    ph_rights_format(rights, false, text);
    assert_string_equal(text, written);
    ph_rights_format(rights, true, text);
    assert_string_equal(text, with_obsolete);
}

/* RFC 4314 section 2.1.1. */
static void obsolete_letters_stand_for_their_members(void **state)
{
    (void)state;
    unsigned rights;
    expect_letters("lrswida", "lrswitea", "lrswitead");
    expect_letters("lrswikda", "lrswiktea", "lrswikteacd");
    expect_letters("lrswicda", "lrswikxtea", "lrswikxteacd");
    expect_letters("x", "x", "xc");
    expect_letters("", "", "");
    expect_letters("lrswipkxtea", "lrswipkxtea", "lrswipkxteacd");
    assert_false(ph_rights_parse(PH_BYTES("lrQs"), &rights));
    assert_false(ph_rights_parse(PH_BYTES("lrqs"), &rights));
    assert_false(ph_rights_parse(PH_BYTES("l r"), &rights));
    assert_false(ph_rights_parse(PH_BYTES("l0"), &rights));
    assert_int_equal(ph_rights_of_row(PH_BYTES("l r z")), PH_RIGHT_LOOKUP | PH_RIGHT_READ);
}

/* The examples of COPY and APPEND in RFC 4314 section 4. */
static void flags_are_set_as_far_as_rights_go(void **state)
{
    (void)state;
    const struct ph_message_kept both = {.flags = PH_FLAG_DRAFT | PH_FLAG_DELETED | PH_FLAG_SEEN,
                                         .keywords = PH_BYTES("$Forwarded")};
    unsigned rights;
    assert_true(ph_rights_parse(PH_BYTES("rwis"), &rights));
    struct ph_message_kept kept = ph_rights_kept(rights, &both);
    assert_int_equal(kept.flags, PH_FLAG_DRAFT | PH_FLAG_SEEN);
    assert_true(ph_bytes_eq(kept.keywords, PH_BYTES("$Forwarded")));
    assert_true(ph_rights_parse(PH_BYTES("rsti"), &rights));
    kept = ph_rights_kept(rights, &both);
    assert_int_equal(kept.flags, PH_FLAG_DELETED | PH_FLAG_SEEN);
    assert_int_equal(kept.keywords.len, 0);
}

/* ---- Lists ---- */

static const char *const users[] = {"bob@example.org", "carol@example.org"};
static const char *const identifiers[] = {"bob@example.org",
                                          "carol@example.org",
                                          "anyone",
                                          "-bob@example.org",
                                          "-carol@example.org",
                                          "-anyone",
                                          "$bob@example.org",
                                          "--bob@example.org",
                                          "bob@example.org.uk",
                                          "owner"};
enum { IDENTIFIERS = sizeof identifiers / sizeof identifiers[0] };

static uint64_t seed = 6;

static unsigned pick(unsigned below)
{
    seed = seed * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(seed >> 33) % below;
}

/* Right by right: given by one of two entries, and taken by none of two. */
static unsigned expected(const unsigned rights[IDENTIFIERS], unsigned user)
{
    unsigned result = 0;
    for (unsigned right = 1; right <= PH_RIGHT_ADMINISTER; right <<= 1) {
        bool is_given = (rights[user] & right) != 0 || (rights[2] & right) != 0;
        bool is_taken = (rights[3 + user] & right) != 0 || (rights[5] & right) != 0;
        result |= is_given && !is_taken ? right : 0;
    }
    return result;
}

static void a_list_gives_and_takes(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 20000; round++) {
        unsigned rights[IDENTIFIERS];
        struct ph_acl_entry entries[IDENTIFIERS];
        size_t count = 0;
        unsigned first = pick(IDENTIFIERS); /* their order does not count */
        for (unsigned i = 0; i < IDENTIFIERS; i++) {
            unsigned at = (first + i) % IDENTIFIERS;
            rights[at] = pick(2) == 0 ? 0 : pick(PH_RIGHTS_ALL + 1);
            if (rights[at] != 0) {
                entries[count++] =
                    (struct ph_acl_entry){.stored = ph_bytes_str(identifiers[at]), .rights = rights[at]};
            }
        }
        for (unsigned user = 0; user < 2; user++) {
            assert_int_equal(ph_rights_by_acl(entries, count, ph_id_stored(ph_bytes_str(users[user]))),
                             expected(rights, user));
        }
    }
}

static void everybody_has_other_names_in_james(void **state)
{
    (void)state;
    const struct ph_acl_entry entries[] = {
        {.stored = PH_BYTES("bob@example.org"),
         .rights = PH_RIGHT_LOOKUP | PH_RIGHT_WRITE | PH_RIGHT_EXPUNGE},
        {.stored = PH_BYTES("anybody"), .rights = PH_RIGHT_READ},
        {.stored = PH_BYTES("authenticated"), .rights = PH_RIGHT_SEEN},
        {.stored = PH_BYTES("-anybody"), .rights = PH_RIGHT_WRITE},
        {.stored = PH_BYTES("-authenticated"), .rights = PH_RIGHT_EXPUNGE},
    };
    assert_int_equal(ph_rights_by_acl(entries, 5, ph_id_stored(PH_BYTES("bob@example.org"))),
                     PH_RIGHT_LOOKUP | PH_RIGHT_READ | PH_RIGHT_SEEN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(obsolete_letters_stand_for_their_members),
        cmocka_unit_test(flags_are_set_as_far_as_rights_go),
        cmocka_unit_test(a_list_gives_and_takes),
        cmocka_unit_test(everybody_has_other_names_in_james),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
