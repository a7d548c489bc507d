# SPDX-License-Identifier: Apache-2.0
"""`schema upgrade` converts what each release wrote. Clients then see all their data, and the site keeps working."""

import contextlib
import fnmatch
import functools
import hashlib
import json
import poplib
import shutil
import sqlite3
import subprocess
import time

import change_feed
import deletion
import features
import pytest
import records
import snapshot
import stores
import yaml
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
from support.identity_provider import MockProvider
from support.imap import Client
from support.process import until
from support.releases import RELEASES, release_binary
from upgrading import assert_refused, assert_same_site, check_upgrade, read_site, read_sqlite, upgrade

PATHS = [f"{release}/{path}" for release in stores.release_names() for path in stores.recorded_paths(release)]
BACKUPS = [path for path in PATHS if path.endswith("/backup")]
# RELEASE/STORE, and RELEASE/STORE/backup for its backup, which is restored into SQLite.
STORES = [path for path in PATHS if path.count("/") == 1] + BACKUPS
MIRRORED = [path.removesuffix("/mirror") for path in PATHS if path.endswith("/mirror")]
SCHEMAS = {
    "65c5c32/sqlite": 5, "c0b48e1/sqlite-upgraded": 6, "c0b48e1/sqlite": 7, "0.2.0/sqlite-encrypted": 8, "0.2.0/sqlite": 9,
    "0.3.0/sqlite": 10, "0.3.0/sqlite-encrypted": 11,
}  # fmt: skip
YEARS_LATER_SECONDS = 3 * 365 * 86400


def for_stores(paths, unmarked="", extended=""):
    """Runs a test on each of PATHS. UNMARKED and EXTENDED are shell patterns, separated by spaces. The other cases are marked `long`."""

    def matches(path, patterns):
        return any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns.split())

    def marks(path):
        if matches(path, unmarked):
            return []
        return [pytest.mark.extended if matches(path, extended) else pytest.mark.long]

    return pytest.mark.parametrize("store", [pytest.param(path, marks=marks(path)) for path in paths])


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory):
    """unpacked(RELEASE): the directory with its stores."""
    return functools.cache(lambda release: stores.unpack(release, tmp_path_factory.mktemp(release)))


@pytest.fixture(scope="module")
def cassandra():
    with stores.connect_cassandra() as connection:
        yield connection


@pytest.fixture
def recorded(unpacked, store):
    release, name = store.split("/")[:2]
    return unpacked(release) / name


@pytest.fixture
def kind(store, recorded):
    return "sqlite" if store.endswith("/backup") else stores.base_kind(recorded.name)


@pytest.fixture
def recording(recorded):
    return stores.read_recording(recorded)


@pytest.fixture
def outsider():
    with features.accepting_relay() as account:
        yield account


@pytest.fixture(scope="module")
def provider():
    with contextlib.closing(MockProvider()) as running:
        yield running


@pytest.fixture
def settings(request, recording):
    found = {}
    if "features" in recording:
        found |= features.settings("{}:{}".format(*request.getfixturevalue("outsider").server.address("smtp")))
    if "records" in recording:
        found |= records.settings(request.getfixturevalue("provider").issuer)
    return found


@pytest.fixture
def keyspace_at(request, kind):
    """The connection to Cassandra, or None for SQLite."""
    return request.getfixturevalue("cassandra") if kind in stores.KEYSPACES else None


@pytest.fixture
def old_site(store, recorded, recording, keyspace_at, settings):
    """A stopped server on a copy of a recorded store, or without a store for a backup. For records that expire, its clock is set back."""
    if store.endswith("/backup"):
        server = stores.Site(stores.merged({"mailboxes": {"defaults": []}}, stores.store_settings(recorded), settings))
    else:
        server = stores.server_on_copy(recorded, keyspace_at, settings)
    with contextlib.closing(server):
        if "records" in recording:
            stores.set_clock(server, recording["time"])
        yield server
    if keyspace_at:  # each table makes the next one slower to create
        keyspace_at.session.execute(f"DROP KEYSPACE {server.config['cassandra']['keyspace']}")


