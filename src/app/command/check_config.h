/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loading the configuration for a command, and building from it what can be wrong in files it names.
 */
#ifndef PH_APP_CHECK_CONFIG_H
#define PH_APP_CHECK_CONFIG_H

#include "app/command/call.h"
#include "app/config/config.h"
#include "net/tls.h"

/* Loads what CALL names. The result is an exit code: EX_OK, or EX_CONFIG after every problem was printed to standard
 * error. */
int ph_cli_load_config(const struct ph_cli_call *call, struct ph_config **out_config) PH_MUST_USE;
/* The same with TEXT as in struct ph_config_source. */
int ph_cli_load_config_text(const struct ph_cli_call *call, struct ph_bytes text,
                            struct ph_config **out_config) PH_MUST_USE;
/* Prints why ph_config_load has failed, and returns EX_CONFIG. */
int ph_cli_report_config(const struct ph_cli_call *call, const struct ph_buf *problems, struct ph_error *err);

/* The certificates; *OUT_TLS stays NULL where none is configured. */
int ph_config_tls(const struct ph_config *config, struct ph_tls_context **out_tls,
                  struct ph_error *err) PH_MUST_USE;

/* Warns of each certificate that the server presents as a client, but whose extended key usage does not allow that. */
void ph_config_warn_of_client_usage(const struct ph_config *config,
                                    void (*warn)(void *ctx, const char *problem, const char *remedy),
                                    void *ctx);

#endif
