# SPDX-License-Identifier: Apache-2.0
"""The kinds of work that tools/run-bench measures, and their rounds."""

import contextlib
import dataclasses
import json
import subprocess

import measure
import meters
import servers

READ_USERS = 32
READ_MESSAGES = 20
DELETE_MESSAGES = 50
LARGE = 10000
HUGE = 100000
USERS = {"user": 32, "read": READ_USERS, "delete": 160, "append": 8, "idle": 1, "large": 1, "huge": 1}
SEARCH, STORE = "imap-search-10k", "imap-store"
IDLE_MEMORY = "idle-memory"  # selects the measurement of idle sessions, like the name of a work
HELD = {"posthouse": 10000, "dovecot": 500, "cyrus": 200}


@dataclasses.dataclass
class Work:
    name: str
    title: str
    load: str  # the load's word for it
    protocol: str
    connections: int
    counts: dict  # operations a round, by server: enough CPU to be measured, little enough to be waited for
    options: dict = dataclasses.field(default_factory=dict)
    user: str = "user"
    target: float = 0  # what the ratio of CPU shall be at most; 0 for none
    traced: int = 0  # operations under strace
    only: str = ""  # this server alone
    target_ms: float = 0  # what an operation shall take at most at the median, by the clock
    is_cold: bool = False  # the server is started anew and nothing is in the page cache; the target is of time then
    is_first: bool = False  # nobody has listed the mailbox before
    is_shared: bool = False  # another session has the mailbox selected

    @property
    def is_timed(self):
        """The clock is what counts, not CPU."""
        return self.is_cold or self.target_ms > 0

    @property
    def has_floor(self):
        """What the kernel alone takes is known of short answers of POP3 and LMTP."""
        return self.user not in ("large", "huge") and self.protocol != "imap" and not self.is_timed


