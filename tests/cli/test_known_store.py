# SPDX-License-Identifier: Apache-2.0
"""A server gives no permanent answer from a store that is new, incomplete, or no longer at its path."""

import contextlib
import json
import os
import pathlib
import poplib
import shutil
import smtplib
import sqlite3

import pytest

from conftest import PASSWORD, SETTINGS, USER, Store
from support.problems import assert_cleared, assert_reported, problems
from support.small_disk import SmallDisk

MESSAGE = b"Subject: x\r\n\r\ntext\r\n"


def rcpt(server, address=USER):
    with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.net") as smtp:
        smtp.ehlo()
        smtp.mail("a@example.net")
        return smtp.rcpt(address)[0]


def send(server):
    """Returns the code of the last reply."""
    with smtplib.LMTP(*server.address("lmtp", "none"), local_hostname="client.example.net") as lmtp:
        try:
            lmtp.sendmail("a@example.net", [USER], MESSAGE)
        except smtplib.SMTPRecipientsRefused as refusal:
            return refusal.recipients[USER][0]
        except smtplib.SMTPDataError as refusal:
            return refusal.smtp_code
    return 250


def store_health(server):
    return json.loads(server.cli("--json", "health", "store", check=False).stdout)[0]["status"]


def refusal(store, *words):
    result = store.cli(*words, check=False, timeout=20)
    assert result.returncode == 69, result.stderr
    return result.stderr.decode()


def messages(store):
    with contextlib.closing(poplib.POP3(*store.address("pop3"))) as pop3:
        pop3.user(USER)
        pop3.pass_(PASSWORD)
        count = pop3.stat()[0]
        assert all(b"text" in pop3.retr(number + 1)[1] for number in range(count))
        return count


@pytest.fixture
def site():
    """A site that has served, and is stopped."""
    with contextlib.closing(Store(SETTINGS)) as store:
        store.start().add_alice()
        assert send(store) == 250
        store.stop()
        yield store


@pytest.mark.problem("NO_DOMAIN")
def test_a_store_without_a_domain_gives_only_temporary_answers(online):
    assert (rcpt(online), rcpt(online, "postmaster"), send(online)) == (451, 451, 451)
    with pytest.raises(poplib.error_proto, match="SYS/TEMP"):
        messages(online)
    assert online.code("deliver", USER, stdin=MESSAGE) == 75
    assert assert_reported(online, "no-domain")["severity"] == "critical"
    assert store_health(online) == "degraded"
    online.stop()
    assert online.code("deliver", USER, stdin=MESSAGE) == 75
    online.start().domain_add("example.org")
    assert not problems(online, "no-domain")
    assert (rcpt(online), store_health(online)) == (550, "healthy")


def test_a_gateway_needs_no_domain():
    with Store(SETTINGS | {"outbound": {"mode": "relay", "relay_host": "127.0.0.1:1"}}) as gateway:
        gateway.cli("relay-recipient", "add", "b@example.net")
        assert rcpt(gateway, "b@example.net") == 250
        assert not problems(gateway, "no-domain")


@pytest.mark.parametrize("is_emptied", [False, True])
def test_no_database_is_created_next_to_segments(offline, is_emptied):
    offline.add_alice().deliver(MESSAGE, USER)
    offline.cli("backup", offline.directory / "backup")
    for path in [*offline.data_dir.glob("posthouse.db*"), *offline.data_dir.glob("segment-mark")]:
        path.unlink()
    if is_emptied:
        (offline.data_dir / "posthouse.db").touch()
    before = {path: path.stat().st_size for path in offline.data_dir.rglob("*")}
    for words in (["serve"], ["domain", "add", "example.org"], ["schema", "upgrade"]):
        assert "posthouse.db is missing or empty" in refusal(offline, *words)
    assert {path: path.stat().st_size for path in offline.data_dir.rglob("*")} == before
    result = offline.cli("restore", offline.directory / "backup", "--force", check=False)
    assert (result.returncode, b"cannot tell" in result.stderr) == (0 if is_emptied else 65, True)
    assert messages(offline.start()) == 1


def make_other_store(site):
    """Puts the store of another site into the empty data_dir."""
    with contextlib.closing(Store(SETTINGS)) as other:
        other.add_alice().data_dir.rename(site.data_dir)


