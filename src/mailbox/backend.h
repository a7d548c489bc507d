/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The mailbox backend: everything that differs between storage engines and profiles.
 */
#ifndef PH_MAILBOX_BACKEND_H
#define PH_MAILBOX_BACKEND_H

#include <stddef.h>

#include "mailbox/caps.h"

struct ph_mailbox_backend {
    struct ph_mailbox_caps caps;
    size_t view_state_bytes;
};

#endif
