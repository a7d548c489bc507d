/* SPDX-License-Identifier: Apache-2.0 */
/* The notify action (RFC 5435) with the mailto method (RFC 5436). */
#include "sieve/address.h"
#include "sieve/run-private.h"

enum { RECIPIENTS_MAX = 16 /* of all notifications about one message */ };

static bool is_auto_submitted(struct ph_sieve_run *run)
{
    struct ph_bytes value = ph_sieve_first_text(run, PH_BYTES("auto-submitted"));
    return value.ptr != NULL &&
           (!ph_bytes_istarts(value, PH_BYTES("no")) || ph_sieve_is_word(ph_sieve_peek(value, 2)));
}

/* Counts the recipients of earlier notifications: those equal to ADDRESS, or all if it is empty. */
static size_t count_notified(const struct ph_sieve_run *run, struct ph_bytes address)
{
    size_t count = 0;
    for (size_t i = 0; i < run->actions.count; i++) {
        const struct ph_sieve_action *action = &run->actions.items[i];
        const struct ph_sieve_strings lists[] = {action->notify.to, action->notify.cc, action->notify.bcc};
        for (size_t list = 0; list < sizeof lists / sizeof lists[0]; list++) {
            for (size_t item = 0; item < lists[list].count; item++) {
                count += address.len == 0 || ph_bytes_ieq(lists[list].items[item], address);
            }
        }
    }
    return count;
}

static struct ph_sieve_strings new_recipients(struct ph_sieve_run *run, const struct ph_sieve_mailto *mailto,
                                              enum ph_sieve_role role)
{
    struct ph_bytes items[PH_SIEVE_MAILTO_RECIPIENTS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < mailto->count; i++) {
        if (mailto->recipients[i].role == role && count_notified(run, mailto->recipients[i].address) == 0) {
            items[count++] = ph_sieve_keep_text(run, mailto->recipients[i].address);
        }
    }
    return (struct ph_sieve_strings){
        count == 0 ? NULL : ph_arena_copy(&run->arena, items, count * sizeof *items), count};
}

static unsigned importance_of(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_bytes text = ph_sieve_expand(run, ph_sieve_value(node, PH_SIEVE_TAG(IMPORTANCE)));
    if (text.len == 1 && ph_sieve_is_in(text.ptr[0], "123")) {
        return (unsigned)(text.ptr[0] - '0');
    }
    if (text.ptr != NULL) {
        ph_sieve_fail(run, PH_EINVALID, "'%.*s' is not 1, 2 or 3", PH_SIEVE_QUOTE(text));
    }
    return 2;
}

static bool parse_arguments(struct ph_sieve_run *run, const struct ph_sieve_node *node,
                            struct ph_sieve_mailto *out_mailto)
{
    struct ph_sieve_strings options = ph_sieve_expand_list(run, ph_sieve_value(node, PH_SIEVE_TAG(OPTIONS)));
    for (size_t i = 0; i < options.count; i++) {
        if (!ph_sieve_spend(run, options.items[i].len) || !ph_sieve_is_notify_option(options.items[i])) {
            return ph_sieve_fail(run, PH_EINVALID, "'%.*s' is not of the form name=value",
                                 PH_SIEVE_QUOTE(options.items[i]));
        }
    }
    struct ph_bytes uri = ph_sieve_expand(run, node->arguments[0]);
    if (!ph_sieve_hold_scratch(run, 1024 + 16 * uri.len)) {
        return false;
    }
    const char *cause = ph_sieve_mailto_parse(uri, &run->scratch, out_mailto);
    return cause == NULL || ph_sieve_fail(run, PH_EINVALID, "invalid notification method '%.*s': %s",
                                          PH_SIEVE_QUOTE(uri), cause);
}

void ph_sieve_notify(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_sieve_mailto mailto = {0};
    struct ph_sieve_action action = {.kind = PH_SIEVE_NOTIFY};
    action.notify.from = ph_sieve_action_from(run, node);
    action.notify.importance = importance_of(run, node);
    if (!parse_arguments(run, node, &mailto) || is_auto_submitted(run)) {
        return;
    }
    action.notify.to = new_recipients(run, &mailto, PH_SIEVE_TO);
    action.notify.cc = new_recipients(run, &mailto, PH_SIEVE_CC);
    action.notify.bcc = new_recipients(run, &mailto, PH_SIEVE_BCC);
    size_t count = action.notify.to.count + action.notify.cc.count + action.notify.bcc.count;
    if (count == 0) {
        return;
    }
    if (count + count_notified(run, PH_BYTES("")) > RECIPIENTS_MAX) {
        ph_sieve_fail(run, PH_ELIMIT, "the script notifies more than %d recipients", RECIPIENTS_MAX);
    }
    struct ph_bytes subject = ph_sieve_expand(run, ph_sieve_value(node, PH_SIEVE_TAG(MESSAGE)));
    subject = subject.ptr != NULL ? subject : mailto.subject;
    subject = subject.ptr != NULL ? subject : ph_sieve_first_text(run, PH_BYTES("subject"));
    action.notify.subject = ph_sieve_action_text(run, subject.ptr != NULL ? subject : PH_BYTES(""), true);
    action.notify.body = ph_sieve_action_text(run, mailto.body, false);
    action.notify.fields = ph_sieve_keep_text(run, mailto.fields);
    ph_sieve_add_action(run, action);
}
