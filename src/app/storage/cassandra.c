/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/cassandra.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "app/storage/residency.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/path_error.h"
#include "base/plural.h"
#include "base/text/small_file.h"
#include "db/cassandra/agreement.h"
#include "db/cassandra/cassandra.h"
#include "db/cassandra/derived.h"
#include "db/cassandra/presence.h"
#include "db/cassandra/replication.h"
#include "db/cassandra/restored_tables.h"
#include "db/format.h"
#include "store/account/account_index.h"
#include "upgrade/cassandra.h"

enum { PASSWORD_MAX = 1024, NODES_MAX = 256, SCHEMA_CHANGE_MS = 120000 };

/* ---- Files ---- */

/* The first line of the file, the caller's to wipe and free. */
static int read_password(const char *path, char **out_password, struct ph_error *err)
{
    *out_password = ph_zalloc(PASSWORD_MAX + 1);
    const int result =
        ph_small_file_line(&(struct ph_small_file){.path = path, .key = "cassandra.password_file"},
                           *out_password, PASSWORD_MAX + 1, err);
    if (result != PH_OK) {
        ph_wipe_free(out_password);
    }
    return result;
}

static bool reread_password(const char *path, char *out, size_t size)
{
    return ph_secret_file_read("cassandra.password_file", path, out, size, &(struct ph_error){0}) == PH_OK;
}

static int check_readable(const char *key, const char *path, struct ph_error *err)
{
    if (path[0] != '\0' && access(path, R_OK) != 0) {
        return ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_READ, path,
                            "cassandra.%s: %.160s", key, path);
    }
    return PH_OK;
}

int ph_app_cassandra_check(const struct ph_config *config, struct ph_error *err)
{
    const struct ph_config_cassandra *section = &config->root->cassandra;
    const struct {
        const char *key;
        const char *path;
    } files[] = {
        {"tls_ca_file", section->tls_ca_file},
        {"tls_certificate_file", section->tls_certificate_file},
        {"tls_key_file", section->tls_key_file},
    };
    int result =
        ph_residency_check_name(section, "cassandra.local_datacenter", section->local_datacenter, err);
    for (size_t i = 0; result == PH_OK && i < sizeof files / sizeof files[0]; i++) {
        result = check_readable(files[i].key, files[i].path, err);
    }
    char *password = NULL;
    if (result == PH_OK && section->password_file[0] != '\0') {
        result = read_password(section->password_file, &password, err);
    }
    ph_wipe_free(&password);
    return result;
}

/* ---- Connecting ---- */

static const char *or_null(const char *text)
{
    return text[0] == '\0' ? NULL : text;
}

/* Borrows from CONFIG; *OUT_PASSWORD, which the options borrow too, is the caller's to wipe and free. */
static int driver_options(const struct ph_config *config, struct ph_cql_options *out, char **out_password,
                          struct ph_error *err)
{
    const struct ph_config_cassandra *section = &config->root->cassandra;
    *out_password = NULL;
    int result = ph_app_cassandra_check(config, err);
    if (result == PH_OK && section->password_file[0] != '\0') {
        result = read_password(section->password_file, out_password, err);
    }
    *out = (struct ph_cql_options){
        .contact_points = (const char *const *)section->contact_points,
        .contact_point_count = section->contact_points_count,
        .local_datacenter = section->local_datacenter,
        .username = or_null(section->username),
        .password = *out_password,
        .tls_ca_file = or_null(section->tls_ca_file),
        .tls_certificate_file = or_null(section->tls_certificate_file),
        .tls_key_file = or_null(section->tls_key_file),
        .tls_verify_host = section->tls_verify_host,
        .request_timeout_ms = section->request_timeout_ms,
        .connect_timeout_ms = section->connect_timeout_ms,
        .connections_per_node = section->connections_per_node,
        .threads = section->threads,
        .password_file = or_null(section->password_file),
        .read_password = reread_password,
    };
    if (result == PH_OK && (section->contact_points_count == 0 || section->local_datacenter[0] == '\0')) {
        result = ph_fail(err, PH_EINVALID,
                         "cassandra.contact_points and cassandra.local_datacenter must both be set");
    }
    return result;
}

