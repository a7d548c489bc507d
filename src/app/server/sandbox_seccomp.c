/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The system calls that a server which has started makes: seen by running every test suite with `sandbox.seccomp: kill`,
 * and those that libc, SQLite and OpenSSL make in place of them on other versions or under other load.
 *
 * Some are allowed by their arguments: clone only for threads (clone3, whose arguments a filter cannot see, answers that
 * it is unknown, and libc takes clone); socket only for unix sockets, which notices to systemd need, and where the store
 * is Cassandra for such as connect (listen is not among the calls); memory never executable. A call that is not of this machine's own architecture ends the process.
 */
#include <errno.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <seccomp.h>

#include "app/server/sandbox.h"

static const char *const calls[] = {
    /* files */
    "access",
    "chmod",
    "close",
    "close_range",
    "copy_file_range",
    "dup",
    "dup2",
    "dup3",
    "faccessat",
    "faccessat2",
    "fadvise64",
    "fallocate",
    "fchmod",
    "fchmodat",
    "fchown",
    "fchownat",
    "fcntl",
    "fdatasync",
    "flock",
    "fstat",
    "fstatfs",
    "fsync",
    "ftruncate",
    "getcwd",
    "getdents",
    "getdents64",
    "ioctl",
    "link",
    "linkat",
    "lseek",
    "lstat",
    "mkdir",
    "mkdirat",
    "newfstatat",
    "open",
    "openat",
    "pipe2",
    "pread64",
    "preadv",
    "preadv2",
    "pwrite64",
    "pwritev",
    "pwritev2",
    "read",
    "readahead",
    "readlink",
    "readlinkat",
    "readv",
    "rename",
    "renameat",
    "renameat2",
    "rmdir",
    "sendfile",
    "stat",
    "statfs",
    "statx",
    "sync_file_range",
    "syncfs",
    "truncate",
    "umask",
    "unlink",
    "unlinkat",
    "utimensat",
    "write",
    "writev",
    /* sockets that there are */
    "accept",
    "accept4",
    "connect",
    "getpeername",
    "getsockname",
    "getsockopt",
    "recvfrom",
    "recvmmsg",
    "recvmsg",
    "sendmmsg",
    "sendmsg",
    "sendto",
    "setsockopt",
    "shutdown",
    /* waiting */
    "epoll_create1",
    "epoll_ctl",
    "epoll_pwait",
    "epoll_pwait2",
    "epoll_wait",
    "eventfd2",
    "poll",
    "ppoll",
    "pselect6",
    "select",
    "timerfd_create",
    "timerfd_gettime",
    "timerfd_settime",
    /* time */
    "clock_getres",
    "clock_gettime",
    "clock_nanosleep",
    "gettimeofday",
    "nanosleep",
    "time",
    "times",
    /* memory */
    "brk",
    "madvise",
    "mincore",
    "mlock",
    "mlock2",
    "mremap",
    "msync",
    "munlock",
    "munmap",
    /* threads and signals */
    "exit",
    "exit_group",
    "futex",
    "futex_waitv",
    "get_robust_list",
    "membarrier",
    "prctl",
    "restart_syscall",
    "rseq",
    "rt_sigaction",
    "rt_sigpending",
    "rt_sigprocmask",
    "rt_sigreturn",
    "rt_sigsuspend",
    "rt_sigtimedwait",
    "sched_getaffinity",
    "sched_getparam",
    "sched_getscheduler",
    "sched_setaffinity",
    "sched_setscheduler",
    "sched_yield",
    "set_robust_list",
    "set_tid_address",
    "setpriority",
    "sigaltstack",
    "tgkill",
    "wait4",
    /* about us and the machine */
    "getcpu",
    "getegid",
    "geteuid",
    "getgid",
    "getgroups",
    "getpid",
    "getppid",
    "getpriority",
    "getrandom",
    "getresgid",
    "getresuid",
    "getrlimit",
    "getrusage",
    "gettid",
    "getuid",
    "prlimit64",
    "sysinfo",
    "uname",
    /* what libc calls instead of the above on 32-bit architectures, and on some others */
    "_llseek",
    "_newselect",
    "arm_fadvise64_64",
    "arm_sync_file_range",
    "clock_getres_time64",
    "clock_gettime64",
    "clock_nanosleep_time64",
    "fadvise64_64",
    "fchown32",
    "fcntl64",
    "fstat64",
    "fstatat64",
    "fstatfs64",
    "ftruncate64",
    "futex_time64",
    "get_thread_area",
    "get_tls",
    "getegid32",
    "geteuid32",
    "getgid32",
    "getgroups32",
    "getresgid32",
    "getresuid32",
    "getuid32",
    "lstat64",
    "ppoll_time64",
    "pselect6_time64",
    "recv",
    "recvmmsg_time64",
    "rt_sigtimedwait_time64",
    "send",
    "sendfile64",
    "set_thread_area",
    "set_tls",
    "sigreturn",
    "stat64",
    "statfs64",
    "sync_file_range2",
    "timerfd_gettime64",
    "timerfd_settime64",
    "truncate64",
    "ugetrlimit",
    "utimensat_time64",
};

