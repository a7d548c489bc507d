/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `trace`: what happened to the messages that match a filter. A message may be received, sent and read on three different servers, so
 * each step covers all of them:
 *
 * 1. Select the newest messages that have a matching event.
 * 2. Collect the events of their trace ids. These name the stored copies and the queue ids.
 * 3. Collect the events that have only one of those ids, such as reads and deletions.
 *
 * In lines without a trace id, each copy is a message of its own.
 */
#include "admin/operations/functions.h"
#include "admin/operations/mail/history_collect.h"
#include "admin/operations/mail/history_visible.h"
#include "admin/operations/mail/trace_filter.h"
#include "base/local.h"

/* ---- Selecting ---- */

struct selection {
    const struct ph_trace_filter *filter;
    struct ph_accounts *accounts;
    json_t *seen;    /* the set of their keys */
    json_t *matches; /* the newest matching event of each message, newest first */
};

static bool is_match(void *ctx, const struct ph_history_line *line)
{
    const struct selection *selection = ctx;
    return ph_trace_filter_matches(selection->filter, line);
}

/* Keeps one more than the limit, which shows that there are more. */
static int take_match(void *ctx, json_t *event)
{
    const struct selection *selection = ctx;
    const struct ph_bytes id = selection->filter->id;
    const struct ph_bytes key = ph_history_key(event);
    /* The line may have had the id in text that a sender chose. */
    const bool has_id =
        id.len == 0 || ph_bytes_eq(key, id) || ph_bytes_eq(ph_history_text(event, "message"), id);
    if (has_id && ph_history_lookup(selection->seen, key) == NULL &&
        ph_history_is_visible(&selection->filter->grant, selection->accounts, event)) {
        json_object_setn_new(selection->seen, (const char *)key.ptr, key.len, json_true());
        json_array_append_new(selection->matches, json_copy(event));
    }
    return json_array_size(selection->matches) > selection->filter->limit ? 1 : PH_OK;
}

static int select_here(struct ph_operation *op, const struct ph_trace_filter *filter, json_t *matches)
{
    struct selection selection = {filter, op->admin->accounts, json_object(), matches};
    struct ph_history_scan scan = {.range = filter->range,
                                   .is_newest_first = true,
                                   .wants = is_match,
                                   .take = take_match,
                                   .ctx = &selection};
    const uint64_t id_since_us = ph_history_id_since(op, filter->id);
    scan.range.since_us = id_since_us > scan.range.since_us ? id_since_us : scan.range.since_us;
    const int result = ph_history_read(op, &scan);
    json_decref(selection.seen);
    return result;
}

static int append_event(void *ctx, json_t *event)
{
    json_array_append(ctx, event);
    return PH_OK;
}

static int select_everywhere(struct ph_operation *op, const struct ph_trace_filter *filter,
                             struct ph_history_peers *peers, json_t *matches)
{
    json_t *found = json_array();
    const int result = select_here(op, filter, found);
    if (result == PH_OK) {
        ph_history_peers_ask(peers, ph_arena_printf(&op->arena, "/trace/matches?%s", filter->query),
                             append_event, found);
    }
    /* Sort from the oldest, so that events of the same millisecond stay in order. */
    json_t *sorted = json_array();
    for (size_t i = json_array_size(found); i-- > 0;) {
        json_array_append(sorted, json_array_get(found, i));
    }
    ph_history_sort(sorted);
    struct selection selection = {filter, op->admin->accounts, json_object(), matches};
    size_t left = json_array_size(sorted);
    while (left > 0 && take_match(&selection, json_array_get(sorted, left - 1)) == PH_OK) {
        left--;
    }
    json_decref(selection.seen);
    json_decref(sorted);
    json_decref(found);
    return result;
}

/* ---- Collecting ---- */

static void add_id(json_t *ids, struct ph_bytes id, struct ph_bytes value)
{
    json_object_setn_new(ids, (const char *)id.ptr, id.len, ph_op_string(value));
}

/* Appends the events of the selected messages to EVENTS. TRACES gets the trace id of each copy and queue id. */
static int collect(struct ph_operation *op, struct ph_history_peers *peers, json_t *keys, json_t *events,
                   json_t *traces)
{
    const int result = ph_history_collect(op, peers, keys, events);
    json_auto_t *others = json_object();
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        const struct ph_bytes id = ph_history_text(event, "message");
        const struct ph_bytes key = ph_history_key(event);
        if (id.len > 0 && !ph_bytes_eq(id, key)) {
            add_id(traces, id, key);
            if (ph_history_lookup(keys, id) == NULL) {
                add_id(others, id, key);
            }
        }
    }
    PH_TRY(result);
    return ph_history_collect(op, peers, others, events);
}

