/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/format/courier_keywords.h"

#include "base/split.h"
#include "migrate/format/dovecot_keywords.h"

/* Returns false if WORD is lost. */
static bool put_word(struct ph_buf *words, struct ph_bytes word)
{
    if (!ph_keyword_is_valid(word) || words->len + 1 + word.len > PH_KEYWORDS_BYTES_MAX) {
        return word.len == 0;
    }
    ph_buf_str(words, words->len > 0 ? " " : "");
    ph_buf_bytes(words, word);
    return true;
}

void ph_courier_keywords_begin(struct ph_courier_keywords *list, struct ph_bytes text)
{
    list->count = 0;
    list->broken = 0;
    list->lost = 0;
    list->rest = text;
    struct ph_bytes line;
    while (list->rest.len > 0 && (line = ph_bytes_split(&list->rest, '\n')).len > 0) {
        if (list->count < PH_COURIER_KEYWORDS_MAX) {
            list->names[list->count++] = line;
        } else {
            list->broken++;
        }
    }
}

bool ph_courier_keywords_next(struct ph_courier_keywords *list, struct ph_bytes *out_base,
                              struct ph_buf *words)
{
    while (list->rest.len > 0) {
        struct ph_bytes line = ph_bytes_split(&list->rest, '\n');
        size_t end = ph_bytes_find(line, ':');
        struct ph_bytes numbers = ph_bytes_from(line, end + 1);
        bool is_right = end > 0 && end < line.len;
        ph_buf_clear(words);
        while (is_right && numbers.len > 0) {
            uint64_t number;
            is_right = ph_bytes_to_u64(ph_bytes_next_word(&numbers), &number) && number < list->count;
            list->lost += is_right && !put_word(words, list->names[number]) ? 1 : 0;
        }
        if (is_right) {
            *out_base = ph_bytes_first(line, end);
            return true;
        }
        list->broken += line.len > 0 ? 1 : 0;
    }
    return false;
}

bool ph_courier_keywords_name(struct ph_bytes name, struct ph_bytes *out_base, uint64_t *out_age)
{
    *out_base = name;
    *out_age = UINT64_MAX;
    if (name.len == 0 || name.ptr[0] == ':') {
        return false;
    }
    if (name.ptr[0] == '.') {
        name = ph_bytes_from(name, 1);
        size_t end = ph_bytes_find(name, '.');
        *out_base = ph_bytes_from(name, end + 1);
        return ph_bytes_to_u64(ph_bytes_first(name, end), out_age) && out_base->len > 0;
    }
    return true;
}

size_t ph_courier_keywords_words(struct ph_bytes text, struct ph_buf *words)
{
    size_t lost = 0;
    ph_buf_clear(words);
    while (text.len > 0) {
        lost += put_word(words, ph_bytes_split(&text, '\n')) ? 0 : 1;
    }
    return lost;
}
