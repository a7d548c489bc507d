# SPDX-License-Identifier: Apache-2.0
"""JMAP over a WebSocket (RFC 8887), as websocket-client speaks it."""

import base64
import contextlib
import json
import os
import struct
import time
from socket import SO_LINGER, SOL_SOCKET

import pytest
import websocket
from servers import WireServer

from conftest import PASSWORD
from support.jmap import CORE, MAIL, Jmap
from support.process import resident_kib

pytestmark = [pytest.mark.asan, pytest.mark.tsan]

MESSAGE = b"Subject: tea\r\n\r\nEarl Grey\r\n"


@contextlib.contextmanager
def connect(jmap, protocol="jmap", **options):
    url = jmap.session()["capabilities"]["urn:ietf:params:jmap:websocket"]["url"]
    socket = websocket.create_connection(url, timeout=30, subprotocols=[protocol], header=options.pop("header", jmap.headers), **options)
    try:
        yield socket
    finally:
        socket.close()


def ask(socket, account, name="Email/query", number="1", **arguments):
    socket.send(json.dumps({"@type": "Request", "id": number, "using": [CORE, MAIL], "methodCalls": [[name, {"accountId": account, **arguments}, "0"]]}))


def test_requests_and_answers(jmap, deliver):
    deliver(MESSAGE)
    account = jmap.account
    with connect(jmap) as socket:
        assert socket.subprotocol == "jmap"
        ask(socket, account, number="R1")
        ask(socket, account, "Mailbox/get", ids=None, number="R2")  # one behind the other
        first, second = json.loads(socket.recv()), json.loads(socket.recv())
        assert (first["@type"], first["requestId"]) == ("Response", "R1") and len(first["methodResponses"][0][1]["ids"]) == 1
        assert second["requestId"] == "R2" and second["methodResponses"][0][1]["list"][0]["totalEmails"] == 1
        assert first["sessionState"] == jmap.session()["state"]
        ask(socket, account, "Core/echo", text="x" * 3_000_000)  # in many frames and pieces
        assert len(json.loads(socket.recv())["methodResponses"][0][1]["text"]) == 3_000_000
        socket.ping("tea")
        ask(socket, account)
        assert json.loads(socket.recv())["@type"] == "Response"


@pytest.mark.parametrize("message, kind", [
    ("{", "notJSON"), ("{}", "notRequest"), ('{"@type": "Tea", "id": "7"}', "notRequest"), ("[" * 100000, "notJSON"),
    ('{"@type": "Request", "id": "7"}', "notRequest"), ('{"@type": "Request", "id": "7", "using": ["tea"], "methodCalls": []}', "unknownCapability")])
def test_bad_messages(jmap, message, kind):
    with connect(jmap) as socket:
        socket.send(message)
        answer = json.loads(socket.recv())
        assert answer["@type"] == "RequestError" and answer["type"] == f"urn:ietf:params:jmap:error:{kind}" and answer["status"] == 400
        assert answer["requestId"] == ("7" if '"7"' in message else None)
        ask(socket, jmap.account)
        assert json.loads(socket.recv())["@type"] == "Response"


def test_states_are_pushed(jmap, deliver):
    with connect(jmap) as socket:
        socket.send(json.dumps({"@type": "WebSocketPushEnable", "dataTypes": ["Email", "Tea"]}))
        ask(socket, jmap.account)
        assert json.loads(socket.recv())["@type"] == "Response"  # by then it is in force
        deliver(MESSAGE)
        change = json.loads(socket.recv())
        assert change["@type"] == "StateChange"
        assert change["changed"] == {jmap.account: {"Email": jmap.call("Email/get", ids=[])["state"]}}
        socket.send(json.dumps({"@type": "WebSocketPushDisable"}))
        ask(socket, jmap.account)
        assert json.loads(socket.recv())["@type"] == "Response"
        deliver(MESSAGE)
        ask(socket, jmap.account)
        assert json.loads(socket.recv())["@type"] == "Response"
    with connect(jmap) as socket:  # who comes again is told what he missed
        socket.send(json.dumps({"@type": "WebSocketPushEnable", "dataTypes": None, "pushState": change["pushState"]}))
        missed = json.loads(socket.recv())
        assert set(missed["changed"][jmap.account]) == {"Email", "EmailDelivery", "Mailbox", "Thread"}


