# SPDX-License-Identifier: Apache-2.0
"""`backup`, `export` and `check` work on a file system that has become read-only."""

import contextlib
import pathlib
import shutil
import subprocess

import pytest

from conftest import PASSWORD, USER, Store
from support.account import Account
from support.backups import SEGMENTS, random_message
from support.bad_block import BadBlockDisk
from support.small_disk import SmallDisk


@pytest.mark.parametrize("end", ["stop", "kill9"])
def test_a_read_only_store_is_saved(offline: Store, tmp_path: pathlib.Path, end: str) -> None:
    messages = [random_message(number, 600_000) for number in range(3)]
    offline.config["store"] = offline.config.get("store", {}) | SEGMENTS["store"] | {"reserve_bytes": 0}
    offline.write_config()
    offline.add_alice().start()
    for message in messages:
        offline.deliver(message, USER)
    getattr(offline, end)()
    saved = offline.data_dir.rename(tmp_path / "saved")
    offline.data_dir.mkdir()
    with contextlib.closing(SmallDisk(offline.data_dir, 64 << 20)) as disk:
        shutil.copytree(saved, disk.path, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock"))
        subprocess.run([*disk.prefix, "mount", "-o", "remount,bind,ro", offline.data_dir], check=True)
        offline.prefix = disk.prefix
        assert b"read-only file system" in offline.cli("backup", tmp_path / "backups").stderr
        offline.cli("export", USER, tmp_path / "exported")
        assert len(list(tmp_path.glob("exported/cur/*"))) == len(messages)
        offline.cli("check", "--full")
        assert offline.code("check", "--repair") == 77
        segment = disk.path / "segments/00000001.seg"
        subprocess.run([*disk.prefix, "mount", "-o", "remount,bind,rw", offline.data_dir], check=True)
        segment.unlink()
        subprocess.run([*disk.prefix, "mount", "-o", "remount,bind,ro", offline.data_dir], check=True)
        assert offline.code("check") == 65
        offline.prefix = []
    offline.cli("restore", tmp_path / "backups")
    offline.start()
    Account(offline, USER, PASSWORD).assert_holds(*messages)
    offline.cli("check", "--full")


@pytest.mark.peer
def test_a_read_only_btrfs_snapshot_is_saved(offline: Store, tmp_path: pathlib.Path) -> None:
    message = random_message(1, 2000)
    offline.add_alice().deliver(message, USER)
    saved = offline.data_dir.rename(tmp_path / "saved")
    offline.data_dir.mkdir()
    with BadBlockDisk(offline.data_dir) as disk:
        shutil.copytree(saved, disk.path, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock", "reserve"))
        snapshot = offline.data_dir / "snapshot"
        subprocess.run([*disk.prefix, "btrfs", "subvolume", "snapshot", "-r", offline.data_dir, snapshot], check=True)
        offline.prefix = disk.prefix
        offline.cli("--set", f"data_dir={snapshot}", "backup", tmp_path / "backups")
        offline.prefix = []
    offline.cli("restore", tmp_path / "backups")
    Account(offline.start(), USER, PASSWORD).assert_holds(message)
