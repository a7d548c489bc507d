/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A message given to `sendmail`, with its envelope. The command prepares it for the socket, and the server prepares it in the same way
 * when it comes from the spool.
 *
 * Life: ph_local_submission_init; ph_local_submission_read; fill the envelope; ph_local_submission_complete, once the server's
 * names are known; ph_local_submission_copy; ph_local_submission_fini. Texts are in the arena. Threads: one at a time.
 */
#ifndef PH_SMTP_LOCAL_SUBMISSION_H
#define PH_SMTP_LOCAL_SUBMISSION_H

#include "base/spool.h"
#include "smtp/local_message.h"

enum { PH_LOCAL_HEADER_BYTES_MAX = 1 << 20 };

/* What the caller asked for. Bare names are at "localhost". */
struct ph_local_envelope {
    const char *sender;          /* empty for the null sender */
    const char *full_name;       /* for a missing From field; may be empty */
    const char *mail_parameters; /* RET and ENVID as in SMTP, each after a space */
    const char *rcpt_parameters; /* NOTIFY, likewise */
    struct ph_local_addresses recipients;
    /* Only of a spool file that the server has written again, and that it therefore owns. */
    bool is_rewritten;
    uint64_t caller_uid;
    uint64_t submitted_us;
};

struct ph_local_submission {
    struct ph_arena arena;
    struct ph_local_envelope envelope;
    struct ph_spool input; /* with CRLF line endings */
    struct ph_local_header found;

    /* Set by ph_local_submission_complete. */
    struct ph_local_names names;
    const char *sender;
    struct ph_buf header; /* the caller may put fields into it first */
    uint64_t size;
    bool needs_utf8;
};

/* The arguments are those of ph_spool_init. */
void ph_local_submission_init(struct ph_local_submission *submission, const char *directory,
                              size_t memory_max, uint64_t size_max);
void ph_local_submission_fini(struct ph_local_submission *submission);

/* Reads the message from FD. PH_ELIMIT: it or its header is too large; the submission then has its start, and can be completed. */
int ph_local_submission_read(struct ph_local_submission *submission, int fd, bool stops_at_dot,
                             struct ph_error *err) PH_MUST_USE;
/* Completes the sender and writes the header. PH_ELIMIT: the header has grown too large, and is left empty. */
int ph_local_submission_complete(struct ph_local_submission *submission, const struct ph_local_names *names,
                                 struct ph_error *err) PH_MUST_USE;
/* Returns the completed recipient number INDEX. */
struct ph_local_address ph_local_submission_recipient(struct ph_local_submission *submission, size_t index);

typedef int ph_local_sink(void *ctx, struct ph_bytes piece, struct ph_error *err);
/* Passes the completed message to SINK in pieces, and stops at the first error. */
int ph_local_submission_copy(struct ph_local_submission *submission, ph_local_sink *sink, void *ctx,
                             struct ph_error *err) PH_MUST_USE;
/* The same for the input as it was read, from offset AT on. */
int ph_local_submission_copy_input(struct ph_local_submission *submission, uint64_t at, ph_local_sink *sink,
                                   void *ctx, struct ph_error *err) PH_MUST_USE;

#endif
