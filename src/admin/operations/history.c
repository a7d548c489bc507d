/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What happened to messages, from the files of mailbox/history.h. They are read line by line; a line that does not
 * have the user in it is not parsed.
 *
 * Where several servers have the store each knows what happened on it. Whoever is asked asks the others, if he knows them, and puts all in
 * the order of time (docs/adr/0010-history-of-a-cluster.md).
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "admin/operations/operations-private.h"
#include "admin/operations/subject.h"
#include "admin/peers.h"
#include "admin/tasks.h"
#include "auth/account_state.h"
#include "base/day_files.h"
#include "base/mem.h"
#include "base/rfc3339.h"
#include "mailbox/history.h"
#include "mailbox/message/vault.h"

enum { DAYS_MAX = 3650 };

struct search {
    struct ph_operation *op;
    struct ph_bytes user;
    struct ph_op_subject subject;
    struct ph_bytes id; /* of one message; empty: of all */
    json_t *held;       /* what waits to be put in order; NULL: nothing has to */
};

static bool is_text(const json_t *value, struct ph_bytes text)
{
    return json_is_string(value) &&
           ph_bytes_eq(ph_bytes_of(json_string_value(value), json_string_length(value)), text);
}

/* Rewrites the stored mailbox name at KEY, if EVENT has one, with the store's separator. */
static void show_mailbox(const struct search *search, json_t *event, const char *key)
{
    const char *name = json_string_value(json_object_get(event, key));
    if (name != NULL) {
        json_object_set_new(event, key, ph_op_mailbox_string(search->op, ph_bytes_str(name)));
    }
}

/* One item for each message of the line. */
static int put_event(const struct search *search, json_t *event)
{
    json_t *messages = json_incref(json_object_get(event, "messages"));
    json_object_del(event, "messages");
    json_object_del(event, "level");
    show_mailbox(search, event, "mailbox");
    show_mailbox(search, event, "to_mailbox");
    int result = PH_OK;
    size_t index;
    json_t *message;
    json_array_foreach(messages, index, message)
    {
        if (search->id.len == 0 || is_text(message, search->id)) {
            json_t *item = json_copy(event);
            json_object_set(item, "message", message);
            result = search->held == NULL ? ph_op_item(search->op, item)
                                          : json_array_append_new(search->held, item);
        }
        if (result != PH_OK) {
            break;
        }
    }
    json_decref(messages);
    return result;
}

static bool contains(const char *line, size_t len, struct ph_bytes text)
{
    return text.len == 0 || memmem(line, len, text.ptr, text.len) != NULL;
}

/* Reports whether a member of LINE whose key ends in "user" has a name that was given up, and so may be an earlier one of the user. */
static bool has_former_name(const struct search *search, const char *line)
{
    static const char key[] = "user\":\"";
    for (const char *at = line; (at = strstr(at, key)) != NULL;) {
        at += sizeof key - 1;
        if (ph_account_state_get(search->subject.states, PH_ACCOUNT_HOLDERS,
                                 ph_bytes_of(at, strcspn(at, "\"")), NULL, NULL)) {
            return true;
        }
    }
    return false;
}

static bool is_about(const struct search *search, const json_t *event, const char *key)
{
    const char *name = json_string_value(json_object_get(event, key));
    const char *time = json_string_value(json_object_get(event, "time"));
    int64_t unix_ms = 0;
    return name != NULL && time != NULL && ph_rfc3339_parse(time, &unix_ms, NULL) &&
           ph_op_subject_had(&search->subject, ph_bytes_str(name), ((uint64_t)unix_ms * 1000) + 999, false);
}

static int search_file(const struct search *search, FILE *file)
{
    char *line = NULL;
    size_t capacity = 0;
    ssize_t len;
    int result = PH_OK;
    while (result == PH_OK && (len = getline(&line, &capacity, file)) > 0) {
        if (!contains(line, (size_t)len, search->id) ||
            !(contains(line, (size_t)len, search->user) || has_former_name(search, line))) {
            continue;
        }
        json_t *event = json_loadb(line, (size_t)len, 0, NULL); /* NULL: a line that a crash cut */
        bool is_it = is_about(search, event, "user") || is_about(search, event, "to_user");
        result = is_it ? put_event(search, event) : PH_OK;
        json_decref(event);
    }
    free(line);
    return result;
}

