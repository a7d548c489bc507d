/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Email/set (RFC 8621 section 4.6). Messages that get the same patch are changed together: "mark all as read" is a plan a mailbox, not one a
 * message.
 */
#include "jmap/core/set.h"
#include "jmap/blob/blobs.h"
#include "jmap/core/budget.h"
#include "jmap/email/compose.h"
#include "jmap/email/email.h"
#include "jmap/email/mail.h"
#include "jmap/email/write.h"
#include "jmap/methods.h"
#include "jmap/state/state.h"

/* ---- Creating ---- */

static void refuse_creation(struct ph_jmap_call *call, const char *id, int result,
                            const struct ph_jmap_refusal *refusal)
{
    json_t *error =
        ph_jmap_refusal_report(call, "notCreated", id, refusal, result, "cannot store the message");
    if (refusal->missing_blobs != NULL) {
        json_object_set_new(error, "notFound", refusal->missing_blobs);
    }
    *call->err = (struct ph_error){0};
}

static int create(struct ph_jmap_call *call, const struct ph_jmap_record *record, void *ctx)
{
    (void)ctx;
    const char *id = record->id;
    struct ph_jmap_refusal refusal = {0};
    struct ph_jmap_placing placing = {0};
    struct ph_spool content;
    struct ph_uuid made;
    json_t *object = NULL;
    ph_jmap_spool_init_message(call->request->jmap, &content);
    int result = ph_jmap_take_placing(call, record->value, &placing, &refusal);
    if (ph_jmap_refusal_defer(&refusal, result) == PH_OK) {
        const struct ph_jmap_supply supply = {ph_mailboxes_ids(call->request->jmap->mailboxes),
                                              ph_jmap_read_blob};
        result = ph_jmap_compose(call, &supply, record->value, &content, &refusal);
    }
    if (result == PH_OK) {
        result = ph_jmap_place(call, &placing, &content, &made);
    }
    if (result == PH_OK) {
        result = ph_jmap_created_email(call, &made, &object);
    }
    ph_spool_fini(&content);
    if (result != PH_OK) {
        refuse_creation(call, id, result, &refusal);
        return PH_OK;
    }
    ph_jmap_created(call, id, json_string_value(json_object_get(object, "id")));
    ph_jmap_set_done(call, "created", id, object);
    return PH_OK;
}

/* ---- Updating ---- */

enum { REPEATS_MAX = 8 };

/* Those with one patch. */
struct group {
    const json_t *patch;
    json_t *ids;      /* as they were given */
    unsigned repeats; /* how often other sessions have moved them away during the update */
};

static void refuse_all(struct ph_jmap_call *call, const json_t *ids, const char *where, int result,
                       const struct ph_jmap_refusal *refusal)
{
    size_t index;
    json_t *id;
    json_array_foreach(ids, index, id)
    {
        (void)ph_jmap_refusal_report(call, where, json_string_value(id), refusal, result,
                                     "the operation failed");
    }
    *call->err = (struct ph_error){0};
}

/* The messages that are there; *OUT_IDS has their ids as they were given. Others are told as missing in WHERE.
 * IS_REPEAT: they existed when their update began, so a missing one counts as updated and then destroyed. */
