/* SPDX-License-Identifier: Apache-2.0 */
/* What a server is and has done, and how large its store is. */
#include <fts.h>
#include <sys/stat.h>

#include "admin/operations/functions.h"
#include "base/mem.h"
#include "base/periodic.h"
#include "db/statement_ids.h"
#include "mailbox/deleter/deleter.h"
#include "queue/queue.h"
#include "store/key/master_key.h"

uint64_t ph_op_tree_bytes(const char *path)
{
    char *root = ph_strdup(path);
    char *roots[] = {root, NULL};
    FTS *tree = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    uint64_t octets = 0;
    for (FTSENT *entry = tree == NULL ? NULL : fts_read(tree); entry != NULL; entry = fts_read(tree)) {
        if (entry->fts_info == FTS_F) {
            octets += (uint64_t)entry->fts_statp->st_blocks * 512U;
        }
    }
    if (tree != NULL) {
        fts_close(tree);
    }
    free(root);
    return octets;
}

static json_t *statements(struct ph_db *db)
{
    json_t *all = json_object();
    for (unsigned i = 0; i < PH_STMT_COUNT; i++) {
        struct ph_stmt_stats stats;
        ph_db_stats(db, i, &stats);
        if (stats.count > 0) {
            json_object_set_new(all, ph_stmt_info(i)->name,
                                json_pack("{s:I, s:I, s:I, s:I, s:I}", "count", (json_int_t)stats.count,
                                          "failures", (json_int_t)stats.failures, "total_us",
                                          (json_int_t)stats.total_us, "conditional",
                                          (json_int_t)stats.conditional, "rounds", (json_int_t)stats.rounds));
        }
    }
    return all;
}

/* NULL where the store does not answer. */
static json_t *content(struct ph_blob_store *blobs)
{
    struct ph_segment_stats stats;
    if (ph_segment_store_stats(blobs, &stats, NULL) != PH_OK) {
        return json_null();
    }
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:b}", "segments", (json_int_t)stats.segments,
                     "bytes", (json_int_t)stats.octets, "live_bytes", (json_int_t)stats.live_octets,
                     "kept_segments", (json_int_t)stats.kept_segments, "away_segments",
                     (json_int_t)stats.away_segments, "removed_lost", (json_int_t)stats.removed_lost,
                     "compacted", (json_int_t)stats.compacted, "is_broken", (int)stats.is_broken);
}

static json_t *server(const struct ph_admin *admin)
{
    struct ph_pool_stats stats;
    ph_pool_get_stats(admin->pool, &stats);
    uint64_t now_us = ph_real_us(admin->clock);
    uint64_t uptime = now_us > admin->started_us ? (now_us - admin->started_us) / 1000000U : 0;
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I}", "pid", (json_int_t)getpid(), "uptime_seconds",
                     (json_int_t)uptime, "connections", (json_int_t)stats.connections, "accepted",
                     (json_int_t)stats.accepted, "refused", (json_int_t)stats.refused, "threads",
                     (json_int_t)stats.threads);
}

/* Describes this server's part of the outbound queue. */
static json_t *queue(const struct ph_admin *admin)
{
    struct ph_queue_stats stats;
    ph_queue_get_stats(admin->queue, &stats);
    return json_pack("{s:I, s:I, s:I, s:I}", "messages", (json_int_t)stats.messages, "deferred",
                     (json_int_t)stats.deferred, "held", (json_int_t)stats.held, "bytes",
                     (json_int_t)stats.bytes);
}

static json_t *time_or_null(uint64_t unix_us)
{
    return unix_us == 0 ? json_null() : ph_op_date((int64_t)(unix_us / 1000));
}

static json_t *describe_job(const struct ph_periodic_status *job)
{
    json_t *error = job->failures == 0
                        ? json_null()
                        : json_pack("{s:o, s:s, s:o}", "time", time_or_null(job->last_error_us), "class",
                                    ph_error_name(job->last_error.code), "message",
                                    ph_op_string(ph_bytes_str(job->last_error.text)));
    return json_pack("{s:s, s:o, s:I, s:I, s:b, s:o, s:I, s:o, s:o}", "name", job->name, "interval_ms",
                     job->interval_ms == 0 ? json_null() : json_integer((json_int_t)job->interval_ms), "runs",
                     (json_int_t)job->runs, "failures", (json_int_t)job->failures, "failing",
                     (int)job->is_failing, "last_run", time_or_null(job->last_run_us), "last_duration_us",
                     (json_int_t)job->last_duration_us, "last_success", time_or_null(job->last_success_us),
                     "last_error", error);
}

static json_t *jobs(const struct ph_admin *admin)
{
    size_t count = 0;
    struct ph_periodic_status *list = ph_periodics_list(admin->log->jobs, &count);
    json_t *all = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(all, describe_job(&list[i]));
    }
    free(list);
    return all;
}

int ph_op_status(struct ph_operation *op)
{
    const struct ph_admin *admin = op->admin;
    json_object_set_new(op->result, "running", json_boolean(admin->pool != NULL));
    json_object_set_new(op->result, "version", json_string(admin->version));
    json_object_set_new(op->result, "engine", json_string(admin->engine));
    json_object_set_new(op->result, "data_dir", json_string(admin->data_dir));
    json_object_set_new(op->result, "store_bytes",
                        json_integer((json_int_t)ph_op_tree_bytes(admin->data_dir)));
    if (admin->master_key != NULL) {
        json_object_set_new(op->result, "encryption_key", json_string(admin->master_key->fingerprint));
    }
    if (admin->pool != NULL) {
        json_object_set_new(op->result, "server", server(admin));
        json_object_set_new(op->result, "waiting",
                            json_pack("{s:I, s:I}", "plans", (json_int_t)ph_db_waiting(admin->db), "hashes",
                                      (json_int_t)ph_auth_waiting(admin->auth)));
        if (admin->runner != NULL) {
            json_object_set_new(op->result, "queue", queue(admin));
        }
        if (admin->describe_store != NULL) {
            json_t *cassandra = admin->describe_store(admin->db);
            json_object_set_new(cassandra, "deletion_backlog",
                                json_integer((json_int_t)ph_deleter_stats(admin->mailboxes).backlog));
            json_object_set_new(op->result, "cassandra", cassandra);
        } else {
            json_object_set_new(op->result, "content", content(admin->blobs));
        }
        json_object_set_new(op->result, "jobs", jobs(admin));
        json_object_set_new(op->result, "statements", statements(admin->db));
        json_object_set_new(op->result, "rounds", json_integer((json_int_t)ph_db_rounds(admin->db)));
    }
    return PH_OK;
}
