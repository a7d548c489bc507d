/* SPDX-License-Identifier: Apache-2.0 */
/*
 *     posthouse-day ACCOUNTS DKIM_KEY SINK_PEM STOCK_PORT EHLO|LHLO
 *
 * Reads commands from standard input, and answers each with a line of JSON:
 *
 *     stock COUNT           deliver COUNT messages to each account
 *     connect               log in all IMAP and POP3 clients
 *     introduce COUNT       log in the first COUNT visitors, so that their visits need no password hash
 *     plan RATE SECONDS     draw a schedule with Poisson arrivals, and sign its incoming mail
 *     run                   run that schedule
 *     verify                check that each accepted message has arrived exactly once
 *
 * The load is open: each thread takes the next operation and sleeps until it is due. Latency counts from that time,
 * so it includes any wait for a thread or for the account's connection.
 */
#include "day.h"

#include <math.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "message.h"

enum { THREADS = 96, SETUP_THREADS = 8, RELAY_SECONDS = 60 };

static const double give_up_seconds = 1; /* an operation that is this late is not started */

enum audience { RECIPIENTS, IMAP_USERS, POP3_USERS, VISITORS, AUDIENCES };

struct kind {
    const char *name;
    day_operation *run;
    unsigned percent;
    enum audience audience;
};

/* The last kind runs once a second at any load. */
static const struct kind kinds[] = {
    {"receive", day_receive, 20, RECIPIENTS}, {"send", day_send, 4, IMAP_USERS},
    {"save", day_save, 4, IMAP_USERS},        {"list", day_list, 20, IMAP_USERS},
    {"read", day_read, 24, IMAP_USERS},       {"flag", day_flag, 10, IMAP_USERS},
    {"search", day_search, 2, IMAP_USERS},    {"move", day_move, 5, IMAP_USERS},
    {"delete", day_delete, 5, IMAP_USERS},    {"poll", day_poll, 6, POP3_USERS},
    {"login", day_visit, 0, VISITORS},
};
enum { KINDS = sizeof kinds / sizeof *kinds };
static const struct kind *const visit = &kinds[KINDS - 1];

struct event {
    const struct kind *kind;
    struct day_task task;
    double due, latency; /* seconds */
};

struct driver {
    struct day day;
    uint64_t random;
    struct event *events;
    unsigned event_count, visits, stock_count;
    double start;
    /* The job that the threads share. */
    void (*job)(struct driver *driver, struct day_worker *worker, unsigned index);
    unsigned job_count;
    atomic_uint next;
};

