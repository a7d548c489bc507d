# SPDX-License-Identifier: Apache-2.0
"""Answers that grow with a mailbox, and are longer than what a connection holds at once."""

import re
import socket

import pytest

from support.imap import uids_of

pytestmark = pytest.mark.asan

COUNT = 30000  # the flags of all are more than a megabyte, the numbers of every other more than a step writes
EVERY_OTHER = list(range(1, COUNT + 1, 2))


def test_answers_about_all_messages(servers, number):
    """Not by support.imap's client, which compares each line with all that it knows."""
    server = servers("standard")
    user = f"large{number}@example.org"
    server.user_add(user, "secret")
    with socket.create_connection(server.listener_address("imap-plain"), timeout=120) as wire, wire.makefile("rb") as stream:

        def command(octets):
            wire.sendall(b"t " + octets + b"\r\n")
            lines = [stream.readline()]
            while lines[-1].startswith(b"* "):
                lines.append(stream.readline())
            assert lines[-1].startswith(b"t OK "), lines[-1][:100]
            return b"".join(lines)

        def uids(pattern, answer):
            return [uid for one in re.findall(pattern, answer) for uid in uids_of(one)]

        command(b"LOGIN %s secret" % user.encode())
        for _ in range(COUNT // 1000):
            command(b"APPEND INBOX" + b" (\\Seen) {2+}\r\n\r\n" * 1000)
        command(b"CREATE Other")
        command(b"ENABLE QRESYNC")
        [before] = re.findall(rb"HIGHESTMODSEQ (\d+)", command(b"SELECT INBOX"))

        assert uids(rb"\* (\d+) FETCH .*\\Seen", command(b"STORE 1:* +FLAGS (\\Seen)")) == list(range(1, COUNT + 1))

        for at in range(0, len(EVERY_OTHER), 3000):
            command(b"STORE %s +FLAGS.SILENT (\\Flagged)" % b",".join(b"%d" % uid for uid in EVERY_OTHER[at:at + 3000]))
        answer = command(b"STORE 1:* (UNCHANGEDSINCE %s) +FLAGS.SILENT (\\Seen)" % before)
        assert uids(rb"t OK \[MODIFIED (\S+)\] Some", answer) == EVERY_OTHER

        command(b"SEARCH RETURN (SAVE) FLAGGED")
        assert uids(rb"\* OK \[COPYUID \d+ (\S+) 1:%d\] Moved" % len(EVERY_OTHER), command(b"MOVE $ Other")) == EVERY_OTHER

        answer = command(b"UID FETCH 1:* FLAGS (CHANGEDSINCE %s VANISHED)" % before)
        assert answer.count(b"VANISHED") > 1 and uids(rb"\* VANISHED \(EARLIER\) (\S+)", answer) == EVERY_OTHER
