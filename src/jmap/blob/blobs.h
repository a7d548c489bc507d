/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Binary data (RFC 8620 section 6). The id of a blob says where its octets are, so nothing is written to remember it:
 *
 *     m<message id>     a message, as it is stored
 *     u<message id>     what the user uploaded: kept for a day in a mailbox that nobody sees (mailbox/hidden.h)
 *     s...              a Sieve script (jmap/account/sieve.h)
 *     ..._1-2           after m or u, as often as wanted: the part 1.2 of that, without its transfer encoding
 *
 * Only what is in the user's own mailboxes is found.
 */
#ifndef PH_JMAP_BLOBS_H
#define PH_JMAP_BLOBS_H

#include "jmap/blob/reader.h"
#include "jmap/jmap-private.h"

enum { PH_JMAP_BLOB_ID_BYTES = PH_UUID_TEXT_LEN + 2, PH_JMAP_WAY_MAX = 100 };

void ph_jmap_message_blob_id(const struct ph_uuid *message, char out_id[PH_JMAP_BLOB_ID_BYTES]);

struct ph_jmap_blob_id {
    bool is_upload;
    struct ph_uuid message;
    struct ph_bytes ways; /* a view of what follows, not looked at yet */
};
struct ph_jmap_way {
    uint32_t numbers[PH_JMAP_WAY_MAX];
    unsigned count;
};
/* Pure, as the next. False: no blob has such an id. */
bool ph_jmap_blob_id_parse(const char *id, struct ph_jmap_blob_id *out_id);
/* Takes "_1-2" off the front of *WAYS. False: there is none. */
bool ph_jmap_way_next(struct ph_bytes *ways, struct ph_jmap_way *out_way);

/* READER, which is new, reads the octets of ID from now on, when the call is over too. ID may be a creation id ("#b").
 * PH_ENOTFOUND: there is no such blob, or what it was in is gone. */
int ph_jmap_open_blob(struct ph_jmap_call *call, const char *id,
                      struct ph_jmap_blob_reader *reader) PH_MUST_USE;
/* Fills CONTENT, which is empty, with the same. */
int ph_jmap_read_blob(struct ph_jmap_call *call, const char *id, struct ph_spool *content) PH_MUST_USE;
/* Ready for ph_jmap_read_blob. */
void ph_jmap_spool_init(const struct ph_jmap *jmap, struct ph_spool *spool);
/* Ready for a new message, and for no more octets than one may have. */
void ph_jmap_spool_init_message(const struct ph_jmap *jmap, struct ph_spool *spool);

/* Keeps CONTENT as an upload. PH_EOVERQUOTA: too much was uploaded lately. */
int ph_jmap_keep_blob(struct ph_jmap_call *call, struct ph_spool *content,
                      char out_id[PH_JMAP_BLOB_ID_BYTES]) PH_MUST_USE;

void ph_jmap_upload(struct ph_jmap_request *request, const struct ph_http_request *http,
                    struct ph_http_response *response);

/* ---- download.c ---- */

void ph_jmap_download(struct ph_jmap_request *request, const struct ph_http_request *http,
                      struct ph_bytes blob, struct ph_bytes name, struct ph_http_response *response);

#endif
