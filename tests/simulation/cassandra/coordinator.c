/* SPDX-License-Identifier: Apache-2.0 */
/* The course of a request: the driver's choice of a node, the coordinator's work and timeouts, and the reply. */
#include <stdlib.h>

#include "base/mem.h"
#include "simulation/cassandra/cluster-private.h"
#include "simulation/cassandra/schema.h"

/* Cassandra's defaults. */
enum { BATCH_BYTES_MAX = 50 << 10, MUTATION_BYTES_MAX = 16 << 20, PAGE_ROWS = 5000, TOMBSTONES_MAX = 100000 };

/* All but the first end in a timeout. */
enum fate { ANSWERED, NEVER_APPLIED, APPLIED_AT_ONCE, APPLIED_LATER };

/* One try of a request, on one coordinator. */
struct attempt {
    struct cql_request *request;
    unsigned coordinator;
    unsigned references;
    enum fate fate;
    bool is_over;
    unsigned nodes; /* that it reads */
    cql_partitions updates;
    PH_ARRAY(struct cql_mutation *) mutations;
    struct ph_cql_result *result;

    /* With Paxos: */
    struct cql_round round;
    int64_t ballot;
    bool is_applied, is_committing;
    struct ph_cql_result *verdict; /* the result, once the write is committed */
};

/* ---- Replies ---- */

struct ph_cql_result *cql_result_new(const struct cql_error *error)
{
    struct ph_cql_result *result = ph_zalloc(sizeof *result);
    ph_arena_init(&result->arena, 0);
    if (error != NULL) {
        result->error = *error;
    }
    return result;
}

static bool is_read(const struct cql_request *request)
{
    return request->calls[0].statement->kind == CQL_SELECT;
}

static bool is_serial(const struct cql_request *request)
{
    return request->is_conditional || request->settings.consistency >= PH_CQL_SERIAL;
}

static void release_request(struct cql_request *request)
{
    if (--request->references == 0) {
        if (is_read(request)) {
            ph_arena_fini(&request->arena);
        }
        free(request);
    }
}

static void answer(struct cql_request *request, struct ph_cql_result *result)
{
    if (request->is_answered) {
        ph_cql_result_free(result);
        return;
    }
    request->is_answered = true;
    cql_count_work(-1);
    if (request->is_unsure && result->error.status == PH_CQL_UNAVAILABLE) {
        result->error.status = PH_CQL_FAILED;
    }
    if (sim_cassandra.reach != NULL && result->error.status == PH_CQL_TOMBSTONES) {
        sim_cassandra.reach("tombstone-failure");
    } else if (sim_cassandra.reach != NULL && request->paging.len > 0 && result->cells.count > 0) {
        sim_cassandra.reach("second-page");
    }
    request->done(request, result);
}

static void release(struct attempt *attempt)
{
    if (--attempt->references == 0) {
        release_request(attempt->request);
        for (size_t i = 0; i < attempt->mutations.count; i++) {
            attempt->mutations.items[i]->on_acknowledged = NULL;
        }
        ph_array_fini(&attempt->mutations);
        ph_array_fini(&attempt->updates);
        ph_cql_result_free(attempt->verdict);
        free(attempt);
    }
}

/* RUN must release the attempt. */
static void after(int64_t delay, void (*run)(void *attempt), struct attempt *attempt)
{
    attempt->references++;
    sim_at(sim_now() + delay, run, attempt);
}

static void begin_attempt(struct cql_request *request);

/* The driver sends an idempotent request to the next node if its coordinator has died. */
static void reply_arrives(void *ctx)
{
    struct attempt *attempt = ctx;
    struct cql_request *request = attempt->request;
    if (cql_node_is_up(attempt->coordinator)) {
        answer(request, attempt->result);
    } else {
        ph_cql_result_free(attempt->result);
        request->is_unsure = true;
        if (request->settings.is_idempotent && !is_serial(request) && !request->is_answered) {
            begin_attempt(request);
        } else {
            answer(request, cql_result_new(&(struct cql_error){PH_CQL_FAILED, "the connection was closed"}));
        }
    }
    release(attempt);
}

static void reply_after(struct attempt *attempt, int64_t delay, struct ph_cql_result *result)
{
    if (attempt->is_over || (attempt->fate != ANSWERED && result->error.status != PH_CQL_TIMEOUT)) {
        ph_cql_result_free(result);
        return;
    }
    attempt->is_over = true;
    attempt->result = result;
    after(delay, reply_arrives, attempt);
}

static void reply(struct attempt *attempt, struct ph_cql_result *result)
{
    reply_after(attempt, cql_latency(attempt->coordinator, attempt->coordinator), result);
}

