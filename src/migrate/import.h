/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An import: reads a source and hands its messages, in batches, to whoever has the store.
 *
 * Nothing of it is kept here: interrupted, it is simply run again, since the store knows what it has (import_store.h).
 * import_pairing.h has the rule for mail that the account has from elsewhere.
 * Threads: one. Blocking: yes.
 */
#ifndef PH_TASK_IMPORT_H
#define PH_TASK_IMPORT_H

#include "migrate/merge/inventory.h"
#include "migrate/source.h"

/* What became of the messages; sums up. */
struct ph_import_counts {
    uint64_t found;
    uint64_t octets;
    uint64_t imported;
    uint64_t present;    /* imported before */
    uint64_t gone;       /* of those, deleted since; counted with verify alone */
    uint64_t failed;     /* not imported */
    uint64_t verified;   /* with verify */
    uint64_t differing;  /* in the store with other octets */
    uint64_t renumbered; /* imported with another UID than it had */
    uint64_t uidls_lost; /* imported without its UIDL */
    uint64_t removed;    /* here, since the source has them no more */
    uint64_t flagged;    /* present, with flags that changed at the source since */
    uint64_t renewed;    /* mailboxes that got a new UIDVALIDITY: see mailbox/tree/adopt.h */
};

struct ph_import_mailboxes;

struct ph_import_folder {
    struct ph_bytes mailbox;
    uint32_t uid_validity; /* the source's; 0: none */
    uint64_t uid_next;
    int64_t origin;      /* source.h */
    struct ph_bytes use; /* source.h */
    int64_t source;      /* identifies the source and the parent mailbox; 0: none. See import_sweep.h */
    bool takes_deletions;
    struct ph_source_counters counters;
    bool may_be_export;                          /* see ph_source_folder.is_export */
    bool is_forced;                              /* see import_relink.h and import_sweep.h */
    const struct ph_import_mailboxes *mailboxes; /* among which it may have been renamed; may be NULL */
};

/* A request to delete what came from FOLDER and is no longer there. */
struct ph_import_deletion {
    struct ph_import_folder folder;
    int64_t stamp; /* folder_names.h; stored when the request has succeeded */
    bool
        is_whole; /* the folder is gone or was created again: all its messages go, and its mailbox if possible */
    bool is_gone; /* with is_whole: the source has no such folder */
    bool only_counts;
    /* Results: */
    uint64_t removed;
    uint64_t foreign; /* messages of the folder that were imported under another name of the source */
    bool has_deleted_mailbox;
    bool has_gone_back; /* import_sweep.h */
};

/* A mailbox of the account, with what earlier imports from one source have noted there; 0: nothing. */
struct ph_import_mailbox {
    char *name;
    int64_t origin;
    int64_t stamp;
    bool keeps_uids;
    bool is_subscribed;
    int64_t imported_as; /* the hash of its name in the last import from any source */
    bool is_listed;      /* set by the import: a folder of the source goes there */
};

struct ph_import_mailboxes {
    PH_ARRAY(struct ph_import_mailbox) all;
};

enum { PH_IMPORT_RECREATED = 1 };

struct ph_import_begun {
    bool keeps_uids;
};

/* An import record (store/mailbox/import_state.h). Both ends are the same program on one machine. */
struct ph_import_listed {
    struct ph_uuid mailbox_id;
    struct ph_uuid message_id;
    int64_t origin; /* -1 if the record is provisional */
};

