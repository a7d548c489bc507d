/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The blocks of a local store's search index (mailbox/fts/block_store.h), in a SQLite file of their own.
 *
 * All of it can be rebuilt, so nothing is synced. A power loss may leave a damaged file or old blocks, so readers verify each block.
 *
 * Threads: any number may read without waiting, and one writes. Errors: after PH_ECORRUPT every call fails until
 * ph_text_file_renew. PH_EFULL: the disk is full.
 */
#ifndef PH_DB_TEXT_INDEX_H
#define PH_DB_TEXT_INDEX_H

#include "base/arena.h"
#include "base/cipher.h"
#include "base/uuid.h"

struct ph_erase_pace;
struct ph_text_file;

/* A block as both engines store it. */
struct ph_text_block {
    struct ph_uuid id;
    size_t messages;     /* that `index status` counts for it */
    struct ph_bytes ids; /* PH_UUID_BYTES for each message */
    struct ph_bytes data;
};

/* A block as both engines list it. */
struct ph_text_block_row {
    struct ph_uuid id;
    uint64_t bytes;
    struct ph_bytes ids; /* if they were asked for */
};

/* Creates the file if it is missing. A file that is damaged or has another layout is replaced, which sets *OUT_WAS_DAMAGED.
 * Only its list of mailboxes is kept, with all bits of their kinds set. CIPHER is borrowed and encrypts the blocks; NULL: none. */
int ph_text_file_open(const char *path, const struct ph_cipher *cipher, struct ph_text_file **out_file,
                      bool *out_was_damaged, struct ph_error *err) PH_MUST_USE;
void ph_text_file_close(struct ph_text_file **file);
/* Replaces the file with an empty one. For the writer; a read in progress ends on the old file. */
int ph_text_file_renew(struct ph_text_file *file, struct ph_error *err) PH_MUST_USE;
bool ph_text_file_is_damaged(const struct ph_text_file *file);

/* ---- Reading ---- */

/* Lists the blocks of MAILBOX in ARENA, oldest first. */
int ph_text_file_list(struct ph_text_file *file, const struct ph_uuid *mailbox, bool wants_ids,
                      struct ph_arena *arena, struct ph_text_block_row **out_rows, size_t *out_count,
                      struct ph_error *err) PH_MUST_USE;
/* Returns the result of USE, which gets no pointer if BLOCK is missing, and no bytes if it cannot be decrypted. */
int ph_text_file_read(struct ph_text_file *file, const struct ph_uuid *mailbox, const struct ph_uuid *block,
                      int (*use)(struct ph_bytes data, void *ctx), void *ctx,
                      struct ph_error *err) PH_MUST_USE;
/* Calls EACH for every mailbox of ph_text_file_put_mailbox. */
int ph_text_file_mailboxes(struct ph_text_file *file,
                           void (*each)(const struct ph_uuid *mailbox, unsigned kinds, void *ctx), void *ctx,
                           struct ph_error *err) PH_MUST_USE;
int ph_text_file_totals(struct ph_text_file *file, uint64_t *out_messages, uint64_t *out_file_bytes,
                        struct ph_error *err) PH_MUST_USE;

/* ---- Writing ---- */

/* Records which KINDS of blocks MAILBOX should have. With 0 it is no longer listed. */
int ph_text_file_put_mailbox(struct ph_text_file *file, const struct ph_uuid *mailbox, unsigned kinds,
                             struct ph_error *err) PH_MUST_USE;
/* Stores ADDED, which may be NULL, and overwrites COUNT other blocks, in one transaction. */
int ph_text_file_replace(struct ph_text_file *file, const struct ph_uuid *mailbox,
                         const struct ph_text_block *added, const struct ph_uuid *removed, size_t count,
                         struct ph_error *err) PH_MUST_USE;
/* Empties the WAL, so that removed blocks are gone from both files. Returns false while a reader still needs them. */
bool ph_text_file_settle(struct ph_text_file *file) PH_MUST_USE;
/* Overwrites the unused bytes of the file, like ph_db_wipe (db/erase.h). */
int ph_text_file_wipe(struct ph_text_file *file, const struct ph_erase_pace *pace, uint64_t *wiped_bytes,
                      struct ph_error *err) PH_MUST_USE;
/* Removes the index at PATH with its WAL. Missing files are no error. */
int ph_text_file_remove(const char *path, struct ph_error *err) PH_MUST_USE;

#endif