static struct ph_cql_result *timeout_result(bool is_of_paxos)
{
    struct ph_cql_result *result = cql_result_new(&(struct cql_error){PH_CQL_TIMEOUT, "operation timed out"});
    result->is_serial_timeout = is_of_paxos;
    return result;
}

static void time_out(void *ctx)
{
    struct attempt *attempt = ctx;
    if (!attempt->is_over) {
        reply(attempt, timeout_result(is_serial(attempt->request) && !attempt->is_committing));
    }
    release(attempt);
}

static void succeed(struct attempt *attempt)
{
    struct ph_cql_result *result = attempt->verdict != NULL ? attempt->verdict : cql_result_new(NULL);
    attempt->verdict = NULL;
    reply(attempt, result);
}

/* Runs RUN, and fails the attempt if that is refused. */
static bool attempt_to(struct attempt *attempt, void (*run)(void *attempt))
{
    struct cql_error error;
    for (size_t i = 0; i < attempt->request->call_count; i++) {
        attempt->request->calls[i].now_us = cql_clock(attempt->request->datacenter);
    }
    if (!cql_try(run, attempt, &error)) {
        reply(attempt, cql_result_new(&error));
        return false;
    }
    return true;
}

/* ---- Writes ---- */

static void count_acknowledgements(void *ctx)
{
    struct attempt *attempt = ctx;
    bool is_done = !attempt->is_over;
    for (size_t i = 0; is_done && i < attempt->mutations.count; i++) {
        is_done = cql_quorum(attempt->request->settings.consistency,
                             attempt->mutations.items[i]->acknowledged, attempt->coordinator) != 0;
    }
    if (is_done) {
        succeed(attempt);
    }
}

static void commit(struct attempt *attempt)
{
    if (attempt->mutations.count == 0) {
        succeed(attempt);
    }
    for (size_t i = 0; i < attempt->mutations.count; i++) {
        cql_replicate(attempt->mutations.items[i], attempt->coordinator, attempt->fate == APPLIED_LATER);
    }
}

static void add_to_mutation(struct attempt *attempt, struct cql_partition *update)
{
    for (size_t i = 0; i < attempt->mutations.count; i++) {
        cql_partitions *updates = &attempt->mutations.items[i]->updates;
        if (cql_key_compare(&updates->items[0]->key, &update->key) == 0 &&
            strcmp(updates->items[0]->table->keyspace, update->table->keyspace) == 0) {
            ph_array_push(updates, update);
            return;
        }
    }
    struct cql_mutation *mutation = ph_zalloc(sizeof *mutation);
    *mutation = (struct cql_mutation){.on_acknowledged = count_acknowledgements, .ctx = attempt};
    ph_array_push(&mutation->updates, update);
    ph_array_push(&attempt->mutations, mutation);
}

static void check_sizes(const struct attempt *attempt)
{
    size_t batch_bytes = 0;
    for (size_t i = 0; i < attempt->mutations.count; i++) {
        const cql_partitions *updates = &attempt->mutations.items[i]->updates;
        size_t bytes = 0;
        for (size_t k = 0; k < updates->count; k++) {
            bytes += cql_update_size(updates->items[k]);
        }
        if (bytes > MUTATION_BYTES_MAX) {
            cql_invalid("mutation of %zu bytes is too large for the maximum size of %d", bytes,
                        MUTATION_BYTES_MAX);
        }
        batch_bytes += bytes;
    }
    if (attempt->request->is_batch && attempt->mutations.count > 1 && batch_bytes > BATCH_BYTES_MAX) {
        cql_invalid("batch too large");
    }
}

static void build_mutations(void *ctx)
{
    struct attempt *attempt = ctx;
    const struct cql_request *request = attempt->request;
    if (request->settings.consistency >= PH_CQL_SERIAL) {
        cql_invalid("a write cannot have a serial consistency level");
    }
    for (size_t i = 0; i < request->call_count; i++) {
        if (request->is_batch && cql_has_counters(request->calls[i].statement->table) !=
                                     cql_has_counters(request->calls[0].statement->table)) {
            cql_invalid("counter and non-counter mutations cannot exist in the same batch");
        }
        cql_mutate(&request->calls[i], request->is_conditional ? attempt->ballot : request->timestamp,
                   &attempt->updates);
    }

    for (size_t i = 0; i < attempt->updates.count; i++) {
        add_to_mutation(attempt, attempt->updates.items[i]);
    }
    check_sizes(attempt);
}

/* ---- Conditional writes and reads ---- */

static void begin_round(void *ctx)
{
    struct attempt *attempt = ctx;
    const struct cql_call *call = &attempt->request->calls[0];
    const struct cql_target target = cql_find_target(call);
    for (size_t i = 0; i < target.key_count; i++) {
        attempt->round =
            (struct cql_round){call->statement->table, target.keys[i], attempt->coordinator, attempt->nodes};
        attempt->ballot = cql_paxos_prepare(&attempt->round);
    }
}

