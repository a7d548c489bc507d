/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One session of SMTP, submission or LMTP, for the files of this folder: its state, its commands, its replies.
 *
 * The state says which commands may come; the mode says what the next octets are. A handler returns the net layer's
 * next step; one that parks sets `resume` before. Replies count errors; whether there were too many is asked in one
 * place, behind each command (session.c).
 *
 * An idle session holds this struct, and a transaction only from MAIL to its end.
 */
#ifndef PH_SMTP_SESSION_H
#define PH_SMTP_SESSION_H

#include "delivery/filter/chain.h"
#include "mime/opening.h"
#include "smtp/data.h"
#include "smtp/line.h"
#include "smtp/reply.h"
#include "smtp/request.h"
#include "smtp/smtp.h"

struct ph_smtp_filtering;
struct ph_smtp_session;

typedef enum ph_step ph_smtp_handler(struct ph_conn *conn, struct ph_smtp_session *session,
                                     const struct ph_smtp_request *request);
typedef enum ph_step ph_smtp_continue(struct ph_conn *conn, struct ph_smtp_session *session);

/* Bits: a command's row says which have it. */
enum ph_smtp_protocol { PH_SMTP_SMTP = 1, PH_SMTP_SUBMISSION = 2, PH_SMTP_LMTP = 4 };

/* Bits: a command's row says in which it may come. */
enum ph_smtp_state {
    PH_SMTP_START = 1,   /* no EHLO yet */
    PH_SMTP_READY = 2,   /* no transaction */
    PH_SMTP_MAIL = 4,    /* a sender, no recipient */
    PH_SMTP_RCPT = 8,    /* a recipient at least */
    PH_SMTP_CHUNKS = 16, /* BDAT has begun */
    PH_SMTP_FAILED = 32, /* a BDAT was refused: RFC 3030 section 2 wants RSET */
};

enum ph_smtp_mode {
    PH_SMTP_IN_COMMANDS,
    PH_SMTP_IN_LONG_LINE, /* what is left of a command that was too long */
    PH_SMTP_IN_LOGIN,     /* the client owes an answer to a challenge */
    PH_SMTP_IN_DATA,
    PH_SMTP_IN_CHUNK,
};

/* From MAIL to its end. */
struct ph_smtp_transaction {
    struct ph_delivery *delivery;
    char *sender;             /* for the log */
    const char *discarded_by; /* the filter that discards the message; NULL: none */
    unsigned accepted;        /* RCPT commands; a filter may add more recipients */
    bool is_utf8;
    bool has_too_many; /* a recipient was refused for that */
    bool is_recorded;  /* as refused, by ph_smtp_record_abort */
    uint64_t begun_us;
    uint64_t complete_us;              /* when its last octets had come */
    uint64_t size;                     /* octets of content, those that were refused too */
    struct ph_smtp_data reader;        /* of DATA */
    struct ph_smtp_newlines newlines;  /* of BDAT */
    bool ends_with_cr;                 /* LMTP: the content so far */
    struct ph_line_repair line_repair; /* unless bare newlines are refused */
    uint32_t last_bytes;               /* of DATA with bare newlines */
    bool has_bare_lf;                  /* LMTP */
    enum ph_smtp_reply
        refusal; /* why the content is not wanted, once that is known; the first reason counts */
    int result;  /* of the delivery */
};

struct ph_smtp_session {
    enum ph_smtp_protocol protocol;
    enum ph_smtp_state state;
    enum ph_smtp_mode mode;
    struct ph_smtp_limits limits; /* its column; see choose_limits */
    bool is_extended;             /* EHLO or LHLO, not HELO */
    bool needs_hello;             /* after STARTTLS, or a greeting that a filter refused */
    bool is_last_chunk;           /* the BDAT under way */
    bool is_login_too_long;       /* the line being passed over was an answer of AUTH */
    unsigned error_count;         /* since the last message stored */
    unsigned useless_count;       /* the same */
    unsigned unknown_count;
    unsigned last_code;               /* of the last reply, for the log */
    unsigned messages;                /* stored */
    enum ph_smtp_reply chunk_refusal; /* why the chunk under way is discarded, whatever it holds */
    uint64_t chunk_left;              /* octets of it still to come */
    uint64_t opened_us;
    uint64_t useful_us;  /* when the last message was stored; before the first: opened_us */
    uint64_t command_us; /* when the command that runs began */
    uint64_t line_us;    /* when the first octets of a line came that is not complete; 0: there is none */
    const struct ph_smtp_row *row; /* the command that runs */
    ph_smtp_continue *resume;
    char *hello;        /* what the client calls itself */
    char *user;         /* the address of who is logged in; NULL for nobody */
    char *user_id;      /* the text of their id */
    char mechanism[16]; /* of the login, in uppercase */
    struct ph_login *login;
    struct ph_smtp_transaction *transaction;
    struct ph_smtp_filtering *filtering; /* NULL: no filter applies */
    const char *end;                     /* why the session ended, where the net layer does not know better */
};

