/* SPDX-License-Identifier: Apache-2.0 */
/* Packets with descriptors, on a unix socket. Threads: any. */
#ifndef PH_NET_FRONT_DESCRIPTORS_H
#define PH_NET_FRONT_DESCRIPTORS_H

#include <sys/types.h>

#include "base/bytes.h"

enum { PH_DESCRIPTORS_MAX = 2 };

/* Sends PACKET with copies of COUNT descriptors. Never blocks. False: see errno. */
bool ph_descriptors_send(int socket_fd, struct ph_bytes packet, const int *fds, size_t count);
/* Returns as recv(2), but retries after a signal. Descriptors that did not arrive are -1 in OUT_FDS. */
ssize_t ph_descriptors_receive(int socket_fd, void *buffer, size_t size, int out_fds[PH_DESCRIPTORS_MAX]);

#endif
