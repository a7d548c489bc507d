# SPDX-License-Identifier: Apache-2.0
"""Summaries have their own table on SQLite, and `schema upgrade` moves there what older releases wrote."""

import contextlib
import json
import os
import shutil
import subprocess

import pytest

from support import damage, markers
from support.encryption import Key, with_key
from support.imap import Plain
from support.posthouse import Server
from support.process import program
from support.small_disk import SmallDisk

USER, PASSWORD = "alice@example.org", "correct-horse-battery"
MESSAGES = 3500  # four batches of the move
FREE_BYTES = 10 << 20  # docs/start/upgrade.md
NO_VAULT = {"vault": {"days": 0}}  # the vault would keep an expunged message
IN_LISTING = "SELECT count(*) FROM messageIdTable WHERE envelope IS NOT NULL OR bodystructure IS NOT NULL"


def message(number, subject=b"tea"):
    """Its envelope is too long for a row of messageIdTable, as that of most real mail is."""
    references = b"".join(b"\r\n <%d.%d@lists.example.net>" % (number, earlier) for earlier in range(20))
    return b"From: a@example.net\r\nSubject: %s %d\r\nReferences:%s\r\n\r\nText\r\n" % (subject, number, references)


def imap(server):
    return Plain(server.address("imap"), USER, PASSWORD)


def fill(server, messages):
    server.start().domain_add("example.org")
    server.user_add(USER, PASSWORD)
    with imap(server) as client:
        for at in range(0, len(messages), 500):
            client.command(b"APPEND INBOX" + b"".join(b" {%d+}\r\n%s" % (len(one), one) for one in messages[at : at + 500]))


def listing(server):
    server.start()
    with imap(server) as client:
        client.command(b"EXAMINE INBOX")
        lines = client.command(b"FETCH 1:* (UID MODSEQ INTERNALDATE ENVELOPE BODYSTRUCTURE)")
    server.stop()
    return lines


def count(server, query="SELECT count(*) FROM messageSummary"):
    return damage.rows(server, query)[0][0]


def write_as_0_3(server):
    """Gives the stopped server's store the tables of 0.3.0."""
    damage.make_old(
        server,
        "UPDATE messageIdTable SET (envelope, bodystructure) = (SELECT envelope, bodystructure FROM messageSummary WHERE id = summary);"
        "DROP TRIGGER messageSummary_removed; DROP TABLE messageSummary; ALTER TABLE messageIdTable DROP COLUMN summary; VACUUM",
    )


def assert_moved(server, expected):
    assert (count(server, IN_LISTING), count(server)) == (0, MESSAGES)
    assert listing(server) == expected
    server.cli("check")


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """Returns the data directory of an old store, and its listing."""
    with contextlib.closing(Server({"store": {"reserve_bytes": 0}})) as server:
        fill(server, [message(number) for number in range(MESSAGES)])
        server.stop()
        expected = listing(server)
        write_as_0_3(server)
        return shutil.copytree(server.data_dir, tmp_path_factory.mktemp("old") / "data"), expected


@pytest.fixture
def old(original):
    with contextlib.closing(Server({"store": {"reserve_bytes": 0}})) as server:
        shutil.copytree(original[0], server.data_dir, dirs_exist_ok=True)
        yield server, original[1]


def test_a_summary_comes_and_goes_with_its_message():
    with contextlib.closing(Server(NO_VAULT)) as server:
        fill(server, [message(number) for number in range(10)])
        with imap(server) as client:
            for command, summaries in (
                (b"CREATE Other", 10), (b"SELECT INBOX", 10), (b"COPY 1:4 Other", 14), (b"MOVE 5:6 Other", 14),
                (b"STORE 1:3 +FLAGS (\\Deleted)", 14), (b"EXPUNGE", 11), (b"DELETE Other", 5),
            ):  # fmt: skip
                client.command(command)
                assert (count(server), count(server, IN_LISTING)) == (summaries, 0), command
        assert count(server, "SELECT count(*) FROM dbstat WHERE name = 'messageIdTable' AND pagetype = 'overflow'") == 0
        server.cli("check")


def test_a_lost_summary_is_never_replaced_by_that_of_another_message():
    with contextlib.closing(Server(NO_VAULT)) as server:
        fill(server, [message(1, b"first")])
        server.stop()
        damage.change(server, "DELETE FROM messageSummary")
        with imap(server.start()) as client:
            second = message(2, b"second")
            client.command(b"APPEND INBOX {%d+}\r\n%s" % (len(second), second))
            assert damage.rows(server, "SELECT summary FROM messageIdTable") == [(1,), (1,)]
            client.command(b"SELECT INBOX")
            assert b'"first 1"' in client.command(b"FETCH 1 ENVELOPE")
            client.command(b"STORE 1 +FLAGS (\\Deleted)")
            client.command(b"EXPUNGE")
        assert count(server) == 1


