/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The TCP ports to which the sandbox lets this process connect. The kernel enforces the limit; this record exists so that an error can name
 * its cause and its remedy.
 *
 * Threads: ph_ports_note before the second thread starts; ph_port_check from any.
 */
#ifndef PH_NET_PORTS_H
#define PH_NET_PORTS_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

void ph_ports_note(const uint16_t *ports, size_t count);
/* PH_EDENIED if the sandbox blocks PORT. */
int ph_port_check(uint16_t port, struct ph_error *err) PH_MUST_USE;

#endif
