# SPDX-License-Identifier: Apache-2.0
"""IMAP on Cassandra, profiles lwt and deferred: the transcripts of tests/wire/imap, and sessions of two servers that have the same
mailboxes, with the model of tests/wire as their judge."""

import itertools
import os
import pathlib
import poplib
import random
import smtplib
import sys
import time

import pytest
from test_budgets import Costs

from support.imap import Client, Refused

WIRE = pathlib.Path(__file__).resolve().parent.parent / "wire"
sys.path.append(str(WIRE))

from imap_model import Stress  # noqa: E402
from servers import WireServer  # noqa: E402
from transcript import Runner  # noqa: E402

pytestmark = pytest.mark.founding

NEWS_SECONDS = 2
# This transcript names a UID, and here a refused COPY has used some up.
EMBEDDED = {"quota.txt"}
TRANSCRIPTS = sorted(path.name for path in WIRE.glob("imap/*.txt") if path.name not in EMBEDDED)
SECONDS = float(os.environ.get("POSTHOUSE_STRESS_SECONDS", "8"))
SEED = int(os.environ.get("POSTHOUSE_STRESS_SEED", random.randrange(1 << 32)))
MESSAGE = b"Message-ID: <%s@example.net>\r\nFrom: a@example.net\r\nSubject: %s\r\n\r\nHello.\r\n"
numbers = itertools.count(1)


class Nodes:
    """nodes(name): a running server of tests/wire/servers.py on the one keyspace; "other" is a second standard one."""

    def __init__(self, store):
        self.store = store
        self.running = {}

    def __call__(self, name):
        if name not in self.running:
            server = WireServer("standard" if name == "other" else name, self.store)
            server.start()
            if not self.running:
                server.domain_add("example.org")
            self.running[name] = server
        return self.running[name]

    def close(self):
        for server in self.running.values():
            server.close()


@pytest.fixture(scope="module", params=["lwt", "deferred"])
def nodes(request, make_keyspace):
    made = Nodes({**make_keyspace(profile=request.param), "imap": {"poll_seconds": NEWS_SECONDS}})
    yield made
    made.close()


@pytest.fixture
def user(nodes):
    name = f"imap{next(numbers)}@example.org"
    nodes("standard").user_add(name, "secret")
    return name


@pytest.fixture
def connect(nodes, user):
    """connect(name of a node): a client that is logged in there."""
    made = []

    def one(name):
        made.append(Client(nodes(name).listener_address("imap-plain"), user, "secret"))
        return made[-1]

    yield one
    for client in made:
        client.close()


def deliver(server, user, subject=b"one"):
    with smtplib.LMTP(*server.listener_address("lmtp"), local_hostname="client.example.org", timeout=60) as client:
        assert client.sendmail("a@example.net", [user], MESSAGE % (subject, subject)) == {}


@pytest.mark.parametrize("name", TRANSCRIPTS, ids=lambda name: name.removesuffix(".txt"))
def test_transcript(nodes, name):
    Runner(WIRE / "imap" / name, nodes, f"t{next(numbers)}", default_listener="imap").run()


@pytest.mark.extended
def test_sessions_of_one_node_agree_with_a_model(nodes, user):
    Stress([nodes("standard").listener_address("imap-plain")], user, "secret", SEED, has_transactions=False).run(SECONDS, 8)


def test_sessions_of_two_nodes_agree_with_a_model(nodes, user):
    addresses = [nodes(name).listener_address("imap-plain") for name in ("standard", "other")]
    Stress(addresses, user, "secret", SEED, sessions=6, has_transactions=False).run(SECONDS, 8)


def test_what_is_listed_from_memory_follows_the_other_node(nodes, user, connect):
    """Their bodies are shared with another user."""
    other = f"second-{user}"
    nodes("standard").user_add(other, "secret")
    with smtplib.SMTP(*nodes("standard").listener_address("smtp"), local_hostname="client.example.org", timeout=60) as client:
        for number in range(10):
            client.sendmail("a@example.net", [user, other], MESSAGE % (b"%d" % number, b"shared"))
    here, there = connect("standard"), connect("other")
    here.select(b"INBOX")

    def listed():
        here.command(b"UID FETCH 1:* (ENVELOPE BODY.PEEK[TEXT])")
        return [(items[b"UID"], items[b"ENVELOPE"], items[b"BODY[TEXT]"]) for _, items in here.fetched if b"ENVELOPE" in items]

    first = listed()
    assert len(first) == 10 and listed() == first
    with Costs(nodes("standard")).of() as cost:
        assert listed() == first
    assert not any(name.startswith(("MESSAGE_ID_ROWS", "MESSAGE_ID_NAMED")) for name in cost.names), cost.names
    there.select(b"INBOX")
    there.command(b"STORE 3 +FLAGS.SILENT (\\Deleted)", may_expunge=False)
    there.command(b"EXPUNGE")
    here.command(b"NOOP")
    assert listed() == first[:2] + first[3:]


