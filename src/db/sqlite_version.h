/* SPDX-License-Identifier: Apache-2.0 */
/* The schema version of a finalized SQLite store, for the layers that read PH_STMT_QUEUE_VERSION_GET. See db/sqlite/schema.c. */
#ifndef PH_DB_SQLITE_VERSION_H
#define PH_DB_SQLITE_VERSION_H

enum { PH_SQLITE_FINALIZED_VERSION = 7 };

#endif
