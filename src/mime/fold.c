/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ASCII is folded as it is passed, and most other characters by a table. What combines is folded by libunistring together with the character
 * before it, so that the same text is folded alike wherever it stands.
 */
#include "mime/fold.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <unicase.h>
#include <unictype.h>
#include <uninorm.h>
#include <unistr.h>

#include "base/mem.h"
#include "base/utf8.h"

enum {
    RUN_BYTES = 256,     /* of other characters at once */
    FOLDED_BYTES = 1024, /* for most of those */
    CHARACTER_MAX = 4,
    REPLACEMENT = 0xFFFD,
    PAGE_CHARACTERS = 256,
    PAGES = 0x20000 / PAGE_CHARACTERS, /* emoji among them */
};

static void put_ascii(struct ph_bytes text, struct ph_buf *out)
{
    uint8_t *to = ph_buf_reserve(out, text.len);
    if (to == NULL) {
        return;
    }
    size_t i = 0;
    /* Eight at a time: no octet is above 0x7F, so no sum carries into the next. */
    for (const uint64_t each = UINT64_MAX / 0xFF; i + 8 <= text.len; i += 8) {
        uint64_t word;
        memcpy(&word, text.ptr + i, 8);
        const uint64_t is_upper = (word + each * (0x80 - 'A')) & ~(word + each * (0x7F - 'Z')) & each * 0x80;
        word |= is_upper >> 2;
        memcpy(to + i, &word, 8);
    }
    for (; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        to[i] = c >= 'A' && c <= 'Z' ? (uint8_t)(c | 0x20) : c;
    }
    out->len += text.len;
}

static void put_folded(const uint8_t *text, size_t len, struct ph_buf *out)
{
    uint8_t folded[FOLDED_BYTES];
    size_t folded_len = sizeof folded;
    uint8_t *result = u8_casefold(text, len, NULL, UNINORM_NFKD, folded, &folded_len);
    if (result == NULL) {
        ph_out_of_memory(); /* the text is valid UTF-8 */
    }
    ph_buf_append(out, result, folded_len);
    if (result != folded) {
        free(result);
    }
}

/* ---- Characters that fold alone ---- */

/* What a character is folded to that neither joins what stands before it nor is joined by it; len 0: it is none, or becomes more. */
struct folded {
    uint8_t len;
    uint8_t octets[7];
};

/* Made when first needed, a page of characters at a time, and kept: libunistring takes a hundred times as long. */
static _Atomic(const struct folded *) pages[PAGES];

static bool is_starter(const uint8_t *text, size_t len)
{
    struct ph_bytes rest = {text, len};
    uint32_t code = 0;
    return len > 0 && ph_utf8_next(&rest, &code) && uc_combining_class(code) == 0;
}

static void fold_alone(uint32_t code, struct folded *out)
{
    uint8_t text[CHARACTER_MAX + 2];
    uint8_t result[FOLDED_BYTES];
    size_t len = sizeof result;
    int text_len = u8_uctomb(text, code, sizeof text);
    if (text_len <= 0 || uc_combining_class(code) != 0) {
        return;
    }
    uint8_t *folded = u8_casefold(text, (size_t)text_len, NULL, UNINORM_NFKD, result, &len);
    if (folded == NULL) {
        ph_out_of_memory(); /* the text is valid UTF-8 */
    }
    if (len <= sizeof out->octets && is_starter(folded, len)) {
        memcpy(out->octets, folded, len);
        out->len = (uint8_t)len;
    }
    if (folded != result) {
        free(folded);
    }
}

static const struct folded *make_page(unsigned number)
{
    struct folded *page = ph_zalloc(PAGE_CHARACTERS * sizeof *page);
    const struct folded *other = NULL;
    for (uint32_t i = 0; i < PAGE_CHARACTERS; i++) {
        fold_alone(number * PAGE_CHARACTERS + i, &page[i]);
    }
    if (atomic_compare_exchange_strong(&pages[number], &other, page)) {
        return page;
    }
    free(page);
    return other;
}

