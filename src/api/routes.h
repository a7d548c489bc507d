/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of routes (routes.def), and which of them a request means. The OpenAPI document comes from the same table.
 */
#ifndef PH_API_ROUTES_H
#define PH_API_ROUTES_H

#include "auth/credential/tokens.h"
#include "base/arena.h"

/* Query parameters that handlers read themselves.
 * X(NAME, "name", "type", "what it means"); a "list" may stand there several times. */
#define PH_API_PARAMETERS(X)                                                                           \
    X(LIMIT, "limit", "integer", "maximum number of items")                                            \
    X(OFFSET, "offset", "integer", "number of items to skip")                                          \
    X(DOMAIN, "domain", "string", "only items of this domain")                                         \
    X(FORCE, "force", "flag", "replace the password of an existing user")                              \
    X(STRICT, "strict", "flag", "treat degraded as unhealthy")                                         \
    X(CHECK, "check", "list", "run only these checks")                                                 \
    X(TYPE, "type", "string", "only items of this type")                                               \
    X(SUBMITTED_BEFORE, "submittedBefore", "string", "only tasks submitted before this date")          \
    X(SUBMITTED_AFTER, "submittedAfter", "string", "only tasks submitted after this date")             \
    X(STARTED_BEFORE, "startedBefore", "string", "only tasks started before this date")                \
    X(STARTED_AFTER, "startedAfter", "string", "only tasks started after this date")                   \
    X(COMPLETED_BEFORE, "completedBefore", "string", "only tasks completed before this date")          \
    X(COMPLETED_AFTER, "completedAfter", "string", "only tasks completed after this date")             \
    X(FAILED_BEFORE, "failedBefore", "string", "only tasks that failed before this date")              \
    X(FAILED_AFTER, "failedAfter", "string", "only tasks that failed after this date")                 \
    X(TIMEOUT, "timeout", "string", "how long to wait, such as 30s, 5m or 2h")                         \
    X(TASK, "task", "string", "name of the task to run")                                               \
    X(SCOPE, "scope", "string", "what to remove: unreferenced or expired")                             \
    X(ACTION, "action", "string", "restore, export or import; for the queue: retry, hold or release")  \
    X(NEWEST, "newest", "flag", "list the newest first")                                               \
    X(REPAIR, "repair", "flag", "for check: repair what can be derived from intact data")              \
    X(FULL, "full", "flag", "for check: read all message content")                                     \
    X(USERS_RATE, "usersPerSecond", "integer", "accepted for James; tasks are throttled by rows only") \
    X(MODE, "mode", "string", "accepted for James: rebuildAll or fixOutdated; both are done")          \
    X(QUOTA_COMPONENT, "quotaComponent", "list", "accepted for James; only MAILBOX has quotas")        \
    X(BLOB_COUNT, "expectedBlobCount", "integer", "accepted for James and ignored")                    \
    X(PROBABILITY, "associatedProbability", "number", "accepted for James and ignored")                \
    X(WINDOW_SIZE, "deletionWindowSize", "integer", "accepted for James and ignored")                  \
    X(FROM, "from", "string", "a folder in the server's transfer directory")                           \
    X(DRY_RUN, "dryRun", "flag", "report what would be done, but change nothing")                      \
    X(RATE, "messagesPerSecond", "integer", "maximum rows per second")                                 \
    X(MESSAGE, "message", "string", "ids of messages, separated by spaces")                            \
    X(MAILBOX, "mailbox", "string", "mailbox name; default INBOX")                                     \
    X(OLDER_THAN, "olderThan", "string", "age in days, such as 30d or 30")                             \
    X(HERE, "here", "flag", "only events recorded by this server")                                     \
    X(RELOAD, "reload-certificate", "flag", "reload the certificates")                                 \
    X(AFTER, "after", "string", "start after this item of the previous page")                          \
    X(SEARCH, "search", "string", "only names that contain this text, in any letter case")             \
    X(DISPLAY_NAMES, "displayNames", "flag", "with search: also search the display names")             \
    X(COUNTS, "counts", "flag", "add the message counts and the size of each mailbox")                 \
    X(DELAYED, "delayed", "flag", "required, as in James")                                             \
    X(MIN_RATIO, "minOccupationRatio", "number", "minimum fraction of the quota in use")               \
    X(MAX_RATIO, "maxOccupationRatio", "number", "maximum fraction of the quota in use")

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
enum ph_api_content {
    PH_API_NO_CONTENT,
    PH_API_JSON,
    PH_API_JSON_OR_NOTHING,
    PH_API_PLAIN_TEXT,
    PH_API_FILE, /* any bytes, as many as a message may have; passed to the operation unparsed */
};

struct ph_api_call;

struct ph_api_route {
    const char *method;
    const char *path;      /* "/users/{user}"; each {name} is an argument of the operation behind it */
    const char *operation; /* the main one, whose declaration says who may ask; NULL: anybody */
    uint64_t parameters;   /* 1 << enum ph_api_parameter */
    enum ph_api_content content;
    /* Names of schemas; NULL: none. One that schemas.def lacks follows from the operation's rows, or from its columns, as texts. */
    const char *content_schema;
    const char *answer_schema;
    const char *statuses; /* "204 404": besides those that any route has */
    int (*run)(struct ph_api_call *call);
    const char *group; /* NULL: pages, which the document leaves out */
    const char *summary;
    struct {
        const char *key;
        const char *value;
    } fixed;                      /* an argument that the route always gives */
    bool has_only_own_parameters; /* the operation's rows add no query parameter */
    bool has_strict_flags;        /* as in James: true or false in any letter case, and no other value */
    bool ignores_unknown_members; /* of the body */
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

#endif
