# SPDX-License-Identifier: Apache-2.0
"""A server of a release keeps working next to a current one, unless `schema finalize` or, for c0b48e1, a hold locks it out."""

import base64
import contextlib
import random
import re
import time

import pytest
import stores
from records import Kind
from scenario import ALICE, PASSWORD, connect_jmap, message
from support.account import Account
from support.imap import Client
from support.metrics import metrics_of
from support.releases import FIRST, FOURTH, RELEASES, SECOND, THIRD, release_binary

pytestmark = pytest.mark.long

WAIT_SECONDS = 120
ATTACHMENT = base64.encodebytes(random.Random(1).randbytes(30_000)).replace(b"\n", b"\r\n")


@pytest.fixture(scope="module")
def first_binary():
    return release_binary(FIRST)


@pytest.fixture(scope="module", params=RELEASES[1:])
def later_release(request):
    return request.param


@pytest.fixture(scope="module")
def later_binary(later_release):
    return release_binary(later_release)


@pytest.fixture(scope="module")
def cassandra():
    with stores.connect_cassandra() as connection:
        yield connection


def await_value(read, expected):
    deadline = time.monotonic() + WAIT_SECONDS
    while (found := read()) != expected and time.monotonic() < deadline:
        time.sleep(0.3)
    assert found == expected


def subject_of(octets):
    return re.search(rb"Subject: (\S+)", octets)[1].decode()


def read_jmap(server):
    """Returns {subject: is read}, the INBOX's counts, and {subject: id}."""
    with connect_jmap(server, ALICE) as jmap:
        inbox = next(box for box in jmap.call("Mailbox/get")["list"] if box["name"] == "INBOX")
        ids = jmap.call("Email/query", filter={"inMailbox": inbox["id"]}, sort=[{"property": "receivedAt", "isAscending": False}])["ids"]
        emails = jmap.call("Email/get", ids=ids, properties=["subject", "keywords"])["list"]
    return ({one["subject"]: "$seen" in one["keywords"] for one in emails}, (inbox["totalEmails"], inbox["unreadEmails"]),
            {one["subject"]: one["id"] for one in emails})  # fmt: skip


def read_imap(server):
    with Client(server.address("imap"), ALICE, PASSWORD) as imap:
        imap.select(b"INBOX")
        imap.command(b"UID FETCH 1:* (FLAGS BODY.PEEK[])")
        return {subject_of(items[b"BODY[]"]): b"\\Seen" in items[b"FLAGS"] for _, items in imap.fetched}


class Inbox:
    """Changes the INBOX through one server, and checks the result through others."""

    def __init__(self):
        self.is_read = {}  # by subject

    def change(self, server, name):
        """Delivers three messages, marks the oldest unread one as read, and deletes the two oldest: by JMAP and by POP3."""
        for number in range(3):
            Account(server, ALICE, PASSWORD).deliver(message(f"{name}-{number}", ATTACHMENT))
            self.is_read[f"{name}-{number}"] = False
        self.check(server)
        ids = read_jmap(server)[2]
        first, second, *rest = self.is_read
        unread = next(subject for subject in rest if not self.is_read[subject])
        with connect_jmap(server, ALICE) as jmap:
            jmap.call("Email/set", destroy=[ids[first]])
            if not stores.has_imap(server):
                jmap.call("Email/set", update={ids[unread]: {"keywords/$seen": True}})
        if stores.has_imap(server):
            with Client(server.address("imap"), ALICE, PASSWORD) as imap:
                imap.select(b"INBOX")
                (uid,) = imap.search(b"UID SEARCH SUBJECT " + unread.encode())
                imap.command(b"UID STORE %d +FLAGS (\\Seen)" % uid)
        account = Account(server, ALICE, PASSWORD)
        number = [subject_of(one) for one in account.fetch()].index(second) + 1
        with account.pop3() as pop3:
            pop3.dele(number)
        self.is_read[unread] = True
        del self.is_read[first], self.is_read[second]

    def check(self, *servers):
        for server in servers:
            self.check_one(server)

    def check_one(self, server):
        counts = len(self.is_read), list(self.is_read.values()).count(False)
        await_value(lambda: read_jmap(server)[:2], (self.is_read, counts))
        await_value(lambda: sorted(map(subject_of, Account(server, ALICE, PASSWORD).fetch())), sorted(self.is_read))
        if stores.has_imap(server):
            await_value(lambda: read_imap(server), self.is_read)


