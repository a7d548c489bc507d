/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of names that have an option for more columns. */
#include <unistd.h>

#include "app/cli/cli.h"
#include "base/local.h"
#include "base/mem.h"

int ph_cli_detailed_list(const struct ph_cli_call *call)
{
    struct ph_op_declaration command = *call->command;
    PH_LOCAL_HEAP struct ph_cli_call *inner = ph_alloc(sizeof *inner);
    *inner = *call;
    inner->command = &command;
    const bool is_for_people = isatty(STDOUT_FILENO) != 0 && !ph_cli_has(call, PH_CLI_JSON);
    const bool lacks_size = !ph_bytes_has_word(ph_bytes_str(command.columns), PH_BYTES("bytes"));
    if (ph_cli_has(call, command.details.option) ||
        (command.details.is_default_on_terminal && is_for_people) ||
        (ph_cli_has(call, PH_CLI_LARGEST) && lacks_size)) {
        inner->options[command.details.option] = true;
        command.name = command.details.operation;
        command.columns = command.details.columns;
    }
    return ph_cli_operation(inner);
}
