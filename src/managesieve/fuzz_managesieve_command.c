/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses a client's bytes in one piece and byte by byte. Both must give the same commands, within the budget.
 */
#include <assert.h>

#include "managesieve/parser.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct ph_managesieve_budget budget = {.kept_bytes = 200, .total_bytes = 1000};

static enum ph_managesieve_parse feed_bytewise(struct ph_managesieve_parser *parser, struct ph_bytes input)
{
    enum ph_managesieve_parse result = PH_MANAGESIEVE_NEEDS_MORE;
    for (size_t i = 0; i < input.len; i++) {
        size_t consumed = 0;
        assert(result == PH_MANAGESIEVE_NEEDS_MORE);
        result = ph_managesieve_parser_feed(parser, &budget, ph_bytes_of(input.ptr + i, 1), &consumed);
        assert(consumed == 1);
    }
    return result;
}

static void compare(const struct ph_managesieve_parser *a, const struct ph_managesieve_parser *b)
{
    size_t kept_bytes = 0;
    assert(a->problem == b->problem && a->is_too_large == b->is_too_large && a->word_count == b->word_count);
    assert(a->total_bytes <= budget.total_bytes);
    for (unsigned i = 0; i < a->word_count; i++) {
        const struct ph_bytes word = ph_managesieve_parser_word(a, i);
        assert(word.ptr != NULL && a->words[i].is_string == b->words[i].is_string);
        assert(a->is_too_large || ph_bytes_eq(word, ph_managesieve_parser_word(b, i)));
        kept_bytes += word.len;
    }
    assert(kept_bytes <= budget.kept_bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_bytes rest = ph_bytes_of(data, size);
    enum ph_managesieve_parse result = PH_MANAGESIEVE_COMPLETE;
    while (rest.len > 0 && result == PH_MANAGESIEVE_COMPLETE) {
        struct ph_managesieve_parser whole = {0};
        struct ph_managesieve_parser pieces = {0};
        size_t consumed = 0;
        result = ph_managesieve_parser_feed(&whole, &budget, rest, &consumed);
        assert(consumed > 0 && consumed <= rest.len);
        assert(result != PH_MANAGESIEVE_NEEDS_MORE || consumed == rest.len);
        const enum ph_managesieve_parse again = feed_bytewise(&pieces, ph_bytes_first(rest, consumed));
        assert(again == result);
        if (result == PH_MANAGESIEVE_COMPLETE) {
            compare(&whole, &pieces);
        }
        ph_managesieve_parser_reset(&whole);
        ph_managesieve_parser_reset(&pieces);
        rest = ph_bytes_from(rest, consumed);
    }
    return 0;
}
