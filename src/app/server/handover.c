/* SPDX-License-Identifier: Apache-2.0 */
/* `posthouse mirror handover`: the primary's side of a planned switch. promote.c has the order of the steps. */
#include <dirent.h>

#include "admin/audit/audit.h"
#include "admin/health/mirrors.h"
#include "app/server/server.h"
#include "smtp/pickup/directory.h"

static int64_t count_spooled(const char *path)
{
    int64_t count = 0;
    DIR *directory = path == NULL ? NULL : opendir(path);
    if (directory == NULL) {
        return 0;
    }
    for (const struct dirent *entry = readdir(directory); entry != NULL; entry = readdir(directory)) {
        count += ph_pickup_kind_of(entry->d_name) == PH_PICKUP_MESSAGE;
    }
    closedir(directory);
    return count;
}

int ph_handover_start(struct ph_server *server, struct ph_error *err)
{
    struct ph_standby standby;
    int result = ph_standby_get(server->admin.db, &standby, err);
    if (result == PH_OK && standby.role == PH_STANDBY_MIRROR) {
        return ph_fail(err, PH_EINVALID, "this store is a mirror's copy: run the handover on the primary");
    }
    result = result == PH_OK ? ph_standby_check_alone(server->admin.db, err) : result;
    ph_rand_fill(&ph_rand_system, &server->standby.session, sizeof server->standby.session);
    if (result == PH_OK) {
        ph_log_event(&server->log, PH_LOG_INFO, "handover-waiting",
                     "run `posthouse mirror promote --planned` on the mirror");
    }
    return result;
}

static int describe(struct ph_server *server, const struct ph_standby *standby, struct ph_buf *out,
                    struct ph_error *err)
{
    const char *spool = server->sendmail_spool.path;
    const size_t len = standby->role == PH_STANDBY_RETIRED ? sizeof standby->primary : 0;
    ph_flat_row_put(out, ph_i64(server->standby.session), ph_blob(ph_bytes_of(standby->primary, len)),
                    ph_i64(count_spooled(spool)), ph_text(ph_bytes_str(spool == NULL ? "" : spool)));
    return ph_standby_check_alone(server->admin.db, err);
}

static int retire(struct ph_server *server, const struct ph_admin_request *caller, int64_t session,
                  struct ph_bytes successor, struct ph_error *err)
{
    enum { MARKER_BYTES_MAX = 64 };
    const struct ph_admin *admin = &server->admin;
    if (successor.len < PH_STANDBY_IDENTITY_BYTES ||
        successor.len > PH_STANDBY_IDENTITY_BYTES + MARKER_BYTES_MAX) {
        return ph_fail(err, PH_EINVALID, "expected the identity of a store");
    }
    if (session != server->standby.session) {
        return ph_fail(err, PH_EBUSY,
                       "the handover was restarted during the last pass: run this command again");
    }
    struct ph_admin_request audited = *caller;
    audited.operation = "mirror handover";
    const int result =
        ph_standby_retire(admin->db, successor.ptr, ph_bytes_from(successor, PH_STANDBY_IDENTITY_BYTES),
                          ph_mirrors_now_ms(admin), err);
    ph_audit_record(admin, &audited, PH_AUDIT_CHANGE, result);
    return result;
}

static int finish(struct ph_server *server, const struct ph_standby *standby, struct ph_bytes successor,
                  struct ph_error *err)
{
    const int64_t spooled = count_spooled(server->sendmail_spool.path);
    if (standby->role != PH_STANDBY_RETIRED ||
        !ph_bytes_eq(successor, ph_bytes_of(standby->primary, sizeof standby->primary))) {
        return ph_fail(err, PH_ECONFLICT, "this store has not handed over to the caller");
    }
    if (spooled > 0) {
        ph_log_event(&server->log, PH_LOG_WARNING, "handover-spool",
                     "%lld messages stay in %.160s until a server runs on this machine again",
                     (long long)spooled, server->sendmail_spool.path);
    }
    ph_log_event(&server->log, PH_LOG_INFO, "handover-done",
                 "the mirror is the primary now; run `posthouse mirror` here to follow it");
    ph_pool_stop(server->pool);
    return PH_OK;
}

int ph_handover_answer(struct ph_server *server, const struct ph_admin_request *caller,
                       const struct ph_flat_row *request, struct ph_buf *out, struct ph_error *err)
{
    struct ph_standby standby;
    if (server->standby.mode != PH_MODE_HANDOVER) {
        return ph_fail(err, PH_EBUSY,
                       "the primary is serving: stop its servers, and run `posthouse mirror handover` there");
    }
    pthread_mutex_lock(&server->standby.retire_lock);
    int result = ph_standby_get(server->admin.db, &standby, err);
    if (result == PH_OK && request->at[0].i64 == PH_MIRROR_HANDOVER) {
        result = describe(server, &standby, out, err);
    } else if (result == PH_OK && request->at[0].i64 == PH_MIRROR_RETIRE) {
        result = retire(server, caller, request->at[1].i64, request->at[2].bytes, err);
    } else if (result == PH_OK) {
        result = finish(server, &standby, request->at[2].bytes, err);
    }
    pthread_mutex_unlock(&server->standby.retire_lock);
    return result;
}
