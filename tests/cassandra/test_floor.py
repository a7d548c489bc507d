# SPDX-License-Identifier: Apache-2.0
"""A mailbox of which one old message is kept and all the rest is deleted: what Cassandra reads for a STAT and for a query of JMAP, by its own
count, and that it refuses neither, nor a first look by IMAP. The past is written straight into the tables, as POP3 would have left it."""

import time
import uuid

import pytest
from cassandra.query import BatchStatement, BatchType
from cassandra.util import uuid_from_time
from one_node import DATACENTER, DOMAIN, key_of, on_cassandra

from support.account import Account
from support.imap import Client
from support.jmap import Jmap
from support.posthouse import Server

pytestmark = pytest.mark.timeout(900)

PASSWORD = "correct-horse-battery"
MAIL = b"Subject: one\r\n\r\nbody\r\n"
DAY_S = 86400
DELETED = 10000
REFUSED_FROM = 100000  # tombstone_failure_threshold, as Cassandra has it
NOTED = 500  # deletions behind which a server looks at the floor
BATCH = 400
SESSIONS = 20
PATIENCE_S = 240  # floors are raised one behind the other, and a read that is refused takes seconds on a busy machine
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("lmtp", "none"), ("pop3", "starttls"), ("imap", "starttls"), ("jmap", "none"))]  # fmt: skip


@pytest.fixture(scope="module")
def server(node):
    """On a keyspace that nobody had before: reads are counted since it was made, and a change of profile hides floors for two minutes."""
    running = Server(on_cassandra(node, f"floor_{uuid.uuid4().hex[:8]}", profile="deferred"), listeners=LISTENERS)
    running.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=300)
    with running:
        running.domain_add(DOMAIN)
        yield running


@pytest.fixture
def owner(server):
    account = Account(server, f"{uuid.uuid4().hex[:8]}@{DOMAIN}", PASSWORD)
    server.user_add(account.user, account.password)
    account.deliver(MAIL)
    return account


def keyspace_of(server):
    return server.config["cassandra"]["keyspace"]


def make_past(session, server, owner, count):
    """One message of nine days ago, and COUNT deletions since. Returns its id."""
    keyspace = keyspace_of(server)
    mailbox = session.execute(
        f"SELECT mailboxId FROM {keyspace}.mailboxPathV3 WHERE namespace = '#private' AND user = %s AND mailboxName = 'INBOX'",
        [owner.user]).one().mailboxid  # fmt: skip
    start = time.time() - 9 * DAY_S
    old = uuid_from_time(start, 1, 1)
    session.execute(f"INSERT INTO {keyspace}.pop3metadata (mailboxId, messageId, size) VALUES (%s, %s, 7)", [mailbox, old])
    delete = session.prepare(f"DELETE FROM {keyspace}.pop3metadata WHERE mailboxId = ? AND messageId = ?")
    for first in range(0, count, BATCH):
        batch = BatchStatement(BatchType.UNLOGGED)
        for number in range(first, min(first + BATCH, count)):
            batch.add(delete, [mailbox, uuid_from_time(start + 1 + number * 8 * DAY_S / count, 1, 1)])
        session.execute(batch, timeout=60)
    return str(old)


def tombstones(session, server, table):
    """What reads of it have come upon lately, as Cassandra counts: p50th, p99th, max."""
    return session.execute(
        "SELECT * FROM system_views.tombstones_per_read WHERE keyspace_name = %s AND table_name = %s",
        [keyspace_of(server), table]).one()  # fmt: skip


def tombstones_of_a_stat(session, server, owner, sessions):
    for _ in range(sessions):
        assert owner.count() == 2
    return tombstones(session, server, "pop3metadata")


def test_a_stat_reads_none_of_the_tombstones_around_an_old_message(server, session, owner):
    old = make_past(session, server, owner, DELETED)
    listed = owner.uidl()
    assert listed[0] == old and len(listed) == 2
    assert tombstones_of_a_stat(session, server, owner, 1).max >= DELETED

    owner.deliver(*[MAIL] * NOTED)
    with owner.pop3() as client:
        for number in range(3, NOTED + 3):
            client.dele(number)
    wait_for_floor(session, server, uuid.UUID(old).bytes)
    # Those of the last two minutes; the count is a little too high, for it is that of a histogram.
    assert tombstones_of_a_stat(session, server, owner, 5 * SESSIONS).p50th < 2 * NOTED
    assert owner.uidl() == listed
    with owner.pop3() as client:
        client.dele(1)
    assert owner.uidl() == listed[1:]


