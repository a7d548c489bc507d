/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tasks: what runs, and beginning more of them, by our own words (POST /tasks?task=NAME) or by the paths that James has for
 * the same work.
 */
#include "admin/operations/scheduler/tasks.h"
#include "api/api-private.h"
#include "api/task_james.h"
#include "base/duration.h"
#include "base/rfc3339.h"

/* ---- What there is ---- */

static const struct {
    enum ph_api_parameter parameter;
    const char *key; /* of an item */
    bool is_after;
} dates[] = {
    {PH_API_SUBMITTED_BEFORE, "submitDate", false},    {PH_API_SUBMITTED_AFTER, "submitDate", true},
    {PH_API_STARTED_BEFORE, "startedDate", false},     {PH_API_STARTED_AFTER, "startedDate", true},
    {PH_API_COMPLETED_BEFORE, "completedDate", false}, {PH_API_COMPLETED_AFTER, "completedDate", true},
    {PH_API_FAILED_BEFORE, "failedDate", false},       {PH_API_FAILED_AFTER, "failedDate", true},
};

static int check_dates(struct ph_api_call *call)
{
    for (size_t i = 0; i < sizeof dates / sizeof dates[0]; i++) {
        const char *text = call->parameters[dates[i].parameter];
        int64_t ignored;
        if (text != NULL && !ph_rfc3339_parse(text, &ignored, NULL)) {
            return ph_fail(call->err, PH_EINVALID,
                           "%s: expected a date such as 2026-12-31T12:00:00Z, found \"%.60s\"",
                           ph_api_parameters[dates[i].parameter].name, text);
        }
    }
    return PH_OK;
}

/* What never was is neither before nor after. */
static bool is_in_time(const struct ph_api_call *call, const json_t *item)
{
    for (size_t i = 0; i < sizeof dates / sizeof dates[0]; i++) {
        const char *text = call->parameters[dates[i].parameter];
        const char *found = json_string_value(json_object_get(item, dates[i].key));
        int64_t limit = 0;
        int64_t date = 0;
        if (text != NULL &&
            (found == NULL || !ph_rfc3339_parse(text, &limit, NULL) ||
             !ph_rfc3339_parse(found, &date, NULL) || (dates[i].is_after ? date <= limit : date >= limit))) {
            return false;
        }
    }
    return true;
}

static json_t *task(struct ph_api_call *call, const json_t *item)
{
    const char *type = call->parameters[PH_API_TYPE];
    bool is_wanted = type == NULL || ph_api_task_has_type(item, type);
    return is_wanted && is_in_time(call, item) ? ph_api_task_add_james_members(json_deep_copy(item)) : NULL;
}

static bool is_status(const char *text)
{
    static const char *const known[] = {"waiting",   "inProgress", "cancelRequested",
                                        "completed", "canceled",   "failed"};
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (strcmp(known[i], text) == 0) {
            return true;
        }
    }
    return false;
}

int ph_api_tasks(struct ph_api_call *call)
{
    const char *status = json_string_value(json_object_get(call->arguments, "status"));
    if (status != NULL && !is_status(status)) {
        return ph_fail(call->err, PH_EINVALID, "status: unknown value \"%.60s\"", status);
    }
    int result = check_dates(call);
    return result == PH_OK ? ph_api_list(call, "task list", task) : result;
}

int ph_api_task_get(struct ph_api_call *call)
{
    json_t *found = NULL;
    int result = ph_api_run(call, "task show", NULL, NULL, &found);
    return result == PH_OK ? ph_api_json(call, PH_HTTP_OK, ph_api_task_add_james_members(found)) : result;
}

static int parse_duration(struct ph_api_call *call, enum ph_api_parameter parameter, const char *default_unit,
                          uint64_t *out_seconds)
{
    const char *text = call->parameters[parameter];
    return ph_duration_parse(text, default_unit, out_seconds)
               ? PH_OK
               : ph_fail(call->err, PH_EINVALID,
                         "%s: expected a duration such as 30s, 5m, 2h or 7d, found \"%.60s\"",
                         ph_api_parameters[parameter].name, text);
}

