# SPDX-License-Identifier: Apache-2.0
"""The master key of an encrypted SQLite store: creation, refusals, rotation and diagnosis."""

import contextlib
import json
import pwd
import shutil
import sqlite3

import pytest

from support.account import Account
from support.backups import tree
from support.dns import NameServer
from support.encryption import Key, refusal, use_key, with_key
from support.store_migration import ALICE, DOMAIN, PASSWORD, letter, store

COMMANDS = [("serve",), ("user", "list"), ("check", "--repair"), ("key", "list")]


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


def filled(stack, key):
    server = store(stack, with_key(key))
    server.domain_add(DOMAIN)
    server.user_add(ALICE, PASSWORD)
    server.deliver(letter("one"), ALICE)
    return server


def sql(server, statement, *values):
    with contextlib.closing(sqlite3.connect(server.data_dir / "posthouse.db", isolation_level=None)) as database:
        return database.execute(statement, values).fetchall()


def assert_refused(server, *texts):
    def content():
        return {name: data for name, data in tree(server.data_dir).items() if name.endswith((".db", ".seg"))}

    before = content()
    for command in COMMANDS:
        error = refusal(server, *command)
        assert all(text in error for text in texts), error
    assert content() == before


def keys(server):
    return {one["fingerprint"]: one["state"] for one in json.loads(server.cli("--json", "key", "list").stdout)}


def test_generate_writes_a_private_file_and_replaces_none(offline, tmp_path):
    path = tmp_path / "store.key"
    fingerprint = offline.json("key", "generate", path)["fingerprint"]
    content, info = path.read_bytes(), path.stat()
    server_groups = [user.pw_gid for user in pwd.getpwall() if user.pw_name == "posthouse"]
    assert info.st_mode & 0o777 == (0o640 if info.st_uid == 0 and info.st_gid in server_groups else 0o600)
    assert offline.error("key", "generate", path) == (73, "conflict")
    (tmp_path / "link").symlink_to(tmp_path / "absent")
    assert offline.error("key", "generate", tmp_path / "link") == (73, "conflict")
    assert path.read_bytes() == content
    assert offline.lines("key", "generate", tmp_path / "second.key") != [fingerprint]
    offline.config["store"] = {"encryption_key_file": str(path)}
    offline.write_config()
    offline.start()
    assert offline.json("status")["encryption_key"] == fingerprint
    assert f"encryption    on, with the key {fingerprint}" in offline.lines("status")


def test_a_wrong_or_missing_key_stops_everything_and_changes_nothing(stack, key, other):
    server = filled(stack, key)
    use_key(server, None)
    assert_refused(server, key.fingerprint, "store.encryption_key_file")
    use_key(server, other)
    assert_refused(server, key.fingerprint, other.fingerprint, str(other.path))
    other.path.write_text("password\n")
    assert_refused(server, key.fingerprint, "is not a key file")
    other.path.unlink()
    assert_refused(server, key.fingerprint, "No such file")
    assert b"cannot read the encryption key" in server.cli("check-config").stderr
    use_key(server, key)
    server.cli("check", "--full")


def test_a_store_is_encrypted_only_at_its_creation(stack, key):
    plain = filled(stack, None)
    assert keys(plain) == {}
    assert "is not encrypted" in refusal(plain, "key", "rotate", key.path)
    use_key(plain, key)
    assert_refused(plain, "created without encryption", "store migrate")
    key.path.unlink()
    new = store(stack, with_key(key))
    assert "cannot read the encryption key" in refusal(new, "serve")
    assert not (new.data_dir / "posthouse.db").exists()


def test_a_damaged_key_row_is_named_and_can_be_put_back(stack, key, tmp_path):
    server = filled(stack, key)
    server.cli("backup", tmp_path / "backup")
    saved = json.loads(next(tmp_path.glob("backup/generations/*/manifest.json")).read_text())["key_row"]
    [(foreign,)] = sql(filled(stack, key), "SELECT value FROM settings WHERE name = 'data_key'")
    sql(server, "UPDATE settings SET value = ? WHERE name = 'data_key'", foreign)
    assert "does not match its key row" in refusal(server, "check", "--repair")
    for damage in ("UPDATE settings SET value = substr(value, 1, 50)", "DELETE FROM settings"):
        sql(server, damage)
        assert_refused(server, "key row is missing or damaged")
    use_key(server, None)
    assert_refused(server, "key row is missing or damaged")
    use_key(server, key)
    sql(server, "INSERT OR REPLACE INTO settings VALUES ('data_key', ?)", saved)
    server.cli("check", "--full")


