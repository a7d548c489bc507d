# SPDX-License-Identifier: Apache-2.0
"""The part of bench/cluster that gives Posthouse and the fastest form of Apache James the same LMTP load on one Cassandra node."""

import argparse
import collections
import contextlib
import dataclasses
import functools
import json
import pathlib
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

import measure
import servers
import yaml
from cluster_run import MESSAGE_BYTES, USERS, await_quiet

from support.cassandra import Node, free_ports
from support.cluster import open_session
from support.james import CASSANDRA_VERSION, James

DATACENTER = "dc1"
FASTEST_FORM = "random"
STEADY_GAIN, WARM_UP_ROUNDS_MAX = 1.05, 30
Figures = dict[str, Any]


def until_steady(speed: Callable[[], float]) -> list[float]:
    """Runs rounds until the last two are at most 5% faster than the best before them. Returns the speed of each round."""
    speeds = [speed(), speed()]
    while len(speeds) < WARM_UP_ROUNDS_MAX:
        speeds.append(speed())
        if max(speeds[-2:]) <= STEADY_GAIN * max(speeds[:-2]):
            return speeds
    raise RuntimeError(f"the warm-up did not become steady: {speeds}")


@dataclasses.dataclass
class Target:
    title: str
    keyspace: str
    pid: int
    ports: dict[str, int]


def posthouse_on(node: Node, directory: pathlib.Path, binaries: pathlib.Path, keyspace: str, **cassandra: object) -> Any:
    """Returns a server that is not started yet."""
    server = servers.Posthouse(directory / keyspace, binaries / "posthouse")
    settings = yaml.safe_load(server.config.read_text(encoding="utf-8"))
    settings["listeners"] = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("lmtp", "pop3")]
    settings["store"] = {"engine": "cassandra"}
    settings["cassandra"] = {"contact_points": [f"{node.address}:{node.port}"], "local_datacenter": DATACENTER,
                             "keyspace": keyspace, **cassandra}  # fmt: skip
    server.config.write_text(yaml.safe_dump(settings), encoding="utf-8")
    return server


def schema(server: Any, *words: str) -> None:
    subprocess.run([server.binary, "--config", server.config, "schema", *words], stdout=subprocess.DEVNULL, check=True)


def start_targets(stack: contextlib.ExitStack, node: Node, directory: pathlib.Path, binaries: pathlib.Path) -> list[Target]:
    """Starts James, and Posthouse in its two profiles without lightweight transactions."""
    james = stack.enter_context(James(directory / "james-server", node, "james", is_measured=True, form=FASTEST_FORM))
    james.domain_add(servers.DOMAIN)
    for number in range(USERS):
        james.user_add(f"user{number}@{servers.DOMAIN}", servers.PASSWORD)
    targets = [Target("James", "james", james.process.pid, james.ports)]
    for title, keyspace, profile, is_shared in (
        ("Posthouse, shared keyspace, `lwt-free`", "shared", "lwt-free", True),
        ("Posthouse, own keyspace, `deferred`", "own", "deferred", False),
    ):
        server = posthouse_on(node, directory, binaries, keyspace, profile=profile, shared_with_james=is_shared)
        schema(server, "create", "--replication", f"{DATACENTER}=1")
        stack.callback(server.stop)
        server.start()
        server.add_domain()
        server.add_users("user", USERS)
        targets.append(Target(title, keyspace, server.process.pid, server.ports))
    return targets


