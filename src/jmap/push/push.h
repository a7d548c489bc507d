/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pushed states (RFC 8620 section 7.3): a response that does not end, with an event whenever the user's mail changes, so that a program need not ask.
 *
 * A stream is an HTTP channel, which uses no thread while idle; jmap/push/watch.h wakes it.
 */
#ifndef PH_JMAP_PUSH_H
#define PH_JMAP_PUSH_H

#include "jmap/jmap-private.h"

enum { PH_JMAP_STREAMS_MAX = 8 /* of one user */ };

/* Those of "Email,Mailbox" that are watched, by | (jmap/push/watch.h). Pure. */
unsigned ph_jmap_push_types(struct ph_bytes list);

/* Makes RESPONSE such a stream. LEAVE is called once it has ended; not where this fails. */
int ph_jmap_push(struct ph_jmap_request *request, const struct ph_http_request *http,
                 void (*leave)(const struct ph_jmap *jmap, struct ph_id user),
                 struct ph_http_response *response, struct ph_error *err) PH_MUST_USE;

#endif
