# SPDX-License-Identifier: Apache-2.0
"""Stores written by a release open with all their data, and keep working."""

import contextlib
import functools
import json
import poplib
import shutil
import sqlite3
import subprocess
import time

import features
import pytest
import snapshot
import stores
from interface import request
from scenario import (
    ALICE,
    BOB,
    CAROL,
    PASSWORD,
    REPLACED_PASSWORD,
    UNREAD,
    connect_jmap,
    message,
)
from support.account import Account
from support.imap import Client
from support.mirror import Machine


# RELEASE/STORE, and RELEASE/STORE/backup for the backup of a SQLite store.
STORES = [f"{release}/{name}" for release in stores.release_names() for name in stores.store_names(release)]
STORES += [f"{name}/backup" for name in STORES if "/sqlite" in name]
SCHEMAS = {"65c5c32/sqlite": 5, "c0b48e1/sqlite-upgraded": 6, "c0b48e1/sqlite": 7}


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory):
    """unpacked(RELEASE): the directory with its stores."""
    return functools.cache(lambda release: stores.unpack(release, tmp_path_factory.mktemp(release)))


@pytest.fixture(scope="module")
def cassandra():
    with stores.connect_cassandra() as connection:
        yield connection


def start_on_keyspace(server):
    """Starts the new version as an administrator does: with `schema upgrade` only if the server asks for it."""
    try:
        server.start()
    except AssertionError:
        if server.process.poll() is None or "schema upgrade" not in server.log_text():
            raise
        server.process = None
        server.cli("schema", "upgrade", timeout=300)
        server.start()


@pytest.fixture
def recorded(unpacked, store):
    release, name = store.split("/")[:2]
    return unpacked(release) / name


@pytest.fixture
def kind(recorded):
    return stores.base_kind(recorded.name)


@pytest.fixture
def recording(recorded):
    return json.loads((recorded / "expected.json").read_text())


@pytest.fixture
def outsider():
    with features.accepting_relay() as account:
        yield account


@pytest.fixture
def upgraded(request, store, recorded, recording, kind):
    """The current binary, running on a copy of a recorded store."""
    settings = {}
    if "features" in recording:
        settings = features.settings("{}:{}".format(*request.getfixturevalue("outsider").server.address("smtp")))
    if store.endswith("/backup"):
        server = stores.make_server(stores.sqlite_settings() | settings)
    else:
        server = stores.server_on_copy(recorded, request.getfixturevalue("cassandra") if kind in stores.KEYSPACES else None, settings)
    with contextlib.closing(server):
        if store.endswith("/backup"):
            server.cli("backup", "--verify", recorded / "backup")
            server.cli("restore", recorded / "backup")
        if kind in stores.KEYSPACES:
            start_on_keyspace(server)
        else:
            server.start()  # a SQLite store needs no step
        yield server
    if kind in stores.KEYSPACES:  # each table makes the next one slower to create
        request.getfixturevalue("cassandra").session.execute(f"DROP KEYSPACE {server.config['cassandra']['keyspace']}")


def assert_unchanged(server, expected):
    was, now = snapshot.flatten(expected), snapshot.flatten(snapshot.take(server))
    # Profile deferred raises HIGHESTMODSEQ when its change records expire. SQLite reserves UIDs and MODSEQs in blocks,
    # and a restart or a restore skips those that may have been assigned.
    may_rise = ("/HIGHESTMODSEQ",) if "cassandra" in server.config else ("/HIGHESTMODSEQ", "/UIDNEXT")
    for path in [path for path in was.keys() & now.keys() if path.endswith(may_rise)]:
        assert now.pop(path) >= was.pop(path), path
    differences = [
        f"{path}: was {was.get(path)}, is {now.get(path)}" for path in sorted(was | now) if was.get(path, ...) != now.get(path, ...)
    ]
    assert not differences, "\n".join(differences)


def can_log_in(server, user, password):
    try:
        Account(server, user, password).count()
    except poplib.error_proto as error:
        assert b"[AUTH]" in error.args[0]
        return False
    return True


