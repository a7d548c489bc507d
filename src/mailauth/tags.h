/* SPDX-License-Identifier: Apache-2.0 */
/* Validated DKIM tag lists (RFC 6376 section 3.2). The functions are pure, accept any bytes and take linear time. */
#ifndef PH_MAILAUTH_TAGS_H
#define PH_MAILAUTH_TAGS_H

#include "base/buf.h"

enum { PH_DKIM_TAGS_MAX = 48 };

struct ph_dkim_tag {
    struct ph_bytes name;
    struct ph_bytes value; /* without the surrounding white space */
    struct ph_bytes raw;   /* everything between the = and the ; */
};

struct ph_dkim_tags {
    struct ph_dkim_tag items[PH_DKIM_TAGS_MAX];
    unsigned count;
};

/* Returns false for a malformed or repeated tag, or too many tags. OUT_TAGS then has those before it. It points into TEXT. */
bool ph_dkim_tags_parse(struct ph_bytes text, struct ph_dkim_tags *out_tags);
/* Finds the tag NAME. Returns NULL if there is none. */
const struct ph_dkim_tag *ph_dkim_tags_find(const struct ph_dkim_tags *tags, const char *name);
/* Returns the value of the tag NAME, or FALLBACK if there is none. */
struct ph_bytes ph_dkim_tags_value(const struct ph_dkim_tags *tags, const char *name, const char *fallback);

/* Takes the next item off a colon-separated list, without its surrounding white space. */
struct ph_bytes ph_dkim_list_next(struct ph_bytes *rest);
/* Reports whether a colon-separated list has WORD, in any letter case. */
bool ph_dkim_list_has(struct ph_bytes list, const char *word);

/* Appends the decoded TEXT, which may contain white space. Returns false if it is not base64 or does not fit. */
bool ph_dkim_base64_decode(struct ph_bytes text, struct ph_buf *out);

static inline bool ph_dkim_is_white(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static inline bool ph_dkim_is_alphanumeric(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

#endif
