# SPDX-License-Identifier: Apache-2.0
"""The change journal that `store migrate` keeps in a SQLite source, and a source that has gone back in time."""

import contextlib
import json
import pathlib
import re
import shutil
import sqlite3
import threading

import pytest

from support.account import Account
from support.damage import rows
from support.store_migration import (
    ALICE,
    BOB,
    DOMAIN,
    PASSWORD,
    assert_same_state,
    change,
    client_state,
    fill,
    imap,
    kill_pass,
    letter,
    migrate,
    refusal,
    store,
)

TABLES = pathlib.Path(__file__).resolve().parents[2] / "src/migrate/store/tables.c"
IDLE_REQUESTS = 2  # for the changes, and for the audit record of the command itself


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def target(stack):
    return store(stack)


@pytest.fixture
def source(stack):
    """A running server with one user and one message."""
    server = store(stack)
    server.start()
    server.domain_add(DOMAIN)
    server.user_add(ALICE, PASSWORD)
    deliver(server, "one")
    return server


def deliver(server, *subjects):
    Account(server, ALICE, PASSWORD).deliver(*map(letter, subjects))


def execute(server, statement):
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db", timeout=30)) as db, db:
        db.execute(statement)


def journaled_tables(server):
    return {name for (name,) in rows(server, "SELECT tbl_name FROM sqlite_master WHERE name GLOB 'changeJournal*'")}


def counted_pass(source, target):
    """Returns the result of a pass, and the number of its requests."""
    before = len(source.events("admin"))
    result = migrate(source, target)
    return result, sum(event["operation"] == "store read" for event in source.events("admin")[before:])


def test_changes_alone_bring_the_target_up_to_date(stack, target):
    source = store(stack)
    source.start()
    source.domain_add("first.example")
    migrate(source, target)
    fill(source)
    migrate(source, target)
    change(source)
    migrate(source, target)
    assert counted_pass(source, target)[1] == IDLE_REQUESTS
    verified = migrate(source, target, "--verify")
    assert [verified[name] for name in ("copied", "updated", "removed", "rows")] == [0, 0, 0, 1]  # its audit record
    source.restart()  # SQLite skips some UIDs at every start
    wanted = client_state(source)
    source.stop()
    migrate(source, target)
    target.start()
    assert_same_state(client_state(target), wanted)


def test_the_journal_exists_only_while_it_is_used(source, target):
    assert journaled_tables(source) == set()
    migrate(source, target)
    assert journaled_tables(source) > set(re.findall(r'^    \{"(\w+)", "[imtbu]+",', TABLES.read_text(), re.MULTILINE))
    source.cli("check", "--full")
    source.stop()
    execute(source, "UPDATE changeJournalState SET asked = asked - 8 * 86400")
    source.start()
    deliver(source, "two", "three")
    assert journaled_tables(source) == set()
    assert migrate(source, target)["copied"] == 2


def test_offline_commands_are_recorded(source, target):
    migrate(source, target)
    source.stop()
    source.user_add(BOB, PASSWORD)
    source.deliver(letter("offline"), BOB)
    source.start()
    result, requests = counted_pass(source, target)
    assert result["copied"] == 1
    assert rows(target, "SELECT count(*) FROM user") == [(2,)]
    assert requests < 10


@pytest.mark.unencrypted
def test_only_new_audit_records_are_sent(source, target):
    migrate(source, target)
    execute(target, "DELETE FROM auditLog")
    source.cli("quota", "set", ALICE, "--messages", "500")
    migrate(source, target)
    operations = {json.loads(record)["operation"] for (record,) in rows(target, "SELECT record FROM auditLog")}
    assert operations == {"quota set", "store read"}


@pytest.mark.parametrize(
    "damage",
    [
        "DROP TRIGGER changeJournal_messageIdTable_0_INSERT",
        "INSERT INTO changeJournal (seq, tag, kind) VALUES (1024 * 1024, 0, 3)",  # prunes all earlier entries
    ],
)
def test_a_journal_with_a_gap_is_not_trusted(source, target, damage):
    migrate(source, target)
    deliver(source, "two")
    source.stop()
    execute(source, damage)
    source.start()
    deliver(source, "three")
    assert migrate(source, target)["copied"] == 2
    assert counted_pass(source, target)[1] == IDLE_REQUESTS


def test_an_unreadable_message_is_retried_alone(source, target):
    [(offset, length)] = rows(source, "SELECT offset, length FROM blobs")
    [path] = (source.data_dir / "segments").iterdir()

    def invert():
        with path.open("r+b") as segment:
            segment.seek(offset + length // 2)
            byte = segment.read(1)[0]
            segment.seek(offset + length // 2)
            segment.write(bytes([byte ^ 0xFF]))

    invert()
    for subject in ("two", "three"):
        deliver(source, subject)
        before = len(source.events("admin"))
        result = json.loads(source.cli("--json", "store", "migrate", "--to", target.config_path, check=False).stdout)
        assert (result["copied"], len(result["problems"])) == (1, 1)
    assert len(source.events("admin")) - before == IDLE_REQUESTS + 1
    invert()
    assert migrate(source, target)["copied"] == 1


def test_a_restored_source_is_refused(source, target):
    source.stop()
    source.cli("backup", source.directory / "backup")
    source.start()
    deliver(source, "newer")
    migrate(source, target)
    source.stop()
    shutil.rmtree(source.data_dir)
    source.cli("restore", source.directory / "backup")
    source.start()
    assert "the source was restored from a backup" in refusal(source, target)
    source.stop()
    assert migrate(source, target, "--accept-incomplete")["complete"]
    target.start()
    Account(target, ALICE, PASSWORD).assert_holds(letter("one"), letter("newer"))


@pytest.mark.parametrize("later", [0, 3])
def test_a_source_from_a_disk_snapshot_is_refused(source, target, later):
    migrate(source, target)
    source.stop()
    shutil.copytree(source.data_dir, source.directory / "snapshot")
    source.start()
    deliver(source, "newer")
    migrate(source, target)
    source.stop()
    shutil.rmtree(source.data_dir)
    (source.directory / "snapshot").rename(source.data_dir)
    (source.directory / "posthouse.yaml.store-id").unlink()  # with it, the server would refuse the snapshot
    source.start()
    deliver(source, *(f"later{number}" for number in range(later)))
    assert "the source went back to an earlier state" in refusal(source, target)


def test_killed_passes_lose_no_moving_message(source, target):
    deliver(source, *(f"mail{number}" for number in range(9)))
    folders = [b"INBOX", b"A", b"B"]
    stop = threading.Event()

    def keep_moving(client):
        while not stop.is_set():
            for folder, following in zip(folders, folders[1:] + folders[:1], strict=True):
                client.select(folder)
                client.command(b"UID MOVE 1:* " + following)

    with imap(source) as client:
        for folder in folders[1:]:
            client.command(b"CREATE " + folder)
        migrate(source, target)
        thread = threading.Thread(target=keep_moving, args=(client,))
        thread.start()
        try:
            for requests in (1, 2, 3, 4, 2, 1, 3, 99):
                kill_pass(source, target, requests)
                assert rows(target, "SELECT count(DISTINCT messageId) FROM messageIdTable") == [(10,)]
            assert thread.is_alive()
        finally:
            stop.set()
            thread.join()
    migrate(source, target)
    assert rows(target, "SELECT count(*) FROM messageIdTable") == [(10,)]
    assert rows(target, "SELECT count(*) FROM mailboxPathV3") == rows(source, "SELECT count(*) FROM mailboxPathV3")
    target.cli("check", "--full")
