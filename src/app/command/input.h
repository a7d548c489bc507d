/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a command reads: a password, a message, a yes.
 */
#ifndef PH_APP_INPUT_H
#define PH_APP_INPUT_H

#include "app/command/call.h"
#include "app/config/config.h"
#include "base/spool.h"

/* Reads what CALL's command wants into CONTENT: a password by prompt without echo, or the first line of standard input;
 * or the message on standard input. */
int ph_input_content(const struct ph_cli_call *call, struct ph_spool *content,
                     struct ph_error *err) PH_MUST_USE;

/* Reads the file of --script, if that option is given. Call it before ph_input_content. */
int ph_input_script_option(const struct ph_cli_call *call, struct ph_spool *content,
                           struct ph_error *err) PH_MUST_USE;

/* Likewise a password alone, into PASSWORD, which the caller wipes. */
int ph_input_password(const struct ph_cli_call *call, struct ph_buf *password,
                      struct ph_error *err) PH_MUST_USE;

/* Asks QUESTION on the terminal, naming the answer that an empty line means; LINE gets what was typed, without its end. */
int ph_input_ask(const char *question, const char *fallback, struct ph_buf *line,
                 struct ph_error *err) PH_MUST_USE;

/* How a destructive command gets its confirmation. A dry run needs none. */
enum ph_consent { PH_CONSENT_GIVEN, PH_CONSENT_ASK, PH_CONSENT_MISSING /* no --yes, and no terminal */ };
enum ph_consent ph_input_consent(const struct ph_cli_call *call);
/* Refuses the destructive action WHAT with PH_EDENIED if the consent is missing. */
int ph_input_require_yes(const struct ph_cli_call *call, const char *what, struct ph_error *err) PH_MUST_USE;
/* Reports whether ph_input_confirm would ask. */
bool ph_input_will_ask(const struct ph_cli_call *call);
/* For a command with a warning: asks on a terminal, and otherwise applies ph_input_require_yes. PH_EDENIED: not confirmed. */
int ph_input_confirm(const struct ph_cli_call *call, struct ph_error *err) PH_MUST_USE;
/* Ends the line of a warning, and asks whether to continue. PH_EDENIED: no. */
int ph_input_continue(struct ph_error *err) PH_MUST_USE;

#endif
