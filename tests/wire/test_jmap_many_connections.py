# SPDX-License-Identifier: Apache-2.0
"""10,000 idle push connections need no threads, and each gets its event. With -s, the test prints the memory they take."""

import contextlib
import json
import resource
import time

import pytest
from test_jmap_connections import (
    MESSAGE,
    PER_USER,
    all_threads,
    http_threads,
    open_events,
    open_keep_alive,
    open_websocket,
    read_until,
    running,
)

from conftest import PASSWORD
from support.process import resident_kib, until
from support.user_lists import run_import

CONNECTIONS = 10000
USERS = [f"u{number}@example.org" for number in range(CONNECTIONS // (4 * PER_USER))]
PUSH_THREADS = 2 * 32  # PUSH_THREADS_MAX for each listener


class Pongs:
    """Keeps WebSockets open that the test is not reading. The server closes one that stays silent after a ping."""

    def __init__(self, sockets):
        self.sockets = sockets
        self.due = 0

    def send_if_due(self):
        if time.monotonic() >= self.due:
            for one in self.sockets:
                one.pong()
            self.due = time.monotonic() + 15


@pytest.fixture
def server():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    assert (hard - 1024) // 4 * 3 > CONNECTIONS, f"the hard limit of file descriptors is {hard}"
    with running(users=0, settings={"log": {"level": "info"}}) as (started, _):
        lines = "".join(f"{user}:{{PLAIN}}{PASSWORD}\n" for user in USERS)
        assert run_import(started, "user", lines)[0] == {"added": len(USERS)}
        for user in USERS:  # so that the caches of users do not count as the memory of connections
            open_keep_alive(started, "jmap", user).close()
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        yield started
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.long
def test_ten_thousand_idle_push_connections(server):
    at_rest, total, memory = http_threads(server), all_threads(server), resident_kib(server.process.pid)
    print(f"no connections: {total} threads, {memory // 1024} MiB")
    streams, sockets = [], []
    pongs = Pongs(sockets)
    with contextlib.ExitStack() as stack:
        for opener, clients in (open_events, streams), (open_websocket, sockets):
            for listener in "jmap", "jmaps":
                for user in USERS * PER_USER:
                    clients.append(opener(server, listener, user))
                    stack.callback(clients[-1].close if clients is streams else clients[-1].shutdown)
                    pongs.send_if_due()
                until(lambda: http_threads(server) <= at_rest + PUSH_THREADS)
                before, memory = memory, resident_kib(server.process.pid)
                print(f"{opener.__name__} on {listener}: {(memory - before) / (CONNECTIONS / 4):.0f} KiB each, "
                      f"now {all_threads(server)} threads and {memory // 1024} MiB")
        assert len(streams) + len(sockets) == CONNECTIONS and not server.events("refused")
        for first in range(0, len(USERS), 50):
            server.deliver(MESSAGE, *USERS[first:first + 50])
            pongs.send_if_due()
        for stream in streams:
            read_until(stream, b"event: state")
            pongs.send_if_due()
        for one in sockets:
            assert json.loads(one.recv())["@type"] == "StateChange"
            pongs.send_if_due()
        server.stop()
