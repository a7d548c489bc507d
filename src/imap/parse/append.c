/* SPDX-License-Identifier: Apache-2.0 */
#include "imap/parse/append.h"

struct parsing {
    struct ph_imap_reader *reader;
    struct ph_imap_append_state *state;
    struct ph_imap_append_step **last;
    bool is_done;
};

static struct ph_imap_append_step *add_step(struct parsing *parsing, enum ph_imap_append_kind kind)
{
    struct ph_imap_append_step *step = ph_arena_zalloc(parsing->reader->arena, sizeof *step);
    step->kind = kind;
    *parsing->last = step;
    parsing->last = &step->next;
    parsing->is_done = kind == PH_IMAP_APPEND_LITERAL || kind == PH_IMAP_APPEND_STORE;
    return step;
}

/* "{310}", "~{310}" or "UTF8 (~{310}", at the end of the text. The framing reads the length. */
static bool take_literal(struct parsing *parsing)
{
    struct ph_imap_reader *reader = parsing->reader;
    if (ph_imap_word(reader, "UTF8")) {
        parsing->state->is_wrapped = true;
        if (!ph_imap_take(reader, ' ') || !ph_imap_take(reader, '(') || !ph_imap_peek(reader, '~')) {
            return false;
        }
    }
    (void)ph_imap_take(reader, '~');
    add_step(parsing, PH_IMAP_APPEND_LITERAL);
    return ph_imap_peek(reader, '{') && ph_bytes_find(reader->rest, '}') + 1 == reader->rest.len;
}

/* One part of a CATENATE list. */
static bool take_part(struct parsing *parsing)
{
    struct ph_imap_reader *reader = parsing->reader;
    if (ph_imap_word(reader, "URL")) {
        return ph_imap_take(reader, ' ') &&
               ph_imap_astring(reader, &add_step(parsing, PH_IMAP_APPEND_URL)->url);
    }
    struct ph_imap_reader ahead = *reader;
    return (ph_imap_word(&ahead, "UTF8") || (ph_imap_word(reader, "TEXT") && ph_imap_take(reader, ' '))) &&
           take_literal(parsing);
}

/* Flags, date, and the literal or the first part. */
static bool take_message(struct parsing *parsing)
{
    struct ph_imap_reader *reader = parsing->reader;
    struct ph_imap_append_step *step = add_step(parsing, PH_IMAP_APPEND_BEGIN);
    parsing->state->has_message = true;
    if (ph_imap_peek(reader, '(') &&
        !(ph_imap_flag_list(reader, &step->flags) && ph_imap_take(reader, ' '))) {
        return false;
    }
    step->has_date = ph_imap_peek(reader, '"');
    if (step->has_date && !(ph_imap_date_time(reader, &step->date_ms) && ph_imap_take(reader, ' '))) {
        return false;
    }
    if (!ph_imap_word(reader, "CATENATE")) {
        return take_literal(parsing);
    }
    parsing->state->is_in_list = true;
    return ph_imap_take(reader, ' ') && ph_imap_take(reader, '(') && take_part(parsing);
}

static bool take_next(struct parsing *parsing)
{
    struct ph_imap_reader *reader = parsing->reader;
    struct ph_imap_append_state *state = parsing->state;
    if (state->is_in_list && ph_imap_take(reader, ')')) {
        state->is_in_list = false;
        add_step(parsing, PH_IMAP_APPEND_END);
        return true;
    }
    if (!state->is_in_list && ph_imap_at_end(reader)) {
        add_step(parsing, PH_IMAP_APPEND_STORE);
        return state->has_message;
    }
    return ph_imap_take(reader, ' ') && (state->is_in_list ? take_part(parsing) : take_message(parsing));
}

bool ph_imap_append_steps(struct ph_imap_reader *reader, struct ph_imap_append_state *state,
                          struct ph_imap_append_step **out_steps)
{
    struct parsing parsing = {.reader = reader, .state = state, .last = out_steps};
    bool is_good = !state->is_wrapped || ph_imap_take(reader, ')');
    *out_steps = NULL;
    state->is_wrapped = false;
    while (is_good && !parsing.is_done) {
        is_good = ph_imap_spend(reader) && take_next(&parsing);
    }
    return is_good;
}

bool ph_imap_append_is_at_url(struct ph_bytes line)
{
    const uint8_t *open = line.len == 0 ? NULL : memrchr(line.ptr, '{', line.len);
    size_t len = open == NULL ? 0 : (size_t)(open - line.ptr);
    while (len > 0 && line.ptr[len - 1] == ' ') {
        len--;
    }
    return len >= 3 && ph_bytes_ieq(ph_bytes_of(line.ptr + len - 3, 3), PH_BYTES("URL"));
}
