# SPDX-License-Identifier: Apache-2.0
"""Backups that go through a copy, here of chosen accounts of a SQLite store, and their restore as a whole."""

import contextlib
import fcntl
import json
import shutil
import time

import pytest

from support.account import Account
from support.portable_backup import backup, check_backup_under_moves, failure, generations, next_uid
from support.store_migration import ALICE, BOB, DOMAIN, PASSWORD, letter, store

CHOICE = ("--user", ALICE)
LEAP = 1 << 20
FLOOR_START = 1767225600  # from 2026 on, the lowest UID after a restore rises by four each second


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def source(stack, tmp_path):
    server = store(stack, {"mailboxes": {"separator": "/"}, "sandbox": {"directories": [str(tmp_path)]}})
    server.start()
    server.domain_add(DOMAIN)
    for user in (ALICE, BOB):
        server.user_add(user, PASSWORD)
        Account(server, user, PASSWORD).deliver(letter("one"), letter("two", 100_000))
    return server


@pytest.mark.unencrypted
def test_a_partial_backup_restores_as_a_whole_and_says_so(stack, source, tmp_path):
    assert backup(source, tmp_path, *CHOICE)["copied"] == 2
    wanted = Account(source, ALICE, PASSWORD).uidl()
    used = next_uid(source)
    target = store(stack)
    warnings = target.cli("restore", tmp_path).stderr.decode()
    assert f"partial, and holds only user {ALICE}\n" in warnings and "restored-site" not in warnings
    assert not (target.data_dir / "restored-site").exists()
    target.start()
    assert target.cli("user", "list").stdout.split() == [ALICE.encode()]
    assert Account(target, ALICE, PASSWORD).uidl() == wanted
    assert used + LEAP // 2 < next_uid(target) < 4 * (time.time() - FLOOR_START) + 3 * LEAP
    assert json.loads((generations(tmp_path)[0] / "site.json").read_text())["files"] == []


def test_generations_share_their_mail_and_are_pruned(source, tmp_path):
    for copied in (2, 0, 0, 0):
        assert backup(source, tmp_path, *CHOICE, "--full")["copied"] == copied
    assert len(generations(tmp_path)) == 3
    assert len(list((tmp_path / "segments").iterdir())) == 1
    assert all(path.stat().st_size < 1000 for path in tmp_path.glob("generations/*/*.seg"))
    source.cli("backup", tmp_path, "--verify")


def test_the_spellings_without_keep(source, tmp_path):
    assert failure(source, "backup", tmp_path, "--incremental", *CHOICE)[0] == 67
    source.cli("backup", tmp_path, *CHOICE)
    assert "already contains backups" in failure(source, "backup", tmp_path, *CHOICE)[1]
    source.stop()
    source.cli("backup", tmp_path, "--incremental", *CHOICE)
    assert len(generations(tmp_path)) == 2


def test_a_directory_keeps_its_source_and_selection(stack, source, tmp_path):
    part, whole = tmp_path / "part", tmp_path / "whole"
    assert "no such user" in failure(source, "backup", part, "--user", f"nobody@{DOMAIN}")[1]
    assert failure(source, "backup", part, "--user", f"{ALICE},")[0] == 64
    backup(source, part, "--user", f"{ALICE},{BOB}")
    assert backup(source, part, "--user", BOB, "--user", ALICE.upper())["copied"] == 0
    backup(source, whole)
    for directory, choice in ((part, CHOICE), (part, ()), (whole, CHOICE)):
        assert "other domains or users" in failure(source, "backup", directory, "--keep", "1", *choice)[1]
    other = store(stack)
    other.start()
    assert "another store" in failure(other, "backup", part, "--keep", "1", "--user", f"{ALICE},{BOB}")[1]
    assert backup(source, part, "--user", f"{ALICE},{BOB}")["copied"] == 0


def test_a_directory_in_use_or_with_a_foreign_copy_is_left_alone(source, tmp_path):
    (tmp_path / "copy").mkdir()
    (tmp_path / "copy" / "notes").write_text("mine")
    assert "not known as a backup's copy" in failure(source, "backup", tmp_path, *CHOICE)[1]
    assert (tmp_path / "copy" / "notes").read_text() == "mine"
    with (tmp_path / "copy.json").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert failure(source, "backup", tmp_path, *CHOICE)[0] == 75


def test_a_damaged_copy_is_replaced(source, tmp_path):
    copy = tmp_path / "copy"
    backup(source, tmp_path, *CHOICE)
    for damage in (lambda: shutil.rmtree(copy), (copy / "posthouse.db").unlink,
                   lambda: (copy / "posthouse.db").write_bytes(b"x" * 8192),
                   lambda: (copy / "posthouse.db").write_bytes(b""),
                   lambda: min(copy.glob("segments/*.seg")).unlink()):  # fmt: skip
        damage()
        assert backup(source, tmp_path, *CHOICE)["copied"] == 2
        source.cli("backup", tmp_path, "--verify")


def test_a_restored_source_gets_a_new_copy(source, tmp_path):
    backup(source, tmp_path / "whole")
    Account(source, ALICE, PASSWORD).deliver(letter("lost"))
    assert backup(source, tmp_path / "part", *CHOICE)["copied"] == 3
    source.stop()
    shutil.rmtree(source.data_dir)
    source.cli("restore", tmp_path / "whole")
    result = source.cli("--json", "backup", tmp_path / "part", "--keep", "3", *CHOICE)
    assert b"the store was restored" in result.stderr
    assert json.loads(result.stdout)["copied"] == 2
    assert len(generations(tmp_path / "part")) == 2


def test_an_interrupted_release_is_finished_once(stack, source, tmp_path):
    generation = backup(source, tmp_path, *CHOICE)["generation"]
    target = store(stack)
    mark = target.data_dir / f"releasing-{generation}"
    shutil.copytree(tmp_path / "copy", target.data_dir, dirs_exist_ok=True)
    mark.mkdir()  # killed after unpacking
    assert failure(target, "serve")[0] != 0
    source.cli("restore", tmp_path, "--to", target.data_dir)
    target.start()
    first = next_uid(target)
    target.stop()
    mark.mkdir()  # killed after the release, and a server has run since
    target.cli("restore", tmp_path)
    target.start()
    assert LEAP < first < next_uid(target) < first + LEAP
    assert Account(target, ALICE, PASSWORD).count() == 4
    assert not mark.exists()


def test_nothing_is_lost_under_moves_and_deliveries(stack, source, tmp_path):
    check_backup_under_moves(source, store(stack), tmp_path, "--domain", DOMAIN)
