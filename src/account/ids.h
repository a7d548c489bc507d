/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one table that maps an address to its holder (docs/adr/0036-ids.md). Resolve an address once, where it enters, and keep the id.
 *
 * Every address stands for an id, whether or not anything has that address: the rows under the id say what it is. An address that was
 * never given up needs no row, and its id has the same text. When its holder is removed or renamed, it gets a new id.
 * In a keyspace shared with James, an id always equals its address, so a removal must delete what refers to it.
 *
 * Addresses are canonical. A result borrows from the argument or from the table, which keeps its texts until it is freed.
 * STATES may be NULL, which is an empty table. Threads: any. Only the functions that take ERR block.
 */
#ifndef PH_ACCOUNT_IDS_H
#define PH_ACCOUNT_IDS_H

#include "account/account_state.h"
#include "base/id.h"

/* ---- Lookups ---- */

/* Returns the id that ADDRESS stands for now. */
struct ph_id ph_id_of(struct ph_account_states *states, struct ph_bytes address);
/* Returns the present address of ID, or its last one if it was removed. This is for showing, and for the domain's settings. */
struct ph_bytes ph_id_address(struct ph_account_states *states, struct ph_id id);
/* Reports whether ID still has an address. A reference to any other id leads nowhere. */
bool ph_id_is_current(struct ph_account_states *states, struct ph_id id);
/* The same for an id in a record that was made at the Unix time MADE_US. It also notices a removal in a keyspace shared with James. */
bool ph_id_survives(struct ph_account_states *states, struct ph_id id, uint64_t made_us);
/* Reports whether the end of ID is on record. An id that is not current may also be one that this process has not learned yet, or one of
 * two rivals for an address (account/unclaimed.h). So only this justifies a deletion. */
bool ph_id_has_ended(struct ph_account_states *states, struct ph_id id);
/* Returns the Unix time in ID, or 0 for the first id of an address. */
uint64_t ph_id_made_us(struct ph_id id);

/* The first three, for callers that have the accounts. */
struct ph_id ph_user_id(struct ph_accounts *accounts, struct ph_bytes address);
struct ph_bytes ph_user_name(struct ph_accounts *accounts, struct ph_id user);
bool ph_user_is_current(struct ph_accounts *accounts, struct ph_id user);

struct ph_address_row {
    struct ph_id id;
    uint64_t since_us;     /* the Unix time since which the address stands for it; 0: always */
    struct ph_id previous; /* what it stood for before; that is still current if it was renamed */
};
struct ph_address_row ph_address_row(struct ph_account_states *states, struct ph_bytes address);
/* Returns ROW as a value of the state PH_ACCOUNT_ADDRESS. */
struct ph_bytes ph_address_row_format(struct ph_address_row row, struct ph_arena *arena);

/* Rows are stored and indexed by the first address of their id. A list by address or domain adds these. */
struct ph_renamed {
    struct ph_bytes address;
    struct ph_id id;
};
/* Reports whether ID has, or last had, another address than its first. */
bool ph_id_is_renamed(struct ph_account_states *states, struct ph_id id);
/* Lists the current ids of that kind in DOMAIN, or in all domains if it is empty. The array is in ARENA, and sorted by address. */
const struct ph_renamed *ph_ids_renamed(struct ph_account_states *states, struct ph_bytes domain,
                                        struct ph_arena *arena, size_t *out_count);

/* Lists the current ids that are attached to OWNER, in ARENA. */
const struct ph_id *ph_ids_attached(struct ph_account_states *states, struct ph_id owner,
                                    struct ph_arena *arena, size_t *out_count);

/* Mailbox ids and the JMAP account id derive from this. It is the id's text and no salt, unless `schema upgrade` has recorded another. */
struct ph_id_seed {
    struct ph_bytes name;
    struct ph_bytes salt;
};
struct ph_id_seed ph_id_seed(struct ph_account_states *states, struct ph_id id);

/* ---- References: the stored form of a destination, which is an id with an optional subaddress ---- */

/* Returns the reference for ADDRESS. BASE is ADDRESS without its subaddress, or ADDRESS itself if that has a holder or is outside. */
struct ph_bytes ph_reference_of(struct ph_accounts *accounts, struct ph_bytes address, struct ph_bytes base,
                                struct ph_arena *arena);
struct ph_id ph_reference_id(struct ph_bytes reference, struct ph_arena *arena);
/* Returns the present address with the subaddress, or nothing if the id is not current. */
struct ph_bytes ph_reference_follow(struct ph_account_states *states, struct ph_bytes reference,
                                    struct ph_arena *arena);

/* ---- Changes. Each is one write. In a cluster, the caller has claimed the addresses of accounts ---- */

/* Returns an id that nothing has had, for ADDRESS. */
struct ph_id ph_id_new(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena);
/* Ends ID, and gives its address a new id. Does nothing unless ID is current. */
int ph_id_retire(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err) PH_MUST_USE;
/* Gives ID the address TO, and so ends the id that TO stood for. If ID is current, its old address gets the id SUCCESSOR, or a new one.
 * An alias that is stored under SUCCESSOR beforehand leaves no moment in which the old address is unknown. A restore passes an id that
 * has ended. What is attached to ID belongs to its old address, so it passes to SUCCESSOR, or ends if there is none. */
int ph_id_rename(struct ph_accounts *accounts, struct ph_id id, struct ph_bytes to, struct ph_id successor,
                 struct ph_error *err) PH_MUST_USE;
/* Makes the id of ADDRESS end when OWNER does. It is for an address that is one of OWNER's, such as a subaddress with an alias or a route.
 * An OWNER that is not set undoes that. */
int ph_address_attach(struct ph_accounts *accounts, struct ph_bytes address, struct ph_id owner,
                      struct ph_error *err) PH_MUST_USE;

#endif