static inline const struct ph_smtp_context *ph_smtp_context_of(struct ph_conn *conn)
{
    return ph_conn_context(conn);
}

/* request.c */
unsigned ph_smtp_read_mode(const struct ph_smtp_session *session);

/* ---- Replies and the log (respond.c) ---- */

/* Each returns PH_STEP_AGAIN. */
enum ph_step ph_smtp_respond(struct ph_conn *conn, enum ph_smtp_reply reply);
void ph_smtp_count_error(struct ph_smtp_session *session);
/* A command that leads to no message: after too many of them each is an error. */
void ph_smtp_count_useless(struct ph_conn *conn);
enum ph_step ph_smtp_respond_useless(struct ph_conn *conn, enum ph_smtp_reply reply);
/* A refusal: it counts. */
enum ph_step ph_smtp_refuse(struct ph_conn *conn, enum ph_smtp_reply reply);
/* 501 with the syntax of the command that runs. */
enum ph_step ph_smtp_refuse_syntax(struct ph_conn *conn);
/* The reply to an error class, as ph_smtp_reply_of, and as the configuration wants it. */
enum ph_smtp_reply ph_smtp_reply_here(struct ph_conn *conn, enum ph_smtp_step_of what, int class);
/* A refusal because of ERR, logged where somebody should look into it. */
enum ph_step ph_smtp_fail(struct ph_conn *conn, enum ph_smtp_step_of what, const struct ph_error *err);
/* Returns PH_STEP_CLOSE. END says why, for the log. */
enum ph_step ph_smtp_hang_up(struct ph_conn *conn, enum ph_smtp_reply reply, const char *end);
void ph_smtp_log_trouble(struct ph_conn *conn, const struct ph_error *err);

/* ---- Refusals in the log and the history (refusal.c). ADDRESS is that of the request, and may be invalid. ---- */

/* Returns the address in the path TEXT, or what the client may have meant by it, as printable text. */
struct ph_bytes ph_smtp_claimed_address(struct ph_bytes text, struct ph_arena *arena);
/* These log the reply that was just sent, of a refusal that the delivery has recorded. */
void ph_smtp_log_sender(struct ph_conn *conn, const struct ph_smtp_session *session, struct ph_bytes sender,
                        const char *result);
void ph_smtp_log_recipient(struct ph_conn *conn, const struct ph_smtp_session *session,
                           struct ph_bytes recipient, const char *result);
/* These also record it. */
void ph_smtp_record_mail(struct ph_conn *conn, const struct ph_smtp_session *session, struct ph_bytes address,
                         const char *reason);
void ph_smtp_record_rcpt(struct ph_conn *conn, const struct ph_smtp_session *session, struct ph_bytes address,
                         const char *reason);
/* These first send REPLY. */
enum ph_step ph_smtp_refuse_mail(struct ph_conn *conn, const struct ph_smtp_session *session,
                                 struct ph_bytes address, enum ph_smtp_reply reply);
enum ph_step ph_smtp_refuse_rcpt(struct ph_conn *conn, const struct ph_smtp_session *session,
                                 struct ph_bytes address, enum ph_smtp_reply reply);

/* ---- Filters (filter.c) ---- */

void ph_smtp_filters_open(struct ph_conn *conn, struct ph_smtp_session *session);
/* Records the arguments of MAIL or RCPT for the next stage. */
void ph_smtp_filters_set_command(struct ph_smtp_session *session, struct ph_bytes recipient,
                                 struct ph_bytes parameters);
/* Runs STAGE, parking if necessary, and then NEXT, which must check ph_smtp_filters_refused. */
enum ph_step ph_smtp_filters_run(struct ph_conn *conn, struct ph_smtp_session *session,
                                 enum ph_smtp_stage stage, ph_smtp_continue *next);
