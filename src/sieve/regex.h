/* SPDX-License-Identifier: Apache-2.0 */
/*
 * POSIX extended regular expressions on bytes, with GNU's \w \W \s \S \b \B \< \> and without back references. The leftmost
 * longest match wins. Matching takes time linear in the text, and every step is charged to the caller's budget, which regexec(3)
 * cannot do. A compiled expression is immutable.
 */
#ifndef PH_SIEVE_REGEX_H
#define PH_SIEVE_REGEX_H

#include "base/arena.h"

enum { PH_SIEVE_MATCHES_MAX = 33 /* ${0} to ${32} */ };

struct ph_sieve_captures {
    struct ph_bytes items[PH_SIEVE_MATCHES_MAX];
    unsigned count;
};

struct ph_sieve_regex;

/* Compiles PATTERN into ARENA, and subtracts its steps from *WORK. Returns NULL and a static *OUT_CAUSE on failure. */
const struct ph_sieve_regex *ph_sieve_regex_compile(struct ph_bytes pattern, bool ignores_case,
                                                    struct ph_arena *arena, int64_t *work,
                                                    const char **out_cause);
size_t ph_sieve_regex_bytes(const struct ph_sieve_regex *regex);

/* Searches TEXT, which is shorter than 4 GiB. Returns false as soon as *WORK is negative. OUT_CAPTURES may be NULL. */
bool ph_sieve_regex_search(const struct ph_sieve_regex *regex, struct ph_bytes text, int64_t *work,
                           struct ph_sieve_captures *out_captures);

#endif
