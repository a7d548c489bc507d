/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks that find the problems which no failure reports, such as an old backup. A survey raises what it finds in the server's record
 * (base/problems.h), and ends what it no longer finds. A problem whose data cannot be read stays as it is.
 *
 * Threads: any. Blocking: the store and the health checks.
 */
#ifndef PH_ADMIN_PROBLEMS_SURVEY_H
#define PH_ADMIN_PROBLEMS_SURVEY_H

#include "admin/core/operations-private.h"
#include "base/problems.h"

struct ph_survey {
    struct ph_operation *op; /* its request says which domains are covered */
    struct ph_bytes only_domain;
    bool with_server; /* the checks of this server */
    bool with_site;   /* those of the covered domains; if all are covered, also those of the site */
    bool with_dns;

    /* The results. */
    bool is_of_site; /* all domains are covered */
    json_t *domains; /* the covered ones, as keys */
    json_t *dns;     /* how far the DNS check is, as in `attention`; NULL without it */
    json_t *
        notes; /* for a survey of some domains: what it could not examine, as items of admin/problems/watch.h */
    json_t *
        dns_unknown; /* as keys: the domains, and "" for the host, whose records could not be looked up yet */
    bool is_unknown[PH_PROBLEM_COUNT];
};

void ph_survey_run(struct ph_survey *survey);
void ph_survey_fini(struct ph_survey *survey);

/* ---- For the checks ---- */

void ph_survey_add(struct ph_survey *survey, struct ph_problem problem);
/* Reports that WHAT could not be read, so that it is unknown whether problems of the kinds FIRST to LAST have ended. */
void ph_survey_fail(struct ph_survey *survey, enum ph_problem_id first, enum ph_problem_id last,
                    const char *what, const struct ph_error *reason);

/* The health checks, the disk and the background jobs. */
void ph_survey_server(struct ph_survey *survey);
/* Backups, tasks, the postmaster, interrupted commands and the DNS. */
void ph_survey_site(struct ph_survey *survey);
/* The addresses of problems.mail_to that take no mail (mail.c). */
void ph_survey_mail_addresses(struct ph_survey *survey);
/* Held, quarantined and long deferred mail. */
void ph_survey_queue(struct ph_survey *survey);
/* The destinations with a pause or a soft bounce. */
void ph_survey_destinations(struct ph_survey *survey);
/* Ends the problems of full accounts and used queue shares that have room again. */
void ph_survey_room(struct ph_survey *survey);
/* The domains that are at or near their user limit or total quota, or whose rename is unfinished. */
void ph_survey_limits(struct ph_survey *survey);
/* The journals whose address takes no mail. */
void ph_survey_journals(struct ph_survey *survey);

#endif
