/* SPDX-License-Identifier: Apache-2.0 */
/* The queued mail that needs attention, counted by domain. Only the oldest messages are read, so that the cost is bounded. */
#include "account/address.h"
#include "admin/operations/queue/queue-private.h"
#include "admin/operations/server/attention-private.h"
#include "outbound/runner.h"
#include "queue/queue.h"

enum { MESSAGES_MAX = 2000, DEFERRED_HOURS = 4 };

enum fault { HELD, QUARANTINED, UNDELIVERABLE, DEFERRED, FAULT_COUNT };

static const struct {
    const char *state;
    enum ph_severity severity;
    const char *page;
    const char *description;
} faults[] = {
    [HELD] = {"held", PH_SEVERITY_WARNING, "#/queue?state=held", "held"},
    [QUARANTINED] = {"quarantined", PH_SEVERITY_NOTICE, "#/quarantine", "in quarantine"},
    [UNDELIVERABLE] = {"undeliverable", PH_SEVERITY_WARNING, "#/queue?state=undeliverable",
                       "neither delivered nor returned to the sender"},
    [DEFERRED] = {"deferred", PH_SEVERITY_WARNING, "#/queue?state=deferred", "not delivered after 4 hours"},
};

struct survey {
    const struct ph_attention *attention;
    uint64_t now_us;
    unsigned read;
    json_t *counts[FAULT_COUNT]; /* by domain; "" for mail of none */
};

static enum fault fault_of(const struct ph_queue_message *message, uint64_t now_us)
{
    if (message->hold == PH_HOLD_UNDELIVERABLE) {
        return UNDELIVERABLE;
    }
    if (message->is_held) {
        return message->hold == PH_HOLD_QUARANTINE ? QUARANTINED : HELD;
    }
    const uint64_t due_us =
        message->not_before_us > message->queued_us ? message->not_before_us : message->queued_us;
    const bool is_late = message->attempts > 0 && due_us + (UINT64_C(3600000000) * DEFERRED_HOURS) <= now_us;
    return is_late ? DEFERRED : FAULT_COUNT;
}

/* Returns the domain of ADDRESS as a key of the domains to report on, or NULL. */
static const char *reported_domain(const struct survey *survey, const char *address)
{
    struct ph_arena *arena = &survey->attention->op->arena;
    struct ph_error invalid = {0};
    struct ph_bytes domain = {0};
    const char *at = strrchr(address, '@');
    if (at == NULL || ph_domain_canonical(ph_bytes_str(at + 1), arena, &domain, &invalid) != PH_OK) {
        return NULL;
    }
    return json_object_iter_key(
        json_object_iter_at(survey->attention->domains, ph_arena_strdup(arena, domain)));
}

/* A message belongs to the domain of its owner. One without an account belongs to that of its first local recipient. */
static int count_message(const struct ph_queue_message *message, const char *owner, void *ctx,
                         struct ph_error *err)
{
    (void)owner;
    (void)err;
    struct survey *survey = ctx;
    const enum fault fault = fault_of(message, survey->now_us);
    const char *domain = reported_domain(survey, ph_queue_owner(message));
    for (unsigned i = 0;
         fault != FAULT_COUNT && domain == NULL && message->user[0] == '\0' && i < message->recipient_count;
         i++) {
        domain = reported_domain(survey, message->recipients[i].address);
    }
    survey->read++;
    const struct ph_operation *op = survey->attention->op;
    const struct ph_op_queue_filter filter = {.grant = op->request->grant, .accounts = op->admin->accounts};
    if (fault != FAULT_COUNT && (domain != NULL || survey->attention->is_of_site) &&
        ph_op_queue_is_visible(&filter, message)) {
        json_t *counts = survey->counts[fault];
        const char *key = domain == NULL ? "" : domain;
        json_object_set_new(counts, key, json_integer(json_integer_value(json_object_get(counts, key)) + 1));
    }
    return PH_OK;
}

static void add_fault(struct ph_attention *attention, const struct survey *survey, enum fault fault)
{
    struct ph_arena *arena = &attention->op->arena;
    const char *state = faults[fault].state;
    json_t *counts = survey->counts[fault];
    for (void *at = json_object_iter(counts); at != NULL; at = json_object_iter_next(counts, at)) {
        const char *domain = json_object_iter_key(at);
        const bool has_domain = domain[0] != '\0';
        const long long count = json_integer_value(json_object_iter_value(at));
        const char *text =
            ph_arena_printf(arena, "%s%lld %s%s%s %s %s", survey->read < MESSAGES_MAX ? "" : "at least ",
                            count, count == 1 ? "message" : "messages", has_domain ? " of " : "", domain,
                            count == 1 ? "is" : "are", faults[fault].description);
        ph_attention_add(attention, (struct ph_attention_item){
                                        state, faults[fault].severity, text,
                                        ph_arena_printf(arena, "posthouse queue list --state %s", state),
                                        faults[fault].page, has_domain ? domain : NULL});
    }
}

void ph_attention_of_queue(struct ph_attention *attention)
{
    const struct ph_admin *admin = attention->op->admin;
    struct survey survey = {attention, ph_real_us(admin->clock),
                            .counts = {json_object(), json_object(), json_object(), json_object()}};
    struct ph_error err = {0};
    if (admin->queue != NULL &&
        ph_queue_list(admin->queue, NULL, MESSAGES_MAX, count_message, &survey, &err) != PH_OK) {
        ph_attention_add_failure(attention, "queue", "the queue", &err);
    }
    if (survey.read >= MESSAGES_MAX) {
        ph_attention_add(attention, (struct ph_attention_item){
                                        "queue", PH_SEVERITY_NOTICE,
                                        "the queue is long, and only its oldest messages were examined",
                                        "posthouse queue list", "#/queue"});
    }
    if (attention->is_of_site && admin->runner != NULL && ph_runner_is_hold_full(admin->runner)) {
        ph_attention_add(
            attention,
            (struct ph_attention_item){
                "undeliverable-limit", PH_SEVERITY_CRITICAL,
                "held mail has reached outbound.undeliverable_bytes, so further mail that can be neither delivered nor returned is lost",
                "posthouse queue list --state undeliverable", faults[UNDELIVERABLE].page});
    }
    for (enum fault fault = 0; fault < FAULT_COUNT; fault++) {
        add_fault(attention, &survey, fault);
        json_decref(survey.counts[fault]);
    }
}
