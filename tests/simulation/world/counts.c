/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the statements that the servers send and the rare paths that they take, and lets a step wait for a write. */
#include "base/hash.h"
#include "base/map.h"
#include "db/cassandra/engine.h"
#include "mailbox/cluster/snapshot.h"
#include "simulation/kernel/kernel-private.h"
#include "simulation/world/plan.h"

/* A path is seen through a statement that only it sends, or through a log event. */
static const struct path {
    const char *name, *statement, *event;
} paths[] = {
    {"pop3-watermark", "POP3_FLOOR_RAISE"},
    {"pop3-late-row", "POP3_LATE_INSERT"},
    {"imap-watermark", "LIST_FLOOR_RAISE"},
    {"background-deletion", "DELETION_PUT"},
    {"snapshot-stored", "VIEW_SNAPSHOT_PUT"},
    {"snapshot-loaded"},
    {"mail-taken-over", "LANE_MESSAGE_SET_OWNER"},
    {"lane-taken-over", .event = " event=queue-takeover "},
    {"lane-fenced", .event = " event=queue-fenced "},
    {"maildrop-lock-lost", .event = " event=maildrop-lock-lost "},
    {"command-completed", .event = " event=command-completed "},
    {"step-after-write"},
    {0},
};

static struct {
    bool is_prepared;
    unsigned runs;
} statements[PH_CQL_ID_COUNT];

/* ---- Which statement a handle is ---- */

struct handle {
    struct ph_map_node node;
    const struct ph_cql_statement *statement;
    const struct ph_cql_info *info; /* NULL: it is not in the list, or not a server's */
};

static struct ph_map handles;
static uintptr_t last_ready;

static bool is_handle_of(const void *item, const void *statement)
{
    return ((const struct handle *)item)->statement == statement;
}

static struct handle *handle_of(const struct ph_cql_statement *statement)
{
    const uintptr_t address = (uintptr_t)statement;
    const uint32_t hash = ph_hash_bytes(ph_bytes_of(&address, sizeof address));
    struct handle *handle = ph_map_find(&handles, hash, is_handle_of, statement);
    if (handle == NULL) {
        handle = ph_arena_copy(sim_arena(), &(struct handle){.statement = statement}, sizeof *handle);
        ph_map_add(&handles, &handle->node, hash);
    }
    return handle;
}

WRAP(int, ph_cql_make_ready, const char *text, const char *keyspace, struct ph_cql_ready *out_ready,
     struct ph_error *err)
{
    last_ready = (uintptr_t)out_ready;
    return REAL(ph_cql_make_ready)(text, keyspace, out_ready, err);
}

/* For a statement of the list, the text that was just made ready and the handle are members of one struct. */
WRAP(enum ph_cql_status, ph_cql_prepare, struct ph_cql_session *session, const char *text,
     const struct ph_cql_settings *settings, struct ph_cql_statement **out_statement,
     char error[PH_CQL_ERROR_MAX])
{
    const uintptr_t whole = (uintptr_t)out_statement - offsetof(struct ph_cassandra_statement, handle);
    const bool is_counted = whole + offsetof(struct ph_cassandra_statement, ready) == last_ready &&
                            sim_current_process()->log != NULL;
    const struct ph_cql_info *info = is_counted ? ((const struct ph_cassandra_statement *)whole)->info : NULL;
    const enum ph_cql_status status = REAL(ph_cql_prepare)(session, text, settings, out_statement, error);
    handle_of(*out_statement)->info = info;
    if (info != NULL) {
        statements[info - ph_cql_info(0)].is_prepared = true;
    }
    return status;
}

/* ---- Requests ---- */

static struct {
    uint64_t writes, awaited;
    struct sim_waiters *waiters;
} servers[SIM_SERVERS_MAX];

uint64_t sim_writes(unsigned server)
{
    return servers[server].writes;
}

