/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/history_visible.h"

#include "admin/operations/permission.h"

static bool covers(const struct ph_grant *grant, const json_t *event, const char *key)
{
    return ph_grant_covers_text(grant, ph_history_text(event, key));
}

/* The sender does not count: anyone can claim to be one. */
bool ph_history_is_visible(const struct ph_grant *grant, const json_t *event)
{
    return ph_history_text(event, "user").len > 0
               ? covers(grant, event, "user") || covers(grant, event, "to_user")
               : covers(grant, event, "to") || covers(grant, event, "recipient");
}

/* Returns a new string that stands for one recipient of one queued message, or NULL. */
static json_t *queued_key(const json_t *event)
{
    const char *message = json_string_value(json_object_get(event, "message"));
    const char *recipient = json_string_value(json_object_get(event, "recipient"));
    return message == NULL || recipient == NULL ? NULL : json_sprintf("%s %s", message, recipient);
}

void ph_history_keep_visible(const struct ph_grant *grant, json_t *events)
{
    if (!ph_grant_is_limited(grant)) {
        return;
    }
    json_t *queued = json_object();
    json_t *kept = json_array();
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        json_t *key = ph_history_is_visible(grant, event) ? queued_key(event) : NULL;
        if (key != NULL) {
            json_object_set_new(queued, json_string_value(key), json_true());
        }
        json_decref(key);
    }
    for (size_t i = 0; i < json_array_size(events); i++) {
        json_t *event = json_array_get(events, i);
        json_t *key = ph_history_text(event, "user").len == 0 ? queued_key(event) : NULL;
        if (ph_history_is_visible(grant, event) ||
            (key != NULL && json_object_get(queued, json_string_value(key)) != NULL)) {
            json_array_append(kept, event);
        }
        json_decref(key);
    }
    json_array_clear(events);
    json_array_extend(events, kept);
    json_decref(kept);
    json_decref(queued);
}
