# SPDX-License-Identifier: Apache-2.0
"""Flags in a keyspace that Posthouse shares with a James that serves IMAP. James changes them as its CassandraMessageMapper does: what is
listed is read, the truth (imapUidTable) is set on condition that its MODSEQ is still that, then the listing (messageIdTable) and the
lists of one flag each. What counts in the end is the truth, and everything else says the same."""

import random
import threading
import time
import uuid

import pytest
from cassandra.query import SimpleStatement
from one_node import DOMAIN

from support.account import Account
from support.imap import Client
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
MAIL = b"From: a@example.net\r\nSubject: flagged\r\n\r\nbody\r\n"
COLUMNS = {b"\\Answered": "flaganswered", b"\\Deleted": "flagdeleted", b"\\Draft": "flagdraft", b"\\Flagged": "flagflagged",
           b"\\Seen": "flagseen"}  # fmt: skip


class James:
    """One mailbox, by the driver of James's own statements."""

    def __init__(self, session, keyspace, user):
        self.session, self.keyspace = session, keyspace
        [row] = self.run("SELECT mailboxId FROM .mailboxPathV3 WHERE namespace = '#private' AND user = %s AND mailboxName = 'INBOX'", user)
        self.mailbox = row.mailboxid

    def run(self, text, *values):
        return list(self.session.execute(SimpleStatement(text.replace(" .", f" {self.keyspace}.")), values, timeout=60))

    def next_modseq(self):
        while True:
            [row] = self.run("SELECT nextModseq FROM .modseq WHERE mailboxId = %s", self.mailbox)
            if self.run("UPDATE .modseq SET nextModseq = %s WHERE mailboxId = %s IF nextModseq = %s", row.nextmodseq + 1, self.mailbox,
                        row.nextmodseq)[0].applied:  # fmt: skip
                return row.nextmodseq + 1

    def listed(self):
        """{uid: row} of whole rows; what a late change left of one has no messageId, and James passes over it, too."""
        rows = self.run("SELECT * FROM .messageIdTable WHERE mailboxId = %s", self.mailbox)
        return {row.uid: row for row in rows if row.messageid is not None}

    def truth(self, row):
        found = self.run("SELECT * FROM .imapUidTable WHERE messageId = %s AND mailboxId = %s AND uid = %s", row.messageid, self.mailbox,
                         row.uid)  # fmt: skip
        return found[0] if found else None

    def set_truth(self, row, column, value):
        """The MODSEQ that the message has then, and whether the flag changed; (None, False) if it is gone."""
        while row is not None:
            if getattr(row, column) == value:
                return row.modseq, False
            modseq = self.next_modseq()
            if self.run(f"UPDATE .imapUidTable SET modSeq = %s, {column} = %s WHERE messageId = %s AND mailboxId = %s AND uid = %s IF modSeq = "
                        "%s", modseq, value, row.messageid, self.mailbox, row.uid, row.modseq)[0].applied:  # fmt: skip
                return modseq, True
            row = self.truth(row)
        return None, False

    def set_listed(self, uid, column, value, modseq):
        self.run(f"UPDATE .messageIdTable SET modSeq = %s, {column} = %s WHERE mailboxId = %s AND uid = %s", modseq, value, self.mailbox, uid)

    def store(self, uid, column, value):
        modseq, has_changed = self.set_truth(self.listed()[uid], column, value)
        if not has_changed:
            return
        self.set_listed(uid, column, value, modseq)
        if column == "flagseen":
            self.run(f"UPDATE .mailboxCounters SET unseen = unseen {'-' if value else '+'} 1 WHERE mailboxId = %s", self.mailbox)
            self.set_list("firstUnseen", uid, not value)
        elif column == "flagdeleted":
            self.set_list("messageDeleted", uid, value)

    def set_list(self, table, uid, is_in):
        if is_in:
            self.run(f"INSERT INTO .{table} (mailboxId, uid) VALUES (%s, %s)", self.mailbox, uid)
        else:
            self.run(f"DELETE FROM .{table} WHERE mailboxId = %s AND uid = %s", self.mailbox, uid)

    def uids_in(self, table):
        return {row.uid for row in self.run(f"SELECT uid FROM .{table} WHERE mailboxId = %s", self.mailbox)}

    def expunge(self, row):
        self.run("DELETE FROM .imapUidTable WHERE messageId = %s AND mailboxId = %s AND uid = %s", row.messageid, self.mailbox, row.uid)
        self.run("DELETE FROM .messageIdTable WHERE mailboxId = %s AND uid = %s", self.mailbox, row.uid)
        self.run("DELETE FROM .pop3metadata WHERE mailboxId = %s AND messageId = %s", self.mailbox, row.messageid)


@pytest.fixture(scope="module")
def server(make_keyspace):
    with Server(make_keyspace(profile="lwt", shared_with_james=True)) as running:
        running.domain_add(DOMAIN)
        yield running


@pytest.fixture
def owner(server):
    account = Account(server, f"{uuid.uuid4().hex[:8]}@{DOMAIN}", PASSWORD)
    server.user_add(account.user, account.password)
    return account


@pytest.fixture
def open_james(server, session, owner):
    return lambda: James(session, server.config["cassandra"]["keyspace"], owner.user)


def log_in(owner):
    client = Client(owner.server.address("imap"), owner.user, owner.password)
    client.select(b"INBOX")
    return client


