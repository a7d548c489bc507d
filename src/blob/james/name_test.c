/* SPDX-License-Identifier: Apache-2.0 */
#include "blob/james/name.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>

#include <cmocka.h>

#include "blob/james/probe.h"

#define TIME_UUID "7b4d3c80-c8a5-11f0-8bad-0f1e2d3c4b5a"
#define RANDOM_UUID "7b4d3c80-c8a5-41f0-8bad-0f1e2d3c4b5a"

enum { DAY = 86400, NOW = 1798348800 };

static struct ph_james_blob_name parse(const char *text)
{
    struct ph_blob_id id;
    assert_int_equal(ph_blob_id_parse(ph_bytes_str(text), &id), PH_OK);
    return ph_james_blob_name_parse(&id);
}

static void only_a_uuid_proves_that_a_blob_has_one_message(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        enum ph_james_origin origin;
        uint32_t family;
    } cases[] = {
        {TIME_UUID, PH_JAMES_OURS, 0},
        {"3_693_" TIME_UUID, PH_JAMES_OURS, 3},
        {RANDOM_UUID, PH_JAMES_RANDOM, 0},
        {"1_693_" RANDOM_UUID, PH_JAMES_RANDOM, 1},
        {"2/693/7/b/4d3c80-c8a5-41f0-8bad-0f1e2d3c4b5a", PH_JAMES_RANDOM, 2},
        {"1_693_" RANDOM_UUID "_x", PH_JAMES_HASHED, 1},
        {"1_693_7b4d3c80-c8a5-31f0-8bad-0f1e2d3c4b5a", PH_JAMES_HASHED, 1},
        {"1_693_47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=", PH_JAMES_HASHED, 1},
        {"1/693/4/7/DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFU=", PH_JAMES_HASHED, 1},
        {"e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855", PH_JAMES_HASHED, 0},
        {"1_99999999999999999999999_" RANDOM_UUID, PH_JAMES_HASHED, 0},
        {"1_2_", PH_JAMES_HASHED, 1},
        {"1_2", PH_JAMES_HASHED, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct ph_james_blob_name name = parse(cases[i].text);
        assert_int_equal(name.origin, cases[i].origin);
        assert_int_equal(name.family, cases[i].family);
    }
}

static void the_generation_is_never_lower_than_that_of_james(void **state)
{
    (void)state;
    static const uint64_t durations[] = {1,          7,           3600,         DAY,       DAY + 1,
                                         7ULL * DAY, 30ULL * DAY, 365ULL * DAY, 2ULL * NOW};
    for (size_t i = 0; i < sizeof durations / sizeof durations[0]; i++) {
        for (uint64_t age = 0; age < 2000ULL * DAY; age = age * 3 + 1) {
            const uint64_t seen = NOW - age;
            const struct ph_james_blob_name name = {.family = 1,
                                                    .generation = (uint32_t)(seen / durations[i])};
            struct ph_james_scheme scheme = {0};
            ph_james_scheme_learn(&scheme, &name, seen);
            const uint64_t generation = ph_james_scheme_generation(&scheme, NOW);
            assert_in_range(generation, NOW / durations[i], (NOW + 3600) / durations[i] + 2);
        }
    }
}

static void assert_new_id(const struct ph_james_scheme *scheme, const char *expected)
{
    struct ph_uuid uuid;
    char text[PH_BLOB_ID_TEXT_MAX + 1];
    assert_int_equal(ph_uuid_parse(PH_BYTES(TIME_UUID), &uuid), PH_OK); /* of November 2025 */
    const struct ph_blob_id id = ph_james_scheme_id(scheme, &uuid);
    ph_blob_id_format(&id, text);
    assert_string_equal(text, expected);
    assert_int_equal(ph_james_blob_name_parse(&id).origin, PH_JAMES_OURS);
}

static void learn(struct ph_james_scheme *scheme, const char *text, uint64_t unix_s)
{
    const struct ph_james_blob_name name = parse(text);
    ph_james_scheme_learn(scheme, &name, unix_s);
}

static void new_ids_follow_the_newest_message_of_james(void **state)
{
    (void)state;
    struct ph_james_scheme scheme = {0};
    assert_new_id(&scheme, "1_2147483647_" TIME_UUID);
    learn(&scheme, "4_670_" TIME_UUID, 670ULL * 30 * DAY);
    assert_new_id(&scheme, "4_2147483647_" TIME_UUID);
    learn(&scheme, "2_600_hash", 600ULL * 30 * DAY + 5);
    learn(&scheme, "1_500_hash", 500ULL * 30 * DAY + 5);
    learn(&scheme, "4_671_" TIME_UUID, 671ULL * 30 * DAY);
    assert_new_id(&scheme, "2_680_" TIME_UUID);
    learn(&scheme, "2/601/h/a/sh", 601ULL * 30 * DAY + 5);
    assert_new_id(&scheme, "2/680/7/b/4d3c80-c8a5-11f0-8bad-0f1e2d3c4b5a");
}

static void a_format_needs_a_size_that_differs_from_the_row(void **state)
{
    (void)state;
    assert_int_equal(ph_james_format_of(PH_BYTES("\x28\x01\x02"), 156, 100), PH_JAMES_ENCRYPTED);
    assert_int_equal(ph_james_format_of(PH_BYTES("\x28\x01\x02"), 100, 100), PH_JAMES_PLAIN);
    assert_int_equal(ph_james_format_of(PH_BYTES("\x28\xb5\x2f\xfd\x00"), 50, 100), PH_JAMES_COMPRESSED);
    assert_int_equal(ph_james_format_of(PH_BYTES("\x01\x02"), 128, 100), PH_JAMES_UNREADABLE);
    assert_int_equal(ph_james_format_of(PH_BYTES("(text)\r\n"), 200, 100), PH_JAMES_PLAIN);
    assert_int_equal(ph_james_format_of(PH_BYTES(""), 0, 100), PH_JAMES_PLAIN);
}

static void a_few_lost_or_damaged_blobs_do_not_stop_the_start(void **state)
{
    (void)state;
    struct ph_error err = {0};
    struct ph_james_findings findings = {.counts = {[PH_JAMES_MISSING] = 2}};
    assert_int_equal(ph_james_findings_check(&findings, &err), PH_EINVALID);
    findings.counts[PH_JAMES_PLAIN] = 2;
    findings.counts[PH_JAMES_UNREADABLE] = 1;
    assert_int_equal(ph_james_findings_check(&findings, &err), PH_OK);
    findings.counts[PH_JAMES_ENCRYPTED] = 1;
    assert_int_equal(ph_james_findings_check(&findings, &err), PH_EINVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_uuid_proves_that_a_blob_has_one_message),
        cmocka_unit_test(the_generation_is_never_lower_than_that_of_james),
        cmocka_unit_test(new_ids_follow_the_newest_message_of_james),
        cmocka_unit_test(a_format_needs_a_size_that_differs_from_the_row),
        cmocka_unit_test(a_few_lost_or_damaged_blobs_do_not_stop_the_start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
