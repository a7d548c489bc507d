/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Releases up to 0.3.0 wrote the envelope and structure of a message into messageIdTable, whose rows then overflow their pages.
 *
 * The move deletes each row and inserts it again, because SQLite would not merge the pages of rows that shrink in place. The freed
 * pages hold the new rows. Triggers are off, because no message changes.
 */
#include "upgrade/sqlite_summaries.h"

#include <errno.h>

#include "base/local.h"

static const char start_sql[] = "PRAGMA wal_autocheckpoint = 1000;"
                                "CREATE TEMP TABLE batch AS SELECT * FROM messageIdTable LIMIT 0;"
                                "CREATE TEMP TABLE position AS SELECT x'' AS mailboxId, 0 AS uid";

static const char read_sql[] =
    "BEGIN IMMEDIATE; DELETE FROM batch;"
    "INSERT INTO batch SELECT * FROM messageIdTable WHERE (mailboxId, uid) > (SELECT mailboxId, uid FROM position) "
    "AND (envelope IS NOT NULL OR bodystructure IS NOT NULL) ORDER BY mailboxId, uid LIMIT 1000";

/* A row can have a summary in both places. */
static const char move_sql[] =
    "UPDATE batch SET envelope = coalesce(batch.envelope, s.envelope), "
    "bodystructure = coalesce(batch.bodystructure, s.bodystructure) FROM messageSummary s "
    "WHERE s.id = batch.summary AND s.mailboxId = batch.mailboxId AND s.uid = batch.uid;"
    "DELETE FROM messageSummary WHERE id IN (SELECT s.id FROM batch CROSS JOIN messageSummary s "
    "ON s.id = batch.summary AND s.mailboxId = batch.mailboxId AND s.uid = batch.uid);"
    "DELETE FROM messageIdTable WHERE (mailboxId, uid) IN (SELECT mailboxId, uid FROM batch);"
    "UPDATE batch SET summary = rowid + (SELECT ifnull(max(id), 0) FROM messageSummary);"
    "INSERT INTO messageSummary SELECT summary, mailboxId, uid, envelope, bodystructure FROM batch;"
    "UPDATE batch SET envelope = NULL, bodystructure = NULL;"
    "INSERT INTO messageIdTable SELECT * FROM batch;"
    "UPDATE position SET (mailboxId, uid) = (SELECT mailboxId, uid FROM batch ORDER BY rowid DESC LIMIT 1);"
    "COMMIT";

static int run(struct ph_sqlite_connection *connection, const char *sql, struct ph_error *err)
{
    errno = 0;
    return sqlite3_exec(connection->handle, sql, NULL, NULL, NULL) == SQLITE_OK
               ? PH_OK
               : ph_sqlite_fail(connection, err, "cannot move the message summaries");
}

int ph_upgrade_move_summaries(struct ph_sqlite_connection *connection, const struct ph_upgrade_report *report,
                              struct ph_error *err)
{
    long long moved = 0;
    (void)sqlite3_db_config(connection->handle, SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, NULL);
    PH_TRY(run(connection, start_sql, err));
    for (;;) {
        PH_TRY(run(connection, read_sql, err));
        const int count = sqlite3_changes(connection->handle);
        if (count == 0) {
            break;
        }
        PH_TRY(run(connection, move_sql, err));
        moved += count;
    }
    PH_TRY(run(connection, "COMMIT", err));
    if (moved > 0) {
        ph_upgrade_say(report, "moved the summaries of %lld messages into their own table", moved);
    }
    return PH_OK;
}