def check_credentials(server, tokens):
    assert not can_log_in(server, ALICE, REPLACED_PASSWORD)
    assert not can_log_in(server, "removed@example.org", PASSWORD)
    host, port = server.address("pop3")
    method = "plain" if stores.is_shared_with_james(server) else "scram-sha-256"
    subprocess.run(["mpop", "--file=/dev/null", f"--host={host}", f"--port={port}", f"--auth={method}", f"--user={ALICE}",
                    f"--passwordeval=echo {PASSWORD}", "--status-only", f"--uidls-file={server.directory}/uidls",
                    f"--delivery=mbox,{server.directory}/mbox"], check=True, timeout=60)  # fmt: skip
    assert request(server, "admin", "GET", "/users", tokens["admin"])[0] == 200
    assert request(server, "admin", "PUT", "/domains/example.net", tokens["admin"])[0] == 403
    assert request(server, "admin", "GET", "/users", tokens["revoked"])[0] == 401
    status, session = request(server, "jmap", "GET", "/jmap/session", tokens["alice"])
    assert (status, json.loads(session)["username"]) == (200, ALICE)


def check_unread_mail(server):
    carol = Account(server, CAROL, PASSWORD)
    carol.assert_holds(*UNREAD)
    if stores.has_imap(server):
        with Client(server.address("imap"), CAROL, PASSWORD) as imap:
            imap.select(b"INBOX")
            imap.command(b"FETCH 1:* BODY.PEEK[]")
            assert [items[b"BODY[]"] for _, items in imap.fetched] == carol.fetch()


def check_delivery(server, expected):
    """Delivers through a recorded alias. The message is added after the old ones, under a UID that was never used."""
    sent = message("after-the-upgrade")
    Account(server, "postmaster@example.com", PASSWORD).deliver(sent)
    assert snapshot.read_pop3(server, ALICE)[:-1] == expected["pop3"][ALICE]
    assert Account(server, ALICE, PASSWORD).fetch()[-1].endswith(sent)
    if stores.has_imap(server):
        was, now = expected["imap"][ALICE]["INBOX"], snapshot.read_imap(server, ALICE)["INBOX"]
        uid, added = now["messages"].popitem()
        assert int(uid) >= was["UIDNEXT"] and int(added["MODSEQ"][0]) > was["HIGHESTMODSEQ"]
        assert (now["UIDVALIDITY"], now["messages"]) == (was["UIDVALIDITY"], was["messages"])


def check_changes_to_old_rows(server, expected):
    """New writes win over recorded ones, and deleting a message leaves the content that others share."""
    with connect_jmap(server, ALICE) as jmap:
        account = jmap.account
        old = expected["jmap"][ALICE][account]
        emails = {one["subject"]: one for one in old["emails"].values()}
        inbox = next(one["id"] for one in old["mailboxes"].values() if one["name"] == "INBOX")
        keywords, copied, team = (emails[subject] for subject in ("keywords", "jmap-copied", "team"))
        jmap.call("Email/set", destroy=[team["id"]], update={
            keywords["id"]: {"keywords": {"upgraded": True}}, copied["id"]: {f"mailboxIds/{inbox}": None}})
        now = snapshot.read_jmap_account(jmap, account)["emails"]
    assert team["id"] not in now
    assert now[keywords["id"]] == keywords | {"keywords": {"upgraded": True}}
    assert now[copied["id"]] == copied | {"mailboxIds": {box: True for box in copied["mailboxIds"] if box != inbox}}
    assert snapshot.read_pop3(server, BOB) == expected["pop3"][BOB]

    if not stores.is_shared_with_james(server):
        server.cli("mailbox", "revoke", ALICE, "Shared", BOB)
        assert BOB not in [identifier for identifier, _ in snapshot.read_listing(server, f"mailbox rights {ALICE} Shared")]
    server.user_passwd(CAROL, "set-after-the-upgrade")
    assert can_log_in(server, CAROL, "set-after-the-upgrade") and not can_log_in(server, CAROL, PASSWORD)


def check_online_upgrade(server, expected):
    """Upgrades and finalizes the keyspace while the server runs. It then relies on tables that the release did not write."""
    server.cli("schema", "upgrade", timeout=300)
    server.cli("schema", "finalize", timeout=300)
    deadline = time.monotonic() + 120
    while not server.events("schema-finalized"):
        assert time.monotonic() < deadline, server.log_tail()
        time.sleep(0.1)
    assert_unchanged(server, expected)


