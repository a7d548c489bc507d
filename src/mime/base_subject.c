/* SPDX-License-Identifier: Apache-2.0 */
/*
 * RFC 5256 section 2.1, steps 1 to 6. Steps 3 to 5 are taken for all blobs at once: whether "re:" stands behind them does
 * not depend on how many of them were removed. So it is linear.
 */
#include "mime/base_subject.h"

#include "base/utf8.h"
#include "mime/encoded_word.h"

static struct ph_bytes skip_blanks(struct ph_bytes text)
{
    while (text.len > 0 && text.ptr[0] == ' ') {
        text = ph_bytes_from(text, 1);
    }
    return text;
}

/* Step 1: encoded words are decoded, blanks become one. */
static void put_normalized(struct ph_bytes subject, struct ph_buf *out)
{
    size_t from = out->len;
    ph_encoded_words_decode(subject, out);
    size_t to = from;
    for (size_t at = from; at < out->len; at++) {
        uint8_t c = out->ptr[at] == '\t' ? ' ' : out->ptr[at];
        if (c != ' ' || (to > from && out->ptr[to - 1] != ' ')) {
            out->ptr[to++] = c;
        }
    }
    out->len = to;
}

/* Step 2. */
static struct ph_bytes without_trailers(struct ph_bytes text, bool *is_reply)
{
    struct ph_bytes fwd = PH_BYTES("(fwd)");
    while (text.len > 0) {
        if (text.ptr[text.len - 1] == ' ') {
            text.len--;
        } else if (text.len >= fwd.len && ph_bytes_ieq(ph_bytes_from(text, text.len - fwd.len), fwd)) {
            text.len -= fwd.len;
            *is_reply = true;
        } else {
            break;
        }
    }
    return text;
}

/* "[list] ": behind it, or TEXT itself. */
static struct ph_bytes behind_blob(struct ph_bytes text)
{
    if (text.len == 0 || text.ptr[0] != '[') {
        return text;
    }
    size_t at = 1;
    while (at < text.len && text.ptr[at] != '[' && text.ptr[at] != ']') {
        at++;
    }
    return at < text.len && text.ptr[at] == ']' ? skip_blanks(ph_bytes_from(text, at + 1)) : text;
}

/* "re:", "fw [list]:" and the like. */
static bool take_refwd(struct ph_bytes *text)
{
    struct ph_bytes rest = *text;
    if (ph_bytes_istarts(rest, PH_BYTES("fwd"))) {
        rest = ph_bytes_from(rest, 3);
    } else if (ph_bytes_istarts(rest, PH_BYTES("re")) || ph_bytes_istarts(rest, PH_BYTES("fw"))) {
        rest = ph_bytes_from(rest, 2);
    } else {
        return false;
    }
    rest = behind_blob(skip_blanks(rest));
    if (rest.len == 0 || rest.ptr[0] != ':') {
        return false;
    }
    *text = ph_bytes_from(rest, 1);
    return true;
}

/* Steps 3 to 5. */
static struct ph_bytes without_leaders(struct ph_bytes text, bool *is_reply)
{
    while (true) {
        text = skip_blanks(text);
        struct ph_bytes last = text; /* the last blob; it stays if nothing is behind it */
        struct ph_bytes rest = text;
        for (struct ph_bytes next = behind_blob(rest); next.len != rest.len; next = behind_blob(rest)) {
            last = rest;
            rest = next;
        }
        if (!take_refwd(&rest)) {
            return rest.len > 0 ? rest : last;
        }
        *is_reply = true;
        text = rest;
    }
}

bool ph_base_subject(struct ph_bytes subject, struct ph_buf *out)
{
    size_t from = out->len;
    bool is_reply = false;
    put_normalized(subject, out);
    struct ph_bytes text = ph_bytes_from(ph_buf_view(out), from);
    struct ph_bytes fwd = PH_BYTES("[fwd:");
    while (true) {
        text = without_leaders(without_trailers(text, &is_reply), &is_reply);
        bool is_wrapped = text.len > fwd.len && ph_bytes_istarts(text, fwd) && text.ptr[text.len - 1] == ']';
        if (!is_wrapped) {
            break;
        }
        text = ph_bytes_first(ph_bytes_from(text, fwd.len), text.len - fwd.len - 1);
        is_reply = true;
    }
    if (text.len > 0) {
        memmove(out->ptr + from, text.ptr, text.len);
    }
    out->len = from + text.len;
    return is_reply;
}

/* ---- Prefixes in other languages ---- */

enum { PREFIX_BYTES_MAX = 48 };

/* Removes a counter as in "Re[2]", "Re(2)" or "Re^2". */
static struct ph_bytes without_counter(struct ph_bytes word)
{
    while (word.len > 0 && word.ptr[word.len - 1] != '\0' &&
           strchr("0123456789[]()^*. ", word.ptr[word.len - 1]) != NULL) {
        word.len--;
    }
    return word;
}

/* Any one or two words that are not ASCII count. That removes too much from some subjects, but equally from their replies. */
static bool is_prefix(struct ph_bytes word, bool knows_all_languages)
{
    const struct ph_bytes first_known = PH_BYTES("re fwd fw aw antw wg sv vs vl tr rif r i res enc odp");
    const struct ph_bytes known =
        PH_BYTES("atb ats bls doorst fs ilt odg pd rv vast vb yml ynt antwort svar vastaus resp");
    if (!knows_all_languages) {
        return word.len > 0 && ph_bytes_has_word(first_known, word);
    }
    word = without_counter(word);
    const struct ph_bytes second = ph_bytes_from(word, ph_bytes_find(word, ' ') + 1);
    return word.len > 0 && (ph_bytes_has_word(first_known, word) || ph_bytes_has_word(known, word) ||
                            (!ph_utf8_is_ascii(word) && ph_bytes_find(second, ' ') == second.len));
}

struct ph_bytes ph_thread_topic(struct ph_bytes folded, bool knows_all_languages)
{
    for (;;) {
        const bool is_tag =
            knows_all_languages && ph_bytes_starts(folded, PH_BYTES("[")); /* of a mailing list */
        const struct ph_bytes start = is_tag ? folded : ph_bytes_first(folded, PREFIX_BYTES_MAX);
        const size_t end = ph_bytes_find(start, is_tag ? ']' : ':');
        if (end == start.len ||
            (is_tag ? end + 1 == start.len : !is_prefix(ph_bytes_first(start, end), knows_all_languages))) {
            return folded;
        }
        folded = ph_bytes_trim(ph_bytes_from(folded, end + 1));
    }
}
