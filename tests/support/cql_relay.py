# SPDX-License-Identifier: Apache-2.0
"""A relay in front of one Cassandra node that holds a chosen request back and delivers it later, fails
chosen statements, or limits the rate of requests (CQL protocol v4).

The driver retries and speculates only on another node, so the relay presents the node twice: it listens on two
loopback addresses and redirects the driver's query of system.peers to a table that names the second one."""

import contextlib
import functools
import re
import socket
import struct
import threading
import time
import uuid

HEADER = struct.Struct(">BBhBI")  # version, flags, stream, opcode, length
ERROR, STARTUP, READY, QUERY, RESULT, PREPARE, EXECUTE, BATCH = 0x00, 0x01, 0x02, 0x07, 0x08, 0x09, 0x0A, 0x0D
LOCAL_QUORUM, SERIAL = 6, 8
ADDRESSES = ("127.0.0.1", "127.0.0.2")
PEERS_TABLE = "test_relay.peers"


def string(text):
    return struct.pack(">H", len(text)) + text


def write_timeout():
    return struct.pack(">I", 0x1100) + string(b"held") + struct.pack(">HII", LOCAL_QUORUM, 0, 1) + string(b"SIMPLE")


def read_timeout():
    return struct.pack(">I", 0x1200) + string(b"held") + struct.pack(">HIIB", LOCAL_QUORUM, 0, 1, 0)


def unknown_error():
    """The outcome is unknown, as after a timeout, but the driver does not retry."""
    return struct.pack(">I", 0x1FFF) + string(b"held")


def unavailable(consistency):
    return struct.pack(">I", 0x1000) + string(b"held") + struct.pack(">HII", consistency, 2, 1)


def frame(version, stream, opcode, body, flags=0):
    return HEADER.pack(version, flags, stream, opcode, len(body)) + body


def frames(connection):
    """Yields (version, flags, stream, opcode, body) until the connection ends."""
    with connection.makefile("rb") as reader:
        while len(header := reader.read(HEADER.size)) == HEADER.size:
            *fields, length = HEADER.unpack(header)
            yield *fields, reader.read(length)


