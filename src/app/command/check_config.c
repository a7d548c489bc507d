/* SPDX-License-Identifier: Apache-2.0 */
#include "app/command/check_config.h"

#include <stdlib.h>
#include <sysexits.h>

#include <jansson.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "app/command/terminal.h"
#include "app/config/tls_settings.h"
#include "base/json.h"
#include "base/spool_encryption.h"
#include "net/x509_file.h"

static void print_problems(const struct ph_cli_call *call, const struct ph_buf *problems)
{
    if (!ph_cli_has(call, PH_CLI_JSON)) {
        ph_terminal_put_lines(stderr, ph_buf_view(problems));
        return;
    }
    json_t *list = json_array();
    struct ph_bytes rest = ph_buf_view(problems);
    while (rest.len > 0) {
        size_t end = ph_bytes_find(rest, '\n');
        json_array_append_new(list, ph_json_string(ph_bytes_first(rest, end)));
        rest = ph_bytes_from(rest, end + 1);
    }
    json_t *all = json_pack("{s:{s:s, s:s, s:o}}", "error", "class", ph_error_name(PH_EINVALID), "text",
                            "configuration", "problems", list);
    json_dumpf(all, stderr, JSON_COMPACT);
    fputc('\n', stderr);
    json_decref(all);
}

int ph_cli_report_config(const struct ph_cli_call *call, const struct ph_buf *problems, struct ph_error *err)
{
    if (problems->len > 0) {
        print_problems(call, problems);
        return EX_CONFIG;
    }
    if (err->code == PH_ENOTFOUND && !ph_cli_has(call, PH_CLI_CONFIG)) {
        (void)ph_fail(err, PH_ENOTFOUND,
                      "no configuration: %s does not exist, and no --config FILE was given",
                      ph_cli_config_path(call));
    }
    (void)ph_cli_report(call, err);
    return EX_CONFIG;
}

int ph_cli_load_config(const struct ph_cli_call *call, struct ph_config **out_config)
{
    return ph_cli_load_config_text(call, (struct ph_bytes){0}, out_config);
}

int ph_cli_load_config_text(const struct ph_cli_call *call, struct ph_bytes text,
                            struct ph_config **out_config)
{
    struct ph_config_source source = {
        .path = ph_cli_config_path(call),
        .overrides = call->overrides,
        .override_count = call->override_count,
        .text = text,
    };
    struct ph_buf problems = PH_BUF(PH_CONFIG_PROBLEMS_MAX);
    struct ph_error err = {0};
    int result = ph_config_load(&source, out_config, &problems, &err);
    if (result != PH_OK) {
        (void)ph_cli_report_config(call, &problems, &err);
    }
    if (result == PH_OK) {
        ph_config_read_keys(*out_config, call->values[PH_CLI_ENCRYPTION_KEY]);
    }
    /* A client of the server has mail in temporary files too, although it never opens the store. */
    if (result == PH_OK && (*out_config)->root->store.encryption_key_file[0] != '\0') {
        ph_spool_encrypt_files();
    }
    ph_buf_fini(&problems);
    return result == PH_OK ? EX_OK : EX_CONFIG;
}

int ph_config_tls(const struct ph_config *config, struct ph_tls_context **out_tls, struct ph_error *err)
{
    const struct ph_config_tls *tls = &config->root->tls;
    struct ph_tls_options options = {0};
    struct ph_tls_certificate *certificates = ph_config_certificates(tls, &options.certificate_count);
    options.certificates = certificates;
    *out_tls = NULL;
    int result = ph_config_tls_profile(tls, &options.profile, err);
    if (result == PH_OK && options.certificate_count > 0) {
        result = ph_tls_context_new(&options, out_tls, err);
    }
    free(certificates);
    return result;
}

static void check_client_usage(const char *path,
                               void (*warn)(void *ctx, const char *problem, const char *remedy), void *ctx)
{
    BIO *file = path[0] == '\0' ? NULL : ph_x509_file_open(path, NULL);
    X509 *leaf = file == NULL ? NULL : PEM_read_bio_X509_AUX(file, NULL, NULL, NULL);
    /* Without the extension, every bit is set. */
    if (leaf != NULL && (X509_get_extended_key_usage(leaf) & XKU_SSL_CLIENT) == 0) {
        char problem[400];
        (void)snprintf(problem, sizeof problem,
                       "the client certificate %.300s lacks the extended key usage clientAuth", path);
        warn(ctx, problem,
             "if the other server refuses it, get one with clientAuth from a CA that it trusts");
    }
    X509_free(leaf);
    BIO_free(file);
    ERR_clear_error();
}

void ph_config_warn_of_client_usage(const struct ph_config *config,
                                    void (*warn)(void *ctx, const char *problem, const char *remedy),
                                    void *ctx)
{
    const struct ph_config_root *root = config->root;
    check_client_usage(root->outbound.relay_tls_certificate_file, warn, ctx);
    for (unsigned i = 0; i < root->outbound.routes_count; i++) {
        check_client_usage(root->outbound.routes[i].relay_tls_certificate_file, warn, ctx);
    }
    check_client_usage(root->mirror.tls_certificate_file, warn, ctx);
    check_client_usage(root->cassandra.tls_certificate_file, warn, ctx);
}
