# SPDX-License-Identifier: Apache-2.0
"""Expired records of idle users are purged, an erasure names replaced stores, and a process keeps within its limits."""

import contextlib
import imaplib
import pathlib
import shutil
import socket

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store

from support import damage, lifetimes, mirror
from support.erasure import erase, places
from support.jmap import Jmap
from support.preload import move_to, shift_date
from support.process import until

VAULT = {"vault": {"days": 7}}
FOLDERS = "SELECT mailboxName FROM mailboxPathV3 WHERE user LIKE '%#deleted'"
MARKS = "SELECT key FROM annotation WHERE key LIKE '#%'"
ANNOTATIONS = "SELECT count(*) FROM annotation"


@pytest.fixture
def site():
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": tls} for protocol, tls in (("imap", "starttls"), ("jmap", "none"))]
    page = {"jmap": {"url": "https://mail.example.org"}, "self_service": {"serve_page": True}}
    with Store(settings=SETTINGS | VAULT | page, listeners=listeners) as server:
        yield server.add_alice()


def delete_a_folder(server, name):
    with imaplib.IMAP4(*server.address("imap")) as client:
        client.login(USER, PASSWORD)
        client.create(name)
        client.append(name, None, None, b"Subject: tea\r\n\r\nText\r\n")
        assert client.delete(name)[0] == "OK"


@pytest.mark.unencrypted
def test_the_purge_removes_the_expired_records_of_an_idle_user(site):
    delete_a_folder(site, "Old")
    site.cli("user", "invite", USER)
    site.cli("deleted", "purge", "--yes")
    assert damage.rows(site, FOLDERS) == [("Old",)] and len(damage.rows(site, MARKS)) == 1
    move_to(site, 40).cli("clock", "confirm")
    delete_a_folder(site, "New")
    site.cli("deleted", "purge", "--yes")
    assert damage.rows(site, FOLDERS) == [("New",)] and not damage.rows(site, MARKS)
    [(before,)] = damage.rows(site, ANNOTATIONS)
    move_to(site, 80).cli("clock", "confirm")
    site.cli("deleted", "purge", "--yes")
    assert damage.rows(site, ANNOTATIONS) == [(before - 1,)]  # the record of the expunge log of New
    site.cli("check", "--full")


@pytest.mark.unencrypted
def test_the_purge_removes_grants_uploads_and_submissions_when_they_expire(site):
    def counts_after_purge():
        site.cli("deleted", "purge", "--yes")
        tables = ("annotation WHERE key LIKE 'G/%'", "imapUidTable", "(SELECT DISTINCT submission FROM outboundSubmissions)")
        return [damage.rows(site, f"SELECT count(*) FROM {table}")[0][0] for table in tables]

    with lifetimes.unreachable_relay() as relay:
        site.config |= relay
        site.write_config()
        site.restart()
        lifetimes.add_records(site, USER, PASSWORD)
        assert counts_after_purge() == [1, 2, 1]
        site.stop()
    for days, expected in ((29, [0, 1, 1]), (31, [0, 1, 0])):
        shift_date(site, days)
        site.cli("clock", "confirm")
        assert counts_after_purge() == expected


def test_a_mirror_follows_a_vault_folder_that_is_removed_and_used_again():
    with contextlib.ExitStack() as stack:
        primary, copy = mirror.pair(stack, SETTINGS | VAULT, SETTINGS | VAULT)
        primary.domain_add("example.org")
        primary.user_add(USER, PASSWORD)
        delete_a_folder(primary, "Old")
        copy.run("mirror")
        copy.catch_up()
        copy.stop()
        primary.cli("deleted", "purge", "--days", "0", "--yes")
        delete_a_folder(primary, "Old")
        copy.run("mirror")
        copy.catch_up()
        messages = "SELECT mailboxId, messageId FROM imapUidTable"
        assert len(damage.rows(primary, messages)) == 1
        assert damage.rows(copy, messages) == damage.rows(primary, messages)


