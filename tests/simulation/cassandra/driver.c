/* SPDX-License-Identifier: Apache-2.0 */
/* db/cassandra-driver/driver.h on the simulated cluster. Each session has a thread that calls the completions. */
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "simulation/cassandra/request.h"
#include "simulation/cassandra/schema.h"

enum { DEFAULT_TIMEOUT_MS = 30000, REQUEST_ARENA_BYTES = 1024, TRACED_BYTES = 40 };

struct completion {
    ph_cql_completion run;
    void *ctx;
    struct ph_cql_result *result;
};

struct ph_cql_session {
    struct sim_process *process;
    unsigned datacenter;
    unsigned timeout_ms;
    int64_t last_timestamp;
    struct ph_cql_metrics metrics;
    PH_ARRAY(struct cql_request *) unflushed;
    PH_ARRAY(struct completion) completions;
    struct sim_waiters changed;
    struct sim_thread *thread;
    bool is_closing;
    bool reads_all_replicas;
};

/* A text is parsed once for all sessions, and again after a change of the schema. */
struct parsed {
    struct ph_map_node node;
    char *text;
    unsigned schema_version;
    const struct cql_statement *statement;
};

struct ph_cql_statement {
    struct parsed *parsed;
    struct ph_cql_settings settings;
};

static enum ph_cql_status report(const struct cql_error *error, char text[PH_CQL_ERROR_MAX])
{
    memcpy(text, error->text, PH_CQL_ERROR_MAX);
    return error->status;
}

static const struct cql_error no_node = {PH_CQL_UNAVAILABLE, "no node can be reached"};

/* ---- Sessions ---- */

static PH_ARRAY(const struct ph_cql_session *) sessions;

static void call_completions(void *ctx)
{
    struct ph_cql_session *session = ctx;
    while (!session->is_closing || session->metrics.under_way > 0) {
        if (session->completions.count == 0) {
            (void)sim_wait(&session->changed, SIM_NEVER);
            continue;
        }
        const struct completion completion = session->completions.items[0];
        ph_array_remove(&session->completions, 0, 1);
        completion.run(completion.ctx, completion.result);
        session->metrics.under_way--;
    }
}

static void complete(struct ph_cql_session *session, struct completion completion)
{
    const enum ph_cql_status status = completion.result->error.status;
    session->metrics.errors += status != PH_CQL_OK;
    session->metrics.timeouts += status == PH_CQL_TIMEOUT;
    session->metrics.serial_timeouts += completion.result->is_serial_timeout;
    ph_array_push(&session->completions, completion);
    sim_wake_all(&session->changed);
}

enum ph_cql_status ph_cql_connect(const struct ph_cql_options *options, struct ph_cql_session **out_session,
                                  char error[PH_CQL_ERROR_MAX])
{
    const unsigned datacenter = strcmp(options->local_datacenter, "dc2") == 0;
    const char *port = strrchr(options->contact_points[0], ':');
    *out_session = NULL;
    sim_sleep(sim_latency(datacenter, datacenter));
    if (datacenter >= sim_cassandra.datacenters || !cql_datacenter_is_up(datacenter) ||
        (port != NULL && strcmp(port, ":9042") != 0)) {
        return report(&no_node, error);
    }
    struct ph_cql_session *session = ph_zalloc(sizeof *session);
    session->process = sim_current_process();
    session->datacenter = datacenter;
    session->timeout_ms = options->request_timeout_ms != 0 ? options->request_timeout_ms : DEFAULT_TIMEOUT_MS;
    session->metrics.connections = sim_cassandra.nodes_per_datacenter;
    session->thread = sim_spawn(session->process, call_completions, session);
    ph_array_push(&sessions, session);
    *out_session = session;
    return PH_CQL_OK;
}

void ph_cql_close(struct ph_cql_session *session)
{
    if (session != NULL) {
        ph_cql_flush(session);
        session->is_closing = true;
        sim_wake_all(&session->changed);
        sim_join(session->thread);
        size_t at = 0;
        while (sessions.items[at] != session) {
            at++;
        }
        ph_array_remove(&sessions, at, at + 1);
        ph_array_fini(&session->unflushed);
        ph_array_fini(&session->completions);
        free(session);
    }
}

