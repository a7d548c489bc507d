# SPDX-License-Identifier: Apache-2.0
"""Imports with UIDLs, text searches and a cold SELECT do not read a whole mailbox. A relay counts what Cassandra returns."""

import contextlib
import itertools
import json
import re
import time
import types
import uuid

import pytest
from one_node import DATACENTER, DOMAIN, key_of, on_cassandra
from table_meter import TableMeter
from test_jmap import LISTENERS

from support import preload
from support.account import Account
from support.generator import Generator
from support.imap import Client
from support.jmap import Jmap
from support.posthouse import Server

LONG_CASES = r"\[lwt-free\]"  # see tests/conftest.py

PASSWORD = "correct-horse-battery"
SNAPSHOT_MIN = 500  # PH_SNAPSHOT_MESSAGES_MIN
SNAPSHOT_PART = 4096
PROFILES = ["deferred", "lwt", "lwt-free"]
validities = itertools.count(1600000000)


def wait_for(condition):
    deadline = time.monotonic() + 300
    while not (value := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.2)
    return value


class Site:
    """A server that reaches its keyspace through the meter."""

    def __init__(self, server, meter, session):
        self.server, self.meter, self.session = server, meter, session
        self.keyspace = server.config["cassandra"]["keyspace"]
        self.seconds_ahead = 0
        self.profile = server.config["cassandra"]["profile"]

    def cql(self, text, *values):
        return list(self.session.execute(text.replace(" .", f" {self.keyspace}."), values, timeout=120))

    def account(self):
        account = Account(self.server, f"{uuid.uuid4().hex[:8]}@{DOMAIN}", PASSWORD)
        self.server.user_add(account.user, PASSWORD)
        return account

    def inbox(self, account):
        [(inbox,)] = self.cql("SELECT mailboxId FROM .mailboxPathV3 WHERE namespace = '#private' AND user = %s "
                              "AND mailboxName = 'INBOX'", account.user)
        return inbox

    def imap(self, account):
        return Client(self.server.address("imap", "none"), account.user, PASSWORD)

    def restart(self, seconds_ahead=0):
        self.server.stop()
        self.seconds_ahead = seconds_ahead
        self.server.prefix = preload.prefix(preload.CLOCK_OFFSET, self.server.directory, CLOCK_OFFSET_SECONDS=seconds_ahead)
        self.server.start()

    def index_status(self):
        return json.loads(self.server.cli("--json", "index", "status").stdout)

    def indexed(self, inbox):
        """Returns the number of entries of a mailbox once the indexer is idle."""
        wait_for(lambda: self.index_status()["state"] == "ready")
        return sum(count for (count,) in self.cql("SELECT messages FROM .textindex WHERE mailboxId = %s", inbox))


@pytest.fixture(scope="module")
def sites(kept_keyspaces, node, shared_session):
    """sites(profile) -> the Site of that profile."""
    made = {}
    with kept_keyspaces.maker() as make_keyspace, contextlib.ExitStack() as stack:
        meter = stack.enter_context(contextlib.closing(TableMeter(node, shared_session, DATACENTER)))

        def site(profile):
            if profile not in made:
                settings = on_cassandra(meter, make_keyspace(profile=profile)["cassandra"]["keyspace"], profile=profile)
                settings["store"]["text_index_percent"] = 100
                imap = [] if profile == "lwt-free" else [{"protocol": "imap", "address": "127.0.0.1:0", "tls": "none"}]
                server = stack.enter_context(Server(settings, listeners=LISTENERS + imap))
                server.domain_add(DOMAIN)
                made[profile] = Site(server, meter, shared_session)
            if made[profile].seconds_ahead:
                made[profile].restart()
            return made[profile]

        yield site


def import_maildir(account, directory, uidls):
    """Imports one message for each UIDL, and returns the exit code."""
    source = directory / uuid.uuid4().hex
    (source / "cur").mkdir(parents=True)
    lines = []
    for number, uidl in enumerate(uidls):
        name = f"{1600000000 + number}.{source.name}"
        (source / "cur" / f"{name}:2,").write_bytes(b"Subject: %s\r\n\r\nText\r\n" % name.encode())
        lines.append(f"{number + 1} P{uidl} :{name}\n")
    (source / "dovecot-uidlist").write_text(f"3 V{next(validities)} N{len(uidls) + 1}\n" + "".join(lines), encoding="ascii")
    return account.server.cli("import", account.user, str(source), check=False, timeout=600).returncode


