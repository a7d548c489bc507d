/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A line is made while the session is at hand, and lies in the plan's arena until the plan is done.
 */
#include "mailbox/history.h"

#include <stdlib.h>

#include "account/ids.h"
#include "base/day_files.h"
#include "base/local.h"
#include "base/mem.h"
#include "mailbox/hidden.h"
#include "mailbox/mailbox-private.h"

enum { SAME_LINE_MAX = PH_LOG_LINE_BYTES / 2 };

struct ph_history {
    struct ph_day_files *files;
    struct ph_log log; /* makes the lines, writes none */
};

int ph_history_new(const char *directory, unsigned days, const struct ph_clock *clock,
                   const struct ph_clock *expiry_clock, const struct ph_log *log,
                   struct ph_history **out_history, struct ph_error *err)
{
    const struct ph_day_files_options options = {
        .directory = directory, .days = days, .clock = clock, .expiry_clock = expiry_clock, .log = log};
    struct ph_history *history = ph_zalloc(sizeof *history);
    ph_log_init(&history->log, -1, PH_LOG_JSON, PH_LOG_INFO, clock);
    int result = ph_day_files_new(&options, &history->files, err);
    if (result != PH_OK) {
        ph_history_free(&history);
    }
    *out_history = history;
    return result;
}

void ph_history_free(struct ph_history **history)
{
    if (*history != NULL) {
        ph_day_files_free(&(*history)->files);
        free(*history);
        *history = NULL;
    }
}

void ph_history_use(struct ph_mailboxes *mailboxes, struct ph_history *history, unsigned days)
{
    if (days > 0) {
        ph_day_files_set_days(history->files, days);
    }
    mailboxes->history = days > 0 ? history : NULL;
}

void ph_history_flush(struct ph_mailboxes *mailboxes)
{
    const struct ph_history *history = mailboxes->history;
    if (history != NULL) {
        ph_day_files_flush(history->files);
    }
}

/* ---- A line ---- */

static void put_by(struct ph_log_line *line, const struct ph_access *access)
{
    const struct ph_by *by = access->by;
    if (by == NULL) {
        ph_log_str(line, "protocol", "server");
        return;
    }
    ph_log_str(line, "protocol", by->protocol);
    if (by->session != 0) {
        ph_log_u64(line, "session", by->session);
    }
    if (by->peer != NULL) {
        char text[PH_ADDRESS_TEXT_MAX];
        ph_address_format(by->peer, text);
        ph_log_str(line, "remote", text);
    }
    const char *const optional[][2] = {{"credential", by->credential},
                                       {"trace", by->trace},
                                       {"message_id", by->message_id},
                                       {"to", by->to},
                                       {"from", by->from},
                                       {"submitter", by->submitter}};
    for (size_t i = 0; i < sizeof optional / sizeof optional[0]; i++) {
        if (optional[i][1] != NULL) {
            ph_log_str(line, optional[i][0], optional[i][1]);
        }
    }
}

static void put_account(struct ph_log_line *line, const char *key, const char *id_key,
                        struct ph_bytes address, struct ph_id user)
{
    ph_log_bytes(line, key, address);
    if (!ph_bytes_eq(address, user.text)) {
        ph_log_bytes(line, id_key, user.text);
    }
}

/* A hidden user keeps its suffix, so that an event in a vault does not look like one in the account. */
static struct ph_bytes owner_name(struct ph_account_states *states, struct ph_id user, struct ph_buf *scratch)
{
    if (!ph_hidden_is(user)) {
        return ph_id_address(states, user);
    }
    ph_buf_bytes(scratch, ph_id_address(states, ph_hidden_account(user)));
    ph_buf_bytes(scratch, ph_hidden_suffix(user));
    return ph_buf_view(scratch);
}

static void put_who(struct ph_log_line *line, struct ph_account_states *states,
                    const struct ph_access *access, const struct ph_history_event *event)
{
    PH_LOCAL_BUF(name, SIZE_MAX);
    put_account(line, "user", "user_id",
                event->address.len > 0 ? event->address : owner_name(states, event->user, &name),
                event->user);
    ph_log_bytes(line, "mailbox", event->mailbox);
    if (event->to != NULL) {
        put_account(line, "to_user", "to_user_id", ph_id_address(states, event->to->user), event->to->user);
        ph_log_bytes(line, "to_mailbox", event->to->name);
    }
    put_by(line, access);
    if (ph_id_is_set(access->user) && !ph_id_eq(access->user, event->user)) {
        put_account(line, "by", "by_id", ph_id_address(states, access->user), access->user);
    }
}

