/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a filter may read and change in a delivery, between its last ph_delivery_write and ph_delivery_submit.
 *
 * Arguments are copied. Threads: one at a time, as for the delivery.
 */
#ifndef PH_DELIVERY_EDIT_H
#define PH_DELIVERY_EDIT_H

#include "base/spool.h"
#include "delivery/delivery.h"

/* ---- Content ---- */

/* The header fields (mime/header.h), without the empty line and without this server's trace fields. They stay valid until
 * the content is replaced. */
int ph_delivery_header(struct ph_delivery *delivery, struct ph_bytes *out_fields,
                       struct ph_error *err) PH_MUST_USE;
uint64_t ph_delivery_body_size(const struct ph_delivery *delivery);
/* Reads exactly LEN bytes at OFFSET of the body. */
int ph_delivery_read_body(struct ph_delivery *delivery, uint64_t offset, void *out, size_t len,
                          struct ph_error *err) PH_MUST_USE;

/* Initializes a spool for a new body, with the delivery's limits. The caller calls ph_spool_fini. */
void ph_delivery_init_spool(const struct ph_delivery *delivery, struct ph_spool *spool);
/* Replaces the header with FIELDS, each ending in CRLF, and the body with BODY unless that is NULL. It copies the whole
 * message, so collect changes and call it once. After an error (PH_ELIMIT, PH_EFULL, PH_EUNAVAILABLE), ph_delivery_submit
 * fails with the same error. */
int ph_delivery_replace_content(struct ph_delivery *delivery, struct ph_bytes fields, struct ph_spool *body,
                                struct ph_error *err) PH_MUST_USE;
/* Leaves only fields in the header: other lines get a field name, or start the body if no field follows them. No field moves, so
 * earlier checks of the header still hold. Fails like ph_delivery_replace_content. */
int ph_delivery_repair_header(struct ph_delivery *delivery, struct ph_error *err) PH_MUST_USE;
/* Adds FIELD, which ends in CRLF, above this server's Received field in every copy. It does not copy the message. */
void ph_delivery_add_trace_field(struct ph_delivery *delivery, struct ph_bytes field);
/* The fields added that way. */
struct ph_bytes ph_delivery_trace_fields(const struct ph_delivery *delivery);

/* ---- Envelope: addresses are without <> ---- */

/* PH_EINVALID: SENDER is too long or has a control character. */
int ph_delivery_change_sender(struct ph_delivery *delivery, struct ph_bytes sender,
                              struct ph_error *err) PH_MUST_USE;
/* Like ph_delivery_add_recipient, but an outside address is allowed if sending is on. May block on the store. */
int ph_delivery_add_filter_recipient(struct ph_delivery *delivery, struct ph_bytes address,
                                     struct ph_error *err) PH_MUST_USE;
/* Removes the recipients named ADDRESS, in any case, and returns how many there were. They keep their indexes, and their
 * result is PH_OK. */
unsigned ph_delivery_remove_recipient(struct ph_delivery *delivery, struct ph_bytes address);
/* Removes all recipients in the same way, without recording it. */
void ph_delivery_remove_all(struct ph_delivery *delivery);
/* Undoes the last successful ph_delivery_add_recipient. */
void ph_delivery_drop_last_recipient(struct ph_delivery *delivery);
/* Reports whether a recipient is left. If not, the delivery must not be submitted. */
bool ph_delivery_has_recipients(const struct ph_delivery *delivery);

/* Records that SPF has passed for the envelope sender, so that a notice to it is no backscatter. */
void ph_delivery_set_sender_verified(struct ph_delivery *delivery);
/* Records that DKIM or DMARC has passed for the domain in From. */
void ph_delivery_set_author_verified(struct ph_delivery *delivery);
/* Reports whether a recipient, from number FIRST on, has an allow entry for the client or for a verified sender. */
bool ph_delivery_is_allowed(struct ph_delivery *delivery, unsigned first);

/* ---- Spam ---- */

struct ph_spam_verdict {
    bool is_tested; /* a filter has examined the message */
    bool is_spam;   /* file it into Junk */
    bool has_score;
    double score;
    double threshold; /* the score from which the filter calls a message spam; 0: unknown */
};

/* Merges VERDICT into the delivery's: is_tested and is_spam stay set, and the last score counts. */
void ph_delivery_set_spam(struct ph_delivery *delivery, const struct ph_spam_verdict *verdict);
/* Holds the message in the queue for all recipients, until an administrator releases it. */
void ph_delivery_quarantine(struct ph_delivery *delivery, const char *reason);
/* From ph_delivery_submit on, it includes what the configured spam header says. */
const struct ph_spam_verdict *ph_delivery_spam(const struct ph_delivery *delivery);

#endif
