/* SPDX-License-Identifier: Apache-2.0 */
/* An ordinary reader creates the write-ahead log and its index. An immutable one does not, but ignores a log that a crash left. */
#include "db/sqlite/peek.h"

#include <sqlite3.h>
#include <unistd.h>

static const char *uri_of(const char *directory, struct ph_arena *arena)
{
    const char *escaped = "";
    for (const char *at = directory; *at != '\0'; at++) {
        escaped = ph_arena_printf(arena, "%s%%%02x", escaped, (unsigned char)*at);
    }
    const bool has_log = access(ph_arena_printf(arena, "%s/posthouse.db-wal", directory), F_OK) == 0;
    return ph_arena_printf(arena, "file:%s/posthouse.db?%s", escaped,
                           has_log ? "readonly_shm=1" : "immutable=1");
}

/* Returns SQLITE_DONE or an error. */
static int list_keys(sqlite3 *db, const struct ph_uuid *id, const char *prefix,
                     void (*each)(const char *key, void *ctx), void *ctx)
{
    static const char text[] =
        "SELECT key FROM annotation WHERE mailboxId = ?1 AND substr(CAST(key AS TEXT), 1, length(?2)) = ?2";
    sqlite3_stmt *statement = NULL;
    uint8_t octets[PH_UUID_BYTES];
    ph_uuid_to_sortable(id, octets);
    int code = sqlite3_exec(db, "SELECT 1 FROM sqlite_schema LIMIT 1", NULL, NULL, NULL);
    if (code == SQLITE_OK && sqlite3_table_column_metadata(db, NULL, "annotation", NULL, NULL, NULL, NULL,
                                                           NULL, NULL) == SQLITE_ERROR) {
        return SQLITE_DONE;
    }
    code = code == SQLITE_OK ? sqlite3_prepare_v2(db, text, -1, &statement, NULL) : code;
    code = code == SQLITE_OK ? sqlite3_bind_blob(statement, 1, octets, PH_UUID_BYTES, SQLITE_STATIC) : code;
    code = code == SQLITE_OK ? sqlite3_bind_text(statement, 2, prefix, -1, SQLITE_STATIC) : code;
    code = code == SQLITE_OK ? sqlite3_step(statement) : code;
    for (; code == SQLITE_ROW; code = sqlite3_step(statement)) {
        const char *key = (const char *)sqlite3_column_text(statement, 0);
        each(key == NULL ? "" : key, ctx);
    }
    (void)sqlite3_finalize(statement);
    return code;
}

int ph_sqlite_peek_annotation_keys(const char *directory, const struct ph_uuid *id, const char *prefix,
                                   void (*each)(const char *key, void *ctx), void *ctx, struct ph_error *err)
{
    struct ph_arena arena;
    sqlite3 *db = NULL;
    ph_arena_init(&arena, 0);
    int code = sqlite3_open_v2(uri_of(directory, &arena), &db, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI, NULL);
    code = code == SQLITE_OK ? list_keys(db, id, prefix, each, ctx) : code;
    (void)sqlite3_close(db);
    ph_arena_fini(&arena);
    return code == SQLITE_DONE
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "%.160s/posthouse.db: %s", directory, sqlite3_errstr(code));
}
