/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What one request may take of memory, of the stack and of time. A few octets can ask for any amount: arguments that refer to answers that refer to
 * answers, one header under a thousand names, a text to be looked for in all mail.
 */
#ifndef PH_JMAP_BUDGET_H
#define PH_JMAP_BUDGET_H

#include "jmap/jmap-private.h"

enum {
    PH_JMAP_DEPTH_MAX = 100,
    PH_JMAP_VALUES_MAX = 250 * 1000,
    PH_JMAP_ANSWER_BYTES_MAX = 64 * 1024 * 1024,
    PH_JMAP_SECONDS_MAX = 120,
};

/* Whether TEXT, be it JSON or not, has so few values, and so few in each other, that it may be parsed: an empty one is three octets there and
 * some hundred in memory. */
bool ph_jmap_is_parsable(struct ph_bytes text);

/* Takes from the request what VALUE takes of memory, about; what is shared counts as often as it is written. PH_EINVALID, with a refusal: there is
 * not so much left. */
int ph_jmap_spend(struct ph_jmap_call *call, const json_t *value) PH_MUST_USE;
/* VALUE has become part of the call's answer, which is spent when it is whole: whether there will be enough. */
int ph_jmap_expect(struct ph_jmap_call *call, const json_t *value) PH_MUST_USE;

/* Its time is over: whoever goes through many things asks before each. */
bool ph_jmap_is_late(const struct ph_jmap_request *request);
/* The same for work that changes nothing, which also stops when the client has disconnected. */
bool ph_jmap_must_stop_reading(struct ph_jmap_request *request);

#endif
