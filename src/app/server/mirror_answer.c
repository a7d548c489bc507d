/* SPDX-License-Identifier: Apache-2.0 */
/* The primary's answers to a mirror (app/mirror/protocol.h). */
#include "admin/health/mirrors.h"
#include "admin/operations/store/store_read.h"
#include "admin/recovery/recovery.h"
#include "app/mirror/history.h"
#include "app/mirror/offers.h"
#include "app/mirror/site.h"
#include "app/server/server.h"
#include "base/local.h"
#include "blob/spool_pool.h"

/* An answer with content has a few MiB. A buffer of the pool saves writing it to a file and reading it back. */
struct pooled_answer {
    struct ph_spool *spool;
    struct ph_spool_pool *pool;
};

static int write_spool(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    const struct pooled_answer *answer = ctx;
    return ph_spool_write_pooled(answer->spool, answer->pool, bytes, err);
}

static int answer_migration(const struct ph_admin *admin, struct ph_bytes request, struct ph_spool *out,
                            struct ph_error *err)
{
    PH_LOCAL(ph_arena_fini) struct ph_arena arena = {.chunk_bytes = 256};
    struct ph_migration_store store = ph_admin_migration_store(admin, &arena);
    store.check = ph_mirrors_source_check(admin);
    store.reads_all_datacenters = admin->is_handing_over;
    struct pooled_answer answer = {out, ph_blob_spool_pool(store.blobs)};
    return ph_migration_answer(&store, request, write_spool, &answer, err);
}

static int append_text(const char *text, size_t len, void *ctx)
{
    ph_buf_append(ctx, text, len);
    return 0;
}

static int answer_site(struct ph_server *server, struct ph_buf *out, struct ph_error *err)
{
    /* A change of profile waits for this request while it holds the lock. */
    if (pthread_mutex_trylock(&server->reload_lock) != 0) {
        return ph_fail(err, PH_EBUSY, "the primary is reloading its configuration");
    }
    const struct ph_config *config = server->live->loaded != NULL ? server->live->loaded : server->config;
    config = server->reloaded != NULL ? server->reloaded : config;
    json_t *site = ph_mirror_site_collect(config, server->standby.remembered_files);
    pthread_mutex_unlock(&server->reload_lock);
    ph_mirror_site_report(&server->admin, site);
    const int failed = json_dump_callback(site, append_text, out, JSON_COMPACT);
    json_decref(site);
    return failed == 0 ? PH_OK : ph_fail(err, PH_EBUG, "cannot encode the site's files as JSON");
}

static int answer_own(struct ph_server *server, const struct ph_admin_request *caller,
                      const struct ph_flat_row *request, struct ph_buf *out, struct ph_error *err)
{
    const struct ph_admin *admin = &server->admin;
    switch (request->at[0].i64) {
    case PH_MIRROR_REPORT: return ph_mirrors_report(admin, caller, request->at[1].i64, err);
    case PH_MIRROR_SITE: return answer_site(server, out, err);
    case PH_MIRROR_HISTORY_LIST: return ph_mirror_history_list(admin, out, err);
    case PH_MIRROR_HISTORY:
        return ph_mirror_history_read(admin, request->at[2].bytes, request->at[1].i64, out, err);
    case PH_MIRROR_PREDECESSOR: return ph_successor_answer(server, out, err);
    case PH_MIRROR_HANDOVER:
    case PH_MIRROR_RETIRE:
    case PH_MIRROR_DONE: return ph_handover_answer(server, caller, request, out, err);
    case PH_MIRROR_DAMAGE:
    case PH_MIRROR_WANTED:
    case PH_MIRROR_OFFER:
        return ph_mirror_offers_answer(server->standby.offers, &server->admin, caller, request, out, err);
    default: return ph_fail(err, PH_EINVALID, "unknown request of a mirror");
    }
}

int ph_mirror_answer(void *ctx, const struct ph_admin_request *caller, struct ph_bytes request,
                     struct ph_spool *out, struct ph_error *err)
{
    struct ph_server *server = ctx;
    struct ph_flat_row record;
    if (server->standby.mode == PH_MODE_MIRROR) {
        return ph_fail(err, PH_EUNAVAILABLE, "the server at mirror.primary is itself a mirror");
    }
    ph_mirrors_audit(&server->admin, caller);
    if (ph_flat_row_decode(request, PH_MIRROR_REQUEST_TYPES, &record, NULL) != PH_OK ||
        record.at[0].i64 < PH_MIRROR_REPORT || record.at[0].i64 > PH_MIRROR_LAST) {
        return answer_migration(&server->admin, request, out, err);
    }
    PH_LOCAL(ph_buf_wipe) struct ph_buf answer = PH_BUF(SIZE_MAX);
    PH_TRY(answer_own(server, caller, &record, &answer, err));
    return answer.len > 0 ? ph_spool_write(out, ph_buf_view(&answer), err) : PH_OK;
}
