/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows of a keyspace of profile lwt that came there under another: the column uid is a key that is no UID, of 32 bits and more, in imapUidTable and
 * messageIdTable alike (store/cluster/allotment.h; mailbox/cluster/uid_random.c). Who gives them their UIDs, and why that can be done while
 * others work: mailbox/lwt/rekey.h.
 */
#ifndef PH_STORE_OLD_KEYS_H
#define PH_STORE_OLD_KEYS_H

#include "store/message/state.h"

#define PH_OLD_KEYS_FROM (UINT64_C(1) << 32)

/* Every mailbox that has rows of any kind in messageIdTable, or with ARE_IMPORTED one in imports, from behind a token on; see store/cluster/walk.h. */
int ph_store_old_keys_mailboxes(struct ph_db *db, bool are_imported, int64_t after,
                                int (*each)(int64_t token, const struct ph_uuid *mailbox, void *ctx,
                                            struct ph_error *err),
                                void *ctx, struct ph_error *err) PH_MUST_USE;

/* The number of the change of profile that is under way; empty: there is none any more. It is ARENA's. */
int ph_store_old_keys_change(struct ph_db *db, struct ph_arena *arena, struct ph_bytes *out_change,
                             struct ph_error *err) PH_MUST_USE;

/* What the mailbox's own row says. */
struct ph_old_numbers {
    uint64_t modseq;   /* HIGHESTMODSEQ; 0: nobody gave any there */
    uint64_t uid_next; /* 0: the same */
    bool is_over;      /* the rows were looked through since CHANGE */
};
int ph_store_old_keys_own(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_bytes change,
                          struct ph_old_numbers *out_numbers, struct ph_error *err) PH_MUST_USE;
/* It says that from now on, and no numbers; the plan fails with PH_ECONFLICT where it is not as NUMBERS say. */
void ph_store_old_keys_end(struct ph_plan *plan, const struct ph_uuid *mailbox,
                           const struct ph_old_numbers *numbers, struct ph_bytes change);

/* The message of STATE gets UID for its key, and MODSEQ. The plan fails with PH_ECONFLICT where it is not as STATE says any more, and changes
 * nothing then. */
void ph_store_old_keys_switch(struct ph_plan *plan, const struct ph_message_state *state, uint64_t uid,
                              uint64_t modseq);
/* The list gets what STATE says, in place of the row with KEY: for who finds that half done. */
void ph_store_old_keys_list(struct ph_plan *plan, const struct ph_message_state *state, uint64_t key);

/* As ph_store_imap_uid_get_each, in any order, for who deletes the messages and has to know under which key they are listed. A row of the truth
 * that has an old key is DELETED here, on condition, so that nobody gives it another; where somebody was quicker it is read again. */
int ph_store_old_keys_seize_each(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                                 size_t count,
                                 int (*each)(const struct ph_uuid *id, const struct ph_message_row *row,
                                             void *ctx, struct ph_error *err),
                                 void *ctx, struct ph_error *err) PH_MUST_USE;

/* Who asks what went before MODSEQ learns that it is not known; and nobody waits for messages under UIDS, as IMAP writes them ("1:7,9"), that are
 * not there (mailbox/view/views_load.c). */
void ph_store_old_keys_cut_log(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t modseq,
                               struct ph_bytes uids);

#endif
