# SPDX-License-Identifier: Apache-2.0
"""A recovery takes the newer mail of a replaced store, whichever page of its database is damaged."""

import contextlib
import json
import shutil
import sqlite3

import pytest
from conftest import PASSWORD, USER
from test_damaged_database import overwrite, zero

NEWCOMER = "new@example.org"
SAMPLE = ["secret", "segments blobs", "annotation user mailboxPathV3 imapUidTable taskprogress"]


def deliver(store, user, *numbers):
    for number in numbers:
        store.cli("deliver", user, stdin=b"Subject: %d\r\n\r\nHello.\r\n" % number)


def numbers_of(store, user, directory):
    shutil.rmtree(directory, ignore_errors=True)
    store.cli("export", user, directory)
    return sorted(int(path.read_bytes().partition(b"Subject: ")[2].split()[0]) for path in directory.glob("**/cur/*"))


def query(store, sql, *parameters):
    with contextlib.closing(sqlite3.connect(f"file:{store.data_dir}/posthouse.db?immutable=1", uri=True)) as db:
        return db.execute(sql, parameters).fetchall()


def restore(store, backups, *options):
    result = store.cli("--json", "restore", backups, "--force", "--keep-newer-mail", "--keep-revocations", *options, check=False)
    assert result.returncode == 65, result.stderr
    return json.loads(result.stdout), result.stderr


@pytest.fixture
def site(offline, tmp_path):
    """A stopped site with a backup, and with newer mail for an old and a new user."""
    offline.add_alice().cli("token", "create", "kept", "--scope", "mirror")
    deliver(offline, USER, 0)
    offline.cli("backup", tmp_path / "backups")
    offline.user_add(NEWCOMER, PASSWORD)
    deliver(offline, USER, 1, 2)
    deliver(offline, NEWCOMER, 3)
    return offline


def assert_recovered(site, tmp_path, tables, is_later=False):
    for table in tables.split():
        zero(site, table)
    if is_later:
        site.cli("restore", tmp_path / "backups", "--force", "--rollback", "--yes")
        [old] = site.data_dir.glob("before-restore-*")
        result = site.cli("mirror", "recover", old, check=False)
        assert result.returncode == 65, result.stderr
        errors = result.stderr
    else:
        report, errors = restore(site, tmp_path / "backups")
        assert not report["access"] and not report["access_is_complete"], "a lost row is no revocation"
    assert b"the database is damaged" in errors
    assert numbers_of(site, USER, tmp_path / "out") == [0, 1, 2], errors
    assert numbers_of(site, NEWCOMER, tmp_path / "out") == [3], errors
    return errors


def test_the_next_restore_does_not_read_the_damaged_store_again(site, tmp_path):
    zero(site, "messageCounter")
    restore(site, tmp_path / "backups")
    before = [site.json("message", "list", user) for user in (USER, NEWCOMER)]
    assert site.json("restore", tmp_path / "backups", "--force")["newer_mail"]["problems"] == []
    assert [site.json("message", "list", user) for user in (USER, NEWCOMER)] == before


@pytest.mark.parametrize("tables", SAMPLE)
def test_sample(site, tmp_path, tables):
    errors = assert_recovered(site, tmp_path, tables, is_later=tables == "secret")
    assert all(table.encode() in errors for table in tables.split())


@pytest.mark.long
@pytest.mark.parametrize("is_later", [False, True], ids=["restore", "mirror recover"])
def test_every_table_and_index(site, tmp_path, is_later):
    shutil.copytree(site.data_dir, tmp_path / "intact")
    failures = {}
    for (name,) in query(site, "SELECT name FROM sqlite_schema WHERE rootpage > 0"):
        shutil.rmtree(site.data_dir)
        shutil.copytree(tmp_path / "intact", site.data_dir)
        try:
            assert_recovered(site, tmp_path, name, is_later)
        except Exception as error:
            failures[name] = str(error)[:600]
    assert not failures, json.dumps(failures, indent=1)


@pytest.mark.extended
def test_rows_on_both_sides_of_a_bad_leaf_are_read(site, tmp_path):
    site.start()
    for number in range(4, 100):
        site.deliver(b"Subject: %d\r\n\r\nHello.\r\n" % number, USER)
    site.stop()
    [(size,)] = query(site, "PRAGMA page_size")
    leaves = "SELECT pageno, ncell FROM dbstat WHERE name = ? AND pagetype = 'leaf' ORDER BY path"
    lost = 0
    for page, rows in [query(site, leaves, table)[2] for table in ("imapUidTable", "messageIdTable")]:
        overwrite(site, (page - 1) * size, bytes(size))
        lost += rows + 2  # and the adjacent rows, which are in the parent page
    report, _ = restore(site, tmp_path / "backups")
    found = numbers_of(site, USER, tmp_path / "out")
    named = [one for one in report["newer_mail"]["problems"] if ": message " in one["where"]]
    assert len(found) >= 99 - lost // 2 and found[-1] == 99 and len(found) + len(named) == 99


@pytest.mark.extended
def test_a_lost_row_gives_no_mail_to_the_previous_holder_of_an_address(site, tmp_path):
    site.cli("user", "remove", USER, "--yes")
    site.user_add(USER, PASSWORD)
    deliver(site, USER, 4)
    zero(site, "annotation")
    _, errors = restore(site, tmp_path / "backups")
    assert b"1 message not recovered" in errors
    assert numbers_of(site, USER, tmp_path / "out") == [0]
    site.user_add("second@example.org", PASSWORD)
    [old] = site.data_dir.glob("before-restore-*")
    result = site.cli("mirror", "recover", old, "--user", USER, "--into", "second@example.org", check=False)
    assert numbers_of(site, "second@example.org", tmp_path / "out") == [4], result.stderr


def test_a_lost_domain_with_only_renamed_users_is_added(site, tmp_path):
    site.domain_add("example.net")
    site.cli("user", "rename", NEWCOMER, "moved@example.net", "--no-alias")
    zero(site, "domains")
    _, errors = restore(site, tmp_path / "backups")
    assert numbers_of(site, "moved@example.net", tmp_path / "out") == [3], errors


@pytest.mark.extended
def test_a_replaced_store_that_went_back_is_reported_and_revokes_nothing(offline, tmp_path):
    shutil.copytree(offline.add_alice().data_dir, tmp_path / "older")
    offline.user_add(NEWCOMER, PASSWORD)
    offline.cli("backup", tmp_path / "backups")
    shutil.rmtree(offline.data_dir)
    shutil.copytree(tmp_path / "older", offline.data_dir)
    deliver(offline, USER, 1)
    report, errors = restore(offline, tmp_path / "backups")
    assert b"had gone back" in errors and report["access"] is None
    assert numbers_of(offline, USER, tmp_path / "out") == [1]
    deliver(offline, NEWCOMER, 2)
