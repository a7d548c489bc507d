# SPDX-License-Identifier: Apache-2.0
"""Queued mail in the SQLite store: backups, checks, damage, and a large backlog."""

import contextlib
import json

import pytest
from sending import USER, letter, submit

from support.damage import change, flip, rows
from support.metrics import metrics_of
from support.outbound_ledger import queued, wait_until_sent
from support.posthouse import Server
from support.problems import repairing
from support.process import program, resident_kib, run, until

SUBJECTS = ["first", "second", "third"]
FIRST = "(SELECT min(id) FROM outboundQueue)"


@pytest.fixture
def sink(make_sink):
    return make_sink("-r", "RCPT")


@pytest.fixture
def stopped(make_sender, sink):
    """A stopped server with three deferred messages, and a relay that now accepts mail."""
    server = make_sender(relay=sink.address)
    for subject in SUBJECTS:
        submit(server, ["bob@example.net"], letter(subject))
    until(lambda: [message["attempts"] for message in queued(server)] == [1, 1, 1])
    server.stop()
    sink.start()
    return server


def send_all(server, sink, subjects):
    server.start().cli("queue", "retry", "--all")
    assert sorted(message.parsed["Subject"] for message in sink.wait(len(subjects))) == sorted(subjects)


def findings(server, *options):
    return [(one["kind"], one["state"]) for one in json.loads(server.cli("--json", "check", *options, check=False).stdout)]


@pytest.mark.unencrypted
def test_queued_content_is_referenced_until_it_is_sent(stopped, sink):
    assert findings(stopped, "--full", "--repair") == []
    send_all(stopped, sink, SUBJECTS)
    wait_until_sent(stopped)
    stopped.stop()
    assert rows(stopped, "SELECT (SELECT count(*) FROM blobs), sum(live) FROM segments") == [(0, 0)]


def test_a_backup_holds_queued_mail(stopped, sink, tmp_path):
    listed = queued(stopped)
    stopped.cli("backup", tmp_path / "backups")
    stopped.cli("backup", "--verify", tmp_path / "backups")
    with contextlib.closing(Server(settings={"outbound": stopped.config["outbound"]})) as restored:
        restored.cli("restore", tmp_path / "backups")
        assert queued(restored) == listed
        assert findings(restored, "--full") == []
        send_all(restored, sink, SUBJECTS)


def test_a_repair_restores_the_row_of_queued_content(stopped, sink):
    change(stopped, f"DELETE FROM blobs WHERE id = (SELECT content FROM outboundQueue WHERE id = {FIRST})")
    assert ("content-gone", "found") in findings(stopped)
    assert ("content-gone", "repaired") in findings(stopped, "--repair")
    assert findings(stopped, "--full") == []
    send_all(stopped, sink, SUBJECTS)


def test_a_wrong_count_is_repaired_without_freeing_queued_content(stopped, sink):
    change(stopped, "UPDATE blobs SET refs = 2")
    assert findings(stopped, "--repair") == [("content-count", "repaired")] * 3
    send_all(stopped, sink, SUBJECTS)


@pytest.mark.asan
def test_damaged_content_is_reported_and_stays_queued(stopped, sink):
    first = queued(stopped)[0]["id"]
    [(segment, offset, length)] = rows(stopped, "SELECT segment, offset, length FROM blobs ORDER BY id LIMIT 1")
    flip(stopped.data_dir / "segments" / f"{segment:08}.seg", offset + length // 2)
    assert findings(stopped, "--full") == [("content-damaged", "found")]
    send_all(stopped, sink, SUBJECTS[1:])
    assert until(lambda: stopped.events("queue-content-unreadable"))[0]["queue_id"] == first
    until(lambda: [message["id"] for message in queued(stopped)] == [first])


@pytest.mark.asan
@pytest.mark.problem("QUEUE_UNREADABLE")
def test_a_damaged_record_is_reported_and_can_be_deleted(stopped, sink):
    first = queued(stopped)[0]["id"]
    change(stopped, f"UPDATE outboundQueue SET record = substr(record, 1, 60) WHERE id = {FIRST}")
    assert findings(stopped, "--repair") == [("queue-record", "found")]
    send_all(stopped, sink, SUBJECTS[1:])
    assert stopped.events("queue-record-damaged")[0]["queue_id"] == first
    until(lambda: [(message["id"], message["state"]) for message in queued(stopped)] == [(first, "held")])
    assert b"can only be deleted" in stopped.cli("queue", "release", first, check=False).stderr
    with repairing(stopped, "queue-unreadable", first):
        stopped.cli("queue", "delete", first, "--yes")
    assert queued(stopped) == [] and findings(stopped, "--full") == []


def test_leftover_mail_is_listed_and_kept_while_sending_is_off(stopped, sink):
    outbound = stopped.config.pop("outbound")
    stopped.write_config()
    assert len(queued(stopped.start())) == 3
    stopped.stop()
    assert sink.messages() == []
    stopped.config["outbound"] = outbound
    stopped.write_config()
    send_all(stopped, sink, SUBJECTS)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("count", [1000, pytest.param(100_000, marks=pytest.mark.long)])
def test_a_backlog_survives_a_restart_and_does_not_delay_new_mail(make_sender, make_sink, sink, count):
    fast = make_sink()
    outbound = {"retry_seconds": 3600, "relay_networks": ["127.0.0.1/32"],
                "routes": [{"recipient_domain": "fast.example.com", "relay_host": fast.address, "relay_tls": "none"}]}
    server = make_sender(relay=sink.address, outbound=outbound)
    empty_kib = resident_kib(server.restart().process.pid)
    host, port = server.address("smtp")
    run(program("smtp-source"), "-d", "-s", "20", "-m", str(count), "-l", "500", "-M", "client.example.org", "-f", USER,
        "-t", "bob@example.net", f"{host}:{port}", timeout=1200)

    def deferred():
        return metrics_of(server).get("posthouse_outbound_messages", state="deferred")

    until(lambda: deferred() == count, 600)
    backlog_kib = resident_kib(server.restart().process.pid) - empty_kib
    print(f"{backlog_kib * 1024 // count} resident bytes for each of {count} messages")
    assert deferred() == count

    # The whole backlog is due, and its relay stalls.
    sink.start("-W", "RCPT:600")
    server.cli("queue", "retry", "--all", timeout=600)
    submit(server, ["bob@fast.example.com"], letter("fresh"))
    assert fast.wait()[0].parsed["Subject"] == "fresh"
    until(lambda: sum(metrics_of(server).by("posthouse_outbound_messages", "state").values()) == count)
    sink.stop()
