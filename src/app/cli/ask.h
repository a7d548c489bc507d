/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An administrative operation, for commands: asked of the server where one runs, else done here with the store open.
 */
#ifndef PH_APP_ASK_H
#define PH_APP_ASK_H

#include "admin/operations/operations.h"
#include "app/config/config.h"

/* As ph_admin_run. IS_OF_SERVER: where no server answers, no store is opened for it. Root, opening the store, becomes the owner of
 * the data directory, for good. */
int ph_ask(const struct ph_config *config, const struct ph_admin_request *request,
           const struct ph_admin_sink *sink, bool is_of_server, json_t **out_result,
           struct ph_error *err) PH_MUST_USE;

#endif
