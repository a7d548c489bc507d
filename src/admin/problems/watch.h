/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a server's record of problems (base/problems.h) complete, and joins it with those of the other servers.
 *
 * The job `problems` runs the checks (survey.h) at an interval, and soon after a problem has appeared or ended. It stores the server's
 * problems (rows.h). In a cluster, only the reporter checks the site and sends mail (mail.h): the running server with the lowest key.
 * That needs no lock, and while the datacenters are apart, each side has one.
 *
 * An item is an object with the members of `attention`: id, kind, severity, text, remedy, command, page, domain, since and, in a cluster,
 * servers. It also has `subject`, `since_s`, `last_s`, `of_site`, and the kind's `customer_remedy` and `needs`, which are not shown.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_PROBLEMS_WATCH_H
#define PH_ADMIN_PROBLEMS_WATCH_H

#include "admin/core/operations.h"
#include "base/problems.h"

struct ph_problem_watch_options {
    struct ph_admin *admin; /* of a server, with its health checks */
    const char *hostname;
    unsigned check_seconds;
    char *const *mail_to; /* copied */
    unsigned mail_to_count;
    bool mails_customers;
    unsigned mail_per_day;
};

int ph_problem_watch_new(const struct ph_problem_watch_options *options, struct ph_problem_watch **out_watch,
                         struct ph_error *err) PH_MUST_USE;
/* Stores that the server has stopped. Call it before the health checks and the tasks end. */
void ph_problem_watch_free(struct ph_problem_watch **watch);
const struct ph_problem_watch_options *ph_problem_watch_options(const struct ph_problem_watch *watch);

/* Returns a new list of the items of all servers, the worst first. It runs no check. If the store cannot be read, one item says so. */
json_t *ph_problem_watch_list(struct ph_problem_watch *watch);

/* Returns a new row (rows.h) with the problems that survive a restart, or NULL if there is none. The second function raises them again. */
json_t *ph_problem_survivors(const struct ph_log *log);
void ph_problem_survivors_raise(const struct ph_log *log, const json_t *row);

json_t *ph_problem_item(struct ph_problem problem);
enum ph_severity ph_problem_item_severity(const json_t *item);
/* Returns a new ITEM as the holder of GRANT, which may be NULL, is shown it. Returns NULL if they may not see it. */
json_t *ph_problem_item_for(const struct ph_admin *admin, const struct ph_grant *grant, const json_t *item);

#endif
