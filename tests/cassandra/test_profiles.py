# SPDX-License-Identifier: Apache-2.0
"""A keyspace gets another profile: what clients see before, on the way and behind it. What profile deferred makes of mail that it finds is in
test_deferred.py."""

import collections
import contextlib
import copy
import itertools
import json
import random
import re
import signal
import smtplib
import socket
import struct
import subprocess
import threading
import time
import types
from concurrent.futures import ThreadPoolExecutor

import pytest
from one_node import DATACENTER, DOMAIN, FORMAT, key_of, settings_of

from support import cql_relay
from support.account import Account
from support.imap import Client, Refused
from support.jmap import Jmap
from support.posthouse import Server

PASSWORD = "correct-horse-battery"
OLD_KEYS = 2**32


def message(number):
    return b"From: a@example.net\r\nSubject: number %d\r\n\r\nThis is message %d.\r\n" % (number, number)


def new_account(server, name):
    account = Account(server, f"{name}@{DOMAIN}", PASSWORD)
    server.user_add(account.user, account.password)
    return account


def imap(account):
    return Client(account.server.address("imap"), account.user, account.password)


def select(client, name):
    """Comes again where the server asks for that: copies that were made just before the profile changed wait for a minute."""
    deadline = time.monotonic() + 120
    for refusals in itertools.count():
        try:
            client.select(name)
            return refusals
        except Refused as refused:
            assert b"[UNAVAILABLE]" in refused.args[0] and time.monotonic() < deadline, refused
            time.sleep(1)


def seen(account, name=b"INBOX"):
    """All that a mail program may keep of a mailbox."""
    with imap(account) as client:
        refusals = select(client, name)
        codes = {key: int(value) for line in client.lines for key, value in re.findall(rb"\[(\w+) (\d+)\]", line.octets)}
        found = {}
        if client.mailbox.messages:
            client.command(b"FETCH 1:* (UID FLAGS MODSEQ INTERNALDATE BODY.PEEK[])")
            for _, items in client.fetched:
                if b"BODY[]" in items:
                    flags = frozenset(items[b"FLAGS"]) - {b"\\Recent"}
                    found[int(items[b"UID"])] = (flags, int(items[b"MODSEQ"][0]), items[b"INTERNALDATE"], items[b"BODY[]"])
        assert len(found) == len(client.mailbox.messages)
        return types.SimpleNamespace(
            validity=codes[b"UIDVALIDITY"], uid_next=codes[b"UIDNEXT"], highest=codes[b"HIGHESTMODSEQ"], messages=found,
            refusals=refusals)


def assert_kept(before, now, new=0):
    """NOW is BEFORE, with that many messages more, and keeps what was promised."""
    assert now.validity == before.validity
    assert {uid: now.messages.get(uid) for uid in before.messages} == before.messages
    more = sorted(set(now.messages) - set(before.messages))
    assert len(more) == new
    assert all(uid >= before.uid_next for uid in more)
    assert now.uid_next > max(now.messages, default=0) and now.uid_next >= before.uid_next
    assert now.highest >= before.highest
    assert all(now.messages[uid][1] > before.highest for uid in more)


