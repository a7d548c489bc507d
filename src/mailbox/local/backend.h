/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The `local` mailbox backend.
 */
#ifndef PH_MAILBOX_LOCAL_BACKEND_H
#define PH_MAILBOX_LOCAL_BACKEND_H

#include "mailbox/backend.h"

extern const struct ph_mailbox_backend ph_local_backend;

#endif
