/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of one session, for the files of this folder. filter.c runs them, verdict.c acts on their results, and
 * results_field.c writes them into the header.
 */
#ifndef PH_SMTP_SENDER_AUTH_CHECKS_H
#define PH_SMTP_SENDER_AUTH_CHECKS_H

#include "mailauth/dnsbl.h"
#include "net/conn.h"
#include "smtp/sender_auth/filter.h"

enum { PH_SENDER_AUTHORS_MAX = 4 };

/* Zeroed after each transaction. Its texts are in the session's `arena`. */
struct ph_sender_message {
    bool has_envelope_results; /* the lookups of the first RCPT have started */
    bool has_envelope_counted;
    struct ph_spf_outcome spf;
    struct ph_dkim_check *dkim;
    const char *authors[PH_SENDER_AUTHORS_MAX]; /* the different domains in From fields */
    unsigned author_count;
    bool has_unchecked_authors; /* there are more */
    struct ph_dmarc_outcome dmarc[PH_SENDER_AUTHORS_MAX];
    unsigned dmarc_count;
};

struct ph_sender_checks {
    const struct ph_sender_auth *auth;
    struct ph_smtp_filter_call *call; /* the pending one */
    struct ph_address client;
    atomic_uint pending; /* parallel lookups of the envelope */
    bool has_blocklist_results;
    struct ph_dnsbl_answer *blocklists; /* one for each list, in `session_arena` */
    size_t blocklist_count;
    struct ph_arena session_arena;
    struct ph_arena arena;
    struct ph_sender_message message;
};

/* Reports whether SPF might have passed without a DNS failure. */
static inline bool ph_sender_spf_is_uncertain(const struct ph_spf_outcome *spf)
{
    return spf->result == PH_SPF_TEMPERROR || spf->has_ignored_dns_failure;
}

/* verdict.c: both set the verdict of CALL, on a worker. The second also marks the message. */
void ph_sender_judge_envelope(struct ph_sender_checks *checks, struct ph_smtp_filter_call *call);
void ph_sender_judge_message(struct ph_sender_checks *checks, struct ph_smtp_filter_call *call);

/* results_field.c: appends Authentication-Results, and X-Blocklist for each listing. */
void ph_sender_put_fields(const struct ph_sender_checks *checks, const char *helo, struct ph_buf *out);

#endif
