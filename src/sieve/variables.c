/* SPDX-License-Identifier: Apache-2.0 */
/* Variables at run time (RFC 5229). */
#include "sieve/run-private.h"

struct ph_buf *ph_sieve_variable(struct ph_sieve_run *run, unsigned index)
{
    const struct ph_sieve_variable *variable = &run->frame->script->variables.items[index];
    if (!variable->is_global) {
        return &run->frame->variables[index];
    }
    (void)ph_sieve_spend(run, run->globals.count);
    for (size_t i = 0; i < run->globals.count; i++) {
        if (ph_bytes_ieq(run->globals.items[i].name, variable->name)) {
            return &run->globals.items[i].value;
        }
    }
    ph_array_push(&run->globals, (struct ph_sieve_global){variable->name, PH_BUF(PH_SIEVE_VALUE_BYTES_MAX)});
    return &run->globals.items[run->globals.count - 1].value;
}

void ph_sieve_assign(struct ph_sieve_run *run, struct ph_buf *variable, struct ph_bytes value)
{
    size_t capacity = variable->cap;
    ph_buf_clear(variable);
    ph_buf_bytes(variable, ph_sieve_truncate(value, PH_SIEVE_VALUE_BYTES_MAX));
    (void)(ph_sieve_hold(run, variable->cap - capacity) && ph_sieve_spend(run, variable->len / 8));
}

void ph_sieve_set_matches(struct ph_sieve_run *run, const struct ph_sieve_captures *captures)
{
    struct ph_sieve_frame *frame = run->frame;
    ph_buf_clear(&frame->match_text);
    frame->matches.count = captures->count;
    for (unsigned i = 0; i < captures->count; i++) {
        frame->matches.items[i] = ph_sieve_truncate(captures->items[i], PH_SIEVE_VALUE_BYTES_MAX);
        ph_buf_bytes(&frame->match_text, frame->matches.items[i]);
    }
    struct ph_bytes rest = ph_buf_view(&frame->match_text);
    (void)ph_sieve_spend(run, rest.len / 8);
    for (unsigned i = 0; i < captures->count; i++) {
        frame->matches.items[i] = ph_bytes_first(rest, frame->matches.items[i].len);
        rest = ph_bytes_from(rest, frame->matches.items[i].len);
    }
}

static struct ph_bytes expand(struct ph_sieve_run *run, const struct ph_sieve_string *string)
{
    if (string->pieces == NULL) {
        return string->text;
    }
    ph_buf_clear(&run->text);
    for (unsigned i = 0; i < string->piece_count && ph_sieve_spend(run, 4); i++) {
        const struct ph_sieve_piece *piece = &string->pieces[i];
        if (piece->kind == PH_SIEVE_PIECE_TEXT) {
            ph_buf_bytes(&run->text, piece->text);
        } else if (piece->kind == PH_SIEVE_PIECE_VARIABLE) {
            ph_buf_bytes(&run->text, ph_buf_view(ph_sieve_variable(run, piece->index)));
        } else if (piece->index < run->frame->matches.count) {
            ph_buf_bytes(&run->text, run->frame->matches.items[piece->index]);
        }
    }
    return ph_sieve_scratch_text(run, ph_sieve_view(run, &run->text));
}

struct ph_bytes ph_sieve_expand(struct ph_sieve_run *run, const struct ph_sieve_argument *argument)
{
    return argument == NULL ? (struct ph_bytes){NULL, 0} : expand(run, argument->strings);
}

struct ph_sieve_strings ph_sieve_expand_list(struct ph_sieve_run *run,
                                             const struct ph_sieve_argument *argument)
{
    if (argument != NULL && argument->count == 1 && argument->strings->pieces == NULL) {
        return (struct ph_sieve_strings){&argument->strings->text, 1};
    }
    if (argument == NULL || !ph_sieve_hold_scratch(run, argument->count * sizeof(struct ph_bytes))) {
        return (struct ph_sieve_strings){NULL, 0};
    }
    struct ph_bytes *items = ph_arena_alloc(&run->scratch, argument->count * sizeof *items);
    for (size_t i = 0; i < argument->count; i++) {
        items[i] = expand(run, &argument->strings[i]);
    }
    return (struct ph_sieve_strings){items, argument->count};
}

static uint8_t change_case(const struct ph_sieve_node *node, uint8_t c, bool is_first)
{
    if (is_first && ph_sieve_has(node, PH_SIEVE_TAG(LOWERFIRST) | PH_SIEVE_TAG(UPPERFIRST))) {
        return ph_sieve_has(node, PH_SIEVE_TAG(LOWERFIRST)) ? ph_sieve_lower(c) : ph_sieve_upper(c);
    }
    if (ph_sieve_has(node, PH_SIEVE_TAG(LOWER))) {
        return ph_sieve_lower(c);
    }
    return ph_sieve_has(node, PH_SIEVE_TAG(UPPER)) ? ph_sieve_upper(c) : c;
}

static void put_byte(const struct ph_sieve_node *node, uint8_t c, struct ph_buf *out)
{
    static const char digits[] = "0123456789ABCDEF";
    if (ph_sieve_has(node, PH_SIEVE_TAG(ENCODEURL)) && !ph_sieve_is_word(c) && !ph_sieve_is_in(c, "-.~")) {
        const char encoded[] = {'%', digits[c >> 4], digits[c & 0x0F]};
        ph_buf_append(out, encoded, sizeof encoded);
    } else {
        ph_buf_byte(out, c);
    }
}

void ph_sieve_set(struct ph_sieve_run *run, const struct ph_sieve_node *node, struct ph_bytes value)
{
    if ((node->tags & ~PH_SIEVE_TAG(FIRST)) != 0 && ph_sieve_spend(run, 2 * value.len)) {
        const char *quoted = ph_sieve_has(node, PH_SIEVE_TAG(QUOTEWILDCARD)) ? "*?\\" : "";
        quoted = ph_sieve_has(node, PH_SIEVE_TAG(QUOTEREGEX)) ? "\\^$.[]|()*+?{}" : quoted;
        ph_buf_clear(&run->text);
        for (size_t i = 0; i < value.len; i++) {
            if (ph_sieve_is_in(value.ptr[i], quoted)) {
                put_byte(node, '\\', &run->text);
            }
            put_byte(node, change_case(node, value.ptr[i], i == 0), &run->text);
        }
        value = ph_sieve_view(run, &run->text);
        if (ph_sieve_has(node, PH_SIEVE_TAG(LENGTH))) {
            size_t length = ph_sieve_length(value);
            ph_buf_clear(&run->text);
            ph_buf_u64(&run->text, length);
            value = ph_buf_view(&run->text);
        }
    }
    ph_sieve_assign(run, ph_sieve_variable(run, node->arguments[0]->strings->variable), value);
}
