# SPDX-License-Identifier: Apache-2.0
"""`trace` finds mail by its From field, and the trace and the log have every refusal with its sender."""

import contextlib
import smtplib

import pytest
from conftest import SETTINGS, USER, Store

from support import delegation
from support.process import until

pytestmark = pytest.mark.asan

SENDER, AUTHOR = "bounce-77@mailer.test", "results@lab.test"
HEADER = f'From: "Dr. Secret" <{AUTHOR}>\r\nMessage-ID: <1@lab.test>\r\nSubject: Secret\r\n\r\n'.encode()
LARGE = HEADER + b"0123456789\r\n" * 20_000


@pytest.fixture
def server():
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("admin", "smtp", "submission")]
    with Store(settings=SETTINGS | {"limits": {"message_bytes": 100_000, "recipients": 100, "errors": 100}}, listeners=listeners) as one:
        one.add_alice()
        yield one


def connect(server, protocol="smtp"):
    client = smtplib.SMTP(*server.address(protocol, "none"), local_hostname="mx.mailer.test", timeout=60)
    client.ehlo()
    return contextlib.closing(client)


def say(client, text):
    client.send(text if isinstance(text, bytes) else f"{text}\r\n".encode())
    return client.getreply()[0]


def reasons(server, sender):
    return [event["reason"] for message in server.json("trace", "--refused", "--from", sender)["messages"] for event in message["events"]]


def test_the_from_field_finds_a_message(server):
    server.domain_add("rival.example")
    with connect(server) as client:
        client.sendmail(SENDER, [USER], HEADER + b"Hello.\r\n")
        client.sendmail(SENDER, [USER], b"From: \xff\x00 <\xfe@>, (\r\n\r\nFrom: body@lab.test\r\n")
    for name in (AUTHOR, "Results@LAB.test", "lab.test"):
        [message] = server.json("trace", "--from", name)["messages"]
        assert (message["sender"], message["from"]) == (SENDER, AUTHOR)
    assert len(server.json("trace", "--from", SENDER)["messages"]) == 2
    assert server.json("trace", "--from", "<>")["messages"] == server.json("trace", "--failed", "--refused")["messages"] == []
    assert server.lines("trace", "--from", AUTHOR)[0].endswith(f"From: {AUTHOR}")
    assert server.events("message")[0]["from"] == AUTHOR
    assert not any(b"Secret" in file.read_bytes() for file in (server.data_dir / "history").iterdir())
    for name, domain, count in (("own", "example.org", 1), ("rival", "rival.example", 0)):
        assert len(delegation.client(server, name, domains=[domain]).get(f"/trace?sender={AUTHOR}")["messages"]) == count


def test_refusals_of_the_sender(server):
    cases = [
        ("smtp", "MAIL FROM:<big@lab.test> SIZE=90000000", 552, "big@lab.test", "SIZE=90000000"),
        ("smtp", "MAIL FROM:<odd@lab.test> COLOR=red", 555, "odd@lab.test", "Unknown parameter"),
        ("smtp", "MAIL FROM:<twice@lab.test> SIZE=1 SIZE=1", 501, "twice@lab.test", "duplicate parameter"),
        ("smtp", "MAIL FROM:<jörg@lab.test>", 550, "jörg@lab.test", "SMTPUTF8"),
        ("smtp", b"MAIL FROM:<a\xffb@lab.test>\r\n", 501, "a?b@lab.test", "Bad sender"),
        ("smtp", "MAIL FORM:<typo@lab.test>", 501, "typo@lab.test", "Syntax"),
        ("submission", "MAIL FROM:<printer@example.org>", 530, "printer@example.org", "Log in first"),
    ]
    for protocol, command, code, sender, reason in cases:
        with connect(server, protocol) as client:
            assert say(client, command) == code
        [found] = reasons(server, sender)
        line = server.events("sender")[-1]
        assert reason in found and (line["reply"], line["result"]) == (str(code), found)
        assert line["sender"] == sender or not sender.isascii()
    assert len(delegation.client(server, "site").get("/trace?refused=true")["messages"]) == len(cases)


def test_refusals_of_recipients_leave_the_transaction_intact(server):
    with connect(server) as client:
        client.mail(SENDER)
        commands = ["MAIL FROM:<second@lab.test>", "RCPT TO:<>", f"RCPT TO:<{USER}> COLOR=red", "RCPT TO:<jörg@example.org>",
                    f"RCPT {USER}"]
        assert [say(client, command) for command in commands] == [503, 501, 555, 553, 501]
        assert [client.rcpt(USER)[0] for _ in range(103)][99:] == [250, 452, 452, 452]
        assert client.data(HEADER)[0] == 250
    assert [line["reply"] for line in server.events("recipient") if line["sender"] == SENDER] == ["501", "555", "553", "501", "452"]
    [message] = server.json("trace", "--from", SENDER)["messages"]
    assert sorted(event["event"] for event in message["events"]) == ["refused"] * 5 + ["stored"]
    assert len(reasons(server, "second@lab.test")) == 1


@pytest.mark.parametrize("how", ["DATA", "BDAT", "BDAT LAST", "disconnect"])
def test_a_message_that_is_too_large(server, how):
    with connect(server) as client:
        client.mail(SENDER)
        client.rcpt(USER)
        if how == "DATA":
            assert client.data(LARGE)[0] == 552
        elif how == "disconnect":
            assert say(client, "DATA") == 354
            client.send(LARGE)
        else:
            assert say(client, f"BDAT {len(LARGE)}{how[4:]}\r\n".encode() + LARGE) == 552
    until(lambda: server.events("session"))
    [line] = server.events("message")
    assert (line["sender"], line["from"], line["reply"]) == (SENDER, AUTHOR, "552")
    [message] = server.json("trace", "--from", AUTHOR, "--to", USER, "--message-id", "1@lab.test")["messages"]
    assert [(event["event"], "too large" in event["reason"]) for event in message["events"]] == [("refused", True)]


def test_a_session_that_the_server_ends(server):
    for command, code in (("QUIT", 221), (b"NOOP\n", 521)):
        with connect(server) as client:
            client.mail(SENDER)
            client.rcpt(USER)
            assert say(client, command) == code
    until(lambda: len(server.events("session")) == 2)
    [reason] = reasons(server, SENDER)
    assert "Bare LF" in reason and [(line["sender"], line["reply"]) for line in server.events("message")] == [(SENDER, "521")]
