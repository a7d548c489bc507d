# SPDX-License-Identifier: Apache-2.0
"""A real file system that is full: new mail gets a temporary refusal, every way to delete mail works, and deliveries
resume when deletion or the operator has freed space."""

import base64
import contextlib
import json
import os
import random
import smtplib
import time

import pytest

from support import digests, preload
from support.account import Account
from support.dns import NameServer
from support.imap import Client, Plain, Refused
from support.jmap import Jmap
from support.octets import assert_delivered
from support.posthouse import Server
from support.problems import assert_reported
from support.process import run, until
from support.site import Relay
from support.small_disk import SmallDisk

DISK_BYTES = 32 << 20
RESERVE_BYTES = DISK_BYTES // 8
KINDS = ["tmpfs", "ext4"] if "POSTHOUSE_TEST_LONG" in os.environ else ["tmpfs"]
USER = "bo@example.org"
PASSWORD = "correct-horse-battery"
LISTENERS = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls}
             for protocol, tls in [("lmtp", "none"), ("pop3", "starttls"), ("imap", "starttls"), ("jmap", "none")]]


def message(number, size=150_000):
    """Returns a message that takes about `size` bytes after compression."""
    body = base64.encodebytes(random.Random(number).randbytes(size)).replace(b"\n", b"\r\n")
    return b"Subject: message %d\r\n\r\n%s" % (number, body)


SMALL = message(0, 100)


@contextlib.contextmanager
def serving(kind, settings=None):
    """Yields the account and the disk of a running server."""
    server = Server({"limits": {"message_memory_bytes": 1 << 20}, **(settings or {})}, LISTENERS)
    with contextlib.ExitStack() as stack:
        stack.callback(server.remove)
        disk = stack.enter_context(contextlib.closing(SmallDisk(server.data_dir, DISK_BYTES, kind)))
        server.prefix = disk.prefix
        stack.enter_context(server)
        server.domain_add("example.org")
        server.user_add(USER, PASSWORD)
        yield Account(server, USER, PASSWORD), disk
        server.cli("check", "--full")


@pytest.fixture(params=KINDS)
def kind(request):
    return request.param


def is_accepted(account, content):
    try:
        account.deliver(content)
    except smtplib.SMTPDataError as refusal:
        assert refusal.smtp_code == 452, refusal
        return False
    return True


def deliver_when_accepted(account, content):
    deadline = time.monotonic() + 60
    while not is_accepted(account, content):
        assert time.monotonic() < deadline, account.server.log_tail()
        time.sleep(0.1)


def fill(account, disk):
    """Fills the disk from outside. Small messages may fit into blocks that the store has already; the first large one
    makes it measure the disk."""
    disk.fill()
    assert not is_accepted(account, message(0, 300_000))
    disk.fill()
    assert not is_accepted(account, SMALL)


def imap(account):
    client = Client(account.server.address("imap"), USER, PASSWORD)
    client.select(b"INBOX")
    return client


def jmap(account):
    return Jmap(account.server.address("jmap", "none"), USER, PASSWORD)


# ---- Each of these deletes the oldest message of INBOX ----

def expunge_first(client):
    client.command(b"STORE 1 +FLAGS (\\Deleted)")
    client.command(b"EXPUNGE")


def by_expunge(account):
    with imap(account) as client:
        expunge_first(client)


def by_move_to_trash(account):
    with imap(account) as client:
        client.command(b"CREATE Bin")
        client.command(b"MOVE 1 Bin")
        client.select(b"Bin")
        expunge_first(client)
        client.command(b"CLOSE")
        client.command(b"DELETE Bin")


def by_copy_to_trash_and_mailbox_deletion(account):
    with imap(account) as client:
        client.command(b"CREATE Bin")
        client.command(b"COPY 1 Bin")
        expunge_first(client)
        client.command(b"DELETE Bin")


def by_pop3(account):
    with account.pop3() as client:
        client.dele(1)


def oldest_id(account):
    return json.loads(account.server.cli("--json", "message", "list", USER).stdout)[0]["id"]


def by_jmap(account):
    with jmap(account) as client:
        ids = client.call("Email/query")["ids"]
        emails = client.call("Email/get", ids=ids, properties=["subject"])["list"]
        oldest = min(emails, key=lambda email: int(email["subject"].split()[1]))["id"]
        assert client.call("Email/set", destroy=[oldest])["destroyed"] == [oldest]


def by_command(account):
    account.server.cli("message", "delete", USER, oldest_id(account))


DELETIONS = [by_expunge, by_move_to_trash, by_copy_to_trash_and_mailbox_deletion, by_pop3, by_jmap, by_command]


