/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file is written under another name, read back and checked as the server will, and renamed: a configuration that
 * stands under its name is one that works.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/command/check_config.h"
#include "app/config/kind.h"
#include "app/setup/init.h"
#include "base/mem.h"

/* The first user receives postmaster mail, if the name can be written between quotes. */
static void put_sending(const struct ph_init_plan *plan, struct ph_buf *text)
{
    ph_buf_str(text,
               "\n# direct delivers to each recipient's MX, and needs outgoing port 25. The others are relay "
               "and off.\noutbound:\n  mode: direct\n\n"
               "smtp:\n"
               "  # Receives mail for postmaster@ in every domain that has no such address.\n");
    if (plan->user[0] != '\0' && strpbrk(plan->user, "\"\\") == NULL &&
        ph_config_kind_has(PH_CONFIG_KIND_MAILBOX, ph_bytes_str(plan->user))) {
        ph_buf_printf(text, "  postmaster: \"%s\"\n", plan->user);
    } else {
        ph_buf_str(text, "  # postmaster: alice@example.org\n");
    }
}

static void put_certificates(const struct ph_init_plan *plan, struct ph_buf *text)
{
    if (plan->acme == NULL) {
        ph_buf_printf(text, "\ntls:\n  certificates:\n    - certificate: \"%s\"\n      key: \"%s\"\n",
                      plan->certificate, plan->key);
        if (plan->is_self_signed) {
            ph_buf_printf(text, "      alt_certificate: \"%s\"\n      alt_key: \"%s\"\n",
                          plan->alt_certificate, plan->alt_key);
        }
        return;
    }
    ph_buf_printf(
        text,
        "\n# The server gets and renews its certificates (docs/tasks/certificates.md).\nacme:\n  directory: \"%s\"\n",
        plan->acme);
    if (plan->acme_ca_file != NULL) {
        ph_buf_printf(text, "  ca_file: \"%s\"\n", plan->acme_ca_file);
    }
}

void ph_init_config_text(const struct ph_init_plan *plan, struct ph_buf *text)
{
    ph_buf_str(text, "# Posthouse configuration, written by `posthouse init`. posthouse.yaml(5) lists "
                     "all keys.\n"
                     "# After a change, run `posthouse check-config`, then restart or reload.\n\n");
    ph_buf_printf(text, "hostname: %s\ndata_dir: \"%s\"\n", plan->hostname, plan->data_dir);
    if (plan->has_owner) {
        ph_buf_str(
            text,
            "# System user that the server switches to when started as root.\nuser: " PH_INIT_SERVER_USER
            "\n");
    }
    if (plan->encryption_key_file != NULL) {
        ph_buf_printf(text,
                      "\nstore:\n  # No backup contains this key (docs/tasks/encryption.md).\n"
                      "  encryption_key_file: \"%s\"\n",
                      plan->encryption_key_file);
    }
    ph_buf_str(text, "\nlisteners:\n");
    for (unsigned i = 0; i < PH_INIT_SERVICE_COUNT; i++) {
        if (i == PH_INIT_HTTPS && plan->ports[i] != PH_INIT_NO_PORT) {
            ph_buf_str(
                text,
                "  # JMAP, the users' page and client set-up. Optional, in case a web server has the port.\n");
        }
        for (size_t at = 0; plan->ports[i] != PH_INIT_NO_PORT && at < plan->address_count; at++) {
            ph_buf_printf(text, "  - {protocol: %s, address: \"%s:%d\", tls: %s%s}\n",
                          ph_init_services[i].protocol, plan->addresses[at], plan->ports[i],
                          ph_init_services[i].tls, i >= PH_INIT_HTTPS ? ", optional: true" : "");
        }
    }
    ph_buf_str(text, "  # For delivery from an upstream MTA.\n"
                     "  # - {protocol: lmtp, address: \"unix:/run/posthouse/lmtp.sock\", tls: none, "
                     "mode: \"0660\"}\n");
    put_certificates(plan, text);
    put_sending(plan, text);
}

int ph_init_directories(const char *path, struct ph_error *err)
{
    char *copy = ph_strdup(path);
    int result = PH_OK;
    for (char *at = copy + 1; result == PH_OK; at++) {
        if (*at != '/' && *at != '\0') {
            continue;
        }
        char was = *at;
        *at = '\0';
        if (mkdir(copy, 0755) != 0 && errno != EEXIST) {
            result = ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.160s", copy);
        }
        *at = was;
        if (was == '\0') {
            break;
        }
    }
    free(copy);
    return result;
}

static int write_text(const char *path, const struct ph_buf *text, struct ph_error *err)
{
    (void)unlink(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0) {
        return ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.160s", path);
    }
    int result = PH_OK;
    if (write(fd, text->ptr, text->len) != (ssize_t)text->len || fsync(fd) != 0) {
        result = ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.160s", path);
    }
    close(fd);
    return result;
}

static int check(const char *path, struct ph_error *err)
{
    const struct ph_config_source source = {.path = path};
    struct ph_buf problems = PH_BUF(PH_CONFIG_PROBLEMS_MAX);
    struct ph_config *config = NULL;
    struct ph_tls_context *tls = NULL;
    int result = ph_config_load(&source, &config, &problems, err);
    if (result == PH_EINVALID && problems.len > 0) {
        struct ph_bytes first =
            ph_bytes_first(ph_buf_view(&problems), ph_bytes_find(ph_buf_view(&problems), '\n'));
        result = ph_fail(err, result, "%.*s", (int)first.len, (const char *)first.ptr);
    }
    if (result == PH_OK) {
        result = ph_config_tls(config, &tls, err);
    }
    ph_tls_context_unref(&tls);
    ph_config_free(&config);
    ph_buf_fini(&problems);
    return result;
}

static char *with_ending(const char *path, const char *ending)
{
    struct ph_buf name = PH_BUF(8192);
    ph_buf_printf(&name, "%s%s", path, ending);
    char *copy = ph_strdup(ph_buf_cstr(&name));
    ph_buf_fini(&name);
    return copy;
}

/* Without --force by link(2), which refuses a name that exists, also one that came meanwhile. */
static int give_name(const char *from, const char *path, bool may_replace, struct ph_error *err)
{
    if (!may_replace) {
        if (link(from, path) != 0) {
            return ph_fail_errno(err, errno == EEXIST ? PH_ECONFLICT : ph_error_class_of_errno(errno), errno,
                                 "%.160s", path);
        }
        (void)unlink(from);
        return PH_OK;
    }
    char *old = with_ending(path, ".old");
    int result = PH_OK;
    if ((rename(path, old) != 0 && errno != ENOENT) || rename(from, path) != 0) {
        result = ph_fail_errno(err, ph_error_class_of_errno(errno), errno, "%.160s", path);
    }
    free(old);
    return result;
}

int ph_init_write_config(const struct ph_init_plan *plan, bool may_replace, struct ph_error *err)
{
    struct ph_buf text = PH_BUF(PH_INIT_TEXT_MAX);
    ph_init_config_text(plan, &text);
    char *fresh = with_ending(plan->config_path, ".new");
    int result = write_text(fresh, &text, err);
    if (result == PH_OK) {
        result = check(fresh, err);
    }
    if (result == PH_OK) {
        result = give_name(fresh, plan->config_path, may_replace, err);
    }
    if (result != PH_OK) {
        (void)unlink(fresh);
    }
    free(fresh);
    ph_buf_fini(&text);
    return result;
}