/* Names MESSAGE after its first event with a sender. Reports and journal copies, whose sender is empty, count only if there is no other. */
static void inherit(json_t *message, const json_t *event)
{
    json_t *sender = json_object_get(event, "sender");
    json_t *known = json_object_get(message, "sender");
    if (sender != NULL &&
        (known == NULL || (json_string_length(known) == 0 && json_string_length(sender) > 0))) {
        json_object_set(message, "sender", sender);
        json_object_del(message, "message_id");
        json_object_del(message, "from");
    }
    static const char *const fields[] = {"message_id", "from"};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        json_t *value = json_object_get(event, fields[i]);
        if (value != NULL && json_object_get(message, fields[i]) == NULL &&
            json_equal(sender, json_object_get(message, "sender"))) {
            json_object_set(message, fields[i], value);
        }
    }
}

/* Returns an array of messages with their events, in the order of their first events. */
static json_t *group(const struct ph_grant *grant, struct ph_accounts *accounts, json_t *events,
                     const json_t *traces)
{
    json_t *messages = json_array();
    json_auto_t *by_id = json_object();
    ph_history_sort(events);
    for (size_t i = 0; i < json_array_size(events); i++) {
        json_t *event = json_array_get(events, i);
        const json_t *trace = ph_history_lookup(traces, ph_history_key(event));
        const struct ph_bytes id =
            trace == NULL ? ph_history_key(event) : ph_bytes_str(json_string_value(trace));
        json_t *message = ph_history_lookup(by_id, id);
        if (message == NULL) {
            message = json_pack("{s:o, s:[]}", "id", ph_op_string(id), "events");
            json_object_setn(by_id, (const char *)id.ptr, id.len, message);
            json_array_append_new(messages, message);
        }
        inherit(message, event);
        json_array_append_new(json_object_get(message, "events"), ph_history_shown(grant, accounts, event));
    }
    return messages;
}

/* Puts the messages of MATCHES into the result. */
static int report(struct ph_operation *op, const struct ph_trace_filter *filter,
                  struct ph_history_peers *peers, const json_t *matches)
{
    json_auto_t *keys = json_object();
    json_auto_t *events = json_array();
    json_auto_t *traces = json_object();
    const bool has_more = json_array_size(matches) > filter->limit;
    for (size_t i = has_more ? filter->limit : json_array_size(matches); i-- > 0;) {
        json_t *match = json_array_get(matches, i);
        const struct ph_bytes key = ph_history_key(match);
        if (key.len > 0) {
            add_id(keys, key, key);
        } else {
            json_array_append(events, match); /* a refusal without an id has no other events */
        }
    }
    if (filter->has_only_id && json_object_size(keys) == 0) {
        add_id(keys, filter->id,
               filter->id); /* a client stored it, or its delivery is older than the history */
    }
    const int result = collect(op, peers, keys, events, traces);
    const bool is_truncated = json_array_size(events) > PH_HISTORY_EVENTS_MAX;
    ph_history_keep_visible(&filter->grant, op->admin->accounts, events);
    json_object_set_new(op->result, "messages", group(&filter->grant, op->admin->accounts, events, traces));
    json_object_set_new(op->result, "more", json_boolean(has_more));
    json_object_set_new(op->result, "truncated", json_boolean(is_truncated));
    json_object_set(op->result, "unanswered", peers->unanswered);
    return result;
}

/* ---- Operations ---- */

static int check_history(struct ph_operation *op)
{
    return op->admin->history_days > 0 ? PH_OK : ph_fail(op->err, PH_EINVALID, PH_HISTORY_IS_OFF);
}

static int read_filter(struct ph_operation *op, struct ph_trace_filter *out_filter)
{
    PH_TRY(ph_trace_filter_read(op, out_filter));
    return check_history(op);
}

int ph_op_trace(struct ph_operation *op)
{
    struct ph_trace_filter filter;
    int result = read_filter(op, &filter);
    if (result != PH_OK) {
        return result;
    }
    struct ph_history_peers peers;
    ph_history_peers_init(&peers, op);
    json_t *matches = json_array();
    result = select_everywhere(op, &filter, &peers, matches);
    if (result == PH_OK) {
        result = report(op, &filter, &peers, matches);
    }
    json_decref(matches);
    ph_history_peers_fini(&peers);
    return result;
}

/* Lists EVENTS unless RESULT is a failure, and releases them. */
static int list_events(struct ph_operation *op, int result, json_t *events)
{
    for (size_t i = 0; result == PH_OK && i < json_array_size(events); i++) {
        result = ph_op_item(op, json_incref(json_array_get(events, i)));
    }
    json_decref(events);
    return result;
}

int ph_op_trace_matches(struct ph_operation *op)
{
    struct ph_trace_filter filter;
    json_t *matches = json_array();
    const int result = read_filter(op, &filter);
    return list_events(op, result == PH_OK ? select_here(op, &filter, matches) : result, matches);
}

int ph_op_trace_events(struct ph_operation *op)
{
    struct ph_bytes rest = {0};
    int result = ph_op_text(op, "ids", &rest);
    json_auto_t *ids = json_object();
    for (struct ph_bytes id; (id = ph_bytes_next_word(&rest)).len > 0;) {
        add_id(ids, id, id);
    }
    if (result == PH_OK) {
        result = check_history(op);
    }
    json_t *events = json_array();
    if (result == PH_OK) {
        result = ph_history_collect(op, NULL, ids, events);
    }
    return list_events(op, result, events);
}