def test_deleting_clears_a_disk_that_mail_filled(kind):
    with serving(kind) as (account, _):
        kept = []
        for size in (150_000, 3000):
            while is_accepted(account, content := message(len(kept), size)):
                kept.append(content)
        assert sum(map(len, kept)) > DISK_BYTES // 2
        assert account.server.events("disk-full")
        # Every segment stays more than half live, so compaction has to copy and to ignore store.compact_percent.
        with imap(account) as client:
            numbers = b",".join(b"%d" % number for number in range(1, len(kept) + 1, 4))
            client.command(b"STORE %s +FLAGS (\\Deleted)" % numbers)
            client.command(b"EXPUNGE")
        del kept[::4]
        for number in range(10):
            kept.append(message(1000 + number))
            deliver_when_accepted(account, kept[-1])
        assert account.server.events("disk-has-space")
        account.assert_holds(*kept)


def test_the_refusal_of_a_large_message_is_logged_once_and_the_remedy_shows_what_takes_the_space():
    with serving("tmpfs") as (account, disk):
        server = account.server
        disk.fill()
        os.truncate(disk.filler, disk.filler.stat().st_size - (3 << 20))
        large = message(1, 3 << 20)
        assert [is_accepted(account, content) for content in (large, SMALL, large)] == [False, True, False]
        [event] = server.events("disk-full")
        assert int(event["refused_bytes"]) > 2 << 20
        command = assert_reported(server, "disk", "large messages are refused")["command"]
        assert run(*disk.prefix, "sh", "-c", command).stdout.split()[-1].decode() == str(server.data_dir)
        disk.filler.unlink()
        assert is_accepted(account, large) and len(server.events("disk-has-space")) == 1


@pytest.mark.parametrize("interruption", [None, "stop", "kill9"])
def test_every_deletion_works_while_another_program_takes_all_space(kind, interruption):
    with serving(kind) as (account, disk):
        messages = [message(number, 1000) for number in range(len(DELETIONS) + 3)]
        account.deliver(*messages)
        fill(account, disk)
        if interruption:
            getattr(account.server, interruption)()
            disk.fill()
            if interruption == "stop":
                by_command(account)
                del messages[0]
                disk.fill()
            account.server.start()
        for delete in DELETIONS:
            disk.fill()
            delete(account)
            del messages[0]
            assert account.count() == len(messages), delete.__name__
            assert not is_accepted(account, SMALL)
        disk.filler.unlink()
        account.deliver(SMALL)
        account.assert_holds(*messages, SMALL)


def test_all_new_content_gets_a_temporary_refusal(kind):
    with serving(kind) as (account, disk):
        server = account.server
        source = server.directory / "one.mbox"
        source.write_bytes(b"From ann@example.net Thu Jan  1 00:00:00 2015\n" + SMALL.replace(b"\r", b""))
        account.deliver(SMALL)
        fill(account, disk)
        for content in (SMALL, message(1, 2 << 20)):
            assert not is_accepted(account, content)
            with imap(account) as client, pytest.raises(Refused, match="UNAVAILABLE"):
                client.append(b"INBOX", content)
            with jmap(account) as client:
                response, _ = client.http("POST", f"/jmap/upload/{client.account}/", content, {"Content-Type": "text/plain"})
                assert response.status == 503
            assert server.cli("deliver", USER, stdin=content, check=False).returncode == os.EX_TEMPFAIL
        assert server.cli("import", USER, source, check=False).returncode == os.EX_TEMPFAIL
        account.assert_holds(SMALL)
        disk.filler.unlink()
        server.cli("import", USER, source)
        assert account.count() == 2


@pytest.mark.parametrize("is_known", [True, False])
def test_a_full_disk_is_mailed_to_the_postmaster_and_to_an_outside_address(kind, is_known):
    """This disk is always critical, so the mail is turned on late. Unless `is_known`, the digest is the first write that fails."""
    with contextlib.closing(Relay()) as relay, NameServer({}, port=0) as names, serving(kind) as (account, disk):
        server = account.server
        server.config |= digests.settings(names.endpoint, mail_to=["postmaster", digests.PAGER]) | {
            "smtp": {"postmaster": USER},
            "outbound": {"mode": "relay", "relay_host": "{}:{}".format(*relay.server_address), "relay_tls": "none", "dane": False}}
        if is_known:
            fill(account, disk)
        server.write_config()
        server.restart()
        disk.fill()
        until(lambda: digests.sections(digests.relayed(relay), "disk: "))
        disk.fill()
        digests.fail_reload(server)
        until(lambda: digests.sections(digests.relayed(relay), digests.RELOAD))
        with account.pop3() as client:
            texts = [b"\r\n".join(client.retr(number + 1)[1]) for number in range(client.stat()[0])]
        for words in ("disk: ", digests.RELOAD):
            assert digests.sections(texts, words) == digests.sections(digests.relayed(relay), words) == ["New"]
        assert not server.events("problems-not-mailed") and not is_accepted(account, message(0, 300_000))
        by_pop3(account)
        disk.filler.unlink()


