# SPDX-License-Identifier: Apache-2.0
"""Master keys, and a site that has a marker in every kind of data that encryption covers."""

import base64
import contextlib
import hashlib
import pathlib
import secrets
import smtplib
import socket
import subprocess
from typing import Any

from support import markers
from support.account import Account
from support.mirror import relaying
from support.posthouse import Server
from support.store_migration import ALICE, DOMAIN, PASSWORD, imap


class Key:
    """A new key file."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self.bytes = secrets.token_bytes(32)
        self.fingerprint = hashlib.sha256(b"posthouse master key" + self.bytes).hexdigest()[:16]
        path.touch(0o600)
        path.write_text(self.bytes.hex() + "\n")


def with_key(key: Key | None, settings: dict[str, Any] | None = None) -> dict[str, Any]:
    """Returns the settings with the key, or without encryption, and without compression."""
    settings = settings or {}
    store = {"encryption_key_file": str(key.path) if key else "", "reserve_bytes": 0}  # searches would read the reserve
    return settings | {"store": settings.get("store", {}) | markers.UNCOMPRESSED | store}


def use_key(server: Server, key: Key | None) -> None:
    server.config = with_key(key, server.config)
    server.write_config()


def refusal(server: Server, *words: object) -> str:
    """Returns the error of a command that must refuse a key. That is never reported as damage, with code 74."""
    result = server.cli(*words, check=False)
    assert result.returncode == (78 if words == ("serve",) else 65), result.stderr
    return str(result.stderr.decode())


def refusing_relay(stack: contextlib.ExitStack) -> dict[str, Any]:
    """Returns settings with which outgoing mail stays in the queue."""
    port = stack.enter_context(socket.socket())
    port.bind(("127.0.0.1", 0))
    return dict(relaying(f"127.0.0.1:{port.getsockname()[1]}"))


class Marks:
    """Fills a running server that has a `refusing_relay`."""

    def __init__(self, server: Server) -> None:
        self.delivered, self.appended, self.queued = markers.Marked(), markers.Marked(), markers.Marked()
        self.script, self.note = markers.new_marker(), markers.new_marker()
        generate = ["openssl", "genpkey", "-algorithm", "ed25519"]
        pem = subprocess.run(generate, capture_output=True, check=True).stdout
        self.dkim = base64.b64decode(pem.splitlines()[1])[-32:]
        server.domain_add(DOMAIN)
        server.user_add(ALICE, PASSWORD)
        server.cli("dkim", "import", DOMAIN, "marked", "-", stdin=pem)
        script = f'if header :contains "subject" "{self.script}" {{ discard; }}\r\n'
        server.cli("sieve", "put", ALICE, "main", "--activate", stdin=script.encode())
        Account(server, ALICE, PASSWORD).deliver(self.delivered.message(ALICE), self.delivered.message(ALICE, attachment_bytes=600_000))
        with smtplib.SMTP(*server.address("smtp"), local_hostname="client.example.org", timeout=60) as client:
            client.sendmail(ALICE, ["far@example.net"], self.queued.message("far@example.net", ALICE))
        with imap(server) as client:
            client.append(b"INBOX", self.appended.message(ALICE))
            client.command(b'SETMETADATA INBOX (/private/comment "%s")' % self.note.encode())
        server.cli("index", "rebuild", ALICE)
        self.check(server)

    def check(self, server: Server) -> None:
        """Checks that a running server has the mail and the script."""
        assert self.script.encode() in server.cli("sieve", "get", ALICE, "main").stdout
        with imap(server) as client:
            client.select(b"INBOX")
            assert len(client.search(b"UID SEARCH BODY " + self.delivered.text.encode())) == 2
            assert len(client.search(b"UID SEARCH SUBJECT " + self.appended.header.encode())) == 1
            client.command(b"FETCH 1:* (ENVELOPE BODYSTRUCTURE PREVIEW BODY.PEEK[])")
            assert sum(len(items[b"BODY[]"]) for _, items in client.fetched) > 800_000

    def wanted(self) -> list[markers.Wanted]:
        mail = [getattr(one, part) for one in (self.delivered, self.appended, self.queued) for part in sorted(markers.PARTS)]
        return [*mail, self.script, self.note, self.dkim]

    def found_in(self, directory: pathlib.Path) -> list[markers.Hit]:
        """The message history is not encrypted, and has the Message-ID. A backup keeps it in files/."""
        headers = {one.header for one in (self.delivered, self.appended, self.queued)}
        hits = markers.in_directory(directory, *self.wanted())
        return [hit for hit in hits if not (hit.place.startswith(("history/", "files/")) and hit.part in headers)]

    def assert_readable(self, hits: list[markers.Hit]) -> None:
        """The control: without encryption, the same search finds every marker."""
        assert markers.parts(hits) == {one if isinstance(one, str) else repr(one) for one in self.wanted()}
