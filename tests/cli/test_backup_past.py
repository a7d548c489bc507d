# SPDX-License-Identifier: Apache-2.0
"""A backup compares its directory with what the store knows of earlier backups."""

import contextlib
import json
import pathlib
import shutil

import pytest
from conftest import PASSWORD, USER, Store
from support.account import Account
from support.backups import SEGMENTS, generations, random_message, rewrite_manifest
from support.problems import problems
from support.small_disk import SmallDisk

MESSAGE = b"Subject: one\r\n\r\ntext\r\n"


@pytest.mark.problem("BACKUP_NEWER")
def test_a_store_that_went_back_prunes_nothing(offline: Store, tmp_path: pathlib.Path) -> None:
    backups = tmp_path / "backups"
    offline.add_alice()
    shutil.copytree(offline.data_dir, tmp_path / "snapshot")
    offline.deliver(MESSAGE, USER)
    newer = offline.json("backup", backups, "--keep", 1)["generation"]
    shutil.rmtree(offline.data_dir)
    shutil.copytree(tmp_path / "snapshot", offline.data_dir)
    assert offline.json("backup", backups, "--keep", 1)["newer"] == newer
    offline.start()
    assert b"schema restored" in offline.cli("backup", backups, "--keep", 1).stderr
    assert offline.code("backup", backups, "--prune", "--keep", 1) == 73
    assert len(generations(backups)) == 3
    for _ in range(2):
        assert offline.json("backup", tmp_path / "partial", "--keep", 1, "--user", USER)["removed"] == 0
    [problem] = problems(offline, "store-went-back")
    assert newer in problem["text"]
    offline.stop()
    offline.cli(*problem["command"].split()[1:])
    offline.start()
    assert not problems(offline, "store-went-back")
    assert offline.json("backup", backups, "--keep", 1)["removed"] == 3


@pytest.mark.parametrize("is_open_in_between", [False, True], ids=["full at once", "open in between"])
@pytest.mark.parametrize("size", [400_000, 350_000], ids=["same size", "other size"])
def test_a_segment_that_continued_differently_after_a_snapshot(
    offline: Store, tmp_path: pathlib.Path, size: int, is_open_in_between: bool
) -> None:
    backups, first = tmp_path / "backups", random_message(0, 1000)
    offline.config.setdefault("store", {}).update(SEGMENTS["store"])
    offline.write_config()
    offline.add_alice().deliver(first, USER)
    shutil.copytree(offline.data_dir, tmp_path / "snapshot")

    def fill(seed: int, message_size: int) -> tuple[str, list[bytes]]:
        messages = [random_message(seed + number, message_size) for number in range(5)]
        for message in messages:
            offline.deliver(message, USER)
        return offline.json("backup", backups, "--keep", 9)["generation"], [first, *messages]

    made = [fill(10, 400_000)]
    assert list((backups / "segments").glob("00000001-*"))
    shutil.rmtree(offline.data_dir)
    shutil.copytree(tmp_path / "snapshot", offline.data_dir)
    if is_open_in_between:
        offline.cli("backup", backups, "--keep", 9)
    made.append(fill(20, size))
    offline.cli("backup", backups, "--verify")
    for generation, messages in made:
        offline.cli("restore", backups, "--force", "--rollback", "--yes", "--generation", generation)
        Account(offline.start(), USER, PASSWORD).assert_holds(*messages)
        offline.stop()

    # A generation that names the other file, as those of 0.3.0 can.
    shared = json.loads((backups / "generations" / made[0][0] / "manifest.json").read_text())["files"][1]
    rewrite_manifest(backups / "generations" / made[1][0], lambda manifest: manifest["files"].__setitem__(1, shared))
    assert offline.code("backup", backups, "--verify") == 65


def test_a_restore_is_no_alarm(offline: Store, tmp_path: pathlib.Path) -> None:
    offline.add_alice()
    made = [offline.json("backup", tmp_path, "--keep", 2)["generation"] for _ in range(3)]
    offline.cli("restore", tmp_path, "--force", "--generation", made[1])
    for _ in range(2):
        assert not {"newer", "gone", "not_pruned"} & set(offline.json("backup", tmp_path, "--keep", 1))


@pytest.mark.problem("BACKUP_GONE")
def test_a_destination_that_is_not_mounted(offline: Store) -> None:
    mount = offline.directory / "mount"
    mount.mkdir()
    words = ("backup", mount / "mail", "--keep", 2)
    offline.add_alice().start()
    with contextlib.closing(SmallDisk(mount, 16 << 20)) as disk:
        offline.prefix = disk.prefix
        recorded = offline.json(*words)["generation"]
        offline.prefix = []
        assert f"{recorded}, is no longer".encode() in offline.cli(*words).stderr
        offline.cli(*words)
        assert recorded in problems(offline, "backup-gone")[0]["text"]
        offline.prefix = disk.prefix
        assert "gone" not in offline.json(*words)
        offline.prefix = []
        assert not problems(offline, "backup-gone")


def test_a_doubt_about_the_store_prevents_pruning(offline: Store, tmp_path: pathlib.Path) -> None:
    offline.start()  # without a domain, it may be the wrong store
    made = [offline.json("backup", tmp_path, "--keep", 1) for _ in range(2)]
    assert made[1]["removed"] == 0 and "domain" in made[1]["not_pruned"]
    offline.add_alice()
    assert offline.json("backup", tmp_path, "--keep", 1)["removed"] == 2


@pytest.mark.problem("BACKUP")
def test_damage_that_verify_finds_is_a_problem_until_it_passes(offline: Store, tmp_path: pathlib.Path) -> None:
    backups = tmp_path / "backups"
    offline.add_alice().start()
    offline.cli("backup", backups, "--keep", 2)
    [damaged] = generations(backups)
    (damaged / "site.json").write_text("{}")
    assert offline.code("backup", shutil.copytree(backups, tmp_path / "copy"), "--verify") == 65
    assert not problems(offline, "backup")
    assert offline.code("backup", backups, "--verify") == 65
    newest = offline.json("backup", backups, "--keep", 2)["generation"]
    offline.cli("backup", backups, "--verify", "--generation", newest)
    [problem] = problems(offline.restart(), "backup")
    assert f"{damaged.name}/site.json" in problem["text"]
    shutil.rmtree(damaged)
    offline.cli("backup", backups, "--verify")
    assert not problems(offline, "backup")
