# SPDX-License-Identifier: Apache-2.0
"""`schema upgrade` and `restore` on a recorded SQLite store: refusals, a dry run, kills, a full disk, and old backups."""

import contextlib
import fcntl
import itertools
import json
import os
import pwd
import shutil
import sqlite3
import subprocess
import tarfile

import pytest

from support.backups import generations, rewrite_manifest, tree
from support.damage import make_old, rows
from support.posthouse import ROOT, Server
from support.process import program
from support.small_disk import SmallDisk

pytestmark = pytest.mark.unencrypted

ADVICE = b"run `posthouse schema upgrade`"
MAIL = "SELECT mailboxId, uid, messageId, flagSeen, userFlags FROM messageIdTable"
SCHEMA = "SELECT type, name, iif(type = 'table', '', sql) FROM sqlite_master WHERE name NOT GLOB 'changeJournal*' ORDER BY name"


@pytest.fixture(scope="module")
def recorded(tmp_path_factory):
    directory = tmp_path_factory.mktemp("recorded")
    with tarfile.open(ROOT / "tests/compatibility/releases/0.3.0/stores.tar.xz") as archive:
        archive.extractall(directory, [one for one in archive if one.name.startswith("sqlite")])
    return directory


@pytest.fixture
def empty():
    with contextlib.closing(Server({"store": {"reserve_bytes": 0}})) as server:
        yield server


def reset(server, recorded, name="sqlite"):
    """Gives the server a recorded store, and a file without a level, which has no key that shows its age."""
    shutil.rmtree(server.data_dir)
    shutil.copytree(recorded / name / "data", server.data_dir)
    for path in server.directory.glob("posthouse.yaml.*"):
        path.unlink()
    server.write_config()


@pytest.fixture
def old(empty, recorded):
    reset(empty, recorded)
    return empty


def files(server):
    """Returns all files of the site, except SQLite's shared memory, which every reader rebuilds."""
    return {name: content for name, content in tree(server.directory).items() if not str(name).endswith("-shm")}


def outcome(server):
    copies = [path.read_bytes() for path in server.directory.glob("posthouse.yaml.before-upgrade*")]
    return rows(server, MAIL), rows(server, SCHEMA), server.config_path.read_bytes(), copies


def refusal(server, *words):
    result = server.cli(*words, check=False)
    assert result.returncode != 0, words
    return result.stdout + result.stderr


def test_an_old_store_is_refused_until_it_is_upgraded(old):
    for words in (["serve"], ["user", "list"], ["schema", "check"], ["doctor"], ["backup", old.directory / "backups"]):
        assert ADVICE in b" ".join(refusal(old, *words).split()), words
    mail, text = rows(old, MAIL), old.config_path.read_bytes()
    changes = json.loads(old.cli("--json", "schema", "upgrade").stdout)
    assert "PRAGMA user_version = 12" in [one["statement"] for one in changes]
    assert rows(old, MAIL) == mail and outcome(old)[3] == [text]
    old.cli("schema", "check")
    old.start().cli("check", "--full")
    text = old.config_path.read_bytes()
    assert old.cli("schema", "upgrade").stdout == b"" and old.config_path.read_bytes() == text


def test_the_result_has_the_schema_of_a_new_store(empty):
    empty.domain_add("example.org")
    wanted = rows(empty, SCHEMA)
    make_old(empty, "DROP TABLE settings; DROP TRIGGER blobs_moved; DROP TRIGGER messageV3_content;"
                    "CREATE TRIGGER messageV3_content AFTER DELETE ON messageV3 BEGIN SELECT 1; END;"
                    "CREATE TRIGGER blobs_added AFTER INSERT ON blobs BEGIN SELECT 1; END;"
                    "INSERT INTO mailboxindex (mailboxId, block, lastUid) VALUES (x'01', 0, 1)")  # fmt: skip
    empty.cli("schema", "upgrade")
    assert rows(empty, SCHEMA) == wanted and rows(empty, "SELECT * FROM mailboxindex") == []


def test_without_a_store_nothing_is_created(empty):
    before = files(empty)
    assert empty.cli("schema", "upgrade").stdout.decode() == f"there is no store in {empty.data_dir}\n" and files(empty) == before


def test_a_dry_run_changes_nothing(old):
    before = files(old)
    printed = old.cli("schema", "upgrade", "--dry-run").stdout
    assert b"user_version = 12" in printed and b"nothing was changed" in printed
    assert files(old) == before


