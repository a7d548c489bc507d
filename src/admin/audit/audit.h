/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The audit log: who changed what, and who read or exported whose mail.
 *
 * ph_admin_run records every operation whose declaration does not exempt it, so a new operation needs no code for it. An
 * operation that another one runs is part of that one. A caller sets `actor` in its struct ph_admin_request. Code that
 * changes something without an operation calls ph_audit_record.
 *
 * A record is durable before its operation starts, with the result "started", and is replaced when the operation ends.
 * If the store refuses it, the operation still runs, because it may be the remedy, and the record goes to the log as
 * an error. A record never has the content of a request, and has the values only of declared arguments that are not secret.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_AUDIT_H
#define PH_ADMIN_AUDIT_H

#include "admin/core/operations.h"

enum { PH_AUDIT_ACTOR_BYTES = 128 };

enum ph_audit_type { PH_AUDIT_NONE, PH_AUDIT_CHANGE, PH_AUDIT_READ };

struct ph_audit_options {
    struct ph_uuid_gen *ids;
    const char *hostname;
    unsigned days; /* the retention period; 0: records go only to the log */
};

/* Borrows what OPTIONS points to. */
struct ph_audit *ph_audit_new(const struct ph_audit_options *options);
void ph_audit_free(struct ph_audit **audit);
unsigned ph_audit_days(const struct ph_audit *audit);

/* The record of one running operation. */
struct ph_audit_entry {
    json_t *record; /* NULL: the operation is not recorded */
    struct ph_uuid id;
    struct ph_error failure; /* of the store; code PH_OK: none */
    bool is_task;            /* the operation submits a task */
};

/* Call ph_audit_end on the same thread. ANSWER is the operation's result object, or NULL. */
void ph_audit_begin(const struct ph_admin *admin, const struct ph_admin_request *request,
                    struct ph_audit_entry *out_entry);
void ph_audit_end(const struct ph_admin *admin, struct ph_audit_entry *entry, int result,
                  const json_t *answer);

/* Records a finished action. The request's operation may be any short text, such as "POST /servers"; all its arguments are then shown. */
void ph_audit_record(const struct ph_admin *admin, const struct ph_admin_request *request,
                     enum ph_audit_type type, int result);

/* A record has addresses as they were. Its member "ids" maps each to the id that it stood for, unless that has the same text. */

/* Returns the id for NAME, a text in RECORD, or nothing if it is omitted. For an actor, NAME is what follows the colon. */
struct ph_id ph_audit_id(const json_t *record, struct ph_bytes name);
/* Call it before RECORD is shown. */
void ph_audit_hide_ids(json_t *record);
/* Replaces the ids of RECORD with those that ID_OF returns for its canonical addresses. Reports whether it has any. */
bool ph_audit_set_ids(json_t *record,
                      struct ph_id (*id_of)(struct ph_bytes address, struct ph_arena *arena, void *ctx),
                      void *ctx);
/* Reports whether RECORD is of an operation that has added a user. It has the id that the user got. */
bool ph_audit_is_addition(const json_t *record);

/* Writes "unix:NAME" for the user who runs this process, or "unix:UID" if the user has no name. */
void ph_audit_unix_actor(char out_actor[PH_AUDIT_ACTOR_BYTES]);
/* Writes the actor of REQUEST. Returns the user who ran sudo, or NULL. */
const char *ph_audit_caller(const struct ph_admin_request *request, char out_actor[PH_AUDIT_ACTOR_BYTES]);

/* ---- audit_rules.c ---- */

/* Classifies OPERATION with ARGUMENTS. Any operation without a rule is a change. */
enum ph_audit_type ph_audit_type_of(const char *operation, const json_t *arguments);
/* Reports whether a client repeats OPERATION for each batch of messages, so that one record stands for many calls. */
bool ph_audit_is_batch(const char *operation);
/* Reports whether OPERATION with ARGUMENTS gives someone access to an account or its mail. */
bool ph_audit_gives_access(const char *operation, const json_t *arguments);
/* Returns a new object with the arguments as a record may show them. */
json_t *ph_audit_arguments(const char *operation, const json_t *arguments);
/* Returns the user, address or domain that OPERATION is about, "all" for all mail, or "". Borrowed from ARGUMENTS. */
const char *ph_audit_target(const char *operation, const json_t *arguments);

/* ---- audit_users.c ---- */

/* Returns a new array of the users whose mail OPERATION opens although ARGUMENTS do not name them, or NULL. */
json_t *ph_audit_users(const struct ph_admin *admin, const char *operation, const json_t *arguments);

#endif
