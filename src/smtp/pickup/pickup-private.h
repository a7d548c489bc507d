/* SPDX-License-Identifier: Apache-2.0 */
/* One attempt to deliver a spool file. */
#ifndef PH_SMTP_PICKUP_PICKUP_PRIVATE_H
#define PH_SMTP_PICKUP_PICKUP_PRIVATE_H

#include "smtp/parameters.h"
#include "smtp/pickup/directory.h"
#include "smtp/pickup/pickup.h"

struct ph_pickup_attempt {
    const struct ph_pickup_options *options;
    const char *name;
    uid_t uid;
    uint64_t submitted_us;
    struct ph_local_submission submission;
    struct ph_smtp_mail_parameters mail;
    struct ph_smtp_rcpt_parameters rcpt;
    struct ph_queue_result *results; /* one for each recipient, in the submission's arena */
    const char *trace;               /* the id of the delivery */
    struct ph_error trouble;         /* behind a temporary result, for the log */
    bool is_expired;
    bool is_body_withheld; /* from the DSN, because a filter refused it or it was not read to its end */
};

/* Begins a log line about the file. */
void ph_pickup_log(const struct ph_pickup_attempt *attempt, struct ph_log_line *line, enum ph_log_level level,
                   const char *event);

/* Reads the message from FD, offers it to each recipient, and sets the results (deliver.c). It fails, temporarily, only if it cannot
 * get that far. */
int ph_pickup_deliver(struct ph_pickup_attempt *attempt, int fd, struct ph_error *err) PH_MUST_USE;
/* Like ph_delivery_add_recipient, but checks the syntax of ADDRESS as RCPT does. */
int ph_pickup_add_address(struct ph_pickup_attempt *attempt, struct ph_delivery *delivery,
                          const char *address, unsigned *out_index, struct ph_error *err) PH_MUST_USE;
/* Reports whether recipient number INDEX has failed permanently, or has expired. */
static inline bool ph_pickup_has_failed(const struct ph_pickup_attempt *attempt, size_t index)
{
    const enum ph_queue_state state = attempt->results[index].state;
    return state == PH_QUEUE_FAILED || (state == PH_QUEUE_PENDING && attempt->is_expired);
}
/* Sends a DSN for those recipients; there must be one (return.c). PH_ENOTFOUND: the report has no possible recipient. */
int ph_pickup_return(struct ph_pickup_attempt *attempt, struct ph_error *err) PH_MUST_USE;

#endif
