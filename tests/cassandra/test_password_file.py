# SPDX-License-Identifier: Apache-2.0
"""The driver reads the password file for each new connection."""

import concurrent.futures
import contextlib
import socket
import struct
import types

import pytest
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Cluster
from one_node import DATACENTER, DOMAIN, on_cassandra

from support.account import Account
from support.cassandra import PATIENCE, Node, free_ports
from support.cql_relay import string
from support.posthouse import Server
from support.process import until

pytestmark = pytest.mark.extended

ERROR, AUTHENTICATE, OPTIONS, SUPPORTED, AUTH_RESPONSE = 0x00, 0x03, 0x05, 0x06, 0x0F
BAD_CREDENTIALS = 0x0100


def refuse_login(connection):
    """Acts as a node, and returns the password that the client sent."""
    with connection, connection.makefile("rb") as requests:
        while True:
            stream, opcode, length = struct.unpack(">2xhBI", requests.read(9))
            request = requests.read(length)
            reply, body = {
                OPTIONS: (SUPPORTED, bytes(2)),
                AUTH_RESPONSE: (ERROR, struct.pack(">I", BAD_CREDENTIALS) + string(b"wrong password")),
            }.get(opcode, (AUTHENTICATE, string(b"org.apache.cassandra.auth.PasswordAuthenticator")))
            connection.sendall(struct.pack(">BBhBI", 0x84, 0, stream, reply, len(body)) + body)
            if opcode == AUTH_RESPONSE:
                return request.rpartition(b"\0")[2].decode()


@pytest.mark.parametrize(("content", "expected"), [("new\r\n", "new"), ("", "old")])
def test_a_connection_uses_the_current_password(tmp_path, content, expected):
    path = tmp_path / "password"
    path.write_text("old\n")
    with contextlib.ExitStack() as stack:
        threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(60)
        node = types.SimpleNamespace(address="127.0.0.1", port=listener.getsockname()[1])
        server = Server(on_cassandra(node, "mail", username="posthouse", password_file=str(path), connect_timeout_ms=60000))
        stack.callback(server.close)
        command = threads.submit(server.cli, "domain", "list", check=False)
        connection, _ = listener.accept()
        listener.close()
        (tmp_path / "next").write_text(content)
        (tmp_path / "next").replace(path)
        assert refuse_login(connection) == expected
        assert command.result().returncode != 0


@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_running_server_follows_a_changed_password_on_a_real_node(tmp_path):
    path = tmp_path / "password"
    path.write_text("old\n")
    with contextlib.ExitStack() as stack:
        node = Node(tmp_path / "node", has_passwords=True, patience=PATIENCE, jmx_port=free_ports(1)[0]).start()
        stack.callback(node.kill)
        until(lambda: "Created default superuser role" in node.log.read_text(errors="replace"), 120)
        login = PlainTextAuthProvider("cassandra", "cassandra")
        cluster = stack.enter_context(Cluster([node.address], port=node.port, auth_provider=login))
        session = cluster.connect()
        session.execute("CREATE ROLE posthouse WITH PASSWORD = 'old' AND LOGIN = true AND SUPERUSER = true", timeout=120)
        server = Server(on_cassandra(node, "mail", username="posthouse", password_file=str(path)))
        stack.callback(server.close)
        server.cli("schema", "create", "--replication", f"{DATACENTER}=1", timeout=600)
        server.start().domain_add(DOMAIN)
        bob = Account(server, f"bob@{DOMAIN}", "correct-horse")
        server.user_add(bob.user, bob.password)

        def deliver():
            return server.cli("deliver", bob.user, stdin=b"Subject: tea\r\n\r\nText\r\n", check=False, timeout=300).returncode

        session.execute("ALTER ROLE posthouse WITH PASSWORD = 'new'", timeout=120)
        cluster.shutdown()
        assert deliver() == 0
        node.nodetool("disablebinary")  # closes all connections
        node.nodetool("enablebinary")
        assert deliver() == 75
        (tmp_path / "next").write_text("new\n")
        (tmp_path / "next").replace(path)
        until(lambda: deliver() == 0, 120)
        assert bob.count() == 2
