/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox that continues one of another server: with its UIDVALIDITY, and with its messages under their UIDs, so
 * that clients keep what they have.
 *
 * It can where the mailbox is new, or has no messages, or has been adopted from the same one before; else the
 * messages get UIDs of ours. UIDs below the other server's next one are then set aside for what comes from there; what
 * is delivered meanwhile gets higher ones. If the other server then assigns those UIDs too, a client's cache from there would be wrong
 * here. The mailbox therefore gets a new UIDVALIDITY, and is never adopted from that server again.
 */
#ifndef PH_MAILBOX_ADOPT_H
#define PH_MAILBOX_ADOPT_H

#include "mailbox/mailbox.h"

struct ph_adoption {
    struct ph_mailbox mailbox;
    bool exists;        /* it did before */
    bool keeps_uids;    /* messages may ask for their UIDs */
    bool is_renewed;    /* this call gave it a new UIDVALIDITY; never in a dry run */
    uint64_t uid_limit; /* for ph_append_origin */
};

enum {
    PH_ADOPT_DRY = 1,     /* nothing is written, and the answer is what it would be */
    PH_ADOPT_RESTORE = 2, /* the source is an earlier state of this account: see ph_acl_hide_from_deputies */
    /* The source is a fresh export of this account. UIDs that were assigned here are no conflict if the source has reached them too. */
    PH_ADOPT_AFTER_EXPORT = 4,
};

/* UID_VALIDITY 0: the source knows no UIDs; the mailbox is only made. */
int ph_mailbox_adopt(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                     struct ph_bytes name, uint32_t uid_validity, uint64_t uid_next, unsigned flags,
                     struct ph_arena *arena, struct ph_adoption *out_adoption,
                     struct ph_error *err) PH_MUST_USE;

/* Gives MAILBOX a higher UIDVALIDITY. UIDs, UIDLs and import records stay. IMAP sessions that have it selected end. */
int ph_mailbox_renew_uid_validity(struct ph_mailboxes *mailboxes, struct ph_mailbox *mailbox,
                                  struct ph_error *err) PH_MUST_USE;

#endif
