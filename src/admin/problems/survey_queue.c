/* SPDX-License-Identifier: Apache-2.0 */
/* The queued mail that needs attention, counted by domain. Only the oldest messages are read, so that the cost is bounded.
 * This server's other held messages are counted from memory, so that one customer's backlog does not hide them. */
#include "account/address.h"
#include "account/ids.h"
#include "admin/core/queue_rights.h"
#include "admin/problems/survey.h"
#include "auth/credential/tokens.h"
#include "auth/grant.h"
#include "base/json.h"
#include "delivery/expand/queued_names.h"
#include "delivery/policy/rules.h"
#include "queue/cassandra/lanes.h"
#include "queue/queue.h"

enum { MESSAGES_MAX = 2000, DEFERRED_HOURS = 4 };

enum fault { HELD, QUARANTINED, UNDELIVERABLE, DEFERRED, FAULT_COUNT };

static const struct {
    enum ph_problem_id problem;
    const char *description;
} faults[] = {
    [HELD] = {PH_PROBLEM_HELD, "held"},
    [QUARANTINED] = {PH_PROBLEM_QUARANTINED, "in quarantine"},
    [UNDELIVERABLE] = {PH_PROBLEM_UNDELIVERABLE, "neither delivered nor returned to the sender"},
    [DEFERRED] = {PH_PROBLEM_DEFERRED, "not delivered after 4 hours"},
};

struct tally {
    const struct ph_survey *survey;
    uint64_t now_us;
    unsigned read;
    json_t *ids;                 /* of the held messages that were read */
    json_t *counts[FAULT_COUNT]; /* "count" and "newest_us" by domain; "" for mail of none */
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
    /* A late digest has a problem of its own, which is not mailed. */
    return is_late && message->origin.entry != PH_ENTRY_PROBLEM ? DEFERRED : FAULT_COUNT;
}

/* Returns the domain of ADDRESS as a key of the domains to report on, or NULL. */
static const char *reported_domain(const struct tally *tally, const char *address)
{
    struct ph_arena *arena = &tally->survey->op->arena;
    struct ph_error invalid = {0};
    struct ph_bytes domain = {0};
    const char *at = strrchr(address, '@');
    if (at == NULL || ph_domain_canonical(ph_bytes_str(at + 1), arena, &domain, &invalid) != PH_OK) {
        return NULL;
    }
    return json_object_iter_key(json_object_iter_at(tally->survey->domains, ph_arena_strdup(arena, domain)));
}

/* Returns the present address of the owner of MESSAGE, if that is an account which still exists. Otherwise returns the queued name. */
static const char *owner_of(const struct tally *tally, const struct ph_queue_message *message)
{
    struct ph_operation *op = tally->survey->op;
    struct ph_id user = {0};
    return ph_queued_owner(op->admin->accounts, message, &user) && ph_id_is_set(user)
               ? ph_arena_strdup(&op->arena, ph_user_name(op->admin->accounts, user))
               : ph_queue_owner(message);
}

/* A message belongs to the domain of its owner, or else of its first local recipient. If that domain's administrators may not see it,
 * it is the site's. */
static void count_message(struct tally *tally, const struct ph_queue_message *message)
{
    const enum fault fault = fault_of(message, tally->now_us);
    const char *domain = reported_domain(tally, owner_of(tally, message));
    for (unsigned i = 0;
         fault != FAULT_COUNT && domain == NULL && message->user[0] == '\0' && i < message->recipient_count;
         i++) {
        domain = reported_domain(tally, message->recipients[i].address);
    }
    if (fault != FAULT_COUNT && domain != NULL) {
        const struct ph_grant grant = {PH_TOKEN_ALL, ph_bytes_str(domain)};
        domain = ph_op_queue_is_visible(&grant, tally->survey->op->admin->accounts, message) ? domain : NULL;
    }
    if (fault != FAULT_COUNT && (domain != NULL || tally->survey->is_of_site)) {
        json_t *counts = tally->counts[fault];
        const char *key = domain == NULL ? "" : domain;
        const json_t *before = json_object_get(counts, key);
        const json_int_t queued_us = (json_int_t)message->queued_us;
        const json_int_t newest_us = ph_json_number(before, "newest_us");
        json_object_set_new(counts, key,
                            json_pack("{s:I, s:I}", "count", ph_json_number(before, "count") + 1, "newest_us",
                                      queued_us > newest_us ? queued_us : newest_us));
    }
}

static int count_listed(const struct ph_queue_message *message, const char *owner, void *ctx,
                        struct ph_error *err)
{
    (void)owner;
    (void)err;
    struct tally *tally = ctx;
    tally->read++;
    if (message->is_held) {
        json_object_setn_new_nocheck(tally->ids, (const char *)&message->id, sizeof message->id, json_true());
    }
    count_message(tally, message);
    return PH_OK;
}

static void count_unlisted(const struct ph_queue_message *message, void *ctx)
{
    struct tally *tally = ctx;
    if (json_object_getn(tally->ids, (const char *)&message->id, sizeof message->id) == NULL) {
        count_message(tally, message);
    }
}

