/* SPDX-License-Identifier: Apache-2.0 */
/*
 * courierimapkeywords/:list, in which Courier keeps the keywords of a folder's messages: the keywords, a line each; an empty line;
 * and for each message that has some, the base name of its file and which they are, counted from 0:
 *
 *     work
 *     $Forwarded
 *
 *     1699.M1P2.host:0 1
 *
 * What changed since lies beside it, a file for each message with its keywords, a line each: named as the message's, or
 * ".N.NAME", of which the highest N holds, and the one without N before all. A pure reader; broken lines are counted.
 */
#ifndef PH_TASK_COURIER_KEYWORDS_H
#define PH_TASK_COURIER_KEYWORDS_H

#include "base/buf.h"

enum { PH_COURIER_KEYWORDS_MAX = 1024 };

struct ph_courier_keywords {
    struct ph_bytes names[PH_COURIER_KEYWORDS_MAX];
    size_t count;
    struct ph_bytes rest;
    size_t broken;
    size_t lost; /* keywords that are invalid, or do not fit */
};

void ph_courier_keywords_begin(struct ph_courier_keywords *list, struct ph_bytes text);
/* The next message: WORDS, which is cleared, gets its keywords, separated by blanks. False: no more. */
bool ph_courier_keywords_next(struct ph_courier_keywords *list, struct ph_bytes *out_base,
                              struct ph_buf *words);

/* Of a file beside the list: which message it is of, and how new it is. False: of none. */
bool ph_courier_keywords_name(struct ph_bytes name, struct ph_bytes *out_base, uint64_t *out_age);
/* Its TEXT, likewise. Returns the number of lost keywords. */
size_t ph_courier_keywords_words(struct ph_bytes text, struct ph_buf *words);

#endif
