#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Relays mail from smtp-source to smtp-sink through Posthouse and through Postfix, and compares rate and CPU per message.

tools/run-bench runs this too. Postfix needs root. A full run updates docs/reference/performance.md;
all figures go to build/bench-relay.json.
"""

import argparse
import base64
import dataclasses
import itertools
import json
import math
import os
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True

import measure
import relay_servers
import report
from relay_servers import Relay, Sink

ROOT = pathlib.Path(__file__).resolve().parent.parent
RESULTS = ROOT / "build" / "bench-relay.json"
SESSIONS = 20
MESSAGES = {5: 1600, 100: 600}  # per round, by size in KB
POSTFIX_DIVISOR = 4  # Postfix gets fewer messages, so that both take about the same time


@dataclasses.dataclass(frozen=True)
class Case:
    kilobytes: int
    is_signed: bool
    reuses_session: bool

    @property
    def title(self) -> str:
        sessions = "sessions reused" if self.reuses_session else "one message per session"
        return f"{self.kilobytes} KB, {'signed' if self.is_signed else 'unsigned'}, {sessions}"

    @property
    def sender(self) -> str:
        return f"sender@{relay_servers.SIGNED_DOMAIN if self.is_signed else relay_servers.UNSIGNED_DOMAIN}"

    def message(self) -> bytes:
        """The body is base64 of random bytes. smtp-source's own body would compress to nothing."""
        header = (f"From: <{self.sender}>\nTo: <recipient@remote.example>\nSubject: Benchmark\n"
                  "Date: Thu, 1 Jan 2026 00:00:00 +0000\nMessage-ID: <1@bench.example>\n\n")  # fmt: skip
        return header.encode() + base64.encodebytes(random.Random(1).randbytes((self.kilobytes * 1000 - len(header)) * 57 // 78))


@dataclasses.dataclass
class Sample:
    rate: float
    cpu_ms: float


Samples = dict[str, dict[str, list[Sample]]]  # by case and server; one for each round
CASES = [Case(size, signed, reuse) for signed, size, reuse in itertools.product((False, True), MESSAGES, (True, False))]


def send(relay: Relay, sink: Sink, case: Case, count: int, sessions: int = SESSIONS) -> Sample:
    """Measures from the first connection until the sink has the last message."""
    message = relay.directory / "message"
    message.write_bytes(case.message())
    command = ["/usr/sbin/smtp-source", *(["-d"] if case.reuses_session else []), "-s", str(sessions), "-m", str(count), "-F", str(message),
               "-M", "client.bench.example", "-f", case.sender, "-t", "recipient@remote.example",
               f"127.0.0.1:{relay.ports[case.is_signed]}"]  # fmt: skip
    expected, cpu, start = sink.received() + count, relay.cpu_seconds(), time.monotonic()
    subprocess.run(command, check=True)
    relay_servers.wait_until(lambda: sink.received() >= expected, f"mail from {relay.name}", pause=0.002)
    seconds = time.monotonic() - start
    time.sleep(0.2)  # the server still removes the last messages
    if sink.received() != expected:
        raise RuntimeError(f"{relay.name} sent duplicates")
    return Sample(count / seconds, (relay.cpu_seconds() - cpu) * 1000 / count)


def check_signing(relay: Relay, sink: Sink) -> None:
    for is_signed in (False, True):
        sink.dump.unlink(missing_ok=True)
        send(relay, sink, Case(5, is_signed, True), 1, sessions=1)
        if (b"\nDKIM-Signature:" in sink.dump.read_bytes()) != is_signed:
            raise RuntimeError(f"{relay.name} {'did not sign' if is_signed else 'signed'} the test message")


def count_calls(relay: Relay, sink: Sink, count: int) -> dict[str, float]:
    """Returns the system calls per unsigned 5 KB message, by name."""
    with measure.SystemCalls(relay.processes[-1].pid, relay.directory) as calls:
        send(relay, sink, CASES[0], count)
    return {name: number / count for name, number in calls.counts.items()}


def compare(relays: list[Relay], sink: Sink, rounds: int, counts: dict[int, int]) -> Samples:
    samples: Samples = {case.title: {relay.name: [] for relay in relays} for case in CASES}
    for relay, is_signed in itertools.product(relays, (False, True)):
        send(relay, sink, Case(5, is_signed, True), min(200, counts[5]))  # starts processes and opens connections
    for number in range(rounds):
        measure.progress(f"relay, round {number + 1} of {rounds}")
        for case, relay in itertools.product(CASES, relays if number % 2 == 0 else relays[::-1]):
            count = math.ceil(counts[case.kilobytes] / (POSTFIX_DIVISOR if relay.name == "Postfix" else 1))
            samples[case.title][relay.name].append(send(relay, sink, case, count))
    return samples


def ratio(by_server: dict[str, list[Sample]], key: str) -> str:
    pairs = zip(by_server["Posthouse"], by_server.get("Postfix", []), strict=False)
    values = [getattr(ours, key) / getattr(theirs, key) for ours, theirs in pairs if getattr(theirs, key) > 0]
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})" if values else "-"


