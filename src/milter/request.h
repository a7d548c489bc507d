/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One stage of an SMTP session as a milter is asked about it, and the milter's answer.
 */
#ifndef PH_MILTER_REQUEST_H
#define PH_MILTER_REQUEST_H

#include "base/spool.h"
#include "milter/changes.h"

enum ph_milter_stage {
    PH_MILTER_CONNECT,
    PH_MILTER_HELO,
    PH_MILTER_MAIL,
    PH_MILTER_RCPT,
    PH_MILTER_DATA,
    PH_MILTER_UNKNOWN, /* an unknown SMTP command */
    PH_MILTER_MESSAGE, /* header fields, end of header, body and end of message */
};

enum ph_milter_verdict {
    PH_MILTER_CONTINUE,
    PH_MILTER_ACCEPT, /* the milter wants no more of this message, or before MAIL, of this session */
    PH_MILTER_REJECT,
    PH_MILTER_TEMPFAIL,
    PH_MILTER_DISCARD,
};

struct ph_milter_macro {
    const char *name; /* without braces */
    const char *value;
};

struct ph_milter_request {
    enum ph_milter_stage stage;
    struct ph_bytes arguments;               /* of the stage's packet; not for PH_MILTER_MESSAGE */
    PH_ARRAY(struct ph_milter_macro) macros; /* all that have a value; the milter gets those it wants */
    struct ph_arena *arena;                  /* for the texts of the answer */

    /* For PH_MILTER_MESSAGE. */
    struct ph_bytes fields;
    uint64_t body_bytes;
    int (*read_body)(void *ctx, uint64_t offset, void *out, size_t len, struct ph_error *err);
    void *body_ctx;
    struct ph_spool *new_body; /* empty; receives a replacement, with CRLF line endings */

    /* The answer; initially zero. The caller frees changes.list. */
    struct ph_error
        error; /* if set, nothing else counts. PH_EBUSY: the fault is this server's, not the milter's */
    enum ph_milter_verdict verdict;
    const char *reply; /* the milter's own SMTP reply, or NULL */
    struct ph_milter_changes changes;
    bool has_new_body;
};

#endif
