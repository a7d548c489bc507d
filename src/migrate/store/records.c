/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/store/records.h"

#include <endian.h>
#include <stdlib.h>

#include "base/local.h"

enum { FIELD_HEAD_BYTES = 1 + PH_FLAT_ROW_LENGTH_BYTES, NUMBER_BYTES = 8 };

static void put_length(struct ph_buf *out, size_t length)
{
    const uint32_t encoded = htobe32((uint32_t)length);
    out->has_overflowed |= length > UINT32_MAX;
    ph_buf_append(out, &encoded, sizeof encoded);
}

static struct ph_bytes bytes_of(const struct ph_value *value, uint8_t scratch[PH_UUID_BYTES])
{
    if (value->type == PH_VALUE_TEXT || value->type == PH_VALUE_BLOB) {
        return value->bytes;
    }
    if (value->type == PH_VALUE_UUID) {
        ph_uuid_to_sortable(&value->uuid, scratch);
        return ph_bytes_of(scratch, PH_UUID_BYTES);
    }
    const uint64_t number = htobe64((uint64_t)value->i64);
    memcpy(scratch, &number, sizeof number);
    return ph_bytes_of(scratch, value->type == PH_VALUE_NULL ? 0 : sizeof number);
}

void ph_flat_row_put_values(struct ph_buf *out, const struct ph_value *values, size_t count)
{
    uint8_t scratch[PH_UUID_BYTES];
    size_t length = 0;
    for (size_t i = 0; i < count; i++) {
        length += FIELD_HEAD_BYTES + bytes_of(&values[i], scratch).len;
    }
    put_length(out, length);
    for (size_t i = 0; i < count; i++) {
        const struct ph_bytes bytes = bytes_of(&values[i], scratch);
        ph_buf_byte(out, (uint8_t)values[i].type);
        put_length(out, bytes.len);
        ph_buf_bytes(out, bytes);
    }
}

uint64_t ph_flat_row_size(const uint8_t *start)
{
    uint32_t encoded = 0;
    memcpy(&encoded, start, sizeof encoded);
    return (uint64_t)be32toh(encoded) + PH_FLAT_ROW_LENGTH_BYTES;
}

struct ph_bytes ph_flat_row_take(struct ph_bytes *list)
{
    const bool fits = list->len >= PH_FLAT_ROW_LENGTH_BYTES && ph_flat_row_size(list->ptr) <= list->len;
    const struct ph_bytes one = fits ? ph_bytes_first(*list, (size_t)ph_flat_row_size(list->ptr)) : *list;
    *list = ph_bytes_from(*list, one.len);
    return one;
}

static enum ph_value_type type_of(char letter)
{
    switch (letter) {
    case 'i': return PH_VALUE_I64;
    case 'm': return PH_VALUE_TIME;
    case 't': return PH_VALUE_TEXT;
    case 'b': return PH_VALUE_BLOB;
    default: return PH_VALUE_UUID;
    }
}

/* Moves the next field of *REST into the zeroed VALUE. Returns false if it is malformed. Without VALUE, it is skipped. */
static bool take_field(struct ph_bytes *rest, enum ph_value_type type, struct ph_value *value)
{
    if (rest->len < FIELD_HEAD_BYTES || ph_flat_row_size(rest->ptr + 1) >= rest->len) {
        return false;
    }
    const uint8_t found = rest->ptr[0];
    const size_t size = 1 + (size_t)ph_flat_row_size(rest->ptr + 1);
    const struct ph_bytes bytes = ph_bytes_of(rest->ptr + FIELD_HEAD_BYTES, size - FIELD_HEAD_BYTES);
    *rest = ph_bytes_from(*rest, size);
    if (value == NULL) {
        return true;
    }
    if (found != type) {
        return found == PH_VALUE_NULL && bytes.len == 0;
    }
    value->type = type;
    if (type == PH_VALUE_TEXT || type == PH_VALUE_BLOB) {
        value->bytes = bytes;
    } else if (type == PH_VALUE_UUID && bytes.len == PH_UUID_BYTES) {
        ph_uuid_from_sortable(bytes.ptr, &value->uuid);
    } else if (type != PH_VALUE_UUID && bytes.len == NUMBER_BYTES) {
        uint64_t number = 0;
        memcpy(&number, bytes.ptr, sizeof number);
        value->i64 = (int64_t)be64toh(number);
    } else {
        return false;
    }
    return true;
}

