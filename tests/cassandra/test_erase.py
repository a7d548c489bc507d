# SPDX-License-Identifier: Apache-2.0
"""`posthouse erase` on Cassandra: what leaves the tables and the next backup, and the manual's recipe for the nodes' files."""

import re
import shlex

import pytest
from cassandra import ConsistencyLevel
from one_node import DATACENTER, on_cassandra

from support import markers
from support.cassandra import PATIENCE, Node, free_ports
from support.cluster import open_session
from support.erasure import SETTINGS, Site, erase, places
from support.posthouse import ROOT, Server
from support.process import until
from support.s3 import Service


def with_markers(settings):
    return {**SETTINGS, **settings, "store": {**settings["store"], **markers.UNCOMPRESSED}}


def test_purged_mail_leaves_the_tables_and_the_next_backup(make_keyspace, session, tmp_path):
    with Server(with_markers(make_keyspace(profile="deferred"))) as server:
        keyspace = server.config["cassandra"]["keyspace"]
        site = Site(server, rounds=3)
        backup = ["backup", tmp_path / "backup", "--keep", "1"]
        server.cli(*backup, timeout=300)
        assert markers.parts(markers.in_keyspace(session, keyspace, *site.erased)) == {*markers.PARTS, site.setting}
        site.assert_found(markers.in_directory(tmp_path / "backup/copy", site.doomed))
        site.purge()
        report = erase(server, "--rate", "0")
        assert places(report, "erased") == {"content"}
        assert places(report, "kept") >= {"sstables", "commit-log", "hints", "snapshots"}
        assert "864000 seconds (gc_grace_seconds)" in str(report)
        until(lambda: not markers.in_keyspace(session, keyspace, site.doomed))  # content is removed after its message
        assert markers.in_keyspace(session, keyspace, *site.erased) == []
        site.assert_found(markers.in_keyspace(session, keyspace, site.kept))
        assert markers.in_directory(server.data_dir, *site.erased) == []
        server.cli(*backup, timeout=300)
        site.assert_erased(tmp_path / "backup")
        site.cy.assert_holds(*site.kept_mail)


@pytest.mark.long
def test_purged_mail_leaves_the_bucket(make_keyspace, tmp_path):
    settings = with_markers(make_keyspace(profile="deferred"))
    settings["store"]["content"] = "s3"
    with Service(tmp_path / "s3") as service, Server({**settings, "s3": service.settings(timeout_ms=30000)}) as server:
        site = Site(server, rounds=2)
        site.assert_found(markers.in_bucket(service, site.doomed))
        site.purge()
        report = erase(server, "--rate", "0")
        assert places(report, "erased") == {"content"} and "s3" in places(report, "kept")
        until(lambda: not markers.in_bucket(service, site.doomed))  # content is removed after its message
        site.assert_found(markers.in_bucket(service, site.kept))
        site.cy.assert_holds(*site.kept_mail)


def test_james_removes_the_content_that_it_shares(make_keyspace):
    with Server(make_keyspace(shared_with_james=True)) as server:
        [content] = [item for item in erase(server) if item["place"] == "content"]
        assert content["state"] == "kept" and "James" in content["detail"]


@pytest.mark.long
def test_the_recipe_of_the_manual_clears_a_node(tmp_path):
    recipe = re.findall(r"^ +nodetool (.*)$", (ROOT / "docs/tasks/erasure.md").read_text(), re.MULTILINE)
    assert len(recipe) >= 4
    node = Node(tmp_path / "node", patience=PATIENCE, jmx_port=free_ports(1)[0])
    try:
        node.start()
        server = Server(with_markers(on_cassandra(node, "posthouse", profile="deferred")))
        server.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=600)
        with server, open_session([node.address], node.port, DATACENTER, level=ConsistencyLevel.ONE) as session:
            for table, _ in list(markers.tables_of(session, "posthouse")):
                session.execute(f"ALTER TABLE posthouse.{table} WITH compression = {{'enabled': false}}", timeout=120)
            site = Site(server, rounds=3)
            node.nodetool("snapshot", "posthouse")
            site.purge()
            erase(server, "--rate", "0")
            until(lambda: not markers.in_keyspace(session, "posthouse", *site.erased))
        found = markers.places(markers.in_directory(node.directory / "data", site.doomed))
        assert any("commitlog/" in place for place in found) and any("snapshots/" in place for place in found)
        assert any(place.endswith("Data.db") and "snapshots/" not in place for place in found)
        for command in recipe:
            node.nodetool(*shlex.split(command))
        assert markers.in_directory(node.directory / "data", site.doomed) == []
        site.assert_found(markers.in_directory(node.directory / "data", site.kept))
    finally:
        node.kill()
