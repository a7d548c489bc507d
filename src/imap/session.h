/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One IMAP session, for the files of this folder: its state, the handlers of its commands, its replies.
 *
 * A command lives from its last octet to its tagged line. Its text and its parsed form stand in session->arena,
 * which is given back then; so views in struct ph_imap_command are good in every step of it. What a handler keeps
 * for its later steps goes there too; what has to be released hangs on session->work.
 *
 * What a handler returns is the net layer's next step. A handler that parks sets `resume` before; one whose answer
 * can be long sets `produce` and returns PH_STEP_MORE as soon as ph_conn_out_is_full(). The last step returns what
 * ph_imap_ok and its kin return: they write the news of the selected mailbox, as far as the command allows it, and
 * then the tagged line.
 *
 * An idle session holds this struct, its share of the view, and nothing else.
 */
#ifndef PH_IMAP_SESSION_H
#define PH_IMAP_SESSION_H

#include "imap/command.h"
#include "imap/imap.h"
#include "mailbox/view/view.h"

struct ph_imap_append;
struct ph_imap_listening;
struct ph_imap_news;
struct ph_imap_reader;
struct ph_imap_session;
struct ph_view_session;
struct ph_waker;

typedef enum ph_step ph_imap_continue(struct ph_conn *conn, struct ph_imap_session *session);
typedef enum ph_step ph_imap_handler(struct ph_conn *conn, struct ph_imap_session *session,
                                     const struct ph_imap_command *command);

enum ph_imap_state { /* RFC 9051 section 3 */
                     PH_IMAP_NOT_AUTHENTICATED = 1,
                     PH_IMAP_AUTHENTICATED = 2,
                     PH_IMAP_SELECTED = 4,
                     PH_IMAP_LOGOUT = 8,
};

/* Whom the next octets are for. */
enum ph_imap_mode {
    PH_IMAP_MODE_COMMAND,
    PH_IMAP_MODE_SASL,
    PH_IMAP_MODE_IDLE,
    PH_IMAP_MODE_APPEND, /* a message's octets, or what follows them */
    PH_IMAP_MODE_SKIP,   /* the rest of a command that is too long */
};

enum ph_imap_enabled { /* by ENABLE, or by a command that implies it; by | */
                       PH_IMAP_ENABLED_REV2 = 1,
                       PH_IMAP_ENABLED_UTF8 = 2,
                       PH_IMAP_ENABLED_CONDSTORE = 4, /* FETCH answers carry MODSEQ */
                       PH_IMAP_ENABLED_QRESYNC = 8,   /* VANISHED instead of EXPUNGE */
                       PH_IMAP_ENABLED_UIDONLY = 16,  /* RFC 9586: the same, and no sequence numbers at all */
};

/* Changes of flags that this command made and has told of in its own way, or was asked not to tell (.SILENT): those of the
 * messages in RANGES whose MODSEQ is from first_modseq to modseq. News say nothing of them, or their MODSEQ alone, unless a message is
 * otherwise than CHANGE makes it of what the client knew: then somebody else has changed it too. Several are in the order of their UIDs. */
struct ph_imap_told {
    const struct ph_view_flag_change *change;
    const struct ph_uid_range *ranges;
    size_t count;
    struct ph_imap_set modified; /* of them, what was left alone */
    uint64_t first_modseq;
    uint64_t modseq;
    bool wants_modseq; /* RFC 7162 section 3.1.3: .SILENT does not keep MODSEQ back */
    struct ph_imap_told *next;
};

struct ph_imap_session {
    enum ph_imap_state state;
    enum ph_imap_mode mode;
    unsigned enabled; /* of enum ph_imap_enabled */
    bool owes_modseq; /* CONDSTORE was just enabled: send HIGHESTMODSEQ before the tagged response */
    char separator;   /* the store's, in mailbox names */
    struct ph_mailboxes *mailboxes;
    bool has_james_names; /* the keyspace is shared with James, whose names are then accepted */
    unsigned error_count; /* after login, only consecutive errors count */
    uint64_t opened_us;
    uint64_t line_us; /* when the first octets of a command came that is not complete; 0: there is none */

