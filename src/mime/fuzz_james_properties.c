/* SPDX-License-Identifier: Apache-2.0 */
/* The properties of any message are acceptable to Cassandra: valid UTF-8, and maps without repeated names. */
#include <stdlib.h>

#include "base/utf8.h"
#include "mime/james_values.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_strings(const struct ph_james_strings *strings, bool is_map)
{
    for (size_t i = 0; i < strings->count; i++) {
        check(strings->items[i].ptr != NULL && ph_utf8_is_valid(strings->items[i]));
        if (is_map && i % 2 == 0) {
            check(ph_bytes_eq(ph_james_map_get(strings, strings->items[i]), strings->items[i + 1]));
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes message = ph_bytes_of(data, size);
    struct ph_arena arena;
    struct ph_james_parser parser;
    ph_arena_init(&arena, 0);
    ph_james_parser_init(&parser, &arena);
    if (ph_james_parser_feed(&parser, ph_bytes_first(message, size / 2))) {
        (void)ph_james_parser_feed(&parser, ph_bytes_from(message, size / 2));
    }
    const struct ph_james_properties *found = ph_james_parser_finish(&parser);
    const struct ph_bytes texts[] = {found->media_type, found->subtype, found->id,       found->description,
                                     found->location,   found->md5,     found->encoding, found->disposition};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        check(ph_utf8_is_valid(texts[i]));
    }
    check(found->media_type.len > 0 && found->subtype.len > 0 && found->lines <= size);
    check_strings(&found->languages, false);
    check_strings(&found->type_parameters, true);
    check_strings(&found->disposition_parameters, true);
    ph_arena_fini(&arena);
    return 0;
}