def check_the_feed(writer, reader):
    """A running server learns of another's rules only from the change feed."""
    writer.cli("sender", "block", "pest.example")
    await_value(lambda: Kind(reader).reply_to("any@pest.example", ALICE), 550)
    writer.cli("sender", "remove", "pest.example")
    await_value(lambda: Kind(reader).reply_to("any@pest.example", ALICE), 250)


def assert_locked_out(old):
    for command in (["serve"], ["user", "list"], ["schema", "upgrade"]):
        refused = old.cli(*command, check=False)
        assert refused.returncode != 0 and b"profile" in refused.stderr, command


@pytest.mark.parametrize("profile", ["deferred", "lwt", "lwt-free"])
def test_a_rolling_upgrade_from_the_first_release(first_binary, cassandra, profile):
    settings = cassandra.settings(profile, cassandra.new_keyspace_name())
    inbox = Inbox()
    with contextlib.closing(stores.make_server(settings, first_binary)) as old, contextlib.closing(stores.make_server(settings)) as new:
        old.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=600)
        old.start().domain_add(ALICE.split("@")[1])
        old.user_add(ALICE, PASSWORD)
        inbox.change(old, "before")

        new.start()
        inbox.change(new, "new-without-tables")
        inbox.check(old, new)

        new.cli("schema", "upgrade", timeout=600)
        await_value(lambda: bool(new.events("schema-table-added")), True)
        for name, server in (("old", old), ("new", new), ("old-again", old)):
            inbox.change(server, name)
            inbox.check(old, new)

        refused = new.cli("schema", "finalize", check=False, timeout=300)
        assert refused.returncode != 0 and b"older release" in refused.stderr
        inbox.change(old, "old-last")
        old.stop()
        new.cli("schema", "finalize", timeout=300)
        await_value(lambda: bool(new.events("schema-finalized")), True)
        inbox.check(new)
        inbox.change(new, "finalized")
        inbox.check(new)

        assert_locked_out(old)
        new.restart()
        inbox.check(new)
        new.cli("check", "--wait", "1", timeout=300)


@pytest.mark.parametrize("profile", ["deferred", "lwt", "lwt-free"])
def test_a_rolling_upgrade_from_a_later_release(later_release, later_binary, cassandra, profile):
    """It needs no schema command until the last old server is gone."""
    settings = cassandra.settings(profile, cassandra.new_keyspace_name())
    inbox = Inbox()
    with contextlib.closing(stores.make_server(settings, later_binary)) as old, contextlib.closing(stores.make_server(settings)) as new:
        old.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=600)
        old.start().domain_add(ALICE.split("@")[1])
        old.user_add(ALICE, PASSWORD)
        inbox.change(old, "before")

        if later_release in (SECOND, THIRD):
            assert b"no table deletions" in new.cli("schema", "check", check=False, timeout=300).stdout
        else:
            new.cli("schema", "check", timeout=300)
        new.start()
        for name, server in (("new", new), ("old", old), ("new-again", new)):
            inbox.change(server, name)
            inbox.check(old, new)

        if later_release not in (SECOND, THIRD):
            check_the_feed(old, new)
            check_the_feed(new, old)

        new.stop()
        inbox.change(old.restart(), "gone-back")
        inbox.check(old, new.start())

        hold = ("hold", "add", ALICE, "--reason", "test")
        if later_release == SECOND:
            refused = new.cli(*hold, check=False, timeout=300)
            assert refused.returncode != 0 and b"ignores holds" in refused.stderr
            old.stop()
            new.cli(*hold, timeout=300)
            assert_locked_out(old)
        else:
            new.cli(*hold, timeout=300)
            await_value(lambda: b"legal hold" in old.cli("user", "remove", ALICE, "--dry-run", check=False).stderr, True)
            inbox.change(old.restart(), "held")
        inbox.check(new)
        new.cli("check", "--wait", "1", timeout=300)


