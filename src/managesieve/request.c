/* SPDX-License-Identifier: Apache-2.0 */
#include "managesieve/request.h"

#include "managesieve/session.h"
#include "sieve/script.h"

enum { LINE_BYTES = 16 * 1024, PROBLEM_BYTES = 128 };

/* Before login a command only has to hold a SASL response. */
static const struct ph_managesieve_budget login_budget = {LINE_BYTES, LINE_BYTES};
/* After login an oversized script is discarded, so that the client gets an answer and the session continues. */
static const struct ph_managesieve_budget user_budget = {PH_SIEVE_SCRIPT_BYTES_MAX + LINE_BYTES, UINT64_C(64)
                                                                                                     << 20};

enum ph_reading ph_managesieve_read(void *state, unsigned mode, struct ph_bytes input, struct ph_arena *arena,
                                    void *out_request, size_t *out_consumed)
{
    (void)arena;
    struct ph_managesieve_parser *parser = state;
    struct ph_managesieve_request *request = out_request;
    if (ph_managesieve_parser_is_complete(parser)) {
        ph_managesieve_parser_reset(parser);
    }
    request->parse =
        ph_managesieve_parser_feed(parser, mode != 0 ? &user_budget : &login_budget, input, out_consumed);
    if (request->parse != PH_MANAGESIEVE_COMPLETE) {
        return request->parse == PH_MANAGESIEVE_NEEDS_MORE ? PH_READING_WAITS : PH_READING_PAUSES;
    }
    request->is_too_large = parser->is_too_large;
    request->problem = ph_bytes_str(parser->problem);
    request->word_count = parser->word_count;
    for (unsigned i = 0; i < PH_MANAGESIEVE_WORDS_MAX; i++) {
        request->words[i] = ph_managesieve_parser_word(parser, i);
    }
    const struct ph_managesieve_command *command =
        parser->words[0].is_string ? NULL : ph_managesieve_command_find(request->words[0]);
    if (command != NULL) {
        request->command = ph_managesieve_command_number(command);
        request->has_right_arguments = ph_managesieve_command_accepts(command, parser);
    }
    return PH_READING_PAUSES;
}

static void release(void *parser)
{
    ph_managesieve_parser_reset(parser);
}

static const struct ph_field fields[] = {
    PH_FIELD(struct ph_managesieve_request, parse, NUMBER, PH_MANAGESIEVE_OVER_BUDGET),
    PH_FIELD(struct ph_managesieve_request, command, NUMBER, UINT8_MAX),
    PH_FIELD(struct ph_managesieve_request, has_right_arguments, FLAG, 1),
    PH_FIELD(struct ph_managesieve_request, is_too_large, FLAG, 1),
    PH_FIELD(struct ph_managesieve_request, problem, TEXT, PROBLEM_BYTES),
    PH_FIELD(struct ph_managesieve_request, word_count, NUMBER, PH_MANAGESIEVE_WORDS_MAX + 1),
    PH_FIELD(struct ph_managesieve_request, words[0], BYTES, LINE_BYTES),
    PH_FIELD(struct ph_managesieve_request, words[1], BYTES, LINE_BYTES),
    PH_FIELD(struct ph_managesieve_request, words[2], BYTES, LINE_BYTES),
};

const struct ph_reader ph_managesieve_reader = {ph_managesieve_read, sizeof(struct ph_managesieve_parser),
                                                release, PH_FORM(struct ph_managesieve_request, fields)};