static double seconds_of(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void *allocate(size_t count, size_t size)
{
    void *memory = calloc(count + 1, size);
    if (memory == NULL) {
        fail("out of memory");
    }
    return memory;
}

static void *work(void *context)
{
    struct driver *driver = context;
    struct day_worker worker = {.day = &driver->day, .text = allocate(2, mail_capacity(&driver->day.mail))};
    for (unsigned index = driver->next++; index < driver->job_count; index = driver->next++) {
        driver->job(driver, &worker, index);
    }
    free(worker.text);
    return NULL;
}

static void share(struct driver *driver, void (*job)(struct driver *, struct day_worker *, unsigned),
                  unsigned count, unsigned thread_count)
{
    driver->job = job;
    driver->job_count = count;
    driver->next = 0;
    pthread_t threads[THREADS];
    for (unsigned i = 0; i < thread_count; i++) {
        if (pthread_create(&threads[i], NULL, work, driver) != 0) {
            fail("cannot start a thread");
        }
    }
    for (unsigned i = 0; i < thread_count; i++) {
        pthread_join(threads[i], NULL);
    }
}

static unsigned add_message(struct day *day, unsigned account, enum day_place place)
{
    if (day->message_count == DAY_MESSAGES_MAX) {
        fail("more than %d messages", DAY_MESSAGES_MAX);
    }
    day->messages[day->message_count].account = account;
    day->messages[day->message_count].place = place;
    return day->message_count++;
}

/* A third of the mail for IMAP users comes from a list. */
static unsigned add_incoming(struct day *day, unsigned account)
{
    return add_message(day, account,
                       account < day->imap_count && day->message_count % 3 == 0 ? DAY_LISTS : DAY_INBOX);
}

/* ---- Before and after ---- */

static void stock_account(struct driver *driver, struct day_worker *worker, unsigned index)
{
    day_stock(worker, &(struct day_task){.message = index * driver->stock_count}, driver->stock_count);
}

static void stock(struct driver *driver, unsigned count)
{
    struct day *day = &driver->day;
    driver->stock_count = count;
    for (unsigned i = 0; i < day->account_count * count; i++) {
        day->messages[add_incoming(day, i / count)].is_stock = true;
    }
    share(driver, stock_account, day->account_count, SETUP_THREADS);
}

static void connect_account(struct driver *driver, struct day_worker *worker, unsigned index)
{
    struct day_task task = {.account = &driver->day.accounts[index]};
    (index < driver->day.imap_count ? day_connect : day_poll)(worker, &task);
}

static void introduce_visitor(struct driver *driver, struct day_worker *worker, unsigned index)
{
    struct day *day = &driver->day;
    const unsigned number = day->imap_count + day->pop3_count + index;
    if (number < day->account_count) {
        day_introduce(worker, &(struct day_task){.account = &day->accounts[number]});
    }
}

static void inspect_account(struct driver *driver, struct day_worker *worker, unsigned index)
{
    struct day_task task = {.account = &driver->day.accounts[index]};
    (index < driver->day.imap_count ? day_inspect : day_poll)(worker, &task);
}

static void verify(struct driver *driver)
{
    struct day *day = &driver->day;
    unsigned clients = day->imap_count + day->pop3_count;
    share(driver, inspect_account, clients, SETUP_THREADS);
    unsigned verified = 0;
    for (unsigned id = 0; id < day->message_count; id++) {
        const struct day_message *message = &day->messages[id];
        if (message->account < clients && message->arrivals != (message->is_accepted ? 1 : 0)) {
            fail("message %u arrived %u times", id, message->arrivals);
        }
        verified += message->arrivals;
    }
    printf("\"messages\": %u, \"notifications\": %u", verified, day->notifications);
}

/* ---- The schedule ---- */

static const struct kind *draw_kind(struct driver *driver)
{
    const struct kind *kind = kinds;
    for (unsigned rest = next_random(&driver->random, 100); rest >= kind->percent; kind++) {
        rest -= kind->percent;
    }
    return kind;
}

static void add_event(struct driver *driver, const struct kind *kind, double due)
{
    struct day *day = &driver->day;
    unsigned clients = day->imap_count + day->pop3_count;
    unsigned random = next_random(&driver->random, 1U << 24);
    const unsigned numbers[AUDIENCES] = {
        [RECIPIENTS] = random % clients,
        [IMAP_USERS] = random % day->imap_count,
        [POP3_USERS] = day->imap_count + random % day->pop3_count,
        [VISITORS] = clients + driver->visits % (day->account_count - clients),
    };
    unsigned account = numbers[kind->audience];
    struct day_task task = {.account = &day->accounts[account],
                            .random = next_random(&driver->random, 1U << 24)};
    if (kind->run == day_receive) {
        task.message = add_incoming(day, account);
    } else if (kind->run == day_send || kind->run == day_save) {
        task.message = add_message(day, account, kind->run == day_send ? DAY_SINK : DAY_SENT);
    }
    driver->visits += kind == visit;
    driver->events[driver->event_count++] = (struct event){.kind = kind, .task = task, .due = due};
}

static void sign_event(struct driver *driver, struct day_worker *worker, unsigned index)
{
    if (driver->events[index].kind->run == day_receive) {
        day_mail_sign(worker, driver->events[index].task.message);
    }
}

static void plan(struct driver *driver, unsigned rate, unsigned seconds)
{
    free(driver->events);
    driver->events = allocate((size_t)(rate + 1) * seconds, sizeof *driver->events);
    driver->event_count = 0;
    double due = 0;
    for (unsigned i = 0; i < rate * seconds; i++) {
        due -= log((next_random(&driver->random, 1U << 24) + 1.0) / (1U << 24)) / rate;
        add_event(driver, draw_kind(driver), due);
        if (i % rate == rate / 2) {
            add_event(driver, visit, due);
        }
    }
    share(driver, sign_event, driver->event_count, SETUP_THREADS);
}

static void run_event(struct driver *driver, struct day_worker *worker, unsigned index)
{
    struct event *event = &driver->events[index];
    double due = driver->start + event->due;
    struct timespec until = {.tv_sec = (time_t)due, .tv_nsec = (long)((due - floor(due)) * 1e9)};
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
    if (seconds_of(CLOCK_MONOTONIC) - due >= give_up_seconds) {
        event->latency = INFINITY;
        return;
    }
    bool is_exclusive = event->kind->run != day_receive && event->kind->run != day_send;
    if (is_exclusive) {
        pthread_mutex_lock(&event->task.account->lock);
    }
    event->kind->run(worker, &event->task);
    if (is_exclusive) {
        pthread_mutex_unlock(&event->task.account->lock);
    }
    event->latency = seconds_of(CLOCK_MONOTONIC) - due;
}

/* Prints the latencies in milliseconds by kind, with null for an operation that was not started. */
static void print_latencies(const struct driver *driver)
{
    printf("\"latencies\": {");
    for (const struct kind *kind = kinds; kind <= visit; kind++) {
        printf("%s\"%s\": [", kind == kinds ? "" : ", ", kind->name);
        const char *comma = "";
        for (const struct event *event = driver->events; event < driver->events + driver->event_count;
             event++) {
            if (event->kind == kind) {
                printf(isinf(event->latency) ? "%snull" : "%s%.3f", comma, event->latency * 1000);
                comma = ",";
            }
        }
        printf("]");
    }
    printf("}");
}

static void run(struct driver *driver)
{
    double cpu = seconds_of(CLOCK_PROCESS_CPUTIME_ID);
    driver->start = seconds_of(CLOCK_MONOTONIC) + 0.02;
    share(driver, run_event, driver->event_count, THREADS);
    double end = seconds_of(CLOCK_MONOTONIC);
    while (driver->day.unrelayed > 0) {
        if (seconds_of(CLOCK_MONOTONIC) > end + RELAY_SECONDS) {
            fail("%u sent messages have not reached the sink", driver->day.unrelayed);
        }
        usleep(5000);
    }
    printf("\"cpu_s\": %.3f, \"relay_s\": %.3f, ", seconds_of(CLOCK_PROCESS_CPUTIME_ID) - cpu,
           seconds_of(CLOCK_MONOTONIC) - end);
    print_latencies(driver);
}

/* ---- Start ---- */

static struct peer_target target_of(const char *port, SSL_CTX *tls)
{
    /* Clients connect from 198.18.16.0 and on, because servers trust 127.0.0.0/8. */
    struct peer_target target = {.tls = tls, .sources = 4096, .first_source = 0xC6121000};
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM};
    if (getaddrinfo("198.18.0.1", port, &hints, &target.server) != 0) {
        fail("expected a port, got: %s", port);
    }
    return target;
}