def test_a_dry_run_works_while_a_server_has_the_store_and_its_record(empty):
    empty.domain_add("example.org")
    empty.start().stop()
    make_old(empty)
    before = files(empty)
    with open(empty.data_dir / "lock") as lock, open(f"{empty.config_path}.store-id") as record:
        fcntl.flock(lock, fcntl.LOCK_EX)
        fcntl.lockf(record, fcntl.LOCK_SH)
        printed = empty.cli("schema", "upgrade", "--dry-run").stdout
    assert b"user_version = 12" in printed and files(empty) == before


def test_it_refuses_while_a_process_has_the_store(old):
    with open(old.data_dir / "lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        before = files(old)
        assert b"has the store open" in refusal(old, "schema", "upgrade")
        assert files(old) == before


def test_it_refuses_without_the_key_or_a_valid_file(old, recorded):
    old.config_path.write_text(old.config_path.read_text() + "no_such_key: 1\n")
    before = files(old)
    assert b"no_such_key" in refusal(old, "schema", "upgrade") and files(old) == before
    reset(old, recorded, "sqlite-encrypted")
    before = files(old)
    assert b"store.encryption_key_file" in refusal(old, "schema", "upgrade") and files(old) == before


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another user")
def test_root_leaves_the_files_to_the_servers_user(old):
    nobody = pwd.getpwnam("nobody").pw_uid
    (old.data_dir / "lock").unlink()
    old.directory.chmod(0o755)
    subprocess.run(["chown", "-R", str(nobody), old.data_dir], check=True)
    old.cli("schema", "upgrade")
    assert {path.stat().st_uid for path in old.data_dir.rglob("*")} == {nobody} and old.config_path.stat().st_uid == 0


def test_the_record_of_the_store_survives_and_an_older_state_needs_schema_restored(empty):
    empty.domain_add("example.org")
    empty.start().stop()
    make_old(empty)
    snapshot = shutil.copytree(empty.data_dir, empty.directory / "snapshot")
    empty.cli("schema", "upgrade")
    empty.start().stop()
    shutil.rmtree(empty.data_dir)
    assert b"lost its store" in refusal(empty, "schema", "upgrade")
    snapshot.rename(empty.data_dir)
    before = files(empty)
    assert b"run `posthouse schema restored`" in refusal(empty, "schema", "upgrade") and files(empty) == before
    empty.cli("schema", "restored")
    empty.start()


def stage(server, text):
    """Reads it from a copy, so that the next run finds the write-ahead log as the kill left it."""
    copy = shutil.copytree(server.data_dir, server.directory / "copy", ignore=shutil.ignore_patterns("segments"))
    with contextlib.closing(sqlite3.connect(copy / "posthouse.db")) as database:
        is_begun = database.execute("PRAGMA user_version").fetchone() == (12,)
        is_done = is_begun and not database.execute("SELECT 1 FROM settings WHERE name = 'upgrade'").fetchone()
    shutil.rmtree(copy)
    return is_begun, server.config_path.read_bytes() != text, is_done


@pytest.mark.peer
def test_a_kill_at_any_sync_is_continued_by_the_next_run(old, recorded):
    text = old.config_path.read_bytes()
    old.cli("schema", "upgrade")
    wanted, stages = outcome(old), set()
    # strace counts each call and each thread on its own. With -f, the kills also hit the thread that commits the steps.
    for call, options in (("pwrite64", []), ("fsync", []), ("fdatasync", []), ("fdatasync", ["-f"])):
        for number in (1, 20) if call == "pwrite64" else itertools.count(1):
            reset(old, recorded)
            kill = [program("strace"), *options, "-o", os.devnull, "-e", f"trace={call}", "-e", f"inject={call}:signal=KILL:when={number}"]
            run = subprocess.run([*kill, old.binary, "--config", old.config_path, "schema", "upgrade"], capture_output=True)
            if run.returncode == 0:
                break
            assert run.returncode == -9, run.stderr
            reached = stage(old, text)
            stages.add(reached)
            assert reached[2] or ADVICE in refusal(old, "serve")
            old.cli("schema", "upgrade")
            assert outcome(old) == wanted, (call, number)
            old.cli("check")
    assert stages == {(False, False, False), (True, False, False), (True, True, False), (True, True, True)}


def test_a_full_disk_is_continued_by_the_next_run(old, recorded):
    old.cli("schema", "upgrade")
    wanted, failures = outcome(old), 0
    for free_bytes in (0, 16 << 10, 48 << 10, 96 << 10, 192 << 10, 384 << 10):
        reset(old, recorded)
        with contextlib.closing(SmallDisk(old.data_dir, 16 << 20)) as disk:
            shutil.copytree(old.data_dir, disk.path, dirs_exist_ok=True)
            old.prefix = disk.prefix
            disk.fill()
            os.truncate(disk.filler, disk.filler.stat().st_size - free_bytes)
            result = old.cli("schema", "upgrade", check=False)
            assert result.returncode in (0, 75), result.stderr
            failures += result.returncode != 0
            disk.filler.unlink()
            old.cli("schema", "upgrade")
            old.cli("check", "--full")
            old.prefix = []
            shutil.copy(disk.path / "posthouse.db", old.data_dir)
        (old.data_dir / "posthouse.db-wal").unlink(missing_ok=True)
        assert outcome(old) == wanted, free_bytes
    assert failures >= 3


# ---- Backups ----


def test_a_restore_over_an_old_store_converts_the_store_and_the_file_that_stays(old, recorded):
    backups = shutil.copytree(recorded / "sqlite/backup", old.directory / "backups")
    saved, text = tree(backups / "generations"), old.config_path.read_bytes()
    before = files(old)
    old.cli("restore", backups, "--force", "--to", old.data_dir, "--dry-run")
    assert files(old) == before
    report = json.loads(old.cli("--json", "restore", backups, "--force", "--to", old.data_dir, "--keep-newer-mail").stdout)
    assert report["upgrade"] and report["access_is_complete"] and outcome(old)[3] == [text]
    assert tree(backups / "generations") == saved
    assert (old.data_dir / report["previous_store"] / "posthouse.db").read_bytes() == (recorded / "sqlite/data/posthouse.db").read_bytes()
    assert old.cli("schema", "upgrade").stdout == b""
    old.start().cli("check", "--full")


def test_a_restore_converts_the_saved_configuration(empty, recorded):
    empty.cli("restore", recorded / "sqlite/backup")
    [saved] = (empty.data_dir / "restored-site").rglob("posthouse.yaml")
    assert "the former default" in saved.read_text()


def test_a_restore_reports_what_the_steps_find(empty, tmp_path):
    with tarfile.open(ROOT / "tests/compatibility/releases/0.4.0/stores.tar.xz") as archive:
        archive.extractall(tmp_path, [one for one in archive if one.name.startswith("sqlite/backup")])
    restore = ["restore", tmp_path / "sqlite/backup", "--to"]
    lines = json.loads(empty.cli("--json", *restore, tmp_path / "first").stdout)["upgrade"]
    assert any("is now isolated" in line for line in lines), lines
    printed = empty.cli(*restore, tmp_path / "second").stdout.decode().splitlines()
    assert [line.split(None, 1)[1] for line in printed if line.startswith("upgrade ")] == lines


@pytest.mark.parametrize("has_file", [False, True], ids=["bare machine", "the same file"])
def test_the_converted_configuration_returns_to_its_path(empty, has_file):
    backups, text = empty.directory / "backups", empty.config_path.read_text()
    empty.domain_add("example.org")
    empty.cli("backup", backups)
    rewrite_manifest(generations(backups)[0], lambda manifest: manifest.update(format=2))
    shutil.rmtree(empty.data_dir)
    if not has_file:
        empty.config_path.unlink()
    printed = empty.cli("restore", backups).stdout
    assert b"upgrade " in printed and b"differs" not in printed
    assert "the former default" in empty.config_path.read_text()
    assert outcome(empty)[3] == ([text.encode()] if has_file else [])
    assert not (empty.data_dir / "restored-site").exists()
    empty.start()


def test_a_backup_of_a_higher_format_is_refused(empty):
    backups = empty.directory / "backups"
    empty.domain_add("example.org")
    empty.cli("backup", backups)
    rewrite_manifest(generations(backups)[0], lambda manifest: manifest.update(format=manifest["format"] + 1))
    before = files(empty)
    assert b"format is above" in refusal(empty, "restore", backups, "--force") and files(empty) == before


def test_a_directory_of_old_generations_gets_a_new_one(old, recorded):
    backups = shutil.copytree(recorded / "sqlite/backup", old.directory / "backups")
    old.cli("schema", "upgrade")
    old.cli("backup", backups, "--keep", 3)
    assert [path.name for path in sorted(backups.glob("generations/*/*.db*"))] == ["posthouse.db", "posthouse.db", "posthouse.db.zst"]
    old.cli("backup", backups, "--verify")
    oldest = min(backups.glob("generations/*")).name
    old.cli("restore", backups, "--generation", oldest, "--user", "alice@example.org", "--into", "bob@example.org")
    old.cli("backup", backups, "--keep", 1)
    old.cli("backup", backups, "--verify")
