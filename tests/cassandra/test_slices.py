# SPDX-License-Identifier: Apache-2.0
"""Mail among more tombstones than Cassandra will read over: every protocol shows it, quotas count it, repairs walk it. The node is one of our own,
which gives up at a hundred in place of 100,000, so that the mail can be real. test_floor.py has the full number."""

import json
import time
import types

import pytest
from cassandra import ConsistencyLevel, ReadFailure
from one_node import DATACENTER, DOMAIN, on_cassandra

from support.account import Account
from support.cassandra import Node
from support.cluster import open_session
from support.imap import Client
from support.jmap import Jmap
from support.posthouse import Server

THRESHOLD = 100
KEPT = [0, 1, 120, 121, 239]
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in (("lmtp", "none"), ("pop3", "starttls"), ("imap", "starttls"), ("jmap", "none"))]  # fmt: skip


def mail(number):
    return b"Subject: %d\r\n\r\nbody\r\n" % number


@pytest.fixture(scope="module")
def strict(tmp_path_factory):
    """(node, session)"""
    node = Node(tmp_path_factory.mktemp("strict"), patience=3, settings=f"tombstone_failure_threshold: {THRESHOLD}\n")
    try:
        with open_session([node.start().address], node.port, DATACENTER, level=ConsistencyLevel.ONE) as session:
            yield node, session
    finally:
        node.kill()


@pytest.fixture(scope="module", params=["deferred", "lwt"])
def store(request, strict):
    """Of profile lwt it is shared with James, and so has no floors."""
    node, session = strict
    keyspace = request.param
    server = Server(on_cassandra(node, keyspace, profile=request.param, shared_with_james=request.param == "lwt"), listeners=LISTENERS)
    server.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=300)
    with server:
        server.domain_add(DOMAIN)
        owner = Account(server, f"owner@{DOMAIN}", "correct-horse-battery")
        server.user_add(owner.user, owner.password)
        owner.deliver(*map(mail, range(KEPT[-1] + 1)))
        with owner.pop3() as client:
            for number in set(range(KEPT[-1])) - set(KEPT):
                client.dele(number + 1)
        deadline = time.monotonic() + 300
        while json.loads(server.cli("--json", "status").stdout)["cassandra"].get("deletion_backlog"):
            assert time.monotonic() < deadline
            time.sleep(0.5)
        for table in ("pop3metadata", "messageIdTable", "imapUidTable"):
            with pytest.raises(ReadFailure):
                session.execute(f"SELECT * FROM {keyspace}.{table}")
        yield types.SimpleNamespace(server=server, owner=owner, keyspace=keyspace, session=session)


def test_pop3_has_it(store):
    store.owner.assert_holds(*map(mail, KEPT))


def test_imap_has_it(store):
    with Client(store.server.address("imap"), store.owner.user, store.owner.password) as client:
        client.select(b"INBOX")
        client.command(b"FETCH 1:* (UID ENVELOPE)", may_expunge=False)
        assert len(client.mailbox.uids()) == len(KEPT)
        told = b"".join(line.octets for line in client.lines)
        assert all(told.count(b'"%d"' % number) == 1 for number in KEPT)


def test_jmap_has_it(store):
    with Jmap(store.server.address("jmap", "none"), store.owner.user, store.owner.password) as jmap:
        emails = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["subject"])["list"]
    assert sorted(int(one["subject"]) for one in emails) == KEPT


def test_a_quota_counts_it(store):
    [usage] = json.loads(store.server.cli("--json", "quota", "show", store.owner.user).stdout)
    assert (usage["messages"], usage["bytes"]) == (len(KEPT), sum(store.owner.sizes()))


def test_repairs_find_what_is_wrong_among_it(store):
    def repair(command):
        found = store.server.cli("--json", command, "--rate", "0", "--wait", "1", timeout=240).stdout
        return [(one["kind"], one["message"]) for one in json.loads(found)]

    listed = store.owner.uidl()
    mailbox = store.session.execute(f"SELECT mailboxId FROM {store.keyspace}.imapUidTable WHERE messageId = {listed[2]}").one().mailboxid
    store.session.execute(f"UPDATE {store.keyspace}.pop3metadata SET size = 1 WHERE mailboxId = {mailbox} AND messageId = {listed[2]}")
    assert repair("fix-pop3-inconsistencies") == [("maildrop-size", listed[2])]
    assert repair("solve-message-inconsistencies") == []
    assert store.owner.uidl() == listed
