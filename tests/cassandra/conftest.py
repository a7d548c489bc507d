# SPDX-License-Identifier: Apache-2.0
"""One node of Apache Cassandra: one that runs (POSTHOUSE_TEST_CASSANDRA=ADDRESS:PORT), or one of our own; and
Posthouse on it, in keyspaces that are emptied between tests."""

import contextlib
import fcntl
import functools
import itertools
import os
import tempfile
import time
import types

import pytest
from cassandra import ConsistencyLevel
from one_node import DATACENTER, DOMAIN, on_cassandra

from support.account import Account
from support.cassandra import PATIENCE, Node
from support.certificates import Authority
from support.cluster import open_session
from support.posthouse import WITH_JMAP, Server

numbers = itertools.count(1)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Marks as `long` the cases that repeat a test in profile `lwt`. A founding test in that profile is `extended` instead."""
    cases = [item for item in items if item.path.parent.name == "cassandra" and hasattr(item, "callspec")]
    in_lwt = {item for item in cases if any(value in ("lwt", "lwt own", "lwt shared") for value in item.callspec.params.values())}
    in_others = {(item.parent, item.originalname) for item in cases if item not in in_lwt}
    for item in in_lwt:
        if item.get_closest_marker("founding"):
            item.add_marker(pytest.mark.extended)
        elif (item.parent, item.originalname) in in_others:
            item.add_marker(pytest.mark.long)


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    """`address` and `port` of a node."""
    place = os.environ.get("POSTHOUSE_TEST_CASSANDRA")
    if place:
        address, port = place.rsplit(":", 1)
        yield types.SimpleNamespace(address=address, port=int(port))
        return
    own = Node(tmp_path_factory.mktemp("cassandra"), heap_mib=2048, patience=PATIENCE)
    try:
        yield own.start()
    finally:
        own.kill()


@pytest.fixture(scope="session")
def shared_session(node):
    with open_session([node.address], node.port, DATACENTER, level=ConsistencyLevel.ONE) as session:
        yield session


@pytest.fixture
def session(shared_session):
    """Of the Python driver, to look at tables from outside."""
    return shared_session


class Keyspaces:
    """Those of one run, of each kind. They stay on the node and are emptied before they are used again, also by the next run:
    that takes a tenth of the time of a new one, and tables that are dropped hold up everybody. `slot`: no other run has it."""

    def __init__(self, node, session, slot):
        self.node = node
        self.session = session
        self.slot = slot
        self.free = {}  # (profile, shared with James) -> names
        self.writes = {}  # (keyspace, table) -> that it had had when it was emptied
        self.numbers = itertools.count(1)

    def take(self, profile, is_shared):
        free = self.free.setdefault((profile, is_shared), [])
        name = free.pop() if free else f"test_{self.slot}_{next(self.numbers)}_{profile}_{is_shared}".replace("-", "_").lower()
        query = "SELECT table_name, count FROM system_views.local_write_latency WHERE keyspace_name = %s"
        for row in list(self.session.execute(query, [name])):
            known = self.writes.get((name, row.table_name))
            if known is None and row.count == 0 and not self.session.execute(f"SELECT * FROM {name}.{row.table_name} LIMIT 1").one():
                self.writes[name, row.table_name] = 0  # the counts start again with the node
            elif row.count != known:
                self.session.execute(f"TRUNCATE {name}.{row.table_name}", timeout=60)
                self.writes[name, row.table_name] = row.count
        return name

    @contextlib.contextmanager
    def maker(self):
        """See make_keyspace."""
        taken = []

        def make(profile="lwt-free", shared_with_james=False, serves_jmap=True, **of_cassandra):
            name = self.take(profile, shared_with_james)
            taken.append((profile, shared_with_james, name))
            settings = on_cassandra(
                self.node, name, profile=profile, shared_with_james=shared_with_james, **of_cassandra)  # fmt: skip
            server = Server(settings, listeners=WITH_JMAP if serves_jmap else None)
            try:
                output = server.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=300).stdout.decode()
                assert "no table" not in output and output.splitlines()[-1].startswith(f"keyspace {name} is ready"), output
            finally:
                server.remove()
            return settings

        def free(kept=0):
            for profile, is_shared, name in taken[kept:]:
                self.free[profile, is_shared].append(name)
            del taken[kept:]

        make.taken, make.free = taken, free
        yield make
        free()


@pytest.fixture(scope="session")
def kept_keyspaces(node, shared_session):
    for slot in itertools.count(1):
        with open(f"{tempfile.gettempdir()}/posthouse-test-{node.port}-{slot}", "w", encoding="ascii") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            yield Keyspaces(node, shared_session, slot)
            return


@pytest.fixture(scope="module")
def make_keyspace(kept_keyspaces):
    """make_keyspace(**settings of the section cassandra) -> settings of a server on an empty keyspace, made by Posthouse."""
    with kept_keyspaces.maker() as make:
        yield make


@pytest.fixture(autouse=True)
def free_keyspaces_of_test(request):
    """Frees what a test took from make_keyspace. Fixtures of a wider scope are set up before this one, and keep theirs.
    Cassandra hashes the whole schema after each CREATE TABLE, so every keyspace on the node slows down the next one."""
    if "make_keyspace" not in request.fixturenames:
        yield
        return
    make = request.getfixturevalue("make_keyspace")
    kept = len(make.taken)
    yield
    make.free(kept)


@pytest.fixture(scope="session")
def variant_of(kept_keyspaces):
    """variant_of("lwt own"): starts each server at its first use, and keeps it for the other files."""
    with kept_keyspaces.maker() as make, contextlib.ExitStack() as servers:

        @functools.cache
        def start(name):
            profile, kind = name.split()
            # The server lives long enough for the periodic search for problems, whose statements would count as a test's.
            settings = {**make(profile=profile, shared_with_james=kind == "shared"), "problems": {"check_seconds": 3600}}
            server = servers.enter_context(Server(settings))
            server.domain_add(DOMAIN)
            return types.SimpleNamespace(
                server=server, profile=profile, is_shared=kind == "shared", keyspace=server.config["cassandra"]["keyspace"])

        yield start


@pytest.fixture(scope="module", params=["lwt-free own", "lwt-free shared", "deferred own", "lwt own", "lwt shared"])
def variant(request, variant_of):
    """A server on each kind of keyspace: `server`, `profile`, `is_shared` with James, `keyspace`."""
    return variant_of(request.param)


@pytest.fixture
def owner(variant):
    """A new user of that server."""
    account = Account(variant.server, f"user{next(numbers)}@{DOMAIN}", "correct-horse-battery")
    variant.server.user_add(account.user, account.password)
    return account


@pytest.fixture(scope="session")
def guarded(tmp_path_factory):
    """(node, authority): a node of its own, with CQL by TLS alone, and only with a password."""
    directory = tmp_path_factory.mktemp("guarded")
    authority = Authority(directory / "tls")
    node = Node(directory / "node", heap_mib=384, has_passwords=True, tls=authority.issue("cassandra.example.org"))
    try:
        node.start()
        # It answers CQL before its first role is made.
        deadline = time.monotonic() + 120
        while "Created default superuser role" not in node.log.read_text(errors="replace"):
            assert time.monotonic() < deadline, node.log.read_text(errors="replace")[-4000:]
            time.sleep(0.2)
        yield node, authority
    finally:
        node.kill()
