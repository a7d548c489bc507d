/* SPDX-License-Identifier: Apache-2.0 */
/* Complete writes to a blocking file descriptor. Threads: any. */
#ifndef PH_BASE_WRITE_ALL_H
#define PH_BASE_WRITE_ALL_H

#include "base/bytes.h"
#include "base/error.h"

/* Continues after short and interrupted writes. Returns false, with errno set, if not all of BYTES were written. */
bool ph_write_all(int fd, struct ph_bytes bytes) PH_MUST_USE;

#endif
