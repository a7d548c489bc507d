/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/email/query_digest.h"

#include <xxhash.h>

enum {
    WORD_BITS = 64,
    DIGEST_BITS = PH_QUERY_DIGEST_WORDS * WORD_BITS,
    UNKNOWNS_MAX = DIGEST_BITS - WORD_BITS, /* the other bits verify the solution */
};

/* What an attempt assumes about the members of a group. */
enum assumption { NONE_WERE, ALL_WERE, UNKNOWN, ASSUMPTION_COUNT };

struct group {
    struct ph_query_digest digest;
    size_t count;
    enum assumption assumption;
};

/* A digest, and the set of unknowns whose hashes add up to it. */
struct row {
    struct ph_query_digest value;
    struct ph_query_digest unknowns;
};

void ph_query_digest_toggle(struct ph_query_digest *digest, const struct ph_uuid *id, unsigned sort_bits)
{
    for (unsigned i = 0; i < PH_QUERY_DIGEST_WORDS; i++) {
        digest->words[i] ^= XXH64(id->b, PH_UUID_BYTES, ((uint64_t)sort_bits * PH_QUERY_DIGEST_WORDS) + i);
    }
}

static void add(struct ph_query_digest *digest, const struct ph_query_digest *other)
{
    for (unsigned i = 0; i < PH_QUERY_DIGEST_WORDS; i++) {
        digest->words[i] ^= other->words[i];
    }
}

static bool has_bit(const struct ph_query_digest *digest, unsigned bit)
{
    return ((digest->words[bit / WORD_BITS] >> (bit % WORD_BITS)) & 1U) != 0;
}

/* Eliminates the bits of ROW for which BASIS has a row. Returns the first bit without one, or DIGEST_BITS if ROW
 * has become zero. */
static unsigned reduce(const struct row basis[DIGEST_BITS], struct row *row)
{
    for (unsigned bit = 0; bit < DIGEST_BITS; bit++) {
        if (!has_bit(&row->value, bit)) {
            continue;
        }
        if (!has_bit(&basis[bit].value, bit)) {
            return bit;
        }
        add(&row->value, &basis[bit].value);
        add(&row->unknowns, &basis[bit].unknowns);
    }
    return DIGEST_BITS;
}

/* Solves for the suspects in the groups that are UNKNOWN, given the assumptions about the other groups. */
static bool attempt(const struct ph_query_digest *residue, const struct group groups[PH_QUERY_GROUPS],
                    struct ph_query_suspect *suspects, size_t count)
{
    struct row target = {.value = *residue};
    size_t unknown_count = 0;
    for (unsigned i = 0; i < PH_QUERY_GROUPS; i++) {
        unknown_count += groups[i].assumption == UNKNOWN ? groups[i].count : 0;
        if (groups[i].assumption == ALL_WERE) {
            add(&target.value, &groups[i].digest);
        }
        if (unknown_count > UNKNOWNS_MAX || (groups[i].count == 0 && groups[i].assumption != UNKNOWN)) {
            return false; /* too many, or the same as another attempt */
        }
    }
    struct row basis[DIGEST_BITS] = {0};
    unsigned number = 0;
    for (size_t i = 0; i < count; i++) {
        if (groups[suspects[i].group].assumption == UNKNOWN) {
            struct row row = {0};
            ph_query_digest_toggle(&row.value, &suspects[i].id, suspects[i].sort_bits);
            row.unknowns.words[number / WORD_BITS] = UINT64_C(1) << (number % WORD_BITS);
            number++;
            unsigned bit = reduce(basis, &row);
            if (bit == DIGEST_BITS) {
                return false; /* the solution would not be unique */
            }
            basis[bit] = row;
        }
    }
    if (reduce(basis, &target) != DIGEST_BITS) {
        return false;
    }
    number = 0;
    for (size_t i = 0; i < count; i++) {
        enum assumption assumption = groups[suspects[i].group].assumption;
        suspects[i].was_result =
            assumption == UNKNOWN ? has_bit(&target.unknowns, number++) : assumption == ALL_WERE;
    }
    return true;
}

bool ph_query_digest_solve(const struct ph_query_digest *residue, struct ph_query_suspect *suspects,
                           size_t count)
{
    struct group groups[PH_QUERY_GROUPS] = {0};
    unsigned combinations = 1;
    for (size_t i = 0; i < count; i++) {
        struct group *group = &groups[suspects[i].group];
        ph_query_digest_toggle(&group->digest, &suspects[i].id, suspects[i].sort_bits);
        group->count++;
    }
    for (unsigned i = 0; i < PH_QUERY_GROUPS; i++) {
        combinations *= ASSUMPTION_COUNT;
    }
    /* The first attempt has all groups UNKNOWN, which is enough for few changes. */
    while (combinations-- > 0) {
        for (unsigned i = 0, digits = combinations; i < PH_QUERY_GROUPS; i++, digits /= ASSUMPTION_COUNT) {
            groups[i].assumption = (enum assumption)(digits % ASSUMPTION_COUNT);
        }
        if (attempt(residue, groups, suspects, count)) {
            return true;
        }
    }
    return false;
}
