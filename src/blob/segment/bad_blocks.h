/* SPDX-License-Identifier: Apache-2.0 */
/* Reads past the unreadable blocks of a segment. Only for callers that verify each record before they rely on it. */
#ifndef PH_BLOB_SEGMENT_BAD_BLOCKS_H
#define PH_BLOB_SEGMENT_BAD_BLOCKS_H

#include <sys/types.h>

/* Works like pread, but returns zeros for each block that fails with EIO. The result is short only at the end of the file. */
ssize_t ph_read_past_bad_blocks(int fd, void *out, size_t len, off_t offset);

#endif
