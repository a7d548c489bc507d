#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Records the data and the public names of a release in tests/compatibility/releases/NAME.

    tests/compatibility/record.py NAME SOURCE

SOURCE is a checkout of the release, built there by `tools/build --cassandra release`.
"""

import argparse
import json
import pathlib
import shutil
import sys
import tarfile
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1]))

import interface
import keyspace_dump
import scenario
import snapshot
import stores
from support.account import Account
from support.posthouse import Server


def write_json(path: pathlib.Path, value: object) -> None:
    path.write_text(json.dumps(value, indent=1) + "\n", encoding="utf-8")


def record_expected(server: Server, tokens: dict[str, str], directory: pathlib.Path) -> None:
    """Saves what clients see, then delivers the mail that stays unread."""
    snapshot.take(server)  # the first read has side effects, such as assigning UIDs
    directory.mkdir()
    write_json(directory / "expected.json", {"tokens": tokens, "snapshot": snapshot.take(server)})
    Account(server, scenario.CAROL, scenario.PASSWORD).deliver(*scenario.UNREAD)


def record_sqlite(binary: pathlib.Path, directory: pathlib.Path) -> None:
    with tempfile.TemporaryDirectory(prefix="posthouse-backup-") as backup:
        with stores.make_server({**stores.sqlite_settings(), "sandbox": {"directories": [backup]}}, binary) as server:
            tokens = scenario.populate(server)
            server.cli("backup", backup)
            record_expected(server, tokens, directory)
            server.cli("backup", backup, "--incremental")
            server.kill9()
            shutil.copytree(server.data_dir, directory / "data", ignore=shutil.ignore_patterns("*.sock"))
        shutil.copytree(backup, directory / "backup")


def record_keyspace(binary: pathlib.Path, cassandra: stores.Cassandra, directory: pathlib.Path) -> None:
    started_us = time.time_ns() // 1000
    keyspace = cassandra.new_keyspace_name()
    server = stores.make_server(cassandra.settings(directory.name, keyspace), binary)
    server.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=300)
    with server:
        record_expected(server, scenario.populate(server), directory)
    write_json(directory / "keyspace.json", keyspace_dump.dump(cassandra.session, keyspace, started_us))


def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("name")
    parser.add_argument("source", type=pathlib.Path)
    options = parser.parse_args()
    source = options.source.resolve()
    binary = source / "build/release/posthouse"
    target = stores.RELEASES / options.name
    if target.exists():
        parser.error(f"{target} exists; remove it to record the release again")

    with stores.make_server({}, binary) as server:
        names = interface.describe(server, source)
    with tempfile.TemporaryDirectory(prefix="posthouse-record-") as temporary:
        directory = pathlib.Path(temporary)
        record_sqlite(binary, directory / "sqlite")
        with stores.connect_cassandra() as cassandra:
            for kind in stores.KEYSPACES:
                record_keyspace(binary, cassandra, directory / kind)
        target.mkdir(parents=True)
        # One archive for all stores, so that xz keeps the large message only once.
        with tarfile.open(target / "stores.tar.xz", "w:xz") as archive:
            for path in sorted(directory.iterdir()):
                archive.add(path, path.name, filter=without_owner)
    write_json(target / "interface.json", names)


if __name__ == "__main__":
    main()