def counts(posthouse, dovecot):
    """Cyrus takes about twice as long as Dovecot."""
    return {"posthouse": posthouse, "dovecot": dovecot, "cyrus": dovecot // 2}


WORKS = [
    Work("deliver-1", "LMTP delivery, 2 KB, 1 connection", "deliver", "lmtp", 1, counts(400, 200), {"size": 2048}, traced=100),
    Work("deliver-8", "LMTP delivery, 2 KB, 8 connections", "deliver", "lmtp", 8, counts(3000, 400), {"size": 2048},
         target=1 / 10),
    Work("deliver-32", "LMTP delivery, 2 KB, 32 connections", "deliver", "lmtp", 32, counts(5000, 600), {"size": 2048},
         target=1 / 15, traced=320),
    Work("recipients-10", "LMTP, one message to 10 recipients", "deliver", "lmtp", 8, counts(800, 80),
         {"size": 2048, "recipients": 10}, target=1 / 20, traced=40),
    Work("login", "POP3 login, STAT, QUIT", "login", "pop3", 8, counts(5000, 600), user="read", target=1 / 12, traced=80),
    Work("read", "POP3 STAT, LIST, UIDL, 20 RETR", "read", "pop3", 8, counts(1000, 200), {"messages": READ_MESSAGES},
         user="read", target=1 / 8, traced=40),
    Work("delete", "POP3 50 DELE, QUIT", "delete", "pop3", 8, counts(160, 32), {"messages": DELETE_MESSAGES}, user="delete",
         target=1 / 6, traced=16),
    Work("stat-10k", "POP3 login, STAT of 10,000", "login", "pop3", 1, counts(100, 40), user="large", target=1 / 5),
    Work("uidl-10k", "POP3 login, UIDL of 10,000", "uidl", "pop3", 1, counts(100, 40), user="large", target=1 / 5),
    Work("stat-100k", "POP3 login, STAT of 100,000", "login", "pop3", 1, counts(200, 0), user="huge", only="posthouse"),
    Work("uidl-100k", "POP3 login, UIDL of 100,000", "uidl", "pop3", 1, counts(50, 0), user="huge", only="posthouse"),
    Work("imap-login", "IMAP LOGIN, SELECT, LOGOUT", "imap-login", "imap", 8, counts(4000, 400), user="read", target=1 / 10,
         traced=80),
    Work("imap-list-10k", "IMAP FETCH, message list of 10,000", "imap-list", "imap", 1, counts(10, 4),
         user="large", target=1 / 10),
    Work(SEARCH, "IMAP SEARCH TEXT in 10,000, four letters", "imap-search", "imap", 1, counts(100, 4),
         user="large", target=1 / 10),
    Work("imap-scan-10k", "IMAP SEARCH TEXT in 10,000, two letters", "imap-scan", "imap", 1, counts(8, 4),
         user="large", target=1),
    Work("imap-read", "IMAP LOGIN, SELECT, 20 FETCH BODY[]", "imap-read", "imap", 8, counts(800, 160),
         {"messages": READ_MESSAGES}, user="read", target=1 / 4, traced=40),
    Work(STORE, "IMAP LOGIN, SELECT, 40 STORE", "imap-store", "imap", 8, counts(160, 32), {"messages": 20, "users": 32},
         user="read", target=1 / 5, traced=16),
    Work("imap-append", "IMAP LOGIN, SELECT, 20 APPEND of 2 KB", "imap-append", "imap", 8, counts(160, 32),
         {"messages": 20, "size": 2048}, user="append", target=1 / 8, traced=16),
    Work("news", "delivery to IDLE notification", "news", "lmtp", 1, {**counts(400, 8), "cyrus": 40}, {"size": 2048},
         user="idle", target_ms=10),
    Work("imap-select-100k", "IMAP LOGIN, SELECT of 100,000, LOGOUT, already open", "imap-login", "imap", 1,
         counts(100, 0), user="huge", only="posthouse", target_ms=5, is_shared=True),
    Work("imap-select-100k-cold", "IMAP LOGIN, SELECT of 100,000, LOGOUT, cold", "imap-login", "imap", 1, counts(1, 0), user="huge", only="posthouse",
         target_ms=150, is_cold=True),
    Work("imap-list-10k-cold", "IMAP FETCH, message list of 10,000, cold", "imap-list", "imap", 1, counts(1, 1),
         user="large", target=1 / 10, is_cold=True),
    Work("imap-list-10k-first", "IMAP FETCH, first message list of 10,000, cold", "imap-list", "imap", 1, counts(1, 1),
         user="large", target=1 / 10, is_cold=True, is_first=True),
]  # fmt: skip


class Load:
    """bench/load.c against one server."""

    def __init__(self, release):
        self.program = release / "bench" / "posthouse-load"

    def command(self, server, work, protocol, **options):
        words = [self.program, work, "127.0.0.1", str(server.ports[protocol]), "--password", servers.PASSWORD]
        if work == "news":
            options["imap"] = server.ports["imap"]
        for name, value in options.items():
            words += [f"--{name}"] + ([] if value is True else [str(value)])
        return words

    def run(self, server, work, protocol, **options):
        command = self.command(server, work, protocol, **options)
        return json.loads(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout)


class Bench:
    def __init__(self, made, nothing, variants, release, is_quick, directory, names, meter):
        """VARIANTS: peers that are set otherwise, each for one work alone; by the name of that. NAMES: the works to run."""
        self.servers = made
        self.variants = {name: server for name, server in variants.items() if name in names}
        self.works = [work for work in WORKS if work.name in names]
        self.measures_memory = IDLE_MEMORY in names
        self.nothing = nothing
        self.meter = meter
        self.counts_instructions = isinstance(meter, meters.Instructions)
        self.load = Load(release)
        self.is_quick = is_quick
        self.directory = directory
        self.large = LARGE // 10 if is_quick else LARGE
        self.huge = HUGE // 10 if is_quick else HUGE

    def say(self, text):
        measure.progress(text)

    def count(self, work, server):
        if work.is_cold:
            return 1
        counted = work.counts.get(server.name, work.counts["posthouse"])
        return max(counted // (5 if self.is_quick else 1), work.connections, 2)

    # ---- Stores filled alike ----

    def fill(self, server):
        self.say(f"{server.name}: filling")
        server.add_domain()
        for prefix, users in USERS.items():
            server.add_users(prefix, users)
            if prefix != "delete":
                self.make_mailboxes(server, prefix, users)
        deliver = {"size": 2048}
        self.fill_readers(server)
        needed = {work.user for work in self.works}
        if "large" in needed:
            self.load.run(server, "deliver", "lmtp", connections=8, count=self.large, users=1, user="large", **deliver)
        if isinstance(server, servers.Posthouse) and "huge" in needed:
            self.load.run(server, "deliver", "lmtp", connections=32, count=self.huge, users=1, user="huge", **deliver)
        # Where each client has a process, as many are there from then on as there will be clients.
        self.load.run(server, "deliver", "lmtp", connections=32, count=64, **deliver)
        self.load.run(server, "imap-login", "imap", connections=8, count=64, users=READ_USERS, user="read")
        # Who searches once has an index from then on, where there are any.
        self.load.run(server, "imap-search", "imap", connections=1, count=1, user="large")
        server.settle()

    def fill_readers(self, server):
        self.load.run(server, "deliver", "lmtp", connections=16, count=READ_USERS * READ_MESSAGES, users=READ_USERS,
                      user="read", size=2048)  # fmt: skip

    def fill_variant(self, name, server):
        self.say(f"{server.name}: filling")
        if name == SEARCH:
            self.load.run(server, "deliver", "lmtp", connections=8, count=self.large, users=1, user="large", size=2048)
            server.make_index("large0")
        else:
            self.fill_readers(server)
            self.load.run(server, "imap-login", "imap", connections=8, count=64, users=READ_USERS, user="read")

    def make_mailboxes(self, server, prefix, users):
        """By a login of each. Cyrus refuses a delivery if another makes the mailbox at that moment."""
        self.load.run(server, "login", "pop3", connections=min(users, 8), count=users, users=users, user=prefix)

    def fill_for(self, work, server, count):
        if work.load == "delete" and server is not self.nothing:
            self.make_mailboxes(server, work.user, count)
            self.load.run(server, "deliver", "lmtp", connections=16, count=count * DELETE_MESSAGES, users=count,
                          user=work.user, size=2048)  # fmt: skip

    def options(self, work, count):
        options = dict(work.options, connections=min(work.connections, count), count=count, user=work.user)
        if work.load == "delete":
            options["users"] = count
        return options

    # ---- Measuring ----

    def measure(self, work, server):
        count = self.count(work, server)
        self.fill_for(work, server, count)
        if work.is_cold:
            self.cool(work, server)
        other = self.holding(server, "imap-hold", "imap", connections=1, user=work.user) if work.is_shared else contextlib.nullcontext()
        with other, self.meter.reading(server.process.pid, f"{work.name}.{server.name}") as cost:
            result = self.load.run(server, work.load, work.protocol, **self.options(work, count))
        return {self.meter.key: cost.value / count, "rate": count / result["seconds"], "p50_ms": result["p50_ms"],
                "p99_ms": result["p99_ms"]}  # fmt: skip

    def cool(self, work, server):
        """As after a start of the machine, but for the programs: somebody else has logged in already."""
        server.stop()
        if work.is_first:
            server.forget_lists(f"{work.user}0")
        server.start()
        self.load.run(server, "imap-login", "imap", connections=1, count=1, user="read")
        measure.drop_caches()

    @contextlib.contextmanager
    def holding(self, server, work, protocol, **options):
        """Sessions that stay logged in as long as the context lasts."""
        command = self.load.command(server, work, protocol, **options)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
            if not holder.stdout.readline().startswith("{"):
                raise subprocess.CalledProcessError(holder.wait(), command)
            yield

    def trace(self, work, server):
        self.fill_for(work, server, work.traced)
        with measure.SystemCalls(server.process.pid, self.directory) as calls:
            self.load.run(server, work.load, work.protocol, **self.options(work, work.traced))
        return {"calls": calls.total / work.traced, "syncs": calls.syncs / work.traced}

    def held(self, server):
        return HELD[server.name] // (10 if self.is_quick else 1)

    def hold(self, server, protocol, is_tls):
        count = self.held(server)
        self.say(f"{server.name}: {count} sessions of {protocol} held, {'TLS' if is_tls else 'in clear'}")
        options = {"connections": count, "user": "hold", "sources": 8, **({"tls": True} if is_tls else {})}
        before = measure.memory_kib(server.process.pid)
        work = "hold" if protocol == "pop3" else "imap-hold"
        with self.holding(server, work, protocol + ("s" if is_tls else ""), **options):
            after = measure.memory_kib(server.process.pid)
        return {"held": count, "pss_kib": (after[0] - before[0]) / count, "tables_kib": (after[1] - before[1]) / count}

    def hold_all(self, server):
        """On a server started anew: what earlier work left free would hide what a session takes."""
        users = self.held(server)
        server.add_users("hold", users)
        held = {}
        for protocol in ("pop3", "imap"):
            for kind in ("plain", "tls"):
                server.stop()
                server.start()
                # What a process keeps of each who was ever there, in caches of one size, is no part of his session.
                work = ("login", "imap-login")[protocol == "imap"]
                self.load.run(server, work, protocol, connections=8, count=users, users=users, user="hold")
                if kind == "tls":
                    self.load.run(server, work, protocol + "s", connections=8, count=min(users, 200), users=users, user="hold", tls=True)
                held[f"{protocol}-{kind}"] = self.hold(server, protocol, kind == "tls")
        return held

    def run(self, rounds):
        try:
            for server in self.servers:
                server.start()
                self.fill(server)
            for name, server in self.variants.items():
                self.fill_variant(name, server.start())
            self.nothing.start()
            return self.run_started(rounds)
        finally:
            for server in [*self.servers, *self.variants.values(), self.nothing]:
                server.stop()

    def measure_all(self, works, number, results):
        for work in works:
            more = [self.variants[work.name]] if work.name in self.variants else []
            if work.has_floor and not self.counts_instructions:
                more = [self.nothing]
            for server in [*(self.servers if number % 2 == 0 else reversed(self.servers)), *more]:
                if work.only in ("", server.name) or server.name == servers.BASELINE:
                    results[server.name]["works"].setdefault(work.name, []).append(self.measure(work, server))

    def run_started(self, rounds):
        results = {server.name: {"works": {}, "traces": {}} for server in [*self.servers, *self.variants.values(), self.nothing]}
        warm, cold = ([work for work in self.works if work.is_cold == is_cold] for is_cold in (False, True))
        for number in range(rounds):
            self.say(f"round {number + 1} of {rounds}")
            self.measure_all(warm, number, results)
        for server in self.servers:
            results[server.name]["index"] = server.index()  # it counts from its start, and cold works begin with one
        for number in range(rounds if cold and measure.can_drop_caches() else 0):
            self.say(f"cold, round {number + 1} of {rounds}")
            self.measure_all(cold, number, results)
        for server in self.servers:
            if self.counts_instructions or server.name == servers.BASELINE:
                continue
            self.say(f"{server.name}: system calls")
            for work in self.works:
                if work.traced > 0:
                    results[server.name]["traces"][work.name] = self.trace(work, server)
            if self.measures_memory:
                results[server.name]["held"] = self.hold_all(server)
        return results
