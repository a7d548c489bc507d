# SPDX-License-Identifier: Apache-2.0
"""\\Recent on SQLite: it is stored, counted again after an EXPUNGE, and hidden from IMAP4rev2 clients."""

import re
import time

import pytest
from servers import WireServer
from support import damage
from support.imap import Client

pytestmark = [pytest.mark.asan, pytest.mark.tsan]

USER = "ann@example.org"
MESSAGE = b"Subject: tea\r\n\r\nAt four?\r\n"
MANY = 70  # STATUS does not load a mailbox of this size


@pytest.fixture
def server():
    with WireServer("standard") as made:
        made.domain_add("example.org")
        made.user_add(USER, "secret")
        yield made


def connect(server):
    return Client(server.listener_address("imap-plain"), USER, "secret")


def add(server, count):
    with connect(server) as client:
        client.command(b"APPEND INBOX" + b" {%d+}\r\n%s" % (len(MESSAGE), MESSAGE) * count)


def reported(client):
    return [int(line.words[1]) for line in client.lines if line.words[2:] == [b"RECENT"]]


def recent(server, how=b"SELECT"):
    """Return the number of recent messages, on which STATUS, HOW and SEARCH must agree."""
    with connect(server) as client:
        client.command(b"STATUS INBOX (RECENT)")
        count = int(re.search(rb"RECENT (\d+)", client.lines[0].octets)[1])
        client.select(b"INBOX", how)
        assert reported(client) == [count]
        assert len(client.search(b"SEARCH RECENT")) == count
        return count


def test_only_mail_that_no_session_has_selected_is_recent_after_a_restart(server):
    add(server, MANY)
    assert recent(server) == MANY
    add(server, 2)
    server.restart()
    assert recent(server, b"EXAMINE") == 2
    server.restart()
    assert recent(server) == 2
    server.restart()
    assert recent(server) == 0


@pytest.mark.long
def test_recent_is_written_without_a_shutdown(server):
    add(server, 3)
    assert recent(server) == 3
    deadline = time.monotonic() + 120
    while not damage.rows(server, "SELECT uid FROM recentUid"):
        assert time.monotonic() < deadline
        time.sleep(0.2)
    server.kill9()
    server.start()
    assert recent(server) == 0


def test_the_mail_of_an_older_store_is_not_recent(server):
    add(server, 3)
    server.stop()
    damage.make_old(server, "DROP TABLE recentUid")
    server.cli("schema", "upgrade")
    server.start()
    add(server, 1)
    server.restart()
    assert recent(server) == 1


def test_an_expunge_reports_the_count_if_it_changes(server):
    add(server, 1)
    assert recent(server) == 1
    add(server, 2)
    with connect(server) as client:
        client.select(b"INBOX")
        for expected in ([], [1], [0]):
            client.command(b"STORE 1 +FLAGS.SILENT (\\Deleted)")
            client.command(b"EXPUNGE")
            assert reported(client) == expected


def test_imap4rev2_has_no_recent(server):
    add(server, 2)
    with connect(server) as client:
        client.command(b"ENABLE IMAP4rev2")
        client.select(b"INBOX")
        lines = list(client.lines)
        add(server, 1)
        for command in (b"NOOP", b"FETCH 1:* FLAGS", b"STORE 1,3 +FLAGS (\\Deleted)", b"EXPUNGE"):
            client.command(command)
            assert client.lines
            lines += client.lines
    assert [line for line in lines if b"RECENT" in line.octets.upper()] == []
