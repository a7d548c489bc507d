/* SPDX-License-Identifier: Apache-2.0 */
/* Match types (RFC 5228 section 2.7.1, RFC 5231) and comparators (RFC 4790 section 9). */
#include "base/digits.h"
#include "sieve/run-private.h"

static uint8_t fold(const struct ph_sieve_node *node, uint8_t c)
{
    return node->comparator == PH_SIEVE_CASEMAP ? ph_sieve_upper(c) : c;
}

static unsigned ordering(size_t a, size_t b)
{
    if (a == b) {
        return PH_SIEVE_EQUAL;
    }
    return a < b ? PH_SIEVE_LESS : PH_SIEVE_GREATER;
}

/* Cuts *TEXT down to its leading number without leading zeros. Returns false if it has none, which means infinity. */
static bool take_number(struct ph_bytes *text)
{
    size_t start = 0;
    while (ph_sieve_peek(*text, start) == '0') {
        start++;
    }
    size_t end = start;
    while (ph_sieve_is_digit(ph_sieve_peek(*text, end))) {
        end++;
    }
    *text = ph_sieve_slice(*text, start, end);
    return end > 0;
}

static unsigned compare(struct ph_sieve_match *match, struct ph_bytes a, struct ph_bytes b)
{
    const struct ph_sieve_node *node = match->node;
    if (node->comparator == PH_SIEVE_NUMERIC) {
        (void)ph_sieve_spend(match->run, (a.len + b.len) / 4);
        bool a_is_infinite = !take_number(&a);
        bool b_is_infinite = !take_number(&b);
        if (a_is_infinite || b_is_infinite) {
            return ordering(a_is_infinite, b_is_infinite);
        }
        if (a.len != b.len) {
            return ordering(a.len, b.len);
        }
    }
    for (size_t i = 0; i < a.len && i < b.len; i++) {
        if (fold(node, a.ptr[i]) != fold(node, b.ptr[i])) {
            return ordering(fold(node, a.ptr[i]), fold(node, b.ptr[i]));
        }
    }
    return ordering(a.len, b.len);
}

/* Appends TEXT in upper case. */
static void put_folded(struct ph_buf *out, struct ph_bytes text)
{
    uint8_t *folded = text.len == 0 ? NULL : ph_buf_reserve(out, text.len);
    if (folded != NULL) {
        for (size_t i = 0; i < text.len; i++) {
            folded[i] = ph_sieve_upper(text.ptr[i]);
        }
        out->len += text.len;
    }
}

/* The folded buffer is empty before the first key, and keeps VALUE for the other keys. */
static bool contains(struct ph_sieve_match *match, struct ph_bytes value, struct ph_bytes key)
{
    struct ph_sieve_run *run = match->run;
    if (key.len == 0 || key.len > value.len || !ph_sieve_spend(run, value.len / 8)) {
        return key.len == 0;
    }
    if (match->node->comparator == PH_SIEVE_CASEMAP) {
        if (run->folded.len == 0) {
            put_folded(&run->folded, value);
        }
        run->folded.len = run->folded.len < value.len ? run->folded.len : value.len;
        put_folded(&run->folded, key);
        struct ph_bytes both = ph_sieve_view(run, &run->folded);
        if (run->code != PH_OK) {
            return false;
        }
        value.ptr = both.ptr;
        key.ptr = both.ptr + value.len;
    }
    return memmem(value.ptr, value.len, key.ptr, key.len) != NULL;
}

static void capture(struct ph_sieve_captures *captures, unsigned index, struct ph_bytes text)
{
    if (captures != NULL && index < PH_SIEVE_MATCHES_MAX) {
        captures->items[index] = text;
        captures->count = index + 1;
    }
}

struct glob_position {
    size_t key;
    size_t value;
    unsigned wildcard; /* the number of the next one */
};

/* Matches KEY as a pattern. Each * takes as little as possible, so only the last one ever has to grow. */
static bool glob(struct ph_sieve_match *match, struct ph_bytes value, struct ph_bytes key,
                 struct ph_sieve_captures *captures)
{
    struct glob_position at = {0, 0, 1};
    struct glob_position resume = {0}; /* after the last * */
    size_t star_start = 0;
    capture(captures, 0, value);
    while (--match->run->work >= 0) {
        int c = ph_sieve_peek(key, at.key);
        if (c == '*') {
            star_start = at.value;
            at.value = ++at.key == key.len ? value.len : at.value;
            capture(captures, at.wildcard++, ph_sieve_slice(value, star_start, at.value));
            resume = at;
            continue;
        }
        if (c < 0 && at.value == value.len) {
            return true;
        }
        if (at.value == value.len) {
            return false;
        }
        if (c == '?') {
            capture(captures, at.wildcard++, ph_bytes_of(value.ptr + at.value, 1));
        } else if (c == '\\' && at.key + 1 < key.len) {
            at.key++;
        }
        if (c == '?' ||
            (c >= 0 && fold(match->node, key.ptr[at.key]) == fold(match->node, value.ptr[at.value]))) {
            at.key++;
            at.value++;
        } else if (resume.key == 0) {
            return false;
        } else {
            resume.value++;
            at = resume;
            capture(captures, at.wildcard - 1, ph_sieve_slice(value, star_start, at.value));
        }
    }
    return false;
}

