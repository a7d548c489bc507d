# SPDX-License-Identifier: Apache-2.0
"""Mail among more tombstones than Cassandra reads over in time, and far fewer than it refuses. The node is one of our own, which sleeps at every row."""

import poplib
import time

import pytest
from cassandra import ConsistencyLevel
from cassandra.util import uuid_from_time
from one_node import DATACENTER, DOMAIN, key_of, on_cassandra
from test_floor import DAY_S, LISTENERS, MAIL, PASSWORD, jmap_of

from support.account import Account
from support.cassandra import Node
from support.cluster import open_session
from support.jmap import Refused
from support.posthouse import Server

pytestmark = pytest.mark.long

ROW_MS = 10
TIMEOUT_MS = 2000
DELETED = TIMEOUT_MS // ROW_MS + 10
PATIENCE_S = 90


@pytest.fixture(scope="module")
def slow(tmp_path_factory):
    """(server, session)"""
    node = Node(tmp_path_factory.mktemp("slow"), prefix=["env", f"JAVA_TOOL_OPTIONS=-Dcassandra.test.read_iteration_delay_ms={ROW_MS}"])
    try:
        with open_session([node.start().address], node.port, DATACENTER, level=ConsistencyLevel.ONE) as session:
            server = Server(on_cassandra(node, "slow", profile="deferred", request_timeout_ms=TIMEOUT_MS), listeners=LISTENERS)
            server.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=300)
            with server:
                server.domain_add(DOMAIN)
                yield server, session
    finally:
        node.kill()


def by_jmap(owner):
    with jmap_of(owner.server, owner) as jmap:
        return jmap.call("Email/query")["ids"]


@pytest.mark.parametrize("table, column, key_at, ids_of", [("pop3metadata", "messageId", uuid_from_time, Account.uidl),
                                                           ("messageIdTable", "uid", key_of, by_jmap)], ids=["pop3", "jmap"])  # fmt: skip
def test_a_list_that_times_out_gets_a_floor(slow, table, column, key_at, ids_of):
    server, session = slow
    owner = Account(server, f"{table.lower()}@{DOMAIN}", PASSWORD)
    server.user_add(owner.user, owner.password)
    owner.deliver(MAIL)
    [message] = owner.uidl()
    mailbox = session.execute(f"SELECT mailboxId FROM slow.imapUidTable WHERE messageId = {message}").one().mailboxid
    for number in range(1, DELETED + 1):  # over years, so that few cuts do
        session.execute(f"DELETE FROM slow.{table} WHERE mailboxId = %s AND {column} = %s", [mailbox, key_at(time.time() - number * 9 * DAY_S)])

    def listed():
        try:
            return ids_of(owner)
        except (poplib.error_proto, Refused):
            return None

    assert listed() is None
    deadline = time.monotonic() + PATIENCE_S
    while (ids := listed()) is None:
        assert time.monotonic() < deadline
    assert ids == [message]