/* The front process has no call that takes a path, a process id or a socket address. */
static const char *const front_calls[] = {
    "brk",
    "clock_gettime",
    "clock_gettime64",
    "close",
    "epoll_ctl",
    "epoll_pwait",
    "epoll_wait",
    "exit",
    "exit_group",
    "futex",
    "futex_time64",
    "getpid",
    "getrandom",
    "gettid",
    "gettimeofday",
    "madvise",
    "mremap",
    "munmap",
    "poll",
    "ppoll",
    "ppoll_time64",
    "read",
    "recv",
    "recvfrom",
    "recvmsg",
    "restart_syscall",
    "rt_sigaction",
    "rt_sigprocmask",
    "rt_sigreturn",
    "sched_yield",
    "send",
    "shutdown",
    "sigreturn",
    "time",
    "write",
};

/* libc and OpenSSL try these and do without them, so they fail in every mode instead of ending the process. */
static const char *const front_attempts[] = {"newfstatat", "open", "openat", "sched_getaffinity",
                                             "setsockopt", "stat", "statx",  "sysinfo"};

static const uint32_t actions[] = {
    [PH_CONFIG_SECCOMP_ENFORCE] = SCMP_ACT_ERRNO(EPERM),
    [PH_CONFIG_SECCOMP_KILL] = SCMP_ACT_KILL_PROCESS,
    [PH_CONFIG_SECCOMP_LOG] = SCMP_ACT_LOG,
    [PH_CONFIG_SECCOMP_OFF] = SCMP_ACT_ALLOW,
};

/* Allows mappings that are not executable. On x86 and s390, mmap takes its arguments in memory, out of a filter's
 * sight. On x86 libc uses mmap2, so mmap stays refused; s390 has no such alternative. */
static int add_mmap(scmp_filter_ctx filter, uint32_t arch)
{
    if (arch == SCMP_ARCH_S390 || arch == SCMP_ARCH_S390X) {
        int result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap), 0);
        return result == 0 ? seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap2), 0) : result;
    }
    const struct scmp_arg_cmp not_executable = SCMP_CMP(2, SCMP_CMP_MASKED_EQ, PROT_EXEC, 0);
    int result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap2), 1, not_executable);
    if (result == 0 && arch != SCMP_ARCH_X86) {
        result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap), 1, not_executable);
    }
    return result;
}

static int add_named(scmp_filter_ctx filter, uint32_t action, const char *const *names, size_t count)
{
    int result = 0;
    for (size_t i = 0; result == 0 && i < count; i++) {
        int number = seccomp_syscall_resolve_name(names[i]);
        /* Other negative numbers are libseccomp's own, for calls that go through socketcall here or do not exist. */
        result = number == __NR_SCMP_ERROR ? 0 : seccomp_rule_add(filter, action, number, 0);
    }
    return result;
}

/* With an address, sendto would open a connection (TCP Fast Open). abort() needs tgkill. */
static int add_front_rules(scmp_filter_ctx filter, enum ph_config_seccomp mode)
{
    const struct {
        int number;
        struct scmp_arg_cmp condition;
    } by_argument[] = {
        {SCMP_SYS(sendto), SCMP_CMP(4, SCMP_CMP_EQ, 0)},
        {SCMP_SYS(tgkill), SCMP_CMP(0, SCMP_CMP_EQ, (scmp_datum_t)getpid())},
        {SCMP_SYS(mprotect), SCMP_CMP(2, SCMP_CMP_MASKED_EQ, PROT_EXEC, 0)},
    };
    int result = add_named(filter, SCMP_ACT_ALLOW, front_calls, sizeof front_calls / sizeof front_calls[0]);
    if (result == 0 && mode == PH_CONFIG_SECCOMP_KILL) {
        result = add_named(filter, SCMP_ACT_ERRNO(EPERM), front_attempts,
                           sizeof front_attempts / sizeof front_attempts[0]);
    }
    for (size_t i = 0; result == 0 && i < sizeof by_argument / sizeof by_argument[0]; i++) {
        result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, by_argument[i].number, 1, by_argument[i].condition);
    }
    return result == 0 ? add_mmap(filter, seccomp_arch_native()) : result;
}

