/* SPDX-License-Identifier: Apache-2.0 */
#include "app/command/call.h"

#include <sysexits.h>

#include "app/command/terminal.h"
#include "app/config/config.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"

const struct ph_op_argument *ph_cli_option_row(const struct ph_op_declaration *command,
                                               enum ph_cli_option option)
{
    for (size_t i = 0; !ph_cli_is_common(option) && i < command->argument_count; i++) {
        if (command->arguments[i].option == option) {
            return &command->arguments[i];
        }
    }
    return NULL;
}

const char *ph_cli_config_path(const struct ph_cli_call *call)
{
    return call->values[PH_CLI_CONFIG] == NULL ? PH_CLI_DEFAULT_CONFIG : call->values[PH_CLI_CONFIG];
}

int ph_cli_exit_code(int class)
{
    switch (class) {
    case PH_OK: return EX_OK;
    case PH_EINVALID: return EX_DATAERR;
    case PH_ENOTFOUND: return EX_NOUSER;
    case PH_ECONFLICT: return EX_CANTCREAT;
    case PH_EDENIED: return EX_NOPERM;
    case PH_ELIMIT: return EX_DATAERR;
    case PH_EOVERQUOTA:
    case PH_EFULL:
    case PH_EBUSY:
    case PH_EUNKNOWN_OUTCOME: return EX_TEMPFAIL;
    case PH_EUNAVAILABLE: return EX_UNAVAILABLE;
    case PH_ECORRUPT: return EX_IOERR;
    default: return EX_SOFTWARE;
    }
}

int ph_cli_report(const struct ph_cli_call *call, const struct ph_error *err)
{
    if (ph_cli_has(call, PH_CLI_JSON)) {
        json_auto_t *error = json_pack("{s:{s:s, s:o}}", "error", "class", ph_error_name(err->code), "text",
                                       ph_json_cstring(err->text));
        PH_LOCAL_HEAP char *line = json_dumps(error, JSON_COMPACT);
        fprintf(stderr, "%s\n", line);
    } else {
        ph_terminal_printf(stderr, "posthouse: %s\n",
                           err->text[0] == '\0' ? ph_error_name(err->code) : err->text);
    }
    return ph_cli_exit_code(err->code);
}

json_t *ph_cli_text(const char *text)
{
    return ph_json_cstring(text);
}
