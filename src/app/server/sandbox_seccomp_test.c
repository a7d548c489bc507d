/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compiles the system call filter for each Debian architecture and runs the BPF program as the kernel would.
 */
#include <endian.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/net.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <seccomp.h>
#include <cmocka.h>

#include "app/server/sandbox.h"

static const char *const architectures[] = {"x86", "arm", "mipsel", "aarch64", "ppc64le", "s390x", "x86_64"};

struct program {
    uint32_t arch;
    struct sock_filter code[BPF_MAXINSNS];
};

static void compile(const char *architecture, struct program *out)
{
    out->arch = seccomp_arch_resolve_name(architecture);
    int fd = memfd_create("filter", MFD_CLOEXEC);
    assert_int_equal(ph_seccomp_export(out->arch, false, fd, NULL), PH_OK);
    assert_true(pread(fd, out->code, sizeof out->code, 0) > 0);
    close(fd);
}

/* Runs PROGRAM for call NUMBER, with VALUE as argument INDEX and 0 as the others. */
static bool allows(const struct program *program, int number, unsigned index, uint32_t value)
{
    const bool is_little = (program->arch & __AUDIT_ARCH_LE) != 0;
    uint32_t data[16] = {(uint32_t)number, program->arch}; /* struct seccomp_data */
    data[4 + 2 * index + (is_little ? 0 : 1)] = value;
    uint32_t a = 0;
    for (const struct sock_filter *at = program->code;; at++) {
        const uint32_t k = is_little ? le32toh(at->k) : be32toh(at->k);
        switch (is_little ? le16toh(at->code) : be16toh(at->code)) {
        case BPF_LD | BPF_W | BPF_ABS: a = data[k / 4]; break;
        case BPF_ALU | BPF_AND: a &= k; break;
        case BPF_JMP | BPF_JA: at += k; break;
        case BPF_JMP | BPF_JEQ: at += a == k ? at->jt : at->jf; break;
        case BPF_JMP | BPF_JGE: at += a >= k ? at->jt : at->jf; break;
        case BPF_JMP | BPF_JGT: at += a > k ? at->jt : at->jf; break;
        case BPF_RET: return k == SCMP_ACT_ALLOW;
        default: fail_msg("unknown BPF instruction %#x", at->code);
        }
    }
}

/* Returns the kernel's number for NAME, or -1. libseccomp's lookup by name hides those of the socket calls. */
static int number_of(const struct program *program, const char *name)
{
    const int first = program->arch == SCMP_ARCH_MIPSEL ? 4000 : 0;
    int found = -1;
    for (int number = first; found < 0 && number < first + 460; number++) {
        char *known = seccomp_syscall_resolve_num_arch(program->arch, number);
        found = known != NULL && strcmp(known, name) == 0 ? number : -1;
        free(known);
    }
    return found;
}

static void expect_as_on_x86_64(const struct program *program, const char *name, bool is_allowed)
{
    int number = seccomp_syscall_resolve_name_arch(program->arch, name);
    if (number >= 0 && allows(program, number, 0, 0) != is_allowed) {
        fail_msg("%s is %s on architecture %#x", name, is_allowed ? "refused" : "allowed", program->arch);
    }
}

static void test_variants_of_a_call_are_treated_like_the_call(void **state)
{
    (void)state;
    static const char *const suffixes[] = {"32", "64", "64_64", "_64", "_time64"};
    static const char *const renamed[] = {"_llseek",   "_newselect", "fstatat64",        "mmap2",
                                          "sigreturn", "ugetrlimit", "arm_fadvise64_64", "sync_file_range2"};
    struct program native;
    struct program other;
    compile("x86_64", &native);
    for (size_t i = 0; i < sizeof architectures / sizeof architectures[0]; i++) {
        compile(architectures[i], &other);
        for (int number = 0; number < 460; number++) {
            char *name = seccomp_syscall_resolve_num_arch(native.arch, number);
            for (size_t at = 0; name != NULL && at < sizeof suffixes / sizeof suffixes[0]; at++) {
                char variant[64];
                snprintf(variant, sizeof variant, "%s%s", name, suffixes[at]);
                expect_as_on_x86_64(&other, variant, allows(&native, number, 0, 0));
            }
            free(name);
        }
        for (size_t at = 0; at < sizeof renamed / sizeof renamed[0]; at++) {
            expect_as_on_x86_64(&other, renamed[at], true);
        }
    }
}

static void test_sockets_work_directly_and_through_socketcall(void **state)
{
    (void)state;
    struct program program;
    for (size_t i = 0; i < sizeof architectures / sizeof architectures[0]; i++) {
        compile(architectures[i], &program);
        assert_true(allows(&program, number_of(&program, "accept4"), 0, 0));
        assert_true(allows(&program, number_of(&program, "sendmsg"), 0, 0));
        assert_false(allows(&program, number_of(&program, "listen"), 0, 0));
        assert_true(allows(&program, number_of(&program, "socket"), 0, AF_UNIX));
        assert_false(allows(&program, number_of(&program, "socket"), 0, AF_INET));
        int socketcall = number_of(&program, "socketcall");
        if (socketcall >= 0) {
            assert_true(allows(&program, socketcall, 0, SYS_ACCEPT4));
            assert_true(allows(&program, socketcall, 0, SYS_RECV));
            assert_false(allows(&program, socketcall, 0, SYS_BIND));
            assert_false(allows(&program, socketcall, 0, SYS_LISTEN));
        }
    }
}

static void test_threads_are_allowed_but_not_processes_or_executable_memory(void **state)
{
    (void)state;
    struct program program;
    for (size_t i = 0; i < sizeof architectures / sizeof architectures[0]; i++) {
        compile(architectures[i], &program);
        const bool is_s390 = program.arch == SCMP_ARCH_S390X;
        assert_true(allows(&program, number_of(&program, "clone"), is_s390 ? 1 : 0, CLONE_THREAD));
        assert_false(allows(&program, number_of(&program, "clone"), is_s390 ? 0 : 1, CLONE_THREAD));
        assert_false(allows(&program, number_of(&program, "execve"), 0, 0));
        assert_false(allows(&program, number_of(&program, "mprotect"), 2, PROT_EXEC));
        int map = number_of(&program, "mmap2");
        map = map >= 0 ? map : number_of(&program, "mmap");
        assert_true(allows(&program, map, 2, PROT_READ | PROT_WRITE));
        /* On s390x that register is not an argument of mmap. */
        assert_int_equal(allows(&program, map, 2, PROT_EXEC), is_s390);
    }
    compile("x86", &program);
    assert_false(allows(&program, number_of(&program, "mmap"), 0, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_variants_of_a_call_are_treated_like_the_call),
        cmocka_unit_test(test_sockets_work_directly_and_through_socketcall),
        cmocka_unit_test(test_threads_are_allowed_but_not_processes_or_executable_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
