# SPDX-License-Identifier: Apache-2.0
"""`backup --keep`, `--list` and `--prune`, what a backup says it omits, and how it is monitored."""

import contextlib
import fcntl
import json
import os
import pathlib
import shutil
import sqlite3
import subprocess
from collections.abc import Iterator

import pytest

from conftest import USER, Store
from support.backups import ask, check_recorded_outcomes, generations, rewrite_manifest, tree
from support.posthouse import BINARY, ROOT

OLD_DAY = "history/2099-01-01.jsonl"  # a day that the server neither writes nor expires


@pytest.fixture
def directory(offline: Store) -> pathlib.Path:
    """Return a directory with three generations, each with another version of one day of history."""
    path = offline.directory / "backups"
    offline.add_alice().deliver(b"Subject: one\r\n\r\ntext\r\n", USER)
    for number in range(3):
        (offline.data_dir / OLD_DAY).write_text("{}\n" * (number + 1))
        offline.cli("backup", path, "--keep", 3)
    return path


@contextlib.contextmanager
def locked(path: pathlib.Path, operation: int) -> Iterator[None]:
    fd = os.open(path, os.O_RDONLY)
    try:
        fcntl.flock(fd, operation)
        yield
    finally:
        os.close(fd)


def shared_files(directory: pathlib.Path) -> set[str]:
    return {f"{folder}/{path.name}" for folder in ("files", "segments") for path in (directory / folder).iterdir()}


