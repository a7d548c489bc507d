/* SPDX-License-Identifier: Apache-2.0 */
/* Both rows have the key "#SECONDS/DATACENTER". The servers of a datacenter write the same ones, so their number does not matter. */
#include "account/lost_writes.h"

#include "account/record_rows.h"
#include "account/records.h"
#include "account/state_rows.h"
#include "base/local.h"
#include "base/rfc3339.h"
#include "db/cluster.h"
#include "db/erase.h"
#include "db/statement_ids.h"

#define SECOND_US UINT64_C(1000000)
#define REPAIRED "repaired"

enum { PROBES, LIST }; /* the shards of PH_RECORD_PROBES */
enum {
    KEPT_SECONDS = 24 * 86400,
    PROBE_SECONDS = 60,
    COMPARE_SECONDS = 60,
    HINT_SECONDS = 60,    /* from the end of an outage until its hints count as lost */
    SETTLE_SECONDS = 120, /* by then, a probe has been listed */
    STORE_SECONDS = 3600,
    COMPARED_MAX = 4000, /* probes at a time */
    DIGITS = 11,
    DEFAULT_GRACE_SECONDS = 864000,
};

static unsigned long local_datacenter(struct ph_db *db)
{
    uint32_t id = 0;
    (void)ph_db_datacenters(db, &id, 1);
    return id;
}

static int write_probe(struct ph_lost_writes *watch, uint64_t time_s, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    const char *key = ph_arena_printf(&arena, "#%0*llu/%lu", DIGITS, (unsigned long long)time_s,
                                      local_datacenter(watch->db));
    ph_plan_init(&plan, &arena);
    for (unsigned shard = PROBES; shard <= LIST; shard++) {
        const struct ph_uuid id = ph_record_shard_id(PH_RECORD_PROBES, shard);
        ph_plan_add(&plan, shard == PROBES ? PH_STAGE_CONTENT : PH_STAGE_END, PH_STMT_ANNOTATION_PUT_EXPIRING,
                    ph_uuid_value(&id), ph_text_str(key), ph_text_str("1"), ph_i64(KEPT_SECONDS));
    }
    PH_TRY(ph_db_apply(watch->db, &plan, err));
    watch->probed_s = time_s;
    return PH_OK;
}

/* Reads the rows of SHARD from the position on. */
static int read_probes(const struct ph_lost_writes *watch, unsigned shard, struct ph_state_rows *out,
                       struct ph_error *err)
{
    const struct ph_uuid id = ph_record_shard_id(PH_RECORD_PROBES, shard);
    const char *from = ph_arena_printf(&out->arena, "#%0*llu", DIGITS, (unsigned long long)watch->position_s);
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    const bool was_everywhere = ph_db_set_everywhere(shard == LIST);
    int result =
        ph_db_query(watch->db, &rows, err, PH_STMT_ACCOUNT_CHANGES, ph_uuid_value(&id), ph_text_str(from));
    (void)ph_db_set_everywhere(was_everywhere);
    while (result >= 0 && out->list.count < COMPARED_MAX && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_bytes key;
        if (ph_row_bytes(rows, 0, &key)) {
            ph_array_push(&out->list, (struct ph_annotation){ph_arena_bytes(&out->arena, key)});
        }
    }
    return result < 0 ? result : PH_OK;
}

static uint64_t time_of(struct ph_bytes key)
{
    uint64_t time_s = 0;
    (void)ph_bytes_to_u64(ph_bytes_first(ph_bytes_from(key, 1), DIGITS), &time_s);
    return time_s;
}

/* Advances the position over the probes that have arrived, but not beyond UNTIL_S. Returns 1 if one before that is missing. */
static int advance(struct ph_lost_writes *watch, uint64_t until_s, struct ph_error *err)
{
    PH_LOCAL(ph_state_rows_fini) struct ph_state_rows listed = {0};
    PH_LOCAL(ph_state_rows_fini) struct ph_state_rows here = {0};
    ph_arena_init(&listed.arena, 0);
    ph_arena_init(&here.arena, 0);
    PH_TRY(read_probes(watch, LIST, &listed, err));
    PH_TRY(read_probes(watch, PROBES, &here, err));
    size_t at = 0;
    for (size_t i = 0; i < listed.list.count && time_of(listed.list.items[i].key) < until_s; i++) {
        const struct ph_bytes key = listed.list.items[i].key;
        while (at < here.list.count && ph_bytes_compare(here.list.items[at].key, key) < 0) {
            at++;
        }
        watch->position_s = time_of(key);
        if (at == here.list.count || !ph_bytes_eq(here.list.items[at].key, key)) {
            return at < COMPARED_MAX ? 1 : PH_OK;
        }
    }
    return PH_OK;
}

struct ph_problem ph_lost_writes_add_deadline(struct ph_db *db, struct ph_problem problem, uint64_t now_us,
                                              struct ph_arena *arena)
{
    uint64_t grace_s = 0;
    char date[PH_RFC3339_BYTES];
    if (ph_db_grace_seconds(db, &grace_s, &(struct ph_error){0}) != PH_OK) {
        grace_s = DEFAULT_GRACE_SECONDS;
    }
    const uint64_t deadline_us = problem.since_us + (grace_s * SECOND_US);
    ph_rfc3339_format((int64_t)(deadline_us / SECOND_US * 1000), 0, date);
    problem.text = ph_arena_printf(
        arena,
        now_us < deadline_us
            ? "%s; `nodetool repair` must finish before %s (gc_grace_seconds)"
            : "%s; gc_grace_seconds ended at %s, so `nodetool repair` brings back deleted mail",
        problem.text, date);
    problem.severity =
        now_us + (grace_s / 3 * SECOND_US) >= deadline_us ? PH_SEVERITY_CRITICAL : problem.severity;
    return problem;
}

