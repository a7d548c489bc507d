# SPDX-License-Identifier: Apache-2.0
"""A bad segment, in the backup or in the replaced store, costs a restore only the mail in it, and the command reports that."""

import contextlib
import json
import os
import pathlib
import poplib
import shutil

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.backups import random_message
from support.damage import flip

MESSAGES = [random_message(seed, 400_000) for seed in range(3)]  # the first segment has two
# A fault, and the messages that survive it in the first segment and in the last, open one.
FAULTS = {
    "flipped": (lambda path: flip(path, 200_000), [1, 2], [0, 1]),
    "truncated": (lambda path: os.truncate(path, 200_000), [2], [0, 1]),
    "missing": (os.unlink, [2], [0, 1]),
}
each_fault = pytest.mark.parametrize("fault", FAULTS)


@pytest.fixture
def site():
    settings = SETTINGS | {"store": SETTINGS.get("store", {}) | {"segment_bytes": 1 << 20}}
    with contextlib.closing(Store(settings)) as store:
        yield store.add_alice()


def fill(site):
    for message in MESSAGES:
        site.deliver(message, USER)


def assert_readable(site, tmp_path, expected):
    site.cli("export", USER, tmp_path / "export", check=False)
    found = [path.read_bytes().replace(b"\r", b"") for path in tmp_path.glob("export/**/[cn][ue][rw]/*")]
    assert [i for i, message in enumerate(MESSAGES) for one in found if one.endswith(message.replace(b"\r", b""))] == expected


@each_fault
@pytest.mark.parametrize("is_open", [False, pytest.param(True, marks=pytest.mark.extended)], ids=["full", "open"])
def test_a_site_is_restored_from_a_backup_with_a_bad_segment(site, tmp_path, fault, is_open):
    backup = tmp_path / "backups"
    fill(site)
    site.cli("backup", backup)
    damage, *survivors = FAULTS[fault]
    damage(sorted(backup.glob("generations/*/*.seg" if is_open else "segments/*.seg"))[-1 if is_open else 0])
    refused = site.cli("restore", backup, "--force", check=False)
    assert refused.returncode == (67 if fault == "missing" else 74) and b"--accept-incomplete" in refused.stderr
    preview = site.cli("restore", backup, "--force", "--accept-incomplete", "--dry-run", check=False)
    assert preview.returncode == 65 and b"is damaged; nothing was changed" in preview.stdout
    shutil.rmtree(site.data_dir)
    result = site.cli("--json", "restore", backup, "--force", "--accept-incomplete", check=False)
    report = json.loads(result.stdout)
    assert (result.returncode, report["damaged_segments"]) == (65, 1)
    assert report["site_files"] and (site.data_dir / "history").exists()
    check = site.cli("check", "--full", check=False)
    assert check.returncode == 65 and USER.encode() in check.stdout
    site.start().deliver(b"Subject: new\r\n\r\ntext\r\n", USER)
    with contextlib.closing(poplib.POP3(*site.address("pop3"))) as pop3:
        pop3.user(USER)
        pop3.pass_(PASSWORD)
        assert pop3.stat()[0] == len(MESSAGES) + 1
        for i in survivors[is_open]:
            assert b"\r\n".join([*pop3.retr(i + 1)[1], b""]).endswith(MESSAGES[i])


@each_fault
def test_a_user_is_restored_from_a_backup_with_a_bad_segment(site, tmp_path, fault):
    backup = tmp_path / "backups"
    fill(site)
    site.cli("backup", backup)
    site.user_remove(USER)
    damage, survivors, _ = FAULTS[fault]
    damage(min(backup.glob("segments/*.seg")))
    assert site.code("restore", backup, "--user", USER) == (67 if fault == "missing" else 74)
    result = site.cli("--json", "restore", backup, "--user", USER, "--accept-incomplete", check=False)
    assert (result.returncode, len(json.loads(result.stdout)["problems"])) == (65, len(MESSAGES) - len(survivors))
    assert_readable(site, tmp_path, survivors)


@each_fault
def test_newer_mail_is_kept_from_a_store_with_a_bad_segment(site, tmp_path, fault):
    site.cli("backup", tmp_path / "backups")
    fill(site)
    damage, survivors, _ = FAULTS[fault]
    segment = min(site.data_dir.glob("segments/*.seg"))
    intact = segment.read_bytes()
    damage(segment)
    result = site.cli("--json", "restore", tmp_path / "backups", "--force", "--keep-newer-mail", check=False)
    report = json.loads(result.stdout)
    assert (result.returncode, report["newer_mail"]["messages"]) == (65, len(survivors))
    (pathlib.Path(report["previous_store"]) / "segments" / segment.name).write_bytes(intact)
    site.cli("mirror", "recover", report["previous_store"])
    assert_readable(site, tmp_path, [0, 1, 2])
