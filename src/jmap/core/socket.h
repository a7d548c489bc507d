/* SPDX-License-Identifier: Apache-2.0 */
/*
 * JMAP over a WebSocket (RFC 8887): requests and their answers, one behind the other, and pushed states between them.
 *
 * Every request is let in by the credentials that the socket was opened with, as if it came by itself.
 */
#ifndef PH_JMAP_SOCKET_H
#define PH_JMAP_SOCKET_H

#include "jmap/jmap-private.h"

/* The user has entered, and leaves with the socket, or at once where none comes of it. */
void ph_jmap_open_socket(struct ph_jmap_request *request, const struct ph_http_request *http,
                         struct ph_http_response *response);

#endif
