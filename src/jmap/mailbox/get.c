/* SPDX-License-Identifier: Apache-2.0 */
#include <stdlib.h>

#include "base/mem.h"
#include "jmap/mailbox/state.h"
#include "jmap/methods.h"

static const char *const properties[] = {
    "id",           "name",         "parentId",      "role",     "sortOrder",    "totalEmails",
    "unreadEmails", "totalThreads", "unreadThreads", "myRights", "isSubscribed",
};
enum { PROPERTY_COUNT = sizeof properties / sizeof properties[0] };

json_int_t ph_jmap_sort_order(const struct ph_jmap_folder *folder)
{
    if (folder->has_order) {
        return folder->order;
    }
    static const char *const order[] = {"inbox", "drafts", "sent", "archive", "important", "junk", "trash"};
    int count = sizeof order / sizeof order[0];
    for (int i = 0; folder->role != NULL && i < count; i++) {
        if (strcmp(order[i], folder->role) == 0) {
            return 10 * (i + 1);
        }
    }
    return 10 * (count + 1);
}

/* ---- Counting ---- */

static size_t count_emails(const struct ph_roll *roll, bool only_unread)
{
    size_t count = 0;
    for (size_t i = 0; i < roll->count; i++) {
        const struct ph_roll_message *message = &roll->list[i];
        count += ph_jmap_is_visible(message) && (!only_unread || ph_jmap_is_unread(message)) ? 1 : 0;
    }
    return count;
}

static int by_uuid(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct ph_uuid));
}

static bool is_trash(const struct ph_jmap_folder *folder)
{
    return folder->role != NULL && strcmp(folder->role, "trash") == 0;
}

/* Of the trash those count that have an unread message in it; of others, those that have one anywhere but there. */
static const struct ph_jmap_unread *find_unread(struct ph_jmap_mail *mail, bool in_trash)
{
    struct ph_jmap_unread *unread = &mail->unread[in_trash ? 1 : 0];
    size_t room = 1;
    if (unread->list != NULL) {
        return unread;
    }
    for (size_t i = 0; i < mail->folders->count; i++) {
        room += is_trash(&mail->folders->list[i]) == in_trash ? mail->rolls[i].count : 0;
    }
    unread->list = ph_arena_alloc(&mail->arena, room * sizeof *unread->list);
    for (size_t i = 0; i < mail->folders->count; i++) {
        const struct ph_roll *roll = &mail->rolls[i];
        for (size_t at = 0; is_trash(&mail->folders->list[i]) == in_trash && at < roll->count; at++) {
            if (ph_jmap_is_visible(&roll->list[at]) && ph_jmap_is_unread(&roll->list[at])) {
                unread->list[unread->count++] = mail->threads[i][at];
            }
        }
    }
    qsort(unread->list, unread->count, sizeof *unread->list, by_uuid);
    return unread;
}

static size_t count_threads(struct ph_jmap_mail *mail, const struct ph_jmap_folder *folder, bool only_unread)
{
    size_t index = (size_t)(folder - mail->folders->list);
    const struct ph_roll *roll = &mail->rolls[index];
    struct ph_uuid *threads = ph_alloc((roll->count + 1) * sizeof *threads);
    const struct ph_jmap_unread *unread = only_unread ? find_unread(mail, is_trash(folder)) : NULL;
    size_t count = 0;
    size_t different = 0;
    for (size_t i = 0; i < roll->count; i++) {
        if (ph_jmap_is_visible(&roll->list[i])) {
            threads[count++] = mail->threads[index][i];
        }
    }
    qsort(threads, count, sizeof *threads, by_uuid);
    for (size_t i = 0; i < count; i++) {
        bool is_new = i == 0 || by_uuid(&threads[i - 1], &threads[i]) != 0;
        bool is_wanted = !only_unread || bsearch(&threads[i], unread->list, unread->count,
                                                 sizeof *unread->list, by_uuid) != NULL;
        different += is_new && is_wanted ? 1 : 0;
    }
    free(threads);
    return different;
}

/* ---- Properties ---- */

/* RFC 8621 section 2 says which right of IMAP's each is. */
json_t *ph_jmap_mailbox_rights(const struct ph_jmap_folder *folder)
{
    bool is_inbox = folder->role != NULL && strcmp(folder->role, "inbox") == 0;
    unsigned rights = folder->rights;
    bool may_delete = !is_inbox && (rights & PH_RIGHT_DELETE_MAILBOX) != 0;
    return json_pack("{s:b, s:b, s:b, s:b, s:b, s:b, s:b, s:b, s:b}", "mayReadItems",
                     (rights & PH_RIGHT_READ) != 0, "mayAddItems", (rights & PH_RIGHT_INSERT) != 0,
                     "mayRemoveItems", (rights & PH_JMAP_RIGHTS_TO_REMOVE) == PH_JMAP_RIGHTS_TO_REMOVE,
                     "maySetSeen", (rights & PH_RIGHT_SEEN) != 0, "maySetKeywords",
                     (rights & PH_RIGHT_WRITE) != 0, "mayCreateChild", (rights & PH_RIGHT_CREATE) != 0,
                     "mayRename", may_delete, "mayDelete", may_delete, "maySubmit",
                     (rights & PH_RIGHT_POST) != 0);
}

