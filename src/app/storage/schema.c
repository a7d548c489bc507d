/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/schema.h"

#include <unistd.h>

#include "admin/recovery/recovery.h"
#include "app/storage/ask.h"
#include "app/storage/encryption.h"
#include "app/storage/layers.h"
#include "app/storage/layers_files.h"
#include "base/local.h"
#include "db/restored.h"
#include "db/sqlite/sqlite.h"

/* Skips UIDs and MODSEQs. The age of the copy is unknown, so this relies on the date-based minimum of db/restored.h. */
static int skip_sqlite_numbers(const struct ph_config *config,
                               void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                               struct ph_error *err)
{
    struct ph_log log;
    PH_LOCAL(ph_layers_close) struct ph_layers layers = {0};
    ph_log_init(&log, STDERR_FILENO, PH_LOG_KV, PH_LOG_WARNING, &ph_clock_system);
    PH_TRY(ph_layers_require_store(config, err));
    PH_TRY(ph_become_owner(config->root->data_dir, err));
    PH_TRY(ph_layers_open_restored(&layers, config, &log, err));
    if (layers.is_mirror) {
        return ph_fail(err, PH_EINVALID, "this store is a mirror's copy, which issues no UIDs");
    }
    const struct ph_admin admin = ph_layers_admin(&layers);
    PH_TRY(ph_db_skip_numbers(layers.db, 0, err));
    PH_TRY(ph_recovery_prepare(&admin, &admin, err)); /* for `mirror recover` */
    each("UIDs and MODSEQs now continue above any that were issued after this copy was made", NULL, ctx);
    return PH_OK;
}

int ph_app_schema(const struct ph_config *config, const struct ph_app_schema_request *request,
                  void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                  struct ph_error *err)
{
    if (config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA) {
        PH_TRY(request->work == PH_APP_SCHEMA_CHECK ? ph_layers_check_machine(config, err) : PH_OK);
        return ph_app_cassandra_schema(config, request, each, ctx, err);
    }
    if (request->work == PH_APP_SCHEMA_CREATE) {
        return ph_fail(err, PH_EINVALID,
                       "a SQLite store is created automatically when the server first starts");
    }
    if (request->work == PH_APP_SCHEMA_RESTORED) {
        return skip_sqlite_numbers(config, each, ctx, err);
    }
    if (request->work == PH_APP_SCHEMA_STOP_DERIVED) {
        return ph_fail(err, PH_EINVALID,
                       "a SQLite store has no derived tables to stop: it builds its indexes on first use");
    }
    if (request->work == PH_APP_SCHEMA_CONFIRM_REPLICATION) {
        return ph_fail(err, PH_EINVALID,
                       "schema confirm-replication is for Cassandra, but store.engine is sqlite");
    }
    if (request->work == PH_APP_SCHEMA_UPGRADE) {
        return ph_fail(err, PH_EINVALID, "--profile is for Cassandra, but store.engine is sqlite");
    }
    PH_TRY(ph_layers_require_store(config, err));
    const int result = ph_sqlite_check_format(config->root->data_dir, err);
    if (result ==
        PH_ECORRUPT) { /* an empty table in place of a lost one would hide the loss, so no statement is offered */
        each(err->text, NULL, ctx);
        return PH_OK;
    }
    return result == PH_ENOTFOUND ? PH_OK : result; /* the first start creates the tables */
}

/* A store that does not exist yet accepts any key. */
static int check_key(const struct ph_config *config, struct ph_error *err)
{
    struct ph_key_row row;
    struct ph_error cause = {0};
    const int result = ph_app_encryption_check(config, &row, &cause);
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_app_schema_with_key(const struct ph_config *config, struct ph_app_schema_request request,
                           void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                           struct ph_error *err)
{
    struct ph_db_key_row key_row = {0};
    if (request.work == PH_APP_SCHEMA_CONFIRM_REPLICATION) { /* the key row cannot be read before it */
        return ph_app_schema(config, &request, each, ctx, err);
    }
    int result = check_key(config, err);
    result = result == PH_OK ? ph_app_encryption_prepare(config, &key_row, err) : result;
    request.keyspace.new_key_row = key_row.is_encrypted ? key_row.text : NULL;
    result = result == PH_OK ? ph_app_schema(config, &request, each, ctx, err) : result;
    /* Another command may have created the keyspace in the meantime. */
    return result == PH_OK && key_row.is_encrypted ? check_key(config, err) : result;
}

int ph_app_store_separator(const struct ph_config *config, bool *out_is_slash, struct ph_error *err)
{
    return config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA
               ? ph_app_cassandra_separator(config, out_is_slash, err)
               : ph_sqlite_separator(config->root->data_dir, out_is_slash, err);
}