static int search_days(const struct search *search)
{
    struct ph_operation *op = search->op;
    int result = PH_OK;
    for (unsigned ago = DAYS_MAX; result == PH_OK && ago-- > 0;) {
        char name[PH_DAY_FILE_NAME_MAX];
        ph_day_file_name(op->admin->clock, ago, name);
        FILE *file = fopen(ph_arena_printf(&op->arena, "%s/history/%s", op->admin->data_dir, name), "re");
        if (file != NULL) {
            result = search_file(search, file);
            fclose(file);
        } else if (errno != ENOENT) {
            result = ph_fail_errno(op->err, ph_error_class_of_errno(errno), errno, "history/%s", name);
        }
        ph_arena_reset(&op->arena);
    }
    return result;
}

/* ---- On other servers ---- */

/* Whose answer is missing is said, so that nobody takes half of a history for all of it. */
static void hold_answer(const struct search *search, const char *url, json_t *list,
                        const struct ph_error *why)
{
    size_t index;
    json_t *item;
    json_array_foreach(list, index, item)
    {
        json_object_set_new(item, "server", json_string(url));
        json_array_append(search->held, item);
    }
    if (why->code != PH_OK) {
        json_array_append_new(search->held,
                              json_pack("{s:o, s:s, s:s, s:s, s:s, s:s}", "time",
                                        ph_op_date((int64_t)(ph_real_us(search->op->admin->clock) / 1000)),
                                        "event", "server does not say", "mailbox", "", "message", "",
                                        "server", url, "reason", why->text));
    }
}

static void ask_others(const struct search *search)
{
    const struct ph_admin *admin = search->op->admin;
    struct ph_buf path = PH_BUF(4096);
    char process[PH_UUID_TEXT_LEN + 1] = "";
    if (admin->tasks != NULL) {
        ph_uuid_format(ph_tasks_process(admin->tasks), process);
    }
    ph_buf_str(&path, "/users/");
    for (size_t i = 0; i < search->user.len; i++) {
        ph_buf_printf(&path, "%%%02X", search->user.ptr[i]);
    }
    ph_buf_str(&path, "/history?here");
    if (search->id.len > 0) {
        ph_buf_str(&path, "&message=");
        ph_buf_bytes(&path, search->id);
    }
    for (size_t i = 0; i < admin->peers->count; i++) {
        struct ph_error why = {0};
        json_t *list = NULL;
        int result =
            ph_peer_ask(admin->peers, admin->peers->urls[i], ph_buf_cstr(&path), process, &list, &why);
        why.code = result;
        hold_answer(search, admin->peers->urls[i], list, &why);
        json_decref(list);
    }
    ph_buf_fini(&path);
}

struct dated {
    const char *time;
    size_t index; /* what came first stays first */
};

static int compare(const void *one_ptr, const void *other_ptr)
{
    const struct dated *one = one_ptr;
    const struct dated *other = other_ptr;
    int order = strcmp(one->time, other->time);
    return order != 0 ? order : one->index < other->index ? -1 : 1;
}

static int put_held(const struct search *search)
{
    size_t count = json_array_size(search->held);
    struct dated *order = ph_alloc((count + 1) * sizeof *order);
    for (size_t i = 0; i < count; i++) {
        const char *time = json_string_value(json_object_get(json_array_get(search->held, i), "time"));
        order[i] = (struct dated){time == NULL ? "" : time, i};
    }
    qsort(order, count, sizeof *order, compare);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = ph_op_item(search->op, json_incref(json_array_get(search->held, order[i].index)));
    }
    free(order);
    return result;
}

/* ---- Where it is now ---- */

struct place {
    const struct search *search;
    struct ph_uuid id;
    bool is_found;
};