def test_the_move_changes_no_listing_and_needs_no_more_space(old):
    server, expected = old
    size = (server.data_dir / "posthouse.db").stat().st_size
    assert count(server, IN_LISTING) == MESSAGES
    assert f"moved the summaries of {MESSAGES} messages".encode() in server.cli("schema", "upgrade").stdout
    assert (server.data_dir / "posthouse.db").stat().st_size <= size * 1.02
    assert_moved(server, expected)
    assert b"summaries" not in server.cli("schema", "upgrade").stdout


def test_the_move_joins_a_summary_that_is_in_both_places():
    with contextlib.closing(Server()) as server:
        fill(server, [message(number) for number in range(3)])
        server.stop()
        before = damage.rows(server, "SELECT uid, envelope, bodystructure FROM messageSummary ORDER BY uid")
        damage.change(server, "UPDATE messageIdTable SET envelope = (SELECT envelope FROM messageSummary WHERE id = summary) WHERE uid > 1",
                      "UPDATE messageSummary SET envelope = NULL WHERE uid = 2")  # fmt: skip
        damage.make_old(server)
        server.cli("schema", "upgrade")
        assert damage.rows(server, "SELECT uid, envelope, bodystructure FROM messageSummary ORDER BY uid") == before
        assert count(server, IN_LISTING) == 0
        server.cli("check")


@pytest.mark.peer
@pytest.mark.parametrize(("write", "is_partial"), [(60, True), (300, True), (1500, False)])
@pytest.mark.unencrypted
def test_a_killed_move_loses_nothing_and_continues(old, write, is_partial):
    """The kill comes inside a commit, inside a checkpoint, and inside the checkpoint after the last batch."""
    server, expected = old
    kill = [program("strace"), "-o", os.devnull, "-e", "trace=pwrite64", "-e", f"inject=pwrite64:signal=KILL:when={write}"]
    killed = subprocess.run([*kill, server.binary, "--config", server.config_path, "schema", "upgrade"], capture_output=True)
    assert killed.returncode == -9, killed.stderr
    assert (0 < count(server) < MESSAGES) == is_partial and count(server) + count(server, IN_LISTING) == MESSAGES
    server.cli("schema", "upgrade")
    assert_moved(server, expected)


@pytest.mark.parametrize("free_bytes", [256 << 10, 1536 << 10, FREE_BYTES])
@pytest.mark.unencrypted
def test_a_move_on_a_full_disk_loses_nothing_and_continues(old, free_bytes):
    server, expected = old
    with contextlib.closing(SmallDisk(server.data_dir, 64 << 20)) as disk:
        shutil.copytree(server.data_dir, disk.path, dirs_exist_ok=True)
        server.prefix = disk.prefix
        disk.fill()
        os.truncate(disk.filler, disk.filler.stat().st_size - free_bytes)
        result = server.cli("schema", "upgrade", check=False)
        assert (result.returncode == 0) == (free_bytes == FREE_BYTES), result.stderr
        assert result.returncode == 0 or b"disk is full" in result.stderr
        disk.filler.unlink()
        server.cli("schema", "upgrade")
        server.prefix = []
        shutil.rmtree(server.data_dir / "segments")
        shutil.copytree(disk.path, server.data_dir, dirs_exist_ok=True)
    assert_moved(server, expected)


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_moved_summary_is_encrypted_and_erased(tmp_path, is_encrypted):
    with contextlib.closing(Server(with_key(Key(tmp_path / "key") if is_encrypted else None) | NO_VAULT)) as server:
        fill(server, [message(1, b"confidential"), message(2)])
        server.stop()
        write_as_0_3(server)
        server.cli("schema", "upgrade")
        [(envelope,)] = damage.rows(server, "SELECT envelope FROM messageSummary WHERE uid = 1")
        assert (b"confidential" in envelope) != is_encrypted
        marker = envelope[-32:] if is_encrypted else b"confidential"
        with imap(server.start()) as client:
            client.command(b"SELECT INBOX")
            assert b"confidential" in client.command(b"FETCH 1 ENVELOPE")
            client.command(b"STORE 1 +FLAGS (\\Deleted)")
            client.command(b"EXPUNGE")
        server.cli("erase")
        assert markers.in_directory(server.data_dir, marker) == []


def test_check_removes_a_summary_whose_message_is_gone():
    with contextlib.closing(Server()) as server:
        fill(server, [message(1)])
        server.stop()
        damage.change(server, "INSERT INTO messageSummary SELECT NULL, mailboxId, 77, envelope, bodystructure FROM messageSummary")
        found = json.loads(server.cli("--json", "check", check=False).stdout)
        assert [(one["kind"], one["user"]) for one in found] == [("summary-stale", USER)]
        server.cli("check", "--repair")
        assert damage.rows(server, "SELECT uid FROM messageSummary") == [(1,)]
