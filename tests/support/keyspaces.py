# SPDX-License-Identifier: Apache-2.0
"""A Cassandra node and its keyspaces, for the checkers that also run without pytest."""

import contextlib
import os
import tempfile
import uuid

from support.cassandra import PATIENCE, PATIENT_REQUEST_MS, Node
from support.cluster import open_session
from support.posthouse import WITH_JMAP, Server


@contextlib.contextmanager
def cassandra():
    """Yields the address of the node in POSTHOUSE_TEST_CASSANDRA, or of a new one."""
    if address := os.environ.get("POSTHOUSE_TEST_CASSANDRA"):
        yield address
        return
    with tempfile.TemporaryDirectory() as directory:
        node = Node(directory, heap_mib=2048, patience=PATIENCE)
        try:
            node.start()
            yield f"{node.address}:{node.port}"
        finally:
            node.kill()


@contextlib.contextmanager
def keyspace(address, binary, profile="lwt"):
    """Yields the settings of a server on a new keyspace. It is dropped afterwards, because each one slows down the node."""
    keys = {"contact_points": [address], "local_datacenter": "dc1", "keyspace": f"checker_{uuid.uuid4().hex[:12]}", "profile": profile,
            "request_timeout_ms": PATIENT_REQUEST_MS}
    settings = {"store": {"engine": "cassandra"}, "cassandra": keys}
    with contextlib.closing(Server(settings, WITH_JMAP, binary)) as server:
        server.cli("schema", "create", "--replication", "dc1=1", timeout=300)
    try:
        yield settings
    finally:
        host, port = address.rsplit(":", 1)
        with open_session([host], int(port), "dc1") as session:
            session.execute(f"DROP KEYSPACE {keys['keyspace']}", timeout=300)