static int look_into(const struct ph_mailbox *mailbox, void *ctx)
{
    static const struct ph_access administrator = {.is_administrator = true};
    struct place *place = ctx;
    struct ph_operation *op = place->search->op;
    struct ph_message message;
    struct ph_error err = {0};
    int result = ph_message_get(op->admin->mailboxes, &administrator, mailbox, &place->id, &message, &err);
    if (result == PH_ENOTFOUND) {
        return PH_OK;
    }
    if (result != PH_OK) {
        return ph_fail(op->err, result, "%s", err.text);
    }
    place->is_found = true;
    const char *gap;
    result = ph_message_find_gap(op->admin->mailboxes, mailbox, &place->id, &gap, op->err);
    if (result != PH_OK) {
        return result;
    }
    const char *event = gap == NULL                        ? "is there"
                        : strcmp(gap, "pop3metadata") == 0 ? "is there, but POP3 does not show it"
                                                           : "is there, but IMAP does not show it";
    return ph_op_item(op, json_pack("{s:o, s:s, s:o, s:o}", "time",
                                    ph_op_date((int64_t)(ph_real_us(op->admin->clock) / 1000)), "event",
                                    event, "mailbox", ph_op_mailbox_string(op, mailbox->name), "message",
                                    ph_op_string(place->search->id)));
}

/* From where `posthouse deleted restore` brings it back. */
static int look_into_vault(const struct ph_vault_item *item, void *ctx)
{
    struct place *place = ctx;
    struct ph_operation *op = place->search->op;
    if (!ph_uuid_eq(&item->id, &place->id)) {
        return PH_OK;
    }
    place->is_found = true;
    return ph_op_item(op, json_pack("{s:o, s:s, s:o, s:o}", "time",
                                    ph_op_date((int64_t)(ph_real_us(op->admin->clock) / 1000)), "event",
                                    "is in the vault, deleted from", "mailbox",
                                    ph_op_mailbox_string(op, item->mailbox), "message",
                                    ph_op_string(place->search->id)));
}

static int find_place(const struct search *search)
{
    static const struct ph_access administrator = {.is_administrator = true};
    struct ph_operation *op = search->op;
    struct place place = {.search = search};
    (void)!ph_uuid_parse(search->id, &place.id); /* it is one */
    int result =
        ph_mailbox_list(op->admin->mailboxes, &administrator, search->user, look_into, &place, op->err);
    if (result == PH_OK && !place.is_found) {
        result = ph_vault_list(op->admin->mailboxes, search->user, look_into_vault, &place, op->err);
    }
    if (result != PH_OK || place.is_found) {
        return result;
    }
    return ph_op_item(op, json_pack("{s:o, s:s, s:s, s:o}", "time",
                                    ph_op_date((int64_t)(ph_real_us(op->admin->clock) / 1000)), "event",
                                    "is not there", "mailbox", "", "message", ph_op_string(search->id)));
}

int ph_op_history(struct ph_operation *op)
{
    struct search search = {.op = op};
    struct ph_bytes text = {0};
    struct ph_arena arena; /* the operation's is reset on the way */
    ph_arena_init(&arena, 0);
    int result = ph_op_text(op, "user", &text);
    /* Whoever was removed has a history too. */
    struct ph_uuid ignored;
    if (result == PH_OK && ph_uuid_parse(text, &ignored) != PH_OK) {
        result = ph_address_canonical(text, &arena, &search.user, op->err);
    }
    search.subject = ph_op_subject_of(op->admin, text, &arena);
    search.user = search.subject.name;
    if (result == PH_OK) {
        result = ph_op_text_or(op, "id", PH_BYTES(""), &search.id);
    }
    if (result == PH_OK && search.id.len > 0 && ph_uuid_parse(search.id, &ignored) != PH_OK) {
        result = ph_fail(op->err, PH_EINVALID, "expected a message id, found \"%.*s\"",
                         (int)(search.id.len > 60 ? 60 : search.id.len), (const char *)search.id.ptr);
    }
    bool is_asked_by_other = json_is_true(json_object_get(op->request->arguments, "here"));
    if (op->admin->peers != NULL && !is_asked_by_other) {
        search.held = json_array();
    }
    if (result == PH_OK) {
        ph_history_flush(op->admin->mailboxes);
        result = search_days(&search);
    }
    if (result == PH_OK && search.held != NULL) {
        ask_others(&search);
        result = put_held(&search);
    }
    if (result == PH_OK && search.id.len > 0 && !is_asked_by_other) {
        result = find_place(&search);
    }
    json_decref(search.held);
    ph_arena_fini(&arena);
    return result;
}
