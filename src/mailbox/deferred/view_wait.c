/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In profile `deferred`: how long nobody tries to give numbers after it has failed.
 */
#include "base/problems.h"
#include "mailbox/deferred/backend.h"
#include "mailbox/view/views-private.h"

/* After it was found that a mailbox cannot be given numbers now: what came waits, and nobody who looks waits with it. One alone says nothing
 * of other mailboxes, which have other replicas and other rows. */
static const uint64_t AGAIN_US = 5ULL * 1000 * 1000;
static const uint64_t SLOW_US = 500ULL * 1000;

int ph_view_wait_check(struct ph_mailboxes *mailboxes, struct ph_view *view, struct ph_error *err)
{
    const uint64_t now_us = ph_mono_us(mailboxes->clock);
    return now_us >= atomic_load(&ph_deferred_view_of(view)->allot_after_us) &&
                   now_us >= atomic_load(&ph_deferred_of(mailboxes)->allot_after_us)
               ? PH_OK
               : ph_fail(err, PH_EUNAVAILABLE, "a recent attempt to assign UIDs in this mailbox failed");
}

/* Reads a partition that no mailbox has from every datacenter. If that times out too, the link is down and Cassandra has not noticed yet.
 * All mailboxes then back off, or a list of folders would time out once for each. A quick failure needs no backoff. */
static void probe_link(struct ph_mailboxes *mailboxes, uint64_t now_us)
{
    const struct ph_uuid unused = ph_uuid_gen_next(mailboxes->ids);
    struct ph_error ignored = {0};
    const int result = ph_deferred_check_uids_available(mailboxes, &unused, &ignored);
    const uint64_t end_us = ph_mono_us(mailboxes->clock);
    if (result != PH_OK && end_us - now_us >= SLOW_US) {
        atomic_store(&ph_deferred_of(mailboxes)->allot_after_us, end_us + AGAIN_US);
    }
}

void ph_view_wait_begin(struct ph_mailboxes *mailboxes, struct ph_view *view, const struct ph_error *why)
{
    uint64_t now_us = ph_mono_us(mailboxes->clock);
    if (ph_view_wait_check(mailboxes, view, NULL) != PH_OK) {
        return;
    }
    if (why->code == PH_ELIMIT) { /* the checks of the server find an outage */
        char id[PH_UUID_TEXT_LEN + 1];
        char text[sizeof why->text + 96];
        ph_uuid_format(&view->mailbox, id);
        (void)snprintf(text, sizeof text, "IMAP lacks the new mail of the mailbox %s: %s", id, why->text);
        ph_problem_raise(mailboxes->log, &(struct ph_problem){PH_PROBLEM_UIDS, text, id});
    }
    const uint64_t own_us = atomic_exchange(&ph_deferred_view_of(view)->allot_after_us, now_us + AGAIN_US);
    const uint64_t last_us = atomic_exchange(&ph_deferred_of(mailboxes)->last_wait_us, now_us + AGAIN_US);
    if (now_us >= atomic_load(&ph_deferred_of(mailboxes)->warn_after_us)) {
        struct ph_log_line line;
        atomic_store(&ph_deferred_of(mailboxes)->warn_after_us, now_us + AGAIN_US);
        ph_log_begin(&line, mailboxes->log, PH_LOG_WARNING, "numbers-wait");
        ph_log_error(&line, why);
        ph_log_end(&line);
        if (last_us != 0 && last_us != own_us && now_us < last_us + AGAIN_US) { /* two mailboxes in a row */
            probe_link(mailboxes, now_us);
        }
    }
}
