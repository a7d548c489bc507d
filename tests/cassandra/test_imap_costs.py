# SPDX-License-Identifier: Apache-2.0
"""What IMAP may cost on Cassandra: a listing is paged reads of messageIdTable, never a statement a message; and messageV3 is for full
bodies, or for rows of an old keyspace."""

import math
import smtplib

import pytest
from one_node import DOMAIN
from test_budgets import Costs

from support import old_rows
from support.generator import Generator
from support.imap import Client
from support.jmap import Jmap
from support.posthouse import Server

MESSAGES = 300
PAGE, PAGE_OF_ENVELOPES = 64, 256  # messages that one statement reads
LISTING = b"(UID FLAGS INTERNALDATE RFC822.SIZE ENVELOPE BODY.PEEK[HEADER.FIELDS (From Subject References List-Post)])"
USER = f"lister@{DOMAIN}"


def start(settings):
    server = Server(settings)
    server.config["listeners"].append({"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"})
    server.write_config()
    server.start()
    server.domain_add(DOMAIN)
    return server


def deliver(server, user, messages):
    server.user_add(user, "secret")
    with smtplib.LMTP(*server.address("lmtp", "none"), timeout=120) as client:
        for message in messages:
            assert client.sendmail("a@example.net", [user], message, mail_options=["BODY=8BITMIME"]) == {}


@pytest.fixture(scope="module")
def full(make_keyspace):
    """A server whose lister has MESSAGES in his INBOX, started anew: nothing is in memory."""
    # Nobody looks for news of other servers while something else is counted.
    with start({**make_keyspace(profile="lwt"), "imap": {"poll_seconds": 3600}}) as server:
        deliver(server, USER, Generator(11).messages(MESSAGES))
        server.restart()
        yield server


def names(cost):
    return {name for name in cost.names if not name.startswith(("USER", "DOMAIN"))}


@pytest.mark.founding
def test_what_a_mailbox_costs(full):
    costs = Costs(full)
    with Client(full.address("imap"), USER, "secret") as client:
        with costs.of() as cost:
            client.select(b"INBOX")
        assert len(client.mailbox.messages) == MESSAGES
        assert cost.count <= 4, cost.names
        assert cost.names["MESSAGE_ID_VIEW"] == 1
        with costs.of() as cost:
            client.command(b"FETCH 1:* (UID FLAGS MODSEQ RFC822.SIZE INTERNALDATE)", may_expunge=False)
        assert cost.count == 0, cost.names
        with costs.of() as cost:
            client.command(b"FETCH 1:* " + LISTING, may_expunge=False)
        assert len(client.fetched) == MESSAGES
        assert names(cost) == {"MESSAGE_ID_ROWS_ENVELOPE"}
        assert cost.count <= math.ceil(MESSAGES / PAGE_OF_ENVELOPES), cost.names
        with costs.of() as cost:
            client.command(b"FETCH 1:* (BODYSTRUCTURE ENVELOPE)", may_expunge=False)
        assert names(cost) == {"MESSAGE_ID_ROWS_SUMMARY"}
        assert cost.count <= math.ceil(MESSAGES / PAGE), cost.names
        with costs.of() as cost:
            client.command(b"FETCH 1:80 BODY.PEEK[HEADER.FIELDS (X-Mailer)]", may_expunge=False)
        assert len(client.fetched) == cost.names["CONTENT_GET"] == 80 and cost.rounds <= 80 // 3, cost.rounds  # side by side
        with costs.of() as cost:
            assert len(client.search(b'SEARCH SINCE 1-Jan-2000 LARGER 10 NOT FROM "nobody" NOT SUBJECT "nothing at all"')) == MESSAGES
        assert names(cost) == {"MESSAGE_ID_ROWS_ENVELOPE"}
        with costs.of() as cost:
            client.command(b"FETCH 1:* " + LISTING, may_expunge=False)  # the third time
        assert len(client.fetched) == MESSAGES and cost.count == 0, cost.names
        with costs.of() as cost:
            client.command(b"STATUS INBOX (MESSAGES UNSEEN UIDNEXT HIGHESTMODSEQ SIZE)")
        assert cost.count <= 2, cost.names  # has it moved; and the list, where that is not known
        with costs.of() as cost:
            client.command(b"STORE 1:100 +FLAGS.SILENT (\\Seen)", may_expunge=False)
        assert cost.names["IMAP_UID_SET_FLAGS"] == cost.names["MESSAGE_ID_SET_FLAGS"] == 100
        assert cost.count <= 203, cost.names  # two rows a message; the MODSEQ is read and set, and looked at once
        assert cost.rounds - cost.slow_checks <= 7, cost.names  # two of them for the change log


