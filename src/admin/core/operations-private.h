/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of operations share.
 */
#ifndef PH_ADMIN_OPERATIONS_PRIVATE_H
#define PH_ADMIN_OPERATIONS_PRIVATE_H

#include "account/ids.h"
#include "admin/core/operations.h"
#include "base/arena.h"
#include "base/wait.h"

/* One operation while it runs. */
struct ph_operation {
    struct ph_admin *admin;
    const struct ph_admin_request *request;
    const struct ph_admin_sink *sink;
    struct ph_arena arena;
    json_t *result; /* an object, to be filled */
    struct ph_error *err;
    uint64_t told_ms;  /* when it was last time to say how far it is */
    bool is_rehearsal; /* its arguments are to be judged, for a task to come, and nothing done */
    /* The request's account, if it may still be resolved again; otherwise NULL. */
    struct ph_request_account *open_account;
    struct ph_id user;      /* the first that was found; a change fails if it has ended meanwhile */
    uint64_t user_since_us; /* from its row in the table of addresses */
};

typedef int ph_operation_run(struct ph_operation *op);

/* An administrator's, with whoever he is. */
struct ph_access ph_op_access(const struct ph_operation *op);

/* A text argument. PH_EINVALID where it is missing or no text. */
int ph_op_text(struct ph_operation *op, const char *key, struct ph_bytes *out_text) PH_MUST_USE;
/* The same; FALLBACK where it is missing. */
int ph_op_text_or(struct ph_operation *op, const char *key, struct ph_bytes fallback,
                  struct ph_bytes *out_text) PH_MUST_USE;
/* A number of decimal digits, up to MAX; FALLBACK where it is missing. */
int ph_op_number_or(struct ph_operation *op, const char *key, unsigned fallback, unsigned max,
                    unsigned *out_number) PH_MUST_USE;
bool ph_op_flag(const struct ph_operation *op, const char *key);
/* The argument KEY as a canonical user name, which need not exist. */
int ph_op_user_name(struct ph_operation *op, const char *key, struct ph_bytes *out_name) PH_MUST_USE;
/* The account that the argument "user" names; PH_ENOTFOUND where there is no such user. */
int ph_op_user(struct ph_operation *op, struct ph_id *out_user) PH_MUST_USE;
/* The same for the argument KEY. */
int ph_op_user_at(struct ph_operation *op, const char *key, struct ph_id *out_user) PH_MUST_USE;
/* The same for a canonical ADDRESS. */
int ph_op_find_user(struct ph_operation *op, struct ph_bytes address, struct ph_id *out_user) PH_MUST_USE;
/* The same, but the lookup in the directory can rename the account and give its address to another entry. Then it returns PH_ECONFLICT
 * with the new address, because the administrator may mean either. */
int ph_op_find_same_user(struct ph_operation *op, struct ph_bytes address,
                         struct ph_id *out_user) PH_MUST_USE;
/* Call it after the operation has given ADDRESS another id. Returns that id. */
struct ph_id ph_op_resolve_again(struct ph_operation *op, struct ph_bytes address);
/* Returns the id that the canonical ADDRESS means in this operation. Nothing need have that id. */
struct ph_id ph_op_id_of(const struct ph_operation *op, struct ph_bytes address);
/* Each returns the present address of USER: as a view, as a C string in the arena, or as a new JSON string. */
struct ph_bytes ph_op_address(const struct ph_operation *op, struct ph_id user);
const char *ph_op_address_text(struct ph_operation *op, struct ph_id user);
json_t *ph_op_address_json(const struct ph_operation *op, struct ph_id user);

/* The id of a message: VALUE, or each of the list KEY, of 1 to MAX. */
int ph_op_id(struct ph_operation *op, const json_t *value, struct ph_uuid *out_id) PH_MUST_USE;
int ph_op_ids(struct ph_operation *op, const char *key, size_t max, struct ph_uuid **out_ids,
              size_t *out_count) PH_MUST_USE;

/* How far it is. */
struct ph_op_progress {
    uint64_t done;
    uint64_t of;     /* 0: not known */
    double part;     /* how much of all that is, from 0 to 1; 0: not known, or as DONE and OF say */
    json_t *figures; /* an object, for people; the reference goes to who is called */
};
/* True about once a second: time for ph_op_went_on. */
bool ph_op_is_time_to_tell(struct ph_operation *op);
/* To be called every second or so: whoever asked sees how far it is, and ends it where nobody wants it any more. */
int ph_op_went_on(struct ph_operation *op, const struct ph_op_progress *progress) PH_MUST_USE;
/* The last word of an operation that has come to its end, which nobody can end any more. */
void ph_op_arrived(struct ph_operation *op, const struct ph_op_progress *progress);

/* Hands ITEM, whose reference it takes, to the sink. */
int ph_op_item(struct ph_operation *op, json_t *item) PH_MUST_USE;
/* Returns a view of a JSON string; it is empty for other values. */
struct ph_bytes ph_op_bytes_of(const json_t *value);
/* As ph_json_string (base/json.h). */
json_t *ph_op_string(struct ph_bytes text);
/* "2026-01-31T23:59:59Z" (RFC 3339). */
json_t *ph_op_date(int64_t unix_ms);

#endif
