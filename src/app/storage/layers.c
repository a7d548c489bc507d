/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/layers.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "account/account_state.h"
#include "account/set_up.h"
#include "admin/audit/audit.h"
#include "admin/health/backup_state.h"
#include "admin/health/disk_holders.h"
#include "app/config/client_setup.h"
#include "app/config/router.h"
#include "app/config/sender_auth.h"
#include "app/storage/cassandra.h"
#include "app/storage/encryption.h"
#include "app/storage/layers_files.h"
#include "app/storage/ldap.h"
#include "app/storage/oidc.h"
#include "app/storage/s3.h"
#include "app/storage/site_files.h"
#include "app/storage/store_record.h"
#include "auth/delegated.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/path_error.h"
#include "base/spool_encryption.h"
#include "blob/cassandra/store.h"
#include "blob/james/sharing.h"
#include "blob/segment/store.h"
#include "blob/spool_pool.h"
#include "db/encryption.h"
#include "db/separator.h"
#include "db/sqlite/sqlite.h"
#include "db/statement_ids.h"
#include "db/trusted_date.h"
#include "delivery/notice/quota_warning.h"
#include "mailauth/signer.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/notify/notifier.h"
#include "mailbox/owner.h"
#include "mailbox/tree/defaults.h"
#include "mailbox/user/scripts.h"
#include "migrate/store/migration.h"
#include "migrate/store/standby.h"
#include "queue/queue.h"
#include "store/mailbox/counter.h"
#include "task/check/history_last.h"

char *ph_layers_path(const struct ph_config *config, const char *name)
{
    size_t size = strlen(config->root->data_dir) + strlen(name) + 2;
    char *path = ph_alloc(size);
    snprintf(path, size, "%s/%s", config->root->data_dir, name);
    return path;
}

void ph_layers_log(const struct ph_config *config, struct ph_log *out_log)
{
    static const enum ph_log_level levels[] = {
        [PH_CONFIG_LOG_DEBUG] = PH_LOG_DEBUG,
        [PH_CONFIG_LOG_INFO] = PH_LOG_INFO,
        [PH_CONFIG_LOG_WARNING] = PH_LOG_WARNING,
        [PH_CONFIG_LOG_ERROR] = PH_LOG_ERROR,
    };
    const struct ph_config_log *log = &config->root->log;
    ph_log_init(out_log, STDERR_FILENO, log->format == PH_CONFIG_LOG_JSON ? PH_LOG_JSON : PH_LOG_KV,
                levels[log->level], &ph_clock_system);
}

static bool is_cassandra(const struct ph_layers *layers)
{
    return layers->config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA;
}

static bool is_s3(const struct ph_layers *layers)
{
    return layers->config->root->store.content == PH_CONFIG_CONTENT_S3;
}

static int open_sqlite(struct ph_layers *layers, struct ph_error *err)
{
    static const unsigned page_bytes[] = {
        [PH_CONFIG_PAGE_1024] = 1024,
        [PH_CONFIG_PAGE_2048] = 2048,
        [PH_CONFIG_PAGE_4096] = 4096,
    };
    const struct ph_config_root *root = layers->config->root;
    struct ph_sqlite_options options = {
        .directory = root->data_dir,
        .page_bytes = page_bytes[root->store.page_bytes],
        .database_bytes_max = root->store.database_bytes_max,
        .batch_max = root->store.batch_plans,
        .checkpoint_bytes = root->store.checkpoint_bytes,
        .reserve_bytes = root->store.reserve_bytes,
        .has_slash_separator = root->mailboxes.separator == PH_CONFIG_SEPARATOR_SLASH,
        .is_upgrading = layers->config->is_upgrading,
        .keeps_wal = !layers->config->is_side_store,
        .clock = &ph_clock_system,
        .log = layers->log,
    };
    struct ph_db_key_row key_row = {0};
    int result = ph_layers_check_files(layers, err);
    /* An unusable key must not create a store. For an existing one, the error names the key that it needs. */
    const bool lacks_key =
        result == PH_OK && ph_app_encryption_prepare(layers->config, &key_row, NULL) != PH_OK;
    if (lacks_key && ph_app_encryption_check(layers->config, &(struct ph_key_row){0}, NULL) == PH_ENOTFOUND) {
        result = ph_master_key_check(layers->config->master_key, err);
    }
    options.new_key_row = key_row.is_encrypted ? key_row.text : NULL;
    return result == PH_OK ? ph_sqlite_open(&options, &layers->db, err) : result;
}

