/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/output_queue.h"

#include "app/command/terminal.h"
#include "base/json.h"
#include "base/plural.h"

/* Prints PREFIX and the member KEY, or FALLBACK if that is empty. */
static void print_member(FILE *out, const char *prefix, const json_t *object, const char *key,
                         const char *fallback)
{
    struct ph_bytes text = ph_json_bytes(object, key);
    fputs(prefix, out);
    ph_terminal_put(out, text.len == 0 ? ph_bytes_str(fallback) : text);
}

static void print_optional(FILE *out, const char *prefix, const json_t *object, const char *key)
{
    if (ph_json_bytes(object, key).len > 0) {
        print_member(out, prefix, object, key, "");
    }
}

static bool is_pending(const json_t *recipient)
{
    return ph_bytes_eq(ph_json_bytes(recipient, "state"), PH_BYTES("pending"));
}

/* Prints "(host mx.example.net said: 450 ...)" after PREFIX, or nothing before the first attempt. */
static void print_reply(FILE *out, const char *prefix, const json_t *recipient)
{
    if (ph_json_bytes(recipient, "reply").len == 0) {
        return;
    }
    fprintf(out, "%s(", prefix);
    if (ph_json_bytes(recipient, "remote_host").len > 0) {
        print_member(out, "host ", recipient, "remote_host", "");
        fputs(json_is_true(json_object_get(recipient, "is_remote_reply")) ? " said: " : ": ", out);
    }
    print_member(out, "", recipient, "reply", "");
    fputc(')', out);
}

void ph_output_queue_entry(FILE *out, const json_t *message, bool is_first)
{
    const json_t *recipients = json_object_get(message, "recipients");
    if (is_first) {
        fprintf(out, "%-36s  %-9s  %9s  %-20s  SENDER\n", "ID", "STATE", "SIZE", "QUEUED");
    }
    print_member(out, "", message, "id", "");
    fprintf(out, "  %-9s  %9lld", json_string_value(json_object_get(message, "state")),
            ph_json_number(message, "size"));
    print_member(out, "  ", message, "queued", "");
    print_member(out, "  ", message, "sender", "<>");
    print_optional(out, "\n    ", message, "hold_reason");
    for (size_t i = 0; i < json_array_size(recipients); i++) {
        const json_t *recipient = json_array_get(recipients, i);
        if (is_pending(recipient)) {
            print_member(out, "\n    ", recipient, "address", "");
            print_reply(out, "\n        ", recipient);
        }
    }
    fputs("\n\n", out);
}

void ph_output_queue_total(FILE *out, const json_t *result)
{
    long long messages = ph_json_number(result, "messages");
    if (messages == 0) {
        fputs("No queued messages.\n", out);
        return;
    }
    fprintf(out, "%s, %lld KiB.\n", PH_PLURAL(messages, "message"),
            (ph_json_number(result, "bytes") + 1023) / 1024);
}

void ph_output_queue_line(FILE *out, const json_t *message)
{
    const json_t *recipients = json_object_get(message, "recipients");
    const bool is_held_by_rule = ph_bytes_has_word(PH_BYTES("limit quarantine recovery journal account"),
                                                   ph_json_bytes(message, "hold"));
    print_member(out, "", message, "id", "");
    print_member(out, "\t", message, "state", "");
    fprintf(out, "\t%lld", ph_json_number(message, "size"));
    print_member(out, "\t", message, "queued", "");
    print_member(out, "\t", message, "sender", "<>");
    for (size_t i = 0; i < json_array_size(recipients); i++) {
        const json_t *recipient = json_array_get(recipients, i);
        if (is_pending(recipient)) {
            print_member(out, "\t", recipient, "address", "");
            print_reply(out, " ", recipient);
            if (is_held_by_rule && ph_json_bytes(recipient, "reply").len == 0) {
                print_member(out, " (", message, "hold_reason", "");
                fputc(')', out);
            }
        }
    }
    fputc('\n', out);
}

void ph_output_queue_message(FILE *out, const json_t *message)
{
    const json_t *recipients = json_object_get(message, "recipients");
    print_member(out, "id            ", message, "id", "");
    print_member(out, "\nstate         ", message, "state", "");
    print_optional(out, "\nreason        ", message, "hold_reason");
    print_optional(out, "\norigin        ", message, "origin");
    print_optional(out, "\ntrace         ", message, "trace");
    print_member(out, "\nsender        ", message, "sender", "<>");
    print_member(out, "\nuser          ", message, "user", "-");
    print_member(out, "\nserver        ", message, "server", "-");
    fprintf(out, "\nsize          %lld", ph_json_number(message, "size"));
    print_member(out, "\nqueued        ", message, "queued", "");
    fprintf(out, "\nattempts      %lld", ph_json_number(message, "attempts"));
    print_member(out, "\nnext attempt  ", message, "next_attempt", "-");
    for (size_t i = 0; i < json_array_size(recipients); i++) {
        const json_t *recipient = json_array_get(recipients, i);
        print_member(out, "\nrecipient     ", recipient, "address", "");
        print_member(out, ": ", recipient, "state", "");
        print_reply(out, " ", recipient);
    }
    fputs("\n\n", out);
    for (struct ph_bytes rest = ph_json_bytes(message, "header"); rest.len > 0;) {
        size_t end = ph_bytes_find_crlf(rest);
        ph_terminal_put_lines(out, ph_bytes_first(rest, end));
        fputc('\n', out);
        rest = ph_bytes_from(rest, end + 2);
    }
}
