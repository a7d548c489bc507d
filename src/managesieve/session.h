/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One ManageSieve session, for the files of this folder: its state, the command table and the replies.
 *
 * A session is authenticated while `user` is set. While `is_sasl_open` is set, a line is a SASL response and not a command.
 * Only a login parks the session. Script commands block their worker on the store.
 */
#ifndef PH_MANAGESIEVE_SESSION_H
#define PH_MANAGESIEVE_SESSION_H

#include "managesieve/managesieve.h"
#include "managesieve/request.h"

struct ph_managesieve_session {
    struct ph_managesieve_parser parser;
    const struct ph_managesieve_command *command; /* the one that runs */
    char *user;                                   /* the text of the id; NULL for nobody */
    struct ph_login *login;                       /* while one runs */
    bool is_sasl_open;
    bool is_reading; /* a command has begun to arrive */
    bool has_failed; /* the last reply was NO or BYE */
    unsigned error_count;
    uint64_t opened_us;
    uint64_t unauthenticated_us; /* when the session opened, or UNAUTHENTICATE was given */
    uint64_t started_us;         /* when the first byte of the current command arrived */
    uint64_t command_us;         /* when the command began to run */
    struct ph_buf response;      /* of GETSCRIPT or LISTSCRIPTS, sent as the socket drains */
    size_t response_sent;
    const char *end;                    /* why the session closed the connection, for the log */
    struct ph_managesieve_check *check; /* while a script thread compiles a script */
};

/* ---- Commands (commands.c) ---- */

/* ARGUMENTS has two items; one that was not given has a NULL ptr. They are valid during the call. */
typedef enum ph_step ph_managesieve_handler(struct ph_conn *conn, struct ph_managesieve_session *session,
                                            const struct ph_bytes *arguments);

enum { PH_MANAGESIEVE_BEFORE_LOGIN = 1, PH_MANAGESIEVE_AFTER_LOGIN = 2 };

struct ph_managesieve_command {
    const char *name;
    ph_managesieve_handler *run;
    unsigned states;
    /* A letter for each: s a string, n a number, o an optional string. "*" accepts any. */
    const char *arguments;
    const char *usage;
};

/* Returns NULL for an unknown command. */
const struct ph_managesieve_command *ph_managesieve_command_find(struct ph_bytes name);
/* For metrics: commands are numbered from 1. */
unsigned ph_managesieve_command_number(const struct ph_managesieve_command *command);
/* Returns NULL if there is no such number. */
const struct ph_managesieve_command *ph_managesieve_command_at(unsigned number);
ph_metrics_command_name ph_managesieve_command_name;
/* Tests whether the words after the first match COMMAND's arguments. */
bool ph_managesieve_command_accepts(const struct ph_managesieve_command *command,
                                    const struct ph_managesieve_parser *parser);

/* login.c */
ph_managesieve_handler ph_managesieve_authenticate, ph_managesieve_unauthenticate, ph_managesieve_starttls,
    ph_managesieve_xclient;
enum ph_step ph_managesieve_sasl_response(struct ph_conn *conn, struct ph_managesieve_session *session,
                                          const struct ph_managesieve_request *request);
enum ph_step ph_managesieve_login_resumed(struct ph_conn *conn, struct ph_managesieve_session *session);
/* Writes the capabilities, and OK with TEXT. */
enum ph_step ph_managesieve_capabilities(struct ph_conn *conn, const char *text);

/* scripts.c */
ph_managesieve_handler ph_managesieve_havespace, ph_managesieve_putscript, ph_managesieve_checkscript,
    ph_managesieve_listscripts, ph_managesieve_setactive, ph_managesieve_getscript,
    ph_managesieve_deletescript, ph_managesieve_renamescript;
enum ph_step ph_managesieve_check_resumed(struct ph_conn *conn, struct ph_managesieve_session *session);

/* ---- Replies (replies.c) ---- */

/* Appends TEXT as a quoted string, or as a literal if the grammar requires one. */
void ph_managesieve_string(struct ph_buf *out, struct ph_bytes text);
void ph_managesieve_literal(struct ph_buf *out, struct ph_bytes text);
/* STATUS is "OK", "NO" or "BYE", with a response code if any: "NO (ACTIVE)". Returns PH_STEP_AGAIN. */
enum ph_step ph_managesieve_reply(struct ph_conn *conn, const char *status, const char *text);
/* Replies to a malformed command or a failed login. Too many of these end the session. */
enum ph_step ph_managesieve_refuse(struct ph_conn *conn, const char *status, const char *text);
/* Replies and closes. END is the reason for the log. */
enum ph_step ph_managesieve_close(struct ph_conn *conn, const char *status, const char *text,
                                  const char *end);
/* Logs ERR if an operator should look into it. */
void ph_managesieve_log_error(struct ph_conn *conn, const struct ph_error *err);
/* Sends the next part of the session's response, and OK after the last. */
enum ph_step ph_managesieve_send_response(struct ph_conn *conn, struct ph_managesieve_session *session);

static inline struct ph_id ph_managesieve_user(const struct ph_managesieve_session *session)
{
    return ph_id_stored(ph_bytes_str(session->user));
}

static inline const struct ph_managesieve_context *ph_managesieve_context_of(struct ph_conn *conn)
{
    return ph_conn_context(conn);
}

#endif
