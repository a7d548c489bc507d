/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns a temporary copy of a damaged database into a healthy one, so that its mail can be recovered. The result may lack rows, and
 * may have rows of another state of the store, so it must never be served.
 *
 * Threads: one. Blocking.
 */
#ifndef PH_DB_SQLITE_SALVAGE_H
#define PH_DB_SQLITE_SALVAGE_H

#include "base/error.h"

struct ph_sqlite_salvage {
    bool is_damaged;
    bool lacks_places;   /* rows of blobs or segments, which the segment files can replace */
    bool lacks_settings; /* rows of accounts or settings, so an absent one was not necessarily removed */
    char tables[120];    /* the names of those that could not be read completely; may be truncated */
};

/* Checks the database in DIRECTORY, which no process has open, and replaces it if it is damaged. REFERENCE is the directory of
 * another state of the same store, which may be in use. It is ignored if it is NULL, unreadable or of another store.
 * PH_ECORRUPT: the schema cannot be read. */
int ph_sqlite_salvage(const char *directory, const char *reference, struct ph_sqlite_salvage *out_salvage,
                      struct ph_error *err) PH_MUST_USE;

#endif