static void open_keys(struct day *day, const char *dkim_path, const char *sink_path)
{
    BIO *file = BIO_new_file(dkim_path, "r");
    day->dkim_key = file != NULL ? PEM_read_bio_PrivateKey(file, NULL, NULL, NULL) : NULL;
    BIO_free(file);
    day->client_tls = SSL_CTX_new(TLS_client_method());
    day->sink_tls = SSL_CTX_new(TLS_server_method());
    if (day->dkim_key == NULL || SSL_CTX_use_certificate_chain_file(day->sink_tls, sink_path) != 1 ||
        SSL_CTX_use_PrivateKey_file(day->sink_tls, sink_path, SSL_FILETYPE_PEM) != 1) {
        fail("cannot read %s or %s", dkim_path, sink_path);
    }
    SSL_CTX_set1_groups_list(day->client_tls, "X25519:P-256");
    SSL_CTX_set_read_ahead(day->client_tls, 1);
}

static void open_day(struct day *day, char **arguments)
{
    day->account_count = (unsigned)strtoul(arguments[1], NULL, 10);
    if (day->account_count < 20) {
        fail("expected at least 20 accounts, got: %s", arguments[1]);
    }
    day->imap_count = day->account_count * 60 / 100;
    day->pop3_count = day->account_count * 15 / 100;
    day->accounts = allocate(day->account_count, sizeof *day->accounts);
    for (unsigned i = 0; i < day->account_count; i++) {
        day->accounts[i].number = i;
        pthread_mutex_init(&day->accounts[i].lock, NULL);
    }
    day->messages = allocate(DAY_MESSAGES_MAX, sizeof *day->messages);
    mail_open(&day->mail, CORPUS_DIRECTORY, MAIL_MIX);
    open_keys(day, arguments[2], arguments[3]);
    day->smtp = target_of("25", NULL);
    day->submission = target_of("465", day->client_tls);
    day->smtp.acknowledges_at_once = day->submission.acknowledges_at_once = true;
    day->imap = target_of("993", day->client_tls);
    day->pop3 = target_of("995", day->client_tls);
    day->stock = target_of(arguments[4], NULL);
    day->stock.first_source = 0;
    day->stock_greeting = arguments[5];
    day_sink_start(day);
}

static void obey(struct driver *driver, char *line)
{
    char *rest = line + strcspn(line, " \n");
    *rest++ = '\0';
    unsigned first = (unsigned)strtoul(rest, &rest, 10);
    unsigned second = (unsigned)strtoul(rest, NULL, 10);
    if (strcmp(line, "stock") == 0) {
        stock(driver, first);
    } else if (strcmp(line, "connect") == 0) {
        share(driver, connect_account, driver->day.imap_count + driver->day.pop3_count, SETUP_THREADS);
    } else if (strcmp(line, "introduce") == 0) {
        share(driver, introduce_visitor, first, SETUP_THREADS);
    } else if (strcmp(line, "plan") == 0) {
        plan(driver, first, second);
    } else if (strcmp(line, "run") == 0) {
        run(driver);
    } else if (strcmp(line, "verify") == 0) {
        verify(driver);
    } else {
        fail("unknown command: %s", line);
    }
}

int main(int count, char **arguments)
{
    if (count != 6) {
        fail("usage: posthouse-day ACCOUNTS DKIM_KEY SINK_PEM STOCK_PORT EHLO|LHLO");
    }
    signal(SIGPIPE, SIG_IGN);
    static struct driver driver = {.random = 88172645463325252ULL};
    open_day(&driver.day, arguments);
    for (char line[64] = ""; fgets(line, sizeof line - 1, stdin) != NULL; memset(line, 0, sizeof line)) {
        printf("{");
        obey(&driver, line);
        printf("}\n");
        fflush(stdout);
    }
    _exit(0); /* the sink's threads still use OpenSSL, so its exit handlers must not run */
}