# ---- News of the other node ----


class Idling:
    """A session that idles; `expect` waits for a line, no longer than news may take."""

    def __init__(self, client):
        self.client = client
        self.tag = client.send(b"IDLE")
        assert client.stream.readline().startswith(b"+ ")

    def expect(self, words):
        begun = time.monotonic()
        while True:
            line = self.client.read_response().octets
            if words in line:
                took = time.monotonic() - begun
                assert took < NEWS_SECONDS + 2, f"{words} after {took:.1f} s"  # two for a busy machine
                return

    def end(self):
        self.client.socket.sendall(b"DONE\r\n")
        self.client.finish(self.tag)


def test_who_idles_hears_of_what_the_other_node_did(nodes, user, connect):
    here, there = connect("standard"), connect("other")
    here.select(b"INBOX")
    idling = Idling(here)
    deliver(nodes("other"), user)
    idling.expect(b"1 EXISTS")
    there.select(b"INBOX")
    there.command(b"STORE 1 +FLAGS (\\Flagged later)")
    idling.expect(b" later)")
    there.command(b"STORE 1 +FLAGS (\\Deleted)")
    idling.expect(b"\\Deleted")
    there.command(b"EXPUNGE")
    idling.expect(b"1 EXPUNGE")
    deliver(nodes("other"), user, b"two")
    idling.expect(b"1 EXISTS")
    idling.end()


def test_what_pop3_deletes_on_one_node_is_news_on_the_other(nodes, user, connect):
    for _ in range(3):
        deliver(nodes("standard"), user)
    there = connect("other")
    there.select(b"INBOX")
    assert len(there.mailbox.messages) == 3
    client = poplib.POP3(*nodes("standard").listener_address("pop3-plain"), timeout=60)
    client.user(user)
    client.pass_("secret")
    client.dele(2)
    client.quit()
    there.command(b"NOOP")
    assert len(there.mailbox.messages) == 2


def test_mailboxes_are_on_the_other_node_what_they_are_here(connect):
    here, there = connect("standard"), connect("other")
    here.command(b"CREATE work")
    uid = there.append(b"work", MESSAGE % (b"a", b"a"))
    here.select(b"work")
    assert len(here.mailbox.messages) == 1
    here.command(b"RENAME work play")
    with pytest.raises(Refused):
        there.select(b"work")
    there.select(b"play")
    there.command(b"UID FETCH 1:* (UID FLAGS)")
    assert there.mailbox.uids() == [uid]
    there.command(b"UNSELECT")
    here.command(b"UNSELECT")
    here.command(b"DELETE play")
    with pytest.raises(Refused):
        there.select(b"play")
    with pytest.raises(Refused, match="TRYCREATE"):
        there.append(b"play", MESSAGE % (b"b", b"b"))


def test_a_client_that_was_away_is_told_what_the_other_node_expunged(connect):
    here, there = connect("standard"), connect("other")
    for token in (b"a", b"b", b"c", b"d"):
        here.append(b"INBOX", MESSAGE % (token, token))
    here.command(b"ENABLE QRESYNC")
    here.select(b"INBOX")
    validity = next(line.octets.split()[3][:-1] for line in here.lines if b"[UIDVALIDITY" in line.octets)
    modseq = here.mailbox.highest_modseq
    here.command(b"UNSELECT")
    there.select(b"INBOX")
    there.command(b"STORE 2:3 +FLAGS.SILENT (\\Deleted)")
    there.command(b"EXPUNGE")
    here.select(b"INBOX", parameters=b" (QRESYNC (%s %d))" % (validity, modseq))
    assert [line.octets for line in here.lines if b"VANISHED" in line.octets] == [b"* VANISHED (EARLIER) 2:3\r\n"]
