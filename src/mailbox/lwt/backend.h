/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mailbox backend for Cassandra in profile lwt. UIDs and MODSEQs come from compare-and-set counters, and copies and flag
 * changes are conditional statements.
 */
#ifndef PH_MAILBOX_LWT_BACKEND_H
#define PH_MAILBOX_LWT_BACKEND_H

#include "mailbox/backend.h"

extern const struct ph_mailbox_backend ph_lwt_backend;

#endif
