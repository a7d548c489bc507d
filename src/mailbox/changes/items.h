/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One change to one message in one mailbox, and the stored form of a list of them. Pure functions.
 */
#ifndef PH_MAILBOX_CHANGES_ITEMS_H
#define PH_MAILBOX_CHANGES_ITEMS_H

#include "base/buf.h"
#include "base/uuid.h"

/* The values are stored. */
enum ph_change_kind {
    PH_CHANGE_ADDED,
    PH_CHANGE_FLAGGED,
    PH_CHANGE_UNDELETED, /* a flag change that cleared \Deleted */
    PH_CHANGE_EXPUNGED,
    PH_CHANGE_RESET, /* the account changed in a way that the log does not describe; never returned to a reader */
};

struct ph_change {
    struct ph_uuid mailbox;
    struct ph_uuid message;
    struct ph_uuid thread; /* only with has_thread */
    enum ph_change_kind kind;
    uint16_t keywords_hash; /* after the change */
    uint8_t flags;          /* of enum ph_flag, after the change; 0 for an expunge */
    bool has_thread;
    bool is_repeat; /* the reader may have seen it already, so it proves nothing about the earlier state */
    bool
        is_copy; /* not stored: the message has other rows, through which a client can see the new primary row */
    /* Set by the reader: */
    bool is_remote; /* written in another datacenter */
    uint32_t lane;
    uint64_t time_us;
};

/* Hashes KEYWORDS, which are separated by spaces, regardless of their order. */
uint16_t ph_change_hash_keywords(struct ph_bytes keywords);

void ph_changes_encode(const struct ph_change *changes, size_t count, struct ph_buf *out);
/* Takes the next change from *REST. *CHANGE must hold the previous one of the list, or zeros. Returns false at the end, and for
 * malformed input. */
bool ph_changes_decode_next(struct ph_bytes *rest, struct ph_change *change);

#endif
