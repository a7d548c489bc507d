# SPDX-License-Identifier: Apache-2.0
"""`drain`: the end of a server that nobody notices but by being sent elsewhere; and restarts under load that lose nothing."""

import http.client
import imaplib
import itertools
import json
import poplib
import smtplib
import socket
import subprocess
import threading
import time

import pytest

from support.posthouse import BINARY
from support.process import until

from conftest import PASSWORD, SETTINGS, USER, Store

pytestmark = pytest.mark.tsan


def drain(server, *words):
    """`drain`, in a process of its own."""
    return subprocess.Popen([BINARY, "--config", server.config_path, "--json", "drain", *words],
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def ended(server):
    """The server has ended by itself, as it should."""
    code = server.process.wait(60)
    server.process = None
    server.check_sanitizers()
    assert code == 0


def test_nobody_there(online):
    done = drain(online)
    assert done.wait(60) == 0
    assert online.process.poll() == 0, "the command returns when the process has ended"
    assert [event["reason"] for event in online.events("stopping")] == ["drain finished with 0 sessions still open"]
    assert online.events("stopped")
    ended(online)
    for stream in (done.stdout, done.stderr):
        stream.close()


def test_each_protocol_ends_as_it_may(online):
    online.add_alice()
    online.cli("deliver", USER, stdin=b"Subject: x\n\ny\n")
    imap = imaplib.IMAP4(*online.address("imap"), timeout=60)
    imap.login(USER, PASSWORD)
    pop3 = poplib.POP3(*online.address("pop3"), timeout=60)
    pop3.user(USER)
    pop3.pass_(PASSWORD)
    pop3.dele(1)
    idle_smtp = smtplib.SMTP(*online.address("smtp"), timeout=60)
    smtp = smtplib.SMTP(*online.address("smtp"), timeout=60)
    smtp.ehlo()
    smtp.mail("bob@example.net")
    port = online.address("smtp")
    command = drain(online)
    assert imap.readline() == b"* BYE [UNAVAILABLE] The server is shutting down\r\n"
    assert idle_smtp.getreply()[0] == 421
    # Everybody can see it, and nobody new comes in.
    until(lambda: online.code("health") == 69)
    assert "draining" in online.cli("health", "connections", check=False).stdout.decode()
    with pytest.raises(OSError):
        socket.create_connection(port, 60)
    # What was begun ends in its own time.
    assert smtp.rcpt(USER)[0] == 250
    assert smtp.data(b"Subject: second\r\n\r\nz\r\n")[0] == 250
    assert smtp.getreply()[0] == 421
    assert pop3.quit().startswith(b"+OK")
    assert command.wait(60) == 0
    assert b'"left": 0' in command.stdout.read()
    for stream in (command.stdout, command.stderr):
        stream.close()
    ended(online)
    assert len(online.lines("message", "list", USER)) == 1, "one was deleted, one came"


def test_time_is_limited(online):
    client = smtplib.SMTP(*online.address("smtp"), timeout=60)
    client.ehlo()
    client.mail("bob@example.net")
    command = drain(online, "--timeout", "0")
    assert command.wait(60) == 0
    assert b'"left": 1' in command.stdout.read()
    assert client.getreply()[0] == 421
    for stream in (command.stdout, command.stderr):
        stream.close()
    ended(online)


def test_http_is_answered_to_the_end():
    """A balancer that asks by HTTP sees the drain, and a request that was begun is done and answered."""
    listeners = [{"protocol": protocol, "address": "127.0.0.1:0", "tls": "none"} for protocol in ("admin", "smtp")]
    with Store(settings=SETTINGS, listeners=listeners) as server:
        server.domain_add("example.org")
        token = server.json("token", "create", "test", "--scope", "accounts")["token"]
        look, change = (http.client.HTTPConnection(*server.address("admin", "none"), timeout=60) for _ in range(2))
        sender = smtplib.SMTP(*server.address("smtp", "none"), timeout=60)
        sender.ehlo()
        sender.mail("bob@example.net")
        content = json.dumps({"password": PASSWORD}).encode()
        change.putrequest("PUT", f"/users/{USER}")
        change.putheader("Authorization", f"Bearer {token}")
        change.putheader("Content-Length", str(len(content)))
        change.endheaders(content[:5])
        with drain(server) as command:
            until(lambda: server.events("draining"))
            look.request("GET", "/healthcheck")
            assert look.getresponse().status == 503
            sender.rset()
            until(lambda: server.events("stopping"))
            change.send(content[5:])
            assert change.getresponse().status == 204
            assert command.wait(60) == 0
        ended(server)
        assert server.lines("user", "list") == [USER]


# ---- Restarts under load ----


class Load:
    """Clients that come back whenever they are sent away. `answered` are subjects of messages whose end was answered with 250; a
    command that had no answer and no goodbye in its place is in `dropped`."""

    def __init__(self, server):
        self.server = server
        self.is_over = False
        self.answered = []
        self.dropped = []
        self.deleted = []
        self.sent_away = 0
        self.ports = {}
        self.threads = [threading.Thread(target=self.run, args=(work, number))
                        for number, work in enumerate([self.send, self.send, self.append, self.fetch])]

    def run(self, work, number):
        count = 0
        while not self.is_over:
            try:
                work(f"{number}-{count}")
                count += 1
            except ConnectionRefusedError:
                time.sleep(0.01)  # between two servers
            except (ConnectionError, smtplib.SMTPServerDisconnected, EOFError) as error:
                # Before the greeting: it stood in the queue of a socket that was closed.
                self.sent_away += 1
                if str(error) != "not begun":
                    time.sleep(0.01)

    def send(self, name):
        """SMTP, several messages on a connection: 421 may come for MAIL, never behind it."""
        client = smtplib.SMTP(*self.ports["smtp"], timeout=60)
        client.ehlo()
        for part in itertools.takewhile(lambda _: not self.is_over, itertools.count()):
            code = client.docmd("MAIL FROM:<bob@example.net>")[0]
            if code == 421:
                raise ConnectionError("not begun")
            subject = f"{name}-{part}"
            try:
                codes = [code, client.docmd(f"RCPT TO:<{USER}>")[0],
                         client.data(f"Subject: {subject}\r\n\r\nx\r\n")[0]]
            except (OSError, smtplib.SMTPException) as error:
                self.dropped.append((subject, repr(error)))
                raise ConnectionError("not begun") from None
            if codes != [250, 250, 250]:
                self.dropped.append((subject, codes))
            self.answered.append(subject)
        client.quit()

    def append(self, name):
        """IMAP: a tagged answer, or BYE before the literal was asked for."""
        client = imaplib.IMAP4(*self.ports["imap"], timeout=60)
        client.login(USER, PASSWORD)
        for part in itertools.takewhile(lambda _: not self.is_over, itertools.count()):
            subject = f"{name}-{part}"
            text = f"Subject: {subject}\r\n\r\nx\r\n".encode()
            client.send(b"a APPEND INBOX {%d}\r\n" % len(text))
            if not client.readline().startswith(b"+"):
                raise ConnectionError("not begun")
            client.send(text + b"\r\n")
            answer = client.readline()
            while answer.startswith(b"* ") and not answer.startswith(b"* BYE"):
                answer = client.readline()
            if not answer.startswith(b"a OK"):
                self.dropped.append((subject, answer))
            self.answered.append(subject)
        client.logout()

    def fetch(self, _):
        """POP3: whoever is logged in gets to the end of QUIT."""
        client = poplib.POP3(*self.ports["pop3"], timeout=60)
        try:
            client.user("reader@example.org")
            client.pass_(PASSWORD)
        except poplib.error_proto as error:
            raise ConnectionError("not begun") from error
        try:
            count = client.stat()[0]
            for number in range(1, min(count, 5) + 1):
                client.retr(number)
                client.dele(number)
            client.quit()
        except (OSError, EOFError, poplib.error_proto) as error:
            self.dropped.append(("pop3", repr(error)))
            raise ConnectionError("not begun") from None


def test_restarts_under_load_lose_nothing(online):
    online.add_alice()
    online.user_add("reader@example.org", PASSWORD)
    for _ in range(30):
        online.cli("deliver", "reader@example.org", stdin=b"Subject: x\n\ny\n")
    online.restart_on_fixed_ports()
    load = Load(online)
    load.ports = {name: online.address(name) for name in ("smtp", "imap", "pop3")}
    for thread in load.threads:
        thread.start()
    try:
        for _ in range(6):
            before = len(load.answered)
            until(lambda: len(load.answered) > before + 20)
            online.drain()
            online.start()
        until(lambda: len(load.answered) > before + 20)
    finally:
        load.is_over = True
        for thread in load.threads:
            thread.join()
    assert load.dropped == []
    assert load.sent_away > 0
    client = imaplib.IMAP4(*online.address("imap"), timeout=60)
    client.login(USER, PASSWORD)
    client.select("INBOX", readonly=True)
    _, fetched = client.fetch("1:*", "(BODY[HEADER.FIELDS (SUBJECT)])")
    stored = [one[1].decode().split(": ")[1].strip() for one in fetched if isinstance(one, tuple)]
    assert sorted(stored) == sorted(load.answered), "each that was answered is there, once, and no other"
    client.logout()
