/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store's half of `import --delete`: deletes the messages that came from a source folder and are no longer there.
 * import_deletions.h decides when that is safe. A deleted message loses its import record, so it returns if the source has it again.
 *
 * A mailbox has two notes for each source: its folder (the upper half of the origin, and the UIDVALIDITY), and that folder's stamp at
 * the last sweep. A note is an import record without a message or an origin. Its key includes the
 * mailbox's name, so a mailbox that is renamed here no longer belongs to the source.
 *
 * Three more notes detect a folder that was restored from a backup: the highest UIDNEXT and HIGHESTMODSEQ that any import saw, and the
 * UIDNEXT of the last sweep. A folder that has gone back stays marked until it is swept, because new mail raises its counters again.
 *
 * Keys do not depend on the source's host name or path. If the source has a message that was imported from another origin, that origin
 * is probably the same folder. Once it is accepted as an alias, sweeps cover its messages too, until it is imported from again.
 *
 * Threads: any. Blocking: yes.
 */
#ifndef PH_TASK_IMPORT_SWEEP_H
#define PH_TASK_IMPORT_SWEEP_H

#include "base/spool.h"
#include "mailbox/mailbox.h"
#include "migrate/source.h"
#include "store/mailbox/import_state.h"

/* A mailbox, and the folder that it is imported from. */
struct ph_import_link {
    struct ph_mailboxes *mailboxes;
    const struct ph_mailbox *mailbox;
    int64_t source; /* import.h */
    int64_t origin; /* source.h */
};

/* Notes the folder. A noted UIDVALIDITY stays until the whole folder is swept. */
int ph_import_note_folder(const struct ph_import_link *link, uint32_t uid_validity,
                          struct ph_error *err) PH_MUST_USE;
/* Notes the folder's counters, or that they have gone back. Call it before its messages are imported. */
int ph_import_note_counters(const struct ph_import_link *link, struct ph_source_counters counters,
                            struct ph_error *err) PH_MUST_USE;
/* Notes that the folder has gone back if it had passed UID, that of a new message, at the last sweep. */
int ph_import_note_new_uid(const struct ph_import_link *link, uint64_t uid, struct ph_error *err) PH_MUST_USE;
/* Notes the hash of the NAME under which the mailbox is imported, and reads it. This note survives a rename. */
int64_t ph_import_name_hash(struct ph_bytes name);
int ph_import_note_name(const struct ph_import_link *link, struct ph_bytes name,
                        struct ph_error *err) PH_MUST_USE;
int ph_import_read_name(const struct ph_import_link *link, int64_t *out_hash,
                        struct ph_error *err) PH_MUST_USE;
/* Reads the upper half of the origin of which ORIGIN is an accepted alias, or 0. */
int ph_import_read_alias(const struct ph_import_link *link, int64_t origin, int64_t *out_alias_of,
                         struct ph_error *err) PH_MUST_USE;
/* Accepts ORIGIN as an alias. If the folder had a higher UIDNEXT there than UID_NEXT, it has gone back. */
int ph_import_note_alias(const struct ph_import_link *link, int64_t origin, uint64_t uid_next,
                         struct ph_error *err) PH_MUST_USE;
/* Sets all notes of the source and its folder to 0. */
int ph_import_clear_notes(const struct ph_import_link *link, struct ph_error *err) PH_MUST_USE;
/* A missing note is 0. */
int ph_import_read_notes(const struct ph_import_link *link, int64_t *out_origin, int64_t *out_stamp,
                         struct ph_error *err) PH_MUST_USE;
/* Tests whether the mailbox was imported from an earlier folder of that name. */
int ph_import_is_recreated(const struct ph_import_link *link, uint32_t uid_validity, bool *out_is_recreated,
                           struct ph_error *err) PH_MUST_USE;

/* See struct ph_import_deletion. */
struct ph_import_sweep {
    struct ph_import_link link;
    const struct ph_by *by;
    struct ph_spool *keys; /* of all messages that the folder has; NULL: it has none */
    int64_t stamp;
    struct ph_source_counters counters;
    bool is_whole;
    bool is_gone;
    bool is_dry;
    bool accepts_aliases;
    uint64_t removed;
    uint64_t foreign; /* messages of the source whose origin is not an accepted alias */
    bool has_deleted_mailbox;
    bool has_gone_back; /* only with is_dry: any other sweep accepts the folder as it is */
};

/* PH_EINVALID: the keys are malformed. */
int ph_import_sweep(struct ph_import_sweep *request, struct ph_error *err) PH_MUST_USE;

/* Tests whether messages were imported into MAILBOX from the folder ORIGIN, under any UIDVALIDITY. */
int ph_import_has_origin(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, int64_t origin,
                         bool *out_has_origin, struct ph_error *err) PH_MUST_USE;

#endif
