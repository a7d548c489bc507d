/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The copy of the message history (mailbox/history.h). Its files only grow, so a mirror fetches what follows its own end.
 * It removes files by its own history.days, never because the primary lacks them.
 */
#ifndef PH_APP_MIRROR_HISTORY_H
#define PH_APP_MIRROR_HISTORY_H

#include "admin/core/operations.h"
#include "app/mirror/link.h"

/* On the primary: answer PH_MIRROR_HISTORY_LIST and PH_MIRROR_HISTORY. */
int ph_mirror_history_list(const struct ph_admin *admin, struct ph_buf *out,
                           struct ph_error *err) PH_MUST_USE;
int ph_mirror_history_read(const struct ph_admin *admin, struct ph_bytes name, int64_t offset,
                           struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

/* On the mirror: brings its files up to the sizes in LIST. */
int ph_mirror_history_copy(const struct ph_admin *admin, struct ph_mirror_link *link, struct ph_bytes list,
                           struct ph_error *err) PH_MUST_USE;

#endif
