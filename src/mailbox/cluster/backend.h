/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The `cluster` mailbox backend.
 */
#ifndef PH_MAILBOX_CLUSTER_BACKEND_H
#define PH_MAILBOX_CLUSTER_BACKEND_H

#include "mailbox/backend.h"

extern const struct ph_mailbox_backend ph_cluster_backend;

/* A plan must be written soon after it is begun, because message ids expire (store/cluster/pop3_floor.h). */
enum { PH_CLUSTER_APPEND_BATCH_MAX = 500 };

/* The capabilities that all Cassandra backends have. */
#define PH_CLUSTER_CAPS                                                                   \
    .writes_arrive_late = true, .needs_node_locks = true, .path_cache_ttl_ms = 60 * 1000, \
    .expunge_log_expires = true, .has_remote_reads = true, .has_message_rows = true

#endif
