/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The format is in section 4 of https://www.sqlite.org/fileformat2.html. Each frame stores the checksum of the log up to its end, so
 * the frames after a wrong one can still be verified. The checksum is linear: a word that is off by D changes it by D times a weight
 * that depends only on the word's position. That shows whether one word explains a wrong checksum.
 */
#include "db/sqlite/log_damage.h"

#include <endian.h>
#include <string.h>

#include "base/local.h"
#include "base/mem.h"
#include "db/sqlite/page_layout.h"

enum { MAGIC = 0x377F0682, SECTOR_BYTES = 512, WORD_BYTES = 4, PAIR_BYTES = 8 };
enum { HEADER_PAGE_SIZE = 8, HEADER_SALT = 16, HEADER_SUM = 24, HEADER_BYTES = 32 };
enum { FRAME_COMMIT = 4, FRAME_SALT = 8, FRAME_SUM = 16, FRAME_PAGE = 24 };

struct sum {
    uint32_t first;
    uint32_t second;
};

struct reader {
    const uint8_t *header;
    bool is_big_endian;
    uint8_t *frame;
    size_t frame_bytes;
    uint64_t offset; /* of the frame in the file */
};

static struct sum add(const struct reader *r, struct sum sum, const uint8_t *data, size_t len)
{
    for (size_t at = 0; at < len; at += PAIR_BYTES) {
        uint32_t words[2];
        memcpy(words, data + at, sizeof words);
        sum.first += (r->is_big_endian ? be32toh(words[0]) : le32toh(words[0])) + sum.second;
        sum.second += (r->is_big_endian ? be32toh(words[1]) : le32toh(words[1])) + sum.first;
    }
    return sum;
}

static struct sum sum_at(const uint8_t *at)
{
    return (struct sum){ph_page_u32(at), ph_page_u32(at + WORD_BYTES)};
}

static struct sum sum_of_frame(const struct reader *r, struct sum before)
{
    return add(r, add(r, before, r->frame, FRAME_SALT), r->frame + FRAME_PAGE, r->frame_bytes - FRAME_PAGE);
}

static bool is_equal(struct sum one, struct sum other)
{
    return one.first == other.first && one.second == other.second;
}

static bool is_zeros(const uint8_t *data, size_t len)
{
    return data[0] == 0 && memcmp(data, data + 1, len - 1) == 0;
}

/* Reports whether the frame has other bytes than zeros in the sector of its byte AT. */
static bool is_written(const struct reader *r, size_t at)
{
    const size_t into = (size_t)((r->offset + at) % SECTOR_BYTES);
    const size_t start = at > into ? at - into : 0;
    const size_t end = at + SECTOR_BYTES - into;
    return !is_zeros(r->frame + start, (end < r->frame_bytes ? end : r->frame_bytes) - start);
}

/* Reports whether one word of the frame's page, or one of its first two, explains the difference ERROR between two checksums.
 * The loop undoes the steps of `add`, until the difference is that of the step with the wrong word. */
static bool has_one_wrong_word(const struct reader *r, struct sum error)
{
    for (size_t end = r->frame_bytes; end > 0;
         end = end == FRAME_PAGE + PAIR_BYTES ? FRAME_SALT : end - PAIR_BYTES) {
        if ((error.first == 0 || error.first == error.second) && is_written(r, end - PAIR_BYTES)) {
            return true;
        }
        error.second -= error.first;
        error.first -= error.second;
    }
    return false;
}

/* Returns the number of wrong words in the frame: 0, 1, or 2 for more than one. COMPUTED is its checksum. An error in only the first half
 * of that is one of the stored value. */
static unsigned count_wrong(const struct reader *r, struct sum computed)
{
    const struct sum stored = sum_at(r->frame + FRAME_SUM);
    const struct sum error = {computed.first - stored.first, computed.second - stored.second};
    const unsigned in_salt =
        (memcmp(r->frame + FRAME_SALT, r->header + HEADER_SALT, WORD_BYTES) != 0 ? 1U : 0U) +
        (memcmp(r->frame + FRAME_SALT + WORD_BYTES, r->header + HEADER_SALT + WORD_BYTES, WORD_BYTES) != 0
             ? 1U
             : 0U);
    if (is_equal(computed, stored)) {
        return in_salt;
    }
    const bool has_page_number = ph_page_u32(r->frame) != 0;
    return in_salt == 0 && has_page_number && (error.second == 0 || has_one_wrong_word(r, error)) ? 1 : 2;
}

static bool read_frames(struct reader *r, FILE *log)
{
    /* Of the previous frame. If they differ, either may be the right one. */
    struct sum stored = sum_at(r->header + HEADER_SUM);
    struct sum computed = stored;
    uint64_t wrong = 0;
    bool ends_with_commit = false;
    uint32_t committed_page =
        0; /* of the previous frame, if that ends a transaction; SQLite may repeat it as padding */
    for (; fread(r->frame, r->frame_bytes, 1, log) == 1; r->offset += r->frame_bytes) {
        const struct sum after_stored = sum_of_frame(r, stored);
        const bool is_sum_right = is_equal(after_stored, sum_at(r->frame + FRAME_SUM));
        const bool is_current = memcmp(r->frame + FRAME_SALT, r->header + HEADER_SALT, PAIR_BYTES) == 0;
        computed = is_sum_right || !is_current || wrong != 1 ? after_stored : sum_of_frame(r, computed);
        stored = sum_at(r->frame + FRAME_SUM);
        const unsigned count = count_wrong(r, computed);
        const bool is_commit = ph_page_u32(r->frame + FRAME_COMMIT) != 0;
        if (wrong > 0 && count == 0 && committed_page != 0 &&
            (!is_commit || ph_page_u32(r->frame) != committed_page)) {
            return true;
        }
        wrong += count;
        /* The salt shows that the word before it was written, unless a sector ends between them. */
        const bool is_certain = count == 0 || (is_current && (r->offset + FRAME_SALT) % SECTOR_BYTES != 0);
        committed_page = is_commit && is_certain ? ph_page_u32(r->frame) : 0;
        ends_with_commit = is_commit;
    }
    return wrong == 1 && ends_with_commit;
}

bool ph_log_has_lost_commit(FILE *log)
{
    uint8_t header[HEADER_BYTES];
    if (fread(header, sizeof header, 1, log) != 1 || is_zeros(header, sizeof header)) {
        return false;
    }
    const uint32_t page_bytes = ph_page_u32(header + HEADER_PAGE_SIZE);
    struct reader r = {header, ph_page_u32(header) == MAGIC + 1, NULL, FRAME_PAGE + (size_t)page_bytes,
                       HEADER_BYTES};
    if ((ph_page_u32(header) & ~1U) != MAGIC || page_bytes < SECTOR_BYTES || page_bytes > PH_PAGE_BYTES_MAX ||
        page_bytes % SECTOR_BYTES != 0 ||
        !is_equal(add(&r, (struct sum){0}, header, HEADER_SUM), sum_at(header + HEADER_SUM))) {
        return fgetc(log) != EOF; /* without frames, nothing is lost */
    }
    PH_LOCAL_HEAP uint8_t *frame = ph_alloc(r.frame_bytes);
    r.frame = frame;
    return read_frames(&r, log);
}
