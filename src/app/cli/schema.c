/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `schema`: the tables of the store, and the statements that are run on those in Cassandra. Needs no server, and no store
 * that is open.
 */
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include <jansson.h>

#include "app/cli/cli.h"
#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/storage/schema.h"
#include "app/storage/upgrade.h"
#include "base/local.h"
#include "db/cassandra/cql.h"

/* ---- What was found ---- */

struct report {
    const struct ph_cli_call *call;
    json_t *items;
    bool is_creation; /* what is missing is expected, and only counted */
    size_t created;
};

static void print_finding(const char *text, const char *statement, void *ctx)
{
    struct report *report = ctx;
    json_array_append_new(report->items, json_pack("{s:s, s:s?}", "text", text, "statement", statement));
    if (report->is_creation && statement != NULL) {
        report->created++;
    } else if (!ph_cli_has(report->call, PH_CLI_JSON)) {
        const bool is_file = statement != NULL && strchr(statement, '\n') != NULL;
        printf(statement == NULL ? "%s\n" : is_file ? "%s\n%s" : "%s\n    %s;\n", text, statement);
        fflush(stdout); /* a long command says some things long before its end */
    }
}

static void print_json(const struct report *report, int result)
{
    if (ph_cli_has(report->call, PH_CLI_JSON) && (result == PH_OK || json_array_size(report->items) > 0)) {
        json_dumpf(report->items, stdout, JSON_INDENT(2));
        fputc('\n', stdout);
    }
}

/* Advice is no finding: it changes neither the exit code nor the JSON. */
static void print_advice(const char *text, void *ctx)
{
    (void)ctx;
    ph_terminal_printf(stderr, "note: %s\n", text);
}

/* ---- --replication dc1=3,dc2=3 ---- */

enum { DATACENTERS_MAX = 64, FACTOR_MAX = 100 };

/* TEXT is cut into pieces, which OUT borrows. */
static int parse_replication(char *text, struct ph_replication out[DATACENTERS_MAX], size_t *out_count,
                             struct ph_error *err)
{
    *out_count = 0;
    char *rest = text;
    for (char *one = strsep(&rest, ","); one != NULL; one = strsep(&rest, ",")) {
        uint64_t factor = 0;
        char *sign = strchr(one, '=');
        bool is_pair = sign != NULL && sign > one && ph_bytes_to_u64(ph_bytes_str(sign + 1), &factor) &&
                       factor > 0 && factor <= FACTOR_MAX;
        if (!is_pair || strpbrk(one, "'\\{}") != NULL || *out_count == DATACENTERS_MAX) {
            return ph_fail(
                err, PH_EINVALID,
                "--replication: expected DATACENTER=REPLICAS,... such as dc1=3,dc2=3, found \"%.80s\"", one);
        }
        *sign = '\0';
        out[(*out_count)++] = (struct ph_replication){one, (unsigned)factor};
    }
    return PH_OK;
}

/* ---- --profile ---- */

static int take_profile(const struct ph_cli_call *call, struct ph_cassandra_keyspace *keyspace,
                        struct ph_error *err)
{
    const char *text = call->values[PH_CLI_PROFILE];
    for (unsigned profile = 0; profile < PH_CASSANDRA_PROFILE_COUNT; profile++) {
        if (text != NULL &&
            strcmp(text, ph_cassandra_profile_name((enum ph_cassandra_profile)profile)) == 0) {
            keyspace->profile = (enum ph_cassandra_profile)profile;
            return PH_OK;
        }
    }
    return text == NULL ? PH_OK
                        : ph_fail(err, PH_EINVALID,
                                  "--profile: expected lwt, lwt-free or deferred, found \"%.40s\"", text);
}

/* ---- create, check, upgrade ---- */