static int find_all(struct ph_jmap_call *call, const json_t *given, const char *where, bool is_repeat,
                    struct ph_email **out_emails, size_t *out_count, json_t **out_ids)
{
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, (json_array_size(given) + 1) * sizeof *ids);
    json_t *known = json_array();
    json_t *there = json_array();
    size_t count = 0;
    size_t kept = 0;
    size_t index;
    json_t *id;
    const char *missing = "no such message";
    json_array_foreach(given, index, id)
    {
        const char *real = ph_jmap_real_id(call, json_string_value(id));
        bool is_id = real != NULL && ph_jmap_uuid_parse(real, &ids[count]);
        size_t same = 0;
        while (is_id && same < count && !ph_uuid_eq(&ids[same], &ids[count])) {
            same++;
        }
        if (is_id && same < count && json_equal(json_array_get(known, same), id)) {
            continue;
        }
        if (is_id && same == count) { /* one message is not planned twice, however it is spelled */
            json_array_append(known, id);
            count++;
        } else {
            ph_jmap_set_error(call, where, json_string_value(id), "notFound", NULL, missing);
        }
    }
    int result = ph_jmap_read_emails(call, ids, count, out_emails);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        id = json_array_get(known, i);
        if ((*out_emails)[i].mailbox_count == 0 && is_repeat) {
            ph_jmap_set_done(call, "updated", json_string_value(id), json_null());
        } else if ((*out_emails)[i].mailbox_count == 0) {
            ph_jmap_set_error(call, where, json_string_value(id), "notFound", NULL, missing);
        } else {
            (*out_emails)[kept++] = (*out_emails)[i];
            json_array_append(there, id);
        }
    }
    if (result != PH_OK) {
        json_array_extend(there, known); /* the caller refuses them */
    }
    json_decref(known);
    *out_count = kept;
    *out_ids = there;
    return result;
}

/* Leaves those that may be changed so (NULL: destroyed); the others are told as forbidden in WHERE. */
static int drop_forbidden(struct ph_jmap_call *call, const struct ph_jmap_change *change, const char *where,
                          struct ph_email *emails, size_t *count, json_t *ids)
{
    const struct ph_jmap_folders *folders;
    size_t kept = 0;
    int result = ph_jmap_read_folders(call, &folders);
    for (size_t i = 0; result == PH_OK && i < *count; i++) {
        if (ph_jmap_may_change(folders, change, &emails[i])) {
            emails[kept++] = emails[i];
        } else {
            ph_jmap_set_error(call, where, json_string_value(json_array_get(ids, kept)), "forbidden", NULL,
                              "insufficient rights on the message's mailboxes");
            json_array_remove(ids, kept);
        }
    }
    *count = result == PH_OK ? kept : *count;
    return result;
}

/* Returns the properties that CHANGE has altered in BEFORE without naming them, or null (RFC 8620 section 5.3). */
static json_t *side_effects(struct ph_jmap_call *call, const struct ph_jmap_change *change,
                            const struct ph_email *before)
{
    const struct ph_jmap_folders *folders;
    struct ph_email *after = NULL;
    if (ph_jmap_read_folders(call, &folders) != PH_OK ||
        !ph_jmap_may_alter_keywords(folders, change, before) ||
        ph_jmap_read_emails(call, &before->id, 1, &after) != PH_OK || after->mailbox_count == 0) {
        *call->err = (struct ph_error){0}; /* the update is done, and Email/changes reports it */
        return json_null();
    }
    json_t *old = ph_jmap_keywords(before->flags, before->keywords);
    json_t *new = ph_jmap_keywords(after->flags, after->keywords);
    const bool adds_some = change->added_flags != 0 || change->added_keywords.len > 0;
    json_t *effects = !adds_some && json_equal(old, new) ? json_null() : json_pack("{s:O}", "keywords", new);
    json_decref(old);
    json_decref(new);
    return effects;
}

static void update(struct ph_jmap_call *call, const struct group *group);

/* One of them has no room for it; the others have. */
static void update_each(struct ph_jmap_call *call, const struct group *group, const json_t *ids)
{
    size_t index;
    json_t *id;
    json_array_foreach(ids, index, id)
    {
        const struct group one = {group->patch, json_pack("[O]", id), group->repeats};
        update(call, &one);
        json_decref(one.ids);
    }
}

/* Applies the patch again to messages that another session has moved, from the mailboxes that have them now. */
static void repeat_update(struct ph_jmap_call *call, const struct group *group)
{
    if (group->repeats <= REPEATS_MAX) {
        update(call, group);
        return;
    }
    const int result = ph_fail(call->err, PH_EBUSY, "other sessions keep moving the same messages");
    refuse_all(call, group->ids, "notUpdated", result, &(struct ph_jmap_refusal){0});
}

