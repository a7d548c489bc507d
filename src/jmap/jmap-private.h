/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of methods share. A method gets its arguments, with references put in, and fills the answer; or it fails, and the
 * failure's class, or what it says itself by ph_jmap_refuse, becomes the type of an error (RFC 8620 section 3.6.2).
 */
#ifndef PH_JMAP_JMAP_PRIVATE_H
#define PH_JMAP_JMAP_PRIVATE_H

#include <jansson.h>

#include "jmap/jmap.h"
#include "mailbox/acl/rights.h"
#include "mailbox/email/emails.h"

/* RFC 8620 section 2; the session tells them. */
enum {
    PH_JMAP_REQUEST_BYTES_MAX = 10 * 1000 * 1000,
    PH_JMAP_CALLS_MAX = 64,
    PH_JMAP_GET_MAX = 500,
    PH_JMAP_SET_MAX = 500,
    PH_JMAP_PROPERTIES_MAX = 200,
    PH_JMAP_UPLOADS_MAX = 8,
    PH_JMAP_REQUESTS_MAX = 8,
    PH_JMAP_DOWNLOADS_MAX = 32, /* nobody is told: browsers fetch a message's pictures at once */
    PH_JMAP_ID_MAX = 255,
    PH_JMAP_SOURCES_MAX = 64, /* of one blob: RFC 9404 section 3.1 */
};

enum ph_jmap_capability { /* by | */
                          PH_JMAP_CORE = 1,
                          PH_JMAP_MAIL = 2,
                          PH_JMAP_SUBMISSION = 4,
                          PH_JMAP_QUOTA = 8,
                          PH_JMAP_VACATION = 16,
                          PH_JMAP_BLOB = 32,
                          PH_JMAP_SIEVE = 64,
};
/* What there is of accounts that others share. */
enum { PH_JMAP_SHARED = PH_JMAP_MAIL | PH_JMAP_BLOB };

/* What says who asks: the field Authorization, and where it came from. */
struct ph_jmap_credentials {
    const char *authorization; /* NULL: none */
    struct ph_address peer;
    bool has_tls;
};

struct ph_change_position;
struct ph_jmap_folders;
struct ph_jmap_mail;

/* One request to the API. */
struct ph_jmap_request {
    const struct ph_jmap *jmap;
    struct ph_by by;
    struct ph_access access;
    struct ph_id owner;  /* of the account at hand: jmap/core/accounts.h */
    const char *account; /* its id */
    struct ph_jmap_credentials credentials;
    struct ph_arena arena;
    unsigned capabilities;
    json_t *responses;
    json_t *created_ids; /* creation id -> id */
    size_t bytes_left;   /* budget.h */
    uint64_t until_ms;
    const struct ph_http_request *http; /* NULL on a WebSocket */
    uint64_t polled_ms;                 /* when its client was last seen */
    bool has_created_ids;
    /* NULL: not read yet, or changed since. */
    struct ph_jmap_folders *folders;
    struct ph_jmap_mail *mail;           /* of these folders */
    struct ph_change_position *position; /* jmap/state/logged.h; the heap's */
    /* The rows that the last query by date read, or NULL. They are current while the Email state is rows_state. */
    struct ph_email_rows *rows;
    const char *rows_state;
};

struct ph_jmap_call {
    struct ph_jmap_request *request;
    json_t *arguments;
    json_t *answer; /* an object, which has the accountId already */
    struct ph_arena arena;
    bool is_write;         /* the method is a /set, /copy or /import */
    const char *refusal;   /* static; the type of the error */
    size_t expected_bytes; /* budget.h */
    /* A call that this one makes, with an answer of its own behind it (RFC 8620 section 3.2); NULL: none. */
    const char *next_name;
    json_t *next_arguments;
    bool next_needs_answer; /* not where this one is answered with an error */
    struct ph_error *err;
};

typedef int ph_jmap_method(struct ph_jmap_call *call);

struct ph_jmap_method_info {
    const char *name;
    enum ph_jmap_capability capability; /* one of them has to be in use */
    const char *arguments;              /* separated by blanks; accountId is one always */
    ph_jmap_method *run;
};
/* NULL: there is none. */
const struct ph_jmap_method_info *ph_jmap_find_method(const char *name);