void ph_cql_session_metrics(const struct ph_cql_session *session, struct ph_cql_metrics *out_metrics)
{
    *out_metrics = session->metrics;
}

int64_t ph_cql_timestamp(struct ph_cql_session *session)
{
    const int64_t now = cql_clock(session->datacenter);
    session->last_timestamp = now > session->last_timestamp ? now : session->last_timestamp + 1;
    return session->last_timestamp;
}

size_t ph_cql_nodes(const struct ph_cql_session *session, struct ph_cql_node *out_nodes, size_t max)
{
    const unsigned count = sim_cassandra.datacenters * sim_cassandra.nodes_per_datacenter;
    for (unsigned node = 0; node < count && node < max; node++) {
        const unsigned datacenter = node / sim_cassandra.nodes_per_datacenter;
        const bool is_asked = datacenter == session->datacenter;
        out_nodes[node] =
            (struct ph_cql_node){.is_asked = is_asked, .is_up = is_asked && cql_node_is_up(node)};
        (void)snprintf(out_nodes[node].address, sizeof out_nodes[node].address, "192.0.2.%u:9042",
                       100 + node);
        (void)snprintf(out_nodes[node].datacenter, sizeof out_nodes[node].datacenter, "dc%u", datacenter + 1);
    }
    return count;
}

/* ---- Statements ---- */

static bool has_text(const void *item, const void *text)
{
    return strcmp(((const struct parsed *)item)->text, text) == 0;
}

static struct parsed *find_parsed(const char *text)
{
    static struct ph_map all;
    const uint32_t hash = ph_hash_bytes(ph_bytes_str(text));
    struct parsed *parsed = ph_map_find(&all, hash, has_text, text);
    if (parsed == NULL) {
        parsed = ph_zalloc(sizeof *parsed);
        parsed->text = ph_strdup(text);
        ph_map_add(&all, &parsed->node, hash);
    }
    return parsed;
}

static void parse(void *ctx)
{
    struct parsed *parsed = ctx;
    if (parsed->statement != NULL && parsed->schema_version == cql_schema_version()) {
        return;
    }
    static struct ph_buf text = {.max = SIZE_MAX};
    const char *found = sim_cassandra.replace == NULL ? NULL : strstr(parsed->text, sim_cassandra.replace);
    ph_buf_clear(&text);
    if (found != NULL) {
        ph_buf_printf(&text, "%.*s%s%s", (int)(found - parsed->text), parsed->text, sim_cassandra.replacement,
                      found + strlen(sim_cassandra.replace));
    }
    parsed->statement = cql_parse(found != NULL ? ph_buf_cstr(&text) : parsed->text);
    parsed->schema_version = cql_schema_version();
}

enum ph_cql_status ph_cql_prepare(struct ph_cql_session *session, const char *text,
                                  const struct ph_cql_settings *settings,
                                  struct ph_cql_statement **out_statement, char error[PH_CQL_ERROR_MAX])
{
    struct cql_error refusal;
    struct parsed *parsed = find_parsed(text);
    *out_statement = NULL;
    if (!cql_datacenter_is_up(session->datacenter)) {
        return report(&no_node, error);
    }
    if (!cql_try(parse, parsed, &refusal)) {
        return report(&refusal, error);
    }
    *out_statement = ph_alloc(sizeof **out_statement);
    **out_statement = (struct ph_cql_statement){parsed, *settings};
    return PH_CQL_OK;
}

void ph_cql_statement_free(struct ph_cql_statement *statement)
{
    free(statement);
}

static enum ph_cql_type driver_type(const struct cql_type *type)
{
    return type->code == CQL_TYPE_USER ? PH_CQL_TYPE_OTHER : (enum ph_cql_type)type->code;
}

size_t ph_cql_param_count(const struct ph_cql_statement *statement)
{
    return statement->parsed->statement->parameters.count;
}

enum ph_cql_type ph_cql_param_type(const struct ph_cql_statement *statement, size_t param)
{
    return driver_type(statement->parsed->statement->parameters.items[param]);
}

static int key_parameter(const struct cql_statement *statement)
{
    const struct cql_relation *relation = cql_find_equality(statement, statement->table->partition_key[0]);
    const bool is_whole_key =
        statement->table->partition_key_count == 1 && relation != NULL && relation->comparison == CQL_EQ;
    return is_whole_key && relation->terms[0]->kind == CQL_PARAMETER ? (int)relation->terms[0]->parameter
                                                                     : -1;
}

