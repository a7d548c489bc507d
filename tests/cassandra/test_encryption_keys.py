# SPDX-License-Identifier: Apache-2.0
"""An encrypted keyspace: its creation, its key row, and its backups."""

import concurrent.futures
import contextlib

import pytest
from one_node import DATACENTER, FORMAT

from support import markers
from support.encryption import Key, Marks, refusal, refusing_relay, use_key, with_key
from support.portable_backup import backup
from support.store_migration import migrate, store

CREATE = ("schema", "create", "--replication", f"{DATACENTER}=1")


@pytest.fixture
def stack():
    with contextlib.ExitStack() as one:
        yield one


@pytest.fixture
def key(tmp_path):
    return Key(tmp_path / "first.key")


@pytest.fixture
def keyspace(kept_keyspaces):
    """Settings for an unencrypted keyspace, which returns to the pool after the test."""
    with kept_keyspaces.maker() as make:
        yield make(profile="deferred")


def name_of(keyspace):
    return keyspace["cassandra"]["keyspace"]


def forget(session, keyspace):
    """Without its settings, an empty keyspace is as `schema create` has it before the last step."""
    session.execute(f"TRUNCATE {name_of(keyspace)}.settings", timeout=60)


def setting(session, keyspace, name):
    return session.execute(f"SELECT value, writetime(value) FROM {name_of(keyspace)}.settings WHERE name = %s", [name]).one()


def test_concurrent_creation_agrees_on_one_key_which_is_then_rotated(stack, session, keyspace, key, tmp_path):
    first, second = (store(stack, with_key(key, keyspace | refusing_relay(stack))) for _ in range(2))
    for command in (CREATE, ("serve",)):
        assert "created without encryption" in refusal(first, *command)
    forget(session, keyspace)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda server: server.cli(*CREATE), (first, second)))
    assert setting(session, keyspace, "data_key")[0] == setting(session, keyspace, "data_key_proposal")[0]
    assert setting(session, keyspace, "profile")[0] == f"deferred/{FORMAT}/encrypted"
    marks = Marks(first.start())
    assert markers.in_keyspace(session, name_of(keyspace), *marks.wanted(), key.bytes) == []

    new = Key(tmp_path / "new.key")
    use_key(second, new)
    for command in (("serve",), ("check", "--repair"), ("schema", "upgrade")):
        assert key.fingerprint in refusal(second, *command)
    first.cli("key", "rotate", new.path)
    marks.check(second.start())
    marks.check(first.restart())
    second.cli("key", "retire", key.fingerprint)
    marks.check(first)
    assert "retired key" in refusal(first, "key", "retire", new.fingerprint)
    first.stop()
    second.stop()
    assert new.fingerprint in refusal(first, "serve")

    second.cli("schema", "upgrade", "--profile", "lwt-free", timeout=300)
    assert setting(session, keyspace, "profile")[0] == f"lwt-free/{FORMAT}/encrypted"
    session.execute(f"DELETE FROM {name_of(keyspace)}.settings WHERE name = 'data_key'")
    assert "key row is missing or damaged" in refusal(second, "--set", "cassandra.profile=lwt-free", "check", "--repair")


def test_the_key_row_of_a_snapshot_wins_over_that_of_a_new_keyspace(stack, session, keyspace, key):
    server = store(stack, with_key(key, keyspace))
    rows = []
    for _ in range(2):
        forget(session, keyspace)
        server.cli(*CREATE)
        rows.append(setting(session, keyspace, "data_key"))
    assert rows[0][0] != rows[1][0] and rows[0][1] > rows[1][1] > 0


def test_a_keyspace_is_converted_backed_up_and_restored(stack, session, kept_keyspaces, keyspace, key, tmp_path):
    plain = store(stack, with_key(None, keyspace | refusing_relay(stack))).start()
    marks = Marks(plain)
    marks.assert_readable(markers.in_keyspace(session, name_of(keyspace), *marks.wanted()))
    plain.stop()
    embedded = store(stack, with_key(key, refusing_relay(stack)))
    assert migrate(plain, embedded)["complete"]
    backup(embedded, tmp_path / "embedded")
    forget(session, keyspace)
    use_key(plain, key)
    assert "has data, but no recorded format" in refusal(plain, *CREATE)
    session.execute(f"TRUNCATE {name_of(keyspace)}.secret", timeout=60)  # like a keyspace that only James has used
    assert "already has mail" in refusal(plain, *CREATE)

    empty = stack.enter_context(kept_keyspaces.maker())(profile="deferred")
    forget(session, empty)
    other = Key(tmp_path / "other.key")
    target = store(stack, with_key(other, empty | refusing_relay(stack)))
    target.cli(*CREATE)
    assert key.fingerprint in refusal(target, "restore", tmp_path / "embedded")
    target.cli("restore", tmp_path / "embedded", "--encryption-key", key.path, timeout=300)
    marks.check(target.start())
    assert markers.in_keyspace(session, name_of(empty), *marks.wanted()) == []
    backup(target, tmp_path / "cluster")
    target.stop()
    assert marks.found_in(tmp_path / "cluster") == markers.in_directory(tmp_path / "cluster", other.bytes) == []
    restored = store(stack, with_key(other, refusing_relay(stack)))
    restored.cli("restore", tmp_path / "cluster")
    marks.check(restored.start())
