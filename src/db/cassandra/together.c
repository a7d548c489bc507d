/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes of a step that are of one partition key go as one batch. Cassandra makes one mutation of it, also where they are of
 * several tables: it is written to the log once, sent to each replica once, and there as a whole or not at all.
 * Counters are in batches of their own, and Cassandra adds those of one up before it reads and writes the row.
 */
#include <stdlib.h>

#include "base/hash_index.h"
#include "base/mem.h"
#include "db/cassandra/run.h"

/* A batch is one message for each replica: what is larger had better be several. */
enum { BATCH_MAX = 100, BATCH_BYTES_MAX = 128 * 1024 };

/* Jobs of one key, linked in their order by `next`: an index, and 1 more. */
struct group {
    struct ph_uuid key;
    bool is_loose;
    unsigned first;
    unsigned last;
    unsigned count;
    size_t bytes;
};

/* The place of a job in its group. */
struct link {
    unsigned next;
    bool is_follower; /* it is not the first */
};

static bool key_of(const struct ph_cassandra_job *job, struct ph_uuid *out_key)
{
    const struct ph_cassandra_statement *statement = job->statement;
    if (statement->info->level != PH_CQL_LEVEL_REGULAR || statement->key_param < 0) {
        return false;
    }
    const struct ph_cql_param *param = &statement->ready.params[statement->key_param];
    if (param->form != 0 || param->number == 0) {
        return false;
    }
    if (job->each != NULL) {
        const struct ph_cassandra_cell cell =
            ph_cassandra_answer_cell(job->each_statement, job->each, job->each_row, param->number - 1U);
        return ph_cassandra_cell_uuid(&cell, out_key);
    }
    if (param->number > job->entry->param_count ||
        job->entry->params[param->number - 1].type != PH_VALUE_UUID) {
        return false;
    }
    *out_key = job->entry->params[param->number - 1].uuid;
    return true;
}

bool ph_cassandra_job_key(const struct ph_cassandra_job *job, struct ph_uuid *out_key)
{
    const enum ph_cql_role role = job->statement->info->role;
    return (role == PH_CQL_ROLE_WRITE || role == PH_CQL_ROLE_WRITE_UNLESS) && key_of(job, out_key);
}

static size_t bytes_of(const struct ph_plan_entry *entry)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < entry->param_count; i++) {
        enum ph_value_type type = entry->params[i].type;
        bytes += type == PH_VALUE_TEXT || type == PH_VALUE_BLOB ? entry->params[i].bytes.len : 8;
    }
    return bytes;
}

/* Returns the group with KEY. If there is none, adds an empty one to GROUPS, which has room for it. */
static struct group *find(struct group *groups, struct ph_hash_index *index, const struct ph_uuid *key,
                          bool is_loose)
{
    const uint32_t hash = ph_hash_bytes(ph_bytes_of(key->b, sizeof key->b));
    struct ph_hash_probe probe = ph_hash_index_probe(index, hash);
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (groups[*at].is_loose == is_loose && ph_uuid_eq(&groups[*at].key, key)) {
            return &groups[*at];
        }
    }
    const uint32_t added = (uint32_t)index->count;
    ph_hash_index_add(index, hash, added);
    return &groups[added];
}

void ph_cassandra_jobs_gather(struct ph_cassandra_run *run)
{
    unsigned count = run->job_count;
    if (count < 2) {
        return;
    }
    struct ph_hash_index index = {0};
    ph_hash_index_reserve(&index, count);
    struct group *groups = ph_zalloc(count * sizeof *groups);
    struct link *links = ph_zalloc(count * sizeof *links);
    for (unsigned i = 0; i < count; i++) {
        struct ph_uuid key;
        const bool is_loose = ph_cassandra_job_is_loose(&run->jobs[i]);
        if (!(is_loose ? key_of : ph_cassandra_job_key)(&run->jobs[i], &key)) {
            continue;
        }
        size_t bytes = bytes_of(run->jobs[i].entry);
        struct group *group = find(groups, &index, &key, is_loose);
        const struct ph_plan_entry *entry = run->jobs[i].entry;
        const bool is_full = group->count >= BATCH_MAX || group->bytes + bytes > BATCH_BYTES_MAX;
        const bool is_joined = group->count > 0 && !is_loose && entry->stage == PH_STAGE_REMOVE_PROJECTION &&
                               (entry->joins_previous || run->jobs[group->last].entry == entry);
        if (group->count == 0 || (is_full && !is_joined)) {
            *group = (struct group){.key = key, .is_loose = is_loose, .first = i};
        } else {
            links[group->last].next = i + 1;
            links[i].is_follower = true;
        }
        group->last = i;
        group->count++;
        group->bytes += bytes;
    }
    struct ph_cassandra_job *jobs = ph_alloc(run->job_room * sizeof *jobs);
    unsigned at = 0;
    for (unsigned i = 0; i < count; i++) {
        unsigned first = at;
        for (unsigned j = links[i].is_follower ? 0 : i + 1; j > 0; j = links[j - 1].next) {
            jobs[at++] = run->jobs[j - 1];
        }
        if (at > first) {
            jobs[first].together = at - first;
        }
    }
    free(run->jobs);
    run->jobs = jobs;
    ph_hash_index_fini(&index);
    free(links);
    free(groups);
}