def uidls_of(account):
    with account.pop3() as client:
        return [line.split()[1].decode() for line in client.uidl()[1]]


# ---- UIDLs ----


@pytest.mark.parametrize("profile", PROFILES)
def test_an_import_reads_the_same_whatever_the_maildrop_holds(sites, tmp_path, profile):
    site = sites(profile)
    costs = []
    for size in (5, 50):
        account = site.account()
        assert import_maildir(account, tmp_path, [f"old{number}" for number in range(size)]) == 0
        with site.meter.measure("pop3metadata", "pop3uidl") as cost:
            assert import_maildir(account, tmp_path, [f"new{number}" for number in range(5)]) == 0
        # At most twice per import, the first page of the maildrop shows whether the mailbox is empty. The inventory lists it once.
        assert cost.rows["pop3metadata"] <= 3 * size + 5
        costs.append((cost.reads, cost.rows["pop3uidl"]))
        assert {"old0", "new4"} <= set(uidls_of(account))
    # One read for each message, and one for the batch, which shows that the index is complete.
    assert costs[0] == costs[1] and costs[0][0]["pop3uidl"] == 5 + 1
    assert not [text for text in site.meter.executed if "uidl = ? ALLOW FILTERING" in text]


@pytest.mark.parametrize("profile", PROFILES)
def test_uidls_stay_unique(sites, tmp_path, profile):
    site = sites(profile)
    account = site.account()

    def imported():
        uidls = uidls_of(account)
        assert len(set(uidls)) == len(uidls)
        return sorted(uidl for uidl in uidls if len(uidl) == 1)

    assert import_maildir(account, tmp_path, "aab") == 65  # within one batch
    assert import_maildir(account, tmp_path, "bc") == 65
    assert imported() == ["a", "b", "c"]
    # The index has expired.
    site.cql("DELETE FROM .pop3uidl WHERE mailboxId = %s", site.inbox(account))
    assert import_maildir(account, tmp_path, "cd") == 65
    assert imported() == ["a", "b", "c", "d"]
    # The UIDL of a deleted message is free again.
    position = uidls_of(account).index("a") + 1
    with account.pop3() as client:
        client.dele(position)
    assert import_maildir(account, tmp_path, "a") == 0
    assert imported() == ["a", "b", "c", "d"] and account.count() == 7


# ---- Text search ----

RARE = "Subject: rare\r\nContent-Type: text/plain; charset=utf-8\r\n\r\nThe Zyxwvütsrq invoices\r\n".encode()
KINDS = 4  # of blocks
TEXT_TABLES = ("content", "textindex", "textblock")


def searchable(site, size):
    """Returns an account with SIZE messages, of which the last has a rare word."""
    account = site.account()
    account.deliver(*(b"Subject: number %d\r\n\r\nAn ordinary text about item %d.\r\n" % (n, n) for n in range(size - 1)), RARE)
    return account


def query(account, text):
    with Jmap(account.server.address("jmap", "none"), account.user, PASSWORD) as jmap:
        return jmap.call("Email/query", filter={"text": text})["ids"]


def search(client, key, text):
    return client.search(b"SEARCH CHARSET UTF-8 %s {%d+}\r\n%s" % (key, len(text), text))


def test_a_search_opens_only_the_candidates(sites):
    site = sites("deferred")
    costs = []
    for size in (15, 150):
        account = searchable(site, size)
        site.server.cli("index", "rebuild", account.user, timeout=600)
        assert site.indexed(site.inbox(account)) == size
        with site.imap(account) as client:
            client.select(b"INBOX")
            search(client, b"BODY", b"fills the cache")
            query(account, "fills")
            with site.meter.measure(*TEXT_TABLES) as cost:
                assert search(client, b"BODY", "XWVÜTS".encode()) == [size]
                assert len(query(account, "xwvüts")) == 1
        assert cost.reads["textblock"] == 0 and cost.rows["textindex"] <= cost.reads["textindex"] * KINDS
        costs.append((cost.reads["content"], cost.rows["content"]))
    assert costs[0] == costs[1]


