#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Records the data and the public names of a release in tests/compatibility/releases/NAME.

    tests/compatibility/record.py NAME SOURCE PREVIOUS

SOURCE is a checkout of the release, built there by `tools/build --cassandra release`. PREVIOUS names the recorded release whose
stores it also upgrades. Needs slapd.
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

import features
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
    """Adds the data of features.py, and saves what clients see."""
    added = features.populate(server)
    snapshot.take(server)  # the first read has side effects, such as assigning UIDs
    directory.mkdir()
    write_json(directory / "expected.json", {"tokens": tokens, "snapshot": snapshot.take(server), "features": added})


def record_sqlite(server: Server, tokens: dict[str, str] | None, directory: pathlib.Path) -> None:
    """TOKENS: those of an upgraded store; None for a new one."""
    with tempfile.TemporaryDirectory(prefix="posthouse-backup-") as backup:
        server.config["sandbox"] = {"directories": [backup]}
        server.write_config()
        with server:
            found = tokens or scenario.populate(server)
            server.cli("backup", backup)
            record_expected(server, found, directory)
            Account(server, scenario.CAROL, scenario.PASSWORD).deliver(*([] if tokens else scenario.UNREAD))
            server.cli("backup", backup, "--incremental")
            server.kill9()
            shutil.copytree(server.data_dir, directory / "data", ignore=shutil.ignore_patterns("*.sock"))
        shutil.copytree(backup, directory / "backup")


def record_keyspace(server: Server, tokens: dict[str, str] | None, cassandra: stores.Cassandra, directory: pathlib.Path) -> None:
    started_us = time.time_ns() // 1000
    with server:
        record_expected(server, tokens or scenario.populate(server), directory)
        Account(server, scenario.CAROL, scenario.PASSWORD).deliver(*([] if tokens else scenario.UNREAD))
    write_json(directory / "keyspace.json", keyspace_dump.dump(cassandra.session, server.config["cassandra"]["keyspace"], started_us))


def record_stores(binary: pathlib.Path, previous: pathlib.Path, directory: pathlib.Path) -> None:
    with features.refusing_relay() as relay, stores.connect_cassandra() as cassandra:
        settings = features.settings(relay)
        record_sqlite(stores.make_server(stores.sqlite_settings() | settings, binary), None, directory / "sqlite")
        for kind in stores.KEYSPACES:
            server = stores.make_server(cassandra.settings(kind, cassandra.new_keyspace_name()) | settings, binary)
            server.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=300)
            record_keyspace(server, None, cassandra, directory / kind)
        for name, (kind, is_finalized) in stores.UPGRADED.items():
            tokens = json.loads((previous / kind / "expected.json").read_text(encoding="utf-8"))["tokens"]
            server = stores.server_on_copy(previous / kind, cassandra, settings, binary)
            for command in ["upgrade", "finalize"] if is_finalized else ["upgrade"]:
                server.cli("schema", command, timeout=300)
            if kind == "sqlite":
                record_sqlite(server, tokens, directory / name)
            else:
                record_keyspace(server, tokens, cassandra, directory / name)


def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("name")
    parser.add_argument("source", type=pathlib.Path)
    parser.add_argument("previous", choices=stores.release_names())
    options = parser.parse_args()
    source = options.source.resolve()
    binary = source / "build/release/posthouse"
    target = stores.RELEASES / options.name
    if target.exists():
        parser.error(f"{target} exists; remove it to record the release again")

    with stores.make_server({}, binary) as server:
        names = interface.describe(server, source)
    with tempfile.TemporaryDirectory(prefix="posthouse-record-") as temporary:
        directory = pathlib.Path(temporary) / "new"
        directory.mkdir()
        record_stores(binary, stores.unpack(options.previous, directory.with_name("previous")), directory)
        target.mkdir(parents=True)
        # One archive for all stores, so that xz keeps the large message only once.
        with tarfile.open(target / "stores.tar.xz", "w:xz") as archive:
            for path in sorted(directory.iterdir()):
                archive.add(path, path.name, filter=without_owner)
    write_json(target / "interface.json", names)


if __name__ == "__main__":
    main()
