/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store's half of an import: a batch of messages (migrate/import_wire.h) into one mailbox, in one plan.
 *
 * A message whose key was imported before is present and left as it is, whatever became of it since, but for flags that
 * were changed at the source (import_flags.h). So is one whose line names a partner, unless that is damaged.
 * Each added message gets an arrival (store/account/arrivals.h).
 * So whoever was interrupted sends everything again, and gets what was missing.
 * Where the plan fails for one message, the others go in one by one.
 *
 * Threads: any. Blocking: yes.
 */
#ifndef PH_TASK_IMPORT_STORE_H
#define PH_TASK_IMPORT_STORE_H

#include "mailbox/mailbox.h"

struct ph_import_store {
    struct ph_mailboxes *mailboxes;
    struct ph_blob_store *blobs;
};

struct ph_import_into {
    struct ph_id
        user; /* or the owner of their vault (mailbox/hidden.h); a save date is then the time of the deletion */
    struct ph_bytes mailbox;
    uint32_t uid_validity;         /* of the source; 0: none */
    int64_t origin;                /* store/mailbox/import_state.h */
    bool is_dry;                   /* nothing is written */
    bool wants_verify;             /* read back what is in the store and compare digests */
    const struct ph_by *by;        /* for the history; NULL: the server */
    bool only_looks;               /* a batch without octets: which messages are new? None is added */
    bool looks_everywhere;         /* for the mailbox and for earlier imports, in every datacenter */
    bool takes_deletions;          /* see PH_IMPORTED_PROVISIONAL */
    const struct ph_uuid *renamed; /* the mailboxes that had the name MAILBOX in an earlier import */
    size_t renamed_count;
};

/* What became of a message. */
enum ph_import_fate { PH_IMPORT_NEW, PH_IMPORT_PRESENT, PH_IMPORT_FAILED };

struct ph_import_outcome {
    enum ph_import_fate fate;
    struct ph_uuid message_id;     /* of one that is present */
    bool has_lost_uid;             /* it has one of ours instead */
    bool has_lost_uidl;            /* another message shows it: this one shows its id */
    bool has_renewed_uid_validity; /* another message has its UID, so the mailbox got a new UIDVALIDITY */
    bool is_verified;
    bool is_gone; /* imported before, and deleted since */
    bool has_new_flags;
    const char *why; /* FAILED, or not verified; lives in ARENA */
};

/* OUTCOME is called for each message in order, counted from 0. The result is an error only where it cannot go on:
 * PH_EINVALID (no such batch), PH_EUNAVAILABLE, PH_ELIMIT (the disk is full), PH_EUNKNOWN_OUTCOME. */
int ph_import_put(const struct ph_import_store *store, const struct ph_import_into *into,
                  struct ph_spool *batch, struct ph_arena *arena,
                  void (*outcome)(void *ctx, unsigned index, const struct ph_import_outcome *outcome),
                  void *ctx, struct ph_error *err) PH_MUST_USE;

#endif
