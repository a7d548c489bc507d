/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/view/kept_rows.h"

static struct ph_bytes keep(uint8_t **at, struct ph_bytes octets)
{
    if (octets.ptr == NULL) {
        return octets;
    }
    uint8_t *start = *at;
    memcpy(start, octets.ptr, octets.len);
    *at += octets.len;
    return ph_bytes_of(start, octets.len);
}

struct ph_run *ph_kept_rows_new(unsigned wants, const struct ph_kept_row *rows, unsigned count)
{
    size_t bytes = sizeof(struct ph_kept_rows) + count * sizeof rows[0];
    for (unsigned i = 0; i < count; i++) {
        bytes += rows[i].envelope.len + rows[i].structure.len + rows[i].field_count * sizeof rows[i].index[0];
    }
    struct ph_kept_rows *kept = ph_run_new(bytes, wants, rows[0].key, rows[count - 1].key);
    kept->count = count;
    memcpy(kept->rows, rows, count * sizeof rows[0]);
    struct ph_listed_field *field = (struct ph_listed_field *)(kept->rows + count);
    for (unsigned i = 0; i < count; i++) {
        if (rows[i].field_count > 0) {
            memcpy(field, rows[i].index, rows[i].field_count * sizeof field[0]);
        }
        kept->rows[i].index = field;
        field += rows[i].field_count;
    }
    uint8_t *at = (uint8_t *)field;
    for (unsigned i = 0; i < count; i++) {
        kept->rows[i].envelope = keep(&at, rows[i].envelope);
        kept->rows[i].structure = keep(&at, rows[i].structure);
    }
    return &kept->run;
}
