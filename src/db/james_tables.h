/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tables that only some versions of Apache James create. Posthouse never creates them. It uses those that exist when it
 * opens a shared keyspace, and their statements must not be run otherwise.
 */
#ifndef PH_DB_JAMES_TABLES_H
#define PH_DB_JAMES_TABLES_H

#include "db/db.h"

enum ph_james_tables {
    PH_JAMES_LIMITS_3_8 = 1,         /* maxQuota, domainMaxQuota and defaultMaxQuota2 */
    PH_JAMES_USAGE_3_8 = 2,          /* currentQuota */
    PH_JAMES_USAGE_3_9 = 4,          /* quotaCurrentValue */
    PH_JAMES_VACATION = 8,           /* vacation and vacation_notification_registry */
    PH_JAMES_ATTACHMENTS = 16,       /* attachmentV2 */
    PH_JAMES_MIME_PROPERTIES = 32,   /* not a table: mediaType and the related columns of messageV3 */
    PH_JAMES_SIEVE = 64,             /* sieve and sieve_active */
    PH_JAMES_SIEVE_QUOTA_3_8 = 128,  /* sieve_space, sieve_quota and sieve_cluster_quota */
    PH_JAMES_READS_LIMITS_3_8 = 256, /* not a table: James is 3.8, or has quota.compatibility.mode */
    PH_JAMES_READS_LIMITS_3_9 = 512, /* not a table: it reads quotaLimit */
};

/* Returns whether any of GROUPS is complete. Always false unless the keyspace is shared with James. */
bool ph_db_has_james_tables(const struct ph_db *db, unsigned groups);
/* Returns James's uid.modseq.increment: how far its UIDs and MODSEQs are above their counters. */
uint64_t ph_db_james_increment(const struct ph_db *db);

#endif
