/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which short runs of characters a text has, in some bits a run: by them a text is known not to have a word, without the text.
 *
 * A gram is three characters that follow each other, or two where they are of scripts that say much by one (three octets
 * in UTF-8). A text's signature has some bits for each gram, chosen by a hash, and so may say that a word is there where it is not;
 * never the other way round. It is an eighth to a third of a usual text, and PH_GRAMS_OCTETS_MAX at most, whatever comes.
 *
 * All text here is folded (mime/fold.h).
 */
#ifndef PH_MIME_GRAMS_H
#define PH_MIME_GRAMS_H

#include "base/buf.h"

enum {
    PH_GRAMS_BITS_MAX = 1 << 17,
    PH_GRAMS_OCTETS_MAX = 2 + PH_GRAMS_BITS_MAX / 8,
    PH_GRAMS_ASKED_MAX = 32, /* of a needle decide */
};

/* ---- Collecting ---- */

enum { PH_GRAM_CHARACTERS = 3, PH_GRAM_TAIL_MAX = 16 };

/* Large: not for the stack. */
struct ph_grams {
    uint64_t bits[PH_GRAMS_BITS_MAX / 64];
    uint8_t tail[PH_GRAM_TAIL_MAX]; /* of the last piece, where grams begin that are not whole */
    size_t tail_len;
};

/* Zeroed is ready; this makes it ready for the next signature. */
void ph_grams_clear(struct ph_grams *grams);
/* The next piece of a text, cut between two characters. */
void ph_grams_add(struct ph_grams *grams, struct ph_bytes folded);
/* What comes next does not join what came. */
void ph_grams_break(struct ph_grams *grams);
/* Appends the signature. */
void ph_grams_put(const struct ph_grams *grams, struct ph_buf *out);
/* Appends the signature of a text that was not looked at: it may have anything. */
void ph_grams_put_unknown(struct ph_buf *out);

/* ---- Asking ---- */

struct ph_grams_asked {
    uint32_t places[PH_GRAMS_ASKED_MAX];
    unsigned count; /* 0: the needle is too short to say anything */
};

void ph_grams_ask(struct ph_bytes folded_needle, struct ph_grams_asked *out_asked);

/* A signature as it is stored. */
struct ph_grams_signature {
    const uint8_t *bits;
    uint32_t bit_count; /* 0: unknown */
};

/* Takes a signature off the front of *REST. False where there is none. */
bool ph_grams_next(struct ph_bytes *rest, struct ph_grams_signature *out_signature);
/* False: the text does not have the needle. */
bool ph_grams_may_have(const struct ph_grams_signature *signature, const struct ph_grams_asked *asked);

#endif