json_t *ph_jmap_mailbox_property(struct ph_jmap_mail *mail, const struct ph_jmap_folder *folder,
                                 const char *name)
{
    const struct ph_roll *roll = &mail->rolls[folder - mail->folders->list];
    unsigned which = 0;
    while (which < PROPERTY_COUNT && strcmp(properties[which], name) != 0) {
        which++;
    }
    switch (which) {
    case 0: return json_string(folder->id);
    case 1: return ph_jmap_text(folder->name);
    case 2: return folder->parent == NULL ? json_null() : json_string(folder->parent->id);
    case 3: return folder->role == NULL ? json_null() : json_string(folder->role);
    case 4: return json_integer(ph_jmap_sort_order(folder));
    case 5: return json_integer((json_int_t)count_emails(roll, false));
    case 6: return json_integer((json_int_t)count_emails(roll, true));
    case 7: return json_integer((json_int_t)count_threads(mail, folder, false));
    case 8: return json_integer((json_int_t)count_threads(mail, folder, true));
    case 9: return ph_jmap_mailbox_rights(folder);
    case 10: return json_boolean(folder->is_subscribed);
    default: return NULL;
    }
}

static int check_properties(struct ph_jmap_call *call, const json_t *wanted, bool *out_needs_threads)
{
    size_t index;
    json_t *name;
    *out_needs_threads = wanted == NULL;
    if (json_array_size(wanted) > PH_JMAP_PROPERTIES_MAX) {
        return ph_jmap_refuse(call, "requestTooLarge", "more than %d properties", PH_JMAP_PROPERTIES_MAX);
    }
    json_array_foreach(wanted, index, name)
    {
        bool is_known = json_is_string(name) && ph_jmap_is_james_property(json_string_value(name));
        for (size_t i = 0; json_is_string(name) && i < PROPERTY_COUNT; i++) {
            is_known |= strcmp(json_string_value(name), properties[i]) == 0;
        }
        if (!is_known) {
            return ph_jmap_refuse(call, "invalidArguments", "properties: unknown Mailbox property");
        }
        *out_needs_threads |= strstr(json_string_value(name), "Threads") != NULL;
    }
    return PH_OK;
}

static int add_mailbox(struct ph_jmap_call *call, struct ph_jmap_mail *mail,
                       const struct ph_jmap_folder *folder, const json_t *wanted, json_t *list)
{
    json_t *object = json_pack("{s:s}", "id", folder->id);
    int result = PH_OK;
    size_t index;
    json_t *name;
    for (size_t i = 0; wanted == NULL && i < PROPERTY_COUNT; i++) {
        json_object_set_new(object, properties[i], ph_jmap_mailbox_property(mail, folder, properties[i]));
    }
    json_array_foreach(wanted, index, name)
    {
        const char *text = json_string_value(name);
        json_t *value = NULL;
        if (result != PH_OK || json_object_get(object, text) != NULL) {
            continue;
        }
        if (ph_jmap_is_james_property(text)) {
            result = ph_jmap_james_property(call, folder, text, &value);
        } else {
            value = ph_jmap_mailbox_property(mail, folder, text);
        }
        json_object_set_new(object, text, value);
    }
    json_array_append_new(list, object);
    return result;
}

int ph_jmap_mailbox_get(struct ph_jmap_call *call)
{
    struct ph_jmap_mail *mail;
    json_t *ids = NULL;
    json_t *wanted;
    const char *state;
    bool needs_threads = false;
    int result = ph_jmap_array(call, "properties", &wanted);
    if (result == PH_OK) {
        result = check_properties(call, wanted, &needs_threads);
    }
    if (result == PH_OK) {
        result = ph_jmap_read_mail(call, &mail);
    }
    if (result == PH_OK && needs_threads) {
        result = ph_jmap_read_threads(call, mail);
    }
    if (result == PH_OK) {
        result = ph_jmap_mailbox_state(call, &state);
    }
    if (result == PH_OK) {
        result = ph_jmap_ids(call, &ids);
    }
    if (result != PH_OK) {
        return result;
    }
    json_t *list = json_array();
    json_t *missing = json_array();
    size_t index;
    json_t *id;
    for (size_t i = 0; result == PH_OK && ids == NULL && i < mail->folders->count; i++) {
        result = add_mailbox(call, mail, &mail->folders->list[i], wanted, list);
    }
    json_array_foreach(ids, index, id)
    {
        const struct ph_jmap_folder *folder = ph_jmap_find_folder(mail->folders, json_string_value(id));
        if (folder == NULL) {
            json_array_append(missing, id);
        } else if (result == PH_OK) {
            result = add_mailbox(call, mail, folder, wanted, list);
        }
    }
    json_decref(ids);
    json_object_set_new(call->answer, "state", json_string(state));
    json_object_set_new(call->answer, "list", list);
    json_object_set_new(call->answer, "notFound", missing);
    return result;
}