/* For a batch on one table, Cassandra names the last such parameter. */
int ph_cql_key_param(const struct ph_cql_statement *prepared)
{
    const struct cql_statement *statement = prepared->parsed->statement;
    int last = statement->kind == CQL_BATCH ? -1 : key_parameter(statement);
    for (size_t i = 0; i < statement->members.count; i++) {
        const struct cql_statement *member = statement->members.items[i];
        if (member->table != statement->members.items[0]->table) {
            return -1;
        }
        last = key_parameter(member) >= 0 ? key_parameter(member) : last;
    }
    return last;
}

size_t ph_cql_column_count(const struct ph_cql_statement *statement)
{
    const struct cql_statement *select = statement->parsed->statement;
    return select->kind != CQL_SELECT ? 0 : select->is_json ? 1 : select->selectors.count;
}

enum ph_cql_type ph_cql_column_type(const struct ph_cql_statement *statement, size_t column)
{
    const struct cql_statement *select = statement->parsed->statement;
    return select->is_json ? PH_CQL_TYPE_TEXT : driver_type(select->selectors.items[column].type);
}

/* ---- Requests ---- */

static void trace_value(struct ph_buf *line, cql_value value)
{
    bool is_text = true;
    for (int32_t i = 0; i < value.len; i++) {
        is_text &=
            value.ptr[i] >= '\t' && value.ptr[i] != '\n' && value.ptr[i] != '\r' && value.ptr[i] <= '~';
    }
    ph_buf_str(line, value.len < 0 ? " -" : is_text ? " '" : " 0x");
    for (int32_t i = 0; i < value.len && i < TRACED_BYTES; i++) {
        ph_buf_printf(line, is_text ? "%c" : "%02x", value.ptr[i]);
    }
    ph_buf_str(line, value.len >= 0 && is_text ? "'" : "");
}

static void trace(const struct cql_request *request, const struct ph_cql_result *result)
{
    struct ph_buf line = PH_BUF(SIZE_MAX);
    for (size_t i = 0; i < request->call_count; i++) {
        const struct cql_call *call = &request->calls[i];
        ph_buf_printf(&line, "%s%s |", i > 0 ? "; " : "", call->text);
        for (size_t k = 0; k < call->statement->parameters.count; k++) {
            trace_value(&line, call->values[k]);
        }
    }
    ph_buf_printf(&line, " => %s", result->error.status != PH_CQL_OK ? result->error.text : "");
    if (result->column_count > 0) {
        ph_buf_printf(&line, "%zu rows", ph_cql_result_row_count(result));
    }
    for (size_t i = 0; i < result->cells.count && i < result->column_count; i++) {
        trace_value(&line, result->cells.items[i]);
    }
    sim_cassandra.trace(request->session->process, ph_buf_cstr(&line));
    ph_buf_fini(&line);
}

static void note_invalid(const char *text, const struct cql_error *error)
{
    static char last[2 * PH_CQL_ERROR_MAX];
    if (error->status == PH_CQL_INVALID) {
        (void)snprintf(last, sizeof last, "%.200s: %s", text, error->text);
        sim_cassandra.last_invalid = last;
    }
}

static void take_result(struct cql_request *request, struct ph_cql_result *result)
{
    note_invalid(request->calls[0].text, &result->error);
    sim_digest_add(ph_bytes_of(&result->cells.count, sizeof result->cells.count));
    if (sim_cassandra.trace != NULL) {
        trace(request, result);
    }
    complete(request->session, (struct completion){request->completion, request->ctx, result});
}

struct binding {
    struct cql_request *request;
    const struct ph_cql_statement *const *statements;
    size_t statement_count;
    const cql_value *values;
    size_t value_count;
};

