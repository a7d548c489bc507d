/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `history`: the events of one user, or of one message of that user, and where that message is now.
 *
 * A single server lists events as it reads them. In a cluster each server knows what happened on it, so the answers are held and
 * sorted (docs/adr/0010-history-of-a-cluster.md).
 */
#include "admin/core/subject.h"
#include "admin/operations/functions.h"
#include "admin/operations/mail/history_collect.h"
#include "admin/operations/mail/history_links.h"
#include "admin/operations/mail/history_visible.h"
#include "admin/operations/permission.h"
#include "http/uri.h"
#include "mailbox/message/vault.h"

struct search {
    struct ph_operation *op;
    struct ph_bytes address;
    struct ph_op_subject subject;
    struct ph_bytes id; /* of one message; empty: of all */
    struct ph_history_links links;
    json_t *held; /* events that wait to be sorted; NULL: no other server is asked */
    bool has_events;
};

/* ---- Which events ---- */

/* Reports whether the members KEY and ID_KEY name the user, whatever the time of the line. */
static bool may_name_user(const struct search *search, const struct ph_history_line *line, const char *key,
                          const char *id_key)
{
    struct ph_bytes name;
    struct ph_bytes id;
    if (!ph_history_line_member(line, key, &name)) {
        return false;
    }
    (void)ph_history_line_member(line, id_key, &id);
    return ph_id_is_set(search->subject.user)
               ? ph_bytes_ieq(id.len > 0 ? id : name, search->subject.user.text)
               : ph_op_subject_had(&search->subject, name, ph_id_stored(id), UINT64_MAX);
}

static bool may_concern(void *ctx, const struct ph_history_line *line)
{
    const struct search *search = ctx;
    const bool has_id =
        search->id.len == 0 || memmem(line->text.ptr, line->text.len, search->id.ptr, search->id.len) != NULL;
    return (has_id && (may_name_user(search, line, "user", "user_id") ||
                       may_name_user(search, line, "to_user", "to_user_id"))) ||
           ph_history_line_has_id(line, search->links.copies) ||
           ph_history_line_has_id(line, search->links.queued);
}

static bool names_user(const struct search *search, const json_t *event, const char *key, const char *id_key)
{
    const struct ph_bytes name = ph_history_text(event, key);
    return name.len > 0 && ph_op_subject_had(&search->subject, name, ph_history_account(event, id_key),
                                             ph_history_time_us(event) + 999);
}

static bool is_about_user(const struct search *search, const json_t *event)
{
    return names_user(search, event, "user", "user_id") || names_user(search, event, "to_user", "to_user_id");
}

/* Reports whether EVENT itself has the user and the id. */
static bool is_direct(const struct search *search, const json_t *event)
{
    return (search->id.len == 0 || ph_bytes_eq(ph_history_text(event, "message"), search->id) ||
            ph_bytes_eq(ph_history_text(event, "trace"), search->id)) &&
           is_about_user(search, event);
}

/* Returns the server on which an earlier event led to EVENT, or NULL. */
static const char *find_link(const struct search *search, const json_t *event)
{
    const char *server = ph_history_links_find_copy(&search->links, event);
    return server != NULL && is_about_user(search, event)
               ? server
               : ph_history_links_find_queued(&search->links, event);
}

static int hold(void *ctx, json_t *event)
{
    const struct search *search = ctx;
    json_array_append_new(search->held, json_copy(event));
    return PH_OK;
}

static int show(struct ph_operation *op, const json_t *event)
{
    const struct ph_grant *grant = op->request->grant;
    const bool is_for_server = ph_op_flag(op, "here") && !ph_grant_is_limited(grant);
    return ph_op_item(op, is_for_server ? json_deep_copy(event)
                                        : ph_history_shown(grant, op->admin->accounts, event));
}

static int take_local(void *ctx, json_t *event)
{
    struct search *search = ctx;
    const bool is_hidden =
        ph_history_text(event, "user").len > 0 &&
        !ph_history_is_visible(search->op->request->grant, search->op->admin->accounts, event);
    if (is_hidden || (!is_direct(search, event) && find_link(search, event) == NULL)) {
        return PH_OK;
    }
    ph_history_links_add(&search->links, event);
    search->has_events = true;
    if (search->held != NULL) {
        return hold(search, event);
    }
    return show(search->op, event);
}

/* ---- On other servers ---- */

static void ask_peers(struct search *search, struct ph_history_peers *peers)
{
    struct ph_buf path = PH_BUF(4096);
    ph_buf_str(&path, "/users/");
    ph_uri_encode(search->address, &path);
    ph_buf_str(&path, "/history?here");
    if (search->id.len > 0) {
        ph_buf_str(&path, "&message=");
        ph_buf_bytes(&path, search->id);
    }
    ph_history_peers_ask(peers, ph_buf_cstr(&path), hold, search);
    ph_buf_fini(&path);
}

/* Each server has followed its own links. Adds what they lead to on the other servers. */
static int follow_across_servers(struct search *search, struct ph_history_peers *peers)
{
    size_t index;
    json_t *event;
    ph_history_sort(search->held);
    json_array_foreach(search->held, index, event)
    {
        ph_history_links_add(&search->links, event);
    }
    json_t *ids = ph_history_links_ids(&search->links, search->held);
    json_t *events = json_array();
    const int result = ph_history_collect(search->op, peers, ids, events);
    json_array_foreach(events, index, event)
    {
        const char *server = find_link(search, event);
        if (server != NULL && !ph_bytes_eq(ph_history_text(event, "server"), ph_bytes_str(server)) &&
            !is_direct(search, event)) {
            json_array_append(search->held, event);
        }
    }
    if (json_array_size(events) > PH_HISTORY_EVENTS_MAX) {
        ph_op_warn(search->op, "events of other servers were left out; give the id of one message");
    }
    json_decref(events);
    json_decref(ids);
    return result;
}

