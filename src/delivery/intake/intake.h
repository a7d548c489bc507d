/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first stage: who may send what to whom, and the clean-up of the header. For the files of this layer.
 * Errors without ERR are in the delivery's error.
 */
#ifndef PH_DELIVERY_INTAKE_INTAKE_H
#define PH_DELIVERY_INTAKE_INTAKE_H

#include "delivery/delivery-private.h"

/* ---- intake.c ---- */

/* Stores rely on new messages having young ids. */
enum { PH_ID_AGE_MAX_US = 10 * 1000 * 1000 };

bool ph_delivery_is_older(const struct ph_delivery *delivery, uint64_t age_us);
/* Collects the users of the window of targets that begins at INDEX. Returns 0 if no window begins there. */
unsigned ph_delivery_prefetch_window(const struct ph_delivery *delivery, unsigned index,
                                     struct ph_id out_users[PH_ACCOUNTS_PREFETCH_MAX]);
/* After a slow transfer, checks that the users still exist, and renews the id. */
int ph_intake_refresh(struct ph_delivery *delivery) PH_MUST_USE;
/* Checks the author (PH_EDENIED), removes Bcc and the server's own fields, and sets the delivery's header, Message-ID and spam verdict. */
int ph_intake_accept_header(struct ph_delivery *delivery) PH_MUST_USE;
bool ph_header_is_bcc(const struct ph_header_field *field);
/* Keeps the Message-ID and the From address of HEADER for the log and the history. */
void ph_intake_identify(struct ph_delivery *delivery, struct ph_bytes header);
/* Does only that, for a message that does not get as far as ph_intake_accept_header. */
void ph_intake_read_message_id(struct ph_delivery *delivery);
/* PH_ECONFLICT: the message has too many Received fields, or has been with every recipient. */
int ph_intake_check_loops(struct ph_delivery *delivery) PH_MUST_USE;

/* ---- bounce.c ---- */

/* Rejects another server's bounce, with PH_EDENIED, if the mail that it returns was sent while the address had another holder. */
int ph_intake_check_bounce(struct ph_delivery *delivery) PH_MUST_USE;

/* ---- access.c ---- */

/* PH_EDENIED: the envelope sender or the client is blocked for that recipient. */
int ph_access_check_envelope(struct ph_delivery *delivery, const struct ph_resolved *resolved,
                             struct ph_error *err) PH_MUST_USE;
/* Rejects the complete message for the recipients and users who block it. */
int ph_access_apply(struct ph_delivery *delivery) PH_MUST_USE;
/* Reports whether USER blocks the message of the delivery CTX. It is false before ph_access_apply. */
bool ph_access_is_blocked(void *ctx, struct ph_id user);
/* After that: reports whether it is spam for USER, or if that is empty, for the domain of ADDRESS. */
bool ph_access_is_spam(struct ph_delivery *delivery, struct ph_id user, struct ph_bytes address);
/* Reports whether USER's copy is filed or tagged as spam. Unlike ph_access_is_spam, this heeds the entries that users make themselves. */
bool ph_access_is_junk(struct ph_delivery *delivery, struct ph_id user);
/* Checks that the origin of the delivery CTX may post to the canonical ADDRESS: PH_OK, PH_EDENIED, or an error of the store. */
int ph_access_check_poster(void *ctx, struct ph_bytes address, struct ph_error *err) PH_MUST_USE;

#endif
