# SPDX-License-Identifier: Apache-2.0
"""Tasks where two servers have the store: each sees those of both, one of a kind runs at a time, and who goes is taken over."""

import json
import time

import pytest
from one_node import DOMAIN

from support.posthouse import Server

USER = f"alice@{DOMAIN}"
MAIL = b"Subject: one\r\n\r\nbody\r\n"
PATIENCE_SECONDS = 120
SLOWLY = ("fix-pop3-inconsistencies", "--rate", "1", "--restart")


@pytest.fixture
def servers(make_keyspace):
    settings = make_keyspace(profile="lwt-free")
    with Server({**settings, "hostname": "one.example.org"}) as one, Server({**settings, "hostname": "two.example.org"}) as two:
        one.domain_add(DOMAIN)
        one.user_add(USER, "correct-horse-battery")
        for _ in range(20):
            one.deliver(MAIL, USER)
        yield one, two


def ask(server, *words):
    return json.loads(server.cli("--json", "task", *words, timeout=PATIENCE_SECONDS).stdout)


def wait_for(server, task, wanted):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        seen = ask(server, "show", task)
        if wanted(seen):
            return seen
        assert time.monotonic() < deadline, seen
        time.sleep(0.2)


def test_one_of_a_kind_runs_at_a_time(servers):
    one, two = servers
    first = ask(one, "submit", *SLOWLY)["taskId"]
    wait_for(two, first, lambda task: task["status"] == "inProgress")
    second = ask(two, "submit", "fix-pop3-inconsistencies", "--rate", "0")["taskId"]
    assert ask(two, "cancel", first)["status"] == "cancelRequested"
    ended = wait_for(one, first, lambda task: task["status"] == "canceled")
    assert ended["executedOn"] == "one.example.org" and ended["cancelledFrom"] == "two.example.org"
    done = wait_for(one, second, lambda task: task["status"] == "completed")
    assert done["executedOn"] == "two.example.org" and done["startedDate"] >= ended["canceledDate"]
    assert [task["taskId"] for task in ask(one, "list")] == [second, first]


def test_another_server_takes_over(servers):
    one, two = servers
    task = ask(one, "submit", "fix-pop3-inconsistencies", "--rate", "10", "--restart")["taskId"]
    wait_for(one, task, lambda seen: seen["status"] == "inProgress")
    one.stop()
    done = wait_for(two, task, lambda seen: seen["status"] == "completed")
    assert done["executedOn"] == "two.example.org"
    one.start()
