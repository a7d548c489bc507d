/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The starter gets one-byte requests: with a descriptor it starts a front, and without one it ends it. Everything else about a front is fixed
 * before the fork, so a compromised core cannot ask for a process with more rights.
 */
#include "app/server/front.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/array.h"
#include "base/problems.h"
#include "net/front/descriptors.h"

enum { REQUEST_FD = 4, PROGRAM_FD = 5, STARTER_WAIT_MS = 20000, THREADS_MAX = 64 };

struct launch {
    struct ph_privileges user;
    char threads[16];
    char seccomp[16];
    PH_ARRAY(char *) environment;
};

/* ---- In the starter ---- */

static void close_from(int first)
{
    struct rlimit limit = {0};
    if (close_range((unsigned)first, ~0U, 0) != 0 && getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        for (rlim_t fd = (rlim_t)first; fd < limit.rlim_cur; fd++) {
            close((int)fd);
        }
    }
}

/* Keeps only standard error and these two. The number of the control socket holds /dev/null, so that nothing else gets it. */
static bool arrange_descriptors(int request_fd, int program_fd)
{
    request_fd = fcntl(request_fd, F_DUPFD, PROGRAM_FD + 1);
    program_fd = fcntl(program_fd, F_DUPFD, PROGRAM_FD + 1);
    const int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    const int spare_fd = fcntl(null_fd, F_DUPFD, PROGRAM_FD + 1);
    close(null_fd);
    const bool is_arranged = dup2(spare_fd, STDIN_FILENO) >= 0 && dup2(spare_fd, STDOUT_FILENO) >= 0 &&
                             dup2(spare_fd, PH_FRONT_CONTROL_FD) >= 0 &&
                             dup3(request_fd, REQUEST_FD, O_CLOEXEC) >= 0 &&
                             dup3(program_fd, PROGRAM_FD, O_CLOEXEC) >= 0;
    close_from(PROGRAM_FD + 1);
    return is_arranged;
}

static pid_t spawn(struct launch *launch, int control_fd)
{
    char program[] = PH_FRONT_PROGRAM;
    const pid_t pid = fork();
    if (pid == 0) {
        if (dup2(control_fd, PH_FRONT_CONTROL_FD) >= 0) {
            fexecve(PROGRAM_FD, (char *[]){program, launch->threads, launch->seccomp, NULL},
                    launch->environment.items);
        }
        perror("posthouse: cannot run the front process");
        _exit(EX_OSERR);
    }
    return pid < 0 ? -errno : pid;
}

/* Returns the wait status. That of a process that is already exiting is not changed by the signal. */
static int end_child(pid_t pid)
{
    int status = 0;
    if (pid > 0) {
        kill(pid, SIGKILL);
        waitpid(pid, &status, 0);
    }
    return status;
}

static void __attribute__((noreturn)) run_starter(struct launch *launch, int request_fd, int program_fd)
{
    struct ph_error err = {0};
    (void)prctl(PR_SET_NAME, "posthouse-start");
    (void)sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_DFL}, NULL);
    if (!arrange_descriptors(request_fd, program_fd) || chdir("/") != 0) {
        perror("posthouse: cannot prepare the front process");
        _exit(EX_OSERR);
    }
    if (ph_privileges_renounce(&launch->user, &err) != PH_OK) {
        fprintf(stderr, "posthouse: cannot prepare the front process: %s\n", err.text);
        _exit(EX_NOPERM);
    }
    pid_t child = 0;
    int fds[PH_DESCRIPTORS_MAX];
    for (uint8_t request; ph_descriptors_receive(REQUEST_FD, &request, 1, fds) > 0;) {
        int reply = end_child(child);
        child = 0;
        if (fds[0] >= 0) {
            reply = child = spawn(launch, fds[0]);
        }
        close_from(PROGRAM_FD + 1);
        (void)send(REQUEST_FD, &reply, sizeof reply, MSG_NOSIGNAL);
    }
    (void)end_child(child);
    _exit(EX_OK);
}

/* ---- In the server ---- */

static bool await_starter(const struct ph_server_front *front)
{
    return poll(&(struct pollfd){.fd = front->starter_fd, .events = POLLIN}, 1, STARTER_WAIT_MS) == 1;
}

/* A reply that comes too late would be taken for the next one, so the starter is then given up. */
static bool ask_starter(const struct ph_server_front *front, const int *control_fd, int *out_reply)
{
    const bool has_reply =
        ph_descriptors_send(front->starter_fd, PH_BYTES("."), control_fd, control_fd != NULL) &&
        await_starter(front) && recv(front->starter_fd, out_reply, sizeof *out_reply, 0) == sizeof *out_reply;
    if (!has_reply) {
        shutdown(front->starter_fd, SHUT_WR);
    }
    return has_reply;
}

static int start_front(void *ctx, int control_fd, struct ph_error *err)
{
    const struct ph_server_front *front = ctx;
    int pid = 0;
    if (!ask_starter(front, &control_fd, &pid)) {
        return ph_fail(err, PH_EUNAVAILABLE, "cannot start the front process: posthouse-start has ended");
    }
    if (pid < 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, -pid, "cannot start the front process");
    }
    struct ph_log_line line;
    ph_log_begin(&line, front->log, PH_LOG_INFO, "front-started");
    ph_log_u64(&line, "pid", (uint64_t)pid);
    ph_log_end(&line);
    return PH_OK;
}