int ph_api_task_await(struct ph_api_call *call)
{
    enum { SECONDS_MAX = 365 * 86400 };
    uint64_t seconds = SECONDS_MAX;
    if (call->parameters[PH_API_TIMEOUT] != NULL) {
        int parsed = parse_duration(call, PH_API_TIMEOUT, "s", &seconds);
        if (parsed != PH_OK) {
            return parsed;
        }
    }
    const struct ph_admin *admin = call->api->admin;
    const uint64_t until_ms = ph_mono_ms(admin->clock) + seconds * 1000;
    json_t *found = NULL;
    bool has_ended = false;
    /* A second at a time: who has gone away keeps no thread. */
    for (bool goes_on = true; goes_on && !has_ended;) {
        json_decref(found);
        json_object_set_new(call->arguments, "timeout", json_string("1"));
        int result = ph_api_run(call, "task await", NULL, NULL, &found);
        if (result != PH_OK) {
            return result;
        }
        const char *status = json_string_value(json_object_get(found, "status"));
        has_ended = strcmp(status, "completed") == 0 || strcmp(status, "failed") == 0 ||
                    strcmp(status, "canceled") == 0;
        goes_on = ph_mono_ms(admin->clock) < until_ms && !ph_http_is_gone(call->request) &&
                  admin->tasks != NULL && !ph_tasks_are_stopping(admin->tasks);
    }
    if (!has_ended) {
        json_decref(found);
        ph_api_problem(call->response, PH_HTTP_TIMEOUT, "the task has not finished yet");
        return PH_OK;
    }
    return ph_api_json(call, PH_HTTP_OK, ph_api_task_add_james_members(found));
}

/* ---- Beginning one ---- */

/* What James's scripts say and no task here is told: it does so anyway, or there is no such thing. */
static int check_words_of_james(struct ph_api_call *call)
{
    const char *mode = call->parameters[PH_API_MODE];
    const json_t *components = ph_api_values(call, PH_API_QUOTA_COMPONENT);
    bool has_mailbox = components == NULL;
    if (mode != NULL && strcmp(mode, "rebuildAll") != 0 && strcmp(mode, "fixOutdated") != 0) {
        return ph_fail(call->err, PH_EINVALID, "mode: expected rebuildAll or fixOutdated");
    }
    for (size_t i = 0; i < json_array_size(components); i++) {
        const char *component = json_string_value(json_array_get(components, i));
        has_mailbox |= strcmp(component, "MAILBOX") == 0;
        if (strcmp(component, "MAILBOX") != 0 && strcmp(component, "SIEVE") != 0 &&
            strcmp(component, "JMAP_UPLOADS") != 0) {
            return ph_fail(call->err, PH_EINVALID, "quotaComponent: unknown value \"%.60s\"", component);
        }
    }
    return has_mailbox ? PH_OK : ph_fail(call->err, PH_EINVALID, "quotaComponent: only MAILBOX has quotas");
}

int ph_api_submit(struct ph_api_call *call, const char *operation)
{
    if (ph_api_flag(call, PH_API_DRY_RUN)) {
        json_object_set_new(call->arguments, "dry-run", json_true());
    }
    /* Ten users a second are not ten rows a second: a script of James's that says so has our own pace. */
    uint64_t ignored;
    int result = ph_api_number(call, PH_API_USERS_RATE, 0, &ignored);
    result = result == PH_OK ? ph_api_number(call, PH_API_RATE, 0, &ignored) : result;
    result = result == PH_OK ? check_words_of_james(call) : result;
    if (result != PH_OK) {
        return result;
    }
    if (call->parameters[PH_API_RATE] != NULL) {
        ph_api_put(call, "rate", call->parameters[PH_API_RATE]);
    }
    if (ph_api_flag(call, PH_API_REPAIR)) {
        json_object_set_new(call->arguments, "repair", json_true());
    }
    if (ph_api_flag(call, PH_API_FULL)) {
        json_object_set_new(call->arguments, "full", json_true());
    }
    json_t *arguments = call->arguments;
    call->arguments = json_pack("{s:s, s:o}", "operation", operation, "arguments", arguments);
    json_t *found = NULL;
    result = ph_api_run(call, "task submit", NULL, NULL, &found);
    if (result != PH_OK) {
        return result;
    }
    const char *id = json_string_value(json_object_get(found, "taskId"));
    ph_http_response_add(call->response, "Location", ph_arena_printf(&call->arena, "/tasks/%s", id));
    result = ph_api_json(call, PH_HTTP_CREATED, json_pack("{s:s}", "taskId", id));
    json_decref(found);
    return result;
}

