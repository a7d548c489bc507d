/* SPDX-License-Identifier: Apache-2.0 */
/* Builds audit records, and writes them to the store and the log. A stored record is the JSON object that `audit` lists, with its ids. */
#include "admin/audit/audit.h"

#include <pthread.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "account/address.h"
#include "account/user_name.h"
#include "admin/core/operations-private.h"
#include "auth/grant.h"
#include "base/future.h"
#include "base/json.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "store/audit_record.h"

enum { BATCHES_MAX = 16, BATCH_MS = 60000, PASSWD_BYTES = 4096 };

/* A batch operation that was recorded recently. */
struct batch {
    char *key; /* NULL: unused */
    uint64_t until_ms;
};

struct ph_audit {
    struct ph_audit_options options;
    pthread_mutex_t lock; /* for the batches */
    struct batch batches[BATCHES_MAX];
    unsigned next_batch;
};

/* The number of operations that are running on this thread, one inside the other. */
static _Thread_local unsigned depth;

struct ph_audit *ph_audit_new(const struct ph_audit_options *options)
{
    struct ph_audit *audit = ph_zalloc(sizeof *audit);
    audit->options = *options;
    pthread_mutex_init(&audit->lock, NULL);
    return audit;
}

void ph_audit_free(struct ph_audit **audit)
{
    if (*audit == NULL) {
        return;
    }
    for (size_t i = 0; i < BATCHES_MAX; i++) {
        free((*audit)->batches[i].key);
    }
    pthread_mutex_destroy(&(*audit)->lock);
    free(*audit);
    *audit = NULL;
}

unsigned ph_audit_days(const struct ph_audit *audit)
{
    return audit->options.days;
}

void ph_audit_unix_actor(char out_actor[PH_AUDIT_ACTOR_BYTES])
{
    struct passwd entry;
    struct passwd *found = NULL;
    char space[PASSWD_BYTES];
    if (getpwuid_r(getuid(), &entry, space, sizeof space, &found) == 0 && found != NULL) {
        (void)snprintf(out_actor, PH_AUDIT_ACTOR_BYTES, "unix:%.100s", entry.pw_name);
    } else {
        (void)snprintf(out_actor, PH_AUDIT_ACTOR_BYTES, "unix:%u", (unsigned)getuid());
    }
}

/* ---- The record ---- */

static void put_text(json_t *record, const char *key, const char *text)
{
    json_object_set_new(record, key, ph_op_string(ph_bytes_str(text)));
}

/* Reports whether a user asks for their own account, on the self-service page. */
static bool is_self_service(const struct ph_admin_request *request)
{
    return request->by != NULL && strcmp(request->by->protocol, "account") == 0;
}

static const char *via_of(const struct ph_admin_request *request)
{
    if (request->by == NULL) {
        return "cli";
    }
    if (request->by->peer == NULL) {
        return "task";
    }
    return strcmp(request->by->protocol, "admin") == 0 ? "socket" : request->by->protocol;
}

const char *ph_audit_caller(const struct ph_admin_request *request, char out_actor[PH_AUDIT_ACTOR_BYTES])
{
    if (request->actor == NULL && request->by == NULL) {
        ph_audit_unix_actor(out_actor);
    } else {
        (void)snprintf(out_actor, PH_AUDIT_ACTOR_BYTES, "%s",
                       request->actor != NULL ? request->actor : "server");
    }
    return request->by == NULL ? getenv("SUDO_USER") : request->sudo_user;
}