static void bind_values(void *ctx)
{
    const struct binding *binding = ctx;
    struct cql_request *request = binding->request;
    cql_value *values = ph_arena_alloc(&request->arena, (binding->value_count + 1) * sizeof *values);
    size_t used = 0;
    size_t calls = 0;
    for (size_t i = 0; i < binding->statement_count; i++) {
        parse(binding->statements[i]->parsed);
        calls += 1 + binding->statements[i]->parsed->statement->members.count;
    }
    request->calls = ph_arena_alloc(&request->arena, (calls + 1) * sizeof *request->calls);
    for (size_t i = 0; i < binding->statement_count; i++) {
        const struct parsed *parsed = binding->statements[i]->parsed;
        const struct cql_statement *statement = parsed->statement;
        const bool is_batch = statement->kind == CQL_BATCH;
        for (size_t k = 0; k < (is_batch ? statement->members.count : 1); k++) {
            request->calls[request->call_count++] =
                (struct cql_call){is_batch ? statement->members.items[k] : statement, values + used,
                                  &request->arena, .text = parsed->text};
        }
        request->is_batch |= is_batch || i > 0;
        request->is_conditional |= statement->is_conditional;
        for (size_t k = 0; k < statement->parameters.count; k++, used++) {
            if (used == binding->value_count) {
                cql_invalid("too few values for the parameters");
            }
            const cql_value value = binding->values[used];
            cql_validate(statement->parameters.items[k], value);
            values[used] = value.len >= 0              ? cql_copy(&request->arena, cql_bytes(value))
                           : value.len == PH_CQL_UNSET ? value
                                                       : CQL_NULL;
        }
    }
    if (used < binding->value_count || request->call_count == 0) {
        cql_invalid("too many values, or no statement");
    }
}

static void enqueue(struct ph_cql_session *session, struct binding binding,
                    const struct ph_cql_settings *settings, struct ph_bytes paging,
                    struct completion completion)
{
    struct cql_error refusal;
    struct cql_request *request = ph_zalloc(sizeof *request);
    ph_arena_init(&request->arena, REQUEST_ARENA_BYTES);
    session->metrics.requests++;
    session->metrics.under_way++;
    binding.request = request;
    if (!cql_try(bind_values, &binding, &refusal)) {
        note_invalid(binding.statement_count > 0 ? binding.statements[0]->parsed->text : "", &refusal);
        completion.result = cql_result_new(&refusal);
        complete(session, completion);
        ph_arena_fini(&request->arena);
        free(request);
        return;
    }
    request->timestamp = ph_cql_timestamp(session);
    request->settings = *settings;
    if (session->reads_all_replicas && request->calls[0].statement->kind == CQL_SELECT) {
        request->settings.consistency = PH_CQL_ALL;
    }
    request->settings.timeout_ms = settings->timeout_ms != 0 ? settings->timeout_ms : session->timeout_ms;
    request->paging = cql_bytes(cql_copy(&request->arena, paging));
    request->datacenter = session->datacenter;
    request->done = take_result;
    request->session = session;
    request->completion = completion.run;
    request->ctx = completion.ctx;
    ph_array_push(&session->unflushed, request);
}

static bool is_unaware(const struct ph_cql_session *session)
{
    return !session->reads_all_replicas && !session->process->is_dead;
}

bool sim_cassandra_has_unaware_session(void)
{
    size_t i = 0;
    while (i < sessions.count && !is_unaware(sessions.items[i])) {
        i++;
    }
    return i < sessions.count;
}

void ph_cql_read_all_replicas(struct ph_cql_session *session, bool is_on)
{
    session->reads_all_replicas = is_on;
}

void ph_cql_flush(struct ph_cql_session *session)
{
    for (size_t i = 0; i < session->unflushed.count; i++) {
        cql_submit(session->unflushed.items[i]);
    }
    session->unflushed.count = 0;
}

void ph_cql_queue(struct ph_cql_session *session, const struct ph_cql_statement *statement,
                  const struct ph_cql_value *values, size_t value_count, const uint8_t *paging,
                  size_t paging_len, uint32_t timeout_ms, ph_cql_completion done, void *ctx)
{
    struct ph_cql_settings settings = statement->settings;
    settings.timeout_ms = timeout_ms != 0 ? timeout_ms : settings.timeout_ms;
    enqueue(session, (struct binding){NULL, &statement, 1, values, value_count}, &settings,
            ph_bytes_of(paging, paging_len), (struct completion){done, ctx});
}

void ph_cql_execute(struct ph_cql_session *session, const struct ph_cql_statement *statement,
                    const struct ph_cql_value *values, size_t value_count, const uint8_t *paging,
                    size_t paging_len, ph_cql_completion done, void *ctx)
{
    ph_cql_queue(session, statement, values, value_count, paging, paging_len, 0, done, ctx);
    ph_cql_flush(session);
}

