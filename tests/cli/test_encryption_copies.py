# SPDX-License-Identifier: Apache-2.0
"""What an encrypted SQLite store, its backups and its mirrors reveal, and how they are opened again."""

import contextlib
import json
import os
import pathlib
import shutil

import pytest

from support import markers
from support.account import Account
from support.encryption import Key, Marks, refusal, refusing_relay, use_key, with_key
from support.mirror import pair
from support.portable_backup import backup, generations
from support.process import until
from support.store_migration import ALICE, DOMAIN, PASSWORD, letter, migrate, store


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def key(tmp_path):
    return Key(tmp_path / "first.key")


@pytest.fixture
def other(tmp_path):
    return Key(tmp_path / "other.key")


@pytest.fixture
def backups(tmp_path):
    (tmp_path / "backups").mkdir()
    return tmp_path / "backups"


def site(stack, key, backups):
    return store(stack, with_key(key, refusing_relay(stack) | {"sandbox": {"directories": [str(backups)]}}))


def manifest(directory):
    return json.loads((generations(directory)[-1] / "manifest.json").read_text())


def tls_key(server):
    return pathlib.Path(server.config["tls"]["certificates"][0]["key"]).read_bytes().splitlines()[2]


def test_no_marker_is_readable_and_migration_converts_both_ways(stack, key, other, backups):
    plain = site(stack, None, backups).start()
    marks = Marks(plain)
    backup(plain, backups / "plain")
    marks.assert_readable(marks.found_in(plain.data_dir))
    marks.assert_readable(marks.found_in(backups / "plain"))
    assert markers.in_directory(backups / "plain", tls_key(plain))
    source = plain
    for target_key in (key, other, None):
        source.stop()
        target = site(stack, target_key, backups)
        assert migrate(source, target, "--verify")["complete"]
        marks.check(source := target.start())
        assert len(target.cli("key", "list").stdout.splitlines()) == (1 if target_key else 0)
        assert not target_key or marks.found_in(target.data_dir) == []
    marks.assert_readable(marks.found_in(source.data_dir))


def test_a_site_is_restored_on_a_bare_machine_with_only_its_key(stack, key, other, backups, tmp_path):
    server = site(stack, key, backups)
    scripts = server.directory / "scripts"
    scripts.mkdir()
    os.link(key.path, scripts / "linked")
    shutil.copy(key.path, scripts / "copied")
    server.cli("key", "generate", scripts / "next")
    server.config["sieve"] = {"global_directory": str(scripts)}
    server.write_config()
    marks = Marks(server.start())
    omitted = {one["path"] for one in backup(server, backups)["omitted"] if "master key" in one["reason"]}
    assert omitted == {str(path) for path in (key.path, *scripts.iterdir())}
    server.kill9()
    assert marks.found_in(server.data_dir) == marks.found_in(backups) == []
    assert markers.in_directory(backups, key.bytes, tls_key(server)) == []

    saved = shutil.move(key.path, tmp_path / "saved")
    for path in (server.data_dir, server.directory / "tls", scripts):
        shutil.rmtree(path)
    server.config_path.unlink()
    server.cli("backup", backups, "--verify")
    assert f"encrypted with the key {key.fingerprint}" in server.cli("backup", backups, "--list").stdout.decode()
    assert key.fingerprint in refusal(server, "restore", backups)
    assert other.fingerprint in refusal(server, "restore", backups, "--encryption-key", other.path)
    server.cli("restore", backups, "--encryption-key", saved, "--dry-run")
    assert not server.data_dir.exists() and not key.path.exists()
    [warning] = server.cli("restore", backups, "--encryption-key", saved).stderr.splitlines()
    assert b"access that was revoked" in warning
    assert key.path.stat().st_mode & 0o007 == 0 and list(scripts.iterdir()) == []
    marks.check(server.start())


def test_a_backup_from_before_a_rotation_needs_the_old_key(stack, key, other, backups):
    server = site(stack, key, backups)
    marks = Marks(server.start())
    backup(server, backups)
    server.cli("key", "rotate", other.path)
    use_key(server, other)
    server.restart().cli("key", "retire", key.fingerprint)
    server.cli("user", "remove", ALICE, "--yes")
    assert f"the backup is encrypted with the key {key.fingerprint}" in refusal(server, "restore", backups, "--user", ALICE)
    server.cli("restore", backups, "--user", ALICE, "--encryption-key", key.path)
    marks.check(server)
    target = site(stack, other, backups)
    assert b"will not start yet" in target.cli("restore", backups, "--encryption-key", key.path).stderr
    target.cli("--set", f"store.encryption_key_file={key.path}", "key", "rotate", other.path)
    marks.check(target.start())


