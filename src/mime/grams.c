/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A Bloom filter with three bits for each gram. In the same room one bit would let 15 of 100 grams pass that are not there, three
 * let 6: which counts for short words, whose grams are few.
 *
 * Bits are collected in a table of fixed size, which says how many there are, and are then moved together to one of the size that
 * so many want. Its length stands in front, in units of 64 bits.
 */
#include "mime/grams.h"

enum {
    UNIT_BITS = 64,
    PLACE_BITS = 17, /* of PH_GRAMS_BITS_MAX */
    BITS_A_GRAM = 6, /* of room */
    PROBES = 3,
    FULL_WEIGHT = 6, /* of the characters of a gram, see weigh() */
};

_Static_assert(1 << PLACE_BITS == PH_GRAMS_BITS_MAX, "as many places as bits");

/* ---- Grams ---- */

/* How many octets the character has that begins with OCTET. */
static unsigned character_len(uint8_t octet)
{
    return octet < 0xC0 ? 1 : octet < 0xE0 ? 2 : octet < 0xF0 ? 3 : 4;
}

static unsigned weigh(unsigned len)
{
    return len < 3 ? 2 : 3;
}

static uint64_t join(uint64_t key, uint32_t character)
{
    return (key << 21 | key >> 43) ^ character;
}

static uint32_t place_of(uint64_t key)
{
    return (uint32_t)((key * 0x9E3779B97F4A7C15U) >> (64 - PLACE_BITS));
}

/* The gram that TEXT begins with; false where TEXT ends before it does. */
static bool read_gram(struct ph_bytes text, uint32_t *out_place)
{
    uint64_t key = 0;
    size_t at = 0;
    for (unsigned weight = 0; weight < FULL_WEIGHT;) {
        if (at == text.len) {
            return false;
        }
        unsigned len = character_len(text.ptr[at]);
        uint32_t character = 0;
        if (len > text.len - at) {
            return false;
        }
        for (unsigned i = 0; i < len; i++) {
            character = character << 8 | text.ptr[at + i];
        }
        key = join(key, character);
        weight += weigh(len);
        at += len;
    }
    *out_place = place_of(key);
    return true;
}

/* ---- Collecting ---- */

void ph_grams_clear(struct ph_grams *grams)
{
    memset(grams, 0, sizeof *grams);
}

void ph_grams_break(struct ph_grams *grams)
{
    grams->tail_len = 0;
}

static void set(struct ph_grams *grams, uint32_t place)
{
    grams->bits[place / 64] |= UINT64_C(1) << place % 64;
}

/* Sets all grams that are whole in TEXT; the rest begins where the first is that is not. */
static struct ph_bytes set_all(struct ph_grams *grams, struct ph_bytes text)
{
    size_t at = 0;
    uint32_t place = 0;
    while (at < text.len) {
        const uint8_t *p = text.ptr + at;
        if (text.len - at >= PH_GRAM_CHARACTERS && (p[0] | p[1] | p[2]) < 0x80) {
            set(grams, place_of(join(join(p[0], p[1]), p[2])));
            at++;
        } else if (read_gram(ph_bytes_from(text, at), &place)) {
            set(grams, place);
            at += character_len(p[0]);
        } else {
            break;
        }
    }
    return ph_bytes_from(text, at);
}

void ph_grams_add(struct ph_grams *grams, struct ph_bytes folded)
{
    /* What the last piece left is joined with as much of this one as makes its grams whole. */
    if (grams->tail_len > 0) {
        uint8_t joined[2 * PH_GRAM_TAIL_MAX];
        struct ph_bytes front = ph_bytes_first(folded, PH_GRAM_TAIL_MAX);
        memcpy(joined, grams->tail, grams->tail_len);
        if (front.len > 0) {
            memcpy(joined + grams->tail_len, front.ptr, front.len);
        }
        struct ph_bytes rest = set_all(grams, ph_bytes_of(joined, grams->tail_len + front.len));
        if (front.len == folded.len) {
            memmove(grams->tail, rest.ptr == NULL ? joined : rest.ptr, rest.len);
            grams->tail_len = rest.len;
            return;
        }
    }
    struct ph_bytes rest = set_all(grams, folded);
    if (rest.len > 0) {
        memcpy(grams->tail, rest.ptr, rest.len);
    }
    grams->tail_len = rest.len;
}