static int work(const struct ph_cli_call *call, const struct ph_config *config, enum ph_app_schema_work work,
                json_t *items, struct ph_error *err)
{
    struct report report = {.call = call, .items = items, .is_creation = work == PH_APP_SCHEMA_CREATE};
    struct ph_replication replication[DATACENTERS_MAX];
    struct ph_app_schema_request request = {
        .work = work,
        .keyspace = ph_app_cassandra_keyspace(config),
        .is_change = ph_cli_has(call, PH_CLI_PROFILE),
        .is_dry_run = ph_cli_has(call, PH_CLI_DRY_RUN),
        .is_forced = ph_cli_has(call, PH_CLI_FORCE),
        .replication = replication,
        .advise = print_advice,
    };
    char *text = call->values[PH_CLI_REPLICATION] == NULL ? NULL : strdup(call->values[PH_CLI_REPLICATION]);
    int result = take_profile(call, &request.keyspace, err);
    if (result == PH_OK && text != NULL) {
        result = parse_replication(text, replication, &request.replication_count, err);
    } else if (result == PH_OK && work == PH_APP_SCHEMA_CREATE &&
               config->root->store.engine == PH_CONFIG_ENGINE_CASSANDRA) {
        result = ph_fail(err, PH_EINVALID,
                         "schema create: expected --replication with the replication factor of each "
                         "datacenter, such as dc1=3,dc2=3");
    }
    bool is_usage = result != PH_OK;
    if (result == PH_OK) {
        result = ph_app_schema_with_key(config, request, print_finding, &report, err);
    }
    int code = result == PH_OK ? EX_OK : is_usage ? EX_USAGE : ph_cli_exit_code(result);
    if (result == PH_OK && work == PH_APP_SCHEMA_CHECK && json_array_size(report.items) > 0) {
        code = EX_DATAERR;
    }
    print_json(&report, result);
    if (result != PH_OK) {
        (void)ph_cli_report(call, err);
    } else if (report.is_creation && !ph_cli_has(call, PH_CLI_JSON)) {
        printf("keyspace %s is ready; tables, types and columns added: %zu\n", request.keyspace.name,
               report.created);
    }
    free(text);
    return code;
}

/* Converts the store and the configuration file. Returns an exit code. */
static int upgrade(const struct ph_cli_call *call, bool is_restored, json_t *items)
{
    struct report report = {.call = call, .items = items};
    const struct ph_upgrade_report lines = {ph_cli_has(call, PH_CLI_DRY_RUN), print_finding, &report};
    const struct ph_app_upgrade_request request = {
        .source = {ph_cli_config_path(call), call->overrides, call->override_count},
        .report = &lines,
        .is_restored = is_restored,
    };
    PH_LOCAL_BUF(problems, PH_CONFIG_PROBLEMS_MAX);
    struct ph_error err = {0};
    const int result = ph_app_upgrade(&request, &problems, &err);
    if (!is_restored || result != PH_OK) {
        print_json(&report, result);
    }
    if (problems.len > 0 || (result != PH_OK && access(request.source.path, R_OK) != 0)) {
        return ph_cli_report_config(call, &problems, &err);
    }
    return result == PH_OK ? EX_OK : ph_cli_report(call, &err);
}

/* ---- statements ---- */

