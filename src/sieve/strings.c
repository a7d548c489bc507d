/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles strings: encoded characters (RFC 5228 section 2.4.2.4), then variable references (RFC 5229 section 3, RFC 6609). */
#include "base/local.h"
#include "sieve/compiler-private.h"

enum { VARIABLES_MAX = 1024, VARIABLE_NAME_BYTES_MAX = 64, CODE_POINT_MAX = 0x10FFFF };

static void put_utf8(struct ph_buf *out, uint32_t code)
{
    static const uint8_t lead[] = {0x00, 0xC0, 0xE0, 0xF0};
    unsigned more = (unsigned)(code >= 0x80) + (unsigned)(code >= 0x800) + (unsigned)(code >= 0x10000);
    ph_buf_byte(out, (uint8_t)(lead[more] | code >> (6 * more)));
    while (more-- > 0) {
        ph_buf_byte(out, (uint8_t)(0x80 | ((code >> (6 * more)) & 0x3F)));
    }
}

/* Appends the decoded sequence at the start of TEXT and returns its length, or 0 if there is none. */
static size_t decode_sequence(struct ph_bytes text, struct ph_buf *out, bool *out_is_in_range)
{
    bool is_hex = ph_bytes_istarts(text, PH_BYTES("${hex:"));
    if (!is_hex && !ph_bytes_istarts(text, PH_BYTES("${unicode:"))) {
        return 0;
    }
    size_t at = ph_bytes_find(text, ':') + 1;
    for (bool is_first = true;; is_first = false) {
        while (ph_sieve_is_in(ph_sieve_peek(text, at), " \t\r\n")) {
            at++;
        }
        if (!is_first && ph_sieve_peek(text, at) == '}') {
            return at + 1;
        }
        size_t start = at;
        uint32_t code = 0;
        for (; ph_sieve_hex(ph_sieve_peek(text, at)) >= 0; at++) {
            code = code > CODE_POINT_MAX ? code : code * 16 + (uint32_t)ph_sieve_hex(text.ptr[at]);
        }
        if (at == start || (is_hex && at - start > 2)) {
            return 0;
        }
        if (is_hex) {
            ph_buf_byte(out, (uint8_t)code);
        } else if (code > CODE_POINT_MAX || (code >= 0xD800 && code <= 0xDFFF)) {
            *out_is_in_range = false;
        } else {
            put_utf8(out, code);
        }
    }
}

static bool decode_characters(struct ph_sieve_compiler *c, struct ph_bytes text, struct ph_buf *out)
{
    while (text.len > 0) {
        size_t before = out->len;
        bool is_in_range = true;
        size_t len = text.ptr[0] == '$' ? decode_sequence(text, out, &is_in_range) : 0;
        if (len == 0) {
            out->len = before;
            ph_buf_byte(out, text.ptr[len++]);
        } else if (!is_in_range) {
            return ph_sieve_invalid(c, c->token.at, "'%.*s' is not a valid Unicode character",
                                    PH_SIEVE_QUOTE(ph_bytes_first(text, len)));
        }
        text = ph_bytes_from(text, len);
    }
    return true;
}

/* Finds or adds a variable. With IS_GLOBAL, NAME is in the global namespace. */
static bool find_variable(struct ph_sieve_compiler *c, struct ph_bytes name, bool is_global,
                          struct ph_sieve_position at, unsigned *out_index)
{
    struct ph_sieve_script *script = c->script;
    c->work -= (int64_t)script->variables.count;
    for (*out_index = 0; *out_index < script->variables.count; ++*out_index) {
        const struct ph_sieve_variable *known = &script->variables.items[*out_index];
        if ((is_global ? known->is_global : known->is_visible) && ph_bytes_ieq(known->name, name)) {
            return true;
        }
    }
    if (name.len > VARIABLE_NAME_BYTES_MAX) {
        return ph_sieve_exceeds(c, at, "a variable name is longer than %d characters",
                                VARIABLE_NAME_BYTES_MAX);
    }
    if (script->variables.count == VARIABLES_MAX) {
        return ph_sieve_exceeds(c, at, "the script has more than %d variables", VARIABLES_MAX);
    }
    ph_array_push(&script->variables, (struct ph_sieve_variable){name, is_global, !is_global, false});
    script->bytes += sizeof(struct ph_sieve_variable);
    return true;
}

static bool resolve(struct ph_sieve_compiler *c, struct ph_bytes name, struct ph_sieve_position at,
                    unsigned *out_index)
{
    bool has_include = ((c->script->required | c->script->tested) & PH_SIEVE_EXT(INCLUDE)) != 0;
    bool is_global = has_include && ph_bytes_istarts(name, PH_BYTES("global."));
    struct ph_bytes plain = is_global ? ph_bytes_from(name, sizeof "global." - 1) : name;
    if (ph_sieve_is_identifier(plain)) {
        return find_variable(c, plain, is_global, at, out_index);
    }
    if (ph_bytes_find(plain, '.') < plain.len) {
        return ph_sieve_invalid(c, at, "the variable '%.*s' is in an unknown namespace",
                                PH_SIEVE_QUOTE(name));
    }
    return ph_sieve_invalid(c, at, "'%.*s' is not a valid variable name", PH_SIEVE_QUOTE(name));
}

