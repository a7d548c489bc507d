/* SPDX-License-Identifier: Apache-2.0 */
/* Jumps are relative, so a counted repetition is a plain copy of its operand's instructions. */
#include <ctype.h>

#include "base/array.h"
#include "base/local.h"
#include "base/mem.h"
#include "sieve/regex-private.h"
#include "sieve/text.h"

enum { PROGRAM_MAX = 10000, DEPTH_MAX = 32, REPEAT_MAX = 1000, UNBOUNDED = -1 };

struct compiler {
    struct ph_bytes pattern;
    size_t at;
    bool ignores_case;
    int64_t work;
    const char *cause;
    unsigned groups;
    PH_ARRAY(struct ph_regex_instruction) program;
    PH_ARRAY(struct ph_regex_set) sets;
};

static void fail(struct compiler *c, const char *cause)
{
    c->cause = c->cause != NULL ? c->cause : cause;
}

static int peek(const struct compiler *c, size_t ahead)
{
    return c->cause != NULL ? -1 : ph_sieve_peek(c->pattern, c->at + ahead);
}

static bool take(struct compiler *c, int wanted)
{
    bool is_next = peek(c, 0) == wanted;
    c->at += is_next;
    return is_next;
}

static void insert(struct compiler *c, size_t at, struct ph_regex_instruction instruction)
{
    c->work -= 1 + (int64_t)(c->program.count - at) / 8;
    if (c->program.count >= PROGRAM_MAX || c->work < 0) {
        fail(c, "it is too complex");
    }
    ph_array_insert(&c->program, at, instruction);
}

static void emit(struct compiler *c, enum ph_regex_op op, int x, int y)
{
    insert(c, c->program.count, (struct ph_regex_instruction){op, x, y});
}

static void set_add(struct ph_regex_set *set, unsigned byte)
{
    set->bits[byte / 8] |= (uint8_t)(1U << (byte % 8));
}

static void emit_set(struct compiler *c, struct ph_regex_set set, bool is_negated)
{
    for (unsigned upper = 'A'; c->ignores_case && upper <= 'Z'; upper++) {
        unsigned lower = ph_sieve_lower((uint8_t)upper);
        if (ph_regex_set_has(&set, upper) || ph_regex_set_has(&set, lower)) {
            set_add(&set, upper);
            set_add(&set, lower);
        }
    }
    for (size_t i = 0; is_negated && i < sizeof set.bits; i++) {
        set.bits[i] = (uint8_t)~set.bits[i];
    }
    c->work -= 128;
    emit(c, PH_REGEX_SET, (int)c->sets.count, 0);
    ph_array_push(&c->sets, set);
}

static void add_class(struct compiler *c, struct ph_regex_set *set, struct ph_bytes name)
{
    static const struct {
        const char *name;
        int (*has)(int);
    } classes[] = {{"alnum", isalnum}, {"alpha", isalpha}, {"blank", isblank}, {"cntrl", iscntrl},
                   {"digit", isdigit}, {"graph", isgraph}, {"lower", islower}, {"print", isprint},
                   {"punct", ispunct}, {"space", isspace}, {"upper", isupper}, {"xdigit", isxdigit}};
    c->work -= 128;
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        if (!ph_bytes_eq(name, ph_bytes_str(classes[i].name))) {
            continue;
        }
        for (unsigned byte = 0; byte < 128; byte++) {
            if (classes[i].has((int)byte) != 0) {
                set_add(set, byte);
            }
        }
        return;
    }
    fail(c, "unknown character class");
}

/* Parses one element of a bracket expression. Returns its byte, or -1 for a class, which it adds to SET. */
static int parse_element(struct compiler *c, struct ph_regex_set *set)
{
    int first = peek(c, 0);
    int kind = peek(c, 1);
    if (first != '[' || !ph_sieve_is_in(kind, ":.=")) {
        c->at++;
        return first;
    }
    c->at += 2;
    size_t start = c->at;
    while (peek(c, 0) >= 0 && (peek(c, 0) != kind || peek(c, 1) != ']')) {
        c->at++;
    }
    struct ph_bytes name = ph_sieve_slice(c->pattern, start, c->at);
    if (!take(c, kind) || !take(c, ']')) {
        fail(c, "missing ]");
    } else if (kind == ':') {
        add_class(c, set, name);
    } else if (name.len != 1) {
        fail(c, "unknown collating element");
    } else {
        return name.ptr[0];
    }
    return -1;
}

