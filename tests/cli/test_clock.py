# SPDX-License-Identifier: Apache-2.0
"""A wrong date deletes nothing early. src/db/trusted_date_test.c tests the periods of waiting."""

import contextlib
import json

import pytest
from conftest import PASSWORD, SETTINGS, USER, Store

from support import damage, mirror, preload
from support.jmap import Jmap
from support.preload import move_to
from support.problems import repairing
from support.process import until

ROW = "name = 'trusted date'"


def add_mail(server):
    """Leaves one more message in INBOX, and one more in the vault."""
    server.cli("deliver", USER, stdin=b"Subject: kept\n\nText\n")
    before = {one["id"] for one in server.json("message", "list", USER)}
    server.cli("deliver", USER, stdin=b"Subject: deleted\n\nText\n")
    server.cli("message", "delete", USER, *({one["id"] for one in server.json("message", "list", USER)} - before))


def expire_all(server):
    """Runs each command that deletes by age, and returns what they print on standard error."""
    commands = ["deleted purge", "retention apply", "expire all --age 20d"]
    return [server.cli(*command.split(), "--yes").stderr.decode() for command in commands]


def counts(server):
    return len(server.json("message", "list", USER)), len(server.json("deleted", "list", USER))


def state(server):
    return server.json("clock", "show")["state"]


def health(server):
    return server.json("health", "clock")[0]["status"]


def history_files(server):
    return {path.name for path in (server.data_dir / "history").iterdir()}


def audited(server):
    return {record["operation"] for record in server.json("audit")}


@pytest.fixture
def site():
    settings = SETTINGS | {"vault": {"days": 20}, "audit": {"days": 20}}
    with contextlib.closing(Store(settings=settings)) as server:
        server.config["listeners"].append({"protocol": "jmap", "address": "127.0.0.1:0", "tls": "none"})
        server.write_config()
        server.start().add_alice()
        server.cli("retention", "set", USER, "20d", "--yes")
        add_mail(server)
        yield server


@pytest.mark.problem("CLOCK")
def test_nothing_expires_after_a_jump_until_the_date_is_confirmed(site):
    with Jmap(site.address("jmap", "none"), USER, PASSWORD) as jmap:
        jmap.upload(b"an attachment")
    files = until(lambda: history_files(site))
    move_to(site, 366)
    assert all("posthouse clock confirm" in warning for warning in expire_all(site))
    assert "less than a day old" in site.cli("erase").stdout.decode()
    assert counts(site) == (1, 1) and files <= history_files(site) and "user add" in audited(site)

    assert (state(site), health(site)) == ("ahead", "degraded") and len(site.events("clock-jumped")) == 1
    assert [item["command"] for item in site.json("attention")["items"] if item["kind"] == "clock"] == ["posthouse clock show"]
    assert b"posthouse clock confirm" in site.cli("doctor", check=False).stdout
    site.restart()
    assert state(site) == "ahead"

    with repairing(site, "clock"):
        assert site.json("clock", "confirm")["state"] == "trusted" and site.events("clock-trusted")
    site.restart()
    assert health(site) == "healthy" and not any("clock" in warning for warning in expire_all(site))
    assert counts(site) == (0, 1)  # the message from INBOX is in the vault now
    assert not files & history_files(site) and "user add" not in audited(site)


@pytest.mark.parametrize("has_record", [True, False])
def test_commands_without_a_server_wait_too(site, has_record):
    site.stop()
    if not has_record:  # as in a store of an earlier release
        damage.change(site, f"DELETE FROM taskprogress WHERE {ROW}")
    preload.shift_date(site, 366)
    for _ in range(2):
        assert all("posthouse clock confirm" in warning for warning in expire_all(site))
    assert counts(site) == (1, 1)
    site.cli("clock", "confirm")
    assert site.json("deleted", "purge", "--yes") == {"deleted": 1}


