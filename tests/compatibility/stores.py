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
import yaml
from cassandra import ConsistencyLevel
from support import preload
from support.cassandra import PATIENCE, PATIENT_REQUEST_MS, Node, free_ports
from support.cluster import open_session
from support.dns import NameServer
from support.mirror import Machine
from support.posthouse import BINARY, HOSTNAME
from support.s3_stand_in import StandIn

RELEASES = pathlib.Path(__file__).resolve().parent / "releases"
DATACENTER = "dc1"
TOTP_STEP_SECONDS = 30
# Stands for the server's directory in a recorded configuration.
SITE = "/site"
# name: (cassandra.profile, cassandra.shared_with_james)
KEYSPACES = {
    "deferred": ("deferred", False),
    "lwt": ("lwt", False),
    "lwt-free": ("lwt-free", False),
    "lwt-james": ("lwt", True),
}
# Stores of an earlier release that a release has upgraded and added to. name: their kind
UPGRADED = {"sqlite-upgraded": "sqlite", "deferred-upgraded": "deferred", "lwt-free-finalized": "lwt-free", "lwt-unfinalized": "lwt"}
WITH_S3 = {"lwt-free-s3": "lwt-free"}
ENCRYPTED = {"sqlite-encrypted": "sqlite", "deferred-encrypted": "deferred"}
# The stores that were recorded with a mirror.
MIRRORED = ["sqlite", *ENCRYPTED]


def base_kind(name):
    return (UPGRADED | ENCRYPTED | WITH_S3).get(name, name)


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


def merged(*configurations):
    """Later keys replace earlier ones, also within a section."""
    result = {}
    for configuration in configurations:
        for name, value in configuration.items():
            result[name] = result.get(name, {}) | value if isinstance(value, dict) else value
    return result


class Site(Machine):
    """A stopped server whose file has only the keys given here, whatever the other tests use. It asks a name server of its own.

    SETTINGS come after the file RECORDED, which a release ran with. Without one, it is a file that names no compatibility level."""

    def __init__(self, settings, binary=BINARY, recorded=None):
        super().__init__(binary=binary)
        self.names = NameServer({}, port=0)
        self.bucket = None
        self.clock_offset = 0
        [certificate] = self.config["tls"]["certificates"]
        self.config = merged({
            "hostname": HOSTNAME,
            "data_dir": str(self.data_dir),
            "tls": {"certificates": [certificate]},
            "auth": {"plaintext_networks": ["127.0.0.0/8"], "failures_before_delay": 10000, "failures": 10000, "failure_delay_ms": 0,
                     "argon2_memory_kib": 64, "argon2_passes": 1},
        }, yaml.safe_load(self.localize(recorded)) if recorded and recorded.exists() else {}, {
            "dns": {"resolvers": [self.names.endpoint], "dnssec": "off"},
            "problems": {"mail_to": [], "mail_customers": False},  # the tests compare whole mailboxes
        }, settings)  # fmt: skip
        if "listeners" not in self.config:
            self.config["listeners"] = self.standard_listeners()
            add_listeners(self, "none", "jmap", "admin", "pop3")
            add_listeners(self, "implicit", "admin")
        self.write_config()

    def localize(self, path):
        return path.read_text(encoding="utf-8").replace(SITE + "/", f"{self.directory}/")

    def save(self, source, target):
        target.write_text(source.read_text(encoding="utf-8").replace(f"{self.directory}/", SITE + "/"), encoding="utf-8")

    @property
    def identity_path(self):
        return self.config_path.with_name(f"{self.config_path.name}.store-id")

    def write_config(self):
        self.config_path.write_text(yaml.safe_dump(self.config, sort_keys=False))

    def use_bucket(self, objects):
        self.bucket = StandIn(self.directory)
        self.bucket.objects |= objects
        self.config = merged(self.config, {"store": {"content": "s3"}, "s3": self.bucket.settings()})
        self.write_config()

    def remove(self):
        self.names.__exit__()
        if self.bucket:
            self.bucket.close()
        super().remove()


def store_settings(recorded, key="first.key"):
    """Returns the settings of a SQLite store with the encryption of the store in the folder RECORDED.

    The segment size is the smallest, so that the store and its backups contain a full segment."""
    encryption = {"encryption_key_file": str(recorded / key)} if recorded.name in ENCRYPTED else {}
    return {"store": {"segment_bytes": 1 << 20} | encryption}


