# SPDX-License-Identifier: Apache-2.0
"""What an operation costs in numbers that noise cannot touch, held against the table in docs/internals/costs.md: whoever
makes an operation dearer has to change the documented number, and sees that he does."""

import collections
import contextlib
import json
import pathlib
import poplib
import re
import smtplib
import time

import pytest

from support.posthouse import BINARY, Server
from support.process import program

DOCUMENT = pathlib.Path(__file__).resolve().parents[2] / "docs/internals/costs.md"
ROW = re.compile(r"^\| (?P<name>[^|]+) \| (?P<statements>[\d.]+) \| (?P<syncs>[\d.]+) \| (?P<calls>\d+) \|$", re.M)
# As many come or do not as threads meet, memory grows or a second passes.
TIMING = {"futex", "poll", "ppoll", "restart_syscall", "clock_nanosleep", "brk", "mmap", "munmap", "mprotect", "madvise",
          "sched_yield", "exit", "epoll_wait"}  # fmt: skip
# Threads that tidy up behind everybody, once nobody writes, or once a second write down what has gathered: on a slow machine that is
# in the midst of what is counted.
CARE = {"checkpoint", "compaction", "history", "store-files"}
# The server checks its health every 30 seconds, which also gives the writer a commit.
HEALTH = {"health", "problems"}
SYNCS = {"fsync", "fdatasync", "sync_file_range", "msync"}
TIMES = 64  # a mailbox raises its bounds of numbers every 64th message
USERS = [f"user{number}@example.org" for number in range(10)]
PASSWORD = "correct-horse-battery"
MESSAGE = b"From: a@example.org\r\nTo: b@example.org\r\nSubject: counted\r\n\r\n" + b"A line of the body.\r\n" * 90
MESSAGES_READ = 20
LOG_MOVED_SECONDS = 1.5  # a long log is moved once nobody has written for a second


def counted(calls):
    return sum(count for name, count in calls.items() if name not in TIMING)


class Traced:
    """A server whose system calls are written down from its start."""

    def __init__(self):
        # Segments are looked at once a minute, for a few statements: a slow machine would have that counted.
        # A second worker would take events or not, as the first is quick.
        # The first deletion would also create the vault's mailbox, so a repeated count would differ.
        settings = {"workers": {"threads": 1}, "store": {"compact_interval_seconds": 86400}, "vault": {"days": 0}}
        self.server = Server(settings=settings)
        self.trace = self.server.directory / "trace"
        wrapper = self.server.directory / "traced"
        wrapper.write_text(
            "#!/bin/sh\n"
            'for last; do :; done\n'
            f'[ "$last" = serve ] && exec {program("strace")} -D -f -qq -o {self.trace} {BINARY} "$@"\n'
            f'exec {BINARY} "$@"\n')  # fmt: skip
        wrapper.chmod(0o755)
        self.server.binary = wrapper

    def statements(self):
        status = json.loads(self.server.cli("--json", "status").stdout)
        return sum(one["count"] for one in status["statements"].values())

    def settled(self, quiet_seconds=0.3):
        """The length of the trace once nothing that counts is added: what was asked for is done, and written down."""
        offset, grew = self.trace.stat().st_size, True
        while grew:
            time.sleep(quiet_seconds)
            end = self.trace.stat().st_size
            grew = counted(self.calls_since(offset, without=())) > 0
            offset = end
        return offset

    def calls_since(self, offset, without=CARE):
        with open(self.trace, "rb") as trace:
            trace.seek(offset)
            text = trace.read().decode(errors="replace")
        ignored = self.threads_named(without)
        return collections.Counter(name for thread, name in re.findall(r"^(\d+) +([a-z_0-9]+)\(", text, re.M)
                                   if thread not in ignored)

    def threads_named(self, names):
        """Returns thread ids. strace -Y is no help, because it misses a name that one thread gives to another."""
        tasks = pathlib.Path(f"/proc/{self.server.process.pid}/task")
        named = {}
        for task in tasks.iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
                named[task.name] = (task / "comm").read_text().strip()
        assert set(names) <= set(named.values())
        return {thread for thread, name in named.items() if name in names}

    def begin_log(self):
        """Whoever writes first to a log that was moved has its header to sync: that is done, and no move is due."""
        is_moved = True
        while is_moved:
            deliver(self, USERS[-1:], 1)
            offset = self.settled()
            self.settled(LOG_MOVED_SECONDS)
            is_moved = any(self.calls_since(offset, without=())[name] for name in SYNCS)

    def count(self, operate, times, warm_up=lambda: None):
        """(statements, syncs, system calls) of one of the TIMES that `operate` does."""
        self.begin_log()
        warm_up()
        idle = self.statements()
        idle = self.statements() - idle  # a look at the status costs, too
        before = self.statements()
        offset = self.settled()
        operate()
        self.settled()
        calls = self.calls_since(offset)
        statements = self.statements() - before - idle
        syncs = sum(calls[name] for name in SYNCS)
        return statements / times, syncs / times, counted(calls) / times, calls

    def undisturbed(self, measure):
        """Returns the result of MEASURE. Repeats it if the health check ran meanwhile, which adds statements and system calls."""
        for _ in range(3):
            offset = self.settled()
            result = measure()
            self.settled()
            if counted(self.calls_since(offset)) == counted(self.calls_since(offset, CARE | HEALTH)):
                break
        return result

    def cost(self, operate, times, warm_up=lambda: None):
        """As count(), for an operation that can be repeated."""
        return self.undisturbed(lambda: self.count(operate, times, warm_up))


