/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The octets of a blob, a piece at a time and without their transfer encoding, for as long as somebody takes them. Between reads it holds a piece
 * and a place; of the request that asked, and of the database, nothing.
 *
 * Life: ph_jmap_blob_reader_init, then one of open and take, perhaps choose; then reads; ph_jmap_blob_reader_fini in every case.
 * Threads: one at a time. Blocking: yes.
 */
#ifndef PH_JMAP_BLOB_READER_H
#define PH_JMAP_BLOB_READER_H

#include "base/spool.h"
#include "mailbox/email/emails.h"
#include "mime/transfer.h"

struct ph_jmap_blob_reader {
    struct ph_mailboxes *mailboxes;
    struct ph_message_reader message;
    struct ph_spool content; /* in place of a message, where has_content */
    bool has_content;
    uint64_t first; /* where it begins, ends, and is, among the octets that are stored */
    uint64_t end;
    uint64_t at;
    struct ph_transfer transfer;
    bool is_over;
    struct ph_buf stored; /* the piece that was read last */
    struct ph_buf decoded;
    size_t taken; /* of decoded */
};

void ph_jmap_blob_reader_init(struct ph_jmap_blob_reader *reader, struct ph_mailboxes *mailboxes);
void ph_jmap_blob_reader_fini(struct ph_jmap_blob_reader *reader);

/* Reads the message, which is not needed afterwards. */
int ph_jmap_blob_reader_open(struct ph_jmap_blob_reader *reader, struct ph_email *email,
                             struct ph_error *err) PH_MUST_USE;
/* Reads CONTENT, and takes it over. */
void ph_jmap_blob_reader_take(struct ph_jmap_blob_reader *reader, struct ph_spool *content);
/* Reads no more of that than SIZE octets from OFFSET on, which have this Content-Transfer-Encoding. */
int ph_jmap_blob_reader_choose(struct ph_jmap_blob_reader *reader, uint64_t offset, uint64_t size,
                               struct ph_bytes encoding, struct ph_error *err) PH_MUST_USE;

/* Puts up to MAX octets into OUT; *OUT_LEN 0: there are no more. */
int ph_jmap_blob_reader_read(struct ph_jmap_blob_reader *reader, void *out, size_t max, size_t *out_len,
                             struct ph_error *err) PH_MUST_USE;
/* Passes over the next COUNT octets. */
int ph_jmap_blob_reader_skip(struct ph_jmap_blob_reader *reader, uint64_t count,
                             struct ph_error *err) PH_MUST_USE;

/* Whether it can be read, as far as the first piece tells, which the next read has. */
int ph_jmap_blob_reader_look(struct ph_jmap_blob_reader *reader, struct ph_error *err) PH_MUST_USE;

/* Then nobody knows how many octets there are before all are read. */
bool ph_jmap_blob_reader_is_encoded(const struct ph_jmap_blob_reader *reader);
/* How many there are. The next read begins with the first. */
int ph_jmap_blob_reader_measure(struct ph_jmap_blob_reader *reader, uint64_t *out_size,
                                struct ph_error *err) PH_MUST_USE;

#endif
