/* SPDX-License-Identifier: Apache-2.0 */
/* A user's mailboxes, with what expiry needs to know about each. Threads: one at a time. Reading and renaming block. */
#ifndef PH_TASK_EXPIRE_FOLDERS_H
#define PH_TASK_EXPIRE_FOLDERS_H

#include "base/array.h"
#include "delivery/policy/retention.h"
#include "mailbox/mailbox.h"

/*
 * The result of the last complete read of a mailbox under a rule: within the grace period from `read_ms`, no message after `last_uid`
 * expires. That includes messages that arrive later, because they must wait that long. A wrong horizon only delays a deletion.
 */
struct ph_expire_horizon {
    uint64_t age_ms; /* 0: there is none */
    uint64_t wait_ms;
    uint64_t read_ms;
    uint64_t last_uid;
};

struct ph_expire_folder {
    struct ph_mailbox mailbox;
    struct ph_mailbox_level level;
    bool is_bin;       /* Trash or Junk by name or special use, or below one of them */
    uint64_t moved_ms; /* the last change of its name, or of its or a parent's special use; 0: none */
    struct ph_expire_horizon horizon;
};

struct ph_expire_folders {
    PH_ARRAY(struct ph_expire_folder) list; /* INBOX first */
};

/* Replaces the list, with three statements. Names are in ARENA. */
int ph_expire_folders_read(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_arena *arena,
                           struct ph_expire_folders *folders, struct ph_error *err) PH_MUST_USE;
void ph_expire_horizon_put(const struct ph_mailbox *mailbox, const struct ph_expire_horizon *horizon,
                           struct ph_plan *plan);

/* Renames as ph_mailbox_rename does. It first notes the rule of each mailbox that moves, which then still applies outside Trash and Junk
 * (delivery/policy/retention.h). */
int ph_expire_folders_rename(struct ph_accounts *accounts, struct ph_mailboxes *mailboxes,
                             const struct ph_access *access, struct ph_id user, struct ph_bytes from,
                             struct ph_bytes to, struct ph_error *err) PH_MUST_USE;

#endif
