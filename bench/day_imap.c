/* SPDX-License-Identifier: Apache-2.0 */
/* The IMAP client of the working day. It keeps one connection, leaves IDLE for each operation, and then returns to it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "day.h"

#define LISTING \
    "(UID FLAGS RFC822.SIZE BODY.PEEK[HEADER.FIELDS (From To Cc Subject Date Message-ID Authentication-Results)])"

/* Returns the next untagged line, or NULL after the tagged OK. */
static const char *next_response(struct peer *peer)
{
    const char *line = peer_line(peer);
    if (line[0] == '*') {
        return line;
    }
    if (strncmp(line, "a OK", 4) != 0) {
        fail("expected OK, got: %s", line);
    }
    return NULL;
}

/* Returns the size of the literal that LINE announces, or 0. */
static size_t literal_size(const char *line)
{
    const char *brace = strrchr(line, '{');
    return brace != NULL && line[strlen(line) - 1] == '}' ? strtoul(brace + 1, NULL, 10) : 0;
}

/* Reads to the tagged OK. Returns the bytes of the literals. */
static size_t finish(struct peer *peer)
{
    size_t total = 0;
    for (const char *line = next_response(peer); line != NULL; line = next_response(peer)) {
        size_t size = literal_size(line);
        if (size > 0) {
            peer_skip(peer, size);
            peer_line(peer);
        }
        total += size;
    }
    return total;
}

/* FORMAT has at most one %u. */
static void send_command(struct peer *peer, const char *format, unsigned number)
{
    char line[256];
    const char *mark = strstr(format, "%u");
    int len = mark == NULL ? snprintf(line, sizeof line, "a %s\r\n", format)
                           : snprintf(line, sizeof line, "a %.*s%u%s\r\n", (int)(mark - format), format,
                                      number, mark + 2);
    peer_send(peer, line, (size_t)len);
}

static size_t command(struct peer *peer, const char *format, unsigned number)
{
    send_command(peer, format, number);
    return finish(peer);
}

static void enter_idle(struct peer *peer)
{
    send_command(peer, "IDLE", 0);
    const char *line;
    do {
        line = peer_line(peer);
    } while (line[0] == '*');
    if (line[0] != '+') {
        fail("IDLE: %s", line);
    }
}

static struct peer *leave_idle(struct day *day, const struct day_account *account)
{
    peer_send(account->imap, "DONE\r\n", 6);
    for (const char *line = next_response(account->imap); line != NULL; line = next_response(account->imap)) {
        day->notifications += strstr(line, " EXISTS") != NULL;
    }
    return account->imap;
}

/* Lists the messages after account->last_uid. */
static void list_new(struct day *day, struct peer *peer, struct day_account *account, enum day_place place)
{
    send_command(peer, "UID FETCH %u:* " LISTING, account->last_uid + 1);
    for (const char *line = next_response(peer); line != NULL; line = next_response(peer)) {
        size_t size = literal_size(line);
        if (size == 0) {
            continue;
        }
        const char *uid_item = strstr(line, "UID ");
        if (uid_item == NULL) {
            fail("no UID before the header: %s", line);
        }
        unsigned uid = (unsigned)strtoul(uid_item + 4, NULL, 10);
        struct day_reading reading = {0};
        for (line = peer_line(peer); *line != '\0'; line = peer_line(peer)) {
            day_read_line(&reading, line);
        }
        peer_line(peer);
        if (uid > account->last_uid) { /* N:* includes the last message even if its UID is below N */
            day_note_arrival(day, &reading, account, place);
            account->last_uid = uid;
            account->uid_count -= account->uid_count == DAY_UIDS_MAX;
            account->uids[account->uid_count++] = uid;
        }
    }
}

static void authenticate(struct day *day, struct peer *peer, const struct day_account *account)
{
    peer->target = &day->imap;
    peer_connect(peer, account->number);
    peer_expect(peer, "* OK");
    command(peer, "LOGIN " DAY_USER " " DAY_PASSWORD, account->number);
}

static void log_in(struct day *day, struct peer *peer, struct day_account *account)
{
    authenticate(day, peer, account);
    command(peer, "LIST \"\" *", 0);
    command(peer, "SELECT INBOX", 0);
    list_new(day, peer, account, DAY_INBOX);
}

