#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what each operation costs Cassandra with 10,000 accounts, 10,000 idle clients and three mailboxes of 100,000 messages.

It starts one Cassandra node and two servers with profile `deferred`. A full run updates docs/cluster/performance.md.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import resource
import statistics
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "tests"))
sys.dont_write_bytecode = True

import measure  # noqa: E402
import report  # noqa: E402
from servers import DOMAIN, PASSWORD  # noqa: E402
from sizing_operations import HOST, OPERATIONS, User, deliver, open_event_stream  # noqa: E402

from support.cassandra import Node, free_ports  # noqa: E402
from support.cluster import open_session  # noqa: E402
from support.posthouse import Server  # noqa: E402

KEYSPACE = "sizing"
PROTOCOLS = ["lmtp", "imap", "pop3", "jmap"]
LARGE_ACCOUNTS = 3
ACTIVE_ACCOUNTS = 100
SMALL_MESSAGES = 100
MESSAGE_BYTES = 2048
CACHE_SECONDS = 65
PUSH_SHARE = 5  # one idle client in five uses JMAP push, the others IMAP IDLE
COLUMNS = {"statements": "statements", "reads": "table reads", "writes": "table writes", "sent": "bytes sent", "received": "bytes received"}

Figures = dict[str, float]


class Deployment:
    def __init__(self, stack: contextlib.ExitStack, build: pathlib.Path, data: str | None) -> None:
        self.build = build
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-bench-", dir=data))
        self.node = Node(directory, heap_mib=4096, is_measured=True, jmx_port=free_ports(1)[0])
        stack.callback(self.node.kill)
        self.node.start()
        self.session = stack.enter_context(open_session([HOST], self.node.port, "dc1"))
        listeners = [{"protocol": protocol, "address": f"{HOST}:0", "tls": "none"} for protocol in PROTOCOLS]
        self.servers = [Server(self.settings(), listeners, build / "posthouse") for _ in range(2)]
        self.servers[0].cli("schema", "create", "--replication", "dc1=1", timeout=600)
        for server in self.servers:
            stack.enter_context(server)
        self.ports = [{protocol: server.port(protocol, "none") for protocol in PROTOCOLS} for server in self.servers]
        self.message = b""

    def settings(self) -> dict[str, object]:
        cassandra = {"contact_points": [f"{HOST}:{self.node.port}"], "local_datacenter": "dc1", "keyspace": KEYSPACE, "profile": "deferred"}
        local = ["127.0.0.0/8"]
        return {
            "store": {"engine": "cassandra"},
            "cassandra": cassandra,
            "cluster": {"notifications": True, "port": 0},
            "auth": {"plaintext_networks": local, "trusted_networks": local, "argon2_memory_kib": 64, "argon2_passes": 1},
            "quota": {"messages": 10_000_000},
        }

    def load(self, work: str, server: int, prefix: str, count: int, *options: object) -> list[str]:
        port = self.ports[server]["lmtp" if work == "deliver" else "imap"]
        command = [self.build / "bench" / "posthouse-load", work, HOST, port, "--user", prefix, "--password", PASSWORD, "--count", count]
        return [str(word) for word in [*command, *options]]

    def fill(self, prefix: str, users: int, messages: int) -> None:
        command = self.load("deliver", 0, prefix, users * messages, "--users", users, "--connections", 16, "--size", MESSAGE_BYTES)
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def user(self, prefix: str, number: int) -> User:
        return User(f"{prefix}{number}@{DOMAIN}", self.ports[number % 2], self.message)

    def table_total(self, view: str, column: str) -> float:
        rows = self.session.execute(f"SELECT {column} FROM system_views.{view} WHERE keyspace_name = %s", [KEYSPACE])
        return float(sum(row[0] for row in rows))

    def counters(self) -> Figures:
        found: Figures = collections.defaultdict(float)
        sockets = subprocess.run(["ss", "-tinpHO", f"dport = :{self.node.port}"], check=True, capture_output=True, text=True).stdout
        for server in self.servers:
            assert server.process is not None
            found["statements"] += sum(one["count"] for one in json.loads(server.cli("--json", "status").stdout)["statements"].values())
            found["server_cpu"] += measure.cpu_s(server.process.pid)
            own = " ".join(line for line in sockets.splitlines() if f"pid={server.process.pid}," in line)
            for name in ("sent", "received"):
                found[name] += sum(map(int, re.findall(rf"bytes_{name}:(\d+)", own)))
        found["reads"] = self.table_total("local_read_latency", "count")
        found["writes"] = self.table_total("local_write_latency", "count")
        found["cassandra_cpu"] = self.node.cpu_seconds()
        found["seconds"] = time.monotonic()
        return found

    def since(self, before: Figures) -> Figures:
        return {name: value - before[name] for name, value in self.counters().items()}