def assert_agreed(james):
    """The listing and James's lists say what is true; that is returned, {uid: columns that are set}."""
    flags = {}
    for uid, row in james.listed().items():
        truth = james.truth(row)
        flags[uid] = {column for column in COLUMNS.values() if getattr(truth, column)}
        assert {column for column in COLUMNS.values() if getattr(row, column)} == flags[uid], (uid, row, truth)
        assert (row.modseq, row.userflags) == (truth.modseq, truth.userflags)
    assert james.uids_in("firstUnseen") == {uid for uid, columns in flags.items() if "flagseen" not in columns}
    assert james.uids_in("messageDeleted") == {uid for uid, columns in flags.items() if "flagdeleted" in columns}
    return flags


def unseen(james):
    return james.run("SELECT unseen FROM .mailboxCounters WHERE mailboxId = %s", james.mailbox)[0].unseen


def test_james_lists_what_we_flag(owner, open_james):
    owner.deliver(MAIL, MAIL, MAIL)
    james = open_james()
    with log_in(owner) as client:
        client.command(b"STORE 1:2 +FLAGS (\\Seen \\Deleted $Work)")
        client.command(b"STORE 2 -FLAGS (\\Deleted)")
        client.command(b"STORE 2 -FLAGS (\\Seen)")
        client.append(b"INBOX", MAIL, b"\\Deleted \\Flagged $Home")
        client.append(b"INBOX", MAIL, b"\\Seen")
    flags = assert_agreed(james)
    assert flags == {1: {"flagseen", "flagdeleted"}, 2: set(), 3: set(), 4: {"flagdeleted", "flagflagged"}, 5: {"flagseen"}}
    assert unseen(james) == 3
    [row] = james.run("SELECT userFlags FROM .applicableFlag WHERE mailboxId = %s", james.mailbox)
    assert set(row.userflags) == {"$Work", "$Home"}


def test_counters_follow_many_messages_at_once(owner, open_james):
    owner.deliver(*[MAIL] * 150)
    james = open_james()

    def counted(*wanted):
        """Nobody waits for counters."""
        deadline = time.monotonic() + 60
        while (found := tuple(james.run("SELECT count, unseen FROM .mailboxCounters WHERE mailboxId = %s", james.mailbox)[0])) != wanted:
            assert time.monotonic() < deadline, found
            time.sleep(0.05)

    counted(150, 150)
    with log_in(owner) as client:
        client.command(b"STORE 1:120 +FLAGS.SILENT (\\Seen)")
        counted(150, 30)
        client.command(b"STORE 11:140 +FLAGS.SILENT (\\Deleted)")
        client.command(b"EXPUNGE")
    counted(20, 10)


def test_flags_that_both_change_at_once_all_stay(owner, open_james):
    """James has Answered and Flagged, two of our sessions have Seen and Draft, and all have the same five messages."""
    count, rounds = 5, 6
    owner.deliver(*[MAIL] * count)
    james = open_james()
    failures = []

    def guarded(work):
        try:
            work()
        except Exception as error:  # pylint: disable=broad-exception-caught
            failures.append(error)

    def by_james():
        dice = random.Random(7)
        for turn in range(rounds):
            for uid in dice.sample(range(1, count + 1), count):
                for column in ("flaganswered", "flagflagged"):
                    james.store(uid, column, turn % 2 == 1)

    def by_imap(flag):
        with log_in(owner) as client:
            for turn in range(rounds):
                client.command(b"STORE 1:%d %cFLAGS (%s)" % (count, b"-+"[turn % 2], flag))

    threads = [threading.Thread(target=guarded, args=(work,)) for work in (
        by_james, lambda: by_imap(b"\\Seen"), lambda: by_imap(b"\\Draft"))]  # fmt: skip
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert failures == []
    assert assert_agreed(james) == {uid: {"flaganswered", "flagflagged", "flagseen", "flagdraft"} for uid in range(1, count + 1)}


def test_a_listing_that_james_left_behind_is_mended(owner, open_james):
    """James ended between the truth and the listing: its own retries from the listing would never succeed."""
    owner.deliver(MAIL, MAIL)
    james = open_james()
    row = james.listed()[1]
    assert james.set_truth(row, "flagflagged", True)[1]
    with log_in(owner) as client:
        client.command(b"STORE 1:2 +FLAGS (\\Answered)")
        client.command(b"FETCH 1:2 (FLAGS)")
        assert client.mailbox.messages[0].flags == {b"\\Answered", b"\\Flagged"}
    assert assert_agreed(james) == {1: {"flaganswered", "flagflagged"}, 2: {"flaganswered"}}


def test_what_is_expunged_does_not_come_back_by_a_flag(owner, open_james):
    owner.deliver(MAIL, MAIL, MAIL)
    james = open_james()
    rows = james.listed()
    with log_in(owner) as client:
        # James takes the first away while our client marks all.
        james.expunge(rows[1])
        client.command(b"STORE 1:3 +FLAGS (\\Flagged)")
        assert james.truth(rows[1]) is None
        assert set(james.listed()) == {2, 3}
        # We take the second away; James has read it before, and comes late: to the truth, and with the listing alone.
        client.command(b"UID STORE 2 +FLAGS (\\Deleted)")
        rows = james.listed()
        client.command(b"UID EXPUNGE 2")
        assert james.set_truth(rows[2], "flagseen", True) == (None, False)
        james.set_listed(2, "flagseen", True, rows[2].modseq + 1)
        assert james.truth(rows[2]) is None
        assert set(james.listed()) == {3}
    with log_in(owner) as client:
        client.command(b"FETCH 1:* (UID FLAGS)")
        assert client.mailbox.uids() == [3]
        client.command(b"STATUS INBOX (MESSAGES UNSEEN)")
        assert b"MESSAGES 1 UNSEEN 1" in client.lines[0].octets
    assert owner.count() == 1
