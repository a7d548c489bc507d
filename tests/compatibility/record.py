#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Records the data and the public names of a release in tests/compatibility/releases/NAME.

    tests/compatibility/record.py NAME

NAME is the newest release in tests/support/releases.py. Its binary writes new stores, and upgrades the SQLite store of
the release before it. Needs slapd.
"""

import argparse
import contextlib
import json
import pathlib
import shutil
import sys
import tarfile
import tempfile

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1]))

import change_feed
import deletion
import features
import interface
import json_members
import keyspace_dump
import records
import scenario
import snapshot
import stores
from support import releases
from support.account import Account
from support.posthouse import Server

# One keyspace in each profile, because each takes a minute of CPU time to record and check.
NEW_STORES = ["sqlite", "sqlite-encrypted", "deferred-encrypted", "lwt-free", "lwt-james"]


def write_json(path: pathlib.Path, value: object) -> None:
    path.write_text(json.dumps(value, indent=1) + "\n", encoding="utf-8")


def copy_data(server: Server, target: pathlib.Path) -> None:
    shutil.copytree(server.data_dir, target, ignore=shutil.ignore_patterns("*.sock", "reserve"))


def record_mirror(server: Server, token: str, directory: pathlib.Path) -> None:
    settings = stores.store_settings(directory) | records.settings()
    with contextlib.closing(stores.make_mirror(server, token, settings, server.binary)) as mirror:
        mirror.run("mirror")
        mirror.catch_up()
        mirror.stop()
        copy_data(mirror, directory / "mirror")


def fill(server: Server, before: dict, backup: str | None, directory: pathlib.Path) -> dict:
    """Adds what the store lacks, and returns what clients see. BEFORE is the recording of an upgraded store, or empty."""
    recording = {"tokens": before.get("tokens") or scenario.populate(server)}
    if backup:
        server.cli("backup", backup, timeout=300)
    if stores.is_encrypted(server):
        server.cli("key", "rotate", directory / "second.key")
    recording["features"] = before.get("features") or features.populate(server)
    recording["records"] = records.populate(server, before.get("records", {}))
    if "cassandra" in server.config:
        change_feed.add_account(server)
    if deletion.is_possible(server):
        deletion.add_account(server)
    if directory.name in stores.MIRRORED:
        recording["tokens"]["mirror"] = features.ask(server, "token", "create", "standby", "--scope", "mirror", "--days", 0)["token"]
    snapshot.take(server)  # the first read has side effects, such as assigning UIDs
    recording["snapshot"] = snapshot.take(server)
    if directory.name in stores.MIRRORED:
        record_mirror(server, recording["tokens"]["mirror"], directory)
    Account(server, scenario.CAROL, scenario.PASSWORD).deliver(*([] if before else scenario.UNREAD))
    if backup:
        server.cli("backup", backup, "--incremental", timeout=300)
        shutil.copytree(backup, directory / "backup")
    return recording


def record_keyspace(first: Server, cassandra: stores.Cassandra, started_us: int, directory: pathlib.Path) -> dict:
    """Dumps the keyspace of the server FIRST, which has stopped. Returns what the checks of its deletion and its feed need."""
    keyspace = first.config["cassandra"]["keyspace"]
    settings = {section: first.config[section] for section in ("store", "cassandra", "auth")}
    # The first running server by name checks the site for problems. This one is killed, so it must come after that of a test.
    with contextlib.closing(stores.make_server(settings | {"hostname": "second.example.org"}, first.binary)) as second:
        recording = {"deletion": deletion.record(second)} if deletion.is_possible(second) else {}
        dumped = keyspace_dump.dump(cassandra.session, keyspace, started_us)
        recording["feed"] = change_feed.record(second, cassandra.session, dumped)
    write_json(directory / "keyspace.json", dumped)
    cassandra.session.execute(f"DROP KEYSPACE {keyspace}")
    return recording


def record_store(server: Server, before: dict, cassandra: stores.Cassandra | None, directory: pathlib.Path) -> None:
    is_keyspace = "cassandra" in server.config
    started_us = stores.time_of(server) * 1_000_000
    with tempfile.TemporaryDirectory(prefix="posthouse-backup-") as backup:
        server.config["sandbox"] = {"directories": [backup]}
        server.config["jmap"] = {"push": "any", "push_ca_file": str(server.authority.certificate)}
        stores.add_listeners(server, "implicit", "admin")
        with server:
            recording = fill(server, before, backup if not is_keyspace or directory.name in stores.MIRRORED else None, directory)
            if not is_keyspace:
                server.kill9()
                copy_data(server, directory / "data")
    if is_keyspace:
        recording |= record_keyspace(server, cassandra, started_us, directory)
    write_json(directory / "expected.json", recording | {"time": stores.time_of(server)})


def record_new(binary: pathlib.Path, settings: dict, cassandra: stores.Cassandra | None, directory: pathlib.Path) -> None:
    directory.mkdir()
    if directory.name in stores.ENCRYPTED:
        with contextlib.closing(stores.make_server({}, binary)) as tool:
            for name in ("first.key", "second.key"):
                tool.cli("key", "generate", directory / name)
    server = stores.new_server(directory, cassandra, settings, binary)
    if "cassandra" in server.config:
        server.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=300)
    record_store(server, {}, cassandra, directory)


def record_upgraded(binary: pathlib.Path, settings: dict, previous: pathlib.Path, directory: pathlib.Path) -> None:
    directory.mkdir()
    before = stores.read_recording(previous)
    server = stores.server_on_copy(previous, None, settings, binary)
    stores.set_clock(server, before["time"] + 600)  # its queued mail must not expire
    record_store(server, before, None, directory)


def record_stores(binary: pathlib.Path, previous: pathlib.Path, directory: pathlib.Path) -> None:
    with features.refusing_relay() as relay, stores.connect_cassandra() as cassandra:
        settings = features.settings(relay) | records.settings()
        for name in NEW_STORES:
            record_new(binary, settings, cassandra, directory / name)
        record_upgraded(binary, settings, previous / "sqlite", directory / "sqlite-upgraded")


def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("name", choices=releases.RELEASES[-1:])
    name = parser.parse_args().name
    previous = releases.RELEASES[releases.RELEASES.index(name) - 1]
    target = stores.RELEASES / name
    if target.exists():
        parser.error(f"{target} exists; remove it to record the release again")
    binary = releases.release_binary(name)

    with tempfile.TemporaryDirectory(prefix="posthouse-record-") as temporary:
        source, old, new = (pathlib.Path(temporary) / folder for folder in ("source", "previous", "new"))
        source.mkdir()
        new.mkdir()
        with stores.make_server({}, binary) as server:
            names = interface.describe(server, releases.extract_sources(name, source))
        record_stores(binary, stores.unpack(previous, old), new)
        names["json_members"] = json_members.describe(new / "sqlite", binary)
        target.mkdir(parents=True)
        # One archive for all stores, so that xz keeps the large message only once.
        with tarfile.open(target / "stores.tar.xz", "w:xz") as archive:
            for path in sorted(new.iterdir()):
                archive.add(path, path.name, filter=without_owner)
    write_json(target / "interface.json", names)


if __name__ == "__main__":
    main()
