#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures delivery and retrieval of the message mix over TLS on one Cassandra node, with content in the keyspace and in S3.

Starts SeaweedFS, and a Cassandra node unless POSTHOUSE_TEST_CASSANDRA=ADDRESS:PORT names a test node in datacenter dc1. That node
keeps the keyspaces bench_content_database and bench_content_s3. A full run updates docs/cluster/performance.md; all figures go to
build/bench-content.json.

With --baseline or --instructions, content is only in the keyspace, APPEND and logins are measured too, and no documentation is
written. The baseline has the keyspace bench_content_baseline.
"""

import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import secrets
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(1, str(ROOT / "tests"))
sys.dont_write_bytecode = True

import baseline  # noqa: E402
import meters  # noqa: E402
import report  # noqa: E402
import servers  # noqa: E402
from support import s3  # noqa: E402
from support.cassandra import Node  # noqa: E402
from support.posthouse import Server  # noqa: E402
from support.seaweedfs import SeaweedFS  # noqa: E402

RESULTS = ROOT / "build" / "bench-content.json"
USERS = 8  # each has a connection of its own
PLACES = {"database": "keyspace", "s3": "S3"}  # by store.content
WORKS = {"deliver": "LMTP delivery", "imap-read": "IMAP FETCH BODY[]", "read": "POP3 RETR"}
COLUMNS = {
    "rate": ("messages/s", 0),
    "posthouse": ("Posthouse CPU ms", 3),
    "cassandra": ("Cassandra CPU ms", 3),
    "s3": ("SeaweedFS CPU ms", 3),
}

Figures = dict[str, float]


def cpu_ms(pid: int) -> float:
    """Reads the process's CPU-time clock, whose id is that of clock_getcpuclockid(3). /proc counts only in ticks."""
    return time.clock_gettime((~pid << 3) | 2) * 1000


@dataclasses.dataclass
class Store:
    name: str  # a key of PLACES, or the name of a build in a comparison
    server: Server
    load: pathlib.Path
    pids: dict[str, int]  # of the processes whose CPU time is measured
    meter: meters.Meter = dataclasses.field(default_factory=meters.Meter)
    rounds: list[dict[str, Figures]] = dataclasses.field(default_factory=list)

    def run(self, work: str, protocol: str, prefix: str, *options: object) -> Figures:
        command = [self.load, work, *self.server.address(protocol, "implicit"), "--tls", "--password", servers.PASSWORD,
                   "--user", prefix, "--users", USERS, "--connections", USERS, *options]  # fmt: skip
        before = {name: cpu_ms(pid) for name, pid in self.pids.items()}
        assert self.server.process is not None
        with self.meter.reading(self.server.process.pid, f"cassandra-{work}.{self.name}") as cost:
            result = json.loads(subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE).stdout)
        count = result["messages"] or result["operations"]
        figures = {name: (cpu_ms(pid) - before[name]) / count for name, pid in self.pids.items()}
        return {**figures, self.meter.key: cost.value / count, "count": count, "rate": count / result["seconds"]}

    def run_round(self, messages: int, has_extra_works: bool = False) -> dict[str, Figures]:
        """Delivers MESSAGES to each of some new users, reads them with both protocols, and returns the figures by work."""
        prefix = f"u{secrets.token_hex(4)}-"
        for number in range(USERS):
            self.server.user_add(f"{prefix}{number}@{servers.DOMAIN}", servers.PASSWORD)
        found = {"deliver": self.run("deliver", "lmtp", prefix, "--mail", "mix", "--count", USERS * messages)}
        self.run("imap-login", "imap", prefix, "--count", USERS)  # verifies the passwords and assigns the UIDs
        for work, protocol in (("imap-read", "imap"), ("read", "pop3")):
            found[work] = self.run(work, protocol, prefix, "--count", USERS, "--messages", messages)
            if found[work]["count"] != USERS * messages:
                raise RuntimeError(f"{WORKS[work]} read {found[work]['count']} of {USERS * messages} messages")
        if has_extra_works:
            for work, protocol in (("imap-login", "imap"), ("login", "pop3")):
                found[work] = self.run(work, protocol, prefix, "--count", USERS * 5)
            found["imap-append"] = self.run("imap-append", "imap", prefix, "--mail", "mix", "--count", USERS, "--messages", messages)
        return found


@contextlib.contextmanager
def cassandra_node(directory: pathlib.Path) -> Iterator[tuple[str, dict[str, int]]]:
    """Yields the contact point, and the pid if the node is our own."""
    if place := os.environ.get("POSTHOUSE_TEST_CASSANDRA"):
        yield place, {}
        return
    node = Node(directory, heap_mib=1536, is_measured=True).start()
    try:
        yield f"{node.address}:{node.port}", {"cassandra": node.process.pid}
    finally:
        node.kill()