def test_expiry_continues_by_the_trusted_date(site):
    move_to(site, 30).cli("clock", "confirm")
    [old] = site.json("message", "list", USER)
    site.cli("deliver", USER, stdin=b"Subject: new\n\nText\n")
    move_to(site, 400)
    expire_all(site)
    [new] = site.json("message", "list", USER)
    assert new["id"] != old["id"]


def test_a_holiday_needs_no_attention(site):
    move_to(site, 31)
    expire_all(site)
    assert counts(site) == (1, 1)
    assert (state(site), health(site)) == ("gap", "healthy") and site.events("clock-gap") and not site.events("clock-jumped")
    assert "clock" not in [item["kind"] for item in site.json("attention")["items"]]


def test_records_from_the_future_have_no_lasting_effect(site):
    move_to(site, 366)
    add_mail(site)
    site.stop()
    site.cli("backup", site.directory / "backups")
    move_to(site, 0)
    assert (state(site), health(site)) == ("trusted", "healthy")
    site.domain_add("example.net")
    assert site.json("audit")[0]["operation"] == "domain add"
    assert ["future" in item["text"] for item in site.json("attention")["items"] if item["kind"] == "backup"] == [True]


def test_retention_applies_to_mail_that_arrives_after_a_date_in_the_future(site):
    move_to(site, 300).cli("deliver", USER, stdin=b"Subject: from the future\n\nText\n")
    move_to(site, 0).cli("deliver", USER, stdin=b"Subject: afterwards\n\nText\n")
    expire_all(site)
    assert counts(site)[0] == 3
    move_to(site, 60).cli("clock", "confirm")
    site.cli("retention", "apply", "--yes")
    assert counts(site)[0] == 1


def test_mail_from_a_clock_that_was_behind_is_not_old(site):
    move_to(site, -366)
    assert (state(site), health(site)) == ("behind", "degraded")
    add_mail(site)
    move_to(site, 0)
    assert state(site) == "trusted"
    expire_all(site)
    assert counts(site) == (2, 2)
    move_to(site, 30).cli("clock", "confirm")
    assert site.json("deleted", "purge", "--yes") == {"deleted": 2}


def test_a_restored_old_backup_keeps_its_vault(site):
    site.stop()
    site.cli("backup", site.directory / "backups")
    move_to(site, 200).cli("clock", "confirm")
    site.stop()
    site.cli("restore", site.directory / "backups", "--force", "--rollback", "--yes")
    site.start()
    assert "clock confirm" in json.dumps(site.json("deleted", "purge", "--yes")) and counts(site) == (1, 1)


def test_nothing_expires_after_a_jump_whose_record_is_damaged(site):
    move_to(site, 366).stop()
    damage.change(site, f"UPDATE taskprogress SET state = '1 99999999999999999999 x' WHERE {ROW}")
    site.start()
    assert all("record of the date is damaged" in warning for warning in expire_all(site))
    assert (counts(site), state(site), health(site)) == ((1, 1), "ahead", "degraded")
    site.cli("clock", "confirm")
    expire_all(site)
    assert counts(site) == (0, 1)


def test_a_mirror_keeps_its_journal_and_audit_log_after_a_jump():
    with contextlib.ExitStack() as stack:
        primary, copy = mirror.pair(stack, *[{"audit": {"days": 20}}] * 2)
        primary.domain_add("example.org")
        copy.run("mirror")
        copy.catch_up()
        copy.stop()
        journal = damage.rows(primary, "SELECT * FROM changeJournalState")
        move_to(primary, 30).domain_add("example.net")
        assert damage.rows(primary, "SELECT * FROM changeJournalState") == journal

        preload.shift_date(copy, 366)
        assert state(copy) == "ahead" and "domain add" in audited(copy)
        assert copy.json("clock", "confirm")["state"] == "trusted"


def test_a_mirror_report_from_the_future_is_not_current():
    with contextlib.ExitStack() as stack:
        primary, copy = mirror.pair(stack)
        move_to(primary, 2)
        copy.run("mirror")
        until(primary.health)
        copy.stop()
        assert move_to(primary, 0).health()["status"] == "degraded"
