/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The relay that takes the site's outgoing mail. It accepts every recipient except these:
 *
 *     gone   is refused
 *     full   is deferred, unless it was deferred in the last ten minutes or the audit has begun
 *
 * A message for slow is accepted, but the reply comes late. For these, the first attempt for each message fails after the final dot:
 *
 *     busy   it is deferred
 *     mute   it is accepted, and the connection is closed without a reply
 *     drop   it is lost, and the connection is closed without a reply
 */
#include <limits.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "simulation/world/history.h"

#define STALL (25 * SIM_SECOND)
#define FULL_INTERVAL (10 * SIM_MINUTE)
#define ANY_FOR_FULL UINT_MAX /* RCPT does not show the message */

struct transaction {
    struct sim_link link;
    unsigned server;
    const char *sender;
    PH_ARRAY(const char *) recipients;
};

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

static const char *take_recipient(struct transaction *t, const char *address)
{
    static int64_t full_again;
    if (sim_starts(address, "<gone@")) {
        (void)sim_end(
            sim_begin((struct sim_event){SIM_RELAY_REFUSAL, "the relay refuses gone", .server = t->server}),
            SIM_DONE, "");
        return "550 5.1.1 no such user";
    }
    if (sim_starts(address, "<full@") && sim_now() >= full_again && !sim_history.is_auditing) {
        full_again = sim_now() + FULL_INTERVAL;
        ph_array_push(&deferrals, (struct deferral){ANY_FOR_FULL, sim_now()});
        sim_reach("relay-defers-recipient");
        return "452 4.2.2 mailbox full";
    }
    ph_array_push(&t->recipients, address);
    return "250 ok";
}

static bool is_for(const struct transaction *t, const char *prefix)
{
    for (size_t i = 0; i < t->recipients.count; i++) {
        if (sim_starts(t->recipients.items[i], prefix)) {
            return true;
        }
    }
    return false;
}

static struct sim_event *begin_arrival(const struct transaction *t, const char *text, struct sim_item item,
                                       const char *address)
{
    const char *what = sim_printf("the relay gets %sm%u for %s", item.is_notice ? "a notice about " : "",
                                  item.message, address);
    const bool is_success = strstr(text, "\nStatus: 2.") != NULL;
    if (item.is_damaged) {
        sim_violation("mail-damaged", 0, "%s, which is not what was sent", what);
    }
    return sim_begin(
        (struct sim_event){SIM_ARRIVAL, what, .server = t->server, .message = is_success ? 0 : item.message,
                           .is_notice = item.is_notice, .sender = t->sender,
                           .recipients = sim_printf("%.*s", (int)strcspn(address + 1, "@"), address + 1),
                           .replies_to = find_answered(text), .confirms = is_success ? item.message : 0});
}

/* Returns NULL to close the connection. */
static const char *take_message(const struct transaction *t, const char *text)
{
    const struct sim_item item = sim_identify(text);
    const bool is_mute = is_for(t, "<mute@");
    const bool is_slow = is_for(t, "<slow@");
    const bool ends_badly =
        (is_mute || is_for(t, "<busy@") || is_for(t, "<drop@")) && defer_once(item.message);
    if (ends_badly && is_for(t, "<drop@")) {
        sim_reach("relay-drops");
        return NULL;
    }
    if (ends_badly && !is_mute) {
        return "451 4.3.0 try again later";
    }
    PH_ARRAY(struct sim_event *) arrivals = {0};
    for (size_t i = 0; i < t->recipients.count; i++) {
        if (!sim_take_probe(text, t->recipients.items[i])) {
            ph_array_push(&arrivals, begin_arrival(t, text, item, t->recipients.items[i]));
        }
    }
    const int64_t start = sim_now();
    if (is_slow || ends_badly) {
        sim_reach(is_slow ? "relay-stalls" : "relay-withholds-reply");
    }
    if (is_slow && !sim_history.is_auditing) {
        sim_sleep(STALL);
    }
    for (size_t i = 0; i < arrivals.count; i++) {
        (void)sim_end(arrivals.items[i], ends_badly || sim_now() > start + 2 * STALL ? SIM_UNKNOWN : SIM_DONE,
                      NULL);
    }
    ph_array_fini(&arrivals);
    return ends_badly ? NULL : "250 2.0.0 taken";
}

static const char *answer(struct transaction *t, const char *line)
{
    if (sim_starts(line, "MAIL FROM:<")) {
        const char *path = line + strlen("MAIL FROM:<");
        t->sender = sim_printf("%.*s", (int)strcspn(path, ">"), path);
        t->recipients.count = 0;
    } else if (sim_starts(line, "RCPT TO:")) {
        return take_recipient(t, line + strlen("RCPT TO:"));
    } else if (sim_starts(line, "DATA")) {
        sim_link_send(&t->link, "354 go on");
        const char *text = sim_link_dotted(&t->link);
        return text != NULL ? take_message(t, text) : NULL;
    }
    return sim_starts(line, "QUIT") ? "221 bye" : "250 ok";
}

static void serve_relay(void *ctx)
{
    struct transaction *t = ctx;
    for (const char *reply = "220 relay." SIM_OUTSIDE_DOMAIN; reply != NULL;) {
        sim_link_send(&t->link, reply);
        const char *line = sim_starts(reply, "221") ? NULL : sim_link_line(&t->link);
        reply = line != NULL ? answer(t, line) : NULL;
    }
    sim_link_close(&t->link);
    ph_array_fini(&t->recipients);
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
        struct sockaddr_in peer = {0};
        socklen_t len = sizeof peer;
        struct transaction t = {
            {accept4(listener, (struct sockaddr *)&peer, &len, 0), "relay", PH_BUF(SIZE_MAX)}, .sender = ""};
        t.server = ntohl(peer.sin_addr.s_addr) - sim_server(0)->address;
        (void)sim_spawn(sim_current_process(), serve_relay, ph_arena_copy(sim_arena(), &t, sizeof t));
    }
}

void sim_relay_start(void)
{
    (void)sim_spawn(sim_current_process(), accept_connections, NULL);
}
