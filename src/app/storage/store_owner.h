/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets one thread of root use the file system as the owner of a data directory, so that the server can read what it creates there.
 * Threads that it starts in that time stay the owner. For any other user the calls do nothing.
 */
#ifndef PH_APP_STORAGE_STORE_OWNER_H
#define PH_APP_STORAGE_STORE_OWNER_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/error.h"

struct ph_store_owner {
    bool is_other; /* we are root, and the directory is another user's */
    uid_t uid;
    gid_t gid;
};

int ph_store_owner_find(const char *data_dir, struct ph_store_owner *out_owner,
                        struct ph_error *err) PH_MUST_USE;
void ph_store_owner_enter(const struct ph_store_owner *owner);
void ph_store_owner_leave(const struct ph_store_owner *owner);

#endif