static void put_caller(json_t *record, const struct ph_admin_request *request)
{
    char actor[PH_AUDIT_ACTOR_BYTES];
    char remote[PH_ADDRESS_TEXT_MAX] = "local";
    const char *sudo_user = ph_audit_caller(request, actor);
    if (request->actor == NULL && is_self_service(request)) {
        json_object_set_new(record, "actor",
                            json_sprintf("user:%s", ph_json_text_or_empty(record, "target")));
    } else {
        put_text(record, "actor", request->actor != NULL ? request->actor : actor);
    }
    if (sudo_user != NULL) {
        json_object_set_new(record, "sudo_user",
                            ph_op_string(ph_bytes_first(ph_bytes_str(sudo_user), PH_AUDIT_ACTOR_BYTES)));
    }
    if (request->by != NULL && request->by->peer != NULL && request->by->peer->family == PH_ADDRESS_IP) {
        ph_address_format_ip(request->by->peer, remote);
    }
    if (ph_grant_is_limited(request->grant)) {
        put_text(record, "author", "customer");
    }
    put_text(record, "via", via_of(request));
    put_text(record, "remote", remote);
}

/* Writes an address in its canonical form, so that a query finds it however the administrator spelled it. */
static void put_target(json_t *record, const struct ph_admin *admin, const char *target)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes name = {0};
    if (strchr(target, '@') == NULL ||
        ph_user_canonical(admin->accounts, ph_bytes_str(target), &arena, &name, NULL) != PH_OK) {
        name = ph_bytes_str(target);
    }
    json_object_set_new(record, "target", ph_op_string(name));
}

struct id_search {
    json_t *ids;
    struct ph_id (*id_of)(struct ph_bytes address, struct ph_arena *arena, void *ctx);
    void *ctx;
};

static void add_id(const struct id_search *search, struct ph_bytes name)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes address;
    if (ph_bytes_find(name, '@') == name.len || ph_address_canonical(name, &arena, &address, NULL) != PH_OK) {
        return;
    }
    const struct ph_id id = search->id_of(address, &arena, search->ctx);
    if (!ph_bytes_eq(id.text, address)) {
        json_object_setn_new(search->ids, (const char *)name.ptr, name.len, ph_op_string(id.text));
    }
}

bool ph_audit_set_ids(json_t *record,
                      struct ph_id (*id_of)(struct ph_bytes address, struct ph_arena *arena, void *ctx),
                      void *ctx)
{
    json_auto_t *ids = json_object();
    const struct id_search search = {ids, id_of, ctx};
    const struct ph_bytes actor = ph_op_bytes_of(json_object_get(record, "actor"));
    const json_t *users = json_object_get(record, "users");
    const char *key;
    json_t *value;
    add_id(&search, ph_op_bytes_of(json_object_get(record, "target")));
    if (ph_bytes_starts(actor, PH_BYTES("user:")) || ph_bytes_starts(actor, PH_BYTES("admin:"))) {
        add_id(&search, ph_bytes_from(actor, ph_bytes_find(actor, ':') + 1));
    }
    json_object_foreach(json_object_get(record, "arguments"), key, value)
    {
        add_id(&search, ph_op_bytes_of(value));
    }
    for (size_t i = 0; i < json_array_size(users); i++) {
        add_id(&search, ph_op_bytes_of(json_array_get(users, i)));
    }
    ph_audit_hide_ids(record);
    return json_object_size(ids) > 0 && json_object_set(record, "ids", ids) == 0;
}

struct ph_id ph_audit_id(const json_t *record, struct ph_bytes name)
{
    const json_t *ids = json_object_get(record, "ids");
    return ids == NULL || name.len == 0
               ? PH_NO_ID
               : ph_id_stored(ph_op_bytes_of(json_object_getn(ids, (const char *)name.ptr, name.len)));
}

void ph_audit_hide_ids(json_t *record)
{
    (void)json_object_del(record, "ids");
}

bool ph_audit_is_addition(const json_t *record)
{
    const char *operation = ph_json_text_or_empty(record, "operation");
    return (strcmp(operation, "user add") == 0 || strcmp(operation, "import user") == 0) &&
           strcmp(ph_json_text_or_empty(record, "result"), ph_error_name(PH_OK)) == 0;
}

