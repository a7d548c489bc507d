/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/store_owner.h"

#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

void ph_store_owner_enter(const struct ph_store_owner *owner)
{
    if (owner->is_other) {
        setfsgid(owner->gid);
        setfsuid(owner->uid);
    }
}

void ph_store_owner_leave(const struct ph_store_owner *owner)
{
    if (owner->is_other) {
        setfsuid(geteuid());
        setfsgid(getegid());
    }
}

int ph_store_owner_find(const char *data_dir, struct ph_store_owner *out_owner, struct ph_error *err)
{
    struct stat info;
    *out_owner = (struct ph_store_owner){0};
    if (geteuid() != 0 || stat(data_dir, &info) != 0 || info.st_uid == 0) {
        return PH_OK;
    }
    *out_owner = (struct ph_store_owner){true, info.st_uid, info.st_gid};
    ph_store_owner_enter(out_owner);
    /* With an invalid id, these calls only return the present one. */
    const bool is_owner = setfsuid((uid_t)-1) == (int)info.st_uid && setfsgid((gid_t)-1) == (int)info.st_gid;
    ph_store_owner_leave(out_owner);
    return is_owner ? PH_OK : ph_fail(err, PH_EDENIED, "cannot switch to the owner of %.160s", data_dir);
}
