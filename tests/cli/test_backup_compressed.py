# SPDX-License-Identifier: Apache-2.0
"""The compressed database of a generation."""

import contextlib
import hashlib
import json
import pathlib
import shutil
import signal
import sqlite3
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.account import Account
from support.backups import generations, random_message, rewrite_manifest, tree
from support.damage import flip
from support.small_disk import SmallDisk

COMPRESSED = "posthouse.db.zst"
NO_RESERVE = SETTINGS | {"store": {"reserve_bytes": 0}}
MESSAGES = [random_message(number, 2000) for number in range(2)]


@pytest.fixture
def site() -> Iterator[Store]:
    with contextlib.closing(Store(settings=NO_RESERVE)) as one:
        one.add_alice().deliver(MESSAGES[0], USER)
        yield one


@pytest.fixture
def backups(tmp_path: pathlib.Path) -> pathlib.Path:
    return tmp_path / "backups"


def enlarge(site: Store, random_mib: int, zero_mib: int) -> None:
    """Add bytes that do not compress, and bytes that do, to the database."""
    with contextlib.closing(sqlite3.connect(site.data_dir / "posthouse.db")) as database, database:
        database.execute("CREATE TABLE padding AS SELECT randomblob(?) AS one, zeroblob(?) AS other", (random_mib << 20, zero_mib << 20))


def expanded(generation: pathlib.Path) -> bytes:
    return subprocess.run(["zstd", "-dc", generation / COMPRESSED], capture_output=True, check=True).stdout


def assert_restores(backups: pathlib.Path, generation: pathlib.Path, messages: list[bytes], settings: dict[str, Any] = SETTINGS) -> None:
    with contextlib.closing(Store(settings=settings)) as other:
        other.cli("restore", backups, "--generation", generation.name)
        other.cli("check", "--full")
        Account(other.start(), USER, PASSWORD).assert_holds(*messages)


def test_the_database_is_a_zstd_file_that_the_manifest_describes(site: Store, backups: pathlib.Path) -> None:
    enlarge(site, 3, 12)
    made = site.json("backup", backups)
    [generation] = generations(backups)
    stored, database = (generation / COMPRESSED).read_bytes(), expanded(generation)
    entry = json.loads((generation / "manifest.json").read_text())["files"][0]
    assert (entry["octets"], entry["sha256"], entry["expanded_bytes"]) == (len(stored), hashlib.sha256(stored).hexdigest(), len(database))
    assert database.startswith(b"SQLite format 3") and made["bytes"] < len(database) / 3
    assert not (generation / "posthouse.db").exists()
    assert site.json("backup", backups, "--verify")["records"] == made["records"] > 0
    site.cli("restore", backups, "--to", backups.with_name("restored"))
    assert (backups.with_name("restored") / "posthouse.db").stat().st_size >= len(database)


@pytest.mark.parametrize("selection", [[], ["--user", USER]], ids=["whole", "partial"])
def test_a_user_is_restored(site: Store, backups: pathlib.Path, selection: list[str]) -> None:
    secret = b"Subject: zebrafinch\r\n\r\ntext\r\n"
    site.start().deliver(secret, USER)
    site.cli("backup", backups, *selection)
    assert b"zebrafinch" in expanded(generations(backups)[0])
    site.user_remove(USER)
    site.cli("restore", backups, "--user", USER)
    Account(site, USER, PASSWORD).assert_holds(MESSAGES[0], secret)


def test_an_encrypted_store(backups: pathlib.Path, tmp_path: pathlib.Path, site: Store) -> None:
    site.cli("key", "generate", tmp_path / "key")
    settings = NO_RESERVE | {"store": {"encryption_key_file": str(tmp_path / "key")}}
    secret = b"Subject: zebrafinch\r\n\r\ntext\r\n"
    with contextlib.closing(Store(settings=settings)) as encrypted:
        encrypted.add_alice().deliver(secret, USER)
        encrypted.cli("backup", backups)
    assert b"zebrafinch" not in expanded(generations(backups)[0])
    assert site.json("backup", backups, "--verify")["records"] > 0  # without the key
    assert_restores(backups, generations(backups)[0], [secret], settings)


