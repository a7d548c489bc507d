# SPDX-License-Identifier: Apache-2.0
"""Fills the servers of the headline benchmark and measures its works in alternating rounds."""

import dataclasses
import math
import pathlib
from typing import Any

import cyrus
import mail_servers
import measure
import meters
import servers
from mail_works import APPEND, APPENDS_PER_SESSION, KINDS, Kind, Work
from works import Load

Results = dict[str, dict[str, Any]]  # by server: "works" (samples by name), "disk" (bytes by kind) and "logins"
WRITERS = "writer"  # the prefix of the users who receive the measured writes, so that the readers' mail stays the same
LOGIN_USERS = 8


@dataclasses.dataclass
class Settings:
    rounds: int
    users: int
    is_quick: bool
    has_cheap_hashes: bool
    is_encrypted: bool = False
    baseline: pathlib.Path | None = None
    meter: meters.Meter = dataclasses.field(default_factory=meters.Meter)


class Run:
    def __init__(self, directory: pathlib.Path, build: pathlib.Path, cyrus_packages: pathlib.Path | None, settings: Settings) -> None:
        """Without CYRUS_PACKAGES, no peer runs."""
        self.settings = settings
        self.load = Load(build)
        self.builds = mail_servers.builds(directory, build / "posthouse", settings.baseline, settings.meter, settings.has_cheap_hashes)
        self.ours = self.builds[0]
        if settings.is_encrypted:
            for server in self.builds:
                server.encrypt()
        self.limit = mail_servers.Limit(directory / "limit", build / "bench" / "posthouse-copy")
        self.counts_instructions = isinstance(settings.meter, meters.Instructions)
        self.peers: list[Any] = []
        if cyrus_packages is not None:
            self.peers = [mail_servers.Dovecot(directory / "dovecot"), cyrus.Cyrus(directory / "cyrus", cyrus_packages)]
        self.servers: list[Any] = [*self.builds, *self.peers]
        if not self.counts_instructions:
            self.servers.append(self.limit)
        self.results: Results = {server.name: {"works": {}, "disk": {}, "logins": {}} for server in self.servers}
        self.written = dict.fromkeys(self.results, 0)  # operations so far; the next write goes to the next user

    def readers(self, kind: Kind) -> int:
        return kind.users or self.settings.users

    def mailbox_messages(self, kind: Kind) -> int:
        return max(math.ceil(kind.stored / (4 if self.settings.is_quick else 1) / self.readers(kind)), 2)

    def log_in(self, server: servers.Server, prefix: str, users: int) -> None:
        """Creates the mailboxes, and fills the cache of verified passwords."""
        self.load.run(server, "imap-login", "imap", connections=min(users, 8), count=users, users=users, user=prefix)

    def disk_bytes(self, server: Any) -> int:
        if self.counts_instructions:
            return 0  # a restart under valgrind takes seconds
        if server not in self.builds:
            return mail_servers.disk_bytes(server.directory / "mail")
        server.stop()  # checkpoints and removes SQLite's write-ahead log, whose size does not follow the mail
        size = mail_servers.disk_bytes(server.store) - mail_servers.preallocated_bytes(server.store)
        server.start()
        return size

    def fill(self, server: Any, kind: Kind) -> None:
        users = self.readers(kind)
        count = users * self.mailbox_messages(kind)
        server.add_users(kind.name, users)
        if server in self.peers:
            self.log_in(server, kind.name, users)
        before = self.disk_bytes(server)
        self.load.run(server, "deliver", "lmtp", connections=kind.connections, count=count, users=users, user=kind.name, mail=kind.size)
        self.results[server.name]["disk"][kind.name] = (self.disk_bytes(server) - before) / count

    def prepare(self, server: Any, works: list[Work]) -> None:
        measure.progress(f"{server.name}: filling")
        if isinstance(server, mail_servers.Dovecot):
            server.set_hashed_users(LOGIN_USERS, self.ours.password_hash())
        server.start()
        server.add_domain()
        kinds = [kind for kind in KINDS if any(work.kind == kind for work in works)]
        for kind in kinds:
            self.fill(server, kind)
        if any(work.operation.is_write for work in works):
            server.add_users(WRITERS, self.settings.users)
            self.log_in(server, WRITERS, self.settings.users)
        # The first read verifies the passwords, starts processes and fills the peers' cache files.
        for work in {(work.kind, work.operation): work for work in works if not work.operation.is_write}.values():
            if self.can_run(work, server):
                self.measure(work, server)

    def can_run(self, work: Work, server: servers.Server) -> bool:
        """Cyrus has no implicit TLS for LMTP, and the limit does not parse headers."""
        return work.port_name in server.ports and (work.operation.has_limit or server is not self.limit)

    def write_options(self, work: Work, server: servers.Server) -> dict[str, Any]:
        kind = work.kind
        messages = kind.writes[1 if server in self.peers or self.settings.is_quick else 0]
        options: dict[str, Any] = {"count": messages}
        if work.operation == APPEND:
            each = min(APPENDS_PER_SESSION, kind.writes[1] // kind.connections)
            options = {"count": messages // each, "messages": each}
        first = self.written[server.name]
        self.written[server.name] += options["count"]
        return {**options, "user": WRITERS, "users": self.settings.users, "first": first, "mail": kind.size}

    def read_options(self, kind: Kind) -> dict[str, Any]:
        """Each reader fetches all their mail in one session, so every server sends the same messages."""
        return {"user": kind.name, "users": self.readers(kind), "count": self.readers(kind), "messages": self.mailbox_messages(kind)}

    def timed(self, server: Any, name: str, work: str, port_name: str, **options: Any) -> tuple[float, dict[str, Any]]:
        """Returns the server's cost in the unit of the meter, and the result of the load generator."""
        with self.settings.meter.reading(server.process.pid, f"{name}.{server.name}") as cost:
            result = self.load.run(server, work, port_name, **options)
        return cost.value, result

    def measure(self, work: Work, server: servers.Server) -> dict[str, float]:
        options = self.write_options(work, server) if work.operation.is_write else self.read_options(work.kind)
        if work.operation.items:
            options["items"] = work.operation.items
        if work.is_tls:
            options["tls"] = True
        cost, result = self.timed(server, work.name, work.operation.load, work.port_name, connections=work.kind.connections, **options)
        messages = options["count"] * options.get("messages", 1)
        if result["messages"] != messages:
            raise RuntimeError(f"{server.name}, {work.name}: {result['messages']} messages instead of {messages}")
        rate = messages / max(result["seconds"], 0.001)
        return {self.settings.meter.key: cost / messages, "rate": rate, "bytes": result["octets"] / messages}

    def measure_logins(self, server: Any) -> None:
        """Both Posthouse and Dovecot have the same Argon2id hash for these users."""
        prefix = mail_servers.HASHED_PREFIX
        server.add_users(prefix, LOGIN_USERS)
        for name in ("first", "repeated"):
            cpu_ms, _ = self.timed(server, name, "imap-login", "imaps", tls=True, count=LOGIN_USERS, users=LOGIN_USERS, user=prefix)
            self.results[server.name]["logins"][name] = cpu_ms / LOGIN_USERS

    def run(self, works: list[Work]) -> Results:
        try:
            for server in self.servers:
                self.prepare(server, works)
            for number in range(self.settings.rounds):
                measure.progress(f"mail, round {number + 1} of {self.settings.rounds}")
                for work in works:
                    for server in self.servers if number % 2 == 0 else self.servers[::-1]:
                        if self.can_run(work, server):
                            self.results[server.name]["works"].setdefault(work.name, []).append(self.measure(work, server))
            for server in () if self.counts_instructions else (self.ours, *self.peers[:1]):
                self.measure_logins(server)
        finally:
            for server in self.servers:
                server.stop()
        return self.results