/* Whom was asked, behind which what they said stands. */
static int explain(const struct ph_config_cassandra *section, int result, struct ph_error *err)
{
    if (result == PH_EUNAVAILABLE && err != NULL) {
        struct ph_error said = *err;
        return ph_fail(err, result,
                       "no node of datacenter %.40s responds (cassandra.contact_points: %.60s%s): %.100s",
                       section->local_datacenter, section->contact_points[0],
                       section->contact_points_count > 1 ? ", ..." : "", said.text);
    }
    return result;
}

static int open_keyspace(const struct ph_config *config, const struct ph_cassandra_keyspace *keyspace,
                         const struct ph_log *log, bool is_brief, struct ph_db **out_db, struct ph_error *err)
{
    const struct ph_config_cassandra *section = &config->root->cassandra;
    struct ph_cassandra_options options = {
        .keyspace = *keyspace,
        .requests_max = section->requests_max,
        .queue_max = section->requests_waiting_max,
        .prepares_when_used = is_brief,
        .clock = &ph_clock_system,
        .log = log,
        .james_has_old_quotas = section->james_quota_compatibility,
        .james_increment = section->james_uid_increment,
    };
    char *password = NULL;
    *out_db = NULL;
    int result = ph_app_cassandra_residency(config, NULL, err); /* first, because opening writes */
    result = result == PH_OK ? driver_options(config, &options.driver, &password, err) : result;
    if (result == PH_OK) {
        result = explain(section, ph_cassandra_open(&options, out_db, err), err);
    }
    ph_wipe_free(&password);
    return result;
}

int ph_app_cassandra_open(const struct ph_config *config, const struct ph_log *log, bool is_brief,
                          struct ph_db **out_db, struct ph_error *err)
{
    const struct ph_cassandra_keyspace keyspace = ph_app_cassandra_keyspace(config);
    return open_keyspace(config, &keyspace, log, is_brief, out_db, err);
}

int ph_app_cassandra_open_as(const struct ph_config *config, const struct ph_cassandra_keyspace *keyspace,
                             const struct ph_log *log, struct ph_db **out_db, struct ph_error *err)
{
    return open_keyspace(config, keyspace, log, true, out_db, err);
}

int ph_app_cassandra_connect(const struct ph_config *config, unsigned timeout_ms,
                             struct ph_cql_session **out_session, struct ph_error *err)
{
    struct ph_cql_options options;
    char *password = NULL;
    char error[PH_CQL_ERROR_MAX];
    int result = driver_options(config, &options, &password, err);
    if (options.request_timeout_ms < timeout_ms) {
        options.request_timeout_ms = timeout_ms;
    }
    if (result == PH_OK) {
        enum ph_cql_status status = ph_cql_connect(&options, out_session, error);
        result = status == PH_CQL_OK ? PH_OK : ph_cassandra_fail(err, status, false, "Cassandra", error);
        result = explain(&config->root->cassandra, result, err);
    }
    ph_wipe_free(&password);
    return result;
}

/* ---- Following to another profile ---- */

bool ph_app_cassandra_offer(struct ph_db *db, enum ph_cassandra_profile profile)
{
    return ph_cassandra_presence_offer(ph_cassandra_presence_of(db), profile);
}

int ph_app_cassandra_profile_now(const struct ph_config *config, enum ph_cassandra_profile *out_profile,
                                 struct ph_error *err)
{
    struct ph_cql_session *session = NULL;
    struct ph_cassandra_remembered now = {0};
    int result = ph_app_cassandra_connect(config, 0, &session, err);
    if (result == PH_OK) {
        result = ph_cassandra_remembered_read(session, config->root->cassandra.keyspace, &now, err);
        ph_cql_close(session);
    }
    *out_profile = now.profile;
    return result == PH_OK && now.is_changing
               ? ph_fail(err, PH_EBUSY,
                         "`posthouse schema upgrade --profile` has not finished: if it is no longer "
                         "running, run it again")
               : result;
}

