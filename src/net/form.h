/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Carries a struct from one process of this binary to another. A form lists the struct's members with their limits, so the receiver
 * checks everything that it is given in one place. Pure functions.
 */
#ifndef PH_NET_FORM_H
#define PH_NET_FORM_H

#include <stddef.h>

#include "base/buf.h"

enum ph_field_kind {
    PH_FIELD_FLAG,   /* bool */
    PH_FIELD_NUMBER, /* unsigned, or an enum */
    PH_FIELD_SIZE,   /* uint64_t */
    PH_FIELD_BYTES,  /* struct ph_bytes; a NULL ptr stays NULL */
    PH_FIELD_LINE,   /* the same, without control characters other than tab */
    PH_FIELD_TEXT,   /* the same, in UTF-8 and without any control character */
};

struct ph_field {
    size_t offset;
    enum ph_field_kind kind;
    uint64_t max; /* the highest value, or the greatest length */
};

struct ph_form {
    size_t bytes; /* of the struct */
    const struct ph_field *fields;
    size_t count;
};

/* clang-format off */
#define PH_FIELD(type, member, kind, max) {offsetof(type, member), PH_FIELD_##kind, (max)}
#define PH_FORM(type, fields) {sizeof(type), (fields), sizeof(fields) / sizeof(struct ph_field)}
/* clang-format on */

void ph_form_pack(const struct ph_form *form, const void *object, struct ph_buf *out);
/* Fills OUT_OBJECT, whose texts then point into PACKED. Returns false unless PACKED is exactly one object within its limits. */
bool ph_form_unpack(const struct ph_form *form, struct ph_bytes packed, void *out_object) PH_MUST_USE;

#endif
