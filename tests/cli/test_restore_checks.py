# SPDX-License-Identifier: Apache-2.0
"""A restore checks what it needs before it changes the site, and a failed one can be undone."""

import contextlib
import pathlib
import re
import shutil
import subprocess

import pytest

from conftest import USER, Store
from support.backups import random_message, tree
from support.posthouse import ROOT
from support.small_disk import SmallDisk


@pytest.fixture
def backup(offline: Store) -> pathlib.Path:
    offline.config["store"] = offline.config.get("store", {}) | {"reserve_bytes": 0}
    offline.write_config()
    offline.add_alice().deliver(random_message(1, 3 << 20), USER)
    offline.cli("backup", offline.directory / "backups")
    offline.deliver(random_message(2, 3 << 20), USER)
    return offline.directory / "backups"


def test_a_restore_without_space_changes_nothing(offline: Store, backup: pathlib.Path, tmp_path: pathlib.Path) -> None:
    saved = offline.data_dir.rename(tmp_path / "saved")
    offline.data_dir.mkdir()
    with contextlib.closing(SmallDisk(offline.data_dir, 20 << 20)) as disk:
        offline.prefix = disk.prefix
        shutil.copytree(saved, disk.path, dirs_exist_ok=True)
        for free, words in ((2 << 20, ["--rollback", "--yes"]), (7 << 20, [])):
            disk.filler.write_bytes(b"")
            disk.filler.write_bytes(bytes(shutil.disk_usage(disk.path).free - free))
            before = tree(disk.path)
            for mode in (["--dry-run"], []):
                refusal = offline.cli("restore", backup, "--force", *words, *mode, check=False)
                assert (refusal.returncode, b"the restore needs" in refusal.stderr) == (75, True)
                assert tree(disk.path) == before
        offline.cli("restore", backup, "--force", "--rollback", "--yes")
        offline.cli("check", "--full")
        offline.prefix = []


def test_a_restore_checks_tmpdir_first(offline: Store, backup: pathlib.Path, tmp_path: pathlib.Path) -> None:
    before = tree(offline.data_dir)
    with contextlib.closing(SmallDisk(tmp_path, 1 << 20)) as disk:
        for directory in (tmp_path, tmp_path / "missing"):
            offline.prefix = [*disk.prefix, "env", f"TMPDIR={directory}"]
            assert b"set TMPDIR" in offline.cli("restore", backup, "--force", "--keep-revocations", check=False).stderr
            assert tree(offline.data_dir) == before
        offline.prefix = []


def test_a_failed_copy_puts_the_store_back(offline: Store, backup: pathlib.Path) -> None:
    before = tree(offline.data_dir)
    offline.prefix = ["env", "--ignore-signal=XFSZ", "prlimit", f"--fsize={2 << 20}"]
    failure = offline.cli("restore", backup, "--force", check=False)
    assert failure.returncode != 0 and b"the previous store is back in place" in failure.stderr
    assert tree(offline.data_dir) == before


def test_the_recipe_for_going_back(offline: Store, backup: pathlib.Path) -> None:
    section = (ROOT / "docs/tasks/disaster-recovery.md").read_text().split("## Going back after a failed restore")[1].split("\n## ")[0]
    before = tree(offline.data_dir)
    previous = pathlib.Path(offline.json("restore", backup, "--force")["previous_store"])
    (offline.data_dir / "restore-unfinished").touch()
    script = "\n".join(re.findall(r"^    (.*)", section, re.MULTILINE)).replace("/var/lib/posthouse", str(offline.data_dir))
    subprocess.run(["sh", "-ec", script.replace("before-restore-20260101T030000Z", previous.name)], check=True, cwd=offline.data_dir)
    assert tree(offline.data_dir) | {"issued-numbers": None} == before | {"issued-numbers": None}
    offline.cli("check", "--full")


def test_a_working_link_stays(offline: Store, backup: pathlib.Path) -> None:
    link = pathlib.Path(next(iter(offline.config["tls"]["certificates"][0].values())))
    saved = link.read_text()
    renewed = link.rename(offline.directory / "renewed.pem")
    renewed.write_text(saved + "\n")
    link.symlink_to(renewed)
    assert {"path": str(link), "outcome": "kept"} in offline.json("restore", backup, "--force", "--rollback", "--yes")["site_files"]
    assert link.is_symlink() and link.read_text() == saved + "\n"
    renewed.unlink()
    offline.cli("restore", backup, "--force", "--rollback", "--yes")
    assert not link.is_symlink() and link.read_text() == saved