static void parse_bracket(struct compiler *c)
{
    struct ph_regex_set set = {0};
    bool is_negated = take(c, '^');
    do {
        int low = parse_element(c, &set);
        int high = low;
        if (peek(c, 0) == '-' && peek(c, 1) != ']' && peek(c, 1) >= 0) {
            c->at++;
            high = parse_element(c, &set);
            if (low < 0 || high < low) {
                fail(c, "invalid range");
            }
        }
        for (int byte = low; byte >= 0 && byte <= high; byte++) {
            set_add(&set, (unsigned)byte);
            c->work--;
        }
    } while (peek(c, 0) >= 0 && peek(c, 0) != ']');
    if (!take(c, ']')) {
        fail(c, "missing ]");
    }
    emit_set(c, set, is_negated);
}

static void emit_byte(struct compiler *c, int byte)
{
    emit(c, PH_REGEX_BYTE, c->ignores_case ? ph_sieve_lower((uint8_t)byte) : byte,
         c->ignores_case ? ph_sieve_upper((uint8_t)byte) : byte);
}

/* Returns false for an assertion, which cannot be repeated. */
static bool parse_escape(struct compiler *c)
{
    int byte = peek(c, 0);
    c->at++;
    if (byte < 0) {
        fail(c, "it ends with a backslash");
    } else if (byte >= '1' && byte <= '9') {
        fail(c, "back references are not supported");
    } else if (ph_sieve_is_in(byte, "bB<>")) {
        emit(c, PH_REGEX_ASSERT, byte, 0);
        return false;
    } else if (ph_sieve_is_in(byte, "wWsS")) {
        struct ph_regex_set set = {0};
        bool is_word = byte == 'w' || byte == 'W';
        add_class(c, &set, is_word ? PH_BYTES("alnum") : PH_BYTES("space"));
        set_add(&set, is_word ? '_' : ' ');
        emit_set(c, set, byte == 'W' || byte == 'S');
    } else {
        emit_byte(c, byte);
    }
    return true;
}

static void parse_alternatives(struct compiler *c, unsigned depth);

static void parse_group(struct compiler *c, unsigned depth)
{
    if (depth >= DEPTH_MAX) {
        fail(c, "groups are nested too deeply");
        return;
    }
    bool is_saved = c->groups < PH_SIEVE_MATCHES_MAX;
    int slot = 2 * (int)c->groups;
    if (is_saved) {
        c->groups++;
        emit(c, PH_REGEX_SAVE, slot, 0);
    }
    parse_alternatives(c, depth + 1);
    if (!take(c, ')')) {
        fail(c, "missing )");
    }
    if (is_saved) {
        emit(c, PH_REGEX_SAVE, slot + 1, 0);
    }
}

/* Returns whether the atom can be repeated. */
static bool parse_atom(struct compiler *c, unsigned depth)
{
    int byte = peek(c, 0);
    c->at++;
    switch (byte) {
    case '^':
    case '$': emit(c, PH_REGEX_ASSERT, byte, 0); return false;
    case '\\': return parse_escape(c);
    case '(': parse_group(c, depth); break;
    case '[': parse_bracket(c); break;
    case '.': emit(c, PH_REGEX_ANY, 0, 0); break;
    case '*':
    case '+':
    case '?':
    case '{': fail(c, "a repetition operator has nothing to repeat"); break;
    default: emit_byte(c, byte);
    }
    return true;
}

static int parse_count(struct compiler *c, int absent)
{
    if (!ph_sieve_is_digit(peek(c, 0))) {
        return absent;
    }
    int count = 0;
    for (; ph_sieve_is_digit(peek(c, 0)); c->at++) {
        count = count * 10 + peek(c, 0) - '0';
        if (count > REPEAT_MAX) {
            fail(c, "a repetition count is greater than 1000");
        }
    }
    return count;
}

