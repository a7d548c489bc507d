/* SPDX-License-Identifier: Apache-2.0 */
/* The milters see one SMTP session with one transaction, as they do for Postfix's non_smtpd_milters. */
#include "delivery/filter/run.h"

#include "base/wait.h"
#include "delivery/delivery-private.h"
#include "delivery/filter/chain.h"
#include "net/pool.h"

enum { REPLY_TEXT_MAX = 160 };

struct run {
    struct ph_delivery *delivery;
    struct ph_filter_chain *chain;
    struct ph_smtp_filter_call call;
    struct ph_wait wait;
};

/* Returns whether the filters let the message continue. */
static bool passes(struct run *run, enum ph_smtp_stage stage)
{
    run->call.stage = stage;
    ph_wait_init(&run->wait);
    for (bool is_complete = ph_filter_chain_start(run->chain, &run->call); !is_complete;
         is_complete = ph_filter_chain_continue(run->chain)) {
        ph_pool_blocking_begin();
        (void)ph_wait_end(&run->wait);
        ph_pool_blocking_end();
        ph_wait_init(&run->wait);
    }
    ph_wait_wake(&run->wait); /* no filter has the last wait, so end it here */
    (void)ph_wait_end(&run->wait);
    return ph_filter_chain_call(run->chain)->verdict == PH_SMTP_CONTINUE;
}

static bool passes_all(struct run *run)
{
    struct ph_delivery *delivery = run->delivery;
    if (!passes(run, PH_SMTP_STAGE_CONNECT) || !passes(run, PH_SMTP_STAGE_HELO)) {
        return false;
    }
    run->call.delivery = delivery;
    run->call.sender = ph_arena_strdup(&delivery->arena, delivery->sender);
    bool has_passed = passes(run, PH_SMTP_STAGE_MAIL);
    for (unsigned i = 0; has_passed && i < delivery->recipient_count; i++) {
        run->call.recipient = ph_arena_strdup(&delivery->arena, delivery->recipients[i].address);
        run->call.recipient_index = i;
        has_passed = passes(run, PH_SMTP_STAGE_RCPT);
    }
    run->call.recipient = NULL;
    return has_passed && passes(run, PH_SMTP_STAGE_DATA) && passes(run, PH_SMTP_STAGE_MESSAGE);
}

static void describe_client(struct run *run, const struct ph_trace *trace)
{
    struct ph_delivery *delivery = run->delivery;
    struct ph_arena *arena = &delivery->arena;
    run->call = (struct ph_smtp_filter_call){
        .helo =
            trace->helo.len > 0 ? ph_arena_strdup(arena, trace->helo) : delivery->shared->options.hostname,
        .may_relay = ph_delivery_has(delivery, PH_ORIGIN_RELAYS),
        .parameters = "",
    };
    if (ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN)) {
        run->call.user = ph_arena_strdup(arena, ph_delivery_name(delivery, delivery->origin.account));
        run->call.mechanism = "HTTP";
    }
}

/* The error has the first line of the reply, in printable ASCII. */
static int refuse(const struct run *run)
{
    struct ph_delivery *delivery = run->delivery;
    const struct ph_smtp_filter_call *call = ph_filter_chain_call(run->chain);
    const char *reply = ph_filter_chain_refuse(run->chain, true);
    char text[REPLY_TEXT_MAX] = "";
    for (size_t i = 0; i < sizeof text - 1 && strchr("\r\n", reply[i]) == NULL; i++) {
        text[i] = (char)(reply[i] >= ' ' && reply[i] < 0x7F ? reply[i] : '?');
    }
    const int result = reply[0] == '5' ? PH_EDENIED : PH_EUNAVAILABLE;
    delivery->refusal = PH_REFUSAL_FILTER;
    return ph_fail(&delivery->error, result, "a filter refused %.60s: %s",
                   call->recipient != NULL ? call->recipient : "the message", text);
}

int ph_filters_run(struct ph_delivery *delivery, const struct ph_trace *trace)
{
    static const struct ph_address local = {.family = PH_ADDRESS_UNIX};
    const struct ph_entry_info *entry = ph_entry_info(delivery->origin.entry);
    if (entry->milter_protocol == NULL || delivery->is_resumed || delivery->is_dry_run ||
        delivery->failure != PH_OK) {
        return PH_OK;
    }
    struct run run = {.delivery = delivery};
    const struct ph_filter_client client = {
        .log = delivery->shared->options.log,
        .session = delivery->origin.by.session,
        .protocol = entry->name,
        .entry = delivery->origin.entry,
        .peer = delivery->origin.by.peer != NULL ? *delivery->origin.by.peer : local,
        .local = local,
        .resume = ph_wait_wake,
        .ctx = &run.wait,
    };
    run.chain = ph_filter_chain_open(delivery->shared, NULL, &client);
    if (run.chain == NULL) {
        return PH_OK;
    }
    describe_client(&run, trace);
    int result = PH_FILTERS_DISCARDED;
    if (passes_all(&run)) {
        result = ph_delivery_has_recipients(delivery) ? PH_OK : PH_FILTERS_DISCARDED;
    } else if (ph_filter_chain_call(run.chain)->verdict == PH_SMTP_DISCARD) {
        ph_filter_note_discard(delivery, ph_filter_chain_decider(run.chain));
        ph_delivery_remove_all(delivery);
    } else {
        result = refuse(&run);
    }
    ph_filter_chain_close(&run.chain);
    return result;
}
