/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/schema.h"

#include "app/storage/layers.h"
#include "db/sqlite/sqlite.h"

static int finalize_sqlite(const char *directory, ph_sqlite_schema_each *each, void *ctx,
                           struct ph_error *err)
{
    bool was_finalized = false;
    int result = ph_sqlite_is_finalized(directory, &was_finalized, err);
    if (result == PH_OK && !was_finalized) {
        result = ph_sqlite_finalize(directory, err);
    }
    if (result == PH_OK) {
        each(was_finalized ? "the store is already finalized"
                           : "the store is finalized: build 65c5c32 of 0.1.0 can no longer open it",
             NULL, ctx);
    }
    return result;
}

static void advise_on_sqlite(const char *directory, const struct ph_app_schema_request *request, void *ctx)
{
    bool is_finalized = true;
    struct ph_error ignored = {0}; /* the check has reported what the store lacks */
    if (ph_sqlite_is_finalized(directory, &is_finalized, &ignored) == PH_OK && !is_finalized) {
        request->advise(
            "the store is not finalized, so large attachments take more CPU: once you will not go back to build "
            "65c5c32 of 0.1.0, stop the server and run `posthouse schema finalize` (docs/start/upgrade.md)",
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
        return ph_fail(err, PH_EINVALID, "use posthouse restore to restore a SQLite store");
    }
    if (request->work == PH_APP_SCHEMA_STOP_DERIVED) {
        return ph_fail(err, PH_EINVALID,
                       "a SQLite store has no derived tables to stop: it builds its indexes on first use");
    }
    if (request->work == PH_APP_SCHEMA_FINALIZE) {
        return finalize_sqlite(config->root->data_dir, each, ctx, err);
    }
    /* Deployment scripts run an upgrade before the first start too. It then does nothing. */
    const bool is_upgrade = request->work == PH_APP_SCHEMA_UPGRADE;
    int result = is_upgrade ? PH_OK : ph_layers_require_store(config, err);
    if (result == PH_OK) {
        result = ph_sqlite_schema_work(config->root->data_dir, is_upgrade, each, ctx, err);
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