static const struct ph_sieve_regex *regex_of(struct ph_sieve_match *match, size_t index)
{
    struct ph_sieve_run *run = match->run;
    if (match->argument->strings[index].regex != NULL) {
        return match->argument->strings[index].regex;
    }
    if (match->regexes == NULL) {
        match->regexes = (const struct ph_sieve_regex **)ph_arena_zalloc(&run->scratch,
                                                                         match->keys.count * sizeof(void *));
    }
    if (match->regexes[index] == NULL) {
        struct ph_bytes key = match->keys.items[index];
        const char *cause = NULL;
        match->regexes[index] = ph_sieve_regex_compile(key, match->node->comparator == PH_SIEVE_CASEMAP,
                                                       &run->scratch, &run->work, &cause);
        if (match->regexes[index] == NULL) {
            ph_sieve_fail(run, PH_EINVALID, "invalid regular expression '%.*s': %s", PH_SIEVE_QUOTE(key),
                          cause);
        } else {
            (void)ph_sieve_hold_scratch(run, ph_sieve_regex_bytes(match->regexes[index]));
        }
    }
    return match->regexes[index];
}

static bool matches_pattern(struct ph_sieve_match *match, struct ph_bytes value, size_t index)
{
    struct ph_sieve_run *run = match->run;
    struct ph_sieve_captures storage;
    /* RFC 5173 section 6: the body test sets no match variables. */
    bool is_capturing = run->frame->script->reads_matches && match->node->op != PH_SIEVE_OP_BODY;
    struct ph_sieve_captures *captures = is_capturing ? &storage : NULL;
    bool is_matched = false;
    if (ph_sieve_has(match->node, PH_SIEVE_TAG(MATCHES))) {
        is_matched = glob(match, value, match->keys.items[index], captures);
    } else {
        const struct ph_sieve_regex *regex = regex_of(match, index);
        is_matched = regex != NULL && ph_sieve_regex_search(regex, value, &run->work, captures);
    }
    if (is_matched && is_capturing) {
        ph_sieve_set_matches(run, captures);
    }
    return ph_sieve_spend(run, 0) && is_matched;
}

static void match_keys(struct ph_sieve_match *match, struct ph_bytes value)
{
    const struct ph_sieve_node *node = match->node;
    ph_buf_clear(&match->run->folded);
    for (size_t i = 0; i < match->keys.count && !match->is_matched; i++) {
        struct ph_bytes key = match->keys.items[i];
        if (!ph_sieve_spend(match->run, 4 + key.len / 4)) {
            return;
        }
        if (ph_sieve_has(node, PH_SIEVE_TAG(CONTAINS))) {
            match->is_matched = contains(match, value, key);
        } else if (ph_sieve_has(node, PH_SIEVE_TAG(MATCHES) | PH_SIEVE_TAG(REGEX))) {
            match->is_matched = matches_pattern(match, value, i);
        } else {
            unsigned wanted = node->relation != 0 ? node->relation : PH_SIEVE_EQUAL;
            match->is_matched = (compare(match, value, key) & wanted) != 0;
        }
    }
}

struct ph_sieve_match ph_sieve_match_begin(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    const struct ph_sieve_argument *keys =
        node->arguments[strlen(ph_sieve_op_syntax(node->op)->positionals) - 1];
    return (struct ph_sieve_match){
        .run = run, .node = node, .argument = keys, .keys = ph_sieve_expand_list(run, keys)};
}

bool ph_sieve_match_value(struct ph_sieve_match *match, struct ph_bytes value)
{
    if (ph_sieve_spend(match->run, PH_SIEVE_ITEM_WORK)) {
        match->count++;
        if (!ph_sieve_counts(match->node)) {
            match_keys(match, value);
        }
    }
    return ph_sieve_match_continues(match);
}

bool ph_sieve_match_end(struct ph_sieve_match *match)
{
    if (ph_sieve_counts(match->node)) {
        char digits[PH_DIGITS_MAX];
        unsigned len = ph_digits_count(match->count);
        ph_digits_put(digits, len, match->count);
        match_keys(match, ph_bytes_of(digits, len));
    }
    return match->is_matched;
}