struct resolver {
    const struct ph_admin *admin;
    const struct ph_admin_request *request; /* NULL: addresses mean their present holders */
};

static struct ph_id resolve(struct ph_bytes address, struct ph_arena *arena, void *ctx)
{
    (void)arena;
    const struct resolver *resolver = ctx;
    return resolver->request == NULL ? ph_user_id(resolver->admin->accounts, address)
                                     : ph_request_id(resolver->admin, resolver->request, address);
}

static void describe(const struct ph_admin *admin, const struct ph_admin_request *request,
                     enum ph_audit_type type, struct ph_audit_entry *entry)
{
    char id[PH_UUID_TEXT_LEN + 1];
    json_t *record = json_object();
    entry->record = record;
    entry->id = ph_uuid_gen_dated(admin->audit->options.ids);
    ph_uuid_format(&entry->id, id);
    put_text(record, "id", id);
    json_object_set_new(record, "time", ph_op_date((int64_t)(ph_uuid_unix_us(&entry->id) / 1000)));
    put_text(record, "type", type == PH_AUDIT_READ ? "read" : "change");
    put_text(record, "operation", request->operation);
    put_target(record, admin, ph_audit_target(request->operation, request->arguments));
    if (ph_audit_gives_access(request->operation, request->arguments)) {
        json_object_set_new(record, "access", json_true());
    }
    json_t *users = ph_audit_users(admin, request->operation, request->arguments);
    if (users != NULL) {
        json_object_set_new(record, "users", users);
        if (ph_json_text_or_empty(record, "target")[0] == '\0') {
            json_object_set(record, "target", json_array_get(users, 0));
        }
    }
    put_caller(record, request);
    put_text(record, "server", admin->audit->options.hostname);
    json_object_set_new(record, "arguments", ph_audit_arguments(request->operation, request->arguments));
    put_text(record, "result", "started");
    (void)ph_audit_set_ids(record, resolve, &(struct resolver){admin, request});
}

/* Reports whether the session has sent this batch operation for the same mailbox within BATCH_MS of its last record. */
static bool is_repeated(const struct ph_admin *admin, const struct ph_admin_request *request)
{
    struct ph_audit *audit = admin->audit;
    const uint64_t now_ms = ph_mono_ms(admin->clock);
    json_t *parts =
        json_pack("[s, I, O?, O?, O?, O?]", request->operation,
                  (json_int_t)(request->by == NULL ? 0 : request->by->session),
                  json_object_get(request->arguments, "user"), json_object_get(request->arguments, "mailbox"),
                  json_object_get(request->arguments, "name"), json_object_get(request->arguments, "search"));
    char *key = json_dumps(parts, JSON_COMPACT);
    json_decref(parts);
    if (key == NULL) {
        return false;
    }
    bool is_found = false;
    pthread_mutex_lock(&audit->lock);
    for (size_t i = 0; i < BATCHES_MAX && !is_found; i++) {
        const struct batch *batch = &audit->batches[i];
        is_found = batch->key != NULL && batch->until_ms > now_ms && strcmp(batch->key, key) == 0;
    }
    if (!is_found) {
        struct batch *batch = &audit->batches[audit->next_batch++ % BATCHES_MAX];
        char *replaced = batch->key;
        *batch = (struct batch){key, now_ms + BATCH_MS};
        key = replaced;
    }
    pthread_mutex_unlock(&audit->lock);
    free(key);
    return is_found;
}

/* ---- Writing ---- */

static void store(const struct ph_admin *admin, struct ph_audit_entry *entry)
{
    /* After a timeout, a second attempt would only delay the answer again. */
    if (admin->audit->options.days == 0 || entry->failure.code == PH_EUNAVAILABLE ||
        entry->failure.code == PH_EUNKNOWN_OUTCOME) {
        return;
    }
    PH_LOCAL_HEAP char *text = json_dumps(entry->record, JSON_COMPACT);
    entry->failure = (struct ph_error){0};
    entry->failure.code =
        text == NULL
            ? ph_fail(&entry->failure, PH_EBUG, "cannot encode the audit record as JSON")
            : ph_store_audit_put(admin->db, &entry->id, text, admin->audit->options.days, &entry->failure);
}

