/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the end of the history (mailbox/history.h) without an open store.
 */
#ifndef PH_TASK_HISTORY_LAST_H
#define PH_TASK_HISTORY_LAST_H

#include "base/uuid.h"

/* Finds the message of the last "stored" event in DIRECTORY. Reads at most the last 4 MiB of each of the two newest files, and returns
 * false if there is no such event in them or they cannot be read. */
bool ph_history_last_stored(const char *directory, struct ph_uuid *out_message);

#endif