static uint32_t bit_of(uint32_t place, unsigned probe, uint32_t bit_count)
{
    static const uint32_t factors[PROBES] = {1U << (32 - PLACE_BITS), 0x85EBCA6BU, 0xC2B2AE35U};
    return (uint32_t)((uint64_t)(place * factors[probe]) * bit_count >> 32);
}

void ph_grams_put(const struct ph_grams *grams, struct ph_buf *out)
{
    enum { WORDS = PH_GRAMS_BITS_MAX / 64 };
    uint32_t count = 0;
    for (unsigned i = 0; i < WORDS; i++) {
        count += (uint32_t)__builtin_popcountll(grams->bits[i]);
    }
    uint32_t units = (count * BITS_A_GRAM + UNIT_BITS - 1) / UNIT_BITS;
    units = units == 0 ? 1 : units > WORDS ? WORDS : units;
    uint8_t *to = ph_buf_reserve(out, 2 + (size_t)units * UNIT_BITS / 8);
    if (to == NULL) {
        return;
    }
    to[0] = (uint8_t)(units & 0xFF);
    to[1] = (uint8_t)(units >> 8);
    memset(to + 2, 0, (size_t)units * UNIT_BITS / 8);
    for (uint32_t i = 0; i < WORDS; i++) {
        for (uint64_t word = grams->bits[i]; word != 0; word &= word - 1) {
            for (unsigned probe = 0; probe < PROBES; probe++) {
                uint32_t bit = bit_of(i * 64 + (uint32_t)__builtin_ctzll(word), probe, units * UNIT_BITS);
                to[2 + bit / 8] |= (uint8_t)(1U << bit % 8);
            }
        }
    }
    out->len += 2 + (size_t)units * UNIT_BITS / 8;
}

void ph_grams_put_unknown(struct ph_buf *out)
{
    ph_buf_append(out, "\0", 2);
}

/* ---- Asking ---- */

void ph_grams_ask(struct ph_bytes folded_needle, struct ph_grams_asked *out_asked)
{
    out_asked->count = 0;
    uint32_t place = 0;
    while (out_asked->count < PH_GRAMS_ASKED_MAX && read_gram(folded_needle, &place)) {
        out_asked->places[out_asked->count++] = place;
        folded_needle = ph_bytes_from(folded_needle, character_len(folded_needle.ptr[0]));
    }
}

bool ph_grams_next(struct ph_bytes *rest, struct ph_grams_signature *out_signature)
{
    if (rest->len < 2) {
        return false;
    }
    uint32_t units = rest->ptr[0] | (uint32_t)rest->ptr[1] << 8;
    size_t octets = (size_t)units * UNIT_BITS / 8;
    if (units > PH_GRAMS_BITS_MAX / UNIT_BITS || rest->len - 2 < octets) {
        return false;
    }
    *out_signature = (struct ph_grams_signature){rest->ptr + 2, units * UNIT_BITS};
    *rest = ph_bytes_from(*rest, 2 + octets);
    return true;
}

bool ph_grams_may_have(const struct ph_grams_signature *signature, const struct ph_grams_asked *asked)
{
    for (unsigned i = 0; i < asked->count && signature->bit_count > 0; i++) {
        unsigned has_all = 1; /* without a branch for each, which nobody could predict */
        for (unsigned probe = 0; probe < PROBES; probe++) {
            uint32_t bit = bit_of(asked->places[i], probe, signature->bit_count);
            has_all &= (unsigned)signature->bits[bit / 8] >> bit % 8;
        }
        if (has_all == 0) {
            return false;
        }
    }
    return true;
}