static void check_same_partition(const struct cql_round *round, const struct cql_call *call)
{
    const struct cql_target target = cql_find_target(call);
    if (call->statement->table != round->table || target.key_count != 1 ||
        cql_key_compare(&target.keys[0], &round->key) != 0) {
        cql_invalid("a write with conditions cannot span multiple partitions or tables");
    }
}

static void evaluate_conditions(void *ctx)
{
    struct attempt *attempt = ctx;
    const struct cql_request *request = attempt->request;
    struct ph_cql_result *verdict = attempt->verdict = cql_result_new(NULL);
    static const char *names[] = {"[applied]"};
    verdict->names = names;
    verdict->column_count = 1;
    ph_array_push(&verdict->cells, CQL_NULL);
    attempt->is_applied = true;
    for (size_t i = 0; i < request->call_count; i++) {
        check_same_partition(&attempt->round, &request->calls[i]);
        attempt->is_applied &=
            cql_condition_holds(&request->calls[i], attempt->nodes, request->is_batch ? NULL : verdict);
    }
    attempt->is_applied |= sim_cassandra.ignores_conditions;
    if (attempt->is_applied) {
        build_mutations(attempt);
    }
    verdict->cells.items[0] = cql_number(&verdict->arena, attempt->is_applied, 1);
}

static void propose_and_commit(struct attempt *attempt)
{
    cql_paxos_propose(&attempt->round, attempt->updates.items[0], attempt->ballot);
    attempt->is_committing = true;
    if (cql_quorum(attempt->request->settings.consistency, cql_reachable_from(attempt->coordinator, true),
                   attempt->coordinator) != 0) {
        commit(attempt);
    } else {
        reply(attempt, cql_result_new(&(struct cql_error){
                           PH_CQL_FAILED, "cannot achieve the consistency level of the commit"}));
    }
}

/* A client may expect one page from a LIMIT that is a constant, and from a table that does not grow with the site. */
static size_t page_rows_of(const struct cql_request *request)
{
    const struct cql_statement *select = request->calls[0].statement;
    const bool is_small = select->table->is_system || strcmp(select->table->name, "settings") == 0 ||
                          (select->limit != NULL && select->limit->kind != CQL_PARAMETER);
    return sim_cassandra.page_rows != 0 && !is_small ? sim_cassandra.page_rows
           : request->settings.page_rows != 0        ? request->settings.page_rows
                                                     : PAGE_ROWS;
}

/* Only a range can have as many tombstones as the real limit. A read by keys cannot. */
static size_t tombstones_max_of(const struct cql_statement *select)
{
    bool has_range = false;
    for (size_t i = 0; i < select->where.count; i++) {
        has_range |=
            select->where.items[i].comparison != CQL_EQ && select->where.items[i].comparison != CQL_IN;
    }
    const bool is_lowered = sim_cassandra.tombstones_max != 0 && has_range &&
                            ph_bytes_has_word(PH_BYTES("pop3metadata messageidtable imapuidtable"),
                                              ph_bytes_str(select->table->name));
    return is_lowered ? sim_cassandra.tombstones_max : TOMBSTONES_MAX;
}

static void select_rows(void *ctx)
{
    struct attempt *attempt = ctx;
    const struct cql_request *request = attempt->request;
    const struct cql_read read = {attempt->nodes, page_rows_of(request), request->paging,
                                  tombstones_max_of(request->calls[0].statement)};
    if (request->calls[0].statement->table->is_system) {
        cql_describe_schema();
    }
    struct ph_cql_result *result = cql_result_new(NULL);
    cql_select(&request->calls[0], &read, result);
    const unsigned first = (unsigned)__builtin_ctz(attempt->nodes);
    const unsigned last = 31 - (unsigned)__builtin_clz(attempt->nodes);
    reply_after(attempt,
                (cql_latency(attempt->coordinator, first) + cql_latency(attempt->coordinator, last)) / 2,
                result);
}

/* ---- Requests ---- */

static enum ph_cql_consistency read_level(const struct cql_request *request)
{
    if (request->is_conditional) {
        return request->settings.serial_consistency == PH_CQL_LOCAL_SERIAL ? PH_CQL_LOCAL_SERIAL
                                                                           : PH_CQL_SERIAL;
    }
    return request->calls[0].statement->table->is_system ? PH_CQL_LOCAL_ONE : request->settings.consistency;
}

