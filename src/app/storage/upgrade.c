/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of the store decides how the configuration file is read, but only that file says where the store is. So the file is
 * converted and loaded twice, both times in memory.
 */
#include "app/storage/upgrade.h"

#include "app/storage/cassandra.h"
#include "app/storage/encryption.h"
#include "app/storage/layers.h"
#include "app/storage/layers_files.h"
#include "app/storage/schema.h"
#include "app/storage/store_owner.h"
#include "app/storage/store_record.h"
#include "base/local.h"
#include "base/thread.h"
#include "db/format.h"
#include "upgrade/config.h"
#include "upgrade/sqlite.h"

enum { PATIENCE_MS = 10000, PAUSE_MS = 50 };

struct run {
    const struct ph_config *config;
    const struct ph_upgrade_report *report;
    bool is_restored;
    struct ph_store_owner owner;
    enum ph_upgrade_state state;
    struct ph_upgrade_origin origin;
    bool is_old_machine;
    struct ph_error *err;
};

static bool is_cassandra(const struct run *run)
{
    return run->config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
}

static const char *data_dir(const struct run *run)
{
    return run->config->root->data_dir;
}

/* ---- The stages that work on the store ---- */

static int look_at_sqlite(struct run *run)
{
    PH_LOCAL(ph_store_record_close)
    struct ph_store_record *record = run->is_restored ? NULL : ph_store_record_find(run->config);
    struct ph_upgrade_sqlite found;
    struct ph_key_row key_row;
    PH_TRY(ph_layers_check_files(&(struct ph_layers){.config = run->config, .record = record}, run->err));
    PH_TRY(ph_upgrade_sqlite_look(data_dir(run), run->report->is_dry_run, &found, run->err));
    run->state = found.state;
    run->origin = found.origin;
    if (!ph_upgrade_is_due(run->state)) {
        return PH_OK;
    }
    /* The first write would make a missing write-ahead log useless. */
    PH_TRY(ph_store_record_check_mark(record, found.site_mark, data_dir(run), run->err));
    PH_TRY(ph_key_row_parse(&found.key_row, &key_row, run->err));
    return ph_app_encryption_check_row(run->config, &key_row, run->err);
}

