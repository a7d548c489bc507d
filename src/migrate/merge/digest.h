/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The digest of a message's normalized content. It is the same in a Maildir, in an mbox, in a Google Takeout and over IMAP, because it
 * leaves out what those change: Takeout's fields, the fields that the mbox reader removes, mutt's Lines field, the quoting of From
 * lines, carriage returns at the ends of lines, final line ends, and the random numbers of readpst. A NUL equals Dovecot's 0x80 for it.
 *
 * Digests are stored (store/account/arrivals.h), so the normalization cannot change.
 * Life of a hasher: begin, write any number of times, end. Threads: one.
 */
#ifndef PH_MIGRATE_MERGE_DIGEST_H
#define PH_MIGRATE_MERGE_DIGEST_H

#include "base/spool.h"
#include "mailbox/mailbox.h"
#include "store/account/arrivals.h"

struct ph_content_hash {
    union {
        struct ph_content_digest digest;
        uint8_t sha256[32];
    };
    bool is_takeout; /* the message begins with X-GM-THRID */
};

struct ph_content_hasher {
    struct evp_md_ctx_st *context;
    uint8_t line[1000]; /* a longer line is handled in pieces */
    size_t line_len;
    uint8_t out[8192]; /* normalized, and not yet hashed */
    size_t out_len;
    uint64_t line_ends; /* hashed only if more text follows */
    bool has_begun;
    bool is_takeout;
    bool is_converted; /* by readpst */
    bool is_in_line;
    bool is_in_body;
    bool is_skipping; /* the current field */
};

void ph_content_hasher_begin(struct ph_content_hasher *hasher);
void ph_content_hasher_write(struct ph_content_hasher *hasher, struct ph_bytes bytes);
struct ph_content_hash ph_content_hasher_end(struct ph_content_hasher *hasher);

/* Hashes the LEN bytes at OFFSET of SPOOL. */
int ph_content_hash_spool(struct ph_spool *spool, uint64_t offset, uint64_t len, struct ph_content_hash *out,
                          struct ph_error *err) PH_MUST_USE;
/* Reads a stored message. PH_ENOTFOUND or PH_ECORRUPT: it is gone or damaged. *OUT is set only on success. */
int ph_content_digest_stored(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                             const struct ph_uuid *id, struct ph_content_digest *out,
                             struct ph_error *err) PH_MUST_USE;

/* Looks for a MIME boundary of readpst near the beginning of the message in SPOOL. */
bool ph_content_is_from_readpst(struct ph_spool *spool);
/* Returns the length of the X-GM-THRID line that START begins with, or 0. */
size_t ph_content_takeout_prefix(struct ph_bytes start);

#endif
