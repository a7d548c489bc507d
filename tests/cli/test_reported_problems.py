# SPDX-License-Identifier: Apache-2.0
"""A problem that a failure reports ends with its remedy or the next success, and not with a restart."""

import base64
import contextlib
import os
import poplib
import resource
import smtplib
import socket
import sqlite3

import pytest
from conftest import SETTINGS, USER, Store

from support import digests, faults, preload
from support.account import Account
from support.admin_socket import Admin
from support.damage import change, database
from support.digests import PAGER, relayed
from support.dns import NameServer
from support.problems import assert_cleared, assert_reported, problems, repairing
from support.process import until
from support.remedies import accept_event, repairing_after_restart, run_command
from support.site import DOMAIN, PASSWORD, SLOW, Relay, Site

ANN, OUTSIDE = f"ann@{DOMAIN}", "friend@example.net"
MESSAGE = b"Subject: one\r\n\r\nText\r\n"


@pytest.fixture
def make():
    with contextlib.ExitStack() as stack:
        names = stack.enter_context(NameServer({}, port=0))

        def make_site(**keys):
            site = Site(stack, digests.settings(names.endpoint, **keys))
            site.add(ANN)
            return site

        yield make_site


@pytest.fixture
def faulty():
    with faults.FaultyServer() as server:
        server.domain_add(DOMAIN)
        server.user_add(ANN, PASSWORD)
        yield server


@contextlib.contextmanager
def unwritable(server, table):
    """Makes the database fail each write of a row of that table."""
    with database(server) as connection:
        for verb in ("INSERT", "UPDATE"):
            connection.execute(f"CREATE TRIGGER broken_{verb} BEFORE {verb} ON {table} BEGIN SELECT abs(-9223372036854775807 - 1); END")
    yield
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db", timeout=30)) as connection:
        connection.executescript("DROP TRIGGER broken_INSERT; DROP TRIGGER broken_UPDATE")


def test_only_an_accepted_id_can_be_undone(make):
    site = make()
    digests.fail_reload(site.server)
    name = assert_reported(site.server, "reload")["id"]
    assert "no accepted problem has this id" in site.refusal("problem", "accept", name, "--undo")
    site.run("problem", "accept", name)
    assert "no accepted problem has this id" in site.refusal("problem", "accept", "relaod//", "--undo")
    site.run("reload")
    site.run("problem", "accept", name, "--undo")


@pytest.mark.problem("UNCLEAN_END")
def test_an_accepted_event_does_not_hide_the_next_one(online):
    online.kill9()
    accept_event(online.start(), "unclean-end")
    assert problems(online.restart(), "unclean-end") == []
    online.kill9()
    assert assert_reported(online.start(), "unclean-end")["severity"] == "warning"
    assert problems(online.restart(), "unclean-end")
    assert problems(preload.move_to(online, 2), "unclean-end") == []


@pytest.mark.problem("STORE_WRITES", "COMMANDS")
def test_failed_writes_end_with_a_write_and_temporary_errors_when_accepted(faulty):
    with faulty.fault(faults.READ_ONLY):
        for _ in range(3):
            with pytest.raises(smtplib.SMTPDataError, match="451"):
                Account(faulty, ANN, PASSWORD).deliver(MESSAGE)
        item = assert_reported(faulty, "store-writes")
    Account(faulty, ANN, PASSWORD).deliver(MESSAGE)
    assert problems(faulty, "store-writes") == []
    until(lambda: faulty.cli(*item["command"].split()[1:], check=False).returncode == 0)
    accept_event(faulty, "commands", "Read-only file system")


@pytest.mark.problem("AUDIT", "BACKUP_UNRECORDED")
def test_what_the_store_could_not_record_is_a_problem_until_it_records_again(faulty):
    copies = faulty.data_dir / "copies"
    faulty.cli("backup", copies)
    with faulty.fault(faults.READ_ONLY):
        assert faulty.cli("backup", copies, check=False).returncode != 0
    assert faulty.events("audit-not-stored")
    assert_reported(faulty, "audit")
    with repairing(faulty.restart(), "backup", "the last backup failed"), repairing(faulty, "audit"):
        faulty.cli("backup", copies, "--keep", "2")


@pytest.mark.problem("QUEUE_WRITES")
def test_a_queue_that_cannot_be_written_is_a_problem_until_it_can(make):
    site = make()
    site.run("destination", "pause", "all")
    assert site.submit(ANN, SLOW, "waits") == 250
    site.settle("deferred")
    with unwritable(site.server, "outboundQueue"):
        site.run("destination", "resume", "all")
        assert_reported(site.server, "queue-writes")
    assert_cleared(site.server, "queue-writes")