static void stop_front(void *ctx, struct ph_error *out_how)
{
    int status = 0;
    if (!ask_starter(ctx, NULL, &status)) {
        (void)ph_fail(out_how, PH_EUNAVAILABLE, "has ended");
    } else if (WIFSIGNALED(status)) {
        (void)ph_fail(out_how, PH_EUNAVAILABLE, "was ended by signal %d", WTERMSIG(status));
    } else {
        (void)ph_fail(out_how, PH_EUNAVAILABLE, "exited with status %d", WEXITSTATUS(status));
    }
}

static void check_starter(void *ctx)
{
    const struct ph_server_front *front = ctx;
    if (poll(&(struct pollfd){.fd = front->starter_fd}, 1, 0) == 1) {
        ph_problem_raise(
            front->log,
            &(struct ph_problem){PH_PROBLEM_FRONT_STARTER,
                                 "posthouse-start has ended, so a failed front process cannot be replaced"});
    }
}

/* Only root can choose a user. */
static int choose_user(const char *name, const struct ph_privileges *server, struct ph_privileges *out_user,
                       struct ph_error *err)
{
    char space[4096];
    struct passwd entry;
    struct passwd *found = NULL;
    *out_user = *server;
    if (geteuid() != 0) {
        return PH_OK;
    }
    if (getpwnam_r(name[0] != '\0' ? name : PH_FRONT_PROGRAM, &entry, space, sizeof space, &found) == 0 &&
        found != NULL) {
        *out_user = (struct ph_privileges){.has_user = true, .uid = entry.pw_uid, .gid = entry.pw_gid};
    }
    if (found != NULL && entry.pw_uid == 0) {
        return ph_fail(err, PH_EINVALID, "sandbox.front_user: the front process must not be root");
    }
    return found != NULL || name[0] == '\0'
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "sandbox.front_user: no such system user \"%.100s\"", name);
}

/* The others may hold secrets. */
static bool is_for_libraries(const char *variable)
{
    static const char *const prefixes[] = {
        "LD_", "OPENSSL_", "MALLOC_", "GLIBC_TUNABLES=", "ASAN_OPTIONS=", "UBSAN_OPTIONS=", "TSAN_OPTIONS="};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (strncmp(variable, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
    return false;
}

static void describe_launch(const struct ph_config_root *root, struct launch *launch)
{
    const long processors = sysconf(_SC_NPROCESSORS_ONLN);
    long threads =
        root->workers.threads > 0 && root->workers.threads < processors ? root->workers.threads : processors;
    threads = threads > THREADS_MAX ? THREADS_MAX : threads;
    (void)snprintf(launch->threads, sizeof launch->threads, "%d", threads < 1 ? 1 : (int)threads);
    (void)snprintf(launch->seccomp, sizeof launch->seccomp, "%u", (unsigned)root->sandbox.seccomp);
    for (char **variable = environ; *variable != NULL; variable++) {
        if (is_for_libraries(*variable)) {
            ph_array_push(&launch->environment, *variable);
        }
    }
    ph_array_push(&launch->environment, NULL);
}

/* The descriptor keeps this binary, also when a package upgrade replaces the file. */
static int fork_starter(struct ph_server_front *front, struct launch *launch, struct ph_error *err)
{
    int pair[2];
    const int program_fd = open("/proc/self/exe", O_PATH | O_CLOEXEC);
    if (program_fd < 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errno, "the front process needs /proc/self/exe");
    }
    pid_t pid = -1;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) == 0) {
        pid = fork();
        if (pid == 0) {
            run_starter(launch, pair[1], program_fd);
        }
        close(pair[1]);
        if (pid < 0) {
            close(pair[0]);
        }
    }
    const int errnum = errno;
    close(program_fd);
    if (pid < 0) {
        return ph_fail_errno(err, PH_EUNAVAILABLE, errnum, "cannot start the front process");
    }
    front->starter = pid;
    front->starter_fd = pair[0];
    return PH_OK;
}

bool ph_server_has_front(const struct ph_config_root *root)
{
    for (unsigned i = 0; i < root->listeners_count; i++) {
        const enum ph_config_protocol protocol = root->listeners[i].protocol;
        if (protocol != PH_CONFIG_PROTOCOL_ADMIN && protocol != PH_CONFIG_PROTOCOL_JMAP &&
            protocol != PH_CONFIG_PROTOCOL_HTTP) {
            return true;
        }
    }
    return false;
}

int ph_server_front_open(struct ph_server_front *front, const struct ph_config *config,
                         const struct ph_privileges *privileges, const struct ph_log *log,
                         struct ph_error *err)
{
    if (!ph_server_has_front(config->root)) {
        return PH_OK;
    }
    struct launch launch = {0};
    front->log = log;
    describe_launch(config->root, &launch);
    int result = choose_user(config->root->sandbox.front_user, privileges, &launch.user, err);
    result = result == PH_OK ? fork_starter(front, &launch, err) : result;
    ph_array_fini(&launch.environment);
    const struct ph_front_options options = {ph_front_readers, start_front, stop_front, front, log,
                                             check_starter};
    return result == PH_OK ? ph_front_new(&options, &front->front, err) : result;
}

void ph_server_front_close(struct ph_server_front *front)
{
    ph_front_free(&front->front);
    if (front->starter != 0) {
        shutdown(front->starter_fd, SHUT_WR);
        waitpid(front->starter, NULL, await_starter(front) ? 0 : WNOHANG);
        close(front->starter_fd);
        front->starter = 0;
    }
}