def assert_refused(site: Store, backups: pathlib.Path, cause: str) -> None:
    result = site.cli("--json", "backup", backups, "--verify", check=False)
    [wrong] = json.loads(result.stdout)["wrong"]
    assert result.returncode == 65 and wrong["path"].endswith(COMPRESSED) and cause in str(wrong)
    before = tree(site.data_dir / "segments")
    for words in (["--force"], ["--user", USER], ["--to", backups.with_name("restored")]):
        result = site.cli("restore", backups, *words, check=False)
        assert result.returncode == 74 and cause.encode() in result.stderr, (words, result.stderr)
    assert tree(site.data_dir / "segments") == before and not (backups.with_name("restored") / "posthouse.db").exists()


def test_a_damaged_file_is_found_and_prevents_pruning(site: Store, backups: pathlib.Path) -> None:
    for _ in range(2):
        site.cli("backup", backups, "--keep", 2)
    flip(generations(backups)[1] / COMPRESSED, 500)
    assert_refused(site, backups, "does not match")
    assert site.code("backup", backups, "--keep", 2) == 65
    assert_restores(backups, generations(backups)[0], MESSAGES[:1])


@pytest.mark.parametrize("cause", ["checksum", "truncated", "after its end", "holds more", "holds less"])
def test_damage_that_the_digest_covers_is_found(site: Store, backups: pathlib.Path, cause: str) -> None:
    site.cli("backup", backups)
    [generation] = generations(backups)
    right = (generation / COMPRESSED).read_bytes()
    stored = {"checksum": right[:-1] + bytes([right[-1] ^ 1]), "truncated": right[:-9], "after its end": right + b"x"}.get(cause, right)
    size = len(expanded(generation)) + {"holds more": -1, "holds less": 1}.get(cause, 0)
    (generation / COMPRESSED).write_bytes(stored)
    digest = hashlib.sha256(stored).hexdigest()
    rewrite_manifest(generation, lambda manifest: manifest["files"][0].update(octets=len(stored), sha256=digest, expanded_bytes=size))
    assert_refused(site, backups, cause)


def test_space_is_needed_for_the_expanded_database(site: Store, backups: pathlib.Path, tmp_path: pathlib.Path) -> None:
    enlarge(site, 0, 12)
    site.cli("backup", backups)
    small = tmp_path / "small"
    small.mkdir()
    with contextlib.closing(SmallDisk(small, 8 << 20)) as disk:
        site.prefix = [*disk.prefix, "env", f"TMPDIR={small}"]
        for words, text in ((["restore", "--to", small / "store"], b"the restore needs 15 MiB"), (["backup", "--verify"], b"set TMPDIR")):
            result = site.cli(*words, backups, check=False)
            assert (result.returncode, text in result.stderr) == (75, True), result.stderr
            assert not list(disk.path.iterdir())
        site.prefix = []


def test_a_full_disk_leaves_the_earlier_generations(site: Store, backups: pathlib.Path) -> None:
    enlarge(site, 4, 0)
    backups.mkdir()
    with contextlib.closing(SmallDisk(backups, 24 << 20)) as disk:
        site.prefix = disk.prefix
        site.cli("backup", backups, "--keep", 1)
        disk.filler.write_bytes(bytes(shutil.disk_usage(disk.path).free - (7 << 20)))  # enough for the uncompressed copy
        before = tree(disk.path)
        result = site.cli("backup", backups, "--keep", 1, check=False)
        assert result.returncode == 75 and COMPRESSED.encode() in result.stderr, result.stderr
        assert tree(disk.path) == before
        site.prefix = []


@pytest.mark.peer
def test_a_kill_leaves_the_earlier_generations(site: Store, backups: pathlib.Path) -> None:
    enlarge(site, 3, 0)
    site.cli("backup", backups, "--keep", 1)
    [first] = generations(backups)
    unfinished = backups / "generations/new" / COMPRESSED
    site.prefix = ["strace", "-f", "-o", "/dev/null", "-P", str(unfinished), "-e", "trace=write", "-e", "inject=write:signal=KILL:when=2"]
    assert site.code("backup", backups, "--keep", 1) == -signal.SIGKILL
    site.prefix = []
    assert unfinished.stat().st_size > 0
    site.cli("backup", backups, "--verify")
    assert_restores(backups, first, MESSAGES[:1])
    assert site.json("backup", backups, "--keep", 1)["removed"] == 1
    assert len(generations(backups)) == 1
