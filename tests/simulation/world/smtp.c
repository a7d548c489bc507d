/* SPDX-License-Identifier: Apache-2.0 */
/* The senders of mail. */
#include "simulation/world/clients.h"

enum { FORGED_EVERY = 5 }; /* these messages of strangers claim a local sender */
enum { REPORT_EVERY = 3 }; /* of the others, these ask for a success report */

/* Sends LINE unless it is NULL, and returns the last line of the reply. */
static const char *ask(struct sim_link *link, const char *line)
{
    if (line != NULL) {
        sim_link_send(link, line);
    }
    const char *reply;
    while ((reply = sim_link_line(link)) != NULL && strlen(reply) > 3 && reply[3] == '-') {
    }
    return reply;
}

static enum sim_outcome outcome_of(const char *reply)
{
    return sim_starts(reply, "2") ? SIM_DONE : sim_starts(reply, "5") ? SIM_REFUSED : SIM_UNKNOWN;
}

static const char *greet(struct sim_link *link, unsigned server, enum sim_port port)
{
    const char *reply = sim_link_open(link, server, port) ? ask(link, NULL) : NULL;
    return sim_starts(reply, "220") ? ask(link, "EHLO client." SIM_OUTSIDE_DOMAIN) : reply;
}

static const char *add_recipient(struct sim_link *link, const struct sim_event *event, const char *to)
{
    return ask(link, sim_printf("RCPT TO:<%s>%s", to, event->wants_report ? " NOTIFY=SUCCESS,FAILURE" : ""));
}

static const char *name_sender(struct sim_link *link, const char *reply, const struct sim_event *event)
{
    return sim_starts(reply, "2") ? ask(link, sim_printf("MAIL FROM:<%s>", event->sender)) : reply;
}

/* A message without its final dot must not be stored, so it counts as refused. */
static void send_data(struct sim_link *link, const char *reply, struct sim_event *event, const char *to,
                      enum sim_hangup hangup)
{
    reply = sim_starts(reply, "2") ? ask(link, "DATA") : reply;
    if (sim_starts(reply, "354")) {
        link->hangs_up_after = hangup != SIM_STAYS ? 1 : 0;
        reply = ask(link,
                    sim_printf("From: %s\r\nTo: %s\r\n%s%s", event->sender, to,
                               sim_message_text(event->message), hangup == SIM_HANGS_UP_IN_DATA ? "" : "."));
    }
    event->is_abandoned = link->has_hung_up;
    (void)sim_end(
        event, link->has_hung_up && hangup == SIM_HANGS_UP_IN_DATA ? SIM_REFUSED : outcome_of(reply), reply);
}

unsigned sim_new_message(void)
{
    static unsigned last;
    return ++last;
}

static const struct sim_event *deliver(unsigned server, const char *name, const char *second_name,
                                       bool is_spam, enum sim_hangup hangup)
{
    const unsigned message = sim_new_message();
    const char *text = sim_printf("deliver m%u to %s%s%s", message, name,
                                  second_name != NULL ? sim_printf(" and %s", second_name) : "",
                                  is_spam ? " from a spammer" : "");
    struct sim_event *event = sim_begin((struct sim_event){SIM_DELIVERY, text, .server = server, .name = name,
                                                           .message = message, .is_spam = is_spam});
    struct sim_link link;
    event->wants_report = !is_spam && message % FORGED_EVERY != 0 && message % REPORT_EVERY == 0;
    event->sender = is_spam                       ? "offers@spam.example"
                    : message % FORGED_EVERY == 0 ? "boss@" SIM_DOMAIN
                                                  : "friend@" SIM_OUTSIDE_DOMAIN;
    const char *reply = name_sender(&link, greet(&link, server, SIM_SMTP), event);
    reply = sim_starts(reply, "2") ? add_recipient(&link, event, sim_address(name)) : reply;
    if (sim_starts(reply, "2") && second_name != NULL &&
        sim_starts(add_recipient(&link, event, sim_address(second_name)), "2")) {
        event->second_name = second_name;
        sim_reach("second-recipient");
    }
    send_data(&link, reply, event, sim_address(name), hangup);
    sim_link_close(&link);
    return event;
}

const struct sim_event *sim_deliver(unsigned server, const char *name, bool is_spam)
{
    return deliver(server, name, NULL, is_spam, SIM_STAYS);
}

void sim_deliver_with(unsigned server, const char *name, const char *second_name, enum sim_hangup hangup)
{
    (void)deliver(server, name, second_name, false, hangup);
}

const char *sim_sasl_plain(const char *name, const char *secret)
{
    const char *plain = sim_printf("%c%s%c%s", 0, sim_address(name), 0, secret);
    return sim_base64(ph_bytes_of(plain, strlen(sim_address(name)) + strlen(secret) + 2));
}

void sim_submit(unsigned server, const char *name, const struct sim_event *credential, const char *recipients)
{
    struct sim_link link;
    struct sim_event *login =
        sim_begin((struct sim_event){SIM_LOGIN, sim_printf("submission login of %s", name), .server = server,
                                     .name = name, .source = credential});
    const char *reply = greet(&link, server, SIM_SUBMISSION);
    if (sim_starts(reply, "2")) {
        reply = ask(&link, sim_printf("AUTH PLAIN %s", sim_sasl_plain(name, credential->secret)));
    }
    if (sim_end(login, outcome_of(reply), reply)) {
        const unsigned message = sim_new_message();
        const char *text = sim_printf("%s sends m%u to %s", name, message, recipients);
        struct sim_event *event = sim_begin((struct sim_event){
            SIM_SUBMISSION_TO_OUTSIDE, text, .server = server, .source = login, .message = message});
        const char *to = "";
        event->sender = sim_address(name);
        event->recipients = "";
        reply = name_sender(&link, reply, event);
        for (char *rest = sim_printf("%s", recipients); rest != NULL && sim_starts(reply, "2");) {
            const char *recipient = strsep(&rest, "+");
            event->recipients = sim_printf("%s %s", recipient, event->recipients);
            to = sim_printf("%s@" SIM_OUTSIDE_DOMAIN, recipient);
            reply = add_recipient(&link, event, to);
        }
        send_data(&link, reply, event, to, SIM_STAYS);
    }
    sim_link_close(&link);
}