static int look_at_cassandra(struct run *run)
{
    struct ph_key_row key_row;
    run->is_old_machine = ph_layers_check_machine(run->config, NULL) != PH_OK;
    PH_TRY(ph_app_cassandra_upgrade_look(run->config, run->report->is_dry_run, &run->state, &run->origin,
                                         run->err));
    const int result =
        ph_upgrade_is_due(run->state) ? ph_app_encryption_check(run->config, &key_row, run->err) : PH_OK;
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int begin(struct run *run)
{
    return is_cassandra(run)
               ? ph_app_cassandra_upgrade_begin(run->config, &run->origin, run->report, run->err)
               : ph_upgrade_sqlite_begin(data_dir(run), &run->origin, run->report, run->err);
}

/* For a keyspace that needs no conversion: one of James, or one that has lost a table. */
static int complete_keyspace(struct run *run)
{
    const struct ph_app_schema_request request = {.work = PH_APP_SCHEMA_UPGRADE,
                                                  .keyspace = ph_app_cassandra_keyspace(run->config),
                                                  .is_dry_run = run->report->is_dry_run};
    return ph_app_schema_with_key(run->config, request, run->report->each, run->report->ctx, run->err);
}

static int mark_machine(struct run *run)
{
    ph_upgrade_say(run->report, "record in %s that this machine's configuration is converted", data_dir(run));
    return run->report->is_dry_run ? PH_OK : ph_layers_mark_machine(run->config, run->err);
}

/* The site's record of the store is left as it is: neither the identity nor the mark changes. */
static int convert_rows(struct run *run)
{
    struct ph_upgrade upgrade = {.origin = run->origin,
                                 .report = run->report,
                                 .has_directory = run->config->root->ldap.urls_count > 0};
    if (run->origin.has_unbound_values) {
        ph_upgrade_say(run->report, "bind the encrypted values to their rows");
    }
    if (run->report->is_dry_run) {
        return ph_upgrade_rows(&upgrade, run->err);
    }
    struct ph_config_root root = *run->config->root;
    struct ph_config config = *run->config;
    root.ldap.urls_count = 0; /* the directory may be down, and must not rename accounts during a step */
    config.root = &root;
    config.is_upgrading = true;
    struct ph_log log;
    ph_layers_log(&config, &log);
    log.level = log.level < PH_LOG_WARNING ? PH_LOG_WARNING : log.level;
    PH_LOCAL(ph_layers_close) struct ph_layers layers = {0};
    PH_TRY(ph_layers_open_upgrading(&layers, &config, &log, &upgrade, run->err));
    const struct ph_admin admin = ph_layers_admin(&layers);
    upgrade.admin = &admin;
    return ph_upgrade_rows(&upgrade, run->err);
}

static int finish(struct run *run)
{
    if (run->report->is_dry_run) {
        return PH_OK;
    }
    return is_cassandra(run) ? ph_app_cassandra_upgrade_finish(run->config, run->err)
                             : ph_upgrade_sqlite_finish(data_dir(run), run->err);
}

static int as_owner(struct run *run, int (*stage)(struct run *run))
{
    ph_store_owner_enter(&run->owner);
    const int result = stage(run);
    ph_store_owner_leave(&run->owner);
    return result;
}

/* A server or a command may take the store's lock between two stages. It finds the upgrade unfinished, and releases it. */
static int patiently(struct run *run, int (*stage)(struct run *run))
{
    int result = as_owner(run, stage);
    for (unsigned waited_ms = 0; result == PH_EBUSY && waited_ms < PATIENCE_MS; waited_ms += PAUSE_MS) {
        ph_sleep_ms(PAUSE_MS);
        result = as_owner(run, stage);
    }
    return result;
}

static int look(struct run *run)
{
    PH_TRY(ph_store_owner_find(data_dir(run), &run->owner, run->err));
    return as_owner(run, is_cassandra(run) ? look_at_cassandra : look_at_sqlite);
}

/* ---- A site ---- */

struct site {
    struct ph_upgrade_config file;
    struct ph_config *config; /* loaded from the converted text */
};

static void site_fini(struct site *site)
{
    ph_config_free(&site->config);
    ph_upgrade_config_fini(&site->file);
}

/* The conversion moves lines, so the mistakes are reported from the file as it is, if they show there. */
static void find_mistakes_in_file(struct ph_config_source source, struct ph_buf *problems)
{
    PH_LOCAL(ph_config_free) struct ph_config *config = NULL;
    PH_LOCAL_BUF(all, PH_CONFIG_PROBLEMS_MAX);
    PH_LOCAL_BUF(mistakes, PH_CONFIG_PROBLEMS_MAX);
    if (ph_config_load(&source, &config, &all, &(struct ph_error){0}) != PH_EINVALID) {
        return;
    }
    for (struct ph_bytes rest = ph_buf_view(&all); rest.len > 0;) {
        const struct ph_bytes line = ph_bytes_first(rest, ph_bytes_find(rest, '\n') + 1);
        if (ph_bytes_starts(line, PH_BYTES("--set")) ||
            memmem(line.ptr, line.len, PH_DB_UPGRADE_ADVICE, strlen(PH_DB_UPGRADE_ADVICE)) == NULL) {
            ph_buf_bytes(&mistakes, line);
        }
        rest = ph_bytes_from(rest, line.len);
    }
    if (mistakes.len > 0) {
        ph_buf_clear(problems);
        ph_buf_bytes(problems, ph_buf_view(&mistakes));
    }
}

static int load(struct site *site, struct ph_config_source source, bool is_old, struct ph_buf *problems,
                struct ph_error *err)
{
    PH_LOCAL(site_fini) struct site previous = *site;
    *site = (struct site){0};
    ph_buf_clear(problems);
    PH_TRY(ph_upgrade_config_read(source.path, is_old, &site->file, err));
    struct ph_config_source converted = source;
    converted.text = ph_buf_view(&site->file.text);
    const int result = ph_config_load(&converted, &site->config, problems, err);
    if (result == PH_EINVALID && site->file.differs) {
        find_mistakes_in_file(source, problems);
    }
    PH_TRY(result);
    ph_config_read_keys(site->config, NULL);
    return PH_OK;
}

static int convert_site(struct run *run, const struct ph_upgrade_config *file)
{
    const bool is_due = ph_upgrade_is_due(run->state);
    ph_upgrade_config_report_level(file, run->report);
    PH_TRY(is_due ? as_owner(run, begin) : PH_OK);
    ph_upgrade_config_report(file, run->report);
    PH_TRY(run->report->is_dry_run ? PH_OK : ph_upgrade_config_write(file, run->report, run->err));
    PH_TRY(run->is_old_machine ? as_owner(run, mark_machine) : PH_OK);
    PH_TRY(is_due ? patiently(run, convert_rows) : PH_OK);
    if (is_due) {
        return patiently(run, finish);
    }
    return is_cassandra(run) ? as_owner(run, complete_keyspace) : PH_OK;
}

static void say_outcome(const struct run *run, const struct ph_upgrade_config *file)
{
    if (run->state == PH_UPGRADE_NO_STORE && !is_cassandra(run)) {
        ph_upgrade_say(run->report, "there is no store in %s", data_dir(run));
    }
    if (!ph_upgrade_is_due(run->state) && !run->is_old_machine && !file->differs) {
        return;
    }
    if (run->report->is_dry_run) {
        ph_upgrade_say(run->report, "this was a dry run: nothing was changed");
    } else {
        ph_upgrade_say(run->report, "the upgrade to format %d is complete", PH_DB_FORMAT);
    }
}

int ph_app_upgrade(const struct ph_app_upgrade_request *request, struct ph_buf *problems,
                   struct ph_error *err)
{
    PH_LOCAL(site_fini) struct site site = {0};
    struct run run = {.report = request->report, .is_restored = request->is_restored, .err = err};
    /* An old file without a removed key may load only after its conversion. */
    const bool loads_as_it_is = load(&site, request->source, false, problems, err) == PH_OK;
    PH_TRY(loads_as_it_is ? PH_OK : load(&site, request->source, true, problems, err));
    run.config = site.config;
    PH_TRY(run.is_restored && is_cassandra(&run) ? PH_OK : look(&run));
    if (run.is_restored && !ph_upgrade_is_due(run.state)) {
        return PH_OK;
    }
    PH_TRY(load(&site, request->source, ph_upgrade_is_due(run.state) || run.is_old_machine, problems, err));
    run.config = site.config;
    if (run.state != PH_UPGRADE_BEGUN) {
        run.origin.level = site.file.level;
    }
    PH_TRY(run.report->is_dry_run ? PH_OK : ph_upgrade_config_check_writable(&site.file, err));
    PH_TRY(convert_site(&run, &site.file));
    say_outcome(&run, &site.file);
    return PH_OK;
}

/* ---- A copy ---- */

static void say_nothing(const char *text, const char *statement, void *ctx)
{
    (void)text;
    (void)statement;
    (void)ctx;
}

static const struct ph_upgrade_report silent = {.each = say_nothing};

static int begin_copy(const char *directory, unsigned level, struct ph_error *err)
{
    struct ph_upgrade_sqlite found;
    PH_TRY(ph_upgrade_sqlite_look(directory, false, &found, err));
    found.origin.level = level;
    return found.state == PH_UPGRADE_NEEDED ? ph_upgrade_sqlite_begin(directory, &found.origin, &silent, err)
                                            : PH_OK;
}

int ph_app_upgrade_begin_copy(const char *directory, unsigned level, struct ph_error *err)
{
    struct ph_store_owner owner;
    int result = ph_store_owner_find(directory, &owner, err);
    ph_store_owner_enter(&owner);
    result = result == PH_OK ? begin_copy(directory, level, err) : result;
    ph_store_owner_leave(&owner);
    return result;
}

int ph_app_upgrade_copy(const struct ph_config *config, const struct ph_upgrade_report *report,
                        struct ph_error *err)
{
    struct run run = {.config = config, .report = &silent, .err = err};
    PH_TRY(look(&run));
    if (!ph_upgrade_is_due(run.state)) {
        return PH_OK;
    }
    PH_TRY(as_owner(&run, begin));
    run.report = report != NULL ? report : &silent;
    PH_TRY(patiently(&run, convert_rows));
    return patiently(&run, finish);
}
