/* SPDX-License-Identifier: Apache-2.0 */
/* The entry of a front process, and its sandbox. */
#include <stdio.h>
#include <sys/prctl.h>
#include <sysexits.h>
#include <unistd.h>

#include "app/server/front.h"
#include "imap/imap.h"
#include "managesieve/managesieve.h"
#include "net/front/process.h"
#include "pop3/pop3.h"
#include "smtp/smtp.h"

enum { NOBODY = 65534 };

const struct ph_reader *const ph_front_readers[] = {
    &ph_smtp_reader, &ph_pop3_reader, &ph_imap_reader_before_login, &ph_managesieve_reader, NULL};

/* Standard error is the server's log, in which a compromised front could forge lines. A sanitizer needs it for its reports. */
static int confine(void *ctx, struct ph_error *err)
{
    const enum ph_config_seccomp *mode = ctx;
    if (!ph_sandbox_is_possible()) {
        return PH_OK;
    }
    (void)dup2(STDIN_FILENO, STDERR_FILENO);
    return ph_seccomp_restrict_front(*mode, err);
}

void ph_front_main(int argc, char **argv)
{
    uint64_t threads = 0;
    uint64_t number = 0;
    if (argc != 3 || !ph_bytes_to_u64(ph_bytes_str(argv[1]), &threads) || threads == 0 ||
        !ph_bytes_to_u64(ph_bytes_str(argv[2]), &number) || number > PH_CONFIG_SECCOMP_OFF) {
        fputs(PH_FRONT_PROGRAM ": only `posthouse serve` starts this process\n", stderr);
        _exit(EX_USAGE);
    }
    (void)prctl(PR_SET_NAME, PH_FRONT_PROGRAM);
    enum ph_config_seccomp mode = (enum ph_config_seccomp)number;
    const struct ph_privileges user = {.has_user = geteuid() == 0, .uid = NOBODY, .gid = NOBODY};
    const struct ph_front_process process = {PH_FRONT_CONTROL_FD, ph_front_readers, (unsigned)threads,
                                             confine, &mode};
    struct ph_error err = {0};
    int result = ph_privileges_renounce(&user, &err);
    if (result == PH_EDENIED) {
        /* A container may have no other user than root. */
        result = ph_privileges_renounce(&(struct ph_privileges){.has_to_bind = true}, &err);
    }
    result = result == PH_OK ? ph_front_serve(&process, &err) : result;
    if (result != PH_OK) {
        fprintf(stderr, PH_FRONT_PROGRAM ": %s\n", err.text);
    }
    _exit(result == PH_OK ? EX_OK : EX_SOFTWARE);
}
