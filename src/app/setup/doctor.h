/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `posthouse doctor`: everything around a server that makes mail fail, looked at from outside: what is wrong, why it matters,
 * and what to do.
 *
 * It works with a server and without one, changes nothing, and needs no terminal. A check says something for each thing that is
 * wrong (ph_doctor_wrong) or worth knowing, such as what could not be looked at (ph_doctor_note); one that says nothing is fine.
 */
#ifndef PH_APP_DOCTOR_H
#define PH_APP_DOCTOR_H

#include <sys/types.h>

#include <jansson.h>

#include "app/command/call.h"
#include "app/config/config.h"

struct ph_doctor {
    const struct ph_cli_call *call;
    const struct ph_config *config;
    const char *check;  /* the one that runs */
    unsigned said;      /* by it */
    unsigned wrong;     /* by all */
    const char *domain; /* that the findings are about; NULL: none */
    json_t *list;       /* with --json or on a terminal; otherwise findings are printed as they come */
    json_t *passed;     /* the names of the checks without findings */
    bool is_served;     /* a server answers */
    bool is_irrelevant; /* set by a check that does not apply: no "ok" is printed */
};

/* WHY it matters, and what to do, each a sentence or a command; FMT says what is wrong. */
void ph_doctor_wrong(struct ph_doctor *doctor, const char *why, const char *remedy, const char *fmt, ...)
    PH_PRINTF(4, 5);
void ph_doctor_note(struct ph_doctor *doctor, const char *fmt, ...) PH_PRINTF(2, 3);
/* A note with a reason and a remedy. */
void ph_doctor_advise(struct ph_doctor *doctor, const char *why, const char *remedy, const char *what);

/* Whom the server runs as: `user` of the configuration, else whose the data directory is, else who asks. */
struct ph_doctor_user {
    uid_t uid;
    gid_t gid;
    char name[64];
};
void ph_doctor_find_user(const struct ph_doctor *doctor, struct ph_doctor_user *out_user);
/* Whether that user can read PATH; tried in a process of its own. */
bool ph_doctor_can_read(const struct ph_doctor_user *user, const char *path);

typedef void ph_doctor_check(struct ph_doctor *doctor);
ph_doctor_check ph_doctor_config;                                      /* doctor_config.c */
ph_doctor_check ph_doctor_certificates;                                /* doctor_certificates.c */
ph_doctor_check ph_doctor_disk, ph_doctor_clock;                       /* doctor_machine.c */
ph_doctor_check ph_doctor_server, ph_doctor_ports, ph_doctor_mappings; /* doctor_server.c */
ph_doctor_check ph_doctor_backup, ph_doctor_problems;                  /* doctor_server.c */
ph_doctor_check ph_doctor_spool;                                       /* doctor_spool.c */
ph_doctor_check ph_doctor_schema, ph_doctor_cluster;                   /* doctor_store.c */
ph_doctor_check ph_doctor_encryption;                                  /* doctor_encryption.c */
ph_doctor_check ph_doctor_residency;                                   /* doctor_store.c */
ph_doctor_check ph_doctor_james;                                       /* doctor_james.c */
ph_doctor_check ph_doctor_ldap;                                        /* doctor_ldap.c */
ph_doctor_check ph_doctor_dns;                                         /* doctor_dns.c */

/* Checks only the DNS records of the domain NAME and of the host. PH_ENOTFOUND: it is not a local domain. */
int ph_doctor_domain(struct ph_doctor *doctor, const char *name, struct ph_error *err) PH_MUST_USE;

/* Prints the findings for a terminal: problems first, and a finding that many domains share only once (doctor_summary.c). */
void ph_doctor_print_summary(const struct ph_doctor *doctor, FILE *out);

/* Runs `posthouse doctor`. Returns an exit code. */
int ph_cli_doctor(const struct ph_cli_call *call);

#endif
