/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The setting `threshold` lowers the product's thresholds, so that a few messages take the paths of large mailboxes.
 * meson.build puts this header before the sources that use the constants below, which no constructor takes.
 */
#ifndef SIM_WORLD_LIMITS_H
#define SIM_WORLD_LIMITS_H

#include "mailbox/cluster/snapshot.h"
#include "mailbox/deleter/deleter-private.h"
#include "mailbox/email/email_index.h"
#include "mailbox/view/views-private.h"
#include "store/account/mapping.h"
#include "store/cluster/list_floor.h"
#include "store/cluster/pop3_floor.h"

/* Returns the site's threshold, or USUAL if it has none or a higher one. */
unsigned sim_threshold(unsigned usual);

#define PH_DELETER_MESSAGES_MIN sim_threshold(PH_DELETER_MESSAGES_MIN)
#define PH_SNAPSHOT_MESSAGES_MIN sim_threshold(PH_SNAPSHOT_MESSAGES_MIN)
#define PH_VIEW_SMALL_MESSAGES sim_threshold(PH_VIEW_SMALL_MESSAGES)
#define PH_POP3_KEPT_MAX sim_threshold(PH_POP3_KEPT_MAX)
#define PH_LIST_KEPT_MAX sim_threshold(PH_LIST_KEPT_MAX)
#define PH_INDEX_PURGE_MIN sim_threshold(PH_INDEX_PURGE_MIN)
#define PH_STORE_PAGE_ROWS sim_threshold(PH_STORE_PAGE_ROWS)
#define PH_VIEWS_IDLE_BYTES_MAX (sim_threshold(2) == 1 ? 1U : PH_VIEWS_IDLE_BYTES_MAX)

#endif
