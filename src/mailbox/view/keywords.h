/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keywords of a mailbox's messages, each set of them kept once: a message has a number. 0 is the empty set. Sets and
 * words stay until fini; so a text that was given out does too. Threads: one at a time.
 */
#ifndef PH_MAILBOX_KEYWORDS_H
#define PH_MAILBOX_KEYWORDS_H

#include "base/bytes.h"
#include "base/hash_index.h"

enum {
    PH_KEYWORD_SETS_MAX = 65534,
    PH_KEYWORDS_UNKNOWN /* a set that found no room; it reads as the empty one */
};

struct ph_keywords {
    struct ph_bytes *sets; /* set N is sets[N - 1] */
    unsigned set_count;
    size_t set_capacity;
    struct ph_bytes *words; /* each once, in the order they came; the first thousand */
    unsigned word_count;
    size_t word_capacity;
    struct ph_hash_index index; /* of sets */
};

void ph_keywords_fini(struct ph_keywords *keywords);
/* WORDS, separated by blanks. False, and PH_KEYWORDS_UNKNOWN, where there are PH_KEYWORD_SETS_MAX sets already. */
bool ph_keywords_put(struct ph_keywords *keywords, struct ph_bytes words, uint16_t *out_set);
struct ph_bytes ph_keywords_get(const struct ph_keywords *keywords, uint16_t set);

#endif
