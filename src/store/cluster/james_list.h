/* SPDX-License-Identifier: Apache-2.0 */
/*
 * firstUnseen and messageDeleted: Apache James's lists of a mailbox's messages that have a flag, or not, beside messageIdTable. Only in a
 * keyspace that is shared with it.
 */
#ifndef PH_STORE_JAMES_LIST_H
#define PH_STORE_JAMES_LIST_H

#include "db/db.h"

enum ph_james_list { PH_JAMES_UNSEEN, PH_JAMES_DELETED, PH_JAMES_LIST_COUNT };

struct ph_james_uids {
    uint64_t *list; /* ascending; freed by ph_james_uids_fini */
    size_t count;
    size_t room;
};
void ph_james_uids_add(struct ph_james_uids *uids, uint64_t uid);
void ph_james_uids_fini(struct ph_james_uids *uids);

int ph_store_james_list_get(struct ph_db *db, enum ph_james_list which, const struct ph_uuid *mailbox,
                            struct ph_james_uids *out_uids, struct ph_error *err) PH_MUST_USE;
/* As of AT_US: what somebody wrote later stays. */
void ph_store_james_list_set(struct ph_plan *plan, enum ph_james_list which, const struct ph_uuid *mailbox,
                             uint64_t uid, bool is_listed, uint64_t at_us);

#endif
