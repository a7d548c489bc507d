# SPDX-License-Identifier: Apache-2.0
"""Envelopes and files that break the standards in common ways are accepted, and their trace fields stay well-formed."""

import re

import pytest
from maildrops import PASSWORD, make_user
from pop3client import session
from smtpclient import Smtp

from support.octets import without_trace

LETTER = b"From: ann@example.net\r\nSubject: Report\r\n\r\nFrom here on.\r\n"
SENDERS = {  # as sent -> in Return-Path
    f"<{'b' * 600}@lists.example.net>": f"{'b' * 600}@lists.example.net",
    "<.taro..y.@mobile.example>": '".taro..y."@mobile.example',
    "<ups@my_host.example.net.>": "ups@my_host.example.net",
    "<root>": "root",
    "<admin@(none)>": "admin",
    "<Lobby scanner <scan@example.net>>": "scan@example.net",
    "nas@example.net": "nas@example.net",
    "< nas@example.net >": "nas@example.net",
}


@pytest.fixture
def server(servers):
    return servers("standard")


@pytest.fixture
def reader(server, number):
    return make_user(server, f"tolerant-{number}")


def stored(server, user):
    with session(server, user, PASSWORD) as client:
        return [client.retrieve(at + 1) for at in range(int(client.ok("STAT").split()[1]))]


def return_paths(server, user):
    return [re.match(rb"Return-Path: <(.*)>\r\n", message)[1].decode() for message in stored(server, user)]


def send(client, sender, recipient):
    client.say(f"MAIL FROM:{sender} BODY=8BITMIME", 250)
    client.say(f"RCPT TO:{recipient}", 250)
    client.say("DATA", 354)
    client.send(LETTER + b".\r\n")
    client.expect(250)


@pytest.mark.asan
@pytest.mark.parametrize("listener", ["smtp", "lmtp"])
def test_unusual_senders_and_tags(server, reader, listener):
    client = Smtp(server, listener).hello()
    recipients = [reader.replace("@", f"+{'t' * 300}@"), reader.replace("@", "+a..b.@") + "."]
    for at, sender in enumerate(SENDERS):
        send(client, sender, recipients[at % 2] if at < 2 else f"<{recipients[at % 2]}>")
    client.say("MAIL FROM:<>", 250)
    client.say(f"RCPT TO:<{'n' * 300}@example.org>", 550)
    client.quit()
    assert return_paths(server, reader) == list(SENDERS.values())


@pytest.mark.parametrize(("hello", "name"), [
    (None, "unknown"), ("HELO", "unknown"), ("EHLO ", "unknown"), ("EHLO Lobby printer", "Lobby_printer"),
    ("HELO x) by bank.example; (", "x__by_bank.example___"),
])  # fmt: skip
def test_any_helo_name_or_none(server, reader, hello, name):
    client = Smtp(server)
    if hello is not None:
        client.say(hello, 250)
    send(client, "<a@example.net>", reader)
    client.quit()
    assert f"\r\nReceived: from {name} ([127.0.0.1])\r\n".encode() in stored(server, reader)[0]


@pytest.mark.parametrize("command", ["DATA", "BDAT"])
def test_lmtp_stores_a_bare_cr(server, reader, command):
    content = b"Subject: job\r\n\r\n10%\r50%\r\r\n100%\r\n"
    client = Smtp(server, "lmtp").hello().envelope(reader)
    if command == "DATA":
        client.say("DATA", 354)
        client.send(content + b".\r\n")
    else:
        client.send(b"BDAT %d\r\n" % (len(content) - 1) + content[:-1])
        client.expect(250)
        client.send(b"BDAT 1 LAST\r\n\n")
    client.expect(250)
    client.quit()
    assert [without_trace(message) for message in stored(server, reader)] == [content]


def test_deliver_takes_the_same_senders(server, reader):
    for sender in SENDERS:
        server.cli("deliver", "--sender", sender, reader, stdin=LETTER)
    for sender in ("a@example.net\r\nX-Injected: 1", "a@example.net> x", "a b@example.net"):
        assert server.cli("deliver", "--sender", sender, reader, stdin=LETTER, check=False).returncode == 65
    assert return_paths(server, reader) == list(SENDERS.values())


@pytest.mark.asan
def test_deliver_drops_what_precedes_the_message(server, reader):
    mark, line = b"\xef\xbb\xbf", b"From ann@example.net Tue Jun  1 09:30:00 2021\n"
    files = [prefix + LETTER for prefix in (mark, line, mark + line, line + mark, line + b">" + line)]
    files += [("\ufeff" + LETTER.decode()).encode(name) for name in ("utf-16-le", "utf-16-be")]
    kept = [b"From : ann@example.net\r\nTo: bo@example.org\r\n\r\n", b"From the night shift\r\n\r\nAll is well.\r\n"]
    for content in files + kept:
        server.cli("deliver", reader, stdin=content)
    assert [without_trace(message) for message in stored(server, reader)] == [LETTER] * len(files) + kept