void ph_cql_execute_batch(struct ph_cql_session *session, const struct ph_cql_statement *const *statements,
                          size_t statement_count, const struct ph_cql_value *values, size_t value_count,
                          const struct ph_cql_settings *settings, ph_cql_completion done, void *ctx)
{
    enqueue(session, (struct binding){NULL, statements, statement_count, values, value_count}, settings,
            (struct ph_bytes){0}, (struct completion){done, ctx});
    ph_cql_flush(session);
}

/* ---- Text that is not prepared ---- */

static void send_text(struct ph_cql_session *session, const char *text, ph_cql_completion done, void *ctx)
{
    const struct ph_cql_statement statement = {find_parsed(text),
                                               {.consistency = PH_CQL_LOCAL_QUORUM, .page_rows = INT32_MAX}};
    ph_cql_execute(session, &statement, NULL, 0, NULL, 0, done, ctx);
}

void ph_cql_ask_node(struct ph_cql_session *session, const char *address, const char *text,
                     ph_cql_completion done, void *ctx)
{
    (void)address;
    send_text(session, text, done, ctx);
}

struct awaited {
    struct ph_cql_result *result;
    struct sim_waiters waiters;
};

static void wake(void *ctx, struct ph_cql_result *result)
{
    struct awaited *awaited = ctx;
    awaited->result = result;
    sim_wake_all(&awaited->waiters);
}

static void define(void *parsed)
{
    cql_define(((const struct parsed *)parsed)->text);
}

enum ph_cql_status ph_cql_run(struct ph_cql_session *session, const char *text,
                              struct ph_cql_result **out_result, char error[PH_CQL_ERROR_MAX])
{
    struct awaited awaited = {0};
    if (cql_is_definition(text)) {
        awaited.result = cql_result_new(cql_datacenter_is_up(session->datacenter) ? NULL : &no_node);
        if (awaited.result->error.status == PH_CQL_OK) {
            (void)cql_try(define, find_parsed(text), &awaited.result->error);
        }
    } else {
        send_text(session, text, wake, &awaited);
        (void)sim_wait(&awaited.waiters, SIM_NEVER);
    }
    const enum ph_cql_status status = report(&awaited.result->error, error);
    *out_result = status == PH_CQL_OK ? awaited.result : NULL;
    if (status != PH_CQL_OK) {
        ph_cql_result_free(awaited.result);
    }
    return status;
}

/* ---- Results ---- */

void ph_cql_result_free(struct ph_cql_result *result)
{
    if (result != NULL) {
        ph_arena_fini(&result->arena);
        ph_array_fini(&result->cells);
        free(result);
    }
}

enum ph_cql_status ph_cql_result_status(const struct ph_cql_result *result)
{
    return result->error.status;
}

const char *ph_cql_result_error(const struct ph_cql_result *result)
{
    return result->error.text;
}

bool ph_cql_result_is_serial_timeout(const struct ph_cql_result *result)
{
    return result->is_serial_timeout;
}

size_t ph_cql_result_row_count(const struct ph_cql_result *result)
{
    return result->column_count == 0 ? 0 : result->cells.count / result->column_count;
}

size_t ph_cql_result_column_count(const struct ph_cql_result *result)
{
    return result->column_count;
}

const char *ph_cql_result_column_name(const struct ph_cql_result *result, size_t column)
{
    return column < result->column_count ? result->names[column] : "";
}

bool ph_cql_result_cell(const struct ph_cql_result *result, size_t row, size_t column,
                        const uint8_t **out_ptr, size_t *out_len)
{
    const bool exists = column < result->column_count && row < ph_cql_result_row_count(result);
    const cql_value value = exists ? result->cells.items[row * result->column_count + column] : CQL_NULL;
    *out_ptr = value.ptr;
    *out_len = cql_bytes(value).len;
    return value.len >= 0;
}

bool ph_cql_result_paging(const struct ph_cql_result *result, const uint8_t **out_ptr, size_t *out_len)
{
    *out_ptr = result->paging.ptr;
    *out_len = cql_bytes(result->paging).len;
    return *out_len > 0;
}