static bool decode(struct ph_bytes bytes, const char *types, struct ph_flat_row *out_record)
{
    memset(out_record, 0, sizeof *out_record);
    if (bytes.len < PH_FLAT_ROW_LENGTH_BYTES || ph_flat_row_size(bytes.ptr) != bytes.len) {
        return false;
    }
    struct ph_bytes rest = ph_bytes_from(bytes, PH_FLAT_ROW_LENGTH_BYTES);
    const size_t known = strnlen(types, PH_FLAT_ROW_FIELDS_MAX);
    for (size_t i = 0; rest.len > 0; i = ++out_record->count) {
        if (!(i < known ? take_field(&rest, type_of(types[i]), &out_record->at[i])
                        : take_field(&rest, PH_VALUE_NULL, NULL))) {
            return false;
        }
    }
    return true;
}

int ph_flat_row_decode(struct ph_bytes bytes, const char *types, struct ph_flat_row *out_record,
                       struct ph_error *err)
{
    return decode(bytes, types, out_record)
               ? PH_OK
               : ph_fail(err, PH_ECORRUPT, "malformed record in the copy protocol");
}

/* ---- Lists ---- */

static int compare_bytes(struct ph_bytes one, struct ph_bytes other)
{
    const int order = one.ptr == NULL || other.ptr == NULL
                          ? 0
                          : memcmp(one.ptr, other.ptr, one.len < other.len ? one.len : other.len);
    return order != 0 ? order : (one.len > other.len) - (one.len < other.len);
}

static int compare_fields(const void *one, const void *other)
{
    return compare_bytes(ph_bytes_from(*(const struct ph_bytes *)one, PH_FLAT_ROW_LENGTH_BYTES),
                         ph_bytes_from(*(const struct ph_bytes *)other, PH_FLAT_ROW_LENGTH_BYTES));
}

static struct ph_bytes key_at(const struct ph_flat_rows *records, size_t index)
{
    const uint8_t *fields = records->list.items[index].ptr + PH_FLAT_ROW_LENGTH_BYTES;
    size_t len = 0;
    for (unsigned i = 0; i < records->key_count; i++) {
        len += 1 + (size_t)ph_flat_row_size(fields + len + 1);
    }
    return ph_bytes_of(fields, len);
}

int ph_flat_rows_index(struct ph_flat_rows *records, struct ph_bytes list, const char *types,
                       unsigned key_count, struct ph_error *err)
{
    *records = (struct ph_flat_rows){.types = types, .key_count = key_count};
    while (list.len > 0) {
        const struct ph_bytes one = ph_flat_row_take(&list);
        struct ph_flat_row checked;
        PH_TRY(ph_flat_row_decode(one, types, &checked, err));
        if (checked.count < key_count) {
            return ph_fail(err, PH_ECORRUPT, "a record in the copy protocol lacks its key");
        }
        ph_array_push(&records->list, one);
    }
    if (records->list.count < 2) {
        return PH_OK;
    }
    qsort(records->list.items, records->list.count, sizeof(struct ph_bytes), compare_fields);
    size_t kept = 1;
    for (size_t i = 1; i < records->list.count; i++) {
        if (!ph_bytes_eq(key_at(records, i), key_at(records, kept - 1))) {
            records->list.items[kept++] = records->list.items[i];
        }
    }
    records->list.count = kept;
    return PH_OK;
}

void ph_flat_rows_fini(struct ph_flat_rows *records)
{
    ph_array_fini(&records->list);
}

struct ph_flat_row ph_flat_rows_at(const struct ph_flat_rows *records, size_t index)
{
    struct ph_flat_row record;
    (void)decode(records->list.items[index], records->types, &record); /* checked when it was indexed */
    return record;
}

int ph_flat_rows_compare(const struct ph_flat_rows *source, const struct ph_flat_rows *target,
                         bool wants_equal, ph_flat_rows_pair *each, void *ctx)
{
    size_t s = 0;
    size_t t = 0;
    while (s < source->list.count || t < target->list.count) {
        const int order = s == source->list.count   ? 1
                          : t == target->list.count ? -1
                                                    : compare_bytes(key_at(source, s), key_at(target, t));
        if (order != 0 || wants_equal || !ph_bytes_eq(source->list.items[s], target->list.items[t])) {
            const struct ph_flat_row one = order <= 0 ? ph_flat_rows_at(source, s) : (struct ph_flat_row){0};
            const struct ph_flat_row other =
                order >= 0 ? ph_flat_rows_at(target, t) : (struct ph_flat_row){0};
            PH_TRY(each(ctx, order <= 0 ? &one : NULL, order >= 0 ? &other : NULL));
        }
        s += order <= 0 ? 1 : 0;
        t += order >= 0 ? 1 : 0;
    }
    return PH_OK;
}
