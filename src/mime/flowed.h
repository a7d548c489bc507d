/* SPDX-License-Identifier: Apache-2.0 */
/* Joins the lines of format=flowed text (RFC 3676) into paragraphs. The input comes in pieces of any size. */
#ifndef PH_MIME_FLOWED_H
#define PH_MIME_FLOWED_H

#include "base/buf.h"

/* Zeroed is ready. */
struct ph_flowed {
    bool deletes_space; /* DelSp=yes */

    bool is_in_line; /* after its quote marks */
    size_t depth;
    bool is_joined; /* the last line ended with a soft break */
    size_t joined_depth;
    bool has_space; /* these two are held back, because they may end the line */
    bool has_cr;
    unsigned signature; /* how much of "--" the line is; more if it is something else */
};

void ph_flowed_feed(struct ph_flowed *flowed, struct ph_bytes in, struct ph_buf *out);
void ph_flowed_finish(struct ph_flowed *flowed, struct ph_buf *out);

#endif
