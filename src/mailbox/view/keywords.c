/* SPDX-License-Identifier: Apache-2.0 */
/* Sets are found by a hash of their text: a mailbox that was imported may have thousands. */
#include "mailbox/view/keywords.h"

#include <stdlib.h>

#include "base/array.h"

enum { FIRST_SETS = 8, WORDS_MAX = 1024 };

void ph_keywords_fini(struct ph_keywords *keywords)
{
    for (unsigned i = 0; i < keywords->set_count; i++) {
        free((void *)(uintptr_t)keywords->sets[i].ptr);
    }
    free(keywords->sets);
    free(keywords->words);
    ph_hash_index_fini(&keywords->index);
    *keywords = (struct ph_keywords){0};
}

/* Returns the number of the set with TEXT, or 0. */
static uint16_t find_set(const struct ph_keywords *keywords, uint32_t hash, struct ph_bytes text)
{
    struct ph_hash_probe probe = ph_hash_index_probe(&keywords->index, hash);
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (ph_bytes_eq(keywords->sets[*at], text)) {
            return (uint16_t)(*at + 1);
        }
    }
    return 0;
}

static void put_words(struct ph_keywords *keywords, struct ph_bytes text)
{
    for (;;) {
        struct ph_bytes word = ph_bytes_next_word(&text);
        if (word.len == 0 || keywords->word_count == WORDS_MAX) {
            return;
        }
        bool is_known = false;
        for (unsigned i = 0; i < keywords->word_count && !is_known; i++) {
            is_known = ph_bytes_ieq(keywords->words[i], word);
        }
        if (!is_known) {
            keywords->words = ph_array_grow(keywords->words, &keywords->word_capacity,
                                            keywords->word_count + 1, sizeof *keywords->words);
            keywords->words[keywords->word_count++] = word;
        }
    }
}

bool ph_keywords_put(struct ph_keywords *keywords, struct ph_bytes words, uint16_t *out_set)
{
    *out_set = 0;
    if (words.len == 0) {
        return true;
    }
    const uint32_t hash = ph_hash_bytes(words);
    *out_set = find_set(keywords, hash, words);
    if (*out_set != 0) {
        return true;
    }
    if (keywords->set_count == PH_KEYWORD_SETS_MAX) {
        *out_set = PH_KEYWORDS_UNKNOWN;
        return false;
    }
    const size_t wanted = keywords->set_count == 0 ? FIRST_SETS : keywords->set_count + 1;
    keywords->sets = ph_array_grow(keywords->sets, &keywords->set_capacity, wanted, sizeof *keywords->sets);
    ph_hash_index_reserve(&keywords->index, wanted);
    ph_hash_index_add(&keywords->index, hash, keywords->set_count);
    struct ph_bytes kept = ph_bytes_of(ph_bytes_dup(words), words.len);
    keywords->sets[keywords->set_count++] = kept;
    put_words(keywords, kept);
    *out_set = (uint16_t)keywords->set_count;
    return true;
}

struct ph_bytes ph_keywords_get(const struct ph_keywords *keywords, uint16_t set)
{
    return set == 0 || set == PH_KEYWORDS_UNKNOWN ? (struct ph_bytes){NULL, 0} : keywords->sets[set - 1];
}
