# SPDX-License-Identifier: Apache-2.0
"""The system calls that the front process adds to a short session in clear, checked against docs/internals/costs.md."""

import imaplib
import re

import pytest
from test_counts import DOCUMENT, MESSAGE, PASSWORD, USERS, Traced, counted, sessions

TIMES = 40
ROW = r"^\| %s \| (\d+) \| (\d+) \|$"


@pytest.fixture(scope="module")
def traced():
    one = Traced()
    with one.server:
        one.server.domain_add("example.org")
        one.server.user_add(USERS[0], PASSWORD)
        one.server.deliver(MESSAGE, USERS[0])
        yield one


def imap_sessions(traced, times):
    for _ in range(times):
        with imaplib.IMAP4(*traced.server.address("imap"), timeout=60) as client:  # it sends CAPABILITY first
            client.login(USERS[0], PASSWORD)
            assert client.select()[0] == "OK"


@pytest.mark.parametrize("name, run", [
    ("POP3 USER, PASS, STAT, QUIT", sessions), ("IMAP CAPABILITY, LOGIN, SELECT, LOGOUT", imap_sessions)])
def test_a_short_session(traced, name, run):
    def measure():
        offset = traced.settled()
        run(traced, TIMES)
        traced.settled()
        return traced.calls_since(offset)

    run(traced, 3)
    calls = traced.undisturbed(measure)
    sends, others = map(int, re.search(ROW % name, DOCUMENT.read_text(encoding="utf-8"), re.M).groups())
    assert round((calls.pop("sendto") + calls.pop("sendmsg")) / TIMES) == sends, calls
    assert others - 2 <= counted(calls) / TIMES <= others + 1, calls


def test_the_thread_that_receives_a_connection_serves_it(traced):
    offset = traced.settled()
    sessions(traced, 3)
    traced.settled()
    lines = traced.trace.read_bytes()[offset:].decode(errors="replace")
    receivers = set(re.findall(r"^(\d+) .*recvmsg.*SCM_RIGHTS", lines, re.M))
    assert len(receivers) == 1 and receivers == set(re.findall(r'^(\d+) +sendto\(\d+, "\+OK [^"]*"[^{]* MSG_NOSIGNAL, ', lines, re.M))
