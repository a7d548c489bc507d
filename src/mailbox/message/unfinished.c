/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/message/unfinished.h"

#include "base/mem.h"
#include "mailbox/mailbox-private.h"

enum { BATCH = 250 };

struct queued {
    struct ph_retry retry;
    struct ph_mailboxes *mailboxes;
    struct ph_unfinished write;
    struct ph_news_item items[];
};

static int attempt(struct ph_retry *retry, struct ph_error *err)
{
    struct queued *queued = (struct queued *)retry;
    const bool was_bulk = ph_db_set_bulk(true);
    const int result = queued->mailboxes->backend->settle_write(queued->mailboxes, &queued->write, true, err);
    (void)ph_db_set_bulk(was_bulk);
    return result;
}

void ph_unfinished_queue(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write, unsigned delay_ms)
{
    for (size_t at = 0; at < write->count; at += BATCH) {
        const size_t size = write->count - at < BATCH ? write->count - at : BATCH;
        const size_t bytes = sizeof(struct queued) + (size * sizeof *write->items);
        struct queued *queued = ph_zalloc(bytes);
        queued->retry = (struct ph_retry){.attempt = attempt,
                                          .what = "complete an interrupted change of messages",
                                          .bytes = bytes,
                                          .again_ms = PH_UNFINISHED_LATE_WRITE_MS};
        queued->mailboxes = mailboxes;
        queued->write = *write;
        queued->write.items = memcpy(queued->items, write->items + at, size * sizeof *write->items);
        queued->write.count = size;
        ph_retries_add(mailboxes->node.retries, &queued->retry, delay_ms);
    }
}

void ph_unfinished_settle(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write)
{
    struct ph_unfinished rest = *write;
    if (rest.count > 0 &&
        (mailboxes->backend->settle_write(mailboxes, &rest, false, &(struct ph_error){0}) != PH_OK ||
         rest.needs_all_datacenters)) {
        ph_unfinished_queue(mailboxes, &rest, PH_UNFINISHED_DELAY_MS);
    }
}

bool ph_unfinished_catch_up(struct ph_mailboxes *mailboxes, struct ph_unfinished *write)
{
    write->needs_all_datacenters = ph_db_may_lag(mailboxes->db);
    return write->count > 0 && !mailboxes->caps.has_transactions &&
           mailboxes->backend->settle_write(mailboxes, write, true, &(struct ph_error){0}) == PH_OK;
}

struct watch {
    struct ph_plan_hook hook;
    struct ph_mailboxes *mailboxes;
    struct ph_unfinished write;
};

static void on_done(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    const struct watch *watch = (const struct watch *)hook;
    (void)plan;
    if (result == PH_EUNKNOWN_OUTCOME || (result == PH_OK && watch->write.needs_all_datacenters)) {
        ph_unfinished_queue(watch->mailboxes, &watch->write, PH_UNFINISHED_DELAY_MS);
    }
}

void ph_unfinished_watch(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write,
                         struct ph_plan *plan)
{
    if (write->count > 0 && !mailboxes->caps.has_transactions) {
        struct watch *watch = ph_arena_alloc(plan->arena, sizeof *watch);
        *watch = (struct watch){{.done = on_done}, mailboxes, *write};
        ph_plan_hook_add(plan, &watch->hook);
    }
}
