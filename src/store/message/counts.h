/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How many messages there are and how large, of a mailbox or a part of it: what STATUS tells.
 */
#ifndef PH_STORE_MESSAGE_COUNTS_H
#define PH_STORE_MESSAGE_COUNTS_H

#include "store/message/row.h"

struct ph_message_counts {
    int64_t messages;
    int64_t unseen;
    int64_t deleted;
    int64_t unsized; /* whose rows do not say how large they are: they are in neither sum */
    int64_t octets;
    int64_t deleted_octets;
};

/* One message more (BY 1) or less (-1). FLAGS of enum ph_flag; SIZE from UINT32_MAX on: not known. */
void ph_message_counts_note(struct ph_message_counts *counts, unsigned flags, uint64_t size, int by);
void ph_message_counts_add(struct ph_message_counts *counts, const struct ph_message_counts *more);

/* As columns, in the order of the struct. */
enum { PH_MESSAGE_COUNTS_VALUES = 6 };
void ph_message_counts_values(const struct ph_message_counts *counts,
                              struct ph_value out_values[PH_MESSAGE_COUNTS_VALUES]);
/* From the first columns of the row that stands. False: one is null. */
bool ph_message_counts_take(const struct ph_rows *rows, struct ph_message_counts *out_counts);

#endif