def test_a_site_starts_only_on_its_own_store(site):
    volume = site.data_dir.rename(site.directory / "volume")
    site.data_dir.mkdir(mode=0o700)
    assert "lost its store" in refusal(site, "serve")
    assert not (site.data_dir / "posthouse.db").exists()
    assert "lost its store" in refusal(site, "domain", "add", "example.org")
    make_other_store(site)
    assert "has another store" in refusal(site, "serve")
    assert site.code("deliver", USER, stdin=MESSAGE) == 75
    other = site.data_dir.rename(site.directory / "other")
    volume.rename(site.data_dir)
    assert messages(site.start()) == 1
    site.stop()
    site.config["data_dir"] = str(other)
    site.write_config()
    record = site.directory / "posthouse.yaml.store-id"
    assert f"remove {record}" in refusal(site, "serve")
    record.unlink()
    assert messages(site.start()) == 0


def copy_store(site, name):
    return shutil.copytree(site.data_dir, site.directory / name, ignore=shutil.ignore_patterns("*.sock", "reserve"))


def test_an_older_copy_is_opened_only_after_schema_restored(site):
    older = copy_store(site, "older")
    assert send(site.start()) == 250
    site.stop()
    current = site.data_dir.rename(site.directory / "current")
    older.rename(site.data_dir)
    for words in (["serve"], ["user", "list"]):
        assert "has an older state" in refusal(site, *words)
    assert site.code("deliver", USER, stdin=MESSAGE) == 75
    site.cli("--set", f"data_dir={current}", "user", "list")
    site.cli("schema", "restored")
    assert not (site.data_dir / "lost").exists()
    assert messages(site.start()) == 1
    assert messages(site.restart()) == 1


def test_a_copy_from_before_a_command_without_a_server_is_older(site):
    record = pathlib.Path(f"{site.config_path}.store-id")
    recorded = record.read_bytes()
    older = copy_store(site, "older")
    site.cli("user", "list")
    assert record.read_bytes() == recorded
    site.cli("alias", "add", "sales@example.org", USER)
    shutil.rmtree(site.data_dir)
    older.rename(site.data_dir)
    assert "has an older state" in refusal(site, "serve")


def test_a_restored_store_is_recorded_before_its_first_start(site):
    site.cli("backup", site.directory / "backup")
    older = copy_store(site, "older")
    site.cli("restore", site.directory / "backup", "--force")
    volume = site.data_dir.rename(site.directory / "volume")
    site.data_dir.mkdir(mode=0o700)
    assert "lost its store" in refusal(site, "domain", "add", "example.org")
    make_other_store(site)
    assert "has another store" in refusal(site, "serve")
    shutil.rmtree(site.data_dir)
    older.rename(site.data_dir)
    assert "has an older state" in refusal(site, "serve")
    shutil.rmtree(site.data_dir)
    volume.rename(site.data_dir)
    assert messages(site.start()) == 1


def test_a_restore_with_another_data_dir_does_not_displace_the_site(site):
    site.cli("backup", site.directory / "backup")
    site.cli("--set", f"data_dir={site.directory / 'drill'}", "restore", site.directory / "backup")
    assert messages(site.start()) == 1


def test_no_store_is_created_in_place_of_a_migrated_one(site):
    with contextlib.closing(Store(SETTINGS)) as target:
        site.cli("store", "migrate", "--to", target.config_path)
        shutil.rmtree(site.data_dir)
        site.data_dir.mkdir(mode=0o700)
        for words in (["serve"], ["domain", "add", "example.org"]):
            assert "lost its store" in refusal(site, *words)
        shutil.copytree(target.data_dir, site.data_dir, dirs_exist_ok=True)
    assert messages(site.start()) == 1


def test_schema_restored_saves_mail_that_only_the_record_shows_as_lost(site):
    older = copy_store(site, "older")
    assert send(site.start()) == 250
    site.stop()
    # As after an early crash and the loss of the write-ahead log: only the segments have the message.
    shutil.copytree(site.data_dir / "segments", older / "segments", dirs_exist_ok=True)
    shutil.rmtree(site.data_dir)
    older.rename(site.data_dir)
    assert "has an older state" in refusal(site, "serve")
    assert b"commits-lost" in site.cli("schema", "restored").stderr
    assert [path.read_bytes().endswith(MESSAGE) for path in site.data_dir.glob("lost/*/*.eml")] == [True]
    assert rcpt(site.start(), "bob@example.org") == 451


