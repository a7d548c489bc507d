/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The entry of the binary: reads the command line and hands over to the command's function.
 */
#include <sysexits.h>
#include <unistd.h>

#include "app/cli/cli.h"
#include "app/cli/help/help.h"
#include "app/command/terminal.h"
#include "app/mirror/promote.h"
#include "app/server/front.h"
#include "app/server/server.h"
#include "app/setup/doctor.h"
#include "app/setup/key_file.h"
#include "app/setup/zone_command.h"

static int (*const runners[PH_CLI_KIND_COUNT])(const struct ph_cli_call *call) = {
    [PH_CLI_KIND_IMPORT] = ph_cli_import,
    [PH_CLI_KIND_EXPORT] = ph_cli_export,
    [PH_CLI_KIND_SEARCH] = ph_cli_search,
    [PH_CLI_KIND_USER_IMPORT] = ph_cli_user_import,
    [PH_CLI_KIND_USER_EXPORT] = ph_cli_user_export,
    [PH_CLI_KIND_ALIAS_IMPORT] = ph_cli_alias_import,
    [PH_CLI_KIND_APPLY] = ph_cli_apply,
    [PH_CLI_KIND_DUMP] = ph_cli_dump,
    [PH_CLI_KIND_OPERATION] = ph_cli_operation,
    [PH_CLI_KIND_SERVE] = ph_cli_serve,
    [PH_CLI_KIND_MIRROR] = ph_cli_serve,
    [PH_CLI_KIND_MIRROR_HANDOVER] = ph_cli_serve,
    [PH_CLI_KIND_MIRROR_PROMOTE] = ph_cli_mirror_promote,
    [PH_CLI_KIND_CHECK_CONFIG] = ph_cli_check_config,
    [PH_CLI_KIND_INIT] = ph_cli_init,
    [PH_CLI_KIND_KEY_GENERATE] = ph_cli_key_generate,
    [PH_CLI_KIND_VERSION] = ph_cli_version,
    [PH_CLI_KIND_MIRROR_RECOVER] = ph_cli_mirror_recover,
    [PH_CLI_KIND_CHECK] = ph_cli_check,
    [PH_CLI_KIND_BACKUP] = ph_cli_backup,
    [PH_CLI_KIND_RESTORE] = ph_cli_restore,
    [PH_CLI_KIND_STORE_MIGRATE] = ph_cli_store_migrate,
    [PH_CLI_KIND_SCHEMA] = ph_cli_schema,
    [PH_CLI_KIND_TASK] = ph_cli_task,
    [PH_CLI_KIND_DNS] = ph_cli_dns,
    [PH_CLI_KIND_DOMAIN_ADD] = ph_cli_domain_add,
    [PH_CLI_KIND_DETAILED_LIST] = ph_cli_detailed_list,
    [PH_CLI_KIND_DOCTOR] = ph_cli_doctor,
    [PH_CLI_KIND_SENDMAIL] = ph_cli_sendmail,
};

enum { NAGIOS_UNKNOWN = 3 };

/* Looks at the words, because parsing may have stopped before the option. */
static bool is_plugin(int argc, char **argv)
{
    bool has_command = false;
    bool has_option = false;
    for (int i = 1; i < argc; i++) {
        has_command |= strcmp(argv[i], "attention") == 0;
        has_option |= strcmp(argv[i], "--check") == 0;
    }
    return has_command && has_option;
}

int main(int argc, char **argv)
{
    if (argc > 0 && strcmp(argv[0], PH_FRONT_PROGRAM) == 0) {
        ph_front_main(argc, argv);
    }
    struct ph_cli_call call;
    struct ph_error err = {0};
    const int result = ph_cli_parse(argc, argv, &call, &err);
    ph_terminal_guard(ph_cli_has(&call, PH_CLI_JSON));
    if (result != PH_OK) {
        ph_help_print_mistake(stderr, ph_help_width(STDERR_FILENO), &call, &err);
        return is_plugin(argc, argv) ? NAGIOS_UNKNOWN : EX_USAGE;
    }
    if (ph_cli_has(&call, PH_CLI_HELP)) {
        ph_help_print(stdout, ph_help_width(STDOUT_FILENO), &call);
        return EX_OK;
    }
    int code = runners[call.command->kind](&call);
    if (fflush(stdout) != 0 && code == EX_OK) {
        perror("posthouse: standard output");
        return EX_IOERR;
    }
    return code;
}
