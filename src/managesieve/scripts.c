/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The commands on scripts: RFC 5804 sections 2.5 to 2.12.
 */
#include "mailbox/user/scripts.h"
#include "base/local.h"
#include "delivery/filing/script_ids.h"

#include <stdlib.h>

#include "base/mem.h"
#include "delivery/filing/script_threads.h"
#include "managesieve/session.h"
#include "sieve/script.h"

/* What every command passes to the script store. */
struct request {
    struct ph_mailboxes *mailboxes;
    struct ph_access access;
    struct ph_id user;
    struct ph_error err;
};

static struct request request_of(struct ph_conn *conn, const struct ph_managesieve_session *session)
{
    const struct ph_id user = ph_managesieve_user(session);
    return (struct request){
        .mailboxes = ph_managesieve_context_of(conn)->mailboxes, .access = {.user = user}, .user = user};
}

/* Replies to RESULT. SPECIAL is the status for PH_ECONFLICT and PH_ELIMIT, whose meaning depends on the command. */
static enum ph_step finish(struct ph_conn *conn, const struct request *request, int result,
                           const char *special)
{
    switch (result) {
    case PH_OK: return ph_managesieve_reply(conn, "OK", "Done");
    case PH_ENOTFOUND: return ph_managesieve_reply(conn, "NO (NONEXISTENT)", request->err.text);
    case PH_EINVALID: return ph_managesieve_reply(conn, "NO", request->err.text);
    case PH_ECONFLICT:
    case PH_ELIMIT: return ph_managesieve_reply(conn, special, request->err.text);
    default:
        ph_managesieve_log_error(conn, &request->err);
        return ph_managesieve_reply(conn, "NO (TRYLATER)", "Cannot access the scripts now, try again later");
    }
}

/* Replies to storing SIZE_BYTES as NAME, and names the limit that was reached. */
static enum ph_step finish_store(struct ph_conn *conn, const struct request *request, int result,
                                 struct ph_bytes name, uint64_t size_bytes)
{
    const struct ph_script_limits *limits = ph_scripts_limits(request->mailboxes);
    struct ph_script_list list;
    const char *status = "NO (QUOTA)";
    if (size_bytes > limits->max_bytes) {
        status = "NO (QUOTA/MAXSIZE)";
    } else if (result == PH_ELIMIT &&
               ph_scripts_list(request->mailboxes, &request->access, request->user, ph_conn_arena(conn),
                               &list, &(struct ph_error){0}) == PH_OK &&
               list.count >= limits->max_count && ph_script_list_find(&list, name) == NULL) {
        status = "NO (QUOTA/MAXSCRIPTS)";
    }
    return finish(conn, request, result, status);
}

/* ---- Compiling ---- */

/* The script of PUTSCRIPT or CHECKSCRIPT. */
struct ph_managesieve_check {
    struct ph_job job;
    struct ph_conn *conn;
    struct ph_deliveries *deliveries;
    struct ph_bytes name;
    struct ph_bytes source;
    int result;
    struct ph_sieve_script *script; /* finish_check releases it */
    struct ph_sieve_diagnostic diagnostic;
    struct ph_error err; /* with PH_EUNAVAILABLE */
};

static void compile(struct ph_managesieve_check *check, int64_t *work_left)
{
    check->result = ph_sieve_compile_within(check->source, work_left, &check->script, &check->diagnostic);
}

static void compile_on_script_thread(struct ph_job *job)
{
    struct ph_managesieve_check *check = (struct ph_managesieve_check *)job;
    check->result = ph_script_threads_check(check->deliveries, &check->err);
    if (check->result == PH_OK) {
        compile(check, NULL);
    }
    ph_conn_resume(check->conn);
}

/* Completes the command. Roundcube marks the line that it finds as "line N:". */
static enum ph_step finish_check(struct ph_conn *conn, struct ph_managesieve_session *session,
                                 const struct ph_managesieve_check *check)
{
    PH_LOCAL(ph_sieve_script_unref) struct ph_sieve_script *script = check->script;
    struct request request = request_of(conn, session);
    if (check->result == PH_EUNAVAILABLE) {
        request.err = check->err;
        return finish(conn, &request, check->result, "NO");
    }
    if (check->result != PH_OK) {
        const struct ph_sieve_diagnostic *diagnostic = &check->diagnostic;
        return ph_managesieve_reply(
            conn, check->source.len > PH_SIEVE_SCRIPT_BYTES_MAX ? "NO (QUOTA/MAXSIZE)" : "NO",
            ph_arena_printf(ph_conn_arena(conn), "line %u: column %u: %s", diagnostic->line,
                            diagnostic->column, diagnostic->text));
    }
    if (session->command->run == ph_managesieve_checkscript) {
        return ph_managesieve_reply(conn, "OK", "The script is valid");
    }
    const struct ph_bytes references =
        script == NULL ? PH_BYTES("") : ph_script_ids(check->deliveries, script, ph_conn_arena(conn));
    const int result = ph_scripts_put(request.mailboxes, &request.access, request.user, check->name,
                                      check->source, references, NULL, &request.err);
    return finish_store(conn, &request, result, check->name, check->source.len);
}

enum ph_step ph_managesieve_check_resumed(struct ph_conn *conn, struct ph_managesieve_session *session)
{
    const enum ph_step step = finish_check(conn, session, session->check);
    free(session->check);
    session->check = NULL;
    return step;
}

