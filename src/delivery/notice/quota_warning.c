/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mail to a user whose account is getting full. It goes into his INBOX whatever the quota is, and by no alias or forward: who reads it
 * is to be the one who can delete.
 */
#include "delivery/notice/quota_warning.h"

#include <stdlib.h>

#include "base/jobs.h"
#include "base/mem.h"
#include "base/problems.h"
#include "delivery/language/choice.h"
#include "delivery/notice/letter.h"
#include "mailbox/user/quota.h"

struct warning {
    struct ph_job job;
    struct ph_deliveries *deliveries;
    size_t user_len;
    char user[];
};

static int deliver(struct ph_deliveries *deliveries, struct ph_id user, struct ph_bytes text,
                   struct ph_error *err)
{
    const struct ph_target target = {user, PH_BYTES("INBOX")};
    struct ph_delivery *delivery =
        ph_delivery_new(deliveries, &(struct ph_origin){.entry = PH_ENTRY_QUOTA}, PH_BYTES(""));
    int result = ph_delivery_add_target(delivery, &target, err);
    if (result == PH_OK) {
        return ph_letter_send(&delivery, text, err);
    }
    ph_delivery_free(&delivery);
    return result;
}

static void log_warning(const struct ph_deliveries_options *options, struct ph_id user, unsigned percent,
                        int result, const struct ph_error *err)
{
    struct ph_log_line line;
    ph_log_begin(&line, options->log, result == PH_OK ? PH_LOG_INFO : PH_LOG_ERROR, "quota-warning");
    ph_log_bytes(&line, "user", ph_user_name(options->accounts, user));
    ph_log_u64(&line, "percent", percent);
    if (result != PH_OK) {
        ph_log_error(&line, err);
    } else {
        ph_problem_clear(options->log, PH_PROBLEM_NOTICES, NULL);
    }
    ph_log_end(&line);
}

static struct ph_quota_template template_of(struct ph_deliveries *deliveries)
{
    pthread_mutex_lock(&deliveries->lock);
    const struct ph_quota_template template = deliveries->quota_template;
    pthread_mutex_unlock(&deliveries->lock);
    return template;
}

/* He may have deleted mail since, or the sum was too high. */
static void warn(struct ph_job *job)
{
    struct warning *warning = (struct warning *)job;
    const struct ph_deliveries_options *options = &warning->deliveries->options;
    const struct ph_access access = {.is_administrator = true};
    struct ph_id user = ph_id_stored(ph_bytes_of(warning->user, warning->user_len));
    const struct ph_bytes name = ph_user_name(options->accounts, user);
    struct ph_quota quota = {0};
    struct ph_error err = {0};
    if (ph_letters_are_ending(warning->deliveries)) {
        free(warning);
        return;
    }
    int result = ph_quota_get(options->mailboxes, &access, user, &quota, &err);
    if (result != PH_OK || ph_quota_warning(options->mailboxes, &quota) > 0) {
        struct ph_buf text = PH_BUF(SIZE_MAX); /* the template's length is limited */
        if (result == PH_OK) {
            const struct ph_quota_letter letter = {options->hostname, ph_real_us(options->clock), name,
                                                   &quota,
                                                   ph_wording_for(warning->deliveries, name, PH_BYTES(""))};
            const struct ph_quota_template template = template_of(warning->deliveries);
            ph_quota_letter_put(&text, &template, &letter);
            result = deliver(warning->deliveries, user, ph_buf_view(&text), &err);
        }
        log_warning(options, user, ph_quota_percent(&quota), result, &err);
        ph_buf_fini(&text);
    }
    free(warning);
}

/* On a thread of the store. */
static void crossed(void *ctx, struct ph_id user, unsigned percent)
{
    (void)percent;
    struct ph_deliveries *deliveries = ctx;
    struct warning *warning = ph_alloc(sizeof *warning + user.text.len);
    warning->job.run = warn;
    warning->deliveries = deliveries;
    warning->user_len = user.text.len;
    memcpy(warning->user, user.text.ptr, user.text.len);
    if (ph_letters_submit(deliveries, &warning->job, user, false) != PH_OK) {
        free(warning);
    }
}

void ph_quota_warnings_set_template(struct ph_deliveries *deliveries,
                                    const struct ph_quota_template *template)
{
    pthread_mutex_lock(&deliveries->lock);
    deliveries->quota_template = *template;
    pthread_mutex_unlock(&deliveries->lock);
}

void ph_quota_warnings_start(struct ph_deliveries *deliveries)
{
    struct ph_mailboxes *mailboxes = deliveries->options.mailboxes;
    if (mailboxes != NULL && ph_quota_has_warnings(mailboxes)) {
        ph_quota_watch(mailboxes, crossed, deliveries);
    }
}

void ph_quota_warnings_stop(struct ph_deliveries *deliveries)
{
    struct ph_mailboxes *mailboxes = deliveries->options.mailboxes;
    if (mailboxes != NULL && ph_quota_has_warnings(mailboxes)) {
        ph_quota_watch(mailboxes, NULL, NULL);
    }
}