static int make_directory(const char *path, struct ph_error *err)
{
    if (mkdir(path, 0700) != 0 && errno != EEXIST) {
        return ph_fail_path(err, ph_error_class_of_errno(errno), errno, PH_PATH_WRITE, path, "%.200s", path);
    }
    return PH_OK;
}

static int open_cassandra(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config *config = layers->config;
    PH_TRY(config->is_upgrading ? PH_OK : ph_layers_check_machine(config, err));
    PH_TRY(ph_app_cassandra_open(config, layers->log, layers->is_brief, &layers->db, err));
    PH_TRY(make_directory(config->root->data_dir, err));
    return ph_layers_mark_machine(config, err);
}

static int open_database(struct ph_layers *layers, struct ph_error *err)
{
    PH_TRY(is_cassandra(layers) ? open_cassandra(layers, err) : open_sqlite(layers, err));
    layers->spool_directory = ph_layers_path(layers->config, "spool");
    return make_directory(layers->spool_directory, err);
}

static bool find_last_stored(const char *data_directory, struct ph_uuid *out_message)
{
    char directory[PATH_MAX];
    snprintf(directory, sizeof directory, "%s/history", data_directory);
    return ph_history_last_stored(directory, out_message);
}

static int open_segments(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config_store *config = &layers->config->root->store;
    char *directory = ph_layers_path(layers->config, "segments");
    const struct ph_segment_options options = {
        .directory = directory,
        .spool_directory = layers->spool_directory,
        .compress_headers = config->compress_headers,
        .compress_bodies = config->compress_bodies,
        .segment_bytes = config->segment_bytes,
        .compact_percent = config->compact_percent,
        .compact_interval_seconds = config->compact_interval_seconds,
        .compact_bytes_per_second = config->compact_bytes_per_second,
        .ids = &layers->ids,
        .clock = &ph_clock_system,
        .log = layers->log,
        .data_directory = layers->config->root->data_dir,
        .find_last_stored = find_last_stored,
        .is_older =
            ph_sqlite_has_lost_commit(layers->db) || ph_store_record_is_ahead(layers->overruled, layers->db),
        .is_final = layers->config->is_side_store,
        .log_disk_holders = ph_disk_holders_log,
    };
    int result = ph_segment_store_open(&options, layers->db, &layers->blobs, err);
    free(directory);
    return result;
}

static int open_content_store(struct ph_layers *layers, struct ph_error *err)
{
    if (!is_cassandra(layers)) {
        return open_segments(layers, err);
    }
    const struct ph_config_root *root = layers->config->root;
    if (is_s3(layers)) {
        return ph_app_s3_open(layers->config, layers->db, &layers->ids, layers->spool_directory, layers->log,
                              &layers->blobs, err);
    }
    const struct ph_cassandra_store_options options = {
        .compress_headers = root->store.compress_headers,
        .compress_bodies = root->store.compress_bodies,
        .is_shared = root->cassandra.shared_with_james,
        .ids = &layers->ids,
        .clock = &ph_clock_system,
        .log = layers->log,
    };
    return ph_cassandra_store_open(&options, layers->db, &layers->blobs, err);
}

static int open_content(struct ph_layers *layers, struct ph_error *err)
{
    enum { SPOOL_POOL_BYTES = 64 * 1024 * 1024 };
    if (ph_db_cipher(layers->db) != NULL) {
        ph_spool_encrypt_files();
    }
    const int result = open_content_store(layers, err);
    if (result == PH_OK && layers->config->root->limits.message_memory_bytes >= PH_SPOOL_POOL_FROM_BYTES) {
        ph_blob_set_spool_pool(layers->blobs, ph_spool_pool_new(SPOOL_POOL_BYTES));
    }
    return result;
}