static void emit_copy(struct compiler *c, const struct ph_regex_instruction *operand, int len)
{
    c->work--;
    for (int i = 0; i < len && c->cause == NULL; i++) {
        insert(c, c->program.count, operand[i]);
    }
}

static void repeat(struct compiler *c, size_t start, int min, int max)
{
    int len = (int)(c->program.count - start);
    if (len == 0 || c->cause != NULL) {
        return;
    }
    PH_LOCAL_HEAP struct ph_regex_instruction *operand = ph_alloc((size_t)len * sizeof *operand);
    memcpy(operand, c->program.items + start, (size_t)len * sizeof *operand);
    c->program.count = start;
    for (int i = 0; i < min; i++) {
        emit_copy(c, operand, len);
    }
    if (max == UNBOUNDED && min == 0) {
        emit(c, PH_REGEX_SPLIT, 1, len + 2);
        emit_copy(c, operand, len);
    }
    if (max == UNBOUNDED) {
        emit(c, PH_REGEX_SPLIT, -len, 1);
    }
    for (int left = max - min; left > 0 && c->cause == NULL; left--) {
        emit(c, PH_REGEX_SPLIT, 1, left * (len + 1));
        emit_copy(c, operand, len);
    }
}

static void parse_repetitions(struct compiler *c, size_t start)
{
    for (int op = peek(c, 0); ph_sieve_is_in(op, "*+?{"); op = peek(c, 0)) {
        c->at++;
        int min = op == '+' ? 1 : 0;
        int max = op == '?' ? 1 : UNBOUNDED;
        if (op == '{') {
            bool is_empty = peek(c, 0) == '}';
            min = parse_count(c, 0);
            max = take(c, ',') ? parse_count(c, UNBOUNDED) : min;
            if (is_empty || !take(c, '}') || (max != UNBOUNDED && max < min)) {
                fail(c, "invalid repetition count");
            }
        }
        repeat(c, start, min, max);
    }
}

static void parse_alternatives(struct compiler *c, unsigned depth)
{
    PH_LOCAL_HEAP PH_ARRAY(size_t) jumps = {0};
    for (;;) {
        size_t branch = c->program.count;
        while (peek(c, 0) >= 0 && peek(c, 0) != '|' && (peek(c, 0) != ')' || depth == 0)) {
            size_t start = c->program.count;
            if (parse_atom(c, depth)) {
                parse_repetitions(c, start);
            }
        }
        if (!take(c, '|')) {
            break;
        }
        insert(c, branch,
               (struct ph_regex_instruction){PH_REGEX_SPLIT, 1, (int)(c->program.count - branch) + 2});
        ph_array_push(&jumps, c->program.count);
        emit(c, PH_REGEX_JUMP, 0, 0);
    }
    for (size_t i = 0; i < jumps.count; i++) {
        c->program.items[jumps.items[i]].x = (int)(c->program.count - jumps.items[i]);
    }
}

const struct ph_sieve_regex *ph_sieve_regex_compile(struct ph_bytes pattern, bool ignores_case,
                                                    struct ph_arena *arena, int64_t *work,
                                                    const char **out_cause)
{
    struct compiler c = {.pattern = pattern, .ignores_case = ignores_case, .work = *work, .groups = 1};
    c.work -= (int64_t)pattern.len;
    parse_alternatives(&c, 0);
    emit(&c, PH_REGEX_MATCH, 0, 0);
    struct ph_sieve_regex *regex = NULL;
    if (c.cause == NULL) {
        regex = ph_arena_zalloc(arena, sizeof *regex);
        regex->count = c.program.count;
        regex->set_count = c.sets.count;
        regex->groups = c.groups;
        regex->program = ph_arena_copy(arena, c.program.items, regex->count * sizeof *regex->program);
        if (regex->set_count > 0) {
            regex->sets = ph_arena_copy(arena, c.sets.items, regex->set_count * sizeof *regex->sets);
        }
    }
    ph_array_fini(&c.program);
    ph_array_fini(&c.sets);
    *work = c.work;
    *out_cause = c.cause;
    return regex;
}

size_t ph_sieve_regex_bytes(const struct ph_sieve_regex *regex)
{
    return sizeof *regex + regex->count * sizeof *regex->program + regex->set_count * sizeof *regex->sets;
}
