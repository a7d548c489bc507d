# SPDX-License-Identifier: Apache-2.0
"""The kinds of store that are recorded, and the servers that run on them."""

import contextlib
import json
import os
import pathlib
import shutil
import tarfile
import tempfile

import keyspace_dump
from cassandra import ConsistencyLevel
from support.cassandra import PATIENCE, PATIENT_REQUEST_MS, Node
from support.cluster import open_session
from support.posthouse import BINARY, Server

RELEASES = pathlib.Path(__file__).resolve().parent / "releases"
DATACENTER = "dc1"
# name: (cassandra.profile, cassandra.shared_with_james)
KEYSPACES = {
    "deferred": ("deferred", False),
    "lwt": ("lwt", False),
    "lwt-free": ("lwt-free", False),
    "lwt-james": ("lwt", True),
}
# Stores of the previous release that a release has upgraded and added to. name: (their kind, whether `schema finalize` has run)
UPGRADED = {
    "sqlite-upgraded": ("sqlite", False),
    "deferred-upgraded": ("deferred", False),
    "lwt-free-finalized": ("lwt-free", True),
}


def base_kind(name):
    return UPGRADED.get(name, [name])[0]


def release_names():
    return sorted(path.name for path in RELEASES.iterdir())


def store_names(release):
    with tarfile.open(RELEASES / release / "stores.tar.xz") as archive:
        return sorted(name for name in archive.getnames() if "/" not in name)


def unpack(release, directory):
    with tarfile.open(RELEASES / release / "stores.tar.xz") as archive:
        archive.extractall(directory)
    return directory


def server_on_copy(recorded, cassandra, settings, binary=BINARY):
    """Returns a stopped server on a copy of the store in the folder RECORDED. CASSANDRA is needed only for a keyspace."""
    kind = base_kind(recorded.name)
    if kind == "sqlite":
        server = make_server(sqlite_settings() | settings, binary)
        shutil.copytree(recorded / "data", server.data_dir, dirs_exist_ok=True)
        return server
    keyspace = cassandra.new_keyspace_name()
    keyspace_dump.load(cassandra.session, keyspace, json.loads((recorded / "keyspace.json").read_text()))
    return make_server(cassandra.settings(kind, keyspace) | settings, binary)


def make_server(settings, binary=BINARY):
    """Returns a stopped server with a plaintext listener for each protocol that its store supports."""
    server = Server(settings, binary=binary)
    server.config["listeners"] += [{"protocol": name, "address": "127.0.0.1:0", "tls": "none"} for name in ("jmap", "admin")]
    server.write_config()
    return server


def has_imap(server):
    return any(listener["protocol"] == "imap" for listener in server.config["listeners"])


def is_shared_with_james(server):
    """On such a keyspace Posthouse does not change ACLs or offer SCRAM."""
    return server.config.get("cassandra", {}).get("shared_with_james", False)


def sqlite_settings():
    """Uses the smallest segment size, so that the store and its backups contain a full segment."""
    return {"store": {"segment_bytes": 1 << 20}}


class Cassandra:
    """A connection to one node, and the keyspaces created through it."""

    def __init__(self, address, port, session):
        self.contact_point = f"{address}:{port}"
        self.session = session
        self.keyspaces = []

    def new_keyspace_name(self):
        self.keyspaces.append(f"compatibility_{os.getpid()}_{len(self.keyspaces)}")
        return self.keyspaces[-1]

    def settings(self, kind, keyspace):
        profile, is_shared = KEYSPACES[kind]
        return {
            "store": {"engine": "cassandra"},
            "cassandra": {"contact_points": [self.contact_point], "local_datacenter": DATACENTER, "keyspace": keyspace,
                          "profile": profile, "shared_with_james": is_shared, "request_timeout_ms": PATIENT_REQUEST_MS},
        }  # fmt: skip


@contextlib.contextmanager
def connect_cassandra():
    """Connects to the node in POSTHOUSE_TEST_CASSANDRA, or starts a temporary one."""
    place = os.environ.get("POSTHOUSE_TEST_CASSANDRA")
    with contextlib.ExitStack() as stack:
        if place:
            address, port = place.rsplit(":", 1)
        else:
            node = Node(stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-cassandra-")), heap_mib=1024, patience=PATIENCE)
            stack.callback(node.kill)
            node.start()
            address, port = node.address, node.port
        session = stack.enter_context(open_session([address], int(port), DATACENTER, level=ConsistencyLevel.ONE, timeout=120))
        cassandra = Cassandra(address, port, session)
        try:
            yield cassandra
        finally:
            for keyspace in cassandra.keyspaces if place else []:
                session.execute(f"DROP KEYSPACE IF EXISTS {keyspace}")