static int share_content(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config_cassandra *section = &layers->config->root->cassandra;
    const struct ph_james_sharing_options options = {
        .generation_family = section->james_generation_family,
        .generation_seconds = section->james_generation_seconds,
        .log = layers->log,
    };
    return is_cassandra(layers) && section->shared_with_james
               ? ph_james_sharing_start(layers->blobs, layers->db, &options, err)
               : PH_OK;
}

static void close_content(struct ph_layers *layers)
{
    struct ph_spool_pool *spool_pool = ph_blob_spool_pool(layers->blobs);
    ph_james_sharing_stop(layers->blobs);
    if (is_s3(layers)) {
        ph_app_s3_close(&layers->blobs);
    } else if (is_cassandra(layers)) {
        ph_cassandra_store_close(&layers->blobs);
    } else {
        ph_segment_store_close(&layers->blobs);
    }
    ph_spool_pool_free(&spool_pool);
}

static int open_accounts(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config_auth *config = &layers->config->root->auth;
    const struct ph_accounts_options accounts = {
        .db = layers->db,
        .clock = &ph_clock_system,
        .rand = &ph_rand_system,
        .argon2_memory_kib = config->argon2_memory_kib,
        .argon2_passes = config->argon2_passes,
        .pbkdf2_iterations = config->pbkdf2_iterations,
        .subaddress_separator = layers->config->root->smtp.subaddress_separator[0],
        .default_domain = config->default_domain,
        .is_shared_with_james = is_cassandra(layers) && layers->config->root->cassandra.shared_with_james,
        .can_send = layers->config->root->outbound.mode != PH_CONFIG_OUTBOUND_OFF,
    };
    int result = ph_accounts_new(&accounts, &layers->accounts, err);
    if (result == PH_OK) {
        result = ph_account_states_load(ph_accounts_states(layers->accounts), err);
    }
    if (result != PH_OK) {
        return result;
    }
    if (!layers->is_mirror && !layers->config->is_side_store) {
        ph_accounts_require_set_up(layers->accounts);
        if (!is_cassandra(layers)) {
            ph_backup_state_doubt(layers->db);
        }
    }
    if (!layers->is_brief) { /* raises the problem, or spares the first client a read */
        (void)!ph_accounts_check_set_up(layers->accounts, &(struct ph_error){0});
    }
    const struct ph_auth_options auth = {
        .accounts = layers->accounts,
        .db = layers->db,
        .clock = &ph_clock_system,
        .rand = &ph_rand_system,
        .log = layers->log,
        .hash_threads = config->hash_threads,
        .hash_queue_max = config->hash_queue,
        .cache_seconds = config->cache_seconds,
        .cache_entries_max = config->cache_entries,
        .failures_before_delay = config->failures_before_delay,
        .failure_delay_ms_max = config->failure_delay_ms,
        .failures_max = config->failures,
        .failure_window_seconds = config->failure_window_seconds,
    };
    result = ph_auth_new(&auth, &layers->auth, err);
    for (unsigned i = 0; result == PH_OK && i < layers->config->root->listeners_count; i++) {
        if (layers->config->root->listeners[i].sasl_external) {
            ph_auth_note_certificate_logins(layers->auth);
        }
    }
    return result;
}

/* Who numbers messages: whoever alone has the store, or what the profile says. */
static enum ph_uids uids(const struct ph_layers *layers)
{
    if (!is_cassandra(layers)) {
        return PH_UIDS_OWNER;
    }
    return layers->config->root->cassandra.profile == PH_CONFIG_PROFILE_LWT ? PH_UIDS_LWT : PH_UIDS_RANDOM;
}

static int compare_numbers(const void *one, const void *other)
{
    return *(const unsigned *)one < *(const unsigned *)other ? -1 : 1;
}

static struct ph_quota_options quota(const struct ph_layers *layers)
{
    const struct ph_config_quota *config = &layers->config->root->quota;
    struct ph_quota_options options = {.messages_max = config->messages, .octets_max = config->bytes};
    for (unsigned i = 0; i < config->warnings_count && i < PH_QUOTA_WARNINGS_MAX; i++) {
        options.warnings[options.warning_count++] = (unsigned)strtoul(config->warnings[i], NULL, 10);
    }
    qsort(options.warnings, options.warning_count, sizeof options.warnings[0], compare_numbers);
    return options;
}