@pytest.fixture(scope="module")
def mixed(make_keyspace, shared_session):
    """A server with the same messages for three users, whose rows are of each kind of support/old_rows.py."""
    settings = make_keyspace(profile="lwt", shared_with_james=True)
    with start(settings) as server:
        deliver(server, USER, Generator(12).messages(80))
        for kind in old_rows.KINDS:
            server.user_add(f"{kind}@{DOMAIN}", "secret")
            with Client(server.address("imap"), f"{kind}@{DOMAIN}", "secret") as client:
                client.select(b"INBOX")  # it is there from now on
        server.stop()
        for kind in old_rows.KINDS:
            assert old_rows.on_cassandra(shared_session, settings["cassandra"]["keyspace"], USER, f"{kind}@{DOMAIN}", kind) == 80
        server.start()
        yield server


@pytest.mark.parametrize("kind", old_rows.KINDS)
def test_rows_of_any_age_list_the_same(mixed, kind):
    costs = Costs(mixed)

    def listing(user, items):
        with Client(mixed.address("imap"), user, "secret") as client:
            client.select(b"INBOX", how=b"EXAMINE")
            with costs.of() as cost:
                client.command(b"FETCH 1:* " + items, may_expunge=False)
            answers = [line.octets.split(b" ", 2)[2] for line in client.lines if b" FETCH (" in line.octets]
            return answers, cost

    expected, _ = listing(USER, LISTING)
    answers, cost = listing(f"{kind}@{DOMAIN}", LISTING)
    assert len(answers) == 80 and answers == expected
    assert cost.names.get("MESSAGE_GET", 0) == (80 if kind == "fallback" else 0), cost.names
    assert cost.rounds <= {"fallback": 12, "denormalized": 10, "summary": 2}[kind], cost.names  # none a message
    # The whole message needs the body, of which old rows do not say where it is.
    whole = b"(UID BODYSTRUCTURE BODY.PEEK[])"
    assert listing(f"{kind}@{DOMAIN}", whole)[0] == listing(USER, whole)[0]


@pytest.mark.parametrize("kind", old_rows.KINDS)
def test_rows_of_any_age_are_the_same_by_jmap(mixed, kind):
    def listing(user, properties):
        with Jmap(mixed.address("jmap", "none"), user, "secret") as jmap, Costs(mixed).of() as cost:
            ids = jmap.call("Email/query", sort=[{"property": "receivedAt"}])["ids"]
            found = jmap.call("Email/get", ids=ids, properties=properties)["list"]
        return sorted(found, key=lambda email: email["id"]), cost

    of_header = ["threadId", "keywords", "from", "to", "subject", "receivedAt", "size", "header:X-Mailer"]
    answers, cost = listing(f"{kind}@{DOMAIN}", of_header)
    assert len(answers) == 80 and answers == listing(USER, of_header)[0]
    assert ("MESSAGE_GET" in cost.names) == (kind == "fallback"), cost.names
    of_body = ["preview", "hasAttachment", "bodyStructure"]
    answers, cost = listing(f"{kind}@{DOMAIN}", of_body)
    assert answers == listing(USER, of_body)[0]
    assert kind == "fallback" or cost.rounds < 2 * 80, cost.rounds  # texts come side by side