def test_a_systemd_credential_replaces_the_file(stack, key, tmp_path, monkeypatch):
    server = filled(stack, key)
    (tmp_path / "credentials").mkdir()
    key.path.rename(tmp_path / "credentials" / key.path.name)
    with monkeypatch.context() as environment:
        environment.setenv("CREDENTIALS_DIRECTORY", str(tmp_path / "credentials"))
        server.start()
    assert keys(server) == {key.fingerprint: "in use"}


def test_rotation_accepts_both_keys_until_the_old_one_is_retired(stack, key, other, tmp_path):
    server = filled(stack, key).start()
    assert "already in use" in refusal(server, "key", "rotate", key.path)
    assert "is not a key file" in refusal(server, "key", "rotate", server.config_path)
    for _ in range(2):
        assert f"key retire {key.fingerprint}" in server.cli("key", "rotate", other.path).stderr.decode()
    assert "is in use" in refusal(server, "key", "retire", key.fingerprint)
    server.kill9()
    assert keys(server) == {key.fingerprint: "in use", other.fingerprint: "accepted"}
    use_key(server, other)
    server.start()
    assert server.cli("key", "retire", "0123", check=False).returncode == 67
    assert b"store migrate" in server.cli("key", "retire", key.fingerprint).stderr
    assert len(Account(server, ALICE, PASSWORD).uidl()) == 1
    audit = server.cli("--json", "audit").stdout.decode()
    assert "key rotate" in audit and key.fingerprint in audit and other.bytes.hex() not in audit
    server.kill9()
    server.cli("check", "--full")
    use_key(server, key)
    assert other.fingerprint in refusal(server, "serve")


def test_a_keyspace_shared_with_james_cannot_be_encrypted(offline, key):
    cassandra = {"contact_points": ["127.0.0.1"], "local_datacenter": "dc1", "shared_with_james": True, "profile": "lwt"}
    offline.config |= with_key(key, {"store": {"engine": "cassandra"}, "cassandra": cassandra})
    offline.write_config()
    assert b"James cannot read an encrypted keyspace" in offline.cli("check-config", check=False).stderr


def test_doctor_reports_the_key_and_its_place(stack, key, other, tmp_path):
    names = stack.enter_context(NameServer({}, "127.77.46.53"))
    server = store(stack, with_key(key, {"dns": {"resolvers": ["127.77.46.53"]}}))
    server.cli("token", "create", "first")
    server.prefix = names.prefix()

    def findings():
        return [(one["state"], one["what"]) for one in json.loads(server.cli("--json", "doctor", check=False).stdout)
                if one["check"] == "encryption"]  # fmt: skip

    def problems():
        return " ".join(what for state, what in findings() if state == "wrong")

    assert findings() == [("note", f"the store is encrypted, and opens with the key {key.fingerprint}")]
    key.path.chmod(0o644)
    assert "other users have access" in problems()
    key.path.chmod(0o600)
    server.cli("backup", tmp_path / "backup")
    for directory, name in ((server.data_dir, "data_dir"), (tmp_path / "backup", "a backup directory")):
        inside = shutil.copy(key.path, directory)
        key.path.unlink()
        key.path.symlink_to(inside)
        assert f"is inside {name}" in problems()
    for wrong in (other, None):
        use_key(server, wrong)
        assert f"encrypted with the key {key.fingerprint}" in problems()


def test_a_value_is_bound_to_its_row(stack, key):
    def stored_script(name):
        server.cli("sieve", "put", ALICE, name, stdin=f"# {name}\r\n".encode())
        return sql(server, "SELECT value FROM annotation WHERE key = ?", f"/content/{name}")[0][0]

    def read_in_another_row(value):
        sql(server, "UPDATE annotation SET value = ? WHERE key = '/content/target'", value)
        return server.cli("sieve", "get", ALICE, "target", check=False)

    server = filled(stack, key)
    stored_script("target")
    assert b"annotation.value is damaged" in read_in_another_row(stored_script("new")).stderr