@pytest.fixture
def upgraded(store, old_site, recorded, recording, keyspace_at):
    """The current binary, running on what it has made of a recorded store or backup."""
    if store.endswith("/backup"):
        old_site.cli("backup", "--verify", recorded / "backup")
        old_site.cli("restore", recorded / "backup", timeout=300)
    else:
        check_upgrade(old_site, keyspace_at)
    if "deletion" in recording and keyspace_at:
        deletion.stall(old_site)
    return old_site.start()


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


def check_records_years_later(server, recorded, provider):
    server.stop()
    stores.set_clock(server, time.time() + YEARS_LATER_SECONDS)
    server.start().cli("clock", "confirm")
    records.check_later(server, recorded, provider)


@for_stores(STORES, unmarked="65c5c32/sqlite c0b48e1/sqlite 0.4.0/sqlite 0.4.0/lwt-free-s3",
            extended="65c5c32/sqlite/* 65c5c32/deferred 65c5c32/lwt-james c0b48e1/sqlite* 0.2.0/*-encrypted 0.3.0/sqlite "
                     "0.4.0/sqlite-upgraded 0.4.0/deferred-encrypted 0.4.0/lwt-unfinalized")  # fmt: skip
def test_a_released_store_is_complete_and_accepts_changes(request, upgraded, recorded, recording, kind, keyspace_at):
    expected = recording["snapshot"]
    if keyspace_at and "deletion" in recording:
        deletion.check(upgraded, keyspace_at.session, recording["deletion"])
    if keyspace_at and "feed" in recording:
        change_feed.check(upgraded, keyspace_at.session, recording["feed"])
    assert_unchanged(upgraded, expected)
    is_from_keyspace = kind != stores.base_kind(recorded.name)
    records.check_soon(upgraded, recording.get("records", {}), is_from_keyspace)

    upgraded.stop()
    stores.reset_clock(upgraded)
    assert_unchanged(upgraded.start(), expected)

    check_credentials(upgraded, recording["tokens"])
    check_unread_mail(upgraded)
    if "features" in recording:
        features.check(upgraded, recording["features"], request.getfixturevalue("outsider"), can_log_in, is_from_keyspace)
    if not keyspace_at:
        upgraded.cli("check", "--full")
        assert [row for row in features.ask(upgraded, "queue", "list") if row["state"] != "held"] == []
    check_delivery(upgraded, expected)
    check_changes_to_old_rows(upgraded, expected)
    if "records" in recording:
        check_records_years_later(upgraded, recording["records"], request.getfixturevalue("provider"))


@for_stores(MIRRORED, unmarked="0.4.0/sqlite-encrypted", extended="0.2.0/sqlite-encrypted")
def test_a_released_mirror_continues_its_copy_and_is_promoted(recorded, recording, keyspace_at, settings, outsider, provider):
    """The recorded mirror lacks only Carol's mail, and the vault copies of a keyspace's unfinished deletion."""
    deleted = recording.get("deletion", [])
    with contextlib.ExitStack() as stack:
        relay = stack.enter_context(features.refusing_relay())
        waiting = stores.merged(settings, features.settings(relay), deletion.VAULT if deleted else {})
        primary = stack.enter_context(contextlib.closing(stores.server_on_copy(recorded, keyspace_at, waiting)))
        stores.set_clock(primary, recording["time"])  # its queued mail must not expire
        upgrade(primary).start()
        if deleted:
            deletion.await_end(primary)
        mirror = stores.make_mirror(primary, recording["tokens"]["mirror"], stores.merged(stores.store_settings(recorded), settings),
                                    recorded=recorded / "mirror.yaml")  # fmt: skip
        stack.callback(mirror.close)
        shutil.copytree(recorded / "mirror", mirror.data_dir, dirs_exist_ok=True)
        check_upgrade(mirror, command="mirror")
        mirror.run("mirror")
        mirror.catch_up()
        first = until(lambda: mirror.events("mirror-pass"))[0]
        assert (int(first["copied"]), int(first["removed"])) == (len(UNREAD) + len(deleted), 0)
        primary.stop()
        mirror.cli("mirror", "promote")
        mirror.await_exit()

        if deleted:
            deletion.assert_in_vault(mirror, deleted)
        assert_unchanged(mirror.start(), recording["snapshot"])
        if deleted:
            deletion.assert_hidden(mirror, deleted)
        check_credentials(mirror, recording["tokens"])
        check_unread_mail(mirror)
        features.check(mirror, recording["features"], outsider, can_log_in, is_queue_on_hold=True)
        check_delivery(mirror, recording["snapshot"])
        mirror.cli("check", "--full")
        check_records_years_later(mirror, recording["records"], provider)


