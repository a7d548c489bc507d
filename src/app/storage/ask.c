/* SPDX-License-Identifier: Apache-2.0 */
#include "app/storage/ask.h"

#include <errno.h>
#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/audit/audit.h"
#include "admin/client.h"
#include "admin/operations/run.h"
#include "app/storage/layers.h"
#include "app/storage/store_record.h"
#include "base/local.h"
#include "base/thread.h"

enum { LOCK_PATIENCE_MS = 10000, LOCK_PAUSE_MS = 50 };

/* For a failure to reach the server or to open the store. It says nothing about a delivery, whose caller must keep the mail. */
static int fail_unreached(const struct ph_admin_request *request, int result, struct ph_error *err)
{
    return strcmp(request->operation, "deliver") == 0 && result != PH_EBUSY && result != PH_EFULL
               ? ph_fail(err, PH_EUNAVAILABLE, "%s", err->text)
               : result;
}

/* ---- In this process ---- */

/* The server could not read files that root creates in another user's data directory. */
int ph_become_owner(const char *data_dir, struct ph_error *err)
{
    struct stat info;
    if (geteuid() != 0 || stat(data_dir, &info) != 0 || info.st_uid == 0) {
        return PH_OK;
    }
    if (setgroups(0, NULL) != 0 || setgid(info.st_gid) != 0 || setuid(info.st_uid) != 0) {
        return ph_fail_errno(err, PH_EDENIED, errno, "cannot switch to the owner of %s", data_dir);
    }
    return PH_OK;
}

static int run_here(const struct ph_config *config, const struct ph_admin_request *request,
                    const struct ph_admin_sink *sink, bool *out_is_locked, json_t **out_result,
                    struct ph_error *err)
{
    char actor[PH_AUDIT_ACTOR_BYTES];
    ph_audit_unix_actor(actor); /* before root becomes the owner */
    struct ph_admin_request named = *request;
    named.actor = actor;
    int result = ph_become_owner(config->root->data_dir, err);
    if (result != PH_OK) {
        return fail_unreached(request, result, err);
    }
    struct ph_log log;
    ph_layers_log(config, &log);
    if (log.level < PH_LOG_WARNING) {
        log.level = PH_LOG_WARNING;
    }
    struct ph_layers layers;
    result = ph_layers_open(&layers, config, &log, true, err);
    *out_is_locked = result == PH_EBUSY;
    if (result != PH_OK) {
        return fail_unreached(request, result, err);
    }
    struct ph_admin admin = ph_layers_admin(&layers);
    result = ph_admin_run(&admin, &named, sink, out_result, err);
    ph_layers_close(&layers);
    return result;
}

/* The operation reports that no server is running. Monitoring reads that result, so a missing store is a warning in it. */
static int run_without_store(const struct ph_config *config, const struct ph_admin_request *request,
                             const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    struct ph_admin admin = {.clock = &ph_clock_system,
                             .engine = ph_layers_engine(config),
                             .data_dir = config->root->data_dir,
                             .version = PH_VERSION};
    struct ph_error missing = {0};
    PH_TRY(ph_admin_run(&admin, request, sink, out_result, err));
    PH_LOCAL(ph_store_record_close) struct ph_store_record *record = ph_store_record_find(config);
    if (ph_store_record_check_unused(record, config->root->data_dir, &missing) != PH_OK ||
        ph_layers_require_store(config, &missing) != PH_OK) {
        json_object_set_new(*out_result, "warning", json_string(missing.text));
    }
    return PH_OK;
}

/* ---- In the server, if one runs ---- */

static int run_once(const struct ph_config *config, const char *socket_path,
                    const struct ph_admin_request *request, const struct ph_admin_sink *sink,
                    enum ph_ask_store store, bool *out_is_early, json_t **out_result, struct ph_error *err)
{
    struct ph_admin_client *client = NULL;
    *out_is_early = false;
    int result = ph_admin_connect(socket_path, &client, err);
    if (result == PH_OK) {
        result = ph_admin_ask(client, request, sink, out_result, err);
        *out_is_early = result != PH_OK && !ph_admin_was_heard(client);
        ph_admin_disconnect(&client);
        return result;
    }
    if (result != PH_ENOTFOUND) {
        return fail_unreached(request, result, err);
    }
    if (store == PH_ASK_NO_STORE) {
        return run_without_store(config, request, sink, out_result, err);
    }
    result = store == PH_ASK_ANY_STORE ? PH_OK : ph_layers_require_store(config, err);
    return result == PH_OK ? run_here(config, request, sink, out_is_early, out_result, err)
                           : fail_unreached(request, result, err);
}

int ph_ask(const struct ph_config *config, const struct ph_admin_request *request,
           const struct ph_admin_sink *sink, enum ph_ask_store store, json_t **out_result,
           struct ph_error *err)
{
    PH_LOCAL_HEAP char *socket_path = ph_layers_path(config, "admin.sock");
    bool is_early = false;
    int result = PH_OK;
    for (unsigned waited_ms = 0;; waited_ms += LOCK_PAUSE_MS) {
        result = run_once(config, socket_path, request, sink, store, &is_early, out_result, err);
        if (!is_early || waited_ms >= LOCK_PATIENCE_MS) {
            break;
        }
        /* The store is locked by a server that starts or stops, or by another command. That does not last long. */
        ph_sleep_ms(LOCK_PAUSE_MS);
    }
    return result;
}