def populate(deployment: Deployment, accounts: int, large: int) -> str:
    names = [f"large{n}" for n in range(LARGE_ACCOUNTS)] + [f"active{n}" for n in range(ACTIVE_ACCOUNTS)]
    names += [f"idle{n % 2}-{n // 2}" for n in range(accounts)]
    server = deployment.servers[0]
    server.domain_add(DOMAIN)
    listing = "address,password\n" + "".join(f"{name}@{DOMAIN},{PASSWORD}\n" for name in names)
    server.cli("user", "import", "-", stdin=listing.encode(), timeout=3600)
    deployment.fill("active", ACTIVE_ACCOUNTS, SMALL_MESSAGES)
    for side in range(2):
        deployment.fill(f"idle{side}-", accounts // 2, 1)
    before = deployment.counters()
    deployment.fill("large", LARGE_ACCOUNTS, large)
    cost = deployment.since(before)
    with deployment.user("active", 0).imap() as client:
        client.select(b"INBOX")
        client.command(b"FETCH 1 (BODY.PEEK[])")
        deployment.message = client.lines[0].octets.split(b"\r\n", 1)[1][-MESSAGE_BYTES - 3 : -3]
    deployment.node.nodetool("flush", KEYSPACE)
    count = LARGE_ACCOUNTS * large
    stored = count + ACTIVE_ACCOUNTS * SMALL_MESSAGES + accounts
    disk = deployment.table_total("disk_usage", "mebibytes") * 2**20 / stored
    return (
        f"Filling the large mailboxes took {cost['cassandra_cpu'] * 1000 / count:.2f} ms of Cassandra's CPU and "
        f"{cost['server_cpu'] * 1000 / count:.2f} ms of the server's per message. A message takes {disk:,.0f} bytes on disk."
    )


def rounds_of(deployment: Deployment, users: list[User], rounds: int) -> dict[str, Figures]:
    """Returns the median cost of each operation. An uncounted round loads the mailboxes first."""
    costs = collections.defaultdict(list)
    for number in range(rounds + 1):
        for title, operation in OPERATIONS.items():
            before = deployment.counters()
            for user in users:
                operation(user)
            if number > 0:
                costs[title].append(deployment.since(before))
    return {title: {name: statistics.median(one[name] for one in all_) / len(users) for name in COLUMNS} for title, all_ in costs.items()}


def cost_table(deployment: Deployment, large: int) -> str:
    small = rounds_of(deployment, [deployment.user("active", n) for n in range(LARGE_ACCOUNTS)], 5)
    big = rounds_of(deployment, [deployment.user("large", n) for n in range(LARGE_ACCOUNTS)], 5)
    rows = [[title, *(f"{small[title][name]:,.0f} / {big[title][name]:,.0f}" for name in COLUMNS)] for title in OPERATIONS]
    return str(report.markdown([f"operation, with {SMALL_MESSAGES} / {large:,} messages", *COLUMNS.values()], rows))


def cold_text(deployment: Deployment) -> str:
    """Most deliveries come when the server's caches for the account have expired. The first round stores the counts."""
    users = [deployment.user("active", n) for n in range(ACTIVE_ACCOUNTS)]
    for pause in (0, CACHE_SECONDS, CACHE_SECONDS):
        time.sleep(pause)
        before = deployment.counters()
        for user in users:
            deliver(user)
        cost = {name: value / len(users) for name, value in deployment.since(before).items()}
    return (
        f"A delivery with a quota, more than a minute after the account's last one, takes {cost['statements']:.0f} statements: "
        f"{cost['reads']:.0f} table reads and {cost['writes']:.0f} table writes (mean of {len(users)} accounts)."
    )


def connect_idle(stack: contextlib.ExitStack, deployment: Deployment, clients: int) -> None:
    per_server = clients // 2
    in_imap = per_server - per_server // PUSH_SHARE
    for side in range(2):
        command = deployment.load("imap-hold", side, f"idle{side}-", in_imap, "--connections", in_imap)
        holder = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout is not None and holder.stdout.readline(), "the idle IMAP clients could not connect"
        for number in range(in_imap, per_server):
            stack.enter_context(open_event_stream(User(f"idle{side}-{number}@{DOMAIN}", deployment.ports[side], b"")))


def per_second(cost: Figures) -> str:
    rate = {name: value / cost["seconds"] for name, value in cost.items()}
    return (
        f"{rate['statements']:,.1f} statements a second, {rate['cassandra_cpu']:.3f} cores in Cassandra "
        f"and {rate['server_cpu']:.3f} in the servers"
    )


def idle_text(stack: contextlib.ExitStack, deployment: Deployment, clients: int, seconds: int) -> str:
    connect_idle(stack, deployment, clients)
    before = deployment.counters()
    time.sleep(seconds)
    return f"Over {seconds} s, {clients:,} idle clients took {per_second(deployment.since(before))}."


def mixed_texts(deployment: Deployment, seconds: int) -> list[str]:
    """Each client thread runs all operations in turn, on its own accounts. One has the large ones."""
    times: dict[tuple[str, bool], list[float]] = collections.defaultdict(list)
    until = time.monotonic() + seconds

    def work(users: list[User], is_large: bool) -> None:
        while time.monotonic() < until:
            users.append(users.pop(0))
            for title, operation in OPERATIONS.items():
                started = time.monotonic()
                operation(users[0])
                times[title, is_large].append((time.monotonic() - started) * 1000)

    active = [deployment.user("active", n) for n in range(ACTIVE_ACCOUNTS)]
    before = deployment.counters()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        threads = [pool.submit(work, active[n::3], False) for n in range(3)]
        threads.append(pool.submit(work, [deployment.user("large", n) for n in range(LARGE_ACCOUNTS)], True))
        for thread in threads:
            thread.result()
    cost = deployment.since(before)
    count = sum(map(len, times.values()))
    rows = [[title, *(f"{statistics.median(times[title, size]):,.0f}" for size in (False, True))] for title in OPERATIONS]
    return [
        f"With the idle clients connected, four clients ran {count:,} operations in {cost['seconds']:.0f} s "
        f"without an error: {per_second(cost)}.",
        str(report.markdown(["median time under the mixed load", "small mailbox, ms", "large mailbox, ms"], rows)),
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="a hundredth of the size; writes no documentation")
    parser.add_argument("--cold", action="store_true", help="only the delivery with cold caches, on a small store")
    parser.add_argument("--data", help="where to put Cassandra's files")
    parser.add_argument("--build", type=pathlib.Path, help="a build directory with posthouse and bench/posthouse-load, instead of building")
    options = parser.parse_args()
    if options.build is None:
        subprocess.run([ROOT / "tools" / "build", "--cassandra", "release", "posthouse", "bench/posthouse-load"], check=True)
    accounts, large, idle_s, mixed_s = (100, 1000, 5, 5) if options.quick or options.cold else (10_000, 100_000, 300, 60)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    machine = {"processors": os.cpu_count(), "load": os.getloadavg()[0]}
    texts: list[str] = []

    def add(*found: str) -> None:
        texts.extend(found)
        print(*found, sep="\n\n", end="\n\n", flush=True)

    with contextlib.ExitStack() as stack:
        deployment = Deployment(stack, (options.build or ROOT / "build" / "release").resolve(), options.data)
        add(populate(deployment, accounts, large))
        if not options.quick:
            report.write_section("cold", [cold_text(deployment)])
        if options.cold:
            return
        add(cost_table(deployment, large))
        add(idle_text(stack, deployment, accounts, idle_s))
        add(*mixed_texts(deployment, mixed_s))
    if not options.quick:
        machine["load_after"] = os.getloadavg()[0]
        report.write_section("sizing", [report.describe_machine(machine), *texts])


if __name__ == "__main__":
    main()