def test_compaction_frees_the_segment_in_use_and_bypasses_the_vault(kind):
    with serving(kind, {"vault": {"days": 7}}) as (account, disk):
        server = account.server
        messages = [message(number) for number in range(24)]
        account.deliver(*messages)
        by_pop3(account)
        fill(account, disk)
        with account.pop3() as client:
            for number in range(1, len(messages) - 1):
                client.dele(number)
        assert server.events("vault-full")
        deliver_when_accepted(account, SMALL)
        assert_delivered(account.fetch(), [messages[-1], SMALL])
        assert (disk.path / "reserve").stat().st_size > RESERVE_BYTES // 2
        # What the vault held before is still there, and can be purged on a full disk.
        disk.fill()
        assert json.loads(server.cli("--json", "deleted", "purge", USER, "--yes", "--days", "0").stdout) == {"deleted": 1}


def test_held_mail_cannot_be_deleted_on_a_full_disk(kind):
    with serving(kind) as (account, disk), Plain(account.server.address("imap"), USER, PASSWORD) as client:
        account.server.cli("hold", "add", USER, "--reason", "case 1")
        account.deliver(message(1))
        client.command(b"SELECT INBOX")
        client.command(b"STORE 1 +FLAGS.SILENT (\\Deleted)")
        fill(account, disk)
        assert b"hold" not in client.command(b"EXPUNGE", b"NO")
        assert account.server.cli("mailbox", "clear", USER, "INBOX", "--yes", check=False).returncode != 0
        assert account.count() == 1 and not account.server.events("vault-full")


def test_a_hold_that_fills_the_disk_is_reported():
    def texts(*words):
        return account.server.cli("--json", *words, check=False).stdout.decode()

    with serving("tmpfs") as (account, _), Plain(account.server.address("imap"), USER, PASSWORD) as client:
        account.server.cli("hold", "add", "example.org", "--reason", "case 1")
        assert "legal hold" not in texts("attention")
        account.deliver(*[b"Subject: large\r\n\r\n" + (b"x" * 998 + b"\r\n") * 9000] * 4)
        client.command(b"SELECT INBOX")
        client.command(b"STORE 1:* +FLAGS.SILENT (\\Deleted)")
        client.command(b"EXPUNGE")
        until(lambda: "legal holds keep 35 MiB of deleted mail" in texts("health", "disk"))
        assert USER not in texts("health")
        assert f"{USER} has the most deleted mail under a legal hold: 35 MiB" in texts("attention")


def test_retention_does_not_bypass_the_vault(kind, tmp_path):
    with serving(kind, {"vault": {"days": 7}}) as (account, disk):
        server = account.server
        account.deliver(message(1))
        server.stop()
        server.prefix = [*disk.prefix, *preload.prefix(preload.CLOCK_OFFSET, tmp_path, CLOCK_OFFSET_SECONDS=2 * 86400)]
        server.start()
        server.cli("retention", "set", "all", "1")
        fill(account, disk)
        assert b"the disk is full" in server.cli("retention", "apply", check=False).stderr
        assert len(json.loads(server.cli("--json", "message", "list", USER).stdout)) == 1
        assert not server.events("vault-full")
        disk.filler.unlink()


def test_copies_cannot_use_up_the_reserve_and_many_messages_can_be_deleted(kind):
    with serving(kind) as (account, disk), Plain(account.server.address("imap"), USER, PASSWORD) as client:
        for _ in range(10):
            client.command(b"APPEND INBOX" + b" {%d+}\r\n%s" % (len(SMALL), SMALL) * 500)
        fill(account, disk)
        with imap(account) as copier, pytest.raises(Refused, match="UNAVAILABLE"):
            for number in range(100):
                copier.command(b"CREATE Copy%d" % number)
                copier.command(b"COPY 1:500 Copy%d" % number)
        disk.fill()
        client.command(b"SELECT INBOX")
        client.command(b"STORE 1:* +FLAGS.SILENT (\\Deleted)")
        client.command(b"CLOSE")
        assert account.count() == 0
