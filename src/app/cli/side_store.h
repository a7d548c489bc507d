/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A SQLite store that a command opens in addition to the configured one: an unpacked backup, or a copy.
 *
 * It has no LDAP, text index, sending, vault, history or audit log of its own, so only the command changes it. Root acts as the
 * owner of the directory (app/storage/channel.h). Threads: one.
 */
#ifndef PH_APP_CLI_SIDE_STORE_H
#define PH_APP_CLI_SIDE_STORE_H

#include "app/storage/channel.h"

struct ph_upgrade_report;

/* Must not move while it is open. */
struct ph_side_store {
    struct ph_config_root root;
    struct ph_config config;
    struct ph_channel *channel; /* NULL: closed */
};

/* Returns the master key for the side stores of CONFIG, or NULL. */
struct ph_master_key *ph_side_store_key(const struct ph_config *config);

/* Opens the store in DIRECTORY, with the other settings of CONFIG, which is borrowed. With SEPARATOR '.' or '/' a missing store
 * is created with that hierarchy separator; with '\0' the store must exist. If CONFIG has a key, a new store is encrypted with a data
 * key of its own. A store of another format is converted in place, so DIRECTORY must be the command's own. PH_EBUSY: another process has it. */
int ph_side_store_open(struct ph_side_store *store, const struct ph_config *config, const char *directory,
                       char separator, struct ph_error *err) PH_MUST_USE;
/* The same for a store that exists. REPORT gets the steps of its conversion, and what they find. */
int ph_side_store_open_reporting(struct ph_side_store *store, const struct ph_config *config,
                                 const char *directory, const struct ph_upgrade_report *report,
                                 struct ph_error *err) PH_MUST_USE;
void ph_side_store_close(struct ph_side_store *store);

/* Creates a private directory in TMPDIR or /var/tmp. The caller frees *OUT_PATH. */
int ph_side_store_make_temporary(char **out_path, struct ph_error *err) PH_MUST_USE;
/* Removes DIRECTORY and everything in it, without following links. A missing directory is no error. */
int ph_side_store_remove(const char *directory, struct ph_error *err) PH_MUST_USE;

#endif
