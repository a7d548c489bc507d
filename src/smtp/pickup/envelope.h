/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The envelope at the start of a spool file. Lines end with LF, and an empty line separates it from the message:
 *
 *     posthouse-1 NAME        the name of the file
 *     caller UID MICROSECONDS only in a file that the server has written again: who submitted the message, and when
 *     from ADDRESS
 *     name FULL NAME
 *     mail PARAMETERS
 *     rcpt PARAMETERS
 *     to ADDRESS              one line for each recipient; "account" instead of "to" if the local part is a system account
 *
 * Any local user can write such a file, so nothing in it is trusted. Pure functions.
 */
#ifndef PH_SMTP_PICKUP_ENVELOPE_H
#define PH_SMTP_PICKUP_ENVELOPE_H

#include "smtp/local_submission.h"

enum { PH_PICKUP_ENVELOPE_BYTES_MAX = 1 << 20 };

void ph_pickup_envelope_put(struct ph_buf *out, const char *name, const struct ph_local_envelope *envelope);
/* Takes the envelope of the file NAME off the front of *REST. The caller frees the list of recipients, also after a failure.
 * PH_EINVALID: it is malformed, too large, or that of another file. */
int ph_pickup_envelope_parse(struct ph_bytes *rest, const char *name, struct ph_arena *arena,
                             struct ph_local_envelope *out_envelope, struct ph_error *err) PH_MUST_USE;

#endif