@pytest.mark.parametrize("generation", [0, 1], ids=["older", "newer"])
@for_stores([path for path in BACKUPS if not path.startswith(("65c5c32/", "c0b48e1/"))],
            unmarked="0.4.0/sqlite/*", extended="0.2.0/sqlite/* */*-encrypted/*")  # fmt: skip
def test_each_generation_of_a_released_backup_is_restored(unpacked, store, recorded, recording, generation):
    """The older one was made before the release added its account records. It has those of the release before, if that made the store."""
    kinds = recording["records"]
    if generation == 0:
        previous = unpacked(RELEASES[RELEASES.index(store.split("/")[0]) - 1]) / "sqlite"
        kinds = stores.read_recording(previous).get("records", {}) if recorded.name in stores.UPGRADED else {}
    with contextlib.closing(stores.Site(stores.store_settings(recorded))) as server:
        names = sorted(row["generation"] for row in features.ask(server, "backup", "--list", recorded / "backup"))
        assert len(names) == 2
        server.cli("restore", recorded / "backup", "--generation", names[generation], timeout=300)
        server.start().cli("check", "--full")
        assert {user: snapshot.read_pop3(server, user) for user in snapshot.USERS} == recording["snapshot"]["pop3"]
        assert len(features.ask(server, "hold", "list")) == len(kinds.get("Holds", []))
        deputies = [row for row in features.ask(server, "deputy", "list") if records.Deputies.OWNER in row.values()]
        assert len(deputies) == len(kinds.get("Deputies", []))
        [saved] = server.data_dir.glob("restored-site/**/posthouse.yaml")
        assert "compatibility_level" not in yaml.safe_load(saved.read_text(encoding="utf-8"))


@for_stores(["0.2.0/sqlite-encrypted", "0.3.0/sqlite-encrypted", "0.4.0/sqlite-encrypted"], extended="*")
def test_a_released_store_opens_with_its_rotated_key_and_retires_the_first(recorded, recording):
    with contextlib.closing(stores.server_on_copy(recorded, None, stores.store_settings(recorded, "second.key"))) as server:
        assert len(features.ask(upgrade(server), "key", "list")) == 2
        key = bytes.fromhex((recorded / "first.key").read_text().splitlines()[0].removeprefix("POSTHOUSE-MASTER-KEY-1:"))
        server.cli("key", "retire", hashlib.sha256(b"posthouse master key" + key).hexdigest()[:16])
        assert snapshot.read_pop3(server.start(), ALICE) == recording["snapshot"]["pop3"][ALICE]
        server.stop()
        server.config = stores.merged(server.config, stores.store_settings(recorded, "first.key"))
        server.write_config()
        assert server.cli("serve", check=False).returncode == 78


@pytest.mark.peer
@pytest.mark.parametrize("store", ["c0b48e1/sqlite", "c0b48e1/sqlite-upgraded/backup", "c0b48e1/deferred"])
def test_a_released_account_keeps_its_directory_link(store, upgraded):
    features.check_directory_link(upgraded)