/* ---- Schema ---- */

int ph_app_cassandra_separator(const struct ph_config *config, bool *out_is_slash, struct ph_error *err)
{
    struct ph_cql_session *session = NULL;
    struct ph_cassandra_remembered recorded = {0};
    int result = ph_app_cassandra_connect(config, 0, &session, err);
    if (result == PH_OK) {
        result = ph_cassandra_remembered_read(session, config->root->cassandra.keyspace, &recorded, err);
        ph_cql_close(session);
    }
    *out_is_slash = recorded.has_slash_separator;
    return result;
}

int ph_app_cassandra_key_row(const struct ph_config *config, struct ph_db_key_row *out_row,
                             struct ph_error *err)
{
    struct ph_cql_session *session = NULL;
    struct ph_cassandra_remembered recorded = {0};
    int result = ph_app_cassandra_connect(config, 0, &session, err);
    if (result != PH_OK) {
        return result;
    }
    result = ph_cassandra_remembered_read(session, config->root->cassandra.keyspace, &recorded, err);
    ph_cql_close(session);
    *out_row = recorded.key_row;
    return result == PH_EINVALID || (result == PH_OK && !recorded.is_there && !out_row->is_encrypted)
               ? ph_fail(err, PH_ENOTFOUND, "keyspace %s has no settings", config->root->cassandra.keyspace)
               : result;
}

static int fill_account_index(const struct ph_config *config, const struct ph_cassandra_keyspace *keyspace,
                              struct ph_error *err)
{
    struct ph_log log;
    struct ph_db *db = NULL;
    if (keyspace->is_shared) {
        return PH_OK;
    }
    ph_log_init(&log, STDERR_FILENO, PH_LOG_KV, PH_LOG_WARNING, &ph_clock_system);
    int result = open_keyspace(config, keyspace, &log, true, &db, err);
    result = result == PH_OK ? ph_store_index_fill(db, err) : result;
    ph_db_close(&db);
    return result == PH_OK
               ? PH_OK
               : ph_fail(err, result, "cannot fill the account index, so repeat the command: %s", err->text);
}

static int complete_account_index(struct ph_cql_session *session, const struct ph_config *config,
                                  const struct ph_cassandra_keyspace *keyspace, struct ph_error *err)
{
    bool is_complete = false;
    PH_TRY(ph_cassandra_has_account_index(session, keyspace->name, &is_complete, err));
    return is_complete ? PH_OK : fill_account_index(config, keyspace, err);
}

static int take_up(struct ph_cql_session *session, const struct ph_cassandra_keyspace *keyspace,
                   void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                   struct ph_error *err)
{
    size_t mailboxes;
    int result =
        ph_cassandra_schema_restored(session, keyspace, ph_real_us(&ph_clock_system), &mailboxes, err);
    if (result == PH_OK) {
        char text[128];
        snprintf(text, sizeof text,
                 keyspace->profile == PH_CASSANDRA_LWT_FREE ? "profile lwt-free has no counters to raise: %s"
                                                            : "raised the UID and MODSEQ counters of %s",
                 PH_PLURAL(mailboxes, "mailbox"));
        each(text, NULL, ctx);
    }
    return result;
}

/* Cassandra does not show a client whether a rebuild or a repair is complete. This only catches a datacenter where none has begun. */
static int confirm_replication(struct ph_cql_session *session, const struct ph_app_schema_request *request,
                               void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                               struct ph_error *err)
{
    struct ph_replication_report report;
    char text[sizeof report.text + 128];
    bool has_data = request->is_forced;
    PH_TRY(has_data ? PH_OK : ph_cassandra_has_settings(session, request->keyspace.name, &has_data, err));
    PH_TRY(has_data ? ph_cassandra_replication_record(session, request->keyspace.name, &report, err)
                    : ph_cassandra_fail_without_data(session, err));
    snprintf(text, sizeof text, "recorded, without comparing the replicas, that the data is complete for %s",
             report.text);
    each(text, NULL, ctx);
    return PH_OK;
}

