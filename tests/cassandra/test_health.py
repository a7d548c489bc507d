# SPDX-License-Identifier: Apache-2.0
"""`health` and `doctor` of a server on Cassandra."""

import json

import pytest
from one_node import DATACENTER

from support.posthouse import Server

pytestmark = pytest.mark.founding


@pytest.fixture(scope="module", params=["lwt-free", "lwt"])
def server(make_keyspace, request):
    with Server(make_keyspace(profile=request.param)) as one:
        yield one


def test_health(server):
    server.domain_add("example.org")
    found = {one["componentName"]: one["status"] for one in json.loads(server.cli("--json", "health").stdout)}
    assert found["store"] == found["content"] == found["cassandra"] == "healthy"


def test_doctor_counts_copies(server):
    result = server.cli("--json", "doctor", check=False, timeout=120)
    assert result.returncode == 65
    said = [one for one in json.loads(result.stdout) if one["check"] in ("schema", "cluster")]
    assert [one["what"] for one in said] == [f"datacenter {DATACENTER} has replication factor 1"]
    assert "While a node is down" in said[0]["why"] and "ALTER KEYSPACE" in said[0]["do"]


def test_doctor_without_the_keyspace(server):
    result = server.cli("--json", "--set", "cassandra.keyspace=nowhere", "doctor", check=False, timeout=120)
    said = {one["check"]: one["what"] for one in json.loads(result.stdout)}
    assert "nowhere" in said["schema"] and "no such keyspace" in said["cluster"]
