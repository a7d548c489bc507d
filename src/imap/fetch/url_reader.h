/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the content that an IMAP URL refers to, piece by piece: the bytes that FETCH BODY.PEEK[section] would return. Blocking.
 */
#ifndef PH_IMAP_URL_READER_H
#define PH_IMAP_URL_READER_H

#include "imap/parse/url.h"
#include "imap/session.h"

struct ph_imap_url_reader;

/* Open URL in MAILBOX, which is examined with the rights of the session's user. PH_ENOTFOUND: no such message or part, or another
 * UIDVALIDITY. URL must outlive the call only. */
int ph_imap_url_open(struct ph_conn *conn, struct ph_imap_session *session, const struct ph_mailbox *mailbox,
                     const struct ph_imap_url *url, struct ph_imap_url_reader **out_reader,
                     struct ph_error *err) PH_MUST_USE;
/* Return the number of bytes that have not been read. */
uint64_t ph_imap_url_left(const struct ph_imap_url_reader *reader);
/* Read the next piece. It is valid until the next call. */
int ph_imap_url_read(struct ph_conn *conn, struct ph_imap_session *session, struct ph_imap_url_reader *reader,
                     struct ph_bytes *out_piece, struct ph_error *err) PH_MUST_USE;
/* *READER may be NULL. */
void ph_imap_url_close(struct ph_imap_url_reader **reader);

#endif