@pytest.mark.parametrize("store", STORES)
def test_a_released_store_is_complete_and_accepts_changes(request, store, upgraded, recording, kind):
    expected = recording["snapshot"]
    assert_unchanged(upgraded, expected)

    if store in ("65c5c32/deferred", "c0b48e1/deferred-upgraded"):
        check_online_upgrade(upgraded, expected)

    # An optional schema upgrade and a restart change nothing either.
    upgraded.stop()
    upgraded.cli("schema", "upgrade", timeout=300)
    upgraded.cli("schema", "check")
    assert_unchanged(upgraded.start(), expected)

    check_credentials(upgraded, recording["tokens"])
    check_unread_mail(upgraded)
    if "features" in recording:
        features.check(upgraded, recording["features"], request.getfixturevalue("outsider"), can_log_in)
    if kind not in stores.KEYSPACES:
        upgraded.cli("check", "--full")
        assert json.loads(upgraded.cli("--json", "queue", "list").stdout) == []
    check_delivery(upgraded, expected)
    check_changes_to_old_rows(upgraded, expected)


@pytest.mark.peer
@pytest.mark.parametrize("store", ["c0b48e1/sqlite", "c0b48e1/sqlite-upgraded/backup", "c0b48e1/deferred"])
def test_a_released_account_keeps_its_directory_link(store, upgraded):
    features.check_directory_link(upgraded)


def read_schema(directory):
    with contextlib.closing(sqlite3.connect(directory / "posthouse.db")) as database:
        return database.execute("PRAGMA user_version").fetchone()[0]


@pytest.mark.parametrize(("store", "schema"), SCHEMAS.items())
def test_each_released_sqlite_schema_is_recorded(store, schema, recorded, tmp_path):
    assert read_schema(shutil.copytree(recorded / "data", tmp_path / "data")) == schema


@pytest.mark.parametrize("command", ["user list", "check --full", "schema check", "schema upgrade", f"deliver {ALICE}"])
@pytest.mark.parametrize(("store", "schema"), SCHEMAS.items())
def test_any_command_can_be_the_first_after_an_upgrade_and_none_finalizes(store, schema, command, recorded):
    with contextlib.closing(stores.server_on_copy(recorded, None, {})) as server:
        server.cli(*command.split(), stdin=message("first"))
        assert read_schema(server.data_dir) == schema


@pytest.mark.parametrize("store", SCHEMAS)
def test_an_upgraded_site_continues_its_backups_and_gets_a_mirror(store, recorded, recording, tmp_path):
    with contextlib.closing(Machine(stores.sqlite_settings())) as primary, contextlib.closing(Machine()) as mirror:
        shutil.copytree(recorded / "data", primary.data_dir, dirs_exist_ok=True)
        primary.write_config()
        backup = shutil.copytree(recorded / "backup", tmp_path / "backup")
        before = len(primary.json("backup", "--list", backup))
        primary.cli("backup", backup, "--keep", "9")
        primary.cli("backup", "--verify", backup)
        assert len(primary.json("backup", "--list", backup)) == before + 1

        mirror.point_at(primary.admin_port)
        mirror.token_path.write_bytes(primary.start().cli("token", "create", "standby", "--scope", "mirror").stdout)
        mirror.run("mirror")
        mirror.catch_up()
        primary.stop()
        mirror.cli("mirror", "promote")
        mirror.await_exit()
        assert snapshot.read_pop3(mirror.start(), ALICE) == recording["snapshot"]["pop3"][ALICE]


@pytest.mark.parametrize("release", stores.release_names())
def test_the_recorded_wal_holds_mail_that_the_database_file_lacks(unpacked, release, tmp_path):
    def count_messages(directory, *names):
        directory.mkdir()
        for name in names:
            shutil.copy(unpacked(release) / "sqlite/data" / name, directory)
        with contextlib.closing(sqlite3.connect(directory / "posthouse.db")) as database:
            return database.execute("SELECT count(*) FROM imapUidTable").fetchone()[0]

    without_wal = count_messages(tmp_path / "without", "posthouse.db")
    assert 0 < without_wal < count_messages(tmp_path / "with", "posthouse.db", "posthouse.db-wal")


@pytest.mark.long
@pytest.mark.parametrize("store", ["c0b48e1/sqlite/backup"])
def test_a_backup_is_restored_into_a_keyspace(recorded, recording, cassandra):
    keyspace = cassandra.new_keyspace_name()
    with contextlib.closing(stores.make_server(cassandra.settings("deferred", keyspace))) as server:
        server.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=300)
        server.cli("restore", recorded / "backup", timeout=300)
        server.start()
        check_unread_mail(server)
        check_delivery(server, recording["snapshot"])
    cassandra.session.execute(f"DROP KEYSPACE {keyspace}")
