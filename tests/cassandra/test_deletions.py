# SPDX-License-Identifier: Apache-2.0
"""Cassandra refuses a read that comes upon too many deleted rows: a hundred thousand of them, here a thousand."""

import pytest
from one_node import DATACENTER, on_cassandra

from support.account import Account
from support.cassandra import Node
from support.posthouse import Server

USER = "big@example.org"
REFUSED_FROM = 1000
MESSAGES = 3000


@pytest.fixture(scope="module")
def strict(tmp_path_factory):
    limits = f"tombstone_warn_threshold: {REFUSED_FROM // 2}\ntombstone_failure_threshold: {REFUSED_FROM}\n"
    node = Node(tmp_path_factory.mktemp("strict"), settings=limits)
    try:
        yield node.start()
    finally:
        node.kill()


@pytest.mark.long
def test_a_user_of_many_messages_is_removed(strict):
    server = Server(on_cassandra(strict, "mail"))
    server.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=300)
    with server:
        server.domain_add("example.org")
        server.user_add(USER, "secret")
        account = Account(server, USER, "secret")
        account.deliver(*[b"Subject: x\r\n\r\nx\r\n"] * MESSAGES)
        server.user_remove(USER)
        assert server.cli("user", "list").stdout == b""