/* Who has the store. All return an error class with which the import ends. */
struct ph_import_target {
    void *ctx;
    /* Makes the mailbox. With takes_deletions, returns PH_IMPORT_RECREATED instead if the folder has a new UIDVALIDITY. */
    int (*begin)(void *ctx, const struct ph_import_folder *folder, struct ph_import_begun *out_begun,
                 struct ph_import_counts *counts, struct ph_error *err);
    /* Puts a batch of COUNT records (import_wire.h) and adds what became of them to COUNTS; says trouble with record
     * INDEX by TROUBLE. */
    int (*put)(void *ctx, const struct ph_import_folder *folder, struct ph_spool *batch, unsigned count,
               struct ph_import_counts *counts,
               void (*trouble)(void *trouble_ctx, unsigned index, const char *text), void *trouble_ctx,
               struct ph_error *err);
    /* The same for records without content, so it adds none. OUT_IDS gets the stored message of each one that is present. */
    int (*look)(void *ctx, const struct ph_import_folder *folder, struct ph_spool *batch, unsigned count,
                struct ph_import_counts *counts, struct ph_uuid *out_ids,
                void (*trouble)(void *trouble_ctx, unsigned index, const char *text), void *trouble_ctx,
                struct ph_error *err);
    /* KEYS has those of the folder's messages, PH_IMPORT_KEY_BYTES each; NULL: it has none. */
    int (*sweep)(void *ctx, struct ph_import_deletion *deletion, struct ph_spool *keys, struct ph_error *err);
    /* PH_EINVALID: a name that is none here. */
    int (*subscribe)(void *ctx, struct ph_bytes mailbox, struct ph_error *err);
    /* Writes the message that was imported into MAILBOX with KEY to SINK, if it is there and has this SIZE. Changes nothing. */
    int (*read)(void *ctx, const char *mailbox, const uint8_t key[PH_IMPORT_KEY_BYTES], uint64_t size,
                struct ph_message_sink *sink, struct ph_error *err);
    /* Implements struct ph_folder_probe. Changes nothing. */
    int (*probe)(void *ctx, struct ph_bytes mailbox, int64_t origin, bool *out_exists, bool *out_has_origin,
                 struct ph_error *err);
    /* Reports whether a script can file into MAILBOX: it exists, or delivery creates it as a default. Changes nothing. */
    int (*can_file_into)(void *ctx, struct ph_bytes mailbox, bool *out_can, struct ph_error *err);
    /* Reads the inventory, and then appends a struct ph_import_listed for each import record to RECORDS. Changes nothing. */
    int (*read_inventory)(void *ctx, struct ph_inventory *inventory, struct ph_buf *records,
                          struct ph_error *err);
    /* See ph_inventory_add_digests. */
    int (*add_digests)(void *ctx, const struct ph_inventory *inventory, struct ph_copy *copies, size_t count,
                       struct ph_error *err);
    int (*unsubscribe)(void *ctx, struct ph_bytes mailbox, struct ph_error *err);
    /* Adds all mailboxes of the account to OUT. Changes nothing. */
    int (*list_mailboxes)(void *ctx, int64_t source, struct ph_import_mailboxes *out, struct ph_error *err);
};

/* What whoever runs it hears. */
struct ph_import_listener {
    void *ctx;
    void (*progress)(void *ctx, const struct ph_import_counts *so_far);
    void (*folder)(void *ctx, const struct ph_import_folder *folder, bool keeps_uids,
                   const struct ph_import_counts *counts);
    void (*sweep)(void *ctx, const struct ph_import_deletion *deletion);
    void (*problem)(void *ctx, const char *where, const char *text);
};

struct ph_import_options {
    const char *
        mailbox; /* where INBOX goes, and the folders below it; NULL: INBOX, and folders by their own names */
    bool is_dry; /* records without octets */
    bool verifies;        /* the target compares messages that are present, and so needs their content */
    bool is_after_export; /* see PH_ADOPT_AFTER_EXPORT */
    bool takes_deletions; /* what the source has no more is deleted here */
    bool reads_all;       /* with takes_deletions: also reads the folders that appear unchanged */
    bool
        accepts_older; /* with takes_deletions: accepts a source that has gone back, or another kind of source */
    const char *spool_directory;
    uint64_t message_max_bytes;
};

/* SOURCE's own problems are its own (ph_source_options). *OUT_COUNTS is filled also where it fails. */
int ph_import_run(struct ph_source *source, const struct ph_import_options *options,
                  const struct ph_import_target *target, const struct ph_import_listener *listener,
                  struct ph_import_counts *out_counts, struct ph_error *err) PH_MUST_USE;

#endif