class Moving:
    """A keyspace whose profile changes, and a server that follows."""

    def __init__(self, settings):
        self.settings = settings
        self.keyspace = settings["cassandra"]["keyspace"]
        self.server = Server(settings).start()
        self.server.domain_add(DOMAIN)

    def command(self, profile, *words):
        return [self.server.binary, "--config", self.server.config_path, *words, "schema", "upgrade", "--profile", profile]

    def configure(self, profile):
        self.server.config["cassandra"]["profile"] = profile
        self.server.write_config()

    def go_over(self, profile):
        """While nobody serves, to its end."""
        self.server.stop()
        said = self.server.cli("schema", "upgrade", "--profile", profile, timeout=300).stdout.decode()
        self.configure(profile)
        self.server.start()
        return said

    def begin(self, profile):
        """As soon as servers may start one does; the command, which goes on."""
        self.server.stop()
        self.configure(profile)
        process = subprocess.Popen(self.command(profile), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        for line in process.stdout:
            if b"can now start" in line:
                break
        else:
            raise AssertionError(f"the command ended with {process.wait()}")
        return process


@pytest.fixture
def moving(make_keyspace):
    made = []

    def make(profile, **sections):
        made.append(Moving(make_keyspace(profile=profile) | sections))
        return made[-1]

    yield make
    for one in made:
        one.server.close()


def old_keys(session, keyspace):
    """How many rows have keys that are no UIDs, in the truth and in the lists."""
    truth = [row for row in session.execute(f"SELECT uid, flagdraft FROM {keyspace}.imapuidtable")
             if row.uid >= OLD_KEYS and row.flagdraft is not None]  # fmt: skip
    lists = [row for row in session.execute(f"SELECT uid, messageid FROM {keyspace}.messageidtable")
             if row.uid >= OLD_KEYS and row.messageid is not None]  # fmt: skip
    return len(truth), len(lists)


def settings(session, keyspace):
    return {name: value.removesuffix(f"/{FORMAT}") for name, value in settings_of(session, keyspace).items()}


def fill(account, has_folder=False):
    """Mail that was looked at, with flags and deletions; and copies of some in another mailbox."""
    account.deliver(*[message(number) for number in range(12)])
    with imap(account) as client:
        client.select(b"INBOX")
        client.command(b"STORE 2 +FLAGS (\\Seen later)", may_expunge=False)
        client.command(b"STORE 3,5 +FLAGS (\\Deleted)", may_expunge=False)
        client.command(b"EXPUNGE")
        client.command(b"STORE 4 +FLAGS (\\Flagged)", may_expunge=False)
        if has_folder:
            client.command(b"CREATE folder")
            client.command(b"COPY 1:4 folder")
            client.select(b"folder")
            client.command(b"STORE 2 +FLAGS (\\Answered)", may_expunge=False)


@pytest.mark.long
def test_what_clients_know_stays_on_the_way_to_lwt_and_back(moving, session):
    one = moving("deferred")
    looked = new_account(one.server, "looked")
    never = new_account(one.server, "never")
    fill(looked, has_folder=True)
    never.deliver(*[message(number) for number in range(3)])
    before = {name: seen(looked, name) for name in (b"INBOX", b"folder")}
    looked.deliver(message(100), message(101))
    uidls = looked.uidl(), never.uidl()
    mail = looked.fetch(), never.fetch()

    said = one.go_over("lwt")
    assert "servers configured with this profile can now start" in said
    assert re.search(r"^all rows are keyed by UID: \d+ messages? in \d+ mailbox(es)?$", said, re.M), said
    assert old_keys(session, one.keyspace) == (0, 0)
    assert settings(session, one.keyspace).keys() == {"derived_complete", "derived_since", "identity", "profile", "shared_with_james"}
    assert (looked.uidl(), never.uidl()) == uidls
    assert (looked.fetch(), never.fetch()) == mail
    now = seen(looked)
    assert_kept(before[b"INBOX"], now, new=2)
    assert_kept(before[b"folder"], seen(looked, b"folder"))
    assert sorted(seen(never).messages) == [1, 2, 3]

    looked.deliver(message(102))
    with imap(looked) as client:
        client.select(b"INBOX")
        client.command(b"UID STORE %d +FLAGS (\\Deleted)" % min(now.messages), may_expunge=False)
        client.command(b"EXPUNGE")
    after = seen(looked)
    del now.messages[min(now.messages)]
    assert_kept(now, after, new=1)

    one.go_over("deferred")
    looked.deliver(message(103))
    assert_kept(after, seen(looked), new=1)
    assert_kept(before[b"folder"], seen(looked, b"folder"))
    assert len(looked.uidl()) == len(seen(looked).messages)
    last = seen(looked)
    one.go_over("lwt")
    assert_kept(last, seen(looked))
    assert old_keys(session, one.keyspace) == (0, 0)


def end_between_truth_and_list(session, keyspace):
    """What somebody leaves who is killed there: a message whose own row has its UID for a key, and the row that lists it the old one."""
    listed = next(row for row in session.execute(f"SELECT mailboxid, uid, messageid, modseq, imapuid FROM {keyspace}.messageidtable")
                  if row.messageid and row.imapuid and row.uid >= OLD_KEYS)  # fmt: skip
    key = (listed.messageid, listed.mailboxid, listed.uid)
    where = "WHERE messageid = %s AND mailboxid = %s AND uid = %s"
    row = session.execute(f"SELECT * FROM {keyspace}.imapuidtable {where}", key).one()._asdict()
    row.update(uid=listed.imapuid, modseq=listed.modseq)
    row = {name: value for name, value in row.items() if value is not None}
    assert session.execute(f"INSERT INTO {keyspace}.imapuidtable ({', '.join(row)}) VALUES ({', '.join(['%s'] * len(row))}) IF NOT EXISTS",
                           list(row.values())).was_applied  # fmt: skip
    assert session.execute(f"DELETE FROM {keyspace}.imapuidtable {where} IF EXISTS", key).was_applied


def test_a_server_takes_over_what_is_looked_at(moving, session):
    """The command ends as soon as servers may start."""
    one = moving("deferred")
    accounts = [new_account(one.server, f"taken{number}") for number in range(3)]
    for account in accounts:
        fill(account)
    before = [seen(account) for account in accounts]
    uidls = [account.uidl() for account in accounts]
    process = one.begin("lwt")
    process.kill()
    process.wait()
    one.server.start()
    assert settings(session, one.keyspace)["profile"] == "lwt"
    assert old_keys(session, one.keyspace)[0] > 0
    end_between_truth_and_list(session, one.keyspace)
    # POP3 and delivery first, then a look.
    with accounts[0].pop3() as client:
        client.dele(1)
    accounts[0].deliver(message(200))
    assert accounts[0].uidl()[:-1] == uidls[0][1:]
    now = seen(accounts[0])
    del before[0].messages[min(before[0].messages)]
    assert_kept(before[0], now, new=1)
    # A look first.
    assert_kept(before[1], seen(accounts[1]))
    accounts[1].deliver(message(201))
    assert_kept(before[1], seen(accounts[1]), new=1)
    # The rest is the command's, which may be given again while servers run.
    refused = one.server.cli("schema", "upgrade", "--profile", "deferred", check=False)
    assert refused.returncode == 65 and b"unfinished change to profile lwt" in refused.stderr
    one.server.cli("schema", "upgrade", "--profile", "lwt", timeout=300)
    assert old_keys(session, one.keyspace) == (0, 0)
    assert_kept(now, seen(accounts[0]))
    assert_kept(before[2], seen(accounts[2]))
    assert [account.uidl() for account in accounts[2:]] == uidls[2:]


def test_what_pop3_deletes_while_it_is_taken_over_is_in_no_list(moving, session):
    one = moving("deferred")
    account = new_account(one.server, "race")
    account.deliver(*[message(number) for number in range(300)])
    process = one.begin("lwt")
    process.kill()
    process.wait()
    one.server.start()
    with ThreadPoolExecutor() as pool, imap(account) as looker:
        with account.pop3() as client:
            for number in range(300):
                client.dele(number + 1)
            looked = pool.submit(select, looker, b"INBOX")
            await_true(lambda: old_keys(session, one.keyspace)[0] < 300, one.server)
        looked.result()
    one.server.cli("schema", "upgrade", "--profile", "lwt", timeout=300)
    assert account.count() == 0
    assert [row.uid for row in session.execute(f"SELECT uid, messageid FROM {one.keyspace}.messageidtable") if row.messageid] == []


@pytest.mark.long
def test_a_floor_of_an_earlier_time_hides_nothing(moving, session):
    """From where on lists are read is a key, and those of lwt are others."""
    one = moving("deferred")
    account = new_account(one.server, "floor")
    account.deliver(*[message(number) for number in range(5)])
    before = seen(account)
    one.go_over("lwt")
    now = time.time()
    floor = struct.pack(">4Q", int(now * 1000), key_of(now), 0, 0)
    mailbox = session.execute(f"SELECT DISTINCT mailboxId FROM {one.keyspace}.messageIdTable").one().mailboxid
    session.execute(f"INSERT INTO {one.keyspace}.pop3floor (mailboxId, listed) VALUES (%s, %s)", [mailbox, floor])
    one.go_over("deferred")
    account.deliver(message(5))
    assert_kept(before, seen(account), new=1)


@pytest.mark.long
def test_there_and_back_at_once_nobody_waits_for_what_was_expunged(moving):
    """Young mail behind a gap in the UIDs is held back, unless the log explains the gap; and the change empties that."""
    one = moving("lwt")
    account = new_account(one.server, "back")
    fill(account)
    before = seen(account)
    one.go_over("deferred")
    one.go_over("lwt")
    assert_kept(before, seen(account))


def test_nobody_may_have_it_open_meanwhile(moving, session):
    one = moving("deferred")
    session.execute(f"DROP TABLE IF EXISTS {one.keyspace}.expunged", timeout=60)
    account = new_account(one.server, "busy")
    account.deliver(*[message(number) for number in range(4)])
    table = session.execute(f"SELECT * FROM {one.keyspace}.messageidtable").all()
    said = json.loads(one.server.cli("--json", "schema", "upgrade", "--profile", "lwt", "--dry-run").stdout)
    texts = [finding["text"] for finding in said]
    assert "profile deferred changes to lwt" in texts and "no table expunged" in texts
    assert "1 mailbox has 4 messages" in texts
    assert "4 of them will be rekeyed by UID while the servers run" in texts
    assert any(re.fullmatch(rf"reload with the new profile, or stop, these servers first \(1\): .* \({one.server.process.pid}\)", text) for text in texts), texts
    refused = one.server.cli("schema", "upgrade", "--profile", "lwt", check=False)
    assert refused.returncode == 75
    assert f"({one.server.process.pid})".encode() in refused.stderr
    assert settings(session, one.keyspace).keys() == {"derived_complete", "derived_since", "identity", "profile", "shared_with_james"}
    assert session.execute(f"SELECT * FROM {one.keyspace}.messageidtable").all() == table
    one.server.restart()
    assert sorted(seen(account).messages) == [1, 2, 3, 4]
    assert b"no table" not in one.server.cli("schema", "upgrade", "--dry-run").stdout


@pytest.mark.long
def test_who_starts_while_it_changes_waits(moving, session):
    one = moving("deferred")
    one.server.stop()
    session.execute(f"INSERT INTO {one.keyspace}.settings (name, value) VALUES ('change', 'lwt')")
    refused = one.server.cli("serve", check=False)
    assert refused.returncode == 69 and b"unfinished profile change" in refused.stderr
    one.server.cli("schema", "upgrade", "--profile", "deferred")
    one.server.start()


def await_true(holds, server):
    deadline = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < deadline, server.log_tail()
        time.sleep(0.05)


def offer(session, server, profile):
    """The server has it in its configuration, and has said so."""
    server.config["cassandra"]["profile"] = profile
    server.write_config()
    server.reload()
    rows = f"SELECT executedOn, operation FROM {server.config['cassandra']['keyspace']}.tasks WHERE kind = 'presence'"
    await_true(lambda: any(f"({server.process.pid})" in (name or "") and to == profile for name, to in session.execute(rows)), server)


def profiles_served(server):
    return [line["profile"] for line in server.events("serving-again")]


def deliver_until(is_over, account, first):
    """The numbers that were acknowledged. A session that is slow may be sent away; no connection is ever refused."""
    done = []
    for number in itertools.count(first):
        if is_over.wait(0.05):
            return done
        with contextlib.suppress(smtplib.SMTPException), smtplib.LMTP(*account.server.address("lmtp", "none"), "client.example.net", timeout=120) as client:
            client.sendmail("a@example.net", [account.user], message(number))
            done.append(number)


def test_servers_follow_without_a_restart(moving, session):
    one = moving("lwt")
    account = new_account(one.server, "follows")
    fill(account)
    before = seen(account)
    is_over = threading.Event()
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("lmtp", "imap", "jmap")]
    with Server({**copy.deepcopy(one.settings), "sandbox": {"seccomp": "kill"}}, listeners) as other, ThreadPoolExecutor() as pool:
        servers = one.server, other
        offer(session, one.server, "deferred")
        refused = one.server.cli("schema", "upgrade", "--profile", "deferred", check=False)
        assert refused.returncode == 75 and re.findall(rb"\((\d+)\)", refused.stderr) == [b"%d" % other.process.pid]
        assert one.server.events("profile-changing") == []

        senders = [pool.submit(deliver_until, is_over, Account(server, account.user, PASSWORD), 100000 * (i + 1))
                   for i, server in enumerate(servers)]  # fmt: skip
        try:
            for done, profile in enumerate(("deferred", "lwt")):
                for server in servers:
                    offer(session, server, profile)
                with socket.create_connection(other.address("imap", "none"), timeout=60) as resting:
                    assert resting.recv(4096).startswith(b"* OK")
                    one.server.cli("schema", "upgrade", "--profile", profile, timeout=300)
                    assert b"* BYE" in resting.makefile("rb").read()
                for server in servers:
                    await_true(lambda: profiles_served(server)[done:] == [profile], server)
                    assert json.loads(server.cli("--json", "status").stdout)["cassandra"]["profile"] == profile
                with Jmap(other.address("jmap", "none"), account.user, PASSWORD) as jmap:
                    assert len(jmap.call("Email/query")["ids"]) >= len(before.messages)
                    if profile == "lwt":  # the way there would wait a minute for it
                        assert jmap.download(jmap.upload(b"x" * 500000))[1] == b"x" * 500000
        finally:
            is_over.set()
        delivered = sorted(number for sender in senders for number in sender.result())
    assert len(delivered) > 10
    await_true(lambda: len(seen(account).messages) >= len(before.messages) + len(delivered), one.server)
    now = seen(account)
    assert_kept(before, now, new=len(delivered))
    new = [row[3] for uid, row in now.messages.items() if uid >= before.uid_next]
    assert sorted(int(re.search(rb"number (\d+)", text).group(1)) for text in new) == delivered
    assert old_keys(session, one.keyspace) == (0, 0)