/* NULL: not alone. */
static const struct folded *find_folded(uint32_t code)
{
    unsigned number = code / PAGE_CHARACTERS;
    if (number >= PAGES) {
        return NULL;
    }
    const struct folded *page = atomic_load_explicit(&pages[number], memory_order_acquire);
    page = page == NULL ? make_page(number) : page;
    return page[code % PAGE_CHARACTERS].len == 0 ? NULL : &page[code % PAGE_CHARACTERS];
}

/* The next character of a run; one octet that begins none is U+FFFD. */
static struct ph_bytes next_character(struct ph_bytes *rest, const struct folded **out_folded)
{
    struct ph_bytes all = *rest;
    uint32_t code = 0;
    bool is_good = ph_utf8_next(rest, &code);
    *out_folded = find_folded(is_good ? code : REPLACEMENT);
    return is_good ? ph_bytes_first(all, all.len - rest->len) : PH_BYTES("\xEF\xBF\xBD");
}

/* The run of characters that are not ASCII at the front of *REST. What others may join waits until one comes that they do not. */
static void put_run(struct ph_bytes *rest, struct ph_buf *out)
{
    uint8_t run[RUN_BYTES];
    size_t len = 0;
    const struct folded *waiting = NULL; /* all of RUN, where it is one character alone */
    while (rest->len > 0 && rest->ptr[0] >= 0x80) {
        const struct folded *folded;
        struct ph_bytes character = next_character(rest, &folded);
        if (len > 0 && (folded != NULL || len + CHARACTER_MAX > sizeof run)) {
            if (waiting != NULL) {
                ph_buf_append(out, waiting->octets, waiting->len);
            } else {
                put_folded(run, len, out);
            }
            len = 0;
        }
        waiting = len == 0 ? folded : NULL;
        memcpy(run + len, character.ptr, character.len);
        len += character.len;
    }
    if (waiting != NULL) {
        ph_buf_append(out, waiting->octets, waiting->len);
    } else {
        put_folded(run, len, out);
    }
}

void ph_fold(struct ph_bytes text, struct ph_buf *out)
{
    while (text.len > 0) {
        size_t ascii = ph_utf8_ascii_len(text);
        put_ascii(ph_bytes_first(text, ascii), out);
        text = ph_bytes_from(text, ascii);
        if (text.len > 0) {
            put_run(&text, out);
        }
    }
}

/* ---- Search ---- */

void ph_fold_search_init(struct ph_fold_search *search, struct ph_bytes folded_needle)
{
    *search = (struct ph_fold_search){.needle = folded_needle, .is_found = folded_needle.len == 0};
    ph_buf_init(&search->passed, 2 * folded_needle.len);
}

void ph_fold_search_fini(struct ph_fold_search *search)
{
    ph_buf_fini(&search->passed);
}

static bool has_needle(const struct ph_fold_search *search, struct ph_bytes text)
{
    return text.len >= search->needle.len &&
           memmem(text.ptr, text.len, search->needle.ptr, search->needle.len) != NULL;
}

void ph_fold_search_feed(struct ph_fold_search *search, struct ph_bytes folded)
{
    if (search->is_found || folded.len == 0) {
        return;
    }
    struct ph_buf *passed = &search->passed;
    size_t kept = search->needle.len - 1;
    struct ph_bytes front = ph_bytes_first(folded, kept);
    if (passed->len > 0) {
        ph_buf_bytes(passed, front);
        search->is_found = has_needle(search, ph_buf_view(passed));
    }
    if (passed->len > 0 && front.len == folded.len) {
        ph_buf_consume(passed, passed->len > kept ? passed->len - kept : 0);
        return;
    }
    search->is_found = search->is_found || has_needle(search, folded);
    ph_buf_clear(passed);
    ph_buf_bytes(passed, ph_bytes_from(folded, folded.len > kept ? folded.len - kept : 0));
}

void ph_fold_search_break(struct ph_fold_search *search)
{
    ph_buf_clear(&search->passed);
}
