/* SPDX-License-Identifier: Apache-2.0 */
#include "net/proxy_socket.h"

#include <errno.h>
#include <sys/socket.h>

enum ph_proxy_outcome ph_proxy_receive(int fd, uint8_t *buffer, size_t *len,
                                       struct ph_proxy_header *out_header)
{
    const size_t had = *len;
    const ssize_t got = recv(fd, buffer + had, PH_PROXY_HEADER_MAX, MSG_PEEK | MSG_DONTWAIT);
    if (got <= 0) {
        return got < 0 && (errno == EAGAIN || errno == EINTR) ? PH_PROXY_INCOMPLETE : PH_PROXY_ENDED;
    }
    const int header_len = ph_proxy_parse(ph_bytes_of(buffer, had + (size_t)got), out_header);
    if (header_len < 0) {
        return PH_PROXY_INVALID;
    }
    const size_t take = header_len == 0 ? (size_t)got : (size_t)header_len - had;
    if (recv(fd, buffer + had, take, MSG_DONTWAIT) != (ssize_t)take) {
        return PH_PROXY_ENDED;
    }
    *len = header_len == 0 ? had + take : 0;
    return header_len == 0 ? PH_PROXY_INCOMPLETE : PH_PROXY_COMPLETE;
}