static enum ph_step begin_check(struct ph_conn *conn, struct ph_managesieve_session *session,
                                struct ph_bytes name, struct ph_bytes source)
{
    struct ph_managesieve_check first = {.job.run = compile_on_script_thread,
                                         .conn = conn,
                                         .deliveries = ph_managesieve_context_of(conn)->deliveries,
                                         .name = name,
                                         .source = source};
    int64_t work_left = PH_SCRIPT_SHORT_WORK;
    compile(&first, &work_left);
    if (first.result == PH_OK || work_left >= 0) {
        return finish_check(conn, session, &first);
    }
    struct ph_managesieve_check *check = ph_alloc(sizeof *check + name.len + source.len);
    uint8_t *texts = (uint8_t *)(check + 1);
    *check = first;
    check->name.ptr = name.len == 0 ? texts : memcpy(texts, name.ptr, name.len);
    check->source.ptr = memcpy(texts + name.len, source.ptr, source.len);
    session->check = check;
    if (ph_script_threads_submit(check->deliveries, &check->job, ph_managesieve_user(session),
                                 ph_conn_peer(conn), &check->err) == PH_OK) {
        return PH_STEP_PARK;
    }
    check->result = PH_EUNAVAILABLE;
    return ph_managesieve_check_resumed(conn, session);
}

/* ---- Commands ---- */

enum ph_step ph_managesieve_havespace(struct ph_conn *conn, struct ph_managesieve_session *session,
                                      const struct ph_bytes *arguments)
{
    struct request request = request_of(conn, session);
    uint64_t size_bytes = 0;
    (void)ph_bytes_to_u64(arguments[1], &size_bytes);
    int result = ph_scripts_check_space(request.mailboxes, &request.access, request.user, arguments[0],
                                        size_bytes, &request.err);
    return finish_store(conn, &request, result, arguments[0], size_bytes);
}

enum ph_step ph_managesieve_putscript(struct ph_conn *conn, struct ph_managesieve_session *session,
                                      const struct ph_bytes *arguments)
{
    const struct ph_bytes content = arguments[1];
    if (content.len == 0) {
        return ph_managesieve_reply(conn, "NO", "the script is empty");
    }
    /* The store rejects an oversized script, so it need not be compiled. */
    return content.len <= ph_scripts_limits(ph_managesieve_context_of(conn)->mailboxes)->max_bytes
               ? begin_check(conn, session, arguments[0], content)
               : finish_check(conn, session,
                              &(struct ph_managesieve_check){.name = arguments[0], .source = content});
}

enum ph_step ph_managesieve_checkscript(struct ph_conn *conn, struct ph_managesieve_session *session,
                                        const struct ph_bytes *arguments)
{
    return begin_check(conn, session, PH_BYTES(""), arguments[0]);
}

enum ph_step ph_managesieve_listscripts(struct ph_conn *conn, struct ph_managesieve_session *session,
                                        const struct ph_bytes *arguments)
{
    (void)arguments;
    struct request request = request_of(conn, session);
    struct ph_script_list list;
    int result = ph_scripts_list(request.mailboxes, &request.access, request.user, ph_conn_arena(conn), &list,
                                 &request.err);
    if (result != PH_OK) {
        return finish(conn, &request, result, "NO");
    }
    for (size_t i = 0; i < list.count; i++) {
        ph_managesieve_string(&session->response, list.items[i].name);
        ph_buf_str(&session->response, list.items[i].is_active ? " ACTIVE\r\n" : "\r\n");
    }
    return ph_managesieve_send_response(conn, session);
}

enum ph_step ph_managesieve_getscript(struct ph_conn *conn, struct ph_managesieve_session *session,
                                      const struct ph_bytes *arguments)
{
    struct request request = request_of(conn, session);
    struct ph_bytes content;
    int result = ph_scripts_get(request.mailboxes, &request.access, request.user, arguments[0],
                                ph_conn_arena(conn), &content, &request.err);
    if (result != PH_OK) {
        return finish(conn, &request, result, "NO");
    }
    ph_managesieve_literal(&session->response, content);
    ph_buf_str(&session->response, "\r\n");
    return ph_managesieve_send_response(conn, session);
}

enum ph_step ph_managesieve_setactive(struct ph_conn *conn, struct ph_managesieve_session *session,
                                      const struct ph_bytes *arguments)
{
    struct request request = request_of(conn, session);
    int result =
        ph_scripts_activate(request.mailboxes, &request.access, request.user, arguments[0], &request.err);
    return finish(conn, &request, result, "NO");
}

enum ph_step ph_managesieve_deletescript(struct ph_conn *conn, struct ph_managesieve_session *session,
                                         const struct ph_bytes *arguments)
{
    struct request request = request_of(conn, session);
    int result =
        ph_scripts_delete(request.mailboxes, &request.access, request.user, arguments[0], &request.err);
    return finish(conn, &request, result, "NO (ACTIVE)");
}

enum ph_step ph_managesieve_renamescript(struct ph_conn *conn, struct ph_managesieve_session *session,
                                         const struct ph_bytes *arguments)
{
    struct request request = request_of(conn, session);
    int result = ph_scripts_rename(request.mailboxes, &request.access, request.user, arguments[0],
                                   arguments[1], &request.err);
    return finish(conn, &request, result, "NO (ALREADYEXISTS)");
}
