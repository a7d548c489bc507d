/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/history_collect.h"

#include "http/uri.h"

enum { PATH_BYTES = 7000 }; /* below the usual limit of a reverse proxy */

struct collection {
    json_t *ids;
    json_t *events;
};

static bool is_full(const struct collection *collection)
{
    return json_array_size(collection->events) > PH_HISTORY_EVENTS_MAX;
}

static bool has_id(void *ctx, const struct ph_history_line *line)
{
    const struct collection *collection = ctx;
    return ph_history_line_has_id(line, collection->ids);
}

static int take_event(void *ctx, json_t *event)
{
    const struct collection *collection = ctx;
    if (is_full(collection)) {
        return 1;
    }
    if (ph_history_lookup(collection->ids, ph_history_key(event)) != NULL) {
        json_array_append_new(collection->events, json_copy(event));
    }
    return PH_OK;
}

static void ask_peers(struct ph_history_peers *peers, struct collection *collection)
{
    struct ph_buf path = PH_BUF(2 * (size_t)PATH_BYTES);
    void *next = json_object_iter(collection->ids);
    while (next != NULL && !is_full(collection)) {
        ph_buf_clear(&path);
        ph_buf_str(&path, "/trace/events?message=");
        for (; next != NULL && path.len < PATH_BYTES; next = json_object_iter_next(collection->ids, next)) {
            ph_uri_encode(ph_bytes_first(ph_bytes_str(json_object_iter_key(next)), PH_UUID_TEXT_LEN), &path);
            ph_buf_byte(&path, '+');
        }
        ph_history_peers_ask(peers, ph_buf_cstr(&path), take_event, collection);
    }
    ph_buf_fini(&path);
}

int ph_history_collect(struct ph_operation *op, struct ph_history_peers *peers, json_t *ids, json_t *events)
{
    struct collection collection = {ids, events};
    if (json_object_size(ids) == 0) {
        return PH_OK;
    }
    struct ph_history_scan scan = {
        .range = {UINT64_MAX, UINT64_MAX}, .wants = has_id, .take = take_event, .ctx = &collection};
    for (void *next = json_object_iter(ids); next != NULL; next = json_object_iter_next(ids, next)) {
        const uint64_t since_us = ph_history_id_since(op, ph_bytes_str(json_object_iter_key(next)));
        scan.range.since_us = since_us < scan.range.since_us ? since_us : scan.range.since_us;
    }
    const int result = ph_history_read(op, &scan);
    if (result == PH_OK && peers != NULL) {
        ask_peers(peers, &collection);
    }
    return result;
}