@pytest.mark.problem("NOTICES")
def test_failing_notices_are_a_problem_until_one_is_sent(make):
    site = make()
    site.put_script(ANN, f'require "enotify"; notify "mailto:{OUTSIDE}";')
    with unwritable(site.server, "outboundQueue"):
        assert [site.receive(ANN) for _ in range(3)] == [250] * 3
        assert_reported(site.server, "notices")
    with repairing_after_restart(site.server, "notices"):
        assert site.receive(ANN) == 250
    until(lambda: relayed(site.relay, OUTSIDE))


@pytest.mark.problem("SEGMENT_KEPT")
def test_a_kept_segment_is_a_problem_until_its_count_is_repaired():
    settings = SETTINGS | {"store": {"segment_bytes": 1 << 20, "compact_interval_seconds": 1}}
    settings["vault"] = {"days": 0}  # the vault would keep the segment in use
    with contextlib.closing(Store(settings=settings)) as store:
        store.add_alice()
        for _ in range(3):
            store.deliver(MESSAGE + base64.encodebytes(os.urandom(1 << 20)), USER)
        for message in store.json("message", "list", USER):
            store.cli("message", "delete", USER, message["id"])
        change(store, "UPDATE segments SET live = live + 1 WHERE number = 1")
        with repairing_after_restart(store.start(), "segment-kept") as item:
            assert store.code("check", "--full") == 65 and problems(store, "segment-kept")
            run_command(store, item)
        until(lambda: not (store.data_dir / "segments/00000001.seg").exists())


@pytest.mark.problem("ACCEPT", "DESCRIPTORS")
def test_a_lack_of_descriptors_ends_with_a_higher_limit(make):
    site = make()
    site.run("destination", "pause", "all")
    assert site.submit(ANN, OUTSIDE, "waits") == 250
    site.settle("deferred")
    pid = site.server.process.pid
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    with Admin(site.server.data_dir / "admin.sock") as admin, contextlib.ExitStack() as stack:

        def kinds():
            return {item["kind"] for item in admin.ask("attention", {"without_dns": True})["result"]["items"]}

        resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        try:
            client = stack.enter_context(socket.create_connection(site.server.address("smtp", "none"), 60))
            assert "result" in admin.ask("destination resume", {"destination": ["all"]})
            until(lambda: kinds() >= {"accept", "descriptors"})
        finally:
            resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        assert client.recv(3) == b"220"
        site.run("queue", "retry", "--all")
        until(lambda: site.relay.received and not kinds() & {"accept", "descriptors"})


@pytest.mark.problem("RELAY_DOWN")
def test_the_problem_of_a_relay_ends_with_its_address_but_with_no_other_key(make):
    site = make()
    site.relay.close()
    assert site.submit(ANN, OUTSIDE, "waits") == 250
    assert_reported(site.server, "relay-unreachable")
    site.server.config["audit"] = {"days": 3}
    site.server.write_config()
    with contextlib.closing(Relay()) as other, repairing_after_restart(site.server, "relay-unreachable"):
        site.server.config["outbound"]["relay_host"] = "{}:{}".format(*other.server_address)
        site.server.write_config()
        site.run("reload")
        assert problems(site.server, "relay-unreachable") == []
        site.run("queue", "retry", "--all")
        until(lambda: other.received)


@pytest.mark.problem("MAIL_UNSENT")
def test_a_refused_digest_is_a_problem_until_the_address_is_corrected(make):
    site = make()
    site.relay.replies["gone@example.net"] = "550 5.1.1 no such user"
    site.server.config["problems"]["mail_to"] = ["gone@example.net"]
    site.server.write_config()
    with repairing_after_restart(site.server.restart(), "problem-mail", "gone@example.net"):
        site.server.config["problems"]["mail_to"] = [PAGER]
        site.server.write_config()
        site.server.restart()
    until(lambda: relayed(site.relay))


@pytest.mark.unsanitized
@pytest.mark.problem("INTERNAL")
def test_an_internal_error_is_a_problem_until_it_is_accepted(offline):
    offline.add_alice().prefix = preload.prefix(faults.SOURCE.with_name("long_reply.c"), offline.directory)
    with pytest.raises((poplib.error_proto, ConnectionResetError)), Account(offline.start(), USER, PASSWORD).pop3() as client:
        client.list()
    assert offline.events("output-overflow")
    offline.prefix = []
    accept_event(offline.restart(), "internal-error")
