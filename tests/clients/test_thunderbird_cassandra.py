# SPDX-License-Identifier: Apache-2.0
"""Thunderbird's POP3 scenarios on Cassandra in profile lwt-free, where UIDs are random (JAMES-3623)."""

import pytest
import thunderbird

from support.account import Account
from support.cassandra import PATIENCE, PATIENT_REQUEST_MS, Node
from support.posthouse import Server

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def on_cassandra(tmp_path_factory):
    node = Node(tmp_path_factory.mktemp("cassandra"), heap_mib=768, patience=PATIENCE)
    try:
        node.start()
        cassandra = {"contact_points": [f"{node.address}:{node.port}"], "local_datacenter": "dc1", "profile": "lwt-free",
                     "request_timeout_ms": PATIENT_REQUEST_MS}  # fmt: skip
        server = Server({"store": {"engine": "cassandra"}, "cassandra": cassandra})
        server.cli("schema", "create", "--replication", "dc1=1", timeout=600)
        with server:
            server.domain_add("example.org")
            yield server
    finally:
        node.kill()


@pytest.mark.parametrize("scenario", thunderbird.SCENARIOS, ids=lambda scenario: scenario.__name__)
def test_thunderbird(on_cassandra, scenario):
    account = Account(on_cassandra, f"{scenario.__name__}@example.org", "correct-horse-battery")
    on_cassandra.user_add(account.user, account.password)
    scenario(account)