int ph_layers_open_history(struct ph_layers *layers, unsigned days, struct ph_error *err)
{
    if (layers->history != NULL || days == 0 || layers->is_mirror) { /* a mirror's history files are copies */
        return PH_OK;
    }
    char *directory = ph_layers_path(layers->config, "history");
    int result = ph_history_new(directory, days, &ph_clock_system, ph_trusted_clock(layers->db), layers->log,
                                &layers->history, err);
    free(directory);
    return result;
}

static int open_history(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config_history *history = &layers->config->root->history;
    layers->peers = (struct ph_peers){.urls = (const char *const *)history->servers,
                                      .count = history->servers_count,
                                      .token_file = history->token_file,
                                      .ca_file = history->tls_ca_file};
    return ph_layers_open_history(layers, history->days, err);
}

/* Apache James announces nothing, so servers that share its keyspace are only listed. */
static int start_notifier(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config_root *root = layers->config->root;
    const struct ph_notifier_options options = {
        .is_server = !layers->is_brief,
        .is_enabled = root->cluster.notifications && !root->cassandra.shared_with_james,
        .hostname = root->hostname,
        .datacenter = root->cassandra.local_datacenter,
        .address = root->cluster.address,
        .port = root->cluster.port,
        .advertised_address = root->cluster.advertised_address,
        .contact_points = (const char *const *)root->cassandra.contact_points,
        .contact_point_count = root->cassandra.contact_points_count,
        .safety_poll_seconds = root->cluster.safety_poll_seconds,
    };
    const bool is_needed = is_cassandra(layers) && (options.is_server || !root->cassandra.shared_with_james);
    return is_needed ? ph_notifier_start(layers->mailboxes, &options, err) : PH_OK;
}

static int open_mailboxes(struct ph_layers *layers, struct ph_error *err)
{
    int opened = open_history(layers, err);
    const struct ph_config_cassandra *cassandra = &layers->config->root->cassandra;
    if (opened == PH_OK && !layers->is_brief && ph_db_traits(layers->db)->is_shared &&
        cassandra->profile == PH_CONFIG_PROFILE_LWT) {
        opened = ph_store_increment_check(layers->db, err);
    }
    if (opened != PH_OK) {
        return opened;
    }
    char *text_index = ph_layers_path(layers->config, "text-index.db");
    const struct ph_mailboxes_options options = {
        .db = layers->db,
        .blobs = layers->blobs,
        .ids = &layers->ids,
        .clock = &ph_clock_system,
        .log = layers->log,
        .spool_directory = layers->spool_directory,
        .uids = uids(layers),
        .keeps_floors = is_cassandra(layers) && !layers->config->root->cassandra.shared_with_james,
        .lists_by_uid = layers->config->root->pop3.james_uidls,
        .quota = quota(layers),
        .row_cache_bytes = layers->config->root->imap.row_cache_bytes,
        .text_index_path = layers->config->root->store.text_index ? text_index : NULL,
        .text_index_percent = layers->config->root->store.text_index_percent,
        .news_interval_ms = layers->config->root->imap.poll_seconds * 1000U,
        .shares_with_anyone = layers->config->root->imap.share_with_anyone,
        .history = layers->history,
        .has_vault = layers->config->root->vault.days > 0,
        .vault_quota_percent = layers->config->root->vault.quota_percent,
    };
    int result = ph_mailboxes_new(&options, &layers->mailboxes, err);
    free(text_index);
    if (result == PH_OK) {
        ph_mailboxes_set_accounts(layers->mailboxes, layers->accounts);
    }
    if (result == PH_OK) {
        result = start_notifier(layers, err);
    }
    if (result == PH_OK) {
        const struct ph_config_limits *limits = &layers->config->root->limits;
        ph_scripts_set_limits(layers->mailboxes,
                              &(struct ph_script_limits){limits->sieve_scripts, limits->sieve_script_bytes});
    }
    const struct ph_config_mailboxes *folders = &layers->config->root->mailboxes;
    result = result == PH_OK
                 ? ph_defaults_configure(layers->mailboxes, folders->defaults, folders->defaults_count,
                                         ph_db_separator(layers->db), err)
                 : result;
    return result == PH_OK && !layers->is_brief
               ? ph_deleter_start(layers->mailboxes, cassandra->deletions_per_second,
                                  cassandra->deletion_backlog_max, err)
               : result;
}

