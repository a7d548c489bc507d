# SPDX-License-Identifier: Apache-2.0
"""The snapshot procedures of the manual, run as printed on nodes of their own. The snapshot is taken while mail arrives."""

import concurrent.futures
import contextlib
import itertools
import shutil
import threading
import types

import pytest
from one_node import DATACENTER, DOMAIN, on_cassandra

from support.account import Account
from support.cassandra import PATIENCE, Node, free_ports
from support.imap import Client
from support.posthouse import BINARY, Server
from support.process import until
from support.snapshot_manual import manual_scripts, run_script

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]
KEYSPACE = "posthouse"
QUIET, BUSY = f"quiet@{DOMAIN}", f"busy@{DOMAIN}"
PASSWORD = "correct-horse-battery"
[VERIFY] = manual_scripts("Verifying a snapshot")
[LOAD, IMPORT] = manual_scripts("Loading the tables", "procedures.md")
[REPAIR] = manual_scripts("Repairing the restored keyspace", "procedures.md")


@contextlib.contextmanager
def running_node(directory):
    """A node with random tokens."""
    node = Node(directory, heap_mib=768, patience=PATIENCE, jmx_port=free_ports(1)[0])
    try:
        yield node.start()
    finally:
        node.kill()


def programs(node):
    loader = [*node.tool_command("BulkLoader"), "--port", node.port, "--conf-path", node.directory / "cassandra.yaml"]
    return {"nodetool": node.nodetool_command(), "sstableloader": loader, "posthouse": [BINARY]}


@contextlib.contextmanager
def new_keyspace(node, name):
    """Yields a server that is not started."""
    with contextlib.closing(Server(on_cassandra(node, name, profile="lwt"))) as server:
        server.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=600)
        yield server


def message(number):
    return b"Subject: %d\r\n\r\n%s" % (number, b"a line of text\r\n" * 200)


def folders(server):
    """Returns the UIDs in the folders of the quiet user."""
    found = {}
    with Client(server.address("imap"), QUIET, PASSWORD) as client:
        for name in b"INBOX", b"Work":
            client.select(name)
            client.command(b"UID FETCH 1:* (UID)")
            found[name] = client.mailbox.uids()
    return found


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    directory = tmp_path_factory.mktemp("snapshot")
    with running_node(directory / "node") as node, new_keyspace(node, KEYSPACE) as server:
        server.start().domain_add(DOMAIN)
        for user in QUIET, BUSY:
            server.user_add(user, PASSWORD)
        server.alias_add(f"info@{DOMAIN}", QUIET)
        Account(server, QUIET, PASSWORD).deliver(*map(message, range(3)))
        with Client(server.address("imap"), QUIET, PASSWORD) as client:
            client.command(b"CREATE Work")
            client.select(b"INBOX")
            client.command(b"MOVE 1 Work")
        state = types.SimpleNamespace(backup=directory / "backup", folders=folders(server), delivered=0)
        is_done = threading.Event()

        def deliver():
            for number in itertools.takewhile(lambda _: not is_done.wait(0.02), itertools.count()):
                Account(server, BUSY, PASSWORD).deliver(message(number))
                state.delivered = number + 1

        with concurrent.futures.ThreadPoolExecutor() as pool:
            load = pool.submit(deliver)
            try:
                until(lambda: state.delivered >= 20 or load.done(), 300)
                state.acknowledged = state.delivered
                run_script(manual_scripts("Taking a snapshot")[0], programs(node), KEYSPACE=KEYSPACE,
                           DATA=node.directory / "data" / "data", NAME="2026-12-24", BACKUP=state.backup)  # fmt: skip
            finally:
                is_done.set()
            load.result()
    assert state.delivered > state.acknowledged
    run_script(VERIFY, {}, BACKUP=state.backup)
    return state


@pytest.fixture(scope="module")
def new_node(saved, tmp_path_factory):
    """Starts after the saved node has gone."""
    with running_node(tmp_path_factory.mktemp("node")) as node:
        yield node


def assert_restored(server, saved):
    server.start()
    assert folders(server) == saved.folders
    assert b"info@" in server.cli("alias", "list").stdout
    Account(server, QUIET, PASSWORD).assert_holds(message(1), message(2))
    with Account(server, BUSY, PASSWORD).pop3() as client:
        for number in range(saved.acknowledged):
            assert b"Subject: %d" % number in client.retr(number + 1)[1]
        listed = client.stat()[0]
    with Client(server.address("imap"), BUSY, PASSWORD) as client:
        client.select(b"INBOX")
        client.command(b"UID FETCH 1:* (UID)")
        assert len(client.mailbox.uids()) == listed


def test_verification_notices_an_empty_a_missing_and_a_damaged_table(saved, tmp_path):
    def empty(table):
        """As Cassandra leaves it: the checksums are made afterwards."""
        for path in table.glob("*-*"):
            path.unlink()
        sums = table.parent / "SHA256SUMS"
        sums.write_text("".join(line for line in sums.read_text().splitlines(keepends=True) if f" {table.name}/" not in line))

    def damage(table):
        next(table.glob("*-Data.db")).write_bytes(b"damaged")

    for harm in empty, shutil.rmtree, damage:
        backup = shutil.copytree(saved.backup, tmp_path / harm.__name__)
        harm(backup / "mailboxpathv3")
        result = run_script(VERIFY, {}, check=False, BACKUP=backup)
        assert result.returncode != 0 and "mailboxpathv3" in result.stdout + result.stderr


@pytest.fixture(scope="module")
def imported(saved, new_node, tmp_path_factory):
    """A single node owns the whole ring, so nodetool import accepts the files whatever its tokens are."""
    with new_keyspace(new_node, "second") as server:
        run_script(IMPORT + REPAIR, programs(new_node), KEYSPACE="second", BACKUP=saved.backup,
                   COPY=tmp_path_factory.mktemp("import") / "copy", CONFIG=server.config_path)  # fmt: skip
        yield server


def test_nodetool_import_restores_the_keyspace(saved, imported):
    assert_restored(imported, saved)
    imported.stop()


def test_one_user_is_restored_from_a_second_keyspace(imported, new_node, tmp_path):
    [script] = manual_scripts("Restoring one user from a snapshot")
    with new_keyspace(new_node, "live") as live:
        live.start().domain_add(DOMAIN)
        # A later --config replaces this one, which stands for the default file.
        run_script(script, {"posthouse": [BINARY, "--config", live.config_path]},
                   CONFIG=imported.config_path, EXTRACT=tmp_path / "extract", ADDRESS=QUIET)  # fmt: skip
        assert {name: len(uids) for name, uids in folders(live).items()} == {b"INBOX": 2, b"Work": 1}
        assert live.cli("user", "list").stdout.split() == [QUIET.encode()]


def test_sstableloader_restores_into_a_cluster_with_other_tokens(saved, new_node):
    with new_keyspace(new_node, "other") as server:
        run_script(LOAD + REPAIR, programs(new_node), HOST=new_node.address, KEYSPACE="other", BACKUP=saved.backup,
                   CONFIG=server.config_path)  # fmt: skip
        assert_restored(server, saved)
    run_script(VERIFY, {}, BACKUP=saved.backup)
