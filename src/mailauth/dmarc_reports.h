/* SPDX-License-Identifier: Apache-2.0 */
/*
 * DMARC aggregate reports (RFC 9990): counts results in memory, and mails one report for each policy domain and period.
 *
 * Each server reports what it received itself. The counts are saved to a file every few minutes and at shutdown, so
 * counting runs no statement. Threads: any may count. The reports have one thread of their own.
 */
#ifndef PH_MAILAUTH_DMARC_REPORTS_H
#define PH_MAILAUTH_DMARC_REPORTS_H

#include "mailauth/dmarc.h"
#include "mailauth/spf.h"
#include "mailauth/verifier.h"

struct ph_dmarc_reports;

/* One evaluated message. Everything is borrowed during the call. */
struct ph_dmarc_observation {
    struct ph_address client;
    const struct ph_dmarc_outcome *dmarc;
    /* What the server did because of DMARC: NONE to deliver or mark, QUARANTINE for Junk, REJECT. */
    enum ph_dmarc_policy applied;
    const char *spf_domain; /* ph_spf_outcome.domain; NULL if SPF was not checked */
    enum ph_spf_result spf;
    bool has_null_sender;
    struct ph_dkim_results dkim;
};

/* Counts a message, unless REPORTS is NULL, the result is neither pass nor fail, or the record has no rua tag. Do not call it
 * for a message that gets a temporary refusal, because the client will send it again. Does not block. */
void ph_dmarc_reports_count(struct ph_dmarc_reports *reports, const struct ph_dmarc_observation *observation);

/* Queues MESSAGE for RECIPIENT. May block. PH_EINVALID, PH_ENOTFOUND, PH_EDENIED, PH_ELIMIT and PH_ECONFLICT are permanent. */
typedef int ph_dmarc_report_send(void *ctx, const char *recipient, struct ph_bytes message,
                                 struct ph_error *err);

/* Everything except the path is borrowed until ph_dmarc_reports_free. */
struct ph_dmarc_reports_options {
    struct ph_resolver *resolver;
    const struct ph_clock *clock;
    const struct ph_log *log;
    const char *path; /* of the file with the counts */
    const char *hostname;
    const char *organization;  /* empty: the sender's domain */
    const char *sender;        /* the From address */
    unsigned interval_seconds; /* periods start at its multiples in Unix time */
    size_t memory_max_bytes;
    ph_dmarc_report_send *send;
    void *ctx;
};

/* Loads the saved counts. A damaged file is logged and replaced. */
struct ph_dmarc_reports *ph_dmarc_reports_new(const struct ph_dmarc_reports_options *options);
/* Starts the thread that sends and saves. */
int ph_dmarc_reports_start(struct ph_dmarc_reports *reports, struct ph_error *err) PH_MUST_USE;
/* Tells the thread to send nothing more, without waiting. Counting continues. */
void ph_dmarc_reports_stop(struct ph_dmarc_reports *reports);
/* Stops, waits for the thread, and saves the counts. Stop the resolver first, or this may wait for a lookup. */
void ph_dmarc_reports_free(struct ph_dmarc_reports **reports);

#endif
