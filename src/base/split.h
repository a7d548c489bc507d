/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Splits a view at a separator, one field at a time.
 */
#ifndef PH_BASE_SPLIT_H
#define PH_BASE_SPLIT_H

#include "base/bytes.h"

/* Returns the text before the first SEPARATOR, or all of it, and removes both from *REST. */
static inline struct ph_bytes ph_bytes_split(struct ph_bytes *rest, uint8_t separator)
{
    const struct ph_bytes field = ph_bytes_first(*rest, ph_bytes_find(*rest, separator));
    /* Without the condition, gcc 14 warns about the case in which the sum overflows. */
    *rest = field.len < rest->len ? ph_bytes_from(*rest, field.len + 1) : (struct ph_bytes){NULL, 0};
    return field;
}

#endif
