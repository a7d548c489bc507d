/* SPDX-License-Identifier: Apache-2.0 */
/* Each member is eight bytes in the machine's order: its value, or the length of the text that follows. */
#include "net/form.h"

#include "base/utf8.h"

#define NO_TEXT UINT64_MAX

void ph_form_pack(const struct ph_form *form, const void *object, struct ph_buf *out)
{
    for (size_t i = 0; i < form->count; i++) {
        const void *member = (const uint8_t *)object + form->fields[i].offset;
        struct ph_bytes text = {0};
        uint64_t value;
        switch (form->fields[i].kind) {
        case PH_FIELD_FLAG: value = *(const bool *)member; break;
        case PH_FIELD_NUMBER: value = *(const unsigned *)member; break;
        case PH_FIELD_SIZE: value = *(const uint64_t *)member; break;
        default:
            text = *(const struct ph_bytes *)member;
            value = text.ptr == NULL ? NO_TEXT : text.len;
            break;
        }
        ph_buf_append(out, &value, sizeof value);
        if (text.ptr != NULL) {
            ph_buf_bytes(out, text);
        }
    }
}

static bool is_of_kind(struct ph_bytes text, enum ph_field_kind kind)
{
    for (size_t i = 0; kind != PH_FIELD_BYTES && i < text.len; i++) {
        const uint8_t c = text.ptr[i];
        if ((c < ' ' || c == 0x7f) && (c != '\t' || kind != PH_FIELD_LINE)) {
            return false;
        }
    }
    return kind != PH_FIELD_TEXT || ph_utf8_is_valid(text);
}

static bool unpack_field(const struct ph_field *field, struct ph_bytes *rest, void *member)
{
    uint64_t value;
    if (rest->len < sizeof value) {
        return false;
    }
    memcpy(&value, rest->ptr, sizeof value);
    *rest = ph_bytes_of(rest->ptr + sizeof value, rest->len - sizeof value);
    switch (field->kind) {
    case PH_FIELD_FLAG: *(bool *)member = value != 0; return value <= 1;
    case PH_FIELD_NUMBER: *(unsigned *)member = (unsigned)value; return value <= field->max;
    case PH_FIELD_SIZE: *(uint64_t *)member = value; return value <= field->max;
    default: break;
    }
    if (value == NO_TEXT || value > field->max || value > rest->len) {
        return value == NO_TEXT;
    }
    const struct ph_bytes text = ph_bytes_first(*rest, (size_t)value);
    *(struct ph_bytes *)member = text;
    *rest = ph_bytes_from(*rest, text.len);
    return is_of_kind(text, field->kind);
}

bool ph_form_unpack(const struct ph_form *form, struct ph_bytes packed, void *out_object)
{
    memset(out_object, 0, form->bytes);
    for (size_t i = 0; i < form->count; i++) {
        if (!unpack_field(&form->fields[i], &packed, (uint8_t *)out_object + form->fields[i].offset)) {
            return false;
        }
    }
    return packed.len == 0;
}
