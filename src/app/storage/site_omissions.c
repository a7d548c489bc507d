/* SPDX-License-Identifier: Apache-2.0 */
/* What a site depends on, but a backup or a mirror does not hold. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "app/config/sendmail_paths.h"
#include "app/storage/layers.h"
#include "app/storage/site_files-private.h"
#include "base/json.h"
#include "smtp/pickup/directory.h"

/* The store, the history, files that have no meaning after a stop, and what a mirror or a restore has copied from a site. */
static const char usual_names[] =
    ". .. posthouse.db posthouse.db-wal posthouse.db-shm segments history segment-mark spool reserve admin.sock lock "
    "server.lock text-index.db-wal text-index.db-shm lost+found site.json site.json.new primary-files "
    "restored-site issued-numbers running problems.json database-damaged unconfirmed";

static const struct {
    const char *name;
    const char *reason;
} known_names[] = {
    {"text-index.db", "the full-text index is rebuilt after a restore"},
    {"dmarc-reports.jsonl", "counts for DMARC reports, which a restored server would send twice"},
    {"transfer", "files of account export and account import"},
    {"lost", "mail that was saved after lost commits: import it"},
};

void ph_site_omit(json_t *site, const char *key, const char *path, const char *reason)
{
    json_array_append_new(json_object_get(site, "omitted"),
                          json_pack("{s:s, s:o, s:o}", "key", key, "path", ph_json_cstring(path), "reason",
                                    ph_json_cstring(reason)));
}

/* Returns the number of entries of PATH that FILTER accepts, or -1. */
static int count_entries(const char *path, int (*filter)(const struct dirent *entry))
{
    struct dirent **entries = NULL;
    const int count = scandir(path, &entries, filter, NULL);
    for (int i = 0; i < count; i++) {
        free(entries[i]);
    }
    free((void *)entries);
    return count;
}

static int is_mail(const struct dirent *entry)
{
    const enum ph_pickup_kind kind = ph_pickup_kind_of(entry->d_name);
    return kind == PH_PICKUP_MESSAGE || kind == PH_PICKUP_SET_ASIDE;
}

static void omit_spool(json_t *site, const struct ph_config *config)
{
    char *path = ph_sendmail_spool_path(config->root->sendmail.spool, config->file);
    const int count = count_entries(path, is_mail);
    char reason[96];
    if (count > 0) {
        (void)snprintf(reason, sizeof reason, "%d undelivered %s of sendmail", count,
                       count == 1 ? "message" : "messages");
        ph_site_omit(site, "sendmail.spool", path, reason);
    } else if (count < 0 && errno != ENOENT) {
        ph_site_omit(site, "sendmail.spool", path, strerrordesc_np(errno));
    }
    free(path);
}

static int is_unusual(const struct dirent *entry)
{
    return !ph_bytes_has_word(ph_bytes_str(usual_names), ph_bytes_str(entry->d_name));
}

static const char *reason_for(const char *name)
{
    for (size_t i = 0; i < sizeof known_names / sizeof known_names[0]; i++) {
        if (strcmp(name, known_names[i].name) == 0) {
            return known_names[i].reason;
        }
    }
    return "it is not part of the store";
}

static void omit_data(json_t *site, const struct ph_config *config)
{
    enum { DOT_ENTRIES = 2 };
    struct dirent **entries = NULL;
    const int count = scandir(config->root->data_dir, &entries, is_unusual, alphasort);
    for (int i = 0; i < count; i++) {
        char *path = ph_layers_path(config, entries[i]->d_name);
        if (count_entries(path, NULL) != DOT_ENTRIES) {
            ph_site_omit(site, "data_dir", path, reason_for(entries[i]->d_name));
        }
        free(path);
        free(entries[i]);
    }
    free((void *)entries);
}

static void omit_services(json_t *site, const struct ph_config_root *root)
{
    if (root->ldap.urls_count > 0) {
        ph_site_omit(site, "ldap.urls", root->ldap.urls[0], "the directory's users, groups and passwords");
    }
    if (root->oidc.issuer[0] != '\0') {
        ph_site_omit(site, "oidc.issuer", root->oidc.issuer, "the identity provider's accounts");
    }
    for (unsigned i = 0; i < root->milters_count; i++) {
        ph_site_omit(site, "milters", root->milters[i].address,
                     "the filter's settings and what it has learned");
    }
    if (ph_bytes_starts(ph_bytes_str(root->rspamd.controller_url), PH_BYTES("http"))) {
        ph_site_omit(site, "rspamd.controller_url", root->rspamd.controller_url, "what rspamd has learned");
    }
    for (unsigned i = 0; i < root->history.servers_count; i++) {
        ph_site_omit(site, "history.servers", root->history.servers[i],
                     "each server has its own message history");
    }
}

void ph_site_omit_others(json_t *site, const struct ph_config *config)
{
    for (size_t i = 0; i < config->override_count; i++) {
        ph_site_omit(site, "--set", config->overrides[i], "it is not in the configuration file");
    }
    omit_services(site, config->root);
    if (config->file != NULL) {
        omit_spool(site, config);
    }
    omit_data(site, config);
}