static void update(struct ph_jmap_call *call, const struct group *group)
{
    const struct group again = {group->patch, json_array(), group->repeats + 1};
    struct ph_jmap_refusal refusal = {0};
    struct ph_jmap_change change;
    struct ph_email *emails = NULL;
    json_t *ids = NULL;
    size_t count = 0;
    int result = find_all(call, group->ids, "notUpdated", group->repeats > 0, &emails, &count, &ids);
    bool *missed = ph_arena_zalloc(&call->arena, (count + 1) * sizeof *missed);
    if (result == PH_OK && ph_jmap_is_late(call->request)) {
        result = ph_jmap_refuse_late(&refusal);
    }
    if (result == PH_OK && count > 0) {
        result = ph_jmap_take_change(call, group->patch, emails, count, &change, &refusal);
    }
    if (result == PH_OK && count > 0) {
        result = ph_jmap_catch_up(call, &change, emails, count);
    }
    if (result == PH_OK && count > 0) {
        result = drop_forbidden(call, &change, "notUpdated", emails, &count, ids);
    }
    if (result == PH_OK && count > 0) {
        result = ph_jmap_change(call, &change, emails, count, missed, &refusal);
    }
    if (count > 1 && refusal.type != NULL && strcmp(refusal.type, "tooManyKeywords") == 0) {
        ph_jmap_forget_mail(call->request);
        update_each(call, group, ids);
    } else if (result != PH_OK) {
        refuse_all(call, ids, "notUpdated", result, &refusal);
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        if (missed[i]) {
            json_array_append(again.ids, json_array_get(ids, i));
        } else {
            ph_jmap_set_done(call, "updated", json_string_value(json_array_get(ids, i)),
                             side_effects(call, &change, &emails[i]));
        }
    }
    json_decref(ids);
    ph_jmap_forget_mail(call->request);
    if (json_array_size(again.ids) > 0) {
        repeat_update(call, &again);
    }
    json_decref(again.ids);
}

static void update_all(struct ph_jmap_call *call, json_t *updates)
{
    struct group *groups = ph_arena_alloc(&call->arena, (json_object_size(updates) + 1) * sizeof *groups);
    size_t count = 0;
    const char *id;
    json_t *patch;
    json_object_foreach(updates, id, patch)
    {
        size_t i = 0;
        while (i < count && !json_equal(groups[i].patch, patch)) {
            i++;
        }
        if (i == count) {
            groups[count++] = (struct group){patch, json_array()};
        }
        json_array_append_new(groups[i].ids, json_string(id));
    }
    for (size_t i = 0; i < count; i++) {
        update(call, &groups[i]);
        json_decref(groups[i].ids);
    }
}

/* ---- Destroying ---- */

static void destroy_all(struct ph_jmap_call *call, json_t *given)
{
    struct ph_jmap_refusal refusal = {0};
    struct ph_email *emails = NULL;
    json_t *strings = json_array();
    json_t *ids = NULL;
    size_t count = 0;
    for (void *at = json_object_iter(given); at != NULL; at = json_object_iter_next(given, at)) {
        json_array_append_new(strings, json_string(json_object_iter_key(at)));
    }
    int result = find_all(call, strings, "notDestroyed", false, &emails, &count, &ids);
    if (result == PH_OK) {
        result = drop_forbidden(call, NULL, "notDestroyed", emails, &count, ids);
    }
    if (result == PH_OK) {
        result = ph_jmap_destroy(call, emails, count);
    }
    if (result != PH_OK) {
        refuse_all(call, ids, "notDestroyed", result, &refusal);
    }
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        ph_jmap_destroyed(call, json_string_value(json_array_get(ids, i)));
    }
    ph_jmap_forget_mail(call->request);
    json_decref(strings);
    json_decref(ids);
}

int ph_jmap_email_set(struct ph_jmap_call *call)
{
    static const struct ph_jmap_set_type type = {
        .create = create, .update_all = update_all, .destroy_all = destroy_all};
    const char *state;
    int result = ph_jmap_email_state(call, &state);
    result = result == PH_OK ? ph_jmap_set_begin(call, state) : result;
    result = result == PH_OK ? ph_jmap_set_run(call, &type, NULL) : result;
    if (result != PH_OK) {
        return result;
    }
    ph_jmap_forget_mail(call->request);
    return ph_jmap_end_email_state(call);
}
