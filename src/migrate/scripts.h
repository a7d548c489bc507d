/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads a user's Sieve scripts from the old server: from a Dovecot home directory, or through ManageSieve.
 * Threads: one. Blocking: yes.
 */
#ifndef PH_MIGRATE_SCRIPTS_H
#define PH_MIGRATE_SCRIPTS_H

#include "migrate/imap/remote.h"

/* Limits of one source. The store applies its own limits afterwards. */
enum { PH_SOURCE_SCRIPT_BYTES_MAX = 4 << 20, PH_SOURCE_SCRIPTS_MAX = 1000 };

/* The script index, which an export writes into the directory of the scripts. It has a line "*FILE/NAME" for the active script and
 * "-FILE/NAME" for the others. */
#define PH_SCRIPT_INDEX_FILE "posthouse-scripts"

struct ph_script_receiver {
    void *ctx;
    /* NAME and TEXT are valid during the call. An error ends the reading. */
    int (*script)(void *ctx, const char *name, struct ph_bytes text, bool is_active, struct ph_error *err);
    /* Reports a script that cannot be read. The others are still read. */
    void (*problem)(void *ctx, const char *where, const char *text);
};

/* Reads sieve/NAME.sieve and .dovecot.sieve from the home directory that belongs to the mail at PATH. Finding none is no error.
 * Both functions set *OUT_IS_OFF if they have read the user's script storage, and no script in it is active. */
int ph_source_scripts_read(const char *path, const struct ph_script_receiver *receiver, bool *out_is_off,
                           struct ph_error *err) PH_MUST_USE;

/* Downloads all scripts from the ManageSieve server (RFC 5804) at PORT of the host in OPTIONS. It logs in with SASL PLAIN, after
 * STARTTLS unless OPTIONS turns TLS off. */
int ph_source_scripts_fetch(const struct ph_remote_options *options, unsigned port,
                            const struct ph_script_receiver *receiver, bool *out_is_off,
                            struct ph_error *err) PH_MUST_USE;

#endif
