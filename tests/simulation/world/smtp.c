/* SPDX-License-Identifier: Apache-2.0 */
/* The senders of mail, and the relay that takes the site's outgoing mail. */
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "simulation/world/clients.h"

enum { FORGED_EVERY = 5 }; /* these messages of strangers claim a local sender */
enum { REPORT_EVERY = 3 }; /* of the others, these ask for a success report */

/* ---- Senders ---- */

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

static void send_message(struct sim_link *link, const char *reply, struct sim_event *event, const char *from,
                         const char *to)
{
    event->sender = from;
    reply = sim_starts(reply, "2") ? ask(link, sim_printf("MAIL FROM:<%s>", from)) : reply;
    const char *notify = event->wants_report ? " NOTIFY=SUCCESS,FAILURE" : "";
    reply = sim_starts(reply, "2") ? ask(link, sim_printf("RCPT TO:<%s>%s", to, notify)) : reply;
    reply = sim_starts(reply, "2") ? ask(link, "DATA") : reply;
    if (sim_starts(reply, "354")) {
        reply =
            ask(link, sim_printf("From: %s\r\nTo: %s\r\n%s.", from, to, sim_message_text(event->message)));
    }
    (void)sim_end(event, outcome_of(reply), reply);
}

unsigned sim_new_message(void)
{
    static unsigned last;
    return ++last;
}

const struct sim_event *sim_deliver(unsigned server, const char *name, bool is_spam)
{
    const unsigned message = sim_new_message();
    const char *text = sim_printf("deliver m%u to %s%s", message, name, is_spam ? " from a spammer" : "");
    struct sim_event *event = sim_begin((struct sim_event){SIM_DELIVERY, text, .server = server, .name = name,
                                                           .message = message, .is_spam = is_spam});
    struct sim_link link;
    event->wants_report = !is_spam && message % FORGED_EVERY != 0 && message % REPORT_EVERY == 0;
    send_message(&link, greet(&link, server, SIM_SMTP), event,
                 is_spam                       ? "offers@spam.example"
                 : message % FORGED_EVERY == 0 ? "boss@" SIM_DOMAIN
                                               : "friend@" SIM_OUTSIDE_DOMAIN,
                 sim_address(name));
    sim_link_close(&link);
    return event;
}

void sim_submit(unsigned server, const char *name, const struct sim_event *credential, const char *recipient)
{
    struct sim_link link;
    struct sim_event *login =
        sim_begin((struct sim_event){SIM_LOGIN, sim_printf("submission login of %s", name), .server = server,
                                     .name = name, .source = credential});
    const char *reply = greet(&link, server, SIM_SUBMISSION);
    if (sim_starts(reply, "2")) {
        const size_t len = strlen(sim_address(name)) + strlen(credential->secret) + 2;
        const char *plain = sim_printf("%c%s%c%s", 0, sim_address(name), 0, credential->secret);
        reply = ask(&link, sim_printf("AUTH PLAIN %s", sim_base64(ph_bytes_of(plain, len))));
    }
    if (sim_end(login, outcome_of(reply), reply)) {
        const unsigned message = sim_new_message();
        const char *text = sim_printf("%s sends m%u to %s", name, message, recipient);
        struct sim_event *event = sim_begin((struct sim_event){
            SIM_SUBMISSION_TO_OUTSIDE, text, .server = server, .source = login, .message = message});
        send_message(&link, reply, event, sim_address(name), sim_printf("%s@" SIM_OUTSIDE_DOMAIN, recipient));
    }
    sim_link_close(&link);
}

/* ---- The relay ---- */

/* Returns the number of the message that TEXT answers, if it is a vacation reply. */
static unsigned find_answered(const char *text)
{
    static const char field[] = "\nIn-Reply-To: <m";
    const char *id = strstr(text, "\nAuto-Submitted: auto-replied (vacation)") ? strstr(text, field) : NULL;
    return id == NULL ? 0 : (unsigned)strtoul(id + strlen(field), NULL, 10);
}

struct deferral {
    unsigned message;
    int64_t time; /* 0: the message has come again */
};

static PH_ARRAY(struct deferral) deferrals;

int64_t sim_relay_last_deferral(void)
{
    int64_t last = 0;
    for (size_t i = 0; i < deferrals.count; i++) {
        last = deferrals.items[i].time > last ? deferrals.items[i].time : last;
    }
    return last;
}

static bool defer_once(unsigned message)
{
    for (size_t i = 0; i < deferrals.count; i++) {
        if (deferrals.items[i].message == message) {
            deferrals.items[i].time = 0;
            return false;
        }
    }
    ph_array_push(&deferrals, (struct deferral){message, sim_now()});
    return true;
}

static const char *take_message(const char *text, const char *sender, const char *recipient)
{
    const struct sim_item item = sim_identify(text);
    if (strstr(recipient, "<busy@") != NULL && defer_once(item.message)) {
        return "451 4.3.0 try again later";
    }
    const char *what = sim_printf("the relay gets %sm%u for %s", item.is_notice ? "a notice about " : "",
                                  item.message, recipient);
    const bool is_success = strstr(text, "\nStatus: 2.") != NULL;
    (void)sim_end(sim_begin((struct sim_event){SIM_ARRIVAL, what, .message = is_success ? 0 : item.message,
                                               .is_notice = item.is_notice, .sender = sender,
                                               .replies_to = find_answered(text),
                                               .confirms = is_success ? item.message : 0}),
                  SIM_DONE, "");
    if (item.is_damaged) {
        sim_violation("mail-damaged", 0, "%s, which is not what was sent", what);
    }
    return "250 2.0.0 taken";
}

static void serve_relay(void *ctx)
{
    struct sim_link *link = ctx;
    const char *sender = "";
    const char *recipient = "";
    const char *line;
    sim_link_send(link, "220 relay." SIM_OUTSIDE_DOMAIN);
    while ((line = sim_link_line(link)) != NULL && !sim_starts(line, "QUIT")) {
        const char *reply = sim_starts(line, "RCPT TO:<gone@") ? "550 5.1.1 no such user" : "250 ok";
        recipient = sim_starts(line, "RCPT TO:") ? line + strlen("RCPT TO:") : recipient;
        if (sim_starts(line, "MAIL FROM:<")) {
            const char *path = line + strlen("MAIL FROM:<");
            sender = sim_printf("%.*s", (int)strcspn(path, ">"), path);
        }
        if (sim_starts(line, "DATA")) {
            sim_link_send(link, "354 go on");
            const char *text = sim_link_dotted(link);
            reply = text != NULL ? take_message(text, sender, recipient) : "451 4.4.2 incomplete";
        }
        sim_link_send(link, reply);
    }
    sim_link_send(link, "221 bye");
    sim_link_close(link);
}

static void accept_connections(void *ctx)
{
    (void)ctx;
    const struct sockaddr_in address = {AF_INET, htons(SIM_SMTP), {htonl(SIM_RELAY_ADDRESS)}};
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (const struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 1) != 0) {
        sim_abort("the relay cannot listen");
    }
    for (;;) {
        const struct sim_link link = {accept4(listener, NULL, NULL, 0), "relay", PH_BUF(SIZE_MAX)};
        (void)sim_spawn(sim_current_process(), serve_relay, ph_arena_copy(sim_arena(), &link, sizeof link));
    }
}

void sim_relay_start(void)
{
    (void)sim_spawn(sim_current_process(), accept_connections, NULL);
}
