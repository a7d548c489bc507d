/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts the rows that were stored under an address, or that name one, to ids (account/ids.h). An account's id is the key that it had.
 * Most ids equal their address, so only the rows of addresses that have changed hands are rewritten.
 *
 * An id can equal another account's old address. So that a repeated run converts nothing twice, there are two passes, and the second
 * begins only when the first is on record. The first turns addresses into ids, and marks those that look like an address. The second
 * removes the marks. A converter is the same in both: it replaces each stored text by the result of a function below, if that differs.
 *
 * The table of addresses is complete before the first pass. In a keyspace shared with James, ids are the addresses.
 * Threads: one. Results are in the arena or borrowed.
 */
#ifndef PH_UPGRADE_IDS_H
#define PH_UPGRADE_IDS_H

#include "account/ids.h"
#include "upgrade/upgrade.h"

/* What is stored under FROM must be stored under TO, where nothing is, unless an interrupted run has put it there. */
struct ph_upgrade_move {
    struct ph_id from;
    struct ph_id to;
};

struct ph_upgrade_ids {
    const struct ph_upgrade *upgrade;
    struct ph_account_states *states;
    bool is_first_pass;
    /* One for each address that ph_upgrade_id_text changes in this pass. An address need not have a user. */
    const struct ph_upgrade_move *moves;
    size_t move_count;
    bool has_directory; /* it is not asked, and may know an address that the store lacks */
};

/* Converts TEXT, which meant the account with that address. If the address was given up and has no user, the id has ended. */
struct ph_bytes ph_upgrade_id_text(const struct ph_upgrade_ids *ids, struct ph_bytes text,
                                   struct ph_arena *arena);
/* Converts TEXT, which meant whatever has that address or gets it next, such as an alias or a group. */
struct ph_bytes ph_upgrade_holder_text(const struct ph_upgrade_ids *ids, struct ph_bytes text,
                                       struct ph_arena *arena);
/* Returns who had ADDRESS at the Unix time AT_US. If nobody had it, that is the previous holder for a minute, and then the next one.
 * It is for records that keep their address and gain an id: their converters work in the first pass, and skip a record that has one. */
struct ph_id ph_upgrade_holder_at(const struct ph_upgrade_ids *ids, struct ph_bytes address, uint64_t at_us,
                                  struct ph_arena *arena);

/* The converters. The first pass also reports the references that lead to nobody. */
typedef int ph_upgrade_converter(const struct ph_upgrade_ids *ids, struct ph_error *err);
ph_upgrade_converter ph_upgrade_ids_of_accounts, /* users, credentials, states and partitions */
    ph_upgrade_ids_of_mailboxes,                 /* paths, catalogs and derived data */
    ph_upgrade_ids_of_rights,                    /* ACLs, subscriptions and quotas */
    ph_upgrade_ids_of_mappings,                  /* mappings and rules */
    ph_upgrade_ids_of_scripts,                   /* the addresses in Sieve scripts */
    ph_upgrade_ids_of_logs;                      /* the queue, the audit log and the history */
/* Ends the groups that have rights but no members, so that a later group of that name gets none. It runs after both passes. */
ph_upgrade_converter ph_upgrade_end_empty_groups;

#endif
