# SPDX-License-Identifier: Apache-2.0
"""Profile deferred: what a look at a mailbox through IMAP costs, and who gives numbers to what was there before. What IMAP itself
promises is in test_imap.py, what delivery and POP3 cost in test_budgets.py."""

import collections
import contextlib
import itertools
import os
import re
import struct
import time
import uuid

import pytest
from one_node import DOMAIN, key_of
from test_budgets import SMALL, Costs

from support.account import Account
from support.imap import Client, Plain, Refused, uids_of
from support.jmap import Jmap
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
numbers = itertools.count(1)


def new_account(server):
    account = Account(server, f"looker{next(numbers)}@{DOMAIN}", PASSWORD)
    server.user_add(account.user, account.password)
    return account


def look(account, name=b"INBOX"):
    client = Client(account.server.address("imap"), account.user, account.password)
    client.select(name)
    if client.mailbox.messages:
        client.command(b"FETCH 1:* (UID FLAGS MODSEQ)", may_expunge=False)
    return client


def uids(account, name=b"INBOX"):
    with look(account, name) as client:
        return client.mailbox.uids()


@pytest.fixture(scope="module")
def server(make_keyspace):
    # Nobody looks for news of other servers while something is counted.
    settings = {**make_keyspace(profile="deferred"), "imap": {"poll_seconds": 3600}}
    with Server(settings) as server:
        server.domain_add(DOMAIN)
        yield server


def test_what_a_look_costs(server):
    account = new_account(server)
    costs = Costs(server)
    account.deliver(*[SMALL] * 100)
    with costs.of() as cost, look(account) as client:
        assert client.mailbox.uids() == list(range(1, 101))
    assert cost.conditional == 1, "a hundred messages, one batch"
    with look(account) as client:
        with costs.of() as cost:
            client.command(b"NOOP")
        assert cost.count == 2 and cost.rounds == 1 and cost.conditional == 0, cost.names
        with costs.of() as cost:
            client.command(b"STORE 1:50 +FLAGS.SILENT (\\Seen)", may_expunge=False)
        assert cost.conditional == 1, "fifty changes, one batch"


@pytest.mark.parametrize("name, statements", [(b"INBOX", 2), (b"folder", 3)])
def test_a_select_with_nothing_new_is_one_round(server, name, statements):
    account = new_account(server)
    account.deliver(SMALL)
    with look(account) as client:
        client.command(b"CREATE folder")
        client.command(b"COPY 1 folder")
        with Costs(server).of() as cost:
            client.select(name)
        assert len(client.mailbox.messages) == 1
        assert (cost.count, cost.rounds, cost.conditional) == (statements, 1, 0), cost.names


def test_a_select_goes_by_what_a_name_means_now(server):
    account = new_account(server)
    account.deliver(SMALL)
    settings = {key: server.config[key] for key in ("store", "cassandra")}
    with Server(settings) as other, look(Account(other, account.user, account.password)) as there:
        for name in (b"renamed", b"deleted"):
            there.command(b"CREATE " + name)
            there.command(b"COPY 1 " + name)
            assert uids(account, name) == [1]
        for command in (b"RENAME renamed away", b"CREATE renamed", b"DELETE deleted"):
            there.command(command)
    assert uids(account, b"renamed") == []
    with look(account) as client, pytest.raises(Refused, match="NONEXISTENT"):
        client.select(b"deleted")


def test_changes_are_heard_of_in_a_mailbox_that_was_made_again(server):
    account = new_account(server)
    account.deliver(SMALL, SMALL)
    with look(account) as client:
        for command in (b"CREATE again", b"COPY 1 again", b"DELETE again", b"CREATE again", b"COPY 1:2 again"):
            client.command(command)
    settings = {key: server.config[key] for key in ("store", "cassandra")}
    with Server(settings) as other, look(Account(other, account.user, account.password), b"again") as there:
        with look(account, b"again") as client:
            for command in (b"STORE 1 +FLAGS (\\Deleted)", b"STORE 2 +FLAGS (\\Seen)", b"EXPUNGE"):
                client.command(command)
        there.command(b"NOOP")
        [left] = there.mailbox.messages
        assert b"\\Seen" in left.flags


def test_a_mailbox_that_nobody_looks_at_asks_for_no_consensus(server):
    account = new_account(server)
    costs = Costs(server)
    with costs.of() as cost:
        account.deliver(*[SMALL] * 10)
        account.assert_holds(*[SMALL] * 10)
        with account.pop3() as client:
            client.dele(1)
    assert cost.conditional == 0, cost.names


