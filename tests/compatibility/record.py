#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Records the stores of a release, the file that its `init` writes and the names in its manual, in tests/compatibility/releases/NAME.

    tests/compatibility/record.py NAME

NAME is the newest release in tests/support/releases.py. Its binary writes new stores, with the settings of its `init`. It also opens
and adds to stores of earlier releases, with a file that sets little. Needs slapd and a JDK.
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
import keyspace_dump
import records
import scenario
import snapshot
import stores
import tombstones
import yaml
from stores import Site
from support import releases
from support.account import Account
from support.posthouse import HOSTNAME

# One keyspace in each profile, because each takes a minute of CPU time to record and check.
NEW_STORES = ["sqlite", "sqlite-encrypted", "deferred-encrypted", "lwt-free-s3", "lwt-james"]
# The keys of the file of `init` that name its own machine.
SITE_KEYS = ("data_dir", "user", "listeners", "tls")


def write_json(path: pathlib.Path, value: object) -> None:
    path.write_text(json.dumps(value, indent=1) + "\n", encoding="utf-8")


def copy_data(server: Site, target: pathlib.Path) -> None:
    shutil.copytree(server.data_dir, target, ignore=shutil.ignore_patterns("*.sock", "reserve"))


def record_mirror(server: Site, token: str, directory: pathlib.Path) -> None:
    shared = {name: value for name, value in server.config.items() if name in ("compatibility_level", "mailboxes", "vault")}
    settings = stores.merged(shared, stores.store_settings(directory), records.settings())
    with contextlib.closing(stores.make_mirror(server, token, settings, server.binary)) as mirror:
        mirror.run("mirror")
        mirror.catch_up()
        mirror.stop()
        copy_data(mirror, directory / "mirror")
        mirror.save(mirror.config_path, directory / "mirror.yaml")


def fill(server: Site, before: dict, backup: pathlib.Path | None, directory: pathlib.Path) -> dict:
    """Adds what the store lacks, and returns what clients see. BEFORE is the recording of an upgraded store, or empty."""
    recording = {"tokens": before.get("tokens") or scenario.populate(server)}
    if backup:
        server.cli("backup", backup, timeout=300)
    if stores.is_encrypted(server):
        server.cli("key", "rotate", directory / "second.key")
    recording["features"] = before.get("features") or features.populate(server)
    recording["records"] = records.populate(server, before.get("records", {}), directory.name != "lwt-unfinalized")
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


def record_keyspace(first: Site, cassandra: stores.Cassandra, started_us: int, directory: pathlib.Path) -> dict:
    """Dumps the keyspace of the server FIRST, which has stopped. Returns what the checks of its deletion and its feed need."""
    keyspace = first.config["cassandra"]["keyspace"]
    settings = {name: value for name, value in first.config.items() if name not in SITE_KEYS}
    # The first running server by name checks the site for problems. This one is killed, so it must come after that of a test.
    with contextlib.closing(Site(settings | {"hostname": "second.example.org"}, first.binary)) as second:
        recording = {"deletion": deletion.record(second)} if deletion.is_possible(second) else {}
        dumped = keyspace_dump.dump(cassandra.session, keyspace, started_us)
        tombstones.add(dumped, cassandra.node, cassandra.session, keyspace)
        recording["feed"] = change_feed.record(second, cassandra.session, dumped)
    write_json(directory / "keyspace.json", dumped)
    if first.bucket:
        (directory / "bucket").mkdir()
        for name, content in first.bucket.objects.items():
            (directory / "bucket" / name).write_bytes(content)
    cassandra.session.execute(f"DROP KEYSPACE {keyspace}")
    return recording


