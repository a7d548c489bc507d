#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the CPU per LMTP delivery through a 20-rule Sieve script with Dovecot's Pigeonhole, and with delivery without a script.

tools/run-bench runs this too. A full run updates docs/reference/performance.md; all figures go to build/bench-sieve.json.
"""

import argparse
import dataclasses
import imaplib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True

import measure
import report
import servers

ROOT = pathlib.Path(__file__).resolve().parent.parent
RESULTS = ROOT / "build" / "bench-sieve.json"
CONNECTIONS = 8  # each delivers to a user of its own
FOLDER = "Filed"


def script(last_rule: str = f'if address :matches "from" "*@*" {{ fileinto :create "{FOLDER}"; stop; }}') -> str:
    """Returns rules as a webmail's filter page writes them. Only the last one can match, so every rule is evaluated."""
    tests = [
        *(f'address :is "from" "person{n}@example.net"' for n in range(5)),
        *(f'header :contains "subject" "[project-{n}]"' for n in range(5)),
        *(f'header :contains "list-id" "list{n}.example.net"' for n in range(3)),
        *(f'anyof (address :domain :is ["to", "cc"] "team{n}.example", header :matches "subject" "*invoice {n}*")' for n in range(3)),
        'envelope :detail :is "to" "shop"',
        'header :regex "subject" "^(alert|warning) [0-9]+:"',
        'allof (size :over 5M, not exists "x-priority")',
    ]
    rules = [f'if {test} {{ fileinto "Folder{number}"; stop; }}' for number, test in enumerate(tests)]
    rules.append(last_rule)
    return "\n".join(['require ["fileinto", "mailbox", "envelope", "subaddress", "regex"];', *rules, ""])


@dataclasses.dataclass
class Case:
    title: str
    server: servers.Server
    prefix: str  # of its users
    mailbox: str
    count: int
    delivered: int = 0
    cpu_ms: list[float] = dataclasses.field(default_factory=list)

    def deliver(self, load: pathlib.Path, count: int) -> float:
        """Returns the server's CPU time per delivery, in milliseconds."""
        command = [str(load), "deliver", "127.0.0.1", str(self.server.ports["lmtp"]), "--connections", str(CONNECTIONS),
                   "--count", str(count), "--user", self.prefix, "--size", "2048"]  # fmt: skip
        assert self.server.process is not None
        before = measure.cpu_s(self.server.process.pid)
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        self.delivered += count
        return float(measure.cpu_s(self.server.process.pid) - before) * 1000 / count

    def check(self) -> None:
        found = 0
        for number in range(CONNECTIONS):
            with imaplib.IMAP4("127.0.0.1", self.server.ports["imap"]) as imap:
                imap.login(f"{self.prefix}{number}@{servers.DOMAIN}", servers.PASSWORD)
                status, [count] = imap.select(self.mailbox, readonly=True)
                found += int(count or 0) if status == "OK" else 0
        if found != self.delivered:
            raise RuntimeError(f"{self.title}: {found} of {self.delivered} messages are in {self.mailbox}")


def start_posthouse(server: servers.Posthouse, count: int) -> list[Case]:
    server.start()
    server.add_domain()
    server.add_users("plain", CONNECTIONS)
    server.add_users("sieve", CONNECTIONS)
    for number in range(CONNECTIONS):
        server.ask(("sieve put", {"user": f"sieve{number}@{servers.DOMAIN}", "name": "rules", "activate": True}, script().encode()))
    return [Case("Posthouse, 20 rules", server, "sieve", FOLDER, count), Case("Posthouse, no script", server, "plain", "INBOX", count)]


def start_dovecot(server: servers.Dovecot, count: int) -> list[Case]:
    """Each user owns a script, so Pigeonhole compiles it once and reuses the binary."""
    owner = server.mail.stat()
    for number in range(CONNECTIONS):
        home = server.mail / f"sieve{number}"
        home.mkdir()
        (home / ".dovecot.sieve").write_text(script())
        os.utime(home / ".dovecot.sieve", (0, 0))
        for path in (home, home / ".dovecot.sieve"):
            os.chown(path, owner.st_uid, owner.st_gid)
    with server.config.open("a") as config:
        config.write("protocol lmtp {\n  mail_plugins = sieve\n}\nplugin {\n  sieve = ~/.dovecot.sieve\n}\n")
    server.start()
    return [Case("Dovecot with Pigeonhole, 20 rules", server, "sieve", FOLDER, count)]


def table(cases: list[Case]) -> str:
    rows = []
    for case in cases:
        ratios = [ours / theirs for ours, theirs in zip(cases[0].cpu_ms, case.cpu_ms, strict=True) if theirs > 0]
        ratio = f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})" if ratios and case is not cases[0] else "-"
        rows.append([case.title, report.number(statistics.median(case.cpu_ms), 3), ratio])
    return str(report.markdown(["delivery", "CPU ms", "Posthouse with 20 rules, relative to it"], rows))


def run(build: pathlib.Path, data: str | None, rounds: int, is_quick: bool, with_peers: bool) -> None:
    machine = {"processors": os.cpu_count(), "load": os.getloadavg()[0]}
    load = build / "bench" / "posthouse-load"
    with tempfile.TemporaryDirectory(prefix="posthouse-bench-", dir=data) as temporary:
        directory = pathlib.Path(temporary).resolve()
        directory.chmod(0o711)
        ours, theirs = servers.Posthouse(directory / "posthouse", build / "posthouse"), servers.Dovecot(directory / "dovecot")
        try:
            cases = start_posthouse(ours, 400 if is_quick else 8000)
            cases += start_dovecot(theirs, 80 if is_quick else 800) if with_peers else []
            for case in cases:
                case.deliver(load, 10 * CONNECTIONS)  # creates the mailboxes and compiles the scripts
            for number in range(rounds):
                for case in cases if number % 2 == 0 else cases[::-1]:
                    case.cpu_ms.append(case.deliver(load, case.count))
            for case in cases:
                case.check()
        finally:
            ours.stop()
            theirs.stop()
    RESULTS.write_text(json.dumps({"machine": machine, "cpu_ms": {case.title: case.cpu_ms for case in cases}}, indent=1))
    texts = [f"{report.describe_machine(machine)} Medians of {rounds} rounds.", table(cases)]
    print("\n\n".join(texts))
    if with_peers and not is_quick:
        report.write_section("sieve", texts)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="one round of few messages; writes no documentation")
    parser.add_argument("--without-peers", action="store_true", help="Posthouse alone; writes no documentation")
    parser.add_argument("--rounds", type=int, default=0, help="default: 5, or 1 with --quick")
    parser.add_argument("--data", help="where to put the stores")
    parser.add_argument("--build", type=pathlib.Path, help="a build directory with posthouse and bench/posthouse-load, instead of building")
    options = parser.parse_args()
    if options.build is None:
        subprocess.run([ROOT / "tools" / "build", "release", "posthouse", "bench/posthouse-load"], check=True, stdout=subprocess.DEVNULL)
    build = (options.build or ROOT / "build" / "release").resolve()
    run(build, options.data, options.rounds or (1 if options.quick else 5), options.quick, not options.without_peers)


if __name__ == "__main__":
    main()
