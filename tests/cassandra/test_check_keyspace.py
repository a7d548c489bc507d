# SPDX-License-Identifier: Apache-2.0
"""`posthouse check [--repair]` on Cassandra. The tests damage tables through the Python driver while the server runs."""

import json
import struct
import time
import uuid

import pytest
from cassandra.util import uuid_from_time
from one_node import DOMAIN

from support.account import Account
from support.posthouse import Server

MAIL = b"Subject: one\r\n\r\nbody\r\n"
FAST = ("--rate", "0", "--wait", "1")
MEMBERS = {"kind", "state", "user", "name", "mailbox", "message", "content", "text", "operation"}


class Store:
    """A server on an empty keyspace, with one user who has three messages."""

    def __init__(self, server, session):
        self.server = server
        self.session = session
        self.keyspace = server.config["cassandra"]["keyspace"]
        self.owner = Account(server, f"alice@{DOMAIN}", "correct-horse-battery")
        server.domain_add(DOMAIN)
        server.user_add(self.owner.user, self.owner.password)
        self.owner.deliver(MAIL, MAIL, MAIL)
        [inbox] = json.loads(server.cli("--json", "mailbox", "list", self.owner.user).stdout)
        self.inbox = inbox["id"]

    def cql(self, statement, *values):
        """Runs a statement in which `@` stands for the keyspace."""
        return list(self.session.execute(statement.replace("@", f"{self.keyspace}."), values))

    def check(self, *options, status=0):
        result = self.server.cli("--json", "check", *FAST, *options, check=False, timeout=280)
        assert result.returncode == status, (result.stdout, result.stderr)
        return json.loads(result.stdout)

    def task(self, *options, status=0):
        """Runs `check` as a task and returns its result."""
        task = self.server.cli("task", "submit", "check", *FAST, *options).stdout.decode().strip()
        result = self.server.cli("--json", "task", "await", task, check=False, timeout=120)
        assert result.returncode == status, (result.stdout, result.stderr)
        return json.loads(result.stdout)["additionalInformation"]["result"]

    def add_stale_maildrop_row(self):
        message = uuid.uuid1()
        self.cql(f"INSERT INTO @pop3metadata (mailboxId, messageId, size) VALUES ({self.inbox}, {message}, 9)")
        return str(message)


@pytest.fixture
def make_store(kept_keyspaces, session):
    servers = []
    with kept_keyspaces.maker() as make_keyspace:

        def make(**variant):
            servers.append(Server(make_keyspace(**variant)))
            servers[-1].start()
            return Store(servers[-1], session)

        yield make
        for server in servers:
            server.close()


def kinds(findings):
    return [(one["kind"], one["state"]) for one in findings]


@pytest.mark.parametrize("profile", ["lwt-free", "lwt", "deferred"])
def test_check_reports_damage_and_repair_fixes_it(make_store, profile):
    store = make_store(profile=profile)
    assert store.check() == []
    row = store.cql(f"SELECT uid, messageId FROM @messageIdTable WHERE mailboxId = {store.inbox} AND uid > 0")[0]
    store.cql(f"UPDATE @mailbox SET name = 'Other' WHERE id = {store.inbox}")
    store.cql(f"DELETE FROM @messageIdTable WHERE mailboxId = {store.inbox} AND uid = {row.uid}")
    stale = store.add_stale_maildrop_row()
    damage = ["mailbox-misnamed", "listing-missing", "maildrop-stale"]

    found = store.check(status=65)
    assert kinds(found) == [(kind, "found") for kind in damage]
    assert [one["message"] for one in found] == ["", str(row.messageid), stale]
    assert all(MEMBERS | {"repair"} <= set(one) and store.inbox in one["text"] for one in found)
    assert found[2]["operation"] == "fix-pop3-inconsistencies"

    # The same findings again also show that the first run changed nothing.
    assert kinds(store.check("--repair")) == [(kind, "repaired") for kind in damage]
    assert store.check() == []
    assert [event["kind"] for event in store.server.events("check-found")] == damage * 2
    store.owner.assert_holds(MAIL, MAIL, MAIL)


def test_one_run_repairs_damage_that_hides_other_damage(make_store):
    store = make_store()
    row = store.cql(f"SELECT uid FROM @messageIdTable WHERE mailboxId = {store.inbox}")[0]
    store.cql(f"DELETE FROM @mailbox WHERE id = {store.inbox}")
    store.cql(f"DELETE FROM @messageIdTable WHERE mailboxId = {store.inbox} AND uid = {row.uid}")
    assert kinds(store.check("--repair")) == [("mailbox-unknown", "repaired"), ("listing-missing", "repaired")]
    assert store.check() == []


def test_a_keyspace_shared_with_james_gets_counters_checked_but_not_content(make_store):
    store = make_store(shared_with_james=True)
    store.cql(f"UPDATE @mailboxCounters SET count = count + 5 WHERE mailboxId = {store.inbox}")
    assert store.task("--repair") == {"mailboxes": 1, "messages": 3, "contents": 0, "bytes": 0, "found": 1, "repaired": 1}
    assert store.cql(f"SELECT count FROM @mailboxCounters WHERE mailboxId = {store.inbox}")[0][0] == 3


def test_check_runs_as_a_task_and_ignores_checkpoints(make_store):
    store = make_store()
    store.add_stale_maildrop_row()
    # A run that resumed from this checkpoint would skip the maildrops.
    checkpoint = ("fix-pop3-inconsistencies", struct.pack("q", 0), "messages")
    store.cql("INSERT INTO @taskprogress (name, position, state) VALUES (%s, %s, %s)", *checkpoint)
    totals = {"mailboxes": 1, "messages": 3, "contents": 3, "bytes": 0, "found": 1}
    assert store.task(status=65) == {**totals, "repaired": 0}
    assert store.task("--repair") == {**totals, "repaired": 1}
    rows = store.cql("SELECT name, position, state FROM @taskprogress")
    # The server writes these two rows on its own schedule.
    assert [tuple(row) for row in rows if row.name not in ("uidvalidity", "trusted date")] == [checkpoint]


def test_options_for_the_other_engine_are_refused(make_store):
    store = make_store()
    for words in (["check", "--full"], ["task", "submit", "check", "--full"]):
        result = store.server.cli(*words, check=False)
        assert result.returncode == 65 and b"--full applies only to the embedded store" in result.stderr
    with Server() as embedded:
        for option in ("--rate", "--wait"):
            result = embedded.cli("check", option, "1", check=False)
            assert result.returncode == 65 and f"{option} only on Cassandra".encode() in result.stderr


@pytest.mark.long  # each run waits two minutes
def test_only_repair_removes_old_unreferenced_content(make_store):
    store = make_store()
    old, new = uuid_from_time(time.time() - 2 * 86400), uuid.uuid1()
    for blob in (old, new):
        store.cql(f"INSERT INTO @content (id, chunk, size, data) VALUES ({blob}, 0, 1, 0x00)")
    for options, status, state in (((), 65, "found"), (("--repair",), 0, "repaired")):
        [finding] = store.check(*options, status=status)
        assert (finding["kind"], finding["state"], finding["content"]) == ("content-orphaned", state, str(old))
    remaining = {row.id for row in store.cql("SELECT id, data FROM @content") if row.data is not None}
    assert new in remaining and old not in remaining
    store.owner.assert_holds(MAIL, MAIL, MAIL)
