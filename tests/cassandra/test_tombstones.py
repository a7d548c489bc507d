# SPDX-License-Identifier: Apache-2.0
"""Tombstones: what reads come across of what was deleted, which is what makes a Cassandra slow over the years. Cassandra counts them itself,
in the trace of a read of the whole table. docs/internals/cassandra.md has these numbers."""

import re
import uuid

import pytest
from cassandra.query import SimpleStatement
from one_node import DOMAIN

from support.account import Account
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
MAIL = b"From: a@example.net\r\nSubject: one\r\n\r\nbody\r\n"
MESSAGES = 10
TABLES = ["content", "contentrefs", "imapuidtable", "messageidtable", "pop3metadata", "pop3floor", "pop3late", "mailboxpathv3", "mailbox", "user"]
# Of ten messages that were deleted.
OF_DELETION = {"imapuidtable": MESSAGES, "messageidtable": MESSAGES, "pop3metadata": MESSAGES}


@pytest.fixture(scope="module")
def server(make_keyspace):
    with Server(make_keyspace()) as running:
        running.domain_add(DOMAIN)
        yield running


def tombstones(session, server):
    """{table: how many}, of those that have any."""
    found = {}
    for table in TABLES:
        query = SimpleStatement(f"SELECT * FROM {server.config['cassandra']['keyspace']}.{table}", fetch_size=None)
        result = session.execute(query, trace=True, timeout=60)
        list(result)
        events = [event.description for event in result.get_query_trace(max_wait_sec=30).events]
        counts = [int(one.group(1)) for one in (re.search(r"live rows and (\d+) tombstone", text) for text in events) if one]
        assert counts, events
        if sum(counts) > 0:
            found[table] = sum(counts)
    return found


def test_a_delivery_and_a_retr_leave_none_and_a_deletion_a_few(server, session):
    owner = Account(server, f"{uuid.uuid4().hex[:8]}@{DOMAIN}", PASSWORD)
    server.user_add(owner.user, owner.password)
    owner.deliver(*[MAIL] * MESSAGES)
    assert tombstones(session, server) == {}
    owner.assert_holds(*[MAIL] * MESSAGES)
    assert tombstones(session, server) == {}
    with owner.pop3() as client:
        for number in range(1, MESSAGES + 1):
            client.dele(number)
    assert tombstones(session, server) == OF_DELETION