static void add_fault(struct ph_survey *survey, const struct tally *tally, enum fault fault)
{
    struct ph_arena *arena = &survey->op->arena;
    json_t *counts = tally->counts[fault];
    for (void *at = json_object_iter(counts); at != NULL; at = json_object_iter_next(counts, at)) {
        const char *domain = json_object_iter_key(at);
        const bool has_domain = domain[0] != '\0';
        const long long count = ph_json_number(json_object_iter_value(at), "count");
        const char *text =
            ph_arena_printf(arena, "%s%lld %s%s%s %s %s", tally->read < MESSAGES_MAX ? "" : "at least ",
                            count, count == 1 ? "message" : "messages", has_domain ? " of " : "", domain,
                            count == 1 ? "is" : "are", faults[fault].description);
        ph_survey_add(survey,
                      (struct ph_problem){
                          faults[fault].problem, text, .domain = has_domain ? domain : NULL,
                          .newest_us = (uint64_t)ph_json_number(json_object_iter_value(at), "newest_us")});
    }
}

/* ---- Datacenters that send nothing ---- */

struct lanes {
    json_t *waiting; /* messages, by datacenter */
    json_t *served;
};

static int count_lane(const struct ph_queue_lane *lane, void *ctx, struct ph_error *err)
{
    const struct lanes *lanes = ctx;
    (void)err;
    if (lane->is_local || strcmp(lane->state, "active") == 0) {
        json_object_set_new(lanes->served, lane->datacenter, json_true());
    } else if (strcmp(lane->state, "silent") == 0 || strcmp(lane->state, "released") == 0) {
        const json_int_t count = json_integer_value(json_object_get(lanes->waiting, lane->datacenter));
        json_object_set_new(lanes->waiting, lane->datacenter,
                            json_integer(count + (json_int_t)lane->messages));
    }
    return PH_OK;
}

static void survey_lanes(struct ph_survey *survey)
{
    struct ph_arena *arena = &survey->op->arena;
    struct lanes lanes = {json_object(), json_object()};
    struct ph_error err = {0};
    if (ph_queue_lanes_list(survey->op->admin->queue, count_lane, &lanes, &err) != PH_OK) {
        ph_survey_fail(survey, PH_PROBLEM_QUEUE_LANE, PH_PROBLEM_QUEUE_LANE, "the queue's lanes", &err);
    }
    for (void *at = json_object_iter(lanes.waiting); at != NULL;
         at = json_object_iter_next(lanes.waiting, at)) {
        const char *name = ph_arena_printf(arena, "%s", json_object_iter_key(at));
        const long long count = json_integer_value(json_object_iter_value(at));
        if (count > 0 && json_object_get(lanes.served, name) == NULL) {
            const char *text = ph_arena_printf(arena, "no server of datacenter %s sends its %lld queued %s",
                                               name, count, count == 1 ? "message" : "messages");
            ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_QUEUE_LANE, text, name,
                                                      .command = ph_arena_printf(
                                                          arena, "posthouse queue takeover %s", name)});
        }
    }
    json_decref(lanes.waiting);
    json_decref(lanes.served);
}

/* ---- The surveys ---- */

void ph_survey_queue(struct ph_survey *survey)
{
    const struct ph_admin *admin = survey->op->admin;
    struct tally tally = {survey, ph_real_us(admin->clock), .ids = json_object(),
                          .counts = {json_object(), json_object(), json_object(), json_object()}};
    struct ph_error err = {0};
    if (admin->queue != NULL &&
        ph_queue_list(admin->queue, NULL, MESSAGES_MAX, count_listed, &tally, &err) != PH_OK) {
        ph_survey_fail(survey, PH_PROBLEM_HELD, PH_PROBLEM_QUEUE_LONG, "the queue", &err);
    }
    if (tally.read >= MESSAGES_MAX) {
        ph_queue_each_held(admin->queue, count_unlisted, &tally);
        ph_survey_add(survey, (struct ph_problem){
                                  PH_PROBLEM_QUEUE_LONG,
                                  "the queue is long, and only its oldest messages were examined", "long"});
    }
    json_decref(tally.ids);
    for (enum fault fault = 0; fault < FAULT_COUNT; fault++) {
        add_fault(survey, &tally, fault);
        json_decref(tally.counts[fault]);
    }
    if (admin->queue != NULL && survey->is_of_site && !ph_db_traits(admin->db)->is_local) {
        survey_lanes(survey);
    }
}

void ph_survey_destinations(struct ph_survey *survey)
{
    struct ph_arena *arena = &survey->op->arena;
    const struct ph_rule *rule = survey->is_of_site ? ph_rules_of(survey->op->admin->accounts,
                                                                  PH_RULE_DESTINATION, PH_BYTES(""), arena)
                                                    : NULL;
    for (; rule != NULL; rule = rule->next) {
        const bool is_all = ph_bytes_eq(rule->subject, PH_BYTES(PH_RULE_SITE));
        const char *name = is_all ? "all" : ph_arena_strdup(arena, ph_bytes_from(rule->subject, 1));
        const char *shown = is_all ? "all destinations" : name;
        const char *text =
            ph_bytes_eq(rule->value, PH_BYTES(PH_DESTINATION_PAUSE))
                ? ph_arena_printf(arena, "sending to %s is paused", shown)
                : ph_arena_printf(arena, "permanent errors of %s are deferred (soft bounce)", shown);
        ph_survey_add(survey, (struct ph_problem){PH_PROBLEM_DESTINATION, text, name,
                                                  .command = ph_arena_printf(
                                                      arena, "posthouse destination resume %s", name)});
    }
}