/* What a name is used for, by how it begins; a longer beginning stands before a shorter one. */
static const struct {
    const char *prefix;
    const char *use;
} uses[] = {
    {"DOMAIN_", "domains: recipients, administration"},
    {"USER_", "users: login, recipients, administration"},
    {"MAPPING_", "aliases: recipients, administration"},
    {"SECRET_", "start"},
    {"JAMES_", "recompute-counters"},
    {"ADMIN_TOKEN_", "admin API: logins, administration"},
    {"APP_PASSWORD_", "app passwords: login, administration"},
    {"CHANGE_LOG_", "the change log: every change to messages, JMAP states and changes, user removal"},
    {"COUNT_PAGE_", "stored message counts: quota checks, JMAP Mailbox/get, user removal"},
    {"DELETION_", "large deletions: deletion, reading messages by id, background tasks"},
    {"ACME_STATE_", "ACME accounts, challenges and certificates: renewal, administration"},
    {"DIRECTORY_LINK_", "accounts of LDAP entries: login, delivery, user removal"},
    {"DKIM_KEY_", "DKIM keys: sending, administration"},
    {"MIGRATE_", "store migrate"},
    {"SETTING_", "start"},
    {"MAILBOX_", "mailboxes: login, delivery, administration"},
    {"MESSAGE_COUNTER_", "UIDs: delivery, copies, IMAP, mailbox deletion"},
    {"MODSEQ_", "MODSEQs: delivery, copies, flags, IMAP, deletion"},
    {"MESSAGE_ID_", "messages by mailbox: delivery, IMAP, deletion, export"},
    {"MESSAGE_", "messages by id: delivery, reading, deletion"},
    {"IMAP_UID_", "messages by id: delivery, reading, flags, deletion"},
    {"ALLOTMENT_", "deferred UID and MODSEQ assignment: IMAP, JMAP, flags, deletion"},
    {"LIST_FLOOR_", "low watermark of a mailbox listing: IMAP, JMAP, deletion"},
    {"OLD_KEYS_", "messages by mailbox: migration from another profile to lwt"},
    {"POP3_", "maildrops: delivery, login, deletion, repair"},
    {"LANE_", "outbound queue: submission, sending, takeover, administration"},
    {"CLUSTER_NODE_", "the list of live servers: every server, every few seconds"},
    {"PUSH_NOTICE_", "changed push subscriptions: JMAP"},
    {"MAILDROP_", "maildrop lock: POP3"},
    {"COPY_CLAIM_", "claims of concurrent copies: IMAP, JMAP"},
    {"IMPORT", "import"},
    {"ARRIVAL", "import, restore, removal of a user"},
    {"UIDL_INDEX_", "imported UIDLs: import, mailbox deletion"},
    {"TEXT_", "full-text index: IMAP, JMAP, deletion, administration"},
    {"VIEW_SNAPSHOT_", "mailbox snapshots: IMAP, mailbox deletion"},
    {"CONTENT_", "content: delivery, reading, deletion"},
    {"BLOB", "content: delivery, reading, deletion"},
    {"UID_VALIDITY_", "mailbox creation: start, delivery, administration"},
    {"TASK_", "background tasks, health"},
    {"REPAIR_", "repair"},
    {"METADATA_", "denormalize-metadata"},
    {"ACCOUNT_CHANGES",
     "changes of accounts: every server, once a second, and at EACH_QUORUM every ten seconds"},
    {"ACCOUNT_REDO_", "repeating removals of access: every server, after a link failure"},
    {"ACCOUNT_STATES", "account states and rules: start"},
    {"ACCOUNT_INDEX_", "users, mappings and tokens by domain and by user: administration, total quotas"},
    {"ACCOUNT_MOVE_", "schema upgrade"},
    {"ANNOTATION_", "METADATA and special-use attributes: IMAP, mailbox deletion"},
    {"ACL_", "access control lists: IMAP, administration, mailbox deletion"},
    {"EMAIL_INDEX_", "messages by date and by thread: delivery, deletion, JMAP"},
    {"EXPUNGED_", "expunged messages: IMAP, deletion"},
    {"QUOTA_", "quota limits: delivery, IMAP, administration"},
    {"USAGE_", "quota usage: delivery, IMAP, administration"},
    {"VACATION_", "James's vacation settings: auto-replies, JMAP, administration"},
    {"SCRIPT_", "Sieve scripts: delivery, ManageSieve, JMAP, administration"},
    {"AUDIT_", "audit log: administration"},
    {"SENT_COUNT_", "sending limits: submission"},
    {"STS_POLICY_", "cached MTA-STS policies: sending"},
    {"SUBMISSION_", "EmailSubmission objects: JMAP, sending, user removal"},
    {"SUBSCRIPTION_", "subscriptions: IMAP, user removal"},
};

static const char *use_of(const char *name)
{
    if (strstr(name, "_WALK") != NULL) {
        return "table scan: background tasks";
    }
    for (size_t i = 0; i < sizeof uses / sizeof uses[0]; i++) {
        if (ph_bytes_starts(ph_bytes_str(name), ph_bytes_str(uses[i].prefix))) {
            return uses[i].use;
        }
    }
    return "";
}