static uint64_t get_time(struct ph_account_states *states, struct ph_bytes name)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes value;
    uint64_t time_s = 0;
    return ph_account_state_get(states, PH_SITE_LOST_WRITES, name, &arena, &value) &&
                   ph_bytes_to_u64(value, &time_s)
               ? time_s
               : 0;
}

uint64_t ph_lost_writes_repaired_s(struct ph_account_states *states)
{
    return states == NULL ? 0 : get_time(states, PH_BYTES(REPAIRED));
}

/* The state outlasts a restart. Writes that only the replay of hints has delayed do not count as repaired. */
static int note_gap(const struct ph_lost_writes *watch, bool has_gap, uint64_t now_s, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes name = ph_bytes_str(ph_arena_printf(&arena, "%lu", local_datacenter(watch->db)));
    const struct ph_bytes time = ph_bytes_str(
        ph_arena_printf(&arena, "%llu", (unsigned long long)(has_gap ? watch->position_s : now_s)));
    const uint64_t since_s = get_time(watch->states, name);
    if (has_gap == (since_s != 0)) {
        return PH_OK;
    }
    if (!has_gap && since_s + PH_HINT_WINDOW_SECONDS < now_s) {
        PH_TRY(ph_account_state_set(watch->states, PH_SITE_LOST_WRITES, PH_BYTES(REPAIRED), time, err));
    }
    return ph_account_state_set(watch->states, PH_SITE_LOST_WRITES, name, has_gap ? time : PH_BYTES(""), err);
}

static struct ph_bytes position_key(struct ph_db *db, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "/probes/%lu", local_datacenter(db)));
}

static int read_position(struct ph_lost_writes *watch, uint64_t now_s, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_record_get_number(watch->db, PH_RECORD_CHANGES, PH_NO_ID, position_key(watch->db, &arena),
                                &watch->stored_s, err));
    watch->position_s = watch->stored_s != 0 ? watch->stored_s : now_s - STORE_SECONDS;
    return PH_OK;
}

int ph_lost_writes_find(struct ph_db *db, struct ph_error *err)
{
    struct ph_lost_writes watch = {.db = db};
    if (!ph_db_may_lag(db)) {
        return PH_OK;
    }
    PH_TRY(read_position(&watch, ph_db_message_time_us(db) / SECOND_US, err));
    return advance(&watch, UINT64_MAX, err);
}

static int compare(struct ph_lost_writes *watch, uint64_t now_s, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    PH_TRY(watch->position_s == 0 ? read_position(watch, now_s, err) : PH_OK);
    const int result = advance(watch, now_s - SETTLE_SECONDS, err);
    if (result == 1) {
        const struct ph_problem problem = ph_lost_writes_add_deadline(
            watch->db,
            (struct ph_problem){PH_PROBLEM_LOST_WRITES, "this datacenter lacks writes of another one",
                                .since_us = watch->position_s * SECOND_US},
            now_s * SECOND_US, &arena);
        ph_problem_raise(watch->log, &problem);
    } else if (result == PH_OK) {
        ph_problem_clear(watch->log, PH_PROBLEM_LOST_WRITES, NULL);
    }
    PH_TRY(result < 0 ? result : note_gap(watch, result == 1, now_s, err));
    if (watch->stored_s + STORE_SECONDS < watch->position_s) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_record_put(&plan, PH_RECORD_CHANGES, PH_NO_ID, position_key(watch->db, &arena),
                      ph_bytes_str(ph_arena_printf(&arena, "%llu", (unsigned long long)watch->position_s)));
        PH_TRY(ph_db_apply(watch->db, &plan, err));
        watch->stored_s = watch->position_s;
    }
    return PH_OK;
}

int ph_lost_writes_check(struct ph_lost_writes *watch, bool is_connected, struct ph_error *err)
{
    if (!ph_db_may_lag(watch->db)) {
        ph_problem_clear(watch->log, PH_PROBLEM_LOST_WRITES,
                         NULL); /* the other datacenter may have been removed */
        return PH_OK;
    }
    const uint64_t now_s = ph_db_message_time_us(watch->db) / SECOND_US;
    const uint64_t mono_us = ph_mono_us(watch->clock);
    const uint64_t minute_s = now_s - (now_s % PROBE_SECONDS);
    if (!is_connected) {
        watch->compare_at_us = mono_us + (HINT_SECONDS * SECOND_US);
    }
    /* An outage gets a probe at once, however short it is. */
    const bool has_begun = !is_connected && !watch->is_cut;
    PH_TRY(has_begun || minute_s > watch->probed_s ? write_probe(watch, has_begun ? now_s : minute_s, err)
                                                   : PH_OK);
    watch->is_cut = !is_connected;
    if (mono_us < watch->compare_at_us) {
        return PH_OK;
    }
    watch->compare_at_us = mono_us + (COMPARE_SECONDS * SECOND_US);
    return compare(watch, now_s, err);
}
