/* SPDX-License-Identifier: Apache-2.0 */
#include "app/setup/init.h"
#include "app/cli/cli.h"
#include "app/setup/zone_command.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include <jansson.h>

#include "app/command/check_config.h"
#include "app/command/terminal.h"
#include "app/dns/zone.h"
#include "app/dns/zone_query.h"
#include "app/setup/key_file.h"
#include "app/storage/ask.h"
#include "app/storage/encryption.h"
#include "base/mem.h"
#include "db/sqlite/sqlite.h"

/* ---- Doing ---- */

/* For its owner alone, so that the server finds it its own. */
static int make_data_dir(const struct ph_init_plan *plan, struct ph_error *err)
{
    if (access(plan->data_dir, F_OK) == 0) {
        return PH_OK;
    }
    int result = ph_init_directories(plan->data_dir, err);
    if (result == PH_OK && (chmod(plan->data_dir, 0700) != 0 ||
                            (plan->has_owner && chown(plan->data_dir, plan->uid, plan->gid) != 0))) {
        result = ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.160s", plan->data_dir);
    }
    return result;
}

static int check_key_opens(const struct ph_db_key_row *stored, const char *path, struct ph_error *err)
{
    struct ph_key_row row;
    struct ph_cipher *cipher = NULL;
    struct ph_master_key *key = path == NULL ? NULL : ph_master_key_read(path);
    int result = ph_key_row_parse(stored, &row, err);
    if (result == PH_OK) {
        result = ph_key_row_open(&row, key, "the store in data_dir", PH_APP_KEY_OPTION, &cipher, err);
    }
    ph_cipher_free(&cipher);
    ph_master_key_free(&key);
    return result;
}

/* The package starts a server, so data_dir often has a store already. The new configuration must open it. */
static int check_store(const struct ph_init_plan *plan, struct ph_error *err)
{
    struct ph_db_key_row stored;
    if (ph_sqlite_key_row(plan->data_dir, &stored, NULL) != PH_OK) {
        return PH_OK;
    }
    if (stored.is_encrypted) {
        return check_key_opens(&stored, plan->encryption_key_file, err);
    }
    return plan->encryption_key_file == NULL
               ? PH_OK
               : ph_fail(err, PH_ECONFLICT,
                         "%.100s has an unencrypted store: stop the server and move its files away, or "
                         "convert it with `posthouse store migrate`",
                         plan->data_dir);
}

/* Uses a key that exists. */
static int make_master_key(const char *path, struct ph_error *err)
{
    const bool exists = access(path, F_OK) == 0;
    struct ph_master_key *key = exists ? ph_master_key_read(path) : ph_master_key_generate(path);
    const int result = exists ? ph_master_key_check(key, err) : ph_key_file_install(path, key, err);
    ph_master_key_free(&key);
    return result;
}

static int make_files(const struct ph_cli_call *call, const struct ph_init_plan *plan, bool *out_is_new,
                      struct ph_error *err)
{
    char *directory = ph_bytes_dup(
        ph_bytes_of(plan->config_path, (size_t)(strrchr(plan->config_path, '/') - plan->config_path)));
    int result = directory[0] == '\0' ? PH_OK : ph_init_directories(directory, err);
    free(directory);
    if (result == PH_OK && plan->encryption_key_file != NULL) {
        result = make_master_key(plan->encryption_key_file, err);
    }
    if (result == PH_OK && plan->is_self_signed) {
        result = ph_init_make_certificate(plan, out_is_new, err);
    }
    if (result == PH_OK) {
        result = ph_init_write_config(plan, ph_cli_has(call, PH_CLI_FORCE), err);
    }
    return result == PH_OK ? make_data_dir(plan, err) : result;
}

/* As if COMMAND WORD had been given. What exists already is as it should be. */
static int run_operation(const struct ph_cli_call *call, const char *command, const char *word)
{
    struct ph_cli_call *inner = ph_zalloc(sizeof *inner);
    inner->command = ph_op_declaration(command);
    inner->values[PH_CLI_CONFIG] = ph_cli_config_path(call);
    inner->options[PH_CLI_PASSWORD_STDIN] = ph_cli_has(call, PH_CLI_PASSWORD_STDIN);
    inner->words[0] = word;
    inner->word_count = 1;
    if (inner->command->content == PH_CLI_CONTENT_NEW_PASSWORD && !ph_cli_has(call, PH_CLI_PASSWORD_STDIN)) {
        ph_terminal_printf(stderr, "For %s:\n", word);
    }
    int code = ph_cli_operation(inner);
    free(inner);
    return code == EX_CANTCREAT ? EX_OK : code;
}