def test_who_may_open_one(jmap):
    for options in ({"header": {}}, {"header": {"Authorization": "Basic " + base64.b64encode(b"a@example.org:b").decode()}}):
        with pytest.raises(websocket.WebSocketBadStatusException, match="401"), connect(jmap, **options):
            pass
    with pytest.raises(websocket.WebSocketBadStatusException, match="400"), connect(jmap, protocol="tea"):
        pass
    with pytest.raises(websocket.WebSocketBadStatusException, match="403"), connect(jmap, origin="https://evil.example"):
        pass
    response, _ = jmap.http("GET", "/jmap/ws")
    assert response.status == 400


def test_it_ends_with_the_password(jmap, user, servers):
    account = jmap.account
    with connect(jmap) as socket:
        ask(socket, account)
        assert json.loads(socket.recv())["@type"] == "Response"
        servers("jmap").user_passwd(user, "another one")
        with pytest.raises(websocket.WebSocketConnectionClosedException):  # a reset closes it without waiting for a request
            socket.recv_data()


def test_no_more_than_one_person_needs(jmap):
    with contextlib.ExitStack() as stack:
        for _ in range(8):
            stack.enter_context(connect(jmap))
        with pytest.raises(websocket.WebSocketBadStatusException, match="400"):
            stack.enter_context(connect(jmap))
    with connect(jmap) as socket:
        socket.send_binary(b"tea")
        opcode, data = socket.recv_data()
        assert opcode == websocket.ABNF.OPCODE_CLOSE and data[:2] == (1003).to_bytes(2, "big")


def test_a_token_in_place_of_the_password(jmap, user, servers):
    server = servers("jmap")
    token = json.loads(server.cli("--json", "token", "create", f"phone of {user}", "--user", user).stdout)["token"]
    basic, jmap.headers = jmap.headers, {"Authorization": f"Bearer {token}"}
    assert jmap.session()["username"] == user
    with connect(jmap) as socket:
        server.cli("token", "revoke", f"phone of {user}")
        ask(socket, "any")
        assert socket.recv_data()[0] == websocket.ABNF.OPCODE_CLOSE
    assert jmap.http("GET", "/.well-known/jmap")[0].status == 401
    jmap.headers = basic
    # One of the admin API is none of a user, and the next user of his name has none of his.
    of_admin = json.loads(server.cli("--json", "token", "create", f"admin {user}", "--scope", "all").stdout)["token"]
    other = json.loads(server.cli("--json", "token", "create", f"tablet of {user}", "--user", user).stdout)["token"]
    server.user_remove(user)
    server.user_add(user, PASSWORD)
    for token in (of_admin, other):
        assert jmap.http("GET", "/.well-known/jmap", headers={"Authorization": f"Bearer {token}"})[0].status == 401


def test_over_tls(servers, number):
    """Large messages both ways, and many peers that leave at once without a word."""
    server = servers("jmap")
    name = f"tls{number}@example.org"
    server.user_add(name, PASSWORD)
    address, headers = server.listener_address("jmaps"), {"Authorization": "Basic " + base64.b64encode(f"{name}:{PASSWORD}".encode()).decode()}
    options = {"subprotocols": ["jmap"], "header": headers, "timeout": 30, "sslopt": {"ca_certs": str(server.authority.certificate)}}
    url = f"wss://localhost:{address[1]}/jmap/ws"
    socket = websocket.create_connection(url, **options)
    begun = time.monotonic()
    ask(socket, "any", "Core/echo", text="x" * 2_000_000)
    assert len(json.loads(socket.recv())["methodResponses"][0][1]["text"]) == 2_000_000
    assert time.monotonic() - begun < 10
    socket.close()
    for _ in range(3):
        many = [websocket.create_connection(url, **options) for _ in range(8)]
        for one in many:
            one.sock.setsockopt(SOL_SOCKET, SO_LINGER, struct.pack("ii", 1, 0))
            one.shutdown()


def test_a_flood_is_answered_as_it_is_read(jmap, servers):
    """Who sends and never reads costs no memory, and hinders no stop."""
    server = WireServer("jmap")
    with server:
        server.domain_add("example.org")
        server.user_add("a@example.org", PASSWORD)
        with Jmap(server.listener_address("jmap"), "a@example.org", PASSWORD) as client, connect(client) as socket:
            socket.settimeout(2)
            before = resident_kib(server.process.pid)
            try:
                for _ in range(200):
                    socket.sock.sendall(websocket.ABNF.create_frame(b"x" * 100, websocket.ABNF.OPCODE_PING).format() * 1000)
            except (TimeoutError, websocket.WebSocketTimeoutException):
                pass  # nobody reads any more
            # Sanitizers keep freed memory back.
            assert resident_kib(server.process.pid) - before < (30_000 if os.environ.get("POSTHOUSE_BUILD", "release") == "release" else 300_000)
            begun = time.monotonic()
            server.stop()
            assert time.monotonic() - begun < 8
