/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers what was removed, so that admin/account/removals.h can tell a new item from one that undoes a removal.
 * An item that is added again keeps its note, which matters only while the item is missing.
 *
 * An item is a kind of account/records.def and canonical names, as `dump` writes them. A note is stored under a hash of the ids that the
 * names stand for, so it follows renames. A name in a file may mean any holder that it has had, so a search tries them all.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_ACCOUNT_WITHDRAWN_H
#define PH_ACCOUNT_WITHDRAWN_H

#include "account/accounts.h"

/* An alias without a key stands for the end of its address as an alias or a group. */
struct ph_granted {
    int kind;
    struct ph_bytes subject;
    struct ph_bytes key;
    uint64_t withdrawn_us; /* the Unix time to note; 0: now. A search skips the notes from before it. */
    struct ph_bytes value; /* if set, the note is only about this value of a rule */
};

/* The key of a user's note that their password was changed. With a value, a file has replaced only that hash. */
#define PH_WITHDRAWN_PASSWORD PH_BYTES("password")

/* The kind of a mapping of TYPE. */
int ph_kind_of_mapping(enum ph_mapping_type type);

int ph_withdrawn_note(struct ph_accounts *accounts, const struct ph_granted *granted,
                      struct ph_error *err) PH_MUST_USE;
/* MAPPING may have any spelling. */
int ph_withdrawn_note_mapping(struct ph_accounts *accounts, const struct ph_mapping *mapping,
                              struct ph_error *err) PH_MUST_USE;
/* Records that ID has had its present address. Call it before a rename. */
int ph_withdrawn_note_holder(struct ph_accounts *accounts, struct ph_id id, struct ph_error *err) PH_MUST_USE;
/* Returns what to store for a row with KEY and VALUE from another store. The item stayed here until now, so a note also counts against
 * the backups that were made since its time. Other rows stay as they are. */
struct ph_bytes ph_withdrawn_recovered(struct ph_accounts *accounts, struct ph_bytes key,
                                       struct ph_bytes value, struct ph_arena *arena);

/* The user and the domain whose removal a thread is carrying out. Its notes say that their items ended only with those. */
struct ph_withdrawal_cause {
    struct ph_id user;
    struct ph_bytes domain;
};
/* Adds what CAUSE has to the cause of this thread. Returns the previous one, for PH_LOCAL(ph_withdrawn_end_cause). */
struct ph_withdrawal_cause ph_withdrawn_begin_cause(struct ph_withdrawal_cause cause);
void ph_withdrawn_end_cause(const struct ph_withdrawal_cause *outer);

/* Searches the notes of GRANTED, except those caused by the user or domain RETURNING, which may be empty. */
int ph_withdrawn_find(struct ph_accounts *accounts, const struct ph_granted *granted,
                      struct ph_bytes returning, bool *out_is_found, struct ph_error *err) PH_MUST_USE;
/* Reads the one note that is stored under the very texts of GRANTED. *OUT_US is 0 if there is none. */
int ph_withdrawn_get(struct ph_accounts *accounts, const struct ph_granted *granted, uint64_t *out_us,
                     struct ph_error *err) PH_MUST_USE;
/* Lists the present addresses of the users whom NAME meant before a rename of them or of a domain. The list is in ARENA, and ends in NULL. */
int ph_withdrawn_list_renamed(struct ph_accounts *accounts, struct ph_bytes name, struct ph_arena *arena,
                              const char ***out_addresses, struct ph_error *err) PH_MUST_USE;

#endif
