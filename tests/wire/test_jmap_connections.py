# SPDX-License-Identifier: Apache-2.0
"""Idle JMAP connections use no thread, slow requests delay no others, and the connection limit is reported."""

import base64
import contextlib
import functools
import json
import re
import resource
import select
import socket
import sqlite3
import ssl
from pathlib import Path

import pytest
import websocket
from servers import WireServer

from conftest import PASSWORD
from support.jmap import CORE, MAIL, Jmap
from support.process import until

pytestmark = [pytest.mark.asan, pytest.mark.tsan]

MESSAGE = b"Subject: tea\r\n\r\nEarl Grey\r\n"
EVENTS = "/jmap/events?types=Email&closeafter=no&ping=0"
PER_USER = 4  # of each kind and listener: a user may have 8 event streams and 8 WebSockets


@contextlib.contextmanager
def running(users=1, settings=None, prefix=()):
    server = WireServer("jmap", settings)
    server.prefix = prefix
    with server:
        server.domain_add("example.org")
        names = [f"u{i}@example.org" for i in range(users)]
        for name in names:
            server.user_add(name, PASSWORD)
        yield server, names


def authorization(user):
    return "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()


@functools.cache
def trusting(certificate):
    return ssl.create_default_context(cafile=certificate)


def dial(server, listener="jmap"):
    client = socket.create_connection(server.listener_address(listener), timeout=60)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if listener == "jmap":
        return client
    return trusting(server.authority.certificate).wrap_socket(client, server_hostname="localhost")


def request(user, path, body=None, version="1.1"):
    head = f"{'GET' if body is None else 'POST'} {path} HTTP/{version}\r\nHost: localhost\r\n"
    head += f"Authorization: {authorization(user)}\r\n"
    if body is not None:
        head += f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
    return (head + "\r\n" + (body or "")).encode()


def read_until(client, wanted):
    received = b""
    while wanted not in received:
        more = client.recv(65536)
        assert more, received
        received += more
    return received


def read_all(client):
    return b"".join(iter(lambda: client.recv(65536), b""))


def calls(*methods):
    return {"using": [CORE, MAIL], "methodCalls": [[name, arguments, "0"] for name, arguments in methods]}


def open_events(server, listener, user):
    client = dial(server, listener)
    client.sendall(request(user, EVENTS))
    assert read_until(client, b"\r\n\r\n").startswith(b"HTTP/1.1 200 ")
    return client


def open_websocket(server, listener, user):
    client = websocket.create_connection("ws://localhost/jmap/ws", socket=dial(server, listener), timeout=60,
                                         subprotocols=["jmap"], header={"Authorization": authorization(user)})
    client.send(json.dumps({"@type": "WebSocketPushEnable", "dataTypes": ["Email"]}))
    client.send(json.dumps({"@type": "Request", **calls(("Core/echo", {}))}))
    assert json.loads(client.recv())["@type"] == "Response"
    return client


def open_keep_alive(server, listener, user):
    client = dial(server, listener)
    client.sendall(request(user, "/jmap/session"))
    assert read_until(client, b"\r\n\r\n").startswith(b"HTTP/1.1 200 ")
    return client