bool ph_smtp_filters_refused(const struct ph_smtp_session *session);
/* Logs the refusal and sends its reply COUNT times. Call it before the transaction or the greeting changes. */
enum ph_step ph_smtp_filters_refuse(struct ph_conn *conn, struct ph_smtp_session *session, unsigned count);
void ph_smtp_filters_content(struct ph_smtp_session *session, struct ph_bytes content);
void ph_smtp_filters_reset(struct ph_smtp_session *session);
void ph_smtp_filters_close(struct ph_smtp_session *session);

/* ---- The table of commands (commands.c) ---- */

struct ph_smtp_row {
    const char *name;
    ph_smtp_handler *run; /* NULL: known, and not offered by anybody here */
    unsigned protocols;   /* of enum ph_smtp_protocol, by | */
    unsigned states;      /* of enum ph_smtp_state, by | */
    size_t line_max;
    bool ends_group;   /* the client must wait for its reply: RFC 2920 section 3.1, RFC 5321 section 4.1.4 */
    bool has_argument; /* false: none may stand behind it; the handler checks the others */
    const char *syntax;
};

/* NULL: no such command. */
const struct ph_smtp_row *ph_smtp_row_find(struct ph_bytes verb);
/* For metrics: rows are numbered from 1. */
unsigned ph_smtp_row_number(const struct ph_smtp_row *row);
/* NULL: no such number. */
const struct ph_smtp_row *ph_smtp_row_at(unsigned number);
ph_metrics_command_name ph_smtp_row_name;
/* The names of those that PROTOCOL has, each behind a blank. */
void ph_smtp_put_names(struct ph_buf *out, enum ph_smtp_protocol protocol);

/* greeting.c */
ph_smtp_handler ph_smtp_ehlo, ph_smtp_helo, ph_smtp_starttls, ph_smtp_noop, ph_smtp_vrfy, ph_smtp_help,
    ph_smtp_quit;
/* Records the client's name, which may be empty, and makes the session ready for MAIL. */
void ph_smtp_greet(struct ph_smtp_session *session, struct ph_bytes argument, bool is_extended);
/* login.c */
ph_smtp_handler ph_smtp_auth;
void ph_smtp_forget_login(struct ph_smtp_session *session);
enum ph_step ph_smtp_login_line(struct ph_conn *conn, struct ph_smtp_session *session, struct ph_bytes line);
bool ph_smtp_may_plaintext(struct ph_conn *conn);
/* envelope.c */
ph_smtp_handler ph_smtp_mail, ph_smtp_rcpt, ph_smtp_rset;
enum ph_entry ph_smtp_entry_of(struct ph_conn *conn, const struct ph_smtp_session *session);
struct ph_delivery *ph_smtp_new_delivery(struct ph_conn *conn, const struct ph_smtp_session *session,
                                         struct ph_bytes sender);
/* Returns the reply to a ph_delivery_add_recipient that failed with CLASS. */
enum ph_smtp_reply ph_smtp_recipient_reply(const struct ph_delivery *delivery, int class);
/* Forgets it, if there is one: the state is READY, or START where nobody greeted. */
void ph_smtp_end_transaction(struct ph_smtp_session *session);
/* content.c */
ph_smtp_handler ph_smtp_data, ph_smtp_bdat;
enum ph_step ph_smtp_data_input(struct ph_conn *conn, struct ph_smtp_session *session, struct ph_bytes input,
                                size_t *out_consumed);
enum ph_step ph_smtp_chunk_input(struct ph_conn *conn, struct ph_smtp_session *session, struct ph_bytes input,
                                 size_t *out_consumed);
/* message.c */
/* What the `message` event says, apart from what the delivery knows. */
struct ph_smtp_message_summary {
    const char *user; /* NULL: not logged in */
    const char *sender;
    uint64_t size;
    unsigned reply;
    const char *result;
    const char *filter; /* the one that discarded the message, or NULL */
    uint64_t duration_us;
};
void ph_smtp_describe_message(struct ph_log_line *line, const struct ph_delivery *delivery,
                              const struct ph_smtp_message_summary *summary);
/* Records that REPLY ends the transaction before its content is complete. Does nothing without a transaction, or a second time. */
void ph_smtp_record_abort(struct ph_conn *conn, struct ph_smtp_session *session, enum ph_smtp_reply reply);
/* The content is complete: stores the message, or says why not. */
enum ph_step ph_smtp_finish_message(struct ph_conn *conn, struct ph_smtp_session *session);
/* Answers the end of a message with a refusal: once, or in LMTP for each recipient (RFC 2033 section 4.2). */
enum ph_step ph_smtp_refuse_message(struct ph_conn *conn, struct ph_smtp_session *session,
                                    enum ph_smtp_reply reply);

#endif
