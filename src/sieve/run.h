/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs Sieve scripts on one message for one recipient and yields a list of actions. A run changes nothing and does no I/O except
 * through the callbacks of its environment; the caller executes the actions.
 *
 *     struct ph_sieve_run *run = ph_sieve_run_new(&env);
 *     for each script (administrator's before, user's, administrator's after) while ph_sieve_run_continues(run):
 *         ph_sieve_run_script(run, script, name, &diagnostic);
 *     count = ph_sieve_run_finish(run, &actions);
 *     ph_sieve_run_free(&run);
 *
 * The environment and what it points to must outlive the run. The actions live until ph_sieve_run_free. Threads: one at a time.
 */
#ifndef PH_SIEVE_RUN_H
#define PH_SIEVE_RUN_H

#include "base/buf.h"
#include "sieve/script.h"

/* Every callback may be NULL, which means "not found". A callback returns PH_OK or PH_ENOTFOUND. Any other error ends the script,
 * and ph_sieve_run_script returns it. */
struct ph_sieve_callbacks {
    /* Appends the body (what follows the header's empty line) to OUT, and may stop when OUT overflows. Called at most once. */
    int (*read_body)(void *context, struct ph_buf *out);
    /* NAME is UTF-8. USE is empty, or a special-use attribute ("\Junk") that the mailbox must have. With a USE, a NAME whose ptr
     * is NULL means any of the user's mailboxes. */
    int (*find_mailbox)(void *context, struct ph_bytes name, struct ph_bytes use);
    /* ID is a MAILBOXID of RFC 8474. */
    int (*find_mailbox_id)(void *context, struct ph_bytes id);
    /* Looks up an unexpired KEY that a PH_SIEVE_TRACK_DUPLICATE action of an earlier delivery stored for this user. */
    int (*find_duplicate)(void *context, struct ph_bytes key);
    /* Returns a new reference to the user's script NAME, or to the administrator's if IS_GLOBAL. If that script does not compile,
     * returns ph_sieve_compile's error and diagnostic, which become a runtime error. */
    int (*load_script)(void *context, struct ph_bytes name, bool is_global,
                       struct ph_sieve_script **out_script, struct ph_sieve_diagnostic *out_diagnostic);
    /* Reports one executed command or evaluated test. DEPTH is its nesting level. TEXT is one line of UTF-8. */
    void (*trace)(void *context, const char *script_name, unsigned line, unsigned depth, const char *text);
};

struct ph_sieve_strings {
    const struct ph_bytes *items;
    size_t count;
};

struct ph_sieve_env {
    struct ph_bytes header; /* all fields, with CRLF line ends; the empty line is optional */
    uint64_t size_bytes;    /* of the whole message */

    struct ph_bytes sender;    /* MAIL FROM without <>; empty for the null sender */
    struct ph_bytes recipient; /* RCPT TO without <>, with its +detail */
    struct ph_bytes auth;      /* the authenticated submitter, or empty */
    const char *delimiters;    /* characters that separate user and detail; NULL means "+" */

    int64_t now_seconds; /* Unix time */
    int zone_minutes;    /* the local zone, east of UTC */

    bool is_spam_tested;
    unsigned spam_percent; /* 0 (clean) to 100 (certainly spam) */

    /* Items of RFC 5183; NULL if unknown. */
    const char *host;
    const char *remote_host;
    const char *remote_ip;
    bool
        is_after_delivery; /* filtering stored mail: location "MS" and phase "post", not "MDA" and "during" */

    unsigned redirects_max; /* normally PH_SIEVE_REDIRECTS_DEFAULT; 0 forbids redirect */
    bool
        is_trusted; /* the next script is the administrator's, which has no such limit; may change between scripts */

    struct ph_sieve_callbacks callbacks;
    void *context;

    struct ph_sieve_strings other_recipients; /* further RCPT TO addresses that lead to the same user */
    /* NULL, or a budget of steps besides each script's own. It becomes negative if it runs out, and the actions are then void. */
    int64_t *work_left;
};

enum ph_sieve_action_kind {
    PH_SIEVE_KEEP, /* store in the default mailbox; at most one, and it is the last action */
    PH_SIEVE_FILEINTO,
    PH_SIEVE_REDIRECT,
    PH_SIEVE_REJECT, /* reject and ereject */
    PH_SIEVE_VACATION,
    PH_SIEVE_NOTIFY,
    PH_SIEVE_TRACK_DUPLICATE, /* store the key, but only after the other actions succeeded */
};

/* All text is valid UTF-8 and is followed by a NUL. An optional argument that the script omitted has a NULL ptr. Addresses are
 * plain local@domain. Subjects have no control characters and are not yet MIME-encoded. */
struct ph_sieve_action {
    enum ph_sieve_action_kind kind;
    const char *script_name;
    unsigned line;   /* 0 for the implicit keep */
    bool is_trusted; /* as the environment was */
    /* The header as editheader had changed it when the action ran, with its empty line. A NULL ptr means unchanged. */
    struct ph_bytes header;

    /* KEEP and FILEINTO. One mailbox name occurs once; different names, ids and uses may still resolve to one mailbox. */
    struct {
        struct ph_bytes mailbox;       /* "INBOX" for KEEP */
        struct ph_bytes mailbox_id;    /* try this first */
        struct ph_bytes special_use;   /* try this next: "\Junk" */
        bool creates;                  /* :create */
        bool is_implicit;              /* KEEP without a keep command */
        struct ph_sieve_strings flags; /* valid IMAP system flags and keywords, each once */
    } store;
    struct {
        struct ph_bytes address;
    } redirect;
    struct {
        struct ph_bytes reason; /* may have several lines */
        bool is_ereject;
    } reject;
    /* The caller decides whether a reply is due (RFC 5230 sections 4.2, 4.5 and 4.6). */
    struct {
        struct ph_bytes reason;
        bool is_mime; /* the reason is a MIME entity with its own header */
        struct ph_bytes subject;
        struct ph_bytes from; /* a valid mailbox, possibly with a display name */
        struct ph_sieve_strings addresses;
        struct ph_bytes handle; /* 32 hex digits, from :handle or from the arguments */
        uint64_t seconds;       /* between replies to one sender; default 7 days; 0: reply to every message */
    } vacation;
    /* mailto. The interpreter omits the action if the message is Auto-Submitted (RFC 5436 section 2.7). */
    struct {
        struct ph_sieve_strings to; /* with cc and bcc: at least one recipient, each once */
        struct ph_sieve_strings cc;
        struct ph_sieve_strings bcc;
        struct ph_bytes from;    /* optional; as for vacation */
        struct ph_bytes subject; /* :message, else the URI's subject, else the message's */
        struct ph_bytes body;    /* the URI's; optional */
        struct ph_bytes fields;  /* the URI's other safe fields, as "Name: value" CRLF lines */
        unsigned importance;     /* 1 high, 2 normal, 3 low */
    } notify;
    struct {
        struct ph_bytes key; /* 32 hex digits, from the handle and the unique id */
        uint64_t seconds;    /* time to live, at least 1 */
    } duplicate;
};

struct ph_sieve_run;

struct ph_sieve_run *ph_sieve_run_new(const struct ph_sieve_env *env);
void ph_sieve_run_free(struct ph_sieve_run **run);

/* Runs SCRIPT and adds its actions. NAME is copied. Header edits and the flags of a keep carry over to the next script.
 * On failure, nothing that this script did counts, the message is kept, and *OUT_DIAGNOSTIC has the cause:
 *   PH_EINVALID, PH_ELIMIT  a runtime error, to be shown to the script's owner
 *   others                  a callback's error; the caller should defer the delivery */
int ph_sieve_run_script(struct ph_sieve_run *run, struct ph_sieve_script *script, const char *name,
                        struct ph_sieve_diagnostic *out_diagnostic) PH_MUST_USE;

/* Tests whether the next script of a sequence should run: an implicit or explicit keep is in effect. True before the first
 * script, and after a failed one. */
bool ph_sieve_run_continues(const struct ph_sieve_run *run);

/* Adds the keep, if it is in effect, and returns the actions. Without KEEP, FILEINTO, REDIRECT and REJECT, the script discarded
 * the message. Call it once. */
size_t ph_sieve_run_finish(struct ph_sieve_run *run, const struct ph_sieve_action **out_actions);

/* Appends ACTION as one line of Sieve-like text without a line end: `fileinto :flags "\\Seen" "Lists"`. */
void ph_sieve_action_describe(const struct ph_sieve_action *action, struct ph_buf *out);

#endif