@pytest.mark.parametrize("profile", PROFILES)
def test_entries_come_with_a_search_and_go_with_their_mail(sites, profile):
    site = sites(profile)
    account = searchable(site, 55)
    inbox = site.inbox(account)
    [first] = query(account, "zyxwv")
    assert site.indexed(inbox) == 55
    account.deliver(RARE)  # found although it has no entry
    assert len(query(account, "zyxwv")) == 2
    with Jmap(site.server.address("jmap", "none"), account.user, PASSWORD) as jmap:
        assert jmap.call("Email/set", destroy=[first])["destroyed"]
    assert site.indexed(inbox) == 54
    blocks = [block for (block,) in site.cql("SELECT block FROM .textindex WHERE mailboxId = %s", inbox)]
    assert len(blocks) == 3  # of the bodies, the headers and the fields
    assert all(site.cql("SELECT id FROM .textblock WHERE id = %s", block) for block in blocks)
    site.server.user_remove(account.user)
    assert site.indexed(inbox) == 0 and not any(site.cql("SELECT id FROM .textblock WHERE id = %s", block) for block in blocks)


@pytest.mark.long
def test_results_do_not_depend_on_the_index(sites):
    site = sites("deferred")
    account = site.account()
    messages = list(Generator(33).messages(40))
    account.deliver(*messages, RARE)
    inbox = site.inbox(account)
    words = sorted({word for message in messages for word in re.findall(rb"[A-Za-z]{5,12}", message[:1500])})
    needles = [b"voice", b"ZY", "ütsrq IN".encode(), b"no such words", *(word[1:] for word in words[:: len(words) // 2])]

    def results():
        with site.imap(account) as client:
            client.select(b"INBOX")
            return [search(client, key, needle) for needle in needles for key in (b"TEXT", b"NOT BODY")]

    expected = results()
    assert 41 in expected[0] and site.indexed(inbox) == 0  # too few messages to index on its own
    site.server.cli("index", "rebuild", account.user)
    assert site.indexed(inbox) == 41 and results() == expected
    blocks = site.cql("SELECT block FROM .textindex WHERE mailboxId = %s", inbox)
    site.server.cli("index", "rebuild", timeout=600)
    rebuilt = site.cql("SELECT block FROM .textindex WHERE mailboxId = %s", inbox)
    assert site.indexed(inbox) == 41 and not set(blocks) & set(rebuilt)
    status = site.index_status()
    assert status["mailboxes"] >= 1 and status["messages"] >= 41 and status["bytes"] > 0
    # A damaged block counts as missing. The server has not read the new ones yet.
    [(entries,)] = site.cql("SELECT data FROM .textblock WHERE id = %s", rebuilt[0].block)
    site.cql("UPDATE .textblock SET data = %s WHERE id = %s", entries[:40] + bytes(len(entries) - 40), rebuilt[0].block)
    assert results() == expected


# ---- Cold SELECT ----

SELECT_TABLES = ("messageidtable", "viewsnapshot")


def listed_mailbox(site, size):
    """Returns an account whose INBOX lists SIZE messages of yesterday. They have no content, which SELECT does not read."""
    account = site.account()
    account.deliver(RARE)
    inbox = site.inbox(account)
    first = key_of(time.time() - 86400) if site.profile == "deferred" else 2
    for start in range(0, size - 1, 100):
        site.cql("BEGIN UNLOGGED BATCH " + "".join(
            "INSERT INTO .messageIdTable (mailboxId, uid, messageId, modSeq, flagDraft, flagSeen, fullContentOctets, internalDate) "
            f"VALUES ({inbox}, {first + n}, {uuid.uuid1()}, 1, false, {n % 3 == 0}, {100 + n}, {1600000000000 + n}); "
            for n in range(start, min(start + 100, size - 1))) + "APPLY BATCH")
    if site.profile == "lwt":
        site.cql("UPDATE .messageCounter SET nextUid = %s WHERE mailboxId = %s", size, inbox)
    return account


def cold_select(site, account, seconds_ahead=0):
    """Restarts the server. Returns the cost of SELECT, and all that the view then reports."""
    site.restart(seconds_ahead)
    with site.imap(account) as client:
        with site.meter.measure(*SELECT_TABLES) as cost:
            client.select(b"INBOX", how=b"EXAMINE")
        lines = [line.octets for line in client.lines if re.search(rb"EXISTS|UIDNEXT|HIGHESTMODSEQ|UNSEEN", line.octets)]
        client.command(b"FETCH 1:* (UID FLAGS MODSEQ RFC822.SIZE INTERNALDATE EMAILID)")
        lines += [line.octets for line in client.lines]
    return types.SimpleNamespace(cost=cost, lines=lines, rows=sum(cost.rows.values()), bytes=sum(cost.bytes.values()))


def wait_for_snapshot(site, account):
    wait_for(lambda: site.cql("SELECT part FROM .viewsnapshot WHERE mailboxId = %s AND part = 0", site.inbox(account)))


def damage_and_select(site, account, seconds_ahead):
    inbox = site.inbox(account)
    site.restart(seconds_ahead)  # ends the writes in the background
    [(written,)] = site.cql("SELECT writetime(data) FROM .viewsnapshot WHERE mailboxId = %s AND part = 1", inbox)
    site.cql("UPDATE .viewsnapshot USING TIMESTAMP %s SET data = 0x00 WHERE mailboxId = %s AND part = 1", written + 1, inbox)
    return cold_select(site, account, seconds_ahead)


@pytest.mark.parametrize("profile", ["deferred", "lwt"])
def test_a_cold_select_reads_a_snapshot(sites, profile):
    site = sites(profile)
    ahead = 40 if profile == "lwt" else 0  # there a snapshot needs 30 seconds without a change
    sizes = (SNAPSHOT_MIN + 10, 10 * (SNAPSHOT_MIN + 10))
    rows = []
    for size in sizes:
        account = listed_mailbox(site, size)
        full = cold_select(site, account, ahead)
        wait_for_snapshot(site, account)
        stored = cold_select(site, account, ahead)
        assert full.rows >= size and stored.lines == full.lines
        assert stored.cost.rows["viewsnapshot"] == 2 + size // SNAPSHOT_PART
        assert stored.bytes < full.bytes / 3
        # Each thousand messages made a batch, and the last 99 are read.
        rows.append(stored.cost.rows["messageidtable"] - (size // 1000 if profile == "deferred" else 0))
    assert rows[0] == rows[1]


@pytest.mark.parametrize("profile", ["deferred", "lwt"])
def test_changes_after_a_snapshot_are_seen(sites, profile):
    site = sites(profile)
    account = listed_mailbox(site, SNAPSHOT_MIN + 10)
    account.deliver(RARE, RARE)
    before = cold_select(site, account, 40)
    wait_for_snapshot(site, account)
    with site.imap(account) as client:
        client.select(b"INBOX")
        client.command(b"STORE * +FLAGS (\\Deleted)")
        client.command(b"EXPUNGE")
        client.command(b"STORE * +FLAGS (\\Flagged Tea)")
        client.append(b"INBOX", RARE, flags=b"Coffee")
    # These two have no MODSEQ yet in profile deferred.
    with account.pop3() as client:
        client.dele(1)
    account.deliver(RARE)
    after = cold_select(site, account, 80)
    assert after.lines != before.lines and re.search(rb"(?s)Tea.*Coffee", b"".join(after.lines[-4:]))
    if profile == "deferred":
        assert after.rows < 100
    damaged = damage_and_select(site, account, 80)
    assert damaged.rows > SNAPSHOT_MIN and damaged.lines == after.lines
    inbox = site.inbox(account)
    site.restart(80)
    site.server.user_remove(account.user)
    assert not site.cql("SELECT part FROM .viewsnapshot WHERE mailboxId = %s", inbox)


@pytest.mark.long
def test_the_rows_of_a_bulk_import_are_not_read_forever(sites):
    site = sites("deferred")
    account = site.account()
    account.deliver(*[RARE] * (SNAPSHOT_MIN + 10))
    first = cold_select(site, account)
    wait_for_snapshot(site, account)
    assert cold_select(site, account, 150).rows > SNAPSHOT_MIN
    last = cold_select(site, account, 150)
    assert last.rows < 10 and last.lines == first.lines
