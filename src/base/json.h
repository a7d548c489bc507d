/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the members of JSON objects. OBJECT may be NULL or no object. A member of another type counts as missing. Texts are borrowed. */
#ifndef PH_BASE_JSON_H
#define PH_BASE_JSON_H

#include <jansson.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "base/utf8.h"

/* Returns a new string for any bytes, such as those of a message or an error. A NUL or a byte that is not UTF-8 becomes "?". */
static inline json_t *ph_json_string(struct ph_bytes text)
{
    json_t *value = text.len > 0 && ph_bytes_find(text, '\0') == text.len
                        ? json_stringn((const char *)text.ptr, text.len)
                        : NULL;
    if (value != NULL) {
        return value;
    }
    struct ph_buf clean = PH_BUF(text.len + 1);
    while (text.len > 0) {
        const struct ph_bytes before = text;
        uint32_t code = 0;
        const bool is_valid = ph_utf8_next(&text, &code) && code != 0;
        ph_buf_bytes(&clean, is_valid ? ph_bytes_first(before, before.len - text.len) : PH_BYTES("?"));
    }
    value = json_string(ph_buf_cstr(&clean));
    ph_buf_fini(&clean);
    return value;
}

static inline json_t *ph_json_cstring(const char *text)
{
    return ph_json_string(ph_bytes_str(text));
}

/* Returns NULL if it is missing. */
static inline const char *ph_json_text(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

static inline const char *ph_json_text_or_empty(const json_t *object, const char *name)
{
    const char *text = ph_json_text(object, name);
    return text == NULL ? "" : text;
}

/* The pointer is NULL if VALUE is no string. */
static inline struct ph_bytes ph_json_bytes_of(const json_t *value)
{
    return ph_bytes_of(json_string_value(value), json_string_length(value));
}

static inline struct ph_bytes ph_json_bytes(const json_t *object, const char *name)
{
    return ph_json_bytes_of(json_object_get(object, name));
}

static inline json_int_t ph_json_number(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static inline bool ph_json_flag(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

#endif
