# SPDX-License-Identifier: Apache-2.0
"""The procedures of docs/cluster/backup.md and docs/tasks/restore.md, on two servers of one keyspace."""

import os
import uuid

import pytest
from drill import ALICE, edit_config
from machines import NETWORK
from manual import commands
from user_ledger import ABSENT, ok

from support.cassandra import PATIENCE, PATIENT_REQUEST_MS, Node
from support.cluster import open_session


@pytest.fixture
def keyspace(tmp_path):
    """Yields a node's address and the name of a keyspace that does not exist yet."""
    name = f"drill_{uuid.uuid4().hex[:12]}"
    if place := os.environ.get("POSTHOUSE_TEST_CASSANDRA"):
        host, port = place.rsplit(":", 1)
        yield (host, int(port)), name
        with open_session([host], int(port), "dc1") as session:
            session.execute(f"DROP KEYSPACE IF EXISTS {name}", timeout=300)
        return
    node = Node(tmp_path / "cassandra", patience=PATIENCE)
    try:
        node.start()
        yield (node.address, node.port), name
    finally:
        node.kill()


def delete_some(ledger):
    """Expunges every second message of two folders. Returns where they were."""
    deleted = {}
    with ledger.imap() as client:
        for folder in ("INBOX", "Archive"):
            doomed = dict(sorted(ledger.listing(client, folder).items())[::2])
            ok(client.uid("STORE", ",".join(map(str, doomed)), "+FLAGS.SILENT", r"(\Deleted)"))
            ok(client.expunge())
            deleted |= {token: {folder} for token in doomed.values()}
    ledger.places |= {token: {ABSENT} for token in deleted}
    return deleted


def test_one_user_is_restored_on_a_cluster(keyspace, site):  # in this order: the node starts outside the site's network
    address, name = keyspace
    cassandra = {"contact_points": ["{}:{}".format(*address)], "local_datacenter": "dc1", "keyspace": name, "profile": "deferred"}
    cassandra["request_timeout_ms"] = PATIENT_REQUEST_MS
    first, second = (site.configured_machine(number, store={"engine": "cassandra"}, cassandra=cassandra) for number in (1, 2))
    for machine in (first, second):
        edit_config(machine, cluster={"address": f"{NETWORK}.{machine.number}"})
        site.forward(machine, address)
    first.shell("posthouse schema create --replication dc1=1")
    first.shell("systemctl restart posthouse")
    site.serve(second)
    alice, bob = site.user(second), site.user(second, "bob@example.org")

    with bob.load():
        first.shell("\n".join(commands("cluster/backup.md", "Making a backup")))
    deleted = delete_some(alice)
    alice.work()  # the restore must neither undo these moves nor duplicate the moved messages
    alice.check()

    lines = commands("tasks/restore.md", "Restoring one user")[:2]
    preview, restore = (line.replace("/backup/mail", "/var/backups/posthouse") for line in lines)
    assert ALICE in restore
    first.shell(preview)
    alice.check()
    with bob.load():
        first.shell(restore)
    alice.expect(deleted)
    alice.check()
    first.shell(restore)
    site.direct_clients_to(first)
    alice.check()
    bob.check()
