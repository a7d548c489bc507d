/* SPDX-License-Identifier: Apache-2.0 */
/* The messages of one user in one store, with content digests, and their matching with those of another store. Threads: one. */
#ifndef PH_ADMIN_ACCOUNT_INVENTORY_H
#define PH_ADMIN_ACCOUNT_INVENTORY_H

#include "admin/account/account_export.h"
#include "base/array.h"
#include "migrate/message_sink.h"

/* A store that runs operations. */
struct ph_admin_peer {
    ph_admin_ask_function *ask;
    void *ctx;
};

enum ph_inventory_match { PH_INVENTORY_UNMATCHED, PH_INVENTORY_SAME_MAILBOX, PH_INVENTORY_OTHER_MAILBOX };

struct ph_inventory_message {
    uint8_t digest[PH_DIGEST_BYTES];
    int64_t mailbox_hash; /* of the name */
    int64_t uidl_hash;    /* the UIDL is the message id unless the message was imported or restored */
    size_t mailbox;       /* an index into the inventory's mailboxes */
    uint64_t uid;
    enum ph_inventory_match match;
};

struct ph_inventory {
    json_t *mailboxes;                              /* the items of "export mailboxes" */
    PH_ARRAY(struct ph_inventory_message) messages; /* by mailbox and UID */
    json_t *damaged;                                /* {mailbox, uid, error} for each unreadable message */
};

/* Fills a zeroed INVENTORY. Call ph_inventory_fini after an error too. */
int ph_inventory_read(const struct ph_admin_peer *store, const char *user, struct ph_inventory *inventory,
                      struct ph_error *err) PH_MUST_USE;
/* The same for some ascending UIDS of MAILBOX, which has the form of an item of "export mailboxes". */
int ph_inventory_read_some(const struct ph_admin_peer *store, const char *user, json_t *mailbox, json_t *uids,
                           struct ph_inventory *inventory, struct ph_error *err) PH_MUST_USE;
void ph_inventory_fini(struct ph_inventory *inventory);

/* Pairs messages with the same content, each at most once. It prefers pairs in the same mailbox, and then those with the same UIDL. */
void ph_inventory_match(struct ph_inventory *one, struct ph_inventory *other);

#endif