/* Ends a check that found all required tables. */
static int verify(struct ph_cql_session *session, const struct ph_app_schema_request *request, void *ctx,
                  struct ph_error *err)
{
    struct ph_cassandra_keyspace keyspace = request->keyspace;
    PH_LOCAL(ph_schema_findings_free) struct ph_schema_findings findings = {0};
    const int result = ph_cassandra_schema_verify(session, &keyspace, &findings, err);
    if (result != PH_OK || request->advise == NULL || keyspace.is_shared) {
        return result;
    }
    bool has_index = false;
    PH_TRY(ph_cassandra_has_account_index(session, keyspace.name, &has_index, err));
    if (!has_index) {
        request->advise(
            "the account index is incomplete, so commands read all accounts: " PH_DB_UPGRADE_ADVICE, ctx);
    }
    return PH_OK;
}

/* This comes before any write: new counters would hide those of a table that is loaded later. */
static int check_restored(struct ph_cql_session *session, const struct ph_config *config,
                          const struct ph_app_schema_request *request,
                          void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                          struct ph_error *err)
{
    const struct ph_restored_tables tables = {
        .keyspace = &request->keyspace,
        .has_content = config->root->store.content != PH_CONFIG_CONTENT_S3,
        .has_users = config->root->ldap.urls_count == 0,
        .each = each,
        .ctx = ctx,
    };
    const int result =
        verify(session, &(struct ph_app_schema_request){.keyspace = request->keyspace}, ctx, err);
    return result == PH_OK ? ph_cassandra_restored_tables_check(session, &tables, err) : result;
}

/* The keyspace may exist already, and then keeps its replication. */
static int check_creation(const struct ph_config *config, const struct ph_app_schema_request *request,
                          struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < request->replication_count; i++) {
        result = ph_residency_check_name(&config->root->cassandra, "--replication",
                                         request->replication[i].datacenter, err);
    }
    return result == PH_OK ? ph_app_cassandra_residency(config, NULL, err) : result;
}

int ph_app_cassandra_schema(const struct ph_config *config, const struct ph_app_schema_request *request,
                            void (*each)(const char *text, const char *statement, void *ctx), void *ctx,
                            struct ph_error *err)
{
    struct ph_cql_session *session = NULL;
    struct ph_schema_findings findings = {0};
    int result = request->work == PH_APP_SCHEMA_CREATE ? check_creation(config, request, err) : PH_OK;
    result = result == PH_OK ? ph_app_cassandra_connect(config, SCHEMA_CHANGE_MS, &session, err) : result;
    if (result != PH_OK) {
        return result;
    }
    ph_cassandra_report_waits(request->advise, ctx);
    switch (request->work) {
    case PH_APP_SCHEMA_CONFIRM_REPLICATION:
        result = confirm_replication(session, request, each, ctx, err);
        break;
    case PH_APP_SCHEMA_CREATE:
        result = ph_cassandra_schema_create(session, &request->keyspace, request->replication,
                                            request->replication_count, &findings, err);
        result = result == PH_OK ? complete_account_index(session, config, &request->keyspace, err) : result;
        break;
    case PH_APP_SCHEMA_CHECK:
        result = ph_cassandra_schema_check(session, &request->keyspace, &findings, err);
        break;
    case PH_APP_SCHEMA_UPGRADE:
        if (request->is_change) {
            result = ph_app_cassandra_profile(config, session, request, each, ctx, err);
        } else if (request->is_dry_run) {
            result = ph_cassandra_schema_check(session, &request->keyspace, &findings, err);
        } else {
            result = ph_cassandra_schema_upgrade(session, &request->keyspace, &findings, err);
            result =
                result == PH_OK ? complete_account_index(session, config, &request->keyspace, err) : result;
        }
        break;
    case PH_APP_SCHEMA_RESTORED:
        result = request->is_forced ? PH_OK : check_restored(session, config, request, each, ctx, err);
        result = result == PH_OK ? take_up(session, &request->keyspace, each, ctx, err) : result;
        result = result == PH_OK ? fill_account_index(config, &request->keyspace, err) : result;
        if (result == PH_OK && request->advise != NULL) {
            request->advise(
                "a restored snapshot undoes later changes: revoked access and removed users are back, and newer "
                "legal holds are gone. Repeat those changes before a server starts, and with S3 restore the deleted "
                "objects; see docs/cluster/procedures.md",
                ctx);
        }
        break;
    case PH_APP_SCHEMA_STOP_DERIVED:
        result = ph_cassandra_derived_stop(session, &request->keyspace, err);
        if (result == PH_OK) {
            each(
                "the change log and the email index are empty, and are not written until a server needs them",
                NULL, ctx);
        }
        break;
    }
    for (size_t i = 0; i < findings.count; i++) {
        each(findings.list[i].text, findings.list[i].statement, ctx);
    }
    if (result == PH_OK && request->work == PH_APP_SCHEMA_CHECK && findings.count == 0) {
        result = verify(session, request, ctx, err);
    }
    ph_cassandra_report_waits(NULL, NULL);
    ph_schema_findings_free(&findings);
    ph_cql_close(session);
    return result;
}

