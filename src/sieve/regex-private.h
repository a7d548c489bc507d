/* SPDX-License-Identifier: Apache-2.0 */
/* The program of a regular expression: a nondeterministic automaton. */
#ifndef PH_SIEVE_REGEX_PRIVATE_H
#define PH_SIEVE_REGEX_PRIVATE_H

#include "sieve/regex.h"

enum ph_regex_op {
    PH_REGEX_BYTE, /* x or y */
    PH_REGEX_ANY,
    PH_REGEX_SET, /* number x */
    PH_REGEX_MATCH,
    PH_REGEX_JUMP,   /* by x */
    PH_REGEX_SPLIT,  /* by x, and with lower priority by y */
    PH_REGEX_SAVE,   /* the position in slot x */
    PH_REGEX_ASSERT, /* x is one of ^ $ b B < > */
};

struct ph_regex_instruction {
    enum ph_regex_op op;
    int x;
    int y;
};

struct ph_regex_set {
    uint8_t bits[32];
};

struct ph_sieve_regex {
    const struct ph_regex_instruction *program;
    const struct ph_regex_set *sets;
    size_t count;
    size_t set_count;
    unsigned groups; /* with the whole match */
};

static inline bool ph_regex_set_has(const struct ph_regex_set *set, unsigned c)
{
    return (set->bits[c / 8] & (1U << (c % 8))) != 0;
}

#endif