@pytest.mark.parametrize("profile", ["deferred", "lwt-free"])
@pytest.mark.parametrize("creator", ["old", "new"])
def test_0_3_0_keeps_working_after_each_schema_command(cassandra, profile, creator):
    settings = cassandra.settings(profile, cassandra.new_keyspace_name())
    inbox = Inbox()
    with (contextlib.closing(stores.make_server(settings, release_binary(FOURTH))) as old,
          contextlib.closing(stores.make_server(settings)) as new):
        first = old if creator == "old" else new
        first.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=600)
        first.start().domain_add(ALICE.split("@")[1])
        first.user_add(ALICE, PASSWORD)
        inbox.change(first, "before")
        new.cli("schema", "upgrade", timeout=300)
        (new if creator == "old" else old).start()
        for name, server in (("old", old), ("new", new)):
            inbox.change(server, name)
            inbox.check(old, new)

        old.stop()
        new.cli("schema", "finalize", timeout=300)
        inbox.change(new, "finalized")
        inbox.change(old.start(), "gone-back")
        inbox.check(old, new)
        new.cli("check", "--wait", "1", timeout=300)


@pytest.mark.parametrize("profile", ["deferred", "lwt-free"])
def test_large_deletions_go_to_the_background_when_0_2_0_is_gone(cassandra, profile):
    settings = cassandra.settings(profile, cassandra.new_keyspace_name())
    binary = release_binary(THIRD)
    with contextlib.closing(stores.make_server(settings, binary)) as old, contextlib.closing(stores.make_server(settings)) as new:
        old.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=600)
        old.start().domain_add(ALICE.split("@")[1])
        old.user_add(ALICE, PASSWORD)
        Account(old, ALICE, PASSWORD).deliver(*(message(f"old-{number}") for number in range(210)))

        def delete_70(server):
            """Returns how many messages the new server has left to its background thread so far."""
            with Account(server, ALICE, PASSWORD).pop3() as pop3:
                for number in range(70):
                    pop3.dele(number + 1)
            metrics = metrics_of(new)
            return metrics.get("posthouse_deletion_backlog_messages") + metrics.get("posthouse_deletion_finished_messages_total")

        new.start().cli("schema", "upgrade", timeout=600)
        await_value(lambda: bool(new.events("schema-table-added")), True)
        refused = new.cli("schema", "finalize", check=False, timeout=300)
        assert refused.returncode != 0 and b"older release" in refused.stderr
        assert (delete_70(new), delete_70(old.restart())) == (0, 0)
        assert len(read_jmap(old)[0]) == len(read_jmap(new)[0]) == 70

        domain = ALICE.split("@")[1]
        old.user_add(f"late@{domain}", PASSWORD)  # without an entry in the account index
        users = new.cli("user", "list", domain).stdout.split()

        old.stop()
        new.cli("schema", "finalize", timeout=300)
        await_value(lambda: bool(new.events("background-deletion-allowed")), True)
        assert new.cli("user", "list", domain).stdout.split() == sorted(users) and len(users) == 2
        assert_locked_out(old)
        assert delete_70(new) == 70 and read_jmap(new)[:2] == ({}, (0, 0))
        await_value(lambda: metrics_of(new).get("posthouse_deletion_finished_messages_total"), 70)
        new.cli("check", "--wait", "1", timeout=300)