@pytest.mark.long
def test_reloaded_settings_outlast_the_change(moving, session):
    one = moving("lwt")
    server = one.server
    account = new_account(server, "reloaded")
    script = server.directory / "before.sieve"
    script.write_text('require "reject"; reject "reloaded";')
    server.config["sieve"] = {"before": [str(script)]}
    server.config["milters"] = [{"address": f"unix:{server.directory}/none", "protocols": ["smtp"]}]
    offer(session, server, "deferred")
    server.cli("schema", "upgrade", "--profile", "deferred", timeout=300)
    await_true(lambda: profiles_served(server) == ["deferred"], server)
    server.cli("status")
    with smtplib.LMTP(*server.address("lmtp", "none"), "client.example.net") as client, pytest.raises(smtplib.SMTPDataError, match="reloaded"):
        client.sendmail("a@example.net", [account.user], message(1))
    with smtplib.SMTP(*server.address("smtp"), "client.example.net") as client, pytest.raises(smtplib.SMTPSenderRefused, match="451"):
        client.sendmail("a@example.net", [account.user], message(2))
    server.cli("reload")


@pytest.mark.long
def test_who_was_called_away_in_vain_comes_back_or_stops(moving, session):
    one = moving("deferred")
    account = new_account(one.server, "vain")
    one.configure("lwt-free")
    one.server.reload()
    await_true(lambda: one.server.events("reload-failed"), one.server)
    assert "IMAP" in one.server.events("reload-failed")[0]["reason"]
    offer(session, one.server, "lwt")

    def call_away():
        session.execute(f"INSERT INTO {one.keyspace}.settings (name, value) VALUES ('change', 'lwt')")
        await_true(lambda: not session.execute(f"SELECT id FROM {one.keyspace}.tasks WHERE kind = 'presence'").all(), one.server)

    call_away()
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(account.deliver, message(1))
        time.sleep(0.5)
        was_early = waiting.done()
        session.execute(f"DELETE FROM {one.keyspace}.settings WHERE name = 'change'")
        waiting.result()
    assert not was_early and account.count() == 1
    await_true(lambda: profiles_served(one.server) == ["deferred"], one.server)

    call_away()
    one.server.reload()
    one.server.stop()
    one.server.cli("schema", "upgrade", "--profile", "lwt", timeout=300)
    one.server.start()
    assert sorted(seen(account).messages) == [1]