    char *user;      /* the text of the id; NULL for nobody */
    struct ph_by by; /* while somebody is logged in */
    struct ph_login *login;

    /* In state SELECTED. */
    struct ph_view_session *view;
    struct ph_mailbox mailbox; /* the view's */
    bool is_read_only;         /* EXAMINE, or no right to change anything */
    struct ph_imap_set saved;  /* the result that SEARCH saved, of UIDs; ranges by malloc */

    /* The framing of the command that is arriving. */
    size_t scanned; /* octets of it that hold no end */
    size_t skipped; /* in PH_IMAP_MODE_SKIP */

    /* The command that runs. */
    struct ph_arena arena;
    struct ph_imap_command *command; /* NULL between commands */
    uint64_t command_us;
    ph_imap_continue *resume;
    ph_imap_continue *produce;
    void *work; /* released by work_free at the command's end, or the session's */
    void (*work_free)(void *work);
    const char *ending_status; /* " OK " */
    const char *ending;        /* the tagged line's text, while news are written */
    const char *unsaid;        /* the rest of ph_imap_put_long */
    ph_imap_continue *when_said;
    bool is_over;    /* the tagged line is written */
    bool has_failed; /* the last tagged line was NO or BAD */
    bool hangs_up;   /* behind the tagged line */
    struct ph_imap_news *news;
    struct ph_imap_told *told;       /* changes of this command that need no news */
    const struct ph_uid_range *made; /* messages of the selected mailbox that this command has made */
    size_t made_count;
    struct ph_imap_append *append;
    void *secret; /* the command's text, to be overwritten */
    size_t secret_len;

    char *idle_tag;                      /* in IDLE, where the command is given back but for its tag */
    uint64_t keepalive_at_ms;            /* in IDLE; 0: none is due */
    uint64_t quiet_since_ms;             /* in IDLE: only keepalives were sent after that */
    struct ph_waker *waker;              /* for whoever has news, while somebody listens */
    struct ph_imap_listening *listening; /* to what NOTIFY asked for; NULL before the first */

    uint64_t fetched; /* message bodies sent, for the log */
    uint64_t appended;
    uint64_t expunged;
    uint64_t refused;
    char *last_refusal; /* NULL, or its fixed text */
    char *client;       /* NULL, or the name from ID */
    const char *end;    /* why it ended, where the net layer does not know better */
};

/* ---- The table of commands (commands.c) ---- */

/* Takes the arguments off the reader, with the blank before the first; NULL, or what is wrong with them, for a BAD. See parse.h. */
typedef const char *ph_imap_parser(struct ph_imap_reader *reader, struct ph_imap_command *out_command);

/* By |. */
enum ph_imap_row_flag {
    PH_IMAP_ROW_UID = 1,            /* may stand behind UID */
    PH_IMAP_ROW_HOLDS_EXPUNGE = 4,  /* no EXPUNGE before its end, but behind UID (RFC 9051 section 7.5.1) */
    PH_IMAP_ROW_WRITES = 8,         /* refused on a mailbox that is selected read-only */
    PH_IMAP_ROW_SECRET = 16,        /* the arguments are never logged, and overwritten */
    PH_IMAP_ROW_QUIET = 32,         /* no news before its end */
    PH_IMAP_ROW_ASKS_FOR_NEWS = 64, /* other nodes' too */
    PH_IMAP_ROW_TELLS_ALL = 128,    /* news that NOTIFY keeps back else */
};

struct ph_imap_row {
    const char *name;
    ph_imap_parser *parse; /* NULL: takes no arguments */
    ph_imap_handler *run;
    unsigned states; /* of enum ph_imap_state, by | */
    unsigned flags;  /* of enum ph_imap_row_flag */
};

/* NULL: no such command. */
const struct ph_imap_row *ph_imap_row_find(struct ph_bytes name, bool is_uid);
/* For metrics: rows are numbered from 1; 0 for NULL. */
unsigned ph_imap_row_number(const struct ph_imap_row *row);
/* NULL: no such number. */
const struct ph_imap_row *ph_imap_row_at(unsigned number);
ph_metrics_command_name ph_imap_row_name;

