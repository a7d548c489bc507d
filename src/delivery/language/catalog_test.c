/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/language/catalog.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

struct fixture {
    struct ph_catalogs *catalogs;
    struct ph_arena arena;
    struct ph_error err;
};

static int set_up(void **state)
{
    struct fixture *f = test_calloc(1, sizeof *f);
    ph_arena_init(&f->arena, 0);
    *state = f;
    return ph_catalogs_new(&(struct ph_catalogs_options){0}, &f->catalogs, &f->err);
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ph_catalogs_free(&f->catalogs);
    ph_arena_fini(&f->arena);
    test_free(f);
    return 0;
}

static int add(struct fixture *f, const char *path, const char *content)
{
    return ph_catalogs_add(f->catalogs, path, ph_bytes_str(content), &f->err);
}

static const char *said(struct fixture *f, const char *tag, const char *english)
{
    struct ph_wording wording;
    (void)ph_catalogs_find(f->catalogs, ph_bytes_str(tag), &wording);
    return ph_say(&wording, &f->arena, english, "subject", "{{subject}}!", NULL);
}

static void tags_have_one_spelling(void **state)
{
    static const char *const wrong[] = {"",   "d",     "deut", "de-",   "-de",
                                        "d1", "de at", "de-a", "../de", "de-abcdefghi"};
    char tag[PH_LANGUAGE_TAG_MAX];
    (void)state;
    assert_true(ph_language_tag(PH_BYTES("pt_BR"), tag));
    assert_string_equal(tag, "pt-br");
    assert_true(ph_language_tag(PH_BYTES("es-419"), tag));
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_false(ph_language_tag(ph_bytes_str(wrong[i]), tag));
    }
}

static void a_value_is_not_searched_for_placeholders(void **state)
{
    assert_string_equal(said(*state, "", "Rejected: {{subject}}"), "Rejected: {{subject}}!");
    assert_string_equal(said(*state, "DE-ch", "Rejected: {{subject}}"), "Abgewiesen: {{subject}}!");
    assert_string_equal(said(*state, "nl", "Rejected: {{subject}}"), "Rejected: {{subject}}!");
}

static void a_missing_text_comes_from_the_base_language_and_then_from_english(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(add(f, "/x/de_AT.json", "{\"Save\": \"Sichern\", \"Add\": \"\"}"), PH_OK);
    assert_int_equal(add(f, "nl.json", "{\"Save\": \"Opslaan\"}"), PH_OK);
    assert_int_equal(add(f, "en.json", "{\"Add\": \"Insert\"}"), PH_OK);
    assert_string_equal(said(f, "de-at", "Save"), "Sichern");
    assert_string_equal(said(f, "de-at", "Add"), "Hinzufügen");
    assert_string_equal(said(f, "de", "Save"), "Speichern");
    assert_string_equal(said(f, "nl", "Add"), "Insert");
    assert_string_equal(said(f, "", "Add"), "Insert");
    assert_null(ph_catalogs_warning(f->catalogs));
}

static void a_faulty_catalog_is_refused_with_its_cause(void **state)
{
    static const char *const cases[][3] = {
        {"german.json", "{}", "named after its language"},
        {"de.po", "{}", "named after its language"},
        {"de.json", "", "de.json:1: "},
        {"de.json", "{\n\"Save\": \"a\",\n\"Save\": \"b\"}", "de.json:3: duplicate"},
        {"de.json", "[]", "expected a JSON object"},
        {"de.json", "{\"Save\": 1}", "\"Save\": expected a string"},
        {"de.json", "{\"Rejected: {{subject}}\": \"{{Betreff}}\"}", "has no placeholder {{Betreff}}"},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(add(f, cases[i][0], cases[i][1]), PH_EINVALID);
        assert_non_null(strstr(f->err.text, cases[i][2]));
    }
}

static void an_unknown_key_is_only_warned_of(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(add(f, "pl.json", "{\"Restored {{count}} messages._few\": \"{{count}}\"}"), PH_OK);
    assert_null(ph_catalogs_warning(f->catalogs));
    assert_int_equal(add(f, "pl.json", "{\"Safe\": \"x\"}"), PH_OK);
    assert_string_equal(ph_catalogs_warning(f->catalogs), "pl.json: the server has no text \"Safe\"");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tags_have_one_spelling),
        cmocka_unit_test_setup_teardown(a_value_is_not_searched_for_placeholders, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_missing_text_comes_from_the_base_language_and_then_from_english,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_faulty_catalog_is_refused_with_its_cause, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_unknown_key_is_only_warned_of, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
