/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Simulates all paths through the automaton in lockstep (Pike's algorithm). Threads are ordered by where their match began, then
 * by priority. If two threads reach one instruction at one position, the first survives.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "sieve/regex-private.h"
#include "sieve/text.h"

#define UNSET UINT32_MAX

struct threads {
    uint32_t *words; /* for each thread: its instruction, then its slots */
    size_t count;
};

/* An instruction to visit, or a slot to restore. */
struct pending {
    uint32_t slot; /* UNSET for an instruction */
    uint32_t value;
};

struct search {
    const struct ph_sieve_regex *regex;
    struct ph_bytes text;
    int64_t work;
    size_t slot_count; /* 0 if any match will do */
    uint32_t *visited; /* for each instruction: the position of its last visit, plus 1 */
    struct pending *stack;
    uint32_t slots[2 * PH_SIEVE_MATCHES_MAX];
    uint32_t best[2 * PH_SIEVE_MATCHES_MAX];
    bool is_found;
};

static bool assertion_holds(int kind, struct ph_bytes text, size_t at)
{
    bool follows_word = at > 0 && ph_sieve_is_word(text.ptr[at - 1]);
    bool precedes_word = ph_sieve_is_word(ph_sieve_peek(text, at));
    switch (kind) {
    case '^': return at == 0;
    case '$': return at == text.len;
    case '<': return !follows_word && precedes_word;
    case '>': return follows_word && !precedes_word;
    default: return (follows_word != precedes_word) == (kind == 'b');
    }
}

static struct pending visit(uint32_t from, int distance)
{
    return (struct pending){UNSET, (uint32_t)((int)from + distance)};
}

/* Adds the threads that FIRST leads to at position AT, starting with the slots in S. */
static void add_threads(struct search *s, struct threads *list, uint32_t first, size_t at)
{
    size_t depth = 0;
    s->stack[depth++] = visit(first, 0);
    while (depth > 0) {
        struct pending next = s->stack[--depth];
        s->work--;
        if (next.slot != UNSET) {
            s->slots[next.slot] = next.value;
            continue;
        }
        uint32_t pc = next.value;
        if (s->visited[pc] == at + 1) {
            continue;
        }
        s->visited[pc] = (uint32_t)at + 1;
        const struct ph_regex_instruction *instruction = &s->regex->program[pc];
        switch (instruction->op) {
        case PH_REGEX_SPLIT:
            s->stack[depth++] = visit(pc, instruction->y);
            s->stack[depth++] = visit(pc, instruction->x);
            break;
        case PH_REGEX_JUMP: s->stack[depth++] = visit(pc, instruction->x); break;
        case PH_REGEX_SAVE:
            s->stack[depth++] = (struct pending){(uint32_t)instruction->x, s->slots[instruction->x]};
            s->slots[instruction->x] = (uint32_t)at;
            s->stack[depth++] = visit(pc, 1);
            break;
        case PH_REGEX_ASSERT:
            if (assertion_holds(instruction->x, s->text, at)) {
                s->stack[depth++] = visit(pc, 1);
            }
            break;
        default: {
            uint32_t *thread = list->words + list->count++ * (1 + s->slot_count);
            thread[0] = pc;
            memcpy(thread + 1, s->slots, s->slot_count * sizeof *thread);
            s->work -= 1 + (int64_t)s->slot_count / 16;
        }
        }
    }
}

static bool accepts(const struct ph_sieve_regex *regex, const struct ph_regex_instruction *instruction,
                    int byte)
{
    if (instruction->op == PH_REGEX_BYTE) {
        return byte == instruction->x || byte == instruction->y;
    }
    return byte >= 0 && (instruction->op == PH_REGEX_ANY ||
                         ph_regex_set_has(&regex->sets[instruction->x], (unsigned)byte));
}

static void step(struct search *s, const struct threads *current, struct threads *next, size_t at)
{
    next->count = 0;
    for (size_t i = 0; i < current->count; i++) {
        const uint32_t *thread = current->words + i * (1 + s->slot_count);
        if (s->is_found && (s->slot_count == 0 || thread[1] > s->best[0])) {
            return;
        }
        const struct ph_regex_instruction *instruction = &s->regex->program[thread[0]];
        if (instruction->op == PH_REGEX_MATCH) {
            s->is_found = true;
            memcpy(s->best, thread + 1, s->slot_count * sizeof *thread);
            s->best[1] = (uint32_t)at;
        } else if (accepts(s->regex, instruction, ph_sieve_peek(s->text, at))) {
            memcpy(s->slots, thread + 1, s->slot_count * sizeof *thread);
            add_threads(s, next, thread[0] + 1, at + 1);
        }
    }
}

/* Returns the first position from AT at which a match can begin, or one after the end. */
static size_t skip(struct search *s, size_t at)
{
    const struct ph_regex_instruction *first = s->regex->program;
    if (first->op == PH_REGEX_ASSERT && first->x == '^' && at > 0) {
        return s->text.len + 1;
    }
    size_t start = at;
    while (first->op <= PH_REGEX_SET && at < s->text.len && !accepts(s->regex, first, s->text.ptr[at])) {
        at++;
    }
    s->work -= (int64_t)(at - start) / 4;
    return at;
}

static void simulate(struct search *s)
{
    size_t count = s->regex->count;
    size_t list_words = count * (1 + s->slot_count);
    uint32_t *words = ph_alloc((count + 2 * list_words) * sizeof *words);
    s->stack = ph_alloc((2 * count + 1) * sizeof *s->stack);
    s->visited = memset(words, 0, count * sizeof *words);
    s->work -= 16 + (int64_t)list_words / 8;
    struct threads current = {words + count, 0};
    struct threads next = {words + count + list_words, 0};
    for (size_t at = 0; s->work >= 0; at++) {
        if (s->is_found && (current.count == 0 || s->slot_count == 0)) {
            break;
        }
        at = current.count == 0 ? skip(s, at) : at;
        if (at > s->text.len) {
            break;
        }
        if (!s->is_found) {
            memset(s->slots, 0xFF, s->slot_count * sizeof *s->slots);
            s->slots[0] = (uint32_t)at;
            add_threads(s, &current, 0, at);
        }
        step(s, &current, &next, at);
        struct threads used = current;
        current = next;
        next = used;
    }
    free(s->stack);
    free(words);
}

bool ph_sieve_regex_search(const struct ph_sieve_regex *regex, struct ph_bytes text, int64_t *work,
                           struct ph_sieve_captures *out_captures)
{
    struct search s = {.regex = regex, .text = text, .work = *work};
    s.slot_count = out_captures == NULL ? 0 : 2 * (size_t)regex->groups;
    simulate(&s);
    *work = s.work;
    if (!s.is_found || s.work < 0) {
        return false;
    }
    if (out_captures != NULL) {
        out_captures->count = regex->groups;
        for (size_t i = 0; i < regex->groups; i++) {
            out_captures->items[i] = ph_sieve_slice(text, s.best[2 * i], s.best[2 * i + 1]);
        }
    }
    return true;
}
