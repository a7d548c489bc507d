/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows in a form that is the same on every engine, so that two stores can be compared byte by byte.
 *
 * A record is a 32-bit length and up to PH_FLAT_ROW_FIELDS_MAX fields. A field is its ph_value_type, a 32-bit length and the
 * bytes. Numbers are big-endian. A list is a sequence of records. Pure functions.
 */
#ifndef PH_MIGRATE_STORE_RECORDS_H
#define PH_MIGRATE_STORE_RECORDS_H

#include "base/array.h"
#include "base/buf.h"
#include "base/error.h"
#include "db/value.h"

enum { PH_FLAT_ROW_FIELDS_MAX = 8, PH_FLAT_ROW_LENGTH_BYTES = 4 };

/* Fields that a record lacks, and null fields, read as zero or empty. Texts are views of the encoded record. */
struct ph_flat_row {
    struct ph_value at[PH_FLAT_ROW_FIELDS_MAX];
    size_t count; /* of the encoded fields, known or not */
};

void ph_flat_row_put_values(struct ph_buf *out, const struct ph_value *values, size_t count);
#define ph_flat_row_put(out, ...)                                         \
    ph_flat_row_put_values((out), (const struct ph_value[]){__VA_ARGS__}, \
                           sizeof((const struct ph_value[]){__VA_ARGS__}) / sizeof(struct ph_value))

/* Returns the size of the record whose first PH_FLAT_ROW_LENGTH_BYTES are at START. */
uint64_t ph_flat_row_size(const uint8_t *start);

/* Moves the first record out of *LIST. If it is truncated, that is the whole rest, which ph_flat_row_decode refuses. */
struct ph_bytes ph_flat_row_take(struct ph_bytes *list);

/* Decodes one record. TYPES has a letter for each field: i (integer), m (time), t (text), b (blob) or u (UUID). Any field may be
 * null. Further fields are skipped. PH_ECORRUPT: the record is malformed, or a field has another type. */
int ph_flat_row_decode(struct ph_bytes bytes, const char *types, struct ph_flat_row *out_record,
                       struct ph_error *err) PH_MUST_USE;

/* A sorted index of a list, which it borrows. */
struct ph_flat_rows {
    const char *types;
    unsigned key_count; /* leading fields that identify a record */
    PH_ARRAY(struct ph_bytes) list;
};

/* Checks and sorts LIST, and keeps the first record of each key. Call ph_flat_rows_fini after an error too. */
int ph_flat_rows_index(struct ph_flat_rows *records, struct ph_bytes list, const char *types,
                       unsigned key_count, struct ph_error *err) PH_MUST_USE;
void ph_flat_rows_fini(struct ph_flat_rows *records);
struct ph_flat_row ph_flat_rows_at(const struct ph_flat_rows *records, size_t index);

/* One of the two is NULL if that side lacks the key. A result other than PH_OK ends the comparison and is returned. */
typedef int ph_flat_rows_pair(void *ctx, const struct ph_flat_row *source, const struct ph_flat_row *target);
/* Calls EACH for every key whose records differ. With WANTS_EQUAL, it is called for the other keys too. */
int ph_flat_rows_compare(const struct ph_flat_rows *source, const struct ph_flat_rows *target,
                         bool wants_equal, ph_flat_rows_pair *each, void *ctx) PH_MUST_USE;

#endif