/* ---- Upgrade ---- */

static void close_session(struct ph_cql_session **session)
{
    if (*session != NULL) {
        ph_cql_close(*session);
    }
}

static struct ph_cassandra_keyspace keyspace_to_upgrade(const struct ph_config *config)
{
    struct ph_cassandra_keyspace keyspace = ph_app_cassandra_keyspace(config);
    keyspace.is_encrypted = config->root->store.encryption_key_file[0] != '\0';
    return keyspace;
}

int ph_app_cassandra_upgrade_look(const struct ph_config *config, bool allows_use,
                                  enum ph_upgrade_state *out_state, struct ph_upgrade_origin *origin,
                                  struct ph_error *err)
{
    const struct ph_cassandra_keyspace keyspace = keyspace_to_upgrade(config);
    PH_LOCAL(close_session) struct ph_cql_session *session = NULL;
    PH_TRY(ph_app_cassandra_residency(config, NULL, err)); /* the steps could not open the keyspace */
    PH_TRY(ph_app_cassandra_connect(config, 0, &session, err));
    return ph_upgrade_cassandra_look(session, &keyspace, allows_use, out_state, origin, err);
}

int ph_app_cassandra_upgrade_begin(const struct ph_config *config, const struct ph_upgrade_origin *origin,
                                   const struct ph_upgrade_report *report, struct ph_error *err)
{
    const struct ph_cassandra_keyspace keyspace = keyspace_to_upgrade(config);
    PH_LOCAL(close_session) struct ph_cql_session *session = NULL;
    PH_TRY(ph_app_cassandra_connect(config, SCHEMA_CHANGE_MS, &session, err));
    return ph_upgrade_cassandra_begin(session, &keyspace, origin, report, err);
}

int ph_app_cassandra_upgrade_finish(const struct ph_config *config, struct ph_error *err)
{
    const struct ph_cassandra_keyspace keyspace = keyspace_to_upgrade(config);
    PH_LOCAL(close_session) struct ph_cql_session *session = NULL;
    PH_TRY(ph_app_cassandra_connect(config, 0, &session, err));
    return ph_upgrade_cassandra_finish(session, &keyspace, err);
}

/* ---- Topology ---- */

