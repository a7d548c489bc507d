/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a PROXY header from a non-blocking socket, and not one byte more: what follows may be a TLS record. */
#ifndef PH_NET_PROXY_SOCKET_H
#define PH_NET_PROXY_SOCKET_H

#include "net/proxy.h"

enum { PH_PROXY_BUFFER_BYTES = 2 * PH_PROXY_HEADER_MAX };

enum ph_proxy_outcome { PH_PROXY_INCOMPLETE, PH_PROXY_COMPLETE, PH_PROXY_INVALID, PH_PROXY_ENDED };

/* BUFFER has PH_PROXY_BUFFER_BYTES, and keeps the first *LEN bytes of an incomplete header between calls. */
enum ph_proxy_outcome ph_proxy_receive(int fd, uint8_t *buffer, size_t *len,
                                       struct ph_proxy_header *out_header);

#endif
