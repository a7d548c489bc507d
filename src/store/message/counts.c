/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/counts.h"

void ph_message_counts_note(struct ph_message_counts *counts, unsigned flags, uint64_t size, int by)
{
    const bool has_size = size < UINT32_MAX;
    const int64_t octets = has_size ? by * (int64_t)size : 0;
    counts->messages += by;
    counts->unseen += (flags & PH_FLAG_SEEN) == 0 ? by : 0;
    counts->unsized += has_size ? 0 : by;
    counts->octets += octets;
    if ((flags & PH_FLAG_DELETED) != 0) {
        counts->deleted += by;
        counts->deleted_octets += octets;
    }
}

void ph_message_counts_add(struct ph_message_counts *counts, const struct ph_message_counts *more)
{
    counts->messages += more->messages;
    counts->unseen += more->unseen;
    counts->deleted += more->deleted;
    counts->unsized += more->unsized;
    counts->octets += more->octets;
    counts->deleted_octets += more->deleted_octets;
}

void ph_message_counts_values(const struct ph_message_counts *counts,
                              struct ph_value out_values[PH_MESSAGE_COUNTS_VALUES])
{
    out_values[0] = ph_i64(counts->messages);
    out_values[1] = ph_i64(counts->unseen);
    out_values[2] = ph_i64(counts->deleted);
    out_values[3] = ph_i64(counts->unsized);
    out_values[4] = ph_i64(counts->octets);
    out_values[5] = ph_i64(counts->deleted_octets);
}

bool ph_message_counts_take(const struct ph_rows *rows, struct ph_message_counts *out_counts)
{
    return ph_row_i64(rows, 0, &out_counts->messages) && ph_row_i64(rows, 1, &out_counts->unseen) &&
           ph_row_i64(rows, 2, &out_counts->deleted) && ph_row_i64(rows, 3, &out_counts->unsized) &&
           ph_row_i64(rows, 4, &out_counts->octets) && ph_row_i64(rows, 5, &out_counts->deleted_octets);
}