bool ph_sieve_variable_bind(struct ph_sieve_compiler *c, struct ph_sieve_string *name)
{
    if (!resolve(c, name->text, name->at, &name->variable)) {
        return false;
    }
    c->script->variables.items[name->variable].is_assigned = true;
    return true;
}

bool ph_sieve_variable_declare_global(struct ph_sieve_compiler *c, const struct ph_sieve_string *name)
{
    if (!ph_sieve_is_identifier(name->text)) {
        return ph_sieve_invalid(c, name->at, "'%.*s' is not a valid variable name",
                                PH_SIEVE_QUOTE(name->text));
    }
    for (size_t i = 0; i < c->script->variables.count; i++) {
        struct ph_sieve_variable *local = &c->script->variables.items[i];
        if (local->is_global || !ph_bytes_ieq(local->name, name->text)) {
            continue;
        }
        if (local->is_assigned) {
            return ph_sieve_invalid(c, name->at, "'%.*s' is already a local variable",
                                    PH_SIEVE_QUOTE(name->text));
        }
        local->is_visible = false;
    }
    unsigned index = 0;
    if (!find_variable(c, name->text, true, name->at, &index)) {
        return false;
    }
    c->script->variables.items[index].is_visible = true;
    return true;
}

/* Returns the name in the reference at the start of TEXT; empty if there is no well-formed reference. */
static struct ph_bytes reference_name(struct ph_bytes text)
{
    const struct ph_bytes none = {NULL, 0};
    if (!ph_bytes_starts(text, PH_BYTES("${"))) {
        return none;
    }
    for (size_t at = 2;; at++) {
        size_t start = at;
        bool is_number = ph_sieve_is_digit(ph_sieve_peek(text, at));
        while (is_number ? ph_sieve_is_digit(ph_sieve_peek(text, at))
                         : ph_sieve_is_word(ph_sieve_peek(text, at))) {
            at++;
        }
        if (at > start && ph_sieve_peek(text, at) == '}') {
            return ph_sieve_slice(text, 2, at);
        }
        if (at == start || ph_sieve_peek(text, at) != '.' || (is_number && start == 2)) {
            return none;
        }
    }
}

static bool compile_reference(struct ph_sieve_compiler *c, struct ph_bytes name,
                              struct ph_sieve_piece *out_piece)
{
    if (!ph_sieve_is_digit(name.ptr[0])) {
        out_piece->kind = PH_SIEVE_PIECE_VARIABLE;
        return resolve(c, name, c->token.at, &out_piece->index);
    }
    uint64_t index = 0;
    if (!ph_bytes_to_u64(name, &index) || index >= PH_SIEVE_MATCHES_MAX) {
        return ph_sieve_invalid(c, c->token.at,
                                "the match variable ${%.*s} is out of range; the last is ${%d}",
                                PH_SIEVE_QUOTE(name), PH_SIEVE_MATCHES_MAX - 1);
    }
    out_piece->kind = PH_SIEVE_PIECE_MATCH;
    out_piece->index = (unsigned)index;
    c->script->reads_matches = true;
    return true;
}

static bool compile_references(struct ph_sieve_compiler *c, struct ph_sieve_string *string)
{
    PH_LOCAL_HEAP PH_ARRAY(struct ph_sieve_piece) pieces = {0};
    struct ph_bytes text = string->text;
    size_t literal = 0;
    bool is_valid = true;
    for (size_t at = 0; is_valid && at < text.len; at++) {
        struct ph_bytes name = reference_name(ph_bytes_from(text, at));
        if (name.len == 0) {
            continue;
        }
        if (at > literal) {
            ph_array_push(&pieces, (struct ph_sieve_piece){.text = ph_sieve_slice(text, literal, at)});
        }
        struct ph_sieve_piece reference = {0};
        is_valid = compile_reference(c, name, &reference) && ph_sieve_check_budget(c, string->at);
        ph_array_push(&pieces, reference);
        at += name.len + 2;
        literal = at + 1;
    }
    if (pieces.count > 0) {
        ph_array_push(&pieces, (struct ph_sieve_piece){.text = ph_bytes_from(text, literal)});
        size_t bytes = pieces.count * sizeof *pieces.items;
        string->pieces = memcpy(ph_sieve_allocate(c, bytes), pieces.items, bytes);
        string->piece_count = (unsigned)pieces.count;
    }
    return is_valid;
}

bool ph_sieve_string_compile(struct ph_sieve_compiler *c, struct ph_sieve_string *out_string)
{
    struct ph_bytes text = c->token.text;
    PH_LOCAL_BUF(decoded, text.len);
    bool is_valid = true;
    if ((c->script->required & PH_SIEVE_EXT(ENCODED)) != 0) {
        is_valid = decode_characters(c, text, &decoded);
        text = ph_buf_view(&decoded);
    }
    out_string->at = c->token.at;
    out_string->start = (unsigned)c->token.offset;
    out_string->end = (unsigned)c->offset;
    out_string->text = ph_bytes_of(ph_arena_strdup(&c->script->arena, text), text.len);
    c->script->bytes += text.len + sizeof(max_align_t);
    return is_valid &&
           ((c->script->required & PH_SIEVE_EXT(VARIABLES)) == 0 || compile_references(c, out_string));
}