/* Adds an item for each server that did not answer, so that a partial history is not taken for a complete one. */
static void hold_unanswered(const struct search *search, const struct ph_history_peers *peers)
{
    size_t index;
    json_t *failure;
    json_array_foreach(peers->unanswered, index, failure)
    {
        json_t *item = json_pack("{s:o, s:s, s:s, s:s}", "time",
                                 ph_op_date((int64_t)(ph_real_us(search->op->admin->clock) / 1000)), "event",
                                 "server does not say", "mailbox", "", "message", "");
        json_object_update(item, failure);
        json_array_append_new(search->held, item);
    }
}

static int list_cluster(struct search *search)
{
    struct ph_history_peers peers;
    ph_history_peers_init(&peers, search->op);
    ask_peers(search, &peers);
    int result = follow_across_servers(search, &peers);
    ph_history_keep_visible(search->op->request->grant, search->op->admin->accounts, search->held);
    ph_history_sort(search->held);
    hold_unanswered(search, &peers);
    for (size_t i = 0; result == PH_OK && i < json_array_size(search->held); i++) {
        result = show(search->op, json_array_get(search->held, i));
    }
    ph_history_peers_fini(&peers);
    return result;
}

/* ---- Where it is now ---- */

struct place {
    const struct search *search;
    struct ph_bytes text; /* of the id */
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
                                    ph_op_string(place->text)));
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
                                    ph_op_string(place->text)));
}

/* Lists where the copy with ID is, and sets *IS_FOUND if it is anywhere. */
static int find_copy(const struct search *search, struct ph_bytes id, bool *is_found)
{
    static const struct ph_access administrator = {.is_administrator = true};
    struct ph_operation *op = search->op;
    struct place copy = {.search = search, .text = id};
    if (!ph_id_is_set(search->subject.user) || ph_uuid_parse(id, &copy.id) != PH_OK) {
        return PH_OK; /* only the account id is known, or the line is damaged */
    }
    int result = ph_mailbox_list(op->admin->mailboxes, &administrator, search->subject.user, look_into, &copy,
                                 op->err);
    if (result == PH_OK && !copy.is_found) {
        result = ph_vault_list(op->admin->mailboxes, search->subject.user, look_into_vault, &copy, op->err);
    }
    *is_found |= copy.is_found;
    return result;
}

static int find_places(const struct search *search)
{
    struct ph_operation *op = search->op;
    bool is_found = false;
    int result = find_copy(search, search->id, &is_found);
    const char *id;
    json_t *server;
    json_object_foreach(search->links.copies, id, server)
    {
        result = result == PH_OK ? find_copy(search, ph_bytes_str(id), &is_found) : result;
    }
    if (result != PH_OK || is_found) {
        return result;
    }
    return ph_op_item(op, json_pack("{s:o, s:s, s:s, s:o}", "time",
                                    ph_op_date((int64_t)(ph_real_us(op->admin->clock) / 1000)), "event",
                                    "is not there", "mailbox", "", "message", ph_op_string(search->id)));
}

static int read_arguments(struct ph_operation *op, struct search *search)
{
    struct ph_bytes text = {0};
    struct ph_uuid account;
    int result = ph_op_text(op, "user", &text);
    if (result == PH_OK && ph_bytes_eq(text, PH_BYTES("all"))) {
        return ph_fail(op->err, PH_EINVALID,
                       "expected one user's address; for all users, use `posthouse trace`");
    }
    /* A removed user has a history too, so the name need not exist. */
    if (result == PH_OK && ph_uuid_parse(text, &account) != PH_OK) {
        result = ph_address_canonical(text, &op->arena, &search->address, op->err);
    }
    search->subject = ph_op_subject_of(op->admin, text, &op->arena);
    search->address = search->subject.name;
    return result == PH_OK ? ph_history_id_argument(op, &search->id) : result;
}

/* A name without events and without an account is probably mistyped. */
static int check_is_known(const struct search *search)
{
    struct ph_operation *op = search->op;
    if (search->has_events || json_array_size(search->held) > 0 ||
        ph_user_find(op->admin->accounts, search->address, &op->arena, &(struct ph_id){0}, NULL) !=
            PH_ENOTFOUND) {
        return PH_OK;
    }
    return ph_fail(op->err, PH_ENOTFOUND, "no such user, and no history of that name: %.160s",
                   ph_arena_strdup(&op->arena, search->address));
}

int ph_op_history(struct ph_operation *op)
{
    struct search search = {.op = op};
    int result = read_arguments(op, &search);
    /* An account that has moved to another domain has taken its history with it. */
    if (result != PH_OK || !ph_op_covers(op->request, search.address)) {
        return result;
    }
    const bool is_local = ph_op_flag(op, "here");
    search.held = op->admin->peers != NULL && !is_local ? json_array() : NULL;
    ph_history_links_init(&search.links, search.id);
    const struct ph_history_scan scan = {.range = {ph_history_id_since(op, search.id), UINT64_MAX},
                                         .wants = may_concern,
                                         .take = take_local,
                                         .ctx = &search};
    result = ph_history_read(op, &scan);
    if (result == PH_OK && search.held != NULL) {
        result = list_cluster(&search);
    }
    if (result == PH_OK && !is_local) {
        result = check_is_known(&search);
    }
    if (result == PH_OK && search.id.len > 0 && !is_local) {
        result = find_places(&search);
    }
    if (op->admin->history_days == 0) {
        ph_op_warn(op, PH_HISTORY_IS_OFF);
    }
    ph_history_links_fini(&search.links);
    json_decref(search.held);
    return result;
}
