/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "blob/segment/recent_places.h"

enum { MESSAGES = 100000 };

static struct ph_blob_note note_of(unsigned number)
{
    struct ph_blob_note note = {.start = number % 700, .size = number, .place = {number, 1, 2, 3}};
    memcpy(note.id.b, &number, sizeof number);
    return note;
}

static void the_latest_are_known_each_by_its_own_place(void **state)
{
    (void)state;
    struct ph_recent_places *places = ph_recent_places_new();
    struct ph_uuid_gen ids;
    static struct ph_uuid messages[MESSAGES];
    struct ph_blob_note header;
    struct ph_blob_note body;
    ph_uuid_gen_init(&ids, &ph_clock_system, &ph_rand_system);
    for (unsigned i = 0; i < MESSAGES; i++) {
        struct ph_blob_note note = note_of(i + 1);
        messages[i] = ph_uuid_gen_next(&ids);
        assert_false(ph_recent_places_find(places, &messages[i], &header, &body));
        ph_recent_places_put(places, &messages[i], &note);
    }
    unsigned known = 0;
    unsigned known_of_late = 0;
    for (unsigned i = 0; i < MESSAGES; i++) {
        struct ph_blob_note note = note_of(i + 1);
        if (!ph_recent_places_find(places, &messages[i], &header, &body)) {
            continue;
        }
        assert_memory_equal(&body, &note, sizeof note);
        assert_memory_equal(header.place, note.place, sizeof note.place);
        assert_int_equal(header.start, 0);
        assert_int_equal(header.size, note.start);
        known++;
        known_of_late += i >= MESSAGES - 1000;
    }
    assert_in_range(known, 30000, 65536);
    assert_in_range(known_of_late, 950, 1000);
    ph_uuid_gen_fini(&ids);
    ph_recent_places_free(&places);
}

static void nobodys_place_is_no_messages(void **state)
{
    (void)state;
    struct ph_recent_places *places = ph_recent_places_new();
    const struct ph_uuid zero = {{0}};
    struct ph_blob_note header;
    struct ph_blob_note body;
    assert_false(ph_recent_places_find(places, &zero, &header, &body));
    ph_recent_places_free(&places);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_latest_are_known_each_by_its_own_place),
        cmocka_unit_test(nobodys_place_is_no_messages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
