/* SPDX-License-Identifier: Apache-2.0 */
#include "base/text/spelling.h"

#include <stdlib.h>
#include <unicase.h>
#include <unictype.h>
#include <uninorm.h>
#include <unistr.h>

#include "base/local.h"
#include "base/mem.h"
#include "base/text/idna.h"
#include "base/utf8.h"

/* Moves TEXT, which libunistring allocated, into ARENA. */
static struct ph_bytes keep(uint8_t *text, size_t len, struct ph_arena *arena)
{
    if (text == NULL) {
        ph_out_of_memory();
    }
    const struct ph_bytes kept = ph_arena_bytes(arena, ph_bytes_of(text, len));
    free(text);
    return kept;
}

struct ph_bytes ph_unicode_nfc(struct ph_bytes text, struct ph_arena *arena)
{
    if (ph_utf8_is_ascii(text) || !ph_utf8_is_valid(text)) {
        return text;
    }
    size_t len = 0;
    uint8_t *normal = u8_normalize(UNINORM_NFC, text.ptr, text.len, NULL, &len);
    return keep(normal, len, arena);
}

bool ph_unicode_eq(struct ph_bytes a, struct ph_bytes b)
{
    PH_LOCAL_ARENA(arena);
    return ph_bytes_eq(ph_unicode_nfc(a, &arena), ph_unicode_nfc(b, &arena));
}

bool ph_unicode_has_other_form(struct ph_bytes text)
{
    if (ph_utf8_is_ascii(text) || !ph_utf8_is_valid(text)) {
        return false;
    }
    PH_LOCAL_ARENA(arena);
    size_t len = 0;
    uint8_t *decomposed = u8_normalize(UNINORM_NFD, text.ptr, text.len, NULL, &len);
    return !ph_bytes_eq(keep(decomposed, len, &arena), text) ||
           !ph_bytes_eq(ph_unicode_nfc(text, &arena), text);
}

static struct ph_bytes lower_case(struct ph_bytes text, struct ph_arena *arena)
{
    if (text.len == 0 || !ph_utf8_is_valid(text)) {
        return text;
    }
    size_t len = 0;
    uint8_t *lower = u8_tolower(text.ptr, text.len, NULL, UNINORM_NFC, NULL, &len);
    return keep(lower, len, arena);
}

static struct ph_bytes local_part_of(struct ph_bytes address)
{
    const uint8_t *at = address.len == 0 ? NULL : memrchr(address.ptr, '@', address.len);
    return at == NULL ? address : ph_bytes_first(address, (size_t)(at - address.ptr));
}

static struct ph_bytes join(struct ph_bytes first, struct ph_bytes second, struct ph_arena *arena)
{
    PH_LOCAL_BUF(whole, SIZE_MAX);
    ph_buf_bytes(&whole, first);
    ph_buf_bytes(&whole, second);
    return ph_arena_bytes(arena, ph_buf_view(&whole));
}

struct ph_bytes ph_address_key(struct ph_bytes address, struct ph_arena *arena)
{
    const struct ph_bytes local = local_part_of(address);
    const struct ph_bytes domain = ph_idna_address(ph_bytes_from(address, local.len), arena);
    return join(lower_case(local, arena), lower_case(domain, arena), arena);
}

bool ph_address_eq(struct ph_bytes a, struct ph_bytes b)
{
    if (ph_bytes_ieq(a, b)) {
        return true;
    }
    if (ph_utf8_is_ascii(a) && ph_utf8_is_ascii(b)) {
        return false;
    }
    PH_LOCAL_ARENA(arena);
    return ph_bytes_eq(ph_address_key(a, &arena), ph_address_key(b, &arena));
}

enum capitals { NO_LETTER, FIRST_LETTER, EACH_WORD, EACH_LETTER, CAPITALS_COUNT };

static struct ph_bytes with_capitals(struct ph_bytes lower, enum capitals capitals, struct ph_arena *arena)
{
    enum { CHARACTER_BYTES_MAX = 4 };
    uint8_t *text = ph_arena_alloc(arena, CHARACTER_BYTES_MAX * lower.len);
    size_t len = 0;
    bool is_capital = capitals != NO_LETTER;
    while (lower.len > 0) {
        uint32_t code = 0;
        (void)ph_utf8_next(&lower, &code);
        const uint32_t upper = is_capital ? uc_toupper(code) : code;
        len += (size_t)u8_uctomb(text + len, upper < 0x80 ? code : upper, CHARACTER_BYTES_MAX);
        is_capital = capitals == EACH_LETTER || (capitals == EACH_WORD && !uc_is_alpha(code));
    }
    return ph_unicode_nfc(ph_bytes_of(text, len), arena);
}

struct ph_spellings ph_address_spellings(struct ph_bytes address, struct ph_arena *arena)
{
    struct ph_spellings spellings = {{address}, 1, address};
    const struct ph_bytes local = local_part_of(address);
    if (ph_utf8_is_ascii(local) || !ph_utf8_is_valid(local)) {
        return spellings;
    }
    const struct ph_bytes lower = lower_case(local, arena);
    for (enum capitals capitals = NO_LETTER; capitals < CAPITALS_COUNT; capitals++) {
        const struct ph_bytes spelling =
            join(with_capitals(lower, capitals, arena), ph_bytes_from(address, local.len), arena);
        unsigned at = 0;
        while (at < spellings.count && !ph_bytes_eq(spellings.list[at], spelling)) {
            at++;
        }
        spellings.usual = capitals == NO_LETTER || at == 0 ? spelling : spellings.usual;
        if (at == spellings.count) {
            spellings.list[spellings.count++] = spelling;
        }
    }
    return spellings;
}
