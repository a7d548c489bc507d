/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Spellings of one address. Its local part has no case in any script, and its domain may have U-labels or A-labels. Results are in the
 * arena, or are the input. Threads: any.
 */
#ifndef PH_BASE_TEXT_SPELLING_H
#define PH_BASE_TEXT_SPELLING_H

#include "base/arena.h"

/* Returns TEXT in normalization form C. Bytes that are not UTF-8 make it stay unchanged. */
struct ph_bytes ph_unicode_nfc(struct ph_bytes text, struct ph_arena *arena);
bool ph_unicode_eq(struct ph_bytes a, struct ph_bytes b);
/* Tests whether normalization forms C and D of TEXT are not both TEXT. */
bool ph_unicode_has_other_form(struct ph_bytes text);

/* Returns the form in which all spellings of ADDRESS are equal. It is for comparing, not for storing or showing. */
struct ph_bytes ph_address_key(struct ph_bytes address, struct ph_arena *arena);
bool ph_address_eq(struct ph_bytes a, struct ph_bytes b);

enum { PH_SPELLINGS_MAX = 5 };

struct ph_spellings {
    struct ph_bytes list[PH_SPELLINGS_MAX]; /* the given one first; no two are equal */
    unsigned count;
    struct ph_bytes
        usual; /* the given one if every other spelling leads to it, otherwise the one in lower case */
};

/* Returns the names under which the canonical ADDRESS may be stored. A canonical local part has lower-case ASCII, and keeps the case
 * of other letters. Those are tried in lower case, in upper case, and with a capital for the first word or for each. */
struct ph_spellings ph_address_spellings(struct ph_bytes address, struct ph_arena *arena);

#endif
