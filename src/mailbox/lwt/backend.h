/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The `lwt` mailbox backend.
 */
#ifndef PH_MAILBOX_LWT_BACKEND_H
#define PH_MAILBOX_LWT_BACKEND_H

#include "mailbox/cluster/backend.h"

extern const struct ph_mailbox_backend ph_lwt_backend;

#endif