static void log_record(const struct ph_admin *admin, const struct ph_audit_entry *entry)
{
    static const char *const keys[] = {"id",   "actor",     "sudo_user", "via",    "remote",
                                       "type", "operation", "target",    "result", "task"};
    struct ph_log_line line;
    if (entry->failure.code == PH_OK) {
        ph_problem_clear(admin->log, PH_PROBLEM_AUDIT, NULL);
        ph_log_begin(&line, admin->log, PH_LOG_INFO, "audit");
    } else {
        ph_log_begin(&line, admin->log, PH_LOG_WARNING, "audit-not-stored");
    }
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (ph_json_text_or_empty(entry->record, keys[i])[0] != '\0') {
            ph_log_str(&line, keys[i], ph_json_text_or_empty(entry->record, keys[i]));
        }
    }
    if (entry->failure.code != PH_OK) {
        ph_log_error(&line, &entry->failure);
    }
    char *arguments = json_dumps(json_object_get(entry->record, "arguments"), JSON_COMPACT);
    ph_log_str(&line, "arguments", arguments == NULL ? "" : arguments);
    free(arguments);
    ph_log_end(&line);
}

static void finish(const struct ph_admin *admin, struct ph_audit_entry *entry, const char *result)
{
    put_text(entry->record, "result", result);
    if (ph_audit_is_addition(entry->record)) {
        (void)ph_audit_set_ids(entry->record, resolve, &(struct resolver){admin, NULL});
    }
    store(admin, entry);
    log_record(admin, entry);
    json_decref(entry->record);
    entry->record = NULL;
}

void ph_audit_begin(const struct ph_admin *admin, const struct ph_admin_request *request,
                    struct ph_audit_entry *out_entry)
{
    *out_entry = (struct ph_audit_entry){0};
    if (depth++ > 0 || admin->audit == NULL) {
        return;
    }
    /* A submission is recorded as the operation that the task will run. */
    struct ph_admin_request shown = *request;
    if (strcmp(request->operation, "task submit") == 0 &&
        ph_admin_has(ph_json_text_or_empty(request->arguments, "operation"))) {
        out_entry->is_task = true;
        shown.operation = ph_json_text_or_empty(request->arguments, "operation");
        shown.arguments = json_object_get(request->arguments, "arguments");
    }
    const enum ph_audit_type type = ph_audit_type_of(shown.operation, shown.arguments);
    const bool is_scrub = request->by != NULL && request->by->peer == NULL &&
                          json_is_true(json_object_get(request->arguments, "scrub"));
    if (type == PH_AUDIT_NONE || is_scrub || (type == PH_AUDIT_READ && is_self_service(request)) ||
        (ph_audit_is_batch(request->operation) && is_repeated(admin, request))) {
        return;
    }
    describe(admin, &shown, type, out_entry);
    store(admin, out_entry);
}

void ph_audit_end(const struct ph_admin *admin, struct ph_audit_entry *entry, int result,
                  const json_t *answer)
{
    depth--;
    if (entry->record == NULL) {
        return;
    }
    if (entry->is_task && result == PH_OK) {
        put_text(entry->record, "task", ph_json_text_or_empty(answer, "taskId"));
        finish(admin, entry, "submitted");
    } else {
        finish(admin, entry, ph_error_name(result));
    }
}

void ph_audit_record(const struct ph_admin *admin, const struct ph_admin_request *request,
                     enum ph_audit_type type, int result)
{
    struct ph_audit_entry entry = {0};
    if (admin->audit != NULL) {
        describe(admin, request, type, &entry);
        finish(admin, &entry, ph_error_name(result));
    }
}