def test_deliver_defers_whatever_keeps_the_store_from_opening(offline):
    offline.add_alice()
    key = f"store.encryption_key_file={offline.directory / 'missing.key'}"
    assert offline.code("--set", key, "deliver", USER, stdin=MESSAGE) == 75
    assert offline.code("deliver", "nobody@example.org", stdin=MESSAGE) == 67
    with (offline.data_dir / "posthouse.db").open("r+b") as database:
        database.write(bytes(100))
    assert offline.code("deliver", USER, stdin=MESSAGE) == 75
    offline.config_path.unlink()
    assert offline.code("deliver", USER, stdin=MESSAGE) == 75


def test_a_restore_does_not_trust_an_overwritten_database_that_looks_intact(offline):
    offline.add_alice().cli("backup", offline.directory / "backup")
    offline.deliver(MESSAGE, USER)
    (offline.data_dir / "database-damaged").write_text("posthouse.db was overwritten\n")
    result = offline.cli("restore", offline.directory / "backup", "--force", "--keep-newer-mail", check=False)
    assert result.returncode == 65 and b"perhaps not all recovered" in result.stderr
    assert messages(offline.start()) == 1


def test_a_restore_moves_nothing_if_the_data_directory_has_a_mount_point(offline):
    offline.add_alice().cli("backup", offline.directory / "backup")
    before = sorted(os.listdir(offline.data_dir))
    with contextlib.closing(SmallDisk(offline.data_dir / "segments", 1 << 20)) as disk:
        offline.prefix = disk.prefix
        result = offline.cli("restore", offline.directory / "backup", "--force", check=False)
    assert result.returncode == 73 and b"segments is a mount point" in result.stderr
    assert sorted(os.listdir(offline.data_dir)) == before


def test_commands_do_not_use_a_copy_while_the_server_has_the_original(site):
    copy = copy_store(site.start(), "copy")
    original = site.data_dir.rename(site.directory / "original")
    copy.rename(site.data_dir)
    assert site.code("deliver", USER, stdin=MESSAGE) == 75
    assert b"is running, but does not answer" in site.cli("health", check=False).stderr
    shutil.rmtree(site.data_dir)
    original.rename(site.data_dir)


def assert_refusals(server, code, login):
    assert (rcpt(server), rcpt(server, "bob@example.org"), rcpt(server, "bob@example.com")) == (250, code, code)
    with contextlib.closing(poplib.POP3(*server.address("pop3"))) as pop3:
        pop3.user("bob@example.org")
        with pytest.raises(poplib.error_proto, match=login):
            pop3.pass_(PASSWORD)


def test_refusals_are_temporary_after_lost_commits(offline):
    offline.add_alice().deliver(MESSAGE, USER)
    older = copy_store(offline, "older")
    offline.cli("user", "add", "bob@example.org", "--password-stdin", stdin=PASSWORD.encode())
    offline.deliver(MESSAGE, "bob@example.org")
    shutil.copy(older / "posthouse.db", offline.data_dir)
    assert offline.code("deliver", "bob@example.org", stdin=MESSAGE) == 75
    assert_refusals(offline.start(), 451, "SYS/TEMP")
    assert_reported(offline, "commits-lost", "lost/00000001")
    shutil.rmtree(offline.data_dir / "lost")
    assert_cleared(offline, "commits-lost")
    assert_refusals(offline, 550, "AUTH")


def test_refusals_are_temporary_once_a_backup_is_newer(offline):
    older = copy_store(offline.add_alice(), "older")
    offline.cli("backup", offline.directory / "backup")
    shutil.rmtree(offline.data_dir)
    older.rename(offline.data_dir)
    offline.start().cli("backup", offline.directory / "backup", "--keep", "1", check=False)
    assert_refusals(offline, 451, "SYS/TEMP")
    assert_refusals(offline.restart(), 451, "SYS/TEMP")
    assert len(problems(offline, "store-went-back")) == 1
    offline.stop()
    offline.cli("schema", "restored")
    assert_refusals(offline.start(), 550, "AUTH")


def test_a_restore_replaces_the_recorded_store(site, offline):
    offline.add_alice().cli("backup", offline.directory / "backup")
    site.cli("restore", offline.directory / "backup", "--force", "--to", site.data_dir, "--rollback", "--yes")
    assert messages(site.start()) == 0


def test_a_restore_into_another_directory_keeps_the_record(site):
    site.cli("backup", site.directory / "backup")
    site.cli("restore", site.directory / "backup", "--to", site.directory / "trial")
    assert (site.directory / "posthouse.yaml.store-id").read_bytes()


def test_a_migration_replaces_the_recorded_store(site):
    site.config["data_dir"] = str(site.directory / "target")
    target = site.directory / "target.yaml"
    target.write_text(json.dumps(site.config | {"mailboxes": site.turned_off["mailboxes"]}))
    site.cli("store", "migrate", "--to", target)
    site.write_config()
    assert messages(site.start()) == 1


