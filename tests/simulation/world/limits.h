/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The setting `threshold` lowers the product's thresholds, so that a few messages take the paths of large mailboxes.
 * meson.build puts this header before the sources that use the two constants below, which no constructor takes.
 */
#ifndef SIM_WORLD_LIMITS_H
#define SIM_WORLD_LIMITS_H

#include "mailbox/cluster/snapshot.h"
#include "mailbox/deleter/deleter-private.h"

/* Returns the site's threshold, or USUAL if it has none or a higher one. */
unsigned sim_threshold(unsigned usual);

#define PH_DELETER_MESSAGES_MIN sim_threshold(PH_DELETER_MESSAGES_MIN)
#define PH_SNAPSHOT_MESSAGES_MIN sim_threshold(PH_SNAPSHOT_MESSAGES_MIN)

#endif
