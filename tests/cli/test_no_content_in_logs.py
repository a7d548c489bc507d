# SPDX-License-Identifier: Apache-2.0
"""A marked message in many malformed shapes, through every entry point, leaves no mark in the log, the history or a trace."""

import base64
import contextlib
import itertools
import re
import socket

import pytest

from support.jmap import Jmap
from support.site import DOMAIN, PASSWORD, Site

pytestmark = pytest.mark.asan
ANN, BOB, OUTSIDE = f"ann@{DOMAIN}", f"bob@{DOMAIN}", "friend@example.net"
MARK = re.compile(rb"biopsy|diagnosis", re.IGNORECASE)
SUBJECT, BODY = "Subject: diagnosis today", "biopsy is positive, biopsy <biopsy> \"biopsy\" (biopsy); d=biopsy"
FIELDS = {"From": ANN, "To": BOB, "Cc": BOB, "Sender": ANN, "Return-Path": ANN, "Message-ID": "<1@example.net>",
          "References": "<0@example.net>", "Date": "Mon, 4 Jan 2027 10:00:00 +0000", "List-Id": "<l.example.net>",
          "Content-Type": "multipart/mixed; boundary=b", "Received": "from a by b; 4 Jan 2027 10:00:00 +0000",
          "DKIM-Signature": "v=1; a=rsa-sha256; h=from; bh=AA==; b=AA==; s=s; d=example.net", "Auto-Submitted": "no"}


def shapes():
    """Each field in turn is the last one before the marked text, complete or unfinished."""
    for (name, value), ending in itertools.product(FIELDS.items(), ("{}", "", "<{}", '"{}', "({}", "{},")):
        first = [f"{key}: {text}" for key, text in FIELDS.items() if key in ("From", "To") and key != name]
        lines = [*first, f"{name}: {ending.format(value)}"]
        yield "\n".join([*lines, SUBJECT, "", BODY, ""])
        if ending in ("{}", "<{}"):
            yield "\r".join([*lines, SUBJECT, "", BODY, ""])
            yield "\r\n".join(lines) + f"\n{SUBJECT}\r\n\r\n{BODY}\r\n"
            yield "\r\n".join([*lines, " biopsy is positive", ""])
            yield "\r\n".join([*lines, BODY, ""])
    for identifier in ("a@b", "<a@b", "", "(c"):
        yield f"From: {ANN}\nTo: {BOB}\nMessage-ID: {identifier}\r{SUBJECT}\r\r{BODY}\n\n{BODY}\n"
    yield f"{BODY}\r\n"
    yield f"From: {ANN}\0{SUBJECT}\0\0{BODY}\r\n"
    yield f"From: {ANN}\n{SUBJECT}\n\n{BODY * 140000}\n"


SHAPES = [text.encode() for text in shapes()]


@pytest.fixture
def site(request):
    with contextlib.ExitStack() as stack:
        settings = {"log": {"level": "debug"}, "limits": {"message_bytes": 8000000}}
        settings["smtp"] = {"check_from_header": getattr(request, "param", False)}
        one = Site(stack, settings, protocols=("smtp", "lmtp"))
        one.add(ANN, BOB)
        one.put_script(BOB, 'require ["vacation", "copy"]; redirect :copy "home@example.net"; vacation "Away";')
        yield one
        one.settle("held", "deferred", "quarantined")
        records = [one.run("--json", *words).encode() for words in (["trace", "--since", "1h", "--limit", "1000"], ["history", BOB],
                                                                    ["history", ANN], ["audit"], ["attention"])]
        one.server.stop()
        files = [path.read_bytes() for path in (one.server.data_dir / "history").rglob("*") if path.is_file()]
        lines = b"\n".join([one.server.log_path.read_bytes(), *records, *files]).splitlines()
        assert [line[:600] for line in lines if MARK.search(line)][:5] == []


def talk(site, protocol, dialog, content):
    """Waits for a reply after each piece of DIALOG, whatever it says. Returns all replies."""
    with socket.create_connection(site.server.address(protocol, "none"), timeout=60) as connection:
        replies = connection.recv(1000)
        with contextlib.suppress(ConnectionError):
            for piece in dialog:
                connection.sendall(piece)
                replies += connection.recv(65536)
            connection.sendall(content)
            connection.shutdown(socket.SHUT_WR)
            while more := connection.recv(65536):
                replies += more
        return replies


def envelope(protocol):
    hello = b"LHLO client.example.net\r\n" if protocol == "lmtp" else b"EHLO client.example.net\r\n"
    login = [b"AUTH PLAIN " + base64.b64encode(f"\0{ANN}\0{PASSWORD}".encode()) + b"\r\n"] if protocol == "submission" else []
    sender = ANN if protocol == "submission" else OUTSIDE
    return [hello, *login, f"MAIL FROM:<{sender}>\r\n".encode(), f"RCPT TO:<{BOB}>\r\n".encode()]


@pytest.mark.parametrize("protocol", ["smtp", "submission", "lmtp"])
@pytest.mark.parametrize("way", ["DATA", "BDAT", "commands"])
def test_smtp(site, protocol, way):
    for text in SHAPES:
        content = {"DATA": text + b"\r\n.\r\n", "BDAT": b"BDAT %d LAST\r\n" % len(text) + text, "commands": text}[way]
        assert talk(site, protocol, envelope(protocol) + [b"DATA\r\n"] * (way == "DATA"), content).count(b"\n250 ") >= 3
    assert (site.json("message", "list", BOB) == []) == (way == "commands")


@pytest.mark.parametrize("words", [["-t"], ["-i", "-f", ANN, BOB]])
def test_sendmail(site, words):
    """As in Postfix, with -t each word of a folded To is a recipient. Such a word is no content."""
    texts = [text for text in SHAPES[:-1] if "-t" not in words or not re.search(rb"^(To|Cc):.*\r\n ", text, re.MULTILINE)]
    assert 0 in {site.server.cli("sendmail", *words, stdin=text, check=False).returncode for text in texts}


def test_imap(site):
    login = f"a LOGIN {ANN} {PASSWORD}\r\n".encode()
    for text in SHAPES:
        assert b"a OK" in talk(site, "imap", [login], b"b APPEND INBOX {%d+}\r\n" % len(text) + text + b"\r\n" + text + b"\r\n")
        talk(site, "imap", [login], b"b APPEND INBOX {20+}\r\n" + text)


def test_jmap(site):
    with Jmap(site.server.address("jmap", "none"), ANN, PASSWORD) as jmap:
        boxes, identities = jmap.many(("Mailbox/get", {}), ("Identity/get", {}))
        sent = 0
        for text in SHAPES[:-1]:
            draft = {"blobId": jmap.upload(text), "mailboxIds": {boxes[1]["list"][0]["id"]: True}}
            for email in (jmap.call("Email/import", emails={"draft": draft})["created"] or {}).values():
                submission = {"emailId": email["id"], "identityId": identities[1]["list"][0]["id"]}
                sent += bool(jmap.call("EmailSubmission/set", create={"one": submission})["created"])
        assert sent > 0


@pytest.mark.parametrize("site", [True], indirect=True)
def test_refused_authors_and_a_bare_cr(site):
    for text in SHAPES[:-1]:
        talk(site, "submission", [*envelope("submission"), b"DATA\r\n"], text + b"\r\n.\r\n")
    text = f"From: {ANN}\r\nSubject: a\rb\r\n\r\nText\r\n.\r\n".encode()
    assert b"\n550 5.6.11 " in talk(site, "submission", [*envelope("submission"), b"DATA\r\n"], text)
