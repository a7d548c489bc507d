# SPDX-License-Identifier: Apache-2.0
"""The driver reads the password file for each new connection. A mock node records the logins, and refuses them."""

import concurrent.futures
import contextlib
import socket
import struct
import types

import pytest
from one_node import on_cassandra

from support.cql_relay import string
from support.posthouse import Server

pytestmark = pytest.mark.extended

ERROR, AUTHENTICATE, OPTIONS, SUPPORTED, AUTH_RESPONSE = 0x00, 0x03, 0x05, 0x06, 0x0F
BAD_CREDENTIALS = 0x0100


def refuse_login(connection):
    """Returns the password that the client sent."""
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
