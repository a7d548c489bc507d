# SPDX-License-Identifier: Apache-2.0
"""A read error in a segment costs only the messages in that block."""

import pathlib
import shutil

import pytest

from conftest import USER, Store
from support.backups import random_message
from support.bad_block import BadBlockDisk
from support.damage import place_of


@pytest.mark.peer
@pytest.mark.parametrize("block", ["message", "header"])
def test_backup_and_erase_continue(offline: Store, tmp_path: pathlib.Path, block: str) -> None:
    offline.config["store"] = offline.config.get("store", {}) | {"reserve_bytes": 0}
    offline.write_config()
    offline.add_alice()
    for number in range(3):
        offline.deliver(random_message(number, 40_000), USER)
    offline.cli("backup", tmp_path / "good")
    path, offset, length = place_of(offline, "bodyContent", 1)
    saved = offline.data_dir.rename(tmp_path / "saved")
    offline.data_dir.mkdir()
    with BadBlockDisk(offline.data_dir) as disk:
        shutil.copytree(saved, disk.path, dirs_exist_ok=True)
        offline.prefix = disk.prefix
        disk.break_block(path, offset + length // 2 if block == "message" else 0)
        for directory in (tmp_path, offline.data_dir):  # on the same file system, the segment is cloned first
            made = offline.cli("backup", directory / "damaged", check=False)
            named = made.stderr.count(b"posthouse: damaged: message")
            assert (made.returncode, named) == ((65, 1) if block == "message" else (74, 0)), made.stderr
        offline.cli("check", "--full", "--repair", "--from", tmp_path / "good", check=False)
        offline.cli("erase")
        assert not disk.outside(path).exists()
        offline.cli("backup", tmp_path / "repaired")
        offline.cli("backup", tmp_path / "repaired", "--verify")
        offline.cli("check", "--full")
        offline.prefix = []
