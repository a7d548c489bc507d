/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens the data directory of a stopped SQLite store without changing it. The directory may be read-only, and as a crash left it.
 * Threads: one. Blocking.
 */
#ifndef PH_APP_CLI_OLD_STORE_H
#define PH_APP_CLI_OLD_STORE_H

#include "app/cli/side_store.h"

/* Must not move while it is open. */
struct ph_old_store {
    struct ph_side_store side;
    char *directory;
    char *temporary;
    int lock;
    bool has_bad_blocks;   /* some could not be read, and are zeros in the copy */
    bool has_lost_commits; /* its segments or lost/ may have mail that its database lacks */
    bool lacks_settings;   /* as in db/sqlite/salvage.h */
};

/* Opens the store to recover its mail. A damaged database is salvaged with the help of the store in the directory REFERENCE
 * (db/sqlite/salvage.h), and has the doubt PH_PROBLEM_DAMAGE. CONFIG is borrowed.
 * PH_EBUSY: a process has the store open. Call ph_old_store_close after an error too. */
int ph_old_store_open(struct ph_old_store *store, const struct ph_config *config, const char *directory,
                      const char *reference, struct ph_error *err) PH_MUST_USE;
/* LEVEL is as in struct ph_upgrade_origin, for a store that must be converted. */
int ph_old_store_open_of_level(struct ph_old_store *store, const struct ph_config *config,
                               const char *directory, const char *reference, unsigned level,
                               struct ph_error *err) PH_MUST_USE;
/* Returns what to do about has_lost_commits. */
const char *ph_old_store_lost_commits(const struct ph_old_store *store, struct ph_arena *arena);
/* Fails if the temporary files cannot be removed. */
int ph_old_store_close(struct ph_old_store *store, struct ph_error *err) PH_MUST_USE;

/* ---- The site's own store, for a command that only reads ---- */

/* Reports whether the site has a SQLite store on a read-only file system. */
bool ph_site_is_read_only(const struct ph_config *config);

/* Must not move while it is open. */
struct ph_site_reader {
    struct ph_channel *channel;
    bool is_copy; /* CHANNEL belongs to OLD */
    struct ph_old_store old;
};

/* Works like ph_channel_open. Opening a store writes to it, so a stopped one on a read-only file system is opened as an old store,
 * with a warning. Its damage is left as it is. Call ph_site_reader_close after an error too. */
int ph_site_reader_open(struct ph_site_reader *reader, const struct ph_config *config,
                        struct ph_error *err) PH_MUST_USE;
/* Accepts a zeroed READER. */
void ph_site_reader_close(struct ph_site_reader *reader);

#endif
