# SPDX-License-Identifier: Apache-2.0
"""Two sessions of one user change mailbox names at the same time, on one server."""

import contextlib
import itertools

import pytest
from one_node import DOMAIN

from support.imap import Client, Refused
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
numbers = itertools.count(1)


@pytest.fixture(scope="module", params=["deferred", pytest.param("lwt", marks=pytest.mark.long)])
def running(request, make_keyspace):
    with Server(make_keyspace(profile=request.param)) as server:
        server.domain_add(DOMAIN)
        yield server


def succeeds(client, tag):
    with contextlib.suppress(Refused):
        client.finish(tag)
        return True
    return False


@pytest.mark.parametrize("rival", ["RENAME b{n} z{n}", "CREATE z{n}", "RENAME a{n} y{n}"])
def test_one_of_two_conflicting_commands_is_refused(running, rival):
    user = f"renamer{next(numbers)}@{DOMAIN}"
    running.user_add(user, PASSWORD)
    with Client(running.address("imap"), user, PASSWORD) as one, Client(running.address("imap"), user, PASSWORD) as other:
        for n in range(10):
            one.command(b"CREATE a%d" % n)
            one.command(b"CREATE b%d" % n)
            tags = one.send(b"RENAME a%d z%d" % (n, n)), other.send(rival.format(n=n).encode())
            assert sorted(map(succeeds, (one, other), tags)) == [False, True]
