/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Brings this datacenter up to date in some rows, for who is about to destroy or mend by what he reads there. They are read from a quorum of
 * every datacenter, and Cassandra writes what it finds to the replicas that lack it before it answers (blocking read repair).
 *
 * Nothing is done in a store that is local, or in profile lwt, whose quorums are of all datacenters.
 * Errors: PH_EUNAVAILABLE also where one datacenter does not answer. Threads: any; blocking.
 */
#ifndef PH_STORE_CATCH_UP_H
#define PH_STORE_CATCH_UP_H

#include "base/id.h"
#include "store/message/imap_uid.h"

/* The names of all mailboxes of USER. */
int ph_store_catch_up_names(struct ph_db *db, struct ph_id user, struct ph_error *err) PH_MUST_USE;
/* The rows that MAILBOX has of these messages; only for those that are missing here are the others asked. */
int ph_store_catch_up_messages(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                               size_t count, struct ph_error *err) PH_MUST_USE;
/* The same for who goes on where a datacenter does not answer: as ph_store_imap_uid_get_each, but what was missing here comes last. */
int ph_store_catch_up_each(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                           size_t count, ph_imap_uid_each *each, void *ctx, struct ph_error *err) PH_MUST_USE;
/* A mailbox by its id, its list, and the rows of the messages that are listed. */
int ph_store_catch_up_mailbox(struct ph_db *db, const struct ph_uuid *id, struct ph_error *err) PH_MUST_USE;

#endif
