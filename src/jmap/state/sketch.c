/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/state/sketch.h"

#include <stdlib.h>
#include <xxhash.h>

enum { WHAT_BYTES = 4, CHECK_BYTES = 4, ENTRY_BYTES = PH_UUID_BYTES + WHAT_BYTES };

/* Its lower half is the check, of the upper each row has four bits. */
static uint64_t hash_of(const uint8_t cell[PH_JMAP_SKETCH_CELL])
{
    return XXH3_64bits(cell, ENTRY_BYTES);
}

static void put_u32(uint8_t *out, uint32_t value)
{
    for (unsigned i = 0; i < 4; i++) {
        out[i] = (uint8_t)(value >> (8 * i));
    }
}

static uint32_t take_u32(const uint8_t *octets)
{
    return octets[0] | (uint32_t)octets[1] << 8 | (uint32_t)octets[2] << 16 | (uint32_t)octets[3] << 24;
}

static unsigned column_of(uint64_t hash, unsigned row)
{
    return (unsigned)(hash >> (32 + 4 * row)) % PH_JMAP_SKETCH_COLUMNS;
}

static void mix(uint8_t *into, const uint8_t *octets, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        into[i] ^= octets[i];
    }
}

/* Puts it in, or takes it out. */
static void turn(struct ph_jmap_sketch *sketch, const uint8_t cell[PH_JMAP_SKETCH_CELL])
{
    uint64_t hash = hash_of(cell);
    for (unsigned row = 0; row < PH_JMAP_SKETCH_ROWS; row++) {
        mix(sketch->cells[row][column_of(hash, row)], cell, PH_JMAP_SKETCH_CELL);
    }
}

void ph_jmap_sketch_make(const struct ph_jmap_seen *list, size_t count, struct ph_jmap_sketch *out_sketch)
{
    memset(out_sketch, 0, sizeof *out_sketch);
    for (size_t i = 0; i < count; i++) {
        uint8_t cell[PH_JMAP_SKETCH_CELL];
        memcpy(cell, list[i].id.b, PH_UUID_BYTES);
        put_u32(cell + PH_UUID_BYTES, (uint32_t)(list[i].what >> 32));
        put_u32(cell + ENTRY_BYTES, (uint32_t)hash_of(cell));
        turn(out_sketch, cell);
    }
}

bool ph_jmap_sketch_has_same(const struct ph_jmap_seen *left, const struct ph_jmap_seen *right)
{
    return ph_uuid_eq(&left->id, &right->id) && left->what >> 32 == right->what >> 32;
}

/* One entry alone is there, and it belongs there. */
static bool is_single(const struct ph_jmap_sketch *sketch, unsigned row, unsigned column)
{
    const uint8_t *cell = sketch->cells[row][column];
    uint64_t hash = hash_of(cell);
    return take_u32(cell + ENTRY_BYTES) == (uint32_t)hash && column_of(hash, row) == column;
}

static int by_id(const void *a, const void *b)
{
    const struct ph_jmap_seen *left = a;
    const struct ph_jmap_seen *right = b;
    int result = memcmp(left->id.b, right->id.b, PH_UUID_BYTES);
    return result != 0 ? result : left->what < right->what ? -1 : left->what > right->what;
}

bool ph_jmap_sketch_compare(const struct ph_jmap_sketch *left, const struct ph_jmap_sketch *right,
                            struct ph_jmap_seen *out_list, size_t *out_count)
{
    static const struct ph_jmap_sketch empty;
    struct ph_jmap_sketch rest = *left;
    size_t count = 0;
    mix(&rest.cells[0][0][0], &right->cells[0][0][0], sizeof rest.cells);
    for (bool has_found = true; has_found;) {
        has_found = false;
        for (unsigned at = 0; at < PH_JMAP_SKETCH_MAX && count < PH_JMAP_SKETCH_MAX; at++) {
            unsigned row = at / PH_JMAP_SKETCH_COLUMNS;
            unsigned column = at % PH_JMAP_SKETCH_COLUMNS;
            if (!is_single(&rest, row, column)) {
                continue;
            }
            uint8_t cell[PH_JMAP_SKETCH_CELL];
            memcpy(cell, rest.cells[row][column], sizeof cell);
            struct ph_jmap_seen *found = &out_list[count++];
            memcpy(found->id.b, cell, PH_UUID_BYTES);
            found->what = (uint64_t)take_u32(cell + PH_UUID_BYTES) << 32;
            turn(&rest, cell);
            has_found = true;
        }
    }
    if (count > 0) {
        qsort(out_list, count, sizeof *out_list, by_id);
    }
    *out_count = count;
    return memcmp(&rest, &empty, sizeof rest) == 0;
}
