/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/history_links.h"

void ph_history_links_init(struct ph_history_links *links, struct ph_bytes trace)
{
    *links = (struct ph_history_links){trace, json_object(), json_object()};
}

void ph_history_links_fini(struct ph_history_links *links)
{
    json_decref(links->copies);
    json_decref(links->queued);
}

static bool is_one_of(const json_t *event, const char *names)
{
    return ph_bytes_has_word(ph_bytes_str(names), ph_history_text(event, "event"));
}

static void update_queued(json_t *queued, const char *id, const json_t *event)
{
    const char *recipient = json_string_value(json_object_get(event, "recipient"));
    json_t *recipients = json_object_get(queued, id);
    if (recipient != NULL && is_one_of(event, "queued forwarded held")) {
        if (recipients == NULL) {
            recipients = json_object();
            json_object_set_new(queued, id, recipients);
        }
        json_object_set_new(recipients, recipient, ph_op_string(ph_history_text(event, "server")));
    } else if (recipient != NULL && is_one_of(event, "sent failed expired canceled")) {
        json_object_del(recipients, recipient);
    } else if (is_one_of(event, "canceled")) {
        json_object_clear(recipients);
    }
    if (json_object_size(recipients) == 0) {
        json_object_del(queued, id);
    }
}

void ph_history_links_add(struct ph_history_links *links, const json_t *event)
{
    const char *id = json_string_value(json_object_get(event, "message"));
    if (id == NULL || id[0] == '\0') {
        return;
    }
    if (!is_one_of(event, "stored")) {
        update_queued(links->queued, id, event);
    } else if (links->trace.len > 0 && ph_bytes_eq(ph_history_text(event, "trace"), links->trace) &&
               !ph_bytes_eq(ph_bytes_str(id), links->trace)) {
        json_object_set_new(links->copies, id, ph_op_string(ph_history_text(event, "server")));
    }
}

const char *ph_history_links_find_copy(const struct ph_history_links *links, const json_t *event)
{
    return json_string_value(ph_history_lookup(links->copies, ph_history_text(event, "message")));
}

const char *ph_history_links_find_queued(const struct ph_history_links *links, const json_t *event)
{
    json_t *recipients = ph_history_lookup(links->queued, ph_history_text(event, "message"));
    if (recipients == NULL || !is_one_of(event, "sent deferred failed expired held released canceled")) {
        return NULL;
    }
    const struct ph_bytes recipient = ph_history_text(event, "recipient");
    /* An event without a recipient is about all of them. */
    return json_string_value(recipient.len > 0 ? ph_history_lookup(recipients, recipient)
                                               : json_object_iter_value(json_object_iter(recipients)));
}

json_t *ph_history_links_ids(const struct ph_history_links *links, const json_t *events)
{
    json_t *ids = json_copy(links->copies);
    json_object_update(ids, links->queued);
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        const char *trace = json_string_value(json_object_get(event, "trace"));
        if (trace != NULL && ph_history_lookup(links->queued, ph_history_text(event, "message")) != NULL) {
            json_object_set_new(ids, trace, json_true());
        }
    }
    return ids;
}