@pytest.mark.parametrize(("store", "schema"), SCHEMAS.items())
def test_each_released_sqlite_schema_is_recorded_and_no_command_changes_it(store, schema, recorded):
    with contextlib.closing(stores.server_on_copy(recorded, None, {})) as server:
        assert read_sqlite(server.data_dir)["version"] == schema
        before = read_site(server)
        for command in ("user list", "check --repair", "schema check", "domain add example.net", f"deliver {ALICE}"):
            assert_refused(server, *command.split())
        assert_same_site(before, read_site(server))


@for_stores([*SCHEMAS, "0.4.0/sqlite", "0.4.0/sqlite-encrypted"], extended="65c5c32/* 0.2.0/sqlite-encrypted 0.4.0/sqlite")
def test_an_upgraded_site_continues_its_backups_and_gets_a_mirror(old_site, recorded, recording, settings, tmp_path):
    primary = upgrade(old_site)
    backup = shutil.copytree(recorded / "backup", tmp_path / "backup")
    before = len(primary.json("backup", "--list", backup))
    primary.cli("backup", backup, "--keep", "9")
    primary.cli("backup", "--verify", backup)
    assert len(primary.json("backup", "--list", backup)) == before + 1

    token = primary.start().json("token", "create", "new-standby", "--scope", "mirror")["token"]
    same = stores.merged(stores.store_settings(recorded), settings, {"mailboxes": {"separator": primary.config["mailboxes"]["separator"]}})
    with contextlib.closing(stores.make_mirror(primary, token, same)) as mirror:
        mirror.run("mirror")
        mirror.catch_up()
        primary.stop()
        mirror.cli("mirror", "promote")
        mirror.await_exit()
        assert snapshot.read_pop3(mirror.start(), ALICE) == recording["snapshot"]["pop3"][ALICE]


@pytest.mark.long
@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("store", ["65c5c32/sqlite", "65c5c32/deferred", "65c5c32/lwt-james"])
def test_a_release_refuses_the_upgraded_store(old_site, keyspace_at, release):
    """Every release opens these stores before the upgrade."""
    path = old_site.directory / "release.yaml"
    known = ("hostname", "data_dir", "store", "cassandra")
    path.write_text(json.dumps({name: value for name, value in old_site.config.items() if name in known}))
    before = read_site(upgrade(old_site), keyspace_at)
    for command in ("serve", "user list", "check --repair", "schema upgrade"):
        result = subprocess.run([release_binary(release), "--config", path, *command.split()], capture_output=True, timeout=300)
        assert result.returncode != 0 and (b"profile" if keyspace_at else b"schema version") in result.stderr, (command, result.stderr)
    assert_same_site(before, read_site(old_site, keyspace_at))


@for_stores(["0.4.0/lwt-unfinalized"])
def test_a_loaded_keyspace_has_the_recorded_tombstones(old_site, recorded, keyspace_at):
    """A write from before the deletion, such as a late hint, must not bring a row back."""
    table = f"{old_site.config['cassandra']['keyspace']}.user"
    started_us = json.loads((recorded / "keyspace.json").read_text())["started_us"]
    users = ("former@reused.example", "never-removed@reused.example")
    for user in users:
        keyspace_at.session.execute(f"INSERT INTO {table} (name) VALUES (%s) USING TIMESTAMP %s", [user, started_us])
    assert [len(list(keyspace_at.session.execute(f"SELECT name FROM {table} WHERE name = %s", [user]))) for user in users] == [0, 1]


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
    settings = cassandra.settings("deferred", keyspace) | {"mailboxes": {"separator": ".", "defaults": []}}
    with contextlib.closing(stores.Site(settings)) as server:
        server.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=300)
        server.cli("restore", recorded / "backup", timeout=300)
        server.start()
        check_unread_mail(server)
        check_delivery(server, recording["snapshot"])
    cassandra.session.execute(f"DROP KEYSPACE {keyspace}")
