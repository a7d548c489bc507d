/* SPDX-License-Identifier: Apache-2.0 */
/* The POP3 client of the working day. It downloads and deletes all that it finds. */
#include "day.h"

void day_poll(struct day_worker *worker, const struct day_task *task)
{
    struct peer *peer = &worker->peer;
    peer->target = &worker->day->pop3;
    peer_connect(peer, task->account->number);
    peer_expect(peer, "+OK");
    peer_command(peer, "+OK", "USER " DAY_USER, task->account->number);
    peer_command(peer, "+OK", "PASS " DAY_PASSWORD);
    peer_command(peer, "+OK", "UIDL");
    long count;
    long bytes;
    peer_listing(peer, &count, &bytes);
    for (long number = 1; number <= count; number++) {
        peer_command(peer, "+OK", "RETR %ld", number);
        struct day_reading reading = {0};
        for (const char *line = peer_line(peer); *line != '\0'; line = peer_line(peer)) {
            day_read_line(&reading, line);
        }
        peer_skip_message(peer);
        day_note_arrival(worker->day, &reading, task->account, DAY_INBOX);
        peer_command(peer, "+OK", "DELE %ld", number);
    }
    peer_command(peer, "+OK", "QUIT");
    peer_close(peer);
}