def test_an_unencrypted_backup_is_restored_into_an_encrypted_store(stack, key, backups):
    plain = site(stack, None, backups).start()
    marks = Marks(plain)
    backup(plain, backups)
    target = site(stack, key, backups)
    target.cli("restore", backups, "--domain", ALICE.split("@")[1])
    marks.check(target.start())
    assert marks.found_in(target.data_dir) == []


def test_a_partial_backup_has_a_data_key_of_its_own(stack, key, other, backups):
    server = site(stack, key, backups)
    marks = Marks(server.start())
    backup(server, backups / "whole")
    part = backups / "part"
    backup(server, part, "--user", ALICE)
    site_key = manifest(backups / "whole")["key_row"].split()[1]
    assert markers.in_directory(part, site_key) == marks.found_in(part) == []
    assert "is encrypted" in refusal(server, "--set", "store.encryption_key_file=", "backup", part, "--keep", "1", "--user", ALICE)
    assert backup(server, part, "--user", ALICE)["copied"] == 0
    assert backup(server, part, "--user", ALICE, "--encryption-key", other.path)["copied"] == 3
    assert manifest(part)["encryption_keys"] == [other.fingerprint]
    target = site(stack, other, backups)
    target.cli("restore", part)
    marks.check(target.start())


def test_a_mirror_encrypts_with_its_own_key(stack, key, other, backups, tmp_path):
    primary, mirror = pair(stack, with_key(key, refusing_relay(stack)), with_key(other, refusing_relay(stack)))
    mirror.point_at(primary.admin_port, backup_directory=str(backups))
    marks = Marks(primary)
    mirror.run("mirror")
    mirror.catch_up()
    until(lambda: "generation" in mirror.status())
    assert not {"warning", "omitted"} & set(mirror.status())
    mirror.cli("key", "rotate", Key(tmp_path / "third.key").path)
    mirror.stop()
    Account(primary, ALICE, PASSWORD).deliver(letter("late"))
    primary.kill9()
    for directory in (mirror.data_dir, backups):
        assert marks.found_in(directory) == markers.in_directory(directory, key.bytes, tls_key(primary)) == []
    assert manifest(backups)["encryption_keys"] == [other.fingerprint]
    assert mirror.json("mirror", "promote")["files_directory"]
    assert markers.in_directory(mirror.data_dir, tls_key(primary)) and not markers.in_directory(mirror.data_dir, key.bytes)
    marks.check(mirror.start())
    assert key.fingerprint in refusal(mirror, "mirror", "recover", primary.data_dir)
    assert mirror.json("mirror", "recover", primary.data_dir, "--encryption-key", key.path)["messages"] == 1


def test_an_unencrypted_mirror_of_an_encrypted_primary_warns(stack, key):
    _, mirror = pair(stack, with_key(key), with_key(None))
    mirror.run("mirror")
    until(lambda: "the primary is encrypted" in mirror.status().get("warning", ""))
    until(lambda: "the primary is encrypted" in mirror.log_text())


def test_a_restore_reads_replaced_stores_from_before_and_after_a_rotation(stack, key, other, backups):
    server = site(stack, key, backups).start()
    server.domain_add(DOMAIN)
    server.user_add(ALICE, PASSWORD)
    backup(server, backups)
    server.deliver(letter("newer"), ALICE)
    server.stop()
    server.cli("restore", backups, "--force")
    server.cli("key", "rotate", other.path)
    use_key(server, other)
    server.cli("key", "retire", key.fingerprint)
    result = server.cli("--json", "restore", backups, "--force", "--encryption-key", key.path, "--keep-newer-mail")
    assert b"cannot read" not in result.stderr and json.loads(result.stdout)["newer_mail"]["messages"] == 1
    assert b"will not start yet" not in result.stderr
    assert len(json.loads(server.start().cli("--json", "message", "list", ALICE).stdout)) == 1
    server.stop()
    assert other.fingerprint in refusal(server, "--set", f"store.encryption_key_file={key.path}", "user", "list")