static bool is_sending(const struct ph_layers *layers)
{
    return layers->config->root->outbound.mode != PH_CONFIG_OUTBOUND_OFF;
}

/* Also when sending is off, so that leftover mail can be listed and deleted. */
static int open_queue(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_queue_options options = {
        .db = layers->db,
        .blobs = layers->blobs,
        .ids = &layers->ids,
        .clock = &ph_clock_system,
        .log = layers->log,
        .hostname = layers->config->root->hostname,
        .is_brief = layers->is_brief,
        .is_sending = is_sending(layers),
        .datacenter = layers->config->root->cassandra.local_datacenter,
        .data_directory = layers->config->root->data_dir,
        .takeover_seconds = layers->config->root->outbound.takeover_seconds,
    };
    struct ph_error reason = {0};
    int result = ph_queue_open(&options, &layers->queue, &reason);
    return result == PH_OK ? PH_OK
                           : ph_fail(err, result, "cannot open the outbound queue: %.200s", reason.text);
}

static bool offers(const struct ph_config_root *root, enum ph_config_protocol protocol)
{
    for (unsigned i = 0; i < root->listeners_count; i++) {
        if (root->listeners[i].protocol == protocol) {
            return true;
        }
    }
    return false;
}

struct ph_sieve_options ph_layers_sieve(const struct ph_config_root *root)
{
    return (struct ph_sieve_options){
        .before = root->sieve.before,
        .before_count = root->sieve.before_count,
        .after = root->sieve.after,
        .after_count = root->sieve.after_count,
        .global_directory = root->sieve.global_directory[0] == '\0' ? NULL : root->sieve.global_directory,
        .redirects_max = root->sieve.max_redirects,
    };
}

struct ph_quota_template ph_layers_quota_template(const struct ph_config_root *root)
{
    return (struct ph_quota_template){ph_bytes_str(root->quota.warning_from),
                                      ph_bytes_str(root->quota.warning_subject),
                                      ph_bytes_str(root->quota.warning_text)};
}

struct ph_catalogs_options ph_layers_texts(const struct ph_config_root *root)
{
    return (struct ph_catalogs_options){root->texts.catalogs, root->texts.catalogs_count,
                                        root->texts.site_name, root->texts.help_desk};
}

static int open_deliveries(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config_root *root = layers->config->root;
    layers->signer = ph_signer_new(layers->db, layers->accounts, &ph_clock_system);
    const struct ph_deliveries_options options = {
        .mailboxes = layers->mailboxes,
        .blobs = layers->blobs,
        .accounts = layers->accounts,
        .ids = &layers->ids,
        .clock = &ph_clock_system,
        .log = layers->log,
        .hostname = root->hostname,
        .spool_directory = layers->spool_directory,
        .memory_max_bytes = root->limits.message_memory_bytes,
        .message_max_bytes = root->limits.message_bytes,
        .header_max_bytes = root->limits.header_bytes,
        .hops_max = root->limits.hops,
        .subaddress_separator = root->smtp.subaddress_separator[0],
        .postmaster = root->smtp.postmaster[0] == '\0' ? NULL : root->smtp.postmaster,
        .spam_header = root->spam.header,
        .spam_score_header = root->spam.score_header,
        .authserv_id = ph_config_authserv_id(root),
        .has_subaddress_folders = root->smtp.subaddress_folders,
        /* A mirror delivers nothing, and may get these files only at its promotion. */
        .texts = layers->is_mirror ? (struct ph_catalogs_options){0} : ph_layers_texts(root),
        .sieve = layers->is_mirror ? (struct ph_sieve_options){0} : ph_layers_sieve(root),
        .sending.is_on = is_sending(layers),
        .sending.queue = layers->queue,
        .sending.lets_users_forward = root->self_service.outside_forwarding,
        .sending.signer = layers->signer,
        .sending.rand = &ph_rand_system,
        .sending.user_limit_per_hour = root->outbound.user_limit_per_hour,
        .sending.user_limit_per_day = root->outbound.user_limit_per_day,
        .sending.owner_bytes = root->outbound.owner_bytes,
        .sending.undeliverable_bytes = root->outbound.undeliverable_bytes,
        .checks_from_header = root->smtp.check_from_header,
        .allows_any_sender = root->smtp.send_as_others,
        .has_strict_senders = root->smtp.strict_senders,
        .logged_fields = root->log.header_fields,
        .logged_field_count = root->log.header_fields_count,
        .offers_pop3 = offers(root, PH_CONFIG_PROTOCOL_POP3),
        .offers_folders = offers(root, PH_CONFIG_PROTOCOL_IMAP) || offers(root, PH_CONFIG_PROTOCOL_JMAP),
    };
    const struct ph_quota_template template = ph_layers_quota_template(root);
    const int made = ph_deliveries_new(&options, &layers->deliveries, err);
    if (made == PH_OK) {
        ph_quota_warnings_set_template(layers->deliveries, &template);
    }
    return made;
}

