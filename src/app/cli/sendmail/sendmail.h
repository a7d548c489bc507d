/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse sendmail`: an SMTP client of the sendmail socket (smtp/local.h). It runs with the caller's privileges, and needs
 * neither the store nor the configuration. If the server cannot take a message now, it goes to the spool (smtp/pickup/directory.h).
 * Functions that return an exit code have added the reason for a failure to the link's `errors`.
 */
#ifndef PH_APP_SENDMAIL_H
#define PH_APP_SENDMAIL_H

#include "app/cli/cli.h"
#include "base/buf.h"

/* ---- Options (sendmail_options.c) ---- */

enum ph_sendmail_mode {
    PH_SENDMAIL_SUBMIT,
    PH_SENDMAIL_SMTP,    /* -bs */
    PH_SENDMAIL_NOTHING, /* -bi: there is no alias database to build */
};

/* Texts point into the call, and are NULL if the option was not given. */
struct ph_sendmail_options {
    enum ph_sendmail_mode mode;
    bool reads_recipients; /* -t */
    bool ignores_dots;     /* -i */
    const char *sender;
    const char *full_name;
    const char *notify;
    const char *ret; /* "FULL" or "HDRS" */
    const char *envelope_id;
    const char *config_path;
    const char *recipients[PH_CLI_WORDS_MAX];
    size_t recipient_count;
};

/* PH_EINVALID: wrong usage. */
int ph_sendmail_parse(const struct ph_cli_call *call, struct ph_sendmail_options *out_options,
                      struct ph_error *err) PH_MUST_USE;

/* ---- The connection (sendmail_link.c) ---- */

enum { PH_SENDMAIL_LINE_BYTES = 1024 };

struct ph_sendmail_link {
    FILE *in; /* owns the socket */
    int fd;
    unsigned code;                        /* of the last reply; 0: the connection ended */
    char reply[PH_SENDMAIL_LINE_BYTES];   /* its last line */
    char xdomain[PH_SENDMAIL_LINE_BYTES]; /* the arguments of XDOMAIN */
    struct ph_buf errors; /* lines for standard error; not printed if the message is spooled */
};

/* Adds a line to the errors, and returns CODE. */
int ph_sendmail_fail(struct ph_sendmail_link *link, int code, const char *text);
/* Returns an exit code. */
int ph_sendmail_connect(struct ph_sendmail_link *link, const char *path);
void ph_sendmail_close(struct ph_sendmail_link *link);
/* Returns false if the connection has ended. */
bool ph_sendmail_write(struct ph_sendmail_link *link, struct ph_bytes bytes);
/* Reads a reply, and returns whether it is positive. */
bool ph_sendmail_read(struct ph_sendmail_link *link);
/* Sends COMMAND with a CRLF, and reads the reply likewise. */
bool ph_sendmail_ask(struct ph_sendmail_link *link, const char *command);
/* Records the last reply as the failure of WHAT. Returns PERMANENT_CODE for a 5xx reply, and otherwise EX_TEMPFAIL. */
int ph_sendmail_report(struct ph_sendmail_link *link, const char *what, int permanent_code);
/* Connects standard input and output to the server until it closes the connection. Returns an exit code. */
int ph_sendmail_relay(struct ph_sendmail_link *link);

#endif