/* ---- Replies (reply.c) ---- */

/* The command's last step: news, then "TAG OK TEXT". TEXT may begin with a response code in brackets; it is a constant
 * or the command arena's. A refusal is logged: it may quote the client or the store only in a response code's arguments or after a colon. */
enum ph_step ph_imap_ok(struct ph_conn *conn, struct ph_imap_session *session, const char *text);
enum ph_step ph_imap_no(struct ph_conn *conn, struct ph_imap_session *session, const char *text);
/* What a well-made client does not send; too many end the session. */
enum ph_step ph_imap_bad(struct ph_conn *conn, struct ph_imap_session *session, const char *text);
/* NO, counted in the same way: failed logins. */
enum ph_step ph_imap_refuse(struct ph_conn *conn, struct ph_imap_session *session, const char *text);
/* NO with the response code and text of the error's class; logs ERR if an operator should look into it. */
enum ph_step ph_imap_fail(struct ph_conn *conn, struct ph_imap_session *session, const struct ph_error *err);
/* "[UNAVAILABLE] ..." of an error class. Never NULL. */
const char *ph_imap_text_of(int class);
/* Returns the same for ERR, followed by the limit or rule that was broken. The text is in the command's arena. */
const char *ph_imap_refusal_of(struct ph_imap_session *session, const struct ph_error *err);
void ph_imap_log_trouble(struct ph_conn *conn, const struct ph_error *err);
/* Writes TEXT, the command arena's, in as many steps as that takes; then THEN. For what grows with a mailbox and cannot be several lines. */
enum ph_step ph_imap_put_long(struct ph_conn *conn, struct ph_imap_session *session, const char *text,
                              ph_imap_continue *then);
/* The tagged line that was prepared; of ph_imap_ok and its kin. */
enum ph_step ph_imap_put_ending(struct ph_conn *conn, struct ph_imap_session *session);
void ph_imap_count_error(struct ph_conn *conn, struct ph_imap_session *session);
/* "* BYE TEXT" and the end. END says why, for the log. */
enum ph_step ph_imap_hang_up(struct ph_conn *conn, const char *text, const char *end);

/* Of a mailbox that its owner lets the user read no more. */
enum ph_step ph_imap_hang_up_withdrawn(struct ph_conn *conn);
enum ph_step ph_imap_hang_up_outdated(struct ph_conn *conn);

/* ---- For handlers ---- */

static inline const struct ph_imap_context *ph_imap_context_of(struct ph_conn *conn)
{
    return ph_conn_context(conn);
}

static inline struct ph_id ph_imap_user(const struct ph_imap_session *session)
{
    return ph_id_stored(ph_bytes_str(session->user));
}

static inline struct ph_access ph_imap_access(const struct ph_imap_session *session)
{
    return (struct ph_access){.user = ph_imap_user(session), .by = &session->by};
}

static inline bool ph_imap_is_enabled(const struct ph_imap_session *session, enum ph_imap_enabled what)
{
    return (session->enabled & what) != 0;
}

/* The text of the BAD that sequence numbers get where UIDONLY is enabled. */
#define PH_IMAP_UIDREQUIRED "[UIDREQUIRED] UIDONLY is enabled: use UIDs instead of sequence numbers"

/* From now on FETCH answers carry MODSEQ. To be called by each command that RFC 7162 section 3.1 says enables it. */
void ph_imap_enable_condstore(struct ph_imap_session *session);

/* "CAPABILITY ...", as the session is now. */
void ph_imap_put_capabilities(struct ph_conn *conn, const struct ph_imap_session *session);
bool ph_imap_may_plaintext(struct ph_conn *conn);
/* Of a session with a user. */
unsigned ph_imap_timeout_ms(const struct ph_imap_context *context);

