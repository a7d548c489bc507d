# SPDX-License-Identifier: Apache-2.0
"""What the tests do in a user's mailboxes other than INBOX."""

import contextlib
import imaplib

from sending import PASSWORD, USER


@contextlib.contextmanager
def imap(server):
    with imaplib.IMAP4(*server.address("imap"), timeout=60) as client:
        client.login(USER, PASSWORD)
        yield client


def messages_in(server, mailbox):
    """Empty if the mailbox does not exist."""
    with imap(server) as client:
        status, count = client.select(mailbox, readonly=True)
        if status != "OK" or count == [b"0"]:
            return []
        return [item[1] for item in client.fetch("1:*", "(BODY.PEEK[])")[1] if isinstance(item, tuple)]


def transfer(server, command, source, target, numbers="1"):
    """COMMAND is COPY or MOVE. The target is created if necessary."""
    with imap(server) as client:
        client.create(target)
        client.select(source)
        assert client.xatom(command, numbers, target)[0] == "OK"