def new_server(recorded, cassandra, settings, binary=BINARY):
    """Returns a stopped server for a store like that in the folder RECORDED. A keyspace is only named."""
    kind = base_kind(recorded.name)
    engine = store_settings(recorded)
    if kind != "sqlite":
        del engine["store"]["segment_bytes"]
        engine = merged(cassandra.settings(kind, cassandra.new_keyspace_name()), engine)
    server = Site(merged(engine, settings), binary, recorded / "posthouse.yaml")
    if recorded.name in WITH_S3:
        server.use_bucket({path.name: path.read_bytes() for path in recorded.glob("bucket/*")})
    return server


def server_on_copy(recorded, cassandra, settings, binary=BINARY):
    """Returns a stopped server on a copy of the store in the folder RECORDED. CASSANDRA is needed only for a keyspace."""
    server = new_server(recorded, cassandra, settings, binary)
    if "cassandra" in server.config:
        keyspace_dump.load(cassandra.session, server.config["cassandra"]["keyspace"], json.loads((recorded / "keyspace.json").read_text()))
    if (recorded / "data").exists():
        shutil.copytree(recorded / "data", server.data_dir, dirs_exist_ok=True)
    if (recorded / "store-id").exists():
        server.identity_path.write_text(server.localize(recorded / "store-id"))
    return server


def add_listeners(server, tls, *protocols):
    server.config["listeners"] += [{"protocol": name, "address": "127.0.0.1:0", "tls": tls} for name in protocols]
    server.write_config()


@contextlib.contextmanager
def configured(server, settings):
    """Restarts a running SERVER with these sections of the configuration, and again without them after the block."""
    before = server.config
    server.config = merged(before, settings)
    server.write_config()
    server.restart()
    yield
    server.config = before
    server.write_config()
    server.restart()


def make_mirror(primary, token, settings, binary=BINARY, recorded=None):
    """Returns a stopped mirror of a running server."""
    mirror = Site(settings, binary, recorded)
    mirror.point_at(primary.port("admin", "implicit"))
    mirror.token_path.write_text(token)
    return mirror


def set_clock(server, unix_time):
    """From its next start, the clock of SERVER and its commands continues from UNIX_TIME, or up to 30 seconds later."""
    server.clock_offset = -int((time.time() - unix_time) // TOTP_STEP_SECONDS) * TOTP_STEP_SECONDS
    server.prefix = preload.prefix(preload.CLOCK_OFFSET, server.directory, CLOCK_OFFSET_SECONDS=server.clock_offset)


def reset_clock(server):
    server.clock_offset, server.prefix = 0, []


def time_of(server):
    return int(time.time()) + server.clock_offset


def has_imap(server):
    return any(listener["protocol"] == "imap" for listener in server.config["listeners"])


def is_shared_with_james(server):
    """On such a keyspace Posthouse does not change ACLs or offer SCRAM."""
    return server.config.get("cassandra", {}).get("shared_with_james", False)


def is_encrypted(server):
    return "encryption_key_file" in server.config.get("store", {})


class Cassandra:
    """A connection to one node, and the keyspaces created through it."""

    def __init__(self, address, port, session, node):
        self.node = node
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
def connect_cassandra(needs_nodetool=False):
    """Connects to the node in POSTHOUSE_TEST_CASSANDRA, or starts a temporary one."""
    place = None if needs_nodetool else os.environ.get("POSTHOUSE_TEST_CASSANDRA")
    node = None
    with contextlib.ExitStack() as stack:
        if place:
            address, port = place.rsplit(":", 1)
        else:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="posthouse-cassandra-"))
            node = Node(directory, heap_mib=1024, patience=PATIENCE, jmx_port=free_ports(1)[0] if needs_nodetool else None)
            stack.callback(node.kill)
            node.start()
            address, port = node.address, node.port
        session = stack.enter_context(open_session([address], int(port), DATACENTER, level=ConsistencyLevel.ONE, timeout=120))
        cassandra = Cassandra(address, port, session, node)
        try:
            yield cassandra
        finally:
            for keyspace in cassandra.keyspaces if place else []:
                session.execute(f"DROP KEYSPACE IF EXISTS {keyspace}")
