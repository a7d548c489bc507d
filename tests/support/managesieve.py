# SPDX-License-Identifier: Apache-2.0
"""A ManageSieve client (RFC 5804) that shows what is on the wire."""

import base64
import re
import socket
import ssl

LISTENER = {"protocol": "managesieve", "address": "127.0.0.1:0", "tls": "starttls"}


def literal(data):
    return b"{%d+}\r\n%s" % (len(data), data)


class ManageSieve:
    """`lines` holds the lines that came before the last status line. A literal is part of its line."""

    def __init__(self, address):
        self.socket = socket.create_connection(address, timeout=120)
        self.file = self.socket.makefile("rb")
        self.lines = []
        self.greeting = self.response()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()

    def line(self):
        line = last = self.file.readline()
        while match := re.search(rb"\{(\d+)\+?\}\r\n$", last):
            line += self.file.read(int(match[1]))
            last = self.file.readline()
            line += last
        assert line.endswith(b"\r\n"), f"the connection ended after {self.lines} {line!r}"
        return line[:-2]

    def response(self):
        """Returns the next status line."""
        self.lines = []
        while not (line := self.line()).startswith((b"OK", b"NO", b"BYE")):
            self.lines.append(line)
        return line

    def send(self, *words):
        self.socket.sendall(b" ".join(words) + b"\r\n")

    def ask(self, *words):
        self.send(*words)
        return self.response()

    def ok(self, *words):
        status = self.ask(*words)
        assert status.startswith(b"OK"), status
        return self.lines

    def authenticate(self, user, password):
        return self.ask(b'AUTHENTICATE "PLAIN" "%s"' % base64.b64encode(f"\0{user}\0{password}".encode()))

    def start_tls(self, server):
        """Returns the capabilities that follow the handshake."""
        self.file.close()
        context = ssl.create_default_context(cafile=str(server.authority.certificate))
        self.socket = context.wrap_socket(self.socket, server_hostname=server.config["hostname"])
        self.file = self.socket.makefile("rb")
        assert self.response().startswith(b"OK")
        return self.lines

    def put(self, name, script, activate=False):
        self.ok(b"PUTSCRIPT", literal(name), literal(script))
        if activate:
            self.ok(b"SETACTIVE", literal(name))

    def get(self, name):
        [line] = self.ok(b"GETSCRIPT", literal(name))
        return line.split(b"\r\n", 1)[1]

    def list(self):
        return self.ok(b"LISTSCRIPTS")


def logged_in(account):
    client = ManageSieve(account.server.address("managesieve"))
    status = client.authenticate(account.user, account.password)
    assert status.startswith(b"OK"), status
    return client


def serve_managesieve(server):
    """Adds the listener to a server that is not started yet, and returns the server."""
    server.config["listeners"].append({**LISTENER, "address": f"{server.host}:0"})
    server.write_config()
    return server


def check_life_cycle(client):
    """Runs every command on scripts for a user who has none, and leaves the active script "work"."""
    first, second = b"keep;\r\n", "# Grüße\nstop;".encode()
    assert client.list() == []
    client.ok(b'SETACTIVE ""')
    client.ok(b'HAVESPACE "a" 7')
    client.put(b"a", first)
    client.put(b"a/b", second, activate=True)
    assert client.list() == [b'"a"', b'"a/b" ACTIVE']
    assert (client.get(b"a"), client.get(b"a/b")) == (first, second)

    for command in b'GETSCRIPT "x"', b'SETACTIVE "x"', b'DELETESCRIPT "x"', b'RENAMESCRIPT "x" "y"', b'GETSCRIPT ""':
        assert client.ask(command).startswith(b"NO (NONEXISTENT) "), command
    assert client.ask(b'DELETESCRIPT "a/b"').startswith(b"NO (ACTIVE) ")
    assert client.ask(b'RENAMESCRIPT "a/b" "a"').startswith(b"NO (ALREADYEXISTS) ")
    assert client.ask(b'PUTSCRIPT "a/b"', literal(b"keep;\r\n  nonsense;\r\n")).startswith(b'NO "line 2: column 3: ')
    assert client.get(b"a/b") == second

    large = b"# a long comment\r\n" * 20000 + b"keep;"
    client.put(b"a/b", large)
    client.ok(b'RENAMESCRIPT "a/b" "work"')
    assert client.list() == [b'"a"', b'"work" ACTIVE']
    assert client.get(b"work") == large
    assert client.ask(b'GETSCRIPT "a/b"').startswith(b"NO (NONEXISTENT) ")
    client.ok(b'SETACTIVE "a"')
    assert client.list() == [b'"a" ACTIVE', b'"work"']
    client.ok(b'SETACTIVE ""')
    client.ok(b'DELETESCRIPT "a"')
    assert client.list() == [b'"work"']
    client.put(b"work", first, activate=True)
