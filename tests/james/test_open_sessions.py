# SPDX-License-Identifier: Apache-2.0
"""What an open IMAP session learns of the other server's changes. The order of the steps in docs/cluster/james.md follows from it."""

import contextlib
import time

from james_traffic import poll_until

from support.imap import Client, Refused

REREAD_SECONDS = 3  # for this long after a delivery by another server, Posthouse rereads the mailbox anyway
MESSAGE = b"Subject: news\r\n\r\ntext\r\n"


def inbox(server, user):
    client = Client(server.address("imap"), user.name, user.password)
    client.select(b"INBOX")
    client.command(b"UID FETCH 1:* (FLAGS)")
    return client


def test_a_session_on_posthouse_learns_of_changes_by_james(james, posthouse, user):
    user.on_james.deliver(MESSAGE, MESSAGE)
    with inbox(posthouse, user) as watcher, inbox(james, user) as writer:
        writer.command(b"UID STORE 1 +FLAGS (\\Deleted)")
        writer.command(b"UID STORE 2 +FLAGS (\\Flagged)")
        poll_until(watcher, lambda: [message.flags for message in watcher.mailbox.messages] == [{b"\\Deleted"}, {b"\\Flagged"}])
        writer.command(b"EXPUNGE")
        user.on_james.deliver(MESSAGE)
        poll_until(watcher, lambda: watcher.mailbox.uids() in ([2, None], [2, 3]))


def test_a_fetch_on_posthouse_discovers_an_expunge_by_james(posthouse, user):
    user.on_james.deliver(MESSAGE, MESSAGE)
    time.sleep(REREAD_SECONDS)
    with inbox(posthouse, user) as watcher:
        with user.on_james.pop3() as client:
            client.dele(1)
        with contextlib.suppress(Refused):
            watcher.command(b"UID FETCH 1 (BODY.PEEK[])")
        assert watcher.fetched == []
        watcher.command(b"NOOP")
        assert watcher.mailbox.uids() == [2]


def test_a_session_on_james_skips_what_posthouse_delivers_until_it_reconnects(james, user):
    user.on_james.deliver(MESSAGE)
    with inbox(james, user) as watcher:
        user.on_posthouse.deliver(MESSAGE)
        user.on_james.deliver(MESSAGE)
        poll_until(watcher, lambda: len(watcher.mailbox.messages) > 1)
        watcher.command(b"UID FETCH 1:* (FLAGS)")
        assert watcher.mailbox.uids() == [1, 3]
    with inbox(james, user) as reconnected:
        assert reconnected.mailbox.uids() == [1, 2, 3]
