/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How many requests of one user are being answered, so that one has not all the memory there is (RFC 8620 section 2, maxConcurrentRequests).
 * Threads: any.
 */
#ifndef PH_JMAP_VISITORS_H
#define PH_JMAP_VISITORS_H

#include "base/bytes.h"
#include "base/id.h"

struct ph_jmap_visitors;
struct ph_jmap_visitors *ph_jmap_visitors_new(void);
void ph_jmap_visitors_free(struct ph_jmap_visitors **visitors);

/* One more of this KIND of request; false: USER has MAX already. */
bool ph_jmap_visitors_enter(struct ph_jmap_visitors *visitors, struct ph_id user, unsigned kind,
                            unsigned max);
/* Behind an enter that was true. */
void ph_jmap_visitors_leave(struct ph_jmap_visitors *visitors, struct ph_id user, unsigned kind);

#endif