void sim_wake_at_write(unsigned server, uint64_t count, struct sim_waiters *waiters)
{
    servers[server].awaited = count;
    servers[server].waiters = waiters;
}

/* A batch is one write. */
static void count_request(const struct ph_cql_statement *const *members, size_t count)
{
    bool is_write = false;
    for (size_t i = 0; i < count; i++) {
        const struct ph_cql_info *info = handle_of(members[i])->info;
        if (info != NULL) {
            statements[info - ph_cql_info(0)].runs++;
            is_write |= !sim_starts(info->text, "SELECT ");
        }
    }
    const struct sim_process *process = sim_current_process();
    if (is_write && process->log != NULL) {
        const unsigned server = (unsigned)(process->host[0] - 'a');
        if (++servers[server].writes == servers[server].awaited) {
            sim_wake_all(servers[server].waiters);
        }
    }
}

WRAP(void, ph_cql_queue, struct ph_cql_session *session, const struct ph_cql_statement *statement,
     const struct ph_cql_value *values, size_t value_count, const uint8_t *paging, size_t paging_len,
     uint32_t timeout_ms, ph_cql_completion done, void *ctx)
{
    count_request(&statement, 1);
    REAL(ph_cql_queue)(session, statement, values, value_count, paging, paging_len, timeout_ms, done, ctx);
}

WRAP(void, ph_cql_execute, struct ph_cql_session *session, const struct ph_cql_statement *statement,
     const struct ph_cql_value *values, size_t value_count, const uint8_t *paging, size_t paging_len,
     ph_cql_completion done, void *ctx)
{
    count_request(&statement, 1);
    REAL(ph_cql_execute)(session, statement, values, value_count, paging, paging_len, done, ctx);
}

WRAP(void, ph_cql_execute_batch, struct ph_cql_session *session,
     const struct ph_cql_statement *const *members, size_t count, const struct ph_cql_value *values,
     size_t value_count, const struct ph_cql_settings *settings, ph_cql_completion done, void *ctx)
{
    count_request(members, count);
    REAL(ph_cql_execute_batch)(session, members, count, values, value_count, settings, done, ctx);
}

/* ---- Paths ---- */

WRAP(struct ph_view_list *, ph_snapshot_load, struct ph_mailboxes *mailboxes, struct ph_view *view,
     uint64_t first_modseq, uint64_t last_modseq, struct ph_snapshot *out_snapshot)
{
    struct ph_view_list *list =
        REAL(ph_snapshot_load)(mailboxes, view, first_modseq, last_modseq, out_snapshot);
    if (list != NULL) {
        sim_reach("snapshot-loaded");
    }
    return list;
}

static bool was_bounce_deferred;

bool sim_was_bounce_deferred(void)
{
    return was_bounce_deferred;
}

void sim_count_log_line(const char *line)
{
    was_bounce_deferred |= strstr(line, " event=dsn-deferred ") != NULL;
    for (const struct path *path = paths; path->name != NULL; path++) {
        if (path->event != NULL && strstr(line, path->event) != NULL) {
            sim_reach(path->name);
        }
    }
}

void sim_counts_print(void)
{
    for (unsigned id = 0; id < PH_CQL_ID_COUNT; id++) {
        const char *name = ph_cql_info((enum ph_cql_id)id)->name;
        if (statements[id].is_prepared) {
            sim_report("statement\t%s\t%u", name, statements[id].runs);
        }
        for (const struct path *path = paths; path->name != NULL && statements[id].runs > 0; path++) {
            if (path->statement != NULL && strcmp(path->statement, name) == 0) {
                sim_reach(path->name);
            }
        }
    }
}

void sim_paths_print(void)
{
    for (const struct path *path = paths; path->name != NULL; path++) {
        sim_report("%s", path->name);
    }
    for (const struct sim_area *const *area = sim_areas; *area != NULL; area++) {
        sim_report("%s", (*area)->paths != NULL ? (*area)->paths : "");
    }
}