def wait_for_floor(session, server, old, column="kept"):
    """Until one has passed over that message."""
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        rows = session.execute(f"SELECT {column} AS names FROM {keyspace_of(server)}.pop3floor")
        if any(old in (row.names or b"") for row in rows):
            return
        time.sleep(0.1)
    raise AssertionError("no floor has passed over it")


def test_who_has_more_tombstones_than_cassandra_reads_has_his_mail_and_then_a_floor(server, session, owner):
    old = make_past(session, server, owner, REFUSED_FROM + BATCH)
    assert owner.uidl()[0] == old
    wait_for_floor(session, server, uuid.UUID(old).bytes)
    assert owner.count() == 2


# ---- The list, by which JMAP and IMAP go ----


def make_listed_past(session, server, owner, count):
    """The only message of a mailbox came nine days ago, and COUNT were deleted since. Returns its key."""
    keyspace = keyspace_of(server)
    [message] = {uuid.UUID(one) for one in owner.uidl()}
    start = time.time() - 9 * DAY_S
    row = session.execute(f"SELECT * FROM {keyspace}.imapUidTable WHERE messageId = %s", [message]).one()
    mailbox, young = row.mailboxid, row.uid
    for table, of_message in (("imapUidTable", " AND messageId = %s"), ("messageIdTable", "")):
        query = f"SELECT * FROM {keyspace}.{table} WHERE mailboxId = %s AND uid = %s{of_message}"
        names = [mailbox, young, message][:2 if not of_message else 3]
        values = {name: value for name, value in session.execute(query, names).one()._asdict().items() if value is not None}
        values["uid"] = key_of(start)
        session.execute(f"INSERT INTO {keyspace}.{table} ({', '.join(values)}) VALUES ({', '.join(['%s'] * len(values))})",
                        list(values.values()))  # fmt: skip
        session.execute(f"DELETE FROM {keyspace}.{table} WHERE mailboxId = %s AND uid = %s{of_message}", names)
    delete = session.prepare(f"DELETE FROM {keyspace}.messageIdTable WHERE mailboxId = ? AND uid = ?")
    for first in range(0, count, BATCH):
        batch = BatchStatement(BatchType.UNLOGGED)
        for number in range(first, min(first + BATCH, count)):
            batch.add(delete, [mailbox, key_of(start + 1 + number * 8 * DAY_S / count)])
        session.execute(batch, timeout=60)
    return key_of(start)


def jmap_of(server, owner):
    return Jmap(server.address("jmap", "none"), owner.user, owner.password)


def test_a_query_reads_none_of_the_tombstones_around_an_old_message(server, session, owner):
    old = make_listed_past(session, server, owner, DELETED)
    owner.deliver(MAIL)
    with jmap_of(server, owner) as jmap:
        assert len(jmap.call("Email/query")["ids"]) == 2
        assert tombstones(session, server, "messageidtable").max >= DELETED
        owner.deliver(*[MAIL] * NOTED)
        with owner.pop3() as client:
            for number in range(3, NOTED + 3):
                client.dele(number)
        wait_for_floor(session, server, old.to_bytes(8, "big"), "listed")
        # That query, and who raised the floor, read over all of them; nobody does any more.
        for _ in range(10 * SESSIONS):
            assert len(jmap.call("Email/query")["ids"]) == 2
        assert tombstones(session, server, "messageidtable").p50th < 2 * NOTED


def test_so_has_who_sends_a_query_and_a_first_look_too(server, session, owner):
    old = make_listed_past(session, server, owner, REFUSED_FROM + BATCH)
    owner.deliver(MAIL)
    with jmap_of(server, owner) as jmap:
        ids = jmap.call("Email/query")["ids"]
    wait_for_floor(session, server, old.to_bytes(8, "big"), "listed")
    with jmap_of(server, owner) as jmap:
        emails = jmap.call("Email/get", ids=ids, properties=["subject", "threadId"])["list"]
        assert [one["subject"] for one in emails] == ["one", "one"]
    with Client(server.address("imap"), owner.user, owner.password) as client:
        client.select(b"INBOX")
        client.command(b"FETCH 1:* (UID FLAGS ENVELOPE)", may_expunge=False)
        assert client.mailbox.uids() == [1, 2]
        owner.deliver(MAIL)
        client.command(b"NOOP")
        client.command(b"FETCH 3 (UID)", may_expunge=False)
        assert client.mailbox.uids() == [1, 2, 3]
    server.restart()
    with Client(server.address("imap"), owner.user, owner.password) as client:
        client.command(b"STATUS INBOX (MESSAGES UIDNEXT)")
        assert b"(MESSAGES 3 UIDNEXT 4)" in b"".join(line.octets for line in client.lines)
