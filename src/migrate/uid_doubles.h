/* SPDX-License-Identifier: Apache-2.0 */
/*
 * UIDs that two messages of a source claim. Neither gets it: whichever did, a client could take the one for the other,
 * which it has under that UID. Zeroed is ready; add all, settle, then ask.
 */
#ifndef PH_TASK_UID_DOUBLES_H
#define PH_TASK_UID_DOUBLES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct ph_uid_doubles {
    uint64_t *uids;
    size_t count;
    size_t capacity;
};

/* 0, none, is nothing. */
void ph_uid_doubles_add(struct ph_uid_doubles *doubles, uint64_t uid);
void ph_uid_doubles_settle(struct ph_uid_doubles *doubles);
bool ph_uid_doubles_has(const struct ph_uid_doubles *doubles, uint64_t uid);
void ph_uid_doubles_fini(struct ph_uid_doubles *doubles);

#endif