def record_store(server: Site, before: dict, cassandra: stores.Cassandra | None, directory: pathlib.Path) -> None:
    is_keyspace = "cassandra" in server.config
    started_us = stores.time_of(server) * 1_000_000
    backup = server.directory / "backup" if not is_keyspace or directory.name in stores.MIRRORED else None
    server.save(server.config_path, directory / "posthouse.yaml")
    # For the push subscription.
    server.config = stores.merged(server.config, {
        "jmap": {"push": "any", "push_ca_file": str(server.authority.certificate)}, "sandbox": {"connect_ports": ["any"]}})
    server.write_config()
    with server:
        recording = fill(server, before, backup, directory)
        if is_keyspace:
            server.stop()
            recording |= record_keyspace(server, cassandra, started_us, directory)
        else:
            server.kill9()
        copy_data(server, directory / "data")
        if server.identity_path.exists():
            server.save(server.identity_path, directory / "store-id")
    write_json(directory / "expected.json", recording | {"time": stores.time_of(server)})


def record_new(binary: pathlib.Path, settings: dict, cassandra: stores.Cassandra | None, directory: pathlib.Path) -> None:
    directory.mkdir()
    if directory.name in stores.ENCRYPTED:
        with contextlib.closing(Site({}, binary)) as tool:
            for name in ("first.key", "second.key"):
                tool.cli("key", "generate", directory / name)
    james = {"mailboxes": {"separator": "."}, "vault": {"days": 0}} if directory.name == "lwt-james" else {}
    server = stores.new_server(directory, cassandra, stores.merged(settings, james), binary)
    if "cassandra" in server.config:
        server.cli("schema", "create", "--replication", f"{stores.DATACENTER}=1", timeout=600)
    record_store(server, {}, cassandra, directory)


def record_upgraded(binary: pathlib.Path, settings: dict, cassandra: stores.Cassandra | None, previous: pathlib.Path,
                    directory: pathlib.Path) -> None:  # fmt: skip
    directory.mkdir()
    before = stores.read_recording(previous)
    server = stores.server_on_copy(previous, cassandra, settings, binary)
    if "features" in before:
        stores.set_clock(server, before["time"] + 600)  # its queued mail must not expire
    if "cassandra" in server.config:
        server.cli("schema", "upgrade", timeout=600)
    record_store(server, before, cassandra, directory)


def run_init(binary: pathlib.Path) -> str:
    """Returns the file that `init` writes, with the usual paths."""
    with contextlib.closing(Site({}, binary)) as site:
        site.config_path.unlink()
        shutil.rmtree(site.directory / "tls")
        site.cli("init", "--yes", "--hostname", HOSTNAME, "--data-dir", site.data_dir)
        text = site.config_path.read_text(encoding="utf-8")
        return text.replace(str(site.data_dir), "/var/lib/posthouse").replace(str(site.directory), "/etc/posthouse")


def record_stores(binary: pathlib.Path, initial: str, previous: str, old: pathlib.Path, new: pathlib.Path) -> None:
    policy = {name: value for name, value in yaml.safe_load(initial).items() if name not in SITE_KEYS}
    with features.refusing_relay() as relay, stores.connect_cassandra(needs_nodetool=True) as cassandra:
        settings = stores.merged(features.settings(relay), records.settings())
        for name in NEW_STORES:
            record_new(binary, stores.merged(policy, settings), cassandra, new / name)
        for release, source, name in ((previous, "sqlite", "sqlite-upgraded"), (releases.FIRST, "lwt", "lwt-unfinalized")):
            record_upgraded(binary, settings, cassandra, stores.unpack(release, old / release) / source, new / name)


def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return member


def write_release(initial: str, directory: pathlib.Path, target: pathlib.Path) -> None:
    target.mkdir(parents=True)
    (target / "init.yaml").write_text(initial, encoding="utf-8")
    # One archive for all stores, so that xz keeps the large message only once.
    with tarfile.open(target / "stores.tar.xz", "w:xz", preset=9) as archive:
        for path in sorted(directory.iterdir()):
            archive.add(path, path.name, filter=without_owner)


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
        old, new = (pathlib.Path(temporary) / folder for folder in ("old", "new"))
        new.mkdir()
        initial = run_init(binary)
        record_stores(binary, initial, previous, old, new)
        write_release(initial, new, target)
    with Site({}, binary) as server:
        (target / "names.txt").write_text(interface.format_names(interface.of_manual(name, server)), encoding="utf-8")


if __name__ == "__main__":
    main()