@pytest.fixture(scope="module")
def traced():
    one = Traced()
    with one.server:
        one.server.domain_add("example.org")
        for user in USERS:
            one.server.user_add(user, PASSWORD)
        lmtp = smtplib.LMTP("127.0.0.1", one.server.port("lmtp", "none"), local_hostname="client.example.org")
        lmtp.ehlo_or_helo_if_needed()
        one.lmtp = lmtp
        deliver(one, USERS, MESSAGES_READ)
        deliver(one, USERS[:1], 2 * MESSAGES_READ)
        for _ in range(4):
            log_in(one).quit()
        yield one
        lmtp.quit()


def deliver(traced, recipients, times):
    """smtplib knows nothing of a reply for each recipient."""
    lmtp = traced.lmtp
    for _ in range(times):
        assert lmtp.docmd("MAIL FROM:<sender@example.org>")[0] == 250
        assert all(lmtp.docmd(f"RCPT TO:<{recipient}>")[0] == 250 for recipient in recipients)
        assert lmtp.docmd("DATA")[0] == 354
        lmtp.send(MESSAGE + b".\r\n")
        assert all(lmtp.getreply()[0] == 250 for _ in recipients)


def log_in(traced, user=USERS[0]):
    client = poplib.POP3("127.0.0.1", traced.server.port("pop3"))
    client.user(user)
    client.pass_(PASSWORD)
    return client


def sessions(traced, times):
    for _ in range(times):
        client = log_in(traced)
        client.stat()
        client.quit()


def documented():
    text = DOCUMENT.read_text(encoding="utf-8")
    return {m["name"]: (float(m["statements"]), float(m["syncs"]), int(m["calls"])) for m in ROW.finditer(text)}


def check(name, counted):
    assert name in documented(), f"docs/internals/costs.md has no row `{name}`"
    statements, syncs, calls = documented()[name]
    where = f"of `{name}` in docs/internals/costs.md; counted: {counted}"
    # Who an address is, is asked again every 30 seconds: that may fall into what is counted, once.
    assert abs(counted[0] - statements) <= 0.15, f"statements {where}"
    assert round(counted[1], 1) == syncs, f"syncs {where}"
    # A reply may meet the next command, or a segment be looked at: one more or less is no change, but of a handful.
    assert calls - 2 <= round(counted[2]) <= calls + (calls > 10), f"system calls {where}"


def test_delivery(traced):
    check("delivery to one recipient", traced.cost(lambda: deliver(traced, USERS[:1], TIMES), TIMES))


def test_delivery_to_ten(traced):
    # All ten addresses are looked up again every 30 seconds, which can fall into one of two counts.
    costs = [traced.cost(lambda: deliver(traced, USERS, TIMES), TIMES) for _ in range(2)]
    check("delivery to ten recipients", min(costs, key=lambda cost: cost[0]))


def test_session(traced):
    check("POP3 login, STAT, QUIT", traced.cost(lambda: sessions(traced, TIMES), TIMES))


def test_retr(traced):
    client = log_in(traced)

    def read_all():
        for number in range(1, MESSAGES_READ + 1):
            client.retr(number)

    # A write empties SQLite's page cache, and pages that are still in the WAL then cost a pread each.
    cost = traced.cost(read_all, MESSAGES_READ, warm_up=read_all)
    client.quit()
    check("RETR, one message after the next", cost)


def test_dele(traced):
    def delete_and_quit():
        client = log_in(traced)
        client.stat()
        dele = traced.count(lambda: [client.dele(at) for at in range(1, MESSAGES_READ + 1)], MESSAGES_READ)
        return dele, traced.count(client.quit, 1)

    dele, quit_ = traced.undisturbed(delete_and_quit)
    check("DELE", dele)
    check("QUIT after 20 DELE, without a vault", quit_)


def test_delivery_to_a_user_with_a_quota(traced):
    """Last: what a limit costs, it costs from the first one on."""
    traced.server.cli("quota", "set", USERS[1], "--messages", "1000000")
    deliver(traced, USERS[1:2], 1)  # what he has is read now
    check("delivery to a user with a quota", traced.cost(lambda: deliver(traced, USERS[1:2], TIMES), TIMES))
