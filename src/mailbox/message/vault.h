/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The vault: messages that users deleted, kept for a time, so that they can be brought back.
 *
 * Before a message is deleted it is copied: into a mailbox of the same name that belongs to nobody who could log in
 * ("alice@example.org#deleted"). So no list, no quota and no export has it, and every repair takes care of it as of any other. The content is
 * not written again. What breaks between the copy and the deletion has left the message in both, which harms nobody.
 *
 * It keeps what users delete by POP3, EXPUNGE, REPLACE, JMAP or with a mailbox, and what an administrator deletes for them. It is
 * removed with its user. A message that is moved is not deleted.
 *
 * A legal hold turns the vault on for its users, and nothing leaves it then (mailbox/message/removal.h). Without a hold and without
 * ph_mailboxes_options.has_vault, nothing here costs anything. Threads: any. Blocking.
 */
#ifndef PH_MAILBOX_VAULT_H
#define PH_MAILBOX_VAULT_H

#include "mailbox/mailbox.h"
#include "store/account/usage.h"

/* Turns the vault on or off for later deletions. */
void ph_vault_enable(struct ph_mailboxes *mailboxes, bool is_on);

/* To be called before the messages are deleted, which they may be if it returns PH_OK. */
int ph_vault_keep(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from, const struct ph_uuid *ids,
                  size_t count, struct ph_error *err) PH_MUST_USE;
/* The same, but returns PH_EFULL or PH_ELIMIT instead of allowing a deletion without the copy. */
int ph_vault_keep_or_fail(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                          const struct ph_uuid *ids, size_t count, struct ph_error *err) PH_MUST_USE;
/* Like ph_vault_keep, for messages that were deleted while the vault was on (mailbox/deleter/deleter.h). */
int ph_vault_keep_deleted(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                          const struct ph_uuid *ids, size_t count, struct ph_error *err) PH_MUST_USE;
/* Like ph_vault_keep, but only if the messages are held. */
int ph_vault_keep_held(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                       const struct ph_uuid *ids, size_t count, struct ph_error *err) PH_MUST_USE;
/* The same for the old message of an IMAP REPLACE, which has FLAGS. A draft is kept only if it is held. */
int ph_vault_keep_replaced(struct ph_mailboxes *mailboxes, const struct ph_mailbox *from,
                           const struct ph_uuid *id, unsigned flags, struct ph_error *err) PH_MUST_USE;

/* Marks a held message that was restored, or that was delivered into the vault. No other copy has this flag, and the next deletion clears it (mailbox/message/copy.h). */
enum { PH_VAULT_RESTORED = PH_FLAG_DELETED };

struct ph_vault_item {
    struct ph_uuid id;
    struct ph_uuid vault_id; /* of the vault's mailbox */
    struct ph_bytes mailbox; /* that it was deleted from */
    int64_t deleted_ms;
    int64_t internal_date_ms;
    uint64_t size;
    struct ph_bytes from; /* as the header has it, decoded; empty where it has none */
    struct ph_bytes subject;
    struct ph_bytes fields; /* of the header, as ph_summary_fields gives them; may be empty */
};
/* Everything in USER's vault; EACH's first result that is not PH_OK ends it. Views live during the call. */
int ph_vault_list(struct ph_mailboxes *mailboxes, struct ph_id user,
                  int (*each)(const struct ph_vault_item *item, void *ctx), void *ctx,
                  struct ph_error *err) PH_MUST_USE;
/* The same without the messages that only a hold keeps there: those that were restored, or deleted more than DAYS ago. */
int ph_vault_list_for_user(struct ph_mailboxes *mailboxes, struct ph_id user, unsigned days,
                           int (*each)(const struct ph_vault_item *item, void *ctx), void *ctx,
                           struct ph_error *err) PH_MUST_USE;

typedef bool ph_vault_test(const struct ph_vault_item *item, const void *ctx);

/* Puts the messages that TEST accepts back: into mailbox TO, or with an empty TO each into the one that it was deleted from; both are made
 * where they are missing. They leave the vault unless they are held. A held message that was restored before is tested only if
 * ARE_NAMED. *OUT_COUNT: those that are back. */
int ph_vault_restore(struct ph_mailboxes *mailboxes, const struct ph_by *by, struct ph_id user,
                     ph_vault_test *test, const void *ctx, bool are_named, struct ph_bytes to,
                     size_t *out_count, struct ph_error *err) PH_MUST_USE;

/* Deletes messages of the vault for good. *OUT_COUNT: those that were there. Fails as ph_holds_check_free does if there are any. */
int ph_vault_remove(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_uuid *ids,
                    size_t count, size_t *out_count, struct ph_error *err) PH_MUST_USE;
/* The same with what was deleted before BEFORE_MS. */
int ph_vault_purge(struct ph_mailboxes *mailboxes, struct ph_id user, int64_t before_ms, bool is_dry_run,
                   size_t *out_count, struct ph_error *err) PH_MUST_USE;
/* Deletes the empty folders of the vault, which would keep the names of deleted mailboxes. Only for a local store, where a concurrent
 * copy creates its folder again. */
int ph_vault_remove_empty_folders(struct ph_mailboxes *mailboxes, struct ph_id user,
                                  struct ph_error *err) PH_MUST_USE;

/* ---- Between vault.c and vault_limit.c ---- */

/* Deletes IDS from one mailbox of a vault. CTX is the mailboxes. */
int ph_vault_expunge(const struct ph_mailbox *vault, const struct ph_uuid *ids, size_t count, void *ctx,
                     struct ph_error *err) PH_MUST_USE;
/* Purges the oldest messages of USER's vault if the ADDED ones would take it over its size limit. USER was not held a moment ago.
 * A failure is logged, and does not stop the deletion. */
void ph_vault_make_room(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_usage *added);

#endif
