/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output_trace.h"

#include "app/command/terminal.h"

enum { EVENT_WIDTH = 10 };

static struct ph_bytes text_of(const json_t *object, const char *key)
{
    return ph_bytes_str(json_string_value(json_object_get(object, key)));
}

/* Prints PREFIX and TEXT, unless TEXT is empty. */
static void print_text(FILE *out, const char *prefix, struct ph_bytes text)
{
    if (text.len > 0) {
        fputs(prefix, out);
        ph_terminal_put(out, text);
    }
}

/* Returns "<>" for the null sender, and nothing if OBJECT has no sender. */
static struct ph_bytes sender_of(const json_t *object)
{
    const struct ph_bytes sender = text_of(object, "sender");
    return sender.len == 0 && json_object_get(object, "sender") != NULL ? PH_BYTES("<>") : sender;
}

/* Leaves out the sender and the id where the heading of MESSAGE has them. */
static void print_event(FILE *out, const json_t *event, const json_t *message)
{
    static const char *const members[][2] = {
        {" to=", "to"},
        {" user=", "user"},
        {" recipient=", "recipient"},
        {" mailbox=", "mailbox"},
        {" to_user=", "to_user"},
        {" to_mailbox=", "to_mailbox"},
        {" by=", "by"},
        {" protocol=", "protocol"},
        {" remote=", "remote"},
        {" server=", "server"},
        {" credential=", "credential"},
    };
    const struct ph_bytes name = text_of(event, "event");
    print_text(out, "  ", text_of(event, "time"));
    print_text(out, "  ", name);
    fprintf(out, "%*s", name.len < EVENT_WIDTH ? EVENT_WIDTH - (int)name.len : 0, "");
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        print_text(out, members[i][0], text_of(event, members[i][1]));
    }
    if (!ph_bytes_eq(sender_of(event), sender_of(message))) {
        print_text(out, " sender=", sender_of(event));
    }
    if (!ph_bytes_eq(text_of(event, "message"), text_of(message, "id"))) {
        print_text(out, " id=", text_of(event, "message"));
    }
    print_text(out, "\n      ", text_of(event, "reason"));
    fputc('\n', out);
}

static void print_message(FILE *out, const json_t *message)
{
    const struct ph_bytes id = text_of(message, "id");
    print_text(out, "", id.len > 0 ? id : PH_BYTES("(no id)"));
    print_text(out, "  from ", sender_of(message));
    print_text(out, "  Message-ID ", text_of(message, "message_id"));
    print_text(out, "  From: ", text_of(message, "from"));
    fputc('\n', out);
    const json_t *events = json_object_get(message, "events");
    for (size_t i = 0; i < json_array_size(events); i++) {
        print_event(out, json_array_get(events, i), message);
    }
}

static void print_notices(const json_t *result)
{
    if (json_array_size(json_object_get(result, "messages")) == 0) {
        fputs("No message in the history matches.\n", stderr);
    }
    if (json_is_true(json_object_get(result, "more"))) {
        fputs("Older messages match too. Narrow the search, or use --until or --limit.\n", stderr);
    }
    if (json_is_true(json_object_get(result, "truncated"))) {
        fputs("There are too many events, so some were left out. Narrow the search, or lower --limit.\n",
              stderr);
    }
    const json_t *unanswered = json_object_get(result, "unanswered");
    for (size_t i = 0; i < json_array_size(unanswered); i++) {
        print_text(stderr, "Events may be missing, because ",
                   text_of(json_array_get(unanswered, i), "server"));
        print_text(stderr, " did not answer: ", text_of(json_array_get(unanswered, i), "reason"));
        fputc('\n', stderr);
    }
}

void ph_output_trace(FILE *out, const json_t *result)
{
    const json_t *messages = json_object_get(result, "messages");
    for (size_t i = 0; i < json_array_size(messages); i++) {
        fputs(i > 0 ? "\n" : "", out);
        print_message(out, json_array_get(messages, i));
    }
    (void)fflush(out);
    print_notices(result);
}
