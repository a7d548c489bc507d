/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of handlers share. A handler fills the response and returns PH_OK, or fails, and the failure's class
 * becomes a status.
 */
#ifndef PH_API_API_PRIVATE_H
#define PH_API_API_PRIVATE_H

#include "admin/core/declaration.h"
#include "api/api.h"
#include "api/routes.h"
#include "api/sign_in.h"
#include "auth/grant.h"

enum {
    PH_HTTP_OK = 200,
    PH_HTTP_CREATED = 201,
    PH_HTTP_NO_CONTENT = 204,
    PH_HTTP_BAD_REQUEST = 400,
    PH_HTTP_UNAUTHORIZED = 401,
    PH_HTTP_FORBIDDEN = 403,
    PH_HTTP_NOT_FOUND = 404,
    PH_HTTP_METHOD_NOT_ALLOWED = 405,
    PH_HTTP_TIMEOUT = 408,
    PH_HTTP_CONFLICT = 409,
    PH_HTTP_TOO_LARGE = 413,
    PH_HTTP_TOO_MANY_REQUESTS = 429,
    PH_HTTP_INTERNAL_ERROR = 500,
    PH_HTTP_UNAVAILABLE = 503,
    PH_HTTP_NO_ROOM = 507,
};

/* One request while it runs. */
struct ph_api_call {
    const struct ph_api *api;
    const struct ph_http_request *request;
    struct ph_http_response *response;
    const struct ph_api_route *route;
    const struct ph_op_declaration *declaration; /* of the route's operation; NULL: it has none */
    struct ph_api_path path;
    struct ph_arena arena;
    json_t *arguments; /* for the operation; a handler gets them bound from the request */
    json_t *query;     /* by name: the decoded parameters that are arguments */
    json_t *content;   /* what came, of a route that takes some: text as a string */
    const char *parameters[PH_API_PARAMETER_COUNT]; /* decoded; NULL where they are not there */
    json_t *lists;         /* by name: all values of each parameter that may be there several times */
    const json_t *own;     /* what a handler leaves for its functions */
    struct ph_grant grant; /* of the caller; no scopes without a valid token */
    const char *actor;     /* for the audit log; NULL without a valid token */
    bool is_audited;       /* the main operation has run, which writes its own audit record */
    struct ph_error *err;
    struct ph_web_session session; /* of a named administrator; otherwise empty */
    const char *role;              /* likewise; otherwise NULL */
};

/* ---- What came ---- */

/* The value of {NAME} in the path. */
struct ph_bytes ph_api_path_value(const struct ph_api_call *call, const char *name);
/* Finds the account that {user} in the path names. */
int ph_api_path_user(struct ph_api_call *call, struct ph_id *out_user) PH_MUST_USE;
/* Whether a "flag" stands there, and not as "false". */
bool ph_api_flag(const struct ph_api_call *call, enum ph_api_parameter parameter);
/* All values of a "list"; NULL where there is none. The call's. */
const json_t *ph_api_values(const struct ph_api_call *call, enum ph_api_parameter parameter);
/* FALLBACK where it is not there. */
int ph_api_number(const struct ph_api_call *call, enum ph_api_parameter parameter, uint64_t fallback,
                  uint64_t *out_value) PH_MUST_USE;
/* Puts an argument for the operation, which takes its numbers as texts too. */
void ph_api_put(struct ph_api_call *call, const char *name, const char *value);
void ph_api_put_bytes(struct ph_api_call *call, const char *name, struct ph_bytes value);

/* ---- Arguments by the operation's rows (bind.c, openapi_rows.c) ---- */

/* Returns the name of ROW in a request. */
const char *ph_api_name(const struct ph_op_argument *row);
/* Reports whether ROUTE takes ROW in PLACE, which is PH_OP_IN_QUERY or PH_OP_ANY_BODY. */
bool ph_api_takes(const struct ph_api_route *route, const struct ph_op_argument *row, unsigned place);
/* Reports whether the query parameter NAME is an argument of the call's operation. */
bool ph_api_is_argument(const struct ph_api_call *call, const char *name);
/* Puts the values of the path into the call's arguments, so that their domains can be checked before the body is parsed. */
void ph_api_bind_path(struct ph_api_call *call);
/* Adds the query, the route's fixed argument and the members of the body. Returns PH_OK or PH_EINVALID. */
int ph_api_bind(struct ph_api_call *call) PH_MUST_USE;
/* Returns the text that describes ROW, or NULL. */
const char *ph_api_help(const struct ph_op_argument *row);
/* These return new JSON schemas: of the route's body, and of the list that its operation's columns describe. */
json_t *ph_api_body_schema(const struct ph_api_route *route);
json_t *ph_api_list_schema(const struct ph_api_route *route);

