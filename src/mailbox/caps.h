/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the mail store can do, and the limits that follow from it. Each capability is named by its effect. Code outside
 * the backends (mailbox/backend.h) reads these values and never asks which engine or profile is in use.
 *
 * The values are fixed when the mailboxes are opened. Threads: any.
 */
#ifndef PH_MAILBOX_CAPS_H
#define PH_MAILBOX_CAPS_H

#include <stdbool.h>

struct ph_mailbox_caps {
    /* ---- Visibility of changes ---- */

    /* Every change passes through this process. Caches never expire, and nothing has to be polled. */
    bool sees_all_changes;
    /* The rows of one change may become visible in any order, so a missing row may still arrive. */
    bool writes_arrive_late;
    /* A message may be listed with its UID before its other rows arrive. */
    bool lists_before_arrival;
    /* Other software expunges messages without a MODSEQ or a log entry. */
    bool has_unlogged_expunges;
    /* Other software changes mailboxes. It sends no notifications, and does not retire the ids of deleted mailboxes. */
    bool has_foreign_writers;
    /* Maildrops and leader leases need a lock row that other nodes can see (mailbox/node_lock.h). */
    bool needs_node_locks;
    /* The index of mailboxes by name can be wrong, so listings check it (mailbox/tree/catalog.h). */
    bool has_catalog;
    /* How long the id of a mailbox name is cached; 0: until it changes. */
    unsigned path_cache_ttl_ms;

    /* ---- UIDs and MODSEQs ---- */

    /* Messages get the ascending 32-bit UIDs that IMAP needs. Exactly one of the next two is then set. */
    bool has_uids;
    bool assigns_uids_on_write; /* by the plan that adds or changes a message */
    bool assigns_uids_on_read;  /* by the next reader of the mailbox */
    /* Expunges are logged with their MODSEQs (mailbox/message/expunge_log.h). */
    _Atomic bool has_expunge_log;
    /* Log entries expire by age. Otherwise the log is cut by length, and removed with its mailbox. */
    bool expunge_log_expires;

    /* ---- Reading ---- */

    /* A read costs a network round trip, so readers prefetch and use large pages. */
    bool has_remote_reads;
    /* Rows are fetched by their exact keys, because a key range may contain many unrelated rows. */
    bool reads_by_key;
    /* Maildrops are listed from a low watermark (store/cluster/pop3_floor.h). */
    _Atomic bool has_floors;
    /* Maildrops are listed from messageIdTable, and the UIDL is the UID (mailbox/maildrop/by_uid.h). */
    bool lists_by_uid;
    /* A mailbox's row of a message may lack columns that messageV3 has. */
    bool has_partial_rows;
    /* The largest mailbox that was tested. SELECT logs a warning from 80% of it on. 0: no warning. */
    unsigned tested_messages_max;

    /* ---- Writing ---- */

    /* A plan is applied completely or not at all. */
    bool has_transactions;
    /* Each message has its own row in messageV3, which is removed with the last mailbox that holds it. */
    bool has_message_rows;
    /* A copy is written on condition that its source row still exists. */
    bool has_conditional_copies;
    /* The save date of a stored message can be changed in place. */
    bool can_update_save_date;
    /* The most messages that one plan adds, changes the flags of, or deletes from a maildrop. */
    unsigned append_batch_max;
    unsigned flag_batch_max;
    unsigned maildrop_delete_batch_max;

    /* ---- Rights and metadata ---- */

    /* Other software manages the ACLs. They are neither changed nor inherited here. */
    bool acl_is_read_only;
    /* Metadata values must be valid UTF-8. */
    bool metadata_is_text;
    /* Only the owner of a mailbox can have private metadata entries on it. */
    bool private_metadata_is_owner_only;
    /* Subscriptions and clients use Apache James's namespaces (mailbox/tree/james_names.h). */
    bool has_james_names;
};

struct ph_mailboxes;

/* The result lives as long as MAILBOXES. */
const struct ph_mailbox_caps *ph_mailboxes_caps(const struct ph_mailboxes *mailboxes);

#endif
