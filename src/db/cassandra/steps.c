/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Of which statements each step of a plan is made.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "db/cassandra/run.h"
#include "db/statement_ids.h"

#define ROLE(name) (1U << PH_CQL_ROLE_##name)

enum {
    GUARDS = ROLE(ABSENT) | ROLE(ABSENT_OTHER) | ROLE(PRESENT),
    LOOKS = ROLE(UNLESS) | ROLE(EACH_READ),
    WRITES = ROLE(WRITE) | ROLE(WRITE_UNLESS) | ROLE(CONDITIONAL) | ROLE(EACH_WRITE) | ROLE(EACH_LOOSE) |
             ROLE(LOOSE),
    EACH = ROLE(EACH_WRITE) | ROLE(EACH_LOOSE),
    INDEX = ROLE(INDEX_PUT) | ROLE(INDEX_REMOVE),
    GROUPS_MAX = PH_STAGE_COUNT,
    LAST_STEP = PH_CASSANDRA_STEP_STAGES + 2 * GROUPS_MAX,
};

#define STAGE(name) (1U << PH_STAGE_##name)

/* The stages that are written together. */
static const unsigned groups_together[GROUPS_MAX] = {
    STAGE(CONTENT),           STAGE(TRUTH) | STAGE(PROJECTION),
    STAGE(REMOVE_PROJECTION), STAGE(REMOVE_TRUTH),
    STAGE(REMOVE_CONTENT),    STAGE(END),
};
static const unsigned groups_apart[GROUPS_MAX] = {
    STAGE(CONTENT),      STAGE(TRUTH),          STAGE(PROJECTION), STAGE(REMOVE_PROJECTION),
    STAGE(REMOVE_TRUTH), STAGE(REMOVE_CONTENT), STAGE(END),
};

bool ph_cassandra_steps_are_over(const struct ph_cassandra_run *run)
{
    return run->step > LAST_STEP;
}

bool ph_cassandra_job_is_visible(const struct ph_cassandra_job *job)
{
    unsigned role = 1U << job->statement->info->role;
    return role == ROLE(CONDITIONAL) || ((role & WRITES) != 0 && job->entry->stage != PH_STAGE_CONTENT);
}

bool ph_cassandra_job_is_loose(const struct ph_cassandra_job *job)
{
    const enum ph_cql_role role = job->statement->info->role;
    return role == PH_CQL_ROLE_LOOSE || role == PH_CQL_ROLE_EACH_LOOSE;
}

static struct ph_cassandra_job *add_job(struct ph_cassandra_run *run, unsigned entry_index,
                                        const struct ph_cassandra_statement *statement)
{
    if (run->job_count == run->job_room) {
        run->job_room = run->job_room == 0 ? 16 : run->job_room * 2;
        run->jobs = ph_realloc(run->jobs, run->job_room * sizeof *run->jobs);
    }
    struct ph_cassandra_job *job = &run->jobs[run->job_count++];
    *job = (struct ph_cassandra_job){.statement = statement,
                                     .entry = run->entries[entry_index],
                                     .entry_index = entry_index,
                                     .together = 1};
    return job;
}

/* A job for every row that the looks of this entry found. */
static void add_each(struct ph_cassandra_run *run, unsigned entry_index,
                     const struct ph_cassandra_statement *statement)
{
    for (const struct ph_cassandra_seen *seen = run->seen[entry_index]; seen != NULL; seen = seen->next) {
        size_t rows = ph_cql_result_row_count(seen->answer);
        for (size_t row = 0; row < rows; row++) {
            struct ph_cassandra_job *job = add_job(run, entry_index, statement);
            job->each = seen->answer;
            job->each_statement = seen->statement;
            job->each_row = row;
        }
    }
}

static bool has_null(const struct ph_cassandra_statement *statement, const struct ph_plan_entry *entry)
{
    for (unsigned i = 0; i < statement->ready.param_count; i++) {
        unsigned number = statement->ready.params[i].number;
        if (number > 0 && number <= entry->param_count && entry->params[number - 1].type == PH_VALUE_NULL) {
            return true;
        }
    }
    return false;
}

/* What the text begins with, "?3+ ". */
static bool is_wanted(const struct ph_cassandra_statement *statement, const struct ph_plan_entry *entry)
{
    const struct ph_cql_param *when = &statement->ready.when;
    if (when->form == 0) {
        return true;
    }
    const struct ph_value *value = &entry->params[when->number - 1];
    bool is_false = value->type == PH_VALUE_BOOL && value->i64 == 0;
    return when->form == '-' ? is_false : value->type != PH_VALUE_NULL && !is_false;
}