/* ---- Operations ---- */

/* What to do with each item of an operation; what it returns that is not PH_OK ends it. */
typedef int ph_api_each(struct ph_api_call *call, const json_t *item, void *ctx);

/* Runs OPERATION with the call's arguments, and the body of a PH_API_FILE route as its content. EACH NULL: items are passed over. OUT_RESULT may be NULL. */
int ph_api_run(struct ph_api_call *call, const char *operation, ph_api_each *each, void *ctx,
               json_t **out_result) PH_MUST_USE;
/* The same with SECRET as its content, which the operation wipes. */
int ph_api_run_with(struct ph_api_call *call, const char *operation, struct ph_bytes secret) PH_MUST_USE;
/* Runs OPERATION and answers without content. The failure HARMLESS counts as success. */
int ph_api_run_repeatable(struct ph_api_call *call, const char *operation, int harmless) PH_MUST_USE;
/* The first item of the operation as a new reference; PH_ENOTFOUND where there is none. */
int ph_api_first(struct ph_api_call *call, const char *operation, json_t **out_item) PH_MUST_USE;

/* Answers with the id of a new task: OPERATION with the arguments that the call has by now. */
int ph_api_submit(struct ph_api_call *call, const char *operation) PH_MUST_USE;

/* ---- Answers ---- */

int ph_api_no_content(struct ph_api_call *call);
/* Takes VALUE's reference. */
int ph_api_json(struct ph_api_call *call, unsigned status, json_t *value);
/* A list of what SHAPE makes of each item of the operation: a new reference, or NULL to leave it out. By limit and offset. */
int ph_api_list(struct ph_api_call *call, const char *operation,
                json_t *(*shape)(struct ph_api_call *call, const json_t *item)) PH_MUST_USE;
/* The same of ALL, an array or object whose reference it takes. */
int ph_api_page(struct ph_api_call *call, json_t *all) PH_MUST_USE;
/* A problem (RFC 9457) with James's members beside it. */
void ph_api_problem(struct ph_http_response *response, unsigned status, const char *detail);
/* The same with the members of the object MORE. */
void ph_api_problem_with(struct ph_http_response *response, unsigned status, const char *detail,
                         json_t *more);

/* ---- Handlers ---- */

typedef int ph_api_handler(struct ph_api_call *call);

/* operation.c. These only run the route's operation. They answer with its result and the route's first status, with a list of
 * its items, or with the id of a task. */
ph_api_handler ph_api_operation_result, ph_api_operation_items, ph_api_operation_task;
/* The same without content. As in James, it succeeds if what a PUT adds exists, or if what a DELETE removes does not. */
ph_api_handler ph_api_operation_repeatable;
/* accounts.c */
ph_api_handler ph_api_domains, ph_api_domain_get, ph_api_domain_users;
ph_api_handler ph_api_users, ph_api_user_get, ph_api_user_put, ph_api_user_verify;
/* addresses.c */
ph_api_handler ph_api_groups, ph_api_group_get, ph_api_mapping_add;
ph_api_handler ph_api_forwards, ph_api_forward_get;
ph_api_handler ph_api_aliases, ph_api_alias_get;
ph_api_handler ph_api_domain_aliases, ph_api_domain_alias_put, ph_api_domain_alias_delete;
/* `alias add` or `alias remove` of TYPE with the call's "address" and "target"; the failure HARMLESS is none. */
int ph_api_change_mapping(struct ph_api_call *call, const char *operation, const char *type,
                          int harmless) PH_MUST_USE;
/* Of an item of `alias list`: to "@domain". */
bool ph_api_is_domain_alias(const json_t *item);
/* mappings.c */
ph_api_handler ph_api_mappings, ph_api_mappings_of, ph_api_mapping_put, ph_api_mapping_delete,
    ph_api_mapping_sources, ph_api_mapping_sources_delete;
