/* SPDX-License-Identifier: Apache-2.0 */
#include <stdlib.h>

#include "base/mem.h"
#include "jmap/email/mail.h"
#include "jmap/methods.h"

struct member {
    struct ph_uuid thread;
    struct ph_uuid id;
    int64_t date_ms;
};

/* By thread, then oldest first. */
static int compare(const void *a, const void *b)
{
    const struct member *left = a;
    const struct member *right = b;
    int result = memcmp(left->thread.b, right->thread.b, PH_UUID_BYTES);
    result = result != 0 ? result : left->date_ms < right->date_ms ? -1 : left->date_ms > right->date_ms;
    return result != 0 ? result : memcmp(left->id.b, right->id.b, PH_UUID_BYTES);
}

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, PH_UUID_BYTES);
}

/* The members of the threads in WANTED, which are sorted. */
static struct member *collect(const struct ph_jmap_mail *mail, const struct ph_uuid *wanted,
                              size_t wanted_count, size_t *out_count)
{
    struct member *members = NULL;
    size_t count = 0;
    size_t room = 0;
    for (size_t i = 0; i < mail->folders->count; i++) {
        const struct ph_roll *roll = &mail->rolls[i];
        for (size_t at = 0; at < roll->count; at++) {
            const struct ph_uuid *thread = &mail->threads[i][at];
            if (!ph_jmap_is_visible(&roll->list[at]) ||
                bsearch(thread, wanted, wanted_count, sizeof *wanted, compare_ids) == NULL) {
                continue;
            }
            if (count == room) {
                room = room == 0 ? 64 : room * 2;
                members = ph_realloc(members, room * sizeof *members);
            }
            members[count++] = (struct member){*thread, roll->list[at].id, roll->list[at].internal_date_ms};
        }
    }
    if (count > 0) {
        qsort(members, count, sizeof *members, compare);
    }
    *out_count = count;
    return members;
}

/* False: it has no messages. */
static bool put_thread(const struct member *members, size_t count, const struct ph_uuid *thread, json_t *list)
{
    json_t *ids = json_array();
    char text[PH_UUID_TEXT_LEN + 1];
    const struct ph_uuid *last = NULL;
    for (size_t i = 0; i < count; i++) {
        /* One that is in several mailboxes is there as often. */
        if (ph_uuid_eq(&members[i].thread, thread) && (last == NULL || !ph_uuid_eq(last, &members[i].id))) {
            ph_jmap_uuid(&members[i].id, text);
            json_array_append_new(ids, json_string(text));
            last = &members[i].id;
        }
    }
    bool is_there = json_array_size(ids) > 0;
    ph_jmap_uuid(thread, text);
    if (is_there) {
        json_array_append_new(list, json_pack("{s:s, s:O}", "id", text, "emailIds", ids));
    }
    json_decref(ids);
    return is_there;
}

int ph_jmap_thread_get(struct ph_jmap_call *call)
{
    struct ph_jmap_mail *mail;
    json_t *ids = NULL;
    const char *state;
    int result = ph_jmap_ids(call, &ids);
    if (result == PH_OK && ids == NULL) {
        result = ph_jmap_refuse(call, "requestTooLarge", "ids must not be null: list the ids to fetch");
    }
    if (result == PH_OK) {
        result = ph_jmap_read_mail(call, &mail);
    }
    if (result == PH_OK) {
        result = ph_jmap_read_threads(call, mail);
    }
    if (result == PH_OK) {
        result = ph_jmap_email_state(call, &state);
    }
    if (result != PH_OK) {
        json_decref(ids);
        return result;
    }
    json_t *list = json_array();
    json_t *missing = json_array();
    struct ph_uuid *wanted = ph_arena_alloc(&call->arena, (json_array_size(ids) + 1) * sizeof *wanted);
    size_t wanted_count = 0;
    size_t index;
    json_t *id;
    json_array_foreach(ids, index, id)
    {
        wanted_count += ph_jmap_uuid_parse(json_string_value(id), &wanted[wanted_count]) ? 1 : 0;
    }
    qsort(wanted, wanted_count, sizeof *wanted, compare_ids);
    size_t count;
    struct member *members = collect(mail, wanted, wanted_count, &count);
    json_array_foreach(ids, index, id)
    {
        struct ph_uuid thread;
        if (!ph_jmap_uuid_parse(json_string_value(id), &thread) ||
            !put_thread(members, count, &thread, list)) {
            json_array_append(missing, id);
        }
    }
    free(members);
    json_decref(ids);
    json_object_set_new(call->answer, "state", json_string(state));
    json_object_set_new(call->answer, "list", list);
    json_object_set_new(call->answer, "notFound", missing);
    return PH_OK;
}
