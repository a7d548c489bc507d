# SPDX-License-Identifier: Apache-2.0
"""Every successful IMAP COPY or MOVE adds a message with a new UID and its own flags (RFC 9051 sections 6.4.7 and 6.4.8), also
in a mailbox that already holds the message. tests/cassandra/test_copy.py runs the same tests on two nodes."""

import base64
import contextlib
import poplib
import random
import re
import smtplib
import time

import pytest
from servers import WireServer
from support import damage
from support.account import retrieve
from support.imap import Client, Refused, copied_pairs
from support.jmap import Jmap
from support.octets import without_trace

pytestmark = [pytest.mark.asan, pytest.mark.tsan]

PASSWORD = "secret"
DELETED, FLAGGED, SEEN = b"\\Deleted", b"\\Flagged", b"\\Seen"
SMALL = b"From: a@example.net\r\nSubject: keep me\r\n\r\nHello.\r\n"
# Incompressible, so that it takes several chunks on Cassandra.
LARGE = b"Subject: large\r\n\r\n" + base64.encodebytes(random.Random(1).randbytes(400_000)).replace(b"\n", b"\r\n")
BODILESS = b"Subject: no body\r\n\r\n"
# A warning is a message too, and a vault would keep the content of expunged messages.
SETTINGS = {"quota": {"warnings": []}, "vault": {"days": 0}}


class Store:
    """Servers on one store. On SQLite both nodes are the same server."""

    def __init__(self, first, second):
        self.nodes = first, second
        self.users = 0
        first.domain_add("example.org")

    def add_user(self):
        self.users += 1
        name = f"copy{self.users}@example.org"
        self.nodes[0].user_add(name, PASSWORD)
        return name

    def content_ids(self):
        return set(damage.rows(self.nodes[0], "SELECT id FROM blobs"))

    def await_removals(self):
        """Wait for background removal of content. SQLite removes it in the transaction of the expunge."""

    def assert_consistent(self):
        self.nodes[0].cli("check", "--full")


class Session(Client):
    """An IMAP session with a mailbox selected."""

    def __init__(self, server, user, name):
        super().__init__(server.listener_address("imap-plain"), user, PASSWORD)
        self.select(name)

    def transfer(self, command):
        """Run a COPY or MOVE and return the pairs of its COPYUID."""
        return copied_pairs(self, self.command(command))

    def expunge(self, uid):
        self.command(b"UID STORE %d +FLAGS.SILENT (\\Deleted)" % uid)
        self.command(b"UID EXPUNGE %d" % uid)

    def fetch(self, item):
        """Return {UID: ITEM} of all messages."""
        self.command(b"NOOP")
        self.command(b"UID FETCH 1:* (%s)" % item)
        key = item.replace(b".PEEK", b"")
        return {int(items[b"UID"]): items[key] for _, items in self.fetched if key in items}

    def flags(self):
        return {uid: set(flags) - {b"\\Recent"} for uid, flags in self.fetch(b"FLAGS").items()}

    def ids(self):
        return {uid: value.decode() for uid, [value] in self.fetch(b"EMAILID").items()}

    def messages(self):
        return {uid: without_trace(data) for uid, data in self.fetch(b"BODY.PEEK[]").items()}


class User:
    """A new user with the mailboxes INBOX and Other."""

    def __init__(self, store, stack):
        self.store, self.stack = store, stack
        self.name = store.add_user()
        self.open().command(b"CREATE Other")

    def open(self, name=b"INBOX", node=0):
        return self.stack.enter_context(Session(self.store.nodes[node], self.name, name))

    def deliver(self, message=SMALL, also_to=()):
        with smtplib.LMTP(*self.store.nodes[0].listener_address("lmtp"), local_hostname="client.example.net", timeout=60) as client:
            client.ehlo()
            client.mail("a@example.net")
            for user in (self, *also_to):
                assert client.rcpt(user.name)[0] == 250
            replies = [client.data(message), *(client.getreply() for _ in also_to)]
            assert {code for code, _ in replies} == {250}

    @contextlib.contextmanager
    def pop3(self):
        with contextlib.closing(poplib.POP3(*self.store.nodes[1].listener_address("pop3-plain"), timeout=60)) as client:
            client.user(self.name)
            client.pass_(PASSWORD)
            yield client
            client.quit()

    def maildrop(self):
        """Return [(UIDL, message)]."""
        with self.pop3() as client:
            return [(uidl.decode(), without_trace(retrieve(client, int(number)))) for number, uidl in map(bytes.split, client.uidl()[1])]

    def jmap(self):
        return self.stack.enter_context(Jmap(self.store.nodes[1].listener_address("jmap"), self.name, PASSWORD))

    def usage(self):
        """Return the messages that count against the quota, as GETQUOTA reports them."""
        session = self.open()
        session.command(b"GETQUOTA " + self.name.encode())
        return int(re.search(rb"MESSAGE (\d+)", session.lines[0].octets)[1])