/* 0 or a negative errno, as libseccomp has it. */
static int add_rules(scmp_filter_ctx filter, uint32_t arch, bool may_connect)
{
    const bool is_s390 = arch == SCMP_ARCH_S390 || arch == SCMP_ARCH_S390X;
    int result = add_named(filter, SCMP_ACT_ALLOW, calls, sizeof calls / sizeof calls[0]);
    const struct {
        int number;
        unsigned argument;
        scmp_datum_t mask;
        scmp_datum_t value;
    } by_argument[] = {
        {SCMP_SYS(clone), is_s390 ? 1 : 0, CLONE_THREAD | CLONE_NEWUSER, CLONE_THREAD},
        {SCMP_SYS(socket), 0, UINT32_MAX, AF_UNIX},
        {SCMP_SYS(socketpair), 0, UINT32_MAX, AF_UNIX},
        {SCMP_SYS(mprotect), 2, PROT_EXEC, 0},
    };
    for (size_t i = 0; result == 0 && i < sizeof by_argument / sizeof by_argument[0]; i++) {
        result = seccomp_rule_add(
            filter, SCMP_ACT_ALLOW, by_argument[i].number, 1,
            SCMP_CMP(by_argument[i].argument, SCMP_CMP_MASKED_EQ, by_argument[i].mask, by_argument[i].value));
    }
    if (result == 0) {
        result = add_mmap(filter, arch);
    }
    /* Connections to Cassandra, and what asks for the addresses of its nodes: DNS, and the kernel about our own. */
    static const int families[] = {AF_INET, AF_INET6, AF_NETLINK};
    for (size_t i = 0; may_connect && result == 0 && i < sizeof families / sizeof families[0]; i++) {
        result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(socket), 1,
                                  SCMP_CMP(0, SCMP_CMP_EQ, (scmp_datum_t)families[i]));
    }
    if (may_connect && result == 0) {
        result = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(bind), 0);
    }
    if (result == 0) {
        result = seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(clone3), 0);
    }
    return result;
}

enum role { SERVER, CONNECTING_SERVER, FRONT };

static int restrict_role(enum ph_config_seccomp mode, enum role role, struct ph_error *err)
{
    if (mode == PH_CONFIG_SECCOMP_OFF) {
        return PH_OK;
    }
    scmp_filter_ctx filter = seccomp_init(actions[mode]);
    if (filter == NULL) {
        return ph_fail(err, PH_EUNAVAILABLE, "seccomp: cannot create the filter");
    }
    int result = role == FRONT ? add_front_rules(filter, mode)
                               : add_rules(filter, seccomp_arch_native(), role == CONNECTING_SERVER);
    if (result == 0) {
        result = seccomp_attr_set(filter, SCMP_FLTATR_CTL_TSYNC, 1);
    }
    if (result == 0) {
        /* By call number in a tree: a few comparisons each call, not a hundred. */
        (void)seccomp_attr_set(filter, SCMP_FLTATR_CTL_OPTIMIZE, 2);
        result = seccomp_load(filter);
    }
    seccomp_release(filter);
    return result == 0 ? PH_OK : ph_fail_errno(err, PH_EUNAVAILABLE, -result, "seccomp");
}

int ph_seccomp_restrict(enum ph_config_seccomp mode, bool may_connect, struct ph_error *err)
{
    return restrict_role(mode, may_connect ? CONNECTING_SERVER : SERVER, err);
}

int ph_seccomp_restrict_front(enum ph_config_seccomp mode, struct ph_error *err)
{
    return restrict_role(mode, FRONT, err);
}

int ph_seccomp_export(uint32_t arch, bool may_connect, int fd, struct ph_error *err)
{
    scmp_filter_ctx filter = seccomp_init(actions[PH_CONFIG_SECCOMP_ENFORCE]);
    int result = filter == NULL ? -ENOMEM : seccomp_arch_remove(filter, SCMP_ARCH_NATIVE);
    if (result == 0) {
        result = seccomp_arch_add(filter, arch);
    }
    if (result == 0) {
        result = add_rules(filter, arch, may_connect);
    }
    if (result == 0) {
        result = seccomp_export_bpf(filter, fd);
    }
    seccomp_release(filter);
    return result == 0 ? PH_OK : ph_fail_errno(err, PH_EUNAVAILABLE, -result, "seccomp");
}