def test_what_pop3_deletes_before_anybody_looks_never_had_a_uid(server):
    account = new_account(server)
    account.deliver(*[SMALL] * 3)
    with account.pop3() as client:
        client.dele(2)
    assert uids(account) == [1, 2]
    with account.pop3() as client:
        client.dele(1)
    account.deliver(SMALL)
    assert uids(account) == [2, 3]


def test_thousands_of_messages_get_their_numbers(server):
    account = new_account(server)
    account.deliver(*[SMALL] * 2300)
    assert uids(account) == list(range(1, 2301))


@pytest.mark.long
def test_changes_of_thousands_get_their_numbers(server):
    """No batch grows with them: Cassandra refuses a large one, and would again at every look."""
    count = int(os.environ.get("POSTHOUSE_LARGE_MESSAGES", "3000"))
    account = new_account(server)
    everything = list(range(1, count + 1))

    def found(pattern, answer):
        return [uid for one in re.findall(pattern, answer) for uid in uids_of(one)]

    with Plain(server.address("imap"), account.user, account.password) as client:
        for _ in range(count // 1000):
            client.command(b"APPEND INBOX" + b" {2+}\r\n\r\n" * 1000)
        client.command(b"CREATE Other")
        client.command(b"ENABLE QRESYNC")
        [before] = re.findall(rb"HIGHESTMODSEQ (\d+)", client.command(b"SELECT INBOX"))
        changes = b"UID FETCH 1:* FLAGS (CHANGEDSINCE %s VANISHED)" % before
        client.command(b"STORE 1:* +FLAGS.SILENT (\\Deleted)")
        flagged = re.findall(rb"UID (\d+) MODSEQ \((\d+)\) FLAGS \(\\Deleted", client.command(changes))
        assert [int(uid) for uid, _ in flagged] == everything
        assert max(collections.Counter(modseq for _, modseq in flagged).values()) < 2000
        assert found(rb"COPYUID \d+ \S+ (\S+)\]", client.command(b"COPY 1:* Other")) == everything
        assert found(rb"\* VANISHED (\S+)", client.command(b"EXPUNGE")) == everything
        assert found(rb"\* VANISHED \(EARLIER\) (\S+)", client.command(changes)) == everything
        assert b"MESSAGES %d UIDNEXT %d" % (count, count + 1) in client.command(b"STATUS Other (MESSAGES UIDNEXT)")


def status(account, item):
    with Client(account.server.address("imap"), account.user, account.password) as client:
        client.command(b"STATUS INBOX (%s)" % item)
        return re.search(rb"([-\w]+)\)", client.lines[0].octets).group(1).decode()


def test_mailboxes_that_get_no_uids_hold_up_no_other(server, session):
    *exhausted, other = [new_account(server) for _ in range(4)]
    for full in exhausted:
        full.deliver(SMALL)
        session.execute(f"UPDATE {server.config['cassandra']['keyspace']}.messageIdTable SET imapUid = %s WHERE mailboxId = %s AND uid = %s",
                        [2**32 - 2, uuid.UUID(status(full, b"MAILBOXID")), -(2**63)])  # fmt: skip
        full.deliver(SMALL)
    other.deliver(SMALL)
    assert [uids(full) for full in exhausted] == [[1]] * 3 and server.events("numbers-wait")
    assert uids(other) == [1]


def test_a_change_that_is_not_counted_yet_is_a_change(server, session):
    """Its mark does not say that all is written."""
    account = new_account(server)
    account.deliver(SMALL, SMALL)
    table, mailbox = f"{server.config['cassandra']['keyspace']}.messageIdTable", uuid.UUID(status(account, b"MAILBOXID"))
    key = session.execute(f"SELECT uid FROM {table} WHERE mailboxId = %s AND uid > 0", [mailbox]).one().uid
    session.execute(f"INSERT INTO {table} (mailboxId, uid, changes) VALUES (%s, %s, %s)",
                    [mailbox, key_of(time.time()), struct.pack(">BQI", 0, key, 0)])  # fmt: skip
    with look(account) as client:
        assert client.command(b"STORE 1:2 (UNCHANGEDSINCE %d) +FLAGS (tea)" % client.mailbox.highest_modseq).startswith(b"[MODIFIED 1]")
        assert [message.flags for message in client.mailbox.messages] == [set(), {b"tea"}]


def test_what_has_not_come_as_a_whole_is_not_gone(server, session):
    """As in another datacenter, which has of its rows what was read from all."""
    account = new_account(server)
    account.deliver(SMALL)
    keyspace, mailbox = server.config["cassandra"]["keyspace"], uuid.UUID(status(account, b"MAILBOXID"))
    row = session.execute(f"SELECT uid, messageId FROM {keyspace}.messageIdTable WHERE mailboxId = %s AND uid > 0", [mailbox]).one()
    with look(account) as client:
        client.command(b"CREATE folder")
        client.command(b"STORE 1 +FLAGS (\\Deleted)")
        where = "WHERE mailboxId = %s AND uid = %s"
        session.execute(f"DELETE headerContent, bodyContent, envelope FROM {keyspace}.messageIdTable {where}", [mailbox, row.uid])
        session.execute(f"DELETE flagRecent FROM {keyspace}.imapUidTable {where} AND messageId = %s", [mailbox, *row])
        for command in (b"FETCH 1 ENVELOPE", b"FETCH 1 BODY.PEEK[]", b"STORE 1 +FLAGS (tea)", b"COPY 1 folder", b"MOVE 1 folder", b"EXPUNGE"):
            with pytest.raises(Refused, match="UNAVAILABLE"):
                client.command(command)
        session.execute(f"DELETE FROM {keyspace}.imapUidTable WHERE messageId = %s", [row.messageid])
        client.command(b"EXPUNGE")
    assert uids(account) == []


@pytest.fixture
def former(request, make_keyspace):
    """Mail on a keyspace of another profile; `go_over` makes it one of deferred."""
    settings = make_keyspace(profile=request.param)
    with Server(settings) as server, contextlib.ExitStack() as later:
        server.domain_add(DOMAIN)
        account = new_account(server)
        account.deliver(*[SMALL] * 5)

        def go_over():
            server.stop()
            settings["cassandra"]["profile"] = "deferred"
            account.server = Server(settings)
            account.server.cli("schema", "upgrade", "--profile", "deferred", timeout=300)
            later.enter_context(account.server)

        yield account, go_over


@pytest.mark.parametrize("former", ["lwt"], indirect=True)
def test_uids_of_profile_lwt_stay(former):
    account, go_over = former
    with look(account) as client:
        client.command(b"STORE 2 +FLAGS (\\Seen later)", may_expunge=False)
        client.command(b"STORE 3,5 +FLAGS (\\Deleted)", may_expunge=False)
        client.command(b"EXPUNGE")
        highest = client.mailbox.highest_modseq
    go_over()
    with look(account) as client:
        assert client.mailbox.uids() == [1, 2, 4]
        assert {b"\\Seen", b"later"} <= set(client.mailbox.messages[1].flags)
        assert client.mailbox.highest_modseq >= highest
    account.deliver(SMALL)
    with look(account) as client:
        assert client.mailbox.uids() == [1, 2, 4, 6]  # 5 was another's
        client.command(b"STORE 1 +FLAGS (\\Deleted)", may_expunge=False)
        client.command(b"EXPUNGE")
    account.assert_holds(*[SMALL] * 3)


@pytest.mark.parametrize("former", ["lwt"], indirect=True)
def test_numbers_of_profile_lwt_do_not_fall_while_none_can_be_given(former, session):
    """As with the link down; here no UID is left."""
    account, go_over = former
    highest = status(account, b"HIGHESTMODSEQ")
    session.execute(f"UPDATE {account.server.config['cassandra']['keyspace']}.messageCounter SET nextUid = %s WHERE mailboxId = %s",
                    [2**32 - 3, uuid.UUID(status(account, b"MAILBOXID"))])  # fmt: skip
    go_over()
    account.deliver(SMALL)
    assert (status(account, b"UIDNEXT"), status(account, b"HIGHESTMODSEQ")) == (str(2**32 - 2), highest)
    assert uids(account) == [1, 2, 3, 4, 5] and account.server.events("numbers-wait")


@pytest.mark.long
@pytest.mark.parametrize("former", ["lwt-free"], indirect=True)
def test_thousands_that_had_random_uids_get_others_in_the_order_of_their_coming(former):
    account, go_over = former
    account.deliver(*[b"Subject: %d\r\n\r\nA line.\r\n" % uid for uid in range(6, 1306)])
    go_over()
    account.deliver(b"Subject: 1306\r\n\r\nA line.\r\n")
    with Costs(account.server).of() as cost:
        assert uids(account) == list(range(1, 1307))
    assert (cost.names["ALLOTMENT_ADVANCE"], cost.names["ALLOTMENT_GET_EVERYWHERE"]) == (2, 1), cost.names  # two batches of one reading
    with look(account) as client:
        client.command(b"FETCH 6:* (ENVELOPE)")
        assert [int(items[b"ENVELOPE"][1]) for _, items in client.fetched] == list(range(6, 1307))


def test_what_came_under_lwt_free_is_found_when_deferred_is_back(make_keyspace):
    """Flags that were changed there have random MODSEQs."""
    settings = make_keyspace(profile="deferred")
    with Server(settings) as server:
        server.domain_add(DOMAIN)
        account = new_account(server)
        account.deliver(*[SMALL] * 3)
        with look(account) as client:
            highest = client.mailbox.highest_modseq
        server.stop()
        jmap_listener = {"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"}
        all_listeners = server.config["listeners"]

        def go_over(profile, listeners):
            server.cli("schema", "upgrade", "--profile", profile, timeout=300)
            server.config["cassandra"]["profile"] = profile
            server.config["listeners"] = listeners
            server.write_config()
            server.start()

        go_over("lwt-free", [one for one in all_listeners if one["protocol"] != "imap"] + [jmap_listener])
        account.deliver(*[SMALL] * 3)
        with Jmap(server.address("jmap", "none"), account.user, account.password) as jmap:
            ids = jmap.call("Email/query", sort=[{"property": "receivedAt"}])["ids"]
            jmap.call("Email/set", update={one: {"keywords/$seen": True} for one in ids})
        server.stop()
        go_over("deferred", all_listeners)
        assert uids(account) == [1, 2, 3, 4, 5, 6]
        account.deliver(SMALL)
        with look(account) as client:
            assert client.mailbox.uids() == [1, 2, 3, 4, 5, 6, 7]
            assert [b"\\Seen" in message.flags for message in client.mailbox.messages] == [True] * 6 + [False]
            assert highest < client.mailbox.highest_modseq < 2**32
            assert all(message.modseq <= client.mailbox.highest_modseq for message in client.mailbox.messages)


@pytest.mark.parametrize("former", ["lwt-free"], indirect=True)
def test_what_had_random_uids_gets_others(former):
    account, go_over = former
    before = account.uidl()
    go_over()
    assert uids(account) == [1, 2, 3, 4, 5]
    account.deliver(SMALL)
    assert uids(account) == [1, 2, 3, 4, 5, 6]
    assert account.uidl()[:5] == before


@pytest.mark.parametrize("former", ["lwt-free"], indirect=True)
def test_what_had_random_uids_is_flagged_and_deleted_as_any_other(former):
    """Most of those keys are above all that a time makes."""
    account, go_over = former
    account.deliver(*[SMALL] * 15)
    go_over()
    with look(account) as client:
        highest = client.mailbox.highest_modseq
        client.command(b"STORE 1:* +FLAGS.SILENT (\\Seen)", may_expunge=False)
        client.command(b"NOOP")
        assert client.mailbox.uids() == list(range(1, 21))
        client.command(b"STORE 11:* +FLAGS.SILENT (\\Deleted)", may_expunge=False)
        client.command(b"EXPUNGE")
        assert client.mailbox.uids() == list(range(1, 11))
    account.server.restart()
    with look(account) as client:
        assert client.mailbox.uids() == list(range(1, 11))
        assert all(b"\\Seen" in message.flags and message.modseq > highest for message in client.mailbox.messages)


@pytest.mark.parametrize("first", ["lwt", "deferred"])
def test_what_clients_knew_before_lwt_free_stays_true(make_keyspace, first):
    """UIDVALIDITY stays: so no UID may be given again, no number fall, and what went meanwhile has to be told."""
    with Server(make_keyspace(profile=first)) as server:

        def go_over(profile):
            server.stop()
            server.cli("schema", "upgrade", "--profile", profile, timeout=300)
            server.config["cassandra"]["profile"] = profile
            server.config["listeners"] = server.standard_listeners()
            server.write_config()
            server.start()

        def numbers_of(account):
            return [int(status(account, item)) for item in (b"UIDVALIDITY", b"HIGHESTMODSEQ", b"UIDNEXT")]

        server.domain_add(DOMAIN)
        cases = [(new_account(server), gone, new) for gone, new in (([3], [4]), ([2], []), ([1, 2, 3], []))]
        for account, _, _ in cases:
            account.deliver(*[SMALL] * 3)
        before = [numbers_of(account) for account, _, _ in cases]
        go_over("lwt-free")
        for account, gone, new in cases:
            with account.pop3() as client:
                for number in gone:
                    client.dele(number)
            account.deliver(*[SMALL] * len(new))
        go_over("deferred")
        for (account, gone, new), (validity, highest, _) in zip(cases, before):
            now = numbers_of(account)
            assert now[0] == validity and now[1] > highest and now[2] == 4 + len(new)
            assert uids(account) == sorted({1, 2, 3, *new} - set(gone))
            with Client(server.address("imap"), account.user, account.password) as client:
                client.command(b"ENABLE QRESYNC")
                client.select(b"INBOX", parameters=b" (QRESYNC (%d %d))" % (validity, highest))
                assert [uid for line in client.lines if line.words[1] == b"VANISHED" for uid in uids_of(line.words[3])] == gone
