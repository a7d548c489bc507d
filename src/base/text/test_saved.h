/* SPDX-License-Identifier: Apache-2.0 */
/* For tests of the parsers that get their text from base/text/small_file.h. */
#ifndef PH_BASE_TEXT_TEST_SAVED_H
#define PH_BASE_TEXT_TEST_SAVED_H

#include "base/text/small_file.h"

/* Returns what is read from a file with this CONTENT. It is valid until the next call. */
static inline struct ph_bytes ph_test_saved(const char *content)
{
    static struct ph_buf text = {.max = SIZE_MAX};
    ph_buf_clear(&text);
    ph_buf_str(&text, content);
    ph_text_normalize(&text, PH_TEXT_LINES);
    return ph_buf_view(&text);
}

#endif