def test_an_erasure_reports_a_replaced_store_and_leaves_it(site):
    site.stop()
    site.cli("backup", site.directory / "backups")
    site.cli("restore", site.directory / "backups", "--force")
    [old] = site.data_dir.glob("before-restore-*")
    for options in ([], ["--dry-run"], ["--force"]):
        report = erase(site, *options, code=65)
        assert places(report, "left") == {"old-store"} and any(str(old) in item["detail"] for item in report)
    assert b"a restore replaced" not in site.cli("doctor", check=False).stdout
    old = old.rename(site.data_dir / "before-restore-20200101T000000Z")
    assert f"{old} has a store that a restore replaced".encode() in site.cli("doctor", check=False).stdout
    shutil.rmtree(old)
    erase(site)


def test_erasures_leave_no_freed_memory_in_the_heap(site):
    def heap_kib():
        status = pathlib.Path(f"/proc/{site.process.pid}/status").read_text()
        return int(status.split("RssAnon:")[1].split()[0])

    erase(site)
    before = heap_kib()
    for _ in range(8):
        erase(site)
    assert heap_kib() - before < 3 * 1024  # each one allocates 4 MiB


def test_idle_clients_leave_the_server_the_descriptors_that_it_needs():
    settings = SETTINGS | {"limits": {"unauthenticated_per_address": 0}}
    with Store(settings=settings, prefix=("prlimit", "--nofile=256")) as server, contextlib.ExitStack() as stack:
        server.add_alice()
        client = stack.enter_context(imaplib.IMAP4(*server.address("imap"), timeout=60))
        client.login(USER, PASSWORD)
        idle = [stack.enter_context(socket.create_connection(server.address("imap"), 60)) for _ in range(300)]
        assert 50 < sum(one.recv(100).startswith(b"* OK") for one in idle) < 128
        assert client.append("INBOX", None, None, b"Subject: tea\r\n\r\nText\r\n")[0] == "OK"
        assert server.json("connection", "list")
        assert b"open file limit" in server.cli("health", check=False).stdout


@pytest.mark.parametrize("order", [("jmap", "http", "admin", "imap"), ("imap", "admin", "http", "jmap")], ids=lambda order: order[0])
def test_idle_clients_of_all_protocols_share_the_descriptors(order):
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in order]
    settings = SETTINGS | {"limits": {"unauthenticated_per_address": 0},
                           "jmap": {"connections_per_address": 0}}
    with Store(settings=settings, listeners=listeners, prefix=("prlimit", "--nofile=256")) as server, contextlib.ExitStack() as stack:
        server.add_alice()
        client = stack.enter_context(imaplib.IMAP4(*server.address("imap", "none"), timeout=60))
        client.login(USER, PASSWORD)
        descriptors = pathlib.Path(f"/proc/{server.process.pid}/fd")
        own = len(list(descriptors.iterdir()))
        with contextlib.ExitStack() as idle:
            for protocol in order:
                for _ in range(200):
                    last = idle.enter_context(socket.create_connection(server.address(protocol, "none"), 20))
                with contextlib.suppress(ConnectionError):  # any reply shows that the server has accepted all of them
                    last.sendall(b"GET / HTTP/1.0\r\n\r\n")
                    last.recv(100)
            until(lambda: len(list(descriptors.iterdir())) - own <= 128 + 16, 10)
            assert client.append("INBOX", None, None, b"Subject: tea\r\n\r\nText\r\n")[0] == "OK"
            assert server.json("connection", "list") and not server.events("accept-failed")
        until(lambda: len(server.json("connection", "list")) == 1)
        with Jmap(server.address("jmap", "none"), USER, PASSWORD) as later:
            assert later.call("Mailbox/get")["list"]


def test_apply_stops_reading_at_its_limit(site):
    site.prefix = ["prlimit", f"--data={256 << 20}"]
    result = site.cli("apply", "/dev/zero", check=False)
    assert (result.returncode, b"larger than 16 MiB" in result.stderr) == (65, True), result.stderr