static int find_mirror(struct ph_layers *layers, struct ph_error *err)
{
    struct ph_standby standby;
    const int result = ph_standby_get(layers->db, &standby, err);
    layers->is_mirror = layers->is_mirror || ph_standby_is_copy(&standby);
    return result == PH_OK && !layers->is_brief ? ph_standby_admit_server(&standby, err) : result;
}

static int open_all(struct ph_layers *layers, struct ph_error *err)
{
    const struct ph_config *config = layers->config;
    const struct ph_log *log = layers->log;
    const bool is_brief = layers->is_brief;
    ph_uuid_gen_init(&layers->ids, &ph_clock_system, &ph_rand_system);
    layers->has_ids = true;
    layers->audit = ph_audit_new(&(struct ph_audit_options){
        .ids = &layers->ids, .hostname = config->root->hostname, .days = config->root->audit.days});
    int result = open_database(layers, err);
    /* James does not mark its ids, and the messages of a thread must follow one rule. */
    if (result == PH_OK && !ph_db_traits(layers->db)->is_shared) {
        ph_uuid_gen_mark(&layers->ids);
    }
    if (result == PH_OK) {
        result = ph_app_encryption_open(config, layers->db, layers->upgrade, &layers->cipher, err);
    }
    if (result ==
        PH_OK) { /* before the segments are opened: those that this database lacks would be removed */
        result = ph_store_record_check(layers->record, layers->db, config->root->data_dir, err);
        if (result != PH_OK) {
            ph_sqlite_refuse(layers->db);
        }
    }
    if (result == PH_OK) {
        result = ph_trusted_date_load(layers->db, &ph_clock_system, err);
    }
    if (result == PH_OK) {
        result = find_mirror(layers, err);
    }
    if (result == PH_OK && !is_brief) {
        result = ph_migration_admit_server(layers->db, err);
    }
    if (result == PH_OK) {
        result = open_content(layers, err);
    }
    if (result == PH_OK) {
        result = share_content(layers, err);
    }
    if (result == PH_OK) {
        result = open_accounts(layers, err);
    }
    if (result == PH_OK && !is_brief) {
        result = ph_app_oidc_enable(config->root, log, layers->auth, err);
    }
    if (result == PH_OK) {
        result = ph_app_ldap_open(layers, err);
    }
    if (result == PH_OK) {
        result = open_mailboxes(layers, err);
    }
    if (result == PH_OK) {
        ph_mailboxes_attend_logins(layers->mailboxes, layers->auth);
        result = open_queue(layers, err);
    }
    if (result == PH_OK) {
        result = open_deliveries(layers, err);
    }
    if (result != PH_OK) {
        ph_layers_close(layers);
    }
    return result;
}

int ph_layers_open_recorded(struct ph_layers *layers, const struct ph_config *config,
                            const struct ph_log *log, bool is_brief, const struct ph_store_record *record,
                            struct ph_error *err)
{
    *layers = (struct ph_layers){.config = config, .log = log, .is_brief = is_brief, .record = record};
    const int result = open_all(layers, err);
    layers->record = NULL;
    return result;
}

