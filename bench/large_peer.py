# SPDX-License-Identifier: Apache-2.0
"""IMAP commands on all of one large mailbox, in Posthouse and in Dovecot with its full-text index."""

import imaplib
import os
import pathlib
import re
import socket
import time
from collections.abc import Callable, Iterator
from typing import Any

import measure
import report
import servers

OWNER = f"large0@{servers.DOMAIN}"
BATCH = 1000
Rows = dict[str, dict[str, float]]

# Each command runs on what the one before left. One without a title is not shown. The row without a command waits for background work.
COMMANDS = (
    ("SELECT, after a restart", "SELECT INBOX"),
    ("first SEARCH TEXT", "UID SEARCH TEXT kernel"),
    ("building the rest of the full-text index", ""),
    ("later SEARCH TEXT", "UID SEARCH TEXT meeting"),
    ("first SORT by subject", "UID SORT (SUBJECT) UTF-8 ALL"),
    ("later SORT by subject", "UID SORT (REVERSE SUBJECT) UTF-8 ALL"),
    ("first THREAD", "UID THREAD REFERENCES UTF-8 ALL"),
    ("later THREAD", "UID THREAD REFERENCES UTF-8 ALL"),
    ("marking all as read", r"STORE 1:* +FLAGS.SILENT (\Seen)"),
    ("COPY of all", "COPY 1:* Copied"),
    ("MOVE of all", "UID MOVE 1:* Moved"),
    ("", "SELECT Moved"),
    ("", r"STORE 1:* +FLAGS.SILENT (\Deleted)"),
    ("EXPUNGE of all", "EXPUNGE"),
)


class Dovecot(servers.IndexedDovecot):
    def __init__(self, directory: pathlib.Path) -> None:
        super().__init__(directory)
        self.settings = self.config.read_text() + "service imap {\n  vsz_limit = 0\n}\n"
        self.set_fsync("never")  # for filling

    def set_fsync(self, mode: str) -> None:
        self.config.write_text(f"{self.settings}mail_fsync = {mode}\n")


class Session:
    """A client that spends little time on long replies."""

    def __init__(self, server: Any) -> None:
        self.server = server
        self.connect()

    def connect(self) -> None:
        self.connection = socket.create_connection(("127.0.0.1", self.server.ports["imap"]))
        self.ask(f"LOGIN {OWNER} {servers.PASSWORD}".encode())

    def ask(self, command: bytes) -> bytes:
        self.connection.sendall(b"tag " + command + b"\r\n")
        reply = bytearray(b"\n")
        while not (reply.endswith(b"\r\n") and reply.startswith(b"tag ", last := reply.rindex(b"\n", 0, -1) + 1)):
            piece = self.connection.recv(1 << 20)
            if not piece:
                raise RuntimeError(f"the server closed the connection after {command[:60]!r}")
            reply += piece
        if not reply.startswith(b"tag OK", last):
            raise RuntimeError(f"{command[:60]!r}: {reply[last:]!r}")
        return bytes(reply)


def batches(server: Any, messages: int) -> Iterator[list[bytes]]:
    with imaplib.IMAP4("127.0.0.1", server.ports["imap"]) as imap:
        imap.login(OWNER, servers.PASSWORD)
        imap.select("INBOX", readonly=True)
        for first in range(1, messages + 1, BATCH):
            _, items = imap.fetch(f"{first}:{min(first + BATCH - 1, messages)}", "BODY.PEEK[]")
            yield [item[1] for item in items if isinstance(item, tuple)]


def fill(peer: Dovecot, ours: Any, messages: int) -> None:
    """Gives Dovecot the messages that Posthouse has."""
    session = Session(peer.start())
    for batch in batches(ours, messages):
        session.ask(b"APPEND INBOX" + b"".join(b" {%d+}\r\n%s" % (len(text), text) for text in batch))
    session.connection.close()
    peer.set_fsync("always")


def cost(server: Any, action: Callable[..., object], *arguments: object) -> dict[str, float]:
    def cpu_seconds() -> float:
        times = os.times()  # its children are the runs of doveadm
        return float(measure.cpu_s(server.process.pid) + times.children_user + times.children_system)

    cpu, started = cpu_seconds(), time.monotonic()
    action(*arguments)
    return {"ms": (time.monotonic() - started) * 1000, "cpu_ms": (cpu_seconds() - cpu) * 1000}


def search(session: Session, command: bytes) -> None:
    if not re.search(rb"\n\* SEARCH \d", session.ask(command)):
        raise RuntimeError(f"{command!r} found nothing")


def search_first(session: Session, command: bytes) -> None:
    """Dovecot's first search builds the whole index. That takes longer than its 30 minutes for an idle client, so doveadm does it."""
    if isinstance(session.server, Dovecot):
        session.connection.close()
        session.server.make_index(OWNER.partition("@")[0])
        session.connect()
        session.ask(b"SELECT INBOX")
    search(session, command)


def run(server: Any, messages: int) -> Rows:
    server.stop()
    session = Session(server.start())
    server.settle()
    session.ask(b"CREATE Copied")
    session.ask(b"CREATE Moved")
    rows = {}
    for title, command in COMMANDS:
        measure.progress(f"{server.name}: {title or command}")
        if "SEARCH" in command:
            rows[title] = cost(server, search_first if title.startswith("first") else search, session, command.encode())
        else:
            rows[title] = cost(server, session.ask, command.encode()) if command else cost(server, server.settle)
    for name, expected in (("INBOX", 0), ("Copied", messages), ("Moved", 0)):
        if f"(MESSAGES {expected})".encode() not in session.ask(f"STATUS {name} (MESSAGES)".encode()):
            raise RuntimeError(f"{server.name}: {name} does not have {expected} messages")
    session.connection.close()
    return {title: row for title, row in rows.items() if title}


def table(ours: Rows, peer: Rows) -> str:
    head = ["IMAP command", "Posthouse ms", "Dovecot ms", "Posthouse CPU ms", "Dovecot CPU ms", "time relative to Dovecot"]
    rows = []
    for title, row in ours.items():
        ratio = row["ms"] / peer[title]["ms"] if peer[title]["ms"] >= 0.1 else None
        cells = [report.number(one[key], 0) for key in ("ms", "cpu_ms") for one in (row, peer[title])]
        rows.append([title, *cells, f"**{ratio:.2f}**" if ratio and ratio > 1 else report.number(ratio, 2)])
    return str(report.markdown(head, rows))
