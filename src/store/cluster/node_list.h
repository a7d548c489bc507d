/* SPDX-License-Identifier: Apache-2.0 */
/*
 * clusternode(kind, id; ...): rows with a TTL, through which the processes of a cluster find each other.
 *
 * Kind 'node' has a row for each running server (mailbox/notify/notifier.h renews it), and for each process that changed mail
 * in the last seconds without being a server. The row of a crashed server remains for PH_NODE_TTL_SECONDS. Servers of the first
 * release and Apache James are not listed. Kind 'push' names the users whose push subscriptions changed recently.
 *
 * The table exists only on Cassandra.
 * Threads: any. Blocking: yes.
 */
#ifndef PH_STORE_NODE_LIST_H
#define PH_STORE_NODE_LIST_H

#include "base/array.h"
#include "base/id.h"
#include "db/db.h"

enum {
    PH_NODE_TTL_SECONDS = 60,
    PH_NODE_SECRET_BYTES = 32,
    PH_NODE_TEXT_MAX = 128, /* longer texts are cut */
    PH_NODE_LIST_MAX = 4096,
    PH_PUSH_NOTICE_SECONDS = 200,
};

struct ph_node_row {
    struct ph_uuid id; /* new at each start */
    char hostname[PH_NODE_TEXT_MAX];
    char datacenter[PH_NODE_TEXT_MAX];
    char address
        [PH_NODE_TEXT_MAX]; /* for notifications; empty if the process neither sends nor receives them */
    uint8_t secret[PH_NODE_SECRET_BYTES];
    uint64_t heartbeat; /* grows with each renewal */
    bool is_server;     /* false for a command, and for a server that has just stopped */
};

typedef PH_ARRAY(struct ph_node_row) ph_node_rows;

/* Appends all rows to OUT_ROWS, in the order of their ids. The caller frees the array, also after a failure. */
int ph_store_node_list(struct ph_db *db, ph_node_rows *out_rows, struct ph_error *err) PH_MUST_USE;
int ph_store_node_put(struct ph_db *db, const struct ph_node_row *row, unsigned ttl_seconds,
                      struct ph_error *err) PH_MUST_USE;

/* Records for PH_PUSH_NOTICE_SECONDS that the push subscriptions of USER have changed. ID is a new TimeUUID. */
int ph_store_push_notice_put(struct ph_db *db, const struct ph_uuid *id, struct ph_id user,
                             struct ph_error *err) PH_MUST_USE;
/* Calls EACH for every such record, until it returns something other than 0. */
int ph_store_push_notice_list(struct ph_db *db, int (*each)(struct ph_id user, void *ctx), void *ctx,
                              struct ph_error *err) PH_MUST_USE;

#endif