def table(samples: Samples) -> str:
    head = ["messages", "Posthouse per s", "Postfix per s", "rate relative to Postfix", "Posthouse CPU ms", "Postfix CPU ms",
            "CPU relative to Postfix"]  # fmt: skip
    rows = []
    for title, by_server in samples.items():
        row = [title]
        for key, digits in (("rate", 0), ("cpu_ms", 3)):
            for name in ("Posthouse", "Postfix"):
                values = [getattr(sample, key) for sample in by_server.get(name, [])]
                row.append(report.number(statistics.median(values) if values else None, digits))
            row.append(ratio(by_server, key))
        rows.append(row)
    return str(report.markdown(head, rows))


def describe_calls(calls: dict[str, dict[str, float]]) -> str:
    each = [f"{name} {sum(counts.values()):.0f}, of which {sum(counts.get(sync, 0) for sync in measure.SYNCS):.2f} are syncs"
            for name, counts in calls.items()]  # fmt: skip
    return f"System calls per unsigned 5 KB message, under strace: {'; '.join(each)}."


def run(binary: pathlib.Path, data: str | None, rounds: int, is_quick: bool, with_peers: bool, messages: int = 0) -> None:
    counts = {size: messages or (count // 5 if is_quick else count) for size, count in MESSAGES.items()}
    machine = {"processors": os.cpu_count(), "load": os.getloadavg()[0]}
    if with_peers and os.geteuid() != 0:
        print("Postfix needs root, so Posthouse is measured alone.", file=sys.stderr)
        with_peers = False
    with tempfile.TemporaryDirectory(prefix="posthouse-bench-", dir=data) as temporary:
        directory = pathlib.Path(temporary).resolve()
        directory.chmod(0o711)
        sink = Sink(directory / "sink")
        relays: list[Relay] = [relay_servers.Posthouse(directory / "posthouse", sink.port, binary)]
        relays += [relay_servers.Postfix(directory / "postfix", sink.port)] if with_peers else []
        try:
            sink.start(keeps_messages=True)
            for relay in relays:
                relay.start()
                check_signing(relay, sink)
            sink.start(keeps_messages=False)
            samples = compare(relays, sink, rounds, counts)
            calls = {relay.name: count_calls(relay, sink, min(400, counts[5])) for relay in relays}
        finally:
            for relay in relays:
                relay.stop()
            sink.stop()
    RESULTS.write_text(json.dumps({"machine": machine, "samples": samples, "calls": calls}, default=dataclasses.asdict, indent=1))
    texts = [f"{report.describe_machine(machine)} Medians of {rounds} rounds.", table(samples), describe_calls(calls)]
    print("\n\n".join(texts))
    if with_peers and not is_quick and not messages:
        report.write_section("relay", texts)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="a fifth of the messages; writes no documentation")
    parser.add_argument("--without-peers", action="store_true", help="Posthouse alone; writes no documentation")
    parser.add_argument("--rounds", type=int, default=0, help="default: 3, or 1 with --quick")
    parser.add_argument("--messages", type=int, default=0, help="per case and round, a quarter of it for Postfix; writes no documentation")
    parser.add_argument("--data", help="where to put the queues")
    parser.add_argument("--binary", type=pathlib.Path, help="measure this server instead of building one")
    options = parser.parse_args()
    if options.binary is None:
        subprocess.run([ROOT / "tools" / "build", "release", "posthouse"], check=True, stdout=subprocess.DEVNULL)
    binary = options.binary or ROOT / "build" / "release" / "posthouse"
    rounds = options.rounds or (1 if options.quick else 3)
    run(binary.resolve(), options.data, rounds, options.quick, not options.without_peers, options.messages)


if __name__ == "__main__":
    main()
