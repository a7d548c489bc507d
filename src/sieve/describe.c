/* SPDX-License-Identifier: Apache-2.0 */
/* Writes an action in the syntax of the command that made it. */
#include "sieve/run.h"
#include "sieve/text.h"

static void put_escaped(struct ph_buf *out, struct ph_bytes text)
{
    struct ph_buf line = PH_BUF(text.len);
    ph_sieve_put_clean(&line, text, true);
    for (size_t i = 0; i < line.len; i++) {
        if (line.ptr[i] == '"' || line.ptr[i] == '\\') {
            ph_buf_byte(out, '\\');
        }
        ph_buf_byte(out, line.ptr[i]);
    }
    ph_buf_fini(&line);
}

/* Appends PREFIX and the items as one quoted string, unless there are none. */
static void put_list(struct ph_buf *out, const char *prefix, struct ph_sieve_strings list)
{
    for (size_t i = 0; i < list.count; i++) {
        ph_buf_printf(out, "%s %s", i == 0 ? prefix : "", i == 0 ? "\"" : "");
        put_escaped(out, list.items[i]);
    }
    ph_buf_str(out, list.count > 0 ? "\"" : "");
}

static void put_string(struct ph_buf *out, const char *prefix, struct ph_bytes text)
{
    put_list(out, prefix, (struct ph_sieve_strings){&text, text.ptr != NULL});
}

void ph_sieve_action_describe(const struct ph_sieve_action *action, struct ph_buf *out)
{
    switch (action->kind) {
    case PH_SIEVE_KEEP:
        ph_buf_str(out, "keep");
        put_list(out, " :flags", action->store.flags);
        break;
    case PH_SIEVE_FILEINTO:
        ph_buf_str(out, action->store.creates ? "fileinto :create" : "fileinto");
        put_string(out, " :mailboxid", action->store.mailbox_id);
        put_string(out, " :specialuse", action->store.special_use);
        put_list(out, " :flags", action->store.flags);
        put_string(out, "", action->store.mailbox);
        break;
    case PH_SIEVE_REDIRECT: put_string(out, "redirect", action->redirect.address); break;
    case PH_SIEVE_REJECT:
        put_string(out, action->reject.is_ereject ? "ereject" : "reject", action->reject.reason);
        break;
    case PH_SIEVE_VACATION:
        ph_buf_str(out, "vacation :seconds ");
        ph_buf_u64(out, action->vacation.seconds);
        put_string(out, " :subject", action->vacation.subject);
        put_string(out, " :from", action->vacation.from);
        put_string(out, action->vacation.is_mime ? " :mime" : "", action->vacation.reason);
        break;
    case PH_SIEVE_NOTIFY:
        ph_buf_str(out, "notify");
        put_string(out, " :message", action->notify.subject);
        put_list(out, " to", action->notify.to);
        put_list(out, " cc", action->notify.cc);
        put_list(out, " bcc", action->notify.bcc);
        break;
    case PH_SIEVE_TRACK_DUPLICATE:
        ph_buf_str(out, "duplicate :seconds ");
        ph_buf_u64(out, action->duplicate.seconds);
        break;
    }
}
