# SPDX-License-Identifier: Apache-2.0
"""The limits of known senders and of strangers, and the replies on a wrong port."""

import random
import re
import socket
import ssl

import pytest

from support.jmap import Jmap
from support.process import until
from support.queue_admin import draft, envelope, queued, send, submission_of
from support.senders import PASSWORD, USER, outside, started

KNOWN = ["user", "network", "lmtp"]
HEADER = f"From: {USER}\r\nSubject: hello\r\n\r\n".encode()


def limits_of(site, kind):
    """Measures the number of recipients, the number of NOOPs up to 300, and the reply to a message with bare LFs."""
    with site.connect(kind) as client:
        client.mail(USER)
        recipients = next(number for number in range(2000) if client.rcpt(USER)[0] != 250)
    with site.connect(kind) as client:
        noops = next((number for number in range(300) if client.noop()[0] != 250), 300)
    with site.connect(kind) as client:
        client.mail(USER)
        client.rcpt(USER)
        return recipients, noops, client.data(b"Subject: x\n\nText\n")[0]


STRICT = (100, 109, 550)
SHARED_KEYS = {"useless_commands": 20, "bare_newline": "reject"}


@pytest.mark.parametrize(
    ("limits", "smtp", "stranger", "known"),
    [
        ({}, {}, STRICT, (1000, 300, 250)),
        ({"recipients": 7, "errors": 3}, SHARED_KEYS, (7, 22, 550), (1000, 300, 250)),
        ({"recipients": 7, "known_recipients": 9}, SHARED_KEYS, (7, 29, 550), (9, 300, 250)),
    ],
)
def test_the_table_of_limits(limits, smtp, stranger, known):
    with started(limits=limits, smtp=smtp) as site:
        assert limits_of(site, "stranger") == stranger
        assert {kind: limits_of(site, kind) for kind in KNOWN} == dict.fromkeys(KNOWN, known)
        with site.connect("guest") as client:
            assert next(number for number in range(300) if client.noop()[0] != 250) == stranger[1]


def test_refused_recipients_end_only_the_session_of_a_stranger():
    forms = ["<gone{}@example.org>", "<a b{}@example.org>", "<r{}@example.org> COLOR=red", "<{}"]
    with started() as site:
        for seed, kind in enumerate(KNOWN):
            choose = random.Random(seed).choice
            with site.connect(kind) as client:
                client.mail(f"bo+{kind}@example.org")
                assert all(client.docmd("RCPT", "TO:" + choose(forms).format(number))[0] >= 500 for number in range(150))
                assert (client.rcpt(USER)[0], client.data(HEADER)[0]) == (250, 250)
                assert [client.docmd("DATA")[0] for _ in range(11)] == [503] * 10 + [421]
            assert sum(event["event"] == "refused" for event in site.traced("--from", f"bo+{kind}@example.org")) == 150
        with site.connect("stranger") as client:
            client.mail("ann@example.net")
            assert [client.rcpt(f"gone{number}@example.org")[0] for number in range(11)] == [550] * 10 + [421]


def test_a_thousand_recipients_by_smtp():
    everyone = outside(1020)
    with started() as site:
        with site.connect("user") as client:
            refused = client.sendmail(USER, everyone, HEADER)
        assert {address: reply[0] for address, reply in refused.items()} == dict.fromkeys(everyone[1000:], 452)
        assert set(site.relayed(1000)) == set(everyone[:1000])
        until(lambda: not queued(site.server))
        events = site.traced("--from", USER)
        for name, expected in (("refused", everyone[1000:]), ("queued", everyone[:1000]), ("sent", everyone[:1000])):
            assert sorted(event.get("recipient") or event["to"] for event in events if event["event"] == name) == sorted(expected)
        assert "refused" in [event["event"] for event in site.traced("--to", everyone[-1])]


def test_a_thousand_recipients_by_jmap():
    with started() as site, Jmap(site.server.address("jmap", "none"), USER, PASSWORD) as jmap:
        email = draft(jmap, HEADER)
        error = send(jmap, email, envelope=envelope(USER, outside(1001)))
        assert (error["type"], error["maxRecipients"]) == ("tooManyRecipients", 1000)
        made = send(jmap, email, envelope=envelope(USER, outside(1000)))
        assert set(site.relayed(1000)) == set(submission_of(jmap, made["id"])["deliveryStatus"]) == set(outside(1000))


def test_repaired_line_ends_smuggle_nothing():
    """Each body has lines, dots and commands in a random order, and arrives in random pieces."""
    parts = [b"\n", b"\n", b"\r", b"\r\n", b".", b".", b"\n.\n", b"\n.\r\n", b"\r\n.\n", b"\r.\r", b"text", b"MAIL FROM:<boss@example.org>"]
    rng = random.Random(1)
    expected = {}
    with started() as site:
        for kind in ("user", "network"):
            with site.connect(kind) as client:
                client.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for number in range(40):
                    body = b"start" + b"".join(rng.choices(parts, k=30)) + b"end\r\n"
                    client.mail(USER)
                    client.rcpt(f"{kind}{number}@example.net")
                    if number % 4 == 0:
                        wire = f"BDAT {len(HEADER + body)} LAST\r\n".encode() + HEADER + body
                    else:
                        assert client.docmd("DATA")[0] == 354
                        wire = HEADER + body.replace(b"\r\n.", b"\r\n..") + b".\r\n"
                        body = re.sub(rb"(?<!\r)\n\.\.", b"\n.", body)
                    while wire:
                        size = rng.randint(1, 20)
                        client.send(wire[:size])
                        wire = wire[size:]
                    assert (client.getreply()[0], client.noop()[0]) == (250, 250)
                    lines = [line.replace(b"\r", b" ") for line in re.split(rb"\r?\n", body)]
                    expected[f"{kind}{number}@example.net"] = b"\r\n".join(lines).replace(b"\r\n.", b"\r\n..")
        assert {recipient: text.split(b"\r\n\r\n", 1)[1] for recipient, text in site.relayed(80).items()} == expected


def test_the_wrong_port_is_named():
    with started() as site:
        for protocol in ("submission", "smtp"):
            address = site.server.address(protocol)
            with socket.create_connection(address, timeout=60) as plain, pytest.raises((ssl.SSLError, ConnectionError)):
                ssl.create_default_context().wrap_socket(plain, server_hostname="mx.example.org")
        until(lambda: len(site.server.events("session")) == 2)
        assert all("port 465" in line["reason"] for line in site.server.events("session"))
        with site.connect("stranger") as client:
            code, text = client.docmd("AUTH", "LOGIN")
            assert (code, b"587 or 465" in text) == (500, True)
