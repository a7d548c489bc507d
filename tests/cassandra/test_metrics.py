# SPDX-License-Identifier: Apache-2.0
"""posthouse metrics, of a store that is elsewhere: by datacenter and node."""

import json
import time
import urllib.request

import pytest
from one_node import DATACENTER, DOMAIN

from support.account import Account
from support.metrics import metrics_of
from support.posthouse import Server

pytestmark = pytest.mark.founding

USER = f"alice@{DOMAIN}"


def look_at_schema(server):
    token = json.loads(server.cli("--json", "token", "create", "test", "--scope", "read").stdout)["token"]
    address = "http://{}:{}/schema".format(*server.address("admin", "none"))
    with urllib.request.urlopen(urllib.request.Request(address, headers={"Authorization": f"Bearer {token}"}), timeout=60) as answer:
        return json.load(answer)


def test_requests_by_datacenter(node, make_keyspace):
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("admin", "lmtp")]
    with Server(make_keyspace(), listeners=listeners) as server:
        server.domain_add(DOMAIN)
        server.user_add(USER, "secret")
        before = metrics_of(server)
        Account(server, USER, "secret").deliver(b"Subject: x\r\n\r\nx\r\n")
        found = metrics_of(server)
        assert look_at_schema(server) == []  # a connection of its own, under the sandbox
    place = {"datacenter": DATACENTER, "node": f"{node.address}:{node.port}"}
    assert found.get("posthouse_cassandra_node_up", **place) == 1
    assert found.get("posthouse_cassandra_node_errors_total", **place) == 0
    assert found.get("posthouse_cassandra_node_wait_seconds_total", **place) > 0
    assert found.get("posthouse_cassandra_requests_total") >= before.get("posthouse_cassandra_requests_total") + 5
    assert found.get("posthouse_cassandra_connections") > 0
    assert found.by("posthouse_statements_total", "statement", result="ok")["MESSAGE_ID_INSERT"] == 1
    assert "posthouse_segments" not in found.types


def wait_for_disk(server, place):
    """A node is asked behind the start, and the answer is in the metrics from then on."""
    end = time.monotonic() + 30
    while (octets := metrics_of(server).values.get(("posthouse_cassandra_node_disk_bytes", frozenset(place.items())))) is None:
        assert time.monotonic() < end
    return octets


def test_what_the_keyspace_takes_on_the_disk_of_a_node(node, make_keyspace, session):
    settings = make_keyspace()
    place = {"datacenter": DATACENTER, "node": f"{node.address}:{node.port}"}
    usage = "SELECT sum(mebibytes) FROM system_views.disk_usage WHERE keyspace_name = %s ALLOW FILTERING"
    with Server(settings) as server:
        octets = wait_for_disk(server, place)
        assert server.events("disk-usage-unread") == []
    [[mebibytes]] = session.execute(usage, [settings["cassandra"]["keyspace"]])
    assert octets % 2**20 == 0 and abs(octets / 2**20 - mebibytes) <= 1