/* Closes the view; the session is in state AUTHENTICATED then. */
void ph_imap_unselect(struct ph_imap_session *session);
/* Unselects the mailbox for a SELECT or EXAMINE, even one that fails (RFC 9051 section 6.3.2). */
void ph_imap_close_previous(struct ph_conn *conn, struct ph_imap_session *session);
/* A mailbox's name as the client writes names: modified UTF-7 or UTF-8. */
void ph_imap_put_mailbox(struct ph_buf *out, const struct ph_imap_session *session, struct ph_bytes name);
/* "* 3 FETCH (UID 99 ", or "* 99 UIDFETCH (" where UIDONLY is enabled. */
void ph_imap_put_fetch(struct ph_conn *conn, const struct ph_imap_session *session, uint32_t number,
                       uint32_t uid);
/* Each may read a whole mailbox. */
enum { PH_IMAP_STATUSES_A_STEP = 4 };
/* "* STATUS name (...)" */
int ph_imap_put_status(struct ph_conn *conn, struct ph_imap_session *session,
                       const struct ph_mailbox *mailbox, struct ph_bytes name, unsigned items,
                       struct ph_error *err) PH_MUST_USE;
/* "* LIST" of these names as they are now, whether they exist or not. */
struct ph_imap_listed {
    struct ph_bytes name;
    struct ph_bytes old_name; /* empty, or what it was renamed from */
};
int ph_imap_put_listed(struct ph_conn *conn, struct ph_imap_session *session,
                       const struct ph_imap_listed *names, size_t count, struct ph_error *err) PH_MUST_USE;

/* For the callback of a plan: resumes the connection CTX. */
void ph_imap_resume(void *conn);

/* Handlers, by file. */
/* any.c */
ph_imap_handler ph_imap_capability, ph_imap_noop, ph_imap_logout, ph_imap_id, ph_imap_enable,
    ph_imap_namespace, ph_imap_compress, ph_imap_getjmapaccess;
/* login.c */
ph_imap_handler ph_imap_login, ph_imap_authenticate, ph_imap_starttls;
/* select.c */
ph_imap_handler ph_imap_select, ph_imap_close, ph_imap_unselect_command, ph_imap_status;
/* mailboxes.c */
ph_imap_handler ph_imap_create, ph_imap_delete, ph_imap_rename, ph_imap_subscribe, ph_imap_unsubscribe;
/* list.c */
ph_imap_handler ph_imap_list, ph_imap_lsub;
/* quota.c */
ph_imap_handler ph_imap_getquota, ph_imap_getquotaroot, ph_imap_setquota;
/* metadata.c */
ph_imap_handler ph_imap_getmetadata, ph_imap_setmetadata;
/* For a value that need not come at all. */
const char *ph_imap_metadata_too_long(struct ph_conn *conn, struct ph_imap_session *session);
/* acl.c */
ph_imap_handler ph_imap_setacl, ph_imap_getacl, ph_imap_listrights, ph_imap_myrights;
/* "* MYRIGHTS name lr" */
int ph_imap_put_myrights(struct ph_conn *conn, struct ph_imap_session *session,
                         const struct ph_mailbox *mailbox, struct ph_bytes name,
                         struct ph_error *err) PH_MUST_USE;
/* append.c */
ph_imap_handler ph_imap_append_urls; /* a command without message literals */
/* idle.c */
ph_imap_handler ph_imap_idle;
void ph_imap_forget_idle(struct ph_imap_session *session);
/* notify.c */
ph_imap_handler ph_imap_notify;
/* fetch.c, store.c, copy.c, expunge.c, search.c */
ph_imap_handler ph_imap_fetch, ph_imap_store, ph_imap_copy, ph_imap_move, ph_imap_expunge, ph_imap_search,
    ph_imap_sort, ph_imap_thread;
/* "$" is nothing from now on. */
void ph_imap_forget_saved(struct ph_imap_session *session);
/* Whether news keep still of the change of UID's flags that MODSEQ is: the record that says so, or NULL. UIDs are asked
 * for in their order. */
const struct ph_imap_told *ph_imap_told_find(struct ph_imap_session *session, uint32_t uid, uint64_t modseq);

#endif
