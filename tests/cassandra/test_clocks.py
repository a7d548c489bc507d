# SPDX-License-Identifier: Apache-2.0
"""Two servers whose clocks are apart take turns with one message. In Cassandra the higher timestamp wins, not the later write."""

import contextlib
import json
import time
import uuid

import pytest
from one_node import DOMAIN
from test_jmap import LISTENERS, PASSWORD

from support import preload
from support.account import Account
from support.jmap import Jmap
from support.posthouse import Server
from support.process import until

MAIL = b"Subject: tea\r\n\r\nAssam\r\n"
CLOCKS = {"ahead": 20, "behind": 0, "long ago": -600}


@pytest.fixture(scope="module", params=["lwt-free own", "lwt-free shared", "deferred own", "lwt own"])
def servers(request, make_keyspace):
    profile, kind = request.param.split()
    settings = make_keyspace(profile=profile, shared_with_james=kind == "shared")
    with contextlib.ExitStack() as stack:
        made = {name: Server(settings, listeners=LISTENERS) for name in CLOCKS}
        for name, server in made.items():
            server.prefix = preload.prefix(preload.CLOCK_OFFSET, server.directory, CLOCK_OFFSET_SECONDS=CLOCKS[name])
            stack.enter_context(server)
        made["behind"].domain_add(DOMAIN)
        yield made


class Message:
    """The only one of a new user, in his INBOX."""

    def __init__(self, servers, delivered_by):
        user = f"{uuid.uuid4().hex}@{DOMAIN}"
        servers["behind"].user_add(user, PASSWORD)
        self.accounts = {name: Account(server, user, PASSWORD) for name, server in servers.items()}
        self.accounts[delivered_by].deliver(MAIL)
        self.call("behind", "Mailbox/set", create={"t": {"name": "Tea"}})
        self.mailboxes = {one["name"]: one["id"] for one in self.call("behind", "Mailbox/get", ids=None)["list"]}
        [self.id] = self.call("behind", "Email/query")["ids"]

    def call(self, by, method, **arguments):
        account = self.accounts[by]
        with Jmap(account.server.address("jmap", "none"), account.user, PASSWORD) as jmap:
            return jmap.call(method, **arguments)

    def put(self, by, *names):
        assert self.call(by, "Email/set", update={self.id: {"mailboxIds": {self.mailboxes[name]: True for name in names}}})["updated"]

    def delete_by_pop3(self, by):
        with self.accounts[by].pop3() as client:
            client.dele(1)

    def places(self):
        found = self.call("behind", "Email/get", ids=[self.id], properties=["mailboxIds"])["list"]
        return {name for name, mailbox in self.mailboxes.items() for one in found if mailbox in one["mailboxIds"]}


@pytest.fixture(params=["behind", "long ago"])
def message(request, servers):
    return Message(servers, request.param)


def test_a_deletion_wins_over_the_move_before_it(message):
    message.put("behind", "Tea")
    message.put("ahead", "INBOX")
    message.delete_by_pop3("behind")
    assert (message.places(), message.accounts["behind"].count()) == (set(), 0)


def test_a_move_is_undone(message):
    message.put("ahead", "Tea")
    message.put("behind", "INBOX")
    assert message.places() == {"INBOX"}
    message.accounts["behind"].assert_holds(MAIL)


def test_a_message_is_moved_to_where_it_was_just_deleted(message):
    message.put("behind", "INBOX", "Tea")
    message.delete_by_pop3("ahead")
    message.put("behind", "INBOX")
    assert message.places() == {"INBOX"}
    message.accounts["behind"].assert_holds(MAIL)


def test_a_mailbox_is_made_again_at_once(message):
    """Each time it gets a new id and takes mail, also after a deletion whose timestamp is older than that of the previous one."""
    used = [message.mailboxes["Tea"]]
    for deleted_by in ("ahead", "behind"):
        assert message.call(deleted_by, "Mailbox/set", destroy=[used[-1]])["destroyed"]
        tea = message.call("behind", "Mailbox/set", create={"t": {"name": "Tea"}})["created"]["t"]["id"]
        assert tea not in used
        used.append(tea)
        message.mailboxes["Tea"] = tea
        for by in CLOCKS:
            assert [one["id"] for one in message.call(by, "Mailbox/get", ids=None)["list"] if one["name"] == "Tea"] == [tea]
        message.put("behind", "Tea")
        assert message.call("behind", "Email/query", filter={"inMailbox": tea})["ids"] == [message.id]
        message.put("behind", "INBOX")
    added = {message.call(by, "Email/set", create={"m": {"mailboxIds": {tea: True}, "subject": by}})["created"]["m"]["id"] for by in CLOCKS}
    assert set(message.call("behind", "Email/query", filter={"inMailbox": tea})["ids"]) == added


def test_a_server_with_a_wrong_date_expires_by_the_clock_of_cassandra(make_keyspace):
    server = Server(make_keyspace(profile="lwt-free") | {"vault": {"days": 20}}, listeners=LISTENERS)
    user = f"{uuid.uuid4().hex}@{DOMAIN}"
    with server:
        server.domain_add(DOMAIN)
        server.user_add(user, PASSWORD)
        server.cli("deliver", user, stdin=MAIL)
        preload.move_to(server, 366)
        assert b"on Cassandra" in server.cli("expire", user, "--age", "20d", "--yes").stderr
        assert len(json.loads(server.cli("--json", "message", "list", user).stdout)) == 1
        assert json.loads(server.cli("--json", "health", "clock").stdout)[0]["status"] == "degraded"
        server.cli("clock", "confirm")
        server.cli("expire", user, "--age", "20d", "--yes")
        assert json.loads(server.cli("--json", "message", "list", user).stdout) == []
        server.stop()
        assert b"correct the wrong clock" in server.cli("clock", "confirm", check=False).stderr
        preload.shift_date(server, 0)
        assert json.loads(server.cli("--json", "clock", "show").stdout)["state"] == "trusted"


@pytest.mark.long
def test_one_confirmation_reaches_every_server(make_keyspace, session):
    settings = make_keyspace(profile="lwt-free")
    then_ms = int(time.time() - 100 * 86400) * 1000
    table = f"{settings['cassandra']['keyspace']}.taskprogress"
    session.execute(f"INSERT INTO {table} (name, state) VALUES ('trusted date', '{then_ms} {then_ms} 0 0 0 0 0 0')")
    with Server(settings, listeners=LISTENERS) as first, Server(settings, listeners=LISTENERS) as second:
        assert first.events("clock-jumped") and second.events("clock-jumped")
        first.cli("clock", "confirm")
        until(lambda: second.events("clock-trusted"), 180)
