/* SPDX-License-Identifier: Apache-2.0 */
/* The TCP ports to which a configuration needs to connect. */
#ifndef PH_APP_SERVER_SANDBOX_PORTS_H
#define PH_APP_SERVER_SANDBOX_PORTS_H

#include "app/config/config.h"
#include "base/array.h"

struct ph_sandbox_ports {
    bool is_any;
    PH_ARRAY(uint16_t) list; /* may repeat a port */
};

/* The caller frees the list. */
struct ph_sandbox_ports ph_sandbox_ports_of(const struct ph_config_root *root);

#endif