/* Generates a DKIM key unless the domain has one. *OUT_DOMAINS is as from ph_zone_read_domains, with that key. */
static int make_dkim_key(const struct ph_config *config, const char *domain, json_t **out_domains,
                         struct ph_error *err)
{
    int result = ph_zone_read_domains(config, domain, out_domains, err);
    if (result != PH_OK || json_array_size(json_object_get(json_array_get(*out_domains, 0), "keys")) > 0) {
        return result;
    }
    json_t *arguments = json_pack("{s:s}", "domain", domain);
    json_t *key = NULL;
    const struct ph_admin_request request = {.operation = "dkim generate", .arguments = arguments};
    const struct ph_admin_sink sink = {0};
    result = ph_ask(config, &request, &sink, PH_ASK_EXISTING_STORE, &key, err);
    if (result == PH_OK) {
        json_array_append(json_object_get(json_array_get(*out_domains, 0), "keys"), key);
    }
    json_decref(key);
    json_decref(arguments);
    return result;
}

/* ---- Telling ---- */

static void add_steps(const struct ph_init_plan *plan, struct ph_buf *steps)
{
    if (plan->is_self_signed) {
        ph_buf_printf(
            steps,
            "Mail clients will warn about the self-signed certificate. When you have one from "
            "a CA, add it to tls.certificates and reload. Or set acme.directory, and the server gets one.\n");
    }
    if (plan->encryption_key_file != NULL) {
        ph_buf_printf(steps,
                      "Copy %s to another machine. No backup contains it, and without it the mail is lost.\n",
                      plan->encryption_key_file);
    }
    struct stat info;
    if (plan->has_owner && stat(plan->key, &info) == 0 && info.st_uid != plan->uid &&
        !(info.st_gid == plan->gid && (info.st_mode & 040) != 0) && (info.st_mode & 04) == 0) {
        ph_buf_printf(steps,
                      "The user %s cannot read %s. In your ACME client's deploy hook, run: install -m "
                      "0640 -g %s KEY /etc/posthouse/tls/. Copy the certificate the same way, and put "
                      "both paths in tls.certificates.\n",
                      PH_INIT_SERVER_USER, plan->key, PH_INIT_SERVER_USER);
    }
    if (geteuid() == 0 && !plan->has_owner) {
        ph_buf_printf(steps,
                      "Create a system user for the server: useradd --system --home-dir %s --shell "
                      "/usr/sbin/nologin %s; chown -R %s: %s",
                      plan->data_dir, PH_INIT_SERVER_USER, PH_INIT_SERVER_USER, plan->data_dir);
        if (plan->acme == NULL) {
            ph_buf_printf(steps, "; chown %s: %s", PH_INIT_SERVER_USER, plan->key);
        }
        ph_buf_str(steps, "\n");
    }
    if (plan->domain[0] == '\0') {
        ph_buf_str(steps, "Add a domain: posthouse domain add example.org\n");
        ph_buf_str(steps, "Create its DKIM key: posthouse dkim generate example.org\n");
        ph_buf_str(steps, "Print its DNS records: posthouse dns example.org\n");
    }
    if (plan->user[0] == '\0') {
        ph_buf_str(steps, "Add a user: posthouse user add alice@example.org\n");
        ph_buf_str(steps, "Give that user the postmaster's mail: posthouse alias add postmaster@example.org "
                          "alice@example.org\n");
    }
    ph_buf_printf(steps,
                  "Start the server: systemctl restart posthouse (without systemd: posthouse "
                  "--config %s serve)\n",
                  plan->config_path);
    ph_buf_str(steps, "Check the server: posthouse status\n");
    ph_buf_str(steps, "Check the DNS records: posthouse doctor\n");
    ph_buf_str(
        steps,
        "Turn on daily backups: systemctl enable --now posthouse-backup.timer (without systemd, run this "
        "daily: posthouse backup /var/backups/posthouse --keep 14)\n");
    ph_buf_printf(
        steps,
        "For the web console, add {protocol: admin, address: \"127.0.0.1:8000\", tls: none} to listeners, "
        "restart, and name an administrator: posthouse admin add %s --role administrator\n",
        plan->user[0] == '\0' ? "alice@example.org" : plan->user);
    if (plan->acme != NULL) {
        ph_buf_str(
            steps,
            "Check the certificates: posthouse certificate list. If the DNS records came after the start: "
            "posthouse certificate renew\n");
    }
    const int https_port = plan->ports[PH_INIT_HTTPS];
    if (https_port > 0) {
        ph_buf_printf(steps, "Tell users about their page: https://%s", plan->hostname);
        if (https_port != (int)ph_init_services[PH_INIT_HTTPS].port) {
            ph_buf_printf(steps, ":%d", https_port);
        }
        ph_buf_str(steps, "/account/\n");
    }
}