/* The one cell of the one row that TEXT asks for. */
static int ask_cell(struct ph_cql_session *session, const char *text, struct ph_cql_result **out_result,
                    struct ph_bytes *out_cell, struct ph_error *err)
{
    char error[PH_CQL_ERROR_MAX];
    const uint8_t *ptr = NULL;
    size_t len = 0;
    enum ph_cql_status status = ph_cql_run(session, text, out_result, error);
    if (status != PH_CQL_OK) {
        return ph_cassandra_fail(err, status, false, "topology", error);
    }
    bool is_there =
        ph_cql_result_row_count(*out_result) == 1 && ph_cql_result_cell(*out_result, 0, 0, &ptr, &len);
    *out_cell = ph_bytes_of(ptr, len);
    return is_there ? PH_OK : ph_fail(err, PH_ENOTFOUND, "no such keyspace");
}

static int read_replication(struct ph_cql_session *session, const struct ph_config_cassandra *section,
                            struct ph_app_topology *out, struct ph_error *err)
{
    json_auto_t *factors = NULL;
    const int result =
        ph_cassandra_replication_get(session, section->keyspace, &factors, &out->is_simple, err);
    const char *name = NULL;
    json_t *factor = NULL;
    json_object_foreach(factors, name, factor)
    {
        out->has_more = out->count == PH_APP_DATACENTERS_MAX;
        if (!out->has_more) {
            struct ph_app_datacenter *one = &out->list[out->count++];
            snprintf(one->name, sizeof one->name, "%s", name);
            one->copies = (unsigned)json_integer_value(factor);
        }
    }
    return result == PH_EINVALID ? ph_fail(err, PH_ENOTFOUND, "no such keyspace") : result;
}

static void count_nodes(struct ph_cql_session *session, const struct ph_config_cassandra *section,
                        struct ph_app_topology *out)
{
    struct ph_cql_node *list = ph_alloc(NODES_MAX * sizeof *list);
    size_t count = ph_cql_nodes(session, list, NODES_MAX);
    for (size_t i = 0; i < count && i < NODES_MAX; i++) {
        if (!ph_residency_allows(section, list[i].datacenter)) {
            memcpy(out->other_datacenter, list[i].datacenter, sizeof out->other_datacenter);
        }
        for (size_t k = 0; k < out->count; k++) {
            if (strcmp(out->list[k].name, list[i].datacenter) == 0) {
                out->list[k].nodes++;
                out->list[k].down += list[i].is_asked && !list[i].is_up;
            }
        }
    }
    free(list);
}

static int compare_clocks(struct ph_cql_session *session, struct ph_app_topology *out, struct ph_error *err)
{
    struct ph_cql_result *answer = NULL;
    struct ph_bytes cell = {0};
    uint64_t before_us = ph_real_us(&ph_clock_system);
    int result = ask_cell(session, "SELECT toUnixTimestamp(now()) FROM system.local", &answer, &cell, err);
    uint64_t after_us = ph_real_us(&ph_clock_system);
    int64_t theirs_ms = 0;
    for (size_t i = 0; result == PH_OK && i < cell.len; i++) {
        theirs_ms = theirs_ms << 8 | cell.ptr[i];
    }
    if (result == PH_OK) {
        /* Within the time that the question took nothing can be told. */
        int64_t earliest = (int64_t)(before_us / 1000U) - theirs_ms;
        int64_t latest = (int64_t)(after_us / 1000U) - theirs_ms;
        out->ahead_ms = earliest > 0 ? earliest : latest < 0 ? latest : 0;
    }
    ph_cql_result_free(answer);
    return result;
}

int ph_app_cassandra_topology(const struct ph_config *config, struct ph_app_topology *out_topology,
                              struct ph_error *err)
{
    struct ph_cql_session *session = NULL;
    *out_topology = (struct ph_app_topology){0};
    int result = ph_app_cassandra_connect(config, 0, &session, err);
    if (result != PH_OK) {
        return result;
    }
    result = read_replication(session, &config->root->cassandra, out_topology, err);
    if (result == PH_OK) {
        struct ph_replication_report report = {.is_recorded = true};
        /* The check of the schema reports a datacenter without data. */
        (void)!ph_cassandra_replication_check(session, config->root->cassandra.keyspace, &report, NULL);
        out_topology->is_recorded = report.is_recorded;
        snprintf(out_topology->change, sizeof out_topology->change, "%s",
                 report.state == PH_REPLICATION_COMPLETE ? "" : report.text);
        count_nodes(session, &config->root->cassandra, out_topology);
        result = compare_clocks(session, out_topology, err);
    }
    ph_cql_close(session);
    return result;
}

