/* SPDX-License-Identifier: Apache-2.0 */
#include "pop3/request.h"

#include "pop3/session.h"

enum ph_reading ph_pop3_read(void *state, unsigned mode, struct ph_bytes input, struct ph_arena *arena,
                             void *out_request, size_t *out_consumed)
{
    (void)state;
    (void)arena;
    struct ph_pop3_request *request = out_request;
    /* Clients send tokens as initial responses, although RFC 5034 allows only short ones. */
    const bool is_sasl = mode != 0 || ph_bytes_istarts(input, PH_BYTES("AUTH OAUTHBEARER ")) ||
                         ph_bytes_istarts(input, PH_BYTES("AUTH XOAUTH2 "));
    struct ph_bytes line;
    request->line =
        ph_pop3_line_take(input, is_sasl ? PH_POP3_SASL_LINE_MAX : PH_POP3_COMMAND_MAX, &line, out_consumed);
    if (request->line == PH_POP3_LINE_READY && mode != 0) {
        request->command.text = line;
    } else if (request->line == PH_POP3_LINE_READY) {
        ph_pop3_command_parse(line, &request->command);
        const struct ph_pop3_row *row = ph_pop3_row_find(request->command.keyword);
        request->row = row == NULL ? 0 : ph_pop3_row_number(row);
    }
    return request->line == PH_POP3_LINE_NEEDS_MORE ? PH_READING_WAITS : PH_READING_PAUSES;
}

static const struct ph_field fields[] = {
    PH_FIELD(struct ph_pop3_request, line, NUMBER, PH_POP3_LINE_HAS_NUL),
    PH_FIELD(struct ph_pop3_request, row, NUMBER, UINT8_MAX),
    PH_FIELD(struct ph_pop3_request, command.text, BYTES, PH_POP3_SASL_LINE_MAX),
    PH_FIELD(struct ph_pop3_request, command.words[0], BYTES, PH_POP3_SASL_LINE_MAX),
    PH_FIELD(struct ph_pop3_request, command.words[1], BYTES, PH_POP3_SASL_LINE_MAX),
    PH_FIELD(struct ph_pop3_request, command.word_count, NUMBER, PH_POP3_SASL_LINE_MAX),
};

const struct ph_reader ph_pop3_reader = {.read = ph_pop3_read,
                                         .request = PH_FORM(struct ph_pop3_request, fields)};