@pytest.fixture(scope="module")
def store():
    with WireServer("jmap", SETTINGS) as server:
        yield Store(server, server)


class TestCopy:
    @pytest.fixture
    def make_user(self, store):
        with contextlib.ExitStack() as stack:
            yield lambda: User(store, stack)

    @pytest.fixture
    def user(self, make_user):
        """A user with UID 1 in the INBOX."""
        made = make_user()
        made.deliver()
        return made

    def test_saving_to_the_open_folder_keeps_the_message(self, user):
        """These are the commands that mutt sends."""
        session = user.open()
        assert session.transfer(b"UID COPY 1 INBOX") == [(1, 2)]
        session.command(b"UID STORE 1 +FLAGS.SILENT (\\Deleted)")
        session.command(b"EXPUNGE")
        assert session.messages() == user.open(node=1).messages() == {2: SMALL}
        assert [message for _, message in user.maildrop()] == [SMALL]

    def test_a_move_to_the_open_folder_replaces_the_uid(self, user):
        session = user.open()
        session.command(b"STORE 1 +FLAGS (\\Flagged tea)")
        dates = session.fetch(b"INTERNALDATE")
        assert session.transfer(b"MOVE 1 INBOX") == [(1, 2)]
        assert session.mailbox.told_gone == [1]
        other = user.open(node=1)
        assert (other.messages(), other.flags(), other.fetch(b"INTERNALDATE")) == ({2: SMALL}, {2: {FLAGGED, b"tea"}}, {2: dates[1]})
        assert [message for _, message in user.maildrop()] == [SMALL]

    def test_a_copy_that_was_moved_back_survives_the_expunge_of_its_original(self, user):
        first = user.open()
        assert first.transfer(b"UID COPY 1 Other") == [(1, 1)]
        second = user.open(b"Other", node=1)
        assert second.transfer(b"UID MOVE 1 INBOX") == [(1, 2)]
        first.expunge(1)
        assert (first.messages(), second.messages()) == ({2: SMALL}, {})
        assert [message for _, message in user.maildrop()] == [SMALL]

    @pytest.mark.parametrize("commands", [
        [b"UID STORE 1 +FLAGS.SILENT (\\Deleted)", b"EXPUNGE"], [b"STORE 1 +FLAGS.SILENT (\\Deleted)", b"CLOSE"],
        [b"UID MOVE 1 Other"], [b"UID COPY 1 Other"],
    ], ids=["uid-store", "store", "move", "copy"])  # fmt: skip
    def test_a_stale_uid_does_not_name_the_message_that_came_back(self, user, commands):
        stale = user.open(node=1)
        ids = stale.ids()
        user.open().transfer(b"UID MOVE 1 Other")
        other = user.open(b"Other")
        assert other.transfer(b"UID MOVE 1 INBOX") == [(1, 2)]
        for command in commands:
            try:
                assert stale.transfer(command) == []
            except Refused as refused:
                assert command.startswith(b"STORE") and b"[EXPUNGEISSUED]" in refused.args[0]
        for inbox in (user.open(), user.open(node=1)):
            assert (inbox.flags(), inbox.ids(), inbox.messages()) == ({2: set()}, {2: ids[1]}, {2: SMALL})
        assert other.messages() == {}

    def test_a_stale_deleted_flag_does_not_expunge_the_message_that_came_back(self, user):
        stale = user.open(node=1)
        stale.command(b"UID STORE 1 +FLAGS (\\Deleted)")
        user.open().transfer(b"UID MOVE 1 Other")
        other = user.open(b"Other")
        other.command(b"UID STORE 1 -FLAGS (\\Deleted)")
        assert other.transfer(b"UID MOVE 1 INBOX") == [(1, 2)]
        stale.command(b"EXPUNGE")
        assert stale.messages() == {2: SMALL}

    def test_an_undelete_on_another_node_keeps_the_message(self, user):
        """The second node has not seen the flag yet, so its STORE changes nothing in its cached view."""
        deleter, undeleter = user.open(), user.open(node=1)
        deleter.command(b"UID STORE 1 +FLAGS (\\Deleted)")
        undeleter.command(b"UID STORE 1 -FLAGS (\\Deleted)")
        deleter.command(b"EXPUNGE")
        assert deleter.messages() == {1: SMALL}

    @pytest.mark.parametrize("verb", [b"COPY", b"MOVE"])
    @pytest.mark.parametrize("stale_node", [0, 1])
    def test_an_expunged_source_is_refused_by_number_and_ignored_by_uid(self, user, verb, stale_node):
        user.deliver()
        by_number, by_uid = user.open(node=stale_node), user.open(node=stale_node)
        user.open().expunge(1)
        with pytest.raises(Refused, match=r"NO \[EXPUNGEISSUED\]"):
            by_number.command(verb + b" 1:2 Other")
        other = user.open(b"Other")
        assert (by_number.messages(), other.messages()) == ({2: SMALL}, {})
        [(source, copy)] = by_uid.transfer(b"UID %s 1:2 Other" % verb)
        assert (source, other.messages()) == (2, {copy: SMALL})

    def test_a_copy_that_races_an_expunge_leaves_only_what_it_reports(self, user):
        """A COPY that fails must leave the target as it was (RFC 9051 section 6.4.7)."""
        copier, expunger, reported = user.open(), user.open(node=1), []
        for _ in range(5):
            expunger.append(b"INBOX", SMALL, DELETED)
            copier.command(b"NOOP")
            expunging, copying = expunger.send(b"EXPUNGE"), copier.send(b"COPY 1:2 Other")
            expunger.finish(expunging)
            try:
                reported += [copy for _, copy in copied_pairs(copier, copier.finish(copying))]
            except Refused as refused:
                assert b"[EXPUNGEISSUED]" in refused.args[0]
        assert list(user.open(b"Other").flags()) == reported

    @pytest.mark.parametrize("verb", [b"COPY", b"MOVE"])
    def test_each_copy_has_its_own_flags(self, user, verb):
        inbox = user.open()
        inbox.transfer(b"UID COPY 1 Other")
        other = user.open(b"Other", node=1)
        other.command(b"UID STORE 1 FLAGS (\\Deleted old)")
        inbox.command(b"UID STORE 1 FLAGS (\\Seen new)")
        assert inbox.transfer(b"UID %s 1 Other" % verb) == [(1, 2)]
        assert other.flags() == {1: {DELETED, b"old"}, 2: {SEEN, b"new"}}
        other.command(b"UID STORE 2 +FLAGS (\\Flagged)")
        assert user.open(b"Other").flags() == {1: {DELETED, b"old"}, 2: {SEEN, FLAGGED, b"new"}}
        other.command(b"EXPUNGE")
        assert other.messages() == {2: SMALL}
        assert inbox.flags() == ({1: {SEEN, b"new"}} if verb == b"COPY" else {})

    def test_a_copy_gets_a_new_id_only_where_its_id_is_taken(self, user):
        inbox = user.open()
        inbox.transfer(b"UID COPY 1 Other")
        assert inbox.transfer(b"UID COPY 1 INBOX") == [(1, 2)]
        assert inbox.transfer(b"UID COPY 1:2 Other") == [(1, 2), (2, 3)]
        here, there = inbox.ids(), user.open(b"Other", node=1).ids()
        assert (there[1], there[3]) == (here[1], here[2]) and len({here[1], here[2], there[2]}) == 3

        jmap = user.jmap()
        names = {box["id"]: box["name"] for box in jmap.call("Mailbox/get", ids=None)["list"]}
        emails = jmap.call("Email/get", ids=jmap.call("Email/query")["ids"], properties=["mailboxIds", "blobId"])["list"]
        assert {email["id"]: sorted(names[box] for box in email["mailboxIds"]) for email in emails} == {
            here[1]: ["INBOX", "Other"], here[2]: ["INBOX", "Other"], there[2]: ["Other"]}  # fmt: skip
        assert [without_trace(jmap.download(email["blobId"])[1]) for email in emails] == [SMALL] * 3

    def test_pop3_lists_and_deletes_each_copy_separately(self, user):
        [(original, _)] = user.maildrop()
        inbox = user.open()
        inbox.transfer(b"UID COPY 1 INBOX")
        listed = user.maildrop()
        uidls = [uidl for uidl, _ in listed]
        assert len(set(uidls)) == 2 and [message for _, message in listed] == [SMALL] * 2
        with user.pop3() as client:
            client.dele(uidls.index(original) + 1)
        assert inbox.messages() == {2: SMALL}
        assert user.maildrop() == [one for one in listed if one[0] != original]

    def test_jmap_mailbox_ids_remain_a_set(self, user):
        inbox, jmap = user.open(), user.jmap()
        inbox.transfer(b"UID COPY 1 Other")
        email, boxes = inbox.ids()[1], {box["name"]: box["id"] for box in jmap.call("Mailbox/get", ids=None)["list"]}
        for patch in ({f"mailboxIds/{boxes['Other']}": True}, {"mailboxIds": {boxes["Other"]: True}}):
            assert list(jmap.call("Email/set", update={email: patch})["updated"]) == [email]
            assert list(user.open(b"Other").ids().values()) == [email]
        assert inbox.ids() == {}

    def test_jmap_reports_a_copy_as_created_and_destroys_it_alone(self, user):
        inbox, jmap = user.open(), user.jmap()
        state = jmap.call("Email/get", ids=[])["state"]
        inbox.transfer(b"UID COPY 1 INBOX")
        ids = inbox.ids()
        assert ids[2] in jmap.call("Email/changes", sinceState=state)["created"]
        assert jmap.call("Email/set", destroy=[ids[1]])["destroyed"] == [ids[1]]
        assert inbox.messages() == {2: SMALL}

    @pytest.mark.parametrize("is_copy_first", [False, True], ids=["original-first", "copy-first"])
    @pytest.mark.parametrize("message, recipients", [(SMALL, 1), (BODILESS, 1), (LARGE, 1), (SMALL, 2), (LARGE, 2)],
                             ids=["small", "bodiless", "large", "small-to-two", "large-to-two"])  # fmt: skip
    def test_content_stays_until_its_last_message_is_expunged(self, store, make_user, message, recipients, is_copy_first):
        before = store.content_ids()
        user, *others = [make_user() for _ in range(recipients)]
        user.deliver(message, also_to=others)
        inbox = user.open()
        assert inbox.transfer(b"UID COPY 1 INBOX") == [(1, 2)]
        # (owner, UID) in the order of removal: the copy either outlives everything that was delivered, or goes first.
        delivered = [(owner, 1) for owner in (user, *others)]
        holders = [(user, 2), *delivered] if is_copy_first else [*delivered, (user, 2)]
        while holders:
            owner, uid = holders.pop(0)
            owner.open().expunge(uid)
            store.await_removals()
            for owner in (user, *others):  # the second node has not cached this content before the first removal
                assert owner.open(node=1).messages() == {uid: message for holder, uid in holders if holder is owner}
            assert [data for _, data in user.maildrop()] == [message for holder, _ in holders if holder is user]
        deadline = time.monotonic() + 30
        while left := store.content_ids() - before:
            assert time.monotonic() < deadline, f"content without a message: {left}"
            time.sleep(0.05)

    def test_each_copy_counts_against_the_quota(self, store, user):
        store.nodes[0].cli("quota", "set", user.name, "--messages", "3")
        inbox = user.open()
        for count in (2, 3):
            inbox.transfer(b"UID COPY 1 INBOX")
            assert user.usage() == count
        with pytest.raises(Refused, match="OVERQUOTA"):
            inbox.command(b"UID COPY 1 INBOX")
        assert len(inbox.transfer(b"UID MOVE 2 INBOX")) == 1, "a MOVE needs no free quota"
        assert user.usage() == len(inbox.flags()) == 3
        inbox.expunge(1)
        assert user.usage() == 2
        inbox.command(b"STATUS INBOX (MESSAGES SIZE)")
        [counts] = [line.words[3] for line in inbox.lines if line.words[1] == b"STATUS"]
        assert [int(count) for count in counts[1::2]] == [2, sum(map(int, inbox.fetch(b"RFC822.SIZE").values()))]

    @pytest.mark.parametrize("target", [b"Other", b"INBOX"])
    def test_concurrent_copies_from_two_nodes_add_two_messages(self, user, target):
        for _ in range(9):
            user.deliver()
        sessions = [user.open(node=node) for node in (0, 1)]
        uids = list(sessions[0].flags())
        expected = list(uids) if target == b"INBOX" else []
        for uid in uids:
            tags = [session.send(b"UID COPY %d %s" % (uid, target)) for session in sessions]
            for session, tag in zip(sessions, tags, strict=True):
                [(source, copy)] = copied_pairs(session, session.finish(tag))
                assert source == uid
                expected.append(copy)
        for node in (0, 1):
            there = user.open(target, node)
            assert list(there.messages().items()) == [(uid, SMALL) for uid in sorted(expected)]
            assert len(set(there.ids().values())) == len(expected)

    def test_the_store_is_consistent_with_copies_and_after_their_removal(self, store, user):
        inbox = user.open()
        for command in (b"COPY 1 INBOX", b"COPY 1:2 Other", b"COPY 1:2 Other", b"MOVE 2 INBOX", b"MOVE 1 Other"):
            inbox.command(command)
        assert len(user.open(b"Other", node=1).messages()) == 5
        store.assert_consistent()
        inbox.command(b"DELETE Other")
        store.await_removals()
        assert list(user.open(node=1).messages().values()) == [SMALL]
        store.assert_consistent()
