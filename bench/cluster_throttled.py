# SPDX-License-Identifier: Apache-2.0
"""Offers three times as much mail as a throttled Cassandra node can take, and compares the rate with the best one."""

import contextlib
import pathlib
import subprocess
import tempfile
from collections.abc import Callable
from typing import Any

import servers
from cluster_run import USERS, result_of

from support.cassandra import Node
from support.cluster import open_session
from support.cql_relay import CqlRelay
from support.posthouse import Server

REQUESTS_PER_SECOND = 400
OVERLOAD_CONNECTIONS = 2000
Figures = dict[str, Any]


def measure(deliver: Callable[..., Figures], relay: CqlRelay, seconds: int) -> Figures:
    relay.per_second = None
    deliver(count=10 * USERS, connections=8)
    relay.per_second = REQUESTS_PER_SECOND
    rounds = [deliver(seconds=max(seconds // 4, 1), connections=connections) for connections in (8, 32)]
    best = max(rounds, key=lambda one: one["done"] / one["seconds"])
    offered = round(3 * best["done"] / best["seconds"])
    return {"best": best, "overloaded": deliver(seconds=seconds, rate=offered, connections=OVERLOAD_CONNECTIONS)}


def run_profile(profile: str, relay: CqlRelay, seconds: int, binaries: pathlib.Path) -> Figures:
    settings = {
        "store": {"engine": "cassandra"},
        "limits": {"connections": 2 * OVERLOAD_CONNECTIONS, "unauthenticated_per_address": 0, "connections_per_user": 0},
        "cassandra": {"contact_points": [f"{relay.address}:{relay.port}"], "local_datacenter": "dc1", "profile": profile,
                      "keyspace": "throttled_" + profile.replace("-", "_")},
    }  # fmt: skip
    server = Server(settings, [{"protocol": "lmtp", "address": "127.0.0.1:0", "tls": "none"}], binaries / "posthouse")
    server.cli("schema", "create", "--replication", "dc1=1", timeout=600)
    with server:
        server.domain_add(servers.DOMAIN)
        users = "".join(f"user{number}@{servers.DOMAIN},{servers.PASSWORD}\n" for number in range(USERS))
        server.cli("user", "import", "-", stdin=f"address,password\n{users}".encode(), timeout=600)

        def deliver(**options: int) -> Figures:
            words = [word for name, value in options.items() for word in (f"--{name}", str(value))]
            command = [str(binaries / "bench" / "posthouse-steady"), "deliver", *words, f"127.0.0.1:{server.port('lmtp', 'none')}"]
            return dict(result_of(subprocess.Popen(command, stdout=subprocess.PIPE, text=True)))

        return measure(deliver, relay, seconds)


def run(profiles: list[str], seconds: int, binaries: pathlib.Path) -> Figures:
    with contextlib.ExitStack() as stack:
        node = Node(stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-bench-")), heap_mib=1024, is_measured=True)
        stack.callback(node.kill)
        node.start()
        session = stack.enter_context(open_session([node.address], node.port, "dc1"))
        results = {}
        for profile in profiles:
            with contextlib.closing(CqlRelay(node, session, "dc1")) as relay:
                results[profile] = run_profile(profile, relay, seconds, binaries)
        return results
