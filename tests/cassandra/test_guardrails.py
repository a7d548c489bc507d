# SPDX-License-Identifier: Apache-2.0
"""`doctor` names the guardrails of Cassandra that Posthouse cannot work with, and Cassandra's refusals are shown whole."""

import contextlib
import struct

import pytest
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Cluster
from one_node import DATACENTER, DOMAIN, on_cassandra

from support.cassandra import PATIENCE, Node
from support.cql_relay import CqlRelay, string
from support.posthouse import Server
from support.process import until
from support.remedies import repairing_after_restart

INVALID = 0x2200
# Guardrails do not apply to a superuser, or without authentication.
GUARDRAILS = """allow_filtering_enabled: false
read_consistency_levels_disallowed: [ALL, SERIAL]
write_consistency_levels_disallowed: [ONE, ALL]
"""


def test_doctor_names_the_guardrails(tmp_path):
    with contextlib.ExitStack() as stack:
        node = Node(tmp_path / "node", has_passwords=True, patience=PATIENCE, settings=GUARDRAILS)
        stack.callback(node.kill)
        node.start()
        until(lambda: "Created default superuser role" in node.log.read_text(errors="replace"), 120)

        def server_of(role):
            (tmp_path / role).write_text(f"{role}\n")
            settings = on_cassandra(node, "guarded", username=role, password_file=str(tmp_path / role))
            return stack.enter_context(contextlib.closing(Server(settings)))

        server_of("cassandra").cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=300)
        login = PlainTextAuthProvider("cassandra", "cassandra")
        with Cluster([node.address], port=node.port, auth_provider=login) as cluster, cluster.connect() as session:
            for role in ("posthouse", "reader"):
                session.execute(f"CREATE ROLE {role} WITH PASSWORD = '{role}' AND LOGIN = true", timeout=120)
            for grant in ("SELECT ON KEYSPACE guarded TO posthouse", "MODIFY ON KEYSPACE guarded TO posthouse",
                          "posthouse TO reader", "SELECT ON KEYSPACE system_views TO reader"):
                session.execute(f"GRANT {grant}", timeout=120)

        server = server_of("posthouse")  # cannot read the settings
        refusal = server.cli("serve", check=False).stderr.decode()
        assert "Cassandra has allow_filtering_enabled: false" in refusal and "schema upgrade" not in refusal
        found = server.cli("doctor", check=False).stdout.decode()
        assert "Cassandra has allow_filtering_enabled: false\n    The server does not start" in found

        server = server_of("reader")
        found = server.cli("doctor", check=False).stdout.decode()
        assert "Cassandra has allow_filtering_enabled: false" in found and "Cassandra has read_consistency_levels_disallowed" in found
        assert found.count("Cassandra has ") == 2
        server.domain_add(DOMAIN)
        server.domain_add("other.example")
        server.user_add("ann@other.example", "correct-horse-battery")
        server.alias_add(f"info@{DOMAIN}", "ann@other.example")
        server.cli("domain", "remove", DOMAIN)
        assert b"Querying with ALLOW FILTERING is not allowed" in server.cli("check", "--wait", "1", check=False).stderr


@pytest.mark.problem("CASSANDRA_REFUSES")
def test_a_refusal_is_shown_whole(make_keyspace, node, session):
    keyspace = make_keyspace()["cassandra"]["keyspace"]
    relay = CqlRelay(node, session, DATACENTER)
    with contextlib.closing(relay), Server(on_cassandra(relay, keyspace, profile="lwt-free")) as server:

        def refuse(message):
            with relay.failing(r"INSERT INTO \w+\.domains", struct.pack(">I", INVALID) + string(message.encode())):
                return server.cli("domain", "add", DOMAIN, check=False).stderr.decode()

        fits, too_long = (f"{'word ' * count}end." for count in (42, 80))
        assert fits in refuse(fits)
        refuse(too_long)
        assert [event["reason"] for event in server.events("cassandra-refused")] == [f"DOMAIN_INSERT: {too_long}"]
        with repairing_after_restart(server, "cassandra-refused", "DOMAIN_INSERT"):
            server.domain_add(DOMAIN)
