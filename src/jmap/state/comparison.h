/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes by comparing what there is with what there was: for stores without a log of what goes. The server that told a state remembers it
 * (jmap/state/snapshots.h); any other reads it in the state itself (jmap/state/sketch.h), if not too much has changed.
 */
#ifndef PH_JMAP_COMPARISON_H
#define PH_JMAP_COMPARISON_H

#include "jmap/email/mail.h"

/* Whether this store has such a log. */
bool ph_jmap_has_log(const struct ph_jmap *jmap);

/* The state of MAIL, on such a store; as long as it. */
const char *ph_jmap_contents_state(struct ph_jmap_mail *mail);
/* Remembers what MAIL has: the client was told its state. */
void ph_jmap_remember(struct ph_jmap_call *call, struct ph_jmap_mail *mail);

enum ph_jmap_difference {
    PH_JMAP_IS_NEW,
    PH_JMAP_IS_OTHER,
    PH_JMAP_IS_GONE,
    PH_JMAP_IS_LATER, /* new, and beyond MAX */
};

/* Calls EACH, by id, for up to MAX messages that differ, and for those that are later. *OUT_STATE: that of MAIL, or one between where there are more; refusals of the call. */
int ph_jmap_compare(struct ph_jmap_call *call, struct ph_jmap_mail *mail, const char *since, size_t max,
                    void (*each)(void *ctx, const struct ph_uuid *id, enum ph_jmap_difference difference),
                    void *ctx, const char **out_state) PH_MUST_USE;

#endif
