/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/history_visible.h"

#include "admin/operations/permission.h"

/* Returns AT_US, or the time of the id KEY if that is earlier. */
static uint64_t earlier_of(uint64_t at_us, const json_t *event, const char *key)
{
    struct ph_uuid id;
    const bool has_time = ph_uuid_parse(ph_history_text(event, key), &id) == PH_OK && ph_uuid_is_time(&id);
    return has_time && ph_uuid_unix_us(&id) < at_us ? ph_uuid_unix_us(&id) : at_us;
}

/* Queued mail causes events long after it arrived. An event of the queue has a recipient, and its message is the queued one. */
static uint64_t arrival_of(const json_t *event)
{
    const uint64_t at_us = earlier_of(ph_history_time_us(event), event, "trace");
    return ph_history_text(event, "recipient").len > 0 ? earlier_of(at_us, event, "message") : at_us;
}

/* The sender does not count: anyone can claim to be one. */
bool ph_history_is_visible(const struct ph_grant *grant, struct ph_accounts *accounts, const json_t *event)
{
    if (!ph_grant_is_limited(grant)) {
        return true;
    }
    /* Where another customer sends mail on is private, even if the mail came through one of the caller's addresses. */
    const struct ph_bytes owner = ph_history_text(event, "owner");
    if (owner.len > 0 && !ph_grant_covers_text(grant, owner)) {
        return false;
    }
    const uint64_t at_us = arrival_of(event);
    const struct ph_bytes user = ph_history_text(event, "user");
    if (user.len > 0) {
        return ph_grant_covers_user_at(grant, accounts, user, ph_history_account(event, "user_id"), at_us) ||
               ph_grant_covers_user_at(grant, accounts, ph_history_text(event, "to_user"),
                                       ph_history_account(event, "to_user_id"), at_us);
    }
    return ph_grant_covers_at(grant, accounts, ph_history_text(event, "to"), at_us) ||
           ph_grant_covers_at(grant, accounts, ph_history_text(event, "recipient"), at_us);
}

/* Returns a new string that stands for one recipient of one queued message, or NULL. */
static json_t *queued_key(const json_t *event)
{
    const char *message = json_string_value(json_object_get(event, "message"));
    const char *recipient = json_string_value(json_object_get(event, "recipient"));
    return message == NULL || recipient == NULL ? NULL : json_sprintf("%s %s", message, recipient);
}

void ph_history_keep_visible(const struct ph_grant *grant, struct ph_accounts *accounts, json_t *events)
{
    if (!ph_grant_is_limited(grant)) {
        return;
    }
    json_auto_t *queued = json_object();
    json_auto_t *kept = json_array();
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        json_auto_t *key = ph_history_is_visible(grant, accounts, event) ? queued_key(event) : NULL;
        if (key != NULL) {
            json_object_set_new(queued, json_string_value(key), json_true());
        }
    }
    for (size_t i = 0; i < json_array_size(events); i++) {
        json_t *event = json_array_get(events, i);
        json_auto_t *key = ph_history_text(event, "user").len == 0 ? queued_key(event) : NULL;
        if (ph_history_is_visible(grant, accounts, event) ||
            (key != NULL && json_object_get(queued, json_string_value(key)) != NULL)) {
            json_array_append(kept, event);
        }
    }
    json_array_clear(events);
    json_array_extend(events, kept);
}

json_t *ph_history_shown(const struct ph_grant *grant, struct ph_accounts *accounts, const json_t *event)
{
    static const char *const internal[] = {"user_id", "to_user_id", "by_id", "owner_id", "submitter"};
    const struct ph_bytes submitter = ph_history_text(event, "submitter");
    json_t *shown = json_deep_copy(event);
    for (size_t i = 0; i < sizeof internal / sizeof internal[0]; i++) {
        json_object_del(shown, internal[i]);
    }
    if (submitter.len > 0 && ph_grant_is_limited(grant) &&
        !ph_grant_covers_at(grant, accounts, submitter, arrival_of(event))) {
        json_object_del(shown, "remote");
        json_object_del(shown, "credential");
    }
    return shown;
}
