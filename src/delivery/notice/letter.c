/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/notice/letter.h"

enum { QUEUE_MAX = 1000, LAST_US = 5000000 /* for what waits at the end: of one command, all of it */ };

int ph_letters_start(struct ph_deliveries *deliveries, struct ph_error *err)
{
    return deliveries->options.mailboxes == NULL
               ? PH_OK
               : ph_jobs_new(1, QUEUE_MAX, "ph-letters", &deliveries->letters, err);
}

bool ph_letters_are_ending(const struct ph_deliveries *deliveries)
{
    uint64_t until_us = atomic_load(&deliveries->letters_until_us);
    return until_us != 0 && ph_mono_us(deliveries->options.clock) >= until_us;
}

int ph_letters_submit(struct ph_deliveries *deliveries, struct ph_job *job, bool is_answer)
{
    int result = is_answer && ph_jobs_waiting(deliveries->letters) >= QUEUE_MAX / 2
                     ? PH_EBUSY
                     : ph_jobs_submit(deliveries->letters, job);
    if (result != PH_OK) {
        ph_log_event(deliveries->options.log, PH_LOG_INFO, "letter-dropped",
                     "%s was dropped: too many server-generated messages are queued",
                     is_answer ? "a vacation reply or notification" : "a quota warning");
    }
    return result;
}

void ph_letters_stop(struct ph_deliveries *deliveries)
{
    if (deliveries->letters != NULL) {
        atomic_store(&deliveries->letters_until_us, ph_mono_us(deliveries->options.clock) + LAST_US);
        ph_jobs_free(&deliveries->letters);
    }
}

int ph_letter_send(struct ph_delivery **delivery, struct ph_bytes text, struct ph_error *err)
{
    const struct ph_trace trace = {.protocol = "local", .tls = "", .is_utf8 = true};
    int result = ph_delivery_write(*delivery, text, err);
    if (result == PH_OK) {
        result = ph_delivery_finish(*delivery, &trace);
        *err = *ph_delivery_error(*delivery);
    }
    ph_delivery_free(delivery);
    return result;
}