def test_keep_serves_the_first_and_later_runs(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    store.add_alice()
    monkeypatch.chdir(store.data_dir)
    made = [store.json("backup", "copies", "--keep", 2) for _ in range(3)]
    assert [one["removed"] for one in made] == [0, 0, 1]
    listed = store.json("backup", "copies", "--list")
    assert [(one["generation"], one["bytes"]) for one in listed] == [(one["generation"], one["bytes"]) for one in made[1:]]
    assert str(store.config_path) in listed[0]["site_files"]
    assert "whole store, site files: 3" in store.lines("backup", "copies", "--list")[0]
    store.cli("backup", "copies", "--verify")


def test_wrong_usage_changes_nothing(offline: Store) -> None:
    path = offline.directory / "backups"
    for words in ("--keep 0", "--keep -1", "--keep=", "--keep 100001", "--prune", "--list --keep 1", "--verify --prune --keep 1",
                  "--full --verify", "--full --list", "--domain example.org --prune --keep 1", "--encryption-key key"):
        assert offline.code("backup", path, *words.split()) == 64, words
    for words in ("--mailbox INBOX", "--domain example.org --no-keep-revocations", "--domain example.org --to other"):
        assert offline.code("restore", path, *words.split()) == 64, words
    assert offline.code("backup", path, "--list") == offline.code("backup", path, "--prune", "--keep", 1) == 67
    assert not path.exists()


def test_verifying_a_missing_generation_fails(offline: Store, directory: pathlib.Path) -> None:
    result = offline.cli("backup", directory, "--verify", "--generation", "2001-01-01T00-00-00Z", check=False)
    assert result.returncode == 67 and b"has no generation 2001-01-01" in result.stderr


def test_prune_removes_only_unused_shared_files(offline: Store, directory: pathlib.Path) -> None:
    assert offline.json("backup", directory, "--keep", 9)["new_files"] == 3, "the database, the open segment and site.json"
    (directory / "segments/00000009-0000000000000001.seg").write_text("from an interrupted backup")
    (directory / "segments/notes.txt").write_text("the operator's")
    generations(directory)[0].rename(directory / "generations/old")  # as after a kill
    offline.cli("backup", directory, "--verify")
    assert offline.json("backup", directory, "--prune", "--keep", 1) == {"removed": 2}
    [newest] = generations(directory)
    used = {one["path"] for one in json.loads((newest / "manifest.json").read_text())["extra"] if one["as"] != "site.json"}
    assert shared_files(directory) == used | {"segments/notes.txt"}
    offline.cli("backup", directory, "--verify")


def test_prune_yields_to_a_backup_and_to_a_restore(offline: Store, directory: pathlib.Path) -> None:
    before = tree(directory)
    for name, operation in (("lock", fcntl.LOCK_EX), ("generations", fcntl.LOCK_SH)):
        with locked(directory / name, operation):
            assert offline.code("backup", directory, "--prune", "--keep", 1) == 75
    assert tree(directory) == before
    with locked(directory / "generations", fcntl.LOCK_SH):
        assert "a restore" in offline.json("backup", directory, "--keep", 1)["not_pruned"]
    assert len(generations(directory)) == 4


def test_a_damaged_manifest_stops_pruning_but_not_backups(offline: Store, directory: pathlib.Path) -> None:
    (generations(directory)[-1] / "manifest.json").write_text("{")
    before = tree(directory)
    assert offline.code("backup", directory, "--prune", "--keep", 2) == 74
    assert tree(directory) == before
    listed = offline.cli("backup", directory, "--list", check=False)
    assert (listed.returncode, listed.stdout.count(b"unusable")) == (65, 1)
    assert b"old generations were not removed" in offline.cli("backup", directory, "--keep", 2).stderr
    assert set(before) <= set(tree(directory))
    assert offline.json("backup", directory, "--keep", 2)["removed"] == 3


def test_an_incomplete_backup_removes_nothing(offline: Store, directory: pathlib.Path) -> None:
    (offline.data_dir / "segments/00000001.seg").unlink()
    assert offline.code("backup", directory, "--keep", 1) == 74
    assert offline.code("backup", directory, "--prune", "--keep", 1) == 74
    assert len(generations(directory)) == 4


@pytest.mark.unencrypted
def test_omissions_are_named(offline: Store) -> None:
    offline.add_alice()
    spool, scripts, path = (offline.directory / name for name in ("spool", "scripts", "backups"))
    for one in (spool, scripts / "inner", offline.data_dir / "lost/00000001", offline.data_dir / "transfer"):
        one.mkdir(parents=True)
    (spool / ("a" * 48)).write_text("waiting")
    offline.config |= {"sendmail": {"spool": str(spool)}, "sieve": {"global_directory": str(scripts)},
                       "milters": [{"address": f"unix:{offline.directory}/milter.sock"}],
                       "history": {"token_file": str(offline.directory / "absent")}}
    offline.write_config()
    text = offline.cli("backup", path, "--keep", 1, "--set", "vault.days=3").stdout.decode()
    omitted = offline.json("backup", path, "--list")[0]["omitted"]
    found = {one["key"]: one["reason"] for one in omitted}
    assert set(found) == {"--set", "milters", "sendmail.spool", "sieve.global_directory", "history.token_file", "data_dir"}
    assert found["sendmail.spool"].startswith("1 undelivered message")
    assert all(one["path"] in text for one in omitted)
    assert "vault.days=3" in text
    assert "/lost " in text
    assert "/transfer" not in text


def test_the_command_reads_what_the_server_cannot(online: Store, tmp_path: pathlib.Path) -> None:
    secret = tmp_path / "token"
    secret.write_text("secret\n")
    online.config["history"] = {"token_file": str(secret)}
    online.write_config()
    path = online.data_dir / "copies"
    online.cli("backup", path, "--keep", 2)
    [generation] = online.json("backup", path, "--list")
    assert {str(secret), str(online.config_path)} <= set(generation["site_files"])
    assert "writes no backup" in ask(online, "backup", directory=str(path), keep="2")["text"]


@pytest.mark.unencrypted
def test_monitoring(online: Store) -> None:
    def findings() -> str:
        report = json.loads(online.cli("--json", "doctor", check=False).stdout)
        return json.dumps([one for one in report if one["check"] == "backup"])

    assert findings() == "[]"
    check_recorded_outcomes(online)
    assert "would lose" not in findings()
    online.stop()
    with contextlib.closing(sqlite3.connect(online.data_dir / "posthouse.db")) as database, database:
        database.execute("UPDATE taskprogress SET state = CAST(json_set(CAST(state AS TEXT), '$.time', '2020-01-01T00:00:00Z') AS BLOB) "
                         "WHERE CAST(state AS TEXT) LIKE '%generation%'")
    online.start()
    assert "ended at 2020-01-01" in findings()
    ask(online, "backup record", directory="/backup", error="the disk is full")
    assert "the disk is full" in findings()


@pytest.mark.peer
def test_the_units_are_valid(tmp_path: pathlib.Path) -> None:
    service = (ROOT / "packaging/posthouse-backup.service.in").read_text().replace("@posthouse@", str(BINARY))
    (tmp_path / "posthouse-backup.service").write_text(service)
    shutil.copy(ROOT / "packaging/posthouse-backup.timer", tmp_path)
    result = subprocess.run(["systemd-analyze", "verify", "--man=no", *tmp_path.iterdir()], capture_output=True, check=True, text=True)
    assert "posthouse-backup" not in result.stderr


def test_an_omitted_configuration_file_is_named(offline: Store, directory: pathlib.Path) -> None:
    generation = generations(directory)[-1]
    omitted = [{"key": "", "path": "/etc/posthouse/posthouse.yaml", "reason": "Permission denied"}]
    rewrite_manifest(generation, lambda manifest: manifest.update(omitted=omitted))
    assert b"posthouse.yaml (configuration): Permission denied" in offline.cli("backup", directory, "--list").stdout