void day_connect(struct day_worker *worker, const struct day_task *task)
{
    task->account->imap = malloc(sizeof(struct peer));
    if (task->account->imap == NULL) {
        fail("out of memory");
    }
    log_in(worker->day, task->account->imap, task->account);
    /* Dovecot creates a default mailbox at its first use, which should not fall into the day. */
    command(task->account->imap, "STATUS Sent (UIDNEXT)", 0);
    command(task->account->imap, "STATUS Archive (UIDNEXT)", 0);
    enter_idle(task->account->imap);
}

void day_introduce(struct day_worker *worker, const struct day_task *task)
{
    authenticate(worker->day, &worker->peer, task->account);
    command(&worker->peer, "LOGOUT", 0);
    peer_close(&worker->peer);
}

void day_visit(struct day_worker *worker, const struct day_task *task)
{
    log_in(worker->day, &worker->peer, task->account);
    command(&worker->peer, "LOGOUT", 0);
    peer_close(&worker->peer);
}

void day_list(struct day_worker *worker, const struct day_task *task)
{
    struct peer *peer = leave_idle(worker->day, task->account);
    list_new(worker->day, peer, task->account, DAY_INBOX);
    command(peer, "STATUS Lists (MESSAGES UNSEEN UIDNEXT)", 0);
    enter_idle(peer);
}

/* Runs one or two commands on a listed message. A client that knows none looks for new mail instead. */
static void act(struct day_worker *worker, const struct day_task *task, const char *first, const char *second,
                bool is_removal)
{
    struct day_account *account = task->account;
    if (account->uid_count == 0) {
        day_list(worker, task);
        return;
    }
    unsigned *uid = &account->uids[task->random % account->uid_count];
    struct peer *peer = leave_idle(worker->day, account);
    if (command(peer, first, *uid) == 0 && strstr(first, "BODY[]") != NULL) {
        fail("message %u of user %u has no content", *uid, account->number);
    }
    if (second != NULL) {
        command(peer, second, *uid);
    }
    if (is_removal) {
        *uid = account->uids[--account->uid_count];
    }
    enter_idle(peer);
}

void day_read(struct day_worker *worker, const struct day_task *task)
{
    act(worker, task, "UID FETCH %u BODY[]", NULL, false);
}

void day_flag(struct day_worker *worker, const struct day_task *task)
{
    act(worker, task, "UID STORE %u +FLAGS (\\Flagged)", NULL, false);
}

void day_move(struct day_worker *worker, const struct day_task *task)
{
    act(worker, task, "UID MOVE %u Archive", NULL, true);
}

void day_delete(struct day_worker *worker, const struct day_task *task)
{
    act(worker, task, "UID STORE %u +FLAGS.SILENT (\\Deleted)", "UID EXPUNGE %u", true);
}

void day_search(struct day_worker *worker, const struct day_task *task)
{
    static const char *const searches[] = {"UID SEARCH TEXT kernel", "UID SEARCH BODY meeting",
                                           "UID SEARCH SUBJECT release", "UID SEARCH FROM sender17"};
    struct peer *peer = leave_idle(worker->day, task->account);
    command(peer, searches[task->random % (sizeof searches / sizeof *searches)], 0);
    enter_idle(peer);
}

void day_save(struct day_worker *worker, const struct day_task *task)
{
    struct peer *peer = leave_idle(worker->day, task->account);
    size_t len = day_mail_make(worker, task->message, false);
    send_command(peer, "APPEND Sent (\\Seen) {%u+}", (unsigned)len);
    memcpy(worker->text + len, "\r\n", 3);
    peer_send(peer, worker->text, len + 2);
    finish(peer);
    worker->day->messages[task->message].is_accepted = true;
    enter_idle(peer);
}

static void list_folder(struct day *day, struct day_account *account, const char *examine,
                        enum day_place place)
{
    command(account->imap, examine, 0);
    account->last_uid = 0;
    list_new(day, account->imap, account, place);
}

void day_inspect(struct day_worker *worker, const struct day_task *task)
{
    struct peer *peer = leave_idle(worker->day, task->account);
    command(peer, "NOOP", 0);
    list_new(worker->day, peer, task->account, DAY_INBOX);
    list_folder(worker->day, task->account, "EXAMINE Lists", DAY_LISTS);
    list_folder(worker->day, task->account, "EXAMINE Sent", DAY_SENT);
    command(peer, "LOGOUT", 0);
    peer_close(peer);
}
