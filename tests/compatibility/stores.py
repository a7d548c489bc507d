# SPDX-License-Identifier: Apache-2.0
"""The kinds of store that are recorded, and the servers that run on them."""

import contextlib
import json
import os
import pathlib
import shutil
import tarfile
import tempfile
import time

import keyspace_dump
from cassandra import ConsistencyLevel
from support import preload
from support.cassandra import PATIENCE, PATIENT_REQUEST_MS, Node
from support.cluster import open_session
from support.mirror import Machine
from support.posthouse import BINARY, Server

RELEASES = pathlib.Path(__file__).resolve().parent / "releases"
DATACENTER = "dc1"
TOTP_STEP_SECONDS = 30
# name: (cassandra.profile, cassandra.shared_with_james)
KEYSPACES = {
    "deferred": ("deferred", False),
    "lwt": ("lwt", False),
    "lwt-free": ("lwt-free", False),
    "lwt-james": ("lwt", True),
}
# Stores of the previous release that a release has upgraded and added to. name: their kind
UPGRADED = {"sqlite-upgraded": "sqlite", "deferred-upgraded": "deferred", "lwt-free-finalized": "lwt-free"}
ENCRYPTED = {"sqlite-encrypted": "sqlite", "deferred-encrypted": "deferred"}
# The stores that were recorded with a mirror.
MIRRORED = ["sqlite", *ENCRYPTED]


def base_kind(name):
    return (UPGRADED | ENCRYPTED).get(name, name)


def release_names():
    return sorted(path.name for path in RELEASES.iterdir())


def recorded_paths(release):
    """Lists STORE for each store, and STORE/PART for its files and folders."""
    with tarfile.open(RELEASES / release / "stores.tar.xz") as archive:
        return sorted(name for name in archive.getnames() if name.count("/") <= 1)


def unpack(release, directory):
    with tarfile.open(RELEASES / release / "stores.tar.xz") as archive:
        archive.extractall(directory)
    return directory


def read_recording(recorded):
    """Returns what clients saw of the store in the folder RECORDED, and the time when they did."""
    path = recorded / "expected.json"
    return {"time": path.stat().st_mtime} | json.loads(path.read_text(encoding="utf-8"))


def store_settings(recorded, key="first.key"):
    """Returns the settings of a SQLite store with the encryption of the store in the folder RECORDED.

    The segment size is the smallest, so that the store and its backups contain a full segment."""
    encryption = {"encryption_key_file": str(recorded / key)} if recorded.name in ENCRYPTED else {}
    return {"store": {"segment_bytes": 1 << 20} | encryption}


def new_server(recorded, cassandra, settings, binary=BINARY):
    """Returns a stopped server for a store like that in the folder RECORDED. A keyspace is only named."""
    kind = base_kind(recorded.name)
    if kind == "sqlite":
        return make_server(store_settings(recorded) | settings, binary)
    engine = cassandra.settings(kind, cassandra.new_keyspace_name())
    engine["store"] |= {key: value for key, value in store_settings(recorded)["store"].items() if key != "segment_bytes"}
    return make_server(engine | settings, binary)


def server_on_copy(recorded, cassandra, settings, binary=BINARY):
    """Returns a stopped server on a copy of the store in the folder RECORDED. CASSANDRA is needed only for a keyspace."""
    server = new_server(recorded, cassandra, settings, binary)
    if "cassandra" in server.config:
        keyspace_dump.load(cassandra.session, server.config["cassandra"]["keyspace"], json.loads((recorded / "keyspace.json").read_text()))
    else:
        shutil.copytree(recorded / "data", server.data_dir, dirs_exist_ok=True)
    return server


def make_server(settings, binary=BINARY):
    """Returns a stopped server with a plaintext listener for each protocol that its store supports."""
    server = Server(settings, binary=binary)
    add_listeners(server, "none", "jmap", "admin", "pop3")
    return server


def add_listeners(server, tls, *protocols):
    server.config["listeners"] += [{"protocol": name, "address": "127.0.0.1:0", "tls": tls} for name in protocols]
    server.write_config()


@contextlib.contextmanager
def configured(server, settings):
    """Restarts a running SERVER with these sections of the configuration, and again without them after the block."""
    before = server.config
    server.config = before | settings
    server.write_config()
    server.restart()
    yield
    server.config = before
    server.write_config()
    server.restart()


def make_mirror(primary, token, settings, binary=BINARY):
    """Returns a stopped mirror of a running server that has an admin listener with TLS."""
    mirror = Machine({"vault": {"days": 0}} | settings)
    mirror.binary = binary
    add_listeners(mirror, "none", "admin", "pop3")
    mirror.point_at(primary.port("admin", "implicit"))
    mirror.token_path.write_text(token)
    return mirror


def set_clock(server, unix_time):
    """From its next start, the clock of SERVER and its commands continues from UNIX_TIME, or up to 30 seconds later."""
    server.clock_offset = -int((time.time() - unix_time) // TOTP_STEP_SECONDS) * TOTP_STEP_SECONDS
    server.prefix = preload.prefix(preload.CLOCK_OFFSET, server.directory, CLOCK_OFFSET_SECONDS=server.clock_offset)


def reset_clock(server):
    server.clock_offset, server.prefix = 0, []


def clock_offset(server):
    return getattr(server, "clock_offset", 0)


def time_of(server):
    return int(time.time()) + clock_offset(server)


def has_imap(server):
    return any(listener["protocol"] == "imap" for listener in server.config["listeners"])


def is_shared_with_james(server):
    """On such a keyspace Posthouse does not change ACLs or offer SCRAM."""
    return server.config.get("cassandra", {}).get("shared_with_james", False)


def is_encrypted(server):
    return "encryption_key_file" in server.config.get("store", {})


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
