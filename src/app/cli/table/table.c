/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/cli.h"

const struct ph_cli_option_info ph_cli_option_infos[PH_CLI_OPTION_COUNT] = {
#define OPTION_INFO(name, text, letter, value, doc) [PH_CLI_##name] = {text, letter, value, doc},
    PH_CLI_OPTIONS(OPTION_INFO)
#undef OPTION_INFO
};

const char *const ph_cli_option_old_names[PH_CLI_OPTION_COUNT] = {
    [PH_CLI_OCTETS] = "--octets",
    [PH_CLI_ANEW] = "--anew",
};

#define OPTION(name) [PH_CLI_##name] = true

#define REMOTE_OPTIONS                                                                         \
    OPTION(PASSWORD_FILE), OPTION(PASSWORD_STDIN), OPTION(MASTER), OPTION(CA), OPTION(NO_TLS), \
        OPTION(TIMEOUT), OPTION(TOKEN_FILE)

#define QUEUE_FILTERS \
    OPTION(ALL), OPTION(USER), OPTION(SENDER), OPTION(RECIPIENT), OPTION(DOMAIN), OPTION(STATE)

/* clang-format off */
#define QUEUE_FILTERS_HELP                                       \
    {PH_CLI_ALL, "select all queued messages"},                  \
    {PH_CLI_USER, "select messages that this user sent"},        \
    {PH_CLI_SENDER, "select by envelope sender; <> for none"},   \
    {PH_CLI_RECIPIENT, "select by pending recipient"},           \
    {PH_CLI_DOMAIN, "select by the domain of a pending recipient"}
/* clang-format on */

/* Those of the commands that may be tasks. */
#define TASK_OPTIONS                                                                                       \
    OPTION(DRY_RUN), OPTION(RATE), OPTION(WAIT), OPTION(AGE), OPTION(ANEW), OPTION(MAILBOX), OPTION(FULL), \
        OPTION(REPAIR), OPTION(DAYS), OPTION(DISCARD), OPTION(YES)

const struct ph_cli_command ph_cli_commands[] = {
/* The order is that of --help and the man page. A command is listed under the last .heading before it. */
/* clang-format off */
#include "app/cli/table/table_setup.def"
#include "app/cli/table/table_domains.def"
#include "app/cli/table/table_certificates.def"
#include "app/cli/table/table_users.def"
#include "app/cli/table/table_logins.def"
#include "app/cli/table/table_user_lists.def"
#include "app/cli/table/table_app_password.def"
#include "app/cli/table/table_administrators.def"
#include "app/cli/table/table_support.def"
#include "app/cli/table/table_policy.def"
#include "app/cli/table/table_sieve.def"
#include "app/cli/table/table_mail.def"
#include "app/cli/table/table_hold.def"
#include "app/cli/table/table_retention.def"
#include "app/cli/table/table_transfer.def"
#include "app/cli/table/table_queue.def"
#include "app/cli/table/table_repair.def"
#include "app/cli/table/table_store.def"
#include "app/cli/table/table_keys.def"
#include "app/cli/table/table_mirror.def"
#include "app/cli/table/table_migrate.def"
#include "app/cli/table/table_server.def"
#include "app/cli/table/table_overview.def"
    /* clang-format on */
};

const size_t ph_cli_command_count = sizeof ph_cli_commands / sizeof ph_cli_commands[0];