class CqlRelay:
    """Has `address` and `port`, as a node does. `attempts` counts the requests that matched since hold()."""

    def __init__(self, node, session, datacenter):
        session.execute("CREATE KEYSPACE IF NOT EXISTS test_relay WITH replication = "
                        f"{{'class': 'NetworkTopologyStrategy', '{datacenter}': 1}}", timeout=120)
        session.execute(f"CREATE TABLE IF NOT EXISTS {PEERS_TABLE} (host_id uuid PRIMARY KEY, rpc_address inet, "
                        "data_center text, rack text, tokens set<text>)", timeout=120)
        session.execute(f"INSERT INTO {PEERS_TABLE} (host_id, rpc_address, data_center, rack, tokens) "
                        "VALUES (%s, %s, %s, 'rack1', {'1'})", (uuid.UUID(int=1), ADDRESSES[1], datacenter))
        self.node = (node.address, node.port)
        self.lock = threading.Lock()
        self.texts = {}  # prepared id -> CQL
        self.executed = set()  # the CQL of every statement that a client has run
        self.pattern = self.reply = self.held = None
        self.containing = b""
        self.fail_held = None  # a function that answers the held request with an error
        self.attempts = self.after = 0
        self.fails_all = False
        self.interruptions = []  # (pattern, function): each in turn runs before the next matching request, while all requests wait
        self.interrupting = threading.Lock()
        self.per_second = None  # the most requests that reach the node; the others wait in line
        self.free_at = 0
        self.passed = 0  # requests that have reached the node
        self.address = ADDRESSES[0]
        self.sockets = [socket.create_server((self.address, 0))]
        self.port = self.sockets[0].getsockname()[1]
        self.sockets.append(socket.create_server((ADDRESSES[1], self.port)))
        for listener in list(self.sockets):
            self.spawn(self.accept, listener)

    def close(self):
        for one in list(self.sockets):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()

    def hold(self, pattern, reply=None, after=0, containing=b""):
        """Lets `after` requests whose CQL matches pass, and holds the next. The client gets the error `reply`, or no response.
        A function as `reply` runs while the client waits, and returns the error. Only requests with the bytes `containing` match."""
        with self.lock:
            self.pattern, self.reply, self.held, self.attempts = re.compile(pattern), reply, None, 0
            self.after, self.fails_all, self.containing = after, False, containing

    @contextlib.contextmanager
    def failing(self, pattern, reply, after=0, containing=b""):
        """Lets `after` requests whose CQL matches pass, and answers all later ones with the error `reply`."""
        self.hold(pattern, reply, after, containing)
        self.fails_all = True
        try:
            yield
        finally:
            self.pattern = None

    def await_turn(self):
        with self.lock:
            self.passed += 1
            if self.per_second is None:
                return
            # After a late wake-up of this thread, up to 50 ms are made up for.
            self.free_at = max(self.free_at, time.monotonic() - 0.05) + 1 / self.per_second
            pause = self.free_at - time.monotonic()
        time.sleep(max(pause, 0))

    def release(self):
        """Sends the held request to the node and waits until it has been executed."""
        assert self.held, f"no request matched {self.pattern.pattern}"
        with socket.create_connection(self.node, timeout=60) as connection, contextlib.closing(frames(connection)) as responses:
            connection.sendall(frame(4, 0, STARTUP, b"\0\1" + string(b"CQL_VERSION") + string(b"3.0.0")))
            assert next(responses)[3] == READY
            connection.sendall(self.held)
            *_, opcode, body = next(responses)
            assert opcode == RESULT, body

    @staticmethod
    def spawn(function, *arguments):
        def run():
            with contextlib.suppress(OSError):
                function(*arguments)

        threading.Thread(target=run, daemon=True).start()

    def accept(self, listener):
        while True:
            client, _ = listener.accept()
            upstream = socket.create_connection(self.node)
            for one in (client, upstream):
                one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.sockets.append(one)
            preparing, sending = {}, threading.Lock()
            self.spawn(self.forward_requests, client, upstream, preparing, sending)
            self.spawn(self.forward_responses, client, upstream, preparing, sending)

    def takes(self, request, body):
        with self.lock:
            if not self.pattern or not any(id_ in body and self.pattern.search(text) for id_, text in self.texts.items()):
                return False
            if self.containing not in body:
                return False
            self.attempts += 1
            if self.attempts <= self.after or (self.attempts > self.after + 1 and not self.fails_all):
                return False
            self.held = request
            return True

    def interrupt(self, body):
        with self.interrupting:
            with self.lock:
                is_due = self.interruptions and any(id_ in body and re.search(self.interruptions[0][0], text)
                                                    for id_, text in self.texts.items())
            if is_due:
                self.interruptions.pop(0)[1]()

    def record(self, opcode, body):
        with self.lock:
            if opcode == QUERY:
                self.executed.add(body[4:4 + int.from_bytes(body[:4])].decode())
            elif opcode in (EXECUTE, BATCH):
                self.executed.update(text for id_, text in self.texts.items() if id_ in body)

    def forward_requests(self, client, upstream, preparing, sending):
        def fail(version, stream, error):
            with sending:
                client.sendall(frame(version | 0x80, stream, ERROR, error))

        for version, flags, stream, opcode, body in frames(client):
            self.record(opcode, body)
            if opcode == PREPARE:
                text = body[4:].replace(b"tokens FROM system.peers", b"tokens FROM " + PEERS_TABLE.encode())
                preparing[stream] = text.decode()
                body = struct.pack(">I", len(text)) + text
            request = frame(version, stream, opcode, body, flags)
            if opcode not in (EXECUTE, BATCH):
                upstream.sendall(request)
            elif not self.takes(request, body):
                self.interrupt(body)
                self.await_turn()
                upstream.sendall(request)
            elif self.reply:
                fail(version, stream, self.reply() if callable(self.reply) else self.reply)
            else:
                self.fail_held = functools.partial(fail, version, stream)
        upstream.shutdown(socket.SHUT_RDWR)

    def forward_responses(self, client, upstream, preparing, sending):
        for version, flags, stream, opcode, body in frames(upstream):
            text = preparing.pop(stream, None)
            if text and opcode == RESULT and not flags:
                (length,) = struct.unpack_from(">H", body, 4)
                with self.lock:
                    self.texts[body[6:6 + length]] = text
            with sending:
                client.sendall(frame(version, stream, opcode, body, flags))