def http_threads(server):
    count = 0
    for task in Path(f"/proc/{server.process.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            count += (task / "comm").read_text().startswith("ph-http")
    return count


def all_threads(server):
    return len(list(Path(f"/proc/{server.process.pid}/task").iterdir()))


@pytest.mark.extended
def test_threads_do_not_grow_with_idle_connections():
    with running(users=10) as (server, users), contextlib.ExitStack() as stack:
        at_rest, total = http_threads(server), all_threads(server)
        streams, sockets = [], []
        for group in (users[:1], users[1:]):  # 24 connections, then 240
            for user in group:
                for listener in ("jmap", "jmaps") * PER_USER:
                    streams.append(stack.enter_context(open_events(server, listener, user)))
                    sockets.append(open_websocket(server, listener, user))
                    stack.callback(sockets[-1].shutdown)
                    stack.enter_context(open_keep_alive(server, listener, user))
            until(lambda: http_threads(server) <= at_rest)
        assert all_threads(server) - total < len(streams) // 2
        server.deliver(MESSAGE, *users)
        for stream in streams:
            read_until(stream, b"event: state")
        for one in sockets:
            assert json.loads(one.recv())["@type"] == "StateChange"
        server.stop()
        for stream in streams:
            read_until(stream, b"0\r\n\r\n")
        for one in sockets:
            assert one.recv_frame().data == (1001).to_bytes(2, "big")


def test_blocked_requests_do_not_delay_others():
    with running(users=4) as (server, users), contextlib.ExitStack() as stack:
        requests = []
        for user in users[1:]:
            with Jmap(server.listener_address("jmap"), user, PASSWORD) as jmap:
                jmap.call("Mailbox/get", ids=None)
                for i in range(8):
                    create = {"accountId": jmap.account, "create": {"a": {"name": f"box{i}"}}}
                    requests.append(request(user, "/jmap/api", json.dumps(calls(("Mailbox/set", create)))))
        blocked = [stack.enter_context(dial(server)) for _ in requests]
        open_keep_alive(server, "jmap", users[0]).close()
        with contextlib.closing(sqlite3.connect(next(Path(server.directory).rglob("posthouse.db")), timeout=60)) as store:
            store.execute("BEGIN IMMEDIATE")
            for client, text in zip(blocked, requests, strict=True):
                client.sendall(text)
            for _ in range(9):  # one for each event loop
                open_keep_alive(server, "jmap", users[0]).close()
            assert select.select(blocked, [], [], 0)[0] == []
        for client in blocked:
            read_until(client, b'"created"')


@pytest.mark.parametrize("body", [None, json.dumps(calls(("Core/echo", {}))), json.dumps(calls(("Core/echo", {"a": "x" * 99999})))],
                         ids=["none", "small", "large"])
def test_a_client_that_shuts_down_its_sending_side_gets_its_response(servers, user, body):
    with dial(servers("jmap")) as client:
        client.sendall(request(user, "/jmap/api" if body else "/jmap/session", body))
        client.shutdown(socket.SHUT_WR)
        response = read_all(client)
    assert response.startswith(b"HTTP/1.1 200 ") and json.loads(response.partition(b"\r\n\r\n")[2])


def test_an_http_1_0_event_stream_is_not_chunked(servers, user, deliver):
    with dial(servers("jmap")) as client:
        client.sendall(request(user, EVENTS.replace("=no", "=state"), version="1.0"))
        assert b"chunked" not in read_until(client, b"\r\n\r\n")
        deliver(MESSAGE)
        assert re.fullmatch(rb"event: state\nid: \w+\ndata: .*\n\n", read_all(client))


def status(server):
    with dial(server) as client:
        client.sendall(b"GET /nothing HTTP/1.1\r\nHost: localhost\r\n\r\n")
        return int(read_until(client, b"\r\n").split()[1])


def test_the_limit_is_shared_by_listeners_logged_and_counted():
    with running(settings={"jmap": {"connections": 3}}) as (server, users), contextlib.ExitStack() as stack:
        held = [stack.enter_context(open_events(server, name, users[0])) for name in ("jmap", "jmaps", "jmaps")]
        assert [status(server) for _ in range(50)] == [503] * 50
        server.wait_for_event("refused", {"protocol": "jmap", "reason": "too many connections: 3 allowed by jmap.connections"})
        assert len(server.events("refused")) < 50
        assert b"\nposthouse_connections_refused_total 50\n" in server.cli("metrics").stdout
        held[1].close()
        until(lambda: status(server) == 404)


def test_the_limit_leaves_file_descriptors_for_other_work():
    files = min(800, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    allowed = files // 2 // 4 * 3  # half are reserved
    with running(prefix=("prlimit", f"--nofile={files}")) as (server, users), contextlib.ExitStack() as stack:
        for _ in range(allowed):
            stack.enter_context(dial(server))
        assert status(server) == 503
        server.wait_for_event("refused", {"reason": f"too many connections: {allowed} allowed by the file descriptor limit"})
        server.deliver(MESSAGE, users[0])
