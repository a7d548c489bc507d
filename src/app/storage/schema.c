/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/schema.h"

#include <unistd.h>

#include "admin/recovery/recovery.h"
#include "app/storage/ask.h"
#include "app/storage/layers.h"
#include "base/local.h"
#include "db/restored.h"
#include "db/sqlite/sqlite.h"

static bool is_encrypted(const char *directory)
{
    struct ph_db_key_row row = {0};
    return ph_sqlite_key_row(directory, &row, &(struct ph_error){0}) == PH_OK && row.is_encrypted;
}

static int finalize_sqlite(const struct ph_config *config, ph_sqlite_schema_each *each, void *ctx,
                           struct ph_error *err)
{
    const char *text = "the store is already finalized";
    bool was_finalized = false;
    int result = ph_sqlite_is_finalized(config->root->data_dir, &was_finalized, err);
    if (result == PH_OK && !was_finalized) {
        result = ph_sqlite_finalize(config->root->data_dir, err);
        text = "the store is finalized";
    }
    if (result == PH_OK) {
        each(text, NULL, ctx);
    }
    return result;
}

/* Skips UIDs and MODSEQs. The age of the copy is unknown, so this relies on the date-based minimum of db/restored.h. */
static int skip_sqlite_numbers(const struct ph_config *config, ph_sqlite_schema_each *each, void *ctx,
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

static void advise_on_sqlite(const char *directory, const struct ph_app_schema_request *request, void *ctx)
{
    bool is_finalized = true;
    struct ph_error ignored = {0}; /* the check has reported what the store lacks */
    if (ph_sqlite_is_finalized(directory, &is_finalized, &ignored) == PH_OK && !is_finalized) {
        request->advise(
            is_encrypted(directory)
                ? "the store is not finalized, so new encrypted values are not bound to their rows: once you will not go "
                  "back to 0.2.0, stop the server and run `posthouse schema finalize` (docs/start/upgrade.md)"
                : "the store is not finalized, so large attachments take more CPU: once you will not go back to "
                  "0.1.0, stop the server and run `posthouse schema finalize` (docs/start/upgrade.md)",
            ctx);
    }
}

int ph_app_schema(const struct ph_config *config, const struct ph_app_schema_request *request,
                  void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                  struct ph_error *err)
{
    if (config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA) {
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
    if (request->work == PH_APP_SCHEMA_FINALIZE) {
        return finalize_sqlite(config, each, ctx, err);
    }
    /* Deployment scripts run an upgrade before the first start too. It then does nothing. */
    const bool is_upgrade = request->work == PH_APP_SCHEMA_UPGRADE;
    int result =
        is_upgrade ? ph_layers_refuse_partial_store(config, err) : ph_layers_require_store(config, err);
    if (result == PH_OK) {
        result = ph_sqlite_schema_work(config->root->data_dir, is_upgrade, each, ctx, err);
    }
    if (result == PH_OK && is_upgrade && !request->is_dry_run) {
        result = ph_sqlite_move_summaries(config->root->data_dir, each, ctx, err);
    }
    if (result == PH_OK && request->work == PH_APP_SCHEMA_CHECK && request->advise != NULL) {
        advise_on_sqlite(config->root->data_dir, request, ctx);
    }
    return result;
}

int ph_app_store_separator(const struct ph_config *config, bool *out_is_slash, struct ph_error *err)
{
    return config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA
               ? ph_app_cassandra_separator(config, out_is_slash, err)
               : ph_sqlite_separator(config->root->data_dir, out_is_slash, err);
}
