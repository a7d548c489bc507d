/* SPDX-License-Identifier: Apache-2.0 */
#include "net/front/descriptors.h"

#include <errno.h>
#include <sys/socket.h>

union control {
    struct cmsghdr header;
    uint8_t space[CMSG_SPACE(PH_DESCRIPTORS_MAX * sizeof(int))];
};

bool ph_descriptors_send(int socket_fd, struct ph_bytes packet, const int *fds, size_t count)
{
    union control control = {.space = {0}};
    struct iovec data = {(void *)packet.ptr, packet.len};
    struct msghdr message = {.msg_iov = &data, .msg_iovlen = 1};
    if (count > 0) {
        message.msg_control = &control;
        message.msg_controllen = CMSG_SPACE(count * sizeof(int));
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        control.header.cmsg_len = CMSG_LEN(count * sizeof(int));
        memcpy(control.space + CMSG_LEN(0), fds, count * sizeof(int));
    }
    return sendmsg(socket_fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT) == (ssize_t)packet.len;
}

ssize_t ph_descriptors_receive(int socket_fd, void *buffer, size_t size, int out_fds[PH_DESCRIPTORS_MAX])
{
    union control control = {.space = {0}};
    struct iovec data = {buffer, size};
    struct msghdr message = {
        .msg_iov = &data, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
    ssize_t len = 0;
    do {
        len = recvmsg(socket_fd, &message, MSG_CMSG_CLOEXEC);
    } while (len < 0 && errno == EINTR);
    for (size_t i = 0; i < PH_DESCRIPTORS_MAX; i++) {
        out_fds[i] = -1;
        if (len >= 0 && control.header.cmsg_type == SCM_RIGHTS &&
            control.header.cmsg_len >= CMSG_LEN((i + 1) * sizeof(int))) {
            memcpy(&out_fds[i], control.space + CMSG_LEN(i * sizeof(int)), sizeof(int));
        }
    }
    return len;
}