static uint64_t count_writes(struct ph_db *db)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < PH_STMT_COUNT; i++) {
        struct ph_stmt_stats stats;
        ph_db_stats(db, (ph_stmt_id)i, &stats);
        count += ph_stmt_info((ph_stmt_id)i)->kind == PH_STMT_READ ? 0 : stats.count;
    }
    return count;
}

/* Without this, a volume that goes back over only the changes of commands would be accepted. */
static void update_record(struct ph_layers *layers)
{
    struct ph_error err = {0};
    if (layers->to_update != NULL && count_writes(layers->db) != layers->writes_at_open &&
        ph_store_record_write(layers->to_update, layers->db, layers->config->root->data_dir, &err) != PH_OK) {
        ph_log_event(layers->log, PH_LOG_WARNING, "store-not-recorded", "%s", err.text);
    }
    ph_store_record_close(&layers->to_update);
}

int ph_layers_open(struct ph_layers *layers, const struct ph_config *config, const struct ph_log *log,
                   bool is_brief, struct ph_error *err)
{
    PH_LOCAL(ph_store_record_close) struct ph_store_record *record = ph_store_record_find(config);
    PH_TRY(ph_layers_open_recorded(layers, config, log, is_brief, record, err));
    if (record != NULL) {
        layers->to_update = record;
        layers->writes_at_open = count_writes(layers->db);
        record = NULL;
    }
    return PH_OK;
}

int ph_layers_open_upgrading(struct ph_layers *layers, const struct ph_config *config,
                             const struct ph_log *log, const struct ph_upgrade *upgrade, struct ph_error *err)
{
    PH_LOCAL(ph_store_record_close) struct ph_store_record *record = ph_store_record_find(config);
    *layers = (struct ph_layers){
        .config = config, .log = log, .is_brief = true, .overruled = record, .upgrade = upgrade};
    const int result = open_all(layers, err);
    layers->overruled = NULL;
    layers->upgrade = NULL;
    return result;
}

int ph_layers_open_restored(struct ph_layers *layers, const struct ph_config *config,
                            const struct ph_log *log, struct ph_error *err)
{
    return ph_layers_open_upgrading(layers, config, log, NULL, err);
}

int ph_layers_open_mirror(struct ph_layers *layers, const struct ph_config *config, const struct ph_log *log,
                          struct ph_error *err)
{
    *layers = (struct ph_layers){.config = config, .log = log, .is_brief = true, .is_mirror = true};
    return open_all(layers, err);
}

void ph_layers_close(struct ph_layers *layers)
{
    update_record(layers);
    if (layers->deliveries != NULL) {
        ph_deliveries_free(&layers->deliveries);
    }
    ph_signer_free(&layers->signer);
    ph_queue_close(&layers->queue);
    if (layers->mailboxes != NULL) {
        ph_mailboxes_free(&layers->mailboxes);
    }
    ph_history_free(&layers->history);
    if (layers->accounts != NULL) {
        ph_directory_close(layers->accounts);
    }
    if (layers->auth != NULL) {
        ph_auth_free(&layers->auth);
    }
    if (layers->accounts != NULL) {
        ph_accounts_free(&layers->accounts);
    }
    if (layers->blobs != NULL) {
        close_content(layers);
    }
    if (layers->db != NULL) {
        ph_db_close(&layers->db);
    }
    ph_cipher_free(&layers->cipher);
    ph_audit_free(&layers->audit);
    if (layers->has_ids) {
        ph_uuid_gen_fini(&layers->ids);
        layers->has_ids = false;
    }
    free(layers->spool_directory);
    layers->spool_directory = NULL;
}

const char *ph_layers_engine(const struct ph_config *config)
{
    return config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA ? "cassandra" : "sqlite";
}

static int stop_at_first(struct ph_bytes domain, void *ctx)
{
    (void)domain;
    (void)ctx;
    return 1;
}

bool ph_layers_answer(struct ph_layers *layers)
{
    if (!ph_db_traits(layers->db)->is_local) {
        return true;
    }
    return ph_domain_list(layers->accounts, stop_at_first, NULL, NULL) >= 0;
}
