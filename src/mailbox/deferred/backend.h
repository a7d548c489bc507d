/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The `deferred` mailbox backend.
 */
#ifndef PH_MAILBOX_DEFERRED_BACKEND_H
#define PH_MAILBOX_DEFERRED_BACKEND_H

#include "mailbox/cluster/backend.h"

extern const struct ph_mailbox_backend ph_deferred_backend;

#endif
