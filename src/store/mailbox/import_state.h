/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What was imported into a mailbox, kept as long as the mailbox is.
 *
 * imported, mailboxId / source -> messageId: each message that an import brought, by a hash that names it in its
 * source. The row is written in the plan that adds the message: so an import that broke off goes on exactly where
 * it stopped, and what the user deleted since is not brought back. With it stands what the source said of the
 * message's flags, as a number that is only compared: so a later import knows whether they were changed there.
 * imports, mailboxId -> uidvalidity, uidLimit: the mailbox continues one of another server. UIDs up to the limit are
 * the other server's; those that this one gives are above.
 */
#ifndef PH_STORE_IMPORT_STATE_H
#define PH_STORE_IMPORT_STATE_H

#include "db/db.h"

enum { PH_IMPORT_KEY_BYTES = 32 };

struct ph_import_state {
    uint32_t uid_validity;
    uint64_t uid_limit;
};

/* PH_ENOTFOUND: this mailbox has UIDs of its own. */
int ph_store_import_get(struct ph_db *db, const struct ph_uuid *mailbox_id, struct ph_import_state *out_state,
                        struct ph_error *err) PH_MUST_USE;
/* Raises *UID to the limit, if there is one: of what is imported under profile lwt-free no counter knows. */
int ph_store_import_pass_limit(struct ph_db *db, const struct ph_uuid *mailbox_id, uint64_t *uid,
                               struct ph_error *err) PH_MUST_USE;
/* The limit's value is for whoever knows it only when the plan runs. */
struct ph_value *ph_store_import_put(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                     const struct ph_import_state *state);

/* In place of the flags while a plan that is not all or nothing is under way: if its message is not there, it never came. */
enum { PH_IMPORTED_BEGUN = -1 };
/* In place of the flags: the record only prevents a second import. Its source neither changes the message's flags nor keeps it. */
enum { PH_IMPORTED_DETACHED = -2 };
/* In place of the flags: the message is stored elsewhere than the source has it. The record only saves a download, while that message
 * exists and no import deletes. Its origin is stored inverted, so that a list has these flags too. */
enum { PH_IMPORTED_PROVISIONAL = -3 };

struct ph_imported {
    struct ph_uuid message_id;
    bool has_flags; /* not of what was imported before they were remembered */
    int64_t flags;
    int64_t origin; /* a number for the folder of the source that it came from; 0: not known */
};

/* For ph_store_imported_get; see db/ahead.h. */
void ph_store_imported_read_ahead(struct ph_db *db, const struct ph_uuid *mailbox_id,
                                  const uint8_t key[PH_IMPORT_KEY_BYTES]);
/* PH_ENOTFOUND: not imported yet. The message itself may be gone again. */
int ph_store_imported_get(struct ph_db *db, const struct ph_uuid *mailbox_id,
                          const uint8_t key[PH_IMPORT_KEY_BYTES], struct ph_imported *out_imported,
                          struct ph_error *err) PH_MUST_USE;
/* The plan fails with PH_ECONFLICT where it was imported meanwhile. */
void ph_store_imported_add(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                           const uint8_t key[PH_IMPORT_KEY_BYTES], const struct ph_imported *imported);
/* In the same plan, of one that was added as PH_IMPORTED_BEGUN: written when the message is there. */
void ph_store_imported_end(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                           const uint8_t key[PH_IMPORT_KEY_BYTES], const struct ph_imported *imported);
/* All of a mailbox, without their flags; EACH's first result that is not 0 ends it and is returned. The view lives during the call. */
int ph_store_imported_list(struct ph_db *db, const struct ph_uuid *mailbox_id,
                           int (*each)(void *ctx, struct ph_bytes key, const struct ph_imported *imported),
                           void *ctx, struct ph_error *err) PH_MUST_USE;
/* Of one that was imported: the flags that the source has now. */
void ph_store_imported_set_flags(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                                 const uint8_t key[PH_IMPORT_KEY_BYTES], const struct ph_imported *imported);
/* Removes a record, after the other removals of PLAN. */
void ph_store_imported_remove(struct ph_plan *plan, const struct ph_uuid *mailbox_id,
                              const uint8_t key[PH_IMPORT_KEY_BYTES]);

void ph_store_import_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox_id);

#endif
