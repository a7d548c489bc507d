/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A write to a removed file succeeds, and is lost when the file is closed. So the writer checks the paths before each commit. This job also
 * checks an idle store and the content of the files, and ends the doubt when a file is back.
 */
#include "app/server/store_watch.h"

#include <unistd.h>

#include "account/set_up.h"
#include "app/server/server.h"
#include "app/storage/store_record.h"
#include "base/local.h"
#include "base/periodic.h"
#include "blob/segment/open_files.h"
#include "blob/segment/unnamed.h"
#include "db/evidence.h"
#include "db/sqlite/open_files.h"

enum { INTERVAL_MS = 5000, RUNS_PER_RECORD = 12 };

static bool is_sqlite(const struct ph_server *server)
{
    return server->root.store.engine == PH_CONFIG_ENGINE_SQLITE;
}

static void report_record(const struct ph_server *server, const struct ph_error *err)
{
    ph_problem_raise(&server->log, &(struct ph_problem){.id = PH_PROBLEM_STORE_RECORD, .text = err->text});
}

void ph_store_watch_prepare(struct ph_server *server)
{
    const char *config_path = ph_cli_config_path(server->call);
    const uid_t owner = server->privileges.has_user ? server->privileges.uid : geteuid();
    struct ph_error err = {0};
    if (server->standby.mode == PH_MODE_MIRROR) {
        ph_store_record_forget(config_path,
                               server->root.data_dir); /* a promotion makes the mirror's store the site's */
    } else if (server->standby.mode == PH_MODE_SERVE && is_sqlite(server) &&

               ph_store_record_open(config_path, owner, &server->store_watch.record, &err) != PH_OK) {
        report_record(server, &err);
    }
}

/* A store that has not been set up is not recorded, so that the one from the package's first start can be replaced. */
static void record_store(void *ctx)
{
    struct ph_server *server = ctx;
    struct ph_error err = {0};
    if (server->store_watch.record == NULL ||
        ph_accounts_check_set_up(server->layers.accounts, &err) != PH_OK) {
        return;
    }
    server->store_watch.runs_until_record = RUNS_PER_RECORD;
    if (ph_store_record_write(server->store_watch.record, server->layers.db, server->root.data_dir, &err) ==
        PH_OK) {
        ph_problem_clear(&server->log, PH_PROBLEM_STORE_RECORD, NULL);
    } else {
        report_record(server, &err);
    }
}

static void watch_age(struct ph_server *server)
{
    ph_segment_unnamed_doubt(server->layers.blobs);
    if (server->store_watch.runs_until_record > 1) {
        server->store_watch.runs_until_record--;
    } else {
        record_store(server);
    }
}

static int check_files(const struct ph_layers *layers, struct ph_error *err)
{
    PH_TRY(ph_sqlite_check_open_files(layers->db, err));
    return ph_segment_store_check_open_files(layers->blobs, err);
}

static int run(void *ctx, struct ph_error *err)
{
    const struct ph_server *server = ctx;
    struct ph_evidence *evidence = ph_db_evidence(server->layers.db);
    const int result = check_files(&server->layers, err);
    if (result == PH_ECONFLICT) {
        ph_sqlite_doubt_open_files(server->layers.db, err->text);
        return PH_OK;
    }
    if (result == PH_OK) {
        ph_evidence_confirm(evidence, PH_PROBLEM_STORE_FILES);
        watch_age(ctx);
    }
    return result;
}

int ph_store_watch_start(struct ph_server *server, struct ph_error *err)
{
    if (!is_sqlite(server)) {
        return PH_OK;
    }
    record_store(server);
    ph_segment_store_watch_open_files(server->layers.blobs);
    PH_TRY(ph_sqlite_watch_open_files(server->layers.db, err));
    server->store_watch.job = ph_periodic_new(&(struct ph_periodic_options){.name = "store-files",
                                                                            .interval_ms = INTERVAL_MS,
                                                                            .run = run,
                                                                            .finish = record_store,
                                                                            .ctx = server,
                                                                            .log = &server->log});
    return ph_periodic_start(server->store_watch.job, err);
}

void ph_store_watch_fini(struct ph_store_watch *watch)
{
    ph_periodic_free(&watch->job);
    ph_store_record_close(&watch->record);
}
