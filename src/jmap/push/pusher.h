/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pushes states to the devices that users subscribed (RFC 8620 section 7.2), as soon as something happens on this server: on a store that
 * several have, each pushes its own changes. One of them also follows the others' changes, for servers that do not push.
 *
 * A thread looks who has news; few others send, for whoever answers slowly is left alone for longer and longer. A subscription ends when it
 * expires, when its URL is gone, and with the credentials that made it.
 * Threads: any.
 */
#ifndef PH_JMAP_PUSHER_H
#define PH_JMAP_PUSHER_H

#include "jmap/jmap-private.h"
#include "jmap/push/web_push.h"

struct ph_jmap_pusher;

/* JMAP and RULES are borrowed. */
int ph_jmap_pusher_new(const struct ph_jmap *jmap, const struct ph_web_push_rules *rules,
                       struct ph_jmap_pusher **out_pusher, struct ph_error *err) PH_MUST_USE;
/* Ends what is on its way within PH_WEB_PUSH_SECONDS. */
void ph_jmap_pusher_free(struct ph_jmap_pusher **pusher);

/* USER's subscriptions have changed. NEW_ID: one that is to be sent its verification code, or NULL. Never blocks. */
void ph_jmap_pusher_tell(struct ph_jmap_pusher *pusher, struct ph_id user, const char *new_id);

#endif
