/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of routes (routes.def), and which of them a request means. The OpenAPI document comes from the same table.
 */
#ifndef PH_API_ROUTES_H
#define PH_API_ROUTES_H

#include "auth/tokens.h"
#include "base/arena.h"

/* What may stand behind the "?". X(NAME, "name", "type", "what it means"); a "list" may stand there several times. */
#define PH_API_PARAMETERS(X)                                                                         \
    X(LIMIT, "limit", "integer", "as many items at most")                                            \
    X(OFFSET, "offset", "integer", "items to pass over")                                             \
    X(DOMAIN, "domain", "string", "only those of this domain")                                       \
    X(FORCE, "force", "flag", "also where it exists already: a new password for a user")             \
    X(STRICT, "strict", "flag", "degraded counts as unhealthy")                                      \
    X(CHECK, "check", "list", "only these checks")                                                   \
    X(STATUS, "status", "string", "only tasks in this state")                                        \
    X(TYPE, "type", "string", "only those of this kind")                                             \
    X(SUBMITTED_BEFORE, "submittedBefore", "string", "only tasks from before this date")             \
    X(SUBMITTED_AFTER, "submittedAfter", "string", "only tasks from after this date")                \
    X(STARTED_BEFORE, "startedBefore", "string", "only tasks that began before this date")           \
    X(STARTED_AFTER, "startedAfter", "string", "only tasks that began after this date")              \
    X(COMPLETED_BEFORE, "completedBefore", "string", "only tasks that were done before this date")   \
    X(COMPLETED_AFTER, "completedAfter", "string", "only tasks that were done after this date")      \
    X(FAILED_BEFORE, "failedBefore", "string", "only tasks that failed before this date")            \
    X(FAILED_AFTER, "failedAfter", "string", "only tasks that failed after this date")               \
    X(TIMEOUT, "timeout", "string", "how long to wait, as 30s, 5m or 2h")                            \
    X(TASK, "task", "string", "what is to be done")                                                  \
    X(SCOPE, "scope", "string", "what is meant: unreferenced, or expired")                           \
    X(ACTION, "action", "string", "what is to be done: restore, export or import")                   \
    X(TEXT, "text", "string", "only those whose sender or subject has this")                         \
    X(NEWEST, "newest", "flag", "the newest first")                                                  \
    X(REPAIR, "repair", "flag", "of check: repair what follows from something that is right")        \
    X(FULL, "full", "flag", "of check: read all content")                                            \
    X(USERS_RATE, "usersPerSecond", "integer", "James's; here a task has its pace by rows alone")    \
    X(MODE, "mode", "string", "James's, rebuildAll or fixOutdated: here the task does both")         \
    X(QUOTA_COMPONENT, "quotaComponent", "list", "James's: MAILBOX, which alone has quotas here")    \
    X(FROM, "from", "string", "a folder in the server's transfer directory")                         \
    X(DRY_RUN, "dryRun", "flag", "write nothing; say what would be done")                            \
    X(RATE, "messagesPerSecond", "integer", "rows a second")                                         \
    X(MESSAGE, "message", "string", "only this message, by its id")                                  \
    X(MAILBOX, "mailbox", "string", "the mailbox; INBOX where it is left out")                       \
    X(OLDER_THAN, "olderThan", "string", "days, as 30d or 30")                                       \
    X(USER, "user", "string", "only of this user")                                                   \
    X(HERE, "here", "flag", "only what happened on the server that is asked")                        \
    X(RELOAD, "reload-certificate", "flag", "read certificates again")                               \
    X(MIN_RATIO, "minOccupationRatio", "number", "only users that have used as much of their quota") \
    X(MAX_RATIO, "maxOccupationRatio", "number", "only users that have used no more of it")

enum ph_api_parameter {
#define PH_API_PARAMETER_ENUM(name, text, type, doc) PH_API_##name,
    PH_API_PARAMETERS(PH_API_PARAMETER_ENUM)
#undef PH_API_PARAMETER_ENUM
        PH_API_PARAMETER_COUNT
};
struct ph_api_parameter_info {
    const char *name;
    const char *type; /* of JSON schema; "flag": its presence counts, unless it is "false" */
    const char *doc;
};
extern const struct ph_api_parameter_info ph_api_parameters[PH_API_PARAMETER_COUNT];

/* What comes with a request. */
enum ph_api_content { PH_API_NO_CONTENT, PH_API_JSON, PH_API_JSON_OR_NOTHING, PH_API_PLAIN_TEXT };

struct ph_api_call;

struct ph_api_route {
    const char *method;
    const char *path;    /* "/users/{user}"; each {name} is an argument of the operation behind it */
    unsigned scopes;     /* any of them is enough; 0: no token is needed */
    uint64_t parameters; /* 1 << enum ph_api_parameter */
    enum ph_api_content content;
    const char *content_schema; /* names of schemas.def; NULL: none */
    const char *answer_schema;
    const char *statuses; /* "204 404": besides those that any route has */
    int (*run)(struct ph_api_call *call);
    const char *group; /* NULL: pages, which the document leaves out */
    const char *summary;
};
extern const struct ph_api_route ph_api_routes[];
extern const size_t ph_api_route_count;

enum { PH_API_SEGMENTS_MAX = 8 };

/* The values of a path's {name}s, decoded. */
struct ph_api_path {
    struct {
        struct ph_bytes name;
        struct ph_bytes value;
    } values[PH_API_SEGMENTS_MAX];
    size_t count;
};

/* The route for METHOD (HEAD is GET's) and PATH. PH_ENOTFOUND: no such path; PH_EDENIED: not with this method, and OUT_ALLOWED, in
 * ARENA, has those that it has; PH_EINVALID: wrong escapes. An empty segment matches nothing: nobody deletes all because a script had a
 * variable without a value. */
int ph_api_find_route(const char *method, const char *path, struct ph_arena *arena,
                      const struct ph_api_route **out_route, struct ph_api_path *out_path,
                      const char **out_allowed, struct ph_error *err) PH_MUST_USE;

/* A parameter's "30s", "5m", "2h", "7d", "15days", or a number of DEFAULT_UNIT. Pure. */
bool ph_api_duration_parse(const char *text, const char *default_unit, uint64_t *out_seconds);

#endif