@contextlib.contextmanager
def posthouse(binary: pathlib.Path, name: str, contact_point: str, more: dict[str, object], meter: meters.Meter) -> Iterator[Server]:
    """NAME is a key of PLACES, or the name of the baseline."""
    settings = {
        "store": {"engine": "cassandra", "content": name if name in PLACES else "database"},
        "cassandra": {"contact_points": [contact_point], "local_datacenter": "dc1", "keyspace": f"bench_content_{name}",
                      "profile": "deferred"},
        **more,
    }  # fmt: skip
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "implicit"} for protocol in ("lmtp", "imap", "pop3")]
    server = Server(settings, listeners, binary)
    try:
        server.cli("schema", "create", "--replication", "dc1=1", timeout=300)
        server.prefix = meter.prefix(server.directory)
        if server.prefix:
            server.config["sandbox"] = servers.NO_SANDBOX
            server.write_config()
        server.start()
        server.prefix = []  # it would apply to the commands too
        server.cli("domain", "add", servers.DOMAIN, check=False)  # a keyspace of an earlier run has it already
        yield server
    finally:
        server.close()


def start_stores(stack: contextlib.ExitStack, build: pathlib.Path) -> list[Store]:
    directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-bench-")))
    contact_point, pids = stack.enter_context(cassandra_node(directory / "cassandra"))
    (directory / "s3").mkdir()
    service = stack.enter_context(SeaweedFS(directory / "s3"))
    key_file = directory / "key"
    key_file.touch(mode=0o600)
    key_file.write_text(f"{s3.ACCESS_KEY}\n{s3.SECRET_KEY}\n")
    bucket: dict[str, object] = {"s3": {"endpoint": service.endpoint, "bucket": s3.BUCKET, "key_file": str(key_file)}}
    stores = []
    for content, more, more_pids in (("database", {}, {}), ("s3", bucket, {"s3": service.process.pid})):
        server = stack.enter_context(posthouse(build / "posthouse", content, contact_point, more, meters.Meter()))
        assert server.process is not None
        stores.append(Store(content, server, build / "bench" / "posthouse-load", {"posthouse": server.process.pid, **pids, **more_pids}))
    return stores


def table(stores: list[Store]) -> str:
    rows = []
    for store in stores:
        for work, title in WORKS.items():
            cells = [
                report.number(statistics.median(one[work][key] for one in store.rounds), digits) if key in store.rounds[0][work] else "-"
                for key, (_, digits) in COLUMNS.items()
            ]
            rows.append([PLACES[store.name], title, *cells])
    return str(report.markdown(["content", "work", *(title for title, _ in COLUMNS.values())], rows))


def run_rounds(stores: list[Store], rounds: int, is_quick: bool, has_extra_works: bool) -> int:
    """Returns the messages for each user and round."""
    messages = 25 if is_quick else 100
    for store in stores * (0 if is_quick else 2):
        store.run_round(messages)  # Java compiles its hot paths
    for number in range(rounds):
        for store in stores if number % 2 == 0 else stores[::-1]:
            store.rounds.append(store.run_round(messages, has_extra_works))
    return messages


def compare(build: pathlib.Path, rounds: int, options: argparse.Namespace) -> None:
    meter = baseline.meter(options, ROOT)
    stores = []
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-bench-")))
        contact_point, _ = stack.enter_context(cassandra_node(directory / "cassandra"))
        builds = ((report.OURS, "database", build / "posthouse"), (servers.BASELINE, servers.BASELINE, options.baseline))
        for name, keyspace, binary in builds:
            if binary is not None:
                server = stack.enter_context(posthouse(binary, keyspace, contact_point, {}, meter))
                stores.append(Store(name, server, build / "bench" / "posthouse-load", {}, meter))
        run_rounds(stores, rounds, options.quick, has_extra_works=True)
    results = {store.name: {"works": {work: [one[work] for one in store.rounds] for work in store.rounds[0]}} for store in stores}
    print(baseline.table(results, meter))


def run(build: pathlib.Path, rounds: int, is_quick: bool) -> None:
    machine = {"processors": os.cpu_count(), "load": os.getloadavg()[0]}
    with contextlib.ExitStack() as stack:
        stores = start_stores(stack, build)
        messages = run_rounds(stores, rounds, is_quick, has_extra_works=False)
    RESULTS.parent.mkdir(exist_ok=True)
    RESULTS.write_text(json.dumps({"machine": machine, "rounds": {store.name: store.rounds for store in stores}}, indent=1))
    method = f"Medians of {rounds} rounds of {USERS * messages:,} messages on {USERS} connections. CPU is per message."
    texts = [f"{report.describe_machine(machine)} {method}", table(stores)]
    print("\n\n".join(texts))
    if not is_quick:
        report.write_section("content", texts)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="one round of few messages, without warm-up; writes no documentation")
    parser.add_argument("--rounds", type=int, default=0, help="default: 3, or 1 with --quick")
    parser.add_argument("--build", type=pathlib.Path, help="a build directory with posthouse and bench/posthouse-load, instead of building")
    baseline.add_options(parser)
    options = parser.parse_args()
    if options.build is None:
        command = [str(ROOT / "tools" / "build"), "--cassandra", "release", "posthouse", "bench/posthouse-load"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    build = (options.build or ROOT / "build" / "release").resolve()
    rounds = options.rounds or (1 if options.quick else 3)
    if options.baseline or options.instructions:
        compare(build, rounds, options)
    else:
        run(build, rounds, options.quick)


if __name__ == "__main__":
    main()