class Comparison:
    def __init__(self, node: Node, session: Any, binaries: pathlib.Path, connections: int) -> None:
        self.node = node
        self.session = session
        self.binaries = binaries
        self.connections = connections
        self.accepted: collections.Counter[str] = collections.Counter()  # by keyspace
        self.first = 0  # the number of the next message

    def load(self, work: str, port: int, **options: object) -> Figures:
        command = [str(self.binaries / "bench" / "posthouse-steady"), work, "--password", servers.PASSWORD, "--users", str(USERS)]
        for name, value in options.items():
            command += [f"--{name}", str(value)]
        result: Figures = json.loads(subprocess.run([*command, f"127.0.0.1:{port}"], stdout=subprocess.PIPE, check=True).stdout)
        return result

    def totals(self, target: Target) -> dict[str, float]:
        """Returns the CPU time so far, and Cassandra's own counts of partition reads and writes."""
        found = {"server_cpu_ms": measure.cpu_s(target.pid) * 1000, "cassandra_cpu_ms": self.node.cpu_seconds() * 1000}
        for kind in ("read", "write"):
            rows = list(self.session.execute(f"SELECT keyspace_name, table_name, count FROM system_views.local_{kind}_latency"))
            found[f"{kind}s"] = sum(count for keyspace, _, count in rows if keyspace == target.keyspace)
            found[f"paxos_{kind}s"] = sum(count for _, table, count in rows if table == "paxos")
        return found

    def deliver(self, target: Target, **options: object) -> Figures:
        """Returns the load's figures, and each of the totals per accepted mail."""
        before = self.totals(target)
        # James's LMTP server keeps the recipients of a transaction until RSET.
        result = self.load("deliver", target.ports["lmtp"], size=MESSAGE_BYTES, first=self.first, connections=self.connections,
                           reset=1, **options)  # fmt: skip
        result.update({key: (value - before[key]) / max(1, result["done"]) for key, value in self.totals(target).items()})
        self.first += 10_000_000
        self.accepted[target.keyspace] += result["done"]
        print(f"{target.title}: {result['done']} in {result['seconds']:.1f} s, {result['refused']} refused", file=sys.stderr, flush=True)
        return result

    def rate(self, target: Target, **options: object) -> float:
        result = self.deliver(target, **options)
        return float(result["done"] / result["seconds"])

    def count_stored(self, targets: list[Target]) -> int:
        """Counts over POP3, and fails if a keyspace has fewer messages than were accepted for it."""
        total = 0
        for target in targets:
            keyspace = target.keyspace
            stored = int(self.load("stat", target.ports["pop3"], connections=4)["messages"])
            if stored < self.accepted[keyspace]:
                raise RuntimeError(f"keyspace {keyspace}: {self.accepted[keyspace]} mails were accepted, but POP3 lists {stored}")
            total += stored
        return total


@contextlib.contextmanager
def started(
    options: argparse.Namespace, directory: pathlib.Path, binaries: pathlib.Path, connections: int
) -> Iterator[tuple[Comparison, list[Target]]]:
    """Runs a Cassandra node and the targets on it."""
    with contextlib.ExitStack() as stack:
        (port,) = free_ports(1)
        node = Node(directory / "cassandra", heap_mib=options.heap, is_measured=True, patience=5, version=CASSANDRA_VERSION, jmx_port=port)
        stack.callback(node.kill)
        node.start()
        targets = start_targets(stack, node, directory, binaries)
        session = stack.enter_context(open_session([node.address], node.port, DATACENTER))
        yield Comparison(node, session, binaries, connections), targets


def run(options: argparse.Namespace, directory: pathlib.Path, binaries: pathlib.Path) -> Figures:
    with started(options, directory, binaries, options.james_connections) as (comparison, targets):
        warm_up = until_steady(functools.partial(comparison.rate, targets[0], seconds=options.james))
        for target in targets[1:]:
            comparison.deliver(target, seconds=options.james)
        rounds: dict[str, list[Figures]] = {target.title: [] for target in targets}
        for number in range(options.rounds):
            for target in targets[::-1] if number % 2 else targets:
                await_quiet(comparison.node)
                rounds[target.title].append(comparison.deliver(target, seconds=options.james))
        return {"rounds": rounds, "warm_up": warm_up, "accepted": comparison.accepted.total(), "stored": comparison.count_stored(targets)}