/* ---- http.c, user.c, session.c, request.c ---- */

/* What the field Authorization says. Views of the field, or of DECODED. */
struct ph_jmap_authorization {
    bool is_token;
    struct ph_bytes user;   /* empty with a token */
    struct ph_bytes secret; /* the token, or the password */
    struct ph_buf decoded;  /* with a password: the caller's to wipe */
};
/* Pure. PH_EDENIED: FIELD is NULL, or of another scheme; PH_EINVALID. */
int ph_jmap_authorization_parse(const char *field, struct ph_jmap_authorization *out,
                                struct ph_error *err) PH_MUST_USE;
struct ph_jmap_credentials ph_jmap_credentials_of(const struct ph_http_request *request);
/* Who asks. PH_EDENIED: nobody known; PH_ELIMIT, PH_EBUSY, PH_EUNAVAILABLE. */
int ph_jmap_find_user(const struct ph_jmap *jmap, const struct ph_jmap_credentials *credentials,
                      struct ph_arena *arena, struct ph_id *out_user, const char **out_credential,
                      struct ph_error *err) PH_MUST_USE;
/* Logs and counts a refused request of the user NAME. */
void ph_jmap_log_failed_login(const struct ph_jmap *jmap, const struct ph_jmap_credentials *given,
                              struct ph_bytes name, const struct ph_error *failure);
/* A name for these credentials of USER, who was let in by them, that holds for as long as they do. */
int ph_jmap_mark(const struct ph_jmap *jmap, const struct ph_jmap_credentials *credentials, struct ph_id user,
                 struct ph_arena *arena, const char **out_mark, struct ph_error *err) PH_MUST_USE;
/* PH_EDENIED: the credentials with that MARK were changed, revoked, or USER is gone. */
int ph_jmap_mark_check(const struct ph_jmap *jmap, struct ph_id user, const char *mark,
                       struct ph_error *err) PH_MUST_USE;
/* What one user may have at one time. */
enum ph_jmap_endpoint {
    PH_JMAP_NOWHERE,
    PH_JMAP_SESSION,
    PH_JMAP_API,
    PH_JMAP_UPLOAD,
    PH_JMAP_DOWNLOAD,
    PH_JMAP_EVENTS,
    PH_JMAP_SOCKET,
};
/* Whether he may have one more; waits a moment for those that end. He leaves by ph_jmap_visitors_leave. */
bool ph_jmap_enter(const struct ph_jmap *jmap, struct ph_id user, enum ph_jmap_endpoint endpoint) PH_MUST_USE;
/* Returns the present address of the request's user. */
struct ph_bytes ph_jmap_user_name(const struct ph_jmap_request *request);
const char *ph_jmap_account_id(const struct ph_jmap *jmap, struct ph_id user, struct ph_arena *arena);
/* A new reference; NULL: the store does not answer. */
json_t *ph_jmap_session(const struct ph_jmap *jmap, const struct ph_http_request *request, struct ph_id user,
                        struct ph_arena *arena);
/* Another whenever he would see another session; the arena's. */
const char *ph_jmap_session_state(const struct ph_jmap *jmap, struct ph_id user, struct ph_arena *arena);
/* The capability with this URI; 0: none. */
unsigned ph_jmap_find_capability(const char *uri);

/* A problem of the whole request: RFC 8620 section 3.6.1. TYPE is behind "urn:ietf:params:jmap:error:", or NULL. */
void ph_jmap_problem(struct ph_http_response *response, unsigned status, const char *type, const char *limit,
                     const char *detail);
/* Takes VALUE's reference. */
void ph_jmap_put_json(struct ph_http_response *response, unsigned status, json_t *value);
/* The call's error, for the operator; METHOD is what was asked. */
void ph_jmap_log_trouble(const struct ph_jmap_call *call, const char *method);
/* Runs the methods in the request's content. */
void ph_jmap_run(struct ph_jmap_request *request, struct ph_spool *content,
                 struct ph_http_response *response);