@pytest.mark.problem("STORE_RECORD")
def test_a_record_that_cannot_be_written_is_a_problem(site):
    record = site.directory / "posthouse.yaml.store-id"
    record.unlink()
    record.mkdir()
    assert_reported(site.start(), "store-identity", str(record))
    record.rmdir()
    record.touch()
    assert problems(site.restart(), "store-identity") == [] and record.read_text()


@pytest.mark.problem("STORE_FILES")
def test_writes_are_refused_while_an_open_file_is_away(online):
    assert send(online.add_alice()) == 250
    [segment] = online.data_dir.glob("segments/*.seg")
    away = segment.rename(online.directory / "away")
    shutil.copy(away, segment)
    assert assert_reported(online, "store-files", segment.name)["severity"] == "critical"
    assert send(online) == 451
    assert store_health(online) != "healthy"
    away.rename(segment)
    assert_cleared(online, "store-files")
    assert send(online) == 250
    (online.data_dir / "posthouse.db-wal").unlink()
    assert_reported(online, "store-files", "posthouse.db-wal")
    assert send(online) == 451
    assert messages(online.restart()) == 2


@pytest.mark.problem("STORE_FILES")
@pytest.mark.parametrize("name", ["segments", "posthouse.db", "posthouse.db-wal"])
def test_the_first_message_after_a_file_has_gone_is_refused(online, name):
    assert send(online.add_alice()) == 250
    away = (online.data_dir / name).rename(online.directory / "away")
    assert send(online) == 451
    assert_reported(online, "store-files", name)
    away.rename(online.data_dir / name)
    assert messages(online.restart()) == 1


def doubt(server):
    """Unlike the job, this operation checks the database's files immediately."""
    with server.admin() as admin:
        return admin.ask("backup state", {})["result"].get("doubt")


def test_ordinary_use_does_not_look_like_an_overwrite(online):
    database = online.data_dir / "posthouse.db"

    def by_another_program(sql):
        with contextlib.closing(sqlite3.connect(database, isolation_level=None)) as db:
            db.execute(sql).fetchall()

    online.add_alice()
    for action in (
        lambda: online.cli("backup", online.directory / "backup"),
        lambda: online.cli("erase"),
        lambda: by_another_program("UPDATE segments SET size = size"),
        lambda: by_another_program("PRAGMA wal_checkpoint"),
        lambda: by_another_program("PRAGMA wal_checkpoint(TRUNCATE)"),
    ):
        assert send(online) == 250
        action()
        for path in online.data_dir.glob("posthouse.db*"):
            os.utime(path)
            path.chmod(0o640)
        assert doubt(online) is None
    assert messages(online.restart()) == 5


@pytest.mark.parametrize("is_emptied", [False, True])
@pytest.mark.parametrize("name", ["posthouse.db", "posthouse.db-wal"])
def test_an_overwritten_file_is_not_made_worse(online, name, is_emptied):
    def contents():
        return [(online.data_dir / one).read_bytes() for one in ("posthouse.db", "posthouse.db-wal")]

    assert send(online.add_alice()) == 250
    older = b"" if is_emptied else (online.data_dir / name).read_bytes()
    if name == "posthouse.db":
        online.cli("erase")  # for its checkpoint
    assert send(online) == 250
    (online.data_dir / name).write_bytes(older)
    assert send(online) != 550
    assert_reported(online, "store-files", f"{name} ")
    found = contents()
    assert found[1] or name.endswith("-wal")
    assert 400 <= send(online) < 500
    for command in (["erase"], ["backup", online.directory / "backup"]):
        online.cli(*command, check=False)
    online.stop()
    assert contents() == found
    assert (online.data_dir / "database-damaged").exists()


def test_a_second_copy_overwrites_the_log_of_the_first(online):
    def copy():
        shutil.copytree(online.data_dir, online.directory / "copy", dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock", "reserve"))

    assert send(online.add_alice()) == 250
    copy()
    assert [send(online) for _ in range(20)] == [250] * 20
    online.stop()
    for words in (["schema", "check"], ["user", "list"], ["backup", online.directory / "backup"]):
        assert (online.data_dir / "posthouse.db-wal").stat().st_size == 0
        online.cli(*words)
    copy()
    online.config["data_dir"] = str(online.directory / "copy")
    online.write_config()
    assert messages(online.start()) == 21
