# SPDX-License-Identifier: Apache-2.0
"""An SMTP server for behaviour that Postfix and smtp-sink cannot be made to show."""

import contextlib
import socket
import threading

from network import new_address

DEFAULTS = {"CONNECT": "220 peer.example.net", "DATA": "354 go ahead", "AUTH": "235 2.7.0 welcome", "QUIT": "221 bye"}


class Session:
    def __init__(self, connection):
        self.connection = connection
        self.file = connection.makefile("rb")

    def send(self, reply):
        self.connection.sendall(reply.encode() + b"\r\n")

    def start_tls(self, context):
        self.file.close()
        self.connection = context.wrap_socket(self.connection, server_side=True)
        self.file = self.connection.makefile("rb")

    def close(self):
        self.file.close()
        self.connection.close()


class Peer:
    """REPLIES override the reply to a verb, to CONNECT, or to DOT. Each is a text, or a function of the session and the command
    that returns the text. If it returns None, nothing is sent."""

    def __init__(self, extensions=("PIPELINING",), port=0, **replies):
        hello = "".join(f"250-{line}\r\n" for line in ("peer.example.net", *extensions)) + "250 HELP"
        self.replies = DEFAULTS | {"EHLO": hello} | replies
        self.commands, self.messages, self.clients = [], [], []
        self.is_closed = threading.Event()
        self.listener = socket.create_server((new_address(), port))
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        self.address = "{}:{}".format(*self.listener.getsockname())
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                connection, (client, _) = self.listener.accept()
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.clients.append(client)
                threading.Thread(target=self.serve, args=[Session(connection)], daemon=True).start()

    def answer(self, session, verb, command=""):
        reply = self.replies.get(verb, "250 ok")
        reply = reply(session, command) if callable(reply) else reply
        if reply is not None:
            session.send(reply)
        return reply or ""

    def serve(self, session):
        with contextlib.suppress(OSError, ValueError), contextlib.closing(session):
            self.answer(session, "CONNECT")
            while command := session.file.readline().decode().rstrip("\r\n"):
                self.commands.append(command)
                if self.answer(session, command.split()[0], command).startswith("354"):
                    self.receive(session)

    def receive(self, session):
        """Keeps the message as it is on the wire, if it is complete."""
        data = bytearray(b"\r\n")
        while line := session.file.readline():
            data += line
            if data.endswith(b"\r\n.\r\n"):
                self.messages.append(bytes(data[2:-3]))
                self.answer(session, "DOT")
                return

    def sent(self, verb):
        return [command for command in self.commands if command.startswith(verb)]

    def close(self):
        self.is_closed.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