ph_api_handler ph_api_domain_mappings, ph_api_domain_mapping_get, ph_api_domain_mapping_put,
    ph_api_domain_mapping_delete;
/* The same for mail to a whole domain, SOURCE, that goes to DOMAIN. */
int ph_api_change_domain_alias(struct ph_api_call *call, const char *operation, struct ph_bytes source,
                               struct ph_bytes domain, int harmless) PH_MUST_USE;
/* senders.c */
ph_api_handler ph_api_user_from_addresses;
/* policy.c */
ph_api_handler ph_api_scoped_rules, ph_api_sender_rule_put;
/* app_passwords.c */
ph_api_handler ph_api_app_passwords, ph_api_app_password_create;
/* audit.c */
ph_api_handler ph_api_audit;
/* Records a request that no operation has recorded: a refused one, or a change that the handler made itself. */
void ph_api_audit_request(const struct ph_api_call *call, int result);
/* dkim.c */
ph_api_handler ph_api_dkim_import;
/* mail.c */
ph_api_handler ph_api_transfer, ph_api_mailbox_get, ph_api_mailbox_put, ph_api_mailbox_delete,
    ph_api_mailboxes_delete;
ph_api_handler ph_api_message_count, ph_api_unseen_count, ph_api_messages, ph_api_message_get;
/* history.c */
ph_api_handler ph_api_history, ph_api_trace, ph_api_trace_matches, ph_api_trace_events;
/* mail_search.c */
ph_api_handler ph_api_mail_search;
/* mailbox_list.c */
ph_api_handler ph_api_mailboxes;
/* address_list.c */
ph_api_handler ph_api_addresses;
/* maintenance.c */
ph_api_handler ph_api_task_types;
/* mirror.c */
ph_api_handler ph_api_mirror;
/* quotas.c */
ph_api_handler ph_api_quota_get, ph_api_quota_put, ph_api_quota_part_get, ph_api_quota_part_put,
    ph_api_quota_part_delete, ph_api_quota_users;
/* tasks.c */
ph_api_handler ph_api_tasks, ph_api_task_get, ph_api_task_await, ph_api_task_submit, ph_api_task_named,
    ph_api_blobs_delete, ph_api_messages_expire, ph_api_tasks_forget;
/* deleted.c */
ph_api_handler ph_api_deleted, ph_api_deleted_find, ph_api_deleted_restore, ph_api_deleted_purge;
/* queue.c */
ph_api_handler ph_api_queues, ph_api_queue_get, ph_api_queue_mails, ph_api_queue_mails_delete,
    ph_api_queue_mails_act, ph_api_queue_flush, ph_api_queue_mail_get, ph_api_queue_mail_delete,
    ph_api_queue_mail_act;
/* sieve.c */
ph_api_handler ph_api_sieve_get;
/* vacation.c */
ph_api_handler ph_api_vacation_get, ph_api_vacation_put;
/* server.c */
ph_api_handler ph_api_alive;
ph_api_handler ph_api_health, ph_api_health_checks, ph_api_health_check, ph_api_metrics;
ph_api_handler ph_api_channels, ph_api_connected_users, ph_api_channels_close;
ph_api_handler ph_api_reload, ph_api_reload_certificate, ph_api_openapi, ph_api_schema;
/* session.c */
ph_api_handler ph_api_session, ph_api_sign_in, ph_api_sign_out, ph_api_second_factor, ph_api_second_factor_on,
    ph_api_second_factor_off, ph_api_recovery_codes;
/* Returns the view of CALL that api/sign_in.h takes. ANSWER is an object. */
struct ph_page_call ph_api_page_call(struct ph_api_call *call, json_t *answer);
/* Sets the call's session, grant and actor from the session TOKEN. Returns PH_EDENIED if the session has ended. */
int ph_api_authenticate_session(struct ph_api_call *call, struct ph_bytes token) PH_MUST_USE;
ph_api_handler ph_api_sso, ph_api_sso_start, ph_api_sso_finish;
/* console.c */
ph_api_handler ph_api_console, ph_api_console_file;

#endif