static int compare_residency(struct ph_cql_session *session, const struct ph_config_cassandra *section,
                             struct ph_error *err)
{
    struct ph_app_topology topology = {0};
    struct ph_cql_node *list = ph_alloc(NODES_MAX * sizeof *list);
    const size_t count = ph_cql_nodes(session, list, NODES_MAX);
    int result = ph_residency_check_nodes(section, list, count < NODES_MAX ? count : NODES_MAX, err);
    free(list);
    result = result == PH_OK ? read_replication(session, section, &topology, err) : result;
    if (result == PH_ENOTFOUND) {
        return PH_OK; /* a keyspace that does not exist has no replicas */
    }
    return result == PH_OK ? ph_residency_check_replication(section, &topology, err) : result;
}

int ph_app_cassandra_residency(const struct ph_config *config, struct ph_db *db, struct ph_error *err)
{
    const struct ph_config_cassandra *section = &config->root->cassandra;
    if (section->allowed_datacenters_count == 0) {
        return PH_OK;
    }
    if (db != NULL) {
        return compare_residency(ph_cassandra_session(db), section, err);
    }
    struct ph_cql_session *session = NULL;
    int result = ph_app_cassandra_connect(config, 0, &session, err);
    if (result == PH_OK) {
        result = compare_residency(session, section, err);
        ph_cql_close(session);
    }
    return result;
}

/* ---- Figures ---- */

static json_t *nodes(struct ph_db *db)
{
    struct ph_cql_session *session = ph_cassandra_session(db);
    struct ph_cql_node *list = ph_alloc(NODES_MAX * sizeof *list);
    size_t count = ph_cql_nodes(session, list, NODES_MAX);
    json_t *all = json_array();
    for (size_t i = 0; i < count && i < NODES_MAX; i++) {
        uint64_t octets;
        json_array_append_new(
            all,
            json_pack("{s:s, s:s, s:o, s:I, s:I, s:I, s:I}", "address", list[i].address, "datacenter",
                      list[i].datacenter, "up", list[i].is_asked ? json_boolean(list[i].is_up) : json_null(),
                      "requests", (json_int_t)list[i].requests, "errors", (json_int_t)list[i].errors,
                      "total_us", (json_int_t)list[i].total_us, "mean_us",
                      (json_int_t)(list[i].requests == 0 ? 0 : list[i].total_us / list[i].requests)));
        if (ph_cassandra_disk_octets(db, list[i].address, &octets)) {
            json_object_set_new(json_array_get(all, i), "disk_bytes", json_integer((json_int_t)octets));
        }
    }
    free(list);
    return all;
}

json_t *ph_app_cassandra_figures(struct ph_db *db)
{
    const struct ph_cassandra_keyspace *keyspace = ph_cassandra_keyspace_of(db);
    struct ph_db_remote_stats stats;
    ph_db_remote_stats(db, &stats);
    return json_pack("{s:s, s:s, s:b, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o}", "keyspace",
                     keyspace->name, "profile", ph_cassandra_profile_name(keyspace->profile),
                     "shared_with_james", (int)keyspace->is_shared, "requests", (json_int_t)stats.requests,
                     "under_way", (json_int_t)stats.under_way, "queued", (json_int_t)stats.queued, "put_off",
                     (json_int_t)stats.put_off, "refused", (json_int_t)stats.refused, "retries",
                     (json_int_t)stats.retries, "timeouts", (json_int_t)stats.timeouts, "serial_timeouts",
                     (json_int_t)stats.serial_timeouts, "connections", (json_int_t)stats.connections, "nodes",
                     nodes(db));
}