/* The replicas get a read or a round of Paxos. If too few can be reached, the request times out. */
static void reach_replicas(void *ctx)
{
    struct attempt *attempt = ctx;
    const struct cql_request *request = attempt->request;
    const unsigned reachable =
        cql_node_is_up(attempt->coordinator) ? cql_reachable_from(attempt->coordinator, false) : 0;
    if ((attempt->nodes & ~reachable) != 0) {
        const bool speculates = read_level(request) != PH_CQL_EACH_QUORUM ||
                                !request->settings.repairs_deletions || sim_cassandra.datacenters == 1;
        attempt->nodes = speculates ? cql_quorum(read_level(request), reachable, attempt->coordinator) : 0;
    }
    if (attempt->nodes != 0 && (!is_serial(request) || attempt_to(attempt, begin_round))) {
        if (is_read(request)) {
            (void)attempt_to(attempt, select_rows);
        } else if (attempt_to(attempt, evaluate_conditions)) {
            (attempt->is_applied ? propose_and_commit : succeed)(attempt);
        }
    }
    release(attempt);
}

static void reach_coordinator(void *ctx)
{
    struct attempt *attempt = ctx;
    const struct cql_request *request = attempt->request;
    const bool reads = is_read(request) || request->is_conditional;
    const unsigned coordinator = attempt->coordinator;
    attempt->nodes = cql_quorum(reads ? read_level(request) : request->settings.consistency,
                                cql_reachable_from(coordinator, true), coordinator);
    cql_count_work(-1);
    after(is_read(request) ? CQL_READ_TIMEOUT : CQL_WRITE_TIMEOUT, time_out, attempt);
    if (!cql_node_is_up(coordinator) || attempt->nodes == 0) {
        reply(attempt, cql_result_new(
                           &(struct cql_error){PH_CQL_UNAVAILABLE, "cannot achieve the consistency level"}));
    } else if (attempt->fate == NEVER_APPLIED) {
        /* It only times out. */
    } else if (reads) {
        const bool is_remote = (attempt->nodes & ~cql_nodes_of(request->datacenter)) != 0;
        const int64_t one_way =
            sim_latency(request->datacenter, is_remote ? !request->datacenter : request->datacenter);
        after(one_way * (request->is_conditional ? 5 : is_serial(request) ? 3 : 1), reach_replicas, attempt);
    } else if (attempt_to(attempt, build_mutations)) {
        commit(attempt);
    }
    release(attempt);
}

static void begin_attempt(struct cql_request *request)
{
    const unsigned first = request->datacenter * sim_cassandra.nodes_per_datacenter;
    unsigned up = 0;
    for (unsigned node = first; node < first + sim_cassandra.nodes_per_datacenter; node++) {
        up |= cql_node_is_up(node) ? 1U << node : 0;
    }
    const unsigned chosen =
        cql_pick(up, 1, first + sim_below(cql_random(), sim_cassandra.nodes_per_datacenter));
    if (chosen == 0) {
        answer(request, cql_result_new(&(struct cql_error){PH_CQL_UNAVAILABLE, "no node can be reached"}));
        return;
    }
    struct attempt *attempt = ph_zalloc(sizeof *attempt);
    *attempt = (struct attempt){request, (unsigned)__builtin_ctz(chosen)};
    request->references++;
    int64_t delay = cql_latency(first, first);
    if (sim_cassandra.timeout_percent > 0 && sim_chance(cql_random(), sim_cassandra.timeout_percent)) {
        attempt->fate = is_read(request) ? NEVER_APPLIED
                                         : (enum fate)sim_between(cql_random(), NEVER_APPLIED, APPLIED_LATER);
        /* A coordinator starts no round after it has reported a timeout. The request can only be held up on its way there. */
        if (attempt->fate == APPLIED_LATER && request->is_conditional) {
            attempt->fate = ANSWERED;
            delay += request->settings.timeout_ms * SIM_MS + sim_between(cql_random(), 0, CQL_LATE_WRITE_MAX);
        }
        cql_disturb_until(sim_now() + CQL_READ_TIMEOUT + delay);
    }
    cql_count_work(1);
    after(delay, reach_coordinator, attempt);
}

static void expire_request(void *ctx)
{
    struct cql_request *request = ctx;
    if (!request->is_answered) {
        answer(request, timeout_result(is_serial(request)));
    }
    release_request(request);
}

static void start_request(void *ctx)
{
    struct cql_request *request = ctx;
    sim_at(sim_now() + request->settings.timeout_ms * SIM_MS, expire_request, request);
    begin_attempt(request);
}

void cql_submit(struct cql_request *request)
{
    sim_cassandra.requests++;
    sim_cassandra.conditional_requests += is_serial(request);
    cql_count_work(1);
    request->references = 1;
    sim_at(sim_now(), start_request, request);
}
