/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An administrative operation, for commands: asked of the server where one runs, else done here with the store open.
 */
#ifndef PH_APP_ASK_H
#define PH_APP_ASK_H

#include "admin/core/operations.h"
#include "app/config/config.h"

/* The store that an operation gets if no server answers. */
enum ph_ask_store {
    PH_ASK_EXISTING_STORE, /* fails like ph_layers_require_store */
    PH_ASK_NO_STORE,       /* the operation is about the server */
    PH_ASK_ANY_STORE,      /* a missing SQLite store is created */
};

/* As ph_admin_run. To open the store, root permanently becomes the owner of the data directory. */
int ph_ask(const struct ph_config *config, const struct ph_admin_request *request,
           const struct ph_admin_sink *sink, enum ph_ask_store store, json_t **out_result,
           struct ph_error *err) PH_MUST_USE;

/* Lets root become the owner of DATA_DIR, permanently. */
int ph_become_owner(const char *data_dir, struct ph_error *err) PH_MUST_USE;

#endif
