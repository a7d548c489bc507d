# SPDX-License-Identifier: Apache-2.0
"""Part `serial` of tools/run-bench: the time of each operation that more cores cannot share, and the ceiling that follows.

A full run updates docs/internals/costs.md; all figures go to build/bench-serial.json.
"""

import collections
import dataclasses
import imaplib
import json
import os
import pathlib
import statistics
import subprocess
import tempfile
from collections.abc import Callable
from typing import Any

import measure
import relay_servers
import report
import serial_server
import servers

ROOT = pathlib.Path(__file__).resolve().parent.parent
CONNECTIONS = 64  # each has a user of its own
WRITER = "store-writer"


@dataclasses.dataclass(frozen=True)
class Operation:
    title: str
    work: str  # of load.c
    port: str
    mail: str = "2048"
    is_session: bool = False  # one session does many of them
    each: int = 1  # operations for each message of a session


# In this order, the first three store the messages that the later ones use.
OPERATIONS = [
    Operation("delivery, 2 KB", "deliver", "lmtps"),
    Operation("delivery, mix", "deliver", "lmtps", mail="mix"),
    Operation("APPEND, 2 KB", "imap-append", "imaps", is_session=True),
    Operation("FETCH BODY.PEEK[]", "imap-read", "imaps", is_session=True),
    Operation("STORE", "imap-store", "imaps", is_session=True, each=2),
    Operation("MOVE", "imap-move", "imaps", is_session=True),
    Operation("STORE and EXPUNGE", "imap-expunge", "imaps", is_session=True),
    Operation("POP3 DELE, with QUIT", "delete", "pop3s", is_session=True),
    Operation("submission, relayed", "submit", "submissions"),
    Operation("LOGIN, SELECT, LOGOUT", "imap-login", "imaps"),
]


@dataclasses.dataclass
class Bench:
    server: serial_server.Posthouse
    sink: relay_servers.Sink
    build: pathlib.Path
    messages: int  # for each connection

    def set_up(self) -> None:
        self.server.start()
        self.server.add_template()
        self.server.add_users("user", CONNECTIONS)
        for number in range(CONNECTIONS):
            with imaplib.IMAP4_SSL("127.0.0.1", self.server.ports["imaps"]) as imap:
                imap.login(f"user{number}@{servers.DOMAIN}", servers.PASSWORD)
                imap.create("Archive")  # refused where it is a default mailbox

    def load(self, operation: Operation) -> int:
        """Returns the number of operations done."""
        count = CONNECTIONS * self.messages
        relayed = self.sink.received() + (count if operation.work == "submit" else 0)
        command = [str(self.build / "bench" / "posthouse-load"), operation.work, "127.0.0.1", str(self.server.ports[operation.port]),
                   "--tls", "--password", servers.PASSWORD, "--connections", str(CONNECTIONS), "--users", str(CONNECTIONS),
                   "--count", str(CONNECTIONS if operation.is_session else count), "--messages", str(self.messages),
                   "--mail", operation.mail]  # fmt: skip
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        relay_servers.wait_until(lambda: self.sink.received() >= relayed, "the relayed mail")
        return count * operation.each

    def per_operation(self, operation: Operation, read: Callable[[], collections.Counter[Any]]) -> dict[Any, float]:
        """Returns the increase of the readings in microseconds, the largest first."""
        before = read()
        count = self.load(operation)
        return {name: ns / 1000 / count for name, ns in (read() - before).most_common()}

    def cpu_ns(self) -> collections.Counter[str]:
        assert self.server.process is not None
        return self.server.thread_ns() + collections.Counter(total=int(measure.cpu_s(self.server.process.pid) * 1e9))

    def run(self, rounds: int) -> dict[str, Any]:
        self.set_up()
        samples = [[self.per_operation(operation, self.cpu_ns) for operation in OPERATIONS] for _ in range(rounds)]
        self.server.stop()
        self.server.start_with_locks(self.build / "bench" / "posthouse-locks.so")
        results = {}
        for operation, own in zip(OPERATIONS, zip(*samples, strict=True), strict=True):
            threads = {name: statistics.median(sample.get(name, 0) for sample in own) for name in set().union(*own)}
            held = list(self.per_operation(operation, self.server.lock_ns).items())
            locks = [(self.server.lock_name(slot), time) for slot, time in held[:3]]
            results[operation.title] = {"total": threads.pop("total"), "threads": threads, "locks": locks}
        return results


def table(results: dict[str, Any]) -> str:
    rows = []
    for title, result in results.items():
        threads = dict(result["threads"])
        writer = threads.pop(WRITER, 0)
        thread, thread_us = max(threads.items(), key=lambda item: item[1], default=("", 0))
        lock, lock_us = result["locks"][0]
        serial = max(writer, thread_us, lock_us)
        rows.append([title, f"{result['total']:,.0f}", f"{writer:.1f}", f"{thread_us:.1f} `{thread}`" if thread_us >= 0.5 else "-",
                     f"{lock_us:.1f} `{lock}`", f"{round(1e6 / serial, -3):,.0f}", f"{result['total'] / serial:.0f}"])  # fmt: skip
    times = ["total CPU µs", "writer µs", "busiest other thread µs", "busiest lock µs"]
    return str(report.markdown(["operation", *times, "ceiling, per second", "ceiling, cores"], rows))


def run(build: pathlib.Path, data: str | None, rounds: int, is_quick: bool) -> None:
    machine = {"processors": os.cpu_count(), "load": os.getloadavg()[0]}
    with tempfile.TemporaryDirectory(prefix="posthouse-bench-", dir=data) as temporary:
        directory = pathlib.Path(temporary).resolve()
        sink = relay_servers.Sink(directory / "sink")
        server = serial_server.Posthouse(directory / "posthouse", build / "posthouse", sink.port)
        try:
            sink.start(keeps_messages=False)
            results = Bench(server, sink, build, 5 if is_quick else 20).run(rounds)
        finally:
            server.stop()
            sink.stop()
    (ROOT / "build" / "bench-serial.json").write_text(json.dumps({"machine": machine, "operations": results}, indent=1))
    texts = [f"{report.describe_machine(machine)} Medians of {rounds} rounds.", table(results)]
    print("\n\n".join(texts))
    if not is_quick:
        report.write_section("serial", texts)