static void add_entry(struct ph_cassandra_run *run, unsigned entry_index, unsigned roles)
{
    const struct ph_plan_entry *entry = run->entries[entry_index];
    const struct ph_cassandra_prepared *prepared = &run->engine->prepared;
    const struct ph_cassandra_texts *texts = &prepared->texts[entry->stmt];
    if ((texts->roles & roles) == 0 || (run->puts_off && texts->asks_everywhere) ||
        (run->plan->has_last_rows && texts->asks_everywhere && roles == LOOKS) ||
        (run->skips_derived && texts->is_derived) || (run->is_early[entry_index] && (roles & WRITES) != 0)) {
        return;
    }
    for (unsigned i = 0; i < texts->count; i++) {
        enum ph_cql_id id = (enum ph_cql_id)texts->ids[i];
        unsigned role = 1U << ph_cql_info(id)->role;
        bool is_left_out = role == ROLE(WRITE_UNLESS) && run->is_left_out[entry_index];
        if ((role & roles) == 0 || is_left_out) {
            continue;
        }
        const struct ph_cassandra_statement *statement = ph_cassandra_statement(prepared, id);
        if ((role & EACH) != 0 || (role == ROLE(INDEX_REMOVE) && (texts->roles & ROLE(EACH_READ)) != 0)) {
            add_each(run, entry_index, statement);
        } else if ((role & (LOOKS | INDEX)) == 0 ? is_wanted(statement, entry)
                                                 : !has_null(statement, entry)) {
            (void)add_job(run, entry_index, statement);
        }
    }
}

/* The truth of a message whose content has its key goes with that: neither is there without the other. Not where there is more
 * content, which may be its body. */
static void add_truth_of_content(struct ph_cassandra_run *run)
{
    struct ph_uuid content;
    unsigned contents = 0;
    bool has_key = false;
    for (unsigned i = 0; i < run->job_count; i++) {
        /* These are in this stage only to precede the others. */
        const ph_stmt_id stmt = run->jobs[i].entry->stmt;
        if (stmt != PH_STMT_UID_VALIDITY_RAISE && stmt != PH_STMT_CHANGE_LOG_PUT &&
            stmt != PH_STMT_ANNOTATION_PUT) {
            contents++;
            has_key = ph_cassandra_job_key(&run->jobs[i], &content);
        }
    }
    if (contents != 1 || !has_key) {
        return;
    }
    for (unsigned i = 0; i < run->plan->count; i++) {
        const struct ph_plan_entry *entry = run->entries[i];
        const struct ph_cassandra_texts *texts = &run->engine->prepared.texts[entry->stmt];
        if (entry->stage != PH_STAGE_TRUTH || (texts->roles & ~(unsigned)(GUARDS | ROLE(WRITE))) != 0) {
            continue;
        }
        unsigned before = run->job_count;
        add_entry(run, i, ROLE(WRITE));
        struct ph_uuid key;
        run->is_early[i] = run->job_count > before;
        for (unsigned j = before; j < run->job_count; j++) {
            run->is_early[i] =
                run->is_early[i] && ph_cassandra_job_key(&run->jobs[j], &key) && ph_uuid_eq(&key, &content);
        }
        run->job_count = run->is_early[i] ? run->job_count : before;
    }
}

/* It stays the same from the end of the content's round on, with which both orders begin. */
static bool is_truth_apart(const struct ph_cassandra_run *run)
{
    bool is_apart = run->engine->keyspace.profile == PH_CASSANDRA_LWT;
    for (unsigned i = 0; !is_apart && i < run->plan->count; i++) {
        is_apart = run->entries[i]->goes_first && !run->is_early[i];
    }
    return is_apart;
}

void ph_cassandra_step_fill(struct ph_cassandra_run *run)
{
    unsigned stages = ~0U;
    unsigned roles;
    bool only_required = false;
    if (run->step == PH_CASSANDRA_STEP_GUARDS) {
        roles = GUARDS;
        only_required = true;
    } else if (run->step == PH_CASSANDRA_STEP_INDEX) {
        roles = ROLE(INDEX_PUT);
    } else if (run->step == LAST_STEP) {
        roles = INDEX; /* a concurrent removal may have taken the entry that was put first */
    } else if (run->step == PH_CASSANDRA_STEP_CONDITIONS) {
        roles = ROLE(CONDITIONAL);
        only_required = true;
    } else {
        unsigned at = run->step - PH_CASSANDRA_STEP_STAGES;
        stages = (is_truth_apart(run) ? groups_apart : groups_together)[at / 2];
        roles = at % 2 == 0 ? LOOKS : WRITES;
    }
    run->job_count = 0;
    if ((run->plan->stages & stages) == 0 || (only_required && !run->plan->has_requirements)) {
        return;
    }
    for (unsigned i = 0; i < run->plan->count; i++) {
        const struct ph_plan_entry *entry = run->entries[i];
        bool is_required = entry->required != 0;
        bool is_of_step = (stages & (1U << entry->stage)) != 0 && (!only_required || is_required);
        if (is_of_step) {
            /* What is required to apply has been applied before the stages. */
            bool is_behind = !only_required && is_required;
            add_entry(run, i, is_behind ? roles & ~(unsigned)ROLE(CONDITIONAL) : roles);
        }
    }
    if (roles == WRITES) {
        if (stages == STAGE(CONTENT)) {
            add_truth_of_content(run);
        }
        ph_cassandra_jobs_gather(run);
    }
}