int ph_api_task_submit(struct ph_api_call *call)
{
    const char *name = call->parameters[PH_API_TASK];
    return name == NULL ? ph_fail(call->err, PH_EINVALID, "expected ?task=NAME") : ph_api_submit(call, name);
}

static const struct {
    const char *path; /* with the next, James's words */
    const char *task;
    const char *operation;
    bool is_in_check;
    bool has_own_pace; /* which a rate does not change */
} named[] = {
    {"/mailboxes", "fixPop3Inconsistencies", "fix-pop3-inconsistencies", true},
    {"/mailboxes", "reIndex", "index rebuild", false, true},
    {"/mailboxes", "SolveMessageDeletedInconsistencies", "recompute-counters", true},
    {"/mailboxes", "SolveInconsistencies", "solve-mailbox-inconsistencies", true},
    {"/mailboxes", "RecomputeMailboxCounters", "recompute-counters", true},
    {"/messages", "SolveInconsistencies", "solve-message-inconsistencies", true},
    {"/quota/users", "RecomputeCurrentQuotas", "recompute-quotas", false},
};

/* The embedded store has one look at everything for what James has several: the one that comes round by itself, which removes
 * nothing that belongs to nobody, for that a script of James's did not ask for. */
static int submit_check(struct ph_api_call *call)
{
    json_object_set_new(call->arguments, "repair", json_true());
    json_object_set_new(call->arguments, "scrub", json_true());
    return ph_api_submit(call, "check");
}

int ph_api_task_named(struct ph_api_call *call)
{
    const char *name = call->parameters[PH_API_TASK];
    for (size_t i = 0; name != NULL && i < sizeof named / sizeof named[0]; i++) {
        if (strcmp(named[i].path, call->route->path) == 0 && strcmp(named[i].task, name) == 0) {
            bool is_check = ph_db_traits(call->api->admin->db)->is_local && named[i].is_in_check;
            if (is_check || named[i].has_own_pace) {
                call->parameters[PH_API_RATE] = NULL;
            }
            return is_check ? submit_check(call) : ph_api_submit(call, named[i].operation);
        }
    }
    return ph_fail(call->err, PH_EINVALID, "task: unknown task \"%.60s\" for this route",
                   name == NULL ? "" : name);
}

int ph_api_blobs_delete(struct ph_api_call *call)
{
    const char *scope = call->parameters[PH_API_SCOPE];
    return scope != NULL && strcmp(scope, "unreferenced") == 0
               ? ph_api_submit(call, "remove-orphaned-content")
               : ph_fail(call->err, PH_EINVALID, "expected ?scope=unreferenced");
}

int ph_api_messages_expire(struct ph_api_call *call)
{
    enum { DAY_SECONDS = 86400 };
    uint64_t seconds = 0;
    const bool has_age = call->parameters[PH_API_OLDER_THAN] != NULL;
    if (has_age == json_is_true(json_object_get(call->arguments, "by-expires"))) {
        return ph_fail(call->err, PH_EINVALID, "expected either ?olderThan=30d or ?byExpiresHeader");
    }
    int result = has_age ? parse_duration(call, PH_API_OLDER_THAN, "d", &seconds) : PH_OK;
    if (result == PH_OK && has_age && seconds < DAY_SECONDS) {
        result = ph_fail(call->err, PH_EINVALID, "olderThan: expected at least one day");
    }
    if (result != PH_OK) {
        return result;
    }
    if (has_age) {
        json_object_set_new(call->arguments, "age",
                            json_sprintf("%llu", (unsigned long long)seconds / DAY_SECONDS));
    }
    if (json_object_get(call->arguments, "name") == NULL) {
        ph_api_put(call, "name", "all");
    }
    ph_api_put(call, "mailbox",
               call->parameters[PH_API_MAILBOX] == NULL ? "INBOX" : call->parameters[PH_API_MAILBOX]);
    return ph_api_submit(call, "expire");
}

int ph_api_tasks_forget(struct ph_api_call *call)
{
    uint64_t seconds = 0;
    if (call->parameters[PH_API_OLDER_THAN] == NULL) {
        return ph_fail(call->err, PH_EINVALID, "expected ?olderThan=15d");
    }
    int result = parse_duration(call, PH_API_OLDER_THAN, "d", &seconds);
    if (result != PH_OK) {
        return result;
    }
    json_object_set_new(call->arguments, "seconds", json_sprintf("%llu", (unsigned long long)seconds));
    return ph_api_submit(call, "task forget");
}
