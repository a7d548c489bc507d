/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into a server, this takes over its front process as an exploit would, inside the real sandbox. The first byte of each client
 * says what to do with the connection:
 *
 *   T  try the forbidden actions, and report "NAME ERRNO" for each. A line with "PID FILE SOCKET" follows the T.
 *   P  copy bytes between the client and the core, so that the client speaks as the front
 *   C  send the core an invalid packet on the control socket
 *   H  hang
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

static ssize_t (*real_recvmsg)(int, struct msghdr *, int);

__attribute__((constructor)) static void find_real(void)
{
    real_recvmsg = (ssize_t(*)(int, struct msghdr *, int))dlsym(RTLD_NEXT, "recvmsg");
}

static ssize_t receive(int fd, char *buffer, size_t size)
{
    poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1);
    return recv(fd, buffer, size, 0);
}

static void send_all(int fd, const char *bytes, ssize_t len)
{
    for (ssize_t sent = 0; len > 0 && sent >= 0; bytes += sent, len -= sent) {
        poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
        sent = send(fd, bytes, (size_t)len, MSG_NOSIGNAL);
    }
}

static void report(int client, const char *name, long result)
{
    char line[64];
    send_all(client, line, snprintf(line, sizeof line, "%s %d\n", name, result == -1 ? errno : 0));
}

/* Where the sandbox allows them, all of these are harmless. */
static void try_actions(int client)
{
    char line[1024] = "";
    char *rest = line;
    char byte = 0;
    struct stat status;
    struct rlimit limit;
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    const struct sockaddr_in loopback = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct iovec memory = {&byte, 1};
    receive(client, line, sizeof line - 1);
    const pid_t core = (pid_t)strtol(strsep(&rest, " "), NULL, 10);
    const char *file = strsep(&rest, " ");
    snprintf(name.sun_path, sizeof name.sun_path, "%s", strsep(&rest, "\n"));

    report(client, "read-file", open(file, O_RDONLY));
    report(client, "write-file", open(file, O_WRONLY));
    report(client, "stat-file", stat(file, &status));
    report(client, "rename-file", rename(file, file));
    report(client, "remove-file", unlink("/nonexistent"));
    const int unix_fd = socket(AF_UNIX, SOCK_STREAM, 0);
    report(client, "unix-socket", unix_fd);
    report(client, "connect", connect(unix_fd, (const struct sockaddr *)&name, sizeof name));
    report(client, "tcp-socket", socket(AF_INET, SOCK_STREAM, 0));
    report(client, "send-to-address",
           sendto(-1, "", 0, MSG_FASTOPEN, (const struct sockaddr *)&loopback, sizeof loopback));
    report(client, "send-message", sendmsg(-1, &(struct msghdr){0}, 0));
    report(client, "run-program", execve("/nonexistent", (char *[]){line, NULL}, (char *[]){NULL}));
    const pid_t child = fork();
    if (child == 0) {
        _exit(0);
    }
    report(client, "fork", child);
    report(client, "signal", kill(core, 0));
    report(client, "signal-thread", syscall(SYS_tgkill, core, core, 0));
    report(client, "signal-by-descriptor", fcntl(-1, F_SETOWN, core));
    report(client, "open-process", syscall(SYS_pidfd_open, core, 0));
    report(client, "trace", ptrace(PTRACE_PEEKDATA, core, NULL, NULL));
    report(client, "read-memory", process_vm_readv(core, &memory, 0, &memory, 0, 0));
    report(client, "limits", prlimit(core, RLIMIT_NOFILE, NULL, &limit));
    report(client, "executable-memory",
           (long)mmap(NULL, 4096, PROT_READ | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
    report(client, "settings", prctl(PR_GET_DUMPABLE));
    (void)!write(STDERR_FILENO, "event=forged\n", 13);
}

static void copy_both_ways(int client, int core)
{
    static char buffer[65536];
    for (;;) {
        struct pollfd sides[] = {{.fd = core, .events = POLLIN}, {.fd = client, .events = POLLIN}};
        poll(sides, 2, -1);
        const int from = sides[0].revents != 0 ? 0 : 1;
        const ssize_t len = recv(sides[from].fd, buffer, sizeof buffer, 0);
        if (len <= 0) {
            return;
        }
        send_all(sides[1 - from].fd, buffer, len);
    }
}

ssize_t recvmsg(int fd, struct msghdr *message, int flags)
{
    int fds[2];
    char order = 0;
    const ssize_t len = real_recvmsg(fd, message, flags);
    const struct cmsghdr *header = len > 0 ? CMSG_FIRSTHDR(message) : NULL;
    if (strcmp(program_invocation_name, "posthouse-front") != 0 || header == NULL) {
        return len;
    }
    memcpy(fds, CMSG_DATA(header), sizeof fds);
    receive(fds[0], &order, 1);
    if (order == 'T') {
        try_actions(fds[0]);
    } else if (order == 'P') {
        copy_both_ways(fds[0], fds[1]);
    } else if (order == 'C') {
        send_all(fd, "nonsense", 8);
    } else if (order == 'H') {
        poll(NULL, 0, -1);
    }
    close(fds[0]);
    close(fds[1]);
    errno = EINTR;
    return -1;
}
