/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keys have places from 0 on: numbers by their value, TimeUUIDs by their time. A slice ends where a block of 32^n places does, so
 * its end alone says how large the next may be, and no way back out of the cuts has to be remembered.
 */
#include "db/cassandra/slices.h"

#include <assert.h>

/* A refusal costs as much as some hundred reads that find nothing. */
enum { CUT_BITS = 5, BLOCK_BITS_MAX = 60 };

static const uint64_t SIGN = UINT64_C(1) << 63;
static const uint64_t TICKS_MAX = (UINT64_C(1) << 60) - 1;

static uint64_t place_of(const struct ph_value *key)
{
    return key->type == PH_VALUE_UUID ? ph_uuid_ticks(&key->uuid) : (uint64_t)key->i64 ^ SIGN;
}

static struct ph_value key_at(uint64_t place, bool is_uuid, bool is_highest)
{
    const struct ph_uuid id = ph_uuid_bound(place, is_highest);
    return is_uuid ? ph_uuid_value(&id) : ph_i64((int64_t)(place ^ SIGN));
}

void ph_slices_add(struct ph_slices *slices, bool is_uuid, struct ph_value after, struct ph_value last)
{
    assert(slices->count < PH_CQL_RANGES_MAX);
    const struct ph_slice whole = {
        after.type == PH_VALUE_NULL ? key_at(0, is_uuid, false) : after,
        last.type == PH_VALUE_NULL ? key_at(is_uuid ? TICKS_MAX : UINT64_MAX, is_uuid, true) : last,
    };
    slices->ranges[slices->count++] = (struct ph_sliced_range){.whole = whole, .slice = whole};
}

/* Ends SLICE with the block of 2^BITS places that it begins in, if that makes it shorter. */
static bool end_with_block(struct ph_slice *slice, int bits)
{
    const uint64_t after = place_of(&slice->after);
    const uint64_t end = (after + 1) | ((UINT64_C(1) << bits) - 1);
    if (after == UINT64_MAX || end >= place_of(&slice->last)) {
        return false;
    }
    slice->last = key_at(end, slice->last.type == PH_VALUE_UUID, true);
    return true;
}

static bool cut(struct ph_slice *slice)
{
    for (int bits = BLOCK_BITS_MAX; bits >= 0; bits -= CUT_BITS) {
        if (end_with_block(slice, bits)) {
            return true;
        }
    }
    return false;
}

static void forget_passed(struct ph_slices *slices)
{
    for (unsigned i = 0; i < slices->count; i++) {
        slices->ranges[i].passed = ph_null();
    }
}

bool ph_slices_narrow(struct ph_slices *slices)
{
    if (slices->count == 0) {
        return false;
    }
    struct ph_sliced_range *outer = &slices->ranges[0];
    struct ph_sliced_range *inner = &slices->ranges[slices->count - 1];
    if (inner->passed.type == PH_VALUE_NULL) {
        return cut(&outer->slice) || cut(&inner->slice);
    }
    inner->slice.after = inner->passed;
    if (outer == inner) {
        (void)cut(&inner->slice);
    } else {
        /* First the rest of that partition. No token is INT64_MIN. */
        outer->slice = (struct ph_slice){ph_i64(outer->passed.i64 - 1), outer->passed};
    }
    forget_passed(slices);
    return true;
}

bool ph_slices_next(struct ph_slices *slices)
{
    forget_passed(slices);
    for (unsigned i = slices->count; i-- > 0;) {
        struct ph_sliced_range *range = &slices->ranges[i];
        const uint64_t done = place_of(&range->slice.last);
        if (done < place_of(&range->whole.last)) {
            range->slice = (struct ph_slice){range->slice.last, range->whole.last};
            (void)end_with_block(&range->slice, __builtin_ctzll(done + 1) / CUT_BITS * CUT_BITS);
            return true;
        }
        range->slice = range->whole;
    }
    return false;
}