static json_t *lines_of(const struct ph_buf *text)
{
    json_t *list = json_array();
    struct ph_bytes rest = ph_buf_view(text);
    while (rest.len > 0) {
        size_t end = ph_bytes_find(rest, '\n');
        json_array_append_new(list, json_stringn((const char *)rest.ptr, end));
        rest = end < rest.len ? ph_bytes_from(rest, end + 1) : ph_bytes_of(NULL, 0);
    }
    return list;
}

static json_t *record_lines(const json_t *zone, const char *hostname)
{
    const json_t *records = json_object_get(zone, "records");
    json_t *lines = json_array();
    if (ph_zone_find(zone, "address") == NULL) {
        json_array_append_new(lines, json_sprintf(PH_ZONE_ADDRESS_NOTE, hostname));
    }
    for (size_t i = 0; i < json_array_size(records); i++) {
        json_array_append(lines, json_object_get(json_array_get(records, i), "record"));
    }
    return lines;
}

static void tell(const struct ph_cli_call *call, const struct ph_init_plan *plan, bool is_new,
                 unsigned vault_days, const json_t *zone, struct ph_buf *steps)
{
    if (ph_cli_has(call, PH_CLI_JSON)) {
        json_t *all = json_pack("{s:s, s:s, s:s, s:b, s:o, s:o}", "config", plan->config_path, "certificate",
                                plan->certificate, "key", plan->key, "certificate_is_new", is_new ? 1 : 0,
                                "records", record_lines(zone, plan->hostname), "next", lines_of(steps));
        json_object_set_new(all, "vault_days", json_integer(vault_days));
        json_dumpf(all, stdout, JSON_INDENT(2));
        fputc('\n', stdout);
        json_decref(all);
    } else {
        printf("Configuration written: %s\n", plan->config_path);
        printf("The vault is on: deleted mail can be restored for %u days (vault.days).\n", vault_days);
        printf("%s %s\n\n",
               plan->acme != NULL ? "Certificates will be ordered from:"
               : is_new           ? "Self-signed certificate created:"
                                  : "Certificate:",
               plan->acme != NULL ? plan->acme : plan->certificate);
        printf("Create these DNS records:\n\n");
        ph_zone_print(zone, plan->hostname, stdout);
        printf("\nNext:\n\n%s", ph_buf_cstr(steps));
    }
    (void)fflush(stdout);
}

/* Creates the domain, its key and the first user, and prints the result. Returns an exit code. */
static int make_domain(const struct ph_cli_call *call, const struct ph_init_plan *plan, bool is_new)
{
    struct ph_config *config = NULL;
    int code = ph_cli_load_config(call, &config);
    if (code != EX_OK) {
        return code;
    }
    /* These come first, because root gives up its privileges to open the store. */
    char digest[PH_ZONE_DIGESTS_TEXT];
    (void)ph_zone_configured_digest(config, digest);
    struct ph_buf steps = PH_BUF(PH_INIT_TEXT_MAX);
    for (size_t i = 0; i < call->override_count; i++) {
        ph_buf_printf(&steps, "--set did not write %.*s. To keep that setting, add it to %s\n",
                      (int)strcspn(call->overrides[i], "="), call->overrides[i], plan->config_path);
    }
    add_steps(plan, &steps);
    json_t *domains = NULL;
    struct ph_error err = {0};
    if (plan->domain[0] != '\0') {
        code = run_operation(call, "domain add", plan->domain);
        if (code == EX_OK && make_dkim_key(config, plan->domain, &domains, &err) != PH_OK) {
            code = ph_cli_report(call, &err);
        }
    }
    if (code == EX_OK && plan->user[0] != '\0') {
        code = run_operation(call, "user add", plan->user);
    }
    if (code != EX_OK && plan->user[0] != '\0') {
        ph_buf_printf(&steps, "The first user was NOT added. Run: posthouse user add %s\n", plan->user);
    }
    json_t *zone = ph_zone_new(config, json_array_get(domains, 0), digest);
    tell(call, plan, is_new, config->root->vault.days, zone, &steps);
    json_decref(zone);
    json_decref(domains);
    ph_buf_fini(&steps);
    ph_config_free(&config);
    return code;
}

int ph_cli_init(const struct ph_cli_call *call)
{
    struct ph_init_plan plan = {0};
    struct ph_error err = {0};
    bool is_new = false;
    int result = ph_init_make_plan(call, &plan, &err);
    result = result == PH_OK ? check_store(&plan, &err) : result;
    if (result == PH_OK) {
        result = make_files(call, &plan, &is_new, &err);
    }
    const int code = result == PH_OK ? make_domain(call, &plan, is_new) : ph_cli_report(call, &err);
    ph_init_plan_fini(&plan);
    return code;
}
