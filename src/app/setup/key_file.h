/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the files of master keys. Threads: one. Blocking. */
#ifndef PH_APP_SETUP_KEY_FILE_H
#define PH_APP_SETUP_KEY_FILE_H

#include "app/command/call.h"
#include "store/key/master_key.h"

/* Creates PATH durably. Only its owner can read it, and the server's group if root writes it.
 * PH_ECONFLICT: PATH exists, and was left alone. */
int ph_key_file_write(const char *path, const struct ph_master_key *key, struct ph_error *err) PH_MUST_USE;

/* The same, but creates missing directories, and accepts a file that exists. */
int ph_key_file_install(const char *path, const struct ph_master_key *key, struct ph_error *err) PH_MUST_USE;

/* Runs `posthouse key generate`. Returns an exit code. */
int ph_cli_key_generate(const struct ph_cli_call *call);

#endif
