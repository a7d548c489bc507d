/* SPDX-License-Identifier: Apache-2.0 */
/* Detects that a segment which is being written was removed, replaced or overwritten. away.c covers the others. Threads: any. Blocking: yes. */
#ifndef PH_BLOB_SEGMENT_OPEN_FILES_H
#define PH_BLOB_SEGMENT_OPEN_FILES_H

#include "base/error.h"

struct ph_blob_store;

/* Compares the directory, the appender's segments and the compactor's output with their paths. Fails like ph_open_file_check. */
int ph_segment_store_check_open_files(struct ph_blob_store *base, struct ph_error *err) PH_MUST_USE;
/* Makes each later commit check the paths of the appender's segments first. */
void ph_segment_store_watch_open_files(struct ph_blob_store *base);

#endif