/* "#ids": {"resultOf": ...} in ARGUMENTS becomes "ids" (RFC 8620 section 3.7). */
int ph_jmap_resolve(struct ph_jmap_call *call, json_t *arguments) PH_MUST_USE;
/* A name as JSON pointers have it (RFC 6901 section 4): "~1" is "/", "~0" is "~". To be freed. */
char *ph_jmap_unescape(struct ph_bytes token);

/* ---- For methods: arguments and refusals ---- */

/* Fails the method with an error of TYPE; the text is for the client's programmer. */
int ph_jmap_refuse(struct ph_jmap_call *call, const char *type, const char *fmt, ...) PH_PRINTF(3, 4);
/* NULL where it is missing or null. PH_EINVALID for another type. */
int ph_jmap_array(struct ph_jmap_call *call, const char *name, json_t **out_value) PH_MUST_USE;
int ph_jmap_object(struct ph_jmap_call *call, const char *name, json_t **out_value) PH_MUST_USE;
int ph_jmap_string(struct ph_jmap_call *call, const char *name, const char **out_value) PH_MUST_USE;
int ph_jmap_bool(struct ph_jmap_call *call, const char *name, bool *out_value) PH_MUST_USE;
/* FALLBACK where it is missing or null. */
int ph_jmap_int(struct ph_jmap_call *call, const char *name, json_int_t min, json_int_t fallback,
                json_int_t *out_value) PH_MUST_USE;

/* The ids of a /get: each once. *OUT_IDS NULL: all are asked for. The caller releases it. */
int ph_jmap_ids(struct ph_jmap_call *call, json_t **out_ids) PH_MUST_USE;
/* Answers a /get with those of OBJECTS, whose reference it takes, that are asked for, and as much of them as is. */
int ph_jmap_answer_get(struct ph_jmap_call *call, const char *state, json_t *objects) PH_MUST_USE;
/* The id, or what was created under "#id" in this request. NULL: nothing was. */
const char *ph_jmap_real_id(const struct ph_jmap_call *call, const char *id);

/* Octets that should be UTF-8, as a string in any case; a new reference. */
json_t *ph_jmap_text(struct ph_bytes text);
/* "2026-01-31T12:00:00Z", a new reference. */
json_t *ph_jmap_date(int64_t unix_ms);
/* With the zone of who wrote it, in minutes east: "2026-01-31T13:00:00+01:00". */
json_t *ph_jmap_date_there(int64_t unix_ms, int zone_minutes);
void ph_jmap_uuid(const struct ph_uuid *id, char out_text[PH_UUID_TEXT_LEN + 1]);
bool ph_jmap_uuid_parse(const char *text, struct ph_uuid *out_id);

/* ---- For /set: one record's refusal (RFC 8620 section 5.3) ---- */

/* Puts {"type": TYPE, "description": ...} under ID into answer[WHERE]; PROPERTY NULL, or that which is wrong. */
void ph_jmap_set_error(struct ph_jmap_call *call, const char *where, const char *id, const char *type,
                       const char *property, const char *description);
/* The type for a failure's class. What is trouble here goes to the log. */
const char *ph_jmap_set_error_type(struct ph_jmap_call *call, int class);
/* answer[WHERE][ID] = VALUE, whose reference it takes. */
void ph_jmap_set_done(struct ph_jmap_call *call, const char *where, const char *id, json_t *value);
/* Puts ID among those that are destroyed. */
void ph_jmap_destroyed(struct ph_jmap_call *call, const char *id);
/* Reports whether the patch PATH: VALUE leaves OBJECT as it is. A patch may repeat any property that way. */
bool ph_jmap_is_unchanged(const json_t *object, const char *path, const json_t *value);
/* ifInState, and how many records there are. STATE: as it is now. */
int ph_jmap_set_begin(struct ph_jmap_call *call, const char *state) PH_MUST_USE;
/* What was created has its id under its creation id from now on. */
void ph_jmap_created(struct ph_jmap_call *call, const char *creation_id, const char *id);

/* ---- States ---- */

/* Of all messages of the account, as Email/get tells it; the arena's. */
int ph_jmap_email_state(struct ph_jmap_call *call, const char **out_state) PH_MUST_USE;

#endif