@pytest.mark.long
def test_the_way_to_lwt_sends_no_more_than_may_wait(moving, session):
    one = moving("deferred")
    with ThreadPoolExecutor() as pool:
        accounts = [new_account(one.server, f"many{number}") for number in range(8)]
        list(pool.map(lambda account: account.deliver(*map(message, range(128))), accounts))
    one.server.stop()
    one.server.config["cassandra"].update(requests_max=32, requests_waiting_max=256)
    one.configure("lwt")
    ended = one.server.cli("schema", "upgrade", "--profile", "lwt", timeout=300)
    assert b"too many requests are queued" not in ended.stderr and b"queue is full" not in ended.stderr
    assert b"1024 messages in 8 mailboxes" in ended.stdout
    assert re.search(rb"mailboxes: [\d.]+ %, \d+ mailboxes, \d+ messages changed", ended.stderr), ended.stderr
    assert old_keys(session, one.keyspace) == (0, 0)


@pytest.mark.long
def test_the_way_to_lwt_shows_progress_after_one_mailbox_has_failed(moving, node, session):
    """Two mailboxes are converted at once. The first cannot be read, and the second is slow until its progress is shown."""
    one = moving("deferred")
    for name in ("first", "second"):
        new_account(one.server, name).deliver(*map(message, range(100)))
    with relayed_to_lwt(one, node, session) as relay:

        def fail():
            relay.per_second = 10
            return cql_relay.unknown_error()

        relay.hold(r"FROM \w+\.messageIdTable WHERE mailboxId = \S+ AND uid > \S+ AND uid <=", fail)
        with subprocess.Popen(one.command("lwt"), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            counts = (int(count) for line in process.stderr for count in re.findall(rb"(\d+) messages changed", line))
            first = next(filter(None, counts), None)
            relay.per_second = None
            output, errors = process.communicate(timeout=300)
        assert relay.held and 0 < first < 100
        assert process.returncode == 0 and b"200 messages in 2 mailboxes" in output, errors


@contextlib.contextmanager
def relayed_to_lwt(one, node, session):
    """Stops the server, and configures profile lwt and a relay, which it yields."""
    one.server.stop()
    with contextlib.closing(cql_relay.CqlRelay(node, session, DATACENTER)) as relay:
        one.server.config["cassandra"]["contact_points"] = [f"{relay.address}:{relay.port}"]
        one.configure("lwt")
        yield relay


def test_the_way_to_lwt_postpones_a_contended_mailbox(moving, node, session):
    """The counter of the first mailbox times out. There are more mailboxes than the 64 that are converted together."""
    count = 66
    one = moving("deferred", smtp={"subaddress_folders": True})
    with imap(new_account(one.server, "contended")) as client:
        for number in range(count):
            client.command(b"CREATE folder%d" % number)
            # The conversion would wait a minute for the rows of an APPEND.
            Account(one.server, f"contended+folder{number}@{DOMAIN}", PASSWORD).deliver(message(number))
    first = session.execute(f"SELECT mailboxId FROM {one.keyspace}.messageIdTable WHERE uid >= {OLD_KEYS} LIMIT 1 ALLOW FILTERING").one()[0]
    with relayed_to_lwt(one, node, session) as relay, contextlib.ExitStack() as stack:
        with relay.failing(r"SELECT nextModseq FROM", cql_relay.read_timeout(), containing=first.bytes):
            process = stack.enter_context(subprocess.Popen(one.command("lwt"), stdout=subprocess.PIPE, stderr=subprocess.PIPE))
            stack.callback(process.kill)
            assert any(b"%d mailboxes, " % (count - 1) in line for line in process.stderr), "the others were not converted"
            assert process.stderr.readline().startswith(b"1 postponed, to be retried; last error, in mailbox %s: " % str(first).encode())
            assert old_keys(session, one.keyspace) == (1, 1)
            assert process.poll() is None and "rekey" in settings(session, one.keyspace)
            checkpoint = session.execute(f"SELECT * FROM {one.keyspace}.taskprogress WHERE name = 'rekey'").one()
            assert checkpoint is None, "a resumed run would skip the mailbox"
        output, errors = process.communicate(timeout=300)
    assert process.returncode == 0 and b"%d messages in %d mailboxes" % (count, count) in output, errors
    assert old_keys(session, one.keyspace) == (0, 0)


@pytest.mark.parametrize("scan", [r"SELECT DISTINCT token\(mailboxId\), mailboxId FROM",
                                  r"SELECT token\(messageId\), messageId, mailboxId, uid,"], ids=["mailboxes", "messages"])  # fmt: skip
def test_the_way_to_lwt_slices_a_scan_that_times_out(moving, node, session, scan):
    """A scan of all tokens times out, as it does on a slow node among many tombstones."""
    one = moving("deferred")
    new_account(one.server, "sliced").deliver(*map(message, range(3)))
    all_tokens = struct.pack(">iqiq", 8, -2**63, 8, 2**63 - 1)
    with relayed_to_lwt(one, node, session) as relay, relay.failing(scan, cql_relay.read_timeout(), containing=all_tokens):
        ended = one.server.cli("schema", "upgrade", "--profile", "lwt", timeout=300)
    assert relay.held and b"3 messages in 1 mailbox" in ended.stdout
    assert old_keys(session, one.keyspace) == (0, 0)


def test_random_uids_become_real_ones(moving, session):
    one = moving("lwt-free")
    account = new_account(one.server, "free")
    account.deliver(*[message(number) for number in range(5)])
    uidl = account.uidl()
    one.server.stop()
    one.server.config["cassandra"]["profile"] = "lwt"
    one.server.config["listeners"] = one.server.standard_listeners()
    one.server.write_config()
    one.server.cli("schema", "upgrade", "--profile", "lwt", timeout=300)
    one.server.start()
    now = seen(account)
    assert [now.messages[uid][3].split(b"\r\n\r\n")[-1] for uid in sorted(now.messages)] == [
        b"This is message %d.\r\n" % number for number in range(5)]
    assert sorted(now.messages) == [1, 2, 3, 4, 5]
    assert all(0 < row[1] <= now.highest < OLD_KEYS for row in now.messages.values())
    assert account.uidl() == uidl
    assert old_keys(session, one.keyspace) == (0, 0)


def imported(server, maildir, uids):
    """An account that came from Dovecot, with UIDVALIDITY 1234 and UIDNEXT 2000."""
    account = new_account(server, maildir.name)
    for folder in ("cur", "new", "tmp"):
        (maildir / folder).mkdir(parents=True)
    for uid in uids:
        (maildir / "cur" / f"{uid}.host:2,S").write_bytes(message(uid))
    (maildir / "dovecot-uidlist").write_text("3 V1234 N2000\n" + "".join(f"{uid} :{uid}.host\n" for uid in uids))
    server.cli("import", account.user, str(maildir), timeout=300)
    return account


@pytest.mark.long
def test_uids_that_were_imported_into_lwt_free_are_not_given_again(moving, tmp_path):
    """Both ways in one test: what was just imported has to wait for a minute."""
    ways = []
    for profile, uids in (("deferred", range(1, 1101)), ("lwt", [1, 2, 7])):
        one = moving("lwt-free")
        full = imported(one.server, tmp_path / profile / "full", uids)
        full.deliver(message(2000))
        ways.append((one, profile, full, uids, imported(one.server, tmp_path / profile / "empty", [])))
    for one, profile, full, uids, empty in ways:
        one.configure(profile)
        one.server.config["listeners"] = one.server.standard_listeners()
        one.go_over(profile)
        assert seen(empty).uid_next == 2000
        empty.deliver(message(2000))
        for account, kept in ((full, uids), (empty, [])):
            account.deliver(message(2001))
            now = seen(account)
            assert (now.validity, sorted(now.messages)) == (1234, [*kept, 2000, 2001])
            assert all(row[3].endswith(message(uid)) for uid, row in now.messages.items())
            batches = collections.Counter(now.messages[uid][1] for uid in kept)
            assert all(count <= 1000 and modseq <= now.highest for modseq, count in batches.items())
            assert now.highest < 100 + 4 * now.refusals, "a refused SELECT makes at most four batches"


def test_a_second_import_before_the_first_look_takes_no_uid_that_lwt_gave(moving, tmp_path):
    one = moving("lwt")
    account = imported(one.server, tmp_path / "twice", [1, 2])
    account.deliver(message(2000), message(2001))
    one.go_over("deferred")
    (tmp_path / "twice" / "cur" / "late.host:2,S").write_bytes(message(2002))
    (tmp_path / "twice" / "dovecot-uidlist").write_text("3 V1234 N2001\n1 :1.host\n2 :2.host\n2000 :late.host\n")
    one.server.cli("import", account.user, str(tmp_path / "twice"))
    now = seen(account)
    assert sorted(now.messages) == [1, 2, 2000, 2001, 2002]
    assert all(row[3].endswith(message(uid)) and row[1] <= now.highest for uid, row in now.messages.items())


class User(threading.Thread):
    """Uses an account by all protocols, and knows what it must hold."""

    def __init__(self, account, uidls, seed):
        super().__init__()
        self.account = account
        self.chance = random.Random(seed)
        self.uidls = list(uidls)
        self.flagged = {}  # subject -> whether it is
        self.known = {}  # UID -> content, from the first look
        self.count = 1000 * (seed + 1)
        self.is_over = threading.Event()
        self.failure = None

    def run(self):
        try:
            while not self.is_over.is_set():
                self.chance.choice((self.receive, self.fetch_and_delete, self.flag))()
        except BaseException as failure:  # pylint: disable=broad-except
            self.failure = failure

    def receive(self):
        self.count += 1
        self.account.deliver(message(self.count))
        now = self.account.uidl()
        assert now[:-1] == self.uidls, "a UIDL changed"
        self.uidls = now

    def fetch_and_delete(self):
        if len(self.uidls) > 5:
            number = self.chance.randrange(len(self.uidls))
            with self.account.pop3() as client:
                assert [line.split()[1].decode() for line in client.uidl()[1]] == self.uidls
                client.dele(number + 1)
            del self.uidls[number]

    def flag(self):
        """Who is told to come again does so: the mailbox is being taken over, or a busy node did not answer in time."""
        try:
            self.flag_one()
        except Refused as refused:
            assert b"UNAVAILABLE" in refused.args[0], refused

    def flag_one(self):
        with imap(self.account) as client:
            client.select(b"INBOX")
            client.command(b"FETCH 1:* (UID BODY.PEEK[HEADER.FIELDS (Subject)])")
            subjects = {int(items[b"UID"]): items[b"BODY[HEADER.FIELDS (Subject)]"] for _, items in client.fetched
                        if b"BODY[HEADER.FIELDS (Subject)]" in items}  # fmt: skip
            for uid, subject in subjects.items():
                assert self.known.setdefault(uid, subject) == subject, "a UID is another message's"
            assert len(set(subjects.values())) == len(subjects), "a message is there twice"
            uid = self.chance.choice(list(subjects))
            sign = self.chance.choice((b"+", b"-"))
            self.flagged[subjects[uid]] = None  # until it is known
            client.command(b"UID STORE %d %sFLAGS (\\Flagged)" % (uid, sign), may_expunge=False)
            self.flagged[subjects[uid]] = sign == b"+"


@pytest.mark.long
def test_killed_again_and_again_while_mail_comes_and_goes(moving, session):
    one = moving("deferred")
    accounts = [new_account(one.server, f"used{number}") for number in range(4)]
    for account in accounts:
        account.deliver(*[message(number) for number in range(400)])
    before = [seen(account) for account in accounts]
    process = one.begin("lwt")
    process.send_signal(signal.SIGSTOP)  # a busy machine would have it done before anybody comes
    one.server.start()
    users = [User(account, account.uidl(), seed) for seed, account in enumerate(accounts)]
    for user, old in zip(users, before):
        user.known = {uid: b"Subject: " + re.search(rb"Subject: (.*)\r\n", row[3]).group(1) + b"\r\n\r\n"
                      for uid, row in old.messages.items()}  # fmt: skip
        user.start()
    chance = random.Random(7)
    kills = 0
    process.send_signal(signal.SIGCONT)
    try:
        while process.poll() is None:
            time.sleep(chance.uniform(0.02, 0.5))
            if kills < 12 and process.poll() is None:
                process.kill()
                process.wait()
                kills += 1
                process = subprocess.Popen(one.command("lwt"), stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    finally:
        for user in users:
            user.is_over.set()
        for user in users:
            user.join()
    assert process.returncode == 0, process.stderr and process.stderr.read()
    assert [user.failure for user in users] == [None] * len(users)
    assert kills > 0
    assert old_keys(session, one.keyspace) == (0, 0)
    for user, old in zip(users, before):
        now = seen(user.account)
        assert user.account.uidl() == user.uidls
        assert now.validity == old.validity and now.highest >= old.highest
        assert len(now.messages) == len(user.uidls)
        contents = sorted(row[3] for row in now.messages.values())
        assert contents == sorted(user.account.fetch())
        for flags, _, _, text in now.messages.values():
            subject = b"Subject: " + re.search(rb"Subject: (.*)\r\n", text).group(1) + b"\r\n\r\n"
            assert user.flagged.get(subject, False) in (None, b"\\Flagged" in flags), subject
