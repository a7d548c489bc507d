/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A push subscription as it is kept (mailbox/user/devices.h): a JSON object.
 *
 *     by         the credentials that made it, as a mark of theirs
 *     device     deviceClientId
 *     url, p256dh, auth
 *     code       what the device has to repeat; isVerified: it did
 *     expires    milliseconds of Unix time
 *     types      as the client gave them, or null
 */
#ifndef PH_JMAP_SUBSCRIPTION_H
#define PH_JMAP_SUBSCRIPTION_H

#include "jmap/jmap-private.h"
#include "jmap/push/web_push.h"

/* False: there are none. */
bool ph_jmap_subscription_keys(const json_t *subscription, struct ph_web_push_keys *out_keys);
/* By |, of jmap/push/watch.h. */
unsigned ph_jmap_subscription_types(const json_t *subscription);

#endif