/* The same, from SAME or for it. Of a line that is nearly full it is not known whether all found room. */
static void put_who_again(struct ph_log_line *line, struct ph_account_states *states,
                          const struct ph_access *access, const struct ph_history_event *event,
                          struct ph_history_same *same)
{
    size_t from = line->len;
    if (same->text != NULL) {
        memcpy(line->text + from, same->text, same->len);
        line->len += same->len;
        return;
    }
    put_who(line, states, access, event);
    if (line->len <= SAME_LINE_MAX) {
        same->len = line->len - from;
        same->text = ph_alloc(same->len);
        memcpy(same->text, line->text + from, same->len);
    }
}

void ph_history_same_fini(struct ph_history_same *same)
{
    free(same->text);
    *same = (struct ph_history_same){NULL, 0};
}

static void put_head(struct ph_log_line *line, const struct ph_history *history,
                     struct ph_account_states *states, const struct ph_access *access,
                     const struct ph_history_event *event)
{
    ph_log_begin(line, &history->log, PH_LOG_INFO, event->name);
    if (event->same != NULL) {
        put_who_again(line, states, access, event, event->same);
    } else {
        put_who(line, states, access, event);
    }
    if (event->has_sender) {
        ph_log_bytes(line, "sender", event->sender);
    }
    if (event->recipient != NULL) {
        ph_log_str(line, "recipient", event->recipient);
        if (ph_id_is_set(event->owner)) {
            put_account(line, "owner", "owner_id", ph_id_address(states, event->owner), event->owner);
        }
        if (event->remote_host[0] != '\0') {
            ph_log_str(line, "remote", event->remote_host);
        }
    }
    if (event->size > 0) {
        ph_log_u64(line, "octets", event->size);
    }
    if (event->reason != NULL) {
        ph_log_str(line, "reason", event->reason);
    }
}

/* The whole line; OUT has room for it, and may be where HEAD has its text. Mail without an id is one message with an empty one. */
static struct ph_bytes put_line(const struct ph_log_line *head, const struct ph_history_ids *ids, char *out)
{
    static const char open[] = ",\"messages\":[";
    static const char close[] = "]}\n";
    memmove(out, head->text, head->len);
    char *at = out + head->len;
    memcpy(at, open, sizeof open - 1);
    at += sizeof open - 1;
    for (size_t i = 0; i < ids->count; i++) {
        const void *id = (const char *)ids->first + i * ids->stride;
        *at++ = '"';
        ph_uuid_format(id, at);
        at += PH_UUID_TEXT_LEN;
        *at++ = '"';
        *at++ = ',';
    }
    if (ids->count == 0) {
        memcpy(at, "\"\",", 3);
        at += 3;
    }
    at--; /* the last comma */
    memcpy(at, close, sizeof close - 1);
    return ph_bytes_of(out, (size_t)(at - out) + sizeof close - 1);
}

/* ---- Telling ---- */

struct telling {
    struct ph_plan_hook hook;
    struct ph_history *history;
    struct ph_bytes line;
};

static void tell(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    const struct telling *telling = (const struct telling *)hook;
    if (result == PH_OK || result == PH_EUNKNOWN_OUTCOME) {
        ph_day_files_write(telling->history->files, telling->line);
    }
}

void ph_history_tell(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                     const struct ph_history_event *event, struct ph_plan *plan)
{
    struct ph_history *history = mailboxes->history;
    if (history == NULL || (event->ids.count == 0 && event->reason == NULL)) {
        return;
    }
    struct ph_log_line head;
    put_head(&head, history, ph_mailboxes_account_states(mailboxes), access, event);
    size_t size = head.len + event->ids.count * (PH_UUID_TEXT_LEN + 3) + 32;
    if (plan == NULL) {
        char *out = size <= sizeof head.text ? head.text : ph_alloc(size);
        ph_day_files_write(history->files, put_line(&head, &event->ids, out));
        if (out != head.text) {
            free(out);
        }
        return;
    }
    struct telling *telling = ph_arena_alloc(plan->arena, sizeof *telling);
    *telling = (struct telling){.hook = {.done = tell}, .history = history};
    telling->line = put_line(&head, &event->ids, ph_arena_alloc(plan->arena, size));
    ph_plan_hook_add(plan, &telling->hook);
}