/* Guards and looks of a write are reads themselves. */
static const char *kind_of(const struct ph_cql_info *info)
{
    return ph_bytes_starts(ph_bytes_str(info->text), PH_BYTES("SELECT")) ? "read" : "write";
}

static json_t *statement(const struct ph_cql_info *info, unsigned variant)
{
    const struct ph_stmt_info *stmt = ph_stmt_info(info->stmt);
    bool is_conditional = info->role == PH_CQL_ROLE_CONDITIONAL;
    return json_pack("{s:s, s:s, s:s, s:s, s:b, s:s, s:s, s:s}", "name", info->name, "statement", stmt->name,
                     "kind", kind_of(info), "role", ph_cql_role_name(info->role), "conditional",
                     (int)is_conditional, "consistency", ph_cql_level_name(info->level, variant), "used",
                     use_of(stmt->name), "text", info->text);
}

static int statements(const struct ph_cli_call *call, const struct ph_config *config, struct ph_error *err)
{
    struct ph_cassandra_keyspace keyspace = ph_app_cassandra_keyspace(config);
    if (take_profile(call, &keyspace, err) != PH_OK) {
        (void)ph_cli_report(call, err);
        return EX_USAGE;
    }
    unsigned variant = ph_cassandra_variant(&keyspace);
    json_t *all = json_array();
    for (unsigned id = 0; id < PH_CQL_ID_COUNT; id++) {
        const struct ph_cql_info *info = ph_cql_info(id);
        if ((info->where & variant) == 0 || info->role == PH_CQL_ROLE_NOTHING) {
            continue;
        }
        json_array_append_new(all, statement(info, variant));
        if (!ph_cli_has(call, PH_CLI_JSON)) {
            const struct ph_stmt_info *stmt = ph_stmt_info(info->stmt);
            printf("%s\t%s\t%s\t%s\t%s\n    %s\n", info->name, kind_of(info), ph_cql_role_name(info->role),
                   ph_cql_level_name(info->level, variant), use_of(stmt->name), info->text);
        }
    }
    if (ph_cli_has(call, PH_CLI_JSON)) {
        json_dumpf(all, stdout, JSON_INDENT(2));
        fputc('\n', stdout);
    }
    json_decref(all);
    return EX_OK;
}

static enum ph_app_schema_work work_of(const char *word)
{
    static const char *const words[] = {
        [PH_APP_SCHEMA_CREATE] = "create",
        [PH_APP_SCHEMA_CHECK] = "check",
        [PH_APP_SCHEMA_UPGRADE] = "upgrade",
        [PH_APP_SCHEMA_RESTORED] = "restored",
        [PH_APP_SCHEMA_STOP_DERIVED] = "stop-derived",
        [PH_APP_SCHEMA_CONFIRM_REPLICATION] = "confirm-replication",
    };
    unsigned work = 0;
    while (work + 1 < sizeof words / sizeof words[0] && strcmp(words[work], word) != 0) {
        work++;
    }
    return (enum ph_app_schema_work)work;
}

int ph_cli_schema(const struct ph_cli_call *call)
{
    const char *what = call->command->name + strlen("schema ");
    json_auto_t *items = json_array();
    if (strcmp(what, "upgrade") == 0 && !ph_cli_has(call, PH_CLI_PROFILE)) {
        return upgrade(call, false, items);
    }
    /* A snapshot may be from before an upgrade. */
    int code = strcmp(what, "restored") == 0 ? upgrade(call, true, items) : EX_OK;
    struct ph_config *config = NULL;
    code = code == EX_OK ? ph_cli_load_config(call, &config) : code;
    if (code != EX_OK) {
        return code;
    }
    struct ph_error err = {0};
    if (strcmp(what, "statements") == 0) {
        code = statements(call, config, &err);
    } else {
        code = work(call, config, work_of(what), items, &err);
    }
    ph_config_free(&config);
    return code;
}
