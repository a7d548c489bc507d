/* SPDX-License-Identifier: Apache-2.0 */
#include "app/server/standby.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/health/mirrors.h"
#include "app/mirror/offers.h"
#include "app/mirror/site.h"
#include "app/server/server.h"
#include "base/mem.h"

static char unset[] = "";

static bool has_tls_admin_listener(const struct ph_config_root *root)
{
    for (unsigned i = 0; i < root->listeners_count; i++) {
        if (root->listeners[i].protocol == PH_CONFIG_PROTOCOL_ADMIN &&
            root->listeners[i].tls == PH_CONFIG_TLS_IMPLICIT) {
            return true;
        }
    }
    return false;
}

static void keep_admin_listeners(struct ph_server *server)
{
    struct ph_config_root *root = &server->root;
    struct ph_config_listener *kept = ph_zalloc((root->listeners_count + 1U) * sizeof *kept);
    unsigned count = 0;
    for (unsigned i = 0; i < root->listeners_count; i++) {
        if (root->listeners[i].protocol == PH_CONFIG_PROTOCOL_ADMIN) {
            kept[count++] = root->listeners[i];
        }
    }
    server->standby.listeners = kept;
    root->listeners = kept;
    root->listeners_count = count;
    root->jmap.push = PH_CONFIG_PUSH_OFF;
    /* A mirror may get its certificates only at its promotion. */
    if (!has_tls_admin_listener(root)) {
        root->tls.certificates_count = 0;
        root->acme.directory = unset;
    }
}

int ph_server_standby_prepare(struct ph_server *server, struct ph_error *err)
{
    struct ph_server_standby *standby = &server->standby;
    struct ph_config_root *root = &server->root;
    const enum ph_cli_kind kind = server->call->command->kind;
    standby->mode = kind == PH_CLI_KIND_MIRROR_HANDOVER ? PH_MODE_HANDOVER : PH_MODE_SERVE;
    standby->mode = kind == PH_CLI_KIND_MIRROR ? PH_MODE_MIRROR : standby->mode;
    standby->mirrors = ph_mirrors_new();
    standby->offers = ph_mirror_offers_new();
    pthread_mutex_init(&standby->retire_lock, NULL);
    if (standby->mode != PH_MODE_SERVE) {
        keep_admin_listeners(server);
    }
    if (standby->mode == PH_MODE_MIRROR) {
        return root->mirror.backup_directory[0] != '\0' && root->store.engine != PH_CONFIG_ENGINE_SQLITE
                   ? ph_fail(
                         err, PH_EINVALID,
                         "mirror.backup_directory needs store.engine sqlite: use `posthouse backup` instead")
                   : ph_mirror_link_new(&root->mirror, true, &standby->link, err);
    }
    if (standby->mode == PH_MODE_SERVE) {
        ph_successor_prepare(server);
    }
    /* The same file serves after a promotion. The sandbox must then not allow what only a mirror needs. */
    root->mirror.primary = unset;
    root->mirror.tls_ca_file = unset;
    root->mirror.tls_certificate_file = unset;
    root->mirror.tls_key_file = unset;
    root->mirror.backup_directory = unset;
    if (has_tls_admin_listener(root)) {
        standby->remembered_files = ph_mirror_site_remember(server->config);
    } else if (standby->mode == PH_MODE_HANDOVER) {
        return ph_fail(err, PH_EINVALID, "a handover needs a listener with protocol admin and tls implicit");
    }
    return standby->mode == PH_MODE_HANDOVER ? ph_layers_require_store(server->config, err) : PH_OK;
}

void ph_server_standby_choose_user(struct ph_server *server)
{
    struct stat info;
    if (server->standby.mode != PH_MODE_SERVE && geteuid() == 0 && server->root.user[0] == '\0' &&
        stat(server->root.data_dir, &info) == 0 && info.st_uid != 0) {
        server->privileges = (struct ph_privileges){.has_user = true, .uid = info.st_uid, .gid = info.st_gid};
    }
}

int ph_server_standby_start(struct ph_server *server, struct ph_error *err)
{
    struct ph_server_standby *standby = &server->standby;
    return standby->mode == PH_MODE_HANDOVER ? ph_handover_start(server, err)
                                             : ph_follower_new(&server->admin, &server->root.mirror,
                                                               standby->link, &standby->follower, err);
}

void ph_server_standby_fini(struct ph_server_standby *standby)
{
    ph_mirror_link_free(&standby->link);
    ph_buf_fini(&standby->peer_answer);
    ph_mirrors_free(&standby->mirrors);
    ph_mirror_offers_free(&standby->offers);
    json_decref(standby->remembered_files);
    free(standby->listeners);
    pthread_mutex_destroy(&standby->retire_lock);
}
